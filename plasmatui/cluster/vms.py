"""Virtual machines: where they run, where they fit, and how they migrate.

PlasmaVMC's `GET /api/vms` and `POST /api/vms/ID/migrate` are documented, but their fields are not: missing ones count
as unknown. Memory is always in MiB.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Final
from urllib.parse import quote

from plasmatui.cluster.clients import LIST_LIMIT, Answer, ClusterClients
from plasmatui.cluster.errors import REJECTED, ServiceError
from plasmatui.cluster.raft import node_of
from plasmatui.cluster.untrusted_json import Json, flat, mapping, number, records, text, usable_id
from plasmatui.inventory.inventory import Inventory
from plasmatui.units import first_few

SERVICE: Final = "plasmavmc"
MIGRATE_LIMIT: Final = 30.0
"""Seconds until a migration is accepted. It continues after that."""
_ASKED_BESIDES: Final = 3
_GONE: Final = frozenset({"stopped", "deleted", "terminated", "shutoff"})
_MOVING: Final = frozenset({"migrating", "moving", "migration"})
_BROKEN: Final = frozenset({"error", "failed", "crashed"})


@dataclass(frozen=True)
class Vm:
    """A virtual machine.

    Attributes:
        node: inventory name of the node that runs it, "" if unknown.
        target: node that it is migrating to, "" for none.
        memory: MiB; cores: virtual CPUs; None if unknown.
        error: why its last migration failed, "" if it did not.
    """

    id: str
    node: str = ""
    name: str = ""
    status: str = ""
    target: str = ""
    memory: float | None = None
    cores: float | None = None
    error: str = ""
    details: Mapping[str, str] = field(default_factory=dict)

    @property
    def present(self) -> bool:
        """Whether it uses its node's resources. A stopped VM need not be migrated."""
        return self.status.lower() not in _GONE


@dataclass(frozen=True)
class VmList:
    """The VMs reported by several nodes.

    Attributes:
        places: nodes on which the lists place a VM, by its id; more than one if they disagree.
        asked: nodes that answered. unknown: nodes that did not, with the reason.
    """

    vms: tuple[Vm, ...] = ()
    places: Mapping[str, frozenset[str]] = field(default_factory=dict)
    asked: tuple[str, ...] = ()
    unknown: Mapping[str, str] = field(default_factory=dict)
    verified: bool = True

    def on(self, node: str) -> tuple[Vm, ...]:
        """Return the VMs that run on a node, or may do so."""
        return tuple(vm for vm in self.vms if node in self.places.get(vm.id, ()) and vm.present)

    def find(self, vm: str) -> Vm | None:
        return next((each for each in self.vms if each.id == vm), None)


@dataclass(frozen=True)
class Capacity:
    """A node's capacity for VMs. `memory` (MiB) and `cores` are totals, None if unknown; `running` is the number of
    VMs."""

    node: str
    memory: float | None = None
    cores: float | None = None
    running: int | None = None


@dataclass(frozen=True)
class Move:
    vm: Vm
    target: str


@dataclass(frozen=True)
class Placement:
    """The target node of each VM. `homeless`: VMs for which there is none, each with the reason."""

    moves: tuple[Move, ...] = ()
    homeless: tuple[tuple[Vm, str], ...] = ()


class Migration(StrEnum):
    """Progress of a VM's migration."""

    RUNNING = "running"
    DONE = "done"
    FAILED = "failed"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class MigrationState:
    state: Migration
    message: str
    vm: Vm | None = None


async def list_vms(clients: ClusterClients, nodes: Collection[str] = ()) -> VmList:
    """Return the VMs reported by the given nodes and by some others. A node may list only its own VMs, or the whole
    cluster's.

    Raises nothing: nodes that do not answer are in `unknown`.
    """
    all_nodes = clients.nodes_of(SERVICE)
    named = [node for node in all_nodes if node in nodes]
    others = [node for node in all_nodes if node not in nodes]
    asked = named + others[:_ASKED_BESIDES]
    found = await asyncio.gather(*(_told(clients, node) for node in asked), return_exceptions=True)
    told: dict[str, tuple[Vm, ...]] = {}
    unknown: dict[str, str] = {}
    verified = True
    for node, each in zip(asked, found, strict=True):
        if isinstance(each, ServiceError):
            unknown[node] = each.cause
        elif isinstance(each, BaseException):
            raise each
        else:
            told[node], sound = each
            verified = verified and sound
    return merged(told, unknown, verified)


