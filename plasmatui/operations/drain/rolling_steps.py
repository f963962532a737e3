"""Steps shared by rolling operations: wait for a turn, leave service before a disruption, and return to service."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Collection
from functools import partial
from typing import Protocol, TypeVar

import msgspec

from plasmatui.inventory.windows import may_disturb
from plasmatui.model.event import LifecycleChanged
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import NodePlan, RebootOrder, RollbackOrder, Step, UpdateOrder
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import Lifecycle, StepResult, without_node
from plasmatui.operations.drain.drain import CORDONED, move_leader, services_of, stop_service_steps, stop_services
from plasmatui.operations.drain.workloads import cordon_steps, empty, put_back, uncordon_steps
from plasmatui.operations.runner.errors import LEAVE, STOP, NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plan_recheck import CONTINUE
from plasmatui.operations.runner.rollout import Waves, waves
from plasmatui.operations.runner.site_access import Site
from plasmatui.workloads.preview import with_drain

TURN_LIMIT = 7 * 86400.0
"""Seconds that a node may wait for the nodes before it."""


WINDOW_PACE = 5.0
"""Seconds between two checks whether a maintenance window is open."""

HANDOVER = "the API cannot transfer leadership, so a new leader will be elected when the node restarts"
HANDED_OVER = "it will transfer leadership first"

HANDOVER_LIMIT = 60.0

DRAINED = "drained"
"""Flag of a drained node while an operation works on it. It outlives a restart of the engine, and a failure."""

DRAINING = "draining"
"""Flag of a node whose drain has failed or was cancelled, while an operation works on it. It was meant to be out of
service, and stays so."""

R = TypeVar("R", UpdateOrder, RebootOrder, RollbackOrder)


class Rolling(Protocol):
    """How a node leaves service. With `drain`, its work is moved away first. With `any_time`, no maintenance window is
    waited for."""

    @property
    def drain(self) -> bool: ...

    @property
    def any_time(self) -> bool: ...


def waves_of(order: UpdateOrder | RebootOrder | RollbackOrder, nodes: tuple[str, ...], site: Site) -> Waves:
    """Group nodes into waves; see `rollout.waves`. Nodes that a rollback found unhealthy go first: their voters
    together with one other, since a group may need several back before any is healthy, and then the rest at once.
    Empty nodes do not wait for busy ones. The engine's own host goes last: its change may restart the engine."""
    known = site.inventory().nodes
    last = tuple(filter(site.identities.is_own_host, nodes))
    nodes = tuple(node for node in nodes if node not in last)
    voters = {node for node in nodes if node in known and known[node].voter}
    ill = [node for node in nodes if isinstance(order, RollbackOrder) and node in order.unhealthy]
    later = tuple(node for node in ill if node not in voters)[1:]
    first = tuple(node for node in ill if node not in later)
    others = sorted((node for node in nodes if node not in ill), key=frozenset(order.busy).__contains__)
    canary = not isinstance(order, RollbackOrder) or order.canary
    profiles = {node: known[node].profile for node in others if node in known}
    rest = waves(others, voters, order.leaders, order.batch, canary=canary, profiles=profiles)
    return (*filter(None, (first, later)), *rest, *((node,) for node in last))


def may_keep_services_stopped(order: UpdateOrder | RebootOrder | RollbackOrder, node: str, site: Site) -> bool:
    """Whether the node is drained, and may get a command without a reboot. It is no canary then, since it does not show
    what the command does to the services."""
    return isinstance(order, RebootOrder) and bool(order.run) and order.if_needed and was_drained(node, site)


def is_canary(work: NodeWork, untried: Collection[str] = ()) -> bool:
    """Whether the node is the first of its profile that this operation changes: other profiles run other units.
    Ask at its turn. `untried`: nodes before it that do not count."""
    known = work.site.inventory().nodes
    before = (node for node in work.turns.before(work.node) if node not in untried)
    return all(node not in known or known[node].profile != known[work.node].profile for node in before)


def was_drained(node: str, site: Site) -> bool:
    """Whether a person has drained the node. Only `undrain` ends that."""
    return site.state(node).is_drained


def _was_draining(node: str, site: Site) -> bool:
    return site.state(node).is_draining


def _etcds(node: str, site: Site) -> list[str]:
    """Return the etcds that a node may lead."""
    inventory = site.inventory()
    names = (name for name in services_of(node, site) if name in inventory.services and inventory.nodes[node].voter)
    return [name for name in names if inventory.services[name].kind == "etcd"]


