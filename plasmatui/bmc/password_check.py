"""Finds out, by logging in, which password a BMC has after a change. Its answer to the change proves nothing: an iDRAC
accepts it and refuses the new password for a while, and a command that was sent twice is refused although it worked."""

from __future__ import annotations

import asyncio
import enum
from collections.abc import Awaitable, Callable
from typing import Final

from plasmatui.bmc.controller import BmcError


class Which(enum.Enum):
    NEW = "new"
    OLD = "old"


class Answer(enum.Enum):
    """What the BMC answered to the change. It decides only which password is tried when."""

    ACCEPTED = enum.auto()
    REFUSED = enum.auto()
    UNKNOWN = enum.auto()


_LOGINS: Final = {
    Answer.ACCEPTED: ((2, Which.NEW), (18, Which.NEW), (65, Which.NEW), (20, Which.OLD), (75, Which.NEW)),
    Answer.REFUSED: ((2, Which.NEW), (2, Which.OLD), (65, Which.NEW), (20, Which.OLD), (90, Which.NEW)),
    Answer.UNKNOWN: ((2, Which.NEW), (18, Which.OLD), (65, Which.NEW), (20, Which.OLD), (75, Which.NEW)),
}
"""The seconds before each login, and its password. No minute has more than two: Supermicro's BMCs lock an account at
the third refusal."""

SETTLED: Final = 60.0
"""Seconds after which a BMC that still has the old password is not going to change it. An iDRAC needs more than 10
(dell/iDRAC-Redfish-Scripting 126)."""

AWAY: Final = 300.0
"""Seconds for which a login is repeated while the BMC neither accepts nor refuses it. Some BMCs restart their web
server."""
AWAY_INTERVAL: Final = 5.0
"""Seconds between two such logins."""

LONGEST: Final = AWAY + max(sum(pause for pause, _ in logins) for logins in _LOGINS.values())

Login = Callable[[Which], Awaitable[BmcError | None]]
"""Logs in anew, and returns why that failed."""


async def which_works(login: Login, answer: Answer, progress: Callable[[str], None]) -> Which | BmcError:
    """Return the password that the BMC has. If no login works, return why the last one failed."""
    now = asyncio.get_running_loop().time
    begin, away = now(), 0.0
    error: BmcError | None = None
    for pause, which in _LOGINS[answer]:
        if error is not None:
            progress(f"refused; the {which.value} password is tried after {pause} s, so that the account is not locked")
        await asyncio.sleep(pause)
        asked = now()
        while (failure := await login(which)) is not None and failure.id != "bmc-auth":
            if away + now() - asked >= AWAY:
                return failure
            progress(f"trying again: {failure.message}")
            await asyncio.sleep(AWAY_INTERVAL)
        away += now() - asked
        if failure is None and (which is Which.NEW or answer is Answer.REFUSED or now() - begin >= SETTLED):
            return which
        error = failure or error
    assert error is not None
    return error
