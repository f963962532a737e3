"""Removes a node permanently: drain, leave the raft groups, erase if asked, power off, remove from the inventory."""

from __future__ import annotations

import asyncio
from ipaddress import ip_address
from pathlib import Path

from msgspec.structs import replace

from plasmatui.bmc.controller import BmcError
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.secret_paths import node_secrets
from plasmatui.inventory.text.edit import Editor
from plasmatui.model.event import LifecycleChanged
from plasmatui.model.operation import DecommissionOrder, DrainOrder, NodeDisks, NodePlan, Order, Step
from plasmatui.model.step import Effect
from plasmatui.model.system import Disk
from plasmatui.model.words import Lifecycle, Power
from plasmatui.operations.drain import drain
from plasmatui.operations.drain.restart_services import out_or_running
from plasmatui.operations.install.erase import STEP as ERASE
from plasmatui.operations.install.erase import account_of, erase, erase_steps, runs_idle_installer, with_erased_disks
from plasmatui.operations.install.inventory_changes import amend, amend_step, previewed
from plasmatui.operations.kind import Leaves, does
from plasmatui.operations.members.membership_checks import CHECK_LIMIT
from plasmatui.operations.members.raft_removal import leave_groups, leave_steps
from plasmatui.operations.power.preflight import check_network_boot
from plasmatui.operations.power.shutdown import off_steps, switch_off
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.interfaces import Absence
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Change, Site

FORGET_KEY = Step(
    "forget-key",
    "Forget its SSH host key",
    "the engine's file of host keys",
    CHECK_LIMIT,
    effect=Effect.HARMLESS,
    repeatable=True,
)


