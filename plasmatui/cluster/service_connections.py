"""Connections to one service of a node. Reads without a token use connections of our own (`keepalive_connection.py`), all others httpx.

httpx's transport is used directly: its client adds cookies, redirects, logins and proxies, which are not wanted and
would double the cost. Each service of a node has its own pool, because httpcore checks every connection of a pool at
each request.
"""

from __future__ import annotations

import logging
import random
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import httpx

from plasmatui.cluster import certificate
from plasmatui.cluster.connect_limiter import Connecting
from plasmatui.cluster.keepalive_connection import Line, Reply
from plasmatui.cluster.trust import Trust

CONNECT_LIMIT: Final = 3.0
REQUEST_LIMIT: Final = 5.0
"""Seconds for a connection with its handshake, and for a whole request."""
RENEWED: Final = 870.0
"""Most seconds after which a connection is replaced: only a new handshake shows that a certificate has expired or
changed. With the time until the next check, this is within 15 minutes."""
LINES: Final = 2
"""Most connections of our own to a service: its health and its API may have different ports, and are read at once."""
_LIMITS: Final = httpx.Limits(max_connections=16, max_keepalive_connections=16, keepalive_expiry=600.0)
_TIMEOUT: Final = httpx.Timeout(REQUEST_LIMIT, connect=CONNECT_LIMIT, pool=CONNECT_LIMIT)
_HEADERS: Final = {"Accept": "application/json", "Accept-Encoding": "identity", "User-Agent": "plasmatui"}
_HEADER_LINES: Final = "".join(f"{name}: {value}\r\n" for name, value in _HEADERS.items())

# Its debug log contains request headers, and so tokens.
logging.getLogger("httpcore").setLevel(logging.INFO)
logging.getLogger("httpx").setLevel(logging.WARNING)


@dataclass
class Held:
    """Connections to one service of a node. If `retired` is set, they close after the last request."""

    address: str
    name: str
    trust: Trust
    context: ssl.SSLContext
    connecting: Connecting
    tls: bool = True
    tunnel: str | None = None
    busy: int = 0
    retired: bool = False
    until: float = field(default_factory=lambda: time.monotonic() + RENEWED * random.uniform(0.5, 1.0))  # noqa: S311
    _lines: list[Line] = field(default_factory=list)  # those that are not in use
    _transport: httpx.AsyncHTTPTransport | None = None

    async def read(self, port: int, path: str, body_limit: int) -> Reply | None:
        """Send a GET request over a connection of our own. Return None if httpx must send it."""
        if self.busy > LINES:
            return None
        line = next((line for line in self._lines if line.port == port), None)
        if line is None:
            context = self.context if self.tls else None
            line = Line(self.address, self.name, context, self.connecting, CONNECT_LIMIT, self.tunnel)
        else:
            self._lines.remove(line)
        try:
            return await line.get(port, path, _HEADER_LINES, body_limit)
        finally:
            self._lines.append(line)
            while len(self._lines) > LINES:
                self._lines.pop(0).close()

    async def send(
        self, method: str, port: int, path: str, body: Mapping[str, object] | None, token: str, body_limit: int
    ) -> Reply:
        """Send any request."""
        extensions: dict[str, object] = {"sni_hostname": self.name, "timeout": _TIMEOUT.as_dict()}
        if self._transport is None:
            self._transport = httpx.AsyncHTTPTransport(
                verify=self.context, trust_env=False, limits=_LIMITS, uds=self.tunnel
            )
            extensions["trace"] = self.connecting.trace()
        headers = {"Host": f"{self.name}:{port}", **_HEADERS}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        host = f"[{self.address}]" if ":" in self.address else self.address
        url = f"{'https' if self.tls else 'http'}://{host}:{port}{path}"
        request = httpx.Request(method, url, headers=headers, json=body, extensions=extensions)
        return await _exchange(self._transport, request, body_limit)

    async def release(self) -> None:
        """End a request."""
        self.busy -= 1
        if self.retired and not self.busy:
            await self.close()

    async def retire(self) -> None:
        self.retired = True
        if not self.busy:
            await self.close()

    async def close(self) -> None:
        for line in self._lines:
            line.close()
        if self._transport is not None:
            await self._transport.aclose()


class UnfitError(Exception):
    """The answer is compressed or too long, so it is not read to its end. `head`: the answer without its body."""

    def __init__(self, message: str, head: Reply) -> None:
        super().__init__(message)
        self.head = head


async def _exchange(transport: httpx.AsyncHTTPTransport, request: httpx.Request, body_limit: int) -> Reply:
    response = await transport.handle_async_request(request)
    try:
        stream = response.extensions.get("network_stream")
        ends = certificate.end(stream.get_extra_info("ssl_object")) if stream is not None else 0.0
        head = Reply(response.status_code, response.headers.get("date", ""), b"", ends)
        if response.headers.get("content-encoding", "identity").lower() != "identity":
            raise UnfitError("the answer is compressed although compression was not requested", head)
        data = bytearray()
        async for chunk in response.aiter_raw():
            data += chunk
            if len(data) > body_limit:
                raise UnfitError(f"the answer is longer than {body_limit // 1024} KiB", head)
        return Reply(head.status, head.date, bytes(data), ends)
    finally:
        await response.aclose()
