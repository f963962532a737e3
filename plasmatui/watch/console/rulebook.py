"""All rules for consoles: those in `knowledge/console`, and the causes in the entries of findings."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any, Final

import msgspec

from plasmatui import knowledge
from plasmatui.decoding import prepare_decoding
from plasmatui.knowledge.pattern_index import WordIndex
from plasmatui.model.boot import SignalKind
from plasmatui.model.catalogue import ConsoleCause, Entry, entries
from plasmatui.watch.console.rule import ANY, BEFORE_KERNEL, SYSTEM, Phase, Rule
from plasmatui.watch.rules.ipxe_errors import TEXTS

K = SignalKind

_PHASES: Final = {phase.name.lower(): int(phase) for phase in Phase} | {
    "before-kernel": BEFORE_KERNEL,
    "system": SYSTEM,
    "any": ANY,
}
_PRINTED_IN: Final = {
    "firmware": BEFORE_KERNEL,
    "kernel": SYSTEM | Phase.UP,
    "system": SYSTEM,
    "installer": SYSTEM | Phase.UP,
    "bmc": 0,
}
"""The phases in which a cause counts, by who prints it."""
_AFTER_CAUSES: Final = "ends"
"""The file whose rules come right after the causes."""
_OF_FIRMWARE: Final = ("firmware", "pxe-", "boot-refused", "no-boot-device", "ipxe-", "loader-error", "disk-loader")
"""Kinds of signals that no line of a kernel or of systemd gives, though it may name the firmware or a loader."""


class _Written(msgspec.Struct, forbid_unknown_fields=True):
    """A `Rule` as it is written."""

    match: str | list[str]
    example: str | list[str]
    signal: SignalKind | None = None
    code: str = ""
    text: str = ""
    phases: tuple[str, ...] = ("any",)
    early: bool = False
    hard: bool = False
    remember: tuple[str, ...] = ()
    more: bool = False


prepare_decoding(_Written)


@dataclass(frozen=True, slots=True)
class Cause:
    """A cause that a console names, with the finding that it leads to."""

    entry: Entry
    written: ConsoleCause


class Rulebook:
    """The shipped rules, and those of a site's own findings, which are tried first.

    Attributes:
        rules: the first rule that matches a line wins, unless it has `more` set.
        causes: by the code of their `TROUBLE` signals. essential: the codes of those that are.
    """

    def __init__(self, own: Iterable[Entry] = ()) -> None:
        first, shipped = _causes(own), _causes(entries())
        self.causes = shipped | first
        rules = [_of_cause(code, cause.written) for code, cause in first.items()]
        by_cause = [_of_cause(code, cause.written) for code, cause in shipped.items()]
        rules += [rule for rule in by_cause if rule.text == "firmware"]
        for name, written in _shipped().items():
            if name == _AFTER_CAUSES:
                rules += [rule for rule in by_cause if rule.text != "firmware"]
            rules += written
        self.rules = tuple(rules)
        self.essential = frozenset(code for code, cause in self.causes.items() if cause.written.essential)
        self._indexes: dict[tuple[int, bool], WordIndex[Rule]] = {}

    def candidates(self, raw: bytes, phases: int, *, of_system: bool) -> Sequence[Rule]:
        """Return the rules that may match a line in these phases. `of_system`: it has the form of a kernel's or
        systemd's line."""
        index = self._indexes.get((phases, of_system))
        if index is None:
            rules = self.applying(phases, of_system=of_system)
            index = self._indexes[phases, of_system] = WordIndex((rule.regex, rule) for rule in rules)
        return index.candidates(raw)

    def applying(self, phases: int, *, of_system: bool) -> list[Rule]:
        """Return all rules for such a line."""
        return [rule for rule in self.rules if rule.phases & phases and not (of_system and _is_of_firmware(rule))]

    def logged_by_bmc(self, text: str) -> str | None:
        """Return the code of the cause that a record of a BMC's event log names, if any."""
        rules = (rule for rule in self.rules if rule.kind is K.TROUBLE and rule.text == "bmc")
        return next((rule.code for rule in rules if (rule.search or rule.compile())(text)), None)


@cache
def shipped_rules() -> Rulebook:
    """Return the rules without those of a site. They are read when a console first needs them."""
    return Rulebook()


def _is_of_firmware(rule: Rule) -> bool:
    return rule.text == "firmware" if rule.kind is K.TROUBLE else (rule.kind or "").startswith(_OF_FIRMWARE)


def _causes(findings: Iterable[Entry]) -> dict[str, Cause]:
    return {
        written.code or (f"{entry.id}#{index}" if index else entry.id): Cause(entry, written)
        for entry in findings
        for index, written in enumerate(entry.console)
    }


def _of_cause(code: str, cause: ConsoleCause) -> Rule:
    patterns = [*listed(cause.match), *map(pattern_of_text, listed(cause.text))]
    # Until a kernel has left the firmware's services, the firmware still reports its crashes.
    phases = _PRINTED_IN[cause.by] | (Phase.KERNEL if cause.by == "firmware" and cause.fatal else 0)
    return Rule(K.TROUBLE, "|".join(patterns), listed(cause.example), code, cause.by, phases, more=True)


def pattern_of_text(text: str) -> str:
    """Return the pattern for a plain text in which `...` stands for anything. Each part matches only at its first
    place, so the time grows only with the line."""
    parts = [re.escape(part.strip()) for part in text.split("...") if part.strip()]
    return "^" + "".join(f"(?:(?!{part}).)*{part}" for part in parts)


@cache
def _shipped() -> dict[str, list[Rule]]:
    return {
        name: [_rule(entry, document.get("parts", {})) for entry in document["rules"]]
        for name, document in knowledge.read("console").items()
    }


def _rule(entry: dict[str, Any], parts: dict[str, str]) -> Rule:
    written = msgspec.convert(entry, _Written)
    return Rule(
        written.signal,
        knowledge.pattern(written.match, parts | {"IPXE_TEXTS": "|".join(TEXTS)}),
        listed(written.example),
        written.code,
        written.text,
        sum(_PHASES[name] for name in written.phases),
        written.early,
        written.hard,
        written.remember,
        written.more,
    )


def listed(value: str | Sequence[str]) -> tuple[str, ...]:
    """Return the values of a key that has one or a list."""
    return (value,) if isinstance(value, str) else tuple(value)
