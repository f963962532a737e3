"""Read the audit and the findings in the order in which they were written, for a log server."""

from __future__ import annotations

import sqlite3
from typing import Final

import msgspec

from plasmatui.journal.memory import decoded
from plasmatui.journal.sqlite import SqliteJournal
from plasmatui.model.event import AuditLine, Event, FindingCleared, FindingRaised

BATCH: Final = 500
"""Most audit lines, and most findings, that are read at once."""

_AUDIT: Final = (
    "SELECT number, wall, actor, node, text, result, uid, client, operation, before, after FROM audit "
    "WHERE number > ? ORDER BY number LIMIT ?"
)
# An event without text repeats a finding that is known already.
_FINDINGS: Final = (
    "SELECT number, payload FROM events WHERE number > ? AND kind IN (?, ?) AND text != '' ORDER BY number LIMIT ?"
)
_KINDS: Final = (FindingRaised.__struct_config__.tag, FindingCleared.__struct_config__.tag)
_EVENT: Final = msgspec.msgpack.Decoder(Event)


class Position(msgspec.Struct, frozen=True):
    """The numbers of the last audit line and the last event that were dealt with."""

    audit: int
    event: int


class Batch(msgspec.Struct, frozen=True):
    """What was written after a position, and the position after it."""

    end: Position
    audit: tuple[AuditLine, ...] = ()
    findings: tuple[Event, ...] = ()


async def written_after(journal: SqliteJournal, position: Position) -> Batch:
    """Return the next audit lines, and the next findings that were raised or cleared."""

    def read(connection: sqlite3.Connection) -> Batch:
        audit = tuple(AuditLine(*row) for row in connection.execute(_AUDIT, (position.audit, BATCH)))
        rows = connection.execute(_FINDINGS, (position.event, *_KINDS, BATCH)).fetchall()
        (newest,) = connection.execute("SELECT COALESCE(MAX(number), 0) FROM events").fetchone()
        end = Position(audit[-1].number if audit else position.audit, rows[-1][0] if len(rows) == BATCH else newest)
        events = (decoded(payload, _EVENT.decode, None) for _, payload in rows)
        return Batch(end, audit, tuple(event for event in events if event is not None))

    return await journal.read(read, Batch(position))
