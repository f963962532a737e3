"""Tell clients which systems a new engine has yet to read, and read those of a small site at once on request."""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final

from plasmatui.engine.health.change_probes import SMALL_SITE
from plasmatui.engine.state.store import Store
from plasmatui.model.words import Power

FIRST_ANSWERS: Final = 15.0
"""Seconds after the engine's start in which a BMC or a service may still show that a node runs a system."""


class FirstReadings:
    """The nodes that have not been read yet, so that a lack of findings does not mean that they are healthy."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._started = time.monotonic()
        self._unread = dict.fromkeys(store.nodes)
        self._urgent: set[str] = set()
        self._hurried: set[str] = set()

    def publish(self) -> None:
        self._store.unread_systems(tuple(self._unread))

    def request(self, nodes: Iterable[str]) -> None:
        """Make these nodes' first readings urgent, unless the site is large."""
        if len(self._store.nodes) <= SMALL_SITE:
            self._urgent.update(nodes)

    def take_urgent(self, node: str) -> bool:
        """Return whether to read a node now. It is true only once, so that a login which hangs is not repeated."""
        is_urgent = node in self._unread and node in self._urgent and node not in self._hurried
        if is_urgent:
            self._hurried.add(node)
        return is_urgent

    def mark_read(self, node: str) -> None:
        """Note a reading, or a login that has failed."""
        if node in self._unread:
            del self._unread[node]
            self.publish()

    def mark_skipped(self, node: str) -> None:
        """Note that a node has no system to read, as far as is known."""
        is_off = self._store.states[node].power.value is Power.OFF
        if is_off or time.monotonic() - self._started >= FIRST_ANSWERS:
            self.mark_read(node)
