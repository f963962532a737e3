"""Switches a node on that is off when it should return to service, and waits for its system."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from plasmatui.bmc.controller import BmcError
from plasmatui.model.operation import NodePlan, Order, Step, UndrainOrder
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import Power, PowerAction
from plasmatui.operations.kind_registry import kind_of
from plasmatui.operations.power.boot import BOOT_LIMIT
from plasmatui.operations.power.boot_goals import System
from plasmatui.operations.power.boot_wait import wait_for_boot
from plasmatui.operations.power.started_boot import remember_boot
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plans import is_off
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.timeouts import ASK_LIMIT

Steps = Callable[[UndrainOrder, str, Site], tuple[Step, ...]]


def first(then: Steps) -> Steps:
    """Wrap a planner of steps, so that it begins with those that switch a node on if the plan found it off."""

    def steps(order: UndrainOrder, node: str, site: Site) -> tuple[Step, ...]:
        if node not in order.off:
            return then(order, node, site)
        return (
            Step(
                "power-on",
                "Power it on, because it is off",
                site.machines.describe(node, PowerAction.ON),
                ASK_LIMIT,
                effect=Effect.POWERS_ON,
                phase=Phase.POWER,
            ),
            Step("wait-ssh", "Wait until its system answers", f"ssh {node} true", BOOT_LIMIT),
            *then(order, node, site),
        )

    return steps


async def look(order: UndrainOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add the steps that switch a node on to the plans of the nodes that are off."""
    order = replace(order, off=await is_off([plan.node for plan in plans], site))
    return order, tuple(replace(plan, steps=kind_of(order).steps(order, plan.node, site)) for plan in plans)


async def if_off(work: NodeWork, order: UndrainOrder) -> None:
    """Run the steps that `first` adds."""
    if work.node not in order.off:
        return

    async def power_on() -> None:
        if await work.controller().power() is not Power.ON:
            remember_boot(work)
            await work.controller().order_power(PowerAction.ON)

    async def is_on() -> bool:
        try:
            return await work.controller().power() is Power.ON
        except BmcError:
            return False

    await work.act("power-on", power_on, seen=is_on)
    await work.look("wait-ssh", lambda: wait_for_boot(work, System(), "power-on"))
