"""The step of `plasmatui setup` that gives the engine's unit the proxy and the certificates of this shell."""

from __future__ import annotations

import os
from pathlib import Path

from plasmatui.base.proxies import PROXY_VARIABLES
from plasmatui.cli.output import clean, note
from plasmatui.setup.environment import EnvironmentFile, download_settings
from plasmatui.setup.files import Files


def keep_download_settings(files: Files) -> bool:
    """Return whether the engine's variables have changed, so that it needs a restart. Values are never printed."""
    settings = download_settings()
    if not settings:
        return False
    if _is_managed_elsewhere(files.environment):
        names = ", ".join(settings)
        note(clean(f"{files.environment} is left as it is. For downloads, the engine needs these in it: {names}"))
        return False
    changes = EnvironmentFile(files.environment).changes_for(settings)
    if not changes:
        return False
    files.create_environment(changes)
    names = ", ".join(name for name in changes if name in settings)
    note(clean(f"wrote {files.environment}, with {names} of this shell. The engine reads it when it starts."))
    if not changes.keys().isdisjoint(PROXY_VARIABLES):
        note("Downloads and hooks use that proxy. BMCs, nodes and services are reached directly.")
        note("nix's daemon needs the proxy too: give it the same variables with `sudo systemctl edit nix-daemon`.")
    return True


def _is_managed_elsewhere(path: Path) -> bool:
    """Tools for secrets make the file a link, or give it to root."""
    return path.is_symlink() or (path.exists() and not os.access(path, os.R_OK | os.W_OK))
