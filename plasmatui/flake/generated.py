"""Keep the flake beside the inventory up to date with it, for `setup flake`, installations and updates."""

from __future__ import annotations

import itertools
import os
import subprocess
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from plasmatui.base.files import write_atomic
from plasmatui.flake import node_configs
from plasmatui.flake.boot_network import differences, network_of, with_recorded_network
from plasmatui.flake.console_password import HASH_FILE
from plasmatui.flake.deployed import has_header, look, text_of, was_rendered
from plasmatui.flake.edits import State, conflict_text, digest, locate, state_of
from plasmatui.flake.node_disks import layout_notes, wanted_layout
from plasmatui.flake.own_flake import FLEET
from plasmatui.flake.records import RECORD, Record, read_record, write_record
from plasmatui.inventory.inventory import Inventory
from plasmatui.model.system import EditConflictError
from plasmatui.pxe.render.earlier import find_kept
from plasmatui.pxe.render.files import WriteError, rendered_in, write
from plasmatui.pxe.render.output import File
from plasmatui.pxe.render.site import make_site
from plasmatui.text import clean_line

REPLACED: Final = "flake.replaced"
"""Directory beside the flake with every replaced text that somebody has edited, or may have."""

GIT_TIMEOUT: Final = 60.0


@dataclass(frozen=True)
class Draft:
    """The texts that the inventory calls for, and the state of each in the flake, by path."""

    texts: dict[str, str]
    states: dict[str, State]

    def having(self, *states: State) -> dict[str, str]:
        return {path: text for path, text in sorted(self.texts.items()) if self.states[path] in states}

    @property
    def changes(self) -> dict[str, str]:
        return self.having(State.OUTDATED, State.UNKNOWN)

    def check_edits(self, building: Collection[str]) -> list[str]:
        """Return a warning of edited files. Raises EditConflictError if one of these nodes needs a change in one."""
        folders = {"", *(f"nodes/{name}" for name in building)} if building else set()
        needed = (path for path in self.having(State.CONFLICT) if locate(path)[0] in folders)
        if conflicts := [path for path in needed if not path.startswith("netboot/")]:
            raise EditConflictError(conflict_text(_some(conflicts)))
        text = "The flake is built with the edits in {}. Move them to local.nix or modules/, which are yours."
        edited = self.having(State.EDITED, State.CONFLICT)
        return [text.format(_some(edited))] if edited else []


def place_of(inventory: Inventory) -> Path:
    return inventory.path.resolve().parent / "flake"


def is_generated(inventory: Inventory) -> bool:
    """Whether the inventory's flake is the one that was generated beside it. A clone of it has no manifest."""
    directory = place_of(inventory)
    try:
        return inventory.flake_directory == directory and (
            has_header(directory / FLEET)
            or bool(read_record(directory).digests)
            or "flake/flake.nix" in rendered_in(directory.parent)
        )
    except (WriteError, OSError):
        return False


def files_of(inventory: Inventory, installed: Mapping[str, str]) -> dict[str, str]:
    """Return the flake's files by path, and write nothing. Arguments and errors: see `generate_again`."""
    inventory = with_recorded_network(inventory, place_of(inventory))
    kept = find_kept(inventory, [place_of(inventory)])
    kept = replace(kept, flake=kept.flake or place_of(inventory))  # the inventory does not name a new flake yet
    return node_configs.flake(inventory, make_site(inventory), kept, installed)


def draft_of(inventory: Inventory, installed: Mapping[str, str]) -> Draft:
    """Compare the flake with the inventory, and write nothing. Arguments and errors: see `generate_again`."""
    texts = files_of(inventory, installed)
    states = {path: state_of(place_of(inventory), path, text) for path, text in texts.items()}
    # The new text of such a layout has the user's edits, or says how the disks were just formatted.
    for name in {*look(place_of(inventory)).layouts, *installed}:
        if states.get(path := f"nodes/{name}/disko.nix") in (State.EDITED, State.CONFLICT, State.UNKNOWN):
            states[path] = State.OUTDATED
    return Draft(texts, states)