async def _told(clients: ClusterClients, node: str) -> tuple[tuple[Vm, ...], bool]:
    answer = await clients.get(node, SERVICE, "/api/vms", body_limit=LIST_LIMIT)
    vms = parse_vms(answer.body, clients.inventory)
    if vms is None:
        raise ServiceError(REJECTED, node, SERVICE, "its answer to /api/vms lists no VMs")
    return vms, answer.verified


def parse_vms(body: Json, inventory: Inventory) -> tuple[Vm, ...] | None:
    """Return the VMs in an answer of `/api/vms`, or None if it lists none. VMs without an id are left out."""
    found = records(body, "vms", "items", "instances")
    if found is None:
        return None
    return tuple(_vm(record, inventory) for record in found if text(record, "id", "vm_id", "uuid", "name"))


def _vm(record: Mapping[str, Json], inventory: Inventory) -> Vm:
    host, target = text(record, "node", "host", "node_id", "hypervisor"), text(record, "target_node", "target")
    return Vm(
        id=text(record, "id", "vm_id", "uuid", "name"),
        node=node_of(inventory, host, raft_addr=host) if host else "",
        name=text(record, "name"),
        status=text(record, "status", "state"),
        target=node_of(inventory, target, raft_addr=target) or target if target else "",
        memory=number(record, "memory", "memory_mb", "memory_mib"),
        cores=number(record, "cores", "cpus", "vcpus"),
        error=text(record, "error"),
        details=flat(record),
    )


def merged(told: Mapping[str, Sequence[Vm]], unknown: Mapping[str, str], verified: bool = True) -> VmList:
    """Merge the lists of several nodes. If a VM has no node and only one list contains it, it is on the node that
    sent the list.

    If lists disagree on a VM, the details of the first are kept, and the places of all.
    """
    tellers: dict[str, list[str]] = {}
    known: dict[str, Vm] = {}
    places: dict[str, set[str]] = {}
    for node, vms in told.items():
        for vm in vms:
            tellers.setdefault(vm.id, []).append(node)
            places.setdefault(vm.id, set()).update({vm.node} - {""})
            if vm.id not in known or (vm.node and not known[vm.id].node):
                known[vm.id] = vm
    for id_, vm in known.items():
        if not vm.node and len(tellers[id_]) == 1 and len(told) > 1:
            known[id_] = replace(vm, node=tellers[id_][0])
            places[id_] = {tellers[id_][0]}
    fixed = {id_: frozenset(nodes) for id_, nodes in places.items()}
    return VmList(tuple(known.values()), fixed, tuple(told), dict(unknown), verified)


async def read_capacities(clients: ClusterClients, nodes: Iterable[str]) -> tuple[Capacity, ...]:
    """Return the capacity of nodes with a healthy PlasmaVMC. Others are left out."""
    found = await asyncio.gather(*(_capacity(clients, node) for node in nodes))
    return tuple(each for each in found if each is not None)


async def _capacity(clients: ClusterClients, node: str) -> Capacity | None:
    service = clients.inventory.services[SERVICE]
    try:
        answer = await clients.ask("GET", node, SERVICE, "/health", port=service.health_port)
    except ServiceError:
        return None
    record = mapping(answer.body)
    if answer.status != 200 or text(record, "status").lower() not in ("healthy", "ok"):
        return None
    room = {**record, **mapping(record.get("capacity"))}
    running = number(room, "vms_running")
    return Capacity(
        node,
        memory=number(room, "memory", "memory_mb", "memory_total"),
        cores=number(room, "cores", "cpus", "cpus_total"),
        running=None if running is None else int(running),
    )


def choose_targets(
    vms: Iterable[Vm], capacities: Iterable[Capacity], existing: Iterable[Vm], unavailable: Collection[str]
) -> Placement:
    """Choose a target node for each VM: the largest VM first, each on the node with the most free memory where it
    fits.

    The same input always gives the same result. Without memory figures, the number of VMs decides, so that they are
    spread.

    Args:
        capacities: of the nodes that may accept VMs.
        existing: all known VMs. Those on a node, or migrating to it, use its capacity.
        unavailable: nodes that must not accept VMs: the source, and cordoned or drained ones.
    """
    capacities = sorted(capacities, key=lambda each: each.node)
    rooms = {each.node: _Capacity(each) for each in capacities if each.node not in unavailable}
    for vm in existing:
        for node in {vm.node, vm.target} & rooms.keys() if vm.present else ():
            rooms[node].take(vm)
    for room in rooms.values():
        room.count = max(room.count, room.capacity.running or 0)
    moves: list[Move] = []
    homeless: list[tuple[Vm, str]] = []
    for vm in sorted(vms, key=lambda vm: (-(vm.memory or 0), -(vm.cores or 0), vm.id)):
        fitting = [room for room in rooms.values() if room.node != vm.node and not room.lacks(vm)]
        if not usable_id(vm.id):
            homeless.append((vm, "its id has characters that are not allowed in a URL"))
        elif not fitting:
            homeless.append((vm, _why([room for room in rooms.values() if room.node != vm.node], vm)))
        else:
            best = min(fitting, key=_Capacity.order)
            best.take(vm)
            moves.append(Move(vm, best.node))
    return Placement(tuple(moves), tuple(homeless))


