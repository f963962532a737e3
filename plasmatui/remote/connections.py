"""Runs programs on hosts that are not nodes, such as those with logs, over one connection each."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import asyncssh

from plasmatui.base.quoting import for_login_shell
from plasmatui.inventory.inventory import Ssh
from plasmatui.model.command import CommandError, CommandStream
from plasmatui.remote.channel import CLOSE_LIMIT
from plasmatui.remote.connecting import AT_ONCE, CONNECT_LIMIT, KEEPALIVE, Opener
from plasmatui.remote.target import host_target, split_host
from plasmatui.text import clean_line, decode

__all__ = ["AT_ONCE", "CONNECT_LIMIT", "KEEPALIVE", "Connections", "HostCommands", "split_host"]

_FULL: Final = 1 << 20
_ERRORS: Final = 4096


class Connections:
    """Connections by host. `ssh` gives user and key. Hosts are `[user@]host[:port]` or aliases from ssh_config."""

    def __init__(
        self, ssh: Ssh, *, known_hosts: Sequence[Path] | None = None, connect_limit: float = CONNECT_LIMIT
    ) -> None:
        self._ssh = ssh
        self._opener = Opener(ssh, known_hosts=known_hosts, connect_limit=connect_limit)

    def commands(self, host: str) -> HostCommands:
        """Return an object that runs programs on one host. It connects when the first one starts."""
        return HostCommands(self, host)

    async def connection(self, host: str) -> asyncssh.SSHClientConnection:
        """Return the connection to a host. Open one if needed.

        Raises:
            CommandError: ids "ssh-refused", "ssh-hostkey-changed".
        """
        target = await self._opener.resolve(host_target(host, self._ssh.user, self._ssh.key))
        return (await self._opener.shared(target)).connection

    async def close(self) -> None:
        """Close every connection."""
        await self._opener.close()


class HostCommands:
    """Runs programs on one host; implements `model.command.Commands`."""

    def __init__(self, connections: Connections, host: str) -> None:
        self._connections = connections
        self.name = host

    async def run(self, argv: Sequence[str]) -> CommandStream:
        """Run a program, as the protocol describes. The arguments are quoted, because sshd passes them to the user's
        shell."""
        connection = await self._connections.connection(self.name)
        stream = _Stream(self.name)
        try:
            channel, _ = await connection.create_session(lambda: stream, for_login_shell(argv), encoding=None)
        except (asyncssh.Error, OSError) as error:
            raise CommandError(
                "ssh-lost", f"ssh to {self.name}: {clean_line(str(error), 200)}; the connection is opened again"
            ) from error
        stream.channel = channel
        return stream


class _Stream(asyncssh.SSHClientSession[bytes]):
    """Receives bytes by callback, like `channel.Running`. Pauses the program while many bytes are waiting."""

    def __init__(self, host: str) -> None:
        self.channel: asyncssh.SSHClientChannel[bytes] | None = None
        self._host = host
        self._chunks: deque[bytes] = deque()
        self._waiting = 0
        self._paused = False
        self._said = b""
        self._status: int | None = None
        self._lost: Exception | None = None
        self._over = False
        self._news = asyncio.Event()

    def connection_made(self, chan: asyncssh.SSHClientChannel[bytes]) -> None:
        self.channel = chan

    def data_received(self, data: bytes, datatype: asyncssh.DataType) -> None:
        if datatype == asyncssh.EXTENDED_DATA_STDERR:
            self._said = (self._said + data)[-_ERRORS:]
            return
        self._chunks.append(data)
        self._waiting += len(data)
        self._news.set()
        if self._waiting > _FULL and not self._paused and self.channel is not None:
            self._paused = True
            self.channel.pause_reading()

    def exit_status_received(self, status: int) -> None:
        self._status = status

    def connection_lost(self, exc: Exception | None) -> None:
        self._lost, self._over = exc, True
        self._news.set()

    async def read(self) -> bytes:
        await self._news.wait()
        if not self._chunks:
            if self._lost is not None:
                why = clean_line(str(self._lost), 200) or "the connection was lost"
                raise CommandError("ssh-lost", f"ssh to {self._host}: {why}; the connection is opened again")
            return b""
        data = b"".join(self._chunks)
        self._chunks.clear()
        self._waiting = 0
        if not self._over:
            self._news.clear()
            if self._paused and self.channel is not None:
                self._paused = False
                self.channel.resume_reading()
        return data

    @property
    def errors(self) -> str:
        return decode(self._said)

    @property
    def status(self) -> int | None:
        return self._status

    async def close(self) -> None:
        if self.channel is None or self._over:
            return
        with contextlib.suppress(OSError):
            self.channel.terminate()  # sshd lets a program run on when its channel is closed
        self.channel.close()
        waiter = asyncio.create_task(self.channel.wait_closed(), name=f"close ssh channel to {self._host}")
        _, late = await asyncio.wait({waiter}, timeout=CLOSE_LIMIT)
        for task in late:
            task.cancel()
