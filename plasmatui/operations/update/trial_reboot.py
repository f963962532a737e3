"""Reboots into a new kernel so that it can be rolled back: boot it once, watch it, and only then make it the
default."""

from __future__ import annotations

import asyncio
import contextlib
import time

import msgspec

from plasmatui.model.command import CommandError
from plasmatui.model.consequences import Reboot
from plasmatui.model.facts import SystemFacts
from plasmatui.model.operation import Step
from plasmatui.model.step import Case, Effect, Phase
from plasmatui.model.words import RebootRule, Stage
from plasmatui.nix import trials
from plasmatui.operations.health_gate.judged_system import (
    Subject,
    lines_before_boot,
    reset_error,
    was_reset_by_watchdog,
)
from plasmatui.operations.power.started_boot import remember_boot
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.running_command import require_command_ended
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.activation import activate, require_activated
from plasmatui.operations.update.boot_entries import boot_once, read_loader
from plasmatui.operations.update.boot_state import BootState, read_boot_state
from plasmatui.operations.update.change_method import Change, Method
from plasmatui.operations.update.generations import LIMIT
from plasmatui.operations.update.trial_activation import not_live
from plasmatui.operations.update.trial_boot_wait import force_steps, wait_for_trial
from plasmatui.operations.update.trial_state import observe_own, require_on_trial
from plasmatui.remote.answers import is_unanswered, until_answered
from plasmatui.remote.batch import Guard, run_batch

BACK_LIMIT = 1800.0
"""Seconds from the reboot to SSH. Servers test their memory for minutes."""

INHIBIT_DELAY = 6.0
"""Seconds after which a requested reboot has begun: programs may delay it by five (logind.conf, InhibitDelayMaxSec)."""

_REBOOT = ("systemctl", "reboot")
_REBOOT_PAST_LOGIND = ("systemctl", "start", "--no-block", "--job-mode=replace-irreversibly", "reboot.target")
"""An orderly reboot that does not ask logind. Without polkit, logind 257 refuses root even with
`--check-inhibitors=no`."""

NOT_NEEDED = "nothing that a reboot changes"


class Need(msgspec.Struct, frozen=True):
    """Whether a node is rebooted for its new system, and the reasons in words."""

    reboots: bool
    reasons: tuple[str, ...] = ()

    def __str__(self) -> str:
        if self.reboots and self.reasons:
            return f"needs a reboot: {', '.join(self.reasons)}"
        return "as requested" if self.reboots else NOT_NEEDED


def only_if(method: Method) -> Case | None:
    """Return the case in which the steps of a reboot run, None if they always do."""
    return Case.REBOOT if method.reboot is RebootRule.AUTO else None


