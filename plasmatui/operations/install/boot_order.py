"""Makes the firmware boot the disk that was just installed. What cannot be set is reported in the node's result."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import Final

import msgspec

from plasmatui.bmc.controller import BmcError
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.command import CommandError
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect
from plasmatui.nix import boot_order
from plasmatui.nix.configuration import Configuration
from plasmatui.nix.disks.disks import Disk
from plasmatui.nix.disks.labels import other_disks
from plasmatui.nix.hardware import Hardware
from plasmatui.nix.installer_programs import EFIBOOTMGR
from plasmatui.operations.install.disks import read_disks
from plasmatui.operations.install.hardware import look_at
from plasmatui.operations.install.installer_programs import missing_programs
from plasmatui.operations.power.bootdev import in_mode
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.ssh import installer
from plasmatui.remote.answers import NoAnswerError, until_answered
from plasmatui.text import clean_line

TIMEOUT: Final = 60.0
"""Seconds for one command. Some firmware takes seconds to write a variable."""

STEP: Final = Step(
    "boot-disk",
    "Make the new disk boot first, and clear any boot override that the BMC has kept",
    "efibootmgr in a NixOS installer; bootdev none, or else bootdev disk --persistent",
    30 * TIMEOUT,
    effect=Effect.HARMLESS,
    repeatable=True,
)
_INSTALLERS: Final = (Device.PXE, Device.HTTP, Device.CD)


class Arranged(msgspec.Struct, frozen=True):
    """The outcome of `STEP`. `problems` is for the result. `cold`: the new boot device needs a power cycle."""

    problems: str = ""
    cold: bool = False


def arranged(work: NodeWork) -> Arranged:
    """Return what `STEP` has found, in this run or an earlier one."""
    return work.recall(STEP.id, Arranged) or Arranged()


async def boot_from(work: NodeWork, disks: Sequence[str], configuration: Configuration | None = None) -> None:
    """Run `STEP` for these devices. Without a configuration, the installer has set the firmware's boot order itself."""

    async def arrange() -> None:
        problems, cold = list[str](), False
        try:
            if configuration is not None:
                problems += await until_answered(lambda: _order_firmware(work, disks, configuration))
        except (CommandError, NodeFailedError) as error:
            problems.append(f"Its firmware's boot order was not set, so another disk may boot ({error.message}).")
        try:
            cold = work.node in work.site.inventory().bmcs and await _end_override(work)
        except (BmcError, NodeFailedError) as error:
            way = f"If so, run `plasmatui bootdev disk {work.node} --persistent`."
            problems.append(f"Its BMC may still make it boot the installer ({error.message}). {way}")
        if cold and configuration is None:  # that installer may still write to the disk
            problems.append(f"If it does not boot its new system, run `plasmatui power cycle {work.node}`.")
        work.keep(STEP.id, Arranged(" ".join(problems), cold))

    if work.history.was_begun("reboot") or work.history.was_begun("wait-system"):
        work.done_before(STEP.id)
    else:
        await work.act(STEP.id, arrange)
    unsaved = await asyncio.to_thread(work.site.hosts().keys.problem)
    work.update(message=f"{arranged(work).problems} {unsaved}".strip())


async def _order_firmware(work: NodeWork, disks: Sequence[str], configuration: Configuration) -> tuple[str, ...]:
    """Put these devices before all other disks in the UEFI boot order. Return warnings if that was not achieved. It is
    safe to repeat."""
    host, inventory = installer(work), work.site.inventory()

    async def read(argv: Sequence[str]) -> str:
        if not (ran := await host.run(argv, limit=TIMEOUT, check=True)).out.strip():
            raise NoAnswerError(work.node, argv, ran)  # a boot order made from nothing would drop all other entries
        return ran.out.decode(errors="replace")

    if (hardware := (await look_at(work.node, host, inventory)).hardware).uefi is False:
        return bios_warning(configuration, hardware, await read_disks(work.node, host))
    listed = {disk: await read(boot_order.partitions_argv(disk)) for disk in disks}
    partitions = [each for disk, text in listed.items() for each in boot_order.parse_partitions(disk, text)]
    if not partitions:
        return ()
    missing = await missing_programs(host)

    def located(argv: Sequence[str]) -> Sequence[str]:
        return boot_order.from_new_system(argv) if EFIBOOTMGR in missing else argv

    async def entries() -> boot_order.BootEntries:
        return boot_order.parse_entries(await read(located(boot_order.LIST_ARGV)))

    before = await entries()
    for argv in boot_order.entry_commands(before, partitions, inventory.profile_of(work.node).arch):
        await host.run(located(argv), limit=TIMEOUT, check=True)
    now = await entries()
    if (order := boot_order.wanted_order(now, partitions)) != now.order:
        await host.run(located(boot_order.order_argv(order)), limit=TIMEOUT, check=True)
        now = await entries()
    if now.order != order or not all(map(now.of, partitions)):
        return ("Its firmware did not keep the new boot order. Put the new disk first in the firmware's setup.",)
    if order != before.order:
        work.audit("boot the new disk before other disks", before=",".join(before.order), after=",".join(order))
    work.log(f"The firmware boots {', '.join(disks)} before other disks.")
    for number in order[: order.index(now.of(partitions[0])[0])]:
        work.log(f"This boot entry keeps its place before them: {clean_line(now.entries[number], 200)}")
    return ()


async def _end_override(work: NodeWork) -> bool:
    """Clear an override that would boot the installer again. Return whether the BMC had to be set to the disk for that.

    VirtualBMC 3.3.0 makes the chosen device the domain's only one, and ignores "none". A running domain keeps its old
    device, also through a reboot, and the BMC keeps reporting that.
    """
    bmc = work.controller()
    if (kept := await bmc.boot_device()) is None or kept.device not in _INSTALLERS:
        return False
    with contextlib.suppress(BmcError):
        await bmc.set_boot_device(BootDevice(Device.NONE))
    now = await bmc.boot_device()
    if stays := now is None or now.device in _INSTALLERS:
        disk = BootDevice(Device.DISK, persistent=True, uefi=kept.uefi)
        await bmc.set_boot_device(in_mode(disk, work.node, work.site))
    work.log(f"The BMC had kept the boot device {kept.device}. It is {'the disk' if stays else 'cleared'} now.")
    return stays


def bios_warning(configuration: Configuration, hardware: Hardware, there: Sequence[Disk]) -> tuple[str, ...]:
    """Return a note for a plan if a BIOS, whose order no program can set, may boot another disk."""
    others = [disk.title for disk in other_disks(configuration.layout, there) if disk.parts and not disk.removable]
    if hardware.uefi is not False or not others:
        return ()
    return (f"Its BIOS may boot an old system on {', '.join(others)}. Put the new disk first in the BIOS's setup.",)
