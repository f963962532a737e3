"""Move the folders of nodes, in the generated flake and among the secrets. Nothing is deleted or overwritten."""

from __future__ import annotations

import contextlib
import os
import re
import tempfile
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path

from plasmatui import units
from plasmatui.flake.deployed import has_header, machine_in, text_of
from plasmatui.flake.git import tell_git_of_moves
from plasmatui.flake.records import RECORD
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.renames import Machine, machine_of
from plasmatui.inventory.secret_paths import node_secrets
from plasmatui.paths import make_directory

HostKeys = Callable[[str], tuple[str, ...]]


@dataclass(frozen=True)
class _Place:
    """A directory with a folder for each node, the moves that are due in it, and the directory for retired folders."""

    top: Path
    moves: dict[str, str]
    aside: Path
    is_flake: bool = False


def machines_that_left_the_flake(inventory: Inventory) -> dict[str, Machine]:
    """Return the machines that have a folder in the flake beside the inventory, and no entry of that name."""
    with contextlib.suppress(OSError):
        folders = sorted(inventory.path.resolve().parent.glob("flake/nodes/*"))
        return {each.name: _generated_for(each) for each in folders if each.name not in inventory.nodes}
    return {}


def machines_of_other_entries(inventory: Inventory, nodes: Collection[str]) -> dict[str, Machine]:
    """Return the machines for which these nodes' folders were generated, where their entries describe others now."""
    top = inventory.path.resolve().parent / "flake/nodes"
    found = {}
    for name in nodes:
        entry = machine_of(name, inventory)
        macs = _generated_for(top / name).marks
        if not macs or macs & entry.marks:
            continue
        layout = text_of(top / name / "disko.nix")
        disks = {f"disk={disk}" for disk in re.findall(r'"(/dev/disk/by-id/[^"]+)"', layout)}
        has_other_disks = bool(disks) and disks.isdisjoint(entry.marks)
        # A flake names no BMC, so only the disks can tell another machine from a corrected line `mac`.
        if has_other_disks or not entry.of("bmc"):
            found[name] = Machine(macs | disks)
    return found


def waiting_folders(inventory: Inventory, moves: Mapping[str, str], host_keys: HostKeys) -> list[Path]:
    """Return the folders that `move_folders` would move. Raises OSError."""
    return [place.top / old for place in _places(inventory, moves, host_keys) for old in place.moves]


def move_folders(inventory: Inventory, moves: Mapping[str, str], host_keys: HostKeys) -> list[str]:
    """Give the folders their new names, or move them aside for "". Return sentences for the user.

    Raises:
        OSError: all files are back in their old places, so that the next try exchanges nothing twice.
    """
    places = _places(inventory, moves, host_keys)
    notes = []
    with contextlib.ExitStack() as cleanup, contextlib.ExitStack() as undo:
        for place in places:
            make_directory(place.aside)
            cleanup.callback(_remove_if_empty, place.aside)
            kept = Path(tempfile.mkdtemp(prefix=f"{units.stamp()}-", dir=place.aside))
            cleanup.callback(_remove_if_empty, kept)
            notes += _move(place, kept, undo)
        undo.pop_all()
    for place in places:
        if place.is_flake:
            try:
                tell_git_of_moves(place.top, place.moves)
            except OSError as error:
                notes.append(f"nix sees only files that git tracks, so run `git add` in {place.top}: {error}")
    return notes


def _places(inventory: Inventory, moves: Mapping[str, str], host_keys: HostKeys) -> list[_Place]:
    """A folder stays if it fits the node that has its name now: the user or a colleague has moved it already."""
    from plasmatui.flake.generated import is_generated, place_of  # too slow for every start of an engine
    from plasmatui.nix.extrafiles import HOST_KEY
    from plasmatui.nix.recipients import ssh_public

    def has_its_mac(folder: Path) -> bool:
        return bool(_generated_for(folder).marks & machine_of(folder.name, inventory).marks)

    def has_its_host_key(folder: Path) -> bool:
        return ssh_public(os.fsencode(text_of(folder / HOST_KEY))) in host_keys(folder.name)

    def due_in(top: Path, fits: Callable[[Path], bool]) -> dict[str, str]:
        moved = {name for name in moves if name in inventory.nodes and fits(top / name)}
        return {old: new for old, new in moves.items() if old not in moved and (top / old).is_dir()}

    places = []
    if is_generated(inventory):
        top = place_of(inventory) / "nodes"
        places.append(_Place(top, due_in(top, has_its_mac), top.parent.with_name("flake.retired"), is_flake=True))
    places += [_Place(top, due_in(top, has_its_host_key), top / "_retired") for top in node_secrets(inventory)]
    return [place for place in places if place.moves]


def _generated_for(folder: Path) -> Machine:
    return machine_in(text_of(folder / "configuration.nix"))


def _move(place: _Place, kept: Path, undo: contextlib.ExitStack) -> list[str]:
    for old in place.moves:  # all leave first, since nodes may have exchanged their names
        _rename(place.top / old, kept / old, undo)
    notes = []
    for old, new in place.moves.items():
        if new:
            # Files that were generated for the new name know nothing of the node's past.
            is_blank = place.is_flake and not (place.top / new / "hardware.nix").exists()
            _merge(kept / old, place.top / new, undo, replace_generated=is_blank)
            notes.append(f"{place.top / old} is now {place.top / new}.")
        if (kept / old).exists():
            notes.append(f"Files of {place.top / old} were moved aside to {kept / old}.")
    return notes


def _merge(source: Path, target: Path, undo: contextlib.ExitStack, *, replace_generated: bool) -> None:
    """Move what the target lacks. Of two files with one name, the one that is not used stays beside `source`."""
    if replace_generated and target.is_file() and (has_header(target) or target.name == RECORD):
        _rename(target, source.with_name(f"{source.name}.generated"), undo)
    if not os.path.lexists(target):
        _rename(source, target, undo)
    elif source.is_dir() and target.is_dir() and not source.is_symlink():
        for each in sorted(source.iterdir()):
            _merge(each, target / each.name, undo, replace_generated=replace_generated)
        undo.callback(source.mkdir, source.stat().st_mode, exist_ok=True)
        _remove_if_empty(source)


def _rename(source: Path, target: Path, undo: contextlib.ExitStack) -> None:
    source.rename(target)
    undo.callback(target.rename, source)


def _remove_if_empty(folder: Path) -> None:
    with contextlib.suppress(OSError):
        folder.rmdir()
