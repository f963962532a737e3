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
from plasmatui.importing.tables.tables import CELL_LIMIT, Sheet, clean_cell

_REFERENCE: Final = re.compile(r"([A-Z]{1,3})([0-9]{1,7})")
_WHOLE: Final = re.compile(r"-?[0-9]+(?:\.0+)?|-?[0-9.]+[eE][+-]?[0-9]+")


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
                named.append((attributes.get("name", ""), attributes.get("id", ""), hidden))

        read_part(self._archive, self._name, "xl/_rels/workbook.xml.rels", relation)
        read_part(self._archive, self._name, "xl/workbook.xml", sheet)
        return [
            (name, parts[key], hidden)
            for name, key, hidden in named[:MOST_SHEETS]
            if "worksheets/" in parts.get(key, "")
        ]

    def _shared_texts(self) -> list[str]:
        """Return the table of shared texts, without phonetic guides and without parts that are struck out."""
        texts: list[str] = []
        state = {"text": False, "aid": False, "struck": False}

        def start(tag: str, attributes: Attributes) -> None:
            if tag in ("si", "r", "strike"):
                state["struck"] = tag == "strike" and is_set(attributes)
            if tag == "si":
                texts.append("")
                if len(texts) > MOST_CELLS:
                    raise UnreadableError(f"{self._name}: found more cells than any list of machines has")
            state["text"] = tag == "t"
            state["aid"] = state["aid"] or tag == "rPh"

        def end(tag: str) -> None:
            state["text"] = False
            if tag == "rPh":
                state["aid"] = False

        def text(data: str) -> None:
            if state["text"] and not state["aid"] and not state["struck"] and texts and len(texts[-1]) < CELL_LIMIT:
                texts[-1] += data

        if "xl/sharedStrings.xml" in self._archive.namelist():
            read_part(self._archive, self._name, "xl/sharedStrings.xml", start, end, text)
        return texts

    def cells(self, part: str) -> Grid:
        """Return the cells of a sheet."""
        cells = Grid(self._name)
        now = {"row": 0, "column": 0}
        kind = value = ""
        reading = formula = False
        style = Style()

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
            reading = tag in ("v", "t")

        def end(tag: str) -> None:
            nonlocal reading
            reading = False
            if tag == "c" and (kind == "e" or (formula and not value and kind != "str")):
                cells.put(now["row"], now["column"], None)
            elif tag == "c" and value:
                shown = _shown(kind, value, self._texts)
                cells.put(now["row"], now["column"], style.shown(shown) if kind == "n" else shown, struck=style.struck)

        def text(data: str) -> None:
            nonlocal value
            if reading and len(value) < CELL_LIMIT:
                value += data

        read_part(self._archive, self._name, part, start, end, text)
        return cells


def _column(letters: str) -> int:
    number = 0
    for letter in letters:
        number = number * 26 + ord(letter) - ord("A") + 1
    return number


def _shown(kind: str, value: str, texts: list[str]) -> str:
    """Return a cell's value as text."""
    if kind == "s":
        return clean_cell(texts[int(value)]) if value.isdecimal() and int(value) < len(texts) else ""
    return number_as_text(value) if kind == "n" else clean_cell(value)


def number_as_text(value: str) -> str:
    """Return a number as text. Whole ones are written in full, since spreadsheets read a MAC address without letters as
    one."""
    if not _WHOLE.fullmatch(value) or len(value) >= 40:
        return clean_cell(value)
    number = float(value)
    return str(int(number)) if number.is_integer() and abs(number) < 1e15 else value
