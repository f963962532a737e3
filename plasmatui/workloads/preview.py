"""What the drain of a node would do, for its plan."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from msgspec.structs import replace

from plasmatui.model.consequences import Work
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import NodePlan


@dataclass(frozen=True)
class Preview:
    """`moves`: the work that leaves the node. `notes`: what may hold the drain up. `details`: each move."""

    moves: tuple[Work, ...] = ()
    notes: tuple[str, ...] = ()
    details: tuple[str, ...] = ()


def with_drain(plan: NodePlan, vms: Preview | None, clusters: Iterable[WorkloadFacts]) -> NodePlan:
    """Return a plan with what its drain moves, what it waits for, and whose cordon stays."""
    node, vms = plan.node, vms or Preview()
    moves, notes, details = list(vms.moves), [*plan.notes, *vms.notes], [*plan.details, *vms.details]
    for facts in (each for each in clusters if not each.problem):  # the guard says that
        if facts.cordoned and not facts.ours:
            notes.append(f"{node}: {facts.service}: {facts.summary}; that will not change")
        else:
            details.append(f"{node}: {facts.service}: {facts.summary}")
        notes += [f"{node}: {item}" for item in facts.work[:2]]
        moves += [Work(facts.count, facts.noun)] if facts.count else []
    consequences = replace(plan.consequences, moves=tuple(moves))
    return replace(plan, notes=tuple(notes), details=tuple(details), consequences=consequences)
