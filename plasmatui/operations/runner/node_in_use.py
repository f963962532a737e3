"""What runs on a node, whether it may be installed over, and what an operation costs it."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from plasmatui.inventory.nodesets import fold
from plasmatui.model.command import CommandError
from plasmatui.model.consequences import Loss, LossKind, Work
from plasmatui.model.event import SystemHeld
from plasmatui.model.facts import SystemKind
from plasmatui.model.node import NodeState
from plasmatui.model.operation import NodePlan, Order, ServiceHistory, Step, Summary
from plasmatui.model.step import Effect
from plasmatui.model.words import INSTALLED, Health, Lifecycle, Power
from plasmatui.operations.kind_registry import kind_of
from plasmatui.operations.runner.interfaces import Absence, Memory
from plasmatui.operations.runner.roles import left_by
from plasmatui.operations.runner.site_access import Site
from plasmatui.trace.surprises import check_skipped

if TYPE_CHECKING:
    from plasmatui.cluster.clients import ClusterClients

TIMEOUT: Final = 8.0
"""Seconds for asking the services of all nodes of a plan."""

RECENT: Final = 30.0
"""Seconds during which a reading of a node's system shows that it runs."""

FOUND: Final = frozenset((Lifecycle.DISCOVERED, Lifecycle.ENROLLED, Lifecycle.VERIFIED))
"""Nodes that plasmatui has neither installed nor wiped: they may be bare, or members that were installed otherwise."""

SERVED: Final = "served:"
"""Journal key prefix, before a node's name: how often it has become active."""

NAMED: Final = 4
"""Up to this many services are listed by name. More are only counted."""


@dataclass(frozen=True)
class Use:
    """What a node does for the cluster.

    Attributes:
        services: those that answer.
        listed: raft groups that list it. votes: those of them in which it is a healthy voter.
        work: its VMs, pods and jobs. counted: something counts its work, so none means none.
        groups_answer: a raft group could be read just now.
        is_known_host: ssh has a host key for it, although this engine has not seen a system on it.
    """

    services: tuple[str, ...] = ()
    listed: tuple[str, ...] = ()
    votes: tuple[str, ...] = ()
    work: tuple[Work, ...] = ()
    counted: bool = False
    groups_answer: bool = False
    is_known_host: bool = False

    @property
    def running(self) -> tuple[str, ...]:
        """What runs on the node, in words, the most valuable first."""
        votes = [f"voter of {', '.join(self.votes)}"] if self.votes else []
        services = ", ".join(self.services) if len(self.services) <= NAMED else f"{len(self.services)} services"
        return (*map(str, self.work), *votes, *filter(None, [services]))


async def answering(clients: ClusterClients, node: str) -> tuple[str, ...]:
    """Return the services of a node that answer now."""
    from plasmatui.cluster.health import HealthChecks

    found = await HealthChecks(clients).node(node)
    # A service whose certificate is refused has no status, but it runs.
    return tuple(
        each.service for each in found if each.status is not Health.UNKNOWN or each.finding.startswith("certificate-")
    )


async def observe_use(nodes: Collection[str], site: Site) -> dict[str, Use]:
    """Ask the nodes' services now, and the raft groups. Where there is no answer in time, the last one counts."""
    services = {node: () if _is_off(node, site) else _answered(node, site) for node in nodes}
    members: list[tuple[str, str, bool]] = []
    groups_answer = False
    known_hosts: set[str] = set()
    note_host_keys(nodes, site)

    async def ask(node: str) -> None:
        services[node] = await answering(site.cluster(), node)

    async def ask_groups() -> None:
        from plasmatui.cluster.members import read_groups

        nonlocal groups_answer
        groups = [group for group in await read_groups(site.cluster()) if group.readable]
        groups_answer = bool(groups)
        members[:] = [
            (group.name, each.node, each.voter and each.healthy) for group in groups for each in group.members
        ]

    async def ask_ssh(node: str) -> None:
        from plasmatui.remote.target import Role

        with contextlib.suppress(CommandError):  # without an address, it was never reached
            if site.hosts().knows(await site.hosts().target(node, Role.SYSTEM)):
                known_hosts.add(node)

    asked = [ask(node) for node in nodes if _has_services(node, site) and not _is_off(node, site)]
    # Only this is left of a node that was found running, once the engine's state is lost.
    asked += [ask_ssh(node) for node in nodes if _is_unknown(site.state(node))]
    voters = (name for name, each in site.inventory().nodes.items() if each.voter)
    if nodes and site.inventory().raft_services and not all(_is_off(name, site) for name in voters):
        members += _members(site)
        asked.append(ask_groups())
    try:
        async with asyncio.timeout(TIMEOUT):
            await asyncio.gather(*asked)
    except TimeoutError:
        for node in nodes:
            check_skipped(node, "whether the node is in use now", f"no answer within {TIMEOUT:g} s")
    uses = {node: _use(node, services[node], members, site) for node in nodes}
    return {
        node: replace(use, groups_answer=groups_answer, is_known_host=node in known_hosts) for node, use in uses.items()
    }


