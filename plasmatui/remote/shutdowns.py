"""Ask a node's journal whether an earlier boot has ended with a shutdown."""

from __future__ import annotations

import re
from enum import Enum
from typing import TYPE_CHECKING, Final

from plasmatui.remote.apart import ask_apart

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

SHUTDOWN_MESSAGE: Final = "98268866d1d54a499c4e98921d93bc40"
"""The id of logind's "System is rebooting" (SD_MESSAGE_SHUTDOWN in sd-messages.h). It comes before /var is unmounted,
whereas systemd reaches shutdown.target also without logind."""

_JOURNAL: Final = ("journalctl", "--quiet", "--no-pager", "--output=cat", "--lines=1")


class Shutdown(Enum):
    CLEAN = "clean"
    MISSING = "missing"

    UNKNOWN = "unknown"
    """The journal does not outlast a boot, or the login may not read it."""


async def ask_shutdown(host: Host, boot_id: str) -> Shutdown:
    """Raises `CommandError` if the connection fails."""
    digits = boot_id.replace("-", "")
    if not re.fullmatch(r"[0-9a-f]{32}", digits):
        return Shutdown.UNKNOWN
    boot = f"_BOOT_ID={digits}"
    of_systemd = (*_JOURNAL, boot, "_PID=1")
    of_shutdown = (*_JOURNAL, boot, "UNIT=shutdown.target", "+", boot, f"MESSAGE_ID={SHUTDOWN_MESSAGE}")
    any_entry, shutdown = await ask_apart(host, (of_systemd, of_shutdown))
    if any_entry is None or shutdown is None or shutdown.status or not any_entry.out.strip():
        return Shutdown.UNKNOWN
    return Shutdown.CLEAN if shutdown.out.strip() else Shutdown.MISSING