def files_to_install(inventory: Inventory, nodes: Collection[str]) -> dict[str, str]:
    """Return the files that must differ from the flake's in order to install these nodes as the inventory says. The
    flake itself changes only when their disks are wiped, since the plan may never be confirmed. An edited layout stays
    as long as the inventory asks for no other. Raises EditConflictError."""
    directory = place_of(inventory)
    if not os.access(directory, os.W_OK):  # the new layout could not be recorded
        return {}
    installed = look(directory).layouts.keys() & nodes
    renewed = {
        node.name: ""
        for node in node_configs.nodes_of(inventory)
        if node.name in installed
        and read_record(directory / "nodes" / node.name).digests.get("disko.nix")
        != digest(wanted_layout(inventory, node))
    }
    draft = draft_of(inventory, renewed)
    draft.check_edits(nodes)
    return draft.changes


def generate_again(
    inventory: Inventory,
    installed: Mapping[str, str] | None = None,
    wiping: Collection[str] = (),
    *,
    building: Collection[str] = (),
    replace_edits: bool = False,
) -> list[str]:
    """Write the files that the inventory has outdated, and tell git of new ones. Edited files stay. So do those that
    are not needed now, because their node may come back. Return sentences for the user.

    Args:
        installed: the `disko.nix` of nodes that are known to be installed with it; "" for that of the inventory.
        wiping: nodes that are to be installed, so that their present layout needs no note.
        building: nodes whose systems are to be built.

    Raises:
        EditConflictError, SiteError, RefusedError, WriteError, OSError: the flake stays as it is.
    """
    directory, draft = place_of(inventory), draft_of(inventory, installed or {})
    if not was_rendered(directory) and (foreign := draft.having(State.EDITED)):
        raise WriteError(f"{directory / min(foreign)} is there already and was not rendered; move it away")
    notes = [] if replace_edits else draft.check_edits(building)
    changes = draft.changes | (draft.having(State.EDITED, State.CONFLICT) if replace_edits else {})
    replaced = [path for path in changes if text_of(directory / path)]
    copies = _save(inventory, draft, changes)
    if replaced:
        notes.append(f"The flake was generated again: {_some(replaced)}.")
    if copies:
        notes.append(f"The former texts are kept as {_some(copies)}.")
    if "flake.nix" in replaced:
        how = f"imports {FLEET}" if FLEET in changes["flake.nix"] else "keeps your edits, and imports inventory.nix"
        notes.append(f"flake.nix is yours from now on. It {how}.")
    if (wiping or replace_edits) and (lines := differences(inventory, directory)):
        notes.append(f"This host's network has changed ({'; '.join(lines)}). Run `plasmatui setup` to choose.")
    staying = [node for node in node_configs.nodes_of(inventory) if node.name not in wiping]
    if stray := _left_behind(inventory):
        notes.append(f"No node is built with {_some(stray)}. If its node was renamed, move it to the new folder.")
    notes += layout_notes(inventory, staying, look(directory))
    try:
        others = (f"nodes/{name}/{file}" for name in inventory.nodes for file in ("hardware.nix", RECORD))
        if unseen := tell_git(directory, {*draft.texts, *others, RECORD, HASH_FILE, "authorized_keys"}):
            notes.append(f"nix ignores files that git does not track: {_some(unseen)}. Run `git add` for them.")
    except OSError as error:
        notes.append(f"nix sees only files that git tracks, so run `git add` in {directory}: {error}")
    return notes


def _save(inventory: Inventory, draft: Draft, changes: Mapping[str, str]) -> list[str]:
    """Write the changes and the records. First copy each file that is not as it was generated; return the copies."""
    directory, copies = place_of(inventory), []
    records = _records(inventory, {locate(path)[0] for path in draft.texts})
    layouts = {f"nodes/{node.name}": wanted_layout(inventory, node) for node in node_configs.nodes_of(inventory)}
    for path, text in draft.texts.items():
        folder, name = locate(path)
        record, old = records[folder], text_of(directory / path)
        if path in changes and old and digest(old) not in (record.digests.get(name), digest(text)):
            copies.append(copy := f"{REPLACED}/{path}")
            _copy(directory / path, directory.parent / copy)
            if draft.states[path] is State.UNKNOWN and not path.startswith(("flake.nix", "netboot/")):
                record.copies.append(copy)
        is_users = path == "flake.nix" or (name == "disko.nix" and digest(text) != digest(layouts.get(folder, "")))
        if not is_users and (path in changes or draft.states[path] is not State.CONFLICT):
            record.digests[name] = digest(text)
    files = [File("flake", "flake", path, text) for path, text in changes.items()]
    ours = {file.relative for file in files if text_of(directory / file.path)}  # the manifest decides about the others
    write(files, directory.parent, ours=ours, prune=False)
    for folder, record in records.items():
        write_record(directory / folder, record)
    return copies


