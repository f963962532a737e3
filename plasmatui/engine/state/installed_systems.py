"""Keeps the fact that a machine holds a system, `NodeState.holds_system`.

A login to the system, an answer of its services or an installation sets the fact. Only a wipe clears it. A login also
shows which of its generations boots.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from plasmatui.engine.health.expected_state import LOGGED_IN
from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.event import SystemHeld
from plasmatui.model.facts import SystemFacts
from plasmatui.model.health import ANSWERED
from plasmatui.model.node import NodeState
from plasmatui.model.words import Lifecycle
from plasmatui.operations.runner.node_in_use import FOUND
from plasmatui.operations.update.generation_marks import note_login

SYSTEM: Final = "system:"
"""Journal key prefix, before a node's name."""

_DECODER: Final = msgspec.msgpack.Decoder(SystemHeld)


class InstalledSystems:
    """Sets, stores and restores which nodes have an installed system.

    Args:
        is_in_doubt: whether a node's address may lead to another machine.
        share: passes a node's stored fact on to the engines on other hosts.
    """

    def __init__(
        self, store: Store, memory: Memory, is_in_doubt: Callable[[str], bool], share: Callable[[str, bytes], None]
    ) -> None:
        self._store = store
        self._memory = memory
        self._is_in_doubt = is_in_doubt
        self._share = share
        store.on_system_answer = self._system_answered
        store.on_system_login = self._logged_in
        store.on_system_held = self._save

    def recall(self) -> None:
        """Restore the fact of each node: at the start, after the lifecycles, and when the inventory has changed."""
        stored = self._memory.read(SYSTEM, _DECODER, SystemHeld(holds=True))
        for node, state in list(self._store.states.items()):
            fact = stored.get(node, SystemHeld(self._was_found_running(state)))
            self._store.tell(node, "journal", fact)

    def _was_found_running(self, state: NodeState) -> bool:
        """Read what versions up to 0.7.0 have stored. Their entries outlast a wipe, which only the lifecycle shows."""
        has_answered = any(self._memory.get(prefix + state.name) for prefix in (LOGGED_IN, ANSWERED))
        return has_answered and state.lifecycle in FOUND

    def _system_answered(self, node: str) -> None:
        state = self._store.states.get(node)
        if state is None or state.holds_system:
            return
        if state.runs_installer:  # an image in memory may run services, and need not call itself an installer
            return
        if state.lifecycle is Lifecycle.DEPLOYING:  # the answer may be older than the wipe
            return
        if not self._is_in_doubt(node):
            self._store.tell(node, "engine", SystemHeld(holds=True))

    def _logged_in(self, node: str, facts: SystemFacts) -> None:
        if not self._is_in_doubt(node):
            note_login(node, self._memory, facts)

    def _save(self, node: str, fact: SystemHeld) -> None:
        value = msgspec.msgpack.encode(fact)
        self._memory.put(SYSTEM + node, value)
        self._share(node, value)
