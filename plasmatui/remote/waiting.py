"""Waits for a node to come up or go down. Each attempt and its reason can be observed."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from plasmatui.model.command import CommandError, CommandFailedError
from plasmatui.remote.connection_errors import ConnectError, Why
from plasmatui.remote.target import NoAddressError

_FIRST_PAUSE, _LONGEST_PAUSE = 0.5, 5.0
_KIND_PAUSE: Final = 15.0
"""Seconds between failed attempts that sshd penalises (PerSourcePenalties)."""
_ASK_LIMIT: Final = 10.0
_DOWN: Final = (Why.REFUSED, Why.UNREACHABLE, Why.SILENT, Why.HOST_KEY)


@dataclass(frozen=True)
class Try:
    """A failed attempt during a wait.

    Attributes:
        number: from 1. after: seconds since the wait began. reason: one clean line, without a remedy.
        pause: seconds until the next attempt. why: set if there was no connection.
        same_boot: the boot that should have ended has answered.
    """

    number: int
    after: float
    reason: str
    pause: float
    why: Why | None = None
    same_boot: bool = False


OnTry = Callable[[Try], None]


class Asked(Protocol):
    """The part of `Host` that is needed for waiting."""

    @property
    def node(self) -> str: ...

    async def boot_id(self, *, limit: float) -> str: ...

    async def drop(self) -> None: ...


async def wait_up(host: Asked, limit: float, other_than: str, on_try: OnTry | None) -> str:
    """Retry until a command answers. Return the boot id.

    Every failure is retried, because it may pass: an old system that still answers with its key, or a login that does
    not exist yet. The exceptions are a private key that cannot be used and a missing address. If sshd penalises failed
    attempts, they are made less often.

    Args:
        limit: seconds for the whole wait. other_than: a boot id to ignore, from before a reboot.

    Raises:
        CommandError: the time was up; id and reason are those of the last attempt.
    """
    tries = _Tries(limit, on_try)
    same_boot = False
    while True:
        try:
            async with asyncio.timeout(tries.left):
                found = await host.boot_id(limit=min(_ASK_LIMIT, tries.left))
            if found != other_than:
                return found
            same_boot = True
            failure = CommandError("ssh-timeout", f"{host.node} has not rebooted yet")
        except CommandError as error:
            failure = error
            same_boot = same_boot and tries.left <= 0  # the last attempt has no time to get an answer
        except TimeoutError:
            failure = tries.last or CommandError("ssh-refused", f"ssh to {host.node}: no answer")
        if isinstance(failure, NoAddressError) or (isinstance(failure, ConnectError) and failure.why is Why.OWN_KEY):
            raise failure
        if failure.id == "ssh-timeout":
            await host.drop()  # a new connection shows whether it still answers
        await tries.failed(failure, f"{host.node} did not come up", same_boot=same_boot)


async def wait_down(host: Asked, limit: float, on_try: OnTry | None) -> str:
    """Poll until nothing answers, or something else does: another boot, or a system with another host key.

    Returns:
        what shows it, in one line.

    Raises:
        CommandError: id "ssh-timeout": it still answers when the time is up.
    """
    tries = _Tries(limit, on_try)
    before = ""
    while True:
        try:
            async with asyncio.timeout(tries.left):
                found = await host.boot_id(limit=min(_ASK_LIMIT, tries.left))
            if before and found != before:
                return f"{host.node} was booted again meanwhile"
            before = found
            failure = CommandError("ssh-timeout", f"{host.node} still answers")
        except ConnectError as error:
            if error.why in _DOWN:
                return error.message
            failure = error
        except NoAddressError:
            raise
        except CommandError as error:
            failure = error
            if not isinstance(error, CommandFailedError):  # lost or no answer: a new connection shows if it is down
                await host.drop()
        except TimeoutError:
            failure = tries.last or CommandError("ssh-timeout", f"{host.node} still answers")
        await tries.failed(failure, f"{host.node} did not go down")


class _Tries:
    """Counts attempts, pauses between them, and stops at the time limit."""

    def __init__(self, limit: float, on_try: OnTry | None) -> None:
        self.last: CommandError | None = None
        self._limit = limit
        self._on_try = on_try
        self._begun = time.monotonic()
        self._number = 0

    @property
    def left(self) -> float:
        return max(0.0, self._limit - (time.monotonic() - self._begun))

    async def failed(self, error: CommandError, what: str, *, same_boot: bool = False) -> None:
        """Record a failed attempt and pause before the next one. Raise the error if no time is left."""
        self._number += 1
        self.last = error
        why = error.why if isinstance(error, ConnectError) else None
        pause = min(_FIRST_PAUSE * 1.5 ** min(self._number - 1, 20), _LONGEST_PAUSE)
        if why is Why.DENIED:
            pause = _KIND_PAUSE
        left = self.left
        pause = min(pause, left)
        if self._on_try is not None:
            self._on_try(Try(self._number, self._limit - left, error.fault, pause, why, same_boot))
        if left <= 0:
            message = f"{what} within {self._limit:g} s: {error.message}"
            if isinstance(error, ConnectError):
                raise ConnectError(error.id, message, error.why, lasting=error.lasting) from error
            raise CommandError(error.id, message, lasting=error.lasting) from error
        await asyncio.sleep(pause)
