"""Find texts that every match of a regular expression contains. Lines without them need no regular expression."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

PIECE: Final = re.compile(r"\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\(\?(?:[:=!]|<[=!]|[<a-zA-Z-]*)|\{\d*,?\d*\}|.", re.DOTALL)
"""One element of a regular expression: an escape, class, start of a group, repeat, or character."""
_GROUPS: Final = frozenset({"(", "(?:", "(?="})
"""Groups whose content is in each match, or right after it in the same line."""
_CONDITIONS: Final = frozenset({"(?!", "(?<!", "(?<="})
"""Groups whose content is no part of a match."""
_OPTIONAL: Final = re.compile(r"[*?]|\{0*(?:,\d*)?\}")
_MOST: Final = 8
"""Most texts to look for. More of them take longer than the regular expression."""

Texts = tuple[str, ...]
Worth = Callable[[Texts], float]


class _UnknownError(Exception):
    """The expression has an element that is not analysed."""


def literals(text: str, *, ignore_case: bool = False, most: int = _MOST) -> tuple[bytes, ...]:
    """Return texts of which each match of the regular expression `text` has at least one, in lower case with
    `ignore_case`. Return nothing if there are none or more than `most`, or if they are not known."""
    try:
        found = _alternatives(iter(PIECE.findall(text)), partial(_worth, 4 / most))
    except (_UnknownError, RecursionError):
        return ()
    if not found or len(found) > most:
        return ()
    encoded = dict.fromkeys(each.encode() for each in found)
    return tuple(dict.fromkeys(each.lower() for each in encoded)) if ignore_case else tuple(encoded)


def _alternatives(pieces: Iterator[str], worth: Worth) -> Texts:
    """Read up to the end of a group. Return one text or more for each alternative, or nothing if one has none."""
    found: list[Texts] = []
    more = True
    while more:
        best, more = _sequence(pieces, worth)
        found.append(best)
    return tuple(text for texts in found for text in texts) if all(found) else ()


def _sequence(pieces: Iterator[str], worth: Worth) -> tuple[Texts, bool]:
    """Read one alternative. Return the best texts in it, and whether another alternative follows."""
    best: Texts = ()
    run = ""  # the characters just read
    last: Texts = ()  # the group just read
    for piece in pieces:
        if len(piece) > 1 and piece[0] == "{" and piece != "{}":
            piece = "?" if _OPTIONAL.fullmatch(piece) else "+"
        if piece in ("*", "?"):  # the element before it may be missing
            run, last = run[:-1], ()
        if piece[0] == "\\" and len(piece) == 2 and not piece[1].isalnum():
            piece = piece[1]
        elif len(piece) > 1 or piece in "^$.*+?|()":
            best, run, last = max(best, _one(run), last, key=worth), "", ()
            if piece[0] == "(":
                if piece not in _GROUPS | _CONDITIONS:
                    raise _UnknownError
                inner = _alternatives(pieces, worth)
                last = inner if piece in _GROUPS else ()
            elif piece[0] == "\\" and piece[1] not in "AbBdDsSwWZafnrtv":
                raise _UnknownError  # a character's number, or what a group matched
            elif piece in ")|":
                return best, piece == "|"
            continue
        best, last = max(best, last, key=worth), ()
        run += piece
    return max(best, _one(run), last, key=worth), False


def _one(run: str) -> Texts:
    return (run,) if run else ()


def _worth(cost: float, texts: Texts) -> float:
    """The longer the shortest text, the fewer lines have it. Each further text has a `cost`."""
    return min(map(len, texts)) - cost * len(texts) if texts else 0.0
