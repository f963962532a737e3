"""Which systems a node has had, which of them ran healthy, and which one is "the previous".

The marks are kept on the node, so that every engine sees the same, and below /nix, which also nodes with a volatile
root keep. The commands run on the node. Sources: the Nix manual ("Profiles", "Garbage Collector Roots").
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from plasmatui.model.facts import SystemFacts
from plasmatui.model.system import Mark

PROFILES: Final = "/nix/var/nix/profiles"
MARKS: Final = "/nix/var/plasmatui"
"""A link for each marked system, named as the system. Its target is the mark, and its time says when that was set."""

_LINKS: Final = (f"{PROFILES}/system-*-link", f"{PROFILES}/system-profiles/*-link")
_INITS: Final = " ".join(f"{pattern}/init" for pattern in _LINKS)
_PRINT_BOTH: Final = rf'test -n "$real" && printf "%s\n" {_INITS} "$real"'

ARGVS: Final = (
    ("find", PROFILES, MARKS, "-maxdepth", "2", "-type", "l", "-printf", r"%p\t%T@\t%l\n"),
    ("sh", "-c", f"real=$(realpath --canonicalize-missing -- {_INITS}); {_PRINT_BOTH}"),
)
"""Print the links of profiles and marks; then the `init` of each generation, and after them their real paths."""

_ROOTS: Final = "/nix/var/nix/gcroots/plasmatui"
_GENERATION: Final = re.compile(rf"{PROFILES}/(?:system|system-profiles/([\w.-]+))-(\d{{1,9}})-link")

Links = Mapping[str, tuple[float, str]]


@dataclass(frozen=True)
class Entry:
    """A generation of any system profile.

    Attributes:
        profile: "" for the system profile, or the name of another, such as "comin".
        created, marked: Unix seconds of the node's clock.
        system: the store path that holds its `init`.
    """

    profile: str
    number: int
    created: float
    system: str
    mark: Mark = Mark.NONE
    marked: float = 0.0

    def __str__(self) -> str:
        return f"generation {self.number}" + (f" of the profile {self.profile}" if self.profile else "")


def inits_argv(paths: Sequence[str]) -> tuple[str, ...]:
    """Print the real path of each system's `init`, one line each."""
    return ("realpath", "--canonicalize-missing", "--", *(f"{path}/init" for path in paths))


def entries(links: Links, systems: Mapping[str, str]) -> tuple[Entry, ...]:
    """Return the generations, by profile and number. `systems`: the system of each generation's link, or ""."""
    matches = ((path, _GENERATION.fullmatch(path)) for path, system in systems.items() if system)
    found: list[Entry] = []
    for profile, number, path in sorted((match[1] or "", int(match[2]), path) for path, match in matches if match):
        # A higher number is newer, also where the clock was wrong for a while.
        earlier = found[-1].created if found and found[-1].profile == profile else 0.0
        marked, mark = mark_of(links, systems[path])
        found.append(Entry(profile, number, max(earlier, links[path][0]), systems[path], mark, marked))
    return tuple(found)


def mark_of(links: Links, system: str) -> tuple[float, Mark]:
    """Return when a system was marked, and as what."""
    marked, word = links.get(_mark_path(system), (0.0, ""))
    return marked, Mark(word) if word in tuple(Mark) else Mark.NONE


def entry_of(history: Sequence[Entry], system: str, current: int = 0) -> Entry | None:
    """Return a system's generation: the system profile's `current` one if it fits, else its newest there, else one of
    another profile."""
    fitting = [each for each in history if each.system == system]
    return max(fitting, key=lambda each: (not each.profile, each.number == current, each.number), default=None)


def previous(history: Sequence[Entry], facts: SystemFacts) -> Entry | None:
    """Return the system that ran last before the present one, skipping those that failed or never ended a trial.

    Systems of other tools have no mark, and count from their creation. If a newer system only waits for the next
    boot, the running one is the previous.
    """
    running = entry_of(history, facts.base, facts.generation)
    upcoming = entry_of(history, facts.next, facts.generation)
    if running is not None and upcoming is not None and _older(running, upcoming):
        return running
    usable = [each for each in history if each.system != facts.base and each.mark in (Mark.NONE, Mark.GOOD)]
    older = [each for each in usable if running is None or _older(each, running)]
    return max(older, key=lambda each: (max(each.created, each.marked), not each.profile, each.number), default=None)


def _older(one: Entry, other: Entry) -> bool:
    return one.number < other.number if one.profile == other.profile else one.created <= other.created


def mark_argv(system: str, mark: Mark) -> tuple[str, ...]:
    """Mark a system, or remove its mark. "untried" replaces no other mark, and fails then."""
    if mark is Mark.NONE:
        return ("rm", "-f", _mark_path(system))
    flags = "-sn" if mark is Mark.UNTRIED else "-sfn"
    return ("sh", "-c", f'mkdir -p -m 755 {MARKS} && ln {flags} "$1" "$2"', "sh", str(mark), _mark_path(system))


def _mark_path(system: str) -> str:
    return f"{MARKS}/{system.rpartition('/')[2]}"


def pin_argv(system: str, role: str) -> tuple[str, ...]:
    """Keep a system from garbage collection as "old" or "new"; it need not be in the store yet. The names are fixed,
    so that an operation that could not clean up leaves two roots at most."""
    return ("ln", "-sfn", system, f"{_ROOTS}-{role}")


UNPIN_ARGV: Final = ("rm", "-f", f"{_ROOTS}-old", f"{_ROOTS}-new")
