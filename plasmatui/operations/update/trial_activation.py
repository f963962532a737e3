"""Tries a new system with a rollback timer armed: activates it, then checks SSH. Nothing is permanent yet."""

from __future__ import annotations

import asyncio
import time

import msgspec

from plasmatui.model.command import CommandError, Completed
from plasmatui.model.facts import SystemFacts
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.nix import generations, trials
from plasmatui.nix.switching import Outcome, Result
from plasmatui.nix.tools import OutputError
from plasmatui.operations.health_gate.judged_system import Subject, reset_error
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.activation import Activation, ended, require_activated, start
from plasmatui.operations.update.change_method import Change, Method
from plasmatui.operations.update.generations import LIMIT, nixos_facts
from plasmatui.operations.update.trial_state import observe_own, on_trial, require_on_trial
from plasmatui.remote.answers import is_silent
from plasmatui.remote.batch import Guard, Question, Required, ask_batch
from plasmatui.remote.facts import FACTS_ARGV

SILENCE = 180.0
"""Extra seconds, after the rollback timer fires, for an unreachable node to come back."""

PACE = 1.0

REARM = trials.ARM_DELAY / 3
"""Seconds after which the rollback timer is armed again before the trial begins."""


class _Decision(Guard, Question):
    __slots__ = ()


def trial_unit(work: NodeWork) -> str:
    return f"plasmatui-update-{work.mark}.service"


def back_unit(work: NodeWork) -> str:
    return f"plasmatui-update-{work.mark}-back.service"


def silence(method: Method) -> float:
    """Return the seconds that an unreachable node gets to come back without help."""
    return trials.ARM_DELAY + method.confirm + SILENCE


class LiveTrial(msgspec.Struct, frozen=True):
    """What later steps need to know of the activation; see `not_live` and `Outcome`."""

    refusal: str = ""
    unstarted: tuple[str, ...] = ()
    warning: str = ""


def live_trial(work: NodeWork) -> LiveTrial:
    """Return what the step `test` has stored. Versions up to 0.6.0 stored the refusal alone."""
    stored = work.recall("test", object) or ""
    return LiveTrial(stored) if isinstance(stored, str) else msgspec.convert(stored, LiveTrial)


def not_live(work: NodeWork) -> str:
    """Return why the new system can only be booted, or "" if it was activated live."""
    return live_trial(work).refusal


