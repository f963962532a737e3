"""The parts of a system that only a boot loads, and how they differ between two systems.

Sources: nixpkgs `top-level.nix`, `kernel.nix`; nix3-store-ls(1).
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

from plasmatui.model.consequences import Change
from plasmatui.nix import flake
from plasmatui.text import clean_line

BOOTED: Final = "/run/booted-system"

_PARAMETERS: Final = "kernel-params"
_VERSION: Final = re.compile(r"^/nix/store/[^/-]+-[^/]*?-(\d[^/]*)")


class BootParts(msgspec.Struct, frozen=True):
    """Targets of a system's links, by their names, and the parameters of its kernel."""

    links: dict[str, str]
    parameters: tuple[str, ...]


def node_argvs(system: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Print the parts of a system on a node; see `parse_node`."""
    links = ("find", f"{system}/", "-maxdepth", "1", "-type", "l", "-printf", r"%f\t%l\n")
    return links, ("cat", f"{system}/{_PARAMETERS}")


def parse_node(links: bytes, parameters: bytes) -> BootParts:
    lines = links.decode(errors="replace").splitlines()
    return BootParts(dict(line.partition("\t")[::2] for line in lines), _words(parameters))


def store_argvs(nix: str, system: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Print the parts of a system in this host's store; see `parse_store`."""
    store = (nix, *flake.FEATURES, "store")
    return (*store, "ls", "--json", "--recursive", system), (*store, "cat", f"{system}/{_PARAMETERS}")


class _File(msgspec.Struct):
    target: str = ""


class _Directory(msgspec.Struct):
    entries: dict[str, _File]


def parse_store(listing: bytes, parameters: bytes) -> BootParts:
    """Parse the outputs of `store_argvs`. Raises OutputError."""
    files = flake.decode(listing, _Directory, "the files of a system").entries
    return BootParts({name: file.target for name, file in files.items() if file.target}, _words(parameters))


def _words(parameters: bytes) -> tuple[str, ...]:
    return tuple(parameters.decode(errors="replace").split())


def boot_changes(old: BootParts, new: BootParts) -> tuple[Change, ...]:
    """Return what differs. If the kernel differs, its initrd and modules are not listed separately."""
    found = []
    if old.links.get("kernel") != new.links.get("kernel"):
        versions = [match[1] if (match := _VERSION.match(each.links.get("kernel", ""))) else "" for each in (old, new)]
        found.append(Change("Linux", *map(clean_line, versions)) if len(set(versions)) == 2 else Change("Linux"))
    else:
        names = {"initrd": "initrd", "kernel-modules": "kernel modules"}
        found += [Change(name) for link, name in names.items() if old.links.get(link) != new.links.get(link)]
    if old.parameters != new.parameters:
        found.append(Change("kernel parameters", _only_in(old, new), _only_in(new, old)))
    return tuple(found)


def _only_in(one: BootParts, other: BootParts) -> str:
    known = set(other.parameters)
    return clean_line(" ".join(word for word in one.parameters if word not in known), 200)
