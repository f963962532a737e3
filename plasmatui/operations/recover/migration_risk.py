"""Remembers which services have worked on a node's present system. They may have migrated their data there."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec

from plasmatui.model.node import NodeState
from plasmatui.model.system import Mark
from plasmatui.operations.runner.interfaces import Memory
from plasmatui.operations.update.generation_marks import known_marks

WORKED: Final = "worked:"
"""Journal key prefix, before a node's name."""


class _Worked(msgspec.Struct, frozen=True):
    system: str = ""
    services: frozenset[str] = frozenset()


_DECODER: Final = msgspec.msgpack.Decoder(_Worked)


def note_working(state: NodeState, services: Collection[str], memory: Memory) -> None:
    """Note services that are healthy now."""
    system = state.facts.system
    if system is None or not system.running:
        return
    known = _services(state.name, system.running, memory)
    if not known.issuperset(services):
        memory.put(WORKED + state.name, msgspec.msgpack.encode(_Worked(system.running, known.union(services))))


def has_worked_on_system(state: NodeState, services: Collection[str], memory: Memory) -> bool:
    """Whether one of these services has worked on the system that runs, or that system has passed a health gate."""
    system = state.facts.system
    if system is None:
        return False
    has_passed_gate = known_marks(state.name, memory).marks.get(system.base) is Mark.GOOD
    return has_passed_gate or not _services(state.name, system.running, memory).isdisjoint(services)


def _services(node: str, system: str, memory: Memory) -> frozenset[str]:
    try:
        stored = _DECODER.decode(memory.get(WORKED + node) or b"")
    except msgspec.DecodeError:
        return frozenset()
    return stored.services if stored.system == system else frozenset()
