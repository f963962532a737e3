"""Read from the deployed flake what the inventory does not contain: the channel, and each node's first release.

Rendering keeps both: users change the channel in `flake.nix`, and `system.stateVersion` must stay at the release with
which a node was installed (NixOS manual, "Upgrading NixOS").
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from pathlib import Path

FIRST_RELEASE = "26.11"
"""Release for the first rendering, without a flake. Newer systems accept an older `system.stateVersion`."""

INPUTS = {
    "nixpkgs": f"github:NixOS/nixpkgs/nixos-{FIRST_RELEASE}",
    "disko": "github:nix-community/disko",
}
_LONGEST = 1 << 20
_URL = r'(?ms)(?:^|[{{;])\s*(?:inputs\.)?{name}(?:\.url|\s*=\s*\{{[^}}]*?\burl)\s*=\s*"([^"$\\]+)"'
_RELEASE = re.compile(r"nixos-(\d\d\.\d\d)\b")
_ONE_BOOT_DISK = re.compile(r"disko/zfs\.nix \{ disks")
_STATE = re.compile(r'\bsystem\.stateVersion = "(\d\d\.\d\d)"')


@dataclass(frozen=True)
class Deployed:
    """Data of a deployed flake.

    Attributes:
        inputs: URL by name.
        releases: by node, for nodes that have a configuration in the flake.
        one_boot_disk: the nodes whose ZFS layout has boot partitions on the first disk only. They are installed so.
    """

    inputs: Mapping[str, str] = field(default_factory=lambda: INPUTS)
    releases: Mapping[str, str] = field(default_factory=dict)
    one_boot_disk: frozenset[str] = frozenset()

    def release_of(self, node: str) -> str:
        """Return the node's own release, or the channel's for a new node."""
        channel = _RELEASE.search(self.inputs["nixpkgs"])
        return self.releases.get(node) or (channel[1] if channel else FIRST_RELEASE)


def look(directory: Path | None, nodes: Collection[str]) -> Deployed:
    """Read a flake's directory. Missing values are the same as in a first rendering."""
    if directory is None:
        return Deployed()
    flake = text_of(directory / "flake.nix")
    found = {name: re.search(_URL.format(name=name), flake) for name in INPUTS}
    states = {name: _STATE.search(text_of(directory / "nodes" / name / "configuration.nix")) for name in nodes}
    return Deployed(
        {name: match[1] if match else INPUTS[name] for name, match in found.items()},
        {name: match[1] for name, match in states.items() if match},
        frozenset(name for name in nodes if _ONE_BOOT_DISK.search(text_of(directory / "nodes" / name / "disko.nix"))),
    )


def text_of(path: Path) -> str:
    """Return the text of a deployed file, or "" if it cannot be read."""
    try:
        if not path.is_file():  # a pipe would block
            return ""
        with path.open(encoding="utf-8", errors="replace") as file:
            return file.read(_LONGEST)
    except OSError:
        return ""
