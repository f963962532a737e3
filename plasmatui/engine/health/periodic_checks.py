"""A periodic check of each node, spread over its interval."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import Final

from plasmatui.engine.health.check_crashes import CheckGuard
from plasmatui.engine.state.store import Store

FIRST: Final = 60.0
"""Most seconds from the engine's start to the first check."""

TICK: Final = 2.0
TOGETHER: Final = 4
"""At most this many checks begin in one tick. Each takes 10 to 20 ms of CPU, so 1000 at once would stall the engine."""

URGENT_TOGETHER: Final = 16
"""The limit for one tick if checks are urgent, so that a fault of 50 nodes shows within seconds."""

AFTER_CRASH: Final = 60.0
"""Seconds until a check that has crashed is repeated."""

SPACING: Final = 0.6
"""Least seconds of the interval for each node. It leaves room for checks out of turn."""

SETTLE: Final = 10.0
"""Seconds until the check of a node that could not be checked before, as during an operation."""


class Rounds:
    """Calls `check` for each node that `wanted` accepts. A slow check delays no other.

    `check` returns whether it has read the node. Only that shows that an earlier crash is over.
    """

    def __init__(
        self,
        store: Store,
        interval: float,
        wanted: Callable[[str], bool],
        check: Callable[[str], Awaitable[bool]],
        guard: CheckGuard,
        *,
        first: float = FIRST,
    ) -> None:
        self._store = store
        self._interval = interval
        self._wanted = wanted
        self._check = check
        self._guard = guard
        self._urgent: set[str] = set()
        self._skipped_until: dict[str, float] = {}
        self._started = time.monotonic()
        self._due = dict.fromkeys(store.nodes, self._started + min(first, FIRST))
        self._running: set[str] = set()
        self._requested_until = float("-inf")

    def within(self, node: str, seconds: float) -> None:
        """Check a node out of turn."""
        self._due[node] = min(self._due.get(node, 0.0), time.monotonic() + seconds)

    def hurry(self, node: str) -> None:
        """Check a node at the next tick, even if many others are due."""
        self._urgent.add(node)
        self.within(node, 0.0)

    def request(self, urgent: Iterable[str]) -> None:
        """Continue for one round although nobody listens, and check these nodes first."""
        self._requested_until = time.monotonic() + self._round
        for node in urgent:
            if node not in self._running:
                self.within(node, 0.0)

    @property
    def _round(self) -> float:
        """Seconds in which each node is checked once."""
        return max(self._interval, len(self._store.nodes) * SPACING)

    async def run(self, heard: Callable[[], bool]) -> None:
        """Check until cancelled, but only while `heard` returns true, or after a `request`."""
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
            if not self._is_wanted(node, now):
                self._due[node] = now + SETTLE
            elif self._due.setdefault(node, now) <= now and node not in self._running:
                due.append((self._due[node], place, node))
        due.sort()
        urgent = [each for each in due[TOGETHER:] if each[2] in self._urgent]
        taken = (due[:TOGETHER] + urgent)[:URGENT_TOGETHER]
        for _, place, node in taken:
            self._urgent.discard(node)
            self._due[node] = now + interval - (now - self._started - interval * place / count) % interval
        return [node for _, _, node in taken]

    def _is_wanted(self, node: str, now: float) -> bool:
        if self._skipped_until.get(node, now) > now:
            return False
        try:
            return self._wanted(node)
        except Exception as error:  # noqa: BLE001 - one node must not end the checks of all
            self._guard.crashed((node,), error)
            self._skipped_until[node] = now + AFTER_CRASH
            return False

    async def _guarded(self, node: str) -> None:
        try:
            if await self._check(node):
                self._guard.passed((node,))
        except Exception as error:  # noqa: BLE001 - the boundary of a supervised task
            self._guard.crashed((node,), error)
            self.within(node, AFTER_CRASH)
        finally:
            self._running.discard(node)
