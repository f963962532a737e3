"""Tell a member that lost its power from one that was switched off by an order."""

from __future__ import annotations

from typing import Final

from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.node import NodeState
from plasmatui.model.operation import NodeRecord, OperationRecord, PowerOrder
from plasmatui.model.words import OperationState, Power, PowerAction

OFF: Final = "off:"
"""Journal key prefix, before a node's name. The value is `_ORDERED` while an order explains that it is off."""

_ORDERED: Final = b"ordered"


class PowerLoss:
    """See the module. The answer is stored, because a node may stay off for longer than an engine runs."""

    def __init__(self, store: Store, memory: Memory) -> None:
        self._memory = memory
        store.on_row.append(self._on_row)

    def _on_row(self, record: OperationRecord, row: NodeRecord) -> None:
        if isinstance(record.order, PowerOrder) and (row.steps or row.state is OperationState.DONE):
            failed = row.state.ended and row.state is not OperationState.DONE
            self._set(row.node, ordered=record.order.action in (PowerAction.OFF, PowerAction.SOFT) and not failed)

    def _set(self, node: str, *, ordered: bool) -> None:
        if ordered != self.is_ordered(node):
            self._memory.put(OFF + node, _ORDERED if ordered else b"0")

    def is_ordered(self, node: str) -> bool:
        return self._memory.get(OFF + node) == _ORDERED

    def observe(self, state: NodeState) -> None:
        """Forget the order once the node is on again."""
        if state.power.value is Power.ON and not state.operation:
            self._set(state.name, ordered=False)
