"""Send the audit and the findings to the site's log server (`policy.syslog`).

The journal is the queue. Nothing waits for the server, and what it has missed follows when it is back, also from the
next engine.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import socket
import sys
import termios
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Final

import msgspec

from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory, LogServer
from plasmatui.journal.forwarding import Batch, Position, written_after
from plasmatui.journal.memory import Memory
from plasmatui.journal.sqlite import SqliteJournal
from plasmatui.model.event import AuditLine, Event, FindingCleared, FindingRaised
from plasmatui.model.words import Severity

INTERVAL: Final = 1.0
"""Seconds between two reads of the journal."""

RETRY: Final = 10.0
"""Seconds between two attempts while the server is unreachable."""

TIMEOUT: Final = 10.0
"""Seconds for connecting and sending, and again for the server to close the connection."""

LAST_TIMEOUT: Final = 1.0
"""Seconds that an engine which ends spends on its last lines."""

LONGEST: Final = 8000
"""Most bytes of a message. rsyslog cuts or splits one above 8096 (its maxMessageSize)."""

KEY: Final = "syslog"
"""Key of the position in the journal's memory, and of the notice."""

_DAEMON, _AUTHPRIV = 3, 10  # facilities: RFC 5424, section 6.2.1
_NOTICE, _INFO = 5, 6
_LEVELS: Final = {Severity.ERROR: 3, Severity.WARNING: 4, Severity.INFO: _INFO}


class LogForwarder:
    """Forwards the journal's audit lines and findings. Call `retarget` whenever the inventory was read, let `run` run,
    and call `close` after it."""

    def __init__(
        self, store: Store, journal: SqliteJournal, memory: Memory, inventory: Callable[[], Inventory]
    ) -> None:
        self._store = store
        self._journal = journal
        self._memory = memory
        self._inventory = inventory
        self._server: LogServer | None = None
        self._position: Position | None = None
        self._wanted = asyncio.Event()
        self._away = False

    async def retarget(self, server: LogServer | None) -> None:
        """Send to this server from now on. What was written while the inventory named none is never sent."""
        self._server = server
        if server is None:
            self._wanted.clear()
            self._position = None
            self._store.notice(KEY, "")
            if self._memory.get(KEY):
                self._memory.put(KEY, b"")
            return
        if self._position is None:
            numbers = await self._journal.last_numbers()
            now = Position(numbers.audit, numbers.event)
            self._keep(self._memory.read_one(KEY, msgspec.msgpack.Decoder(Position).decode, now) or now)
        self._wanted.set()

    async def run(self) -> None:
        while True:
            await self._wanted.wait()
            await self._send_all()
            await asyncio.sleep(RETRY if self._away else INTERVAL)

    async def close(self) -> None:
        """Send the last lines if that is quick. Otherwise the next engine sends them."""
        if not self._away:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(LAST_TIMEOUT):
                    await self._send_all()

    async def _send_all(self) -> None:
        while (server := self._server) is not None and (position := self._position) is not None:
            batch = await written_after(self._journal, position)
            lines = messages(batch, self._inventory().cluster)
            problem = await _deliver(server, lines) if lines else ""
            if (server, position) != (self._server, self._position):  # the inventory has changed meanwhile
                continue
            self._away = bool(problem)
            self._store.notice(KEY, problem)
            if problem:
                return
            if not lines:
                self._position = batch.end  # storing it would double the writes of the journal
                return
            self._keep(batch.end)

    def _keep(self, position: Position) -> None:
        self._position = position
        self._memory.put(KEY, msgspec.msgpack.encode(position))


def messages(batch: Batch, cluster: str) -> list[bytes]:
    """Return a batch as syslog messages, oldest first."""
    timed = [(line.wall, _audit(line, cluster)) for line in batch.audit]
    timed += [(event.wall, _finding(event, cluster)) for event in batch.findings]
    return [message for _, message in sorted(timed, key=lambda each: each[0])]


def _audit(line: AuditLine, cluster: str) -> bytes:
    fields = msgspec.structs.asdict(line)
    del fields["wall"]
    return _message(_AUTHPRIV, _NOTICE, line.wall, {"type": "audit", "cluster": cluster, **fields})


