"""Backpressure: log sources pause while the journal is behind, so that nothing is dropped."""

from __future__ import annotations

import asyncio
import contextlib


class Backpressure:
    """Bound on signals that wait for the journal.

    Attributes:
        has_room: set while below the bound; sources wait for it before they read on.
    """

    def __init__(self, max_waiting: int) -> None:
        self.has_room = asyncio.Event()
        self.has_room.set()
        self._max_waiting = max_waiting
        self._full = asyncio.Event()

    def set_waiting_count(self, waiting: int) -> None:
        """Set the number of signals that wait now."""
        if waiting >= self._max_waiting:
            self.has_room.clear()
            self._full.set()

    def reset(self) -> None:
        """Reset after the journal took all waiting signals."""
        self._full.clear()
        self.has_room.set()

    async def wait_until_full(self, timeout: float) -> None:
        """Wait until the bound is reached, at most `timeout` seconds."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._full.wait()
