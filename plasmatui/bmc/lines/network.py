"""Consoles on a network port: terminal servers, ser2net, emulators. As plain bytes or telnet."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable
from typing import Final

from plasmatui.bmc.controller import BmcError, Console
from plasmatui.bmc.lines.stream import Stream
from plasmatui.bmc.lines.telnet import BREAK, Telnet, escaped

CONNECT_LIMIT: Final = 10.0
PLAIN: Final = "without encryption: everybody on the way can read what is typed"
_IDLE, _INTERVAL, _PROBES = 60, 10, 3
"""Seconds before the first TCP keepalive probe, seconds between probes, and their number. They detect a dead server."""
_PAUSE: Final = 0.05
"""Maximum seconds for which the kernel collects a busy console's bytes. A read for each packet costs far more."""
_ECHO, _FLOOD = 32, 16_384
"""No pause follows so few bytes that they may be the echo of a key, or so many that the sender would have to wait."""


class NetworkLine:
    """A console on a network port. `telnet`: use that protocol; otherwise the bytes are passed on unchanged."""

    def __init__(self, node: str, host: str, port: int, *, telnet: bool) -> None:
        self._host, self._port = host, port
        self._telnet = telnet
        self._where = f"{node}: console {f'[{host}]' if ':' in host else host}:{port}"

    async def ready(self, waits: Callable[[str], None]) -> None:
        """Return at once: only the server can say whether the console is available."""

    async def open(
        self, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None], *, takeover: bool
    ) -> Console:
        console = _NetworkConsole(Stream(self._where, on_data, on_down), Telnet() if self._telnet else None)
        try:
            async with asyncio.timeout(CONNECT_LIMIT):
                await asyncio.get_running_loop().create_connection(lambda: console, self._host, self._port)
        except TimeoutError:
            raise console.stream.refused(f"does not answer within {CONNECT_LIMIT:g} s") from None
        except (OSError, ValueError) as error:
            number = getattr(error, "errno", None) or 0
            # asyncio replaces the system's error text with its own. Name lookup errors are negative.
            why = os.strerror(number) if number > 0 else str(error)
            raise console.stream.refused(f"cannot be reached: {why}") from error
        try:
            await console.stream.settle()
        except BaseException:
            await console.close()
            raise
        return console


class _NetworkConsole(asyncio.Protocol):
    def __init__(self, stream: Stream, telnet: Telnet | None) -> None:
        self.stream = stream
        self._telnet = telnet
        self._transport: asyncio.Transport | None = None

    @property
    def note(self) -> str:
        return PLAIN

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        sock = transport.get_extra_info("socket")
        for level, option, value in (
            (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
            (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, _IDLE),
            (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, _INTERVAL),
            (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, _PROBES),
        ):
            sock.setsockopt(level, option, value)

    def data_received(self, data: bytes) -> None:
        if self._telnet is not None:
            data = self._telnet.feed(data)
            if self._telnet.reply and self._transport is not None:
                self._transport.write(bytes(self._telnet.reply))
                self._telnet.reply.clear()
        self.stream.received(data)
        if _ECHO < len(data) < _FLOOD and self._transport is not None:
            self._transport.pause_reading()
            loop = asyncio.get_running_loop()
            # All busy consoles resume in the same turn of the loop.
            loop.call_at((loop.time() // _PAUSE + 1) * _PAUSE, self._transport.resume_reading)

    def connection_lost(self, exc: Exception | None) -> None:
        self.stream.ended(f"was closed by the server{f' ({exc})' if exc else ''}")

    def write(self, data: bytes) -> None:
        if self._transport is not None and not self.stream.over:
            self.stream.check_room(self._transport.get_write_buffer_size(), len(data))
            self._transport.write(data if self._telnet is None else escaped(data))

    def send_break(self) -> None:
        if self._telnet is None:
            raise BmcError("unsupported", f"{self.stream.where}: plain TCP has no serial break; telnet has one")
        if self._transport is not None and not self.stream.over:
            self._transport.write(BREAK)

    async def close(self) -> None:
        self.stream.over = True
        if self._transport is not None:
            self._transport.close()