async def with_turns(order: R, plans: tuple[NodePlan, ...], site: Site) -> tuple[R, tuple[NodePlan, ...]]:
    """Return the order with the current raft leaders and the busy nodes, and plans that show each node's turn, the
    leaders, and what its drain would do."""
    from plasmatui.cluster.members import read_groups

    groups = await read_groups(site.cluster())
    leading = {group.leader_node for group in groups} - {""}
    leads = {each: [group.name for group in groups if group.leader_node == each] for each in leading}
    taking = tuple(plan.node for plan in plans if not plan.skipped and not plan.consequences.unchanged)
    draining = taking if order.drain else ()
    facts = await site.workloads.facts_of(draining)
    busy = tuple(node for node, found in facts.items() if any(each.count for each in found))
    busy += tuple(node for node in taking if node not in busy and may_keep_services_stopped(order, node, site))
    order = msgspec.structs.replace(order, leaders=tuple(sorted(leads)), busy=busy)
    return order, await _noted(plans, waves_of(order, taking, site), leads, facts, site)


async def _noted(
    plans: tuple[NodePlan, ...],
    turns: Waves,
    leads: dict[str, list[str]],
    facts: dict[str, tuple[WorkloadFacts, ...]],
    site: Site,
) -> tuple[NodePlan, ...]:
    """Return the plans with their turns and drains. `facts` has the nodes that are drained."""
    found = {plan.node: plan for plan in plans}
    for number, wave in enumerate(turns, 1):
        vms = await site.workloads.placements(
            [node for node in wave if node in facts and not was_drained(node, site)], frozenset(wave)
        )
        canary = number == len(wave) == 1 and len(turns) > 1
        for node in wave:
            plan = with_drain(found[node], vms.get(node), facts.get(node, ()))
            turn = msgspec.structs.replace(plan.consequences, wave=number, waves=len(turns), canary=canary)
            details = plan.details
            if node in leads:
                how = HANDED_OVER if set(leads[node]) <= set(_etcds(node, site)) else HANDOVER
                details += (f"{node} leads {' and '.join(leads[node])}, and goes last: {how}",)
            found[node] = msgspec.structs.replace(plan, details=details, consequences=turn)
    return tuple(found.values())


def _window_open(order: Rolling, site: Site) -> str:
    windows = () if order.any_time else site.inventory().policy.windows
    return f"a maintenance window is open: {', '.join(each.text for each in windows)}" if windows else ""


def turn_step(order: Rolling, site: Site, ready: str) -> Step:
    """Return the step that waits for the node's turn. `ready`: what must be done on all nodes first."""
    only = _window_open(order, site)
    text = f"Wait for its turn: {ready}, and the nodes before it are healthy"
    return Step("wait-turn", text, "-", TURN_LIMIT, precondition=only, effect=Effect.QUEUES)


