"""Ends the lifecycles that mean "at work" together with their operation, however that has ended."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection

from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.event import LifecycleChanged
from plasmatui.model.node import NodeState
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.words import Lifecycle, OperationState
from plasmatui.operations.runner.node_in_use import FOUND

SOURCE = "engine"
CORDONED = "cordoned"
ADOPTED = "adopted:"
"""Journal key prefix, before a node's name."""


def after_work(state: NodeState) -> LifecycleChanged:
    """Return the lifecycle of a node that an operation has left in one that means "at work". A cordon always stays,
    because only `undrain` or a later operation puts the node back."""
    if state.lifecycle is Lifecycle.DEPLOYING:
        return LifecycleChanged(Lifecycle.READY)
    if state.lifecycle is Lifecycle.JOINING:
        return LifecycleChanged(Lifecycle.INSTALLED)
    if state.is_drained:
        return LifecycleChanged(Lifecycle.DRAINED, (CORDONED,))
    if state.is_draining:
        return LifecycleChanged(Lifecycle.MAINTENANCE, (CORDONED,))
    return LifecycleChanged(Lifecycle.ACTIVE, (CORDONED,) if CORDONED in state.flags else ())


class Lifecycles:
    """Watches the operations of a store. `held_elsewhere` is true for a node that another host's engine works on."""

    def __init__(self, store: Store, held_elsewhere: Callable[[str], object], memory: Memory) -> None:
        self._memory = memory
        self._store = store
        self._held_elsewhere = held_elsewhere
        store.on_row.append(self._row_changed)

    def settle_all(self) -> None:
        """Correct what an earlier engine has left. Call it when its unfinished operations have been resumed."""
        for node in self._store.nodes:
            self._settle(node)

    def adopt(self, installed: Collection[str]) -> None:
        """Put installed nodes into service if the journal does not know them, as after a move or a rename."""
        for node, state in list(self._store.states.items()):
            if node in installed and state.lifecycle in FOUND:
                self._store.tell(node, SOURCE, LifecycleChanged(Lifecycle.ACTIVE))
                self._memory.put(ADOPTED + node, str(time.time()).encode())

    def adopted_at(self, node: str) -> float:
        """Return the Unix seconds of a node's `adopt`, 0 if there was none."""
        return float(self._memory.get(ADOPTED + node) or 0)

    def _row_changed(self, _: OperationRecord, row: NodeRecord) -> None:
        if row.state.ended:
            self._settle(row.node)

    def _settle(self, node: str) -> None:
        state = self._store.states.get(node)
        if state is None or not state.lifecycle.at_work or self._is_worked_on(node) or self._held_elsewhere(node):
            return
        self._store.tell(node, SOURCE, after_work(state))

    def _is_worked_on(self, node: str) -> bool:
        """Whether an operation has begun on a node and has not ended. A resumed operation waits at first, but already
        has steps."""
        operations = self._store.operations
        rows = (operations.row(number, node) for number in operations)
        unended = (row for row in rows if row is not None and not row.state.ended)
        return any(row.state is not OperationState.WAITING or row.steps for row in unended)
