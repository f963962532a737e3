"""One late answer is no finding: what was well is asked a second time before it is reported."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

T = TypeVar("T")

StoodStill = Callable[[float], float]
"""Returns for how many seconds this host has stood still since a Unix time."""

MAX_TRIES: Final = 4


async def ask_until_sure(
    ask: Callable[[], Awaitable[T]], doubtful: Callable[[T], bool], stood_still: StoodStill
) -> T | None:
    """Return the first result that is not `doubtful`, or the second one that is. A try during which this host stood
    still does not count. Return None if that happened so often that nothing is known."""
    doubted = False
    for _ in range(MAX_TRIES):
        begin = time.time()
        found = await ask()
        if not doubtful(found):
            return found
        if not stood_still(begin):
            if doubted:
                return found
            doubted = True
    return None
