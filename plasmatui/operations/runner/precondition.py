"""Keeps the precondition of a disruptive step fresh: `NodeWork.act` checks it again after each wait."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Final

FRESH: Final = 2.0
"""Seconds for which evidence holds if nothing has made the node wait."""


class Premise:
    """The evidence on which the next steps rest.

    Args:
        why_not: observes the node again, and returns why the steps are no longer needed, or "".
        waits: how often the node has waited so far. None: it has waited since the evidence was seen.
    """

    def __init__(self, why_not: Callable[[], Awaitable[str]], waits: int | None) -> None:
        self._why_not = why_not
        self._waits = waits
        self._seen = time.monotonic()
        self._step = ""

    def holds_for(self, step: str, waits: int) -> bool:
        """Whether the evidence is still fresh enough for a step. Evidence that was renewed for a step outlasts the
        guard's last answer, which may take some seconds."""
        return waits == self._waits and (step == self._step or time.monotonic() - self._seen < FRESH)

    async def renew(self, step: str, waits: int) -> str:
        why = await self._why_not()
        self._step, self._waits, self._seen = step, waits, time.monotonic()
        return why
