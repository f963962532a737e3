"""Find what a disk formatting script needs: key files, and input that nobody can enter during an installation.

The text of the script is searched, since any flake may have a script of its own. Texts: disko's lib/types of 1.6 to
1.13; cryptsetup(8), zfsprops(7), bcachefs(8).
"""

from __future__ import annotations

import re
from typing import Final

from plasmatui.text import clean_line

_PATH_PATTERN: Final = r"""["']?(/[\w./+-]+)"""
_KEY_FILE_RE: Final = re.compile(
    rf"""--(?:unlock-)?key-file[ =](?:<\([^\n]*?\$\((?:cat[ ]+|<[ ]*))?{_PATH_PATTERN}"""
    rf"""|keylocation=["']?file://{_PATH_PATTERN}"""
    rf"""|luksAddKey[ ]+\S+[ ]+{_PATH_PATTERN}"""
    rf"""|(?:--encrypted|bcachefs[ ]unlock[^\n]*?)[ ]<[ ]*{_PATH_PATTERN}"""
)
_PROMPT_RE: Final = re.compile(r"-[oO][ ]+keylocation=[\"']?prompt|promptSecret|\bread[ ]+(?:-r[ ]+-s|-p)\b")
_LOCAL_KEY_PREFIXES: Final = ("/dev/", "/nix/store/")
"""Key locations that need no copy: a USB stick, or the script's own dependencies (which everybody can read)."""


def key_files_in(script: str) -> tuple[str, ...]:
    """Return the key files that must be copied to the installer. Files that the script writes itself are omitted."""
    found = dict.fromkeys(key for match in _KEY_FILE_RE.finditer(script) for key in match.groups() if key)
    return tuple(
        clean_line(key, 300)
        for key in found
        if not key.startswith(_LOCAL_KEY_PREFIXES)
        and not re.search(rf"""(?:>|\bof=|\btee\b|-out\b)[ ]*["']?{re.escape(key)}(?![\w./+-])""", script)
    )


def asks_for_input(script: str) -> bool:
    """Whether the script waits for keyboard input."""
    return _PROMPT_RE.search(script) is not None
