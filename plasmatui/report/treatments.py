"""Turns the treatment of a cause, or a finding without one, into a step for one node. Nothing is proposed twice."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from plasmatui.model.diagnosis import Cause
from plasmatui.model.evidence import failed_workloads
from plasmatui.model.failed import FailedOperation
from plasmatui.model.findingkind import Recipe
from plasmatui.model.health import GENERATION_DRIFT, STORAGE_MISSING, kind_of
from plasmatui.model.judgement import Fault, boot_fault, judge
from plasmatui.model.next_step import ByHand, NextStep
from plasmatui.model.node import NodeState
from plasmatui.model.operation import Order
from plasmatui.model.parts import Part
from plasmatui.model.repairs import (
    DOWN,
    FAILED_OPERATION,
    MISSING_STORAGE,
    POWER_CYCLE,
    PROVEN_SYSTEM_FAILS,
    REMEDIES,
    TREATMENTS,
    Treatment,
)
from plasmatui.model.retry_evidence import allows_undrain
from plasmatui.model.words import BmcStatus
from plasmatui.report.operation_steps import error_on, recipe_after, retry_of, run
from plasmatui.report.switch_ports import last_known_ports
from plasmatui.units import first_few

MOST_RETURNS: Final = 3
"""A fault that was repaired so often within a day goes to a person when it returns."""

_MAY_BE_CABLE: Final = (Cause.BUSY, Cause.SILENT, Cause.OUT_OF_REACH, Cause.DOWN_AT_HOSTER, Cause.LOGIN)


def treatment_of(state: NodeState, cause: Cause, failure: FailedOperation | None, *, is_rented: bool) -> NextStep:
    """Return the step for a cause, from its row in `TREATMENTS`. `failure`: the failed operation behind it."""
    treatment = _treatment_for(state, cause)
    if evidence := _evidence_for(state, cause):
        treatment = dataclasses.replace(treatment, fact=f"{treatment.fact} {evidence}")
    by_hand = _work_by_hand(state, treatment)
    if cause is Cause.CORDON and failure is not None and not allows_undrain(state, failure):
        return _before_undrain(state, failure, by_hand)
    if treatment.findings:
        of_parts = by_finding(state, [each for each in judge(state).faults if each.finding.id in treatment.findings])
        return replace(of_parts, then=by_hand.then)
    explained = _explained_by_finding(state, cause, by_hand)
    if explained is None and failure is not None:
        explained = _explained_by_failure(cause, failure, by_hand, is_rented=is_rented)
    step = explained or _first_untried(state, cause, treatment)
    if cause in _MAY_BE_CABLE and isinstance(step, ByHand) and (ports := last_known_ports(state)):
        return replace(step, what=f"{step.what} {ports}")
    return step


def _treatment_for(state: NodeState, cause: Cause) -> Treatment:
    if cause is Cause.BOOT and state.proven_system_fails:
        return PROVEN_SYSTEM_FAILS
    if cause is Cause.LOGIN and state.signs.console_moves and not state.signs.answers:
        return dataclasses.replace(TREATMENTS[cause], command=POWER_CYCLE, needs_bmc=True)
    return TREATMENTS[cause]


def _evidence_for(state: NodeState, cause: Cause) -> str:
    """Return what the machine itself says, where a person must decide by it."""
    why_off = state.why_off
    if why_off is not None and (cause is Cause.POWER or (why_off.reasons and cause.precedes(Cause.POWER))):
        return why_off.sentence()
    if cause is Cause.BOOT and state.proven_system_fails and (stopped := boot_fault(state)) is not None:
        return f"{stopped.finding.cause.removesuffix('.')}."
    if cause in (Cause.BUSY, Cause.LOGIN, Cause.OUT_OF_REACH) and state.signs.last_line:
        return f'Its last console line is "{state.signs.last_line}".'
    return ""


def _explained_by_finding(state: NodeState, cause: Cause, by_hand: ByHand) -> ByHand | None:
    """Return a cause's work by hand with the part that a finding names, or None."""
    if cause is Cause.WORKLOAD:
        return replace(by_hand, parts=tuple(sorted(failed_workloads(state))))
    if cause not in (Cause.BOOT, Cause.BOOT_STALLED) or (stopped := boot_fault(state)) is None:
        return None
    kind = kind_of(stopped.finding.id)
    if kind is None or kind.recipe is None:  # another generation may help
        return None
    return replace(by_hand, what=f"{state.name}: {stopped.finding.cause}", recipe=kind.recipe)


