"""Turns copies of a flake into git checkouts with uncommitted changes, so that nix sets the flake's `dirtyRev`. That
attribute cannot be passed in a flake reference."""

from __future__ import annotations

import os
import shutil
import time
from pathlib import Path
from typing import Final

from plasmatui.base import process

GIT_TIMEOUT: Final = 120.0

MAX_UNUSED_CHECKOUT_AGE: Final = 14 * 86400.0
"""Seconds for which a checkout is kept after a plan last used it. This is twice as long as a node may stay queued."""

# The clone borrows the original's objects, and --intent-to-add neither stores a file nor runs a filter on it.
_MAKE_CHECKOUT_SCRIPT: Final = """set -e; unset $(git rev-parse --local-env-vars)
top=$(git -C "$1" rev-parse --show-toplevel); cd "$2"; rm -rf .git
git clone --quiet --bare --shared --template= "$top" .git; git config core.bare false; echo "$3" > .git/HEAD
git add --force --intent-to-add ."""


async def make_checkout(copy: Path, original: Path, revision: str) -> bool:
    """Make `copy` a checkout of the git repository that contains `original`, at `revision`. Return whether that
    worked."""
    argv = ("sh", "-c", _MAKE_CHECKOUT_SCRIPT, "sh", str(original), str(copy), revision)
    return (await process.run(argv, timeout=GIT_TIMEOUT, env=os.environ)).code == 0


def prune_checkouts(directory: Path) -> None:
    """Remove the checkouts that no plan has used for a long time."""
    for each in directory.iterdir():
        if each.stat().st_mtime < time.time() - MAX_UNUSED_CHECKOUT_AGE:
            shutil.rmtree(each, ignore_errors=True)
