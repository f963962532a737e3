"""Which file systems, arrays and pools a node has, and which of those that it should have are missing.

Monitoring and the health gate both ask here. Formats: fstab(5), systemd.mount(5), zpool-list(8).
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

import msgspec

from plasmatui.model.command import Completed
from plasmatui.nix import mirrors
from plasmatui.remote.answers import is_silent, until_answered
from plasmatui.remote.apart import ask_apart, output_of
from plasmatui.storage.mount_table import MOUNTS_ARGV, mount_points, unescape

if TYPE_CHECKING:
    from plasmatui.remote.host import Host
    from plasmatui.remote.units import Units

_IN_CONTAINER: Final = "#in-a-container"
FSTAB_ARGV: Final = (
    "sh",
    "-c",
    f"test -e /run/systemd/container && echo '{_IN_CONTAINER}'; ! test -e /etc/fstab || cat /etc/fstab",
)
QUESTIONS: Final = (MOUNTS_ARGV, FSTAB_ARGV, mirrors.MD_ARGV, mirrors.LINKS_ARGV, mirrors.POOLS_ARGV)

_MAX_PATHS: Final = 256
_DEVICE: Final = re.compile(r"/dev/|(?:UUID|LABEL|PARTUUID|PARTLABEL|ID)=")
_NOT_ALWAYS: Final = frozenset(("noauto", "x-systemd.automount", "comment=systemd.automount"))
_NOT_LOCAL: Final = frozenset(("_netdev", "bind", "rbind"))
_IMPORT_UNIT: Final = re.compile(r"zfs-import[-@](?!cache\.|scan\.)(.+)\.service")
"""NixOS has such a unit for each pool of its configuration."""


@dataclass(frozen=True)
class FstabEntry:
    """A local file system of fstab. `always`: it is mounted at each boot, and not on demand or by hand."""

    source: str
    path: str
    kind: str
    always: bool

    @property
    def pool(self) -> str:
        """Its ZFS pool, or ""."""
        return self.source.partition("/")[0] if self.kind == "zfs" else ""


@dataclass(frozen=True)
class Presence:
    """What a node has now. None stands for a list that could not be read.

    Attributes:
        mounted: the mount points, also under the names that fstab has for them.
        arrays: the members of each md array, by the array's lasting name.
        configured_pools: those that the node's configuration imports.
        is_container: systemd mounts no device of fstab there (systemd-fstab-generator(8)).
    """

    mounted: frozenset[str] | None
    fstab: tuple[FstabEntry, ...] | None
    arrays: Mapping[str, tuple[str, ...]] | None
    pools: frozenset[str] | None
    configured_pools: frozenset[str]
    is_container: bool

    def unmounted(self) -> list[FstabEntry]:
        """Return the file systems that fstab mounts at each boot, and that are known not to be mounted."""
        if self.mounted is None or self.fstab is None:
            return []
        return [entry for entry in self.fstab if entry.always and entry.path not in self.mounted]


class Holdings(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a node has had, and is expected to have again. For the attributes, see `Presence`."""

    mounted: tuple[str, ...] = ()
    arrays: dict[str, tuple[str, ...]] = {}
    pools: tuple[str, ...] = ()
    configured_pools: tuple[str, ...] = ()

    def missing_arrays(self, now: Presence) -> list[str]:
        # An array without a name of its own may get another number at each boot.
        if now.arrays is None or len(now.arrays) >= len(self.arrays):
            return []
        return sorted(self.arrays.keys() - now.arrays.keys())

    def missing_pools(self, now: Presence) -> list[str]:
        if now.pools is None:
            return []
        removed_on_purpose = set(self.configured_pools) - now.configured_pools
        return sorted(set(self.pools) - now.pools - removed_on_purpose)


