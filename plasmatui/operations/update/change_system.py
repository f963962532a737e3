"""The one way to change a node's system. The update, rollback and recover operations only choose the target.

The target is pinned against garbage collection, the node is drained, and the system is tried so that it can be rolled
back: a `test` activation with the node's own timer, or a one-time boot. It becomes permanent only after the health
gate, and is marked as good or rejected. Until then a reboot returns to the old system.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator

import msgspec

from plasmatui.model import consequences
from plasmatui.model.command import CommandError, shown
from plasmatui.model.consequences import Reboot
from plasmatui.model.facts import SystemFacts
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.system import Mark
from plasmatui.model.words import RebootRule
from plasmatui.nix import generations, system_history, trials
from plasmatui.nix.generations import PROFILE
from plasmatui.operations.disk_unlock.initrd_key import initrd_key_steps, send_initrd_key
from plasmatui.operations.disk_unlock.passphrase import DISK_LOCKED
from plasmatui.operations.drain.rolling_steps import LeftOutError, back_step, in_maintenance, out_steps
from plasmatui.operations.health_gate.gate import before_step, gate_step, remember_health, sample_of
from plasmatui.operations.health_gate.verdict import NodeHealth, ailments
from plasmatui.operations.rollback.automatic_rollback import back_steps, go_back, restore_loader
from plasmatui.operations.runner.errors import LastingHazardError, NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.activation import NOT_BEGUN, activate
from plasmatui.operations.update.boot_entries import (
    make_default,
    profile_argv,
)
from plasmatui.operations.update.boot_state import NO_WAY_BACK, BootState, read_boot_state, refusal
from plasmatui.operations.update.change_method import Change, Method, OldSystem, Purpose, Target
from plasmatui.operations.update.generations import LIMIT, mark, read_history
from plasmatui.operations.update.health_gates import pass_gate
from plasmatui.operations.update.trial_activation import disarm, live_trial, not_live, trial_steps, try_new
from plasmatui.operations.update.trial_reboot import boot_new, only_if, reboot_steps
from plasmatui.operations.update.trial_state import observe_own, require_on_trial
from plasmatui.remote.batch import Required
from plasmatui.remote.retrying import ask

_DISTURBING = ("arm", "boot-once", "switch")
_STILL_ON_TRIAL = "it will run the new system until its next boot. Run the command again to make it permanent"


class Start(msgspec.Struct, frozen=True):
    """What a change reads at the node's turn; see `Change`."""

    old: OldSystem
    runs: str
    boot_changes: tuple[consequences.Change, ...] = ()
    found: SystemFacts | None = None
    boots_on_trial: bool = False

    def __str__(self) -> str:
        return str(self.old)


def pin_step(node: str) -> Step:
    """Return the step of `pinned`."""
    command = f"ssh {node} {' '.join(system_history.pin_argv('TOPLEVEL', 'new'))}"
    return Step(
        "pin",
        "Protect the new system from garbage collection until the operation ends",
        command,
        LIMIT,
        effect=Effect.HARMLESS,
        repeatable=True,
    )


