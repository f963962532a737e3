"""Which storage a node should have. Pure functions.

The module answers two questions. `expected_storage` says what a boot must bring up, and both monitoring and the health
gate ask it. `manual_mounts_to_keep` says what else must not vanish while the node runs.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final

import msgspec

from plasmatui.storage.fstab import FstabEntry
from plasmatui.storage.presence import StoragePresence

_VIRTUAL_DEVICE_RE: Final = re.compile(r"dm-|loop|nbd")


class Holdings(msgspec.Struct, frozen=True, omit_defaults=True):
    """The mounts, md arrays and ZFS pools that a node is expected to have. For `mounted`, `arrays` and `pools`, see
    `StoragePresence`.

    `came_up`: the mount points that at least one boot has mounted automatically.
    """

    mounted: tuple[str, ...] = ()
    arrays: dict[str, tuple[str, ...]] = {}
    pools: tuple[str, ...] = ()
    came_up: tuple[str, ...] = ()

    def missing_mounts(self, now: StoragePresence) -> list[FstabEntry]:
        return [entry for entry in now.unmounted_entries() if entry.path in self.mounted]

    def missing_arrays(self, now: StoragePresence) -> list[str]:
        if now.arrays is None:
            return []
        # An array without a name of its own may get another number at each boot.
        if len(_arrays_on_real_disks(now.arrays)) >= len(self.arrays):
            return []
        return sorted(self.arrays.keys() - now.arrays.keys())

    def missing_pools(self, now: StoragePresence) -> list[str]:
        if now.pools is None:
            return []
        return sorted(name for name in self.pools if name not in now.pools and now.imports_at_boot(name))

    def present_in(self, now: StoragePresence) -> Holdings:
        """Return the expected mounts, arrays and pools that are present in `now`."""
        return Holdings(
            tuple(path for path in self.mounted if path in (now.mounted or ())),
            {name: members for name, members in self.arrays.items() if name in (now.arrays or ())},
            tuple(name for name in self.pools if name in (now.pools or ())),
        )


def expected_storage(now: StoragePresence, earlier: Holdings, data_disks: Collection[str] = ()) -> Holdings:
    """Return the storage that a boot of this node must bring up.

    That is what its configuration requires, and each optional file system that a boot has once brought up. What only a
    person or a job has ever mounted or imported is not expected.

    Args:
        earlier: this function's result for the last reading. What has gone missing since stays expected.
        data_disks: mount points that the inventory names.
    """
    arrays = _expected_arrays(now, earlier)
    if now.mounted is None or now.fstab is None:
        return Holdings(earlier.mounted, arrays, _expected_pools(now, earlier, earlier.mounted), earlier.came_up)
    optional = now.optional_paths(data_disks)
    required = {entry.path for entry in now.fstab if entry.mounts_at_boot} - optional
    configured = required | optional
    needs_person = {path for path, by_hand in now.mounted_by_hand.items() if by_hand.needs_person}
    came_up_now = configured.intersection(now.mounted).difference(now.mounted_by_hand)
    came_up = came_up_now | (configured.intersection(earlier.came_up) - needs_person)
    mounted = tuple(sorted(required | came_up))
    return Holdings(mounted, arrays, _expected_pools(now, earlier, mounted), tuple(sorted(came_up)))


def manual_mounts_to_keep(
    now: StoragePresence, earlier: Mapping[str, tuple[str, ...]], devices: Collection[str]
) -> dict[str, tuple[str, ...]]:
    """Return the manually mounted file systems that are expected to stay, as a map from mount point to disks.

    The person may unmount one again, or unplug a USB disk. So one that is gone stays in the result only if a built-in
    disk has gone with it.

    Args:
        earlier: this function's result for the last reading of the same boot.
        devices: the kernel's names of the node's disks. Empty if they could not be read.
    """
    if now.mounted is None or not devices:
        return dict(earlier)
    vanished = {path: disks for path, disks in earlier.items() if not set(disks).issubset(devices)}
    mounted = {path: each.built_in_disks or earlier.get(path, ()) for path, each in now.mounted_by_hand.items()}
    return {path: disks for path, disks in (vanished | mounted).items() if disks}


def _expected_arrays(now: StoragePresence, earlier: Holdings) -> dict[str, tuple[str, ...]]:
    if now.arrays is None:
        return earlier.arrays
    gone = {name: earlier.arrays[name] for name in earlier.missing_arrays(now)}
    return _arrays_on_real_disks({**gone, **now.arrays})


def _arrays_on_real_disks(arrays: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Return the md arrays that have at least one real disk, which udev assembles at each boot. An array of unlocked
    LUKS devices or disk images may need manual steps first, so only its file system is checked."""
    return {
        name: members
        for name, members in arrays.items()
        if not members or not all(map(_VIRTUAL_DEVICE_RE.match, members))
    }


def _expected_pools(now: StoragePresence, earlier: Holdings, mounted: Collection[str]) -> tuple[str, ...]:
    if now.pools is None:
        return earlier.pools
    seen = {name for name in now.pools.union(earlier.pools) if now.imports_at_boot(name)}
    needed = {entry.pool for entry in now.fstab or () if entry.pool and entry.path in mounted}
    return tuple(sorted(seen | needed))


def lost(expected: Holdings, now: StoragePresence) -> dict[str, str]:
    """Return a message for each expected array, pool or mount that is missing in `now`, keyed by its name or mount
    point."""
    found = {name: f"the array {name} is not assembled any more" for name in expected.missing_arrays(now)}
    found |= {name: f"the pool {name} is not imported any more" for name in expected.missing_pools(now)}
    for entry in expected.missing_mounts(now):
        if entry.pool not in found:
            found[entry.path] = f"{entry.path} ({entry.source}) is not mounted any more"
    return found


def units_of_optional_storage(expected: Holdings, now: StoragePresence) -> frozenset[str]:
    """Return the units that may fail at a boot, because they belong only to file systems that are not expected."""
    entries = [entry for entry in now.fstab or () if entry.mounts_at_boot]
    needed = {unit for entry in entries if entry.path in expected.mounted for unit in entry.boot_units}
    return frozenset(unit for entry in entries for unit in entry.boot_units) - needed
