"""Plan the retry of an operation's failed nodes."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from plasmatui.model.operation import NodePlan, NodeRecord, OperationRecord, Order, Plan, UnknownOrder
from plasmatui.model.words import OperationState, StepResult, without_node


def failed_nodes(record: OperationRecord) -> tuple[NodeRecord, ...]:
    """Return the nodes of an operation that a retry repeats: those that failed or were cancelled."""
    return tuple(node for node in record.nodes if node.state in (OperationState.FAILED, OperationState.CANCELLED))


def order_again(record: OperationRecord) -> Order | str:
    """Return the order to repeat, or why an operation of another version cannot be retried."""
    if record.unknown or isinstance(record.order, UnknownOrder):
        return (
            f"operation {record.number} was begun by plasmatui {record.program} and cannot be tried again by this "
            f"version: {record.unknown}. Give the order again"
        )
    return record.order


def plan_of_retry(plan: Plan, failed: Mapping[str, NodeRecord], number: int) -> Plan:
    """Return the plan of a retry. It includes all failed nodes, even if the plan would skip them now. Nodes where
    all destructive steps are done lose no more data, so they need no typed confirmation.

    Args:
        plan: of the operation's order, for the nodes that failed.
        number: of the operation.
    """
    destroys = {step.id for node in plan.nodes for step in node.steps if step.destroys}
    nodes: list[NodePlan] = []
    wiped: list[str] = []
    for node in plan.nodes:
        done = {step.id for step in failed[node.node].steps if step.result is StepResult.DONE} & destroys
        notes = [*node.notes, *(f"{id_} was done before and is not done again" for id_ in sorted(done))]
        if node.skipped:
            notes.append(f"not ready now: {without_node(node.skipped, node.node)}")
        kept = plan.confirm < 3 or (bool(done) and done == destroys)
        if not kept:
            wiped.append(node.node)
        nodes.append(
            msgspec.structs.replace(node, skipped="", error="", notes=tuple(notes), disks=() if kept else node.disks)
        )
    phrase = wiped[0] if len(wiped) == 1 else f"wipe {len(wiped)}" if wiped else ""
    level = plan.confirm if plan.confirm < 3 or wiped else 2
    cli = f"plasmatui ops retry {number}"
    return msgspec.structs.replace(plan, nodes=tuple(nodes), confirm=level, phrase=phrase, cli=cli)
