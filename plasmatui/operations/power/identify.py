"""The chassis' identify light."""

from __future__ import annotations

import asyncio

from plasmatui.model.event import IdentifySeen
from plasmatui.model.operation import IdentifyOrder, OperationRecord, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import OperationState
from plasmatui.operations.kind import does
from plasmatui.operations.runner.limits import ASK_LIMIT
from plasmatui.operations.runner.ports import Ledger
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.work import NodeWork


def steps(order: IdentifyOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the only step: switch the light."""
    text = {0: "Switch the identify light off", -1: "Switch the identify light on"}.get(
        order.seconds, f"Switch the identify light on for {order.seconds} s"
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


class Lights:
    """Tracks identify lights that switch off after a time. BMCs do not report this, so a timer updates the state."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self._timers: dict[str, asyncio.TimerHandle] = {}

    def follow(self, record: OperationRecord, order: IdentifyOrder) -> None:
        """Update the lights when an identify operation has ended."""
        for node in record.nodes:
            if node.state is not OperationState.DONE:
                continue
            earlier = self._timers.pop(node.node, None)
            if earlier is not None:
                earlier.cancel()
            if order.seconds > 0:
                loop = asyncio.get_running_loop()
                self._timers[node.node] = loop.call_later(order.seconds, self._out, node.node)

    def close(self) -> None:
        for timer in self._timers.values():
            timer.cancel()

    def _out(self, node: str) -> None:
        self._timers.pop(node, None)
        self._ledger.tell(node, "engine", IdentifySeen(False))
