"""Turns the treatment of a cause, or a finding without one, into a step for one node. Nothing is proposed twice."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from plasmatui.model.diagnosis import Cause
from plasmatui.model.findingkind import Recipe
from plasmatui.model.health import kind_of
from plasmatui.model.judgement import Fault
from plasmatui.model.next_step import ByHand, NextStep
from plasmatui.model.node import NodeState
from plasmatui.model.operation import Order
from plasmatui.model.parts import Part
from plasmatui.model.repairs import DOWN, FAILED_OPERATION, Treatment
from plasmatui.report.operation_steps import run

MOST_RETURNS: Final = 3
"""A fault that was repaired so often within a day goes to a person when it returns."""


def first_untried(state: NodeState, cause: Cause, treatment: Treatment) -> NextStep:
    """Return the cause's command, unless it was tried, or the cause keeps returning. Then a person must look."""
    if treatment.command is None or not treatment.is_clear:
        return work_by_hand(state, treatment)
    step = run(treatment.command, state.name, treatment.fact.replace("NODE", state.name))
    own = [each for each in state.attempts if each.cause in (cause, None)]
    tried = next((each for each in own if not each.over and each.words == treatment.command.brief()), None)
    if tried is not None and not tried.could_run:
        what = f"{step.why} `{step.name}` could not run. `plasmatui ops show {tried.operation}` says what it lacks."
        return ByHand(what, FAILED_OPERATION, (state.name,), then=replace(step, why=""))
    if tried is not None:
        why = f", and `plasmatui ops show {tried.operation}` says why" if tried.message else ""
        return work_by_hand(state, treatment, f"`{step.name}` has not helped{why}.")
    repaired = len({each.over for each in own if each.over and each.cause is cause})
    if repaired >= MOST_RETURNS:
        return work_by_hand(state, treatment, f"This was repaired {repaired} times within a day.")
    return step


def work_by_hand(state: NodeState, treatment: Treatment, doubt: str = "") -> ByHand:
    what = " ".join(filter(None, (treatment.fact, doubt, treatment.by_hand))).replace("NODE", state.name)
    then = None if treatment.command is None else run(treatment.command, state.name)
    return ByHand(what, treatment.recipe or DOWN, (state.name,), then=then)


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
    return ByHand(what, recipe_of(fault.finding.id, fault.part), (state.name,), parts)


def recipe_of(finding: str, part: Part | None = None) -> Recipe:
    kind = kind_of(finding)
    return FAILED_OPERATION if kind is None else kind.recipe_for(part)
