"""Runs and follows an activation on a node, in its own systemd unit."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

from plasmatui.model.command import CommandError, Completed
from plasmatui.nix import generations, switching, trials
from plasmatui.nix.failures import explain
from plasmatui.nix.generations import parse_unit, release_argv, unit_argv
from plasmatui.nix.rules.rule import Place
from plasmatui.nix.switching import Outcome, Result
from plasmatui.nix.tools import OutputError
from plasmatui.operations.health_gate.verdict import NodeHealth, how_to_ignore
from plasmatui.operations.power.boot_wait import OFF_TIMEOUT
from plasmatui.operations.runner.confirmed_down import is_seen_down
from plasmatui.operations.runner.errors import NodeFailedError, failed
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.generations import LIMIT
from plasmatui.remote.answers import has_gap, is_unanswered, until_answered
from plasmatui.remote.batch import Guard, Required, run_batch
from plasmatui.remote.retrying import ask
from plasmatui.remote.units import Units, read_units
from plasmatui.text import clean_line

INTERVAL: Final = 0.5

WAIT: Final = 30
"""Seconds that one SSH command waits on the node for an activation's end."""

START_TIMEOUT: Final = trials.ARM_DELAY / 3
"""Seconds during which the command that starts an activation is sent again if it has not reached the node."""

BUSY_INTERVAL, BUSY_TIMEOUT = 5.0, 300.0
"""Seconds between and for attempts while another activation holds NixOS's lock, which does not wait by itself."""

NOT_BEGUN: Final = "activation-refused"
"""Id of the error of an activation that ended before it changed anything. It says nothing about how the system runs."""

_TIMED_OUT: Final = 128 + signal.SIGTERM
"""The exit code of an activation that systemd has ended after `trials.TRIAL_LIMIT`."""

Argvs = Sequence[Sequence[str]]


@dataclass(frozen=True)
class Activation:
    """An activation that has ended. `after`: the results of the programs that were run after it."""

    outcome: Outcome
    code: int = 0
    output: str = ""
    after: Sequence[Completed] = ()


def unit_of(work: NodeWork, toplevel: str, action: str) -> str:
    """Return the name of an activation's unit. It contains the system, so that an old unit of another activation is not
    mistaken for this one."""
    return f"plasmatui-update-{work.mark}-{action}-{toplevel.rpartition('/')[2][:8]}.service"


async def activate(work: NodeWork, toplevel: str, action: str) -> Activation:
    """Let a system write the boot loader ("boot") or activate it ("test"), and wait for the end. If
    the node refuses to activate it live, nothing is changed.

    Raises: as `activate_between`.
    """
    done = await activate_between(work, toplevel, action)
    await ask(system(work), release_argv(unit_of(work, toplevel, action)), limit=LIMIT)
    return done


async def activate_between(
    work: NodeWork, toplevel: str, action: str, before: Argvs = (), after: Argvs = ()
) -> Activation:
    """Activate a system as `activate` does, with programs before and after it, in one SSH command. The caller releases
    the unit with its next command: in this one, its result could be lost with the connection.

    Raises:
        NodeFailedError: `NOT_BEGUN`: another activation did not end in time, or the node refused this one;
            "activation-failed", "bootloader-failed" ... with the reason.
    """
    async for poll in Polls(BUSY_INTERVAL, BUSY_TIMEOUT):
        done = await start(work, unit_of(work, toplevel, action), toplevel, action, before, after)
        if done is None:
            raise NodeFailedError("activation-failed", f"{work.node} was rebooted during the activation")
        if done.outcome.result is not Result.BUSY:
            break
        work.progress(f"{done.outcome.message}; waited {poll.elapsed:.0f} s")
        before = ()
    assert done is not None
    if done.outcome.result is not Result.UNITS_FAILED or action == "boot":
        await require_success(work, done)
    return done


async def start(
    work: NodeWork,
    unit: str,
    toplevel: str,
    action: str,
    before: Argvs = (),
    after: Argvs = (),
    *,
    silence: float = 0.0,
) -> Activation | None:
    """Start an activation and follow it. Its result and its errors are those of `ended`."""
    same_bus = () if action == "boot" else (Guard(switching.same_bus_argv(toplevel)),)
    launch = (release_argv(unit), Guard(trials.activate_argv(unit, toplevel, action)))
    work.progress("switch-to-configuration is running")
    known = work.site.state(work.node).facts.system
    async for poll in Polls(INTERVAL, START_TIMEOUT):
        try:
            first = await _run(work, (*before, *same_bus, *launch, *_following(unit, after)))
            break
        except CommandError as error:
            if error.id != "ssh-timeout" and not is_unanswered(error):
                raise
            if (done := await ended(work, unit, after, silence=silence)) is not None:
                return done
            # It was never started, unless a reboot has removed its unit, and the rollback timer with it.
            if poll.last or known is None or await until_answered(system(work).boot_id) != known.boot_id:
                raise
    results = first[len(before) + len(same_bus) :]
    if not results:
        return Activation(switching.OTHER_BUS)
    if len(results) == len(launch):  # the unit exists if an earlier engine's activation still runs
        await ended(work, unit, silence=silence)
        await _run(work, (launch[0], Required(launch[1])))
    return await ended(work, unit, after, silence=silence, known=results[len(launch) :])


