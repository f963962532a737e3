"""The health gates of a change: which of them judges what, for an update and for the rescue of an unhealthy node."""

from __future__ import annotations

from functools import partial

from plasmatui.model.consequences import Reboot
from plasmatui.operations.drain.rolling_steps import was_drained
from plasmatui.operations.health_gate.gate import Judge, lost_storage, run_gate_step, sample_of, wait_healthy
from plasmatui.operations.health_gate.verdict import (
    NodeHealth,
    Problem,
    Sample,
    ailments,
    how_to_ignore,
    problems,
    regressions,
)
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.change_method import NO_HELP, Change, Purpose
from plasmatui.operations.update.generations import LIMIT
from plasmatui.operations.update.trial_activation import live_trial, not_live
from plasmatui.operations.update.trial_state import on_trial, require_on_trial
from plasmatui.remote.batch import ask_batch
from plasmatui.remote.units import read_units


async def pass_gate(work: NodeWork, change: Change, step: str, *, last: bool) -> str:
    """Run a step that waits until the node is healthy. Return what is still wrong on a node that is being rescued, or
    "". `last` means that no reboot can follow."""
    # Once the system is verified, the node may have its work again, and must not be rolled back without a drain.
    if work.history.was_done("verify-system") and work.history.was_done(step):
        work.done_before(step)
    else:
        work.keep(step, await run_gate_step(work, step, lambda: _gate(work, change, last=last)))
    return work.recall(step, str) or ""


async def _gate(work: NodeWork, change: Change, *, last: bool) -> str:
    method, subject = change.method, on_trial(work, change)
    last = last or method.reboots(change.boot_changes, live=not not_live(work)) is Reboot.NO
    if was_drained(work.node, work.site):
        await _start_services(work, change)
    if method.purpose is Purpose.CHANGE or not last:
        judge: Judge = problems if method.purpose is Purpose.CHANGE else regressions
        if change.boots_on_trial and not last:
            judge = partial(_unless_its_unit_failed, judge)
        before = change.before if last else change.before_live
        work.log(await wait_healthy(work, subject, before, method.settle, method.soak if last else 0, judge))
        if last:
            await _require_started(work, change)
        return ""
    await _start_services(work, change)
    try:
        work.log(await wait_healthy(work, subject, change.before, method.settle, judge=_not_cured))
    except NodeFailedError as error:
        sample = await sample_of(work.node, work.site)
        await require_on_trial(work, change)
        if regressions(sample, change.before) or not (left := ailments(sample)):
            raise
        if await lost_storage(work, change.before, sample.units):
            raise
        if method.purpose is Purpose.ATTEMPT:
            text = f"{work.node}: the rollback to the previous system did not help"
            raise NodeFailedError(NO_HELP, text, (error.message, *error.evidence)) from None
        return "; ".join(each.text for each in left[:3])
    return ""


async def judge_units_now(work: NodeWork, change: Change) -> None:
    """Check the units that were to be checked after a reboot, when it turns out that the reboot cannot be rolled
    back."""
    if change.boots_on_trial and work.history.begun("see-health"):
        await wait_healthy(work, on_trial(work, change), change.before, change.method.settle, judge=regressions)
        await _require_started(work, change)


async def _require_started(work: NodeWork, change: Change) -> None:
    """Check the units whose start job has failed in the live trial. They are only inactive, so no gate sees them."""
    names = [name for name in live_trial(work).unstarted if not change.before.excuses(name)]
    if not names or not change.boots_on_trial:
        return
    units, booted = await read_units(system(work), names, LIMIT), work.history.begun("wait-system")
    for name in names:
        unit = units.get(name)
        stopped = unit is None or unit.active == "inactive"
        # A job that has run in this boot may have succeeded, and systemd unloads a unit that nothing wants.
        if stopped and not (booted and (unit is None or unit.run)):
            raise NodeFailedError("activation-failed", f"{work.node}: unit {name} did not start. {how_to_ignore(name)}")


def _unless_its_unit_failed(judge: Judge, sample: Sample, before: NodeHealth) -> list[Problem]:
    """Return what `judge` finds, or nothing if the unit of a service has failed. The unit of a service may need the new
    kernel too, and the node's other services may need that one."""
    return [] if any(sample.unit_state(name) == "failed" for name in sample.services) else judge(sample, before)


def _not_cured(sample: Sample, before: NodeHealth) -> list[Problem]:
    return list(dict.fromkeys((*regressions(sample, before), *ailments(sample))))


async def _start_services(work: NodeWork, change: Change) -> None:
    """Start the profile's services, so that the gate can judge them: an activation leaves a unit alone that had
    stopped before and has not changed."""
    sample = await sample_of(work.node, work.site)
    if units := [unit for name, unit in sample.services.items() if sample.unit_state(name) in ("inactive", "failed")]:
        await require_on_trial(work, change)
        programs = (("systemctl", "reset-failed", "--", *units), ("systemctl", "start", "--no-block", "--", *units))
        await ask_batch(system(work), programs, limit=LIMIT)
