"""Power commands: on, off, soft, cycle, reset. A command is done when the BMC reports the new state."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from functools import partial

from plasmatui.bmc.controller import BmcError, InPostError
from plasmatui.bmc.power_cycle import off_and_on
from plasmatui.model.bmc import BootDevice
from plasmatui.model.operation import PowerOrder, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import Power, PowerAction, StepResult
from plasmatui.operations.kind import Leaves, does
from plasmatui.operations.power import virtual_cd
from plasmatui.operations.power.started_boot import remember_boot
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.timeouts import ASK_LIMIT, CYCLE_LIMIT

ON_LIMIT = 60.0
OFF_LIMIT = 30.0
SOFT_LIMIT = 120.0
"""Seconds that an operating system gets to shut down."""

CYCLE_OFF_LIMIT = 30.0

CLOSE_LOOK = 5.0
"""Seconds of fast polling for "off" after a power cycle: IPMI requires only one second of it (IPMI 2.0, section
28.3)."""

LOOK_PACE = 0.1
"""Seconds between two polls."""

_SHARE = 0.95
"""Share of the step's timeout that the wait may use. It must end before the timeout, so that it can report what it
saw."""

_GOAL = {
    PowerAction.ON: Power.ON,
    PowerAction.OFF: Power.OFF,
    PowerAction.SOFT: Power.OFF,
    PowerAction.CYCLE: Power.ON,
    PowerAction.RESET: Power.ON,
}

_DISRUPTIVE = (PowerAction.OFF, PowerAction.SOFT, PowerAction.CYCLE, PowerAction.RESET)

_TEXT = {
    PowerAction.ON: "Power on the machine",
    PowerAction.OFF: "Power off the machine immediately",
    PowerAction.SOFT: "Ask the operating system to shut down",
    PowerAction.CYCLE: "Power-cycle the machine",
    PowerAction.RESET: "Reset the machine",
}


def steps(order: PowerOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: read the power, send the command, wait."""
    action = order.action
    describe = site.machines.describe
    ask = describe(node, "power")
    limit = CYCLE_LIMIT if action in (PowerAction.CYCLE, PowerAction.RESET) else ASK_LIMIT
    effect = Effect.STOPS_MACHINE if action in _DISRUPTIVE else Effect.POWERS_ON
    command = describe(node, action)
    act = Step(f"power-{action}", _TEXT[action], command, limit, delayed=True, effect=effect, phase=Phase.POWER)
    waits = {
        PowerAction.ON: (wait_on_step(ask),),
        PowerAction.OFF: (Step("wait-off", "Wait until the BMC reports off", ask, OFF_LIMIT),),
        PowerAction.SOFT: (Step("wait-off", "Wait until the BMC reports off", ask, SOFT_LIMIT),),
        PowerAction.CYCLE: (
            Step("wait-off", "Wait until the BMC reports off", ask, CYCLE_OFF_LIMIT),
            wait_on_step(ask),
        ),
        # The power stays on during a reset: all that can be checked is that the BMC accepted it and reports on.
        PowerAction.RESET: (wait_on_step(ask, "Check that the power is on"),),
    }
    return (Step("read-power", "Read the power state", ask, ASK_LIMIT), act, *waits[action])


def wait_on_step(command: str, text: str = "Wait until the BMC reports on") -> Step:
    """Return the step of `wait_on`. A BMC that shares the host's port does not respond while that port starts and its
    switch blocks it, so the attempts together last for more than two minutes."""
    return Step("wait-on", text, command, ON_LIMIT, retries=2)


async def wait_on(work: NodeWork, has_booted: Callable[[], bool] = bool) -> bool:
    """Whether the machine is seen to be on in time. If its BMC does not respond, `has_booted` may show that instead."""
    limit = work.limit("wait-on") * _SHARE

    async def ask() -> bool | None:
        try:
            return await work.site.machines.wait_power(work.node, Power.ON, limit)
        except BmcError as error:
            if not (error.lost or error.temporary):
                raise
            if has_booted():
                work.log(f"{error.message}. Its boot shows that it is on.", own=False)
                return True
            if not work.retry("wait-on", error.message):
                raise
            return None

    while (is_on := await work.look("wait-on", ask)) is None:
        work.amend(StepResult.SKIPPED, "the BMC did not answer; retrying")
        work.site.machines.retry(work.node)  # its back-off may be longer than the step
    return is_on


def level(order: PowerOrder) -> int:
    return 2 if order.action in _DISRUPTIVE else 1


def _leaves(order: PowerOrder) -> Leaves:
    return Leaves.OFF if _GOAL[order.action] is Power.OFF else Leaves.OUT