def _following(unit: str, after: Argvs) -> Argvs:
    return (generations.wait_argv(unit, WAIT), unit_argv(unit), generations.unit_log_argv(unit), *after)


async def _run(work: NodeWork, programs: Argvs) -> list[Completed]:
    return await run_batch(system(work), programs, limit=WAIT + LIMIT)


async def ended(
    work: NodeWork, unit: str, after: Argvs = (), *, silence: float = 0.0, known: Sequence[Completed] = ()
) -> Activation | None:
    """Follow the unit until it ends. Return None if the node knows no such unit.

    Args:
        silence: seconds after which to give up on a node that does not answer; 0: the step's timeout, unless the node
            is seen to be down.
        known: the results of a first check.

    Raises:
        NodeFailedError: "ssh-lost" after `silence` seconds.
    """
    heard, repeated = 0.0, False
    async for poll in Polls(INTERVAL):
        try:
            (_, shown, journal, *results), known = known or await _run(work, _following(unit, after)), ()
            state = parse_unit(shown.out.decode(errors="replace"))
        except CommandError as error:
            if error.lasting:
                raise
            if await _is_lost(work, poll.elapsed - heard, silence):
                text = f"{work.node}: it stopped answering after the activation had started: {error.message}"
                raise NodeFailedError("ssh-lost", text, (error.message,)) from error
            work.progress(
                f"{error.message}; the activation continues on the node"
            )  # it may restart sshd or the network
            continue
        except OutputError:
            heard = poll.elapsed
            work.progress("systemd does not answer; the activation may be restarting it")
            continue
        if not state.running and (repeated or not any(map(has_gap, (journal, *results)))):
            break
        repeated = not state.running
        heard = poll.elapsed
        work.progress("switch-to-configuration is running")
    if state.code is None:
        return None
    output = switching.last_run(journal.out.decode(errors="replace"))
    for line in output.splitlines():
        work.log(clean_line(line))
    if state.code != 0:  # a failed unit would count against the node's health
        await ask(system(work), release_argv(unit), limit=LIMIT)
    return Activation(switching.read_outcome(state.code, output), state.code, output, results)


async def _is_lost(work: NodeWork, silent_for: float, silence: float) -> bool:
    if silence:
        return silent_for > silence
    return silent_for > OFF_TIMEOUT and await is_seen_down(work.node, work.site)


async def require_activated(work: NodeWork, done: Activation, before: NodeHealth) -> None:
    """Check an activation as `require_success` does, when the health gate follows it. The gate waits for failed units
    to recover. It cannot see a start job that has failed, so such a unit must run by now."""
    outcome = done.outcome
    unstarted = [name for name in outcome.unstarted if not before.excuses(name)]
    units = await read_units(system(work), unstarted, LIMIT) if unstarted else Units()
    stopped = {name for name in unstarted if (unit := units.get(name)) is None or unit.active == "inactive"}
    await require_success(work, done, set(outcome.units) - stopped)


async def require_success(work: NodeWork, done: Activation, excused: Collection[str] = ()) -> None:
    """Accept an activation that has worked, that needs a reboot, or whose only failures are of these units.

    Raises: as `activate_between`.
    """
    outcome = done.outcome
    if outcome.result in (Result.DONE, Result.NEEDS_REBOOT) or outcome.is_excused(excused):
        return
    failure = await asyncio.to_thread(explain, done.code, done.output, Place.SWITCH)
    if outcome.result in (Result.BUSY, Result.REFUSED):
        text = f"{work.node}: {outcome.message or failure.message}"
        raise NodeFailedError(NOT_BEGUN, text, failure.evidence, failure.remedy)
    if done.code == _TIMED_OUT:
        jobs = await ask(system(work), switching.JOBS_ARGV, limit=LIMIT)
        if units := switching.running_jobs(jobs.out.decode(errors="replace"))[:5]:
            text = f"{work.node}: the activation was stopped while it waited for {', '.join(units)}"
            raise NodeFailedError("activation-failed", text, failure.evidence)
    if outcome.result is Result.FAILED:
        raise failed(work.node, failure)
    text = f"{work.node}: {outcome.message}"
    if not any(unit in failure.message for unit in outcome.units):  # an earlier cause, such as a missing secret
        text += f"; before that {failure.message}"
    if not outcome.other_causes and (left := [name for name in outcome.units if name not in excused]):
        text += f". {how_to_ignore(left[0])}"
    raise NodeFailedError("activation-failed", text, failure.evidence, failure.remedy)
