"""Read from the deployed flake what the inventory does not contain: the user's `flake.nix`, and how each node was
installed. These facts lie in the flake itself, so that they go with it into every clone and copy.

`system.stateVersion` must stay at the release with which a node was installed (NixOS manual, "Upgrading NixOS").
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from plasmatui.flake.console_password import HASH_FILE
from plasmatui.flake.records import Record, read_record
from plasmatui.flake.user_flake import FLEET, converted
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.renames import Machine, identify, machines_of
from plasmatui.pxe.render.kept_defaults import Kept
from plasmatui.pxe.render.kept_defaults import text_of as text_of
from plasmatui.pxe.render.quoting import GENERATED

FIRST_RELEASE = "26.11"
"""Release for a flake whose channel names none. Newer systems accept an older `system.stateVersion`."""

INPUTS = {"nixpkgs": f"github:NixOS/nixpkgs/nixos-{FIRST_RELEASE}", "disko": "github:nix-community/disko"}

PLANNED = "# plasmatui-layout: planned\n"
"""Marks a node's `disko.nix` until the node is installed. Earlier versions wrote no mark, so all their nodes count as
installed."""

_RELEASE = re.compile(r"(?m)^[^#\n]*?nixos-(\d\d\.\d\d)\b")
STATE_VERSION = re.compile(r'(?<!# )\bsystem\.stateVersion = "(\d\d\.\d\d)"')
_MAC = re.compile(r'"((?:[0-9a-f]{2}:){5}[0-9a-f]{2})"')
_SOURCE = re.compile(rf"# {GENERATED} from ([^/\n]+)\. Do not edit")
_YIELDS = re.compile(r"\bpreference\s*=\s*lib\.mkOverride\b")
_SMARTCTL = "# plasmatui reads the disks' health with smartctl."
_POOL_BY_PARTITION = "# A disk without a serial number has no name in /dev/disk/by-id"
_HOST_ID = re.compile(r'\bnetworking\.hostId = "([0-9a-f]{8})"')


@dataclass(frozen=True)
class Deployed:
    """Texts of a deployed flake.

    Attributes:
        flake: its `flake.nix`, converted if that is due; "" if there is none.
        configurations: by node. layouts: the `disko.nix` of each installed node.
        imported: the files in `disko/` that these layouts import, by path.
        releases: the recorded `system.stateVersion` of each node. One that the user has put in its place wins.
        strict: the nodes of 0.7.0 and earlier, whose preferences collide with those of other modules. They keep their
            text: any rewritten file changes a system that contains its flake's revision.
        without_smartctl: the nodes of 0.8.0 and earlier, whose systems stay as they are.
    """

    flake: str = ""
    configurations: Mapping[str, str] = field(default_factory=dict)
    layouts: Mapping[str, str] = field(default_factory=dict)
    imported: Mapping[str, str] = field(default_factory=dict)
    releases: Mapping[str, str] = field(default_factory=dict)
    password_hash: str = ""
    strict: frozenset[str] = frozenset()
    without_smartctl: frozenset[str] = frozenset()

    def renames(self, inventory: Inventory) -> dict[str, str]:
        """Return the new names of the machines for which the folders were generated."""
        before = {name: machine_in(text) for name, text in self.configurations.items()}
        return identify(before, machines_of(inventory)).renamed

    def folders(self, inventory: Inventory) -> dict[str, str]:
        """Return the folder that tells each node's past. That of a renamed node may still have the old name."""
        folders = {name: name for name in inventory.nodes}
        for old, new in self.renames(inventory).items():
            if new not in self.configurations and new not in self.layouts:
                folders[new] = old
        return folders

    def release_of(self, node: str) -> str:
        """Return the node's own release, or the channel's for a new node."""
        own = STATE_VERSION.search(self.configurations.get(node, ""))
        return own[1] if own else self.releases.get(node) or min(_RELEASE.findall(self.flake), default=FIRST_RELEASE)

    def host_id_of(self, node: str) -> str:
        """Return the id under which a node imports its ZFS pool, or ""."""
        return found[1] if (found := _HOST_ID.search(self.configurations.get(node, ""))) else ""

    def seeks_pool_by_id(self, node: str) -> bool:
        """Whether a node was generated for ZFS without `boot.zfs.devNodes`. It stays so, since that may work."""
        return bool(self.host_id_of(node)) and _POOL_BY_PARTITION not in self.configurations[node]