def _finding(event: Event, cluster: str) -> bytes:
    about = {"cluster": cluster, "node": event.node}
    if isinstance(event.payload, FindingCleared):
        how = {} if event.payload.repaired else {"repaired": False}
        return _message(_DAEMON, _INFO, event.wall, {"type": "resolved", **about, "id": event.payload.id, **how})
    assert isinstance(event.payload, FindingRaised)
    finding = event.payload.finding
    fields = {"id": finding.id, "severity": finding.severity, "cause": finding.cause, "remedy": finding.remedy}
    fields["parts"] = ", ".join(finding.parts)
    return _message(_DAEMON, _LEVELS[finding.severity], event.wall, {"type": "finding", **about, **fields})


def _message(facility: int, level: int, wall: float, fields: dict[str, object]) -> bytes:
    """Return a message of RFC 5424. Its text is JSON, so no value can begin another line or pass for another field."""
    stamp = datetime.fromtimestamp(wall, UTC).isoformat(timespec="milliseconds")
    head = f"<{facility * 8 + level}>1 {stamp} {socket.gethostname() or '-'} plasmatui - {fields['type']} - ".encode()
    fields = {name: value for name, value in fields.items() if value != ""}
    while len(message := head + msgspec.json.encode(fields)) > LONGEST:
        name = max(fields, key=lambda each: len(str(fields[each])))
        text = str(fields[name])
        fields[name] = f"{text[: len(text) * 9 // 10]}…"
    return message


async def _deliver(server: LogServer, lines: Sequence[bytes]) -> str:
    """Send messages. Return what went wrong, or ""."""
    try:
        await (_over_tcp if server.protocol == "tcp" else _over_udp)(server, lines)
    except OSError as error:
        why = f"no answer within {TIMEOUT:g} s" if isinstance(error, TimeoutError) else error.strerror or str(error)
        return (
            f"the log server {server} (policy.syslog) cannot be reached: {why}. "
            "The journal keeps the audit and the findings, and they are sent when the server is back"
        )
    return ""


async def _over_tcp(server: LogServer, lines: Sequence[bytes]) -> None:
    """Send one batch over TCP. Syslog has no acknowledgement, and lines written to a connection that has died unnoticed
    are lost. So each batch has a connection of its own: a server that closes it in order has read everything."""
    async with asyncio.timeout(TIMEOUT):
        reader, writer = await asyncio.open_connection(server.host, server.port)
    try:
        writer.write(b"".join(line + b"\n" for line in lines))  # the framing of RFC 6587, section 3.4.2
        writer.write_eof()
        async with asyncio.timeout(TIMEOUT):
            while await reader.read(4096):
                pass
        if _is_unsent(writer):  # a proxy without a server behind it closes at once
            raise ConnectionResetError("it closed the connection before it had everything")
    except TimeoutError:
        if _is_unsent(writer):  # otherwise the server has everything, and only keeps the connection open
            raise
    finally:
        writer.transport.abort()


def _is_unsent(writer: asyncio.StreamWriter) -> bool:
    """Whether the other host has not acknowledged all bytes: tcp(7), SIOCOUTQ. The end of the stream counts as one."""
    queued = fcntl.ioctl(writer.get_extra_info("socket").fileno(), termios.TIOCOUTQ, bytes(4))
    return bool(writer.transport.get_write_buffer_size()) or int.from_bytes(queued, sys.byteorder) > 1


async def _over_udp(server: LogServer, lines: Sequence[bytes]) -> None:
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(TIMEOUT):
        family, kind, _, _, address = (await loop.getaddrinfo(server.host, server.port, type=socket.SOCK_DGRAM))[0]
        with socket.socket(family, kind) as link:
            link.setblocking(False)
            await loop.sock_connect(link, address)
            for line in lines:
                await loop.sock_sendall(link, line)
                await asyncio.sleep(0.002)  # a burst would overflow the server's buffer
            await asyncio.sleep(0.1)
            with contextlib.suppress(BlockingIOError):
                link.recv(1)  # raises if the host has answered that nothing listens
