"""How long a BMC may take, and what is tried again: the same for all drivers.

A driver makes one attempt and says by its error what is known. After a `temporary` error nothing was done, so anything
may be repeated. After a `is_answer_lost` answer, only what cannot act twice is.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, Protocol, TypeVar

from plasmatui.bmc.controller import BmcError, BmcTarget, InPostError
from plasmatui.inventory.machines import LONGEST_BMC_TIMEOUT
from plasmatui.model.words import Power, PowerAction

T = TypeVar("T")

RETRY_TIMEOUT: Final = 60.0
"""Seconds during which a request is tried again. ironic gives IPMI 60 s; sushy gives Redfish half of that."""
FIRST_RETRY_DELAY, MAX_RETRY_DELAY = 1.0, 4.0
HTTP_TIMEOUT: Final = 60.0
"""Seconds for one Redfish answer unless the inventory sets `timeout`, as in sushy."""
_ATTEMPT_OVERHEAD_SECONDS: Final = 30.0
"""Seconds for what an attempt needs besides its slowest answer: a login, and reading the resource to change."""
MAX_CALL_SECONDS: Final = RETRY_TIMEOUT + LONGEST_BMC_TIMEOUT + _ATTEMPT_OVERHEAD_SECONDS
"""Seconds after which every call has ended by itself, with all its retries."""

RELOGIN_DELAYS: Final = (90.0, 600.0, 3600.0)
"""Seconds until a password that has worked is tried again after each refusal: iLOs and iDRACs refuse right ones now
and then. That makes four refused logins at most, too few and too far apart for the usual lockout rules."""

_TARGET_POWER_BY_ACTION: Final = {PowerAction.ON: Power.ON, PowerAction.OFF: Power.OFF, PowerAction.SOFT: Power.OFF}
_IDEMPOTENT_ACTIONS: Final = (PowerAction.ON, PowerAction.OFF)


class PowerSwitch(Protocol):
    async def power(self) -> Power: ...

    async def order_power(self, action: PowerAction) -> str: ...


def attempt_timeout(target: BmcTarget) -> float:
    """Return the seconds for one attempt of a call that needs a few requests."""
    return (target.timeout or HTTP_TIMEOUT) + _ATTEMPT_OVERHEAD_SECONDS


def relogin_delay(refusals: int) -> float | None:
    """Return the seconds until a password that has worked is tried again, or None if only a user may try it."""
    return RELOGIN_DELAYS[refusals - 1] if refusals <= len(RELOGIN_DELAYS) else None


class _RetryBudget:
    def __init__(self, seconds: float = RETRY_TIMEOUT) -> None:
        self._loop = asyncio.get_running_loop()
        self._started_at = self._loop.time()
        self._deadline = self._started_at + seconds
        self._next_delay = FIRST_RETRY_DELAY
        self._attempt_count = 1

    async def wait(self, error: BmcError, state: str = "") -> None:
        """Wait before the next attempt.

        Raises:
            BmcError: there is no time for one: `error`, with what was tried and `state`. It is no longer temporary.
        """
        pause = max(self._next_delay, error.retry_after)
        if self._loop.time() + pause > self._deadline:
            tried = f"; tried {self._attempt_count} times in {self._loop.time() - self._started_at:.0f} s" * (
                self._attempt_count > 1
            )
            raise BmcError(error.id, f"{error.message}{tried}{f'; {state}' if state else ''}") from error
        await asyncio.sleep(pause)
        self._next_delay = min(self._next_delay * 2, MAX_RETRY_DELAY)
        self._attempt_count += 1


async def retry_while_busy(call: Callable[[], Awaitable[T]], timeout: float = RETRY_TIMEOUT) -> T:
    """Make a call, and repeat it while the BMC answers "not now"."""
    attempts = _RetryBudget(timeout)
    while True:
        try:
            return await call()
        except BmcError as error:
            if not error.temporary:
                raise
            await attempts.wait(error)


async def change_setting(switch: PowerSwitch, change: Callable[[], Awaitable[T]]) -> T:
    """Make a change that may be made twice, such as a boot override. It is also repeated if its answer was lost.

    Raises:
        InPostError: at once, because POST takes minutes. Not if the machine is off: the BMC notices that a moment
            later.
    """
    attempts = _RetryBudget()
    while True:
        try:
            return await change()
        except InPostError as error:
            if await retry_while_busy(switch.power) is not Power.OFF:
                raise
            await attempts.wait(error)
        except BmcError as error:
            if not (error.temporary or error.is_answer_lost):
                raise
            await attempts.wait(error)


async def send_power_command(switch: PowerSwitch, action: PowerAction) -> str:
    """Send a power command. Before it is sent again, the power is read: the command may have taken effect meanwhile.

    A cycle, a reset or a soft shutdown whose answer was lost is never repeated.

    Raises:
        BmcError: if it was tried more than once, the message ends with the machine's power state.
    """
    attempts = _RetryBudget()
    state = ""
    while True:
        try:
            return await switch.order_power(action)
        except BmcError as error:
            if not (error.temporary or (error.is_answer_lost and action in _IDEMPOTENT_ACTIONS)):
                raise
            failed = error
        await attempts.wait(failed, state)
        power = await _read_power_with_retries(switch, attempts, failed)
        state = f"the machine is still {power}"
        if power is _TARGET_POWER_BY_ACTION.get(action):
            return ""
        if power is Power.OFF and action not in _TARGET_POWER_BY_ACTION:
            raise BmcError("rejected", f"{failed.message}; the machine is off")


async def _read_power_with_retries(switch: PowerSwitch, attempts: _RetryBudget, failed: BmcError) -> Power:
    while True:
        try:
            return await switch.power()
        except BmcError as error:
            if not (error.temporary or error.is_answer_lost):
                raise failed from error
            await attempts.wait(failed, "the machine's power cannot be read")