def note_host_keys(nodes: Collection[str], site: Site) -> None:
    """Record that a node holds a system if it has a stored host key. A colleague's installation arrives as a host key
    in the site's folder, also while the engine runs."""
    for node in nodes:
        if _is_unknown(site.state(node)) and _can_read_host_keys(node, site) and site.hosts().keys.keys(node):
            site.ledger.tell(node, "engine", SystemHeld(holds=True))


def _is_unknown(state: NodeState) -> bool:
    """Whether this engine has neither seen a system on the machine nor wiped it."""
    return state.lifecycle in FOUND and not state.holds_system


def _can_read_host_keys(node: str, site: Site) -> bool:
    try:
        site.hosts().keys.keys(node)
    except CommandError:
        return False
    return True


def known_use(node: str, site: Site, observed: Use | None) -> Use:
    """Return a node's use as the engine knows it. What was `observed` for this operation is newer than the last
    checks."""
    if observed is None:
        return _use(node, () if _is_off(node, site) else _answered(node, site), _members(site), site)
    members = [(group, node, group in observed.votes) for group in observed.listed]
    use = _use(node, observed.services, members, site)
    return replace(use, groups_answer=observed.groups_answer, is_known_host=observed.is_known_host)


def in_use(node: str, use: Use, site: Site, *, takes_over: bool = False) -> str:
    """Return why a node must not be installed over, or "". `takes_over`: the operation is meant for a running
    system."""
    state, off = site.state(node), _is_off(node, site)
    use = known_use(node, site, use)
    ready = not off and any(each.ready for each in state.facts.workloads)
    if (use.services or ready) and not _runs_installer(state):
        return "; ".join(use.running) or "its cluster reports it as ready"
    if takes_over and state.lifecycle not in INSTALLED:
        return ""
    if takes_over and state.is_drained and not use.listed and site.inventory().is_ssh_only(node):
        return ""  # `reprovision` cannot boot it, so this is how a rented server is installed again on purpose
    if state.lifecycle is Lifecycle.RETIRED:  # `decommission` has given its system up, and `add` brings it back
        return ""
    if state.holds_system:
        return _protection(state, use, site)
    if not _is_unknown(state):
        return ""
    # The first voters of a new cluster list each other before all of them exist.
    if use.listed and not site.inventory().nodes[node].voter:
        return f"member of {', '.join(use.listed)}"
    if not _can_read_host_keys(node, site):
        return "it may have an installed system: the file of host keys cannot be read"
    return ""


def _protection(state: NodeState, use: Use, site: Site) -> str:
    """Return why a machine that holds a system is not installed over, or "" if its whole cluster is unreachable."""
    if use.listed:
        return f"member of {', '.join(use.listed)}"
    if state.runs_installer:
        return "it is running the installer for a rescue, and has an installed system"
    if _system_runs(state):
        return "its system is running" + (f", and it is {state.lifecycle}" if state.lifecycle in INSTALLED else "")
    if left_by(state.name, site) and not use.groups_answer:
        return ""  # see `lost_cluster_refusal`
    return f"it is {'off' if state.power.value is Power.OFF else 'not responding'}, and has an installed system"


def lost_cluster_refusal(order: Order, nodes: Iterable[str], site: Site) -> str:
    """Return why an operation that is meant for unused machines needs the override of the guards for these nodes, or
    "". Ask only about nodes that `in_use` has let pass.

    `replace` needs a raft group that it can leave, so a cluster that is lost for good is rebuilt with `provision`. But
    a rack after a power cut looks the same, and only a person can tell the two apart.
    """
    if not kind_of(order).vacant or getattr(order, "kexec", False):
        return ""
    states = (site.state(node) for node in nodes if left_by(node, site))
    members = [state.name for state in states if state.holds_system and state.lifecycle in INSTALLED | FOUND]
    if not members:
        return ""
    return (
        f"No raft group answers, but there is an installed system on {fold(members)}. After a power cut, run "
        "`plasmatui power on`. Only if the cluster is permanently lost, wipe it with --override-quorum"
    )


