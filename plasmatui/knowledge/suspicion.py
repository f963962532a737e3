"""Judge a line that no rule knows by its words: how alarming it is, and what kind of cause it names (`guesses.yaml`).
Consoles and the output of nix share this.

Every good boot has alarming lines, so they never decide whether something failed.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import cache, lru_cache
from typing import Final, NamedTuple

import msgspec

from plasmatui import knowledge
from plasmatui.decoding import prepare_decoding
from plasmatui.knowledge.pattern_index import Patterns, compiled

FATAL, ERROR, ODD = 3, 2, 1
"""Weights of lines. The last line of a console, and the line before an end, are `ODD` without any alarming word."""

OTHERWISE: Final = "If that is not it, read the lines shown here and those around them."
"""Follows the remedy of a guess."""

_READ: Final = 300
"""Characters of a line that make its shape and its kind."""

_WORDS: Final = {
    FATAL: "fatal*,panic*,corrupt*,bug,oops,*exception,abort*,died,alert,segfault,crashed,critical,uncorrect*",
    ERROR: "*error*,*fail*,cannot,can't,can not,could not,couldn't,unable,denied,refus*,reject*,invalid,illegal,"
    "timeout*,timed out,gave up,giving up,not found,no such,does not exist,doesn't exist,unsupported,not supported,"
    "mismatch*,fault,stuck,halt*,lost,out of,exceeded,unreachable,unexpected*,unrecogni*,incompatible,malformed,"
    "violation,forbidden,prohibited,killed,not permitted,not allowed,not responding,no space,read-only file,"
    "too many,too small,too large,too big,too old,insufficient,broken,not enough",
    ODD: "no,not,*n't,warn*,missing,unknown,bad,wrong,busy,problem*,press,waiting for,require*,retry*,must,needs,"
    "already",
}
"""Alarming words by weight. With `*`, the word may go on at that side."""
ALARMING: Final = {
    ("" if word[0] == "*" else r"\b") + word.strip("*") + ("" if word[-1] == "*" else r"\b"): points
    for points, words in _WORDS.items()
    for word in words.split(",")
}
"""The weights by pattern. Each alarming line has one of them in its lower case."""
_RAISED: Final = re.compile(r"^[\w.]+(?:error|exception): ")
"""The last line of a traceback."""
_LACKS: Final = re.compile(r"\W*(?:[\w.-]+: )?no \w")
"""A line that only says what is not there. Those of a kernel, which begin with its time, list absent hardware."""
_HARMLESS: Final = (
    r"(?:panic|errors?|timeout|fail)\w{0,20}=\S{0,80}|\b(?:0|no|without) (?:errors?|failures?)\b|\b0 failed"
    r"|fail-?(?:over|safe)|errors?: 0\b|timeout: \d|report a bug|bug report|firmware bug|async abort|\d out of \d"
    r"|\bto abort|\bpassed, no\b"
)
"""Alarming words that report nothing: options and counts."""
_FRAME: Final = (
    r'\+0x[0-9a-f]+/0x|^\++ |^\s*file "|^\[ *ok *\]|^ +(?:starting|stopping) |-- mark --|command ?line(?: is)?:'
    r"|call trace:|exception stack"
    r"|---\[ (?:end|cut)|modules linked in|\bcomm: .*tainted|^see 'systemctl status|can't access tty"
    r"|dmesg\(1\) may have|no job control|^enter 'help' for|^ *\S\) |/dev/root: can't open blockdev"
)
"""Stack traces, traced commands, reports of success, menus, and what shells print after every failure."""
_WORD: Final = re.compile(r"\b(?![a-f]+\b)[A-Za-z_]{2,}\b")
_TIME: Final = re.compile(r"^(?:\[ *\d+\.\d+\](?:\[[^\]]*\])? *)?(?:<\d+>)?(?:\w{3} +\d+ [\d:]{8} )?")
_PROGRAM: Final = re.compile(r"^(?:[\w.-]+ )?[\w-]+(?:\[\d+\]|(?<=kernel)): |^\[FAILED\] ")
_QUOTED: Final = re.compile(r"(?<!\w)['\"`](?!/dev/|/boot/)[^\s'\"`]+['\"`]")
_STEP: Final = re.compile(r"^[Bb]egin: .*? \.\.\. (?=\S)")
"""initramfs-tools leaves the line of a step open, so another program's message continues it."""
_LINK: Final = re.compile(r" ?\(https?://ipxe\.org/\w+\)")
_NAMED: Final = re.compile(r"/nix/store/[^\s/'\"]+|(?<![\w@.-])[\w@.-]+(\.(?:service|target|socket))\b")
"""The name of a package or unit says nothing about what went wrong with it."""

_POINTS: Final = {FATAL: 2.5, ERROR: 2.0, ODD: 1.0}
_REASON, _EFFECT, _SURVIVED = 1.0, -1.0, -1.75
"""Added to the points of a line that says why, that only follows, and that does no harm."""
_CLOSE: Final = 12
"""Lines that are this close together count as one report."""


