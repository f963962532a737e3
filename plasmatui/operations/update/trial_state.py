"""Whether a node is still as a change has left it. It may reset, and other tools may give it a system at any time."""

from __future__ import annotations

from plasmatui.model.facts import SystemFacts
from plasmatui.operations.health_gate.judged_system import Subject, require_subject
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.update.change_method import Change
from plasmatui.operations.update.generations import observe_nixos


def on_trial(work: NodeWork, change: Change) -> Subject:
    """Return the new system, in the boot in which it was last activated or booted."""
    step = "check-system" if work.history.begun("wait-system") else "arm"
    return Subject(change.runs, (work.recall(step, Subject) or Subject()).boot_id)


async def observe_own(work: NodeWork, change: Change, facts: SystemFacts | None = None) -> SystemFacts:
    """Check that nobody else has given the node a system, and return what it runs. Each step calls this before it
    changes the node's system, or reboots it.

    Raises:
        NodeFailedError: "generation-drift": somebody else has given it a system.
    """
    facts = facts or await observe_nixos(work.node, work.site)
    if change.is_overtaken(facts):
        raise overtaken_error(work, facts)
    return facts


async def require_on_trial(work: NodeWork, change: Change, facts: SystemFacts | None = None) -> None:
    """Check that the node still runs the new system. Raises as `observe_own` and `require_subject`."""
    await require_subject(work, on_trial(work, change), await observe_own(work, change, facts))


def overtaken_error(work: NodeWork, facts: SystemFacts) -> NodeFailedError:
    return NodeFailedError(
        "generation-drift",
        f"{work.node}: someone else has deployed a different system in the meantime, so it was left alone",
        (f"it is running {facts.running}, and boots {facts.next} next",),
        f"See `plasmatui generations {work.node}`. If that system is to stay, run `plasmatui undrain {work.node}`.",
    )