def steps(order: DecommissionOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: drain, leave the groups, erase, power off, remove from the inventory. If an earlier run
    already removed the node from the inventory, only that last step is left."""
    last = amend_step("Remove it from the inventory")
    if node not in site.inventory().nodes:
        return (last,)
    return (
        *_leaving_steps(node, site),
        *(erase_steps(node, site) if order.erase else ()),
        *off_steps(node, site, soft=True),
        FORGET_KEY,
        Step("see-leftovers", "List what remains of it elsewhere: DNS, monitoring, certificates", "-", CHECK_LIMIT),
        last,
    )


def _leaving_steps(node: str, site: Site) -> tuple[Step, ...]:
    return (
        Step("see-state", "Check whether there is anything to drain", f"power of {node}", CHECK_LIMIT),
        *drain.drain_steps(DrainOrder(), node, site),
        *leave_steps(node, site),
    )


async def look(order: DecommissionOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan where VMs would move, how the inventory would change, and what must be removed by hand
    elsewhere."""
    plans = await drain.with_vms(plans, site)
    if order.erase:
        seen: dict[str, tuple[Disk, ...]] = {}
        plans = tuple(await asyncio.gather(*(with_erased_disks(plan, site, seen) for plan in plans)))
        disks = (NodeDisks(plan.node, plan.disks, seen.get(plan.node, ())) for plan in plans if plan.disks)
        order = replace(order, disks=tuple(disks))
    return order, tuple(await asyncio.gather(*(_look(plan, site) for plan in plans)))


async def _look(plan: NodePlan, site: Site) -> NodePlan:
    if plan.skipped:
        return plan
    chores = await asyncio.to_thread(leftovers, site.inventory(), plan.node)
    plan = replace(plan, details=(*plan.details, *(f"To do by hand: {chore}" for chore in chores)))
    return await previewed(plan, _removal(plan.node), site)


def _removal(node: str) -> Change:
    def change(editor: Editor) -> None:
        if node in editor.nodes:
            editor.remove_node(node)

    return change


def leftovers(inventory: Inventory, node: str) -> tuple[str, ...]:
    """Return what still names the node outside the inventory and must be removed by hand, with commands. Reads
    files."""
    entry = inventory.nodes[node]
    name = f"{node}.{inventory.domain}" if inventory.domain else node
    found = []
    if inventory.domain:
        found.append(f"remove its name from DNS (nsupdate: update delete {name}. A)")
    if entry.production_ip:
        pointer = ip_address(entry.production_ip).reverse_pointer
        found.append(f"remove its address from DNS (nsupdate: update delete {pointer}. PTR)")
    profile = inventory.profiles.get(entry.profile)
    services = [inventory.services[each] for each in (profile.services if profile is not None else ())]
    targets = [f"{name}:{each.port}" for each in services if each.health_port is not None]
    if targets:
        found.append(f"remove {', '.join(targets)} from your monitoring")
    from plasmatui.certs.files import in_secrets  # cryptography is too slow to import at every engine start
    from plasmatui.flake.generated import is_generated, place_of

    for certificate in in_secrets(inventory, (node,)):
        if certificate.node == node and not certificate.problem:
            found.append(f"revoke the certificate {Path(certificate.place).name}, which goes with its secrets")
    if inventory.secrets:
        found.append(f"delete its secrets in {inventory.secrets}/_retired, whose key works until then")
    elif any((top / node).is_dir() for top in node_secrets(inventory)):
        found.append(f"delete its host key, which moves to {node_secrets(inventory)[0]}/_retired")
    if is_generated(inventory) and (place_of(inventory) / "nodes" / node).is_dir():
        found.append(f"keep or delete its folder of the flake, which moves to {place_of(inventory)}.retired")
    return tuple(found)


@does(
    DecommissionOrder,
    steps,
    bmc=False,
    look=look,
    absence=Absence.RETIRES,
    leaves=lambda _: Leaves.OFF,
    varies=lambda order: (
        {"bmc": True, "powers": True, "downloads": True, "preflight": check_network_boot, "verb": "erase"}
        if order.erase
        else {}
    ),
)
async def decommission(work: NodeWork, order: DecommissionOrder) -> None:
    """Remove the node."""
    node, site = work.node, work.site
    await work.check_records()
    if node in site.inventory().nodes:
        confirmed = next((each for each in order.disks if each.node == node), NodeDisks(node, ()))
        if order.erase and not confirmed.disks:
            raise NodeFailedError(
                "refused", f"{node}: its disks were not confirmed. Run the command again to get a new plan."
            )
        await _leave_cluster(work)
        if order.erase:
            work.tell(LifecycleChanged(Lifecycle.RETIRED))  # even if the erase fails, it is no longer in service
            await erase(work, confirmed)
        await switch_off(work, soft=True)
        await work.act(FORGET_KEY.id, lambda: site.hosts().keys.remove(node))
        await work.remember("see-leftovers", lambda: _leftovers(work), str)
        work.tell(LifecycleChanged(Lifecycle.RETIRED))
    await amend(work, _removal(node))
    seen = work.history.last("see-leftovers")
    account = account_of(work)
    chores = f"To do by hand: {seen.message}." if seen is not None and seen.message else ""
    message = f"{account if order.erase else order.danger()} {chores}".strip()
    work.update(after=account.outcome if order.erase else "retired", message=message, remedy=chores)


async def _leave_cluster(work: NodeWork) -> None:
    if work.history.was_begun("power-up") or work.history.was_begun(ERASE):  # its system no longer runs
        for step in _leaving_steps(work.node, work.site):
            if step.effect is not Effect.STARTS_SERVICE:
                work.done_before(step.id)
    elif idle := await work.look("see-state", lambda: _why_idle(work)):
        _skip_drain(work, idle)
        await leave_groups(work)
    else:
        async with out_or_running(work):
            await drain.take_out(work)
            await leave_groups(work)


async def _leftovers(work: NodeWork) -> str:
    found = await asyncio.to_thread(leftovers, work.site.inventory(), work.node)
    for line in found:
        work.log(line)
    return "; ".join(found)


async def _why_idle(work: NodeWork) -> str:
    """Return why the machine's services and VMs are gone and need no drain, or "" if they may run."""
    try:
        off = await work.controller().power() is Power.OFF
    except BmcError as error:
        work.log(error.message)
        return ""
    why = "is off" if off else "is running its installer" if await runs_idle_installer(work) else ""
    if why:
        work.log(f"{work.node} {why}: there is nothing to drain")
    return why


def _skip_drain(work: NodeWork, why: str) -> None:
    for step in drain.drain_steps(DrainOrder(), work.node, work.site):
        if step.effect is not Effect.STARTS_SERVICE:
            work.skip(step.id, f"the machine {why}")
