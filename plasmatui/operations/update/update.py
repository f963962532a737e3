"""Rolling update: builds and copies all systems, then changes each node in turn to its new one."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator

import msgspec

from plasmatui.model.command import CommandError
from plasmatui.model.operation import NodePlan, Order, Step, UpdateOrder
from plasmatui.model.system import Mark
from plasmatui.model.words import RebootRule
from plasmatui.operations.drain.rolling_steps import is_canary, turn_step, wait_turn, waves_of, with_turns
from plasmatui.operations.health_gate.gate import soak_of
from plasmatui.operations.install.closures import build_closure, builds_itself, closure_steps, copy_closure
from plasmatui.operations.kind import does
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.rollout import Waves
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.boot_state import BootState, read_boot_state
from plasmatui.operations.update.change_method import Method, OldSystem, Target
from plasmatui.operations.update.change_system import change_steps, change_system, has_begun, pin_step, pinned
from plasmatui.operations.update.consequences import OPTIONS, entry_limit
from plasmatui.operations.update.generations import LIMIT, observe_nixos
from plasmatui.operations.update.lock_renewal import keep_lock, lock_steps, not_renewed, with_lock_notes
from plasmatui.operations.update.package_diff import REJECTED_BEFORE, changes_step, see_changes, with_changes
from plasmatui.operations.update.trial_activation import not_live


def _method(order: UpdateOrder, *, canary: bool = True) -> Method:
    soak = soak_of(order.soak, order.settle) if canary else 0
    return Method(
        *(order.reboot, order.drain, order.settle, order.confirm, soak, order.next_boot, order.any_time),
        without_way_back=order.without_way_back,
        ignore_units=order.ignore_units,
    )


def steps(order: UpdateOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return all steps for one node."""
    build, copy = closure_steps(node, site, substitute=order.substitute)
    return (
        Step(
            "read-system",
            "Read which system is running, and which boots next",
            f"ssh {node} realpath /run/current-system/init",
            LIMIT,
        ),
        build,
        pin_step(node),
        *(() if builds_itself(node, site.inventory()) else (copy,)),
        changes_step(node),
        *(() if order.next_boot else (turn_step(order, site, "every system is built"),)),
        *change_steps(_method(order), node, site),
        *lock_steps(order),
    )


def _waves(order: UpdateOrder, nodes: tuple[str, ...], site: Site) -> Waves:
    return () if order.next_boot else waves_of(order, nodes, site)


async def look(order: UpdateOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan what the node runs, what changes, when its turn is, the raft leaders, and where VMs would
    move."""
    if why := not_renewed(order):
        return order, tuple(NodePlan(plan.node, skipped=f"{plan.node}: {why}", error="build-failed") for plan in plans)
    looked = await asyncio.gather(*(_look(plan, site) for plan in plans))
    plans = with_lock_notes(order, await with_changes(order, _method(order), looked, site))
    return (order, plans) if order.next_boot else await with_turns(order, plans, site)


async def _look(plan: NodePlan, site: Site) -> NodePlan:
    """Return the plan with the node's running system."""
    if plan.skipped:
        return plan
    try:
        await site.hosts().system(plan.node).check_sudo()
        facts = await observe_nixos(plan.node, site)
    except (CommandError, NodeFailedError) as error:
        return NodePlan(plan.node, skipped=error.message, cause=error.id)
    runs = f"generation {facts.generation}" if facts.base == facts.profile else "a system outside its profile"
    kept = f", specialisation {facts.specialisation}, which is kept" if facts.specialisation else ""
    note = f"{plan.node}: running {runs} ({facts.version or facts.base.partition('-')[2]}{kept})"
    consequences = msgspec.structs.replace(plan.consequences, generation=facts.generation)
    return msgspec.structs.replace(plan, details=(*plan.details, note), consequences=consequences)


@does(UpdateOrder, steps, bmc=False, look=look, waves=_waves, on_system=True, canary=True)
async def update(work: NodeWork, order: UpdateOrder) -> None:
    """Update the node to its new system, or leave it as it was."""
    if why := not_renewed(order):
        raise NodeFailedError("build-failed", f"{work.node}: {why}")
    await keep_lock(work, changed=await _update(work, order))


async def _update(work: NodeWork, order: UpdateOrder) -> bool:
    """Return whether the node was changed."""
    if order.ssh_port:
        system(work).other_port = order.ssh_port
    old = await work.remember("read-system", lambda: _read(work), OldSystem)
    work.update(before=f"generation {old.number}")
    _leave_if_stopped(work)
    try:
        toplevel, options = await build_closure(work, OPTIONS)
    except NodeFailedError:
        if order.keep_going:
            work.turns.spare(work.node)
        raise
    target = Target(toplevel)
    work.intends(target.system)
    await work.check_plan()
    _leave_if_stopped(work)
    async with pinned(work, target):
        if work.is_planned("copy"):
            await copy_closure(work, target.system, substitute=order.substitute)
        await see_changes(work, order, _method(order), target.system, options)
        # A node with nothing to change ends before the turns begin, so that it is not chosen as the canary.
        if old.default == target.system and _ends_unchanged(work, order, await _state(work, target), target):
            return False
        left = "its new system is built and copied, but nothing else was changed on it"
        if not order.next_boot:
            await wait_turn(work, order, left, had_turn=has_begun(work))
        state = await _state(work, target)
        if _ends_unchanged(work, order, state, target):  # somebody has switched it while it waited
            return False
        method = _method(order, canary=is_canary(work))
        with _naming_earlier_rejection(work, state):
            await change_system(work, method, target, state, entry_limit(options or {}))
        if order.reboot is RebootRule.NEVER and not_live(work):
            work.turns.spare(work.node)  # the new system has not run, so the next node is the canary
    if order.ssh_port and system(work).target.port == order.ssh_port:
        work.update(
            message=f"its sshd listens on port {order.ssh_port}. Set that port in the inventory or in your SSH "
            "configuration"
        )
    return True


@contextlib.contextmanager
def _naming_earlier_rejection(work: NodeWork, state: BootState | None) -> Iterator[None]:
    """Put an earlier rejection of the new system into the log and the result: with -y, nobody has read the plan."""
    if state is None or state.new_mark is not Mark.REJECTED:
        yield
        return
    warning = f"Warning: {REJECTED_BEFORE}"
    work.log(warning)
    try:
        yield
    except NodeFailedError as error:
        error.message = f"{error.message.removesuffix('.')}. {warning}"
        raise
    work.update(message="; ".join(filter(None, (work.record.message, warning))))


async def _read(work: NodeWork) -> OldSystem:
    return OldSystem.of(await observe_nixos(work.node, work.site))


def _leave_if_stopped(work: NodeWork) -> None:
    if work.turns.stopped and not has_begun(work):
        raise NodeLeftError(f"{work.turns.stopped}; nothing was changed on it")


async def _state(work: NodeWork, target: Target) -> BootState | None:
    try:
        return None if has_begun(work) else await read_boot_state(work.node, work.site, target.system)
    except CommandError:
        return None  # the next step says why


def _ends_unchanged(work: NodeWork, order: UpdateOrder, state: BootState | None, target: Target) -> bool:
    """Whether the node has nothing to change. If so, say that in its record."""
    if state is None or not _method(order).leaves_alone(state.facts, state.changes, target.system):
        return False
    work.update(after=f"generation {state.facts.generation}", message="it is already running this system", wave=0)
    return True
