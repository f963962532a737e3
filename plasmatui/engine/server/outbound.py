"""Outgoing messages of one client. A slow client only affects itself: its changes are merged and console bytes
dropped."""

from __future__ import annotations

import asyncio
from collections import deque

from plasmatui.engine.state.change_batch import Batch
from plasmatui.model import wire

SLOW = 256 * 1024
"""Unsent bytes above which a client counts as slow."""

FULL = 4 * 1024 * 1024
"""Unsent bytes of answers above which no more requests of this client are read."""

STALL = 60.0
"""Seconds with full buffers and no progress after which a client is disconnected."""


class SlowClientError(Exception):
    """The client has stopped reading."""


class Outbound:
    """Send queue of one client. The task `run` empties it.

    Args:
        stall: see `STALL`.
    """

    def __init__(self, writer: asyncio.StreamWriter, *, stall: float = STALL) -> None:
        self._writer = writer
        self._transport: asyncio.WriteTransport = writer.transport
        self._transport.set_write_buffer_limits(high=SLOW // 2)
        self._stall = stall
        self._queue: deque[bytes] = deque()
        self._queued = 0
        self._merged = Batch()
        self._seq = 0
        self._ready = asyncio.Event()
        self._room = asyncio.Event()
        self._room.set()
        self._idle = asyncio.Event()
        self._idle.set()

    @property
    def slow(self) -> bool:
        return self._queued + self._transport.get_write_buffer_size() > SLOW

    @property
    def full(self) -> bool:
        return not self._room.is_set()

    def message(self, frame: bytes) -> None:
        """Queue an answer. Answers are never dropped; call `room` first to limit them."""
        self._queue.append(frame)
        self._queued += len(frame)
        self._ready.set()
        self._idle.clear()
        if self._queued > FULL:
            self._room.clear()

    def changes(self, changes: wire.Changes, frame: bytes) -> None:
        """Queue a change set. While the client is slow, waiting change sets are merged."""
        if self._merged or self.slow:
            self._merged.merge(changes)
            self._seq = changes.seq
            self._ready.set()
            self._idle.clear()
        else:
            self.message(frame)

    def console(self, _: wire.ConsoleData, frame: bytes) -> None:
        """Queue console bytes, or drop them while the client is slow. It notices the gap by the next offset."""
        if not self.slow:
            self.message(frame)

    async def room(self) -> None:
        """Wait until more answers may be queued."""
        await self._room.wait()

    async def flushed(self) -> None:
        """Wait until everything was passed to the buffer of the kernel or the transport."""
        await self._idle.wait()

    async def run(self) -> None:
        """Send until cancelled.

        Raises:
            SlowClientError: the client read nothing for `STALL` seconds.
            OSError: the client is gone.
        """
        while True:
            await self._ready.wait()
            self._ready.clear()
            while self._queue or self._merged:
                self._writer.write(self._next())
                await self._drain()
            self._idle.set()

    def _next(self) -> bytes:
        if not self._queue:
            merged, self._merged = self._merged, Batch()
            return wire.encode(merged.changes(self._seq))
        frame = self._queue.popleft()
        self._queued -= len(frame)
        if self._queued <= FULL // 2:
            self._room.set()
        return frame

    async def _drain(self) -> None:
        while True:
            before = self._transport.get_write_buffer_size()
            try:
                async with asyncio.timeout(self._stall):
                    await self._writer.drain()
                return
            except TimeoutError:
                if self._transport.get_write_buffer_size() >= before:
                    raise SlowClientError from None