def _records(inventory: Inventory, folders: Collection[str]) -> dict[str, Record]:
    """Return the records of these folders, with the network and the releases that the files are generated for."""
    directory = place_of(inventory)
    deployed, records = look(directory), {folder: read_record(directory / folder, strict=True) for folder in folders}
    records[""].network = network_of(with_recorded_network(inventory, directory))
    for node in node_configs.nodes_of(inventory):
        records[f"nodes/{node.name}"].state_version = deployed.release_of(deployed.name_of(node))
    return records


def unchecked_copies(inventory: Inventory, nodes: Collection[str]) -> tuple[str, ...]:
    """Return the copies that may have edits which these nodes no longer get, until the user deletes them."""
    directory = place_of(inventory)
    folders = (directory, *(directory / "nodes" / name for name in nodes))
    copies = (copy for folder in folders for copy in read_record(folder).copies)
    return tuple(clean_line(copy) for copy in copies if os.path.exists(directory.parent / copy))


def _left_behind(inventory: Inventory) -> list[str]:
    """Return each `local.nix` that may not have followed a rename. Version 0.6.0 left it without a configuration."""
    directory, found = place_of(inventory), []
    for file in sorted(directory.glob("nodes/*/local.nix")):
        if file.parent.name not in inventory.nodes:
            text = text_of(file.with_name("configuration.nix"))
            if not text or any(f'"{mac}"' in text for node in inventory.nodes.values() for mac in node.macs):
                found.append(str(file.relative_to(directory)))
    return found


def _some(paths: Collection[str]) -> str:
    more = f" and {len(paths) - 3} more" if len(paths) > 3 else ""
    return clean_line(", ".join(itertools.islice(paths, 3))) + more


def _copy(file: Path, copy: Path) -> None:
    """Copy a file. An earlier copy gets a number, since it may be the only one with somebody's edit."""
    if text_of(copy) == text_of(file):
        return
    copy.parent.mkdir(parents=True, exist_ok=True)
    if copy.exists():
        numbered = (copy.with_name(f"{copy.name}.~{number}~") for number in itertools.count(1))
        copy.rename(next(each for each in numbered if not each.exists()))
    write_atomic(copy, file.read_bytes(), file.stat().st_mode & 0o666)


def tell_git(directory: Path, paths: Collection[str]) -> list[str]:
    """Make git track these files, if the directory lies in a repository: nix sees no others there. Return the other
    Nix files that git does not track. Raises OSError."""
    if not _is_in_git(directory):
        return []
    untracked = _git(directory, "ls-files", "--others", "-z").split("\0")
    # Version 0.6.0 used --intent-to-add. `git stash` refuses such files, and `git restore` empties them.
    announced = _git(directory, "diff", "--name-only", "--no-renames", "--diff-filter=A", "--relative", "-z")
    if new := [path for path in (*untracked, *announced.split("\0")) if path in paths]:
        _git(directory, "add", "--force", "--", *new)
    return [path for path in untracked if path.endswith(".nix") and path not in paths]


def tell_git_of_moves(directory: Path, moves: Mapping[str, str]) -> None:
    """Make git track the files of moved folders under their new names, or no longer for "". Raises OSError."""
    if moves and directory.is_dir() and _is_in_git(directory):
        tracked = [path.partition("/") for path in _git(directory, "ls-files", "-z", "--", *moves).split("\0") if path]
        tell_git(directory, {f"{moves[old]}/{path}" for old, _, path in tracked})
        if tracked:
            _git(directory, "add", "--update", "--", *{old for old, _, _ in tracked})


def _is_in_git(directory: Path) -> bool:
    return any((each / ".git").exists() for each in (directory, *directory.parents))


def _git(directory: Path, *words: str) -> str:
    argv = ("git", "-C", str(directory), *words)
    try:
        ran = subprocess.run(argv, capture_output=True, stdin=subprocess.DEVNULL, timeout=GIT_TIMEOUT, check=False)
    except subprocess.TimeoutExpired:
        raise OSError(f"git {words[0]} timed out after {GIT_TIMEOUT:g} s") from None
    if ran.returncode:
        raise OSError(f"git {words[0]} failed: {clean_line(ran.stderr.decode(errors='replace').strip(), 200)}")
    return os.fsdecode(ran.stdout)