def look(directory: Path | None) -> Deployed:
    """Read a flake's directory. Of a flake that the user wrote, only the nodes' releases and the hash count."""
    if directory is None:
        return Deployed()
    nodes = sorted(directory.glob("nodes/*"))
    configurations = {each.name: text for each in nodes if (text := text_of(each / "configuration.nix"))}
    password_hash = text_of(directory / HASH_FILE).strip()
    records = {each.name: read_record(each) for each in nodes}
    strict = frozenset(name for name, record in records.items() if _is_strict(configurations.get(name, ""), record))
    lacking = frozenset(name for name, each in records.items() if _lacks_smartctl(configurations.get(name, ""), each))
    if not was_rendered(directory):
        return Deployed(
            configurations=configurations, password_hash=password_hash, strict=strict, without_smartctl=lacking
        )
    flake = text_of(directory / "flake.nix")
    if has_header(directory / "flake.nix") and FLEET not in flake:
        flake = converted(flake)
    layouts = {
        each.name: text
        for each in nodes
        # Every installation writes hardware.nix, also into a flake that it does not generate.
        if (text := text_of(each / "disko.nix")) and (PLANNED not in text or text_of(each / "hardware.nix"))
    }
    imported = {path: text_of(directory / path) for path in imports_of(*layouts.values())}
    releases = {name: record.state_version for name, record in records.items()}
    return Deployed(flake, configurations, layouts, imported, releases, password_hash, strict, lacking)


def _lacks_smartctl(configuration: str, record: Record) -> bool:
    was_generated = bool(configuration or record.digests)
    return was_generated and not record.smartctl and _SMARTCTL not in configuration


def _is_strict(configuration: str, record: Record) -> bool:
    was_generated = bool(configuration or record.digests)
    return was_generated and not record.yields and not _YIELDS.search(configuration)


def machine_in(configuration: str) -> Machine:
    """Return the machine for which a node's `configuration.nix` was generated."""
    return Machine(frozenset(f"mac={mac}" for mac in _MAC.findall(configuration)))


def source_of(directory: Path | None) -> str:
    """Return the file name of the inventory from which a flake was generated, or ""."""
    found = _SOURCE.match(text_of(directory / FLEET)) if directory else None
    return found[1] if found else ""


def layouts_in(directory: Path | None, nodes: Collection[str]) -> dict[str, str]:
    """Return the `disko.nix` of those nodes that have one in a flake."""
    return {name: text for name in nodes if directory and (text := text_of(directory / "nodes" / name / "disko.nix"))}


def imports_of(*layouts: str) -> list[str]:
    """Return the paths in the flake of the files that the `disko.nix` of some nodes import."""
    return sorted({path for text in layouts for path in re.findall(r"\.\./\.\./(disko/\w+\.nix)", text)})


def was_rendered(directory: Path) -> bool:
    """Whether any version of plasmatui has written this flake."""
    names = (FLEET, "flake.nix", "netboot/base.nix")
    return any(has_header(directory / name) for name in names) or bool(read_record(directory).digests)


def replaced_flake(inventory: Inventory, kept: Kept) -> Path | None:
    """Return the directory of the flake whose `flake.nix` and installed layouts stay."""
    return next(filter(was_rendered, kept.flakes), inventory.flake_directory)


def has_header(path: Path) -> bool:
    return text_of(path).startswith(f"# {GENERATED}")
