"""Returns a node to its old system after a failed change: over SSH, by its own rollback timer, or through its BMC."""

from __future__ import annotations

import contextlib
import time
from functools import partial
from typing import NamedTuple

import msgspec

from plasmatui import units
from plasmatui.bmc.controller import BmcError
from plasmatui.model.boot import OTHER_SYSTEM
from plasmatui.model.command import CommandError
from plasmatui.model.evidence import restarts_after_crash
from plasmatui.model.facts import SystemFacts
from plasmatui.model.failed import may_have_lost_machine
from plasmatui.model.health import POWER_LOST
from plasmatui.model.operation import Step
from plasmatui.model.step import Case, Effect
from plasmatui.model.system import Mark
from plasmatui.model.words import Power, PowerAction, StepResult, without_node
from plasmatui.nix import trials
from plasmatui.nix.generations import PROFILE, delete_argv
from plasmatui.operations.drain.rolling_steps import LeftOutError, was_drained
from plasmatui.operations.health_gate.gate import (
    UnhealthyError,
    gate_step,
    run_gate_step,
    sample_of,
    soak_of,
    wait_healthy,
)
from plasmatui.operations.health_gate.judged_system import RESET, Subject, lines_before_boot, reset_error
from plasmatui.operations.health_gate.verdict import Faults, older_problems, regressions
from plasmatui.operations.power.boot_goals import TO_NETWORK, System
from plasmatui.operations.power.boot_wait import POWER_CUT, SHUTDOWN_HANGS, wait_for_boot
from plasmatui.operations.power.started_boot import boot_after
from plasmatui.operations.recover.unresponsive_node import (
    RESTART_TIMEOUT,
    SILENCE,
    Life,
    require_restartable,
    restart_for_rollback,
    signs_of,
    wait_for_life,
)
from plasmatui.operations.rollback.power_cut import fellow_victims
from plasmatui.operations.runner.errors import NodeFailedError, NotNeededError
from plasmatui.operations.runner.lost_machine import MachineFault, find_lock_up
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.activation import NOT_BEGUN, activate
from plasmatui.operations.update.boot_entries import make_default, profile_argv, read_loader, verify_default
from plasmatui.operations.update.boot_state import NO_WAY_BACK, read_changes
from plasmatui.operations.update.change_method import NO_HELP, Change, Method, Purpose, Target
from plasmatui.operations.update.generation_marks import known_marks
from plasmatui.operations.update.generations import LIMIT, mark, observe_nixos, read_history
from plasmatui.operations.update.trial_activation import disarm, silence
from plasmatui.operations.update.trial_boot_wait import trial_boot
from plasmatui.operations.update.trial_reboot import BACK_LIMIT, read_boot_id, reboot, rebooted
from plasmatui.operations.update.trial_state import observe_own, on_trial, overtaken_error
from plasmatui.remote.batch import Required, ask_batch

PATIENCE = 60.0
"""Seconds to wait for SSH of a node that is alive and has no rollback timer. A restart of the network may need a new
lease, and DHCP clients repeat their request after 4, 8, 16 and 32 s (RFC 2131, 4.1)."""

LOADER_FAILED = "bootloader-failed"

ONLY = "the new system is unhealthy"

_SAME_FAULT = "The old system has the same fault, so the update was not the cause. The new system is not rejected"
_MAY_HAVE_MIGRATED = (
    "The old system did not have this fault before, so the update may have migrated or changed data. "
    "The new system stays rejected. Do not update other nodes until you know the cause"
)

_NOT_THE_SYSTEMS_FAULT = (
    "uncertain",
    "refused",
    "journal",
    "inventory",
    "sudo-refused",
    LOADER_FAILED,
    "internal",
    NOT_BEGUN,
    NO_WAY_BACK,
    SHUTDOWN_HANGS,
    OTHER_SYSTEM,
    TO_NETWORK,
)

SAME_CUT = 300.0
"""Seconds by which another node may seem to have gone down earlier in the same power cut: BMCs are polled in turn, and
self-tests differ in length."""


class Reason(msgspec.Struct, frozen=True):
    """Why a node is rolled back: the id and the message of an error. `untried`: it is none of the new system's doing.

    `faults`: those that have failed the health gate. `earlier_mark`: that of the new system before this change.
    """

    id: str
    message: str
    untried: bool = False
    faults: Faults = Faults()
    earlier_mark: Mark = Mark.NONE

    def __str__(self) -> str:
        return self.message


