"""Show the newest boots of large logs from their last lines, before the whole logs are read."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.model.boot import BootTimeline
from plasmatui.watch.bundle.bundle import BundleFile
from plasmatui.watch.bundle.recognise import machines
from plasmatui.watch.bundle.recordings import load
from plasmatui.watch.bundle.replay import replay_recordings
from plasmatui.watch.identity import NodeIdentity
from plasmatui.watch.parsers import FORMATS

LARGE: Final = 16 << 20
"""Logs of this many bytes together take longer than a second or two to read."""
_LAST: Final = 1 << 20
_BOOT: Final = 600.0
"""A booting machine gives a signal at least this often, in seconds."""


def newest(
    files: Sequence[BundleFile], nodes: Sequence[NodeIdentity], known: Sequence[NodeIdentity], scratch: Path
) -> dict[str, BootTimeline]:
    """Return the last boot of each machine if the last lines of the logs show it from its beginning. Return nothing
    for small logs.

    Args:
        nodes: the machines; if empty, those found in the lines, with names from `known`.
        scratch: an empty directory.

    Raises:
        BundleError: a file cannot be read.
    """
    logs = [file for file in files if file.format in FORMATS]
    if sum(file.path.stat().st_size for file in logs) < LARGE:
        return {}
    ends = tuple(_end(file, scratch / str(number)) for number, file in enumerate(logs))
    recordings = load(ends, lambda _: None)
    walls = [[s.wall for s in recording.signals if s.wall is not None] for recording in recordings]
    since = max((each[0] for each in walls if each), default=0.0)
    found = replay_recordings(nodes or machines(recordings, known), recordings)
    return {
        node: boots[-1]
        for node, boots in found.items()
        if (begin := boots[-1].begin) is not None and begin > since + (0.0 if len(boots) > 1 else _BOOT)
    }


def _end(file: BundleFile, copy: Path) -> BundleFile:
    """Copy the last lines of a log to `copy`. Compressed logs give no lines this way."""
    with file.path.open("rb") as data:
        if data.seek(0, os.SEEK_END) <= _LAST:
            return file
        data.seek(-_LAST, os.SEEK_END)
        data.readline()
        copy.write_bytes(data.read())
    os.utime(copy, (file.path.stat().st_mtime,) * 2)
    return msgspec.structs.replace(file, path=copy)
