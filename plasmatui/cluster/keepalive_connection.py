"""One connection to a service, for small requests that are sent again and again.

httpx, httpcore and anyio need four times the CPU and five times the memory for it. Answers that are not of the simplest
form are left to them. Errors are raised as theirs, so that they are explained alike.
"""

from __future__ import annotations

import asyncio
import contextlib
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from ipaddress import ip_address
from typing import Final, cast

import httpx

from plasmatui.cluster import certificate
from plasmatui.cluster.connect_limiter import Connecting

_HEAD_LIMIT: Final = 16 * 1024
_RACE: Final = 0.25
"""Seconds after which the next address of a name is tried too (RFC 8305)."""
_PIECE: Final = 64 * 1024
_FEED: Final = 512
"""Most bytes of a handshake that OpenSSL gets at once: it keeps that much memory until the connection ends."""
_UNREAD: Final = 256 * 1024
"""Bytes that may wait to be read. Above this, the service must wait."""


@dataclass(frozen=True)
class Reply:
    """An answer: HTTP status, `Date` header ("" without), body, and when the certificate expires in Unix seconds."""

    status: int
    date: str
    body: bytes
    ends: float


class Line:
    """Sends GET requests to one service of a node, over one connection. It is opened on first use and when it was lost.

    Args:
        name: host name of the node, which its certificate must show. context: None without TLS.
        limit: seconds for a connection, and for its handshake. tunnel: a Unix socket that leads to the service.
    """

    def __init__(
        self,
        address: str,
        name: str,
        context: ssl.SSLContext | None,
        connecting: Connecting,
        limit: float,
        tunnel: str | None = None,
    ) -> None:
        self._tunnel = tunnel
        self._address = address
        self._race = None if _is_ip(address) else _RACE
        self._name = name
        self._context = context
        self._connecting = connecting
        self._limit = limit
        self.port = 0  # of the open connection
        self._stream: _Stream | None = None
        self._ends = 0.0
        self._left: frozenset[tuple[int, str]] = frozenset()  # requests whose answers are not of the simplest form

    async def get(self, port: int, path: str, headers: str, limit: int) -> Reply | None:
        """Return the answer, or None if httpx must send the request. One call at a time.

        Args:
            headers: lines of the request after `Host`. limit: most bytes of a body.

        Raises:
            httpx.HTTPError: no connection, or no whole answer.
        """
        if (port, path) in self._left:
            return None
        words = f"GET {_raw_path(path)} HTTP/1.1\r\nHost: {self._name}:{port}\r\n{headers}\r\n".encode()
        stream = self._stream
        self._stream = None  # only one that was read to its end is used again
        kept = stream is not None and not stream.lost and port == self.port
        if not kept:
            if stream is not None:
                stream.close()
            stream = await self._open(port)
        assert stream is not None
        try:
            try:
                stream.write(words)
                data = await stream.read()
            except OSError as error:
                if not kept:
                    raise httpx.ReadError(str(error)) from error
                data = b""
            if not data and kept:  # the service had closed the connection
                stream.close()
                stream = await self._open(port)
                stream.write(words)
                data = await stream.read()
            reply, stays = await self._answer(stream, data, limit)
            if reply is None:
                self._left |= {(port, path)}
            elif stays:
                if not kept:
                    stream.release()
                self._stream, stream = stream, None
            return reply
        except OSError as error:
            raise httpx.ReadError(str(error)) from error
        finally:
            if stream is not None:
                stream.close()

    def close(self) -> None:
        if self._stream is not None:
            self._stream.close()
            self._stream = None

    async def _answer(self, stream: _Stream, data: bytes, limit: int) -> tuple[Reply | None, bool]:
        """Return the answer that begins with `data`, and whether the connection stays open."""
        while b"\r\n\r\n" not in data:
            if len(data) > _HEAD_LIMIT:
                return None, False
            if not (piece := await stream.read()):
                raise httpx.RemoteProtocolError("it disconnected")
            data += piece
        head, _, body = data.partition(b"\r\n\r\n")
        first, *lines = head.decode("latin-1").split("\r\n")
        fields = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        length = fields.get("content-length", "")
        plain = (
            first.startswith("HTTP/1.1 ") and first[9:12].isdecimal() and first[9] != "1" and len(fields) == len(lines)
        )
        known = length.isascii() and length.isdecimal() and len(length) < 9 and "transfer-encoding" not in fields
        if not plain or not known or int(length) > limit or "content-encoding" in fields:
            return None, False
        size = int(length)
        while len(body) < size:
            if not (piece := await stream.read()):
                raise httpx.RemoteProtocolError("peer closed connection without sending complete message body")
            body += piece
        stays = len(body) == size and fields.get("connection", "").lower() != "close"
        return Reply(int(first[9:12]), fields.get("date", ""), body[:size], self._ends), stays

    async def _open(self, port: int) -> _Stream:
        try:
            stream = _Stream(self._context, self._name)
        except ValueError as error:  # the name cannot be one of a host
            raise httpx.ConnectError(str(error)) from error
        loop = asyncio.get_running_loop()
        leave = await self._connecting.enter()
        try:
            async with asyncio.timeout(self._limit):
                if self._tunnel:
                    await loop.create_unix_connection(lambda: stream, self._tunnel)
                else:
                    await loop.create_connection(lambda: stream, self._address, port, happy_eyeballs_delay=self._race)
            async with asyncio.timeout(self._limit):
                await stream.opened()
        except TimeoutError as error:
            stream.close()
            raise httpx.ConnectTimeout(str(error)) from error
        except (OSError, UnicodeError) as error:  # ssl.SSLError is an OSError
            stream.close()
            raise httpx.ConnectError(str(error)) from error
        except BaseException:
            stream.close()
            raise
        finally:
            leave()
        self.port = port
        self._ends = certificate.end(stream.tls)
        return stream


