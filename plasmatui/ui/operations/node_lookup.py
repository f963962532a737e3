"""The nodes that operations work on."""

from __future__ import annotations

from collections.abc import Iterator

from plasmatui.model.operation import NodeRecord, OperationRecord, UpdateOrder
from plasmatui.model.retries import can_start_anew as can_start_anew  # released under this module
from plasmatui.model.words import OperationState
from plasmatui.ui.state.store import Store


def at_work(store: Store) -> dict[str, tuple[OperationRecord, NodeRecord]]:
    """Return the nodes of unfinished operations. An operation that works on a node comes before those that wait for
    it."""
    found: dict[str, tuple[OperationRecord, NodeRecord]] = {}
    for record in store.running:
        for node in record.nodes:
            if not node.state.ended and (node.node not in found or node.state is not OperationState.WAITING):
                found[node.node] = (record, node)
    return found


def last_work(store: Store, name: str) -> tuple[OperationRecord, NodeRecord] | None:
    """Return the operation that works on a node, else its last one."""
    parts = list(parts_of(store, name))
    unended = [part for part in parts if not part[0].state.ended and not part[1].state.ended]
    working = [part for part in unended if part[1].state is not OperationState.WAITING]
    return next(iter(working or unended[::-1] or parts), None)


def parts_of(store: Store, name: str) -> Iterator[tuple[OperationRecord, NodeRecord]]:
    """Return a node's parts in the known operations, newest first."""
    return reversed(store.work_index.parts_of(name))


def not_begun(record: OperationRecord) -> tuple[str, ...]:
    """Return the nodes that an update has left unchanged because it failed on another."""
    has_failure = any(node.state is OperationState.FAILED for node in record.nodes)
    if not (isinstance(record.order, UpdateOrder) and record.state.ended and has_failure):
        return ()
    return tuple(node.node for node in record.nodes if node.state is OperationState.CANCELLED)
