"""Move the folders of nodes, in the generated flake and among the secrets. Nothing is deleted or overwritten."""

from __future__ import annotations

import contextlib
import os
import re
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path

from plasmatui import units
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.secret_paths import node_secrets
from plasmatui.paths import make_directory


def macs_in_flake(inventory: Inventory, name: str) -> set[str]:
    """Return the MAC addresses for which a node's configuration was generated."""
    with contextlib.suppress(OSError):
        text = (inventory.path.resolve().parent / "flake/nodes" / name / "configuration.nix").read_text("latin-1")
        return set(re.findall(r'"((?:[0-9a-f]{2}:){5}[0-9a-f]{2})"', text))
    return set()


def move_folders(
    inventory: Inventory, moves: Mapping[str, str], host_keys: Callable[[str], tuple[str, ...]]
) -> list[str]:
    """Give the folders their new names, or move them aside for "". Return sentences for the user. Raises OSError.

    A folder stays if it fits the node that has its name now, because the user or a colleague has moved it already.
    """
    from plasmatui.flake.deployed import has_header, text_of
    from plasmatui.flake.generated import is_generated, place_of, tell_git_of_moves
    from plasmatui.flake.records import RECORD
    from plasmatui.nix.extrafiles import HOST_KEY  # these imports are too slow for every start of an engine
    from plasmatui.nix.recipients import ssh_public

    notes, reused = [], moves.keys() & inventory.nodes.keys()
    if is_generated(inventory):
        top = place_of(inventory) / "nodes"
        fitting = {name for name in reused if macs_in_flake(inventory, name) & set(inventory.nodes[name].macs)}
        due = {old: new for old, new in moves.items() if old not in fitting}
        # `setup flake` may have generated files for the new name, which know nothing of the node's past.
        blank = {top / new for new in due.values() if not (top / new / "hardware.nix").exists()}
        aside = top.parent.with_name("flake.retired")
        notes += _move(top, due, aside, lambda file: file.parent in blank and (has_header(file) or file.name == RECORD))
        tell_git_of_moves(top, due)
    for top in node_secrets(inventory):
        fitting = {
            name for name in reused if ssh_public(os.fsencode(text_of(top / name / HOST_KEY))) in host_keys(name)
        }
        due = {old: new for old, new in moves.items() if old not in fitting}
        notes += _move(top, due, top / "_retired", lambda _: False)
    return notes


def _move(top: Path, moves: Mapping[str, str], aside: Path, gives_way: Callable[[Path], bool]) -> list[str]:
    moves = {old: new for old, new in moves.items() if (top / old).is_dir()}
    if not moves:
        return []
    make_directory(aside)
    kept = Path(tempfile.mkdtemp(prefix=f"{units.stamp()}-", dir=aside))
    try:
        for old in moves:  # all leave first, since nodes may have exchanged their names
            (top / old).rename(kept / old)
        for old, new in moves.items():
            if new:
                _merge(kept / old, top / new, gives_way)
    finally:
        with contextlib.suppress(OSError):  # they are not empty
            kept.rmdir()
            aside.rmdir()
    notes = [f"{top / old} is now {top / new}" for old, new in moves.items() if new]
    return notes + [f"files of {top / old} were moved aside to {kept / old}" for old in moves if (kept / old).exists()]


def _merge(source: Path, target: Path, gives_way: Callable[[Path], bool]) -> None:
    """Move what the target lacks. Of two files with one name, the one that is not used stays beside `source`."""
    if gives_way(target) and target.is_file():
        target.rename(source.with_name(f"{source.name}.generated"))
    if not os.path.lexists(target):
        source.rename(target)
    elif source.is_dir() and target.is_dir() and not source.is_symlink():
        for each in sorted(source.iterdir()):
            _merge(each, target / each.name, gives_way)
        with contextlib.suppress(OSError):  # it is not empty
            source.rmdir()
