"""Tries a new system with a rollback timer armed: activates it, then checks SSH. Nothing is permanent yet."""

from __future__ import annotations

import asyncio
import time

from plasmatui.model.command import CommandError
from plasmatui.model.facts import SystemFacts
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import StepResult
from plasmatui.nix import generations, trials
from plasmatui.operations.runner.endings import NodeFailedError
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.runner.work import NodeWork
from plasmatui.operations.update.activation import breaks_bus, ended, runs
from plasmatui.operations.update.generations import LIMIT, observe_nixos
from plasmatui.operations.update.method import Change, Method

SILENCE = 180.0
"""Extra seconds, after the rollback timer fires, for a silent node to come back."""

PACE = 1.0

REARM = trials.ARM_DELAY / 3
"""Seconds after which the rollback timer is armed again before the trial begins."""


def trial_unit(work: NodeWork) -> str:
    return f"plasmatui-update-{work.mark}.service"


def back_unit(work: NodeWork) -> str:
    return f"plasmatui-update-{work.mark}-back.service"


def silence(method: Method) -> float:
    """Return the seconds that a silent node gets to come back without help."""
    return trials.ARM_DELAY + method.confirm + SILENCE


def not_live(work: NodeWork) -> str:
    """Return why the new system can only be booted, or "" if it was activated live."""
    trial = work.history.last("test")
    return trial.message if trial is not None and trial.message.startswith(generations.NOT_LIVE) else ""


def trial_steps(method: Method, node: str) -> tuple[Step, ...]:
    """Return the steps: arm the rollback timer, activate, reconnect, disarm."""
    ssh = f"ssh {node} "
    trial, back = "plasmatui-update-N", "plasmatui-update-N-back"
    return (
        Step(
            "arm",
            f"Set automatic rollback: the old system comes back unless this is cancelled within {method.confirm} s "
            "after the new one is active",
            f"{ssh}systemd-run --unit={back} --on-active={trials.ARM_DELAY} --property=After={trial} "
            f"--property='ExecStartPre=sleep {method.confirm}' OLD/bin/switch-to-configuration test",
            LIMIT,  # so that the guard is asked before anything is changed
            precondition="every node's system is built and copied, and the nodes before it are done",
            effect=Effect.INTERRUPTS,
            phase=Phase.SWITCH,
            repeatable=True,
        ),
        Step(
            "test",
            "Activate the new system for now: a reboot would return to the old one",
            f"{ssh}systemd-run --unit={trial} TOPLEVEL/bin/switch-to-configuration test",
            trials.TRIAL_LIMIT + silence(method),
            proof="the unit's result on the node",
            effect=Effect.INTERRUPTS,
        ),
        Step(
            "see-ssh",
            "Check that the new system accepts a new SSH connection",
            f"{ssh}realpath /run/current-system",
            silence(method) + LIMIT,
        ),
        Step(
            "disarm",
            "Cancel automatic rollback",
            f"{ssh}systemctl stop {back}.timer {back}.service",
            LIMIT,
            effect=Effect.HARMLESS,
            repeatable=True,
        ),
    )


async def try_new(work: NodeWork, change: Change) -> None:
    """Run the steps of `trial_steps`. If the node refuses a live switch (`not_live`), it is left unchanged.

    Raises:
        NodeFailedError: the activation failed, or the node rolled back by itself.
    """
    await _void(work, change)
    while True:
        begin = time.time()
        try:
            await _try_once(work, change, begin)
            break
        except NodeFailedError:
            if not work.site.stood_still(begin) or not await _went_back(work, change):
                raise
            work.log("the node rolled back while this host stood still; the trial is repeated")


async def _try_once(work: NodeWork, change: Change, begin: float) -> None:
    """Arm the rollback timer, activate, and disarm the timer when the node answers. `begin`: now. Raises: as
    `try_new`."""
    await work.act("arm", lambda: _arm(work, change))
    notes: list[str] = []
    await work.act("test", lambda: _test(work, change, notes, begin), seen=lambda: _tested(work, change, notes))
    if notes:
        work.amend(StepResult.DONE, notes[0])
    if not_live(work):
        work.skip("see-ssh", "it runs its old system")
    elif work.history.was_done("disarm"):  # it may be rebooting
        work.done_before("see-ssh")
    else:
        await work.look("see-ssh", lambda: _answers(work, change))
    await work.act("disarm", lambda: _disarm(work))


async def _went_back(work: NodeWork, change: Change) -> bool:
    """Whether the node runs the old system again."""
    try:
        async with asyncio.timeout(trials.TRIAL_LIMIT):
            return (await _settled(work)).running == change.old.running
    except (CommandError, TimeoutError):
        return False


