"""Asks every cluster whether nodes may be out, together with those that are out already."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from plasmatui.inventory.inventory import CLUSTER_KINDS, Inventory
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.node import NodeState
from plasmatui.model.step import Effect, Step
from plasmatui.model.words import Power
from plasmatui.workloads.registry import Cluster, Workloads
from plasmatui.workloads.workload import WorkloadError, some

NOTICE: Final = 60.0
"""Seconds until a cluster has noticed that a node is gone: Kubernetes waits 50 (node-monitor-grace-period), Ceph 20
(osd_heartbeat_grace)."""

FIRST: Final = 4
"""Nodes of a rolling order that its plan asks about. Each is asked about again when its turn has come."""


class Leaving(IntEnum):
    """What a disruptive step means for the work on a node."""

    STAYS = 0
    """It runs on: the step is about one other service."""

    ABRUPTLY = 1
    DRAINED = 2


_OF_A_SERVICE: Final = (Effect.STOPS_SERVICE, Effect.RELOADS_SERVICE, Effect.LEAVES_GROUP)


def leaving(steps: Iterable[Step], inventory: Inventory) -> Leaving:
    """Return how the work leaves a node on which these disruptive steps run."""

    def of(step: Step) -> Leaving:
        service = inventory.services.get(step.service)
        if step.effect in _OF_A_SERVICE and (service is None or service.kind not in CLUSTER_KINDS):
            return Leaving.STAYS
        return Leaving.DRAINED if step.effect is Effect.MOVES_WORK else Leaving.ABRUPTLY

    return max(map(of, steps), default=Leaving.STAYS)


@dataclass(frozen=True)
class Objection:
    """Why clusters cannot spare nodes. `lasting`: as in `Blocker`. `services`: the names of these clusters."""

    text: str
    lasting: bool
    services: tuple[str, ...]


@dataclass(frozen=True)
class Objections:
    """What the clusters have against a plan.

    Attributes:
        all: set if they refuse every node that they were asked about.
        notes: how each cluster stands.
    """

    nodes: dict[str, Objection]
    all: Objection | None = None
    notes: tuple[str, ...] = ()


class WorkloadGuard:
    """See the module. A cluster that cannot be asked refuses.

    Args:
        idle: returns those of some nodes that certainly run nothing: they are off, or being installed.
    """

    def __init__(
        self,
        workloads: Workloads,
        states: Callable[[], Mapping[str, NodeState]],
        idle: Callable[[frozenset[str]], Awaitable[frozenset[str]]],
    ) -> None:
        self._workloads = workloads
        self._states = states
        self._idle = idle
        self._disturbed: dict[str, tuple[float, object]] = {}

    async def look(self, nodes: frozenset[str], how: Leaving, *, together: bool) -> Objections:
        """Return what the clusters have against a plan. Nodes that operations work on are waited for later."""
        clusters = self._clusters(nodes) if how else []
        if not clusters:
            return Objections({})
        members = frozenset(node for node in nodes if any(node in each.members for each in clusters))
        sets = [members] if together else [frozenset((node,)) for node in sorted(members)[:FIRST]]
        seen, found = await asyncio.gather(
            asyncio.gather(*map(self._workloads.observe, clusters)),
            asyncio.gather(*(self._blockers(each, frozenset(), how) for each in sets)),
        )
        objections = zip(sets, map(_joined, found), strict=True)
        refused = {node: objection for each, objection in objections if objection for node in sorted(each)}
        whole = _joined([each for blockers in found for each in blockers]) if all(found) else None
        return Objections(refused, whole, tuple(filter(None, map(_summary, seen))))

    async def enter(
        self, node: str, away: frozenset[str], how: Leaving, *, override: bool, overridden: Collection[str] = ()
    ) -> Objection | None:
        """Return why a node must not be disturbed now, or None. `override`: no cluster is asked. `overridden`: these
        are not."""
        found = await self._blockers(frozenset((node,)), away, how, overridden) if how and not override else ()
        if not found and how is Leaving.ABRUPTLY:
            self._disturbed[node] = time.monotonic(), self._standing(node)
        return _joined(found)

    def _clusters(self, nodes: frozenset[str]) -> list[Cluster]:
        return [each for each in self._workloads.clusters() if any(node in each.members for node in nodes)]

    async def _blockers(
        self, nodes: frozenset[str], away: frozenset[str], how: Leaving, overridden: Collection[str] = ()
    ) -> tuple[Objection, ...]:
        if not self._clusters(nodes):
            return ()
        nodes -= await self._idle(nodes)
        out = (away | self._unnoticed()) - nodes

        async def ask(cluster: Cluster) -> Iterable[Objection]:
            own = frozenset(node for node in nodes if node in cluster.members)
            try:
                found = await cluster.blockers(own, out, abrupt=how is Leaving.ABRUPTLY)
            except WorkloadError as error:
                text = f"{error.message} ({error.remedy.removesuffix('.')})"
                return (Objection(text, error.lasting, (cluster.name,)),)
            return (Objection(f"{cluster.name}: {each.text}", each.lasting, (cluster.name,)) for each in found)

        asked = (each for each in self._clusters(nodes) if each.name not in overridden)
        return tuple(each for found in await asyncio.gather(*map(ask, asked)) for each in found)

    def _unnoticed(self) -> frozenset[str]:
        """Return the nodes that a cluster may still take for ready: they are off, or were disturbed a moment ago and
        are not known to be back."""
        since = time.monotonic() - NOTICE
        self._disturbed = {
            node: (at, standing)
            for node, (at, standing) in self._disturbed.items()
            if at > since and standing == self._standing(node)
        }
        off = (name for name, state in self._states().items() if state.power.value is Power.OFF)
        return frozenset((*off, *self._disturbed))

    def _standing(self, node: str) -> object:
        """Return what changes when a node has registered after a boot, or was put back by its operation."""
        state = self._states().get(node) or NodeState(node)
        return tuple((each.boot, each.ours) for each in state.facts.workloads if each.ready is not None)


def _joined(found: Collection[Objection]) -> Objection | None:
    if not found:
        return None
    services = dict.fromkeys(name for each in found for name in each.services)
    texts = dict.fromkeys(each.text for each in found)
    return Objection(some(texts, 2), any(each.lasting for each in found), tuple(services))


def _summary(found: Mapping[str, WorkloadFacts]) -> str:
    """Return how a cluster stands: "kubernetes: 2 of 3 nodes ready; n3 (NotReady)". "" if that is not known."""
    if all(each.problem for each in found.values()):
        return ""
    odd = [f"{node} ({each.state})" for node, each in found.items() if not each.ready or each.cordoned]
    counts = f"{sum(bool(each.ready) for each in found.values())} of {len(found)} nodes ready"
    return f"{next(iter(found.values())).service}: {counts}" + (f"; {some(odd)}" if odd else "")
