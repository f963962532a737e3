"""Read spreadsheets of LibreOffice (.ods, OpenDocument 1.2 and newer)."""

from __future__ import annotations

import io
import re
import zipfile
import zlib
from collections.abc import Iterator
from typing import Final

from plasmatui.importing.files import Source
from plasmatui.importing.machine import UnreadableError
from plasmatui.importing.tables.grid import MOST_COLUMNS, MOST_SHEETS, Attributes, Grid, read_part
from plasmatui.importing.tables.text_tables import CELL_LIMIT, Run, Sheet, cell_of
from plasmatui.importing.tables.xlsx import number_as_text

_MIME: Final = b"application/vnd.oasis.opendocument.spreadsheet"
_MOST_REPEATED: Final = 1000
"""Most equal rows that follow each other. The empty rest of a sheet is saved as a million of them."""
_ASIDES: Final = frozenset(("annotation", "ruby-text", "frame", "custom-shape"))
"""Elements within a cell whose text is not its value: comments, phonetic guides, text boxes and shapes."""
_LINE_THROUGH: Final = ("text-line-through-style", "text-line-through-type")
"""LibreOffice 7 writes only the second for a part of a cell."""
_CELLS: Final = ("table-cell", "covered-table-cell")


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
        self._struck: dict[str, bool] = {}  # by style, for those that say it
        self._hiding: set[str] = set()  # styles of hidden sheets
        self._column_styles: list[str] = []
        self._row = self._column = 1
        self._rows = 1
        self._cell: Attributes | None = None
        self._runs: list[Run] = []
        self._spans: list[bool | None] = [None]  # whether each open span is struck out
        self._asides = 0

    def start(self, tag: str, attributes: Attributes) -> None:
        if tag in _ASIDES:
            self._asides += 1
        elif self._asides:
            return
        elif tag in ("style", "text-properties", "table-properties"):
            self._read_style(tag, attributes)
        elif tag == "table":
            if attributes.get("style-name") in self._hiding:
                self.hidden.add(attributes.get("name", ""))
            self.sheets.append((attributes.get("name", ""), Grid(self._source)))
            self._row, self._column_styles = 1, []
        elif tag == "table-column":
            count = min(_count(attributes, "number-columns-repeated"), MOST_COLUMNS - len(self._column_styles))
            self._column_styles += [attributes.get("default-cell-style-name", "")] * count
        elif tag == "table-row":
            self._column, self._rows = 1, _count(attributes, "number-rows-repeated")
            self._row_style = attributes.get("default-cell-style-name", "")
            if attributes.get("visibility", "visible") != "visible" and self.sheets:
                self.sheets[-1][1].hidden.add(self._row)
        elif tag in _CELLS:
            self._cell, self._runs, self._spans = attributes, [], [None]
        elif tag == "span":
            self._spans.append(self._struck.get(attributes.get("style-name", ""), self._spans[-1]))
        elif tag in ("p", "s", "line-break", "tab"):
            self.text(" ")

    def _read_style(self, tag: str, attributes: Attributes) -> None:
        if tag == "style":
            self._style = attributes.get("name", "")
        elif line := [attributes[name] for name in _LINE_THROUGH if name in attributes]:
            self._struck[self._style] = "none" not in line
        elif tag == "table-properties" and attributes.get("display") == "false":
            self._hiding.add(self._style)

    def text(self, data: str) -> None:
        if self._cell is not None and not self._asides and len(self._runs) < CELL_LIMIT:
            self._runs.append(Run(data, self._spans[-1]))

    def end(self, tag: str) -> None:
        if tag in _ASIDES:
            self._asides -= 1
        elif self._asides:
            return
        elif tag == "span" and len(self._spans) > 1:
            self._spans.pop()
        elif tag in _CELLS and self._cell is not None and self.sheets:
            self._end_cell(self.sheets[-1][1], self._cell)
            self._cell = None
        elif tag == "table-row":
            self._row += self._rows

    def _end_cell(self, grid: Grid, cell: Attributes) -> None:
        of_column = "".join(self._column_styles[self._column - 1 : self._column])
        style = cell.get("style-name", self._row_style or of_column)
        text, struck = cell_of(_value_of(cell, self._runs), struck=self._struck.get(style, False))
        columns = _count(cell, "number-columns-repeated")
        if cell.get("value-type") == "error" or ("formula" in cell and not text and "value-type" not in cell):
            grid.put(self._row, self._column, None)
        elif text:
            for row in range(self._row, self._row + min(self._rows, _MOST_REPEATED)):
                for column in range(self._column, self._column + min(columns, MOST_COLUMNS)):
                    grid.put(row, column, text, struck=struck)
            right = self._column + _count(cell, "number-columns-spanned") - 1
            bottom = self._row + _count(cell, "number-rows-spanned") - 1
            if (right, bottom) != (self._column, self._row):
                grid.merged.append((self._column, self._row, right, bottom))
        self._column += columns


def _value_of(cell: Attributes, shown: list[Run]) -> list[Run]:
    """Return a cell's text. A number may be shown rounded, but a format such as `"node"00` is a part of its meaning."""
    number = number_as_text(cell.get("value", "")) if cell.get("value-type") == "float" else ""
    text = "".join(run.text for run in shown).strip()
    has_prefix = number != "0" and text.endswith(number) and re.fullmatch(r"[\w.:-]+", text)
    return shown if has_prefix or not number else [Run(number)]


def _count(attributes: Attributes, name: str) -> int:
    text = attributes.get(name, "1")
    return int(text) if text.isdecimal() and 0 < len(text) < 9 else 1
