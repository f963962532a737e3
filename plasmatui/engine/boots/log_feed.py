"""Read one log source. Each line is stored, and parsed for signals once."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import time
from collections.abc import Callable, Sequence

import msgspec
from msgspec.structs import replace

from plasmatui.engine.boots.boot_tracker import BootWatch
from plasmatui.engine.boots.own_requests import Probes
from plasmatui.inventory.inventory import LogSource as LogEntry
from plasmatui.journal.records import UNREADABLE
from plasmatui.model.boot import Signal, SourceState
from plasmatui.model.command import CommandError, Commands
from plasmatui.text import decode
from plasmatui.watch.facts import is_aside
from plasmatui.watch.lines.store import LineStore
from plasmatui.watch.parser import LogParser
from plasmatui.watch.parsers import make_parser
from plasmatui.watch.parsers.base import LineParser
from plasmatui.watch.parsers.prefix import PrefixReader
from plasmatui.watch.sources.base import Batch, LogLine, LogSource, Position, SourceStatus
from plasmatui.watch.sources.factory import make_source
from plasmatui.watch.sources.supervised import SourceTroubleError

log = logging.getLogger(__name__)

BACK = 900.0
"""Seconds to read back in a log that was never read before, so that running boots are seen."""

CATCHING_UP = 10.0
"""Seconds after the start of a source in which old lines count as received when they were written."""

MOMENT = 5.0
"""Normal delay in seconds between writing and reading a line. A larger difference means that a clock is wrong."""

BELIEVED = 60.0
"""Difference in seconds between a line's own time and its arrival from which on clocks or time zones must differ.
The line is then sorted by arrival."""

RECALLED = 512 * 1024
"""Bytes of a log that are read again when the engine starts."""

RECALL_STEP = 128

DOUBTED = 200
"""Number of lines without any meaning after which the configured log format is probably wrong."""

_STATUS = {SourceStatus.RUNNING: "running", SourceStatus.FAILED: "failed"}

_encode = msgspec.msgpack.Encoder().encode
_position = msgspec.msgpack.Decoder(Position).decode


def stored_position(blob: bytes | None) -> Position | None:
    """Return a log position from the journal, None if it is missing or invalid."""
    if blob is None:
        return None
    try:
        return _position(blob)
    except UNREADABLE:
        return None


class LogFeed:
    """One log source with its parser.

    Attributes:
        name: unique name, used in evidence. entry: the inventory entry.
    """

    def __init__(
        self,
        name: str,
        entry: LogEntry,
        lines: LineStore,
        boots: BootWatch,
        connect: Callable[[str], Commands],
        position: Position | None,
        on_lines: Callable[[], None],
    ) -> None:
        self.name = name
        self.entry = entry
        self.moved = False
        self._lines = lines
        self._boots = boots
        self._on_lines = on_lines
        self._parser = make_parser(entry.format, name)
        self._prefix = PrefixReader()
        self._probes = Probes(entry)
        self._last = 0.0
        self._begun = time.time()
        self._latest = 0.0
        self._failed = 0
        self._odd = 0  # lines without meaning before the first one with a meaning
        self._understood = False
        self._begin: asyncio.Task[None] | None = None
        self._aside: Signal | None = None
        lines.add_source(name, entry.kind)
        self.source: LogSource = make_source(
            entry,
            self._on_batch,
            connect=connect,
            start=self._begun - BACK,
            position=position,
            stamp=self.stamp(),
        )
        self.source.room = boots.room.free

    @property
    def state(self) -> SourceState:
        """Return the current state for clients."""
        state, doubt = self.source.state, self._doubt()
        return SourceState(
            name=self.name,
            kind=self.entry.kind,
            format=self.entry.format,
            where=self.entry.ssh or "this host",
            status="failed" if doubt else _STATUS.get(state.status, "waiting"),
            message=state.reason or doubt,
            lag=round(state.lag_seconds, 1),
            lines=state.lines,
            dropped=self._lines.dropped(self.name),
            last=self._last,
        )

    def _doubt(self) -> str:
        """Describe the problem of a log whose lines arrive but mean nothing to the parser of its format."""
        if self._odd < DOUBTED:
            return ""
        return f"none of {self._odd} lines is understood as {self.entry.format}; correct `format` in the inventory"

    def _note_odd(self, text: str) -> None:
        """Count a line without meaning, unless another daemon wrote it: a source may be a whole syslog."""
        program = self._prefix.split(text)[1]
        if not program or (isinstance(self._parser, LineParser) and self._parser.owns(program)):
            self._odd += 1

    def position(self) -> bytes:
        """Return the read position, for the journal."""
        self.moved = False
        return _encode(self.source.position)

    def start(self) -> None:
        """Restore lines read by a previous engine process, then follow the log."""
        if self._begin is None:
            self._begin = asyncio.create_task(self._start(), name=f"lines of before {self.name}")

    async def close(self) -> None:
        """Stop following the log."""
        if self._begin is not None:
            self._begin.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._begin
        await self.source.close()

    async def _start(self) -> None:
        try:
            await self._recall()
        except (OSError, CommandError, SourceTroubleError) as error:
            log.info("%s: what was read before is not shown again: %s", self.name, error)
        self.source.start()

    async def _recall(self) -> None:
        """Restore the last lines that a previous engine process read, so that they can be shown and bundled. Their
        signals were already processed. This happens before the first new line, because lines are stored in order of
        arrival."""
        recalled, now = await self.source.recall(RECALLED), time.time()
        parser = make_parser(self.entry.format, self.name)
        for begin in range(0, len(recalled), RECALL_STEP):
            lines = recalled[begin : begin + RECALL_STEP]
            walls: list[float | None] = []
            nodes: list[str] = []
            for line in lines:
                own, node = self._told(parser, decode(line.raw), line.number)
                nodes.append(node)
                walls.append(line.wall if line.wall is not None else own)
            self._keep(lines, now, walls, nodes)
            self._on_lines()
            await asyncio.sleep(0)

    def owners(self, texts: Sequence[str]) -> list[str]:
        """Return the node of each restored line, "" for none."""
        parser = make_parser(self.entry.format, self.name)
        return [self._told(parser, text, number)[1] for number, text in enumerate(texts, 1)]

    def _told(self, parser: LogParser, text: str, number: int) -> tuple[float | None, str]:
        """Return time and node of a restored line."""
        signals = self._signals(parser, text, number)
        owner = next((owner for signal in signals if (owner := self._boots.owners.of(signal))), "")
        wall = signals[0].wall if signals else self._prefix.split(text)[0]
        return wall, owner or self._boots.owners.named_in(text)

    def _on_batch(self, batch: Batch) -> None:
        walls: list[float | None] = []
        nodes: list[str] = []
        for line in batch.lines:
            wall, node = self._read(line, batch.arrived)
            walls.append(wall)
            nodes.append(node)
        if batch.lines:
            self._keep(batch.lines, batch.arrived, walls, nodes)
            self._last = walls[-1] or batch.arrived
        self.moved = True
        self._on_lines()

    def _keep(self, lines: Sequence[LogLine], arrived: float, walls: list[float | None], nodes: list[str]) -> None:
        """Store lines, without those of our own checks. The store takes runs of consecutive lines."""
        probes = [index for index, line in enumerate(lines) if not nodes[index] and self._probes.wrote(line.raw)]
        for before, end in zip((-1, *probes), (*probes, len(lines)), strict=True):
            if (run := slice(before + 1, end)).start < end:
                self._lines.append(self.name, lines[run], arrived, walls[run], nodes[run])

    def _read(self, line: LogLine, arrived: float) -> tuple[float | None, str]:
        """Return a line's own time and its node, and pass its signals to the boots."""
        text = decode(line.raw)
        wall, owner = line.wall, ""
        aside = self._aside
        if aside is not None and wall is None and self._parser.repeats(text):
            owner = self._boots.owners.of(aside) or self._boots.owners.named_in(text)
            return self._placed(aside.wall, arrived), owner
        signals = self._signals(self._parser, text, line.number)
        if not self._understood:
            self._understood = bool(signals)
            self._odd = 0 if signals else self._odd
            if not signals:
                self._note_odd(text)
        for signal in signals:
            if signal.wall is None and line.wall is not None:
                signal = replace(signal, wall=line.wall)
            if self._said(signal):
                owner = self._boots.owners.of(signal) or owner
                wall = signal.wall if wall is None else wall
                continue
            owner = self._boots.feed(signal, self._heard(signal, arrived)) or owner
            wall = signal.wall if wall is None else wall
        if wall is None and not signals:
            wall = self._prefix.time(text)
        return self._placed(wall, arrived), owner or self._boots.owners.named_in(text)

    def _placed(self, wall: float | None, arrived: float) -> float | None:
        """Return the time to sort a line by: its own time, or None (arrival) if that is implausible or only has
        whole seconds."""
        if wall is None or (wall.is_integer() and 0 <= arrived - wall < 1):
            return None
        early = arrived - self._begun > CATCHING_UP and arrived - wall > BELIEVED
        return None if early or wall - arrived > BELIEVED else wall

    def _signals(self, parser: LogParser, text: str, number: int) -> tuple[Signal, ...]:
        """Parse a line. If the parser fails, the source continues and the line stays visible."""
        try:
            return parser.feed(text, number)
        except Exception:
            self._failed += 1
            if self._failed == 1:
                log.exception(
                    "%s:%d cannot be parsed; further failures of this source are not logged", self.name, number
                )
            return ()

    def _said(self, signal: Signal) -> bool:
        """Return whether the previous line said the same about a running system, which may fetch thousands of files
        at once."""
        before, self._aside = self._aside, signal if is_aside(signal) else None
        if before is None or self._aside is None:
            return False
        return before.ip == signal.ip and before.wall == signal.wall

    def _heard(self, signal: Signal, arrived: float) -> float:
        """Return the time at which a signal counts as received: when its line was written if that was a moment ago
        or the source is catching up, else its arrival, since clocks may differ. Many logs only have whole seconds."""
        wall = signal.wall
        window = math.inf if arrived - self._begun < CATCHING_UP else MOMENT
        heard = arrived
        if wall is not None and 0 <= arrived - wall <= window:
            heard = min(arrived, wall + 0.999) if wall.is_integer() else wall
        self._latest = max(heard, min(self._latest, arrived))  # a log's own order is its order
        return self._latest

    def stamp(self) -> Callable[[bytes], float | None]:
        """Return a function that reads the time of a raw line, for lines in order."""
        parser, prefix = make_parser(self.entry.format, self.name), PrefixReader()

        def stamp(raw: bytes) -> float | None:
            text = decode(raw)
            wall = prefix.split(text)[0]
            return (
                wall if wall is not None else next((s.wall for s in parser.feed(text, 1) if s.wall is not None), None)
            )

        return stamp
