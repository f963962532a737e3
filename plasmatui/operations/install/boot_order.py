"""Makes the firmware boot the disk that was just installed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from plasmatui.model.command import CommandError
from plasmatui.nix import boot_order
from plasmatui.nix.configuration import Configuration
from plasmatui.nix.disks.disks import Disk
from plasmatui.nix.disks.labels import other_disks
from plasmatui.nix.hardware import Hardware
from plasmatui.operations.runner.ssh import installer
from plasmatui.operations.runner.work import NodeWork

TIMEOUT: Final = 60.0
"""Seconds for one command. Some firmware takes seconds to write a variable."""


async def boot_from(work: NodeWork, disks: Sequence[str]) -> None:
    """Put these devices before all other disks in the UEFI boot order. Never fails: the firmware may find the disk by
    itself, and the steps that follow see what it boots."""

    async def run(argv: Sequence[str]) -> str:
        return (await installer(work).run(argv, limit=TIMEOUT, check=True)).out.decode(errors="replace")

    try:
        before = boot_order.parse_entries(await run(boot_order.LIST_ARGV))
        partitions = [
            partition
            for disk in disks
            for partition in boot_order.parse_partitions(disk, await run(boot_order.partitions_argv(disk)))
        ]
        if not partitions:
            return
        for argv in boot_order.entry_commands(before, partitions, work.site.inventory().profile_of(work.node).arch):
            await run(argv)
        now = boot_order.parse_entries(await run(boot_order.LIST_ARGV))
        if (order := boot_order.wanted_order(now, partitions)) != now.order:
            await run(boot_order.order_argv(order))
    except CommandError as error:  # also on a machine that boots by BIOS
        work.log(f"The firmware's boot order stays as it is: {error.message}")
        return
    if order != before.order:
        work.audit("boot the new disk before other disks", before=",".join(before.order), after=",".join(order))
    work.log(f"The firmware boots {', '.join(disks)} before other disks.")


def bios_warning(configuration: Configuration, hardware: Hardware, there: Sequence[Disk]) -> tuple[str, ...]:
    """Return a note for a plan if a BIOS, whose order no program can set, may boot another disk."""
    others = [disk.title for disk in other_disks(configuration.layout, there) if disk.parts and not disk.removable]
    if hardware.uefi is not False or not others:
        return ()
    return (f"Its BIOS may boot an old system on {', '.join(others)}. Put the new disk first in the BIOS's setup.",)
