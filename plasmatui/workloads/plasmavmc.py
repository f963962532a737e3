"""PlasmaCloud: PlasmaVMC's virtual machines migrate one at a time, and FiberLB sends the node no more requests.

Neither knows a cordon or its owner. A node gets no VMs because the engine chooses it for none.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Final

from plasmatui.cluster import balancer, vms
from plasmatui.cluster.clients import ClusterClients
from plasmatui.cluster.errors import ServiceError
from plasmatui.cluster.service_health import ServiceHealth
from plasmatui.cluster.services import shown_stopped
from plasmatui.cluster.vms import SERVICE, Migration, Move, Placement, Vm, VmList
from plasmatui.model.command import CommandError
from plasmatui.model.consequences import Work
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.remote.retrying import run_with_retries
from plasmatui.remote.units import read_unit
from plasmatui.workloads.preview import Preview
from plasmatui.workloads.workload import Blocker, WorkloadError, shown_work, some

if TYPE_CHECKING:
    from plasmatui.remote.hosts import Hosts

MOVE_TIMEOUT: Final = 3600.0
ONE_TIMEOUT: Final = 900.0
"""Seconds for all VMs of a node, and for one."""

LAG: Final = 30.0
"""Seconds for which a node may still count a VM that has left it."""

BALANCER_TIMEOUT: Final = 60.0
SSH_TIMEOUT: Final = 60.0

_FAILED: Final = "migration-failed"
_UNITS: Final = ("systemctl", "list-units", "--state=running", "--no-legend", "--no-pager", f"{SERVICE}-vm@*")
_UNIT: Final = re.compile(rf"{SERVICE}-vm@[\w.:\\-]{{1,100}}", re.ASCII)


class PlasmaVmc:
    """One drain of VMs. See `Workload`.

    Args:
        closed: returns the nodes that take no VMs.
        placing: held while a new host is chosen and requested, so that two drains do not plan for the same memory.
    """

    name = SERVICE

    def __init__(
        self,
        clients: ClusterClients,
        hosts: Callable[[], Hosts],
        closed: Callable[[], frozenset[str]],
        placing: asyncio.Lock,
    ) -> None:
        self._clients = clients
        self._hosts = hosts
        self._closed = closed
        self._placing = placing
        self._move: Move | None = None
        self._progress = ""
        self._since = time.monotonic()  # when a migration last began or ended

    def steps(self, node: str) -> tuple[Step, None]:
        text, call = "Move its VMs to nodes with free capacity", "POST /api/vms/ID/migrate for each"
        return Step(
            "move-vms",
            text,
            call,
            MOVE_TIMEOUT,
            proof="no VM is listed on it",
            effect=Effect.MOVES_WORK,
            service=self.name,
            phase=Phase.DRAIN,
            repeatable=True,
        ), None

    async def status(self, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        """A node may list only its own VMs, so there is no call for the whole cluster: see `counted` for polls."""
        listed = await vms.list_vms(self._clients, nodes or ())
        found = {}
        for node in nodes or ():
            left = [self._describe(vm) for vm in listed.on(node)]
            if self._move is not None and not left:
                left = [f"VM {self._progress}"]
            left = left or await self._unlisted(node, listed)
            found[node] = WorkloadFacts(
                SERVICE, time.time(), SERVICE, count=len(left), noun="VM", work=shown_work(left)
            )
        return found

    async def blockers(self, nodes: frozenset[str], out: frozenset[str], *, abrupt: bool) -> tuple[Blocker, ...]:
        """None: room is looked for when a VM's turn has come, and the plan says which has none."""
        return ()

    async def preview(self, nodes: Sequence[str], together: frozenset[str]) -> dict[str, Preview]:
        """Return for each node's plan where its VMs would go. `together`: all nodes that are drained at once."""
        listed = await vms.list_vms(self._clients, nodes)
        found = {}
        for node in nodes:
            if node in listed.unknown:
                found[node] = Preview(notes=(f"{node}: its VMs are unknown: {listed.unknown[node]}",))
                continue
            placement = await self._place(node, listed, together)
            lines = [f"no other node can take VM {vm.id}: {why}" for vm, why in placement.homeless]
            lines += [f"{node}: {why}" for why in (_placeless(listed),) if why]
            moved = Work(len(placement.moves), "VM", tuple(sorted({move.target for move in placement.moves})))
            details = tuple(f"VM {_name(move.vm)} moves to {move.target}" for move in placement.moves)
            found[node] = Preview((moved,) if moved.count else (), tuple(lines), details)
        return found

    async def cordon(self, node: str) -> tuple[str, ...]:
        """Each VM's new host is chosen right before its migration: others may drain at the same time."""
        done = await self._follow(node)
        if self._move is not None:
            return done
        async with self._placing:
            listed = await vms.list_vms(self._clients, (node,))
            left = listed.on(node) if node not in listed.unknown else ()
            if not left:
                return done
            begun = next((Move(vm, vm.target) for vm in left if vm.target), None)  # before the engine restarted
            move = begun or await self._next(node, listed)
            done += (f"VM {_name(move.vm)} moves to {move.target}", *(() if begun else await self._ask(node, move)))
        self._move, self._since = move, time.monotonic()
        self._progress = f"{move.vm.id} is migrating from {node} to {move.target}"
        return done

    async def uncordon(self, node: str) -> tuple[str, ...]:
        return ()

    def _describe(self, vm: Vm) -> str:
        return f"VM {self._progress if self._move is not None and self._move.vm.id == vm.id else _name(vm)}"

    async def _follow(self, node: str) -> tuple[str, ...]:
        """Check the running migration. Return a line if it has ended."""
        if self._move is None:
            return ()
        seen = await vms.migration(self._clients, self._move.vm.id, node, self._move.target)
        self._progress = seen.message
        if seen.state is Migration.DONE:
            self._move, self._since = None, time.monotonic()
            return (seen.message,)
        if seen.state is Migration.FAILED or time.monotonic() - self._since >= ONE_TIMEOUT:
            raise WorkloadError(seen.message, id=_FAILED, lasting=True, evidence=(seen.message,))
        return ()

    async def _unlisted(self, node: str, listed: VmList) -> list[str]:
        """Return the VMs that the node itself knows of although no list places one on it. The fields of the lists are
        not documented, so they do not prove that it is empty."""
        if node in listed.unknown:
            if not await self._stopped_empty(node):
                text = f"plasmavmc does not list its VMs: {listed.unknown[node]}"
                raise WorkloadError(text, "Check that plasmavmc runs on the node.", id=_FAILED, lasting=True)
            return []
        capacity = await vms.read_capacities(self._clients, (node,))
        running = capacity[0].running if capacity else None
        units = _UNIT.findall(await self._ssh(node, _UNITS) or "")
        signs = [f"the unit {unit}" for unit in units] or [f"vms_running {running} in /health"] * bool(running)
        placeless = _placeless(listed)
        if (placeless and (signs or running is None)) or (signs and time.monotonic() - self._since >= LAG):
            text = (placeless or "no VM is listed on the node") + (f"; it has {some(signs)}" if signs else "")
            raise WorkloadError(text, "Migrate or stop its VMs by hand, then drain it again.", id=_FAILED, lasting=True)
        return signs

    async def _stopped_empty(self, node: str) -> bool:
        """Whether the node's VM service is stopped, and no other node lists a VM on it."""
        unit = self._clients.inventory.services[SERVICE].unit_name
        try:
            if (await read_unit(self._hosts().system(node), unit, SSH_TIMEOUT)).is_running:
                return False
        except CommandError:
            return False
        return (await shown_stopped(self._clients, node, SERVICE)).ok is not False

    async def _ssh(self, node: str, argv: tuple[str, ...]) -> str | None:
        try:
            return (await run_with_retries(self._hosts().system(node), argv, timeout=SSH_TIMEOUT)).out.decode(
                errors="replace"
            )
        except CommandError:
            return None

    async def _place(self, node: str, listed: VmList, together: frozenset[str] = frozenset()) -> Placement:
        closed = self._closed() | together | {node}
        takers = [each for each in self._clients.nodes_of(SERVICE) if each not in closed]
        return vms.choose_targets(listed.on(node), await vms.read_capacities(self._clients, takers), listed.vms, closed)

    async def _next(self, node: str, listed: VmList) -> Move:
        placement = await self._place(node, listed)
        if placement.homeless:
            vm, why = placement.homeless[0]
            evidence = tuple(f"{each.id}: {reason}" for each, reason in placement.homeless)
            text = f"no other node can take VM {vm.id}: {why}. Make room on another node, or stop the VM"
            raise WorkloadError(text, id="no-capacity", lasting=True, evidence=evidence)
        return placement.moves[0]

    async def _ask(self, node: str, move: Move) -> tuple[str, ...]:
        try:
            await vms.migrate(self._clients, move.vm.id, move.target, (node, move.target))
        except ServiceError as error:
            if not error.uncertain:
                raise WorkloadError(
                    f"VM {move.vm.id}: {error.cause}. {error.remedy}", id=_FAILED, lasting=True
                ) from error
            return (f"{error.message}; it may still be running",)
        return ()