def _explained_by_failure(cause: Cause, failure: FailedOperation, by_hand: ByHand, *, is_rented: bool) -> ByHand | None:
    """Return a cause's work by hand with what a failed operation knows of it, or None."""
    (node,) = by_hand.nodes
    if cause is Cause.INSTALLER and failure.wipes:
        what = (
            f"Operation {failure.number} ({failure.words}) has failed, and {node} is in the installer. "
            f"Remove the cause that `plasmatui ops show {failure.number}` names. It still holds its system."
        )
        if is_rented:  # `recover` leaves an installer through the BMC
            return ByHand(f"{what} To start that, reset it at its hoster.", recipe_after(failure), (node,))
        return replace(by_hand, what=what, recipe=recipe_after(failure))
    if cause is Cause.OUT_OF_REACH and not failure.wipes:
        return replace(by_hand, then=retry_of(failure))
    return None


def _before_undrain(state: NodeState, failure: FailedOperation, by_hand: ByHand) -> ByHand:
    """Return the work for a node that is out of service, after a failure whose cause may still be there."""
    node, number = state.name, failure.number
    if error_on(node, failure) == STORAGE_MISSING:
        what = f"{node} has lost a file system, array or pool in operation {number}. Bring that back."
        return replace(by_hand, what=what, recipe=MISSING_STORAGE)
    if node in failure.not_back:
        fact = f"Operation {number} has left {node} out of service, since its old system did not work either."
    else:
        fact = f"Operation {number} ({failure.words}) has failed, and {node} is out of service."
    if state.units_down.others:
        fact += f" Units that have failed: {first_few(state.units_down.others)}."
    return replace(by_hand, what=f"{fact} Remove the cause that `plasmatui ops show {number}` names.")


def _first_untried(state: NodeState, cause: Cause, treatment: Treatment) -> NextStep:
    """Return the cause's command, unless it was tried, or the cause keeps returning. Then a person must look."""
    if treatment.command is None:
        return _work_by_hand(state, treatment)
    step = run(treatment.command, state.name, treatment.fact.replace("NODE", state.name))
    own = [each for each in state.attempts if each.cause in (cause, None)]
    tried = next((each for each in own if not each.over and each.words == treatment.command.brief()), None)
    if tried is not None and not tried.could_run:
        what = f"{step.why} `{step.name}` could not run. `plasmatui ops show {tried.operation}` says what it lacks."
        return ByHand(what, FAILED_OPERATION, (state.name,), then=replace(step, why=""))
    if tried is not None:
        why = f", and `plasmatui ops show {tried.operation}` says why" if tried.message else ""
        return _work_by_hand(state, treatment, f"`{step.without_nodes}` has not helped{why}.")
    if not treatment.is_clear:
        return _work_by_hand(state, treatment)
    repaired = len({each.over for each in own if each.over and each.cause is cause})
    if repaired >= MOST_RETURNS:
        return _work_by_hand(state, treatment, f"This was repaired {repaired} times within a day.")
    return step


def _work_by_hand(state: NodeState, treatment: Treatment, doubt: str = "") -> ByHand:
    what = " ".join(filter(None, (treatment.fact, doubt, treatment.by_hand))).replace("NODE", state.name)
    if treatment.needs_bmc and state.bmc.status is BmcStatus.NONE:
        return ByHand(f"{what} It has no BMC, so then restart it by hand.", treatment.recipe or DOWN, (state.name,))
    then = None if treatment.command is None else run(treatment.command, state.name)
    return ByHand(what, treatment.recipe or DOWN, (state.name,), then=then)


def remedy_of(state: NodeState, faults: Sequence[Fault], *, was_rolled_back: bool) -> NextStep:
    """Return the step for the first of these faults, which have no diagnosis, from its row in `REMEDIES`."""
    finding = faults[0].finding
    by_hand = by_finding(state, faults)
    command = REMEDIES.get(finding.id)
    if command is None:
        return by_hand
    if was_rolled_back and finding.id == GENERATION_DRIFT:  # our own rollback has not finished
        return once(state, command, finding.cause, by_hand)
    return replace(by_hand, then=run(command, state.name))


def once(state: NodeState, order: Order, why: str, by_hand: ByHand) -> NextStep:
    """Return a command for a fault without a diagnosis. After one try, a person must look."""
    if any(each.words == order.brief() and not each.succeeded for each in state.attempts):
        return replace(by_hand, then=run(order, state.name))
    return run(order, state.name, why)


def by_finding(state: NodeState, faults: Sequence[Fault]) -> ByHand:
    """Return the work for the first of these faults, with all parts that have the same."""
    fault = faults[0]
    named = (each.part.name for each in faults if each.finding.id == fault.finding.id and each.part)
    parts = tuple(filter(None, named))
    what = f"{state.name}: {fault.finding.cause}"
    if parts:
        what += f" Look at {', '.join(parts[:3])}."
    return ByHand(what, _recipe_of(fault.finding.id, fault.part), (state.name,), parts)


def _recipe_of(finding: str, part: Part | None = None) -> Recipe:
    kind = kind_of(finding)
    return FAILED_OPERATION if kind is None else kind.recipe_for(part)
