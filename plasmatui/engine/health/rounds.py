"""A periodic check of each node, spread over its interval."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from plasmatui.engine.state.store import Store

FIRST: Final = 60.0
"""Most seconds from the engine's start to the first check."""

TICK: Final = 2.0
TOGETHER: Final = 4
"""At most this many checks begin in one tick. Each takes 10 to 20 ms of CPU, so 1000 at once would stall the engine."""

SPACING: Final = 0.6
"""Least seconds of the interval for each node. It leaves room for checks out of turn."""

SETTLE: Final = 10.0
"""Seconds until the check of a node that could not be checked before, as during an operation."""


class Rounds:
    """Calls `check` for each node that is `wanted`. A slow check delays no other."""

    def __init__(
        self,
        store: Store,
        interval: float,
        wanted: Callable[[str], bool],
        check: Callable[[str], Awaitable[None]],
        *,
        first: float = FIRST,
    ) -> None:
        self._store = store
        self._interval = interval
        self._wanted = wanted
        self._check = check
        self._started = time.monotonic()
        self._due = dict.fromkeys(store.nodes, self._started + min(first, FIRST))
        self._running: set[str] = set()
        self._requested_until = float("-inf")

    def within(self, node: str, seconds: float) -> None:
        """Check a node out of turn."""
        self._due[node] = min(self._due.get(node, 0.0), time.monotonic() + seconds)

    def request(self, urgent: Iterable[str]) -> None:
        """Go on for one round although nobody listens, and check these nodes first."""
        self._requested_until = time.monotonic() + self._round
        for node in urgent:
            if node not in self._running:
                self.within(node, 0.0)

    @property
    def _round(self) -> float:
        """Seconds in which each node is checked once."""
        return max(self._interval, len(self._store.nodes) * SPACING)

    async def run(self, heard: Callable[[], bool]) -> None:
        """Check until cancelled, but only while the results are `heard` by somebody, or after a `request`."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                await asyncio.sleep(TICK)
                is_wanted = heard() or time.monotonic() < self._requested_until
                for node in self._take_due() if is_wanted else ():
                    self._running.add(node)
                    tasks.create_task(self._guarded(node), name=f"periodic check of {node}")

    def _take_due(self) -> list[str]:
        now, count = time.monotonic(), len(self._store.nodes)
        interval = self._round
        due = []
        for place, node in enumerate(self._store.nodes):
            if not self._wanted(node):
                self._due[node] = now + SETTLE
            elif self._due.setdefault(node, now) <= now and node not in self._running:
                due.append((self._due[node], place, node))
        taken = sorted(due)[:TOGETHER]
        for _, place, node in taken:
            self._due[node] = now + interval - (now - self._started - interval * place / count) % interval
        return [node for _, _, node in taken]

    async def _guarded(self, node: str) -> None:
        try:
            await self._check(node)
        except Exception as error:  # noqa: BLE001 - the boundary of a supervised task
            context = {"message": f"the periodic check of {node}", "exception": error}
            asyncio.get_running_loop().call_exception_handler(context)
        finally:
            self._running.discard(node)
