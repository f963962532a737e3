"""Read Excel files (.xlsx). Only stored cell values are read; formulas are not calculated."""

from __future__ import annotations

import io
import re
import zipfile
import zlib
from collections.abc import Iterator
from typing import Final

from plasmatui.importing.files import Source
from plasmatui.importing.machine import UnreadableError
from plasmatui.importing.tables.grid import MOST_CELLS, MOST_SHEETS, Attributes, Grid, read_part
from plasmatui.importing.tables.styles import Style, is_set, read_styles
from plasmatui.importing.tables.text_tables import CELL_LIMIT, Run, Sheet, cell_of, clean_cell

_REFERENCE: Final = re.compile(r"([A-Z]{1,3})([0-9]{1,7})")
_ESCAPE: Final = re.compile(r"_x([0-9A-Fa-f]{4})_")
"""A UTF-16 code unit (ECMA-376, part 1, ST_Xstring). `_x005F_` protects the `_` of text that looks like this."""
_WHOLE: Final = re.compile(r"-?[0-9]+(?:\.0+)?|-?[0-9]+(?:\.[0-9]*)?[eE][+-]?[0-9]+")


def is_xlsx(source: Source) -> bool:
    """Whether a file is a zip with a workbook."""
    if not source.data.startswith(b"PK\x03\x04"):
        return False
    try:
        with zipfile.ZipFile(io.BytesIO(source.data)) as archive:
            return "xl/workbook.xml" in archive.namelist()
    except (zipfile.BadZipFile, OSError, ValueError, NotImplementedError, RuntimeError):
        return False


def read_xlsx(source: Source) -> Iterator[Sheet]:
    """Return the sheets in their order.

    Raises:
        UnreadableError: the file is damaged, encrypted, or too large.
    """
    try:
        with zipfile.ZipFile(io.BytesIO(source.data)) as archive:
            book = _Book(source.name, archive)
            for name, part, hidden in book.sheets():
                yield Sheet(name, tuple(book.cells(part).rows(name)), hidden=hidden)
    except (zipfile.BadZipFile, zlib.error, EOFError, ValueError, NotImplementedError, RuntimeError, OSError) as error:
        raise UnreadableError(f"{source.name}: is a damaged or encrypted spreadsheet") from error


class _RichText:
    """Collects a shared or inline text (ECMA-376, part 1, section 18.4), without its phonetic guides."""

    def __init__(self) -> None:
        self._runs: list[Run] = []
        self._length = 0
        self._struck: bool | None = None
        self._in_text = self._in_guide = False

    def start(self, tag: str, attributes: Attributes) -> None:
        if tag == "rPr":  # a run's own font replaces that of the cell
            self._struck = False
        elif tag == "strike":
            self._struck = is_set(attributes)
        self._in_guide = self._in_guide or tag == "rPh"
        self._in_text = tag == "t" and not self._in_guide and self._length < CELL_LIMIT
        if self._in_text:
            self._runs.append(Run("", self._struck))
            self._length += 1

    def text(self, data: str) -> None:
        if self._in_text and self._length < CELL_LIMIT:
            self._runs[-1] = Run(self._runs[-1].text + data, self._struck)
            self._length += len(data)

    def end(self, tag: str) -> None:
        self._in_text = False
        if tag == "rPh":
            self._in_guide = False
        elif tag == "r":
            self._struck = None

    def take(self) -> tuple[Run, ...]:
        """Return the text so far, and begin the next one."""
        runs = tuple(Run(_unescaped(run.text), run.struck) for run in self._runs)
        self._runs, self._length, self._struck = [], 0, None
        return runs


