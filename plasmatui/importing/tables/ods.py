"""Read spreadsheets of LibreOffice (.ods, OpenDocument 1.2 and newer)."""

from __future__ import annotations

import io
import zipfile
import zlib
from collections.abc import Iterator
from typing import Final

from plasmatui.importing.files import Source
from plasmatui.importing.machine import UnreadableError
from plasmatui.importing.tables.grid import MOST_COLUMNS, MOST_SHEETS, Attributes, Grid, read_part
from plasmatui.importing.tables.tables import CELL_LIMIT, Sheet, clean_cell
from plasmatui.importing.tables.xlsx import number_as_text

_MIME: Final = b"application/vnd.oasis.opendocument.spreadsheet"
_MOST_REPEATED: Final = 1000
"""Most equal rows that follow each other. The empty rest of a sheet is saved as a million of them."""


def is_ods(source: Source) -> bool:
    """Whether a file is a spreadsheet of LibreOffice."""
    return source.data.startswith(b"PK\x03\x04") and _MIME in source.data[:200]


def read_ods(source: Source) -> Iterator[Sheet]:
    """Return the sheets in their order.

    Raises:
        UnreadableError: the file is damaged, encrypted, or too large.
    """
    reader = _Reader(source.name)
    try:
        with zipfile.ZipFile(io.BytesIO(source.data)) as archive:
            read_part(archive, source.name, "content.xml", reader.start, reader.end, reader.text)
    except (zipfile.BadZipFile, zlib.error, EOFError, ValueError, NotImplementedError, RuntimeError, OSError) as error:
        raise UnreadableError(f"{source.name}: is a damaged or encrypted spreadsheet") from error
    for name, grid in reader.sheets[:MOST_SHEETS]:
        yield Sheet(name, tuple(grid.rows(name)), hidden=name in reader.hidden)


class _Reader:
    """Collects the cells of all sheets."""

    def __init__(self, source: str) -> None:
        self.sheets: list[tuple[str, Grid]] = []
        self.hidden: set[str] = set()
        self._source = source
        self._style = self._row_style = ""
        self._marked: set[str] = set()  # styles of struck-out cells, and of hidden sheets
        self._row = self._column = 1
        self._rows = 1
        self._cell: Attributes | None = None
        self._words: list[str] = []
        self._remark = False

    def start(self, tag: str, attributes: Attributes) -> None:
        if tag == "style":
            self._style = attributes.get("name", "")
        elif attributes.get("text-line-through-style", "none") != "none" or attributes.get("display") == "false":
            if tag in ("text-properties", "table-properties"):
                self._marked.add(self._style)
        elif tag == "table":
            if attributes.get("style-name") in self._marked:
                self.hidden.add(attributes.get("name", ""))
            self.sheets.append((attributes.get("name", ""), Grid(self._source)))
            self._row = 1
        elif tag == "table-row":
            self._column, self._rows = 1, _count(attributes, "number-rows-repeated")
            self._row_style = attributes.get("default-cell-style-name", "")
            if attributes.get("visibility", "visible") != "visible" and self.sheets:
                self.sheets[-1][1].hidden.add(self._row)
        elif tag in ("table-cell", "covered-table-cell"):
            self._cell, self._words = attributes, []
        elif tag == "annotation":
            self._remark = True
        elif tag in ("p", "s", "line-break", "tab"):
            self._words.append(" ")

    def text(self, data: str) -> None:
        if self._cell is not None and not self._remark and len(self._words) < CELL_LIMIT:
            self._words.append(data)

    def end(self, tag: str) -> None:
        if tag == "annotation":
            self._remark = False
        elif tag in ("table-cell", "covered-table-cell") and self._cell is not None and self.sheets:
            self._end_cell(self.sheets[-1][1], self._cell)
            self._cell = None
        elif tag == "table-row":
            self._row += self._rows

    def _end_cell(self, grid: Grid, cell: Attributes) -> None:
        number = number_as_text(cell.get("value", "")) if cell.get("value-type") == "float" else ""
        text = number or clean_cell("".join(self._words))
        columns = _count(cell, "number-columns-repeated")
        if "formula" in cell and not text and "value-type" not in cell:
            grid.put(self._row, self._column, None)
        if text:
            struck = cell.get("style-name", self._row_style) in self._marked
            for row in range(self._row, self._row + min(self._rows, _MOST_REPEATED)):
                for column in range(self._column, self._column + min(columns, MOST_COLUMNS)):
                    grid.put(row, column, text, struck=struck)
            right = self._column + _count(cell, "number-columns-spanned") - 1
            bottom = self._row + _count(cell, "number-rows-spanned") - 1
            if (right, bottom) != (self._column, self._row):
                grid.merged.append((self._column, self._row, right, bottom))
        self._column += columns


def _count(attributes: Attributes, name: str) -> int:
    text = attributes.get(name, "1")
    return int(text) if text.isdecimal() and 0 < len(text) < 9 else 1
