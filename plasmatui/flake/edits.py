"""Tell a generated file that somebody has edited from one that is only outdated."""

from __future__ import annotations

import hashlib
from enum import Enum, auto
from pathlib import Path

from plasmatui.flake.deployed import PLANNED, STATE_VERSION, has_header, text_of
from plasmatui.flake.own_flake import HEADER
from plasmatui.flake.records import read_record


class State(Enum):
    """How a file compares with the text that would be generated now."""

    CURRENT = auto()
    OUTDATED = auto()  # or missing
    EDITED = auto()
    CONFLICT = auto()  # both edited and outdated
    UNKNOWN = auto()  # edited or outdated: it was written before digests were recorded


def locate(path: str) -> tuple[str, str]:
    """Return the folder that has the record of a file of the flake, and the file's path in that folder."""
    folder, _, name = path.rpartition("/")
    return (folder, name) if path.startswith("nodes/") else ("", path)


def digest(text: str) -> str:
    """The header, the layout's mark and the release do not count: none of them is a change of the inventory."""
    body = STATE_VERSION.sub("", HEADER.sub("", text).replace(PLANNED, ""))
    return hashlib.sha256(body.encode(errors="surrogateescape")).hexdigest()[:16]


def state_of(flake: Path, path: str, wanted: str) -> State:
    text = text_of(flake / path)
    if HEADER.sub("", text) == HEADER.sub("", wanted):
        return State.CURRENT
    folder, name = locate(path)
    recorded = read_record(flake / folder).digests.get(name)
    if not text or digest(text) in (recorded, digest(wanted)):
        return State.OUTDATED
    if recorded is None:
        return State.UNKNOWN if has_header(flake / path) else State.EDITED
    return State.EDITED if recorded == digest(wanted) else State.CONFLICT


def conflict_text(paths: str) -> str:
    return (
        f"The inventory needs a change in {paths} of the flake, which somebody has edited. Either move the edit to "
        "local.nix or modules/ and run `plasmatui setup flake`, which replaces edited files and keeps copies, or take "
        "back the change of the inventory."
    )
