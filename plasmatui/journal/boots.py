"""Store the data of boot watch: read positions of logs, signals of running boots, boots, usual durations."""

from __future__ import annotations

import asyncio
import contextlib
import sqlite3
from collections.abc import Iterable, Mapping

import msgspec

from plasmatui.journal.records import UNREADABLE
from plasmatui.journal.sqlite import Row, SqliteJournal
from plasmatui.model.boot import BootTimeline, Signal
from plasmatui.model.words import Stage

SIGNALS_KEPT = 2000
"""Most signals of one boot that are read back, the oldest first."""

DURATIONS_READ = 20_000

SAMPLES = 64
"""Most recent durations of a profile's stage, from which its usual time is taken."""

_POSITION = "INSERT OR REPLACE INTO positions VALUES (?,?)"
_SIGNAL = "INSERT INTO signals (node, boot, heard, signal) VALUES (?,?,?,?)"
_FORGET = "DELETE FROM signals WHERE node = ? AND boot < ?"
_BOOT = "INSERT OR REPLACE INTO boots (node, boot, timeline) VALUES (?,?,?)"
_DURATION = "INSERT OR REPLACE INTO durations (node, boot, profile, stage, seconds) VALUES (?,?,?,?,?)"

_encode = msgspec.msgpack.Encoder().encode
_signal = msgspec.msgpack.Decoder(Signal).decode
_timeline = msgspec.msgpack.Decoder(BootTimeline).decode


_STAGES = frozenset(Stage)

SignalRow = tuple[str, int, float, bytes]
"""Node, number of the boot, time when the signal was received, and the signal as `encoded`."""


def encoded(signal: Signal) -> bytes:
    """Encode a signal for storage. Call it when the signal arrives, to avoid a delay for many signals at once."""
    return _encode(signal)


class KeptSignal(msgspec.Struct, frozen=True):
    """A signal of a node's boot number `boot`, received at `heard` (Unix seconds)."""

    node: str
    boot: int
    heard: float
    signal: Signal


class Duration(msgspec.Struct, frozen=True):
    """A stage of a successful boot, which took `seconds`."""

    node: str
    boot: int
    profile: str
    stage: Stage
    seconds: float


class Recalled(msgspec.Struct, frozen=True):
    """Stored data with which a new engine continues.

    Attributes:
        positions: of log sources, in their own format.
        signals: of the last two boots of each node, in the order in which they were received.
        boots: the last boot of each node.
        durations: the `SAMPLES` of each stage and those of the last boots, oldest first.
    """

    positions: dict[str, bytes] = {}
    signals: tuple[KeptSignal, ...] = ()
    boots: dict[str, BootTimeline] = {}
    durations: tuple[Duration, ...] = ()


class BootJournal:
    """The journal's tables for boot watch."""

    def __init__(self, journal: SqliteJournal) -> None:
        self._journal = journal

    def keep(
        self,
        signals: Iterable[SignalRow] = (),
        positions: Mapping[str, bytes] | None = None,
        boots: Iterable[BootTimeline] = (),
        durations: Iterable[Duration] = (),
    ) -> None:
        """Store all of this in one transaction. Otherwise a log line could be counted twice or never after a
        restart."""
        rows: list[Row] = [(_SIGNAL, row) for row in signals]
        rows += [(_POSITION, item) for item in (positions or {}).items()]
        for boot in boots:
            rows.append((_BOOT, (boot.node, boot.number, _encode(boot))))
            rows.append((_FORGET, (boot.node, boot.number - 1)))
        rows += [(_DURATION, (d.node, d.boot, d.profile, d.stage.value, d.seconds)) for d in durations]
        if rows:
            self._journal.put_rows(rows)

    async def written(self, limit: float) -> bool:
        """Wait until everything is written, or cannot be written now. Return False after `limit` seconds."""
        try:
            async with asyncio.timeout(limit):
                await self._journal.flush()
        except TimeoutError:
            return False
        return True

    async def recall(self) -> Recalled:
        """Return the stored data; nothing if it cannot be read."""
        return await self._journal.read(_recall, Recalled())

    async def boots(self, node: str, limit: int) -> tuple[BootTimeline, ...]:
        """Return the boots of a node, newest first."""

        def read(connection: sqlite3.Connection) -> tuple[BootTimeline, ...]:
            query = "SELECT node, boot, timeline FROM boots WHERE node = ? ORDER BY boot DESC LIMIT ?"
            return tuple(_boot(*row) for row in connection.execute(query, (node, limit)))

        return await self._journal.read(read, tuple[BootTimeline, ...]())


def _recall(connection: sqlite3.Connection) -> Recalled:
    positions = dict(connection.execute("SELECT source, position FROM positions"))
    last = "SELECT node, MAX(boot), timeline FROM boots GROUP BY node"  # SQLite takes timeline from the same row
    boots = [_boot(*row) for row in connection.execute(last)]
    counts: dict[tuple[str, int], int] = {}
    signals: list[KeptSignal] = []
    for node, boot, heard, blob in connection.execute(
        "SELECT node, boot, heard, signal FROM signals ORDER BY heard, number"
    ):
        counts[node, boot] = counts.get((node, boot), 0) + 1
        if counts[node, boot] <= SIGNALS_KEPT:
            with contextlib.suppress(*UNREADABLE):
                signals.append(KeptSignal(node, boot, heard, _signal(blob)))
    durations = _durations(connection, {boot.node: boot.number for boot in boots})
    return Recalled(positions, tuple(signals), {boot.node: boot for boot in boots}, durations)


def _durations(connection: sqlite3.Connection, last_boots: Mapping[str, int]) -> tuple[Duration, ...]:
    """Return the durations that are still needed. Those of a node's last boot keep it from being counted again."""
    query = "SELECT node, boot, profile, stage, seconds FROM durations ORDER BY number DESC LIMIT ?"
    counts: dict[tuple[str, str], int] = {}
    found = []
    for node, boot, profile, stage, seconds in connection.execute(query, (DURATIONS_READ,)):
        count = counts[profile, stage] = counts.get((profile, stage), 0) + 1
        if (count <= SAMPLES or boot == last_boots.get(node)) and stage in _STAGES:
            found.append(Duration(node, boot, profile, Stage(stage), seconds))
    return tuple(reversed(found))


def _boot(node: str, number: int, blob: bytes) -> BootTimeline:
    """Return a boot. If another version wrote it and it cannot be read, only its number is kept, so that it is not
    reused."""
    try:
        return _timeline(blob)
    except UNREADABLE:
        return BootTimeline(node, number, None, None, "stopped", ())
