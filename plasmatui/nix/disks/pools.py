"""Find the ZFS pools that a new system would fail to find.

NixOS imports a pool only from the folder `boot.zfs.devNodes` (nixos/modules/tasks/filesystems/zfs.nix). That is
/dev/disk/by-id by default, where udev gives no name to a disk without a serial number, such as many a virtio disk.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from plasmatui.nix.disks.disks import BY_ID_PREFIX, Disk, find_disk
from plasmatui.nix.disks.layout import Layout, LayoutPart

POOL_FOLDERS_NIX_FUNCTION: Final = """(config: let
    zfs = config.boot.zfs or { };
    is_needed = each: each.fsType or "" == "zfs" && !b.elem "nofail" (each.options or [ ]);
    folder = each: let name = b.head (b.split "/" each.device); in
      { inherit name; value = toString (zfs.pools.${name}.devNodes or zfs.devNodes or ""); };
  in b.listToAttrs (map folder (b.filter is_needed (b.attrValues (config.fileSystems or { })))))"""
"""A nix function that returns the folder of each pool that a boot needs. `b` stands for nix's builtins."""


def pool_obstacles(folders: Mapping[str, str], layout: Layout, present_disks: Sequence[Disk]) -> Iterator[str]:
    """Yield why the system would not find a pool on these disks. `folders`: the result of
    `POOL_FOLDERS_NIX_FUNCTION`."""
    for part in layout.disk.values():
        pools = [pool for pool in _pools_directly_on(part) if f"{folders.get(pool, '').rstrip('/')}/" == BY_ID_PREFIX]
        for disk in find_disk(part.device, present_disks):
            if pools and not _has_by_id_name(disk):
                yield (
                    f"it looks for the ZFS pool {pools[0]} only in {folders[pools[0]]}, where {disk.path} has no name "
                    'because it has no serial number. Set boot.zfs.devNodes = "/dev/disk/by-partuuid"'
                )


def _pools_directly_on(disk: LayoutPart) -> list[str]:
    """Return the pools on the disk itself or on its partitions. A device of LUKS, LVM or md has a name by id of its
    own."""
    table = disk.content or LayoutPart()
    partitions = table.partitions.values() if isinstance(table.partitions, dict) else table.partitions
    contents = (table, *(partition.content for partition in partitions))
    return [content.pool for content in contents if content is not None and content.type == "zfs"]


def _has_by_id_name(disk: Disk) -> bool:
    return bool(disk.serial or disk.wwn) or any(link.startswith(BY_ID_PREFIX) for link in disk.links)
