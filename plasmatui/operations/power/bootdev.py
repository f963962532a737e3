"""Sets the boot override, reads it back and compares."""

from __future__ import annotations

import time
from collections.abc import Callable

import msgspec

from plasmatui.bmc.controller import InPostError
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.event import BootDeviceSeen, FindingCleared, FindingRaised
from plasmatui.model.findings import FINDINGS
from plasmatui.model.node import Finding
from plasmatui.model.operation import BootDeviceOrder, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import StepResult
from plasmatui.operations.kind import does
from plasmatui.operations.power import virtual_cd
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.timeouts import ASK_LIMIT

UNVERIFIED = "unverified: the BMC cannot report it"
NO_MODE = "the BMC cannot set the firmware mode, so the machine boots in the mode that its firmware is set to"
UNKNOWN_MODE = "no firmware mode is known. A UEFI machine needs --uefi, or `firmware: uefi` in the inventory"
KEPT_BIOS = "it boots in BIOS mode, as before. A UEFI machine needs --uefi, or `firmware: uefi` in the inventory"
IN_POST = "the BMC accepts no boot override during the self-test, so the override is set while the machine is off"
KEPT = "the BMC applies the override to every boot, not only the next. Run `plasmatui bootdev none` after the boot"

READ_OVERRIDE = "read-override"
"""The id of the step "read-boot" in an operation that also reboots, where the reading of the boot id has that name."""