def counted(health: ServiceHealth) -> WorkloadFacts:
    """Return the facts in a node's answer to `/health`."""
    running = health.details.get("vms_running", "")
    count = int(running) if running.isdecimal() and len(running) < 10 else None
    return WorkloadFacts(SERVICE, health.at, SERVICE, count=count, noun="VM")


def _name(vm: Vm) -> str:
    return f"{vm.id} ({vm.name})" if vm.name else vm.id


def _placeless(listed: VmList) -> str:
    ids = [vm.id for vm in listed.vms if vm.present and not listed.places.get(vm.id)]
    return f"the list of VMs does not say where these run: {some(ids)}" if ids else ""


class FiberLb:
    """The load balancer. Every node is a backend of it. See `Workload`.

    Args:
        warn: called with what a user should know although the step succeeds.
    """

    name = balancer.SERVICE

    def __init__(self, clients: ClusterClients, warn: Callable[[str], None]) -> None:
        self._clients = clients
        self._warn = warn

    def steps(self, node: str) -> tuple[Step, Step]:
        def step(wanted: str, effect: Effect, phase: Phase) -> Step:
            text, call = (
                f"Set the node to {wanted} on every FiberLB",
                f'POST /api/backend/{node} {{"status": "{wanted}"}}',
            )
            proof = "every FiberLB that can be queried confirms it"
            return Step(
                f"balancer-{wanted}",
                text,
                call,
                BALANCER_TIMEOUT,
                proof=proof,
                effect=effect,
                phase=phase,
                repeatable=True,
            )

        return step("drain", Effect.MOVES_WORK, Phase.DRAIN), step("active", Effect.HARMLESS, Phase.UNDRAIN)

    async def status(self, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        """Nothing: open connections are not reported."""
        return {}

    async def blockers(self, nodes: frozenset[str], out: frozenset[str], *, abrupt: bool) -> tuple[Blocker, ...]:
        return ()

    async def cordon(self, node: str) -> tuple[str, ...]:
        return await self._set(node, "drain")

    async def uncordon(self, node: str) -> tuple[str, ...]:
        return await self._set(node, "active")

    async def _set(self, node: str, wanted: balancer.Wanted) -> tuple[str, ...]:
        changes = await balancer.set_backend(self._clients, node, wanted)
        failed = tuple(change.message for change in changes if not change.done)
        if failed and len(failed) == len(changes):
            raise WorkloadError(failed[0], id="balancer", lasting=True, evidence=failed)
        if failed:
            self._warn(f"not every FiberLB accepted it: {failed[0]}")
        elif wanted == "active" and (without := [change for change in changes if not change.has_backend]):
            self._warn(f"{without[0].message}, and will send it no traffic")
        return tuple(change.message for change in changes)
