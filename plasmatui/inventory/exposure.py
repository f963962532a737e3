"""Find the secret files that nix would copy into its store with the flake, where every user can read them."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

from plasmatui.inventory.inventory import Inventory

GIT_TIMEOUT = 10.0


def exposed_files(inventory: Inventory) -> list[Path]:
    """Return them. Of a git repository nix copies the tracked files, and of any other directory all."""
    flake = inventory.flake_directory
    if flake is None or not os.path.exists(flake / "flake.nix"):
        return []
    above = () if inventory.flake.startswith("path:") else (flake, *flake.parents)
    repository = next((each for each in above if os.path.exists(each / ".git")), None)
    inside = [file for file in inventory.secret_files if file.startswith(os.path.join(repository or flake, ""))]
    if repository is None or not inside:
        return [Path(file) for file in inside if os.path.exists(file)]
    argv = ("git", "--literal-pathspecs", "-C", str(repository), "ls-files", "-z", "--", *inside)
    try:
        listed = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=GIT_TIMEOUT, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return []  # nix needs git for such a flake, too
    return [repository / os.fsdecode(name) for name in listed.stdout.split(b"\0") if name]


def exposure(inventory: Inventory) -> str:
    """Return why the flake must not be given to nix, or ""."""
    if not (files := exposed_files(inventory)):
        return ""
    named = ", ".join(map(str, files[:3])) + (f" and {len(files) - 3} more" if files[3:] else "")
    return (
        f"nix would copy secrets with the flake into its store, where everybody can read them: {named}. Move them "
        "out of the flake, or keep the flake in git and do not track them"
    )
