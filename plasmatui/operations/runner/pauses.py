"""Counts the pauses of one node's work. Every pause expires all that was read before it."""

from __future__ import annotations

import time
from collections.abc import Callable


class Pauses:
    """Counts holds, questions, waits for a guard, a turn or a busy node, loans, and suspensions of this host.

    A reading is valid only while `count` is what it was when the reading began. A restarted engine has no readings.

    Args:
        suspended_seconds: see `SiteAccess`.
    """

    def __init__(self, suspended_seconds: Callable[[float], float]) -> None:
        self._suspended_seconds = suspended_seconds
        self._began_at = time.time()
        self._known_suspension = 0.0
        self._count = 0

    def add(self) -> None:
        self._count += 1

    @property
    def count(self) -> int:
        if (suspension := self._suspended_seconds(self._began_at)) != self._known_suspension:
            self._known_suspension = suspension
            self._count += 1
        return self._count