def _system_runs(state: NodeState) -> bool:
    """Whether the installed system has answered a moment ago, and in the present boot."""
    system = state.facts.system
    if system is None or system.kind is SystemKind.INSTALLER or state.power.value is Power.OFF:
        return False
    boot_began = state.stage.begin if state.stage else 0.0
    return system.at >= max(boot_began, time.time() - RECENT)


def _runs_installer(state: NodeState) -> bool:
    """Whether the node has booted its installer, and that was read later than its system. An installer may run a
    service itself, and a cluster takes a while to miss a node."""
    system, installer = state.facts.system, state.facts.identity("installer")
    return state.booted_installer and installer is not None and installer.at > (system.at if system else 0.0)


def times_served(node: str, memory: Memory) -> int:
    """Return how often a node has become active."""
    return int(memory.get(SERVED + node) or 0)


def service_history(node: str, use: Use, site: Site) -> ServiceHistory:
    """Return whether a node works for the cluster, and how often it has begun to."""
    state = site.state(node)
    installed = state.lifecycle in INSTALLED
    serving = bool(use.services or (installed and use.listed)) and not _runs_installer(state)
    return ServiceHistory(times_served(node, site.memory), serving, installed)


def drains(steps: Iterable[Step]) -> bool:
    """Whether the steps move a node's work away."""
    return any(step.effect is Effect.MOVES_WORK for step in steps)


def summarize(plan: NodePlan, use: Use, site: Site, absence: Absence) -> Summary:
    """Return which machine a node is, what runs on it, and what the plan costs."""
    state = site.state(plan.node)
    ssh, off = state.facts.identity("ssh"), _is_off(plan.node, site)
    system = state.facts.system if ssh is not None and ssh.at else None  # otherwise it was read at another address
    installer = not off and state.booted_installer
    fresh = not off and system is not None and system.at >= state.power.since - RECENT
    name = "its installer" if installer else system.name if fresh and system is not None else ""
    running = (*use.running, *filter(None, [name]))
    effects = {step.effect for step in plan.steps if step.disruptive and not step.on_failure}
    cuts = not effects.isdisjoint((Effect.STOPS_MACHINE, Effect.DESTROYS))
    stopped = {step.service for step in plan.steps if step.effect is Effect.STOPS_SERVICE}
    losses = [Loss(LossKind.WORK, work) for work in use.work if cuts and not drains(plan.steps)]
    if absence is not Absence.AWAY and use.listed:
        kind = LossKind.RETIREMENT if absence is Absence.RETIRES else LossKind.MEMBERSHIP
        losses.append(Loss(kind, groups=use.listed))
    elif votes := tuple(group for group in use.votes if cuts or group in stopped):
        losses.append(Loss(LossKind.VOTE, groups=votes))
    if plan.disks and (state.holds_system or (running and not installer)):
        losses.append(Loss(LossKind.SYSTEM))
    elif plan.disks and use.listed:
        losses.append(Loss(LossKind.POSSIBLE_SYSTEM, groups=use.listed))
    elif plan.disks and use.is_known_host:
        losses.append(Loss(LossKind.KNOWN_HOST))
    machine, agreement = site.identities.describe(plan.node)
    return Summary(
        "; ".join(filter(None, (machine, agreement))),
        state.power.value,
        running,
        tuple(map(str, losses)),
        tuple(losses),
        use.work,
        use.votes,
        use.services,
        name,
        agreement,
    )


def _use(node: str, services: tuple[str, ...], members: list[tuple[str, str, bool]], site: Site) -> Use:
    off = _is_off(node, site)
    listed = tuple(group for group, name, _ in members if name == node)
    votes = tuple(group for group, name, votes in members if name == node and votes and not off)
    workloads = site.state(node).facts.workloads
    work = () if off else tuple(Work(each.count, each.noun) for each in workloads if each.count)
    return Use(services, listed, votes, work, any(each.count is not None for each in workloads))


def _members(site: Site) -> list[tuple[str, str, bool]]:
    """Return group, node, and whether it is a healthy voter, for the members that were last seen."""
    return [(group.name, each.node, each.voter and each.healthy) for group in site.groups() for each in group.members]


def _answered(node: str, site: Site) -> tuple[str, ...]:
    known = site.services(node)
    return tuple(each.service for each in known.services if each.status is not Health.UNKNOWN) if known else ()


def _has_services(node: str, site: Site) -> bool:
    inventory = site.inventory()
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    return profile is not None and bool(profile.services)


def _is_off(node: str, site: Site) -> bool:
    return site.state(node).power.value is Power.OFF
