"""Poll Kubernetes, Slurm and Ceph, and turn all that is read of workloads into facts of nodes."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Mapping
from typing import Final

from msgspec.structs import replace

from plasmatui.engine.health.check_crashes import CheckGuard
from plasmatui.engine.state.store import Store
from plasmatui.model.event import FactsSeen
from plasmatui.model.facts import WorkloadFacts
from plasmatui.workloads.registry import Workloads

WATCHED: Final = 15.0
UNWATCHED: Final = 60.0
"""Seconds between two polls, with and without a client. One poll of Ceph takes a third of a second of CPU."""

TICK: Final = 3.0

SOURCE: Final = "workloads"
CHECK: Final = "workload check"


class WorkloadWatch:
    """Polls the workload clusters, and publishes what they say of each node.

    Args:
        attached: whether clients are connected.

    Attributes:
        on_health: called when the health of a node's workload may have changed.
        guard: reports a poll that crashes.
    """

    def __init__(self, store: Store, workloads: Workloads, attached: Callable[[], bool]) -> None:
        self.on_health: Callable[[], None] = lambda: None
        self.guard = CheckGuard(CHECK, lambda _, __: None)
        self._store = store
        self._workloads = workloads
        self._attached = attached
        self._polled = float("-inf")
        self._counted: dict[tuple[str, str], float] = {}
        self._polling = asyncio.Lock()
        self._wake = asyncio.Event()
        workloads.on_facts = self.take

    async def run(self) -> None:
        """Poll until cancelled. An unexpected error ends one poll, not the loop."""
        while True:
            if time.monotonic() - self._polled >= (WATCHED if self._attached() else UNWATCHED):
                with self.guard.checking(self._store.nodes):
                    await self.poll()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(TICK if self._workloads.clusters() else None):
                    await self._wake.wait()
            self._wake.clear()

    async def poll(self) -> None:
        """Ask every cluster now. A poll that has only just begun will do: a command often starts the engine."""
        fresh = self._polling.locked() and time.monotonic() - self._polled < TICK
        async with self._polling:
            if not fresh:
                self._polled = time.monotonic()
                await asyncio.gather(*map(self._workloads.observe, self._workloads.clusters()))

    def retarget(self) -> None:
        """Forget what the new inventory does not have, and poll soon."""
        for node, state in self._store.states.items():
            kept = tuple(each for each in state.facts.workloads if self._workloads.runs(node, each.service))
            if kept != state.facts.workloads:
                self._store.tell(node, SOURCE, FactsSeen(workloads=kept))
        self._counted.clear()
        self._polled = float("-inf")
        self._wake.set()

    def take(self, service: str, found: Mapping[str, WorkloadFacts]) -> None:
        """Publish what differs from the current facts."""
        now, health_changed = time.monotonic(), False
        for node, facts in found.items():
            if node not in self._store.states:
                continue
            standing = self._store.states[node].facts
            before, after = standing.workload(service), facts
            if facts.count is not None:
                self._counted[service, node] = now
            elif before and not facts.problem and now - self._counted.get((service, node), -UNWATCHED) < WATCHED:
                after = replace(facts, count=before.count, work=before.work)  # a drain counts what a poll leaves out
            if before is None or replace(after, at=before.at) != before:
                others = (each for each in standing.workloads if each.service != service)
                workloads = tuple(sorted((*others, after), key=lambda each: each.service))
                self._store.tell(node, SOURCE, FactsSeen(workloads=workloads))
                health_changed |= after.kind != "plasmavmc" and (before is None or before.state != after.state)
        if health_changed:
            self.on_health()
