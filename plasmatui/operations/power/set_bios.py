"""Stores BIOS settings for the next boot, and reads them back."""

from __future__ import annotations

import asyncio
import difflib

import msgspec

from plasmatui.bmc.controller import BmcError
from plasmatui.model.bios import Bios, same_value
from plasmatui.model.operation import NodePlan, Step
from plasmatui.model.orders.bmc import SetBiosOrder
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import StepResult
from plasmatui.operations.kind import does
from plasmatui.operations.runner import canary
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.timeouts import ASK_LIMIT
from plasmatui.trace import private

PLAN_LIMIT = 20.0
"""Seconds that the plan waits for the present values."""


def _wanted(order: SetBiosOrder, node: str, site: Site) -> dict[str, str]:
    if order.settings:
        return {name: value for name, _, value in (each.partition("=") for each in order.settings)}
    inventory = site.inventory()
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    return dict(profile.bios) if profile else {}


def _listed(settings: dict[str, str]) -> str:
    return ", ".join(private.setting(name, value) for name, value in settings.items())


def steps(order: SetBiosOrder, node: str, site: Site) -> tuple[Step, ...]:
    read, change = (site.machines.describe(node, what) for what in ("bios", "set-bios"))
    return (
        Step("read-bios", "Read the BIOS settings", read, 2 * ASK_LIMIT),
        canary.WAIT,
        Step(
            "set-bios",
            "Store the settings that differ from the current ones",
            f"{change}: {_listed(_wanted(order, node, site))}",
            2 * ASK_LIMIT,
            effect=Effect.HARMLESS,
            phase=Phase.CHANGE,
        ),
        Step("verify-bios", "Read them back and compare", read, 2 * ASK_LIMIT, phase=Phase.CHECK),
    )


def _unknown(bios: Bios, wanted: dict[str, str]) -> str:
    """Return why a setting cannot be made on this machine, or ""."""
    for name in wanted:
        if name not in bios.settings and bios.unread:
            return f"its BIOS settings could not be read: {bios.unread[0]}"
        if name not in bios.settings:
            close = difflib.get_close_matches(name, list(bios.settings), 1)
            return f"its BIOS has no setting {name}{f'; did you mean {close[0]}?' if close else ''}"
    return ""


def _changes(bios: Bios, wanted: dict[str, str]) -> dict[str, str]:
    """Return what has to be sent. That includes values that are pending already: an iDRAC may have no job for them."""
    undone = bios.differing(wanted)
    return {
        name: value for name, value in wanted.items() if name in undone or not same_value(bios.settings[name], value)
    }


async def look(
    order: SetBiosOrder, plans: tuple[NodePlan, ...], site: Site
) -> tuple[SetBiosOrder, tuple[NodePlan, ...]]:
    """Show each change with its present value, and skip nodes on which the operation cannot work."""

    async def one(plan: NodePlan) -> NodePlan:
        node, wanted = plan.node, _wanted(order, plan.node, site)
        if plan.skipped:
            return plan
        if not wanted:
            return NodePlan(node, skipped=f"{node}: its profile has no `bios` settings. Add them, or use --set.")
        try:
            bios = await asyncio.wait_for(site.machines.controller(node).bios(), PLAN_LIMIT)
        except TimeoutError:
            return msgspec.structs.replace(plan, notes=(*plan.notes, "its current settings are not known yet"))
        except BmcError as error:
            return NodePlan(node, skipped=error.message, error=error.id)
        if why := _unknown(bios, wanted):
            return NodePlan(node, skipped=f"{node}: {why}", error="rejected")
        before = bios.settings | {name: bios.pending[name] for name in bios.differing(wanted) if name in bios.pending}
        changes = [f"{name}: {before[name]} -> {value}" for name, value in _changes(bios, wanted).items()]
        return msgspec.structs.replace(plan, notes=(*plan.notes, *(changes or ["nothing differs"])))

    return order, tuple(await asyncio.gather(*map(one, plans)))


@does(SetBiosOrder, steps, look=look, resumes=False)
async def set_bios(work: NodeWork, order: SetBiosOrder) -> None:
    wanted = _wanted(order, work.node, work.site)
    bios = await work.look("read-bios", lambda: work.controller().bios())
    if why := _unknown(bios, wanted):
        raise NodeFailedError("rejected", f"{work.node}: {why}")
    if changes := _changes(bios, wanted):
        work.update(before=_listed({name: bios.settings[name] for name in changes}))
        async with canary.turn(work):
            await work.act("set-bios", lambda: work.controller().set_bios(changes))
            bios = await work.look("verify-bios", lambda: work.controller().bios())
            if lost := bios.differing(wanted):
                message = f"{work.node}: the BMC accepted {_listed(lost)}, but reports it neither as set nor as pending"
                work.amend(StepResult.FAILED, message)
                raise NodeFailedError("rejected", message)
    else:
        work.skip(canary.WAIT.id, "nothing differs")
        work.skip("set-bios", "nothing differs")
    pending = f"pending until the next boot. Check the settings then with `plasmatui bios {work.node}`"
    work.update(
        after=_listed(changes or wanted), message=pending if wanted.keys() & bios.pending.keys() else "in effect"
    )
