"""The newest events of the DHCP, TFTP and HTTP servers, in view 1."""

from __future__ import annotations

import contextlib
from collections import deque
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING

from rich.cells import cell_len

from plasmatui import units
from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model.boot import LogFilter, LogLine, SignalKind
from plasmatui.model.event import OF_FINDINGS
from plasmatui.model.words import without_node
from plasmatui.report.lines import TextLine, text_line
from plasmatui.ui.context import context_of
from plasmatui.ui.lines import LinesPane, shorter
from plasmatui.ui.screens.toasts_and_workers import spawn
from plasmatui.ui.state.log_feed import LogFeed
from plasmatui.ui.state.tally import shows_stopped_boot
from plasmatui.ui.terminal.pacing import in_background
from plasmatui.ui.widgets.boxes import Frames, entitle

if TYPE_CHECKING:
    from plasmatui.ui.logs.events import EventReader

PERIOD = 0.5
"""Seconds between two updates. Each moves all lines."""
KEPT, READ = 100, 300
"""Events in memory, and the newest lines of a flood that are read."""
SLICE, PAUSE = 30, 0.005
"""Lines that are parsed at once, and the seconds before the next ones, in which a key can be answered."""
START_UP = 5.0
"""Seconds around the start of a server in which it describes its configuration."""
TITLE = "DHCP · TFTP · HTTP"
WANTED = LogFilter(kinds=("dhcp", "tftp", "http"))


def _without_start_up(lines: list[LogLine]) -> list[LogLine]:
    """Leave out what a server says while it starts. Its warnings stay, and so does a start that follows a stop."""
    signals = [getattr(line, "signal", None) for line in lines]
    starts = [line for line, signal in zip(lines, signals, strict=True) if signal is SignalKind.SERVER_UP]
    stopped = set()
    kept = []
    for line, signal in zip(lines, signals, strict=True):
        if signal is SignalKind.SERVER_DOWN:
            stopped.add(line.source)
        if signal is SignalKind.SERVER_UP and line.source not in stopped:
            continue
        is_chatter = signal is None and not line.node and not line.severity
        if is_chatter and any(each.source == line.source and abs(each.wall - line.wall) <= START_UP for each in starts):
            continue
        kept.append(line)
    return kept


def _without_repeats(lines: list[LogLine]) -> list[tuple[LogLine, int]]:
    """Return the lines with their numbers. Of a client that is no node, only the last of equal events stays: one
    unknown machine asks again and again, and would fill the tail."""
    last: dict[object, tuple[LogLine, int]] = {}
    for index, line in enumerate(lines):
        key = index if line.node else getattr(line, "full", index)
        last[key] = (line, last.pop(key, (line, 0))[1] + 1)
    return list(last.values())


