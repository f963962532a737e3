"""Pick the lines of a console that may explain a failure which no rule knows."""

from __future__ import annotations

import re
from collections import deque
from functools import lru_cache
from itertools import count
from typing import Final, NamedTuple

from plasmatui.knowledge.suspicion import ERROR, ODD, is_survived, shape, weight
from plasmatui.text import clean_line, decode
from plasmatui.watch.console.line_patterns import without_clock

REPORTED: Final = 400
"""Most lines of one boot that are reported as they come. Of later ones, the last `WAITING` are reported at its end."""
WAITING: Final = 24
TEXT_CAP: Final = 400
PROMPTED: Final = 3
"""Lines before a prompt that are reported, if they are among the last `_SCREEN`."""
_SCREEN: Final = 24
_JUDGED: Final = 1024
"""Bytes of a line that are searched for alarming words."""
_SHAPES_CAP: Final = 4096

_NUMBER: Final = re.compile(rb"[1-9][0-9]*")
_STAMP: Final = re.compile(rb"\[ *\d+\.\d+\]")


def _judged(raw: bytes) -> tuple[int, str]:
    """Return the weight of a line and, if it is alarming, its shape. Of a number only counts whether it is 0."""
    stamp = _STAMP.match(raw)
    return _judged_once(_NUMBER.sub(b"1", raw if stamp is None else b"[0.0]" + raw[stamp.end() :]))


@lru_cache(16_384)
def _judged_once(raw: bytes) -> tuple[int, str]:
    points = weight(raw) or 0
    return points, shape(_text(raw)) if points else ""


def _text(raw: bytes) -> str:
    return clean_line(decode(raw[:TEXT_CAP])).strip()


class Suspect(NamedTuple):
    text: str
    line: int
    weight: int


class Telling:
    """The suspicious lines of one boot, each shape once."""

    def __init__(self) -> None:
        self._shapes: set[str] = set()
        self._reported = 0
        self._waiting: deque[Suspect] = deque(maxlen=WAITING)
        self._plain: deque[tuple[bytes, int]] = deque(maxlen=WAITING)  # the last lines that no rule knows
        self._progress = 0  # number of the last of them that came before a sign of progress

    def note(self, raw: bytes, line: int, *, wait: bool) -> Suspect | None:
        """Take a line that shows no progress. Return it if it is to be reported now. `wait`: only at an end."""
        points, key = _judged(raw[:_JUDGED])
        if points >= ERROR and " " not in key and self._plain and self._plain[-1][1] == line - 1:
            # A lone "failed" is the result of the step on the line before.
            raw = b"%b %b" % (without_clock(self._plain[-1][0])[: TEXT_CAP // 2].rstrip(), raw.strip())
            key = shape(_text(raw))
        self._plain.append((raw, line))
        if not points or key in self._shapes:
            return None
        suspect = self._new(raw, line, points)
        if suspect is not None and (wait or self._reported >= REPORTED):
            self._waiting.append(suspect)
            return None
        self._reported += suspect is not None
        return suspect

    def passed(self, lines: list[bytes], first: int) -> None:
        """Take lines of which none is alarming, as they were written. `first` is the first one's number."""
        self._plain.extend(zip(lines, count(first)))

    def progressed(self) -> None:
        """Note that the boot went on: the lines before are not its last words."""
        self._progress = self._plain[-1][1] if self._plain else 0

    def before(self, prompt: int) -> list[Suspect]:
        """Return the last lines before the prompt on this line, whatever their words are: they say what it asks."""
        lines = (Suspect(_text(without_clock(raw)), line, ODD) for raw, line in self._plain)
        return [each for each in lines if 0 < prompt - each.line <= _SCREEN and shape(each.text)][-PROMPTED:]

    def waiting(self) -> list[Suspect]:
        """Return the lines that were not reported yet."""
        found = list(self._waiting)
        self._waiting.clear()
        return found

    def last(self) -> Suspect | None:
        """Return the last line that says anything, unless it was reported."""
        lines, self._plain = self._plain, deque(maxlen=WAITING)
        for written, line in reversed(lines):
            raw = without_clock(written)
            if line > self._progress and weight(raw) is not None and shape(decode(raw)):
                # A harmless line was reported, but is only shown as the last one.
                text = _text(raw)
                return Suspect(text, line, ODD) if is_survived(text) else self._new(raw, line, ODD)
        return None

    def _new(self, raw: bytes, line: int, points: int) -> Suspect | None:
        text = _text(raw)
        key = shape(text)
        if key in self._shapes:
            return None
        if len(self._shapes) >= _SHAPES_CAP:
            self._shapes.clear()
        self._shapes.add(key)
        return Suspect(text, line, points)
