"""The one way to change a node's system. `update`, `rollback` and `recover` only choose the target.

The target is pinned against garbage collection, the node is drained, and the system is tried with a way back: a `test`
activation with the node's own timer, or a one-time boot. It becomes permanent only after the health gate, and is
marked as good or rejected. Until then a reboot returns to the old system.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator

import msgspec

from plasmatui.model import consequences
from plasmatui.model.command import CommandError, shown
from plasmatui.model.consequences import Reboot
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.system import Mark
from plasmatui.model.words import RebootRule, StepResult
from plasmatui.nix import generations, history, loader, trials
from plasmatui.nix.generations import PROFILE
from plasmatui.operations.members.gate import before_step, gate_step, remember_health, sample_of, wait_healthy
from plasmatui.operations.members.passphrase import DISK_LOCKED
from plasmatui.operations.members.verdict import NodeHealth, Problem, Sample, ailments, problems, regressions
from plasmatui.operations.runner.endings import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.rolling import LeftOutError, back_step, in_maintenance, out_steps, was_drained
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.runner.work import NodeWork
from plasmatui.operations.update.activation import NOT_BEGUN, Argvs, activate_between, require_success, unit_of
from plasmatui.operations.update.boot_entries import (
    loader_after,
    make_default,
    profile_argv,
    undoing_choices,
    verify_default,
)
from plasmatui.operations.update.boot_state import NO_WAY_BACK, BootState, read_boot_state, refusal
from plasmatui.operations.update.generations import LIMIT, mark, observe_nixos, read_history
from plasmatui.operations.update.go_back import back_steps, go_back, restore_loader
from plasmatui.operations.update.initrd_key import initrd_key_steps, send_initrd_key
from plasmatui.operations.update.method import NO_HELP, Change, Method, OldSystem, Purpose, Target
from plasmatui.operations.update.reboots import boot_new, only_if, reboot_steps
from plasmatui.operations.update.trial import disarm, not_live, trial_steps, try_new
from plasmatui.remote.asking import ask
from plasmatui.remote.batch import Required, ask_batch

_DISTURBING = ("arm", "boot-once", "switch")


class Start(msgspec.Struct, frozen=True):
    """What a change reads at the node's turn; see `Change`."""

    old: OldSystem
    runs: str
    boot_changes: tuple[consequences.Change, ...] = ()

    def __str__(self) -> str:
        return str(self.old)


def pin_step(node: str) -> Step:
    """Return the step of `pinned`."""
    command = f"ssh {node} {' '.join(history.pin_argv('TOPLEVEL', 'new'))}"
    return Step(
        "pin",
        "Protect the new system from garbage collection until the operation ends",
        command,
        LIMIT,
        effect=Effect.HARMLESS,
        repeatable=True,
    )


