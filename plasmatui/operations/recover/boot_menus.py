"""Reads the boot menus on a node's disks from its installer, and selects an entry for one boot.

Each file system is mounted at the installer's /boot for one command, so that the commands for a running system work
there. Only GRUB's is ever mounted for writing.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from plasmatui.model.command import Completed
from plasmatui.nix import boot_entries, boot_loader, grub
from plasmatui.nix.boot_loader import Kind, Loader
from plasmatui.nix.disks.disks import Disk, FileSystem, find_disk, is_lasting
from plasmatui.nix.fallback_entries import system_of_entry
from plasmatui.operations.install.disks import read_disks
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.remote.batch import Guard, ask_batch
from plasmatui.remote.retrying import ask
from plasmatui.text import last_lines

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

TIMEOUT: Final = 90.0
"""Seconds for one file system: as long as systemd gives a mount (DefaultTimeoutStartSec)."""

_READ_ONLY: Final = {"vfat": "ro", "ext2": "ro", "ext3": "ro,noload", "ext4": "ro,noload", "xfs": "ro,norecovery"}
"""Mount options by file system. With `ro` alone, Linux would replay a journal (ext4(5), xfs(5))."""

_ENTER_ROOT: Final = ("sh", "-c", f"test ! -e /boot{grub.MENU} || mount --bind /boot/boot /boot")
"""Mounts the directory `boot` of the mounted file system over /boot. GRUB's /boot may be a directory of the root file
system."""

_UNMOUNT: Final = ("umount", "/boot")


@dataclass(frozen=True)
class Menu:
    """A boot menu, and the file system that holds it. A mirror has one on each disk."""

    place: FileSystem
    loader: Loader

    @property
    def systems(self) -> frozenset[str]:
        return frozenset(map(system_of_entry, self.loader.entries))


async def read_menus(
    host: Host, disk_names: Sequence[str], known_systems: Collection[str], expected: str = ""
) -> list[Menu]:
    """Return the menus of the node's own installation, the most recent first. Another disk may hold an old one.

    Args:
        disk_names: the node's `disks` in the inventory. known_systems: those that the node is known to have had.
        expected: the system that it was last known to boot next. The menu of a former boot loader lacks it.

    Raises:
        NodeFailedError: there is no such menu, or it is not clear which one is the node's.
    """
    disks = [disk for disk in await read_disks(host.node, host) if not disk.virtual and not disk.shared]
    own_disks = disks
    if disk_names and all(map(is_lasting, disk_names)):
        own_disks = [disk for name in disk_names for disk in find_disk(name, disks)]

    def known(menus: list[Menu]) -> list[Menu]:
        return [menu for menu in menus if not menu.systems.isdisjoint(known_systems)]

    def current(menus: list[Menu]) -> list[Menu]:
        return [menu for menu in menus if expected in menu.systems]

    menus = await _menus_on(host, own_disks, ("vfat",), expected)
    if not menus or (expected and not current(menus)):
        menus += await _menus_on(host, own_disks, _READ_ONLY.keys() - {"vfat"}, expected)
    if not menus:
        other_disks = [disk for disk in disks if disk not in own_disks]
        menus = known(await _menus_on(host, other_disks, ("vfat",), expected))
    if not menus:
        why = "its disks have no readable menu of GRUB or systemd-boot" if own_disks else "its disk is missing"
        raise _error(host, why)
    menus = sorted(current(menus) or known(menus) or menus, key=lambda menu: menu.loader.progress, reverse=True)
    if any(menu.systems.isdisjoint(menus[0].systems) for menu in menus):
        places = " and ".join(menu.place.path for menu in menus)
        raise _error(host, f"{places} belong to different installations. Name its `disks` by /dev/disk/by-id")
    return menus


async def _menus_on(host: Host, disks: Iterable[Disk], kinds: Collection[str], expected: str) -> list[Menu]:
    menus = []
    places = dict.fromkeys(place for disk in disks for place in disk.file_systems if place.kind in kinds)
    # On RAID, GRUB cannot clear its choice. That does no harm here, since the default does not boot anyway.
    programs = [("true",) if argv == grub.STORAGE_ARGV else argv for argv in boot_loader.ARGVS]
    for place in places:
        results = await _while_mounted(host, place, _READ_ONLY[place.kind], programs)
        found = boot_loader.parse_loader([each.out for each in results], expected) if results else Loader()
        if any(entry.number for entry in found.entries):
            menus.append(Menu(place, found))
    return menus


async def select_once(host: Host, menus: Sequence[Menu], entry_id: str) -> None:
    """Select an entry of the first menu for the next boot, and read that back. Raises `NodeFailedError`."""
    if obstacle := menus[0].loader.obstacle:
        raise _error(host, obstacle)
    if menus[0].loader.kind is Kind.SYSTEMD_BOOT:
        await _select_in_firmware(host, entry_id)
        return
    # The firmware may start the GRUB of any disk of a mirror, and one of those disks may be failing.
    copies = [menu for menu in menus if any(entry.id == entry_id for entry in menu.loader.entries)]
    failures = []
    for menu in copies:
        try:
            await _select_in_grub(host, menu, entry_id)
        except NodeFailedError as error:
            failures.append(error)
    if len(failures) == len(copies):
        raise failures[0]


async def _select_in_firmware(host: Host, entry_id: str) -> None:
    value = boot_entries.once_variable(entry_id)
    ran = await ask(host, boot_entries.WRITE_ONCE_ARGV, input=value, limit=TIMEOUT)
    if ran.out != value:
        raise _error(host, f"its EFI variables cannot be written ({' '.join(last_lines(ran.err))})")


async def _select_in_grub(host: Host, menu: Menu, entry_id: str) -> None:
    try:
        choose = menu.loader.once_argv(entry_id)
    except ValueError as error:
        raise _error(host, str(error)) from error
    results = await _while_mounted(host, menu.place, "rw", (choose, grub.ENVIRONMENTS_ARGV))
    if not results:
        raise _error(host, f"{menu.place.path} cannot be mounted for writing")
    written, block = results
    if grub.next_entries(block.out.decode(errors="replace")) != (entry_id,):
        cause = " ".join(last_lines(written.err)) or "it does not keep what was written"
        raise _error(host, f"GRUB's environment on {menu.place.path} cannot be written ({cause})")


async def _while_mounted(
    host: Host, place: FileSystem, options: str, programs: Sequence[Sequence[str]]
) -> list[Completed]:
    """Return the results of the programs, or none if the file system cannot be mounted."""
    mount = Guard(("mount", "-t", place.kind, "-o", options, "--", place.path, "/boot"))
    before = (("mkdir", "-p", "/boot"), mount, _ENTER_ROOT)
    after = (_UNMOUNT, _UNMOUNT)  # `_ENTER_ROOT` may have added a second mount
    results = await ask_batch(host, (*before, *programs, *after), limit=TIMEOUT)
    return results[len(before) : len(before) + len(programs)]


def _error(host: Host, why: str) -> NodeFailedError:
    return NodeFailedError("bootloader-failed", f"{host.node}: {why}")
