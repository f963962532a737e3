"""Read the state at a past moment from the journal: the event to start from, later events, and operations."""

from __future__ import annotations

import sqlite3
from typing import Any, Final

import msgspec

from plasmatui.journal import operations
from plasmatui.journal.records import UNREADABLE
from plasmatui.journal.sqlite import SqliteJournal
from plasmatui.model.event import OF_FINDINGS, Event, EventLine
from plasmatui.model.health import GroupState, NodeServices
from plasmatui.model.node import NodeState
from plasmatui.model.operation import OperationRecord

STATES: Final = "nodes-known"
"""Kind of `model.event.NodesKnown`. Its source is "engine" at the start of an engine."""

CHUNK: Final = 4000
"""Events that are read at once. Other readers can run in between."""

_LAST: Final = (
    "SELECT number, wall FROM events WHERE number >= ? AND number < ? AND wall <= ? ORDER BY number DESC LIMIT 1"
)

_event = msgspec.msgpack.Decoder(Event).decode
_parts: Final = {"states": NodeState, "services": NodeServices, "groups": GroupState}
"""Lists in an event with all states."""


class Place(msgspec.Struct, frozen=True):
    """Position of a moment among the events.

    Attributes:
        first: number of the event with all states, from which to start.
        last: number of the newest event at or before the moment, recorded at `heard` (Unix seconds).
        over: whether it is the last event of its engine, so that nothing was recorded until the next engine started.
    """

    first: int
    last: int
    heard: float
    over: bool


class PastJournal:
    """Reads past states from a journal. Unreadable events are treated as missing."""

    def __init__(self, journal: SqliteJournal) -> None:
        self._journal = journal

    async def oldest(self) -> float:
        """Return the earliest time with a known state, in Unix seconds; 0 if there is none."""

        def read(connection: sqlite3.Connection) -> float:
            query = "SELECT wall FROM events WHERE node = '' AND kind = ? ORDER BY number LIMIT 1"
            found = connection.execute(query, (STATES,)).fetchone()
            return float(found[0]) if found else 0.0

        return await self._journal.read(read, 0.0)

    async def place(self, at: float) -> Place | None:
        """Return the position of a moment, or None if nothing is recorded for it."""

        def read(connection: sqlite3.Connection) -> Place | None:
            query = "SELECT number FROM events WHERE node = '' AND kind = ? AND wall <= ? ORDER BY number DESC LIMIT 1"
            first = connection.execute(query, (STATES, at)).fetchone()
            if first is None:
                return None
            query = "SELECT MIN(number) FROM events WHERE node = '' AND kind = ? AND source = 'engine' AND number > ?"
            (following,) = connection.execute(query, (STATES, first[0])).fetchone()
            end = following if following is not None else 1 << 62
            last, heard = connection.execute(_LAST, (first[0], end, at)).fetchone()
            (newest,) = connection.execute("SELECT MAX(number) FROM events WHERE number < ?", (end,)).fetchone()
            return Place(first[0], last, heard, following is not None and last == newest)

        return await self._journal.read(read, None)

    async def neighbour(self, at: float, step: int) -> float:
        """Return the time of the previous (-1) or next (1) event with text, in Unix seconds; 0 if there is none."""

        def read(connection: sqlite3.Connection) -> float:
            query = "SELECT wall FROM events WHERE text != '' AND wall < ? ORDER BY number DESC LIMIT 1"
            values: tuple[float, ...] = (at,)
            if step > 0:
                last = connection.execute(_LAST, (0, 1 << 62, at)).fetchone()
                query = "SELECT wall FROM events WHERE text != '' AND wall > ? AND number > ? ORDER BY number LIMIT 1"
                values = (at, last[0] if last else 0)
            found = connection.execute(query, values).fetchone()
            return float(found[0]) if found else 0.0

        return await self._journal.read(read, 0.0)

    async def events(self, first: int, upto: int) -> tuple[tuple[int, Event | None], ...]:
        """Return up to `CHUNK` events with their numbers, oldest first. An event is None if this program cannot read
        it."""

        def read(connection: sqlite3.Connection) -> tuple[tuple[int, Event | None], ...]:
            query = "SELECT number, payload FROM events WHERE number >= ? AND number <= ? ORDER BY number LIMIT ?"
            rows = connection.execute(query, (first, upto, CHUNK))
            return tuple((number, _decoded(blob)) for number, blob in rows)

        return await self._journal.read(read, tuple[tuple[int, Event | None], ...]())

    async def findings(self, since: float) -> tuple[Event, ...]:
        """Return the newest `CHUNK` events after a time that raise or clear a finding, oldest first."""

        def read(connection: sqlite3.Connection) -> tuple[Event, ...]:
            query = "SELECT payload FROM events WHERE wall > ? AND kind IN (?, ?) AND text != '' ORDER BY number DESC"
            rows = connection.execute(f"{query} LIMIT ?", (since, *OF_FINDINGS, CHUNK)).fetchall()
            return tuple(event for (blob,) in reversed(rows) if (event := _decoded(blob)) is not None)

        return await self._journal.read(read, tuple[Event, ...]())

    async def lines(self, upto: int, limit: int) -> tuple[EventLine, ...]:
        """Return the newest events with text up to a number, oldest first."""
        return tuple(reversed(await self._journal.events("", upto + 1, limit)))

    async def operations(self, at: float, limit: int, *, summaries: bool) -> tuple[OperationRecord, ...]:
        """Return the operations that had begun, in their current state, newest first. With `summaries`, only those
        that still ran then are whole."""

        def read(connection: sqlite3.Connection) -> tuple[OperationRecord, ...]:
            read_some = operations.summaries if summaries else operations.read
            return tuple(
                operations.read(connection, "number = ?", (each.number,))[0]
                if each.partial and not 0 < each.end <= at
                else each
                for each in read_some(connection, "begin <= ? ORDER BY number DESC LIMIT ?", (at, limit))
            )

        return await self._journal.read(read, tuple[OperationRecord, ...]())


def _decoded(blob: bytes) -> Event | None:
    try:
        return _event(blob)
    except UNREADABLE:  # written by another version of this program
        return _loosely(blob)


def _loosely(blob: bytes) -> Event | None:
    """Decode an event with all states, without the states that this program cannot read. Return None for any other
    event."""
    try:
        event = msgspec.msgpack.decode(blob, type=dict[str, Any])
        payload = event["payload"]
        for name, kind in _parts.items():
            payload[name] = [each for each in payload[name] if _is(each, kind)]
        return msgspec.convert(event, Event)
    except (*UNREADABLE, KeyError, TypeError):
        return None


def _is(value: object, kind: type) -> bool:
    try:
        msgspec.convert(value, kind)
    except UNREADABLE:
        return False
    return True