class _Found(NamedTuple):
    """What was wrong with a node that had to be booted through its BMC."""

    was_off: bool = False
    lock_up: MachineFault | None = None


def back_steps(method: Method, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that run only if the new system is unhealthy."""
    ssh = f"ssh {node} "
    boot_id = f"{ssh}cat /proc/sys/kernel/random/boot_id"
    booted = f"{ONLY}, and was booted"
    return (
        Step("check-why", "Record why it was rolled back", "journal", LIMIT, precondition=ONLY, case=Case.UNHEALTHY),
        Step(
            "read-answers",
            "Check whether it is alive",
            boot_id,
            SILENCE + silence(method) + LIMIT,
            precondition=ONLY,
            case=Case.UNHEALTHY,
        ),
        *_bmc_steps(node, site, boot_id),
        Step(
            "go-back",
            "Activate the old system, make it the boot default, and mark the new system as rejected",
            f"{ssh}OLD/bin/switch-to-configuration test; {ssh}nix-env -p {PROFILE} --switch-generation OLD",
            2.0 * trials.TRIAL_LIMIT,
            precondition=ONLY,
            proof="it is running, and boots next",
            effect=Effect.INTERRUPTS,
            repeatable=True,
            case=Case.UNHEALTHY,
        ),
        Step(
            "check-back",
            "Check whether the old system needs a reboot",
            f"{ssh}realpath ...",
            LIMIT,
            precondition=ONLY,
            case=Case.UNHEALTHY,
        ),
        Step(
            "reboot-back",
            "Reboot into the old system",
            f"{ssh}systemctl reboot",
            LIMIT,
            precondition=booted,
            proof="the boot id has changed",
            effect=Effect.STOPS_MACHINE,
            case=Case.UNHEALTHY,
        ),
        Step(
            "wait-old",
            "Wait until the old system answers",
            boot_id,
            BACK_LIMIT,
            precondition=booted,
            case=Case.UNHEALTHY,
        ),
        gate_step("see-back", site, method.settle, 0, case=Case.UNHEALTHY),
    )


def _bmc_steps(node: str, site: Site, boot_id: str) -> tuple[Step, ...]:
    try:
        calls = [site.machines.describe(node, action) for action in (PowerAction.SOFT, PowerAction.CYCLE)]
    except BmcError:
        return ()
    silent = f"{ONLY}, and it does not answer"
    return (
        Step(
            "power-cycle",
            "Boot the old system through the BMC: press the power button, or cut the power if the node is dead",
            ", or ".join(calls),
            RESTART_TIMEOUT,
            precondition=silent,
            effect=Effect.STOPS_MACHINE,
            case=Case.UNHEALTHY,
        ),
        Step("wait-back", "Wait until it answers", boot_id, BACK_LIMIT, precondition=silent, case=Case.UNHEALTHY),
    )


async def go_back(work: NodeWork, change: Change, why: NodeFailedError | None) -> NodeFailedError:
    """Run the steps of `back_steps`. Return the error that describes the node's final state: a `LeftOutError` unless
    it is as healthy as before.

    Args:
        why: the reason; None after a restart of the engine, which reads it from the journal.
    """
    reason = await work.remember("check-why", lambda: _why(work, change, why), Reason)
    if why is not None:
        work.update(evidence=why.evidence, remedy=why.remedy)
    work.update(message="")
    try:
        if not work.history.was_begun("reboot-back"):
            found = await _reach(work, change)
            reason = _unless_locked_up(work, reason, found.lock_up)
            reason = await _with_hindsight(work, change, reason)
            reason = await _unless_power_was_cut(work, reason, was_off=found.was_off)
        await work.act("go-back", lambda: _restore(work, change, reason), restores=True)
        if boot := await work.remember("check-back", lambda: _boot_to_end(work, change), str):
            await work.act("reboot-back", lambda: reboot(work, boot), seen=lambda: rebooted(work, boot), restores=True)
            await work.look(
                "wait-old",
                lambda: wait_for_boot(work, System(other_than=boot, toplevel=change.old.default), "reboot-back"),
            )
        work.log(await run_gate_step(work, "see-back", lambda: _see_back(work, change, reason)))
    except NodeFailedError as error:
        if work.record.steps[-1].result is StepResult.DONE:  # else a refusal between two steps looks like a success
            work.amend(StepResult.FAILED, error.message)
        left_out = await _left_out(work, change, reason, error)
        faults = error.faults if isinstance(error, UnhealthyError) else Faults()
        text = left_out.message.rstrip(".")
        if await _acquit(work, change, reason, faults.hardware):
            return LeftOutError(left_out.id, f"{text}. {_SAME_FAULT}", left_out.evidence)
        if faults != faults.hardware and _rejects(change, reason.id) and not reason.untried:
            return LeftOutError(left_out.id, f"{text}. {_MAY_HAVE_MIGRATED}", left_out.evidence, left_out.remedy)
        return left_out
    old = f"generation {change.old.number}"
    work.update(after=f"{old} again")
    state = "healthy again" if change.method.purpose is Purpose.CHANGE else "as it was before"
    text = f"{reason.message.rstrip('.')}. Rolled back to {old}"
    if await _acquit(work, change, reason, await _older_faults(work, change, reason)):
        return NodeFailedError(reason.id, f"{text}. {_SAME_FAULT}", work.record.evidence)
    return NodeFailedError(reason.id, f"{text}; {state}", work.record.evidence, work.record.remedy)


async def _older_faults(work: NodeWork, change: Change, reason: Reason) -> Faults:
    """Return the faults that the old system had before the change, and still has. Only a new system must fix them."""
    # A drain stops services, and some of them end with an error.
    if not reason.faults.subjects or was_drained(work.node, work.site):
        return Faults()
    try:
        return Faults.of(older_problems(await sample_of(work.node, work.site), change.before))
    except CommandError:
        return Faults()


async def _acquit(work: NodeWork, change: Change, reason: Reason, innocent: Faults) -> bool:
    """Take back the new system's rejection if all of its faults are `innocent`. Return whether they are.

    Args:
        innocent: faults from before the change, or of hardware. It is not enough that the old system has a fault
            afterwards, since it may refuse the data that the new one has migrated.
    """
    if not reason.faults.are_all_in(innocent):
        return False
    if _rejects(change, reason.id):
        with work.uncancelled(), contextlib.suppress(CommandError):
            await mark(work, {change.new.system: reason.earlier_mark})
    return True


async def _facts_if_reached(work: NodeWork) -> SystemFacts | None:
    try:
        return await observe_nixos(work.node, work.site) if system(work).connected else None
    except (CommandError, NodeFailedError):
        return None


async def _with_hindsight(work: NodeWork, change: Change, reason: Reason) -> Reason:
    """Return the reason now that the node answers. A machine that has crashed is merely unreachable at first."""
    if reason.untried:
        return reason
    if work.history.begun("power-cycle"):
        lines = await lines_before_boot(work, quoted=work.record.evidence)
        work.update(evidence=tuple(dict.fromkeys((*work.record.evidence, *lines))))
    elif (facts := await _facts_if_reached(work)) is not None and on_trial(work, change).was_reset(facts):
        reset = await reset_error(work)
        earlier = () if reason.id == reset.id else (reason.message,)
        reason = Reason(reset.id, reset.message)
        work.keep("check-why", reason, message=reason.message)
        work.update(evidence=(*earlier, *reset.evidence), remedy="")
    return reason


async def _left_out(work: NodeWork, change: Change, reason: Reason, error: NodeFailedError) -> LeftOutError:
    """Return the error of a node whose rollback has ended with `error`, and record what it runs."""
    facts, old = await _facts_if_reached(work), f"generation {change.old.number}"
    if facts is not None and change.is_overtaken(facts):
        work.update(after="somebody else's system")
        error = overtaken_error(work, facts)
        return LeftOutError(error.id, error.message, (*error.evidence, reason.message), error.remedy)
    if facts is not None and facts.running == change.old.running and work.history.begun("see-back"):
        work.update(after=f"{old} again")
        text = f"{reason.message.rstrip('.')}. It is running {old} again, but {without_node(error.message, work.node)}"
    else:
        work.update(after="not known")
        is_still_off = work.site.state(work.node).power.value is Power.OFF
        is_left_off = is_still_off and error.id == "refused" and work.machine_faults.get(reason.id) == POWER_LOST
        why = "the machine was left off" if is_left_off else error.message  # the refusal would repeat the cause
        text = f"{reason.message.rstrip('.')}; the rollback to {old} failed: {why}"
    return LeftOutError(reason.id, text, work.record.evidence, work.record.remedy)


async def _why(work: NodeWork, change: Change, why: NodeFailedError | None) -> Reason:
    if why is None:
        return Reason("uncertain", "the engine was restarted during the rollback")
    boot = trial_boot(work) if _has_failed(work, "wait-system") else None
    stopped_in_firmware = boot is not None and boot.dead_end and not boot.is_past_firmware and not boot.halted
    faults = why.faults if isinstance(why, UnhealthyError) else Faults()
    earlier = known_marks(work.node, work.site.memory).marks.get(change.new.system, Mark.NONE)
    if earlier is Mark.UNTRIED:  # it has been tried now
        earlier = Mark.NONE
    return Reason(why.id, why.message, untried=stopped_in_firmware, faults=faults, earlier_mark=earlier)


def _has_failed(work: NodeWork, step: str) -> bool:
    last = work.history.last(step)
    return last is not None and last.result is StepResult.FAILED


async def _unless_power_was_cut(work: NodeWork, reason: Reason, *, was_off: bool) -> Reason:
    """Return a power cut as the reason if the node went down without a command, and other nodes did so with it."""
    went_down = was_off or reason.id in (RESET, POWER_CUT) or _has_failed(work, "check-system")
    if reason.untried or not went_down:
        return reason
    trial_began = work.history.begun("arm") or work.history.begun("boot-once")
    failed_step = max((step.begin for step in work.whole.steps if step.result is StepResult.FAILED), default=0.0)
    victims = await fellow_victims(work, since=max(trial_began, failed_step - SAME_CUT))
    if not victims:
        return reason
    named = units.first_few(victims)
    text = f"{work.node} went down together with {named}, as in a power cut. The new system is untried, not rejected"
    id_ = RESET if reason.id == RESET else POWER_CUT  # scripts know a restart by that id, whatever caused it
    cut = Reason(id_, text, untried=True)
    work.keep("check-why", cut, message=cut.message)
    work.update(evidence=(reason.message,), remedy="")
    return cut


def _unless_locked_up(work: NodeWork, reason: Reason, lock_up: MachineFault | None) -> Reason:
    """Return a lock-up as the reason, in place of the lost contact that it has caused. A health gate fails before
    monitoring shows it."""
    if lock_up is None or not may_have_lost_machine(reason.id):
        return reason
    reason = msgspec.structs.replace(reason, message=lock_up.message)
    work.keep("check-why", reason, message=reason.message)
    work.machine_faults[reason.id] = lock_up.finding
    work.update(remedy="")
    return reason


async def _reach(work: NodeWork, change: Change) -> _Found:
    """Wait until the node answers, and boot it by its BMC if it does not. While its rollback timer is armed, it gets
    time to come back without help; a boot that was waited for in vain has had its time."""
    if work.history.was_begun("power-cycle") or _has_failed(work, "wait-system"):
        patience = 0.0
        # A system that came up and then crashed has begun another boot, for which nobody has waited.
        silent = SILENCE if restarts_after_crash(work.site.state(work.node), time.time()) else 0.0
    else:
        patience, silent = PATIENCE if work.history.begun("disarm") else silence(change.method), SILENCE
    signs = await work.look("read-answers", lambda: wait_for_life(work, patience, silent))
    if signs.life is Life.ANSWERS:
        return _Found()
    found = _Found(work.site.state(work.node).power.value is Power.OFF, find_lock_up(work.node, work.site))
    require_restartable(work, signs)
    if not work.is_planned("power-cycle"):
        raise NodeFailedError("no-bmc", "it is not responding, and had no BMC when the operation started")
    before = work.recall("read-boot", str) or ""
    try:
        observe = partial(signs_of, work.node, work.site)
        await restart_for_rollback(work, "power-cycle", signs, observe, seen=lambda: _cycled(work))
    except NotNeededError:
        return await _reach(work, change)
    await work.look(
        "wait-back", lambda: wait_for_boot(work, System(other_than=before, toplevel=change.old.default), "power-cycle")
    )
    return found


async def _cycled(work: NodeWork) -> bool:
    """Whether the power was cycled before the engine restarted. A boot that began after the command shows that it
    was."""
    return boot_after(work, "power-cycle") is not None


async def _restore(work: NodeWork, change: Change, reason: Reason) -> None:
    """Undo what was changed. The old system is activated first, since that needs no free space. That is done even if
    the node already runs it, because a failed activation may have left services stopped."""
    old = change.old
    cause = reason.id
    await disarm(work)
    try:
        await observe_own(work, change)
        if reason.untried:
            await mark(work, {change.new.system: Mark.UNTRIED})
        elif _rejects(change, cause):
            await mark(work, {change.new.system: Mark.REJECTED})
        await activate(work, old.running, "test")
    except NodeFailedError:
        await restore_loader(work, change, cause)  # so that a reboot still leads back
        raise
    await restore_loader(work, change, cause)


def _rejects(change: Change, cause: str) -> bool:
    """Whether an error counts against the new system. One that did not help an unhealthy node need not be broken."""
    return cause not in ("", NO_HELP, *_NOT_THE_SYSTEMS_FAULT) and change.new.system != change.old.default


async def restore_loader(work: NodeWork, change: Change, cause: str = "") -> None:
    """Make the old system the profile's and the boot default again, if either was touched, or names a rejected system.
    A default that somebody else has set stays. `cause`: the id of the change's error."""
    facts = await observe_nixos(work.node, work.site)
    boots_new = facts.next == change.new.system
    if not (work.history.begun("boot-once") or work.history.begun("switch") or (boots_new and _rejects(change, cause))):
        return
    if change.is_overtaken(facts) and not boots_new:  # only our choice for one boot must go
        theirs = Target(facts.next, facts.generation)
        await verify_default(work, await read_loader(work, facts.next), theirs, facts.running)
        return
    old = Target(change.old.default, change.old.number)
    if cause == LOADER_FAILED:
        await _delete_added(work, change, old)
    try:
        await make_default(work, old, change.old.running)
    except NodeFailedError as error:
        if error.id == NOT_BEGUN or not await _delete_added(work, change, old):
            raise
        await make_default(work, old, change.old.running)


async def _delete_added(work: NodeWork, change: Change, old: Target) -> bool:
    """Delete the generation that the change has added; return whether there was one. Each write of the boot loader
    copies the kernels of all generations, so one that does not fit would let all later writes fail."""
    host = system(work)
    own = [each for each in await read_history(host) if not each.profile and not change.new.number]
    if added := [each.number for each in own if each.system == change.new.system and each.number > old.number]:
        await ask_batch(host, (profile_argv(old), Required(delete_argv(added))), limit=LIMIT)
        work.log(f"deleted generation {added[-1]}, which has no boot entry")
    return bool(added)


async def _boot_to_end(work: NodeWork, change: Change) -> str:
    """Return the id of the present boot if the old system needs another: the node refused to activate it, or runs
    the kernel that this operation booted. Else return ""."""
    facts = await observe_own(work, change)
    new_kernel = work.history.begun("reboot") and facts.booted in (change.new.system, change.runs)
    needed = facts.running != change.old.running or (
        new_kernel and await read_changes(system(work), change.old.running)
    )
    return await read_boot_id(work) if needed else ""


async def _see_back(work: NodeWork, change: Change, reason: Reason) -> str:
    """Check that the old system runs and is as healthy as before.

    Raises:
        NodeFailedError: "generation-drift", and those of the gate.
    """
    old = change.old
    facts = await observe_nixos(work.node, work.site)
    if facts.running == old.default != old.running:  # a specialisation, or a system without a generation
        await activate(work, old.running, "test")
        facts = await observe_nixos(work.node, work.site)
    if facts.running != old.running:
        text = f"{work.node} is not running the old system"
        raise NodeFailedError("generation-drift", text, (f"{facts.running} instead of {old.running}",))
    settle = change.method.settle
    # A unit that fails only after a while gets that time on the old system, too.
    has_failed_unit = reason.id == "activation-failed" and bool(reason.faults.subjects)
    soak = soak_of(0, settle) if has_failed_unit else 0
    return await wait_healthy(work, Subject.of(facts), change.before, settle, soak, regressions, offers_ignore=False)