class _Capacity:
    """A node's free capacity while VMs are placed."""

    def __init__(self, capacity: Capacity) -> None:
        self.node = capacity.node
        self.capacity = capacity
        self.memory = capacity.memory
        self.cores = capacity.cores
        self.count = 0

    def take(self, vm: Vm) -> None:
        self.count += 1
        self.memory = None if self.memory is None else self.memory - (vm.memory or 0)
        self.cores = None if self.cores is None else self.cores - (vm.cores or 0)

    def lacks(self, vm: Vm) -> str:
        """Return what is missing for a VM, or "". Unknown values do not count as missing."""
        for what, left, wanted in (("MiB", self.memory, vm.memory), ("cores", self.cores, vm.cores)):
            if left is not None and wanted is not None and wanted > left:
                return f"{self.node} has {max(0, left):g} {what} left"
        return ""

    def order(self) -> tuple[bool, float, int, str]:
        return (self.memory is None, -(self.memory or 0), self.count, self.node)


def _why(rooms: Sequence[_Capacity], vm: Vm) -> str:
    if not rooms:
        return "no other node can take VMs"
    wants = [f"{vm.memory:g} MiB"] if vm.memory is not None else []
    wants += [f"{vm.cores:g} cores"] if vm.cores is not None else []
    named = first_few([room.lacks(vm) for room in rooms], separator="; ")
    return f"it needs {' and '.join(wants)}, but {named}"


async def migrate(clients: ClusterClients, vm: str, target: str, via: Iterable[str]) -> Answer:
    """Request a migration from the first of the `via` nodes that can be reached. Use `migration` to follow it.

    Raises:
        ServiceError: no node accepted it; `uncertain` if it may still run.
        ValueError: the id cannot be sent back unchanged.
    """
    if not usable_id(vm):
        raise ValueError(f"the VM id {vm!r} has characters that are not allowed in a URL")
    failure = ServiceError(REJECTED, target, SERVICE, "there is no node to ask for the migration")
    for node in via:
        try:
            path = f"/api/vms/{quote(vm, safe='')}/migrate"
            return await clients.call("POST", node, SERVICE, path, {"target_node": target}, limit=MIGRATE_LIMIT)
        except ServiceError as error:
            failure = error
            if error.uncertain or error.id == REJECTED:
                break
    raise failure


async def migration(clients: ClusterClients, vm: str, source: str, target: str) -> MigrationState:
    """Return a migration's progress, from the VM lists of source and target. Call it again while it runs. Raises
    nothing."""
    return judge_migration(await list_vms(clients, (target, source)), vm, source, target)


def judge_migration(told: VmList, vm: str, source: str, target: str) -> MigrationState:
    """Return a migration's progress from a list of VMs. A missing answer never counts as success. Pure."""
    if not told.asked:
        return MigrationState(Migration.UNKNOWN, f"{vm}: no node reports it")
    found = told.find(vm)
    if found is None:
        return MigrationState(Migration.UNKNOWN, f"{vm}: no node lists it")
    status = found.status.lower()
    places = told.places.get(vm, frozenset())
    if len(places) > 1:
        where = " and ".join(sorted(places))
        return MigrationState(Migration.RUNNING, f"{vm}: the VM lists show it on {where}", found)
    if found.node == target and status not in _MOVING | _BROKEN and found.present:
        return MigrationState(Migration.DONE, f"{vm} runs on {target}", found)
    if not found.present or status in _BROKEN:
        why = f": {found.error}" if found.error else ""
        return MigrationState(
            Migration.FAILED, f"{vm} is {found.status} on {found.node or 'no known node'}{why}", found
        )
    if status in _MOVING or found.target:
        return MigrationState(Migration.RUNNING, f"{vm} is on its way from {source} to {target}", found)
    if found.error:
        return MigrationState(Migration.FAILED, f"{vm} stays on {found.node or source}: {found.error}", found)
    if found.node not in ("", source):
        return MigrationState(Migration.FAILED, f"{vm} runs on {found.node}, not on {target}", found)
    if not found.node:
        return MigrationState(Migration.UNKNOWN, f"{vm}: no node's VM list says where it runs", found)
    return MigrationState(Migration.RUNNING, f"{vm} is still running on {source}", found)
