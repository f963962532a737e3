"""Rolls nodes back: chooses each one's earlier system, and changes to it as an update does."""

from __future__ import annotations

import asyncio

import msgspec

from plasmatui.model.command import CommandError
from plasmatui.model.facts import SystemFacts
from plasmatui.model.operation import NodePlan, Order, RollbackOrder, Step
from plasmatui.model.orders.update import RollbackTarget
from plasmatui.model.step import Phase
from plasmatui.model.system import Mark
from plasmatui.model.words import Lifecycle, RebootRule
from plasmatui.nix import system_history
from plasmatui.nix.system_history import Entry
from plasmatui.operations.drain.rolling_steps import is_canary, turn_step, wait_turn, was_drained, waves_of, with_turns
from plasmatui.operations.health_gate.gate import sample_of, soak_of
from plasmatui.operations.health_gate.verdict import ailments
from plasmatui.operations.kind import does
from plasmatui.operations.rollback.declared_ssh_keys import key_notes
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plan_contract import Contract
from plasmatui.operations.runner.rollout import Waves
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.activation import ended
from plasmatui.operations.update.boot_state import read_boot_state
from plasmatui.operations.update.change_method import Method, Purpose, Target
from plasmatui.operations.update.change_system import change_steps, change_system, has_begun, pin_step, pinned
from plasmatui.operations.update.consequences import with_consequences
from plasmatui.operations.update.generations import LIMIT, observe_nixos, read_history
from plasmatui.operations.update.package_diff import with_changes_on_node
from plasmatui.operations.update.trial_reboot import BACK_LIMIT

_MARKS = {
    Mark.GOOD: "it was healthy",
    Mark.NONE: "plasmatui has not checked its health",
    Mark.UNTRIED: "it never finished its trial",
    Mark.REJECTED: "it was REJECTED as unhealthy",
}


class Chosen(msgspec.Struct, frozen=True):
    """The generation that a node rolls back to; see `Target`."""

    number: int
    system: str
    ran_healthy: bool = False

    def __str__(self) -> str:
        return f"generation {self.number}: {self.system}" if self.number else self.system


def _method(order: RollbackOrder, node: str, *, soaks: bool = True) -> Method:
    """Return how a node is rolled back. An unhealthy one is drained only for a reboot, and has no soak time."""
    unhealthy = node in order.unhealthy
    return Method(
        (RebootRule.INSTEAD if order.next_boot else RebootRule.AUTO) if order.reboot else RebootRule.NEVER,
        order.drain and (order.reboot or not unhealthy),
        order.settle,
        order.confirm,
        soak_of(order.soak, order.settle) if soaks and not unhealthy else 0,
        next_boot=_only_next_boot(order),
        purpose=Purpose.RESCUE if unhealthy else Purpose.CHANGE,
        lifecycle=Lifecycle.ROLLING_BACK,
        without_way_back=order.without_way_back,
        ignore_units=order.ignore_units,
    )


def _only_next_boot(order: RollbackOrder) -> bool:
    return order.next_boot and not order.reboot


def target_step(node: str) -> Step:
    """Return the step of `remember_target`."""
    command = f"ssh {node} find {system_history.PROFILES} {system_history.MARKS}"
    return Step("read-generations", "Choose the generation", command, BACK_LIMIT + LIMIT, phase=Phase.PREPARE)


