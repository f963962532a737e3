"""Split program output into lines of limited size, and recognise normal messages."""

from __future__ import annotations

import re
from typing import Final

from plasmatui.text import clean_line, decode

LONGEST: Final = 1 << 20
"""Maximum bytes of a line; longer ones are cut. nix's records can contain whole stack traces."""

_NOISE: Final = re.compile(
    "|".join(
        (
            r"^\s*$",
            r"^Warning: Identity file .* not accessible",
            r"^Pseudo-terminal will not be allocated",
            r"^Warning: Permanently added ",
            r"^(?:\S*/)?ssh-copy-id: (?:INFO|WARNING): ",
            r"^\(if you think this is a mistake",
            r"^Number of key\(s\) added: ",
            r"^Now try logging into the machine",
            r"^and check to make sure that only the key",
            r"^warning: you don't have Internet access",
            r"^don't know how to build these paths:",
            r"^\s*lsblk: /dev/mapper/\w+\*",
            r"^lsblk: failed to access sysfs directory",
            r"type: (?:zdb|zpool): not found",
            r"^WARNING: --\S+ is deprecated",
            r"^the '-t' flag is deprecated",
            r"^warning: unknown setting 'json-log-path'",
            r"^warning: (?:error: )?unable to download .*nix-cache-info",
        )
    )
)


class LineSplitter:
    """Splits a byte stream into lines. A line that is longer than `longest` bytes is cut."""

    def __init__(self, longest: int = LONGEST) -> None:
        self._longest = longest
        self._rest = bytearray()
        self._skipping = False

    def feed(self, data: bytes) -> list[bytes]:
        """Return the lines that this chunk completes, without their line ends."""
        lines = []
        *whole, rest = data.split(b"\n")
        for part in whole:
            if not self._skipping:
                self._add(part)
            lines.append(self._taken())
            self._skipping = False
        if not self._skipping:
            self._add(rest)
        return lines

    def finish(self) -> list[bytes]:
        """Return the text after the last line end."""
        self._skipping = False
        return [self._taken()] if self._rest else []

    def _add(self, part: bytes) -> None:
        room = self._longest - len(self._rest)
        self._rest += part[:room]
        self._skipping = len(part) > room

    def _taken(self) -> bytes:
        line = bytes(self._rest)
        self._rest.clear()
        return line


def shown(line: bytes, limit: int = 200) -> str:
    """Return a line for display: cleaned, and in its last form if it was overwritten."""
    return clean_line(decode(line.rstrip(b"\r \t").rpartition(b"\r")[2]), limit)


def is_noise(line: str) -> bool:
    """Whether nixos-anywhere also prints this line in a successful run (nixos-anywhere issues 629 and 635)."""
    return _NOISE.search(line) is not None
