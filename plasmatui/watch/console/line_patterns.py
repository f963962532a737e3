"""What the form of a console's line says about who wrote it."""

from __future__ import annotations

import re
from typing import Final

_CLOCK: Final = re.compile(
    rb"\[?(?:\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:[.,]\d{1,9})?(?:Z|[+-]\d\d:?\d\d)?"
    rb"|[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d)\]?:? "
)
"""Time that a console server or `ts` adds before a line. The machine itself does not write it."""
WIDTH: Final = 80
"""Columns at which BIOS serial redirection breaks lines."""
COMMAND: Final = re.compile(rb"(?:[#$]|:[~/]\S{0,200}>|^\(initramfs\)) +[a-z./]|login: \w+ *$")
"""A command or a name that was typed at a prompt."""
OF_SYSTEM: Final = re.compile(rb"\[ *(?:\d+\.\d+|OK|FAILED|DEPEND|\*+) *\]")
"""Beginning of most lines that a kernel or systemd writes."""
OF_LOADER: Final = re.compile(rb"^(?:error: |Loading )|//ipxe\.org/")
"""Forms of the errors of GRUB, SYSLINUX and iPXE, whose texts are those of a system's programs."""


def without_clock(raw: bytes) -> bytes:
    """Remove a time that a console server added before the line."""
    if raw[4:5] != b"-" and raw[5:6] != b"-" and raw[9:10] != b":" and raw[10:11] != b":":
        return raw
    stamp = _CLOCK.match(raw)
    return raw if stamp is None else raw[stamp.end() :]