async def _void(work: NodeWork, change: Change) -> None:
    """Repeat the trial after a restart of the engine if nobody disarmed the timer in time: the node rolled back
    although nothing was wrong."""
    armed, disarmed = work.history.last("arm"), work.history.last("disarm")
    if armed is None or (disarmed is not None and disarmed.result is not None):
        return
    went_back = await _went_back(work, change)  # for a silent node, the steps wait
    if went_back and armed.result is not None:
        work.log("the node rolled back while no engine ran; the trial is repeated")
        work.history.forget("arm", "test")


async def _arm(work: NodeWork, change: Change) -> None:
    work.commit()
    host = system(work)
    await _disarm(work)
    # systemd keeps a stopped unit for as long as another names it in After=, so the trial of an earlier attempt must
    # go after that attempt's rollback, and before the new one.
    for release in generations.release_argvs(trial_unit(work)):
        await host.run(release, limit=LIMIT)
    argv = trials.back_argv(back_unit(work), trial_unit(work), change.old.running, change.method.confirm)
    await host.run(argv, limit=LIMIT, check=True)


async def _test(work: NodeWork, change: Change, notes: list[str], begin: float) -> None:
    host = system(work)
    if why := await breaks_bus(work, change.runs):
        notes.append(why)
        return
    if work.site.stood_still(begin):
        await _arm(work, change)  # the rollback timer may fire before the trial begins
    if time.time() - work.history.begun("arm") > REARM:  # the guard made the node wait: it may have rolled back
        await _arm(work, change)
    await host.run(trials.activate_argv(trial_unit(work), change.runs, "test"), limit=LIMIT, check=True)
    await _tested(work, change, notes)


async def _tested(work: NodeWork, change: Change, notes: list[str]) -> bool:
    """Follow the trial until it ends. Notes about a successful trial are added to `notes`.

    Raises:
        NodeFailedError: "activation-failed": it failed, or units failed that had been running before.
    """
    outcome = await ended(work, trial_unit(work), silence=silence(change.method))
    if outcome is None:
        return False
    if set(outcome.units) - set(change.before.failed):
        text = f"{work.node}: {outcome.message}"
        raise NodeFailedError("activation-failed", text, outcome.evidence, outcome.remedy)
    if outcome.units:
        notes.append(f"failed as before: {', '.join(outcome.units)}")
    if outcome.word == "reboot-needed":
        notes.append(outcome.message)
    return True


async def _answers(work: NodeWork, change: Change) -> None:
    """Open a new connection. The old one may still work when the node accepts no new ones.

    Raises:
        NodeFailedError: "ssh-lost": the node did not answer, whether or not it rolled back by itself.
    """
    host = system(work)
    await host.drop()
    try:
        await host.wait_up(silence(change.method), on_try=lambda each: work.progress(f"SSH: {each.reason}"))
        state = await _settled(work)
    except CommandError as error:
        text = f"{work.node} does not answer on SSH since the new system was activated: {error.message}"
        raise NodeFailedError("ssh-lost", text, (error.message,)) from error
    if state.running == change.old.running != change.runs:
        seconds = f"{change.method.confirm} to {trials.ARM_DELAY + change.method.confirm} s"
        text = f"{work.node} did not answer on SSH with the new system, and rolled back by itself {seconds} later"
        raise NodeFailedError("ssh-lost", text)
    if state.running != change.runs:
        raise NodeFailedError(
            "generation-drift",
            f"{work.node} runs neither the old nor the new system",
            (f"{state.running} instead of {change.runs}",),
        )


async def _settled(work: NodeWork) -> SystemFacts:
    """Wait for a trial or rollback in progress, and return the system that runs then."""
    while await runs(work, trial_unit(work)):
        work.progress("the activation still runs")
        await asyncio.sleep(PACE)
    while await _going_back(work):
        work.progress("it rolls back by itself")
        await asyncio.sleep(PACE)
    return await observe_nixos(work.node, work.site)


async def _going_back(work: NodeWork) -> bool:
    """Whether the node is rolling back, which must not be interrupted."""
    ran = await system(work).run(trials.back_state_argv(back_unit(work)), limit=LIMIT)
    return ran.out.strip() == b"start"


async def _disarm(work: NodeWork) -> None:
    if await _going_back(work):
        raise NodeFailedError("ssh-lost", f"{work.node}: it is already rolling back to the old system by itself")
    for argv in trials.disarm_argvs(back_unit(work)):
        await system(work).run(argv, limit=LIMIT)


async def disarm(work: NodeWork) -> None:
    """Disarm the rollback timer. Wait for a trial or rollback that still runs: a node does one activation at a time."""
    await _settled(work)
    await _disarm(work)
