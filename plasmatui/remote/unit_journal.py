"""Read the newest lines of a node's systemd journal. They may contain secrets, so nothing stores them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from plasmatui.model.answers import Journal
from plasmatui.model.command import Completed
from plasmatui.text import clean_line

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

MAX_LINES: Final = 500
MAX_LINE_LENGTH: Final = 1000
MAX_BYTES: Final = 512 * 1024
TIMEOUT: Final = 20.0

NOT_ALLOWED: Final = (
    "The SSH user may not read the system journal. Add it to the group systemd-journal, or set `ssh.sudo`."
)
_LACKS_PERMISSION: Final = re.compile(rb"insufficient permissions|not seeing messages from")
"""journalctl fails with the first if it can open no file. With the second, it succeeds and shows the user's own."""


async def read_journal(host: Host, units: Sequence[str], lines: int, *, previous_boot: bool = False) -> Journal:
    """Without `units`, read the whole journal. Raises `CommandError`."""
    options = [f"--unit={unit}" for unit in units]
    if previous_boot:
        options.append("--boot=-1")
    lines = max(1, min(lines, MAX_LINES))
    while True:
        argv = ("journalctl", "--output=short-iso", f"--lines={lines}", "--no-pager", *options)
        result = await host.run(argv, limit=TIMEOUT, most=MAX_BYTES)
        if not result.left_out or lines == 1:
            break
        lines = max(1, lines // 8)  # the size limit has cut off the newest entries
    output = result.out.decode(errors="replace").split("\n")
    entries = [line for line in output if line and line != "-- No entries --"]
    cleaned = tuple(clean_line(line, MAX_LINE_LENGTH) for line in entries[-MAX_LINES:])
    return Journal(tuple(units), cleaned, _problem(result))


def _problem(result: Completed) -> str:
    if _LACKS_PERMISSION.search(result.err):
        return NOT_ALLOWED
    # Some versions exit with 0 if there is no previous boot.
    if message := " ".join(result.err.decode(errors="replace").split()):
        return clean_line(f"journalctl: {message}", 300) if result.status or not result.out else ""
    return f"journalctl exited with status {result.status}." if result.status else ""
