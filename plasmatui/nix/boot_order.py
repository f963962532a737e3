"""Commands that make UEFI firmware boot a newly installed disk before any other disk. They run in the installer.

A generated system puts GRUB at the path for removable media, and writes no boot entry. Firmware then prefers an old
system on another disk, and some firmware does not look at that path by itself. Formats: efibootmgr(8), lsblk(8).
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

LABEL: Final = "NixOS (plasmatui)"
LIST_ARGV: Final = ("efibootmgr", "--verbose")

_ESP: Final = "c12a7328-f81f-11d2-ba4b-00a0c93ec93b"
_ENTRY: Final = re.compile(r"^Boot([0-9A-F]{4})[* ] (.*)$", re.MULTILINE)
_ORDER: Final = re.compile(r"^BootOrder: ([0-9A-F,]*)", re.MULTILINE)
_PARTITION: Final = re.compile(rf"^\S*?([0-9]+) {_ESP} ([0-9a-f-]{{36}})$", re.MULTILINE)
_NETWORK: Final = re.compile(r"\bMAC\(")


@dataclass(frozen=True)
class SystemPartition:
    """An EFI system partition: its disk's device, its number on that disk, and its UUID."""

    disk: str
    number: str
    uuid: str


@dataclass(frozen=True)
class BootEntries:
    """The firmware's entries, each as label and device path by its number, and the order in which it tries them."""

    entries: dict[str, str]
    order: tuple[str, ...]

    def of(self, partition: SystemPartition) -> list[str]:
        """Return the numbers of the entries that boot from a partition."""
        return [number for number, text in self.entries.items() if partition.uuid in text.lower()]


def partitions_argv(disk: str) -> tuple[str, ...]:
    return ("lsblk", "--raw", "--noheadings", "--output", "NAME,PARTTYPE,PARTUUID", disk)


def parse_partitions(disk: str, output: str) -> list[SystemPartition]:
    """Return the EFI system partitions in the output of `partitions_argv`."""
    return [SystemPartition(disk, number, uuid) for number, uuid in _PARTITION.findall(output)]


def parse_entries(output: str) -> BootEntries:
    """Parse the output of `LIST_ARGV`."""
    order = _ORDER.search(output)
    return BootEntries(dict(_ENTRY.findall(output)), tuple(filter(None, order[1].split(","))) if order else ())


def entry_commands(now: BootEntries, partitions: Sequence[SystemPartition], arch: str) -> list[tuple[str, ...]]:
    """Return the commands that delete our entries of earlier installations, and give each partition an entry."""
    current = {number for partition in partitions for number in now.of(partition)}
    stale = [number for number, text in now.entries.items() if text.startswith(LABEL) and number not in current]
    loader = rf"\EFI\BOOT\BOOT{'AA64' if arch == 'arm64' else 'X64'}.EFI"
    create = ("efibootmgr", "--quiet", "--create-only", "--label", LABEL, "--loader", loader)
    return [
        *(("efibootmgr", "--quiet", "--delete-bootnum", "--bootnum", number) for number in stale),
        *((*create, "--disk", each.disk, "--part", each.number) for each in partitions if not now.of(each)),
    ]


def wanted_order(now: BootEntries, partitions: Sequence[SystemPartition]) -> tuple[str, ...]:
    """Return the order with the partitions' entries before all disks. Network cards that are first stay first: a
    machine without a BMC reaches its installer only that way. Numbers without an entry are dropped, since efibootmgr
    refuses an order that has one."""
    ours = [number for partition in partitions for number in now.of(partition)]
    alive = [number for number in now.order if number in now.entries]
    others = [number for number in alive if number not in ours]
    is_network = [bool(_NETWORK.search(now.entries[number])) for number in alive]
    leading = is_network.index(False) if False in is_network else len(others)
    return (*others[:leading], *ours, *others[leading:])


def order_argv(order: Sequence[str]) -> tuple[str, ...]:
    return ("efibootmgr", "--quiet", "--bootorder", ",".join(order))