def holdings_of(now: Presence) -> Holdings:
    """Return what a node has now, and should keep through a change. Only the mounts of fstab count."""
    mounted = (entry.path for entry in now.fstab or () if entry.path in (now.mounted or ()))
    pools = now.pools or frozenset()
    if now.configured_pools:  # the others were imported by hand, so no boot brings them back
        pools &= now.configured_pools
    return Holdings(tuple(mounted), dict(now.arrays or {}), tuple(sorted(pools)), tuple(sorted(now.configured_pools)))


def lost(before: Holdings, now: Presence) -> dict[str, str]:
    """Return a sentence for each thing that a node had before a change, should still have, and lacks, by its name."""
    found = {name: f"the array {name} is not assembled any more" for name in before.missing_arrays(now)}
    found |= {name: f"the pool {name} is not imported any more" for name in before.missing_pools(now)}
    for entry in now.unmounted():
        if entry.path in before.mounted and entry.pool not in found:
            found[entry.path] = f"{entry.path} ({entry.source}) is not mounted any more"
    return found


def parse_fstab(text: str) -> Iterator[FstabEntry]:
    for line in text.splitlines():
        fields = line.split()
        if len(fields) < 3 or fields[0].startswith("#"):
            continue
        source, path, kind = map(unescape, fields[:3])
        options = set(fields[3].split(",")) if len(fields) > 3 else set()
        is_local = (kind == "zfs" or _DEVICE.match(source)) and options.isdisjoint(_NOT_LOCAL)
        if is_local and kind not in ("swap", "ignore") and path.startswith("/") and "\ufffd" not in path:
            yield FstabEntry(source, _normal(path), kind, always=options.isdisjoint(_NOT_ALWAYS))


def _normal(path: str) -> str:
    return posixpath.normpath("/" + path.lstrip("/"))


def parse_presence(answers: Sequence[Completed | None], units: Units | None) -> Presence:
    """Read the answers to `QUESTIONS`."""
    table, fstab, md, links, pools = answers
    entries = None
    if fstab is not None and fstab.status == 0:
        entries = tuple(parse_fstab(output_of(fstab)))
    arrays = None
    if md is not None and md.status == 0 and links is not None:
        arrays = mirrors.parse_arrays(output_of(md), mirrors.DiskNames(output_of(links)))
    configured = {entry.pool for entry in entries or () if entry.pool and entry.always}
    for name in units.loaded if units is not None else ():
        if found := _IMPORT_UNIT.fullmatch(name):
            configured.add(found[1])
    mounted = mount_points(output_of(table)) or None
    # Without fstab, a pool would look as if it had left the configuration.
    imported = None if entries is None else mirrors.parse_pools(pools)
    is_container = output_of(fstab).startswith(_IN_CONTAINER)
    return Presence(mounted, entries, arrays, imported, frozenset(configured), is_container)


async def with_links_followed(host: Host, presence: Presence, further: Collection[str] = ()) -> Presence:
    """The kernel lists a mount point by its real path, which fstab may name through a symbolic link. `further`: other
    paths that should be mount points. Raises `CommandError`."""
    if presence.mounted is None:
        return presence
    wanted = [*(entry.path for entry in presence.unmounted()), *further]
    doubtful = [path for path in wanted if path not in presence.mounted and "\n" not in path]
    doubtful = doubtful[:_MAX_PATHS]
    if not doubtful:
        return presence
    (done,) = await ask_apart(host, [("realpath", "--canonicalize-missing", "--", *doubtful)])
    targets = output_of(done).splitlines()
    if len(targets) != len(doubtful):
        return presence
    through_links = {path for path, target in zip(doubtful, targets, strict=True) if target in presence.mounted}
    return replace(presence, mounted=presence.mounted | through_links)


async def read_presence(host: Host, units: Units) -> Presence:
    """Ask a node what it has. Raises `CommandError`."""

    async def ask() -> Presence:
        answers = await ask_apart(host, QUESTIONS)
        if any(answer is not None and is_silent(answer) for answer in answers):  # it is believed the second time
            answers = await ask_apart(host, QUESTIONS)
        return await with_links_followed(host, parse_presence(answers, units))

    return await until_answered(ask)
