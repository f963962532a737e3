"""Sessions that machines share: all blades of an enclosure have one BMC, and a BMC allows few sessions."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Final

from plasmatui.bmc.controller import BmcError, BmcTarget

REFUSAL_SHARED: Final = 30.0
"""Seconds for which a refused login also counts for the other machines of a BMC. Their polls are closer together, and
the first retry (`retries.RELOGIN_PAUSES`) comes later."""

_Key = tuple[object, ...]


@dataclass(eq=False)
class Session:
    """A session: its token, its path ("" if the BMC names none), and how many machines use it."""

    token: str
    path: str
    users: int = 1


@dataclass(frozen=True)
class _Refusal:
    node: str
    password: str = field(repr=False)
    until: float


class Sessions:
    """The open sessions of all machines. Those with the same BMC, user and settings share one."""

    def __init__(self) -> None:
        self._open: dict[_Key, Session] = {}
        self._refusals: dict[_Key, _Refusal] = {}
        self._locks: defaultdict[_Key, asyncio.Lock] = defaultdict(asyncio.Lock)

    def lock(self, target: BmcTarget) -> asyncio.Lock:
        """Return the lock that `login` holds."""
        return self._locks[_bmc(target)]

    def join(self, target: BmcTarget) -> Session | None:
        """Return the open session of the target's BMC, if there is one. Call `leave` after use."""
        session = self._open.get(_bmc(target))
        if session is not None:
            session.users += 1
        return session

    def add(self, target: BmcTarget, session: Session) -> None:
        """Share a new session."""
        self._open[_bmc(target)] = session

    @contextlib.asynccontextmanager
    async def login(self, target: BmcTarget, password: str, where: str) -> AsyncIterator[None]:
        """Let one machine at a time log in, so that two do not open two sessions. A wrong password is tried by one of
        them only: eight blades would lock the account at once.

        Raises:
            BmcError: "bmc-auth": the BMC has just refused this password to another machine.
        """
        key, loop = _bmc(target), asyncio.get_running_loop()
        async with self.lock(target):
            last = self._refusals.get(key)
            if last and last.node != target.node and last.password == password and loop.time() < last.until:
                raise BmcError(
                    "bmc-auth", f"{where} was not asked, because it has just refused the same login for {last.node}"
                )
            self._refusals.pop(key, None)
            try:
                yield
            except BmcError as error:
                if error.id == "bmc-auth":
                    self._refusals[key] = _Refusal(target.node, password, loop.time() + REFUSAL_SHARED)
                raise

    def leave(self, target: BmcTarget, session: Session, *, expired: bool) -> bool:
        """End the use of a session. Return whether it was the last one, so that the session can be deleted."""
        session.users -= 1
        last = session.users == 0 and not expired
        if (expired or last) and self._open.get(_bmc(target)) is session:
            del self._open[_bmc(target)]
        return last


def _bmc(target: BmcTarget) -> _Key:
    return target.address, target.port, target.tls, target.verify_tls, target.username, target.password
