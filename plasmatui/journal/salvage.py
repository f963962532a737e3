"""Copy the readable rows of a damaged journal into a new one, so that the audit log continues."""

from __future__ import annotations

import contextlib
import sqlite3
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

TABLES: Final = ("audit", "operations", "memory", "operation_nodes", "events", "boots", "durations")
"""Tables to copy, the most important first. Log positions and signals are missing, since they are only valid when
complete."""

_TYPES: Final = {"INTEGER": (int,), "REAL": (float, int), "TEXT": (str,), "BLOB": (bytes,)}
_FARTHEST: Final = 1 << 40
"""Most rows to skip in order to get past a damaged page."""

LIMIT: Final = 8.0
"""Timeout in seconds, since the start of the engine waits for it."""

Row = tuple[object, ...]


def salvage(damaged: Path, into: sqlite3.Connection) -> int:
    """Copy the readable rows, and return their number.

    Raises:
        sqlite3.Error: the new journal cannot be written.
    """
    copied = 0
    deadline = time.monotonic() + LIMIT
    old = sqlite3.connect(damaged)
    try:
        into.execute("BEGIN IMMEDIATE")
        for table in TABLES:
            names = _columns(into, table)
            known = _columns(old, table)
            both = [name for name in names if name in known]
            if not both:
                continue
            places = ", ".join("?" * len(both))
            insert = f"INSERT OR IGNORE INTO {table} ({', '.join(both)}) VALUES ({places})"  # noqa: S608
            kinds = [_TYPES[names[name]] for name in both]
            whole = (row for row in _rows(old, table, both, deadline) if all(map(isinstance, row, kinds)))
            copied += into.executemany(insert, whole).rowcount
        into.execute("COMMIT")
    except sqlite3.Error:
        with contextlib.suppress(sqlite3.Error):
            into.execute("ROLLBACK")
        raise
    finally:
        old.close()
    return copied


def _columns(connection: sqlite3.Connection, table: str) -> dict[str, str]:
    """Return a table's columns with their types; none if it cannot be read."""
    try:
        return {row[1]: row[2] for row in connection.execute(f"PRAGMA table_info({table})")}
    except (sqlite3.Error, UnicodeDecodeError):
        return {}


def _rows(connection: sqlite3.Connection, table: str, names: list[str], deadline: float) -> Iterator[Row]:
    """Yield the readable rows of a table. After a damaged row, skip an increasing number of rows."""
    query = f"SELECT rowid, {', '.join(names)} FROM {table} WHERE rowid > ? ORDER BY rowid"  # noqa: S608
    last, step = 0, 0
    while step <= _FARTHEST:
        try:
            for row in connection.execute(query, (last + step,)):
                last, step = row[0], 0
                if last % 1000 == 0 and time.monotonic() > deadline:
                    return
                yield row[1:]
        except (sqlite3.Error, UnicodeDecodeError):
            step = max(1, 2 * step)
        else:
            return
