"""Restarts a BMC that hangs or reports wrong values. The machine itself keeps running."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING

from plasmatui.bmc.controller import BmcError
from plasmatui.model.operation import RestartBmcOrder, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.operations.kind import does
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.timeouts import ASK_LIMIT

if TYPE_CHECKING:
    from plasmatui.model.words import Power

BACK_LIMIT = 600.0
"""Seconds until a BMC answers again: some take five minutes."""
FIRST_LOOK = 5.0
"""Seconds during which the BMC may still answer, because it has not gone down yet. Later polls are as far apart."""


def steps(order: RestartBmcOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: restart the BMC, and wait until it answers."""
    return (
        Step(
            "restart-bmc",
            "Restart the BMC, not the machine",
            site.machines.describe(node, "restart"),
            ASK_LIMIT,
            effect=Effect.HARMLESS,
            phase=Phase.REBOOT,
        ),
        Step("wait-bmc", "Wait until the BMC answers again", site.machines.describe(node, "power"), BACK_LIMIT),
    )


@does(RestartBmcOrder, steps, resumes=False)
async def restart_bmc(work: NodeWork, order: RestartBmcOrder) -> None:
    """Restart the BMC, and wait until it answers."""
    await work.act("restart-bmc", lambda: work.controller().restart())
    power = await work.look("wait-bmc", lambda: _back(work))
    work.update(after=f"answers, {power}")


async def _back(work: NodeWork) -> Power:
    """Return the power state that the restarted BMC reports. Only the step's timeout ends the wait."""
    await asyncio.sleep(FIRST_LOOK)
    async for _ in Polls(FIRST_LOOK):
        with contextlib.suppress(BmcError):
            power = await work.controller().power()
            break
    return power
