"""Measures and limits the transfer rate of a stream."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

from plasmatui import units


class Gauge:
    """Shows the progress of one stream in bytes, and limits its rate.

    Args:
        bandwidth: limit in bits per second; 0: no limit.
        whole: total bytes, or their upper limit if not `exact`; 0: unknown.
        show: called with the progress in words, and in percent if that is known.
    """

    def __init__(
        self,
        what: str,
        whole: int,
        bandwidth: int,
        show: Callable[[str, float | None], None],
        *,
        exact: bool = False,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._what = what
        self._whole = whole
        self._bandwidth = bandwidth
        self._show = show
        self._exact = exact
        self._clock = clock
        self._begin = clock()
        self.bytes = 0

    async def passed(self, count: int) -> None:
        """Count transferred bytes, and wait until the bandwidth limit allows more."""
        self.bytes += count
        taken = self._clock() - self._begin
        at_most = "" if self._exact else "at most "
        of = f" of {at_most}{units.size(self._whole)}" if self._whole else ""
        rate = f", {units.size(self.bytes / taken)}/s" if taken > 0.5 else ""
        share = min(100.0, 100 * self.bytes / self._whole) if self._whole and self._exact else None
        self._show(f"{self._what}: {units.size(self.bytes)}{of}{rate}", share)
        if self._bandwidth:
            early = self.bytes * 8 / self._bandwidth - taken
            if early > 0:
                await asyncio.sleep(early)
