"""The styles of an Excel file that change what a cell means (ECMA-376, part 1, section 18.8)."""

from __future__ import annotations

import re
import zipfile
from dataclasses import dataclass
from typing import Final

from plasmatui.importing.tables.grid import Attributes, read_part

_PART: Final = "xl/styles.xml"
_MOST: Final = 100_000
_COUNTING: Final = re.compile(r'(?:"([\w.:-]{1,60})")?(0{1,12})')
"""A number format that puts a text or zeros before the number: `"10.0.10."0`, `"node"00`, `000000000000`."""


@dataclass(frozen=True)
class Style:
    struck: bool = False
    number_format: str = ""

    def shown(self, number: str) -> str:
        """Return a number as the user sees it."""
        found = _COUNTING.fullmatch(self.number_format)
        return (found[1] or "") + number.zfill(len(found[2])) if found and number.isdecimal() else number


def is_set(attributes: Attributes) -> bool:
    """Whether an element such as `<strike/>` switches its property on."""
    return attributes.get("val") not in ("0", "false")


def read_styles(archive: zipfile.ZipFile, source: str) -> dict[str, Style]:
    """Return the styles by the number that cells refer to."""
    formats: dict[str, str] = {}
    struck: set[str] = set()
    styles: dict[str, Style] = {}
    section, fonts = "", 0

    def start(tag: str, attributes: Attributes) -> None:
        nonlocal section, fonts
        if tag in ("numFmts", "fonts", "cellStyleXfs", "cellXfs", "dxfs"):
            section = tag
        elif max(len(formats), fonts, len(styles)) > _MOST:
            return
        elif (section, tag) == ("numFmts", "numFmt"):
            formats[attributes.get("numFmtId", "")] = attributes.get("formatCode", "")
        elif (section, tag) == ("fonts", "font"):
            fonts += 1
        elif (section, tag) == ("fonts", "strike") and is_set(attributes):
            struck.add(str(fonts - 1))
        elif (section, tag) == ("cellXfs", "xf"):
            number_format = formats.get(attributes.get("numFmtId", ""), "")
            styles[str(len(styles))] = Style(attributes.get("fontId") in struck, number_format)

    if _PART in archive.namelist():
        read_part(archive, source, _PART, start)
    return styles
