"""Columns of the Logs view: one for all lines, one per source, or one per node."""

from __future__ import annotations

from msgspec.structs import replace

from plasmatui.model.boot import LogFilter, LogLine
from plasmatui.ui.logs.column import Lane
from plasmatui.ui.state.store import Store

MERGED, BY_SOURCE, BY_NODE = "merged", "by source", "by node"
ORDERS = (MERGED, BY_SOURCE, BY_NODE)

KINDS = ("dhcp", "tftp", "http", "console")

MOST = 8
"""Most columns. The lines of further ones are only in the merged view."""

NARROWEST = 38
"""Narrowest column in cells."""


def lanes(order: str, wanted: LogFilter, store: Store, marks: tuple[str, ...]) -> list[Lane]:
    """Return the columns of a layout. If there is nothing to separate, return one for all lines."""
    found: list[Lane] = []
    if order == BY_SOURCE:
        found = _of_sources(wanted) if wanted.sources else _of_kinds(wanted, store)
    elif order == BY_NODE:
        found = [_of_node(name, wanted) for name in (wanted.nodes or marks or _booting(store))]
    return found[:MOST] if len(found) > 1 else [Lane("", wanted)]


def _of_sources(wanted: LogFilter) -> list[Lane]:
    def lane(name: str) -> Lane:
        def holds(line: LogLine) -> bool:
            return line.source == name

        return Lane(name.rsplit("/", 1)[-1], replace(wanted, sources=(name,)), holds, kind=False)

    return [lane(name) for name in wanted.sources]


def _of_kinds(wanted: LogFilter, store: Store) -> list[Lane]:
    known = {source.kind for source in store.sources.values()} | {"console"}

    def lane(kind: str) -> Lane:
        def holds(line: LogLine) -> bool:
            return line.kind == kind

        return Lane(kind, replace(wanted, kinds=(kind,)), holds, kind=False)

    return [lane(kind) for kind in wanted.kinds or (each for each in KINDS if each in known)]


def _of_node(name: str, wanted: LogFilter) -> Lane:
    def holds(line: LogLine) -> bool:
        return line.node == name

    return Lane(name, replace(wanted, nodes=(name,)), holds, node=False)


def _booting(store: Store) -> tuple[str, ...]:
    """Return the booting nodes, else those that booted last."""
    stages = {name: state.stage for name, state in store.states.items() if state.stage is not None}
    running = [name for name, stage in stages.items() if stage.outcome == "running"]
    return tuple(running or sorted(stages, key=lambda name: -stages[name].since))
