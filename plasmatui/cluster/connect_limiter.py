"""Limits how many connections are established at once. Each blocks the event loop for two milliseconds, mostly in
the TLS handshake, and the first check of a cluster opens thousands."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

AT_ONCE: Final = 8

PATIENCE: Final = 0.2
"""Seconds after which a connection that only waits for the other side gives up its slot."""

LONGEST_WAIT: Final = 1.0
"""Maximum seconds to wait for a slot. After that, the connection is established without one. The request's own time
limit keeps running meanwhile."""

Trace = Callable[[str, Mapping[str, Any]], Awaitable[None]]

_ENDS: Final = frozenset(
    ("connection.connect_tcp.failed", "connection.start_tls.complete", "connection.start_tls.failed")
)


class Connecting:
    """Counts the connections that are being established."""

    def __init__(self) -> None:
        self._gate = asyncio.Semaphore(AT_ONCE)

    async def enter(self) -> Callable[[], None]:
        """Wait for a slot. Return a function that gives it back, which may be called more than once."""
        place: asyncio.TimerHandle | None = None

        def leave() -> None:
            nonlocal place
            if place is not None:
                place.cancel()
                place = None
                self._gate.release()

        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LONGEST_WAIT):
                await self._gate.acquire()
            place = asyncio.get_running_loop().call_later(PATIENCE, leave)
        return leave

    def trace(self) -> Trace:
        """Return httpcore's `trace` extension for one request. httpcore calls and awaits it at each of its steps."""
        leave: Callable[[], None] = lambda: None  # noqa: E731

        async def step(name: str, _: Mapping[str, Any]) -> None:
            nonlocal leave
            if name == "connection.connect_tcp.started":
                leave = await self.enter()
            elif name in _ENDS:
                leave()

        return step
