"""Find the lines of firmware, kernel or system that mean nothing to the reader. Nine of ten are such lines, and every
boot of every node repeats them with other numbers, so each is judged once, with all its digits set to 0."""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import IntEnum
from itertools import compress
from typing import Final

from plasmatui.knowledge.pattern_index import WordIndex, compiled
from plasmatui.knowledge.required_substrings import PIECE
from plasmatui.knowledge.suspicion import ALARMING
from plasmatui.text import clean_line, decode
from plasmatui.watch.console.line_patterns import COMMAND, OF_SYSTEM, WIDTH, without_clock
from plasmatui.watch.console.rule import SYSTEM, Phase, Rule
from plasmatui.watch.console.rulebook import Rulebook

_ZEROS: Final = bytes.maketrans(b"123456789", b"0" * 9)
_EXCLUDES: Final = re.compile(r"\(\?<?!.*0|\[\^[^]]*0|\\[x0]")
"""Signs of a pattern that may match a line, but not with zeros: it excludes digits, or names something by a number."""
_KEPT: Final = 65_536
_LONGEST: Final = 300


class Need(IntEnum):
    """What the reader has to do with a line."""

    NOTHING = 0
    NOTE = 1
    """It may be alarming, but no rule matches it."""
    ALL = 2


class InertLines(dict[bytes, Need]):
    """What a line needs at most, whatever its digits are."""

    def __init__(self, rules: Rulebook) -> None:
        self._indexes = {of_system: _index(rules, of_system=of_system) for of_system in (False, True)}

    def others(self, lines: bytes) -> Iterator[tuple[int, Need]]:
        """Return the index and need of each line that is not inert. No Python code runs for a known line."""
        needs = list(map(self.__getitem__, lines.translate(_ZEROS).split(b"\n")))
        return compress(enumerate(needs), needs)

    def __missing__(self, line: bytes) -> Need:
        if len(line) > _LONGEST:
            return Need.ALL
        if len(self) >= _KEPT:
            self.clear()
        need = self[line] = self._judge(without_clock(line))
        return need

    def _judge(self, raw: bytes) -> Need:
        of_system = OF_SYSTEM.match(raw) is not None
        if not of_system and (not raw.strip() or len(raw) == WIDTH or raw.startswith(b" * ") or COMMAND.search(raw)):
            return Need.ALL
        candidates = self._indexes[of_system].candidates(raw)
        if not candidates:
            return Need.NOTHING
        text = clean_line(decode(raw)).rstrip()
        need = Need.NOTHING
        for regex, rule in candidates:
            if rule is None:
                need = Need.NOTE if need or compiled(regex).search(text.lower()) else need
            elif compiled(regex).search(text + " " * rule.early):
                return Need.ALL
        return need if of_system or not need else Need.ALL  # a lone `failed` belongs to the step before


def _index(rules: Rulebook, *, of_system: bool) -> WordIndex[tuple[str, Rule | None]]:
    """Return the patterns of the rules for zeros, and those of alarming words, which have no rule."""
    applying = rules.applying(Phase.FIRMWARE | SYSTEM | Phase.UP, of_system=of_system)
    patterns = [(_for_zeros(rule.regex), rule) for rule in applying]
    # The words of a pattern are there in any case. The empty pattern leaves the rest to the reader.
    return WordIndex(
        [
            *((regex, ("" if _EXCLUDES.search(regex) else regex, rule)) for regex, rule in patterns),
            *((word, (word, None)) for word in ALARMING),
        ]
    )


def _for_zeros(regex: str) -> str:
    """Return a pattern with the digits of its text set to 0."""
    return "".join(piece if piece[0] == "{" else re.sub("[1-9]", "0", piece) for piece in PIECE.findall(regex))
