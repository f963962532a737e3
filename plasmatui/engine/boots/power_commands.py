"""Power-on commands of our operations, as the beginning of a boot."""

from __future__ import annotations

import time
from collections.abc import Callable

from plasmatui.engine.boots.power_events import PowerEvents
from plasmatui.engine.state.store import Store
from plasmatui.model.boot import OPERATION_SOURCE, Evidence
from plasmatui.model.operation import NodeRecord, OperationRecord, PowerOrder
from plasmatui.model.words import OperationState, Power, PowerAction

_VAIN = (OperationState.FAILED, OperationState.CANCELLED)


class PowerOrders:
    """Begins a node's boot when one of our operations powers it on.

    Args:
        number: returns the number of a node's last boot. changed: called with each node that was commanded to boot.
    """

    def __init__(
        self, store: Store, events: PowerEvents, number: Callable[[str], int], changed: Callable[[str], None]
    ) -> None:
        self._store = store
        self._events = events
        self._number = number
        self._changed = changed
        self._powered: dict[str, int] = {}  # the last operation checked for powering on a node

    def on_row(self, record: OperationRecord, row: NodeRecord) -> None:
        """Mark a node as powering on once one of our operations sends it the command. One that is refused before that
        begins no boot."""
        order = record.order
        if not isinstance(order, PowerOrder) or order.action in (PowerAction.OFF, PowerAction.SOFT):
            return  # other operations switch power too; the BMC reports it
        node = row.node
        if (state := self._store.states.get(node)) is None:
            return
        runs = state.power.value is Power.ON
        source = f"{OPERATION_SOURCE} {record.number}"
        sent = any(step.effect.changes and step.result is None for step in row.steps)
        if sent and self._powered.get(node) != record.number:
            self._powered[node] = record.number
            if runs and order.action is PowerAction.ON:
                return
            told = Evidence(source, 0, f"power {order.action}")
            self._events.power(node, time.time(), told, self._number(node), on=False, runs=runs)
            self._changed(node)
        elif row.state in _VAIN and self._powered.get(node) == record.number:
            del self._powered[node]
            self._events.failed(node, Evidence(source, 0, row.message or str(row.state)))
            self._changed(node)
