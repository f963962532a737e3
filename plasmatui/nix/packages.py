"""Compare the packages and sizes of two systems, in the same way as `nix store diff-closures`.

That program needs both systems in one store. Here each is read where it is: the old one on the node, the new one on the
host that built it. Output of `nix path-info --recursive --size`, the same from nix 2.8 to 2.34.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

import msgspec

from plasmatui import units
from plasmatui.nix.flake import FEATURES
from plasmatui.nix.tools import OutputError
from plasmatui.text import clean_line

NOTABLE: Final = 8192
"""Minimum bytes of growth or shrinkage for which a package is listed if its version is the same."""

MOST_VERSIONS: Final = 3

_LINE: Final = re.compile(r"/nix/store/[0-9a-z]{32}-(?P<name>\S+)\s+(?P<size>\d+)")
_OUTPUT: Final = re.compile(r"(.+)-(?:[a-z]+|lib32|lib64)")
_VERSION: Final = re.compile(r"-(?=[^A-Za-z])")

Closure = Mapping[str, Mapping[str, int]]
"""Bytes by package and version."""


class PackageChange(msgspec.Struct, frozen=True):
    """A package that differs between the systems. It is new if `old` is empty, and removed if `new` is empty."""

    name: str
    old: tuple[str, ...]
    new: tuple[str, ...]
    grows: int

    def __str__(self) -> str:
        versions = [", ".join(each[:MOST_VERSIONS]) or "none" for each in (self.old, self.new)]
        told = " -> ".join(versions) if self.old != self.new else versions[0]
        return clean_line(f"{self.name} {told}{f', {units.size(self.grows, signed=True)}' if self.grows else ''}", 200)


class Changes(msgspec.Struct, frozen=True):
    """Differences of a new system: packages, and bytes. The kernel comes first, then the largest changes."""

    packages: tuple[PackageChange, ...]
    before: int
    after: int

    @property
    def growth(self) -> int:
        return self.after - self.before

    def __str__(self) -> str:
        count = len(self.packages)
        words = "1 package changes" if count == 1 else f"{count or 'no'} packages change"
        if abs(self.growth) < NOTABLE:
            return words
        verb = "grows" if self.growth > 0 else "shrinks"
        return f"the system {verb} by {units.size(abs(self.growth))} to {units.size(self.after)}; {words}"


def closure_argv(nix: str, path: str) -> tuple[str, ...]:
    """List a system with its dependencies; see `parse_closure`."""
    return (nix, *FEATURES, "path-info", "--recursive", "--size", path)


def parse_closure(output: str) -> Closure:
    """Parse the output of `closure_argv`. Raises OutputError."""
    found: dict[str, dict[str, int]] = {}
    for line in output.splitlines():
        if match := _LINE.fullmatch(line.strip()):
            name, version = _parts(match["name"])
            versions = found.setdefault(name, {})
            versions[version] = versions.get(version, 0) + int(match["size"])
    if not found:
        raise OutputError("store paths with sizes", output)
    return found


def compare(old: Closure, new: Closure) -> Changes:
    """Return the changes from one system to the other."""
    found = []
    for name in old.keys() | new.keys():
        before, after = old.get(name, {}), new.get(name, {})
        grows = sum(after.values()) - sum(before.values())
        change = PackageChange(name, tuple(sorted(before.keys() - {""})), tuple(sorted(after.keys() - {""})), grows)
        if not name.startswith("nixos-system-") and (change.old != change.new or abs(grows) >= NOTABLE):
            found.append(change)
    found.sort(key=lambda change: (change.old == change.new, change.name != "linux", -abs(change.grows), change.name))
    return Changes(tuple(found), _total(old), _total(new))


def _total(closure: Closure) -> int:
    return sum(sum(versions.values()) for versions in closure.values())


def _parts(name: str) -> tuple[str, str]:
    """Split a store path's name into package name and version, as nix does."""
    if match := _OUTPUT.fullmatch(name):
        name = match[1]
    words = _VERSION.split(name, maxsplit=1)
    return words[0], words[1] if len(words) > 1 else ""
