"""Checks a path that a user has named for output, before any work is done."""

import os
from pathlib import Path


def why_cannot_create(path: Path, *, with_parents: bool) -> str:
    """Return why this user cannot create `path`, or "" if it exists or can be created."""
    whole = Path(os.path.expanduser(path)).absolute()
    if os.path.exists(whole):
        return ""
    parent = next(each for each in whole.parents if os.path.exists(each)) if with_parents else whole.parent
    if not os.path.isdir(parent):
        return f"{whole} cannot be created, because {parent} is not a directory"
    return "" if os.access(parent, os.W_OK) else f"{whole} cannot be created, because {parent} is not writable"