def steps(order: RollbackOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: choose, pin, wait for its turn, change."""
    method = _method(order, node)
    turn = () if method.next_boot else (turn_step(method, site, "every node answers"),)
    return (target_step(node), pin_step(node), *turn, *change_steps(method, node, site))


def _waves(order: RollbackOrder, nodes: tuple[str, ...], site: Site) -> Waves:
    return () if _only_next_boot(order) else waves_of(order, nodes, site)


async def look(order: RollbackOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan the generation that the node would roll back to, whether it is unhealthy, and its turn."""
    stored = _targets(order)
    looked = await asyncio.gather(*(_look(order, plan, stored.get(plan.node), site) for plan in plans))
    order = msgspec.structs.replace(
        order,
        unhealthy=tuple(plan.node for plan, _, unhealthy in looked if unhealthy),
        targets=tuple(target for _, target, _ in looked if target is not None),
    )
    plans = tuple(
        msgspec.structs.replace(plan, steps=steps(order, plan.node, site)) if unhealthy else plan
        for plan, _, unhealthy in looked
    )
    return (order, plans) if _only_next_boot(order) else await with_turns(order, plans, site)


def _targets(order: RollbackOrder) -> dict[str, RollbackTarget]:
    """Return what an earlier plan has chosen, unless the user has named another generation since."""
    return {each.node: each for each in order.targets if order.to in (0, each.generation)}


async def _look(
    order: RollbackOrder, plan: NodePlan, stored: RollbackTarget | None, site: Site
) -> tuple[NodePlan, RollbackTarget | None, bool]:
    """Return the plan, its target, and whether the node is unhealthy."""
    node = plan.node
    try:
        await site.hosts().system(node).check_sudo()
        facts, entry = await _choose(node, site, order.to, stored)
        wrong = [] if _only_next_boot(order) or was_drained(node, site) else ailments(await sample_of(node, site))
        state = await read_boot_state(node, site, entry.system)
        keys = await key_notes(node, site, facts.running, entry.system)
    except (CommandError, NodeFailedError) as error:
        return NodePlan(node, skipped=error.message, cause=error.id), stored, False
    if stored is not None and facts.base == facts.next == entry.system:
        text = f"{node}: it has returned to generation {facts.generation} meanwhile"
        return NodePlan(node, skipped=text, error="refused"), stored, False
    target = RollbackTarget(node, 0 if entry.profile else entry.number, entry.system)
    to = entry if entry.profile else entry.number
    chosen = f"{node}: generation {facts.generation} to {to} ({entry.system.partition('-')[2]}; {_MARKS[entry.mark]})"
    doubtful = bool(entry.profile) or entry.mark in (Mark.REJECTED, Mark.UNTRIED)
    notes = [chosen, *keys] if doubtful else keys
    if wrong:
        notes.append(f"{node} is unhealthy, so it will go first, without waiting: {wrong[0].text}")
    details = plan.details if doubtful else (*plan.details, chosen)
    plan = msgspec.structs.replace(plan, notes=(*plan.notes, *notes), details=details)
    method = _method(msgspec.structs.replace(order, unhealthy=(node,) if wrong else ()), node)
    plan = with_consequences(plan, method, state, Contract(order, site))
    return await with_changes_on_node(plan, facts.base, entry.system, site), target, bool(wrong)


async def _choose(node: str, site: Site, number: int, stored: RollbackTarget | None) -> tuple[SystemFacts, Entry]:
    """Return what a node runs, and its generation of this number; for 0 the previous one. A stored target wins.

    Raises:
        NodeFailedError: "generation-missing", "not-nixos".
    """
    facts = await observe_nixos(node, site)
    known = await read_history(site.hosts().system(node))
    if stored is not None:
        if (entry := system_history.entry_of(known, stored.system, stored.generation)) is None:
            text = f"{node} no longer has the system that the plan named: {stored.system}. Run the command again."
            raise NodeFailedError("generation-missing", text)
        return facts, entry
    own = {each.number: each for each in reversed(known) if not each.profile}
    if (entry := own.get(number) if number else system_history.previous(known, facts)) is not None:
        return facts, entry
    listed = [
        f"{each.number}{' (rejected)' if each.mark in (Mark.REJECTED, Mark.UNTRIED) else ''}" for each in own.values()
    ]
    there = ", ".join(listed[:10]) or "none"
    wanted = f"generation {number}" if number else f"generation before {facts.generation}"
    if not number and any(each < facts.generation for each in own):
        wanted += " that has a different system and was not rejected (--to N chooses any generation)"
    raise NodeFailedError("generation-missing", f"{node} has no {wanted}; it has {there}")


async def remember_target(work: NodeWork, number: int = 0, stored: RollbackTarget | None = None) -> tuple[Target, bool]:
    """Choose a generation once: after a restart "the previous" may be another. Return it, and whether it is known to
    have run healthy.

    Raises:
        NodeFailedError: "generation-missing", "not-nixos".
    """

    async def choose() -> Chosen:
        wanted = await _chosen_by_version_020(work) if work.history.was_done("choose") else number
        facts, entry = await _choose(work.node, work.site, wanted, stored)
        work.update(before=work.record.before or f"generation {facts.generation}")
        return Chosen(0 if entry.profile else entry.number, entry.system, entry.mark is Mark.GOOD)

    if (earlier := work.history.before("read-generations")) is not None and not earlier.value:
        work.history.forget("read-generations", "activate", "check-reboot", "read-boot", "reboot", "verify-system")
    chosen = await work.remember("read-generations", choose, Chosen)
    return Target(chosen.system, chosen.number), chosen.ran_healthy


async def _chosen_by_version_020(work: NodeWork) -> int:
    """Return the generation to which version 0.2.0 has pointed the profile, once its activation or reboot is over."""
    await system(work).wait_up(BACK_LIMIT, on_try=lambda each: work.log_attempt(each.reason))
    await ended(work, f"plasmatui-rollback-{work.mark}.service")
    return (await observe_nixos(work.node, work.site)).generation


@does(RollbackOrder, steps, bmc=False, look=look, waves=_waves, on_system=True, canary=True)
async def rollback(work: NodeWork, order: RollbackOrder) -> None:
    """Roll the node back to the generation, or leave it as it was."""
    target, good = await remember_target(work, order.to, _targets(order).get(work.node))
    method = _method(order, work.node)
    async with pinned(work, target):
        if not method.next_boot:
            await wait_turn(work, method, "nothing was changed on it", had_turn=has_begun(work))
        soaks = bool(order.soak) or not (good and work.turns.is_last(work.node))
        await change_system(work, _method(order, work.node, soaks=soaks and is_canary(work)), target)
