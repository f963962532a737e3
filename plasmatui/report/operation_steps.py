"""The next step for what operations leave behind: a hold, a question, a failure."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from functools import lru_cache

from plasmatui.inventory.ranges import fold
from plasmatui.model.failed import RUN_LEFT_PROCESSES, FailedOperation
from plasmatui.model.findingkind import Recipe
from plasmatui.model.hazards import HazardKind
from plasmatui.model.judgement import is_up
from plasmatui.model.next_step import ByHand, NextStep, Run, Wait
from plasmatui.model.node import NodeState
from plasmatui.model.operation import OperationRecord, Order, ProvisionOrder
from plasmatui.model.order import command_line
from plasmatui.model.repairs import AFTER_COMMAND, AFTER_FAILURE, FAILED_INSTALLATION, FAILED_OPERATION, FAILED_UPDATE
from plasmatui.model.retries import can_start_anew
from plasmatui.model.retry_evidence import has_booted_since, has_stopped_halfway, is_cause_gone, unread_changes
from plasmatui.report.operation import asks

LAST_LINES = 3

_INSTALLATIONS = ("provision", "add", "install", "reprovision", "replace")


def run(order: Order, node: str, why: str = "") -> Run:
    """Return the command that starts an operation on a node."""
    name, options = _words_of(order)
    return Run(name, (node,), options, why, order=order)


@lru_cache(maxsize=64)
def _words_of(order: Order) -> tuple[str, tuple[str, ...]]:
    name, _, options = command_line(order, "NODE").partition(" NODE")
    return name, tuple(shlex.split(options))


def error_on(node: str, failure: FailedOperation) -> str:
    return next((row.error for row in failure.nodes if row.node == node), "")


def while_running(record: OperationRecord) -> NextStep:
    """A hold is a person's decision, also if the engine has made it for them."""
    number = str(record.number)
    asking = next(filter(asks, record.nodes), None)
    if asking is not None:
        what = f"Operation {number} waits for an answer about {asking.node}. `plasmatui ops show {number}` has it."
        return ByHand(what, FAILED_OPERATION, (asking.node,))
    if record.held:
        nodes = tuple(row.node for row in record.nodes if not row.state.ended)
        what = f"Operation {number} is held. `plasmatui ops show {number}` says by whom, so ask them first."
        return ByHand(what, FAILED_OPERATION, nodes, then=Run("ops release", options=(number,)))
    return Wait(f"Operation {number} is running.", operation=record.number)


def after_early_failure(state: NodeState, record: OperationRecord) -> NextStep:
    """Return the step for a node that has failed in an operation that still runs, and so cannot be retried yet."""
    why = f"Operation {record.number} has failed on {state.name}, and still runs on other nodes."
    if isinstance(record.order, ProvisionOrder) and can_start_anew(record) and not state.holds_system:
        return run(record.order, state.name, why)
    return Wait(why, operation=record.number)


def retry_of(failure: FailedOperation) -> Run:
    nodes = failure.retried or (*(row.node for row in failure.nodes), *failure.not_begun)
    why = f"Operation {failure.number} ({failure.words}) has failed."
    return Run("ops retry", nodes, (str(failure.number),), why, retry_of=failure.number)


def recipe_after(failure: FailedOperation) -> Recipe:
    """Return the section of the manual that says how to go on after this failure."""
    return FAILED_INSTALLATION if failure.kind in _INSTALLATIONS else AFTER_FAILURE


def after_failure(
    state: NodeState, failure: FailedOperation, recipe: Recipe, states: Mapping[str, NodeState] | None = None
) -> NextStep:
    """Return the retry of a failed operation if there is evidence for it, or else what a person must decide. `states`
    is ignored, and kept for programs of version 0.10.0."""
    if not has_stopped_halfway(state, failure):
        return _before_repeating(state, failure, recipe)
    if not is_cause_gone(state, failure):
        return _before_retry(state, failure, recipe, _remove_cause(failure))
    if unread_changes(state, failure):
        return _before_retry(state, failure, recipe, f"Nothing has shown since that {state.name} is well.")
    return retry_of(failure)


