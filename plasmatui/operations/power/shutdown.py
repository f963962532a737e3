"""Switches a machine off permanently. The BMC or a person must confirm it, so that the machine cannot come back
unnoticed."""

from __future__ import annotations

from collections.abc import Callable

from plasmatui.bmc.controller import BmcError
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import Power, PowerAction, StepResult, without_node
from plasmatui.operations.power.power import OFF_LIMIT, SOFT_LIMIT
from plasmatui.operations.runner.errors import LEAVE, STOP, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.timeouts import ASK_LIMIT

LOOK_LIMIT = 60.0
SLACK = ASK_LIMIT
"""Extra seconds for the BMC's answers."""

OFF = "off"
"""Answer that confirms that a machine is off when its BMC cannot report it."""


def off_steps(node: str, site: Site, *, soft: bool) -> tuple[Step, ...]:
    """Return the steps: switch off, and verify. `soft`: ask the operating system to shut down first."""
    first = f"{_described(node, site, PowerAction.SOFT)}, then " if soft else ""
    return (
        Step(
            "power-off",
            "Power off the machine" + (", after asking its operating system to shut down" if soft else ""),
            f"{first}{_described(node, site, PowerAction.OFF)}",
            (SOFT_LIMIT if soft else 0.0) + OFF_LIMIT + SLACK,
            proof="the BMC reports off",
            effect=Effect.STOPS_MACHINE,
            phase=Phase.POWER,
        ),
        Step(
            "see-off",
            "Check that the node is off, or ask you to confirm that if its BMC cannot tell",
            _described(node, site, "power"),
            LOOK_LIMIT,
        ),
    )


def _described(node: str, site: Site, what: PowerAction | str) -> str:
    if site.machines.unusable(node) is not None:
        return f"(checked by hand, since no BMC of {node} can be asked)"
    return site.machines.describe(node, what)


async def switch_off(work: NodeWork, *, soft: bool) -> None:
    """Run the steps of `off_steps`.

    Raises:
        NodeLeftError: a person says that the machine is not off.
    """
    unsent: list[str] = []
    await work.act("power-off", lambda: _order(work, soft, unsent.append), seen=lambda: _is_off(work))
    if unsent:
        work.amend(StepResult.SKIPPED, f"not switched off: {without_node(unsent[0], work.node)}")
    await work.look("see-off", lambda: _see_off(work))


async def _order(work: NodeWork, soft: bool, unsent: Callable[[str], None]) -> None:
    """Send the power command and ignore errors. The next step checks the result. `unsent` gets the reason if the BMC
    could not be asked at all."""
    machines, node = work.site.machines, work.node
    try:
        power = await work.controller().power()
    except BmcError as error:
        work.log(error.message)
        unsent(error.message)
        return
    if power is Power.OFF:
        work.log(f"{node} is already off")
        return
    try:
        if soft:
            await work.controller().order_power(PowerAction.SOFT)
            if await machines.wait_power(node, Power.OFF, SOFT_LIMIT):
                return
            work.log(f"{node} did not shut down within {SOFT_LIMIT:g} s, so its power will be cut")
        await work.controller().order_power(PowerAction.OFF)
        await machines.wait_power(node, Power.OFF, OFF_LIMIT)
    except BmcError as error:
        work.log(error.message)


async def _is_off(work: NodeWork) -> bool:
    try:
        return await work.controller().power() is Power.OFF
    except BmcError:
        return False


async def _see_off(work: NodeWork) -> None:
    try:
        power = await work.controller().power()
        if power is Power.OFF:
            return
        why = f"{work.node}: its BMC says that it is {power}"
    except BmcError as error:
        why = error.message
    answer = await work.ask(
        f"{why}. A machine that comes back under this name would disrupt the cluster",
        {OFF: "confirm that it is switched off or unplugged", **LEAVE},
    )
    if answer == STOP:
        raise NodeLeftError("the answer was stop, so the node is left as it is. It may still be on")
