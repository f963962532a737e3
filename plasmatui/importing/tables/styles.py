"""The styles of an Excel file that change what a cell means (ECMA-376, part 1, section 18.8)."""

from __future__ import annotations

import re
import zipfile
from dataclasses import dataclass
from typing import Final

from plasmatui.importing.tables.grid import XmlAttributes, parse_xml_part

_STYLES_PART: Final = "xl/styles.xml"
_MAX_STYLES: Final = 100_000
_PREFIXED_NUMBER_FORMAT_RE: Final = re.compile(r'(?:"([\w.:-]{1,60})")?(0{1,12})')
"""A number format that puts a text or zeros before the number: `"10.0.10."0`, `"node"00`, `000000000000`."""


@dataclass(frozen=True)
class ExcelCellStyle:
    is_struck_through: bool = False
    number_format: str = ""

    def format_number(self, number: str) -> str:
        """Return a number as the user sees it."""
        found = _PREFIXED_NUMBER_FORMAT_RE.fullmatch(self.number_format)
        return (found[1] or "") + number.zfill(len(found[2])) if found and number.isdecimal() else number


def is_property_on(attributes: XmlAttributes) -> bool:
    """Whether an element such as `<strike/>` switches its property on."""
    return attributes.get("val") not in ("0", "false")


def read_styles(archive: zipfile.ZipFile, file_name: str) -> dict[str, ExcelCellStyle]:
    """Return the styles by the number that cells refer to."""
    formats: dict[str, str] = {}
    struck: set[str] = set()
    styles: dict[str, ExcelCellStyle] = {}
    section, fonts = "", 0

    def start(tag: str, attributes: XmlAttributes) -> None:
        nonlocal section, fonts
        if tag in ("numFmts", "fonts", "cellStyleXfs", "cellXfs", "dxfs"):
            section = tag
        elif max(len(formats), fonts, len(styles)) > _MAX_STYLES:
            return
        elif (section, tag) == ("numFmts", "numFmt"):
            formats[attributes.get("numFmtId", "")] = attributes.get("formatCode", "")
        elif (section, tag) == ("fonts", "font"):
            fonts += 1
        elif (section, tag) == ("fonts", "strike") and is_property_on(attributes):
            struck.add(str(fonts - 1))
        elif (section, tag) == ("cellXfs", "xf"):
            number_format = formats.get(attributes.get("numFmtId", ""), "")
            styles[str(len(styles))] = ExcelCellStyle(attributes.get("fontId") in struck, number_format)

    if _STYLES_PART in archive.namelist():
        parse_xml_part(archive, file_name, _STYLES_PART, start)
    return styles
