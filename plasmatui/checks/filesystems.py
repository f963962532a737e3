"""A node's local file systems: which ones should take writes, and whether they do.

Formats: proc_pid_mountinfo(5), df(1) of GNU coreutils.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from plasmatui import units
from plasmatui.model.command import Completed
from plasmatui.model.health import DISK_FULL, FILE_SYSTEM_FAILED, DiskUsage
from plasmatui.model.parts import Part, PartFault, PartKind, Reading
from plasmatui.remote.apart import why_failed
from plasmatui.storage.mount_table import MOUNT, unescape
from plasmatui.storage.mount_table import MOUNTS_ARGV as MOUNTS_ARGV
from plasmatui.text import clean_line

FILE_SYSTEMS: Final = "file systems"
EXT4_ARGV: Final = ("sh", "-c", "grep -sH . /sys/fs/ext4/*/last_error_time /proc/partitions; grep btime /proc/stat")
"""From Linux 6.12 to 6.14, nothing in the mount's options shows that an error has made ext4 read-only (commits
d3476f3dad4a and 6b76715d5e41). So the time of its last error is read, too."""

FULL_DISK: Final = 0.02
"""Free share of bytes or inodes below which a file system counts as full."""

MAX_FILE_SYSTEMS: Final = 256
"""So many are asked for their free space. All questions of a reading must fit into one argument of 128 KiB."""

_SYSTEM_PATHS: Final = ("/", "/nix/store", "/var/lib")
_IMAGES: Final = frozenset(("squashfs", "erofs", "iso9660", "udf", "cramfs"))
_OF_OTHERS: Final = re.compile(
    r"/(?:dev|proc|sys|run|snap)/|.*/\.(?:zfs|snapshots)/|.*/kubelet/(?:pods|plugins)/"
    r"|/var/lib/(?:docker|containers/storage|containerd|lxc|lxd|incus|machines|nixos-containers)/"
)
"""Mounts of containers, snapshots and removable media. A disk that is mounted at such a folder itself does count."""

_PARTITION: Final = re.compile(r"^/proc/partitions: *(\d+) +(\d+) +\d+ (\S+)$", re.MULTILINE)
_SPACE: Final = re.compile(r"^ *(\d{1,20}) +(-?\d{1,20}) +(\d{1,20}|-) +(\d{1,20}|-)$", re.MULTILINE)


@dataclass(frozen=True)
class Mount:
    """A mount. `device`: major and minor number. `root`: the folder of the file system that is mounted.
    `writable` is said of the mount, and `options` of the file system."""

    device: str
    root: str
    path: str
    writable: bool
    kind: str
    source: str
    options: frozenset[str]

    @property
    def name(self) -> str:
        return clean_line(self.path, 200)

    @property
    def pool(self) -> str:
        """File systems of one pool hang together."""
        return self.source.partition("/")[0] if self.kind == "zfs" else self.device


@dataclass(frozen=True)
class Mounts:
    """One mount of each file system that is watched. `of_system`: the devices of /, /nix/store and /var/lib.
    `skipped`: the number of those beyond `MAX_FILE_SYSTEMS`.
    `permanent`: all mounts of the node's own file systems, also read-only ones, except for automounts."""

    watched: tuple[Mount, ...]
    of_system: frozenset[str]
    skipped: int = 0
    permanent: frozenset[Mount] = frozenset()

    def by_pool(self) -> dict[str, list[Mount]]:
        pools: dict[str, list[Mount]] = {}
        for mount in self.watched:
            pools.setdefault(mount.pool, []).append(mount)
        return pools


