"""Find what a disk formatting script needs: key files, and input that nobody can enter during an installation.

The text of the script is searched, since any flake may have a script of its own. Texts: disko's lib/types of 1.6 to
1.13; cryptsetup(8), zfsprops(7), bcachefs(8).
"""

from __future__ import annotations

import re
from typing import Final

from plasmatui.text import clean_line

_PATH: Final = r"""["']?(/[\w./+-]+)"""
_KEY: Final = re.compile(
    rf"""--(?:unlock-)?key-file[ =](?:<\([^\n]*?\$\((?:cat[ ]+|<[ ]*))?{_PATH}"""
    rf"""|keylocation=["']?file://{_PATH}"""
    rf"""|luksAddKey[ ]+\S+[ ]+{_PATH}"""
    rf"""|(?:--encrypted|bcachefs[ ]unlock[^\n]*?)[ ]<[ ]*{_PATH}"""
)
_ASKS: Final = re.compile(r"-[oO][ ]+keylocation=[\"']?prompt|promptSecret|\bread[ ]+(?:-r[ ]+-s|-p)\b")
_ON_THE_MACHINE: Final = ("/dev/", "/nix/store/")
"""Key locations that need no copy: a USB stick, or the script's own dependencies (which everybody can read)."""


def keys_in(script: str) -> tuple[str, ...]:
    """Return the key files that must be copied to the installer. Files that the script writes itself are omitted."""
    found = dict.fromkeys(key for match in _KEY.finditer(script) for key in match.groups() if key)
    return tuple(
        clean_line(key, 300)
        for key in found
        if not key.startswith(_ON_THE_MACHINE)
        and not re.search(rf"""(?:>|\bof=|\btee\b|-out\b)[ ]*["']?{re.escape(key)}(?![\w./+-])""", script)
    )


def asks(script: str) -> bool:
    """Whether the script waits for keyboard input."""
    return _ASKS.search(script) is not None
