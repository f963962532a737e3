"""Tell a member that lost its power from one that was switched off by an order."""

from __future__ import annotations

from typing import Final

from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.findings import FINDINGS
from plasmatui.model.health import POWER_LOST
from plasmatui.model.node import Finding, NodeState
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
        if ordered != self._is_ordered(node):
            self._memory.put(OFF + node, _ORDERED if ordered else b"0")

    def _is_ordered(self, node: str) -> bool:
        return self._memory.get(OFF + node) == _ORDERED

    def findings(self, state: NodeState, *, member: bool) -> dict[str, Finding]:
        """Return the finding of a node, if it has one. `member`: it should be in service, and is silent."""
        if state.power.value is Power.ON and not state.operation:
            self._set(state.name, ordered=False)
        if state.power.value is not Power.OFF or not member or self._is_ordered(state.name):
            return {}
        kind = FINDINGS[POWER_LOST]
        evidence = ("it is off, and no order of this engine switched it off",)
        return {kind.id: Finding(kind.id, kind.severity, kind.cause, kind.remedy, state.power.since, evidence)}
