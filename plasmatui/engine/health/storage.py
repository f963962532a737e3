"""Read a node's arrays and file systems over SSH. Each source is well, has faults, or is unreadable by itself."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from plasmatui.checks import filesystems
from plasmatui.model.command import Completed
from plasmatui.model.health import DiskUsage
from plasmatui.model.parts import Reading
from plasmatui.nix import mirrors
from plasmatui.remote.apart import ask_apart, output_of, why_failed

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

FIRST_QUESTIONS: Final = (filesystems.MOUNTS_ARGV, filesystems.EXT4_ARGV, mirrors.MD_ARGV, mirrors.LINKS_ARGV)
"""These touch no disk. Their answers decide what else is asked."""

NOT_INSTALLED: Final = 127
_NO_ZFS: Final = re.compile(rb"ZFS modules (?:are not|cannot be auto-) ?loaded|/dev/zfs and /proc/self/mounts are req")


@dataclass(frozen=True)
class Storage:
    """`disks`: the usage of the system's own file systems. `old_errors`: see `mirrors.parse_btrfs`."""

    readings: tuple[Reading, ...]
    disks: tuple[DiskUsage, ...]
    old_errors: dict[str, int]


async def read_storage(host: Host, first: Sequence[Completed | None], old_errors: Mapping[str, int]) -> Storage:
    """Go on from the answers to `FIRST_QUESTIONS`. Raises `CommandError` if the connection fails."""
    mount_table, ext4, md, links = first
    names = mirrors.DiskNames(output_of(links))
    mounts = filesystems.parse_mounts(output_of(mount_table))
    btrfs_paths = [mount.path for mount in mounts.watched if mount.kind == "btrfs"]
    space_questions = [filesystems.space_argv(pool) for pool in mounts.by_pool().values()]
    zfs, *rest = await ask_apart(host, (mirrors.ZFS_ARGV, *space_questions, *map(mirrors.btrfs_argv, btrfs_paths)))
    spaces = rest[: len(space_questions)]
    btrfs_answers = dict(zip(btrfs_paths, rest[len(space_questions) :], strict=True))

    damaged = filesystems.parse_ext4_errors(output_of(ext4))
    of_file_systems, disks = filesystems.judge_file_systems(mounts, spaces, damaged)
    readings = [_md(md, names), _zfs(zfs, names, is_mounted=any(each.kind == "zfs" for each in mounts.watched))]
    if not mounts.of_system:
        problem = why_failed(" ".join(filesystems.MOUNTS_ARGV), mount_table)
        return Storage((*readings, replace(of_file_systems, problem=problem)), (), dict(old_errors))
    of_btrfs, counters = _btrfs(btrfs_answers, names, old_errors)
    return Storage((*readings, of_btrfs, of_file_systems), disks, counters)


def _md(done: Completed | None, names: mirrors.DiskNames) -> Reading:
    if done is None or done.status != 0:
        return Reading(mirrors.MD, problem=why_failed("cat /proc/mdstat", done))
    return mirrors.parse_md(output_of(done), names)


def _zfs(done: Completed | None, names: mirrors.DiskNames, *, is_mounted: bool) -> Reading:
    if done is not None and done.status == 0:
        return mirrors.parse_zfs(output_of(done) or done.err.decode(errors="replace"), names)
    # A container may lie on its host's pool, and has no zpool.
    if done is not None and (done.status == NOT_INSTALLED or (_NO_ZFS.search(done.err) and not is_mounted)):
        return Reading(mirrors.ZFS)
    return Reading(mirrors.ZFS, problem=why_failed("zpool", done))


def _btrfs(
    answers: Mapping[str, Completed | None], names: mirrors.DiskNames, old_errors: Mapping[str, int]
) -> tuple[Reading, dict[str, int]]:
    outputs = {}
    problem = ""
    for path, done in answers.items():
        if done is not None and done.status == 0 and b"devid" in done.out:
            outputs[path] = output_of(done)
        elif done is None or done.status != NOT_INSTALLED:
            problem = why_failed("btrfs", done)
    reading, counters = mirrors.parse_btrfs(outputs, names, old_errors)
    return replace(reading, problem=problem), counters
