"""A live table with many rows that redraws only changed cells.

Rows are identified by key, not by position: cursor and marks stay with their rows when the order changes. Changes are
collected and drawn at most `hz` times a second, each as the region of its cell. Hidden rows cost nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import ClassVar

from rich.cells import cell_len
from rich.segment import Segment
from rich.style import Style
from textual import events
from textual.binding import Binding, BindingType
from textual.geometry import Region, Size
from textual.message import Message
from textual.scroll_view import ScrollView
from textual.strip import Strip

from plasmatui.text import ELLIPSIS
from plasmatui.ui.terminal.internals import forget_lines
from plasmatui.ui.widgets.drawing import Flush, Styles, fit
from plasmatui.ui.widgets.gridlayout import BLANK, GUTTER, Cell, Column, Layout, Row


class NodeGrid(ScrollView, can_focus=True):
    """The table. The owner provides rows, order and glyphs. The grid manages cursor and marks and sends messages
    about them."""

    ALLOW_SELECT = False

    COMPONENT_CLASSES: ClassVar[set[str]] = {
        "nodegrid--header",
        "nodegrid--cursor",
        "nodegrid--marked",
    }

    DEFAULT_CSS = """
    NodeGrid {
        height: 1fr;
        width: 1fr;
        background: $surface;
        color: $foreground;
        scrollbar-size-vertical: 1;
        scrollbar-size-horizontal: 1;
        & > .nodegrid--header { text-style: bold; color: $foreground; background: $panel; }
        & > .nodegrid--cursor { color: $block-cursor-blurred-foreground; background: $block-cursor-blurred-background; }
        &:focus > .nodegrid--cursor { color: $block-cursor-foreground; background: $block-cursor-background; }
        & > .nodegrid--marked { color: $accent; text-style: bold; }
    }
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("up", "move(-1)", show=False),
        Binding("down", "move(1)", show=False),
        Binding("pageup", "page(-1)", show=False),
        Binding("pagedown", "page(1)", show=False),
        Binding("home", "first", show=False),
        Binding("end", "last", show=False),
        Binding("enter", "open", show=False),
    ]

    class CursorMoved(Message):
        """The cursor moved to another row, None if there is no row."""

        def __init__(self, grid: NodeGrid, key: str | None) -> None:
            super().__init__()
            self.grid = grid
            self.key = key

        @property
        def control(self) -> NodeGrid:
            return self.grid

    class RowOpened(Message):
        """The user pressed enter, or clicked on the row under the cursor."""

        def __init__(self, grid: NodeGrid, key: str) -> None:
            super().__init__()
            self.grid = grid
            self.key = key

        @property
        def control(self) -> NodeGrid:
            return self.grid

    class TitleClicked(Message):
        """The user clicked on the title of a column."""

        def __init__(self, grid: NodeGrid, column: str) -> None:
            super().__init__()
            self.grid = grid
            self.column = column

        @property
        def control(self) -> NodeGrid:
            return self.grid

    class MarksChanged(Message):
        """The set of marked rows changed."""

        def __init__(self, grid: NodeGrid, marks: frozenset[str]) -> None:
            super().__init__()
            self.grid = grid
            self.marks = marks

        @property
        def control(self) -> NodeGrid:
            return self.grid

    def __init__(
        self,
        columns: Sequence[Column],
        *,
        mark: str = "*",
        ellipsis: str = ELLIPSIS,
        hz: float = 10.0,
        name: str | None = None,
        id: str | None = None,  # noqa: A002 - Textual's word
        classes: str | None = None,
    ) -> None:
        super().__init__(name=name, id=id, classes=classes)
        self._layout = Layout(columns, ellipsis)
        self._mark = mark
        self._rows: dict[str, dict[str, Cell]] = {}
        self._order: list[str] = []
        self._place: dict[str, int] = {}
        self._cursor: str | None = None
        self._vacated = 0
        """The place of the cursor's last row, after that has gone."""
        self._marks: set[str] = set()
        self._strips: dict[str, Strip] = {}
        self._outdated: set[str] = set()
        self.cells_of: Callable[[str], Mapping[str, Cell]] = lambda _: {}
        """Returns the current cells of a row that was marked by `outdate`."""
        self._dirty: dict[str, dict[str, tuple[int, int]]] = {}
        self.flush = Flush(self, self._draw_changed, hz)
        self._styles = Styles(self)
        self._lay_out(0)

    # Rows

    @property
    def order(self) -> list[str]:
        """Return the keys of the displayed rows, from the top."""
        return list(self._order)

    @property
    def text(self) -> str:
        """Return all displayed rows with complete, aligned cells."""
        for key in self._outdated & self._place.keys():
            self._renew(key)
        columns = self._layout.columns
        table = [[column.title for column in columns]]
        table += [[self._rows[key].get(column.key, BLANK).text for column in columns] for key in self._order]
        widths = [max(cell_len(row[place]) for row in table) for place in range(len(columns))]
        lines = (zip(row, widths, columns, strict=True) for row in table)
        return "\n".join(
            "  ".join(fit(text, width, column.align) for text, width, column in line).rstrip() for line in lines
        )

    def set_columns(self, columns: Sequence[Column]) -> None:
        """Show other columns. Rows keep their cells."""
        self._layout = Layout(columns, self._layout.ellipsis)
        self._lay_out(self.size.width)
        self._repaint()
        self.call_after_refresh(self._show_cursor)  # a scrollbar below may have come

    def set_rows(self, rows: Iterable[Row], *, keeps_selection: bool = False) -> None:
        """Replace all rows and show them in the given order. If the rows are the same, only redraw changed cells."""
        new = {row.key: dict(row.cells) for row in rows}
        self._outdated.clear()
        if list(new) == list(self._rows):
            for key, cells in new.items():
                gone = dict.fromkeys(self._rows[key].keys() - cells.keys(), BLANK)
                self.update_cells(key, gone | cells)
        else:
            self._rows = new
            self._order = []
        self.set_order(new, keeps_selection=keeps_selection)

    def set_order(self, keys: Iterable[str], *, keeps_selection: bool = False) -> None:
        """Show these rows in this order, as sorted and filtered by the owner. Ignore unknown keys.

        If possible, the cursor stays on its row and the row on its line of the screen. If its row is no longer shown,
        the cursor moves to the row that took its place; with `keeps_selection`, only at the next cursor key.
        Deleted rows lose their marks, filtered ones keep them.
        """
        order = [key for key in keys if key in self._rows]
        if order == self._order and order and (self._cursor is not None or keeps_selection):
            return
        before = self._place.get(self._cursor) if self._cursor is not None else None
        offset = 0 if before is None else before - self.scroll_offset.y
        self._order = order
        self._place = {key: place for place, key in enumerate(self._order)}
        self.virtual_size = Size(self._layout.total, len(self._order) + 1)
        if gone := self._marks - self._rows.keys():
            self._set_marks(self._marks - gone)
        if self._cursor not in self._place:
            self._vacated = self._vacated if before is None else before
            self._set_cursor(None if keeps_selection else self._successor())
        elif before is not None and self._place[self._cursor] != before:
            self.scroll_to(y=self._place[self._cursor] - offset, animate=False, force=True)
        self._repaint()

    def _successor(self) -> str | None:
        return self._order[min(self._vacated, len(self._order) - 1)] if self._order else None

    def update_cells(self, key: str, cells: Mapping[str, Cell]) -> None:
        """Change cells of a row; they are drawn with the next update. Ignore an unknown key."""
        row = self._rows.get(key)
        if row is None:
            return
        changed = {column: row.get(column, BLANK) for column, cell in cells.items() if row.get(column, BLANK) != cell}
        if not changed:
            return
        row.update(cells)
        self._strips.pop(key, None)
        if key in self._place:
            dirty = self._dirty.setdefault(key, {})
            for column, old in changed.items():
                if column in self._layout.spans:
                    first, end = self._layout.difference(column, old, row[column])
                    known = dirty.get(column, (first, end))
                    dirty[column] = (min(first, known[0]), max(end, known[1]))
            self.flush.soon()

    def in_sight(self) -> frozenset[str]:
        """Return the rows on the screen."""
        top = self.scroll_offset.y
        return frozenset(self._order[top : top + max(0, self.size.height - 1)])

    def outdate(self, keys: Iterable[str]) -> None:
        """Ask for the cells of these rows only when they come into sight."""
        for key in keys:
            if key in self._rows:
                self._outdated.add(key)
                self._strips.pop(key, None)

    def _renew(self, key: str) -> None:
        self._outdated.discard(key)
        self._rows[key].update(self.cells_of(key))

    # Cursor and marks

    @property
    def cursor_key(self) -> str | None:
        """Return the key of the row under the cursor."""
        return self._cursor

    def move_to(self, key: str) -> None:
        """Put the cursor on a row and scroll to it."""
        if key in self._place:
            self._set_cursor(key)
            self._show_cursor()

    @property
    def marks(self) -> frozenset[str]:
        """Return the keys of all marked rows, including hidden ones."""
        return frozenset(self._marks)

    def set_marks(self, keys: Iterable[str]) -> None:
        """Mark exactly these rows."""
        self._set_marks(set(keys) & self._rows.keys())

    def toggle_mark(self, key: str | None = None) -> None:
        """Mark or unmark a row, by default the one under the cursor."""
        key = self._cursor if key is None else key
        if key in self._rows:
            self._set_marks(self._marks ^ {key})

    def action_move(self, rows: int) -> None:
        """Move the cursor down by `rows` (up if negative)."""
        if self._cursor is None and abs(rows) == 1:
            self.move_to(self._successor() or "")
        elif self._order:
            place = self._place.get(self._cursor or "", self._vacated) + rows
            self.move_to(self._order[max(0, min(place, len(self._order) - 1))])

    def action_page(self, pages: int) -> None:
        """Move the cursor by one page."""
        self.action_move(pages * max(1, self.size.height - 2))

    def action_first(self) -> None:
        """Move the cursor to the first row."""
        self.action_move(-len(self._order))

    def action_last(self) -> None:
        """Move the cursor to the last row."""
        self.action_move(len(self._order))

    def action_open(self) -> None:
        """Open the row under the cursor."""
        if self._cursor is not None:
            self.post_message(self.RowOpened(self, self._cursor))

    def _set_cursor(self, key: str | None) -> None:
        if key == self._cursor:
            return
        for changed in (self._cursor, key):
            self._refresh_row(changed)
        self._cursor = key
        if key is not None:
            self._vacated = 0
        self.post_message(self.CursorMoved(self, key))

    def _set_marks(self, marks: set[str]) -> None:
        if marks == self._marks:
            return
        for changed in marks ^ self._marks:
            self._refresh_row(changed)
        self._marks = marks
        self.post_message(self.MarksChanged(self, frozenset(marks)))

    def _show_cursor(self) -> None:
        place = self._place.get(self._cursor or "")
        if place is None or not self.display:  # `on_resize` catches up when it is shown
            return
        shown = max(1, self.size.height - 1)
        top = self.scroll_offset.y
        if place < top:
            self.scroll_to(y=place, animate=False, force=True)
        elif place >= top + shown:
            self.scroll_to(y=place - shown + 1, animate=False, force=True)

    # Mouse, size, theme

    def on_click(self, event: events.Click) -> None:
        """Move the cursor to the clicked row, or open it if the cursor is already there. Report a click on a title."""
        if event.y == 0 and (column := self._layout.at(event.x + self.scroll_offset.x)):
            self.post_message(self.TitleClicked(self, column))
        place = event.y - 1 + self.scroll_offset.y
        if event.y < 1 or place >= len(self._order):
            return
        key = self._order[place]
        if key == self._cursor:
            self.action_open()
        else:
            self.move_to(key)

    def on_resize(self, event: events.Resize) -> None:
        """Distribute the new width among the columns."""
        self._lay_out(self.size.width)
        self._show_cursor()
        for key in self._outdated & self.in_sight():
            self._renew(key)
        self._repaint()

    def notify_style_update(self) -> None:
        """Redraw everything after a change of theme or focus."""
        super().notify_style_update()
        self._styles.clear()
        self._strips.clear()

    def _lay_out(self, width: int) -> None:
        self._layout.share(width)
        self._strips.clear()
        self.virtual_size = Size(self._layout.total, len(self._order) + 1)

    # Drawing

    def _repaint(self) -> None:
        self._strips.clear()
        self._dirty.clear()
        self.refresh()

    def _refresh_row(self, key: str | None) -> None:
        if key is None or key not in self._place:
            return
        self._strips.pop(key, None)
        y = self._place[key] - self.scroll_offset.y + 1
        if 1 <= y < self.size.height:
            self.refresh(Region(0, y, self.size.width, 1))

    def _draw_changed(self) -> None:
        dirty, self._dirty = self._dirty, {}
        regions = self._regions(dirty)
        if regions:
            self.refresh(*regions)

    def _regions(self, dirty: Mapping[str, Mapping[str, tuple[int, int]]]) -> list[Region]:
        """Return the screen regions of the changed cells."""
        left, top = self.scroll_offset
        width, height = self.size
        regions = []
        for key, columns in dirty.items():
            y = self._place.get(key, -1) - top + 1
            if not 1 <= y < height:
                continue
            for column, (first, after) in columns.items():
                x, cells = self._layout.spans.get(column, (0, 0))
                start, end = max(0, x + first - left), min(width, x + min(after, cells) - left)
                if start < end:
                    regions.append(Region(start, y, end - start, 1))
        return regions

    def render_lines(self, crop: Region) -> list[Strip]:
        """Return lines for the compositor. Redraw what changed while hidden."""
        if self.flush.stale:
            self.flush.stale = False
            self._dirty.clear()
            forget_lines(self)
        return super().render_lines(crop)

    def render_line(self, y: int) -> Strip:
        """Return the header or a row."""
        left, top = self.scroll_offset
        width = self.size.width
        if y == 0:
            style = self._styles.component("nodegrid--header")
            return self._layout.header(style).crop_extend(left, left + width, style)
        place = y - 1 + top
        if place >= len(self._order):
            return Strip.blank(width, self._styles.base())
        key = self._order[place]
        strip = self._strips.get(key)
        if strip is None:
            strip = self._strips[key] = self._build(key)
        return strip.crop_extend(left, left + width, self._row_style(key))

    def _row_style(self, key: str) -> Style:
        return self._styles.component("nodegrid--cursor") if key == self._cursor else self._styles.base()

    def _build(self, key: str) -> Strip:
        if key in self._outdated:
            self._renew(key)
        row = self._rows[key]
        plain = self._row_style(key)
        marked = key in self._marks
        mark_style = plain if key == self._cursor else self._styles.component("nodegrid--marked")
        mark = Segment(fit(self._mark if marked else "", GUTTER), mark_style if marked else plain)

        cells = [row.get(column, BLANK) for column in self._layout.spans]
        style_of = partial(self._styles.over, "nodegrid--cursor") if key == self._cursor else self._styles.__getitem__
        texts = [(cell.text, style_of(cell.style) if cell.style else plain) for cell in cells]
        return self._layout.strip(mark, texts, plain)