def change_steps(method: Method, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps of `change_system`. Those of the way back run only if the new system is unhealthy."""
    ssh = f"ssh {node} "
    read = Step(
        "read-running",
        "Record the system that it runs now, for a rollback",
        f"{ssh}realpath /run/current-system/init",
        LIMIT,
    )
    action = "boot" if method.next_boot else "switch"
    permanent = (
        *_delete_step(node, site),
        Step(
            "switch",
            "Make the new system the default for the next boot"
            if method.next_boot
            else "Make the new system permanent",
            f"{ssh}nix-env -p {PROFILE} --set TOPLEVEL; {ssh}TOPLEVEL/bin/switch-to-configuration {action}",
            3.0 * trials.TRIAL_LIMIT,
            proof="the boot loader reports the new system as its default",
            effect=Effect.HARMLESS,
            phase=Phase.SWITCH if method.next_boot else Phase.CHECK,
            repeatable=True,
        ),
        Step(
            "verify-system",
            "Check which system runs, and which boots next",
            f"{ssh}realpath /run/current-system",
            LIMIT,
        ),
    )
    if method.next_boot:
        return (read, *initrd_key_steps(node, site), *permanent)
    live = method.reboot is not RebootRule.INSTEAD
    return (
        read,
        *initrd_key_steps(node, site),
        before_step(),
        *out_steps(method, node, site),
        Step(
            "pin-old",
            "Protect the running system from garbage collection, and mark it as good if it is healthy",
            f"{ssh}{' '.join(history.pin_argv('OLD', 'old'))}",
            3 * LIMIT,
            effect=Effect.HARMLESS,
            phase=Phase.SWITCH,
            repeatable=True,
        ),
        *((*trial_steps(method, node), gate_step("see-health", site, method.settle, method.soak)) if live else ()),
        *reboot_steps(method, node),
        *(
            ()
            if method.reboot is RebootRule.NEVER
            else (gate_step("see-health-again", site, method.settle, method.soak, case=only_if(method)),)
        ),
        *permanent,
        *back_steps(method, node, site),
        *back_step(method, node, site),
    )


def _delete_step(node: str, site: Site) -> tuple[Step, ...]:
    """Return the step that deletes old generations before the boot loader is written; none if the inventory keeps
    all."""
    keep = site.inventory().policy.keep_generations
    text = f"Delete old generations: keep the newest {keep}, the running one and the previous one"
    call = f"ssh {node} nix-env -p {PROFILE} --delete-generations OLD..."
    return (Step("delete-old", text, call, LIMIT, effect=Effect.HARMLESS, repeatable=True),) if keep else ()


def has_begun(work: NodeWork) -> bool:
    """Whether the change had its turn before the engine restarted. It must then be finished."""
    return work.history.drained() or any(map(work.history.was_begun, _DISTURBING))


@contextlib.asynccontextmanager
async def pinned(work: NodeWork, target: Target) -> AsyncIterator[None]:
    """Keep the target from the node's garbage collector during the enclosed steps, which may wait for days."""

    async def pin() -> None:
        await ask(system(work), history.pin_argv(target.system, "new"), limit=LIMIT, check=True)

    if work.history.was_done("pin") or not has_begun(work):  # else version 0.2.0 began it, and it may not answer now
        await work.act("pin", pin)
    try:
        yield
    except (NodeFailedError, NodeLeftError):
        await _unpin(work)
        raise
    await _unpin(work)


async def _unpin(work: NodeWork) -> None:
    if system(work).connected or not work.committed:  # a node that was lost would only make the order wait
        with work.uncancelled(), contextlib.suppress(CommandError):
            await ask(system(work), history.UNPIN_ARGV, limit=LIMIT)
            work.audit(f"ssh {work.node} {shown(history.UNPIN_ARGV)}", before="", after="")


async def change_system(
    work: NodeWork, method: Method, target: Target, state: BootState | None = None, entry_limit: int | None = None
) -> None:
    """Give the node another system, or leave it with the one that it runs. Call it inside `pinned`.

    Args:
        state: the node's, if it was read just now. entry_limit: see `loader.no_way_back`.

    Raises:
        NodeFailedError: with the reason, and what the node runs now.
        NodeLeftError: the operation was cancelled before the node was disturbed.
    """
    if any(map(work.history.was_begun, _DISTURBING)):
        work.commit()
    start = await _remember_start(work, method, target, state, entry_limit)
    await send_initrd_key(work)
    if method.next_boot:
        change = Change(method, start.old, target, start.runs, NodeHealth())
        try:
            await _make_permanent(work, change, live=False)
        except NodeFailedError as error:
            if error.id == NOT_BEGUN:
                raise await _leave_unchanged(work, change, error) from None
            with contextlib.suppress(CommandError, NodeFailedError):  # the first error says more
                await restore_loader(work, change, error.id)
            raise
        return
    before = await remember_health(work, method.ignore_units)
    change = Change(method, start.old, target, start.runs, before, start.boot_changes)
    async with in_maintenance(work, method, method.lifecycle, insist=method.purpose is Purpose.CHANGE):
        if work.history.was_begun("check-why"):
            raise await go_back(work, change, None)
        try:
            unhealthy = await _try(work, change)
            await _make_permanent(work, change, live=_runs_new(work, change))
        except NodeFailedError as error:
            raise await _after_failure(work, change, error) if work.committed else error from None
        if unhealthy:
            text = f"{work.node} runs {work.record.after}, and is still unhealthy: {unhealthy}"
            raise NodeFailedError("service-unhealthy", text)


async def _remember_start(
    work: NodeWork, method: Method, target: Target, known: BootState | None, entry_limit: int | None
) -> Start:
    """Read what the node runs at its turn, not before: somebody may have changed it while it waited.

    Raises:
        NodeFailedError: `NO_WAY_BACK`, "generation-drift", "refused".
    """
    begun_by_version_020 = work.committed and not work.history.was_done("read-running")
    if begun_by_version_020 and (first := work.recall("read-system", OldSystem)) is not None:
        return Start(first, target.system)

    async def read() -> Start:
        state = known or await read_boot_state(work.node, work.site, target.system)
        old = state.running
        if old.specialisation and state.runs == target.system:
            work.update(message=f"it ran the specialisation {old.specialisation}, which the new system does not have")
        if not old.default:
            text = f"{work.node}: its system profile points to no system, so it could not be rolled back"
            raise NodeFailedError("generation-drift", text)
        if reboots := method.reboots(state.changes) is Reboot.YES:
            work.spare_own_host("reboot")
        if reboots and not method.may_go_without_way_back and (why := state.no_way_back(old, entry_limit)):
            raise NodeFailedError(NO_WAY_BACK, f"{work.node} was not changed: {refusal(why)}")
        return Start(old, state.runs, state.changes)

    return await work.remember("read-running", read, Start)


def _runs_new(work: NodeWork, change: Change) -> bool:
    return change.method.reboot is not RebootRule.NEVER or not not_live(work)


async def _try(work: NodeWork, change: Change) -> str:
    """Try the new system live, by a reboot, or both. Return what is still wrong on a node that is being rescued."""
    method = change.method
    if work.history.was_done("pin-old") or not work.committed:
        await work.act("pin-old", lambda: _keep_old(work, change))
    unhealthy = ""
    if method.reboot is not RebootRule.INSTEAD:
        await try_new(work, change)
        if not_live(work):
            work.skip("see-health", "it runs its old system")
        elif work.history.was_begun("check-reboot"):  # it may be rebooting
            work.done_before("see-health")
        else:
            unhealthy = await work.look("see-health", lambda: _gate(work, change, last=False))
    if await boot_new(work, change):
        unhealthy = await work.look("see-health-again", lambda: _gate(work, change, last=True))
    elif method.reboot is not RebootRule.NEVER:
        work.skip("see-health-again", "it was not rebooted")
    return unhealthy


async def _keep_old(work: NodeWork, change: Change) -> None:
    old = change.old
    good = change.before.works and (old.specialisation or old.running == old.default)
    await mark(work, {old.default: Mark.GOOD} if good else {}, (Required(history.pin_argv(old.running, "old")),))


async def _gate(work: NodeWork, change: Change, *, last: bool) -> str:
    """Wait until the node is healthy. Return what is still wrong on a node that is being rescued, or ""."""
    method = change.method
    last = last or method.reboots(change.boot_changes, live=not not_live(work)) is Reboot.NO
    if was_drained(work.node, work.site):
        await _start_services(work)
    if method.purpose is Purpose.CHANGE or not last:
        judge = problems if method.purpose is Purpose.CHANGE else regressions
        work.log(await wait_healthy(work, change.before, method.settle, method.soak if last else 0, judge))
        return ""
    await _start_services(work)
    try:
        work.log(await wait_healthy(work, change.before, method.settle, judge=_not_cured))
    except NodeFailedError as error:
        sample = await sample_of(work.node, work.site)
        if regressions(sample, change.before) or not (left := ailments(sample)):
            raise
        if method.purpose is Purpose.ATTEMPT:
            raise NodeFailedError(
                NO_HELP, f"{work.node}: the rollback to the previous system did not help", error.evidence
            ) from None
        return "; ".join(each.text for each in left[:3])
    return ""


def _not_cured(sample: Sample, before: NodeHealth) -> list[Problem]:
    return list(dict.fromkeys((*regressions(sample, before), *ailments(sample))))


async def _start_services(work: NodeWork) -> None:
    """Start the profile's services, so that the gate can judge them: an activation leaves a unit alone that had
    stopped before and has not changed."""
    sample = await sample_of(work.node, work.site)
    if units := [unit for name, unit in sample.services.items() if sample.unit_state(name) in ("inactive", "failed")]:
        programs = (("systemctl", "reset-failed", "--", *units), ("systemctl", "start", "--no-block", "--", *units))
        await ask_batch(system(work), programs, limit=LIMIT)


async def _after_failure(work: NodeWork, change: Change, error: NodeFailedError) -> NodeFailedError:
    """Roll the node back, with four exceptions. If the node is healthy and only its reboot was refused, it keeps the
    new system. If the guard refused before the activation, it still runs the old one. An activation that was
    not begun has left nothing to undo. And a node that a person left at its passphrase prompt cannot be reached."""
    if error.id == DISK_LOCKED:
        work.update(after="not known")
        return LeftOutError(error.id, f"{error.message} Once unlocked, it runs the new system until its next boot")
    if error.id == NOT_BEGUN:
        return await _leave_unchanged(work, change, error)
    if error.id != "refused":
        return await go_back(work, change, error)
    tried = work.history.last("see-health")
    if tried is not None and tried.result is StepResult.DONE:
        await _make_permanent(work, change, live=True)
        text = (
            f"{error.message}. The node runs the new system, but still needs a reboot. Run `plasmatui reboot "
            f"{work.node}`."
        )
        return NodeFailedError("refused", text)
    with contextlib.suppress(CommandError, NodeFailedError):  # a rollback would only activate the running system
        await disarm(work)
        await restore_loader(work, change)
    return NodeFailedError("refused", f"{error.message}; it runs its old system", error.evidence)


async def _leave_unchanged(work: NodeWork, change: Change, error: NodeFailedError) -> NodeFailedError:
    """Remove timer and profile of a change whose activation was not begun. No other activation is tried: the same
    lock or check would stop it."""
    old = change.old
    try:
        if work.history.begun("arm"):
            await disarm(work)
        if work.history.begun("boot-once") or work.history.begun("switch"):
            await ask(system(work), profile_argv(Target(old.default, old.number)), limit=LIMIT, check=True)
    except (CommandError, NodeFailedError) as failure:
        work.log(failure.message)
    state = "nothing was changed on it"
    if work.history.begun("see-health") or work.history.begun("reboot"):
        state = "it runs the new system until its next boot. Repeat the order to make it permanent"
    return NodeFailedError(error.id, f"{error.message}; {state}", error.evidence, error.remedy)


async def _make_permanent(work: NodeWork, change: Change, *, live: bool) -> None:
    """Make the new system the profile's and the boot default. `live`: it runs, and has passed the gate."""
    if keep := work.site.inventory().policy.keep_generations:
        await work.act("delete-old", lambda: _delete_old(work, change, keep))
    await work.act("switch", lambda: _switch(work, change, live=live))
    await work.look("verify-system", lambda: _verify(work, change, live=live))


async def _delete_old(work: NodeWork, change: Change, keep: int) -> None:
    host = system(work)
    known = await read_history(host)
    facts = await observe_nixos(work.node, work.site)
    own = [each for each in reversed(known) if not each.profile]
    keep -= all(each.system != change.new.system for each in own)  # the next step adds it as a generation
    never = (change.old.default, change.new.system, facts.base, facts.booted, facts.profile)
    if old := [each.number for each in own[keep:] if each.system not in never]:
        await ask(host, generations.delete_argv(old), limit=LIMIT, check=True)
        work.log(f"deleted generations {', '.join(map(str, old))}")


async def _switch(work: NodeWork, change: Change, *, live: bool) -> None:
    """Raises: NodeFailedError: "activation-failed": a unit has failed since the gate; "bootloader-failed"."""
    work.commit()
    new = change.new
    if not live:
        await make_default(work, new, change.runs)
        return
    before: Argvs = (profile_argv(new), *undoing_choices(work))
    units = [unit_of(work, change.runs, "switch")]
    if change.runs != new.system:  # older releases cannot make a specialisation the default
        await activate_between(work, new.system, "boot", before)
        before = ()
        units.append(unit_of(work, new.system, "boot"))
    done = await activate_between(work, change.runs, "switch", before, loader.ARGVS)
    await require_success(work, done, tuple(filter(change.before.excuses, done.outcome.units)))
    await verify_default(work, loader_after(done, new.system), new, change.runs)
    marks = {}
    if change.before.works or not ailments(await sample_of(work.node, work.site)):
        cured = change.method.purpose is not Purpose.CHANGE
        marks = {**({change.old.default: Mark.REJECTED} if cured else {}), new.system: Mark.GOOD}
    await mark(work, marks, tuple(map(generations.release_argv, units)))


async def _verify(work: NodeWork, change: Change, *, live: bool) -> None:
    """Check that the new system boots next, and that it runs if it should. Put the result into the record.

    Raises:
        NodeFailedError: "generation-drift".
    """
    facts = await observe_nixos(work.node, work.site)
    if facts.profile != change.new.system or (live and facts.running != change.runs):
        raise NodeFailedError(
            "generation-drift",
            f"{work.node} does not run, or would not boot, the new system",
            (f"it runs {facts.running} and would boot {facts.profile}, but both should be {change.new.system}",),
        )
    if not live and (why := not_live(work)):
        work.update(message=f"{why}. The node runs its old system until you run `plasmatui reboot {work.node}`")
    elif live and facts.reboot_needed:
        work.update(message="reboot to use its kernel")
    work.update(after=f"generation {facts.generation}{'' if live else ' at the next boot'}")
