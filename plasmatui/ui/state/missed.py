"""What ended or failed while the screen was not connected."""

from __future__ import annotations

from collections.abc import Iterable

from plasmatui import units
from plasmatui.inventory.ranges import fold
from plasmatui.model.node import NodeState
from plasmatui.model.operation import OperationRecord
from plasmatui.model.words import OperationState, Severity
from plasmatui.report.operation import node_set, order_text

SHOWN = 6
"""Lines that are shown. Further ones are counted."""


def missed(
    since: float, now: float, operations: Iterable[OperationRecord], states: Iterable[NodeState]
) -> tuple[str, str]:
    """Return the text of a toast about the time after `since` (Unix seconds), "" if nothing happened, and its
    severity. What went wrong comes first."""
    bad, good = list[str](), list[str]()
    for record in sorted((each for each in operations if each.end > since), key=lambda each: each.number):
        failed = [node.node for node in record.nodes if node.state is OperationState.FAILED]
        head = f"operation {record.number} {order_text(record)}"
        nodes = node_set(record)
        (bad if failed else good).append(
            f"{head} failed on {fold(failed)}" if failed else f"{head} {nodes}: {record.state}"
        )
    found: dict[str, list[str]] = {}
    for state in states:
        for finding in state.findings:
            if finding.severity is Severity.ERROR and finding.since > since:
                found.setdefault(finding.id, []).append(state.name)
    bad += [f"{fold(names)}: {id_}" for id_, names in found.items()]
    lines = [*bad, *good]
    if not lines:
        return "", "information"
    more = [f"and {len(lines) - SHOWN} more"] if lines[SHOWN:] else []
    return "\n".join(
        [f"While you were away, since {units.moment(since, now)}:", *lines[:SHOWN], *more]
    ), "error" if bad else "warning"