def parse_mounts(output: str) -> Mounts:
    """Read the output of `MOUNTS_ARGV`."""
    visible = {}
    automounts = set()
    for device, root, escaped, own, kind, source, options in MOUNT.findall(output):
        path = unescape(escaped)
        if kind == "autofs":
            automounts.add(f"{path}/")
        if "\ufffd" not in path:  # a name that is no UTF-8 cannot be given to df
            visible[path] = Mount(device, root, path, own.startswith("rw"), kind, source, frozenset(options.split(",")))
    of_system = frozenset(_holders(visible.values()))
    by_device: dict[str, list[Mount]] = {}
    for mount in sorted(visible.values(), key=lambda each: (each.path != "/", each.root != "/", len(each.path))):
        if (mount.device in of_system or _is_local(mount)) and not _OF_OTHERS.match(mount.path):
            by_device.setdefault(mount.device, []).append(mount)
    watched = [mount for mount in map(_meant_for_writes, by_device.values()) if mount is not None]
    # The many datasets of one pool must not crowd out another pool or disk.
    first_of_pool: dict[str, Mount] = {}
    for mount in watched:
        first_of_pool.setdefault(mount.pool, mount)
    watched.sort(key=lambda mount: (mount.device not in of_system, first_of_pool[mount.pool] is not mount))
    on_demand = tuple(automounts)
    own_mounts = (mount for mounts in by_device.values() for mount in mounts)
    permanent = frozenset(mount for mount in own_mounts if not f"{mount.path}/".startswith(on_demand))
    return Mounts(tuple(watched[:MAX_FILE_SYSTEMS]), of_system, max(0, len(watched) - MAX_FILE_SYSTEMS), permanent)


def _holders(mounts: Iterable[Mount]) -> Iterator[str]:
    deepest_first = sorted(mounts, key=lambda mount: -len(mount.path))
    for path in _SYSTEM_PATHS:
        for mount in deepest_first:
            if f"{path}/".startswith(f"{mount.path.rstrip('/')}/"):
                yield mount.device
                break


def _is_local(mount: Mount) -> bool:
    if mount.kind == "zfs":
        return "@" not in mount.source
    return mount.source.startswith("/dev/") and mount.source != "/dev/fuse"


def _meant_for_writes(mounts: Sequence[Mount]) -> Mount | None:
    """An error makes the file system read-only, and leaves its mounts as they are. A person who remounts it changes
    the mount too. ZFS never becomes read-only by an error."""
    first = mounts[0]
    is_read_only_on_purpose = "ro" in first.options and (not first.writable or first.kind == "zfs")
    if is_read_only_on_purpose or first.kind in _IMAGES:
        return None
    return next((mount for mount in mounts if mount.writable), None)


def parse_ext4_errors(output: str) -> set[str]:
    """Return the devices on which ext4 has met an error since the boot, from the output of `EXT4_ARGV`."""
    boot = re.search(r"^btime (\d{1,12})$", output, re.MULTILINE)
    if boot is None:
        return set()
    times = re.findall(r"^/sys/fs/ext4/([^/]+)/last_error_time:(\d{1,12})$", output, re.MULTILINE)
    damaged = {name for name, at in times if int(at) > int(boot[1])}
    return {f"{major}:{minor}" for major, minor, name in _PARTITION.findall(output) if name in damaged}


def parse_devices(output: str) -> frozenset[str]:
    """Return the kernel's names of all disks and partitions, from the output of `EXT4_ARGV`."""
    return frozenset(name for _, _, name in _PARTITION.findall(output))


def space_argv(mounts: Iterable[Mount]) -> tuple[str, ...]:
    return ("env", "LC_ALL=C", "df", "-B1", "--output=size,avail,itotal,iavail", *(mount.path for mount in mounts))


