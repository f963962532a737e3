"""Read a node's arrays and file systems over SSH. Each source is healthy, has faults, or is unreadable by itself."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from plasmatui.checks import filesystems
from plasmatui.engine.health.boot_partitions import as_part_of_mirror_fault, boot_partitions_of_failed_disks
from plasmatui.engine.health.missing_storage import Comparison
from plasmatui.engine.health.part_faults import NodeParts
from plasmatui.model.command import Completed
from plasmatui.model.health import DISK_FULL, DiskUsage
from plasmatui.model.parts import ZFS, Reading
from plasmatui.nix import raid_status
from plasmatui.nix.raid_status import NOT_INSTALLED
from plasmatui.remote.isolated_queries import ask_apart, output_of, why_failed
from plasmatui.storage import lvm, presence, zfs
from plasmatui.storage.expected import Holdings, expected_storage, units_of_optional_storage

if TYPE_CHECKING:
    from plasmatui.remote.host import Host
    from plasmatui.remote.units import Units

FIRST_QUESTIONS: Final = (
    filesystems.MOUNTS_ARGV,
    filesystems.EXT4_ARGV,
    raid_status.MD_ARGV,
    raid_status.LINKS_ARGV,
    presence.FSTAB_ARGV,
)
"""These touch no data disk. Their answers decide what else is asked."""


@dataclass(frozen=True)
class Circumstances:
    """What the answers are compared with.

    Attributes:
        data_disks, ignored: the node's `data_disks` and `ignore_sensors`.
        units: None if they could not be read.
        is_settled: the node is neither mounting its file systems after a boot, nor unmounting them for a shutdown.
    """

    known: NodeParts
    boot_id: str
    data_disks: Mapping[str, str]
    ignored: Collection[str]
    units: Units | None
    is_settled: bool


@dataclass(frozen=True)
class Storage:
    """What a reading of a node's storage has found. For `old_errors`, `holdings`, `kept_mounts` and `boot_id`, see the
    fields of `NodeParts` in which they are stored.

    Attributes:
        disks: the usage of the system's own file systems. skipped: how many file systems were not asked for theirs.
        disk_names: see `DiskNames.lasting`.
        optional_units: those that may fail because an absent file system is not expected, or was on a failed disk.
        probe_paths: the mount points whose free space can be polled.
    """

    readings: tuple[Reading, ...]
    disks: tuple[DiskUsage, ...]
    old_errors: dict[str, int]
    holdings: Holdings
    kept_mounts: dict[str, tuple[str, ...]]
    boot_id: str
    skipped: int
    disk_names: frozenset[str]
    optional_units: frozenset[str]
    probe_paths: tuple[str, ...]


async def read_storage(host: Host, first: Sequence[Completed | None], given: Circumstances) -> Storage:
    """Read a node's storage, starting from the answers to `FIRST_QUESTIONS`. Raises `CommandError` if the connection
    fails."""
    mount_table, ext4, md, links, fstab = first
    known = given.known
    names = raid_status.DiskNames(output_of(links))
    mounts = filesystems.parse_mounts(output_of(mount_table))
    btrfs_paths = [mount.path for mount in mounts.watched if mount.kind == "btrfs"]
    space_questions = [filesystems.space_argv(pool) for pool in mounts.by_pool().values()]
    # dmsetup would load its kernel module on a node that has no use for it.
    lvm_questions = [lvm.STATUS_ARGV] if names.has_lvm_volumes else []
    btrfs_questions = [raid_status.btrfs_argv(path) for path in btrfs_paths]
    zfs_questions = (zfs.STATUS_ARGV, zfs.POOLS_ARGV, zfs.SPACE_ARGV)
    answers = iter(await ask_apart(host, (*zfs_questions, *space_questions, *btrfs_questions, *lvm_questions)))
    pool_status, pools, pool_space = islice(answers, len(zfs_questions))
    spaces = list(islice(answers, len(space_questions)))
    btrfs_answers = {path: next(answers) for path in btrfs_paths}
    of_lvm = lvm.parse_lvm(next(answers)) if lvm_questions else _without_lvm(links, known)

    of_zfs = _zfs(pool_status, names, mounts, known)
    stopped = {fault.part.name for fault in of_zfs.faults if fault.part.level == raid_status.STOPPED_LEVEL}
    pool_spaces = zfs.parse_spaces(pool_space, pools, mounts.zfs_pools, stopped)
    damaged = filesystems.parse_ext4_errors(output_of(ext4))
    full_before = {fault.part.name for fault in known.faults if fault.finding == DISK_FULL}
    of_file_systems, disks = filesystems.judge_file_systems(
        mounts, spaces, damaged, pool_spaces, given.ignored, full_before
    )
    # Polling would keep an automount from expiring, and leave a process behind on a file system that hangs.
    answering = (pool for pool, done in zip(mounts.by_pool().values(), spaces, strict=True) if done is not None)
    probe_paths = tuple(mount.path for pool in answering for mount in pool if mount in mounts.permanent)
    readings = [_md(md, names, mounts), of_zfs, of_lvm]
    old_errors = known.old_errors
    if mounts.of_system:
        of_btrfs, old_errors = _btrfs(btrfs_answers, names, old_errors)
        readings += [of_btrfs, of_file_systems]
    else:
        readings.append(replace(of_file_systems, problem=why_failed(" ".join(filesystems.MOUNTS_ARGV), mount_table)))
    data_disks = {posixpath.normpath(path): disk for path, disk in given.data_disks.items()}
    present = presence.parse_presence((mount_table, fstab, md, links, pools), given.units)
    present = await presence.with_details(host, present, data_disks=data_disks)
    if not given.is_settled:  # nothing is missing yet, but what has come up already counts as seen
        expected = expected_storage(present, known.holdings, data_disks)
        optional_units = units_of_optional_storage(expected, present)
        seen = replace(known.holdings, mounted=expected.mounted, came_up=expected.came_up)
        unsettled = tuple(_ending_nothing(reading, known) for reading in readings)
        return Storage(
            unsettled,
            disks,
            old_errors,
            seen,
            known.kept_mounts,
            known.boot_id,
            mounts.skipped,
            names.lasting,
            optional_units,
            probe_paths,
        )

    devices = filesystems.parse_devices(output_of(ext4))
    without_disk = await presence.ask_absent_devices(host, present.unmounted())
    known_names = None if links is None else names
    comparison = Comparison(known, present, given.boot_id, data_disks, devices, known_names, without_disk)
    # What was not seen in this boot must not look as if a person had taken it away during this boot.
    is_complete = present.arrays is not None and present.pools is not None
    boot_id = given.boot_id if is_complete else known.boot_id
    completed = tuple(map(comparison.completed, readings))
    expected = comparison.expected
    lost_with_disk = boot_partitions_of_failed_disks(completed, known, present, names)
    completed = as_part_of_mirror_fault(completed, lost_with_disk)
    optional_units = units_of_optional_storage(expected, present).union(*(each.units for each in lost_with_disk))
    return Storage(
        completed,
        disks,
        old_errors,
        expected,
        comparison.kept,
        boot_id,
        mounts.skipped,
        names.lasting,
        optional_units,
        probe_paths,
    )


def _ending_nothing(reading: Reading, known: NodeParts) -> Reading:
    """Return a reading that ends no fault by omission. During a boot or a shutdown, a part that is not listed may be
    neither missing nor repaired."""
    standing = {fault.part.name for fault in known.faults if fault.part.source == reading.source}
    unlisted = standing - reading.well - {fault.part.name for fault in reading.faults} - {reading.source}
    return replace(reading, unknown=reading.unknown | unlisted)


def _md(done: Completed | None, names: raid_status.DiskNames, mounts: filesystems.Mounts) -> Reading:
    """Return the reading of the md arrays. An array that is not mounted itself may hold the system below LVM or
    LUKS."""
    if done is None or done.status != 0:
        return Reading(raid_status.MD, problem=why_failed("cat /proc/mdstat", done))
    return raid_status.parse_md(output_of(done), names, data_arrays=mounts.other_sources)


def _zfs(done: Completed | None, names: raid_status.DiskNames, mounts: filesystems.Mounts, known: NodeParts) -> Reading:
    if done is not None and done.status == 0:
        parts = (fault.part for fault in known.faults if fault.part.source == ZFS)
        failed_before = {part.name for part in parts if part.array and part.array.state.lacks_disk}
        output = output_of(done) or done.err.decode(errors="replace")
        return zfs.parse_zfs(output, names, mounts.booted_from, failed_before)
    # A container may be stored on its host's pool, and has no zpool.
    is_mounted = any(each.kind == "zfs" for each in mounts.watched)
    if done is not None and (done.status == NOT_INSTALLED or (zfs.is_absent(done) and not is_mounted)):
        return Reading(ZFS)
    return Reading(ZFS, problem=why_failed("zpool", done))


def _without_lvm(links: Completed | None, known: NodeParts) -> Reading:
    """Return the LVM reading of a node without volumes. The volumes are gone only if the list of disks says so."""
    standing = frozenset(fault.part.name for fault in known.faults if fault.part.source == lvm.LVM)
    return Reading(lvm.LVM, unknown=standing if links is None else frozenset())


def _btrfs(
    answers: Mapping[str, Completed | None], names: raid_status.DiskNames, old_errors: Mapping[str, int]
) -> tuple[Reading, dict[str, int]]:
    outputs = {}
    problem = ""
    for path, done in answers.items():
        if done is not None and done.status == 0 and b"devid" in done.out:
            outputs[path] = output_of(done)
        elif done is None or done.status != NOT_INSTALLED:
            problem = why_failed("btrfs", done)
    reading, counters = raid_status.parse_btrfs(outputs, names, old_errors)
    return replace(reading, problem=problem), counters
