"""The chassis' identify light."""

from __future__ import annotations

from plasmatui.model.event import IdentifySeen
from plasmatui.model.operation import IdentifyOrder, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.operations.kind import does
from plasmatui.operations.runner.identify_lights import Lights as Lights
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.timeouts import ASK_LIMIT


def steps(order: IdentifyOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the only step: switch the light."""
    text = {0: "Turn the identify light off", -1: "Turn the identify light on"}.get(
        order.seconds, f"Turn the identify light on for {order.seconds} s"
    )
    return (
        Step(
            "identify",
            text,
            site.machines.describe(node, "identify"),
            ASK_LIMIT,
            effect=Effect.HARMLESS,
            phase=Phase.CHANGE,
        ),
    )


@does(IdentifyOrder, steps, resumes=False)
async def identify(work: NodeWork, order: IdentifyOrder) -> None:
    """Switch the light on. The BMC switches it off after the given number of seconds."""
    await work.act("identify", lambda: work.controller().identify(order.seconds))
    work.update(after="off" if order.seconds == 0 else "on")
    work.tell(IdentifySeen(order.seconds != 0))