def judge_file_systems(
    mounts: Mounts, spaces: Sequence[Completed | None], damaged: set[str], ignored: Collection[str] = ()
) -> tuple[Reading, tuple[DiskUsage, ...]]:
    """Return the faults, and the usage of the system's own file systems.

    Args:
        spaces: the result of `space_argv` for each pool of `mounts`. damaged: see `parse_ext4_errors`.
        ignored: the node's `ignore_sensors`.
    """
    faults = [fault for mount in mounts.watched for fault in _damage(mount, damaged)]
    usages = []
    well: set[str] = set()
    unknown: set[str] = set()
    problems = []
    for pool, done in zip(mounts.by_pool().values(), spaces, strict=True):
        rows = _SPACE.findall(done.out.decode(errors="replace")) if done is not None else []
        if len(rows) == len(pool):
            spaces_of_pool = [_Space.of(mount, row) for mount, row in zip(pool, rows, strict=True)]
            faults += _shortages(spaces_of_pool, ignored)
            well.update(each.usage.mount for each in spaces_of_pool if not each.shortages())
            for mount, space in zip(pool, spaces_of_pool, strict=True):
                if mount.device in mounts.of_system and space.usage.size:
                    usages.append(space.usage)
            continue
        unknown.update(mount.name for mount in pool)
        if done is not None and b"Input/output error" in done.err:  # so answers an XFS that has shut down
            faults.append(_fault(FILE_SYSTEM_FAILED, pool[0].name, 3, f"{pool[0].name} answers with I/O errors"))
        else:
            problems.append(f"{pool[0].name}: {why_failed('df', done)}")
    well -= {fault.part.name for fault in faults}
    reading = Reading(FILE_SYSTEMS, tuple(faults), frozenset(well), frozenset(unknown), problem="; ".join(problems))
    return reading, tuple(usages)


def is_full(free: int, total: int) -> bool:
    return free < FULL_DISK * total


def _count(text: str) -> int:
    """FAT and btrfs have no fixed number of inodes."""
    return 0 if text == "-" else int(text)


def _fault(finding: str, name: str, level: int, text: str) -> PartFault:
    return PartFault(finding, Part(name, PartKind.FILE_SYSTEM, level), text)


def _damage(mount: Mount, damaged: set[str]) -> Iterator[PartFault]:
    subject = f"{mount.name} ({clean_line(mount.source, 120)})"
    if mount.options & {"ro", "emergency_ro", "shutdown"}:
        yield _fault(FILE_SYSTEM_FAILED, mount.name, 2, f"an error has made {subject} read-only")
    elif mount.device in damaged:
        yield _fault(FILE_SYSTEM_FAILED, mount.name, 1, f"{subject} has had an error since the boot")


def free_words(usage: DiskUsage) -> str:
    return f"{units.size(usage.free)} of {units.size(usage.size)} free on {usage.mount}"


@dataclass(frozen=True)
class _Space:
    """A row of `df`. `pool`: see `Mount`."""

    pool: str
    usage: DiskUsage
    inodes: int
    free_inodes: int

    @classmethod
    def of(cls, mount: Mount, row: Sequence[str]) -> _Space:
        size, free, inodes, free_inodes = row
        return cls(mount.pool, DiskUsage(mount.name, int(size), max(0, int(free))), _count(inodes), _count(free_inodes))

    def shortages(self) -> list[str]:
        lines = []
        if is_full(self.usage.free, self.usage.size):
            lines.append(free_words(self.usage))
        if is_full(self.free_inodes, self.inodes):
            lines.append(f"{self.free_inodes} of {self.inodes} inodes free on {self.usage.mount}")
        return lines

    @property
    def level(self) -> int:
        is_exhausted = self.usage.free == 0 or (self.inodes > 0 and self.free_inodes == 0)
        return 2 if is_exhausted else 1


def _shortages(pool: Sequence[_Space], ignored: Collection[str]) -> Iterator[PartFault]:
    """The datasets of a ZFS pool share its free space, so they are full together. That is one fault, under the name of
    the first. A dataset with much less room has reached a quota of its own."""
    first = pool[0]
    full = [each for each in pool if each.shortages()]
    sharing = [each for each in full if each.usage.free >= first.usage.free // 2 and each.usage.mount not in ignored]
    if len(pool) == 1 or first.usage.mount in ignored:
        sharing = []
    if sharing:
        text = f"the pool {clean_line(first.pool, 80)} is full: {'; '.join(sharing[0].shortages())}"
        yield _fault(DISK_FULL, first.usage.mount, max(each.level for each in sharing), text)
    for each in full:
        if each not in sharing:
            yield _fault(DISK_FULL, each.usage.mount, each.level, "; ".join(each.shortages()))