def change_steps(method: Method, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps of `change_system`. Those of the rollback run only if the new system is unhealthy."""
    ssh = f"ssh {node} "
    read = Step(
        "read-running",
        "Record the current system, for a rollback",
        f"{ssh}realpath /run/current-system/init",
        LIMIT,
    )
    permanent = (
        *_delete_step(node, site),
        Step(
            "switch",
            "Make the new system the default for the next boot"
            if method.next_boot
            else "Make the new system permanent",
            f"{ssh}nix-env -p {PROFILE} --set TOPLEVEL; {ssh}TOPLEVEL/bin/switch-to-configuration boot",
            3.0 * trials.TRIAL_LIMIT,
            proof="the boot loader reports the new system as its default",
            effect=Effect.HARMLESS,
            phase=Phase.SWITCH if method.next_boot else Phase.CHECK,
            repeatable=True,
        ),
        Step(
            "verify-system",
            "Check which system is running, and which boots next",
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
            f"{ssh}{' '.join(system_history.pin_argv('OLD', 'old'))}",
            3 * LIMIT,
            effect=Effect.HARMLESS,
            phase=Phase.SWITCH,
            repeatable=True,
        ),
        *((*trial_steps(method, node), gate_step("see-health", site, method.settle, method.soak)) if live else ()),
        *reboot_steps(method, node, site),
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
        await ask(system(work), system_history.pin_argv(target.system, "new"), limit=LIMIT, check=True)

    if work.history.was_done("pin") or not has_begun(work):  # else version 0.2.0 began it, and it may not answer now
        await work.act("pin", pin)
    try:
        yield
    except (NodeFailedError, NodeLeftError):
        await _unpin(work)
        raise
    await _unpin(work)


async def _unpin(work: NodeWork) -> None:
    if system(work).connected or not work.committed:  # a node that was lost would only delay the operation
        with work.uncancelled(), contextlib.suppress(CommandError):
            await ask(system(work), system_history.UNPIN_ARGV, limit=LIMIT)
            work.audit(f"ssh {work.node} {shown(system_history.UNPIN_ARGV)}", before="", after="")


async def change_system(
    work: NodeWork, method: Method, target: Target, state: BootState | None = None, entry_limit: int | None = None
) -> None:
    """Give the node another system, or leave it with the one that it runs. Call it inside `pinned`.

    Args:
        state: the node's boot state, if it was read just now. entry_limit: see `loader.no_way_back`.

    Raises:
        NodeFailedError: with the reason, and what the node runs now.
        NodeLeftError: the operation was cancelled before the node was disrupted.
    """
    if any(map(work.history.was_begun, _DISTURBING)):
        work.commit()
    start = await _remember_start(work, method, target, state, entry_limit)
    await send_initrd_key(work)
    if method.next_boot:
        change = Change(method, start.old, target, start.runs, NodeHealth(), found=start.found)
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
    change = Change(
        method, start.old, target, start.runs, before, start.boot_changes, start.found, start.boots_on_trial
    )
    insist, asks = method.purpose is Purpose.CHANGE, method.purpose is Purpose.ATTEMPT
    async with in_maintenance(work, method, method.lifecycle, insist=insist, asks=asks):
        if work.history.was_begun("check-why"):
            raise await go_back(work, change, None)
        try:
            unhealthy = await _try(work, change)
            await _make_permanent(work, change, live=_runs_new(work, change))
        except NodeFailedError as error:
            raise await _after_failure(work, change, error) if work.committed else error from None
        if unhealthy:
            text = f"{work.node} is running {work.record.after}, and is still unhealthy: {unhealthy}"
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
        why = state.no_way_back(old, entry_limit) if reboots else ""
        if why and not method.may_go_without_way_back:
            raise NodeFailedError(NO_WAY_BACK, f"{work.node} was not changed: {refusal(why)}")
        return Start(old, state.runs, state.changes, state.facts, boots_on_trial=reboots and not why)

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
            work.skip("see-health", "it is running its old system")
        elif work.history.was_begun("check-reboot"):  # it may be rebooting
            work.done_before("see-health")
        else:
            unhealthy = await pass_gate(work, change, "see-health", last=False)
    if await boot_new(work, change):
        unhealthy = await pass_gate(work, change, "see-health-again", last=True)
    elif method.reboot is not RebootRule.NEVER:
        work.skip("see-health-again", "it was not rebooted")
    return unhealthy


async def _keep_old(work: NodeWork, change: Change) -> None:
    old, facts = change.old, await observe_own(work, change)
    good = change.before.works and facts.running == old.running and (old.specialisation or old.running == old.default)
    await mark(work, {old.default: Mark.GOOD} if good else {}, (Required(system_history.pin_argv(old.running, "old")),))


async def _after_failure(work: NodeWork, change: Change, error: NodeFailedError) -> NodeFailedError:
    """Roll the node back, with these exceptions:

    - If the node is healthy and only its reboot was refused, it keeps the new system.
    - If it was refused for lost storage or a stopped service, it stays on trial. A rollback would start its services.
    - If the guard refused before the activation, it still runs the old system.
    - An activation that was not begun has left nothing to undo.
    - A node that a person left at its passphrase prompt cannot be reached.
    """
    if error.id == DISK_LOCKED:
        work.update(after="not known")
        text = f"{error.message} Once unlocked, it will run the new system until its next boot"
        return LeftOutError(error.id, text, remedy=error.remedy)
    if error.id == NOT_BEGUN:
        return await _leave_unchanged(work, change, error)
    if error.id != "refused":
        return await go_back(work, change, error)
    if work.history.begun("see-health") and isinstance(error, LastingHazardError):
        with contextlib.suppress(CommandError, NodeFailedError):
            await restore_loader(work, change)
        return NodeFailedError("refused", f"{error.message}; {_STILL_ON_TRIAL}")
    if work.history.begun("see-health"):
        try:
            await pass_gate(work, change, "see-health", last=True)  # it has left units and the soak to the reboot
            await _make_permanent(work, change, live=True)
        except NodeFailedError as failure:
            text = f"{failure.message}. Its reboot was refused: {error.message}"
            return await go_back(work, change, NodeFailedError(failure.id, text, failure.evidence, failure.remedy))
        text = (
            f"{error.message}. The node is running the new system, but still needs a reboot. Run `plasmatui reboot "
            f"{work.node}`."
        )
        return NodeFailedError("refused", text)
    with contextlib.suppress(CommandError, NodeFailedError):  # a rollback would only activate the running system
        await disarm(work)
        await restore_loader(work, change)
    return NodeFailedError("refused", f"{error.message}; it is running its old system", error.evidence)


async def _leave_unchanged(work: NodeWork, change: Change, error: NodeFailedError) -> NodeFailedError:
    """Remove the timer and restore the profile after a change whose activation never started. No other activation is
    tried: the same lock or check would stop it."""
    old = change.old
    try:
        if work.history.begun("arm"):
            await disarm(work)
        if work.history.begun("boot-once") or work.history.begun("switch"):
            await observe_own(work, change)
            await ask(system(work), profile_argv(Target(old.default, old.number)), limit=LIMIT, check=True)
    except (CommandError, NodeFailedError) as failure:
        work.log(failure.message)
    state = "nothing was changed on it"
    if work.history.begun("see-health") or work.history.begun("reboot"):
        state = _STILL_ON_TRIAL
    return NodeFailedError(error.id, f"{error.message}; {state}", error.evidence, error.remedy)


async def _make_permanent(work: NodeWork, change: Change, *, live: bool) -> None:
    """Make the new system the profile's and the boot default. `live`: it runs, and has passed the gate."""
    if keep := work.site.inventory().policy.keep_generations:
        await work.act("delete-old", lambda: _delete_old(work, change, keep))
    await work.act("switch", lambda: _switch(work, change, live=live))
    if work.history.was_done("verify-system"):  # see `pass_gate`
        work.done_before("verify-system")
    else:
        await work.look("verify-system", lambda: _verify(work, change, live=live))


async def _delete_old(work: NodeWork, change: Change, keep: int) -> None:
    host = system(work)
    known = await read_history(host)
    facts = await observe_own(work, change)
    own = [each for each in reversed(known) if not each.profile]
    keep -= all(each.system != change.new.system for each in own)  # the next step adds it as a generation
    never = (change.old.default, change.new.system, facts.base, facts.booted, facts.profile)
    if old := [each.number for each in own[keep:] if each.system not in never]:
        await ask(host, generations.delete_argv(old), limit=LIMIT, check=True)
        work.log(f"deleted generations {', '.join(map(str, old))}")


async def _switch(work: NodeWork, change: Change, *, live: bool) -> None:
    """Write the boot loader. The system is not activated again: that would repeat its scripts and one-time jobs.

    Raises:
        NodeFailedError: "bootloader-failed", and as `require_on_trial`.
    """
    work.commit()
    good = live and (change.before.works or not ailments(await sample_of(work.node, work.site)))
    await (require_on_trial if live else observe_own)(work, change)
    await make_default(work, change.new, change.runs)
    if live and change.runs != change.new.system:  # else the next boot would leave the specialisation that has passed
        await activate(work, change.runs, "boot")
    if good:
        cured = change.method.purpose is not Purpose.CHANGE
        await mark(work, {**({change.old.default: Mark.REJECTED} if cured else {}), change.new.system: Mark.GOOD})


async def _verify(work: NodeWork, change: Change, *, live: bool) -> None:
    """Check that the new system boots next, and that it runs if it should. Put the result into the record.

    Raises:
        NodeFailedError: "generation-drift".
    """
    facts = await observe_own(work, change)
    if live:
        await require_on_trial(work, change, facts)
    if facts.profile != change.new.system:
        raise NodeFailedError(
            "generation-drift",
            f"{work.node} is not running, or would not boot, the new system",
            (f"it is running {facts.running} and would boot {facts.profile}, but both should be {change.new.system}",),
        )
    if not live and (why := not_live(work)):
        work.update(message=f"{why}. The node will run its old system until you run `plasmatui reboot {work.node}`")
    elif live and facts.reboot_needed:
        work.update(message="; ".join(filter(None, (work.record.message, "reboot to use its kernel"))))
    if (warning := live_trial(work).warning) not in work.record.message:
        work.update(message="; ".join(filter(None, (work.record.message, warning))))
    work.update(after=f"generation {facts.generation}{'' if live else ' at the next boot'}")
