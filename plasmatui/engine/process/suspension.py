"""Detect that this host or process was suspended: a closed laptop, a paused virtual machine, SIGSTOP.

Timeouts that expired and connections that broke in this time are not the machines' fault.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable

PACE = 0.25
"""Seconds between two comparisons of the clocks."""

LEAST = 5.0
"""Shortest gap in seconds that counts. A busy host causes shorter ones."""

KEPT = 100


class Standstills:
    """Compares clocks. CLOCK_BOOTTIME (clock_gettime(2)) keeps counting while a host is suspended, so a gap between two
    checks shows that nothing ran. In a paused virtual machine this clock stops too; there the time of day jumps forward
    later.

    Args:
        on_found: called with the length of each suspension in seconds.
        boot, wall: the two clocks.
    """

    def __init__(
        self,
        on_found: Callable[[float], None],
        boot: Callable[[], float] = lambda: time.clock_gettime(time.CLOCK_BOOTTIME),
        wall: Callable[[], float] = time.time,
    ) -> None:
        self._on_found = on_found
        self._boot, self._wall = boot, wall
        self._last = (boot(), wall())
        self._found: deque[tuple[float, float]] = deque(maxlen=KEPT)

    async def run(self) -> None:
        """Check until cancelled."""
        self._last = (self._boot(), self._wall())
        while True:
            await asyncio.sleep(PACE)
            self._look()

    def since(self, begin: float) -> float:
        """Return the seconds of suspension that ended after `begin` (Unix seconds)."""
        self._look()  # the caller may wake up before `run` does
        return sum(seconds for end, seconds in self._found if end >= begin)

    def _look(self) -> None:
        boot, wall = self._boot(), self._wall()
        before_boot, before_wall = self._last
        self._last = (boot, wall)
        if (set_back := (boot - before_boot) - (wall - before_wall)) >= LEAST:  # else they would end in the future
            self._found = deque(((end - set_back, seconds) for end, seconds in self._found), maxlen=KEPT)
        gap = max(boot - before_boot, wall - before_wall)
        if gap >= LEAST:
            self._found.append((wall, gap))
            self._on_found(gap)
