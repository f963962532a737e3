"""Joins the same next step of several nodes into one."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from plasmatui.inventory.ranges import fold
from plasmatui.model.next_step import NextStep, Run, Wait


def merged(steps: Iterable[NextStep | None]) -> list[NextStep]:
    """Return these steps in their order, with one step for all nodes that need the same."""
    alike: dict[object, list[NextStep]] = {}
    for step in steps:
        if step is not None:
            alike.setdefault(_without_nodes(step), []).append(step)
    return list(dict.fromkeys(_for_all(same) for same in alike.values()))


def _without_nodes(step: NextStep) -> NextStep:
    """Return what a step has in common with the same step for another node."""
    if isinstance(step, Run):
        return Run(step.name, options=step.options)
    if isinstance(step, Wait) or len(step.nodes) != 1:
        return step
    then = None if step.then is None else Run(step.then.name, options=step.then.options)
    return replace(step, what=step.what.replace(step.nodes[0], "NODE"), nodes=(), then=then)


def _for_all(same: Sequence[NextStep]) -> NextStep:
    first = same[0]
    nodes = tuple(dict.fromkeys(node for step in same if not isinstance(step, Wait) for node in step.nodes))
    if isinstance(first, Wait) or nodes == first.nodes:
        return first
    if isinstance(first, Run):
        return _on_all(first, nodes)
    then = None if first.then is None else _on_all(first.then, nodes)
    return replace(first, what=first.what.replace(first.nodes[0], fold(nodes)), nodes=nodes, then=then)


def _on_all(step: Run, nodes: tuple[str, ...]) -> Run:
    return replace(step, nodes=nodes, why="", node_set=fold(nodes)) if step.nodes and not step.retry_of else step
