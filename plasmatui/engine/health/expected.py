"""What is expected of a node now. Monitoring compares each reading with this, and nothing else excuses a node."""

from __future__ import annotations

from enum import Enum
from typing import Final

from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.health import ANSWERED
from plasmatui.model.node import NodeState
from plasmatui.model.operation import BootOrder, NodeRecord, OperationRecord, PowerOrder
from plasmatui.model.orders.bmc import RestartBmcOrder, SetBmcPasswordOrder
from plasmatui.model.step import Effect
from plasmatui.model.words import INSTALLED, Lifecycle, OperationState, Power, PowerAction, StepResult

LOGGED_IN: Final = "logged-in:"
OFF: Final = "off:"
RESCUE: Final = "rescue:"
"""Journal key prefixes, before a node's name: its installed system has accepted a login; a person has switched it
off; a person has booted its installer. They are stored because each may outlast an engine."""

_ORDERED: Final = b"ordered"
_NOT_ORDERED: Final = b"0"

_OF_MACHINE: Final = frozenset((Effect.POWERS_ON, Effect.INTERRUPTS, Effect.STOPS_MACHINE, Effect.DESTROYS))
_WITHOUT_SYSTEM: Final = frozenset((Lifecycle.READY, Lifecycle.RESCUE, Lifecycle.RETIRED))


class Expected(Enum):
    SERVING = "serving"
    """Its installed system runs, and so do its services."""

    RUNNING = "running"
    """Its installed system runs. An operation moves its work, or stops or starts its services."""

    DISRUPTED = "disrupted"
    """An operation changes its system or its power, and judges the result itself."""

    HELD = "held"
    """The same, but the operation waits for a person."""

    DRAINED = "drained"
    OFF = "off"
    RESCUE = "rescue"

    UNUSED = "unused"
    """It has never been seen to run a system of its own, or has none any more."""

    @property
    def runs_system(self) -> bool:
        return self in (Expected.SERVING, Expected.RUNNING)

    @property
    def is_changing(self) -> bool:
        """Whether a reading of its system would say nothing about how the operation leaves it."""
        return self in (Expected.DISRUPTED, Expected.HELD)

    @property
    def is_out_of_service(self) -> bool:
        """Whether its services were stopped on purpose."""
        return self.is_changing or self in (Expected.RUNNING, Expected.DRAINED)


def disrupts_machine(row: NodeRecord) -> bool:
    """Whether an operation has begun to change a node's system or its power."""
    return not _OF_MACHINE.isdisjoint(_effects(row))


def _effects(row: NodeRecord) -> set[Effect]:
    return {step.effect for step in row.steps if step.result is not StepResult.SKIPPED}


class Expectations:
    """Derives `Expected` from a node's lifecycle, its operation, and what people have asked for."""

    def __init__(self, store: Store, memory: Memory) -> None:
        self._store = store
        self._memory = memory
        store.on_row.append(self._on_row)

    def of(self, state: NodeState) -> Expected:
        row = self._row_of(state)
        if row is not None and disrupts_machine(row):
            return Expected.HELD if row.state is OperationState.HELD else Expected.DISRUPTED
        is_installing = state.lifecycle in (Lifecycle.DEPLOYING, Lifecycle.JOINING)
        is_with_other_engine = state.lifecycle.at_work and row is None
        if is_installing or is_with_other_engine:
            return Expected.DISRUPTED
        if row is not None and (row.disturbed or Effect.STARTS_SERVICE in _effects(row)):
            return Expected.RUNNING
        if state.is_drained:
            return Expected.DRAINED
        if not self._is_in_use(state):
            return Expected.UNUSED
        if self._memory.get(OFF + state.name) == _ORDERED:
            return Expected.OFF
        return Expected.RESCUE if self._is_in_rescue(state) else Expected.SERVING

    def is_bmc_disrupted(self, state: NodeState) -> bool:
        """Whether an operation has begun to restart the node's BMC, or to change its password."""
        row = self._row_of(state)
        if row is None or not any(effect.changes for effect in _effects(row)):
            return False
        return isinstance(self._store.operations.header(state.operation).order, RestartBmcOrder | SetBmcPasswordOrder)

    def observe(self, state: NodeState) -> None:
        """Forget what a person has asked for, once the node has left that state."""
        if self.of(state).is_changing:
            return
        if state.power.value is Power.ON:
            self._forget(OFF, state.name)
        if state.stage is not None and state.stage.outcome == "healthy":
            self.system_seen(state.name)

    def system_seen(self, node: str) -> None:
        self._memory.put(RESCUE + node, _NOT_ORDERED)

    def _row_of(self, state: NodeState) -> NodeRecord | None:
        row = self._store.operations.row(state.operation, state.name) if state.operation else None
        return None if row is None or row.state.ended else row

    def _is_in_use(self, state: NodeState) -> bool:
        if state.lifecycle in _WITHOUT_SYSTEM:
            return False
        if state.lifecycle in INSTALLED or self._memory.get(ANSWERED + state.name):  # an image in memory may serve
            return True
        is_blank = not state.holds_system and _is_in_installer(state)
        return not is_blank and bool(self._memory.get(LOGGED_IN + state.name))

    def _is_in_rescue(self, state: NodeState) -> bool:
        """Versions up to 0.8.0 stored no rescue. An installer that runs since then counts as one."""
        is_meant = self._memory.get(RESCUE + state.name) != _NOT_ORDERED
        return is_meant and state.holds_system and _is_in_installer(state)

    def _forget(self, prefix: str, node: str) -> None:
        if self._memory.get(prefix + node) == _ORDERED:
            self._memory.put(prefix + node, _NOT_ORDERED)

    def _on_row(self, record: OperationRecord, row: NodeRecord) -> None:
        order = record.order
        has_failed = row.state.ended and row.state is not OperationState.DONE
        if isinstance(order, PowerOrder) and (row.steps or row.state is OperationState.DONE):
            switches_off = order.action in (PowerAction.OFF, PowerAction.SOFT) and not has_failed
            self._memory.put(OFF + row.node, _ORDERED if switches_off else _NOT_ORDERED)
        elif disrupts_machine(row):
            self._forget(OFF, row.node)
        if disrupts_machine(row):
            begins_rescue = isinstance(order, BootOrder) and not order.disk and not has_failed
            self._memory.put(RESCUE + row.node, _ORDERED if begins_rescue else _NOT_ORDERED)


def _is_in_installer(state: NodeState) -> bool:
    return state.booted_installer or state.runs_installer
