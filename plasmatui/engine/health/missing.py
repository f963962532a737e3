"""Add to a node's readings the file systems, arrays and pools that it should have, and lacks. Pure functions."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from plasmatui.checks.filesystems import FILE_SYSTEMS
from plasmatui.engine.health.part_faults import NodeParts
from plasmatui.model.health import STORAGE_MISSING
from plasmatui.model.parts import Part, PartFault, PartKind, Reading
from plasmatui.nix.mirrors import MD, ZFS, DiskNames
from plasmatui.storage.presence import FstabEntry, Holdings, Presence
from plasmatui.text import clean_line


@dataclass(frozen=True)
class Comparison:
    """One reading of a node, beside what is expected of it.

    Attributes:
        data_disks: those of the inventory, by mount point.
        devices: the kernel's names of the node's disks and partitions.
        names: None if the lasting names of the disks could not be read.
    """

    known: NodeParts
    now: Presence
    boot_id: str
    data_disks: Mapping[str, str]
    devices: Collection[str]
    names: DiskNames | None

    def holdings(self) -> Holdings:
        """Return what the node is expected to have from now on: what it has, and what is missing."""
        before, now = self.known.holdings, self.now
        arrays = before.arrays
        if now.arrays is not None:
            arrays = {name: before.arrays[name] for name in self._missing_arrays()} | dict(now.arrays)
        pools = before.pools
        configured = before.configured_pools
        if now.pools is not None:
            pools = tuple(sorted(now.pools.union(self._missing_pools())))
            # A pool that has left the configuration stays imported until the next boot.
            configured = tuple(sorted(now.configured_pools | now.pools.intersection(configured)))
        seen_mounted = {*before.mounted, *(now.mounted or ())}
        if_seen = set(self.data_disks)
        if now.is_container:
            if_seen.update(entry.path for entry in now.fstab or ())
        return Holdings(tuple(sorted(seen_mounted & if_seen)), arrays, pools, configured)

    def completed(self, reading: Reading) -> Reading:
        """Return a source's reading with what is missing."""
        if reading.source == FILE_SYSTEMS:
            return self._with_file_systems(reading)
        if reading.source == MD:
            faults = [_array_fault(name, f"the array {name} is not assembled") for name in self._missing_arrays()]
            return self._with(reading, faults, self.now.arrays)
        if reading.source == ZFS:
            return self._with_pools(reading)
        return reading

    def _with(self, reading: Reading, missing: list[PartFault], present: Collection[str] | None) -> Reading:
        """The earlier faults of a missing part are not over, so the part also counts as unknown."""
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
        """`zpool status -x` is silent of a pool that is well, and also of one that is not imported."""
        pools = self.now.pools
        faults = [_array_fault(name, f"the pool {name} is not imported") for name in self._missing_pools()]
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
        missing_pools = self._missing_pools()
        by_source: dict[str, list[FstabEntry]] = {}
        unmounted = sorted(self._unmounted(), key=lambda entry: (len(entry.path), entry.path))
        for entry in unmounted:
            if entry.pool not in missing_pools:
                by_source.setdefault(entry.pool or entry.source, []).append(entry)
        faults = [_mount_fault(entries) for entries in by_source.values()]
        faults += self._data_disk_faults({entry.path for entry in unmounted})
        explained = {clean_line(entry.path, 200) for entry in unmounted}
        return self._with(replace(reading, unknown=reading.unknown | explained), faults, now.mounted)

    def _unmounted(self) -> list[FstabEntry]:
        """A container may have the fstab of a machine. Only what it has mounted before counts there."""
        entries = self.now.unmounted()
        if self.now.is_container:
            return [entry for entry in entries if entry.path in self.known.holdings.mounted]
        return entries

    def _data_disk_faults(self, reported: Collection[str]) -> Iterator[PartFault]:
        """A data disk that is there and was never mounted is no fault. It may wait for the next installation, or be
        named only so that it is erased."""
        on_demand = {entry.path for entry in self.now.fstab or () if not entry.always}
        for path, disk in self.data_disks.items():
            if path in reported or path in on_demand or path in (self.now.mounted or ()):
                continue
            if self.names is not None and self.names.lacks(disk):
                yield _file_system_fault(path, disk, f"the data disk {disk} of {path} is not there")
            elif path in self.known.holdings.mounted:
                yield _file_system_fault(path, disk, f"{path} ({disk}) is not mounted")

    def _missing_arrays(self) -> list[str]:
        before = self.known.holdings
        missing = []
        for name in before.missing_arrays(self.now):
            has_its_disks = any(member in self.devices for member in before.arrays[name])
            was_stopped_by_hand = has_its_disks and self._was_well_in_this_boot(name)
            if not was_stopped_by_hand:
                missing.append(name)
        return missing

    def _missing_pools(self) -> list[str]:
        """A pool that loses its disks stays listed until the next boot. Only a person takes it off the list."""
        if self.now.pools is None:
            return []
        gone = self.known.holdings.missing_pools(self.now)
        missing = {name for name in gone if not self._was_well_in_this_boot(name)}
        missing |= {entry.pool for entry in self._unmounted() if entry.pool} - self.now.pools
        return sorted(missing)

    def _was_well_in_this_boot(self, array: str) -> bool:
        has_fault = any(array in (fault.part.name, fault.part.group) for fault in self.known.faults)
        return self.boot_id == self.known.boot_id and not has_fault


def _missing_names(known: NodeParts, source: str) -> frozenset[str]:
    """Return the parts of a source that were missing at the last reading."""
    faults = (fault for fault in known.faults if fault.finding == STORAGE_MISSING)
    return frozenset(fault.part.name for fault in faults if fault.part.source == source)


def _is_imported(part: Part, pools: Collection[str], *, has_lost: bool) -> bool:
    if part.kind is PartKind.ARRAY:
        return part.short_name in pools
    if part.group:
        return part.group in pools
    return not has_lost  # version 0.8.0 has not stored the pool of a disk


def _array_fault(name: str, text: str) -> PartFault:
    return PartFault(STORAGE_MISSING, Part(clean_line(name, 80), PartKind.ARRAY), clean_line(text, 400))


def _mount_fault(entries: list[FstabEntry]) -> PartFault:
    """The subvolumes of one disk, or the datasets of one pool, are one fault."""
    first, *others = entries
    text = f"{first.path} ({first.source}) is not mounted"
    if others:
        text += f", and neither are {len(others)} more of {first.pool or 'that device'}"
    return _file_system_fault(first.path, first.source, text)


def _file_system_fault(path: str, source: str, text: str) -> PartFault:
    serial = DiskNames("").part(path, source).serial
    part = Part(clean_line(path, 200), PartKind.FILE_SYSTEM, serial=serial)
    return PartFault(STORAGE_MISSING, part, clean_line(text, 400))
