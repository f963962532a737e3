"""Tell clients which systems a new engine has yet to read, and read those of a small site at once on request."""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final

from plasmatui.engine.health.change_probes import MAX_SMALL_SITE_NODES
from plasmatui.engine.state.store import Store
from plasmatui.model.words import Power

STARTUP_GRACE_PERIOD: Final = 15.0
"""Seconds after the engine's start in which a BMC or a service may still show that a node runs a system."""


class FirstReadings:
    """The nodes that have not been read yet, so that a lack of findings does not mean that they are healthy."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._started_at = time.monotonic()
        self._unread_nodes = dict.fromkeys(store.nodes)
        self._urgent_nodes: set[str] = set()
        self._already_expedited: set[str] = set()

    def publish(self) -> None:
        self._store.set_unread_systems(tuple(self._unread_nodes))

    def make_urgent(self, nodes: Iterable[str]) -> None:
        """Make these nodes' first readings urgent, unless the site is large."""
        if len(self._store.nodes) <= MAX_SMALL_SITE_NODES:
            self._urgent_nodes.update(nodes)

    def pop_urgent(self, node: str) -> bool:
        """Return whether to read a node now. It is true only once, so that a login which hangs is not repeated."""
        is_urgent = node in self._unread_nodes and node in self._urgent_nodes and node not in self._already_expedited
        if is_urgent:
            self._already_expedited.add(node)
        return is_urgent

    def mark_read(self, node: str) -> None:
        """Note a reading, or a login that has failed."""
        if node in self._unread_nodes:
            del self._unread_nodes[node]
            self.publish()

    def mark_skipped(self, node: str) -> None:
        """Note that a node has no system to read, as far as is known."""
        is_off = self._store.states[node].power.value is Power.OFF
        if is_off or time.monotonic() - self._started_at >= STARTUP_GRACE_PERIOD:
            self.mark_read(node)
