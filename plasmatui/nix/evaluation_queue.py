"""Lets this host evaluate only as many configurations at once as its cores and its free memory allow."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final
from weakref import WeakKeyDictionary

from plasmatui.nix.programs import KILLED, Ran

HEAP: Final = 1 << 30
"""Initial size of nix's heap. With it, a plain system needs no garbage collection, which saves a quarter of the CPU."""

BYTES_EACH: Final = 1 << 30
BYTES_WITH_HEAP: Final = HEAP + (1 << 28)
"""Memory for one evaluation. That of a plain NixOS 26.11 system peaks at 0.8 GB with nix 2.26, and at 1.1 GB with
`HEAP`."""

_MAX_SHOWN: Final = 32
"""Evaluations, from the head of the queue, that show each new count. All of a thousand would flood the clients."""

REDUCED_FOR: Final = 6 * 3600.0
"""Seconds for which fewer evaluations run after one was killed. That outlasts a plan and its operation."""

Show = Callable[[str], None]


def free_memory(root: Path = Path("/")) -> int:
    """Return the bytes that new programs can take: what the kernel calls available, or less if a cgroup limits it."""
    found = [_number(root / "proc/meminfo", r"^MemAvailable: +(\d+)") * 1024]
    own = re.search(r"^0::/(.*)", _text(root / "proc/self/cgroup"), re.MULTILINE)
    for group in (Path(own[1]), *Path(own[1]).parents) if own else ():
        directory = root / "sys/fs/cgroup" / group
        if limit := _number(directory / "memory.max", r"^(\d+)"):
            # Not `memory.current`, which counts caches that the kernel would drop.
            found.append(limit - _number(directory / "memory.stat", r"^anon (\d+)"))
    return min(found)


def has_room_for_heap(memory: int) -> bool:
    """Whether evaluations get `HEAP`, with this much free memory. A host on which two would not fit counts as short of
    memory."""
    return memory >= 2 * BYTES_WITH_HEAP


def _number(path: Path, pattern: str) -> int:
    return int(found[1]) if (found := re.search(pattern, _text(path), re.MULTILINE)) else 0


def _text(path: Path) -> str:
    try:
        return path.read_text(errors="replace")
    except OSError:
        return ""


@dataclass(eq=False)
class Turn:
    """One evaluation's place in the queue. `most_at_once` counts those that ran at the same time, with itself."""

    begun: asyncio.Event = field(default_factory=asyncio.Event)
    most_at_once: int = 1


class Turns:
    """The queue of evaluations. One always runs, however little memory there is."""

    def __init__(self, cores: int, memory: Callable[[], int] = free_memory) -> None:
        self._cores = cores
        self._memory = memory
        self._allowed = 1
        self._reduced = cores
        self._reduced_until = 0.0
        self._done = 0
        self._waiting: dict[Turn, Show] = {}
        self._running: dict[Turn, Show] = {}

    @contextlib.asynccontextmanager
    async def take(self, show: Show = lambda _: None) -> AsyncIterator[Turn]:
        """Wait for a turn, and hold it. `show` gets texts such as "12 of 30 evaluated"."""
        own = Turn()
        self._waiting[own] = show
        try:
            self._admit()
            show(self._progress())
            await own.begun.wait()
            yield own
            self._done += 1
        finally:
            self._waiting.pop(own, None)
            self._running.pop(own, None)
            self._admit()
            first = itertools.islice(itertools.chain(self._running.values(), self._waiting.values()), _MAX_SHOWN)
            for each in dict.fromkeys(first):  # several may share one line of progress
                each(self._progress())
            if not self._running:
                self._done = 0

    async def run(
        self,
        attempt: Callable[[], Awaitable[Ran]],
        *,
        show: Show = lambda _: None,
        log: Show = lambda _: None,
        waiting: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext,
    ) -> Ran:
        """Run an evaluation in its turn. If it is killed beside others, queue it again, and let half as many run.

        Args:
            attempt: runs nix. Its timeout belongs inside it.
            log: gets a line for each repeat.
            waiting: is entered while the evaluation waits for its turn.
        """
        while True:
            async with contextlib.AsyncExitStack() as held:
                with waiting():
                    own = await held.enter_async_context(self.take(show))
                ran = await attempt()
                if ran.code not in KILLED or own.most_at_once == 1:
                    return ran
                self._reduced = min(self._ceiling(), own.most_at_once // 2)
                self._reduced_until = time.monotonic() + REDUCED_FOR
                self._done -= 1  # it will be counted again
            log(f"nix was killed, probably for memory; it is tried again, with evaluations {self._reduced} at a time")

    def _admit(self) -> None:
        if self._waiting and not self._running:
            # Measured while none runs, since an evaluation takes its memory only little by little.
            memory = self._memory()
            self._allowed = min(self._cores, memory // (BYTES_WITH_HEAP if has_room_for_heap(memory) else BYTES_EACH))
        while self._waiting and (not self._running or self._has_room()):
            first = next(iter(self._waiting))
            self._running[first] = self._waiting.pop(first)
            first.begun.set()
        for each in self._running:
            each.most_at_once = max(each.most_at_once, len(self._running))

    def _ceiling(self) -> int:
        return self._reduced if time.monotonic() < self._reduced_until else self._cores

    def _has_room(self) -> bool:
        return len(self._running) < min(self._allowed, self._ceiling()) and self._memory() >= BYTES_EACH

    def _progress(self) -> str:
        return f"{self._done} of {self._done + len(self._running) + len(self._waiting)} evaluated"


_of_loop: WeakKeyDictionary[asyncio.AbstractEventLoop, Turns] = WeakKeyDictionary()


def evaluations() -> Turns:
    """Return this process's one queue."""
    loop = asyncio.get_running_loop()
    if loop not in _of_loop:
        _of_loop[loop] = Turns(len(os.sched_getaffinity(0)))
    return _of_loop[loop]
