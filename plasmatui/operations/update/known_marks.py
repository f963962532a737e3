"""What the engine remembers of a node's generations. Their marks lie on the node's root file system, which cannot be
read when the node no longer boots."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from plasmatui.model.system import Mark
from plasmatui.nix.history import Entry
from plasmatui.operations.runner.ports import Memory

GENERATIONS: Final = "generations:"
"""Journal key prefix, before a node's name."""


class KnownMarks(msgspec.Struct, frozen=True):
    """The generations of one node.

    Attributes:
        marks: by system.
        tried: systems that `recover` has tried in vain since the node last passed a health gate.
        unbootable: those of them whose boot was seen to fail.
    """

    marks: dict[str, Mark] = {}
    tried: frozenset[str] = frozenset()
    unbootable: frozenset[str] = frozenset()


def known_marks(node: str, memory: Memory) -> KnownMarks:
    try:
        return msgspec.json.decode(memory.get(GENERATIONS + node) or b"{}", type=KnownMarks)
    except msgspec.DecodeError:  # another version wrote it
        return KnownMarks()


def note_history(node: str, memory: Memory, history: Iterable[Entry]) -> None:
    """Remember all generations, as they were just read from the node."""
    marks = {entry.system: entry.mark for entry in history}
    _store(node, memory, msgspec.structs.replace(known_marks(node, memory), marks=marks))


def note_marks(node: str, memory: Memory, marks: Mapping[str, Mark]) -> None:
    """Remember marks that are being set on the node."""
    known = known_marks(node, memory)
    if Mark.GOOD in marks.values():
        known = KnownMarks(known.marks)
    _store(node, memory, msgspec.structs.replace(known, marks={**known.marks, **marks}))


def note_attempt(node: str, memory: Memory, system: str, *, is_unbootable: bool) -> None:
    known = known_marks(node, memory)
    unbootable = known.unbootable | {system} if is_unbootable else known.unbootable
    _store(node, memory, KnownMarks(known.marks, known.tried | {system}, unbootable))


def forget_generations(node: str, memory: Memory) -> None:
    _store(node, memory, KnownMarks())


def _store(node: str, memory: Memory, known: KnownMarks) -> None:
    memory.put(GENERATIONS + node, msgspec.json.encode(known))
