"""Closes a lost session of ours. The BMC counts it, and its console, as open until it ends idle sessions.

That takes a minute (IPMI 2.0, section 6.12.15), during which our own lost session would look like another client. So
the next session closes it, if the BMC confirms that it is the lost one.
"""

from __future__ import annotations

import struct
import time
from typing import Final

from plasmatui.bmc.ipmi.rmcp import APP, SessionLostError
from plasmatui.bmc.ipmi.session import CLOSE_SESSION, SESSION_INFO, Session

OURS_FOR: Final = 57.0
"""Seconds after its last packet during which a session cannot time out, so its number still belongs to it."""
LIMIT: Final = 1.5

_BY_ID: Final = 0xFF


class Leftover:
    """Remembers the last lost session."""

    def __init__(self) -> None:
        self._id = 0
        self._port = 0
        self._until = 0.0

    def remember(self, session: Session) -> None:
        """Remember `session`, which ended without being closed on the BMC."""
        self._id, self._port = session.id, session.local_port
        self._until = session.heard_at + OURS_FOR

    async def end(self, session: Session) -> None:
        """Close the lost session through the new one, to free its slot and console. Raises only cancellation: if the
        BMC does not support this, it ends the session itself later."""
        id_, self._id = self._id, 0
        if not id_ or id_ == session.id or time.monotonic() >= self._until:
            return
        try:
            if await self._is_it(session, id_):
                await session.exchange(APP, CLOSE_SESSION, struct.pack("<I", id_), limit=LIMIT)
        except (TimeoutError, SessionLostError):
            return

    async def _is_it(self, session: Session, id_: int) -> bool:
        """Whether the session with that number comes from our old port (Get Session Info, IPMI 2.0, section 22.20).
        A restarted BMC may have given the number to another client."""
        reply = await session.exchange(APP, SESSION_INFO, bytes([_BY_ID]) + struct.pack("<I", id_), limit=LIMIT)
        if reply.code or len(reply.data) < 18:
            return False
        return int.from_bytes(reply.data[16:18], "little") == self._port
