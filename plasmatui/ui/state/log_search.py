"""A search in the Logs view, with the positions of its hits."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Sequence

from plasmatui.model import wire

Place = tuple[float, int]
"""Position of a line: time and `seq`."""


class LogSearch:
    """The search text, "" for no search.

    Attributes:
        hits: positions, oldest first. total: number of all hits, including those beyond the engine's limit.
        regex: marks hits in a line.
    """

    def __init__(self) -> None:
        self.pattern = ""
        self.hits: list[Place] = []
        self.total = 0
        self.regex: re.Pattern[str] | None = None

    def found(self, pattern: str, found: wire.LogHits) -> None:
        """Store the hits returned by the engine."""
        self.pattern, self.total = pattern, found.total
        self.hits = sorted(zip(found.walls, found.seqs, strict=True))
        self.regex = re.compile(pattern, re.IGNORECASE if pattern.islower() else 0)

    def number(self, here: Place | None) -> int:
        """Return the number of the hit at a position, or of the last one before it."""
        return bisect_right(self.hits, here) if here is not None else 0


def next_place(places: Sequence[Place], here: Place | None, step: int) -> int:
    """Return `seq` of the hit after `here`, or before it with -1. Wraps around. There must be a hit."""
    here = here or (0.0, 0)
    place = bisect_right(places, here) if step > 0 else bisect_left(places, here) - 1
    return places[place % len(places)][1]


def wrong(pattern: str) -> str:
    """Return why a pattern is invalid, "" if it is valid."""
    try:
        re.compile(pattern)
    except re.error as error:
        return f"invalid regular expression: {error}"
    return ""
