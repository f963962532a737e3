"""Check the services of all nodes and the raft groups periodically, and publish the results.

An inventory without a cluster costs nothing: without a CA, or before any service ever answered, nothing is queried.
An unresponsive node is unknown. This is a finding only if its services should answer.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import time
from collections.abc import Awaitable, Callable, Collection, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from plasmatui.cluster.asking_again import StoodStill, ask_until_sure
from plasmatui.engine.health.machine_monitor import Machines
from plasmatui.engine.health.quorum_guard import SEEN
from plasmatui.engine.health.raised_findings import Raised
from plasmatui.engine.health.workload_monitor import CHECK as WORKLOAD_CHECK
from plasmatui.engine.health.workload_monitor import WorkloadWatch
from plasmatui.engine.interfaces import ProblemError
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.store import Store
from plasmatui.inventory import catalogue
from plasmatui.inventory.inventory import Inventory
from plasmatui.journal.memory import Memory
from plasmatui.model import wire
from plasmatui.model.event import HealthSeen, LifecycleChanged
from plasmatui.model.health import ANSWERED, GroupState, HealthLook, NodeServices
from plasmatui.model.node import NodeState
from plasmatui.model.words import Health, Lifecycle, Power

if TYPE_CHECKING:  # httpx takes a fifth of a second
    from plasmatui.cluster.clients import ClusterClients
    from plasmatui.cluster.health import HealthChecks
    from plasmatui.cluster.raft import RaftGroup
    from plasmatui.cluster.result import ServiceHealth
    from plasmatui.engine.health.service_trends import Trends

FAST: Final = 3.0
NORMAL: Final = 10.0
SLOW: Final = 20.0
"""Seconds between the starts of two checks: after a change or during operations, normally, and when all is healthy and
no client is connected. With the time limits of two requests, a dead service is seen within 30 s."""

FRESH: Final = 30.0
"""Seconds after a change during which checks run at the fast interval."""

FEW: Final = 200
"""Number of services up to which all are checked at the fast interval. With more, only those of the nodes concerned."""

AT_ONCE: Final = 128
"""Nodes that are checked at once. `HealthChecks` limits the requests further."""

CALM: Final = 0.016
COST: Final = 0.003
"""Shortest interval in seconds for each service that is asked: normally, but at most `SLOW`, and always. A request
takes a quarter of a millisecond of CPU. So checks use 2 % of a core, and never more than a tenth."""

SILENCES: Final = (10.0, 20.0, 40.0, 60.0)
"""Seconds until an unresponsive node is queried again, by the number of checks without an answer."""

VOTERS: Final = "voters:"
"""Journal key prefix, before a raft group's name: the nodes of its voters when it was last read."""

SOURCE: Final = "health"
_WORKING: Final = (Health.OK, Health.DEGRADED)


def pace_of(*, changed: float, running: bool, attached: bool, well: bool, asked: int) -> float:
    """Return the seconds between the starts of two checks.

    Args:
        changed: seconds since something changed. running: operations run. attached: clients are connected.
        well: every node and group is healthy. asked: number of services in a check.
    """
    if (running or changed < FRESH) and asked <= FEW:
        usual = FAST
    elif well and not attached:
        usual = SLOW
    else:
        usual = min(max(NORMAL, asked * CALM), SLOW)
    return max(usual, asked * COST)


@dataclass
class _Silence:
    """For an unresponsive node: the number of checks without an answer, the time of the next query, and its state at
    that time."""

    looks: int
    again: float
    known: tuple[object, ...]


