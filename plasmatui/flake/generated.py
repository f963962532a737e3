"""Keep the flake beside the inventory up to date with it, for `setup flake`, installations and updates."""

from __future__ import annotations

import itertools
import os
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from plasmatui.base.files import write_atomic
from plasmatui.flake import node_configs
from plasmatui.flake.boot_network import differences, network_of, with_recorded_network
from plasmatui.flake.console_password import HASH_FILE
from plasmatui.flake.deployed import has_header, look, machine_in, text_of, was_rendered
from plasmatui.flake.edits import (
    CONFLICT_ADVICE,
    State,
    conflict_text,
    digest,
    is_recorded,
    is_same,
    locate,
    state_of,
    token_digest,
)
from plasmatui.flake.firewall import Firewall
from plasmatui.flake.git import GIT_TIMEOUT as GIT_TIMEOUT
from plasmatui.flake.git import committed_files, tell_git
from plasmatui.flake.git import tell_git_of_moves as tell_git_of_moves  # released under this module
from plasmatui.flake.node_disks import layout_notes, name_of_layout, wanted_layout
from plasmatui.flake.records import RECORD, Record, read_record, write_record
from plasmatui.flake.user_flake import FLEET
from plasmatui.flake.user_modules import module_notes
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.renames import machines_of, new_names
from plasmatui.model.node import Node
from plasmatui.model.system import EditConflictError
from plasmatui.pxe.render.files import WriteError, rendered_in, write
from plasmatui.pxe.render.kept_defaults import find_kept
from plasmatui.pxe.render.output import File
from plasmatui.text import clean_line
from plasmatui.units import first_few

REPLACED: Final = "flake.replaced"
"""Directory beside the flake with every replaced text that somebody has edited, or may have."""


@dataclass(frozen=True)
class Draft:
    """The texts that the inventory calls for, and the state of each in the flake, by path."""

    texts: dict[str, str]
    states: dict[str, State]
    observed_hosts: tuple[IPv4Address, ...] = ()

    def having(self, *states: State) -> dict[str, str]:
        return {path: text for path, text in sorted(self.texts.items()) if self.states[path] in states}

    def without(self, nodes: Collection[str]) -> Draft:
        folders = {f"nodes/{name}" for name in nodes}
        return replace(self, texts={path: text for path, text in self.texts.items() if locate(path)[0] not in folders})

    @property
    def changes(self) -> dict[str, str]:
        return self.having(State.OUTDATED, State.UNKNOWN)

    def check_edits(self, building: Collection[str]) -> list[str]:
        """Return a warning of edited files. Raises EditConflictError if one of these nodes needs a change in one."""
        folders = {"", *(f"nodes/{name}" for name in building)} if building else set()
        needed = (path for path in self.having(State.CONFLICT) if locate(path)[0] in folders)
        if conflicts := [path for path in needed if not path.startswith("netboot/")]:
            raise EditConflictError(f"{conflict_text(_some(conflicts))} {CONFLICT_ADVICE}")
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


def files_of(
    inventory: Inventory, installed: Mapping[str, str], observed_hosts: tuple[IPv4Address, ...] = ()
) -> dict[str, str]:
    """Return the flake's files by path, and write nothing. Arguments and errors: see `generate_again`."""
    inventory = with_recorded_network(inventory, place_of(inventory))
    kept = find_kept(inventory, [place_of(inventory)])
    return node_configs.flake(inventory, kept, installed, place_of(inventory), observed_hosts)


def draft_of(inventory: Inventory, installed: Mapping[str, str], *, installing: bool = False) -> Draft:
    """Compare the flake with the inventory, and write nothing. Arguments and errors: see `generate_again`."""
    hosts = Firewall(inventory, place_of(inventory)).hosts_to_record(installed, installing=installing)
    texts = files_of(inventory, installed, hosts)
    states = {path: state_of(place_of(inventory), path, text) for path, text in texts.items()}
    # The new text of such a layout has the user's edits, or says how the disks were just formatted.
    for name in {*look(place_of(inventory)).layouts, *installed}:
        if states.get(path := f"nodes/{name}/disko.nix") in (State.EDITED, State.CONFLICT, State.UNKNOWN):
            states[path] = State.OUTDATED
    return Draft(texts, states, hosts)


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
        if node.name in installed and _asks_for_another_layout(inventory, node)
    }
    draft = draft_of(inventory, renewed, installing=True)
    draft.check_edits(nodes)
    return draft.changes


