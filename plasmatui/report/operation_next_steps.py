"""Recommends the next step for an operation that is held, waits for an answer, or has failed."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from functools import lru_cache

from msgspec.structs import replace

from plasmatui.inventory.ranges import fold
from plasmatui.model.failed import ERRORS_WITH_JOURNAL, RUN_LEFT_PROCESSES, FailedOperation
from plasmatui.model.findingkind import Recipe
from plasmatui.model.hazards import HazardKind
from plasmatui.model.health import POWER_LOST
from plasmatui.model.judgement import is_up
from plasmatui.model.next_step import Basis, ByHand, NextStep, Run, Wait
from plasmatui.model.node import NodeState
from plasmatui.model.operation import OperationRecord, Order, ProvisionOrder
from plasmatui.model.order import command_line
from plasmatui.model.repairs import AFTER_COMMAND, AFTER_FAILURE, FAILED_INSTALLATION, FAILED_OPERATION, FAILED_UPDATE
from plasmatui.model.retries import can_start_anew
from plasmatui.model.retry_evidence import has_booted_since, has_stopped_halfway, is_cause_gone, unread_changes
from plasmatui.model.traits import Subject
from plasmatui.report.fault_text import is_remedy_replaced
from plasmatui.report.operation import awaits_answer, failure_reason, remedy_in_operation

MAX_QUOTED_OUTPUT_LINES = 3

FIX_CAUSE_ADVICE = "Fix the cause."
"""What a step says only if no remedy is known."""


def command_step(order: Order, node: str, why: str = "") -> Run:
    """Return a next step that recommends running `order` on `node`."""
    name, options = _command_name_and_options(order)
    return Run(name, (node,), options, why, order=order)


@lru_cache(maxsize=64)
def _command_name_and_options(order: Order) -> tuple[str, tuple[str, ...]]:
    name, _, options = command_line(order, "NODE").partition(" NODE")
    return name, tuple(shlex.split(options))


def error_id_on_node(node: str, failure: FailedOperation) -> str:
    return next((row.error for row in failure.nodes if row.node == node), "")


def failed_by_power_loss(node: str, failure: FailedOperation) -> bool:
    """Whether an operation has failed on a node because its machine went off."""
    row = failure.row_of(node)
    return row is not None and row.machine_fault == POWER_LOST


def step_while_running(record: OperationRecord) -> NextStep:
    """Return the next step for an unfinished operation: answer its question, release its hold, or wait. Releasing is
    always a manual step, even if the engine set the hold."""
    number = str(record.number)
    asking = next(filter(awaits_answer, record.nodes), None)
    if asking is not None:
        fact = f"Operation {number} is waiting for an answer about {asking.node}."
        what = f"`plasmatui ops show {number}` shows the question and how to answer it."
        return ByHand(what, FAILED_OPERATION, (asking.node,), fact=fact)
    if record.held:
        nodes = tuple(row.node for row in record.nodes if not row.state.ended)
        return ByHand(
            "Check that the hold is no longer needed.",
            FAILED_OPERATION,
            nodes,
            then=Run("ops release", options=(number,)),
            fact=f"Operation {number} is held.",
            basis=Basis((record.held,), operation=record.number),
        )
    return Wait(f"Operation {number} is running.", operation=record.number)


def step_for_failure_in_running_op(state: NodeState, record: OperationRecord) -> NextStep:
    """Return the step for a node that has failed in an operation that still runs, and so cannot be retried yet."""
    why = f"Operation {record.number} has failed on {state.name}, and is still running on other nodes."
    if isinstance(record.order, ProvisionOrder) and can_start_anew(record) and not state.holds_system:
        return command_step(record.order, state.name, why)
    return Wait(why, operation=record.number)


def retry_command(failure: FailedOperation) -> Run:
    nodes = failure.retried or (*(row.node for row in failure.nodes), *failure.not_begun)
    basis = Basis(operation=failure.number)
    return Run(
        "ops retry", nodes, (str(failure.number),), failure_sentence(failure), retry_of=failure.number, basis=basis
    )


def failure_sentence(failure: FailedOperation) -> str:
    again = " again" if failure.is_retry else ""
    return f"Operation {failure.number} ({failure.words}) has failed{again}."


def failure_evidence_of(node: str, failure: FailedOperation) -> Basis:
    """Return why an operation has failed on a node, with the last output of a `--run` command."""
    row = failure.row_of(node)
    if row is None:
        return Basis(operation=failure.number)
    output = (
        row.evidence[-MAX_QUOTED_OUTPUT_LINES:] if failure.runs_command and row.error not in ERRORS_WITH_JOURNAL else ()
    )
    return Basis(tuple(filter(None, (failure_reason(row), *output))), operation=failure.number)


def recipe_after_failure(failure: FailedOperation) -> Recipe:
    """Return the section of the manual that says how to continue after this failure."""
    return FAILED_INSTALLATION if failure.traits.installs else AFTER_FAILURE


def step_after_failed_operation(
    state: NodeState, failure: FailedOperation, recipe: Recipe, states: Mapping[str, NodeState] | None = None
) -> NextStep:
    """Return the next step after a failed operation: a retry if it stopped halfway and its cause is gone, else a manual
    step. `states` is ignored, and kept for programs of version 0.10.0."""
    if not has_stopped_halfway(state, failure):
        return _step_when_retry_would_redo_work(state, failure, recipe)
    if not is_cause_gone(state, failure):
        return with_remedy(_manual_step_then_retry(state, failure, recipe, ""), remedy_of_failure(state.name, failure))
    if unread_changes(state, failure):
        return _manual_step_then_retry(state, failure, recipe, f"Check that {state.name} is healthy again.")
    return retry_command(failure)


def with_remedy(step: ByHand, remedy: str) -> ByHand:
    """Return a step that says to fix the cause: by the `remedy` of its finding or failure, if that is known."""
    if not remedy:
        return replace(step, what=FIX_CAUSE_ADVICE)
    return replace(step, what=remedy.replace("NODE", step.nodes[0]), basis=replace(step.basis, has_own_fix=True))


def remedy_of_failure(node: str, failure: FailedOperation) -> str:
    """Return the remedy for the error that an operation had on a node, or "" if its next step says it better."""
    row = failure.row_of(node)
    return "" if row is None or is_remedy_replaced(row.error) else remedy_in_operation(failure.number, row)


def _manual_step(node: str, failure: FailedOperation, what: str, recipe: Recipe, *notes: str) -> ByHand:
    return ByHand(
        what, recipe, (node,), fact=failure_sentence(failure), basis=failure_evidence_of(node, failure), notes=notes
    )


def _manual_step_then_retry(
    state: NodeState, failure: FailedOperation, recipe: Recipe, what: str, *notes: str
) -> ByHand:
    # A drained node has no finding for these, but they fail each health gate.
    unready = tuple(each.service for each in state.facts.workloads if each.ready is False)
    if unready:
        notes = (*notes, f"{state.name} is not ready in {', '.join(unready)}.")
    return replace(_manual_step(state.name, failure, what, recipe, *notes), parts=unready, then=retry_command(failure))


def _step_when_retry_would_redo_work(state: NodeState, failure: FailedOperation, recipe: Recipe) -> ByHand:
    """Return the manual step for an operation that failed without leaving its work half done. A retry would repeat work
    instead of resuming it, so the step tells the user what to consider first."""
    node = state.name
    if_needed = "Retry only if you still need the operation."
    if failure.changes_system and failure.has_turned_back(node):
        return step_after_rollback(node, failure)
    if failure.wipes and state.holds_system:
        notes = f"{node} still has its installed system.", "Retry only if you still want to overwrite its data."
        return with_remedy(_manual_step(node, failure, "", recipe, *notes), remedy_of_failure(node, failure))
    if Subject.BOOT in failure.traits.subjects and state.holds_system and is_up(state):
        return _manual_step(node, failure, if_needed, recipe, f"{node} is running its installed system.")
    if node in failure.achieved:
        return _step_after_failed_checks(node, failure)
    if failure.runs_command:
        return _step_after_failed_command(node, failure)
    if failure.kind == "reboot" and has_booted_since(state, failure):
        return _manual_step_then_retry(state, failure, recipe, if_needed, f"{node} has booted since.")
    return with_remedy(_manual_step_then_retry(state, failure, recipe, "", if_needed), remedy_of_failure(node, failure))


def step_after_rollback(node: str, failure: FailedOperation) -> ByHand:
    """Return the manual step for a node whose change was rolled back. It offers no retry, which would activate the
    rejected system again."""
    if node not in failure.went_back:
        return with_remedy(_manual_step(node, failure, "", FAILED_UPDATE), remedy_of_failure(node, failure))
    if failed_by_power_loss(node, failure):
        what = "Check its power before you try again."
    elif failure.kind == "update":
        what = "Correct the configuration before the next update."
    else:
        what = f"Choose another generation: `plasmatui generations {node}` lists them."
    return _manual_step(node, failure, what, FAILED_UPDATE)


def _unstarted_nodes_notes(failure: FailedOperation) -> tuple[str, ...]:
    return (f"The operation has not reached {fold(failure.not_begun)}.",) if failure.not_begun else ()


def _step_after_failed_checks(node: str, failure: FailedOperation) -> ByHand:
    """Return the next step for a node whose reboot or command finished, but whose health checks then failed. The step
    is manual, because nothing is left to resume and the checks may fail again after each boot."""
    done, again = ("command", "run the command") if failure.runs_command else ("reboot", "reboot it")
    notes = (f"{node} failed only after its {done} had finished.", *_unstarted_nodes_notes(failure))
    step = _manual_step(node, failure, f"Retry only if you want to {again} again.", AFTER_FAILURE, *notes)
    return replace(step, then=retry_command(failure)) if failure.not_begun and not failure.is_retry else step


def _step_after_failed_command(node: str, failure: FailedOperation) -> ByHand:
    """Return the step after a failed `--run` command. Only a person decides that a command runs a second time."""
    if error_id_on_node(node, failure) == RUN_LEFT_PROCESSES:
        what = "A reboot will kill these processes, so check that they are idle."
        reboot = Run("reboot", (node,), ("--override", HazardKind.BUSY.value))
        return replace(_manual_step(node, failure, what, AFTER_COMMAND, *_unstarted_nodes_notes(failure)), then=reboot)
    step = _manual_step(node, failure, f"{FIX_CAUSE_ADVICE} A retry will run the command again.", AFTER_COMMAND)
    return replace(step, then=retry_command(failure))
