"""Switches a machine off and on, for a BMC that has no power cycle or takes a setting only while it is off."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from plasmatui.bmc.controller import BmcError
from plasmatui.bmc.retries import Switch, order_power
from plasmatui.model.words import Power, PowerAction

OFF_LIMIT: Final = 60.0
"""Seconds to wait for a machine to go off."""
OFF_POLL: Final = 1.0

_NAMES: Final = {PowerAction.CYCLE: "power cycle", PowerAction.RESET: "reset"}


async def off_and_on(
    switch: Switch,
    action: PowerAction,
    where: str,
    why: str = "the BMC offers no",
    while_off: Callable[[], Awaitable[object]] | None = None,
) -> str:
    """Switch a machine off, wait until it is off, and switch it on. Return a text that says what was done.

    The text begins with `why` and the name of `action`.

    Raises:
        BmcError: the message says in which state the machine was left. "timeout": it did not go off.
    """
    if await switch.power() is not Power.OFF:
        await order_power(switch, PowerAction.OFF)
        if not await _goes_off(switch):
            raise BmcError(
                "timeout",
                f"{where}: the machine did not switch off within {OFF_LIMIT:.0f} s, so the power {action} stopped "
                "there",
            )
    try:
        if while_off is not None:
            await while_off()
        await order_power(switch, PowerAction.ON)
    except BmcError as error:
        left = "may still be off" if error.lost else "was left off"
        # Not "unsupported" or "rejected", which mean that nothing was done.
        id_ = error.id if error.lost else "left-off"
        raise BmcError(id_, f"{error.message}. The machine was switched off and {left}") from error
    return f"{why} {_NAMES.get(action, action)}: it was switched off and on"


async def _goes_off(switch: Switch) -> bool:
    """Whether the machine is off within `OFF_LIMIT`. Many BMCs are busy or away while the power changes."""
    try:
        async with asyncio.timeout(OFF_LIMIT):
            while True:
                try:
                    if await switch.power() is Power.OFF:
                        return True
                except BmcError as error:
                    if not (error.temporary or error.lost):
                        raise BmcError(
                            error.id,
                            f"{error.message}. The command to switch off was sent, and the machine was not switched "
                            "on again",
                        ) from error
                await asyncio.sleep(OFF_POLL)
    except TimeoutError:
        return False