def layout_to_install(inventory: Inventory, name: str) -> str:
    """Return which of our layouts an installation gives a node, or "" for one that the user has written."""
    directory = inventory.flake_directory
    if directory is None or name in inventory.configurations or not was_rendered(directory):
        return ""
    node = inventory.nodes[name]
    if is_generated(inventory) and os.access(directory, os.W_OK) and _asks_for_another_layout(inventory, node):
        return name_of_layout(wanted_layout(inventory, node))
    return name_of_layout(text_of(directory / "nodes" / name / "disko.nix"))


def _asks_for_another_layout(inventory: Inventory, node: Node) -> bool:
    return not is_recorded(place_of(inventory), f"nodes/{node.name}/disko.nix", wanted_layout(inventory, node))


def generate_again(
    inventory: Inventory,
    installed: Mapping[str, str] | None = None,
    wiping: Collection[str] = (),
    *,
    building: Collection[str] = (),
    untouched: Collection[str] = (),
    replace_edits: bool = False,
) -> list[str]:
    """Write the files that the inventory has outdated, and tell git of new ones. Edited files stay. So do those that
    are not needed now, because their node may come back. Return sentences for the user.

    Args:
        installed: the `disko.nix` of nodes that are known to be installed with it; "" for that of the inventory.
        wiping: nodes that are to be installed, so that their present layout needs no note.
        building: nodes whose systems are to be built.
        untouched: nodes whose folders are not written, because they may still be those of other machines.

    Raises:
        EditConflictError, SiteError, RefusedError, WriteError, OSError: the flake stays as it is.
    """
    directory = place_of(inventory)
    draft = draft_of(inventory, installed or {}, installing=bool(wiping)).without(untouched)
    if not was_rendered(directory) and (foreign := draft.having(State.EDITED)):
        raise WriteError(f"{directory / min(foreign)} is there already and was not rendered; move it away")
    notes = [] if replace_edits else draft.check_edits(building)
    changes = draft.changes | (draft.having(State.EDITED, State.CONFLICT) if replace_edits else {})
    replaced = [path for path in changes if text_of(directory / path)]
    lacks_records = not all(text_of(directory / path) for path in _record_paths(draft))
    copies = _save(inventory, draft, changes)
    if replaced:
        notes.append(f"The flake was regenerated: {_some(replaced)}.")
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
    notes += module_notes(directory)
    return notes + _stage(inventory, draft, has_new_records=lacks_records)


def _stage(inventory: Inventory, draft: Draft, *, has_new_records: bool) -> list[str]:
    """Tell git of our new files, and return sentences for the user.

    A system may contain its flake's revision, which changes with the first staged file. Nix never reads the records, so
    they wait until something else has changed.
    """
    directory = place_of(inventory)
    drivers = (f"nodes/{name}/hardware.nix" for name in inventory.nodes)
    notes = []
    try:
        unseen = tell_git(directory, {*draft.texts, *drivers, HASH_FILE, "authorized_keys"})
        if unseen:
            notes.append(f"nix ignores files that git does not track: {_some(unseen)}. Run `git add` for them.")
        if not committed_files(directory):
            tell_git(directory, _record_paths(draft))
        elif has_new_records:
            notes.append(
                f"The flake has new {RECORD} files, which nix does not read. Commit them with your next change."
            )
    except OSError as error:
        notes.append(f"nix sees only files that git tracks, so run `git add` in {directory}: {error}")
    return notes


def _record_paths(draft: Draft) -> list[str]:
    return sorted({os.path.join(locate(path)[0], RECORD) for path in draft.texts})


def _save(inventory: Inventory, draft: Draft, changes: Mapping[str, str]) -> list[str]:
    """Write the changes and the records. First copy each file that is not as it was generated; return the copies."""
    directory = place_of(inventory)
    records = _records(inventory, {locate(path)[0] for path in draft.texts})
    if draft.observed_hosts:
        records[""].management_hosts = draft.observed_hosts
    copies = _copy_edited_files(directory, draft, changes, records)
    for path, text in _texts_to_record(inventory, draft, changes).items():
        folder, name = locate(path)
        records[folder].digests[name] = digest(text)
        records[folder].token_digests[name] = token_digest(text)
    _write_files(directory, changes)
    _write_records(directory, records, alone=not changes)
    return copies


