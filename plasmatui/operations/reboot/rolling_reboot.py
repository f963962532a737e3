"""Rolling reboot of any Linux with systemd: drains each node, runs a command if there is one, reboots the node, watches
the boot, and checks its health."""

from __future__ import annotations

import asyncio
import contextlib
from functools import partial

import msgspec
from msgspec.structs import replace

from plasmatui.model.command import CommandError
from plasmatui.model.consequences import Reboot
from plasmatui.model.facts import SystemKind
from plasmatui.model.operation import NodePlan, Order, RebootOrder, Step
from plasmatui.model.step import Case, Effect, Phase
from plasmatui.model.system import Mark
from plasmatui.model.words import Stage
from plasmatui.nix.generations import PROFILE
from plasmatui.operations.drain.rolling_steps import (
    LeftOutError,
    back_step,
    in_maintenance,
    is_canary,
    may_keep_services_stopped,
    out_steps,
    turn_step,
    wait_turn,
    was_drained,
    waves_of,
    with_turns,
)
from plasmatui.operations.health_gate.gate import (
    Judge,
    before_step,
    gate_step,
    remember_health,
    sample_of,
    soak_of,
    wait_healthy,
)
from plasmatui.operations.health_gate.judged_system import Subject, require_subject
from plasmatui.operations.health_gate.verdict import NodeHealth, ailments, problems, regressions
from plasmatui.operations.kind import does
from plasmatui.operations.power.boot_goals import System
from plasmatui.operations.power.boot_wait import wait_for_boot
from plasmatui.operations.reboot.reboot_need import SENTINEL, RebootNeed, ask_reboot_need
from plasmatui.operations.reboot.run_command import START, command_steps, run_command
from plasmatui.operations.runner.errors import NodeFailedError, NotNeededError
from plasmatui.operations.runner.facts import observe_system
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.update.boot_state import read_changes
from plasmatui.operations.update.generations import LIMIT, mark
from plasmatui.operations.update.trial_reboot import BACK_LIMIT, read_boot_id, reboot, rebooted
from plasmatui.remote.node_command import require_root

CANNOT_TELL = "reboot-need-unknown"


