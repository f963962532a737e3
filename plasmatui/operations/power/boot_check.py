"""Finds out for a plan whether a network boot can reach the installer. What is certain leaves the node out, and what is
only likely becomes a note."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.inventory.inventory import Inventory
from plasmatui.model.node import Node
from plasmatui.model.operation import NodePlan, Order
from plasmatui.operations.power.iso_check import with_isos
from plasmatui.operations.power.netboot import offers_of
from plasmatui.pxe.builtin.status import read_status
from plasmatui.pxe.images.choice import image_fault, missing_image
from plasmatui.pxe.render.ipxe import pending_in
from plasmatui.pxe.render.site import SiteError, make_site

TIMEOUT: Final = 3.0
"""Seconds for the request for the boot script."""
MAX_SCRIPT_BYTES: Final = 8 << 20


async def bootable(
    order: Order, plans: Sequence[NodePlan], inventory: Inventory, *, boots: bool
) -> tuple[tuple[NodePlan, ...], tuple[str, ...]]:
    """Return the plans of an order that `boots` an installer or only runs one, and notes on the whole."""
    if getattr(order, "disk", False) or getattr(order, "image", "") or all(plan.skipped for plan in plans):
        return tuple(plans), ()
    chosen = bool(getattr(order, "netboot", ""))  # such an image was checked when it was looked up
    if boots and not chosen:
        plans = await asyncio.to_thread(lambda: [_with_usable_image(plan, inventory) for plan in plans])
        plans = await with_isos(plans, inventory)
    if inventory.pxe.builtin:
        return await asyncio.to_thread(_from_builtin_servers, plans, inventory, chosen) if boots else (tuple(plans), ())
    pending = pending_in(await _boot_script(inventory)) if boots else None
    if chosen and pending is not None:
        why = "its boot script is a file, which cannot choose an image. Set pxe.boot_service, and render again"
        return tuple(plan if plan.skipped else _refused(plan, why) for plan in plans), ()
    notes = (_out_of_reach(inventory),) if pending is None else ()
    return tuple(_from_own_servers(plan, inventory, pending) for plan in plans), tuple(filter(None, notes))


def _with_usable_image(plan: NodePlan, inventory: Inventory) -> NodePlan:
    node = inventory.nodes.get(plan.node)
    if plan.skipped or node is None or inventory.installer_of(node.name):
        return plan
    fault = image_fault(node, inventory, Path(inventory.pxe.assets))
    return _refused(plan, fault) if fault else plan


def _from_builtin_servers(
    plans: Sequence[NodePlan], inventory: Inventory, chosen: bool
) -> tuple[tuple[NodePlan, ...], tuple[str, ...]]:
    status = read_status(inventory.pxe)

    def checked(plan: NodePlan) -> NodePlan:
        if status.error is not None:
            return _refused(plan, f"it cannot boot from the network. {status.error}")
        node = inventory.nodes.get(plan.node)
        if node is None or inventory.installer_of(node.name):
            return plan
        if not chosen and (missing := missing_image(node, inventory, Path(inventory.pxe.assets))):
            return _refused(plan, f"there is no installer to boot ({missing} is missing): plasmatui images fetch")
        return plan if node.macs else _noted(plan, "its MAC and address are learnt, and written into the inventory")

    warnings = tuple(str(fault) for fault in status.faults if fault.warning)
    return tuple(plan if plan.skipped else checked(plan) for plan in plans), warnings


def _from_own_servers(plan: NodePlan, inventory: Inventory, pending: frozenset[str] | None) -> NodePlan:
    """Check one node. `pending`: the nodes that the served script installs, if it is a rendered file."""
    node = inventory.nodes.get(plan.node)
    if plan.skipped or node is None:
        return plan
    if pending is not None and node.name not in pending:
        return _refused(plan, f"the boot script of {inventory.pxe.server} would send it to its disk: {_cure(node)}")
    own = inventory.ssh_entries.get(node.name)
    if not (node.provisioning_ip or (own and own.address) or inventory.installer_of(node.name)):
        return _noted(plan, "it has no provisioning_ip, so its installer may not be found: add one, and reserve it")
    return plan


def _cure(node: Node) -> str:
    if not node.macs:
        return f"it has no MAC. Give it one with plasmatui enrol {node.name} MAC, and render the servers' files again"
    if not node.profile:
        return "it has no profile. Give it one in the inventory, and render the servers' files again"
    return (
        f"publish one from plasmatui render --only ipxe --pending {node.name}. Or run plasmatui serve, which orders "
        "tell by themselves; behind nginx, set pxe.boot_service and render nginx's file again"
    )


def _out_of_reach(inventory: Inventory) -> str:
    named = inventory.pxe.boot_service or any(log.format == "plasmatui-serve" for log in inventory.logs)
    if not named or offers_of(inventory) is not None:
        return ""
    return (
        "the boot service cannot be told who gets the installer: it runs on another host, as another user or with "
        "another state directory. Run `plasmatui serve pending SET` there before, and `serve installed SET` afterwards"
    )


async def _boot_script(inventory: Inventory) -> str:
    """Return the script that rendered DHCP servers name. "" if this host cannot get it; the machines still may."""
    try:
        url = make_site(inventory).script_url
    except SiteError:
        return ""
    import httpx  # it takes a fifth of a second

    script = bytearray()
    try:
        async with (
            asyncio.timeout(TIMEOUT),
            httpx.AsyncClient(trust_env=False, verify=False, headers={"User-Agent": "plasmatui"}) as client,  # noqa: S501 - only the machines have the CA
            client.stream("GET", url) as answer,
        ):
            async for part in answer.aiter_bytes():
                script += part
                if len(script) > MAX_SCRIPT_BYTES:
                    return ""
    except (httpx.HTTPError, OSError):  # TimeoutError is an OSError
        return ""
    return script.decode(errors="replace") if answer.is_success else ""


def _refused(plan: NodePlan, why: str) -> NodePlan:
    return NodePlan(plan.node, skipped=f"{plan.node}: {why}", error="refused")


def _noted(plan: NodePlan, note: str) -> NodePlan:
    return msgspec.structs.replace(plan, notes=(*plan.notes, note))
