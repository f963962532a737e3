"""Takes a node out of service and back: its workloads, then its services in order, each verified in the cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING

import msgspec

from plasmatui.model.command import CommandError, CommandFailedError
from plasmatui.model.event import LifecycleChanged
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import DrainOrder, NodePlan, Order, Step, UndrainOrder
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import Lifecycle
from plasmatui.operations.drain.restart_services import again_step, out_or_running
from plasmatui.operations.drain.workloads import VMS, cordon_steps, empty, put_back, uncordon_steps
from plasmatui.operations.kind import Leaves, does
from plasmatui.operations.power import switch_on
from plasmatui.operations.recover.unresponsive_node import SILENCE, Life, is_booting, wait_for_life
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plans import is_off
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.remote.retrying import ask
from plasmatui.workloads.preview import with_drain

if TYPE_CHECKING:
    from plasmatui.cluster.services import ServiceStep, Shown

LOOK_LIMIT = 60.0
SERVICE_LIMIT = 300.0
"""Seconds for one service to stop or start, as seen in the cluster."""

SYSTEMCTL_LIMIT = 180.0
SHOWN_LIMIT = 250.0
"""Seconds until the cluster shows a change."""

LED_LIMIT = 60.0
"""Seconds for a raft group to elect a new leader after one of its members was stopped. By default one round of
Consul's takes 5 to 10 (raft_multiplier)."""

LOST = 3
"""Number of consecutive checks that find a group without a majority before the stopped member is started again."""

PACE = 1.0

NO_SUCH_UNIT = 5
"""Exit status of systemctl (LSB: "program is not installed")."""

CORDONED = "cordoned"
"""Flag of a node that accepts no VMs."""