def steps(order: BootDeviceOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: read, set, read back."""
    return override_steps(order.boot, node, site)


def override_steps(boot: BootDevice, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that set a boot override and read it back."""
    boot = in_mode(boot, node, site)
    read = site.machines.describe(node, "bootdev")
    limit = ASK_LIMIT if boot.image is None else 2 * ASK_LIMIT  # BMCs read from an image before they accept it
    set_ = f"Set the boot device to {_plan_text(boot)}"
    return (
        Step("read-boot", "Read the boot device", read, ASK_LIMIT, phase=Phase.BOOT),
        Step("set-boot", set_, site.machines.describe(node, boot), limit, effect=Effect.HARMLESS, repeatable=True),
        Step("verify-boot", "Read it back and compare", read, ASK_LIMIT),
    )


def level(order: BootDeviceOrder) -> int:
    return 2 if order.boot.persistent else 1


def _plan_text(boot: BootDevice) -> str:
    if boot.device is Device.NONE:
        return "none (no override)" + (", and eject the virtual CD" if boot.image == "" else "")
    mode = {True: ", UEFI", False: ", BIOS mode", None: ""}[boot.uefi]
    image = f", with {boot.image}" if boot.image else ""
    return f"{boot.device} for {'every boot' if boot.persistent else 'the next boot'}{mode}{image}"


def in_mode(boot: BootDevice, node: str, site: Site) -> BootDevice:
    """Return the override with the node's firmware mode from the inventory, unless it has one already."""
    bmc = site.inventory().bmcs.get(node)
    if boot.uefi is not None or boot.device is Device.NONE or bmc is None or not bmc.firmware:
        return boot
    return msgspec.structs.replace(boot, uefi=bmc.firmware == "uefi")


@does(BootDeviceOrder, steps, level=level, resumes=False)
async def set_boot_device(work: NodeWork, order: BootDeviceOrder) -> None:
    """Set the override and read it back. If the BMC cannot report it, it stays unverified, which is not a failure."""
    work.update(message=await override(work, order.boot, work.update))


async def override(work: NodeWork, wanted: BootDevice, tell: Callable[..., None], *, restarts: bool = False) -> str:
    """Run the steps of `override_steps`. If neither the operation nor the inventory sets a firmware mode, the BMC's
    mode is kept.

    Some BMCs (sushy-emulator) have no one-time override. Their permanent one is accepted, and the returned note says
    so.

    Args:
        tell: called with the override in words, as it was `before` and is `after`.
        restarts: the caller restarts the machine next. It sets the override itself if `IN_POST` is returned.

    Returns:
        A note for the user, "" for none.

    Raises:
        NodeFailedError: "override-reverted": the BMC reports another device or mode than was set.
    """
    wanted = in_mode(wanted, work.node, work.site)
    chosen = wanted.uefi
    before = await _read(work, READ_OVERRIDE if work.is_planned(READ_OVERRIDE) else "read-boot")
    tell(before=words(before))
    if chosen is None and before is not None:
        wanted = msgspec.structs.replace(wanted, uefi=before.uefi)
    in_post = False

    async def set_it() -> None:
        nonlocal in_post
        try:
            await virtual_cd.set_boot_device(work, wanted)
        except InPostError:
            if not restarts:
                raise
            in_post = True

    await work.act("set-boot", set_it)
    if in_post:
        work.amend(StepResult.SKIPPED, IN_POST)
        work.skip("verify-boot", IN_POST)
        return IN_POST
    seen = await _read(work, "verify-boot")
    if seen is None:
        tell(after=words(wanted))
        work.tell(BootDeviceSeen(wanted, None))
        return UNVERIFIED
    unknown = wanted.uefi is None and seen.uefi is False
    if unknown:  # IPMI cannot leave the mode open: its bit was clear, which on this BMC means nothing
        seen = msgspec.structs.replace(seen, uefi=None)
    tell(after=words(seen))
    kept = not wanted.persistent and same(msgspec.structs.replace(wanted, persistent=True), seen)
    if kept or same(wanted, seen):
        work.tell(BootDeviceSeen(seen, True))
        work.tell(FindingCleared("override-reverted"))
        if kept and seen.device is not Device.NONE:
            return KEPT
        if seen.device in (Device.PXE, Device.DISK):
            return UNKNOWN_MODE if unknown else _about_mode(chosen, seen)
        return ""
    if restarts and before is not None and before.device is seen.device is Device.DISK and not seen.persistent:
        return UNVERIFIED  # VirtualBMC reports the device of a running domain until that is switched off
    message = f"{work.node}: {words(wanted)} was set, but the BMC reports {words(seen)}"
    work.amend(StepResult.FAILED, message)
    work.tell(BootDeviceSeen(seen, False))
    kind = FINDINGS["override-reverted"]
    work.tell(FindingRaised(Finding(kind.id, kind.severity, kind.cause, kind.remedy, time.time(), (message,))))
    raise NodeFailedError(kind.id, message, remedy=kind.remedy.replace("NODE", work.node))


def _about_mode(chosen: bool | None, seen: BootDevice) -> str:
    """Return a note about the firmware mode that was read back. `chosen` is the mode that the operation or the
    inventory has set, or None."""
    if chosen is None:
        return KEPT_BIOS if seen.uefi is False else ""
    return NO_MODE if seen.uefi is None else ""


async def _read(work: NodeWork, id_: str) -> BootDevice | None:
    return await work.look(id_, lambda: work.controller().boot_device())


def same(wanted: BootDevice, seen: BootDevice) -> bool:
    """Whether the override that was read back matches the one that was set, as far as the BMC reports it."""
    if wanted.device is Device.NONE:
        return seen.device is Device.NONE
    # The firmware's setup is the same in both modes.
    if wanted.device is not Device.BIOS and None not in (wanted.uefi, seen.uefi) and wanted.uefi != seen.uefi:
        return False
    return (wanted.device, wanted.persistent) == (seen.device, seen.persistent)


def words(boot: BootDevice | None) -> str:
    """Return a boot override in words: "pxe", "disk persistent uefi", or "unknown" if the BMC cannot report it."""
    if boot is None:
        return "unknown"
    if boot.device is Device.NONE:
        return "none"
    mode = {True: " uefi", False: " bios-mode", None: ""}[boot.uefi]
    return f"{boot.device}{' persistent' if boot.persistent else ''}{mode}"
