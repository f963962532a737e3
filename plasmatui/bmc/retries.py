"""How long a BMC may take, and what is tried again: the same for all drivers.

A driver makes one attempt and says by its error what is known. After a `temporary` error nothing was done, so anything
may be repeated. After a `lost` answer, only what cannot act twice is.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, Protocol, TypeVar

from plasmatui.bmc.controller import BmcError, BmcTarget, InPostError
from plasmatui.inventory.machines import LONGEST_BMC_TIMEOUT
from plasmatui.model.words import Power, PowerAction

T = TypeVar("T")

RETRY_FOR: Final = 60.0
"""Seconds during which a request is tried again. ironic gives IPMI 60 s; sushy gives Redfish half of that."""
FIRST_PAUSE, LONGEST_PAUSE = 1.0, 4.0
HTTP_TIMEOUT: Final = 60.0
"""Seconds for one Redfish answer unless the inventory sets `timeout`, as in sushy."""
_AROUND: Final = 30.0
"""Seconds for what an attempt needs besides its slowest answer: a login, and reading the resource to change."""
LONGEST_CALL: Final = RETRY_FOR + LONGEST_BMC_TIMEOUT + _AROUND
"""Seconds after which every call has ended by itself, with all its retries."""

RELOGIN_PAUSES: Final = (90.0, 600.0, 3600.0)
"""Seconds until a password that has worked is tried again after each refusal: iLOs and iDRACs refuse right ones now
and then. That makes four refused logins at most, too few and too far apart for the usual lockout rules."""

_GOALS: Final = {PowerAction.ON: Power.ON, PowerAction.OFF: Power.OFF, PowerAction.SOFT: Power.OFF}
_HARMLESS_TWICE: Final = (PowerAction.ON, PowerAction.OFF)


class Switch(Protocol):
    async def power(self) -> Power: ...

    async def order_power(self, action: PowerAction) -> str: ...


def attempt_timeout(target: BmcTarget) -> float:
    """Return the seconds for one attempt of a call that needs a few requests."""
    return (target.timeout or HTTP_TIMEOUT) + _AROUND


def relogin_pause(refusals: int) -> float | None:
    """Return the seconds until a password that has worked is tried again, or None if only a user may try it."""
    return RELOGIN_PAUSES[refusals - 1] if refusals <= len(RELOGIN_PAUSES) else None


class _Attempts:
    def __init__(self, seconds: float = RETRY_FOR) -> None:
        self._loop = asyncio.get_running_loop()
        self._began = self._loop.time()
        self._end = self._began + seconds
        self._pause = FIRST_PAUSE
        self._count = 1

    async def wait(self, error: BmcError, state: str = "") -> None:
        """Wait before the next attempt.

        Raises:
            BmcError: there is no time for one: `error`, with what was tried and `state`. It is no longer temporary.
        """
        pause = max(self._pause, error.retry_after)
        if self._loop.time() + pause > self._end:
            tried = f"; tried {self._count} times in {self._loop.time() - self._began:.0f} s" * (self._count > 1)
            raise BmcError(error.id, f"{error.message}{tried}{f'; {state}' if state else ''}") from error
        await asyncio.sleep(pause)
        self._pause = min(self._pause * 2, LONGEST_PAUSE)
        self._count += 1


async def retried(call: Callable[[], Awaitable[T]], seconds: float = RETRY_FOR) -> T:
    """Make a call, and repeat it while the BMC answers "not now"."""
    attempts = _Attempts(seconds)
    while True:
        try:
            return await call()
        except BmcError as error:
            if not error.temporary:
                raise
            await attempts.wait(error)


async def change_setting(switch: Switch, change: Callable[[], Awaitable[T]]) -> T:
    """Make a change that may be made twice, such as a boot override. It is also repeated if its answer was lost.

    Raises:
        InPostError: at once, because POST takes minutes. Not if the machine is off: the BMC notices that a moment
            later.
    """
    attempts = _Attempts()
    while True:
        try:
            return await change()
        except InPostError as error:
            if await retried(switch.power) is not Power.OFF:
                raise
            await attempts.wait(error)
        except BmcError as error:
            if not (error.temporary or error.lost):
                raise
            await attempts.wait(error)


async def order_power(switch: Switch, action: PowerAction) -> str:
    """Send a power command. Before it is sent again, the power is read: the command may have taken effect meanwhile.

    A cycle, a reset or a soft shutdown whose answer was lost is never repeated.

    Raises:
        BmcError: if it was tried more than once, the message ends with the machine's power state.
    """
    attempts = _Attempts()
    state = ""
    while True:
        try:
            return await switch.order_power(action)
        except BmcError as error:
            if not (error.temporary or (error.lost and action in _HARMLESS_TWICE)):
                raise
            failed = error
        await attempts.wait(failed, state)
        power = await _power(switch, attempts, failed)
        state = f"the machine is still {power}"
        if power is _GOALS.get(action):
            return ""
        if power is Power.OFF and action not in _GOALS:
            raise BmcError("rejected", f"{failed.message}; the machine is off")


async def _power(switch: Switch, attempts: _Attempts, failed: BmcError) -> Power:
    while True:
        try:
            return await switch.power()
        except BmcError as error:
            if not (error.temporary or error.lost):
                raise failed from error
            await attempts.wait(failed, "the machine's power cannot be read")