def steps(order: DrainOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return a step that checks whether the node is already drained, then those of `drain_steps`."""
    from plasmatui.cluster.services import stop_steps

    if node in order.off:
        still = Step("see-off", "Check that it is still off", site.machines.describe(node, "power"), LOOK_LIMIT)
        return (still, *cordon_steps(node, site, off=True))
    units = " ".join(step.unit for step in stop_steps(services_of(node, site), site.inventory()))
    look = f"ssh {node} systemctl is-active {units}" if units else "-"
    first = Step("see-drained", "Check whether it is already out of service", look, LOOK_LIMIT, phase=Phase.DRAIN)
    return (first, *drain_steps(order, node, site))


def drain_steps(order: DrainOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps for workloads and services."""
    from plasmatui.cluster.services import start_steps, stop_steps

    services = services_of(node, site)
    found = list(cordon_steps(node, site))
    stops = stop_steps(services, site.inventory())
    found += stop_service_steps(node, site)
    if stops:
        found.append(again_step(node, [step.unit for step in start_steps(services, site.inventory())]))
    return tuple(found)


def stop_service_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps of `stop_services`."""
    from plasmatui.cluster.services import stop_steps

    stops = stop_steps(services_of(node, site), site.inventory())
    return tuple(_service_step(step, node, "stop", Effect.STOPS_SERVICE, Phase.DRAIN) for step in stops)


def undrain_steps(order: UndrainOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps for services and workloads."""
    from plasmatui.cluster.services import start_steps

    starts = start_steps(services_of(node, site), site.inventory())
    found = [_service_step(step, node, "start", Effect.STARTS_SERVICE, Phase.UNDRAIN) for step in starts]
    return (*found, *uncordon_steps(node, site))


def _steps_to_undrain(order: UndrainOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps of `undrain_steps`, after a check that the system is running if no other step would contact
    it."""
    found = undrain_steps(order, node, site)
    is_asked = node in order.off or any(step.effect is Effect.STARTS_SERVICE for step in found)
    if is_asked or not site.state(node).holds_system:
        return found
    return (Step("see-running", "Check that its system is running", f"ssh {node} true", SILENCE + LOOK_LIMIT), *found)


def _service_step(step: ServiceStep, node: str, verb: str, effect: Effect, phase: Phase) -> Step:
    return Step(
        f"{verb}-{step.service}",
        f"{verb.capitalize()} {step.service}",
        f"ssh {node} systemctl {verb} {step.unit}",
        SERVICE_LIMIT,
        proof=step.then,
        effect=effect,
        service=step.service,
        phase=phase,
        repeatable=True,
    )


def services_of(node: str, site: Site) -> tuple[str, ...]:
    """Return the services that a node runs according to its profile."""
    inventory = site.inventory()
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    return profile.services if profile is not None else ()


async def look(order: DrainOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan what its drain would do. A node that is off or already drained needs fewer steps, or none."""
    stopped = await _stopped([plan.node for plan in plans], site)
    off = await is_off([plan.node for plan in plans if plan.node not in stopped], site)
    order = msgspec.structs.replace(order, off=off)
    running, emptied = await _previewed(tuple(plan for plan in plans if plan.node not in off), stopped, site)
    previewed = {plan.node: plan for plan in running}

    def needed(plan: NodePlan) -> NodePlan:
        node = plan.node
        if node in off:
            notes = (*plan.notes, f"{node} is off, so nothing will be moved or stopped")
            return msgspec.structs.replace(plan, steps=steps(order, node, site), notes=notes)
        if node not in stopped:
            return previewed[node]
        again = () if node in emptied else cordon_steps(node, site, again=True)
        return msgspec.structs.replace(previewed[node], steps=(*plan.steps[:1], *again))

    return order, tuple(map(needed, plans))


async def with_vms(plans: tuple[NodePlan, ...], site: Site) -> tuple[NodePlan, ...]:
    """Add to the plans what runs on the node and where it would go, or that it is already drained."""
    return (await _previewed(plans, await _stopped([plan.node for plan in plans], site), site))[0]


async def _stopped(nodes: list[str], site: Site) -> frozenset[str]:
    out = await asyncio.gather(*(is_drained(node, site) for node in nodes))
    return frozenset(node for node, drained in zip(nodes, out, strict=True) if drained)


async def _previewed(
    plans: tuple[NodePlan, ...], stopped: frozenset[str], site: Site
) -> tuple[tuple[NodePlan, ...], frozenset[str]]:
    """Return the plans with their drains, and those of the `stopped` nodes that are empty, too."""
    nodes = [plan.node for plan in plans]
    facts = await site.workloads.facts_of(nodes)
    vms = await site.workloads.placements([node for node in nodes if node not in stopped], frozenset(nodes))
    emptied = frozenset(node for node in stopped if _seen_empty(node, facts[node], site))
    return tuple(
        msgspec.structs.replace(plan, notes=(*plan.notes, f"{plan.node} is already drained"))
        if plan.node in emptied
        else with_drain(plan, vms.get(plan.node), facts[plan.node])
        for plan in plans
    ), emptied


def _seen_empty(node: str, facts: tuple[WorkloadFacts, ...], site: Site) -> bool:
    """Whether every workload in which somebody may have put the node back shows it cordoned and empty. Hooks show
    nothing."""
    return sum(each.cordoned and each.count == 0 for each in facts) == len(cordon_steps(node, site, again=True))


@does(DrainOrder, steps, bmc=False, look=look, prepares=True, leaves=lambda _: Leaves.OUT)
async def drain(work: NodeWork, order: DrainOrder) -> None:
    """Take the node out of service."""
    if work.node in order.off:
        await _drain_while_off(work)
        return
    if work.history.unmet():
        work.done_before("see-drained")
    elif await work.look("see-drained", lambda: is_drained(work.node, work.site)):
        if _seen_empty(work.node, (await work.site.workloads.facts_of((work.node,)))[work.node], work.site):
            work.update(message="already drained")
        else:
            await empty(work, work.peers, again=True)
        work.update(after="drained")
        return
    async with out_or_running(work):
        await take_out(work)
    work.update(after="drained")


async def _drain_while_off(work: NodeWork) -> None:
    node = work.node
    if not await work.look("see-off", lambda: is_off((node,), work.site)):
        raise NodeFailedError(
            "refused", f"{node} has been powered on since the plan was made. Run `plasmatui drain {node}` again."
        )
    await empty(work, work.peers, off=True)
    work.tell(LifecycleChanged(Lifecycle.DRAINED, (CORDONED,)))
    work.update(after="drained", message="it is off, so nothing was moved or stopped")


async def is_drained(node: str, site: Site) -> bool:
    """Whether a node was drained and no service has started since. A node that does not answer counts as drained."""
    from plasmatui.cluster.services import stop_steps

    units = [step.unit for step in stop_steps(services_of(node, site), site.inventory())]
    if not site.state(node).is_drained:
        return False
    if not units:
        return True
    try:
        ran = await ask(site.hosts().system(node), ("systemctl", "is-active", "--", *units), limit=LOOK_LIMIT)
    except CommandError:
        return True
    return b"active" not in ran.out.split()


async def take_out(work: NodeWork) -> None:
    """Run the steps of `drain_steps`. Call it inside `out_or_running`."""
    # The flag keeps VMs off the node. The guard is asked first, so a refused node stays in service.
    await empty(work, work.peers, begin=lambda: work.tell(LifecycleChanged(Lifecycle.DRAINING, (CORDONED,))))
    await stop_services(work)
    work.tell(LifecycleChanged(Lifecycle.DRAINED, (CORDONED,)))


async def stop_services(work: NodeWork, *, restores: bool = False) -> None:
    """Stop all services of the node's profile. `restores`: the node was drained before this operation started them."""
    from plasmatui.cluster.services import stop_steps

    for step in stop_steps(services_of(work.node, work.site), work.site.inventory()):
        await work.act(f"stop-{step.service}", partial(_stop, work, step), restores=restores)


@does(UndrainOrder, switch_on.first(_steps_to_undrain), bmc=False, look=switch_on.look)
async def undrain(work: NodeWork, order: UndrainOrder) -> None:
    """Bring the node back into service."""
    from plasmatui.cluster.services import start_steps

    await switch_on.if_off(work, order)
    if work.is_planned("see-running"):
        await work.look("see-running", lambda: _require_running(work))
    for step in start_steps(services_of(work.node, work.site), work.site.inventory()):
        await work.act(f"start-{step.service}", partial(_start, work, step))
    await put_back(work, everywhere=True)
    work.update(after="active")
    work.tell(LifecycleChanged(Lifecycle.ACTIVE))


async def _require_running(work: NodeWork) -> None:
    node = work.node
    signs = await wait_for_life(work, 0.0, SILENCE if is_booting(node, work.site) else LOOK_LIMIT)
    if signs.life in (Life.SILENT, Life.DEAD):
        text = f"{node} is not responding, so it stays out of service."
        raise NodeFailedError("ssh-lost", text, (signs.text,))


async def _stop(work: NodeWork, step: ServiceStep) -> None:
    """Stop a service, and check that its raft group keeps its majority.

    Raises:
        NodeFailedError: "quorum-lost": the group lost its majority, and the service can still be started again;
            "service-unhealthy": the service does not stop.
    """
    from plasmatui.cluster.services import Shown, shown_stopped

    if work.site.inventory().services[step.service].kind == "etcd":
        await move_leader(work, step.service)
    if not await _systemctl(work, "stop", step):
        return
    raft = work.site.inventory().services[step.service].raft and not work.overridden
    lost = 0

    async def look() -> Shown:
        nonlocal lost
        seen = await shown_stopped(work.site.cluster(), work.node, step.service)
        lost = lost + 1 if seen.lost else 0
        if raft and lost >= LOST:
            raise NodeFailedError("quorum-lost", f"{work.node}: {seen.message}", (seen.message,))
        if work.overridden and seen.lost:
            return Shown(None, seen.message)
        return Shown(False, seen.message) if raft and seen.ok is None else seen

    await _until_shown(work, step, look, LED_LIMIT if raft else SHOWN_LIMIT)


async def move_leader(work: NodeWork, service: str) -> None:
    """Hand the leadership of an etcd to another voter, if the node has it. That spares an election."""
    from plasmatui.cluster.etcd import changes
    from plasmatui.cluster.members import read_group

    clients = work.site.cluster()
    if heir := await changes.move_leader(clients, await read_group(clients, service), work.node):
        work.log(f"{service}: {heir} is now the leader")


async def _start(work: NodeWork, step: ServiceStep) -> None:
    """Start a service, and wait until it is healthy in the cluster.

    Raises:
        NodeFailedError: "service-unhealthy", with what was seen instead, shortly before the step's timeout.
    """
    from plasmatui.cluster.health import HealthChecks
    from plasmatui.cluster.services import shown_started

    clients = work.site.cluster()
    checks = HealthChecks(clients)
    if await _systemctl(work, "start", step):
        await _until_shown(work, step, lambda: shown_started(clients, checks, work.node, step.service), SHOWN_LIMIT)


async def _systemctl(work: NodeWork, verb: str, step: ServiceStep) -> bool:
    """Stop or start a service's unit. Return False if the node has no such unit and the cluster does not depend on
    the service: its unit may have another name than the service."""
    try:
        await ask(system(work), ("systemctl", verb, step.unit), limit=SYSTEMCTL_LIMIT, check=True)
    except CommandFailedError as error:
        if error.status != NO_SUCH_UNIT or step.service == VMS or work.site.inventory().services[step.service].raft:
            raise
        work.update(
            message=f"{step.service} was left as it is, because there is no unit {step.unit}. "
            "Set the service's `unit` in the inventory."
        )
        return False
    return True


async def _until_shown(work: NodeWork, step: ServiceStep, look: Callable[[], Awaitable[Shown]], limit: float) -> None:
    end = asyncio.get_running_loop().time() + limit
    while True:
        seen = await look()
        work.progress(seen.message)
        if seen.ok:
            work.log(seen.message)
            return
        if seen.ok is None:
            work.update(message=f"not checked: {seen.message}")
            return
        if work.left:
            raise NodeLeftError(f"{work.left} at {step.unit}; {seen.message}")
        if asyncio.get_running_loop().time() >= end:
            raise NodeFailedError("service-unhealthy", f"{work.node}: {seen.message}", (seen.message,))
        await asyncio.sleep(PACE)