def _remove_cause(failure: FailedOperation) -> str:
    return f"Remove the cause that `plasmatui ops show {failure.number}` names."


def _before_retry(state: NodeState, failure: FailedOperation, recipe: Recipe, advice: str) -> ByHand:
    retry = retry_of(failure)
    sentences = [f"Operation {failure.number} has failed again." if failure.is_retry else retry.why, advice]
    # A drained node has no finding for these, but they fail each health gate.
    unready = tuple(each.service for each in state.facts.workloads if each.ready is False)
    if unready:
        sentences.append(f"{state.name} is not ready in {', '.join(unready)}.")
    return ByHand(" ".join(sentences), recipe, (state.name,), unready, then=retry)


def _before_repeating(state: NodeState, failure: FailedOperation, recipe: Recipe) -> ByHand:
    """Say what a retry would do a second time."""
    node, operation = state.name, f"operation {failure.number} ({failure.words})"
    if failure.changes_system and failure.has_turned_back(node):
        return after_way_back(node, failure)
    if failure.wipes and state.holds_system:
        way_on = f"Retry {operation} only if you still want to overwrite its data."
        return ByHand(f"{node} still holds its system. {_remove_cause(failure)} {way_on}", recipe, (node,))
    if failure.kind in ("boot", "power") and state.holds_system and is_up(state):
        return ByHand(f"{node} runs its system. Retry {operation} only if you still need it.", recipe, (node,))
    if node in failure.achieved:
        return _after_achieved(node, failure)
    if failure.runs_command:
        return _after_command(node, failure)
    has_rebooted = failure.kind == "reboot" and has_booted_since(state, failure)
    advice = f"{node} has booted since." if has_rebooted else _remove_cause(failure)
    return _before_retry(state, failure, recipe, f"{advice} Retry it only if you still need it.")


def after_way_back(node: str, failure: FailedOperation) -> ByHand:
    """An operation that has turned back has not stopped halfway. A retry would activate what it has rejected."""
    if node in failure.went_back:
        what = f"{node} runs its previous system again. Correct the configuration before the next update."
    else:
        what = (
            f"Operation {failure.number} ({failure.words}) has failed on {node}, and so has the return to its previous "
            f"system. {_remove_cause(failure)}"
        )
    return ByHand(what, FAILED_UPDATE, (node,))


def _after_achieved(node: str, failure: FailedOperation) -> ByHand:
    """Nothing is half done on this node. What has failed its checks once may well do so after each boot."""
    done, again = ("its command", "runs that") if failure.runs_command else ("its reboot", "reboots it")
    what = (
        f"Operation {failure.number} has failed on {node} after {done}. "
        f"A retry {again} again, so retry only if you still need that."
    )
    if not failure.not_begun:
        return ByHand(what, AFTER_FAILURE, (node,))
    then = None if failure.is_retry else retry_of(failure)
    return ByHand(f"{what} The operation has not reached {fold(failure.not_begun)}.", AFTER_FAILURE, (node,), then=then)


def _after_command(node: str, failure: FailedOperation) -> ByHand:
    """Only a person decides that a command runs a second time."""
    row = next(each for each in failure.nodes if each.node == node)
    if row.error == RUN_LEFT_PROCESSES:
        what = f"{row.message.removesuffix('.')}. A reboot kills these processes, so check that they are idle."
        if failure.not_begun:
            what += f" Operation {failure.number} has not reached {fold(failure.not_begun)}."
        reboot = Run("reboot", (node,), ("--override", HazardKind.BUSY.value))
        return ByHand(what, AFTER_COMMAND, (node,), then=reboot)
    sentences = [f"Operation {failure.number} has failed. {row.message.removesuffix('.')}."]
    if row.evidence:
        sentences.append(f"Its last lines: {' | '.join(row.evidence[-LAST_LINES:])}.")
    sentences.append("Remove the cause. A retry runs the command again.")
    return ByHand(" ".join(sentences), AFTER_COMMAND, (node,), then=retry_of(failure))