def reboot_steps(method: Method, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: check whether a reboot is needed, select the system for one boot, reboot, watch."""
    if method.reboot is RebootRule.NEVER:
        return ()
    ssh = f"ssh {node} "
    case = only_if(method)
    only = case or ""
    return (
        Step(
            "check-reboot",
            "Check whether it needs a reboot, such as for a new kernel, initrd or kernel parameters",
            f"{ssh}realpath /run/booted-system/kernel ...",
            LIMIT,
        ),
        Step(
            "boot-once",
            "Select the new system for the next boot only; the old one stays the default",
            f"{ssh}OLD/bin/switch-to-configuration boot; {ssh}bootctl set-oneshot ENTRY (GRUB: next_entry)",
            2.0 * trials.TRIAL_LIMIT,
            precondition=only,
            proof="the boot loader still reports the old system as its default",
            effect=Effect.HARMLESS,
            phase=Phase.REBOOT,
            repeatable=True,
            case=case,
        ),
        Step(
            "read-boot",
            "Read its boot id, to recognise the reboot",
            f"{ssh}cat /proc/sys/kernel/random/boot_id",
            LIMIT,
            precondition=only,
            case=case,
        ),
        Step(
            "reboot",
            "Reboot",
            f"{ssh}systemctl reboot",
            LIMIT,
            precondition=", and ".join(filter(None, (only, "the quorum guard still allows it"))),
            proof="the boot id has changed",
            effect=Effect.STOPS_MACHINE,
            case=case,
        ),
        Step(
            "wait-system",
            "Watch the boot until the new system answers on SSH",
            f"{ssh}cat /proc/sys/kernel/random/boot_id",
            BACK_LIMIT,
            precondition=only,
            case=case,
        ),
        *force_steps(node, site),
        Step(
            "check-system",
            "Check that it booted the new system",
            f"{ssh}realpath /run/booted-system",
            trials.TRIAL_LIMIT,
            precondition=only,
            case=case,
        ),
    )


async def boot_new(work: NodeWork, change: Change) -> bool:
    """Run the steps of `reboot_steps`. Return whether the node was rebooted.

    Raises:
        NodeFailedError: "refused": the guard does not allow the reboot now; a boot's finding if the boot stopped.
    """
    if change.method.reboot is RebootRule.NEVER:
        return False

    state: BootState | None = None

    async def check() -> Need:
        nonlocal state
        state = await read_boot_state(work.node, work.site, change.runs)
        await _require_undisturbed(work, change, state.facts)
        reasons = tuple(filter(None, (*(each.part for each in state.changes), not_live(work))))
        return Need(change.method.reboots(state.changes, live=not not_live(work)) is Reboot.YES, reasons)

    async def choose() -> None:
        work.commit()
        await _require_undisturbed(work, change)
        await boot_once(work, change, state or await read_boot_state(work.node, work.site, change.runs))

    async def read_boot() -> str:
        return (state.facts.boot_id if state is not None else "") or await read_boot_id(work)

    async def order_reboot() -> None:
        if (await _require_undisturbed(work, change)).boot_id != before:  # that boot may have used the choice up
            raise await reset_error(work)
        await reboot(work, before)

    if not (await work.remember("check-reboot", check, Need)).reboots:
        for id_ in ("boot-once", "read-boot", "reboot", "wait-system", "check-system"):
            work.skip(id_, NOT_NEEDED)
        return False
    await work.before_preparing("reboot")
    await work.act("boot-once", choose)
    before = await work.remember("read-boot", read_boot, str)
    await work.act("reboot", order_reboot, seen=lambda: rebooted(work, before))
    await wait_for_trial(work, change, before)
    await work.remember("check-system", lambda: _check(work, change), Subject)
    work.site.boots.stage(work.node, Stage.DISK_BOOT, "done", "the new system answers on SSH")
    return True


async def _require_undisturbed(work: NodeWork, change: Change, facts: SystemFacts | None = None) -> SystemFacts:
    """Return what the node runs before its reboot. Raises: as `require_on_trial`."""
    facts = await observe_own(work, change, facts)
    if work.history.begun("see-health"):
        await require_on_trial(work, change, facts)
    return facts


async def read_boot_id(work: NodeWork) -> str:
    """Return the id of the node's present boot. Raises `CommandError`."""
    return await until_answered(system(work).boot_id)


async def reboot(work: NodeWork, boot: str = "") -> None:
    """Tell the node to reboot, which ends the boot with the id `boot`. A new id shows later that it happened."""
    await require_command_ended(work)
    work.commit()
    remember_boot(work)
    work.site.boots.stage(work.node, Stage.REBOOT, "running", "systemctl reboot")
    try:
        await system(work).run(_reboot_argv(work), limit=LIMIT, check=True)
    except CommandError as error:
        if error.id != "ssh-timeout" and not is_unanswered(error):
            await work.hazards.require_not_busy()  # since systemd 257, a new inhibitor makes the command fail
            raise
        work.log(f"{error.message}; the reboot may be the cause")
        if boot and error.id != "ssh-timeout":
            await _reboot_if_unheard(work, boot)


def _reboot_argv(work: NodeWork) -> tuple[str, ...]:
    return _REBOOT_PAST_LOGIND if work.hazards.ignores_busy_node else _REBOOT


async def _reboot_if_unheard(work: NodeWork, boot: str) -> None:
    """Send the reboot command again if the same boot continues, and has not begun to shut down."""
    from plasmatui.remote.host import BOOT_ID, SHORT

    goes_on = Guard(("sh", "-c", "systemctl is-system-running | grep -qvx stopping"))
    again = (Guard(("grep", "-qx", boot, BOOT_ID)), goes_on, _reboot_argv(work))
    due = time.monotonic() + INHIBIT_DELAY
    # Its disk may have to be unlocked, so the wait for its boot must begin as soon as it refuses or ignores a login.
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(2 * SHORT):
            while True:
                try:
                    if await asyncio.wait_for(system(work).boot_id(), INHIBIT_DELAY) != boot:
                        return
                    if time.monotonic() >= due:
                        due = time.monotonic() + INHIBIT_DELAY
                        await run_batch(system(work), again, limit=LIMIT)
                        return
                except CommandError as error:
                    if not is_unanswered(error):  # a lost answer does not show that it goes down
                        return
                await asyncio.sleep(0.5)


async def rebooted(work: NodeWork, before: str) -> bool:
    """Whether a reboot that was requested before the engine restarted is in progress or done."""
    try:
        return await read_boot_id(work) != before
    except CommandError:
        return True


async def _check(work: NodeWork, change: Change) -> Subject:
    """Check that the new system was booted, and activate its specialisation if the boot menu had none."""
    facts = await observe_own(work, change)
    if facts.booted not in (change.new.system, change.runs):
        evidence = (f"{facts.booted} instead of {change.new.system}",)
        left = (await read_loader(work, change.old.default)).next_entries
        if left and all(left):  # on a mirror, only the GRUB that was started has cleared its own
            text = f"{work.node}: GRUB has not tried the new system. The machine may be booting from a copy of /boot"
            raise NodeFailedError("bootloader-failed", text, evidence)
        if await was_reset_by_watchdog(work):
            text = f"{work.node} stopped in the trial boot of the new system, and its watchdog reset it"
        else:
            text = f"{work.node} did not boot the new system, or restarted before that could be checked"
        raise NodeFailedError("generation-drift", text, (*evidence, *await lines_before_boot(work)))
    if facts.running != change.runs:
        await require_activated(work, await activate(work, change.runs, "test"), change.before)
    return Subject(change.runs, facts.boot_id)
