"""Widget for a log of any length. It draws only visible lines and stays in place while the user reads.

The owner adds lines in the order of their times, at either end. At its end the widget follows new lines, and inserts
late ones at their time. When the cursor moves up, it stops following. In a flood it only draws visible lines, at most
`hz` times a second.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Callable, Sequence
from typing import ClassVar, Final

from rich.segment import Segment
from rich.style import Style
from textual import events
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget

from plasmatui.model.boot import LogLine
from plasmatui.report.lines import TextLine, TextPart
from plasmatui.ui.lines import wrapped
from plasmatui.ui.widgets.console_cells import restyle
from plasmatui.ui.widgets.drawing import Flush, Styles, shortened

KEPT: Final = 20_000
"""Most lines in memory. While the widget follows, older ones are dropped."""

_SLACK: Final = 2_000  # lines dropped at once, so that a flood does not shift a list with each line
_WHEEL: Final = 3

Row = tuple[int, Strip]
"""Index of the line in memory, and the text to draw."""


class LogPane(Widget, can_focus=True):
    """See the module. `shown_as` returns the text parts of a line."""

    ALLOW_SELECT = False
    COMPONENT_CLASSES: ClassVar[set[str]] = {"logpane--cursor", "logpane--hit"}
    DEFAULT_CSS = """
    LogPane {
        height: 1fr;
        width: 1fr;
        & > .logpane--cursor { background: $panel; }
        & > .logpane--hit { text-style: reverse bold; }
    }
    """

    class AtTop(Message):
        """The first line in memory became visible. The owner should add older ones."""

    class Moved(Message):
        """The cursor moved, or the widget follows again."""

    def __init__(self, shown_as: Callable[[LogLine], list[TextPart]], *, hz: float = 5.0) -> None:
        super().__init__()
        self._shown_as = shown_as
        self.lines: list[LogLine] = []
        self.following = True
        self.wrap = False
        self.pattern: re.Pattern[str] | None = None
        self._top = 0
        self._cursor = 0
        self._edge: dict[int, TextPart] = {}
        self._rows: list[Row] = []
        self._styles = Styles(self)
        self._flush = Flush(self, self._draw, hz)
        self._stale = True
        self._empty = ""

    # Lines

    def set_lines(self, lines: Sequence[LogLine], *, follow: bool) -> None:
        """Replace all lines."""
        self.lines = list(lines)
        self.following = follow
        self._top = self._cursor = max(0, len(self.lines) - 1) if follow else 0
        self.redraw()

    def append(self, lines: Sequence[LogLine]) -> None:
        """Add newer lines. While following, drop the oldest if there are too many."""
        if self.following:
            self._merge(lines)
        else:
            self.lines += lines
        if self.following:
            if len(self.lines) > KEPT + _SLACK:
                del self.lines[: len(self.lines) - KEPT]
            self._cursor = max(0, len(self.lines) - 1)
        if self.following or len(self._rows) < self.size.height:
            self.redraw()

    def prepend(self, lines: Sequence[LogLine]) -> None:
        """Add older lines without moving the visible ones."""
        self.lines[:0] = lines
        self._top += len(lines)
        self._cursor += len(lines)
        self.redraw()

    def _merge(self, lines: Sequence[LogLine]) -> None:
        """Insert each line at its time, after existing lines of the same time."""
        for line in lines:
            place = len(self.lines)
            while place and self.lines[place - 1].wall > line.wall:
                place -= 1
            self.lines.insert(place, line)

    def say_if_empty(self, text: str) -> None:
        """Set what is shown while there are no lines."""
        if text != self._empty:
            self._empty = text
            self.redraw()

    def set_edge(self, edge: dict[int, TextPart]) -> None:
        """Set the marks at the right edge, by row: a character and its role."""
        if edge != self._edge:
            self._edge = edge
            self.redraw()

    # The reader

    @property
    def current(self) -> LogLine | None:
        """Return the line under the cursor."""
        return self.lines[self._cursor] if 0 <= self._cursor < len(self.lines) else None

    def go_to(self, seq: int) -> bool:
        """Move the cursor to a line and stop following. Return False if it is not in memory."""
        place = next((place for place, line in enumerate(self.lines) if line.seq == seq), None)
        if place is None:
            return False
        self._go(place)
        self._moved()
        return True

    def go_near(self, wall: float) -> bool:
        """Move the cursor to the last line that is not after a time, without a message. Return False if it is not in
        memory."""
        place = bisect_right(self.lines, wall, key=lambda line: line.wall) - 1
        if place < 0:
            return False
        self._go(place)
        self.redraw()
        return True

    def _go(self, place: int) -> None:
        self._stand_still()
        self._cursor = place
        if not self._shows_cursor():
            self._top = self._top_for(rows_above=(self.size.height - self._height_of(place)) // 2)

    def _shows_cursor(self) -> bool:
        """Whether all rows of the cursor's line are visible, or as many as the pane has."""
        return self._top_for_last_line() <= self._top <= self._cursor

    def _top_for_last_line(self) -> int:
        """Return the first line to show so that the cursor's line ends in the last row."""
        return self._top_for(rows_above=max(1, self.size.height) - self._height_of(self._cursor))

    def _top_for(self, *, rows_above: int) -> int:
        """Return the first line to show so that at most this many rows are above the cursor's line."""
        top = self._cursor
        while top > 0 and (rows_above := rows_above - self._height_of(top - 1)) >= 0:
            top -= 1
        return top

    def move(self, steps: int) -> None:
        """Move the cursor. Moving up stops following."""
        if not self.lines or (self.following and steps > 0):
            return
        self._stand_still()
        self._cursor = max(0, min(self._cursor + steps, len(self.lines) - 1))
        self._scroll_to_cursor()
        self._moved()
        if self._top == 0:
            self.post_message(self.AtTop())

    def _scroll_to_cursor(self) -> None:
        """Scroll no further than the cursor's line needs."""
        self._top = min(self._cursor, max(self._top, self._top_for_last_line()))

    def follow(self) -> None:
        """Show the newest lines and follow."""
        if not self.following:
            self.lines.sort(key=lambda line: line.wall)  # lines received meanwhile are in order of arrival
        self.following = True
        self._cursor = max(0, len(self.lines) - 1)
        self._moved()

    def first(self) -> None:
        """Go to the first line in memory."""
        self.move(-len(self.lines))

    def _stand_still(self) -> None:
        if self.following:
            rows = self._visible()
            self._top = rows[0][0] if rows else 0
            self.following = False

    def _moved(self) -> None:
        self.redraw()
        self.post_message(self.Moved())

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        """Scroll back."""
        event.stop()
        self.move(-_WHEEL)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        """Scroll forward."""
        event.stop()
        self.move(_WHEEL)

    # Drawing

    def redraw(self) -> None:
        """Draw with the next update, or when the widget becomes visible."""
        self._flush.soon(at_once=not self.following)

    def _draw(self) -> None:
        self._stale = True
        if self.lines and not self.following and self.size.height:  # `wrap` may have changed
            self._scroll_to_cursor()
        self.refresh()

    def on_resize(self) -> None:
        """Update the visible lines after a resize. Keep the cursor in sight."""
        self._stale = True
        if self.lines and not self.following:
            self._scroll_to_cursor()

    def notify_style_update(self) -> None:
        """Redraw after a change of theme."""
        super().notify_style_update()
        self._styles.clear()
        self._stale = True

    def render_line(self, y: int) -> Strip:
        """Return a visible line, with its mark at the right edge."""
        if self._stale or self._flush.stale:
            self._stale = self._flush.stale = False
            self._rows = self._visible()
        width, base = self.size.width, self._styles.base()
        strip = self._rows[y][1] if y < len(self._rows) else Strip.blank(max(0, width - 1), base)
        sign, role = self._edge.get(y, (" ", ""))
        return Strip([*strip, Segment(sign, self._styles[role] if role else base)])

    @property
    def sight(self) -> tuple[float, float] | None:
        """Return the times of the first and last visible line, None if there is none."""
        if not self.lines:
            return None
        if self.wrap:
            rows = self._visible()
            return self.lines[rows[0][0]].wall, self.lines[rows[-1][0]].wall
        height, count = max(1, self.size.height), len(self.lines)
        top = max(0, count - height) if self.following else self._top
        return self.lines[top].wall, self.lines[min(top + height, count) - 1].wall

    def lines_in(self, pages: float) -> int:
        """Return the steps for `move` that pass this fraction of the height. A wrapped line takes several rows."""
        rows, step = abs(int(pages * max(2, self.size.height - 1))), 1 if pages > 0 else -1
        place = self._cursor
        while 0 <= place + step < len(self.lines) and (rows := rows - self._height_of(place + step)) >= 0:
            place += step
        return place - self._cursor or step

    def _height_of(self, place: int) -> int:
        """Return the number of rows that a line takes."""
        return len(self._pieces(place)) if self.wrap else 1

    def _pieces(self, place: int) -> list[TextLine]:
        line = TextLine(tuple(self._shown_as(self.lines[place])))
        return wrapped(line, max(1, self.size.width - 1)) if self.wrap else [line]

    def _visible(self) -> list[Row]:
        """Return the visible rows, from the top. While following, these are the last ones that fit."""
        height = max(1, self.size.height)
        rows: list[Row] = []
        if not self.lines:
            return [
                (0, self._strip(TextLine(((f" {self._empty}", "role-muted"),)), max(1, self.size.width - 1), False))
            ]
        if self.following:
            for place in range(len(self.lines) - 1, -1, -1):
                rows[:0] = self._drawn(place)
                if len(rows) >= height:
                    return rows[-height:]
            return rows
        for place in range(self._top, len(self.lines)):
            rows += self._drawn(place)
            if len(rows) >= height:
                break
        return rows[:height]

    def _drawn(self, place: int) -> list[Row]:
        width = max(1, self.size.width - 1)
        return [(place, self._strip(piece, width, place == self._cursor)) for piece in self._pieces(place)]

    def _strip(self, piece: TextLine, width: int, here: bool) -> Strip:
        base = self._styles.base()
        cursor = self.get_component_rich_style("logpane--cursor", partial=True) if here else Style.null()
        segments = [Segment(text, (self._styles[role] if role else base) + cursor) for text, role in piece.parts]
        if self.pattern is not None and piece.parts:
            look = self.get_component_rich_style("logpane--hit", partial=True)
            for hit in self.pattern.finditer(piece.plain):
                if hit.start() < hit.end():
                    segments = restyle(segments, hit.start(), hit.end(), look)
        return shortened(Strip(segments), width, base + cursor)
