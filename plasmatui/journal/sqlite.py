"""The SQLite journal: one writer thread with a queue of limited size, and separate readers.

WAL with `synchronous=NORMAL` survives the death of the process at any point. A power failure may lose the last commits,
but does not damage the file. Rows about operations are synced to the disk, so that the intent of a step is never lost.
If the disk is full, or the file read-only or corrupt, the engine continues: rows wait in memory until the file can be
written again.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import math
import sqlite3
import threading
import time
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import Any, TypeVar

import msgspec

from plasmatui.base.background import log_crash
from plasmatui.journal import operations
from plasmatui.journal.journal import Numbers
from plasmatui.journal.opening import close, is_corrupt, open_journal
from plasmatui.journal.operations import Unwritten
from plasmatui.journal.pruning import prune
from plasmatui.journal.records import read_record
from plasmatui.journal.schema import NewerSchemaError
from plasmatui.model.event import AuditLine, Event, EventLine
from plasmatui.model.operation import NodeRecord, OperationRecord, login_suffix
from plasmatui.model.rows import summarized

T = TypeVar("T")

_EVENT_DECODER = msgspec.msgpack.Decoder(Event)

MAX_PENDING = 20_000
"""Most unwritten rows in memory while the file cannot be written."""

MAX_UNTRIED = 10 * MAX_PENDING
"""Most unwritten rows in memory at all other times. Callers with many rows must wait (`flush`) until earlier
ones are written."""

RETRY = 5.0
"""Seconds until the next attempt after a failed write."""

CLOSE_LIMIT = 5.0

LATE = 5.0
"""Seconds after which a running write is reported as slow."""

READ_LIMIT = 3.0
"""Seconds that a reader waits for earlier rows to be written."""

PRUNE_EVERY = 10_000
"""Rows written between two deletions of old rows."""

_EVENT = "INSERT OR REPLACE INTO events VALUES (?,?,?,?,?,?,?)"
_AUDIT = "INSERT OR IGNORE INTO audit VALUES (?,?,?,?,?,?,?,?,?,?,?)"
_AUDIT_READ = "SELECT number, wall, actor, node, text, result, uid, client, operation, before, after FROM audit"
_CANCEL = "UPDATE operations SET ended = 1, record = ? WHERE number = ?"

_NONE: tuple[OperationRecord, ...] = ()

_encode = msgspec.msgpack.Encoder().encode

Row = tuple[str, tuple[object, ...]]


@dataclass(frozen=True)
class _Work:
    """Rows of one transaction. After it, all calls up to number `upto` are complete."""

    rows: list[Row]
    operations: dict[int, Unwritten]
    upto: int
    closing: bool


class SqliteJournal:
    """See `Journal`.

    Args:
        path: the database file; its directory must exist.
        on_problem: called on the event loop with `problem`, when writing begins to fail or works again.
    """

    def __init__(self, path: Path, on_problem: Callable[[str], None] = lambda _: None, *, retry: float = RETRY) -> None:
        self.problem = ""
        self.lost = 0
        self._path = path
        self.on_problem = on_problem
        self._replaced = ""
        self._retry = retry
        self._pending: deque[Row] = deque()
        self._operations: dict[int, Unwritten] = {}
        self._in_write: dict[int, Unwritten] = {}
        self._corrupt = False
        self._unpruned = 0
        self._writing = 0.0  # monotonic start time of the running write, 0: none
        self._given = 0
        self._settled = 0
        self._waiters: deque[tuple[int, asyncio.Future[bool]]] = deque()
        self._wake = threading.Condition()
        self._closing = False
        self._loop: asyncio.AbstractEventLoop | None = None
        self._thread: threading.Thread | None = None
        self._readers = ThreadPoolExecutor(1, thread_name_prefix="journal-reader")

    # --- life -----------------------------------------------------------------------------------------------------

    async def open(self) -> None:
        self._loop = asyncio.get_running_loop()
        opened: asyncio.Future[bool] = self._loop.create_future()
        self._waiters.append((0, opened))
        self._thread = threading.Thread(target=self._write_all, name="journal-writer", daemon=True)
        self._thread.start()
        await opened

    async def close(self) -> None:
        with self._wake:
            self._closing = True
            self._wake.notify()
        thread = self._thread
        if thread is not None:
            await asyncio.get_running_loop().run_in_executor(self._readers, thread.join, CLOSE_LIMIT)
        self._readers.shutdown(wait=False)

    def take_replaced(self) -> str:
        """Return once why a new journal was begun in place of a damaged one, or ""."""
        replaced, self._replaced = self._replaced, ""
        return replaced

    @property
    def late(self) -> str:
        """Message about a slow disk, "" while no write is slow."""
        begin = self._writing
        if not begin or time.monotonic() - begin < LATE:
            return ""
        return (
            f"the journal {self._path} is behind: a disk write has been blocked for more than {LATE:g} s; until it "
            "completes, nothing that destroys data will start"
        )

    # --- writing --------------------------------------------------------------------------------------------------

    def add_event(self, line: EventLine, event: Event) -> None:
        row = (line.number, line.wall, line.node, line.source, line.kind, line.text, _encode(event))
        self._put((_EVENT, row))

    def add_audit(self, line: AuditLine) -> None:
        self._put((_AUDIT, msgspec.structs.astuple(line)))

    def put_operation(self, record: OperationRecord) -> None:
        header = msgspec.structs.replace(record, nodes=(), size=record.size or len(record.nodes))
        self._change(record.number, header, dict(enumerate(record.nodes)))

    def put_row(self, number: int, index: int, row: NodeRecord) -> None:
        self._change(number, None, {index: row})

    def _change(self, number: int, header: OperationRecord | None, rows: dict[int, NodeRecord]) -> None:
        with self._wake:
            # They are encoded at the write: a row may change more often than it is written.
            changes = self._operations.setdefault(number, Unwritten())
            changes.header = header or changes.header
            changes.rows |= rows
            self._given += 1
            self._wake.notify()

    async def flush(self) -> bool:
        with self._wake:
            if self._settled >= self._given or self.problem:
                # Do not wait while writing fails: the next attempt may be seconds away.
                return not self.problem
            future: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
            self._waiters.append((self._given, future))
        return await future

    def put_rows(self, rows: Iterable[Row]) -> None:
        """Write statements with their values in one transaction."""
        with self._wake:
            self._pending.extend(rows)
            self._given += 1
            self._trim()
            self._wake.notify()

    def _put(self, row: Row) -> None:
        self.put_rows((row,))

    def _trim(self) -> None:
        most = MAX_PENDING if self.problem else MAX_UNTRIED
        while len(self._pending) > most:
            self._pending.popleft()
            self.lost += 1

    # --- the writer's thread --------------------------------------------------------------------------------------

    def _write_all(self) -> None:
        try:
            self._write_on()
        finally:  # wake all waiting callers, whatever ended the thread
            with self._wake:
                if not self._closing:
                    self.problem = f"the journal {self._path} is not kept: its writer has ended; restart the engine"
            self._on_loop(self._release, False)

    def _write_on(self) -> None:
        connection: sqlite3.Connection | None = None
        while True:
            work = self._next(wait=connection is not None)
            self._writing = time.monotonic()
            corrupt, self._corrupt = self._corrupt, False
            try:
                if corrupt:
                    close(connection)
                    connection = None
                if connection is None:
                    connection, told = open_journal(self._path, corrupt=corrupt)
                    if told:
                        self._replaced = told
                        self._tell(told)
                    if operations.split_old(connection):
                        with contextlib.suppress(sqlite3.OperationalError):  # it needs room for a copy
                            connection.execute("VACUUM")
                    prune(connection)
                elif self._unpruned >= PRUNE_EVERY:
                    prune(connection)
                    self._unpruned = 0
                lost = _commit(connection, work)
                self._unpruned += len(work.rows) + sum(1 + len(each.rows) for each in work.operations.values())
            except (sqlite3.Error, UnicodeDecodeError, OSError, NewerSchemaError) as error:
                close(connection)
                connection = None
                if is_corrupt(error) and not corrupt and not work.closing:
                    self._put_back(work)  # start a new journal at once, before readers find this one empty
                    self._corrupt = True
                    continue
                self._failed(work, str(error))
                if work.closing:
                    break
                continue
            except Exception as error:  # noqa: BLE001 - a bug must not end the journal
                close(connection)
                connection = None
                if not self.problem:
                    self._on_loop(log_crash, "the journal's writer", error)
                self._failed(work, f"its writer crashes with {type(error).__name__}. This is a bug in plasmatui")
                if work.closing:
                    break
                continue
            self._written(work, lost)
            if work.closing:
                break
        close(connection)

    def _next(self, *, wait: bool) -> _Work:
        """Return all rows to write. Without `wait` (when the file must be opened), there may be none."""
        with self._wake:
            if self.problem:
                self._wake.wait_for(lambda: self._closing, self._retry)
            elif wait:
                self._wake.wait_for(lambda: self._pending or self._operations or self._corrupt or self._closing)
            work = _Work(list(self._pending), dict(self._operations), self._given, self._closing)
            self._pending.clear()
            self._in_write, self._operations = work.operations, {}
            return work

    def _written(self, work: _Work, lost: int) -> None:
        with self._wake:
            self._writing = 0.0
            self._in_write = {}
            self._settled = work.upto
            self.lost += lost
            was, self.problem = self.problem, ""
        if was:
            self._tell(f"the journal is kept again{f'; {self.lost} lines were lost' if self.lost else ''}")
        self._on_loop(self._release, True)

    def _put_back(self, work: _Work) -> None:
        with self._wake:
            self._pending.extendleft(reversed(work.rows))
            self._operations, self._in_write = self._unwritten_operations(), {}

    def _failed(self, work: _Work, reason: str) -> None:
        self._put_back(work)
        with self._wake:
            self._writing = 0.0
            was = self.problem
            self.problem = f"the journal {self._path} is not kept: {reason}"
            self._trim()
        if self.problem != was:
            self._tell(self.problem)
        self._on_loop(self._release, False)

    def _tell(self, text: str) -> None:
        self._on_loop(self._say, text)

    def _say(self, text: str) -> None:
        self.on_problem(text)

    def _on_loop(self, function: Callable[..., None], *args: object) -> None:
        assert self._loop is not None
        with contextlib.suppress(RuntimeError):  # the loop has ended, and no caller waits
            self._loop.call_soon_threadsafe(function, *args)

    def _release(self, ok: bool) -> None:
        """Wake the callers whose rows are written, or all if writing fails. Runs on the event loop."""
        while self._waiters and (not ok or self._waiters[0][0] <= self._settled):
            _, future = self._waiters.popleft()
            if not future.done():
                future.set_result(ok)

    # --- reading --------------------------------------------------------------------------------------------------

    async def last_numbers(self) -> Numbers:
        def read(connection: sqlite3.Connection) -> Numbers:
            def highest(table: str) -> int:
                return int(connection.execute(f"SELECT COALESCE(MAX(number), 0) FROM {table}").fetchone()[0])  # noqa: S608

            return Numbers(highest("events"), highest("audit"), highest("operations"))

        # A journal that cannot be read may already use any small number: go on from a number that grows with time.
        now = int(time.time())
        return await self.read(read, Numbers(now * 1000, now * 1000, now))

    async def events(self, node: str, before: int, limit: int) -> tuple[EventLine, ...]:
        def read(connection: sqlite3.Connection) -> tuple[EventLine, ...]:
            where, values = ["number < ?", "text != ''"], [before if before > 0 else 1 << 62, limit]
            if node:
                where.append("node = ?")
                values.insert(1, node)  # type: ignore[arg-type]
            query = f"SELECT * FROM events WHERE {' AND '.join(where)}"  # noqa: S608
            rows = connection.execute(f"{query} ORDER BY number DESC LIMIT ?", values)
            return tuple(map(_event_line, rows))

        kept = await self.read(read, tuple[EventLine, ...]())
        waiting = map(_event_line, self._unwritten(_EVENT))
        fits = [
            line
            for line in waiting
            if line.text and (not node or line.node == node) and (before <= 0 or line.number < before)
        ]
        return _newest(kept, fits, limit, lambda line: line.number)

    async def audit(
        self, limit: int, nodes: tuple[str, ...] = (), since: float = 0.0, user: str = "", until: float = 0.0
    ) -> tuple[AuditLine, ...]:
        names = frozenset(nodes)
        until = until or math.inf
        login = login_suffix(user)

        def read(connection: sqlite3.Connection) -> tuple[AuditLine, ...]:
            connection.create_function("wanted", 1, lambda node: node in names, deterministic=True)
            where = ["wall >= ? AND wall <= ?"]
            values: list[object] = [since, until]
            if user:
                where.append("(actor = ? OR substr(client, ?) = ?)")
                values += [user, -len(login), login]
            if names:  # use a function, since SQLite limits the number of values
                where.append("wanted(node)")
            query = f"{_AUDIT_READ} WHERE {' AND '.join(where)} ORDER BY number DESC LIMIT ?"
            return tuple(AuditLine(*row) for row in connection.execute(query, (*values, limit)))

        kept = await self.read(read, tuple[AuditLine, ...]())
        waiting = [AuditLine(*row) for row in self._unwritten(_AUDIT)]  # type: ignore[arg-type]
        fits = [
            line
            for line in waiting
            if since <= line.wall <= until
            and (user in ("", line.by) or line.client.endswith(login))
            and (not names or line.node in names)
        ]
        return _newest(kept, fits, limit, lambda line: line.number)

    async def operations(
        self, limit: int, number: int = 0, before: int = 0, *, nodes: Collection[str] | None = None
    ) -> tuple[OperationRecord, ...]:
        where, values = _selection(limit, number, before)
        kept = await self.read(lambda connection: operations.read(connection, where, values, nodes), _NONE)
        waiting = [
            record
            if nodes is None
            else msgspec.structs.replace(record, nodes=tuple(row for row in record.nodes if row.node in nodes))
            for record in await self._waiting(number, before)
        ]
        return _newest(kept, waiting, limit, lambda record: record.number)

    async def summaries(self, limit: int, number: int = 0, before: int = 0) -> tuple[OperationRecord, ...]:
        where, values = _selection(limit, number, before)
        kept = await self.read(lambda connection: operations.summaries(connection, where, values), _NONE)
        waiting = [summarized(record) for record in await self._waiting(number, before)]
        return _newest(kept, waiting, limit, lambda record: record.number)

    async def _waiting(self, number: int, before: int) -> list[OperationRecord]:
        """Return the selected operations whose header is not written yet, as after a failed or slow write."""
        with self._wake:
            unwritten = self._unwritten_operations()
        found = []
        for each, changes in unwritten.items():
            if changes.header is not None and (each == number or (not number and each < (before or 1 << 62))):
                query = functools.partial(operations.read, where="number = ?", values=(each,))
                found.append(changes.applied(changes.header, await self._read(query, _NONE, again=False)))
        return found

    def _unwritten_operations(self) -> dict[int, Unwritten]:
        """Return copies of the changes that are being written or wait for it. The caller holds the lock."""
        return {
            number: self._in_write.get(number, Unwritten()).followed_by(self._operations.get(number, Unwritten()))
            for number in self._in_write | self._operations
        }

    async def unfinished(self) -> tuple[OperationRecord, ...]:
        return await self.read(lambda connection: operations.read(connection, "NOT ended ORDER BY number", ()), _NONE)

    async def cancel(self, number: int, text: str) -> OperationRecord:
        """Mark an operation of another program version as cancelled. `text` says who cancelled it."""
        begin, blob = await self.read(
            lambda connection: operations.as_cancelled(connection, number, time.time(), text), (0.0, b"")
        )
        self.put_rows([(_CANCEL, (blob, number))])
        return read_record(number, begin, 1, blob)

    async def read(self, read: Callable[[sqlite3.Connection], T], otherwise: T, *, again: bool = True) -> T:
        """Return what `read` finds in the file, or `otherwise` if it cannot be read. Wait at most `READ_LIMIT` seconds
        until earlier rows are written: with a slow disk, the newest may be missing. A damaged file is first replaced,
        and then read `again`."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(READ_LIMIT):
                await self.flush()
        return await self._read(read, otherwise, again=again)

    async def _read(self, read: Callable[[sqlite3.Connection], T], otherwise: T, *, again: bool) -> T:
        if not self._path.exists():
            return otherwise

        def run() -> T:
            # Without `immutable`, SQLite needs a -shm file, which it cannot create in a read-only directory.
            mode = "mode=ro&immutable=1" if self.problem else "mode=ro"
            connection = sqlite3.connect(f"{self._path.absolute().as_uri()}?{mode}", uri=True)
            try:
                connection.execute("BEGIN")  # header and rows of an operation are of one moment
                return read(connection)
            finally:
                connection.close()

        try:
            return await asyncio.get_running_loop().run_in_executor(self._readers, run)
        except (sqlite3.Error, msgspec.DecodeError, TypeError, ValueError, OverflowError) as error:
            if not again or self.problem or not (isinstance(error, sqlite3.Error) and is_corrupt(error)):
                return otherwise  # a flipped bit may also turn text into a number
            with self._wake:
                self._corrupt = True
                self._given += 1
                self._wake.notify()
            return await self.read(read, otherwise, again=False)

    def _unwritten(self, statement: str) -> list[tuple[object, ...]]:
        with self._wake:
            return [row for kind, row in self._pending if kind == statement]


