"""Record all consoles: write in a worker thread, continue after disk failures, read back the past."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from plasmatui.engine.consoles.recording import Chunk, Extent, Recording, SegmentFiles

T = TypeVar("T")

FLUSH_INTERVAL = 0.5
"""Seconds between two writes to disk."""

RETRY = 30.0
"""Seconds until a recording is tried again after its disk failed."""

CLOSE_LIMIT = 5.0
"""Seconds that a running write gets when the engine stops."""


@dataclass
class _Tape:
    files: SegmentFiles
    recording: Recording
    problem: str = ""
    retry: float = 0.0  # monotonic


class Recorder:
    """The recordings of an engine, by node.

    Args:
        directory: one directory per node in it.
        on_change: called with a node whose extent or problem changed.
        on_trouble: called with one line that names the failing recordings, "" when all work again.
        make_files: makes the `SegmentFiles`; tests pass files that fail.
    """

    def __init__(
        self,
        directory: Path,
        on_change: Callable[[str], None],
        on_trouble: Callable[[str], None],
        make_files: Callable[[Path], SegmentFiles] = SegmentFiles,
    ) -> None:
        self._directory = directory
        self._on_change = on_change
        self._on_trouble = on_trouble
        self._make_files = make_files
        self._tapes: dict[str, _Tape] = {}
        self._dirty: set[str] = set()
        self._disk = ThreadPoolExecutor(1, thread_name_prefix="recordings")
        self._writing = asyncio.Lock()
        self._work = asyncio.Event()
        self._closing = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    async def replace(self, nodes: Iterable[str]) -> None:
        """Replace the list of nodes that can be recorded, and find their earlier recordings."""
        if self._task is None:
            self._task = asyncio.create_task(self._run(), name="recordings")
        names = set(nodes)
        await self.flush()
        new = sorted(names - self._tapes.keys())
        files = [self._make_files(self._directory / name) for name in new]
        extents = await self._on_disk(lambda: [_load(each) for each in files])
        for name, each, extent in zip(new, files, extents, strict=True):
            self._tapes[name] = _Tape(each, Recording(extent))
        for name in self._tapes.keys() - names:
            del self._tapes[name]
            self._dirty.discard(name)

    async def close(self) -> None:
        """Write bytes in memory to disk and stop."""
        self._closing.set()
        self._work.set()
        if self._task is not None:
            # Not cancelled, because it would be unknown how much was written.
            await asyncio.wait({self._task}, timeout=CLOSE_LIMIT)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_LIMIT):
                await self.flush(last=True)
        self._disk.shutdown(wait=False)

    def append(self, node: str, data: bytes) -> int:
        """Add bytes that arrived now. Return the offset of the first one."""
        self._dirty.add(node)
        self._work.set()
        return self._tapes[node].recording.append(data, time.time())

    def recording(self, node: str) -> Recording:
        return self._tapes[node].recording

    def problem(self, node: str) -> str:
        """Return why the node is not recorded, "" if it is."""
        return self._tapes[node].problem

    async def read(self, node: str, offset: int, length: int) -> tuple[int, bytes]:
        """Return at most `length` bytes from `offset` on. They may begin later than requested."""
        tape = self._tapes[node]
        recording = tape.recording
        offset = max(0, min(offset, recording.end))
        recent = recording.recent(offset, length)
        if recent is not None:
            return recent
        try:
            begin, data = await self._on_disk(lambda: tape.files.read(offset, length))
        except OSError:
            begin, data = offset, b""
        if data:
            return begin, data
        return recording.recent(recording.oldest_in_memory, length) or (recording.end, b"")

    async def since(self, node: str, wall: float, limit: int) -> tuple[bytes, tuple[tuple[float, int], ...]]:
        """Return at most the last `limit` bytes recorded since a time, and their (Unix seconds, number of bytes)."""
        await self.flush()
        tape = self._tapes[node]
        try:
            return await self._on_disk(lambda: tape.files.since(wall, limit))
        except OSError:
            return b"", ()

    async def until(self, node: str, wall: float, limit: int) -> tuple[int, bytes]:
        """Return the last `limit` bytes recorded up to a time, and the offset of the first one."""
        await self.flush()
        tape = self._tapes[node]
        try:
            return await self._on_disk(lambda: tape.files.until(wall, limit))
        except OSError:
            return 0, b""

    async def flush(self, *, last: bool = False) -> None:
        """Write everything that is not on disk yet, in one worker thread call. `last`: also try disks that failed
        recently."""
        # Shielded, because it would be unknown how much was written.
        await asyncio.shield(self._flush_in_turn(last))

    async def _flush_in_turn(self, last: bool) -> None:
        # A chunk counts as unwritten until its write has ended: a second flush meanwhile would take it again.
        async with self._writing:
            await self._write_dirty(last)

    async def _write_dirty(self, last: bool) -> None:
        now = time.monotonic()
        work: list[tuple[str, _Tape, Chunk]] = []
        for name in tuple(self._dirty):
            tape = self._tapes[name]
            if tape.problem and now < tape.retry and not last:
                self._on_change(name)
                continue
            self._dirty.discard(name)
            chunk = tape.recording.take()
            if chunk is not None:
                work.append((name, tape, chunk))
        if not work:
            return
        results = await self._on_disk(lambda: [_write(tape.files, chunk) for _, tape, chunk in work])
        troubled = False
        for (name, tape, chunk), result in zip(work, results, strict=True):
            troubled |= self._settle(name, tape, chunk, result)
            if name in self._tapes:
                self._on_change(name)
        if troubled:
            self._tell_trouble()

    def _settle(self, name: str, tape: _Tape, chunk: Chunk, result: Extent | OSError) -> bool:
        """Process the result of a write. Return whether the recording's problem changed."""
        before = tape.problem
        if isinstance(result, OSError):
            tape.problem = f"not recorded: {result.strerror or result}; retrying every {RETRY:g} s"
            tape.retry = time.monotonic() + RETRY
            self._dirty.add(name)
        else:
            tape.recording.written(chunk, result)
            tape.problem = ""
        return tape.problem != before

    def _tell_trouble(self) -> None:
        failing = [tape.problem for tape in self._tapes.values() if tape.problem]
        some = "1 console is" if len(failing) == 1 else f"{len(failing)} consoles are"
        self._on_trouble(f"{some} {failing[0]}" if failing else "")

    async def _run(self) -> None:
        while not self._closing.is_set():
            await self._work.wait()
            self._work.clear()
            await self.flush()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(FLUSH_INTERVAL):
                    await self._closing.wait()
            if self._dirty:
                self._work.set()

    async def _on_disk(self, work: Callable[[], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._disk, work)


def _load(files: SegmentFiles) -> Extent:
    try:
        return files.load()
    except OSError:
        return Extent(0, 0)  # the first write reports the problem


def _write(files: SegmentFiles, chunk: Chunk) -> Extent | OSError:
    try:
        return files.write(chunk)
    except OSError as error:
        return error
