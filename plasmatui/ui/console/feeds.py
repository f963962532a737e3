"""Console bytes for widgets: one subscription per node for all widgets that show it, without gaps or duplicates.

An offset identifies a byte of a node's recording permanently. A feed stores the offset up to which it has delivered.
Earlier bytes are dropped, and missing ones are fetched from the recording before any later byte is delivered.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from typing import Protocol

from plasmatui.base.background import BackgroundJob, start_supervised
from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.ui.state.link import Link

HISTORY = 65536
"""Past bytes that are fetched when a console is opened."""

GAP_LIMIT = 1 << 20
"""Longest gap in bytes that is filled. Of a longer one, the older part is skipped."""

CHUNK = 65536


class Sink(Protocol):
    """Receives console bytes."""

    def console_bytes(self, data: bytes) -> None: ...

    def console_error(self, message: str) -> None: ...

    def console_reset(self) -> None:
        """Clear the console: it will be read again."""


class _Feed:
    def __init__(self, node: str) -> None:
        self.node = node
        self.sinks: list[Sink] = []
        self.tail = bytearray()
        self.end: int | None = None
        self.queue: deque[wire.ConsoleData] = deque()
        self.wake = asyncio.Event()
        self.task: asyncio.Task[None] | None = None

    def deliver(self, data: bytes) -> None:
        self.tail += data
        del self.tail[:-HISTORY]
        for sink in tuple(self.sinks):
            sink.console_bytes(data)


class ConsoleHub:
    """All consoles that this screen reads."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._feeds: dict[str, _Feed] = {}
        self._closing: set[asyncio.Task[None]] = set()
        link.on_console = self.take

    @property
    def open_nodes(self) -> frozenset[str]:
        """Return the nodes whose consoles the engine sends to this screen."""
        return frozenset(self._feeds)

    def subscribe(self, node: str, sink: Sink) -> None:
        """Send `sink` the recent past of the console, then all new bytes."""
        feed = self._feeds.get(node)
        if feed is None:
            feed = self._feeds[node] = _Feed(node)
            self._start_pump(feed)
        elif feed.tail:
            sink.console_bytes(bytes(feed.tail))
        feed.sinks.append(sink)

    def unsubscribe(self, node: str, sink: Sink) -> None:
        """Stop sending to `sink`. Close the console if nothing else reads it."""
        feed = self._feeds.get(node)
        if feed is None or sink not in feed.sinks:
            return
        feed.sinks.remove(sink)
        if not feed.sinks:
            del self._feeds[node]
            if feed.task is not None:
                feed.task.cancel()
            closing = asyncio.create_task(self._close(node), name=f"close console {node}")
            self._closing.add(closing)
            closing.add_done_callback(self._closing.discard)

    def take(self, data: wire.ConsoleData) -> None:
        """Process bytes from the engine."""
        feed = self._feeds.get(data.node)
        if feed is not None and self._link.store.past is None:
            feed.queue.append(data)
            feed.wake.set()

    async def backwards(self, node: str, progress: Callable[[int], None]) -> AsyncIterator[bytes]:
        """Yield the recording in chunks of whole lines, from what was delivered last to its beginning. `progress` gets
        the number of bytes so far. Raises as `Link.ask`."""
        newest = end = self._feeds[node].end or 0
        while end > 0:
            start = max(0, end - CHUNK)
            data, at = b"", start
            while at < end:  # an answer ends where a file of the recording ends
                chunk = await self._link.ask(wire.ConsoleHistory(node, at, end - at))
                assert isinstance(chunk, wire.ConsoleChunk)
                data += chunk.data[: max(0, end - chunk.offset)]
                at = chunk.offset + len(chunk.data) if chunk.data else end
            if not data and start <= self._link.store.state(node).console.start:
                return
            cut = data.find(b"\n", 0, CHUNK // 2) + 1 if start and len(data) == CHUNK else 0
            yield data[cut:]
            end = start + cut
            progress(newest - end)

    def rewind(self) -> None:
        """Read every console again, up to the moment that is now shown."""
        for feed in self._feeds.values():
            if feed.task is not None:
                feed.task.cancel()
            feed.queue.clear()
            feed.tail.clear()
            feed.end = None
            for sink in tuple(feed.sinks):
                sink.console_reset()
            self._start_pump(feed)

    def resume(self) -> None:
        """Reopen every console after a new connection, from its last offset."""
        for feed in self._feeds.values():
            if feed.task is not None:
                feed.task.cancel()
            feed.queue.clear()
            self._start_pump(feed)

    async def stop(self) -> None:
        """Cancel all tasks. The consoles close with the connection."""
        tasks = [feed.task for feed in self._feeds.values() if feed.task is not None] + list(self._closing)
        self._feeds.clear()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _close(self, node: str) -> None:
        try:
            if self._link.online and node not in self._feeds:
                await self._link.ask(wire.ConsoleClose(node))
        except (EngineError, EngineUnreachableError):
            return  # gone already, which is what was wanted

    def _start_pump(self, feed: _Feed) -> None:
        feed.task = start_supervised(BackgroundJob("console", feed.node), lambda: self._pump(feed))

    async def _pump(self, feed: _Feed) -> None:
        try:
            await self._open(feed)
            while True:
                while feed.queue:
                    await self._step(feed, feed.queue.popleft())
                feed.wake.clear()
                await feed.wake.wait()
        except EngineUnreachableError:
            return  # `resume` begins again
        except EngineError as error:
            for sink in tuple(feed.sinks):
                sink.console_error(error.problem.message)

    async def _open(self, feed: _Feed) -> None:
        past = self._link.store.past
        if past is not None:
            chunk = await self._link.ask(wire.ConsoleAt(feed.node, past.at, HISTORY))
            assert isinstance(chunk, wire.ConsoleChunk)
            feed.end = chunk.offset + len(chunk.data)
            feed.deliver(chunk.data)
            return
        history = HISTORY if feed.end is None else 0
        reply = await self._link.ask(wire.ConsoleOpen(feed.node, history))
        assert isinstance(reply, wire.ConsoleOpened)
        if feed.end is None or reply.state.end < feed.end:  # a recording that was begun anew
            feed.end = reply.offset
        await self._step(feed, wire.ConsoleData(feed.node, reply.offset, reply.data))

    async def _step(self, feed: _Feed, data: wire.ConsoleData) -> None:
        assert feed.end is not None
        if data.offset > feed.end:
            await self._fill(feed, data.offset)
        fresh = data.data[max(0, feed.end - data.offset) :]
        if fresh:
            feed.end = max(feed.end, data.offset) + len(fresh)
            feed.deliver(fresh)

    async def _fill(self, feed: _Feed, until: int) -> None:
        """Fetch the bytes between the last delivered one and `until`."""
        assert feed.end is not None
        feed.end = max(feed.end, until - GAP_LIMIT)
        while feed.end < until:
            body = wire.ConsoleHistory(feed.node, feed.end, min(CHUNK, until - feed.end))
            chunk = await self._link.ask(body)
            assert isinstance(chunk, wire.ConsoleChunk)
            if not chunk.data or chunk.offset >= until:
                feed.end = until
                return
            feed.end = chunk.offset + len(chunk.data)
            feed.deliver(chunk.data)
