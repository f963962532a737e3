"""Read Excel files (.xlsx). Only stored cell values are read; formulas are not calculated."""

from __future__ import annotations

import io
import re
import zipfile
import zlib
from collections.abc import Iterator
from typing import Final

from plasmatui.importing.files import SourceFile
from plasmatui.importing.machine import UnreadableListError
from plasmatui.importing.size_limits import MAX_CELLS
from plasmatui.importing.tables.cell_text import MAX_CELL_CHARS, clean_cell
from plasmatui.importing.tables.grid import MAX_SHEETS, SheetGrid, XmlAttributes, parse_xml_part
from plasmatui.importing.tables.styles import ExcelCellStyle, is_property_on, read_styles
from plasmatui.importing.tables.text_tables import Sheet, TextRun, join_text_runs

_CELL_REFERENCE_RE: Final = re.compile(r"([A-Z]{1,3})([0-9]{1,7})")
_UTF16_ESCAPE_RE: Final = re.compile(r"_x([0-9A-Fa-f]{4})_")
"""A UTF-16 code unit (ECMA-376, part 1, ST_Xstring). `_x005F_` protects the `_` of text that looks like this."""
_WHOLE_NUMBER_RE: Final = re.compile(r"-?[0-9]+(?:\.0+)?|-?[0-9]+(?:\.[0-9]*)?[eE][+-]?[0-9]+")


def is_xlsx(source: SourceFile) -> bool:
    """Whether a file is a zip with a workbook."""
    if not source.data.startswith(b"PK\x03\x04"):
        return False
    try:
        with zipfile.ZipFile(io.BytesIO(source.data)) as archive:
            return "xl/workbook.xml" in archive.namelist()
    except (zipfile.BadZipFile, OSError, ValueError, NotImplementedError, RuntimeError):
        return False


def read_xlsx(source: SourceFile) -> Iterator[Sheet]:
    """Return the sheets in their order.

    Raises:
        UnreadableListError: the file is damaged, encrypted, or too large.
    """
    try:
        with zipfile.ZipFile(io.BytesIO(source.data)) as archive:
            book = _Workbook(source.name, archive)
            for name, part, hidden in book.list_sheets():
                yield Sheet(name, tuple(book.read_cells(part).rows(name)), is_hidden=hidden)
    except (zipfile.BadZipFile, zlib.error, EOFError, ValueError, NotImplementedError, RuntimeError, OSError) as error:
        raise UnreadableListError(f"{source.name}: is a damaged or encrypted spreadsheet") from error


class _RichTextCollector:
    """Collects a shared or inline text (ECMA-376, part 1, section 18.4), without its phonetic guides."""

    def __init__(self) -> None:
        self._runs: list[TextRun] = []
        self._length = 0
        self._is_struck_through: bool | None = None
        self._is_in_text = self._is_in_phonetic_guide = False

    def on_start_tag(self, tag: str, attributes: XmlAttributes) -> None:
        if tag == "rPr":  # a run's own font replaces that of the cell
            self._is_struck_through = False
        elif tag == "strike":
            self._is_struck_through = is_property_on(attributes)
        self._is_in_phonetic_guide = self._is_in_phonetic_guide or tag == "rPh"
        self._is_in_text = tag == "t" and not self._is_in_phonetic_guide and self._length < MAX_CELL_CHARS
        if self._is_in_text:
            self._runs.append(TextRun("", self._is_struck_through))
            self._length += 1

    def on_text(self, data: str) -> None:
        if self._is_in_text and self._length < MAX_CELL_CHARS:
            self._runs[-1] = TextRun(self._runs[-1].text + data, self._is_struck_through)
            self._length += len(data)

    def on_end_tag(self, tag: str) -> None:
        self._is_in_text = False
        if tag == "rPh":
            self._is_in_phonetic_guide = False
        elif tag == "r":
            self._is_struck_through = None

    def pop_runs(self) -> tuple[TextRun, ...]:
        """Return the text so far, and begin the next one."""
        runs = tuple(TextRun(_unescape_xstring(run.text), run.is_struck_through) for run in self._runs)
        self._runs, self._length, self._is_struck_through = [], 0, None
        return runs