def trial_steps(method: Method, node: str) -> tuple[Step, ...]:
    """Return the steps: arm the rollback timer, activate, reconnect, disarm."""
    ssh = f"ssh {node} "
    trial, back = "plasmatui-update-N", "plasmatui-update-N-back"
    return (
        Step(
            "arm",
            f"Arm automatic rollback: the old system comes back if SSH does not answer within {method.confirm} s "
            "after the activation",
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
            "Activate the new system on trial: a reboot would return to the old one",
            f"{ssh}systemd-run --unit={trial} TOPLEVEL/bin/switch-to-configuration test",
            trials.TRIAL_LIMIT + silence(method),
            proof="systemd on the node reports that the activation has succeeded",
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
            work.log(
                "the node rolled back while this host was suspended or paused, so the new system will be tried again"
            )


async def _try_once(work: NodeWork, change: Change, begin: float) -> None:
    """Arm the rollback timer, activate, and disarm the timer when the node answers. `begin` is the present time. Raises
    as `try_new`."""
    await work.act("arm", lambda: _arm(work, change))
    outcomes: list[Outcome] = []
    await work.act("test", lambda: _test(work, change, outcomes, begin), seen=lambda: _tested(work, change, outcomes))
    for outcome in outcomes:
        why = outcome.message if outcome.result is Result.NEEDS_REBOOT else ""
        message = f"left to the health gate: {', '.join(outcome.units)}" if outcome.units else why
        work.keep("test", LiveTrial(why, outcome.unstarted, outcome.warning), message=message)
    if not_live(work):
        work.skip("see-ssh", "it is running its old system")
    elif work.history.was_done("disarm"):  # it may be rebooting
        work.done_before("see-ssh")
    else:
        await work.look("see-ssh", lambda: _answers(work, change))
    await work.act("disarm", lambda: _disarm(work))


async def _went_back(work: NodeWork, change: Change) -> bool:
    """Whether the node runs the old system again, and not because it was reset."""
    try:
        async with asyncio.timeout(trials.TRIAL_LIMIT):
            facts = await _settled(work)
    except (CommandError, TimeoutError):
        return False
    return facts.running == change.old.running and not on_trial(work, change).was_reset(facts)


async def _void(work: NodeWork, change: Change) -> None:
    """Repeat the trial after a restart of the engine if nobody disarmed the timer in time: the node rolled back
    although nothing was wrong."""
    armed, disarmed = work.history.last("arm"), work.history.last("disarm")
    if armed is None or (disarmed is not None and disarmed.result is not None):
        return
    went_back = await _went_back(work, change)  # for an unreachable node, the steps wait
    if went_back and armed.result is not None:
        work.log("the node rolled back while no engine was running, so the new system will be tried again")
        work.history.forget("arm", "test")


async def _arm(work: NodeWork, change: Change) -> None:
    work.commit()
    work.keep("arm", Subject.of(await observe_own(work, change)))
    argv = trials.back_argv(back_unit(work), trial_unit(work), change.old.running, change.method.confirm, change.runs)
    await _disarm(work, Required(argv))


async def _test(work: NodeWork, change: Change, outcomes: list[Outcome], begin: float) -> None:
    timer_is_lost = on_trial(work, change).was_reset(await observe_own(work, change))
    # The guard may have made the node wait, or this host was paused: the timer may fire before the trial begins.
    if timer_is_lost or work.site.stood_still(begin) or time.time() - work.history.begun("arm") > REARM:
        await _arm(work, change)
    done = await start(work, trial_unit(work), change.runs, "test", silence=silence(change.method))
    await _judge(work, change, done, outcomes)


async def _tested(work: NodeWork, change: Change, outcomes: list[Outcome]) -> bool:
    """Follow a trial that an earlier engine has started. Return whether there was one."""
    await _judge(work, change, await ended(work, trial_unit(work), silence=silence(change.method)), outcomes)
    return bool(outcomes)


async def _judge(work: NodeWork, change: Change, done: Activation | None, outcomes: list[Outcome]) -> None:
    """Add the outcome of a trial to `outcomes`. Raises: as `require_activated`.

    A trial does not wait for another tool's activation: after that, the timer would lead back to the wrong system.
    """
    if done is not None:
        await require_activated(work, done, change.before_live)
        outcomes.append(done.outcome)
    elif on_trial(work, change).was_reset(await observe_own(work, change)):
        raise await reset_error(work)


async def _answers(work: NodeWork, change: Change) -> None:
    """Check that the node accepts a new SSH connection. The old one may still work when the node accepts no new ones.

    Raises:
        NodeFailedError: "ssh-lost": the node did not answer, whether or not it rolled back by itself.
    """
    host = system(work)
    await host.drop()
    try:
        try:
            state = await _settled(work)
        except CommandError:
            await host.wait_up(silence(change.method), on_try=lambda each: work.progress(f"SSH: {each.reason}"))
            state = await _settled(work)
    except CommandError as error:
        text = f"{work.node} has not answered on SSH since the new system was activated: {error.message}"
        raise NodeFailedError("ssh-lost", text, (error.message,)) from error
    if state.running == change.old.running != change.runs and not on_trial(work, change).was_reset(state):
        seconds = f"{change.method.confirm} to {trials.ARM_DELAY + change.method.confirm} s"
        text = f"{work.node} did not answer on SSH with the new system, so its timer ended the trial {seconds} later"
        raise NodeFailedError("ssh-lost", text)
    await require_on_trial(work, change, state)


async def _settled(work: NodeWork) -> SystemFacts:
    """Wait for a trial or rollback in progress, and return the system that runs then."""
    programs = (generations.unit_argv(trial_unit(work)), trials.not_going_back_argv(back_unit(work)), FACTS_ARGV)
    async for _ in Polls(PACE):
        trial, back, facts = await ask_batch(system(work), programs, limit=LIMIT)
        if _runs(trial):
            work.progress("the activation is still running")
        elif is_silent(trial) or is_silent(back):
            work.progress("systemd does not answer; an activation may be restarting it")
        elif back.status != 0:
            work.progress("it is rolling back automatically")
        else:
            break
    return nixos_facts(work.node, work.site, facts)


def _runs(shown: Completed) -> bool:
    try:
        return generations.parse_unit(shown.out.decode(errors="replace")).running
    except OutputError:
        return False


async def _disarm(work: NodeWork, *then: Required) -> None:
    """Remove the rollback, unless it is in progress, and the trial. systemd keeps a stopped unit for as long as another
    names it in After=, so the trial must go after its rollback, and before a new one."""
    back = back_unit(work)
    release = generations.release_argv(trial_unit(work))
    programs = (
        _Decision(trials.not_going_back_argv(back)),
        *map(Question, trials.disarm_argvs(back)),
        release,
        *then,
    )
    if (await ask_batch(system(work), programs, limit=LIMIT))[0].status != 0:
        raise NodeFailedError("ssh-lost", f"{work.node}: it is already rolling back to the old system automatically")


async def disarm(work: NodeWork) -> None:
    """Disarm the rollback timer. Wait for a trial or rollback that still runs: a node does one activation at a time."""
    await _settled(work)
    await _disarm(work)