def _is_ip(address: str) -> bool:
    try:
        ip_address(address)
    except ValueError:
        return False
    return True


@lru_cache(maxsize=256)
def _raw_path(path: str) -> str:
    """Return a path as a request names it. Raises `httpx.InvalidURL`."""
    return httpx.URL(f"http://host{path}").raw_path.decode("ascii")


class _Stream(asyncio.Protocol):
    """A TCP connection with or without TLS. asyncio's own streams keep a buffer of 256 kB for each TLS connection."""

    def __init__(self, context: ssl.SSLContext | None, name: str) -> None:
        self.lost = False
        self.tls: ssl.SSLObject | None = None
        self._in, self._out = ssl.MemoryBIO(), ssl.MemoryBIO()
        if context is not None:
            self.tls = context.wrap_bio(self._in, self._out, server_hostname=name)
        self._ready = context is None
        self._transport: asyncio.Transport | None = None
        self._data = b""
        self._error: Exception | None = None
        self._waiter: asyncio.Future[None] | None = None

    async def opened(self) -> None:
        """Wait for the end of the handshake. Raises `OSError`."""
        await self._until(lambda: self._ready)
        if not self._ready:
            raise self._error or ConnectionResetError("it ended the connection during the handshake")

    def write(self, data: bytes) -> None:
        assert self._transport is not None
        if self.tls is None:
            self._transport.write(data)
        else:
            self.tls.write(data)
            self._flush()

    async def read(self) -> bytes:
        """Return bytes as soon as some came, b"" at the end. Raises `OSError`."""
        await self._until(lambda: bool(self._data))
        data, self._data = self._data, b""
        if not data and self._error is not None:
            raise self._error
        if len(data) > _UNREAD and self._transport is not None:
            self._transport.resume_reading()
        return data

    def release(self) -> None:
        """Free OpenSSL's buffer for writing, 16 kB. Session tickets (TLS 1.3) allocate it, the next write frees it."""
        if self.tls is not None:
            with contextlib.suppress(ssl.SSLError):
                self.tls.write(b"")  # sends nothing

    def close(self) -> None:
        self.lost = True
        if self._transport is not None:
            self._transport.abort()

    # --- asyncio.Protocol ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if self.tls is not None:
            self._take()

    def data_received(self, data: bytes) -> None:
        if self.tls is None:
            self._data += data
        else:
            step = len(data) if self._ready else _FEED
            for place in range(0, len(data), step):
                if not self.lost:
                    self._in.write(data[place : place + step])
                    self._take()
        if len(self._data) > _UNREAD and self._transport is not None:
            self._transport.pause_reading()
        self._wake()

    def connection_lost(self, exc: Exception | None) -> None:
        self.lost = True
        self._error = self._error or exc
        self._wake()

    # --- inside ---

    def _take(self) -> None:
        """Decrypt what came, or go on with the handshake."""
        assert self.tls is not None
        try:
            if not self._ready:
                self.tls.do_handshake()
                self._ready = True
            while piece := self.tls.read(_PIECE):
                self._data += piece
            self.lost = True  # the other side ended TLS
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            self._error, self.lost = error, True
        self._flush()
        if self.lost and self._transport is not None:
            self._transport.close()

    def _flush(self) -> None:
        if self._out.pending and self._transport is not None:
            self._transport.write(self._out.read())

    async def _until(self, holds: Callable[[], bool]) -> None:
        while not holds() and not self.lost:
            self._waiter = asyncio.get_running_loop().create_future()
            await self._waiter

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)
