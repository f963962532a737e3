"""Waits for the boot of a system on trial. If the machine never got as far as starting it, a power cycle gives it its
trial."""

from __future__ import annotations

from typing import Final

from plasmatui.bmc.controller import BmcError
from plasmatui.model.boot import BootTimeline
from plasmatui.model.command import CommandError
from plasmatui.model.operation import Step
from plasmatui.model.step import Case, Effect, Phase
from plasmatui.model.words import PowerAction, Stage
from plasmatui.operations.disk_unlock.passphrase import DISK_LOCKED
from plasmatui.operations.power.boot_goals import System
from plasmatui.operations.power.boot_wait import POWER_CUT, SHUTDOWN_HANGS, wait_for_boot
from plasmatui.operations.power.started_boot import boot_after
from plasmatui.operations.recover.unresponsive_node import RESTART_TIMEOUT, Life, Signs, restart_for_rollback, signs_of
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.change_method import Change
from plasmatui.operations.update.generations import LIMIT, observe_nixos

FORCE_BOOT: Final = "force-boot"


def force_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the step that cycles the power; none without a BMC."""
    try:
        call = site.machines.describe(node, PowerAction.CYCLE)
    except BmcError:
        return ()
    step = Step(
        FORCE_BOOT,
        "Restart it through the BMC, so that the new system gets its trial",
        call,
        RESTART_TIMEOUT,
        precondition="the old system hangs in its shutdown, or nothing shows that the new one has started",
        effect=Effect.STOPS_MACHINE,
        phase=Phase.REBOOT,
        case=Case.FAILED,
    )
    return (step,)


def trial_boot(work: NodeWork) -> BootTimeline | None:
    """Return the boot in which the new system is to start."""
    return boot_after(work, "reboot", FORCE_BOOT)


async def wait_for_trial(work: NodeWork, change: Change, old_boot: str) -> None:
    """Run the step "wait-system", and those of `force_steps` if they are needed. Raises: as `wait_for_boot`."""

    async def wait() -> None:
        await wait_for_boot(work, System(other_than=old_boot, toplevel=change.new.system), "reboot", FORCE_BOOT)

    try:
        await work.look("wait-system", wait)
        return
    except NodeFailedError as error:
        if not await _force_boot(work, change, error, old_boot):
            raise
        failure = error

    async def wait_again() -> bool:
        await wait()
        facts = await observe_nixos(work.node, work.site)
        return facts.booted in (change.new.system, change.runs)

    has_booted_new = await work.look("wait-system", wait_again)
    if not has_booted_new and failure.id != SHUTDOWN_HANGS:
        raise failure  # the choice for one boot was used up, so it was the new system that hung
    note = f"{failure.message.rstrip('. ')}. It was restarted through its BMC"
    work.update(message="; ".join(filter(None, (work.record.message, note))))


async def _force_boot(work: NodeWork, change: Change, error: NodeFailedError, old_boot: str) -> bool:
    """Restart the machine once, if the new system may not have started yet. Return whether that was done."""
    if not work.is_planned(FORCE_BOOT) or work.history.begun(FORCE_BOOT) or error.id in (DISK_LOCKED, POWER_CUT):
        return False
    is_stuck_in_shutdown = error.id == SHUTDOWN_HANGS
    if not is_stuck_in_shutdown and not (change.boots_on_trial and _may_be_untried(trial_boot(work))):
        return False

    async def observe() -> Signs:
        if not is_stuck_in_shutdown:
            return await signs_of(work.node, work.site)
        # A system that shuts down ignores its power button.
        return Signs(Life.DEAD, error.message) if await _is_shutting_down(work, old_boot) else Signs(Life.ANSWERS)

    signs = await observe()
    if signs.life not in (Life.DEAD, Life.SILENT):
        return False
    try:
        await restart_for_rollback(work, FORCE_BOOT, signs, observe)
    except NodeFailedError as refusal:
        work.log(refusal.message)
        return False
    return True


def _may_be_untried(boot: BootTimeline | None) -> bool:
    if boot is None:
        return True
    if boot.halted:  # the old kernel may panic while it shuts down
        has_restarted = boot.programs_seen or any(
            span.stage in (Stage.FIRMWARE, Stage.DISK_BOOT) for span in boot.stages
        )
        return not has_restarted
    return not boot.dead_end and not boot.is_past_firmware


async def _is_shutting_down(work: NodeWork, old_boot: str) -> bool:
    """Whether the old system is past saving. One that has not begun its shutdown, or has ended it, keeps its power."""
    host = system(work)
    try:
        if await host.boot_id() != old_boot:
            return False
        state = await host.run(("systemctl", "is-system-running"), limit=LIMIT)
    except CommandError:
        return True  # the wait has seen the shutdown, which stops sshd or bars logins
    return state.out.strip() == b"stopping"
