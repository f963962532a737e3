"""Keeps the engine's own record of each node's generations.

The record has their marks (good, rejected or untried), and says which ones have booted. The engine needs this copy
because the node's own marks, on its root file system, cannot be read when it no longer boots.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from plasmatui.decoding import prepare_decoding
from plasmatui.model.facts import SystemFacts
from plasmatui.model.system import Mark
from plasmatui.nix.system_history import HistoryEntry, generation_of
from plasmatui.operations.runner.interfaces import KeyValueStore

GENERATIONS_KEY_PREFIX: Final = "generations:"
"""Prefix of the journal key with a node's `KnownGenerations`. The node's name follows it."""

MAX_BOOTED_SYSTEMS: Final = 10
"""Maximum number of successfully booted systems to remember per node. Boot menus rarely have entries for more."""


class SuccessfulBoot(msgspec.Struct, frozen=True):
    """The most recent boot of a system after which an SSH login succeeded.

    Attributes:
        seen: Unix seconds of that login.
        number: the system's generation number; 0 if unknown.
        created: Unix seconds at which that generation was created, or else first seen.
    """

    id: str
    seen: float
    number: int = 0
    created: float = 0.0


class KnownGenerations(msgspec.Struct, frozen=True):
    """The engine's record of one node's generations: their marks, and which ones have booted or failed.

    Attributes:
        marks: each system's mark, by store path.
        tried: systems that `recover` has tried in vain since the node last booted by itself or passed a health gate.
        unbootable: the systems in `tried` whose boot was seen to fail.
        booted: the systems that are known to boot, the most recent one last. Passing the gate does not prove that.
        broken: the default system that `recover` saw fail, until it has booted or was marked.
        default: the system that it was to boot next at the last login; "" in records up to version 0.11.0.
    """

    marks: dict[str, Mark] = {}
    tried: frozenset[str] = frozenset()
    unbootable: frozenset[str] = frozenset()
    booted: dict[str, SuccessfulBoot] = {}
    broken: str = ""
    default: str = ""

    @property
    def default_has_worked(self) -> bool:
        """Whether the default system has booted up to a login, and was not rejected since."""
        default = self.default or self.broken or next(reversed(self.booted), "")
        return default in self.booted and self.marks.get(default) is not Mark.REJECTED

    def without_attempts(self) -> KnownGenerations:
        return replace(self, tried=frozenset(), unbootable=frozenset())


prepare_decoding(KnownGenerations)


def load_known_generations(node: str, kv_store: KeyValueStore) -> KnownGenerations:
    try:
        return msgspec.json.decode(kv_store.get(GENERATIONS_KEY_PREFIX + node) or b"{}", type=KnownGenerations)
    except msgspec.DecodeError:  # another version wrote it
        return KnownGenerations()


def note_generations(node: str, kv_store: KeyValueStore, history: Sequence[HistoryEntry]) -> None:
    """Store in the journal the marks and numbers of the generations in `history`, which was just read from the node."""
    known = load_known_generations(node, kv_store)
    booted = dict(known.booted)
    for system, boot in known.booted.items():
        if entry := generation_of(history, system):
            booted[system] = replace(boot, number=entry.number, created=entry.created_at)
    marks = {entry.system: entry.mark for entry in history}
    _save_known_generations(node, kv_store, replace(known, marks=marks, booted=booted))


def note_generation_marks(node: str, kv_store: KeyValueStore, marks: Mapping[str, Mark]) -> None:
    """Store in the journal the `marks` that are being set on the node's systems.

    A good mark also clears the failed attempts of `recover`. As on the node, "untried" replaces no other mark.
    """
    known = load_known_generations(node, kv_store)
    if Mark.GOOD in marks.values():
        known = known.without_attempts()
    if known.broken in marks:
        known = replace(known, broken="")
    marked = {system for system, mark in known.marks.items() if mark is not Mark.NONE}
    changed = {system: mark for system, mark in marks.items() if mark is not Mark.UNTRIED or system not in marked}
    _save_known_generations(node, kv_store, replace(known, marks={**known.marks, **changed}))


def note_booted_system(node: str, kv_store: KeyValueStore, facts: SystemFacts) -> None:
    """Store in the journal that the system in `facts.booted` has booted successfully.

    Also store which system the node boots next.
    """
    known = load_known_generations(node, kv_store)
    has_booted_default = facts.booted == facts.running and facts.base == facts.next
    default = facts.booted if has_booted_default else facts.next  # the booted one may be its specialisation
    if default != known.default:
        known = replace(known, default=default)
        _save_known_generations(node, kv_store, known)
    earlier = known.booted.get(facts.booted, SuccessfulBoot("", facts.at))
    if not facts.booted or earlier.id == facts.boot_id:
        return
    boot = SuccessfulBoot(facts.boot_id, facts.at, earlier.number, earlier.created or earlier.seen)
    if facts.booted == facts.profile:
        boot = replace(boot, number=facts.generation)
    others = [(system, each) for system, each in known.booted.items() if system != facts.booted]
    known = replace(known, booted=dict([*others, (facts.booted, boot)][-MAX_BOOTED_SYSTEMS:]))
    if facts.booted in (facts.next, known.broken):  # its default boots, so whatever stopped the others may have passed
        known = known.without_attempts()
    if facts.booted == known.broken:
        known = replace(known, broken="")
    _save_known_generations(node, kv_store, known)


def note_broken_default(node: str, kv_store: KeyValueStore, system: str) -> None:
    _save_known_generations(node, kv_store, replace(load_known_generations(node, kv_store), broken=system))


def note_recovery_attempt(node: str, kv_store: KeyValueStore, system: str, *, is_unbootable: bool) -> None:
    known = load_known_generations(node, kv_store)
    unbootable = known.unbootable | {system} if is_unbootable else known.unbootable
    _save_known_generations(node, kv_store, replace(known, tried=known.tried | {system}, unbootable=unbootable))


def forget_recovery_attempts(node: str, kv_store: KeyValueStore) -> None:
    _save_known_generations(node, kv_store, load_known_generations(node, kv_store).without_attempts())


def forget_generations(node: str, kv_store: KeyValueStore) -> None:
    _save_known_generations(node, kv_store, KnownGenerations())


def _save_known_generations(node: str, kv_store: KeyValueStore, known: KnownGenerations) -> None:
    kv_store.put(GENERATIONS_KEY_PREFIX + node, msgspec.json.encode(known))
