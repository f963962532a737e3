"""Find disks that an installation would change through a volume group, an array or a pool, although they are not wiped.

A group that loses a disk loses data on its other disks, too. And if a group with a name of the layout exists on any
disk, disko uses that one and creates none (lib/types/lvm_vg.nix, mdadm.nix and zpool.nix of disko 1.13).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from plasmatui.nix.disks.disks import Disk, Group, GroupKind, find_disk
from plasmatui.nix.disks.labels import other_disks
from plasmatui.nix.disks.layout import Layout, Part


def group_clashes(layout: Layout, there: Sequence[Disk]) -> Iterator[tuple[Disk, Group, str]]:
    """Yield each endangered disk with its group, and the end of a sentence about that group."""
    wiped = [disk for device in layout.devices if device.destroy for disk in find_disk(device.device, there)]
    lost = {(group.kind, group.id): disk for disk in wiped for group in disk.groups}
    new_names = set(_names(layout, (part for part in layout.disk.values() if part.destroy)))
    all_names = set(_names(layout, layout.disk.values()))
    spared = [(disk, all_names) for disk in other_disks(layout, there)]
    for part in layout.disk.values():
        if not part.destroy:
            own_names = set(_names(layout, [part])) - new_names
            spared += [(disk, all_names - own_names) for disk in find_disk(part.device, there)]
    for disk, names in spared:
        for group in disk.groups:
            if group.id and (partner := lost.get((group.kind, group.id))):
                yield disk, group, f"which is also on {partner.path}, and would be destroyed with it"
            elif (group.kind, group.name) in names:
                yield disk, group, "and the new layout uses the same name, so it could be used by mistake"
            elif group.kind is GroupKind.LVM and not group.id and group.kind in dict([*lost, *names]):
                yield disk, group, "and `pvs` does not show whether the installation would change that group"


def _names(layout: Layout, disks: Iterable[Part]) -> Iterator[tuple[GroupKind, str]]:
    """Yield the groups that the layout puts on these disks, also on top of other groups."""
    for part in (part for disk in disks for part in disk.walk()):
        for type_, kind, key, groups in (
            ("lvm_pv", GroupKind.LVM, part.vg, layout.lvm_vg),
            ("mdraid", GroupKind.MD, part.name, layout.mdadm),
            ("zfs", GroupKind.ZFS, part.pool, {}),
        ):
            if part.type == type_:
                yield kind, key
                yield from _names(layout, [groups.get(key, Part())])
        if "btrfs" in (part.type, part.format):
            labels = re.findall(r"""(?:^| )(?:-L ?|--label[ =])["']?([^ "']+)""", part.arguments)
            yield from ((GroupKind.BTRFS, label) for label in labels)


def disks_in_arguments(layout: Layout, there: Sequence[Disk]) -> list[Disk]:
    """Return other disks that the layout hands to a program such as mkfs.btrfs, whole or by a partition."""
    words = " ".join(f"{part.device} {part.arguments}" for part in layout.walk())
    return [
        disk
        for disk in other_disks(layout, there)
        if any(
            re.search(rf"{re.escape(name)}(?:(?:-part|p|(?<!\d))\d+)?(?![\w.:-])", words)
            for name in (disk.path, *disk.links)
        )
    ]