@does(PowerOrder, steps, level=level, powers=True, resumes=False, urgent=True, leaves=_leaves)
async def change_power(work: NodeWork, order: PowerOrder) -> None:
    """Read the power, send the command, and wait until the BMC reports the wanted state."""
    action = order.action
    goal = _GOAL[action]
    before = await work.look("read-power", lambda: work.controller().power())
    work.update(before=before)
    if action in (PowerAction.CYCLE, PowerAction.RESET):
        if before is Power.OFF:
            raise NodeFailedError(
                "refused",
                f"{work.node} is off, so there is nothing to {action}. To power it on, run `plasmatui power on "
                f"{work.node}`.",
            )
    elif before is goal:
        work.skip(f"power-{action}", f"it is already {goal}")
        work.update(after=before, message=f"was already {goal}")
        return
    instead = ""

    async def order_it() -> None:
        nonlocal instead
        instead = await work.controller().order_power(action)

    await work.act(f"power-{action}", order_it)
    unseen = ""
    if action is PowerAction.CYCLE:
        if instead:
            work.skip("wait-off", "the BMC reported off, and then on again")
        else:
            unseen = await _see_off(work)
    await _wait(work, goal, action)
    work.update(after=goal, message=instead or unseen)


async def restart(work: NodeWork, before: Power) -> None:
    """Boot a node whose power was `before`: cycle it if it was on, switch it on if it was off.

    If the node went off in the meantime, the BMC refuses the cycle and does nothing (IPMI 2.0, section 28.3: D5h). It
    is then switched on instead.

    Raises:
        BmcError: the BMC refuses, or does not answer.
    """
    remember_boot(work)
    controller = work.controller()
    if before is not Power.ON:
        await controller.order_power(PowerAction.ON)
        return
    try:
        await controller.order_power(PowerAction.CYCLE)
        work.site.boots.cycled(work.node, "power cycle")
    except BmcError as error:
        if error.id != "rejected" or await controller.power() is not Power.OFF:
            raise
        work.log(f"{work.node} was powered off in the meantime, so it will be powered on instead of cycled")
        await controller.order_power(PowerAction.ON)


async def restart_from(work: NodeWork, before: Power, boot: BootDevice) -> None:
    """Set the boot override and `restart`. A machine in its self-test is switched off first: its BMC may take no
    override then, and a machine that finds nothing to boot never leaves it."""
    set_it = partial(virtual_cd.set_boot_device, work, boot)
    try:
        await set_it()
    except InPostError:
        remember_boot(work)
        await off_and_on(work.controller(), PowerAction.CYCLE, work.node, while_off=set_it)
        work.site.boots.cycled(work.node, "power cycle")
    else:
        await restart(work, before)


async def _reached(work: NodeWork, wanted: Power, limit: float, *, brief: bool) -> bool:
    """Whether the BMC reports `wanted` within `limit` seconds. With `brief`, the state may last only a moment, so poll
    fast."""
    begin = time.monotonic()
    async for _ in Polls(LOOK_PACE, min(CLOSE_LOOK, limit)):
        if not brief:
            break
        try:
            if await asyncio.wait_for(work.controller().power(), CLOSE_LOOK) is wanted:
                return True
        except (BmcError, TimeoutError):
            break  # some BMCs do not answer while the power changes; the wait below tolerates that
    return await work.site.machines.wait_power(work.node, wanted, max(0.0, begin + limit - time.monotonic()))


async def _see_off(work: NodeWork) -> str:
    """Wait until the BMC reports "off" during a power cycle. Missing a very short "off" is not a failure if the
    power is on afterwards. Return a note in that case, or ""."""
    limit = work.limit("wait-off")
    look = work.look("wait-off", lambda: _reached(work, Power.OFF, limit * _SHARE, brief=True))
    if await look:
        return ""
    text = (
        "the BMC accepted the power cycle, but never reported off. Check on the console whether the machine restarted"
    )
    work.amend(StepResult.UNCERTAIN, f"{work.node}: {text}")
    return text


async def _wait(work: NodeWork, wanted: Power, action: PowerAction) -> None:
    id_ = f"wait-{wanted}"
    limit = work.limit(id_)
    if wanted is Power.ON:
        is_reached = await wait_on(work)
    else:
        is_reached = await work.look(id_, lambda: _reached(work, wanted, limit * _SHARE, brief=False))
    if is_reached:
        return
    if action is PowerAction.SOFT:
        text = f"{work.node} did not shut down within {limit:g} s"
        hint = f"look at its console, or cut the power with `plasmatui power off {work.node}`"
    else:
        text = f"{work.node}: the BMC accepted the command, but did not report {wanted} within {limit:g} s"
        hint = f"look at plasmatui sel {work.node}"
    message = f"{text}; {hint}"
    work.amend(StepResult.FAILED, message)
    raise NodeFailedError("timeout", message)
