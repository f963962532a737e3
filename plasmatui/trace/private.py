"""Decides what may leave the site of the user's own commands: the program's name, and neither arguments nor output.

Plans, errors and the audit quote these commands in full. So whoever puts one into a text does it through this module,
which remembers the quotation. The trace, `-v` and bundles then pass all their texts through `withhold`. Quotations
outlive the engine (`engine/trace/private_texts.py`), because records outlive the inventory that they were made from.
"""

from __future__ import annotations

import itertools
import os
import re
import shlex
import threading
from collections.abc import Callable, Iterable, Sequence
from typing import Final

import msgspec

from plasmatui.text import ELLIPSIS

WITHHELD: Final = "(withheld)"

SECRET_NAME: Final = re.compile(
    r"passw|passphrase|passcode|pwd|secret|token|credential|community|authorization|cookie|psk|key$|licensestring",
    re.IGNORECASE,
)
"""Names of JSON properties, BIOS settings and options of nix whose values may be secret."""

MAX_QUOTATIONS: Final = 20_000
"""Enough for four commands on each of 5000 nodes. Beyond that, the older half is forgotten."""

_MIN_LENGTH_ALONE: Final = 8
"""A shorter text with nothing before it would match ordinary words."""

_PROGRAM: Final = re.compile(r"(?:[^\s=]*/)?(?P<name>[^\s=/]*[\s=])")
"""The start of a command line that has more than a program."""

_NIX_ENVIRONMENT: Final = "impure-env"
"""The setting with which nix passes credentials to its downloads (nix.conf(5))."""


class Quotation(msgspec.Struct, frozen=True, array_like=True):
    """A private text, and the public words that stand directly before it."""

    before: str
    text: str


class _Known:
    def __init__(self) -> None:
        self.quotations: dict[Quotation, None] = {}  # the oldest first
        self.by_before: dict[str, set[str]] = {}
        self.listeners: list[Callable[[bool], None]] = []
        self.lock = threading.Lock()  # bundles are written in threads


_known = _Known()


def command(argv: Sequence[str]) -> str:
    """Return a command of the user as a shell line, and remember its arguments as private."""
    if not argv:
        return ""
    line = shlex.join(argv)
    # A whole command line may have been given as the program, so the name ends at the first blank.
    if found := _PROGRAM.match(line):
        quote(found["name"], line[found.end() :])
    if found := _PROGRAM.match(argv[0]):
        quote(found["name"], argv[0][found.end() :])
    return line


def program_name(argv: Sequence[str]) -> str:
    """Return what messages call a command of the user."""
    if _PROGRAM.match(argv[0]):  # its last part may be the end of a secret URL
        command(argv)
        return argv[0]
    return os.path.basename(argv[0])


def setting(name: str, value: str) -> str:
    """Return `NAME=VALUE`, and remember the value as private if its name says that it is a secret."""
    return quote(f"{name}=", value) if SECRET_NAME.search(name) else f"{name}={value}"


def nix_options(options: tuple[str, ...]) -> tuple[str, ...]:
    """Return further arguments of nix, and remember the values of those with secret names as private."""
    for name, value in itertools.pairwise(options):
        if is_secret_option(name) and not value.startswith("--"):
            quote(f"{name} ", shlex.quote(value))
            quote(f"{name} ", value)
            quote("", value)  # nix and nixos-anywhere repeat it in their own ways
    return options


def is_secret_option(word: str) -> bool:
    """Whether this argument of nix names a setting whose value may be secret."""
    return bool(re.fullmatch(r"[\w.-]+", word) and (SECRET_NAME.search(word) or word.endswith(_NIX_ENVIRONMENT)))


def quote(before: str, text: str) -> str:
    """Return `before + text`, and remember that `text` is private wherever it follows `before`."""
    if text and (before or len(text) >= _MIN_LENGTH_ALONE):
        remember((Quotation(before, text),))
    return before + text


def remember(found: Iterable[Quotation]) -> None:
    with _known.lock:
        new = [each for each in found if each not in _known.quotations]
        _known.quotations.update(dict.fromkeys(new))
        has_forgotten = len(_known.quotations) > MAX_QUOTATIONS
        if has_forgotten:
            new = list(_known.quotations)[-MAX_QUOTATIONS // 2 :]
            _known.quotations, _known.by_before = dict.fromkeys(new), {}
        for each in new:
            _known.by_before.setdefault(each.before, set()).add(each.text)
    for listener in tuple(_known.listeners) if new else ():
        listener(has_forgotten)


def quotations() -> tuple[Quotation, ...]:
    with _known.lock:
        return tuple(_known.quotations)


def subscribe(listener: Callable[[bool], None]) -> None:
    """Call `listener` in any thread after each new quotation, with whether older ones were forgotten for it."""
    _known.listeners.append(listener)


def unsubscribe(listener: Callable[[bool], None]) -> None:
    if listener in _known.listeners:
        _known.listeners.remove(listener)


def withhold(text: str) -> str:
    """Return the text with `WITHHELD` in place of each private part."""
    with _known.lock:
        candidates = [(before, tuple(texts)) for before, texts in _known.by_before.items() if before in text]
    spans = sorted(span for before, texts in candidates for span in _spans(text, before, texts))
    parts, done = [], 0
    for begin, end in spans:
        if begin >= done:
            parts += [text[done:begin], WITHHELD]
        done = max(done, end)
    return "".join(parts) + text[done:]


def without_arguments(line: str) -> str:
    """Return only the first word of a command line that may be the user's."""
    program, *rest = re.split(r"[\s=]", line, maxsplit=1)
    return f"{program} {WITHHELD}" if rest else program


def _spans(text: str, before: str, private: Sequence[str]) -> Iterable[tuple[int, int]]:
    if not before:
        present = (each for each in private if each in text)
        return [found.span() for each in present for found in re.finditer(re.escape(each), text)]
    starts = (found.end() for found in re.finditer(re.escape(before), text))
    ends = ((start, max(_end_of(each, text, start) for each in private)) for start in starts)
    return [(start, end) for start, end in ends if end > start]


def _end_of(private: str, text: str, start: int) -> int:
    """Return where a private text ends that stands at `start`, or `start` if it does not stand there."""
    if text.startswith(private, start):
        end = start + len(private)
        is_inside_word = private[-1:].isalnum() and text[end : end + 1].isalnum()
        return start if is_inside_word else end
    same = 0
    while text[start + same : start + same + 1] == private[same]:
        same += 1
    is_masked_or_cut = text.startswith(("*", ELLIPSIS), start + same) or private[same] == "*"
    is_cleaned = not (private[same].isascii() and private[same].isprintable())
    if not (is_masked_or_cut or is_cleaned):
        return start
    # It was changed from here on, so its end is unknown.
    line_end = text.find("\n", start)
    return len(text) if line_end < 0 or "\n" in private else line_end
