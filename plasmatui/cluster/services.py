"""The order in which a node's services are stopped and started for maintenance, and how the cluster confirms each
step.

plasmavmc is stopped first and started last. Raft groups are stopped last and started first, because the other services
keep their data there; chainfire comes before flaredb both times, as the runbook says. This module only reads the APIs;
units are stopped and started elsewhere.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from plasmatui.cluster.clients import ClusterClients
from plasmatui.cluster.errors import SILENT, ServiceError
from plasmatui.cluster.health import HealthChecks
from plasmatui.cluster.members import read_group
from plasmatui.cluster.raft import RaftGroup
from plasmatui.cluster.vms import SERVICE as PLASMAVMC
from plasmatui.cluster.vms import list_vms
from plasmatui.inventory.inventory import CLUSTER_KINDS, NO_UNIT, Inventory, Service
from plasmatui.model.words import Health

RAFT_ORDER: Final = ("chainfire", "flaredb")
RESTART_ORDER: Final = ("chainfire", "flaredb", "iam")
"""Services that need a restart to load new certificates, one after the other."""


@dataclass(frozen=True)
class ServiceStep:
    """One service to stop or start: its unit, and in words what must be true afterwards."""

    service: str
    unit: str
    then: str


@dataclass(frozen=True)
class Shown:
    """Whether the cluster confirms something. True: yes. False: not yet, or it failed. None: unknown.

    `lost`: a raft group has no majority, and waiting will not restore it.
    """

    ok: bool | None
    message: str
    lost: bool = False


def unit(service: str) -> str:
    return f"{service}.service"


def stop_steps(services: Iterable[str], inventory: Inventory) -> tuple[ServiceStep, ...]:
    """Return the steps that stop all of a node's services that have a unit."""
    first, raft, others = _by_rank(services, inventory)
    return tuple(ServiceStep(each.name, each.unit_name, _after_stop(each)) for each in (*first, *others[::-1], *raft))


def start_steps(services: Iterable[str], inventory: Inventory) -> tuple[ServiceStep, ...]:
    """Return the steps that start them again."""
    last, raft, others = _by_rank(services, inventory)
    own_first = sorted(raft, key=lambda each: each.name in RAFT_ORDER)
    return tuple(ServiceStep(each.name, each.unit_name, _after_start(each)) for each in (*own_first, *others, *last))


def _by_rank(names: Iterable[str], inventory: Inventory) -> tuple[list[Service], list[Service], list[Service]]:
    """Return the services that systemd runs: the one with the VMs, the raft groups, and the others."""
    known = (inventory.services[name] for name in names if name in inventory.services)
    services = [each for each in known if each.unit != NO_UNIT]
    vms = [each for each in services if each.name == PLASMAVMC]
    raft = [each for name in RAFT_ORDER for each in services if each.name == name]
    raft += [each for each in services if each.raft and each.name not in RAFT_ORDER]
    return vms, raft, [each for each in services if each not in (*vms, *raft)]


def _after_stop(service: Service) -> str:
    if service.name == PLASMAVMC:
        return "it no longer answers, and no VM is left on the node"
    return "it no longer answers, and the other voters keep a leader" if service.raft else "its unit has stopped"


def _after_start(service: Service) -> str:
    if service.raft:
        return "the service is healthy, its group has a leader, and the group lists it as healthy"
    return "it is healthy"


async def shown_stopped(clients: ClusterClients, node: str, service: str) -> Shown:
    """Check that a service has stopped, and that the cluster works without it. Raises nothing."""
    if service != PLASMAVMC and not clients.inventory.services[service].raft:
        return Shown(True, f"{service} on {node} is stopped")  # systemctl has waited for that
    still = await _still_answers(clients, node, service)
    if still:
        return Shown(False, still)
    if service == PLASMAVMC:
        return await _without_vms(clients, node)
    return led_without(await read_group(clients, service), node)


async def _still_answers(clients: ClusterClients, node: str, service: str) -> str:
    known = clients.inventory.services[service]
    try:
        answer = await clients.ask("GET", node, service, "/health", port=known.health_port)
        return f"{service} on {node} still answers (HTTP {answer.status})"
    except ServiceError as error:
        return f"{service} on {node} still answers: {error.cause}" if error.id != SILENT else ""


async def _without_vms(clients: ClusterClients, node: str) -> Shown:
    told = await list_vms(clients)
    if not told.asked:
        return Shown(None, f"plasmavmc on {node} is stopped; no other node reports whether VMs are left on it")
    left = told.on(node)
    if left:
        return Shown(False, f"VMs are left on {node}: {', '.join(vm.id for vm in left[:5])}")
    return Shown(True, f"plasmavmc on {node} is stopped, no VM is listed there")


def led_without(group: RaftGroup, node: str) -> Shown:
    """Whether a group works without a stopped member. Pure."""
    if not group.readable:
        return Shown(None, f"{group.name} on {node} is stopped; no other member reports the state of the group")
    voters = group.voters
    healthy = sum(member.healthy for member in voters if member.node != node)
    counts = f"{healthy} of {len(voters)} voters healthy"
    if healthy <= len(voters) // 2:
        return Shown(False, f"{group.name} has no majority without {node}: {counts}", lost=not group.settling)
    if not group.leader:
        return Shown(False, f"{group.name}: no leader that a majority agrees on, {counts}")
    if group.leader_node == node:
        return Shown(False, f"{group.name}: {node} is still reported as the leader, {counts}")
    return Shown(True, f"{group.name} on {node} is stopped; {group.leader} leads, {counts}")


async def shown_started(clients: ClusterClients, checks: HealthChecks, node: str, service: str) -> Shown:
    """Check that a started service is healthy, and back in its group. Raises nothing."""
    if clients.inventory.services[service].kind in CLUSTER_KINDS:
        return Shown(True, f"{service} on {node} is started")  # the step that puts it back waits until it is ready
    health = await checks.check(node, service)
    if health.status is not Health.OK:
        if not health.askable:
            return Shown(None, f"{service} ({health.message})")
        return Shown(False, f"{service} has started, but fails its health check: {health.message}")
    if not clients.inventory.services[service].raft:
        return Shown(True, f"{service} on {node} is healthy: {health.message}")
    return joined(await read_group(clients, service), node)


def joined(group: RaftGroup, node: str) -> Shown:
    """Whether a group lists a node as a healthy member, under a leader that its members agree on. Pure."""
    if not group.readable:
        return Shown(None, f"{group.name}: no member reports the state of the group")
    member = group.member(node)
    if member is None:
        return Shown(False, f"{group.name}: {node} is not among its {len(group.members)} members")
    if not member.healthy:
        return Shown(False, f"{group.name}: {node} {member.condition}")
    if not group.leader:
        return Shown(False, f"{group.name}: no leader that a majority agrees on")
    kind = "voter" if member.voter else "member without a vote"
    return Shown(True, f"{group.name}: {node} is a healthy {kind}, {group.leader} leads {len(group.members)} members")
