"""Replaces a dead node: power off, leave the raft groups, reinstall under the same name.

The old machine is switched off first: if it came back by itself, there would be two nodes with the same name. The
groups' own member lists show whether the removal was done. So if the engine is killed in the middle, the next one
continues from the cluster's real state.
"""

from __future__ import annotations

import asyncio
import re

import msgspec

from plasmatui.bmc.controller import BmcError
from plasmatui.cluster.calls import members_call
from plasmatui.inventory.text.edit import Editor
from plasmatui.model.operation import NodePlan, Order, ProvisionOrder, ReplaceOrder, Step
from plasmatui.operations.install import provision
from plasmatui.operations.install.bootstrap_or_join import join_note
from plasmatui.operations.install.intact_system import intact_until_wiped
from plasmatui.operations.install.inventory_changes import amend, amend_step, previewed
from plasmatui.operations.install.joining import groups_of, left_by
from plasmatui.operations.kind import does
from plasmatui.operations.members.membership_checks import CHECK_LIMIT, alive_in, groups_now, see_out
from plasmatui.operations.members.raft_removal import leave_groups, leave_steps
from plasmatui.operations.power.preflight import check_network_boot
from plasmatui.operations.power.shutdown import off_steps, switch_off
from plasmatui.operations.runner.errors import AGAIN, STOP, NodeLeftError
from plasmatui.operations.runner.interfaces import Absence
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Change, Site

BMC_LIMIT = 90.0
PATIENCE = 5.0
"""Seconds to wait for the new machine's BMC before a person is asked to check it."""

PACE = 2.0


def steps(order: ReplaceOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: prepare, check that the node is dead, power off, leave the groups, wait for the new machine,
    provision."""
    rest = provision.machine_steps(ProvisionOrder(order.uefi), node, site)
    out = Step(
        "see-out",
        "Check that the raft groups report the node as lost, or else ask you to confirm that",
        members_call(site.inventory()),
        CHECK_LIMIT,
    )
    new = (
        Step("see-bmc", "Check that the BMC of the machine answers", site.machines.describe(node, "power"), BMC_LIMIT),
        *rest,
    )
    return (
        *provision.prepare_steps(node, site),
        *((out,) if site.inventory().raft_services else ()),
        *off_steps(node, site, soft=False),
        *leave_steps(node, site),
        *([amend_step("Write the new machine's addresses into the inventory")] if _changes(order) else []),
        *(_to_new_bmc(step, order, node, site) for step in new),
    )


def _to_new_bmc(step: Step, order: ReplaceOrder, node: str, site: Site) -> Step:
    """Return a step that runs after the inventory has changed, with commands for the new machine's BMC."""
    entry = site.inventory().bmcs.get(node)
    if entry is None or not order.bmc:
        return step
    old = rf"(?<![\w.:-]){re.escape(entry.address)}(?![\w.-])"
    return msgspec.structs.replace(step, command=re.sub(old, lambda _: order.bmc, step.command))


async def look(order: ReplaceOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan what the groups report about the node, which leader it would join through, and the inventory
    change."""
    if _changes(order) and len(plans) > 1:
        text = "--mac and --bmc describe one machine. With them, replace one node at a time."
        return order, tuple(NodePlan(plan.node, skipped=f"{plan.node}: {text}") for plan in plans)
    plans = await provision.installable(plans, site)
    return order, tuple(await asyncio.gather(*(_look(order, plan, site) for plan in plans)))


async def _look(order: ReplaceOrder, plan: NodePlan, site: Site) -> NodePlan:
    node = plan.node
    if plan.skipped:
        return plan
    alive = alive_in(await groups_now(site), node)
    if alive:
        text = f"{node} is still an active member of {' and '.join(alive)}. You will be asked before it is wiped."
        plan = msgspec.structs.replace(plan, notes=(text, *plan.notes))
    plan = provision.with_note(plan, await join_note(node, site))
    return await previewed(plan, _change(order, node), site) if _changes(order) else plan


@does(
    ReplaceOrder,
    steps,
    bmc=False,
    powers=True,
    downloads=True,
    preflight=check_network_boot,
    look=look,
    verb="wipe",
    absence=Absence.REJOINS,
    replaces=True,
)
async def replace(work: NodeWork, order: ReplaceOrder) -> None:
    """Replace the dead node with another machine, or reinstall the same one."""
    if _changes(order):  # the old system leaves with its machine
        await _replace(work, order)
        return
    with intact_until_wiped(work):
        await _replace(work, order)


async def _replace(work: NodeWork, order: ReplaceOrder) -> None:
    prepared = await provision.prepare(work)
    if any(work.history.was_begun(f"leave-{group}") for group in left_by(work.node, work.site)):
        for id_ in ("see-out", "power-off", "see-off"):
            work.done_before(id_)
    else:
        if work.is_planned("see-out"):
            await work.look("see-out", lambda: see_out(work))
        await switch_off(work, soft=False)
    await leave_groups(work)
    if _changes(order):
        await amend(work, _change(order, work.node))
    await work.look("see-bmc", lambda: _see_bmc(work))
    await provision.provision_machine(work, ProvisionOrder(order.uefi), prepared)
    work.update(after="replaced: voter" if groups_of(work.node, work.site) else "replaced")


def _changes(order: ReplaceOrder) -> bool:
    return bool(order.mac or order.bmc)


def _change(order: ReplaceOrder, node: str) -> Change:
    def change(editor: Editor) -> None:
        if order.mac:
            editor.set_field(node, "mac", order.mac)
        if order.bmc:
            editor.set_bmc_address(node, order.bmc)

    return change


async def _see_bmc(work: NodeWork) -> None:
    """Wait for the BMC of the machine to install. If it does not answer in time, ask a person: the machine may not
    be in the rack yet.

    Raises:
        NodeLeftError: the person gave up.
    """
    while True:
        reply = await _bmc_says(work)
        if not reply:
            return
        answer = await work.ask(
            f"{reply}. Connect the new machine to power and network, and give its BMC the address",
            {AGAIN: "ask the BMC again", STOP: f"leave {work.node} out of the cluster"},
        )
        if answer == STOP:
            raise NodeLeftError(
                "it has not joined the cluster, because the answer was stop. A retry continues from there"
            )


async def _bmc_says(work: NodeWork) -> str:
    """Return why the BMC cannot be used, or "" if it answers."""
    work.site.machines.retry(work.node)
    async for _ in Polls(PACE, PATIENCE):
        try:
            await work.controller().power()
        except BmcError as error:
            work.progress(problem := error.message)
        else:
            return ""
    return problem
