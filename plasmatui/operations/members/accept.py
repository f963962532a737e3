"""Accepts that a node is the machine that answers now."""

from __future__ import annotations

from msgspec.structs import replace

from plasmatui.model.identity import FINDING
from plasmatui.model.operation import NodePlan, Order, Step
from plasmatui.model.orders.members import AcceptOrder
from plasmatui.model.step import Effect, Phase
from plasmatui.operations.kind import does
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.interfaces import Depth
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site

TIMEOUT = 120.0
"""Seconds to read BMC and system again: twice the timeout of the slower one, SSH (`remote/facts.py`)."""


def steps(order: AcceptOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the one step."""
    text = "Read its BMC and its system again, and remember them as this node"
    return (
        Step("accept", text, f"accept the identity of {node}", TIMEOUT, effect=Effect.HARMLESS, phase=Phase.CHANGE),
    )


async def look(order: AcceptOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan what would be accepted."""
    await site.identities.survey([plan.node for plan in plans], Depth.FULL, len(plans))
    return order, tuple(replace(plan, notes=(*plan.notes, *_notes(plan.node, site))) for plan in plans)


def _notes(node: str, site: Site) -> tuple[str, ...]:
    verb = {False: "accepted although", True: "not accepted as long as"}
    waived = (f"{node}: {verb[each.proven]} {each.text}" for each in site.identities.contradictions(node))
    return (f"{node}: {_machine(node, site)}", *waived, way_back(node, site, accepted=True))


def way_back(node: str, site: Site, *, accepted: bool = False) -> str:
    """Return the commands that lead from a new board or NIC to an updated node, as a sentence."""
    untrusted = site.state(node).bmc.finding == "certificate-untrusted"
    commands = [f"`plasmatui pin {node} --replace --write`"] if untrusted else []
    if untrusted or not accepted:
        commands.append(f"`plasmatui accept {node}`")
    commands.append(f"`plasmatui update {node}`")
    return (
        f"If {node} has a new board or NIC, replace its `mac` in the inventory, and run {', then '.join(commands)}. "
        "That keeps its disks; see `plasmatui help repair replace-a-mainboard-or-nic`."
    )


@does(AcceptOrder, steps, bmc=False, resumes=False, look=look)
async def accept(work: NodeWork, order: AcceptOrder) -> None:
    """Run the step."""
    identities = work.site.identities
    work.update(before="; ".join(each.text for each in identities.contradictions(work.node)) or "no contradiction")

    async def read_again() -> None:
        await identities.accept(work.node)
        if proven := [each for each in identities.contradictions(work.node) if each.proven]:
            raise NodeFailedError(
                FINDING, f"{work.node}: not accepted, because {proven[0].text}. Correct the inventory"
            )

    await work.act("accept", read_again)
    work.update(
        after=f"accepted: {_machine(work.node, work.site)}", message=way_back(work.node, work.site, accepted=True)
    )


def _machine(node: str, site: Site) -> str:
    return "; ".join(filter(None, site.identities.describe(node)))
