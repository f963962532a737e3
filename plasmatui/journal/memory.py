"""Store small facts across engine restarts, by key: nodes' lifecycles, known raft groups, when an engine ran."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Mapping
from typing import TypeVar

import msgspec

from plasmatui.journal.records import UNREADABLE
from plasmatui.journal.sqlite import SqliteJournal

_PUT = "INSERT OR REPLACE INTO memory VALUES (?,?)"
_DELETE = "DELETE FROM memory WHERE key = ?"


T = TypeVar("T")


class Memory:
    """The journal's table of facts. Keys are words with colons ("lifecycle:node01")."""

    def __init__(self, journal: SqliteJournal) -> None:
        self._journal = journal
        self._known: dict[str, bytes] = {}
        self._under: dict[str, dict[str, bytes]] = {}  # by prefix: the guard asks once for each node

    async def recall(self) -> None:
        """Read the facts that earlier engines stored."""

        def read(connection: sqlite3.Connection) -> dict[str, bytes]:
            return dict(connection.execute("SELECT key, value FROM memory"))

        self._known = await self._journal.read(read, dict[str, bytes]())
        self._under.clear()

    def get(self, key: str) -> bytes | None:
        """Return the value of `key`, or None."""
        return self._known.get(key)

    def read_one(self, key: str, decode: Callable[[bytes], T], otherwise: T) -> T | None:
        """As `get`, decoded. Return `otherwise` if another version wrote the value and it cannot be read."""
        value = self._known.get(key)
        return None if value is None else decoded(value, decode, otherwise)

    def under(self, prefix: str) -> dict[str, bytes]:
        """Return all facts whose key begins with `prefix`, by the rest of the key."""
        if prefix not in self._under:
            found = {key[len(prefix) :]: value for key, value in self._known.items() if key.startswith(prefix)}
            self._under[prefix] = found
        return dict(self._under[prefix])

    def read(self, prefix: str, decoder: msgspec.msgpack.Decoder[T], otherwise: T) -> dict[str, T]:
        """As `under`, decoded, with `otherwise` for values of another version that cannot be read."""
        return {key: decoded(value, decoder.decode, otherwise) for key, value in self.under(prefix).items()}

    def put(self, key: str, value: bytes) -> None:
        """Store `value`, unless it is unchanged."""
        if self._known.get(key) != value:
            self._known[key] = value
            for prefix, found in self._under.items():
                if key.startswith(prefix):
                    found[key[len(prefix) :]] = value
            self._journal.put_rows([(_PUT, (key, value))])

    def rename(self, keys: Mapping[str, str]) -> None:
        """Give facts their new keys, all at once."""
        moved = {new: self._known.pop(old) for old, new in keys.items() if old in self._known}
        self._known |= moved
        self._under.clear()
        self._journal.put_rows([*((_DELETE, (old,)) for old in keys), *((_PUT, row) for row in moved.items())])


def decoded(value: bytes, decode: Callable[[bytes], T], otherwise: T) -> T:
    """Decode a value. Return `otherwise` if another version wrote it and it cannot be read."""
    try:
        return decode(value)
    except UNREADABLE:
        return otherwise
