"""Add to a node's readings the file systems, arrays and pools that it should have, and lacks. Pure functions."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from msgspec.structs import replace

from plasmatui.checks.filesystems import FILE_SYSTEMS
from plasmatui.engine.health.part_faults import NodeParts
from plasmatui.model.health import DISK_FULL, STORAGE_MISSING, STORAGE_NOT_MOUNTED
from plasmatui.model.parts import ZFS, Defect, Part, PartFault, PartKind, Reading
from plasmatui.nix.raid_status import MD, DiskNames
from plasmatui.storage.expected import Holdings, expected_storage, kept_mounts
from plasmatui.storage.fstab import FstabEntry
from plasmatui.storage.presence import Presence
from plasmatui.text import clean_line


@dataclass(frozen=True)
class Comparison:
    """One reading of a node, beside what is expected of it.

    Attributes:
        data_disks: those of the inventory, by mount point.
        devices: the kernel's names of the node's disks and partitions.
        names: None if the persistent names of the disks could not be read.
        without_disk: the mount points of fstab whose device does not exist.
    """

    known: NodeParts
    now: Presence
    boot_id: str
    data_disks: Mapping[str, str]
    devices: Collection[str]
    names: DiskNames | None
    without_disk: Collection[str] = ()

    @cached_property
    def expected(self) -> Holdings:
        """What a boot of the node must bring up from now on."""
        earlier = self.known.holdings
        stopped = {name for name in earlier.missing_arrays(self.now) if self._was_stopped_by_hand(name)}
        # A pool that loses its disks stays listed until the next boot. Only a person takes it off the list.
        exported = {name for name in earlier.missing_pools(self.now) if self._was_well_in_this_boot(name)}
        still_expected = replace(
            earlier,
            arrays={name: members for name, members in earlier.arrays.items() if name not in stopped},
            pools=tuple(name for name in earlier.pools if name not in exported),
        )
        return expected_storage(self.now, still_expected, self.data_disks)

    @cached_property
    def kept(self) -> dict[str, tuple[str, ...]]:
        """What else must not vanish until the next boot."""
        earlier = self.known.kept_mounts if self.boot_id == self.known.boot_id else {}
        return kept_mounts(self.now, earlier, self.devices)

    @cached_property
    def _needed_mounts(self) -> frozenset[str]:
        """The mount points whose absence is an error. A boot does not end an alert. Only a mount does, or a change of
        the configuration."""
        alerted = _missing_names(self.known, FILE_SYSTEMS).intersection(entry.path for entry in self.now.unmounted())
        return alerted.union(self.expected.mounted, self.kept)

    def completed(self, reading: Reading) -> Reading:
        """Return a source's reading with what is missing."""
        if reading.source == FILE_SYSTEMS:
            return self._with_file_systems(reading)
        if reading.source == MD:
            missing = self.expected.missing_arrays(self.now)
            faults = [_array_fault(name, f"the array {name} is not assembled") for name in missing]
            return self._with(reading, faults, self.now.arrays)
        if reading.source == ZFS:
            return self._with_pools(reading)
        return reading

    def _with(self, reading: Reading, missing: list[PartFault], present: Collection[str] | None) -> Reading:
        """Return the reading with the `missing` parts. The earlier faults of a missing part are not over, so the part
        also counts as unknown."""
        standing = _missing_names(self.known, reading.source)
        names = {fault.part.name for fault in missing}
        if present is None:
            return replace(reading, unknown=reading.unknown | standing)
        return replace(
            reading,
            faults=(*reading.faults, *missing),
            well=reading.well | standing.intersection(present),
            unknown=reading.unknown | names,
        )

    def _with_pools(self, reading: Reading) -> Reading:
        """Return the reading with the pools that are missing. `zpool status -x` does not list a healthy pool, nor one
        that is not imported."""
        pools = self.now.pools
        missing = self.expected.missing_pools(self.now)
        faults = [_array_fault(name, f"the pool {name} is not imported") for name in missing]
        if pools and reading.only_faults:
            failing = {fault.part.name for fault in reading.faults}
            standing = (fault.part for fault in self.known.faults if fault.part.source == ZFS)
            of_imported_pools = {part.name for part in standing if _is_imported(part, pools, has_lost=bool(faults))}
            reading = replace(reading, well=frozenset(of_imported_pools - failing), only_faults=False)
        return self._with(reading, faults, pools)

    def _with_file_systems(self, reading: Reading) -> Reading:
        now = self.now
        if now.mounted is None or now.fstab is None:
            return self._with(reading, [], None)
        missing = [entry for entry in now.unmounted() if entry.path in self._needed_mounts]
        missing_pools = self.expected.missing_pools(now)
        faults = _mount_faults([entry for entry in missing if entry.pool not in missing_pools], STORAGE_MISSING)
        faults = [_because_disk_is_gone(each) if each.part.name in self.without_disk else each for each in faults]
        faults += self._data_disk_faults({entry.path for entry in missing})
        reported = {fault.part.name for fault in faults}
        # A container may have the fstab of a machine.
        if not now.is_container:
            absent = [entry for entry in now.unmounted() if entry not in missing and entry.path not in reported]
            faults += _mount_faults(absent, STORAGE_NOT_MOUNTED)
        explained = {clean_line(entry.path, 200) for entry in missing}
        return self._with(replace(reading, unknown=reading.unknown | explained), faults, now.mounted)

    def _data_disk_faults(self, reported: Collection[str]) -> Iterator[PartFault]:
        """Yield the faults of data disks that are missing or no longer mounted. A data disk that is there and was never
        mounted is no fault. It may wait for the next installation, or be named only so that it is erased."""
        on_demand = {entry.path for entry in self.now.fstab or () if not entry.always}
        for path, disk in self.data_disks.items():
            if path in reported or path in on_demand or path in (self.now.mounted or ()):
                continue
            if self.names is not None and self.names.lacks(disk):
                text = clean_line(f"the data disk {disk} of {path} is missing", 400)
                part = _file_system(path, disk, "its data disk is missing")
                yield PartFault(STORAGE_MISSING, replace(part, defect=Defect.DISK_GONE), text)
            elif path in self._needed_mounts:
                yield _not_mounted(STORAGE_MISSING, path, disk)

    def _was_stopped_by_hand(self, array: str) -> bool:
        has_its_disks = any(member in self.devices for member in self.known.holdings.arrays[array])
        return has_its_disks and self._was_well_in_this_boot(array)

    def _was_well_in_this_boot(self, array: str) -> bool:
        parts = (fault.part for fault in self.known.faults if fault.finding != DISK_FULL)
        has_fault = any(array in (part.name, part.group) for part in parts)
        return self.boot_id == self.known.boot_id and not has_fault


