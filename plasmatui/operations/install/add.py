"""Adds a node from the inventory to a running cluster: provisions it, and checks that it joins."""

from __future__ import annotations

import asyncio

from plasmatui.cluster.calls import members_call
from plasmatui.model.operation import AddOrder, NodePlan, Order, ProvisionOrder, Step
from plasmatui.model.step import Phase
from plasmatui.operations.install import provision
from plasmatui.operations.install.bootstrap_or_join import join_note
from plasmatui.operations.kind import does
from plasmatui.operations.members.membership_checks import CHECK_LIMIT, check_join, concerned, groups_now, why_not_join
from plasmatui.operations.power.preflight import check_network_boot
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.roles import left_by
from plasmatui.operations.runner.site_access import Site


def steps(order: AddOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: check that the node can join its raft groups, if it has any, then provision it."""
    check = Step(
        "check-join",
        "Check that each raft group has a leader, and no member with this name",
        members_call(site.inventory()),
        CHECK_LIMIT,
        phase=Phase.PREPARE,
    )
    rest = provision.provision_steps(ProvisionOrder(order.uefi), node, site)
    return (check, *rest) if left_by(node, site) else rest


async def look(order: AddOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Skip nodes that cannot join now. For the others, add which leader they would join through."""
    groups = await groups_now(site)
    found = []
    for plan in plans:
        problem = None if plan.skipped else why_not_join(concerned(groups, plan.node, site), plan.node)
        found.append(plan if problem is None else NodePlan(plan.node, skipped=problem[1]))
    able = await provision.installable(found, site)
    return order, tuple(await asyncio.gather(*(_look(plan, site) for plan in able)))


async def _look(plan: NodePlan, site: Site) -> NodePlan:
    return plan if plan.skipped else provision.with_note(plan, await join_note(plan.node, site))


@does(AddOrder, steps, powers=True, downloads=True, preflight=check_network_boot, look=look, verb="wipe", vacant=True)
async def add(work: NodeWork, order: AddOrder) -> None:
    """Add the node to the cluster."""
    if work.is_planned("check-join") and work.history.was_begun("power-up"):
        work.done_before("check-join")
    elif work.is_planned("check-join"):
        await work.look("check-join", lambda: check_join(work))
    await provision.provision(work, ProvisionOrder(order.uefi))
