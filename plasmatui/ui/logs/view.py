"""The Logs view: all sources merged by time or side by side. The user can follow them, scroll back, and search and
filter everything that the engine has stored."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from dataclasses import replace as changed
from pathlib import Path

import msgspec
from textual import events
from textual.app import ComposeResult
from textual.containers import Horizontal
from textual.timer import Timer

from plasmatui import units
from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model.boot import LogFilter, LogLine
from plasmatui.paths import UnsafeDirectoryError
from plasmatui.report.lines import TextPart
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.logs.column import Lane, LogColumn
from plasmatui.ui.logs.column_layouts import MERGED, NARROWEST, ORDERS, lanes
from plasmatui.ui.logs.events import SERVERS
from plasmatui.ui.logs.line_details import about_line
from plasmatui.ui.logs.search import search_both
from plasmatui.ui.logs.text import STAMPS, Look, filter_parts, line_parts
from plasmatui.ui.prompt import PromptUse
from plasmatui.ui.screens.base import View
from plasmatui.ui.screens.messages import (
    PromptRequested,
)
from plasmatui.ui.state.log_feed import LogFeed
from plasmatui.ui.state.log_save import save_logs, write_logs
from plasmatui.ui.state.log_search import LogSearch, Place, next_place, wrong
from plasmatui.ui.state.store import Dirt, Topic
from plasmatui.ui.widgets.boxes import Box
from plasmatui.ui.widgets.logpane import LogPane

PERIOD = 0.2
"""Seconds between two checks for new lines."""
TALL = 30
"""Screen height in lines from which on the selected line is explained."""
WIDE = 100
"""Width in cells from which on times include milliseconds."""
ERRORS = r"\b(error|fail(ed|ure)?|fatal|panic|denied|refused|no such file)\b|pxe-e\d\d"
"""Words of lines that count as errors. In lower case, so that the search ignores the case."""

SEARCHES = 50
"""Earlier searches that the prompt offers."""


class LogsView(View):
    """The engine sends no lines while the view is hidden."""

    SCOPE = "logs"

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.wanted = LogFilter()
        self.consoles = False
        self.order = MERGED
        self.look = Look()
        self.marks: dict[int, LogLine] = {}
        self.search = LogSearch()
        self.new = 0
        self.columns: list[LogColumn] = []
        self._here = 0
        self._loading = False
        self._opens = 0
        self._opening = asyncio.Lock()
        self._pushing: Timer | None = None
        self._at: float | None = None

    def compose(self) -> ComposeResult:
        self.feed = LogFeed(self.context.link, self._pushed)
        self.columns = [LogColumn(Lane("", self.wanted), self.feed, self._parts)]
        self.side = Horizontal(*self.columns)
        self.about = LinesPane(id="logabout", wrap=True)
        self.about.border_title = "Line"
        self.about.can_focus = self.about.display = False
        yield Box("Logs", self.side)
        yield self.about

    @property
    def column(self) -> LogColumn:
        """Return the column that receives the keys."""
        return self.columns[self._here]

    @property
    def pane(self) -> LogPane:
        return self.column.pane

    @property
    def _filter(self) -> LogFilter:
        """Consoles would bury the servers' lines. They are left out unless they or some nodes are asked for."""
        wanted, store = self.wanted, self.context.store
        servers = store.past is not None or any(source.kind in SERVERS for source in store.sources.values())
        if self.consoles or wanted.kinds or wanted.sources or wanted.nodes or not servers:
            return wanted
        return msgspec.structs.replace(wanted, kinds=SERVERS)

    def focus_view(self) -> None:
        self.pane.focus()

    # In sight

    def shown(self) -> None:
        super().shown()
        self.spawn(self._open(), "open logs")

    def hidden(self) -> None:
        super().hidden()
        here = self.column.place
        self._at = here[0] if here is not None and not self.pane.following else None
        self.spawn(self._close(), "close logs")

    def update_view(self, dirt: Dirt) -> None:
        if Topic.LINK in dirt.topics and self.context.store.link.online and self.is_in_sight:
            self.spawn(self._open(), "open logs")
        if Topic.SOURCES in dirt.topics:
            self.refresh_bars()

    def thawed(self) -> None:
        super().thawed()
        self._take()

    async def _open(self) -> None:
        """Show the newest matching lines, or return to the earlier or requested position."""
        if not self.context.store.link.online:
            return
        self._opens += 1
        this, self._loading = self._opens, True
        try:
            async with self._opening:  # only one call at a time may replace columns
                if self._opens != this or not await self._fill(this):
                    return  # another filter or order was chosen meanwhile
        finally:
            self._loading = self._opens != this
        self.new = 0
        self._take()
        at, self._at = self._at, None
        if at is not None:
            await self.column.go_near(at)
        self._draw_around()
        if self.search.pattern:
            await self._search(self.search.pattern)

    async def _fill(self, this: int) -> bool:
        """Create the columns and load the newest lines of each. Return False if the view was opened again with other
        content meanwhile."""
        marked = self.context.targets() if self.context.marks else ()
        wanted = lanes(self.order, self._filter, self.context.store, marked)
        await self._arrange(wanted)
        if not self.is_in_sight:  # the lines are for another view by now
            return False
        await self.feed.follow(self._filter)
        for column, lane in zip(self.columns, wanted, strict=True):
            if self._opens != this:
                return False
            column.raw = self.look.raw or self.look.whole
            await column.open(lane)
        return self._opens == this

    async def _close(self) -> None:
        try:
            if not self.is_in_sight:
                await self.feed.close()
        except (EngineError, EngineUnreachableError):
            return  # nothing is pushed any more, which is what was wanted

    async def _arrange(self, wanted: list[Lane]) -> None:
        """Create one column per lane."""
        if [lane.title for lane in wanted] != [column.lane.title for column in self.columns]:
            self._here = 0
            self.columns = [LogColumn(lane, self.feed, self._parts) for lane in wanted]
            await self.side.remove_children()
            await self.side.mount(*self.columns)
            self.focus_view()
        self._fit()

    def on_resize(self, _: events.Resize) -> None:
        self.look = changed(self.look, millis=self.size.width >= WIDE)
        self._fit()
        self.call_after_refresh(self._draw_around)

    def _fit(self) -> None:
        """Show as many columns as fit, including the one that receives the keys."""
        count = max(1, self.size.width // NARROWEST)
        first = max(0, min(self._here, len(self.columns) - count))
        for place, column in enumerate(self.columns):
            column.display = first <= place < first + count
            column.say_title(here=place == self._here)
            column.pane.wrap = self.look.whole
            column.pane.redraw()

    def _pushed(self) -> None:
        if self._pushing is None and self._shown and not self.context.frozen:
            self._pushing = self.set_timer(PERIOD, self._take, name="logs-flush")

    def _take(self) -> None:
        """Append new lines. While the user reads older ones, only count them."""
        self._pushing = None
        if self._loading or self.context.frozen or not self._shown:
            return
        lines, skipped = self.feed.take()
        if skipped and lines:
            text = f"... {skipped} lines skipped here because this terminal is slow; g and G read them from the engine"
            gap = LogLine(lines[0].seq - 1, lines[0].wall, "", "", "", text, "warning", arrived=True)
            lines = [gap, *lines]
        if not lines:
            return
        new = sum(column.take([line for line in lines if column.lane.holds(line)]) for column in self.columns)
        if not self.pane.following:
            self.new += new
        self._draw_around()

    def _why_empty(self) -> str:
        if self.wanted != LogFilter():
            return "No line matches. esc shows all."
        if not any(source.kind in SERVERS for source in self.context.store.sources.values()):
            return "The inventory lists no DHCP, TFTP or HTTP server logs: add `logs`."
        return "No lines yet."

    def _explain(self) -> None:
        """Show the selected line in full, while the log stands still and there is enough room."""
        here = self.pane.current
        self.about.display = not self.pane.following and here is not None and self.app.size.height >= TALL
        if here is not None and self.about.display:
            self.about.set_lines(about_line(self.context, here))

    def _draw_around(self) -> None:
        self._explain()
        for column in self.columns:
            column.pane.say_if_empty(self._why_empty())
            column.show_edge(self.feed.ruler, self.search.hits if column is self.column else (), self.context.glyphs)
        self.refresh_bars()

    def use(self, wanted: LogFilter) -> None:
        """Apply this filter and go to the newest line."""
        self.wanted = wanted
        if self.is_in_sight:
            self.spawn(self._open(), "open logs")

    # Search hits

    async def _search(self, text: str, *, go: bool = False) -> None:
        self.search.found(text, await search_both(self.feed, text, self.column.lane.wanted, self.context.store.sources))
        self._highlight()
        if go and self.search.hits:
            await self._visit(self.search.hits[-1][1])
        elif go:
            self.tell(f"{text}: not found in the stored logs", "warning")
        self._draw_around()

    def _forget_search(self) -> None:
        self.search = LogSearch()
        self._highlight()
        self._draw_around()

    def _highlight(self) -> None:
        for column in self.columns:
            column.pane.pattern = self.search.regex
            column.pane.redraw()

    async def _visit(self, seq: int) -> None:
        await self.column.visit(seq)
        self._draw_around()

    # What it says

    def crumbs(self) -> list[TextPart]:
        parts: list[TextPart] = []
        bad = [source for source in self.context.store.sources.values() if source.status != "running"]
        if bad:
            parts.append((f"  {self.context.glyphs['warning']} {len(bad)} not running: a", "role-warning"))
        if self.columns[1:]:
            parts.append((f"  {self.order}", "role-mark"))
            hidden = len(self.columns) - sum(column.display for column in self.columns)
            parts.append((f", {hidden} more: tab" if hidden else "", "role-warning"))
        parts += [*filter_parts(self.wanted), ("  raw" if self.look.raw else "", "role-mark")]
        if self.search.pattern:
            number = self.search.number(self.column.place)
            parts.append((f"  /{self.search.pattern} ({number} of {self.search.total} hits)", "role-busy"))
        if self.context.store.past is not None:
            return parts
        if self.pane.following:
            parts.append(("  FOLLOW", "bold role-ok"))
        else:
            parts.append(("  FOLLOW off", "role-warning"))
            parts.append((f" +{self.new} " if self.new else "", "reverse role-warning"))
        return parts

    def _parts(self, line: LogLine, column: LogColumn) -> list[TextPart]:
        lane, narrow = column.lane, bool(column.lane.title)
        millis, width = self.look.millis and not narrow, column.pane.size.width
        look = changed(self.look, kind=lane.kind, node=lane.node, narrow=narrow, millis=millis, width=width)
        return line_parts(line, look, self.context.glyphs["mark"])

    # Messages of the panes

    def on_log_pane_moved(self, event: LogPane.Moved) -> None:
        event.stop()
        here = self.column.place
        if here is not None and not self.pane.following:
            for column in self.columns:
                if column is not self.column:
                    self.spawn(column.go_near(here[0]), f"logs of {column.lane.title}")
        self._draw_around()

    def on_log_pane_at_top(self, event: LogPane.AtTop) -> None:
        event.stop()
        if not self._loading:
            self.spawn(self._read(self.column.read_back()), "older log lines")

    async def _read(self, more: Awaitable[bool]) -> None:
        if await more:
            self._draw_around()

    # Moving

    def action_move(self, steps: int) -> None:
        self.pane.move(steps)
        if (here := self.pane.current) is not None and not self.pane.following:
            self.select(here.node)
        self.spawn(self._read(self.column.read_on()), "newer log lines")

    def action_page(self, pages: float) -> None:
        self.action_move(self.pane.lines_in(pages))

    def action_ends(self, direction: int) -> None:
        if direction < 0:
            self.spawn(self._first(), "oldest log lines")
        else:
            self.action_follow(on=True)

    async def _first(self) -> None:
        await self.column.first()
        self._draw_around()

    def action_follow(self, *, on: bool = False) -> None:
        if self.pane.following and not on:
            self.pane.move(0)
            self._draw_around()
        else:
            self.spawn(self._follow(), "follow logs")

    async def _follow(self) -> None:
        self.new = 0
        for column in self.columns:
            await column.follow()
        self._draw_around()

    # Columns

    def action_columns(self) -> None:
        """Switch the layout: merged, a column per source, a column per node."""
        self.order = ORDERS[(ORDERS.index(self.order) + 1) % len(ORDERS)]
        self.use(self.wanted)

    def action_column(self, step: int) -> None:
        if not self.columns[1:]:
            self.tell("one column only; c shows sources or nodes side by side", "warning")
            return
        self._here = (self._here + step) % len(self.columns)
        self._fit()
        self.focus_view()
        if self.search.pattern:
            self.spawn(self._search(self.search.pattern), "search logs")
        self._draw_around()

    # Filters

    def only(self, nodes: tuple[str, ...], kinds: tuple[str, ...] = (), at: float | None = None) -> None:
        """Show only lines of these nodes and kinds; none means all. Start at a time (Unix seconds), or at the
        newest."""
        self._at = at
        self.use(msgspec.structs.replace(self.wanted, nodes=nodes, kinds=kinds))

    def action_nodes(self) -> None:
        self.only(() if self.wanted.nodes else self.context.targets())

    def _ask_pattern(self, mark: str, field: str) -> None:
        def accept(text: str) -> str:
            problem = wrong(text)
            if not problem:
                self.use(msgspec.structs.replace(self.wanted, **{field: text}))
            return problem

        self.request(PromptRequested(PromptUse(mark, accept, value=getattr(self.wanted, field))))

    def action_include(self) -> None:
        self._ask_pattern("with ", "include")

    def action_exclude(self) -> None:
        self._ask_pattern("without ", "exclude")

    def action_sources(self) -> None:
        from plasmatui.ui.dialogs.sources import SourcesDialog

        def chosen(names: tuple[str, ...] | None) -> None:
            if names is not None:
                everything = set(names) == set(self.context.store.sources)
                self.use(msgspec.structs.replace(self.wanted, sources=() if everything else names))

        self.app.push_screen(SourcesDialog(self.wanted.sources), chosen)

    # Search

    def action_search(self) -> None:
        searches = self.context.searches

        def accept(text: str) -> str:
            problem = wrong(text)
            if not problem and text:
                searches[:] = [*(each for each in searches[-SEARCHES:] if each != text), text]
                self.spawn(self._search(text, go=True), "search logs")
            elif not text:
                self._forget_search()
            return problem

        self.request(
            PromptRequested(PromptUse("/", accept, history=list(searches), value="".join(searches[-1:]), selected=True))
        )

    def action_hit(self, step: int) -> None:
        self._go_among(self.search.hits, step, "nothing to search for; / starts a search")

    def action_error(self) -> None:
        errors = sorted((wall, seq) for seq, wall in self.column.errors.items())
        if errors:
            self._go_among(errors, -1, "")
        else:
            self.spawn(self._older_error(), "find an error")

    async def _older_error(self) -> None:
        """Look for errors in all stored lines, not only in those that were shown."""
        found = LogSearch()
        found.found(ERRORS, await self.feed.search(ERRORS, self.column.lane.wanted))
        self._go_among(found.hits, -1, "no errors in the stored logs")

    def _go_among(self, places: list[Place], step: int, nothing: str) -> None:
        if places:
            self.spawn(self._visit(next_place(places, self.column.place, step)), "go to a log line")
        else:
            self.tell(nothing, "warning")

    def back(self) -> bool:
        if self.search.pattern:
            self._forget_search()
        elif not self.pane.following:
            self.action_follow(on=True)
        elif self.wanted != LogFilter():
            self.use(LogFilter())
        elif self.order != MERGED:
            self.order = MERGED
            self.use(self.wanted)
        else:
            return False
        return True

    # How it looks

    def _use_look(self, look: Look) -> None:
        self.look = look
        self._fit()

    def action_stamps(self) -> None:
        stamps = STAMPS[(STAMPS.index(self.look.stamps) + 1) % len(STAMPS)]
        self._use_look(changed(self.look, stamps=stamps, elapsed=False))

    def action_mark(self) -> None:
        """Mark or unmark the line. Elapsed times count from the last marked one."""
        if (here := self.pane.current) is None:
            return
        if self.marks.pop(here.seq, None) is None:
            self.marks[here.seq] = here
        last = next(reversed(self.marks.values()), None)
        self._use_look(changed(self.look, mark=last, marks=frozenset(self.marks)))

    def action_marks(self) -> None:
        """Choose a marked line to jump to."""
        from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem

        if not self.marks:
            self.tell(f"no line is marked; {self.context.keymap.first('logs.mark')} marks one", "warning")
            return
        items = [
            MenuItem(str(line.seq), units.clock(line.wall), f"{line.node or line.kind}  {line.text}")
            for line in sorted(self.marks.values(), key=lambda each: (each.wall, each.seq))
        ]

        def chosen(seq: str | None) -> None:
            if seq is not None:
                self.spawn(self._visit(int(seq)), "go to a marked line")

        self.app.push_screen(MenuDialog("Marked lines", items), chosen)

    def action_elapsed(self) -> None:
        if self.look.mark is None:
            self.action_mark()
        self._use_look(changed(self.look, elapsed=not self.look.elapsed))

    def action_wrap(self) -> None:
        self._use_look(changed(self.look, whole=not self.look.whole))
        self._open_here()

    def action_raw(self) -> None:
        self._use_look(changed(self.look, raw=not self.look.raw))
        self._open_here()

    def action_consoles(self) -> None:
        self.consoles = not self.consoles
        self._open_here()

    def _open_here(self) -> None:
        """Read the lines again, and stay at the time of the cursor."""
        here = self.column.place
        self._at = here[0] if here is not None and not self.pane.following else None
        self.use(self.wanted)

    # Taking away

    def action_copy_line(self) -> None:
        if (here := self.pane.current) is not None:
            self.copy(here.text)

    async def write_shown(self, path: Path) -> None:
        """Write all matching lines to a file, including those not loaded yet."""
        with path.open("w", encoding="utf-8") as file:
            await write_logs(file, self.feed, self.column.lane.wanted)

    def action_save(self) -> None:
        self.spawn(self._save(), "save logs")

    async def _save(self) -> None:
        try:
            count, path = await save_logs(self.feed, self._filter, self.context.clock())
        except (OSError, UnsafeDirectoryError) as error:
            self.tell(f"not saved: {error}", "error")
            return
        self.tell(f"{count} lines saved to {path}")
