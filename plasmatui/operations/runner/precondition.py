"""Keeps the precondition of a disruptive step fresh: `NodeWork.run_change_step` checks it again after each wait."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Final

MAX_EVIDENCE_AGE: Final = 2.0
"""Seconds for which a checked precondition stays valid, provided that the node has not waited since."""


class Precondition:
    """A condition that the next disruptive steps depend on, with the time at which it was last checked.

    Args:
        why_not: observes the node again, and returns why the steps are no longer needed, or "".
        waits: how often the node has waited so far. None: it has waited since the evidence was seen.
    """

    def __init__(self, why_not: Callable[[], Awaitable[str]], waits: int | None) -> None:
        self._why_not_needed = why_not
        self._wait_count = waits
        self._checked_at = time.monotonic()
        self._checked_for_step = ""

    def holds_for(self, step: str, waits: int) -> bool:
        """Whether the last check is still valid for `step`: the node has not waited since, and the check is recent.

        A check that was made for this same step does not expire, because the guard's answer after it may take some
        seconds.
        """
        return waits == self._wait_count and (
            step == self._checked_for_step or time.monotonic() - self._checked_at < MAX_EVIDENCE_AGE
        )

    async def recheck(self, step: str, waits: int) -> str:
        why = await self._why_not_needed()
        self._checked_for_step, self._wait_count, self._checked_at = step, waits, time.monotonic()
        return why
