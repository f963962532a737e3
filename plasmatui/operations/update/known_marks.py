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
    """`marks`: by system. `tried`: what `recover` has booted since the node last passed a health gate."""

    marks: dict[str, Mark] = {}
    tried: tuple[str, ...] = ()


def known_marks(node: str, memory: Memory) -> KnownMarks:
    try:
        return msgspec.json.decode(memory.get(GENERATIONS + node) or b"{}", type=KnownMarks)
    except msgspec.DecodeError:  # another version wrote it
        return KnownMarks()


def note_history(node: str, memory: Memory, history: Iterable[Entry]) -> None:
    """Remember all generations, as they were just read from the node."""
    marks = {entry.system: entry.mark for entry in history}
    _store(node, memory, KnownMarks(marks, known_marks(node, memory).tried))


def note_marks(node: str, memory: Memory, marks: Mapping[str, Mark]) -> None:
    """Remember marks that are being set on the node."""
    known = known_marks(node, memory)
    is_healthy = Mark.GOOD in marks.values()
    _store(node, memory, KnownMarks({**known.marks, **marks}, () if is_healthy else known.tried))


def note_attempt(node: str, memory: Memory, system: str) -> None:
    known = known_marks(node, memory)
    if system not in known.tried:
        _store(node, memory, KnownMarks(known.marks, (*known.tried, system)))


def _store(node: str, memory: Memory, known: KnownMarks) -> None:
    memory.put(GENERATIONS + node, msgspec.json.encode(known))