class Kind(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A kind of cause.

    Attributes:
        cause: a sentence without its full stop. match: a pattern in lower case, or a list of alternatives.
        example: a line of this kind. It is its test.
        reason: such a line says why, and not only what failed.
    """

    cause: str
    match: str | tuple[str, ...]
    remedy: str
    example: str
    reason: bool = True


prepare_decoding(Kind)


class Candidate(NamedTuple):
    """A line that may be the cause. `overcome`: there was progress after it."""

    text: str
    number: int
    weight: int
    overcome: bool = False


class _Guesses(NamedTuple):
    kinds: tuple[Kind, ...]
    of_kinds: Patterns[Kind]
    others: Patterns[float]


@cache
def _guesses() -> _Guesses:
    document = knowledge.load("guesses")

    def pattern(written: str | Sequence[str]) -> str:
        return knowledge.pattern(written, document["parts"])

    listed = msgspec.convert(document["kinds"], tuple[Kind, ...])
    others = Patterns(((pattern(document["survived"]), _SURVIVED), (pattern(document["effects"]), _EFFECT)))
    return _Guesses(listed, Patterns((pattern(kind.match), kind) for kind in listed), others)


def kinds() -> list[Kind]:
    """Return all kinds of causes."""
    return list(_guesses().kinds)


@cache
def _weights() -> Patterns[int | str]:
    """Return the patterns of frames and of harmless words, each as its own value, and the weights of alarming words."""
    return Patterns([(_FRAME, _FRAME), (_HARMLESS, _HARMLESS), *ALARMING.items()])


def weight(raw: bytes) -> int | None:
    """Return how alarming a line is, 0 for not at all. None: it is never worth showing."""
    line = raw.lower().decode("ascii", "replace")
    found = next(_weights().matching(line), 0)
    if found == _FRAME:
        return None
    if "dependency failed" in line:  # follows from another failure
        return ODD
    if _RAISED.match(line):
        return FATAL
    if isinstance(found, str):
        line = compiled(_HARMLESS).sub("", line)
        found = next((points for points in _weights().matching(line) if isinstance(points, int)), 0)
    return max(found, ERROR) if _LACKS.match(line) else found


def shape(text: str) -> str:
    """Return the words of a line without its numbers, addresses and times: what it has in common with its like."""
    return " ".join(_WORD.findall(text[:_READ]))


def message(text: str) -> str:
    """Return a line without its time and program."""
    return _PROGRAM.sub("", _STEP.sub("", _TIME.sub("", text.strip()))).strip()


def _plain(text: str) -> str:
    named = _NAMED.sub(lambda found: found[1] or "/store", _LINK.sub("", _TIME.sub("", text.strip())[: 2 * _READ]))
    return named[:_READ].lower()


def kind_of(text: str) -> Kind | None:
    """Return the kind of cause that a line about a failure names."""
    return _judged(_plain(text))[0]


@lru_cache(4096)
def _judged(line: str) -> tuple[Kind | None, float]:
    """Return the kind of a line, and how much likelier that makes it the cause. Names in quotes and that of the
    program are only the second clue."""
    guesses, words = _guesses(), message(line)
    texts = dict.fromkeys((_QUOTED.sub(_unnamed, words), words, line))
    kind = next((kind for text in texts for kind in guesses.of_kinds.matching(text)), None)
    other = next(guesses.others.matching(words), None)
    if kind is not None and kind.reason and other != _SURVIVED:
        return kind, _REASON
    return kind, other or 0.0


def _unnamed(quoted: re.Match[str]) -> str:
    return "'/x'" if "/" in quoted[0] else "'x'"


def by_likelihood(lines: Sequence[Candidate]) -> list[int]:
    """Return the indexes of lines, the likeliest cause first: by their words and by nearness to the last error. Of
    equal lines the first comes first, since causes precede effects."""
    judged = [_judged(_plain(line.text))[1] for line in lines]
    errors = [line.number for line, more in zip(lines, judged, strict=True) if line.weight >= ERROR and more >= 0]
    end = max(errors or [line.number for line in lines], default=0)
    scores = [
        _POINTS.get(line.weight, 0) + more + 3 / (1 + max(0, end - line.number) // _CLOSE) - 2.5 * line.overcome
        for line, more in zip(lines, judged, strict=True)
    ]
    return sorted(range(len(lines)), key=lambda index: -scores[index])


def suspicious(lines: Iterable[tuple[int, str]]) -> list[tuple[int, str]]:
    """Return the numbered lines of a program's output that report a failure, each shape once, the likeliest cause
    first."""
    by_shape = {
        shape(text): Candidate(text, number, points)
        for number, text in lines
        if (points := weight(text.encode(errors="replace"))) and is_accusable(text, points)
    }
    found = sorted(by_shape.values(), key=lambda line: line.number)
    return [(found[index].number, found[index].text) for index in by_likelihood(found)]


def is_survived(text: str) -> bool:
    """Whether a line says that the program went on, or healthy machines are known to print it."""
    return _judged(_plain(text))[1] == _SURVIVED


def is_accusable(text: str, points: int) -> bool:
    """Whether a line of this weight may be named as a cause: it reports an error, or gives a reason."""
    kind, more = _judged(_plain(text))
    return more != _SURVIVED and (points >= ERROR or (kind is not None and kind.reason))


def guess(text: str) -> tuple[str, str]:
    """Return a sentence that names a line as the cause, marked as a guess, and what to check ("" if its kind is not
    known)."""
    kind = kind_of(text)
    quoted = message(text).rstrip(".,:!? ")
    return f"{kind.cause if kind else 'The most suspicious line'} (a guess): {quoted}.", kind.remedy if kind else ""