class _Book:
    def __init__(self, name: str, archive: zipfile.ZipFile) -> None:
        self._name = name
        self._archive = archive
        self._texts = self._shared_texts()
        self._styles = read_styles(archive, name)

    def sheets(self) -> list[tuple[str, str, bool]]:
        """Return name and part of each sheet, and whether it is hidden."""
        parts: dict[str, str] = {}
        named: list[tuple[str, str, bool]] = []

        def relation(tag: str, attributes: Attributes) -> None:
            if tag == "Relationship":
                target = attributes.get("Target", "")
                parts[attributes.get("Id", "")] = target.lstrip("/") if target.startswith("/") else f"xl/{target}"

        def sheet(tag: str, attributes: Attributes) -> None:
            if tag == "sheet":
                hidden = attributes.get("state", "visible") != "visible"
                named.append((_unescaped(attributes.get("name", "")), attributes.get("id", ""), hidden))

        read_part(self._archive, self._name, "xl/_rels/workbook.xml.rels", relation)
        read_part(self._archive, self._name, "xl/workbook.xml", sheet)
        return [
            (name, parts[key], hidden)
            for name, key, hidden in named[:MOST_SHEETS]
            if "worksheets/" in parts.get(key, "")
        ]

    def _shared_texts(self) -> list[tuple[Run, ...]]:
        """Return the table of shared texts."""
        texts: list[tuple[Run, ...]] = []
        rich = _RichText()

        def end(tag: str) -> None:
            rich.end(tag)
            if tag == "si":
                texts.append(rich.take())
                if len(texts) > MOST_CELLS:
                    raise UnreadableError(f"{self._name}: found more cells than any list of machines has")

        if "xl/sharedStrings.xml" in self._archive.namelist():
            read_part(self._archive, self._name, "xl/sharedStrings.xml", rich.start, end, rich.text)
        return texts

    def cells(self, part: str) -> Grid:
        """Return the cells of a sheet."""
        cells = Grid(self._name)
        now = {"row": 0, "column": 0}
        kind = value = ""
        reading = formula = False
        style, inline = Style(), _RichText()

        def start(tag: str, attributes: Attributes) -> None:
            nonlocal kind, value, reading, formula, style
            if tag == "row":
                now["row"] = (
                    int(attributes["r"]) if re.fullmatch("[0-9]{1,7}", attributes.get("r", "")) else now["row"] + 1
                )
                now["column"] = 0
                if attributes.get("hidden") in ("1", "true") and len(cells.hidden) < MOST_CELLS:
                    cells.hidden.add(now["row"])
            elif tag == "f":
                formula = True
            elif tag == "c":
                place = _REFERENCE.fullmatch(attributes.get("r", ""))
                now["column"] = _column(place[1]) if place else now["column"] + 1
                kind, value, formula = attributes.get("t", "n"), "", False
                style = self._styles.get(attributes.get("s", "0"), Style())
            elif tag == "mergeCell":
                corners = [_REFERENCE.fullmatch(corner) for corner in attributes.get("ref", "").split(":")]
                if len(corners) == 2 and corners[0] and corners[1]:
                    (left, top), (right, bottom) = (
                        (_column(corner[1]), int(corner[2])) for corner in corners if corner
                    )
                    cells.merged.append((left, top, right, bottom))
            reading = tag == "v"
            inline.start(tag, attributes)

        def end(tag: str) -> None:
            nonlocal reading
            reading = False
            inline.end(tag)
            if tag != "c":
                return
            runs = inline.take() or self._runs_of(kind, value, style)
            if kind == "e" or (formula and not runs and kind != "str"):
                cells.put(now["row"], now["column"], None)
            elif runs:
                shown, struck = cell_of(runs, struck=style.struck)
                cells.put(now["row"], now["column"], shown, struck=struck)

        def text(data: str) -> None:
            nonlocal value
            if reading and len(value) < CELL_LIMIT:
                value += data
            inline.text(data)

        read_part(self._archive, self._name, part, start, end, text)
        return cells

    def _runs_of(self, kind: str, value: str, style: Style) -> tuple[Run, ...]:
        """Return the text of a cell's stored value."""
        if not value:
            return ()
        if kind == "s":
            is_known = value.isdecimal() and len(value) < 10 and int(value) < len(self._texts)
            return self._texts[int(value)] if is_known else ()
        if kind == "b":
            return (Run("TRUE" if value == "1" else "FALSE"),)
        return (Run(style.shown(number_as_text(value)) if kind == "n" else _unescaped(value)),)


def _column(letters: str) -> int:
    number = 0
    for letter in letters:
        number = number * 26 + ord(letter) - ord("A") + 1
    return number


def _unescaped(text: str) -> str:
    if "_x" not in text:
        return text
    units = _ESCAPE.sub(lambda found: chr(int(found[1], 16)), text)
    return units.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def number_as_text(value: str) -> str:
    """Return a number as text. Whole ones are written in full, since spreadsheets read a MAC address without letters as
    one."""
    if not _WHOLE.fullmatch(value) or len(value) >= 40:
        return clean_cell(value)
    number = float(value)
    return str(int(number)) if number.is_integer() and abs(number) < 1e15 else value
