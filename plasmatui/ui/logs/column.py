"""A column of the Logs view, with the lines of one source, one node, or all. It loads pages on demand and can follow
new lines."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass

from textual.app import ComposeResult
from textual.containers import Vertical

from plasmatui.model.boot import LogFilter, LogLine
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextPart
from plasmatui.ui.context import context_of
from plasmatui.ui.lines import Line
from plasmatui.ui.logs.events import EventReader
from plasmatui.ui.state.log_feed import LogFeed, Page
from plasmatui.ui.state.log_search import Place
from plasmatui.ui.widgets.logpane import LogPane

ERRORS_KEPT = 5_000
"""Most errors with a mark at the edge. `e` jumps between them."""

HELD = 10_000
"""Most new lines kept in memory while the user reads older ones. Later ones are fetched from the engine when needed."""


@dataclass(frozen=True)
class Lane:
    """Content of a column: lines that match `wanted`. `holds` returns which of the view's lines belong to it. An
    empty title is not shown."""

    title: str
    wanted: LogFilter
    holds: Callable[[LogLine], bool] = lambda _: True
    kind: bool = True
    node: bool = True


class LogColumn(Vertical):
    """See the module. Methods that query the engine raise as `Link.ask`."""

    DEFAULT_CSS = """
    LogColumn { width: 1fr; }
    LogColumn > Line { display: none; }
    LogColumn.titled > Line { display: block; }
    LogColumn.titled { border-right: solid $panel; }
    """

    def __init__(self, lane: Lane, feed: LogFeed, shown_as: Callable[[LogLine, LogColumn], list[TextPart]]) -> None:
        super().__init__()
        self.lane = lane
        self._fetching = False
        self.errors: dict[int, float] = {}
        self.pane = LogPane(lambda line: shown_as(line, self))
        self.title = Line()
        self.raw = False
        """Whether all lines are listed, not one for each event."""
        self._feed = feed
        self._reader = EventReader(lane.wanted)
        self._known: frozenset[int] = frozenset()  # of the page that was asked for last: they may be pushed as well
        self._older = False
        self._tail = True

    def compose(self) -> ComposeResult:
        self.set_class(bool(self.lane.title), "titled")
        yield self.title
        yield self.pane

    def say_title(self, *, here: bool) -> None:
        """Update the title. `here`: this column receives the keys."""
        self.title.say([(f" {self.lane.title} ", "reverse" if here else "bold role-muted")])

    @property
    def place(self) -> Place | None:
        """Return the position of the cursor."""
        here = self.pane.current
        return (here.wall, here.seq) if here is not None else None

    # Lines

    async def open(self, lane: Lane) -> None:
        """Show the newest matching lines and follow."""
        self.lane = lane
        lines, self._older = await self._ask(self._feed.newest(lane.wanted), newest=True)
        self._tail, self.errors = True, {}
        self._note(lines)
        self.pane.set_lines(lines, follow=True)

    def take(self, lines: Sequence[LogLine]) -> int:
        """Add new lines, up to a limit while the user reads older ones. Return the number of new lines."""
        lines = self._events(self._reader, [line for line in lines if line.seq not in self._known])
        self._note(lines)
        if self._tail:
            self.pane.append(lines)
        if not self.pane.following:
            self._tail = self._tail and len(self.pane.lines) < HELD
        return len(lines)

    async def read_back(self) -> bool:
        """Fetch older lines when the first line in memory becomes visible. Return False if there are none."""
        lines = self.pane.lines
        if not lines or not self._older or self._fetching:
            return False
        first = lines[0].seq
        found, older = await self._ask(self._feed.before(self.lane.wanted, first))
        if lines is self.pane.lines and lines[0].seq == first:
            self._older = older
            self._note(found)
            self.pane.prepend(found)
        return True

    async def read_on(self) -> bool:
        """Fetch the lines after a page from the past. Return False if there are none."""
        lines = self.pane.lines
        if not lines or self._tail or self._fetching or self.pane.current is not lines[-1]:
            return False
        await self._append_newer(lines[-1].seq)
        return True

    async def first(self) -> None:
        """Go to the oldest stored line."""
        found, more = await self._ask(self._feed.after(self.lane.wanted, 0), newest=True)
        self._stand(found, older=False, tail=not more)
        self.pane.first()

    async def visit(self, seq: int) -> None:
        """Move the cursor to a line. Fetch the lines around it if they are not in memory."""
        if self.pane.go_to(seq):
            return
        before, older = await self._ask(self._feed.before(self.lane.wanted, seq))
        after, more = await self._ask(self._feed.after(self.lane.wanted, before[-1].seq if before else 0), newest=True)
        self._stand([*before, *after], older=older, tail=not more)
        self.pane.go_to(seq)

    async def go_near(self, wall: float) -> None:
        """Move to the position of another column: the last line that is not after a time."""
        held = self.pane.lines
        if held and (self._tail or wall < held[-1].wall) and self.pane.go_near(wall):
            return
        if held and not self._older and wall < held[0].wall:
            self.pane.first()
            return
        if self._fetching:
            return
        found, older = await self._ask(self._feed.up_to(self.lane.wanted, wall))
        if found:
            self._stand(found, older=older, tail=False)
            await self._append_newer(found[-1].seq)
            self.pane.go_near(wall)
        else:
            await self.first()

    async def follow(self) -> None:
        """Show the newest lines and follow."""
        if self._tail:
            self.pane.follow()
        else:
            await self.open(self.lane)

    async def _append_newer(self, seq: int) -> None:
        lines = self.pane.lines
        found, more = await self._ask(self._feed.after(self.lane.wanted, seq), newest=True)
        if lines is self.pane.lines:
            held = {line.seq for line in lines}
            self.pane.append([line for line in found if line.seq not in held])
            self._note(found)
            self._tail = not more

    def _stand(self, lines: list[LogLine], *, older: bool, tail: bool) -> None:
        self._older, self._tail = older, tail
        self._note(lines)
        self.pane.set_lines(lines, follow=False)

    async def _ask(self, page: Awaitable[Page], *, newest: bool = False) -> Page:
        """`newest`: the lines that the engine pushes follow this page."""
        self._fetching = True
        try:
            lines, more = await page
        finally:
            self._fetching = False
        if newest:
            self._known = frozenset(line.seq for line in lines)
            self._reader = EventReader(self.lane.wanted)
        return self._events(self._reader if newest else EventReader(self.lane.wanted), lines), more

    def _events(self, reader: EventReader, lines: list[LogLine]) -> list[LogLine]:
        return reader.read(lines, context_of(self).store.sources, self.pane.pattern, raw=self.raw)

    def _note(self, lines: Iterable[LogLine]) -> None:
        self.errors.update((line.seq, line.wall) for line in lines if line.severity == "error")
        if len(self.errors) > 2 * ERRORS_KEPT:
            self.errors = dict(sorted(self.errors.items())[-ERRORS_KEPT:])

    # The right edge

    def show_edge(self, ruler: tuple[float, ...], hits: Sequence[Place], glyph: Glyphs) -> None:
        """Mark the visible part, errors and search hits at the edge, in proportion to the whole stored log."""
        height = self.pane.size.height
        if height < 2 or not ruler:
            return

        def row(wall: float) -> int:
            return min(height - 1, bisect_right(ruler, wall) * height // (len(ruler) + 1))

        edge: dict[int, TextPart] = {}
        if (sight := self.pane.sight) is not None:
            edge |= dict.fromkeys(range(row(sight[0]), row(sight[1]) + 1), (glyph["thumb"], "role-muted"))
        edge |= {row(wall): (glyph["tick"], "bold role-error") for wall in self.errors.values() if wall >= ruler[0]}
        edge |= {row(wall): (glyph["tick"], "bold role-busy") for wall, _ in hits if wall >= ruler[0]}
        self.pane.set_edge(edge)
