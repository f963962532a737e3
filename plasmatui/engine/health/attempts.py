"""Remember what was tried on a node since it was last well, so that the next step is another one."""

from __future__ import annotations

import time
from typing import Final

import msgspec

from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.event import AttemptsChanged
from plasmatui.model.judgement import is_up, judge
from plasmatui.model.node import Attempt, NodeState
from plasmatui.model.operation import NodeRecord, OperationRecord, order_words
from plasmatui.model.parts import Verdict
from plasmatui.model.words import OperationState

ATTEMPTS: Final = "attempts:"
"""Journal key prefix, before a node's name."""

_DECODER: Final = msgspec.msgpack.Decoder(tuple[Attempt, ...])


class Attempts:
    """Keeps `NodeState.attempts`."""

    def __init__(self, store: Store, memory: Memory) -> None:
        self._store = store
        self._memory = memory
        store.on_row.append(self._on_row)

    def recall(self) -> None:
        stored = self._memory.read(ATTEMPTS, _DECODER, ())
        for node in self._store.nodes:
            self._store.tell(node, "journal", AttemptsChanged(stored.get(node, ())))

    def _set(self, node: str, attempts: tuple[Attempt, ...]) -> None:
        self._store.tell(node, "health", AttemptsChanged(attempts))
        self._memory.put(ATTEMPTS + node, msgspec.msgpack.encode(attempts))

    def _on_row(self, record: OperationRecord, row: NodeRecord) -> None:
        """An operation that was cancelled has not shown whether it would help."""
        state = self._store.states.get(row.node)
        if state is None or row.state not in (OperationState.DONE, OperationState.FAILED):
            return
        attempt = Attempt(order_words(record.order), time.time(), succeeded=row.state is OperationState.DONE)
        others = (each for each in state.attempts if each.words != attempt.words)
        self._set(row.node, (*others, attempt))

    def observe(self, state: NodeState) -> None:
        """Forget the attempts on a node that works again. A failed part stays, but none of them was meant for it."""
        if not state.attempts or state.operation:
            return
        is_back = is_up(state) if state.holds_system else state.runs_installer
        works = judge(state).verdict not in (Verdict.DOWN, Verdict.FAILED)
        has_failed_undrain = "cordoned" in state.flags and not state.attempts[-1].succeeded
        if is_back and works and not has_failed_undrain:
            self._set(state.name, ())