class HealthWatch:
    """Polls the services and the raft groups, at an interval that depends on what is happening.

    Args:
        running: whether operations run. attached: whether clients are connected. stood_still: see `asking_again`.
    """

    def __init__(
        self,
        store: Store,
        inventory: Callable[[], Inventory],
        cluster: Callable[[], ClusterClients],
        memory: Memory,
        running: Callable[[], bool],
        attached: Callable[[], bool],
        workloads: WorkloadWatch,
        stood_still: StoodStill = lambda _: 0.0,
    ) -> None:
        self._stood_still = stood_still
        self._workloads = workloads
        self._store = store
        self._inventory = inventory
        self._cluster = cluster
        self._memory = memory
        self._running = running
        self._attached = attached
        self._checks: HealthChecks | None = None
        self._silent: dict[str, _Silence] = {}
        self._answered: dict[str, float] = {}
        self._raised = Raised(store, SOURCE)
        self.machines = Machines(store, inventory, memory)
        self._cluster_guard = self.machines.guard("cluster check")
        self._service_guard = self.machines.guard("service check")
        workloads.guard = self.machines.guard(WORKLOAD_CHECK)
        self._trends: Trends | None = None
        self._groups: dict[str, GroupState] = {}
        self._read: dict[str, RaftGroup] = {}  # the last reading of each group
        self._changed: dict[str, float] = {}  # when a node's services or raft groups changed
        self._wake = asyncio.Event()
        workloads.on_health = self._wake.set
        self._waiting: list[asyncio.Future[None]] = []
        self._requested: set[str] = set()
        self.handlers: dict[type, Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]] = {
            wire.LookHealth: self._look_for,
            wire.AskTrend: self._trend_of,
            wire.CheckReplication: self._check_replication,
        }

    # --- for others -----------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Check until cancelled. An unexpected error ends one check, not the loop."""
        begin = float("-inf")
        while True:
            waiting, self._waiting = self._waiting, []
            requested = self._requested
            self._requested = set()
            # A client learns from the first check of all whether the site has services.
            is_partial = bool(requested and self._store.services and self._store.nodes.keys() - requested)
            if not is_partial:
                begin = time.monotonic()
            self._wake.clear()
            try:
                with self._cluster_guard.checking(() if is_partial else self._store.nodes):
                    await self._look(forced=bool(waiting), only=requested if is_partial else None)
            finally:
                for each in waiting:
                    if not each.done():
                        each.set_result(None)
            await self._rest(begin)

    def retarget(self) -> None:
        """Check the nodes and services of a new inventory."""
        for node in [node for node in self._silent if node not in self._store.nodes]:
            del self._silent[node]
        self._raised.forget()
        self._wake.set()

    async def look(self, nodes: Collection[str] = ()) -> None:
        """Check the raft groups and these nodes now, or all, including unresponsive ones. Return when done."""
        self._requested.update(nodes or self._store.nodes)
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.append(future)
        self._wake.set()
        await future

    async def look_at(self, node: str) -> None:
        """Check one node and its raft groups now. Unlike `look`, this waits for no check of other nodes."""
        if self._checks is None:
            await self.look((node,))
        elif self._cluster().services_of(node):
            await self._look_closer([node])

    async def _look_for(self, _: Session, __: int, body: wire.LookHealth) -> wire.ReplyBody:
        await self._workloads.poll()
        await self.look(body.nodes)
        return wire.Done()

    async def _trend_of(self, _: Session, __: int, body: wire.AskTrend) -> wire.ReplyBody:
        if body.node not in self._store.nodes:
            raise ProblemError("unknown-node", f"the inventory has no node {body.node}")
        return wire.Trends(body.node, self._trends.of(body.node) if self._trends is not None else ())

    async def _check_replication(self, session: Session, _: int, __: wire.CheckReplication) -> wire.ReplyBody:
        replication = await asyncio.to_thread(importlib.import_module, "plasmatui.cluster.replication")
        found = await replication.check_replication(self._cluster())
        for each in found:
            at = f" at {each.writer}" if each.writer else ""
            self._store.audit(
                session.id.user, "", f"check replication of {each.group}: write {each.key or 'nothing'}{at}",
                each.problem or ("done" if each.ok else "not everywhere"),
            )  # fmt: skip
        return wire.Replications(found)

    # --- when -----------------------------------------------------------------------------------------------------

    @property
    def active(self) -> bool:
        """Return whether there may be a cluster to check."""
        inventory = self._inventory()
        usual = {name: service.kind for name, service in catalogue.SERVICES.items()}
        named = any(each.kind not in ("", "hooks", usual.get(name)) for name, each in inventory.services.items())
        return bool(inventory.ca or named or self._memory.under(SEEN) or self._memory.under(ANSWERED))

    def _pace(self) -> float:
        states = self._store.states
        speaking = [each for name, each in self._store.services.items() if each.services and name not in self._silent]
        return pace_of(
            changed=time.monotonic() - max(self._changed.values(), default=float("-inf")),
            running=self._running(),
            attached=self._attached(),
            well=all(states[each.node].health is Health.OK for each in speaking if each.node in states)
            and all(group.health is Health.OK for group in self._groups.values()),
            asked=sum(len(each.services) for each in speaking),
        )

    async def _rest(self, begin: float) -> None:
        """Wait for the next check of all nodes. It may become due earlier, for example when an operation begins.
        Meanwhile check the nodes that are busy or have changed."""
        pause = FAST
        while not self._wake.is_set() and (left := begin + self._pace() - time.monotonic()) > 0:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(left, pause)):
                    await self._wake.wait()
            if left > pause and not self._wake.is_set():
                concerned = self._concerned()
                asked = sum(len(self._store.services[node].services) for node in concerned)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(left - pause):  # an unresponsive node must not delay the check of all
                        with self._cluster_guard.checking(()):  # only the check of all decides
                            await self._look_closer(concerned)
                pause = max(FAST, asked * COST)

    def _concerned(self) -> list[str]:
        """Return the nodes that an operation works on, and those where something changed."""
        states, recent = self._store.states, time.monotonic() - FRESH
        self._changed = {node: at for node, at in self._changed.items() if at > recent and node in states}
        return [
            node
            for node, each in self._store.services.items()
            if each.services and (states[node].operation or node in self._changed) and self._due(node, forced=False)
        ]

    def _due(self, node: str, forced: bool) -> bool:
        silence = self._silent.get(node)
        return (
            silence is None
            or forced
            or time.monotonic() >= silence.again
            or silence.known != _known(self._store.states[node])
        )

    # --- one check ---------------------------------------------------------------------------------------------------

    async def _look(self, *, forced: bool, only: set[str] | None = None) -> None:
        if not (forced or self.active):
            self.machines.judge_all()
            self._store.health_look(HealthLook())
            return
        if self._checks is None:
            await asyncio.to_thread(importlib.import_module, "plasmatui.cluster.health")  # too long for the loop
        from plasmatui.cluster.health import HealthChecks
        from plasmatui.engine.health.service_trends import Trends

        clients = self._cluster()
        if forced:
            clients.renew()
        if self._checks is None or self._trends is None:
            self._checks = HealthChecks(clients, of_cluster=self._of_cluster, stood_still=self._stood_still)
            self._trends = Trends()
        self._checks.forget(self._store.nodes.keys())
        self._trends.forget(self._store.nodes.keys(), clients.inventory.services.keys())
        runs = {node: None for node in self._store.nodes if clients.services_of(node)}
        for node in [node for node, each in self._store.services.items() if each.services and node not in runs]:
            self._tell_node(node, ())
            self._service_guard.passed((node,))
        due = [node for node in runs if self._due(node, forced)]
        if only is not None:
            asked = self._look_at_all(self._checks, [node for node in due if node in only], trend=False)
            await asyncio.gather(asked, self._look_at_groups(clients, due))
            return
        await asyncio.gather(self._look_at_all(self._checks, due), self._look_at_groups(clients, due))
        self.machines.judge_all()
        self._store.health_look(HealthLook(self.active, time.time(), self._pace(), self._trends.end_look()))

    async def _look_closer(self, nodes: list[str]) -> None:
        """Check some nodes between two checks of all."""
        if nodes and self._checks is not None:
            groups = self._look_at_groups(self._cluster(), nodes)
            await asyncio.gather(self._look_at_all(self._checks, nodes, trend=False), groups)

    async def _look_at_all(self, checks: HealthChecks, nodes: list[str], *, trend: bool = True) -> None:
        """Check these nodes. Those that were unresponsive have a task each, because it only waits. The others share
        some: a thousand tasks would take 3 MB."""
        silent = [node for node in nodes if node in self._silent]
        others = iter([node for node in nodes if node not in self._silent])

        async def work(queue: Iterable[str]) -> None:
            for node in queue:
                with self._service_guard.checking((node,)):
                    await self._look_at(checks, node, trend=trend)

        alone = (work((node,)) for node in silent)
        await asyncio.gather(*alone, *(work(others) for _ in range(min(AT_ONCE, len(nodes)))))

    async def _look_at(self, checks: HealthChecks, node: str, *, trend: bool = True) -> None:
        found = await checks.node(node)
        if node in self._store.nodes:  # the inventory may have been read again
            self._tell_node(node, found)
            self._count_vms(node, found)
            if self._trends is not None and trend:
                self._trends.take(node, found)

    def _of_cluster(self, node: str, service: str) -> ServiceHealth:
        from plasmatui.workloads.health import health_of

        state = self._store.states.get(node) or NodeState(node)
        return health_of(node, service, state.facts.workload(service), off=self._is_off(node))

    def _count_vms(self, node: str, found: tuple[ServiceHealth, ...]) -> None:
        """Record the node's number of VMs. PlasmaVMC is not polled again: its health has the number of VMs. A drain
        knows more of its own node."""
        from plasmatui.workloads.plasmavmc import PlasmaVmc, counted

        health = next((each for each in found if each.service == PlasmaVmc.name), None)
        standing = self._store.states[node].facts.workload(PlasmaVmc.name)
        if health is not None and (facts := counted(health)).count != (standing.count if standing else None):
            self._workloads.take(health.service, {node: facts})

    def _tell_node(self, node: str, found: tuple[ServiceHealth, ...]) -> None:
        from plasmatui.cluster.health import node_health
        from plasmatui.cluster.services import stop_steps
        from plasmatui.engine.health.service_states import (
            SERVICE_FINDINGS,
            drain_findings,
            has_come_up,
            is_missed_on_purpose,
            reason,
            service_findings,
            services_of,
            silence_is_wrong,
            unseen_findings,
        )

        state, now = self._store.states[node], time.time()
        before = self._store.services.get(node)
        after = services_of(node, found, before, state.power.value is Power.OFF)
        self._note_silence(node, state, found, now)
        if before is not None and _statuses(before) != _statuses(after):
            self._changed[node] = time.monotonic()
        self._store.node_services(after)
        expected = self.machines.expectations.of(state)
        wrong = silence_is_wrong(state, expected, self._last_answer(node), now)
        out = expected.is_out_of_service
        health = node_health(found)
        if out and health is not Health.OK:
            health = Health.UNKNOWN
        down = {
            each.service for each in state.facts.workloads if each.ready is False
        }  # their cluster answered for them
        answering = (
            each.service
            for each in found
            if each.askable and each.status is not Health.UNKNOWN and each.service not in down
        )
        running = [step.service for step in stop_steps(answering, self._inventory())] if out else []
        excused = down if is_missed_on_purpose(state, expected, now) else set()
        judged = [each for each in found if each.service not in excused]
        findings = service_findings(judged, now, silence_wrong=wrong, out=out)
        findings |= drain_findings(expected, running, now)
        if self._answered and self._last_answer(node) is None:
            findings |= unseen_findings(state, found, now)
        self._raised.settle(node, SERVICE_FINDINGS, findings)
        if health is not state.health:
            self._store.tell(node, SOURCE, HealthSeen(health, reason(found) if health is not Health.UNKNOWN else ""))
        self.machines.services_read(node, [each.service for each in found if each.status in _WORKING])
        self.machines.judge(node)
        if has_come_up(state, health):
            self._store.tell(node, SOURCE, LifecycleChanged(Lifecycle.ACTIVE))

    def _is_off(self, node: str) -> bool:
        return node in self._store.states and self._store.states[node].power.value is Power.OFF

    def _note_silence(self, node: str, state: NodeState, found: tuple[ServiceHealth, ...], now: float) -> None:
        if any(each.status is not Health.UNKNOWN for each in found):
            self._answered[node] = now
            self._memory.put(ANSWERED + node, b"1")
        if any(each.askable and each.finding != "service-silent" for each in found) or not found:
            self._silent.pop(node, None)
            return
        # After a boot, its services may be a few seconds late. They are then not left alone for a minute.
        before = self._silent.get(node)
        is_unchanged = before is not None and before.known == _known(state) and not state.operation
        looks = self._silent[node].looks + 1 if is_unchanged else 1
        # An operation may bring the services back at any moment. A node that never had any takes minutes.
        expected = state.operation and self._last_answer(node) is not None
        rest = FAST if expected else SILENCES[min(looks, len(SILENCES)) - 1]
        self._silent[node] = _Silence(looks, time.monotonic() + rest, _known(state))

    def _last_answer(self, node: str) -> float | None:
        known = self._answered.get(node)
        return 0.0 if known is None and self._memory.get(ANSWERED + node) else known

    async def _read_group(self, clients: ClusterClients, name: str) -> RaftGroup | None:
        from plasmatui.cluster.members import is_in_doubt, read_group

        before = self._read.get(name)
        return await ask_until_sure(
            lambda: read_group(clients, name), lambda group: is_in_doubt(group, before), self._stood_still
        )

    async def _look_at_groups(self, clients: ClusterClients, due: list[str]) -> None:
        """Check the raft groups with reachable members. A group of only unresponsive members keeps its state."""
        from plasmatui.engine.health.service_states import QUORUM_FINDINGS, group_state, news_of, quorum_findings

        named = {name: clients.nodes_of(name) for name in clients.inventory.raft_services}
        asked = [name for name, nodes in named.items() if any(node in due for node in nodes)]
        now = time.time()
        for group in filter(None, await asyncio.gather(*(self._read_group(clients, name) for name in asked))):
            self._read[group.name] = group
            before = self._groups.get(group.name)
            if group.voters:
                self._memory.put(SEEN + group.name, b"1")
                self._memory.put(VOTERS + group.name, " ".join(each.node or "?" for each in group.voters).encode())
            last = (self._memory.get(VOTERS + group.name) or b"").decode().split()
            off = [node for node in named[group.name] if self._is_off(node)]
            after = self._groups[group.name] = group_state(group, before, now, last, off)
            if before is not None and before.since != after.since:
                self._changed.update(dict.fromkeys(named[group.name], time.monotonic()))
            if text := news_of(before, after):
                self._store.note(text)
        for name in [name for name, nodes in named.items() if not nodes]:
            self._groups.pop(name, None)
            self._read.pop(name, None)
        self._store.raft_groups(tuple(self._groups.values()))
        expected_of = self.machines.expectations.of
        out = {name for name, state in self._store.states.items() if expected_of(state).is_out_of_service}
        joining = {
            node for node in out if self._store.states[node].lifecycle in (Lifecycle.DEPLOYING, Lifecycle.JOINING)
        }
        found = quorum_findings(self._groups.values(), named, now, out, joining)
        for node in self._store.nodes:
            self._raised.settle(node, QUORUM_FINDINGS, found.get(node, {}))


def _known(state: NodeState) -> tuple[object, ...]:
    """Return the values that make an unresponsive node worth a new query when they change."""
    boot = None if state.stage is None else (state.stage.stage, state.stage.outcome)
    return state.power.value, state.lifecycle, state.operation, boot, state.signs.is_silent


def _statuses(services: NodeServices | None) -> list[tuple[str, Health]]:
    return [(each.service, each.status) for each in services.services] if services is not None else []