def _selection(limit: int, number: int, before: int) -> tuple[str, tuple[object, ...]]:
    where, first = ("number = ?", number) if number else ("number < ?", before or 1 << 62)
    return f"{where} ORDER BY number DESC LIMIT ?", (first, limit)


def _write_some(connection: sqlite3.Connection, statement: str, rows: Iterator[tuple[object, ...]]) -> int:
    """Write rows one by one. Return the number of rows that SQLite cannot store. All others are written."""
    lost = 0
    while True:
        try:
            connection.executemany(statement, rows)
        except (UnicodeEncodeError, OverflowError):
            lost += 1  # `rows` continues after the row that failed
        else:
            return lost


def _commit(connection: sqlite3.Connection, work: _Work) -> int:
    """Write rows in one transaction. Return the number that SQLite cannot store (a lone surrogate, a number too
    large)."""
    if not work.rows and not work.operations:
        return 0
    lost = 0
    connection.execute(f"PRAGMA synchronous={'FULL' if work.operations else 'NORMAL'}")
    connection.execute("BEGIN IMMEDIATE")
    try:
        for statement, rows in groupby(work.rows, key=itemgetter(0)):
            lost += _write_some(connection, statement, (values for _, values in rows))
        for number, changes in work.operations.items():
            operations.write(connection, number, changes)
        connection.execute("COMMIT")
    except sqlite3.Error:
        with contextlib.suppress(sqlite3.Error):
            connection.execute("ROLLBACK")
        raise
    return lost


def _newest(kept: tuple[T, ...], waiting: list[T], limit: int, number: Callable[[T], int]) -> tuple[T, ...]:
    """Combine written and unwritten rows, newest first. If both have the same number, the unwritten one is newer and
    wins."""
    by_number = {number(each): each for each in (*kept, *waiting)}
    return tuple(by_number[key] for key in sorted(by_number, reverse=True)[:limit])


def _event_line(row: tuple[Any, ...]) -> EventLine:
    line = EventLine(*row[:6])
    with contextlib.suppress(msgspec.DecodeError, ValueError, TypeError):  # the text of a damaged event is still shown
        if line.kind == "operation" and _EVENT_DECODER.decode(row[6]).failed:
            return msgspec.structs.replace(line, failed=True)
    return line