def out_steps(order: Rolling, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that empty the node, and hand its leadership over."""
    found = list(cordon_steps(node, site, again=was_drained(node, site)) if order.drain else ())
    if found and (only := _window_open(order, site)):
        found.append(
            Step(
                "wait-window",
                "Check that the maintenance window is still open",
                "-",
                TURN_LIMIT,
                precondition=only,
                effect=Effect.QUEUES,
            )
        )
    call = "POST /v3/maintenance/transfer-leadership"
    found += [
        Step(
            f"move-leader-{name}",
            f"If it leads {name}, transfer leadership to another voter",
            call,
            HANDOVER_LIMIT,
            effect=Effect.HARMLESS,
            service=name,
            phase=Phase.DRAIN,
            repeatable=True,
        )
        for name in _etcds(node, site)
    ]
    return tuple(found)


def back_step(order: Rolling, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that leave the node as it was found: in service again, or drained."""
    if was_drained(node, site):
        return stop_service_steps(node, site)
    return uncordon_steps(node, site) if order.drain and not _was_draining(node, site) else ()


async def wait_turn(work: NodeWork, order: Rolling, left: str, *, had_turn: bool = False) -> None:
    """Run `turn_step`.

    Args:
        left: what had been done on the node, for the message if its turn never comes.
        had_turn: its turn came before the engine restarted.

    Raises:
        NodeLeftError: a node before it did not finish.
        NodeFailedError: as `HazardCheck.before`.
    """
    work.turns.ready(work.node)
    if had_turn:
        work.done_before("wait-turn")
        return
    was_held = True
    while was_held:  # the maintenance window may have closed meanwhile
        stopped = await work.look("wait-turn", lambda: _turn(work, order))
        if stopped:
            work.amend(StepResult.SKIPPED, stopped)
            raise NodeLeftError(f"{stopped}; {left}")
        await work.check_plan()
        was_held = await work.hold_for_new_hazards()


async def _turn(work: NodeWork, order: Rolling) -> str:
    return await work.turns.turn(work.node, work.progress) or await _window(work, order)


async def _window(work: NodeWork, order: Rolling) -> str:
    """Wait for a maintenance window. Return "", or why nothing more starts."""
    while not order.any_time and not work.turns.stopped:
        windows = work.site.inventory().policy.windows
        if may_disturb(windows, time.time()):
            break
        work.progress(f"waiting for a maintenance window: {', '.join(each.text for each in windows)}")
        await asyncio.sleep(WINDOW_PACE)
    return work.turns.stopped


class LeftOutError(NodeFailedError):
    """The node is not healthy after it was disrupted, so it stays out of service."""


@contextlib.asynccontextmanager
async def in_maintenance(
    work: NodeWork,
    order: Rolling,
    lifecycle: Lifecycle = Lifecycle.UPDATING,
    *,
    insist: bool = True,
    asks: bool = False,
) -> AsyncIterator[None]:
    """Run `out_steps` before the enclosed steps and `back_step` after them, unless they raise `LeftOutError`.

    A cancel takes effect until the enclosed steps call `work.commit`, which they do right at the first disruption.

    Args:
        insist: False for an unhealthy node, whose repair must not depend on a drain that it cannot do.
        asks: a person then decides whether its work may be cut off.
    """
    found, drained = work.site.state(work.node), was_drained(work.node, work.site)
    resumed = bool(work.history.unmet())
    flags = (CORDONED, DRAINED) if drained else (CORDONED,) if order.drain else ()
    work.tell(LifecycleChanged(lifecycle, (CORDONED, DRAINING) if _was_draining(work.node, work.site) else flags))
    try:
        try:
            await out_of_service(work, order)
        except NodeFailedError as error:
            if insist or error.id == "refused" or (asks and not await _may_cut_work_off(work, error)):
                raise
            work.log(f"{error.message}. The node is unhealthy, so its repair continues anyway.")
        yield
    except LeftOutError:
        raise
    except (NodeFailedError, NodeLeftError) as failure:
        if work.hazards.has_stopped_for_lost_storage and work.history.drained():
            work.log("It stays out of service, because its services must not start without their storage.")
            raise
        try:
            with work.uncancelled():
                await into_service(work)
            if not work.committed and not resumed:
                work.tell(
                    LifecycleChanged(
                        found.lifecycle, tuple(each for each in (CORDONED, DRAINED) if each in found.flags)
                    )
                )
        except NodeFailedError as error:
            if not isinstance(failure, NodeFailedError):
                raise
            text = f"{failure.message}; {error.message}"
            raise NodeFailedError(failure.id, text, failure.evidence, failure.remedy) from error
        raise
    await into_service(work)


async def _may_cut_work_off(work: NodeWork, error: NodeFailedError) -> bool:
    if work.committed:  # a person has agreed before the engine restarted
        return True
    question = (
        f"{work.node} could not be drained, so its work would be cut off: {without_node(error.message, work.node)}"
    )
    return await work.ask(question, {CONTINUE: "continue without the drain", **LEAVE}) != STOP


async def out_of_service(work: NodeWork, order: Rolling) -> None:
    """Run `out_steps`."""
    if order.drain:
        await empty(work, work.turns.together(work.node), again=was_drained(work.node, work.site))
    if (
        work.is_planned("wait-window")
        and not work.committed
        and (stopped := await work.look("wait-window", lambda: _window(work, order)))
    ):
        raise NodeLeftError(f"{stopped}; it was not disrupted")
    for name in _etcds(work.node, work.site):
        await work.act(f"move-leader-{name}", partial(move_leader, work, name))


async def into_service(work: NodeWork) -> None:
    """Run `back_step`."""
    if was_drained(work.node, work.site):
        try:
            if work.committed:  # a boot and an activation start all services
                await stop_services(work, restores=True)
        finally:
            work.tell(LifecycleChanged(Lifecycle.DRAINED, (CORDONED,)))
        return
    if _was_draining(work.node, work.site):
        work.tell(LifecycleChanged(Lifecycle.DRAINING, (CORDONED,)))
        return
    await put_back(work)
    work.tell(LifecycleChanged(Lifecycle.ACTIVE))
