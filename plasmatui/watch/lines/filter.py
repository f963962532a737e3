"""Filters for stored lines."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass
from typing import Final

import msgspec

from plasmatui.knowledge.required_substrings import PIECE, literals

_FEW: Final = 4
"""Most repeats of a group that has repeats in it, as in `(\\d+\\.){3}`."""
_LONGEST: Final = 500
_SHORTEST: Final = 2
"""Most lines have any one character, so that looking for it first saves nothing."""
_REPEATS: Final = frozenset("*?{")
_SPECIAL: Final = frozenset(r"\.^$*+?{}[]|()")


class PatternError(ValueError):
    """A search pattern cannot be used. The message says why."""


class TextMatch(msgspec.Struct, frozen=True):
    """Text to find: literal, or a regular expression as in Python's `re`, applied to bytes."""

    text: str
    regex: bool = False
    ignore_case: bool = True


class LineFilter(msgspec.Struct, frozen=True, kw_only=True):
    """Conditions that a line must meet. All that are set must hold.

    Attributes:
        kinds, sources: kinds and names of sources; empty: any.
        nodes: only lines of these nodes; "" stands for lines of no node. None: all lines.
        include, exclude: text that a line must have, or must not have.
        since, until: Unix seconds, both included.
    """

    kinds: frozenset[str] = frozenset()
    sources: frozenset[str] = frozenset()
    nodes: frozenset[str] | None = None
    include: TextMatch | None = None
    exclude: TextMatch | None = None
    since: float | None = None
    until: float | None = None


@dataclass(frozen=True)
class Finder:
    """A compiled pattern.

    Attributes:
        texts: each matching line has at least one of these; empty: not known.
        lower: whether `texts` are in lower case, for lines in lower case.
        alone: whether each line with one of `texts` matches.
    """

    pattern: re.Pattern[bytes]
    texts: tuple[bytes, ...] = ()
    lower: bool = False
    alone: bool = False

    def matches(self, line: bytes) -> bool:
        """Whether a line matches."""
        if self.texts:
            known = line.lower() if self.lower else line
            if not any(text in known for text in self.texts):
                return False
        return (self.alone and bool(self.texts)) or self.pattern.search(line) is not None


@dataclass(frozen=True)
class Test:
    """A compiled filter for blocks. `nodes` are the store's numbers of the nodes."""

    nodes: frozenset[int] | None = None
    include: Finder | None = None
    exclude: Finder | None = None
    since: float | None = None
    until: float | None = None


def pattern(match: TextMatch | None) -> re.Pattern[bytes] | None:
    """Compile a pattern. Return None if there is no text to find.

    Raises:
        PatternError: it is not a valid regular expression, or it has nested repeats, as in `(a+)+`. Those could take
            forever on one line, and a search within a line cannot be interrupted.
    """
    if match is None or not match.text:
        return None
    if len(match.text) > _LONGEST:
        raise PatternError(f"the pattern is longer than {_LONGEST} characters")
    flags = re.MULTILINE | (re.IGNORECASE if match.ignore_case else 0)
    if not match.regex:
        return re.compile(re.escape(match.text.encode()), flags)
    if repeats_repeats(match.text):
        raise PatternError(
            f"{match.text}: a repeated group in which something repeats or has alternatives can take forever"
        )
    try:
        return re.compile(match.text.encode(), flags)
    except (re.error, OverflowError) as error:
        raise PatternError(f"{match.text}: {error}") from error


def finder(match: TextMatch | None) -> Finder | None:
    """Compile a pattern for blocks of lines. Return None if there is no text to find. Raises: as `pattern`."""
    compiled = pattern(match)
    if match is None or compiled is None:
        return None
    alone = not match.regex or not _SPECIAL.intersection(match.text)
    texts = literals(re.escape(match.text) if alone else match.text, ignore_case=match.ignore_case)
    lower = match.ignore_case and any(text.upper() != text for text in texts)
    if any(len(text) < _SHORTEST or b"\n" in text for text in texts) or (lower and _is_quick(match.text)):
        texts = ()
    return Finder(compiled, texts, lower, alone)


def _is_quick(text: str) -> bool:
    """Whether `re` looks for a pattern's first character before anything else. Without regard to case it does so only
    if that character has none."""
    first, following = text[0], text[1:2]
    return "|" not in text and first.lower() == first.upper() and first not in _SPECIAL and following not in _REPEATS


def repeats_repeats(text: str) -> bool:
    """Whether a repeated group has a repeat, an optional part or alternatives in it. The time to match a line may
    then grow exponentially."""
    open_groups: list[bool] = []  # for each open group, whether something in it varies
    closed = False  # whether the previous element is a group that varies
    for piece in PIECE.findall(text):
        varies = piece in "*+?" or (piece[0] == "{" and len(piece) > 2)
        if closed and varies and piece != "?" and _most(piece) > _FEW:
            return True
        closed = False
        if piece[0] == "(":
            open_groups.append(False)
        elif piece == ")" and open_groups:
            closed = open_groups.pop()
            if closed and open_groups:
                open_groups[-1] = True
        elif open_groups and (piece == "|" or (varies and not piece[1:-1].isdecimal())):
            open_groups[-1] = True
    return False


def _most(repeat: str) -> float:
    """Return the upper limit of a repeat: `*`, `+`, `{3}`, `{2,5}`."""
    last = repeat[1:-1].rpartition(",")[2] if repeat[0] == "{" else ""
    return int(last) if last.isdecimal() and len(last) < 10 else math.inf
