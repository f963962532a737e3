"""The one loop with which steps wait for a state."""

from __future__ import annotations

import asyncio
import math
from typing import Self


class Polls:
    """A polling loop for `async for`. The first round runs at once, then one every `interval` seconds. The last begins
    when `timeout` seconds have passed. Without a timeout, the step's own timeout ends the loop.

        async for poll in Polls(1.0, timeout=60.0):
            if await is_up():
                return
        raise NodeFailedError(...)

    Attributes:
        interval: may be changed between two rounds.
        elapsed: seconds from the beginning to this round. last: whether no further round follows.
    """

    def __init__(self, interval: float, timeout: float = math.inf) -> None:
        self.interval = interval
        self.elapsed = 0.0
        self.last = False
        self._timeout = timeout
        self._now = asyncio.get_running_loop().time
        self._begin: float | None = None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Self:
        if self.last:
            raise StopAsyncIteration
        if self._begin is None:
            self._begin = self._now()
            self.last = self._timeout <= 0
            return self
        left = self._begin + self._timeout - self._now()
        self.last = left <= self.interval
        await asyncio.sleep(max(0.0, min(self.interval, left)))
        self.elapsed = self._now() - self._begin
        return self