def _missing_names(known: NodeParts, source: str) -> frozenset[str]:
    """Return the parts of a source that were missing at the last reading. A suspended pool is there, and unusable."""
    faults = (fault for fault in known.faults if fault.finding == STORAGE_MISSING and fault.part.array is None)
    return frozenset(fault.part.name for fault in faults if fault.part.source == source)


def _is_imported(part: Part, pools: Collection[str], *, has_lost: bool) -> bool:
    if part.kind is PartKind.ARRAY:
        return part.short_name in pools
    if part.group:
        return part.group in pools
    return not has_lost  # version 0.8.0 has not stored the pool of a disk


def _array_fault(name: str, text: str) -> PartFault:
    return PartFault(STORAGE_MISSING, Part(clean_line(name, 80), PartKind.ARRAY), clean_line(text, 400))


def _mount_faults(entries: Collection[FstabEntry], finding: str) -> list[PartFault]:
    """Return the faults of entries that are not mounted. The subvolumes of one disk, or the datasets of one pool, are
    one fault."""
    by_source: dict[str, list[FstabEntry]] = {}
    for entry in sorted(entries, key=lambda each: (len(each.path), each.path)):
        by_source.setdefault(entry.pool or entry.source, []).append(entry)
    faults = []
    for first, *others in by_source.values():
        more = ""
        if len(others) == 1:
            more = f", and neither is {others[0].path}"
        elif others:
            more = f", and neither are {len(others)} more of {first.pool or 'that device'}"
        faults.append(_not_mounted(finding, first.path, first.source, more))
    return faults


def _not_mounted(finding: str, path: str, source: str, more: str = "") -> PartFault:
    part = _file_system(path, source, f"it is not mounted{more}")
    return PartFault(finding, part, clean_line(f"{path} ({source}) is not mounted{more}", 400))


def _because_disk_is_gone(fault: PartFault) -> PartFault:
    reason = ", because the device is gone"
    part = replace(fault.part, detail=fault.part.detail + reason, defect=Defect.DISK_GONE)
    return replace(fault, part=part, text=fault.text + reason)


def _file_system(path: str, source: str, detail: str) -> Part:
    serial = DiskNames("").part(path, source).serial
    return Part(clean_line(path, 200), PartKind.FILE_SYSTEM, serial=serial, detail=clean_line(detail, 400))
