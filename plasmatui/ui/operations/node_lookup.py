"""Find the operations that work on a node, and the nodes that they have not started."""

from __future__ import annotations

from collections.abc import Iterator

from plasmatui.model.operation import NodeRecord, OperationRecord, UpdateOrder
from plasmatui.model.retries import can_start_anew as can_start_anew  # released under this module
from plasmatui.model.words import OperationState
from plasmatui.ui.state.store import EngineStateStore


def active_operation_by_node(store: EngineStateStore) -> dict[str, tuple[OperationRecord, NodeRecord]]:
    """Return the nodes of unfinished operations.

    An operation that works on a node comes before those that wait for it.
    """
    found: dict[str, tuple[OperationRecord, NodeRecord]] = {}
    for record in store.running_operations:
        for node in record.nodes:
            if not node.state.ended and (node.node not in found or node.state is not OperationState.WAITING):
                found[node.node] = (record, node)
    return found


def current_or_last_operation(store: EngineStateStore, name: str) -> tuple[OperationRecord, NodeRecord] | None:
    """Return the operation that works on a node, else its last one."""
    parts = list(operations_of_node(store, name))
    unended = [part for part in parts if not part[0].state.ended and not part[1].state.ended]
    working = [part for part in unended if part[1].state is not OperationState.WAITING]
    return next(iter(working or unended[::-1] or parts), None)


def operations_of_node(store: EngineStateStore, name: str) -> Iterator[tuple[OperationRecord, NodeRecord]]:
    """Return a node's parts in the known operations, newest first."""
    return reversed(store.work_index.operations_of_node(name))


def unstarted_nodes_of(record: OperationRecord) -> tuple[str, ...]:
    """Return the nodes that an update has left unchanged because it failed on another."""
    has_failure = any(node.state is OperationState.FAILED for node in record.nodes)
    if not (isinstance(record.order, UpdateOrder) and record.state.ended and has_failure):
        return ()
    return tuple(node.node for node in record.nodes if node.state is OperationState.CANCELLED)
