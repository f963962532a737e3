"""Assign output lines to nodes: colmena and deploy-rs write about many nodes into one output.

colmena writes `node07 | TEXT` or, in a terminal, `node07 ✅ 4s TEXT`. It repeats the last lines of a failed node
after a line that names the node; deploy-rs writes "for node `node07`", and the lines after that are about this node.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Final

from plasmatui.nix.plain_output import STAMP, plain

FLEETS: Final = ("colmena", "deploy-rs")
_LABEL: Final = re.compile(r"^ *((?=[\w.-]*[A-Za-z])[\w.-]+) (?:\||[✅❌] \d+[smh]) ")
_REPEATED: Final = re.compile(r"^\[?ERROR\]? (?P<names>.+) - Last \d+ lines of logs:$")
_TOTAL: Final = re.compile(r"^\[?ERROR\]? Failed to complete requested operation")
_NAMED: Final = re.compile(r"for node `(?P<names>[^`]+)`|[Nn]ode (?P<failed>[\w.-]+) failed, rolled back")
_KINDS: Final = (
    ("nixos-anywhere", re.compile(r"^### .+ ###$")),
    ("deploy-rs", re.compile(r"\[(?:deploy|activate)\] \[(?:INFO|WARN|ERROR)\] ")),
    (
        "colmena",
        re.compile(
            rf"^(?:\[INFO \]| ?INFO) (?:Enumerating nodes|Using \w+:|Selected \d+ out of)|{_REPEATED.pattern}"
            r"|^ *[\w.-]+ \| (?:Activat|Pushing system|copying path|error: )"
        ),
    ),
)
_NIXOS: Final = re.compile(
    "|".join(
        (
            r"/nix/(?:store|var)/|\.narinfo\b|nixos-(?:install|rebuild|anywhere|enter)|^(?:error: )?nix(?:-\w+)*: ",
            r"unable to download '|cannot build on '|of input '|^ +… while |^while evaluating ",
            r"^(?:error|warning): .*(?:flake|Git tree|derivation|attribute '|option `)",
            r"^unpacking channels|^building the system configuration|^these \d+ (?:derivations|paths) will be",
            r"^(?:activating|installing) the (?:configuration|boot loader)|to the new configuration",
            r"the following (?:new )?units|Failed to install bootloader|Installing Lanzaboote",
            r"^\++ (?:sgdisk|wipefs|parted|partprobe|mkfs|zpool|cryptsetup|mdadm|btrfs|mount .*/mnt|\w+=/dev/|disko_)",
            r"^sudo: a (?:terminal|password) is required",
        )
    )
)
"""Any part of an output of nix, disko, nixos-install or nixos-rebuild, even if the beginning is missing."""
_LOGGED: Final = re.compile(rf"^(?:{STAMP}|\d{{4}}-\d\d-\d\d[T ][\d:.,+Z-]+ \S+ )\S+: ")
"""Log lines of a node, which may also contain /nix/store."""
_SEARCHED: Final = 10_000
"""Number of lines that are searched for NixOS output, since the search is slow."""
_LOG: Final = 50
"""Number of log lines of other programs that make the text a log. Outputs contain a few, of failed units."""


def kind_of(lines: Iterable[str]) -> str:
    """Return the program that wrote the output, as a format name of bundles; "" for none of them."""
    seen: set[str] = set()
    nixos = False
    logged = number = 0
    for number, line in enumerate(lines):
        if number == 0 and line.startswith("#!"):
            return ""  # a script, not an output
        seen.update(name for name, pattern in _KINDS if name not in seen and pattern.search(line))
        if _KINDS[0][0] in seen:
            break
        if number >= _SEARCHED:
            continue
        if _LOGGED.match(text := plain(line)):
            logged += 1
        elif not nixos:
            nixos = _NIXOS.search(text) is not None
    nixos = nixos and (logged < _LOG or logged < min(number, _SEARCHED) / 2)
    return next((name for name, _ in _KINDS if name in seen), "nixos-rebuild" if nixos else "")


def nodes_in(lines: Iterable[str]) -> tuple[str, ...]:
    """Return the nodes that an output about several nodes names."""
    labels = [label[1] for line in lines if (label := _LABEL.match(line) or re.search(r"for node `([^`]+)`", line))]
    return tuple(dict.fromkeys(labels))


class Fleet:
    """Assigns the lines of an output to nodes, in order. `nodes` are the nodes that it may be about."""

    def __init__(self, nodes: Collection[str]) -> None:
        self._nodes = tuple(nodes)
        self._about: tuple[str, ...] | None = ()  # of the latest lines: nodes, () for all, None for no node
        self.seen: set[str] = set()
        """Nodes that the output names."""

    def about(self, line: str) -> tuple[str, ...]:
        """Return the nodes that a line is about: all if it names none."""
        label = _LABEL.match(line)
        if label is not None:
            return self._named(label[1])
        if _TOTAL.match(line):
            self._about = None  # the nodes that failed are named apart
            return ()
        named = _REPEATED.match(line) or _NAMED.search(line)
        if named is not None:
            self._about = self._named(" ".join(text for text in named.groups() if text))
            return self._about
        return () if self._about is None else self._about or self._nodes

    def _named(self, text: str) -> tuple[str, ...]:
        words = set(re.findall(r"[\w.-]+", text))
        found = tuple(node for node in self._nodes if node in words)
        self.seen.update(found)
        return found
