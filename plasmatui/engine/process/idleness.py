"""Stop the engine when it is no longer used."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable
from typing import Final

IDLE: Final = 1800.0
"""Default seconds without clients after which the engine stops, unless it records consoles."""

_PACE = 5.0


class Idleness:
    """Tracks how long the engine has been idle.

    Args:
        wanted: requested limit in seconds, 0 for never. None is the default, which does not apply while consoles are
            recorded.
        records: whether consoles are recorded, or the site is monitored.
        busy: whether a client is connected or an operation runs.
        stop: ends the engine, with the reason.
    """

    def __init__(
        self,
        wanted: float | None,
        records: Callable[[], bool],
        busy: Callable[[], bool],
        stop: Callable[[str], None],
    ) -> None:
        self._wanted = wanted
        self._records = records
        self._busy = busy
        self._stop = stop
        self._last_used = time.monotonic()

    def used(self) -> None:
        """Restart the idle time after a client did something."""
        self._last_used = time.monotonic()

    @property
    def limit(self) -> float:
        """Return the idle seconds after which the engine stops, 0 if it keeps running, as under a service manager."""
        if os.environ.get("NOTIFY_SOCKET"):
            return 0.0
        if self._wanted is not None:
            return self._wanted
        return 0.0 if self._records() else IDLE

    async def run(self) -> None:
        """Wait until the engine has been idle for its limit, then stop it."""
        while True:
            limit = self.limit
            if self._busy():
                self.used()
            left = self._last_used + limit - time.monotonic()
            if limit > 0 and left <= 0:
                self._stop(f"no client was connected for {limit:g} s")
                return
            await asyncio.sleep(min(_PACE, max(0.05, left)) if limit > 0 else _PACE)