def _copy_edited_files(
    directory: Path, draft: Draft, changes: Mapping[str, str], records: Mapping[str, Record]
) -> list[str]:
    """Copy the files whose edits would be lost. The records get those copies that the user has yet to check."""
    copies = []
    for path, text in changes.items():
        old = text_of(directory / path)
        if not old or is_same(old, text) or is_recorded(directory, path, old):
            continue
        copy = f"{REPLACED}/{path}"
        keep_copy(directory / path, directory.parent / copy)
        copies.append(copy)
        nodes_lose_the_edit = not path.startswith(("flake.nix", "netboot/"))
        if draft.states[path] is State.UNKNOWN and nodes_lose_the_edit:
            folder, _ = locate(path)
            records[folder].copies.append(copy)
    return copies


def _texts_to_record(inventory: Inventory, draft: Draft, changes: Mapping[str, str]) -> dict[str, str]:
    """Return the texts that are ours, and with which the files are compared from now on."""
    layouts = {f"nodes/{node.name}": wanted_layout(inventory, node) for node in node_configs.nodes_of(inventory)}
    texts = {}
    for path, text in draft.texts.items():
        folder, name = locate(path)
        is_users_layout = name == "disko.nix" and not is_same(text, layouts.get(folder, ""))
        stays_in_conflict = draft.states[path] is State.CONFLICT and path not in changes
        if path != "flake.nix" and not is_users_layout and not stays_in_conflict:
            texts[path] = text
    return texts


def _write_files(directory: Path, changes: Mapping[str, str]) -> None:
    files = [File("flake", "flake", path, text) for path, text in changes.items()]
    ours = {file.relative for file in files if text_of(directory / file.path)}  # the manifest decides about the others
    write(files, directory.parent, ours=ours, prune=False)


def _write_records(directory: Path, records: Mapping[str, Record], *, alone: bool) -> None:
    """Records `alone` leave a committed repository as it is; see `_stage`. They are written with its next change."""
    committed = committed_files(directory) if alone else frozenset()
    for folder, record in records.items():
        if os.path.join(folder, RECORD) not in committed:
            write_record(directory / folder, record)


def _records(inventory: Inventory, folders: Collection[str]) -> dict[str, Record]:
    """Return the records of these folders, with the network and the releases that the files are generated for."""
    directory = place_of(inventory)
    records = {folder: read_record(directory / folder, strict=True) for folder in folders}
    records[""].network = network_of(with_recorded_network(inventory, directory))
    deployed = look(directory)
    known_as = deployed.folders(inventory)
    for node in node_configs.nodes_of(inventory):
        folder = f"nodes/{node.name}"
        if folder in records:
            records[folder].state_version = deployed.release_of(known_as[node.name])
            records[folder].yields = known_as[node.name] not in deployed.strict
            records[folder].smartctl = known_as[node.name] not in deployed.without_smartctl
    return records


def unchecked_copies(inventory: Inventory, nodes: Collection[str]) -> tuple[str, ...]:
    """Return the copies that may have edits which these nodes no longer get, until the user deletes them."""
    directory = place_of(inventory)
    folders = (directory, *(directory / "nodes" / name for name in nodes))
    copies = (copy for folder in folders for copy in read_record(folder).copies)
    return tuple(clean_line(copy) for copy in copies if os.path.exists(directory.parent / copy))


def _left_behind(inventory: Inventory) -> list[str]:
    """Return each `local.nix` that may not have followed a rename. Version 0.6.0 left it without a configuration."""
    directory = place_of(inventory)
    found = []
    for file in sorted(directory.glob("nodes/*/local.nix")):
        name = file.parent.name
        if name in inventory.nodes:
            continue
        text = text_of(file.with_name("configuration.nix"))
        if not text or new_names({name: machine_in(text)}, machines_of(inventory)):
            found.append(str(file.relative_to(directory)))
    return found


def _some(paths: Collection[str]) -> str:
    return clean_line(first_few(paths))


def keep_copy(file: Path, copy: Path) -> None:
    """Copy a file. An earlier copy gets a number, since it may be the only one with somebody's edit."""
    if text_of(copy) == text_of(file):
        return
    copy.parent.mkdir(parents=True, exist_ok=True)
    if copy.exists():
        numbered = (copy.with_name(f"{copy.name}.~{number}~") for number in itertools.count(1))
        copy.rename(next(each for each in numbered if not each.exists()))
    write_atomic(copy, file.read_bytes(), file.stat().st_mode & 0o666)
