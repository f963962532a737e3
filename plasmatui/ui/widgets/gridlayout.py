"""Data of a grid and positions of its columns."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec
from rich.segment import Segment
from rich.style import Style
from textual.strip import Strip

from plasmatui.report.lines import Cell as Cell
from plasmatui.ui.widgets.drawing import Align, fit

GAP: Final = 1
"""Blank cells after each column."""

GUTTER: Final = 2
"""Cells before the first column: the mark and a blank."""


class Column(msgspec.Struct, frozen=True):
    """A column with at least `width` cells. Columns with `flex` share the remaining width in that proportion."""

    key: str
    title: str
    width: int
    flex: int = 0
    align: Align = "left"


class Row(msgspec.Struct, frozen=True):
    """A row: its key, and a cell for each column key. Missing cells are blank."""

    key: str
    cells: Mapping[str, Cell] = msgspec.field(default_factory=dict)


BLANK: Final = Cell()


class Layout:
    """Positions of the columns for one screen width.

    Attributes:
        spans: first character cell and width of each column, by its key, from the left.
        total: total width in cells.
        columns: the original columns.
    """

    def __init__(self, columns: Sequence[Column], ellipsis: str) -> None:
        self.ellipsis = ellipsis
        self.spans: dict[str, tuple[int, int]] = {}
        self.total = 0
        self.columns = tuple(columns)
        self._moving = {column.key for column in columns if column.align != "left"}

    def share(self, width: int) -> None:
        """Distribute a width among the columns."""
        used = GUTTER + sum(column.width + GAP for column in self.columns)
        spare = max(0, width - used)
        shares = sum(column.flex for column in self.columns)
        x = GUTTER
        self.spans.clear()
        for column in self.columns:
            extra = spare * column.flex // shares if shares else 0
            spare, shares = spare - extra, shares - column.flex
            self.spans[column.key] = (x, column.width + extra)
            x += column.width + extra + GAP
        self.total = max(0, x - GAP)

    def at(self, x: int) -> str:
        """Return the key of the column at a cell, "" if there is none."""
        return next((key for key, (first, width) in self.spans.items() if first <= x < first + width), "")

    def difference(self, key: str, old: Cell, new: Cell) -> tuple[int, int]:
        """Return the range of characters that differ between two values in a column."""
        width = self.spans[key][1]
        before, after = (fit(cell.text, width, ellipsis=self.ellipsis) for cell in (old, new))
        if len(before) != width or len(after) != width or key in self._moving:
            return 0, width  # wide characters, or text that moves as a whole
        if old.style != new.style:
            return 0, max(len(before.rstrip()), len(after.rstrip()))
        places = [place for place in range(width) if before[place] != after[place]]
        return (places[0], places[-1] + 1) if places else (0, 0)

    def header(self, style: Style) -> Strip:
        """Return the columns' titles."""
        titles = [(column.title, style) for column in self.columns]
        return self.strip(Segment(" " * GUTTER, style), titles, style)

    def strip(self, mark: Segment, texts: Iterable[tuple[str, Style]], plain: Style) -> Strip:
        """Return a line: the text before the first column, then a text for each column."""
        segments = [mark]
        for column, (text, style) in zip(self.columns, texts, strict=True):
            margin = 1 if column.align == "right" else 0  # else its text would run into the next column's
            width = self.spans[column.key][1] - margin
            segments.append(Segment(fit(text, width, column.align, self.ellipsis), style))
            segments.append(Segment(" " * (GAP + margin), plain))
        return Strip(segments, self.total + GAP)
