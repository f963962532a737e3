"""Open the journal's file. A damaged one is moved aside, and its readable rows are copied to a new one."""

from __future__ import annotations

import contextlib
import os
import sqlite3
import time
from pathlib import Path

from plasmatui.journal.salvage import salvage
from plasmatui.journal.schema import NewerSchemaError, prepare


def open_journal(path: Path, *, corrupt: bool) -> tuple[sqlite3.Connection, str]:
    """Open the journal. Return it with a message for users, "" for none. `corrupt`: the file is known to be damaged.

    Raises:
        sqlite3.Error, OSError: it cannot be written.
        NewerSchemaError: a newer version of the program wrote it.
    """
    try:
        _make(path)
        if not corrupt:
            return _connect(path), ""
    except (sqlite3.Error, UnicodeDecodeError) as error:
        if not is_corrupt(error):
            raise
    aside = path.with_name(f"{path.name}.corrupt-{int(time.time())}")
    path.with_name(f"{path.name}-shm").unlink(missing_ok=True)
    with contextlib.suppress(FileNotFoundError):  # the WAL may contain rows that the main file does not have yet
        path.with_name(f"{path.name}-wal").rename(aside.with_name(f"{aside.name}-wal"))
    path.rename(aside)
    _make(path)
    connection = _connect(path)
    told = "nothing of it could be read"
    try:
        if saved := salvage(aside, connection):
            told = f"{saved} rows of it could be read and were taken over"
    except sqlite3.Error as error:
        told = f"nothing of it was taken over: {error}"
    return connection, f"the journal was corrupt; it was moved to {aside} and a new one was started; {told}"


def _connect(path: Path) -> sqlite3.Connection:
    connection = sqlite3.connect(path, isolation_level=None, check_same_thread=True)
    try:
        prepare(connection)
    except (sqlite3.Error, UnicodeDecodeError, NewerSchemaError):
        connection.close()
        raise
    return connection


def close(connection: sqlite3.Connection | None) -> None:
    """Close the connection, and ignore errors."""
    if connection is not None:
        with contextlib.suppress(sqlite3.Error):
            connection.close()


def _make(path: Path) -> None:
    """Create the file with private permissions, since SQLite would make it readable for others."""
    if not path.exists():
        os.close(os.open(path, os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600))


def is_corrupt(error: Exception) -> bool:
    if isinstance(error, UnicodeDecodeError):
        return True  # SQLite's message about a damaged schema quotes its invalid bytes
    code = getattr(error, "sqlite_errorcode", None)
    return code is not None and code & 0xFF in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