def steps(order: RebootOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: wait for its turn, drain, reboot, check health, return to service."""
    ssh = f"ssh {node} "
    boot_id = f"{ssh}cat /proc/sys/kernel/random/boot_id"
    question = f"{ssh}ls {SENTINEL}; {ssh}needs-restarting -r; {ssh}realpath /run/booted-system/kernel ..."
    ask = Step("check-reboot", "Check whether it needs a reboot", question, 4 * LIMIT)
    ask_again = Step("check-reboot-again", "Check again, now that it is its turn", question, 4 * LIMIT)
    asks_first = order.if_needed and not order.run
    rebooting: tuple[Step, ...] = (
        Step("read-boot", "Read its boot id, to recognise the reboot", boot_id, LIMIT, phase=Phase.REBOOT),
        Step(
            "reboot",
            "Reboot",
            f"{ssh}systemctl reboot",
            LIMIT,
            proof="the boot id has changed",
            effect=Effect.STOPS_MACHINE,
        ),
        Step("wait-system", "Watch the boot until it answers on SSH", boot_id, BACK_LIMIT),
    )
    check = Step("check-system", "Check that it booted the expected system", f"{ssh}realpath /run/booted-system", LIMIT)
    if order.if_needed and order.run:
        rebooting = (ask, *(replace(each, case=Case.REBOOT, precondition=Case.REBOOT.value) for each in rebooting))
        check = replace(check, phase=Phase.CHECK)  # it runs without a reboot, too
    return (
        Step(
            "read-system",
            "Read which system is running, and which boots next",
            f"{ssh}realpath {PROFILE}",
            LIMIT,
            phase=Phase.PREPARE,
        ),
        *((ask,) if asks_first else ()),
        turn_step(order, site, "every node answers"),
        *((ask_again,) if asks_first else ()),
        before_step(),
        *out_steps(order, node, site),
        *command_steps(order, node),
        *rebooting,
        check,
        gate_step("see-health-again", site, order.settle, soak_of(order.soak, order.settle)),
        *back_step(order, node, site),
    )


async def look(order: RebootOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan what the node boots, when its turn is, the raft leaders, and where VMs would move."""
    plans = tuple(await asyncio.gather(*(_look(order, plan, site) for plan in plans)))
    unneeded = tuple(plan.node for plan in plans if plan.consequences.unchanged)
    return await with_turns(replace(order, unneeded=unneeded), plans, site)


async def _look(order: RebootOrder, plan: NodePlan, site: Site) -> NodePlan:
    if plan.skipped:
        return plan
    try:
        host = site.hosts().system(plan.node)
        try:
            await host.check_sudo()
        except CommandError as error:
            if error.id != "sudo-refused" or not host.target.sudo_optional or order.run:
                raise
            plan = msgspec.structs.replace(plan, notes=(*plan.notes, error.message))  # polkit may allow the reboot
        if order.run:
            await require_root(host)
        facts = await observe_system(plan.node, site)
        is_known = facts.kind is SystemKind.NIXOS and facts.next
        changes = await read_changes(host, facts.next) if is_known else ()
        need = await ask_reboot_need(plan.node, site) if order.if_needed and not order.run else None
    except CommandError as error:
        return NodePlan(plan.node, skipped=error.message, cause=error.id)
    if need is not None and need.answer is Reboot.UNKNOWN:
        return NodePlan(plan.node, skipped=_cannot_tell(plan.node, need).message, cause=CANNOT_TELL)
    if need is not None and need.answer is Reboot.NO:
        return replace(plan, consequences=replace(plan.consequences, unchanged=True))
    other = (
        f"{plan.node}: its next boot will start a different system from the one running now: "
        f"{facts.next.partition('-')[2]}"
    )
    notes = (*plan.notes, *((other,) if facts.next not in (facts.base, "") else ()))
    reboots = Reboot.UNKNOWN if order.if_needed and order.run else Reboot.YES
    consequences = msgspec.structs.replace(plan.consequences, reboots=reboots, boot_changes=changes)
    details = plan.details if need is None else (*plan.details, f"{plan.node}: {need}")
    return msgspec.structs.replace(plan, notes=notes, consequences=consequences, details=details)


def _cannot_tell(node: str, need: RebootNeed) -> NodeFailedError:
    return NodeFailedError(CANNOT_TELL, f"{node} will not be rebooted, because {need}")


@does(RebootOrder, steps, bmc=False, look=look, waves=waves_of, on_system=True, canary=True)
async def restart(work: NodeWork, order: RebootOrder) -> None:
    """Reboot the node when its turn comes."""
    await work.remember("read-system", lambda: _read(work), str)
    asks_first = order.if_needed and not order.run
    has_begun = work.history.was_begun("reboot") or work.history.was_begun(START)
    had_turn = work.history.drained() or has_begun
    if asks_first and not await _is_needed(work, "check-reboot"):
        return
    if work.node in order.unneeded:
        work.update(wave=0)
        work.turns.spare(work.node)
        text = f"{work.node} needs a reboot now, but the plan that you confirmed had none for it, so it is not rebooted"
        raise NodeFailedError("refused", text)
    await wait_turn(work, order, "nothing was changed on it", had_turn=had_turn)
    if asks_first and not await _is_needed(work, "check-reboot-again"):
        return
    if has_begun:
        work.commit()
    before = await remember_health(work, order.ignore_units)
    # Only nodes that others follow are watched for long: this system has run before.
    soak = order.soak or (0 if work.turns.is_last(work.node) else soak_of(0, order.settle))
    need: RebootNeed | None = None

    async def why_not() -> str:
        nonlocal need
        need = await _ask_after_wait(work)
        return "" if need.answer is Reboot.YES else str(need)

    try:
        with work.provided(why_not) if asks_first and not has_begun else contextlib.nullcontext():
            async with in_maintenance(work, order):
                need = await _maintain(
                    work, order, before, soak if is_canary(work, untried=_untried(work, order)) else 0
                )
    except NotNeededError:
        work.update(wave=0)
    except NodeFailedError as error:
        if work.committed:
            raise
        raise NodeFailedError(error.id, f"{error.message}; it was not rebooted", error.evidence, error.remedy) from None
    if need is not None and need.answer is not Reboot.YES:
        _end_without_reboot(work, need)
        return
    work.update(after="rebooted")
    if order.if_needed:
        await _name_remaining_need(work)


async def _name_remaining_need(work: NodeWork) -> None:
    """Warn if the node still needs a reboot. Otherwise each run would reboot it again, without a word. The node is
    healthy, so it does not fail."""
    try:
        need = await ask_reboot_need(work.node, work.site, after_command=True)
    except CommandError as error:
        work.log(f"Could not check whether it still needs a reboot: {error.message}")
        return
    if need.answer is Reboot.YES or need.has_newer_kernel:
        work.update(message=f"warning: it still needs a reboot: {need.reason}")


def _untried(work: NodeWork, order: RebootOrder) -> set[str]:
    return {node for node in work.turns.before(work.node) if may_keep_services_stopped(order, node, work.site)}


async def _is_needed(work: NodeWork, step: str) -> bool:
    """Ask a node that nothing has touched yet. Unless it needs a reboot, its part ends."""
    need = await _ask(work, step)
    if need.answer is not Reboot.YES:
        work.update(wave=0)
        _end_without_reboot(work, need)
    return need.answer is Reboot.YES


async def _ask(work: NodeWork, step: str, *, after_command: bool = False) -> RebootNeed:
    ask = partial(ask_reboot_need, work.node, work.site, after_command=after_command)
    return await work.remember(step, ask, RebootNeed)


async def _ask_after_wait(work: NodeWork) -> RebootNeed:
    """Ask again whether the node needs a reboot. A drain can take hours, in which somebody may have rebooted the
    node."""
    try:
        return await ask_reboot_need(work.node, work.site)
    except CommandError as error:
        raise NodeFailedError(error.id, error.message) from None


def _end_without_reboot(work: NodeWork, need: RebootNeed) -> None:
    if need.answer is Reboot.UNKNOWN:
        work.turns.spare(work.node)  # it is healthy, so the others continue
        raise _cannot_tell(work.node, need)
    work.update(after="not rebooted", message=str(need))


async def _maintain(work: NodeWork, order: RebootOrder, before: NodeHealth, soak: int) -> RebootNeed | None:
    """Run the steps between the drain and the return to service. Return the node's answer after the command, if it
    was asked."""
    need = None
    try:
        if order.run:
            await run_command(work, order)
            need = await _ask(work, "check-reboot", after_command=True) if order.if_needed else None
        reboots = need is None or need.answer is Reboot.YES
        if reboots:
            await _reboot(work)
        else:
            for id_ in ("read-boot", "reboot", "wait-system"):
                work.skip(id_, str(need))
        subject = await work.remember("check-system", lambda: _check(work, has_rebooted=reboots), Subject)
        if reboots:
            work.site.boots.stage(work.node, Stage.DISK_BOOT, "done", "the system answers on SSH")
        # Only a boot starts the services that a person's drain has stopped.
        judge = regressions if was_drained(work.node, work.site) and not reboots else problems
        await work.look("see-health-again", lambda: _gate(work, order, subject, before, soak, judge))
    except NodeFailedError as error:
        if not work.committed or error.id == "refused":
            raise
        raise LeftOutError(error.id, error.message, error.evidence, error.remedy) from None
    return need


async def _reboot(work: NodeWork) -> None:
    await work.before_preparing("reboot")
    boot = await work.remember("read-boot", lambda: read_boot_id(work), str)
    await work.act("reboot", lambda: reboot(work, boot), seen=lambda: rebooted(work, boot))
    await work.look("wait-system", lambda: wait_for_boot(work, System(other_than=boot), "reboot"))


async def _read(work: NodeWork) -> str:
    facts = await observe_system(work.node, work.site)
    return facts.next or facts.name


async def _check(work: NodeWork, *, has_rebooted: bool) -> Subject:
    """Check that NixOS booted what its profile names. On other systems the new boot id is all that can be known."""
    facts = await observe_system(work.node, work.site)
    is_known = has_rebooted and facts.kind is SystemKind.NIXOS and facts.next
    if is_known and facts.next not in (facts.booted, facts.base):
        raise NodeFailedError(
            "generation-drift",
            f"{work.node} did not boot the system that its system profile points to",
            (f"{facts.booted} instead of {facts.next}",),
        )
    return Subject.of(facts)


async def _gate(
    work: NodeWork, order: RebootOrder, subject: Subject, before: NodeHealth, soak: int, judge: Judge
) -> None:
    work.log(await wait_healthy(work, subject, before, order.settle, soak, judge))
    if subject.system and not ailments(await sample_of(work.node, work.site)):
        facts = await observe_system(work.node, work.site)
        await require_subject(work, subject, facts)
        await mark(work, {facts.base: Mark.GOOD})