class _Workbook:
    def __init__(self, name: str, archive: zipfile.ZipFile) -> None:
        self._file_name = name
        self._archive = archive
        self._shared_strings = self._read_shared_strings()
        self._styles = read_styles(archive, name)

    def list_sheets(self) -> list[tuple[str, str, bool]]:
        """Return name and part of each sheet, and whether it is hidden."""
        parts: dict[str, str] = {}
        named: list[tuple[str, str, bool]] = []

        def relation(tag: str, attributes: XmlAttributes) -> None:
            if tag == "Relationship":
                target = attributes.get("Target", "")
                parts[attributes.get("Id", "")] = target.lstrip("/") if target.startswith("/") else f"xl/{target}"

        def sheet(tag: str, attributes: XmlAttributes) -> None:
            if tag == "sheet":
                hidden = attributes.get("state", "visible") != "visible"
                named.append((_unescape_xstring(attributes.get("name", "")), attributes.get("id", ""), hidden))

        parse_xml_part(self._archive, self._file_name, "xl/_rels/workbook.xml.rels", relation)
        parse_xml_part(self._archive, self._file_name, "xl/workbook.xml", sheet)
        return [
            (name, parts[key], hidden)
            for name, key, hidden in named[:MAX_SHEETS]
            if "worksheets/" in parts.get(key, "")
        ]

    def _read_shared_strings(self) -> list[tuple[TextRun, ...]]:
        """Return the table of shared texts."""
        texts: list[tuple[TextRun, ...]] = []
        rich = _RichTextCollector()

        def end(tag: str) -> None:
            rich.on_end_tag(tag)
            if tag == "si":
                texts.append(rich.pop_runs())
                if len(texts) > MAX_CELLS:
                    raise UnreadableListError(f"{self._file_name}: found more cells than any list of machines has")

        if "xl/sharedStrings.xml" in self._archive.namelist():
            parse_xml_part(self._archive, self._file_name, "xl/sharedStrings.xml", rich.on_start_tag, end, rich.on_text)
        return texts

    def read_cells(self, part: str) -> SheetGrid:
        """Return the cells of a sheet."""
        cells = SheetGrid(self._file_name)
        position = {"row": 0, "column": 0}
        kind = value = ""
        reading = formula = False
        style, inline = ExcelCellStyle(), _RichTextCollector()

        def start(tag: str, attributes: XmlAttributes) -> None:
            nonlocal kind, value, reading, formula, style
            if tag == "row":
                position["row"] = (
                    int(attributes["r"]) if re.fullmatch("[0-9]{1,7}", attributes.get("r", "")) else position["row"] + 1
                )
                position["column"] = 0
                if attributes.get("hidden") in ("1", "true") and len(cells.hidden_rows) < MAX_CELLS:
                    cells.hidden_rows.add(position["row"])
            elif tag == "f":
                formula = True
            elif tag == "c":
                place = _CELL_REFERENCE_RE.fullmatch(attributes.get("r", ""))
                position["column"] = _column_number(place[1]) if place else position["column"] + 1
                kind, value, formula = attributes.get("t", "n"), "", False
                style = self._styles.get(attributes.get("s", "0"), ExcelCellStyle())
            elif tag == "mergeCell":
                corners = [_CELL_REFERENCE_RE.fullmatch(corner) for corner in attributes.get("ref", "").split(":")]
                if len(corners) == 2 and corners[0] and corners[1]:
                    (left, top), (right, bottom) = (
                        (_column_number(corner[1]), int(corner[2])) for corner in corners if corner
                    )
                    cells.merged_areas.append((left, top, right, bottom))
            reading = tag == "v"
            inline.on_start_tag(tag, attributes)

        def end(tag: str) -> None:
            nonlocal reading
            reading = False
            inline.on_end_tag(tag)
            if tag != "c":
                return
            runs = inline.pop_runs() or self._runs_of(kind, value, style)
            if kind == "e" or (formula and not runs and kind != "str"):
                cells.set_cell(position["row"], position["column"], None)
            elif runs:
                shown, struck = join_text_runs(runs, is_struck_through=style.is_struck_through)
                cells.set_cell(position["row"], position["column"], shown, struck=struck)

        def text(data: str) -> None:
            nonlocal value
            if reading and len(value) < MAX_CELL_CHARS:
                value += data
            inline.on_text(data)

        parse_xml_part(self._archive, self._file_name, part, start, end, text)
        return cells

    def _runs_of(self, kind: str, value: str, style: ExcelCellStyle) -> tuple[TextRun, ...]:
        """Return the text of a cell's stored value."""
        if not value:
            return ()
        if kind == "s":
            is_known = value.isdecimal() and len(value) < 10 and int(value) < len(self._shared_strings)
            return self._shared_strings[int(value)] if is_known else ()
        if kind == "b":
            return (TextRun("TRUE" if value == "1" else "FALSE"),)
        return (TextRun(style.format_number(number_as_text(value)) if kind == "n" else _unescape_xstring(value)),)


def _column_number(letters: str) -> int:
    number = 0
    for letter in letters:
        number = number * 26 + ord(letter) - ord("A") + 1
    return number


def _unescape_xstring(text: str) -> str:
    if "_x" not in text:
        return text
    units = _UTF16_ESCAPE_RE.sub(lambda found: chr(int(found[1], 16)), text)
    return units.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


def number_as_text(value: str) -> str:
    """Return a number as text.

    Whole ones are written in full, since spreadsheets read a MAC address without letters as one.
    """
    if not _WHOLE_NUMBER_RE.fullmatch(value) or len(value) >= 40:
        return clean_cell(value)
    number = float(value)
    return str(int(number)) if number.is_integer() and abs(number) < 1e15 else value