class Tail(LinesPane, can_focus=False):
    """The engine sends lines only between `open` and `close`."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.is_idle = False
        self._selected = ""
        self._events: deque[LogLine] = deque(maxlen=KEPT)
        self._unread: deque[LogLine] = deque(maxlen=READ)
        self._feed: LogFeed | None = None
        self._reader: EventReader | None = None
        self._since = (0.0, 0.0)
        self._known: frozenset[int] = frozenset()

    def on_mount(self) -> None:
        entitle(self, [(f" {TITLE} ", "bold")])

    def keep_error_of(self, node: str) -> None:
        """While this node's boot has stopped, the lines of other machines do not push its last error out."""
        if node != self._selected:
            self._selected = node
            self.redraw()

    def open(self) -> None:
        """Follow the logs. Start again after a new connection, or for another moment."""
        context = context_of(self)
        since = (context.store.link.since, context.store.at)
        if context.store.link.online and (self._feed is None or since != self._since):
            self._since, self._reader = since, None
            self._feed = LogFeed(context.link, self._pushed)
            spawn(self, self._load(self._feed), "open tail")

    def _pushed(self) -> None:
        in_background(self, PERIOD, self.catch_up, "tail")

    def close(self) -> None:
        feed, self._feed = self._feed, None
        if feed is not None:
            spawn(self, self._close(feed), "close tail")

    @staticmethod
    async def _close(feed: LogFeed) -> None:
        with contextlib.suppress(EngineError, EngineUnreachableError):  # then nothing is sent any more, either
            await feed.close()

    async def _load(self, feed: LogFeed) -> None:
        from plasmatui.ui.logs.events import EventReader  # the first frame needs no parsers

        try:
            await feed.follow(WANTED)
            lines, _ = await feed.newest(WANTED)
        except (EngineError, EngineUnreachableError):
            return  # the next connection opens it again
        if feed is self._feed:
            self._reader, self._known = EventReader(), frozenset(line.seq for line in lines)
            self._events.clear()
            self._unread.clear()
            self._events += self._reader.read(lines, context_of(self).store.sources)
            self.catch_up()

    def catch_up(self) -> None:
        """Show the new lines."""
        context = context_of(self)
        if self._feed is not None and self._reader is not None and not context.frozen:
            self._unread += (line for line in self._feed.take()[0][-READ:] if line.seq not in self._known)
            self._read_slice()

    def _read_slice(self) -> None:
        if self._reader is None or context_of(self).frozen:
            return
        lines = [self._unread.popleft() for _ in range(min(SLICE, len(self._unread)))]
        self._events += self._reader.read(lines, context_of(self).store.sources)
        if self._unread:
            in_background(self, PAUSE, self._read_slice, "tail-slice")
        else:
            self.redraw()

    def on_resize(self) -> None:
        self.redraw()

    def redraw(self) -> None:
        if self._reader is None:
            return
        from plasmatui.ui.logs.text import Look, line_parts

        width, height = self.size
        in_order = sorted(self._events, key=lambda line: line.wall)
        events = self._last(_without_repeats(_without_start_up(in_order)), max(1, height))
        name = max((len(line.node) or 1 for line, _ in events), default=1)
        look = Look(millis=False, narrow=True, width=width, name=name)
        lines = []
        for line, count in events:
            shown = TextLine((*line_parts(line, look, ""), (f" {count}x" * (count > 1), "role-muted")))
            if not line.node and cell_len(shown.plain) > width:  # an unknown machine's MAC says more than the time
                shown = TextLine((*line_parts(line, replace(look, stamps="none", node=False), ""), shown.parts[-1]))
            lines.append(shorter(shown, width))
        self.is_idle = not lines
        idle = [(" Events ", "bold"), (f"{TITLE} idle ", "role-muted")]
        entitle(self, idle if self.is_idle else [(f" {TITLE} ", "bold")])
        self.set_lines(lines or [shorter(line, width) for line in self._instead(height)])

    def _last(self, events: list[tuple[LogLine, int]], room: int) -> list[tuple[LogLine, int]]:
        if shows_stopped_boot(context_of(self).store.state(self._selected)):
            errors = [each for each in events if each[0].node == self._selected and each[0].severity]
            if errors and errors[-1] not in events[-room:]:
                return [errors[-1], *events[len(events) - room + 1 :]]
        return events[-room:]

    def _instead(self, room: int) -> list[TextLine]:
        """Return why the servers cannot be heard. If they are only idle, the room is for the rack's last events."""
        store = context_of(self).store
        sources = [source for source in store.sources.values() if source.kind in WANTED.kinds]
        if not sources and store.past is None:
            return [text_line((" The inventory lists no logs: add `logs`.", "role-muted"))]
        if broken := next((source for source in sources if source.status != "running"), None):
            return [text_line((f" {broken.name}: {broken.message}", "role-muted"))]
        if not isinstance(self.parent, Frames):  # view 6 has the events beside it
            return [text_line((" The boot servers are idle.", "role-muted"))]
        newest = (event for event in reversed(store.events) if event.kind not in OF_FINDINGS)
        return [
            text_line(
                (f" {units.clock(event.wall, zone=False)} {event.node} ".rstrip(), "role-muted"),
                (f" {without_node(event.text, event.node)}", "role-muted"),
            )
            for event in reversed(list(islice(newest, room)))
        ]
