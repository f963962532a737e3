"""One HTTP request and its answer, with the data for logs and metrics."""

from __future__ import annotations

import asyncio
import time
from dataclasses import dataclass, field
from typing import Final, Protocol

from starlette.types import Message, Scope

from plasmatui.pxe.service.peers import sender

PROGRESS_FROM: Final = 1024 * 1024
"""Fewest bytes of an answer whose progress is logged."""

_NEARLY: Final = 128 * 1024
_LONGEST_PAUSE: Final = 0.1


class ClientGoneError(Exception):
    """The client has disconnected."""


@dataclass(frozen=True)
class SentByKernel:
    """Stands for bytes of a body that are on their way already, so that server and log count them."""

    length: int

    def __len__(self) -> int:
        return self.length


class Wire(Protocol):
    """The connection of an exchange."""

    @property
    def lost(self) -> bool:
        """Whether the connection is closed."""

    def unsent(self) -> int:
        """Return the written bytes that the client does not have yet, as far as that is known."""

    def abort(self) -> None:
        """Reset the connection at once."""

    async def send_file(self, descriptor: int, offset: int, length: int) -> SentByKernel:
        """Let the kernel send up to `length` bytes of a file."""


async def settle(wire: Wire, unsent: int = _NEARLY) -> None:
    """Wait until the client has received all written bytes but `unsent`."""
    pause = 0.001
    while not wire.lost and wire.unsent() > unsent:
        await asyncio.sleep(pause)
        pause = min(pause * 2, _LONGEST_PAUSE)


@dataclass(eq=False)
class Exchange:
    """A request and the state of its answer.

    Attributes:
        peer: the client's address.
        status: 0 until the answer begins.
        total: Content-Length, None when there is none.
        handed: bytes of the body written to the connection.
        left: bytes of `handed` that the client had not received when the answer was broken off.
        told: `taken` at the last progress line.
    """

    peer: str
    method: str
    target: str
    http: str
    agent: str
    wire: Wire | None
    began: float = field(default_factory=time.monotonic)
    status: int = 0
    total: int | None = None
    handed: int = 0
    ended: bool = False
    left: int = 0
    told: int = 0

    @property
    def duration(self) -> float:
        return time.monotonic() - self.began

    @property
    def large(self) -> bool:
        """Whether the answer is large enough to log its progress."""
        return self.method == "GET" and self.total is not None and self.total >= PROGRESS_FROM

    @property
    def taken(self) -> int:
        """Bytes that the client has received, as far as that is known."""
        if self.ended or self.wire is None:
            return max(0, self.handed - self.left)
        return max(0, self.handed - self.wire.unsent())

    def see(self, message: Message) -> None:
        """Record a sent message.

        Raises:
            ClientGoneError: it was not sent.
        """
        if self.wire is not None and self.wire.lost:
            raise ClientGoneError
        if message["type"] == "http.response.start":
            self.status = message["status"]
            for name, value in message["headers"]:
                if name == b"content-length":
                    self.total = int(value)
        elif message["type"] == "http.response.body" and self.method != "HEAD":
            self.handed += len(message.get("body", b""))
            if message.get("more_body") and self.wire is not None:
                self.wire.unsent()  # stores the value, in case the connection is lost

    async def settle(self) -> None:
        """Wait until the client has received nearly all written bytes.

        The kernel buffers megabytes. Without this wait, an answer would count as sent long before it is, and a client
        that disconnects in the middle would count as having received everything.
        """
        if self.wire is not None:
            await settle(self.wire)

    def end(self) -> None:
        """Record the end of the answer, complete or not."""
        whole = self.total is None or self.handed >= self.total
        self.left = 0 if whole or self.wire is None else self.wire.unsent()
        self.ended = True


def make_exchange(scope: Scope) -> Exchange:
    """Return the exchange of an ASGI scope."""
    headers = {name: value for name, value in scope["headers"] if name == b"user-agent"}
    query = scope["query_string"].decode("latin-1")
    target = scope.get("raw_path", b"/").decode("latin-1") + (f"?{query}" if query else "")
    return Exchange(
        sender(scope),
        scope["method"],
        target,
        scope.get("http_version", "1.1"),
        headers.get(b"user-agent", b"").decode("latin-1"),
        scope.get("state", {}).get("wire"),
    )
