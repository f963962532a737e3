"""Decides whether a fault of the node explains a failed operation. If so, views show the cause and next step of that
fault, and say only how the operation ended. Every view of an open failure uses this module."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from plasmatui.inventory.ranges import fold
from plasmatui.model.evidence import OF_SERVICES
from plasmatui.model.failed import NOT_RECOVERED, OF_LOGIN, FailedOperation, may_have_lost_machine
from plasmatui.model.health import IN_INSTALLER, LOGIN_LOST, NODE_DOWN, POWER_LOST, UNIT_FAILED, UNIT_WARNING
from plasmatui.model.judgement import boot_fault, judge
from plasmatui.model.node import Finding, NodeState
from plasmatui.model.operation import NodeRecord
from plasmatui.model.retry_evidence import has_logged_in_since, was_skipped_for_storage
from plasmatui.model.words import Power
from plasmatui.report.operation import operation_name

MAX_DETECTION_DELAY: Final = 45.0
"""Maximum seconds after a failure until monitoring has checked the node's services again."""

_UNREACHABLE_FINDINGS: Final = (NODE_DOWN, LOGIN_LOST, "service-silent")
_REPAIRED_FINDINGS: Final = (NODE_DOWN, LOGIN_LOST, POWER_LOST, IN_INSTALLER, UNIT_FAILED, UNIT_WARNING, *OF_SERVICES)


def finding_behind_node_failure(
    state: NodeState, row: NodeRecord, end: float, *, has_rolled_back: bool = False
) -> Finding | None:
    """Return the node's finding that explains why an operation failed on it. `row` is the node's record in that
    operation, and `end` is the time of the failure in Unix seconds.

    None if the operation has a cause of its own, if the fault is over, or if the node's faults began later.
    """
    if row.error == NOT_RECOVERED:
        return finding_that_outlasted_repair(state, end)
    same = state.finding(row.error)
    if has_rolled_back:  # it has passed its checks since
        return same if same is not None and same.since <= end else None
    if _may_be_down_since_failure(state, row, end) and (outage := _outage_finding_at(state, row, end)) is not None:
        return outage
    return same


def finding_behind_failed_operation(state: NodeState, failure: FailedOperation) -> Finding | None:
    """Return the node's finding that explains why an ended operation has failed on it; see
    `finding_behind_node_failure`. None for a node on which it has not failed."""
    row = failure.row_of(state.name)
    if row is None:
        return None
    return finding_behind_node_failure(state, row, failure.end, has_rolled_back=state.name in failure.went_back)


def diagnosis_replaces_remedy(state: NodeState, row: NodeRecord, end: float) -> bool:
    """Whether an installed node went down when an operation failed on it, and is still down. Views then show the next
    step from the node's diagnosis instead of the operation's remedy, even if monitoring has not raised a finding
    yet."""
    is_silent = state.signs.is_silent and not state.signs.answers
    is_down = is_silent or state.power.value is Power.OFF
    return state.holds_system and is_down and _may_be_down_since_failure(state, row, end)


def finding_that_outlasted_repair(state: NodeState, end: float) -> Finding | None:
    """Return the worst fault that `recover` treats, and that the node had when the repair ended.

    A repair that starts a unit or a machine makes its finding begin anew, so monitoring may raise that a little later.
    """
    stopped = boot_fault(state)
    treated = (each for each in judge(state).faults if each == stopped or each.finding.id in _REPAIRED_FINDINGS)
    return next((each.finding for each in treated if each.since <= end + MAX_DETECTION_DELAY), None)


def _may_be_down_since_failure(state: NodeState, row: NodeRecord, end: float) -> bool:
    has_booted_again = state.stage is not None and state.stage.begin > end
    return may_have_lost_machine(row.error) and not has_booted_again and not has_logged_in_since(state, end)


def _outage_finding_at(state: NodeState, row: NodeRecord, end: float) -> Finding | None:
    """Return the finding for an outage that had begun by `end`, although monitoring may have raised it later."""
    if (off := state.finding(POWER_LOST)) is not None:
        return off if min(off.since, state.power.since) <= end else None
    if (stopped := boot_fault(state)) is not None:
        return stopped.finding
    silences = (each for each in state.findings if each.id in _UNREACHABLE_FINDINGS)
    was_silent = row.error in OF_LOGIN or any(each.since <= end + MAX_DETECTION_DELAY for each in silences)
    return (state.finding(NODE_DOWN) or state.finding(LOGIN_LOST)) if was_silent or row.machine_fault else None


def describe_operation_ending(failure: FailedOperation, nodes: Collection[str], *, are_obvious: bool = False) -> str:
    """Describe how a failed operation ended on `nodes`: `Reboot #4 stopped here; node[09-10] not started.` With
    `are_obvious`, the nodes are not named."""
    name = operation_name(failure.words, failure.number)
    name = name[0].upper() + name[1:]
    if all(was_skipped_for_storage(failure, row) for row in failure.nodes if row.node in nodes):
        return f"{name} skipped {'this node' if are_obvious else fold(nodes)}."
    if failure.not_begun:
        text = f"{name} stopped {'here' if are_obvious else f'at {fold(nodes)}'}"
    else:
        text = f"{name} failed {'here' if are_obvious else f'on {fold(nodes)}'}"
    if set(nodes) <= set(failure.went_back):
        text += ", and rolled back"
    elif set(nodes) <= set(failure.not_back):
        text += ", and its rollback failed too"
    return f"{text}; {fold(failure.not_begun)} not started." if failure.not_begun else f"{text}."


def describe_failures_from_finding(state: NodeState, failed: Iterable[FailedOperation], finding: str) -> list[str]:
    """Return a sentence from `describe_operation_ending` for each operation that failed because of the node's finding
    with the id `finding`."""
    causes = ((failure, finding_behind_failed_operation(state, failure)) for failure in failed)
    explained = (failure for failure, cause in causes if cause is not None and cause.id == finding)
    return [describe_operation_ending(failure, (state.name,), are_obvious=True) for failure in explained]
