"""Which storage a boot must bring up. Monitoring and the health gate both ask here. Pure functions.

That is only what the node's configuration mounts or imports by itself. What a person unlocks after each boot, and a
pool that a job imports, is never expected.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final

import msgspec

from plasmatui.storage.fstab import FstabEntry
from plasmatui.storage.presence import Presence

_VIRTUAL_DEVICE: Final = re.compile(r"dm-|loop|nbd")


class Holdings(msgspec.Struct, frozen=True, omit_defaults=True):
    """Storage that a node is expected to have. For the first three attributes, see `Presence`.

    `came_up`: the optional mount points that the present boot was seen to bring up. They stay expected if a person
    mounts them again after a repair, unlike those that only an earlier boot has brought up.
    """

    mounted: tuple[str, ...] = ()
    arrays: dict[str, tuple[str, ...]] = {}
    pools: tuple[str, ...] = ()
    came_up: tuple[str, ...] = ()

    def missing_mounts(self, now: Presence) -> list[FstabEntry]:
        return [entry for entry in now.unmounted() if entry.path in self.mounted]

    def missing_arrays(self, now: Presence) -> list[str]:
        if now.arrays is None:
            return []
        # An array without a name of its own may get another number at each boot.
        if len(_of_disks(now.arrays)) >= len(self.arrays):
            return []
        return sorted(self.arrays.keys() - now.arrays.keys())

    def missing_pools(self, now: Presence) -> list[str]:
        if now.pools is None:
            return []
        return sorted(name for name in self.pools if name not in now.pools and now.imports_at_boot(name))

    def present_in(self, now: Presence) -> Holdings:
        """Return the part that the node has now."""
        return Holdings(
            tuple(path for path in self.mounted if path in (now.mounted or ())),
            {name: members for name, members in self.arrays.items() if name in (now.arrays or ())},
            tuple(name for name in self.pools if name in (now.pools or ())),
        )


def expected_storage(now: Presence, earlier: Holdings, data_disks: Collection[str] = ()) -> Holdings:
    """Return the storage that a boot of this node must bring up.

    Args:
        earlier: the answer at the last reading. What has gone missing since stays expected.
        data_disks: mount points that the inventory names.
    """
    arrays = _expected_arrays(now, earlier)
    if now.mounted is None or now.fstab is None:
        return Holdings(earlier.mounted, arrays, _expected_pools(now, earlier, earlier.mounted), earlier.came_up)
    optional = now.optional_paths(data_disks)
    required = {entry.path for entry in now.fstab if entry.always} - optional
    came_up_by_itself = optional.intersection(now.mounted) - now.mounted_by_hand
    is_gone = optional.intersection(earlier.mounted).difference(now.mounted)
    mounted = tuple(sorted(required | came_up_by_itself | is_gone))
    came_up = tuple(sorted(came_up_by_itself | is_gone.intersection(earlier.came_up)))
    return Holdings(mounted, arrays, _expected_pools(now, earlier, mounted), came_up)


def _expected_arrays(now: Presence, earlier: Holdings) -> dict[str, tuple[str, ...]]:
    if now.arrays is None:
        return earlier.arrays
    gone = {name: earlier.arrays[name] for name in earlier.missing_arrays(now)}
    return _of_disks({**gone, **now.arrays})


def _of_disks(arrays: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """udev assembles an array of disks at each boot. One of unlocked devices or of images may need a person first, so
    only the file system on it counts."""
    return {
        name: members for name, members in arrays.items() if not members or not all(map(_VIRTUAL_DEVICE.match, members))
    }


def _expected_pools(now: Presence, earlier: Holdings, mounted: Collection[str]) -> tuple[str, ...]:
    if now.pools is None:
        return earlier.pools
    seen = {name for name in now.pools.union(earlier.pools) if now.imports_at_boot(name)}
    needed = {entry.pool for entry in now.fstab or () if entry.pool and entry.path in mounted}
    return tuple(sorted(seen | needed))


def lost(expected: Holdings, now: Presence) -> dict[str, str]:
    """Return a sentence for each thing that a node lacks after a change, by its name."""
    found = {name: f"the array {name} is not assembled any more" for name in expected.missing_arrays(now)}
    found |= {name: f"the pool {name} is not imported any more" for name in expected.missing_pools(now)}
    for entry in expected.missing_mounts(now):
        if entry.pool not in found:
            found[entry.path] = f"{entry.path} ({entry.source}) is not mounted any more"
    return found


def units_of_optional_storage(expected: Holdings, now: Presence) -> frozenset[str]:
    """Return the units that may fail at a boot, because they belong only to file systems that are not expected."""
    entries = [entry for entry in now.fstab or () if entry.always]
    needed = {unit for entry in entries if entry.path in expected.mounted for unit in entry.units}
    return frozenset(unit for entry in entries for unit in entry.units) - needed
