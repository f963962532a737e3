"""Use the consoles of all nodes as sources of lines and signals, and restore lines from recordings."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import TYPE_CHECKING, Protocol

from plasmatui.engine.boots.boot_tracker import BootWatch
from plasmatui.model.life_signs import SOFT_LOCK_UP
from plasmatui.watch.console.screen import SerialScreen, single_lines
from plasmatui.watch.lines.store import LineStore
from plasmatui.watch.sources.base import LogLine

if TYPE_CHECKING:
    from plasmatui.engine.boots.line_reader import LineReader, Piece

log = logging.getLogger(__name__)

CONSOLE = "console "
"""Prefix of a source name that is a node's console."""

RECALLED = 4 << 20
"""Bytes restored at engine start: for all consoles together, and for one."""
RECALLED_ONE = 64 << 10

COLLECT = 0.1
"""Seconds for which the bytes of busy consoles are collected: many lines at once cost a fraction. It is less than the
time for which signals are held (`signal_ordering.HOLD`), so that they still take their place among those of logs."""

SILENT = 5.0
"""Seconds without output after which a console's last line is taken as the last that it will print."""

Stamps = tuple[tuple[float, int], ...]
"""List of (Unix seconds, number of bytes received then)."""


class Recordings(Protocol):
    """Read access to console recordings."""

    def since(self, node: str, wall: float, limit: int) -> Awaitable[tuple[bytes, Stamps]]:
        """Return at most the last `limit` bytes recorded since a time, and when they arrived."""


class _Lines:
    """Collects the lines of a recording without interpreting them."""

    def __init__(self) -> None:
        self.lines: list[bytes] = []

    def on_line(self, raw: bytes, line: int) -> None:
        self.lines.append(raw)

    def on_lines(self, lines: bytes, first: int) -> None:
        self.lines += single_lines(lines)

    def on_glance(self, raw: bytes, line: int) -> None:
        """Ignore it: the line is about to be overwritten."""

    def on_pause(self, raw: bytes, line: int) -> None:
        """Ignore it: the line is not finished."""


class ConsoleFeeds:
    """Processes console bytes as they arrive."""

    def __init__(self, lines: LineStore, boots: BootWatch, on_lines: Callable[[], None]) -> None:
        self._lines = lines
        self._boots = boots
        self.on_lock_up: Callable[[str], None] = lambda _: None
        self._on_lines = on_lines
        self._readers: dict[str, LineReader] = {}
        self._numbers: dict[str, int] = {}
        self._waiting: dict[str, list[Piece]] = {}  # by busy console
        self._collecting: asyncio.TimerHandle | None = None
        self._silences: dict[str, asyncio.TimerHandle] = {}
        self._heard: dict[str, float] = {}  # loop time of each console's last bytes
        self._begun = time.time()
        self._held: dict[str, list[tuple[float, list[bytes]]]] = {}  # lines that came before older ones were restored
        self._task: asyncio.Task[None] | None = None

    def recall(self, nodes: Iterable[str], recordings: Recordings) -> None:
        """Restore the recorded console lines of these nodes from before this engine started."""
        self._held = {node: [] for node in nodes}
        self._task = asyncio.create_task(self._recall(recordings), name="console lines of before")

    async def close(self) -> None:
        for node in tuple(self._waiting):
            self._read(node, self._waiting.pop(node))
        if self._collecting is not None:
            self._collecting.cancel()
        for timer in self._silences.values():
            timer.cancel()
        if self._task is not None:
            self._task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task

    def on_data(self, node: str, data: bytes) -> None:
        """Process bytes that a machine just sent: at once after a pause, else together with those that follow."""
        if (waiting := self._waiting.get(node)) is not None:
            waiting.append((time.time(), data))
        else:
            self._read_and_collect(node, [(time.time(), data)])

    def _read_and_collect(self, node: str, pieces: list[Piece]) -> None:
        self._read(node, pieces)
        if not self._readers[node].times_downloads:
            self._waiting[node] = []
            if self._collecting is None:
                self._collecting = asyncio.get_running_loop().call_later(COLLECT, self._read_waiting)

    def _read_waiting(self) -> None:
        waiting, self._waiting, self._collecting = self._waiting, {}, None
        for node, pieces in waiting.items():
            if pieces:
                self._read_and_collect(node, pieces)

    def _read(self, node: str, pieces: list[Piece]) -> None:
        if not pieces:
            return
        now = pieces[-1][0]
        reader = self._readers.get(node)
        if reader is None:
            from plasmatui.engine.boots.line_reader import LineReader  # its patterns take a while to compile

            reader = self._readers[node] = LineReader(node, CONSOLE + node)
        reader.rules = self._boots.rules()
        for signal in reader.feed_pieces(pieces):
            self._boots.feed(signal, signal.wall or now)
        loop = asyncio.get_running_loop()
        self._heard[node] = loop.time()
        if node not in self._silences:
            self._silences[node] = loop.call_later(SILENT, self._check_silence, node)
        if reader.lines:
            raws, reader.lines = reader.lines, []
            if SOFT_LOCK_UP in b"\n".join(raws):
                self.on_lock_up(node)
            if node in self._held:
                self._held[node].append((now, raws))
            else:
                self._keep(node, raws, now)

    def lost_power(self, node: str) -> None:
        """Read what a machine prints next as the start of a boot."""
        self._read(node, self._waiting.pop(node, []))
        if (reader := self._readers.get(node)) is not None:
            reader.lost_power()

    def _check_silence(self, node: str) -> None:
        loop = asyncio.get_running_loop()
        if (left := self._heard[node] + SILENT - loop.time()) > SILENT / 10:
            self._silences[node] = loop.call_later(left, self._check_silence, node)
            return
        del self._silences[node]
        for signal in self._readers[node].fell_silent():
            self._boots.feed(signal, time.time())

    def _keep(self, node: str, raws: list[bytes], wall: float) -> None:
        source, number = CONSOLE + node, self._numbers.get(node, 0)
        lines = [LogLine(source, count, raw) for count, raw in enumerate(raws, number + 1)]
        self._numbers[node] = number + len(lines)
        self._lines.add_source(source, "console")
        self._lines.append(source, lines, wall, nodes=[node] * len(lines))
        self._on_lines()

    async def _recall(self, recordings: Recordings) -> None:
        limit = min(RECALLED_ONE, RECALLED // max(1, len(self._held)))
        for node in tuple(self._held):
            try:
                data, stamps = await recordings.since(node, 0.0, limit)
            except OSError as error:
                log.info("%s: what its console said before is not shown again: %s", node, error)
            except RuntimeError:  # the recordings are closed already: the engine ends
                return
            else:
                self._again(node, data, stamps)
            for wall, raws in self._held.pop(node):
                self._keep(node, raws, wall)
            await asyncio.sleep(0)

    def _again(self, node: str, data: bytes, stamps: Stamps) -> None:
        found, place = _Lines(), 0
        screen = SerialScreen(found)
        for wall, count in stamps:
            if wall >= self._begun:
                return  # this engine recorded it: it came as data
            screen.feed(data[place : place + count])
            place += count
            if found.lines:
                raws, found.lines = found.lines, []
                self._keep(node, raws, wall)
