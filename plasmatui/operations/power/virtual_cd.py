"""Boot a node with `boot: cd` from the ISO that the boot service makes for it, and eject that ISO again.

What was inserted is written to the journal first, so that another engine can eject it.
"""

from __future__ import annotations

import contextlib
from typing import Final

import msgspec

from plasmatui.bmc.controller import BmcError, InPostError, NoDriveError
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.operation import OperationRecord
from plasmatui.model.words import Stage
from plasmatui.operations.power.boot_after import boot_after
from plasmatui.operations.runner.node_keys import VIRTUAL_CD
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.work import NodeWork

_KERNEL_RUNS: Final = frozenset((Stage.KERNEL_START, Stage.INITRD_START, Stage.INSTALLER_UP))


class _Inserted(msgspec.Struct, frozen=True):
    """An ISO that may be in a node's drive. `owner` is the mark of the operation. `stuck`: an eject has failed."""

    url: str
    owner: str
    stuck: bool = False


def will_insert(work: NodeWork, url: str) -> None:
    """Note that the node's BMC is about to get an ISO."""
    work.site.memory.put(VIRTUAL_CD + work.node, msgspec.json.encode(_Inserted(url, work.mark)))


async def set_boot_device(work: NodeWork, boot: BootDevice) -> None:
    """Set an override. Where the BMC cannot insert the node's own ISO, a person can attach it."""
    try:
        await work.controller().set_boot_device(boot)
    except BmcError as error:
        own = boot.image and _inserted(work.site, work.node, work.mark)
        if not own or isinstance(error, InPostError) or error.id not in ("rejected", "unsupported"):
            raise
        way = f"attach the file of `plasmatui images iso {work.node} -o {work.node}.iso` in the BMC's web console"
        if not isinstance(error, NoDriveError):
            raise BmcError(error.id, f"{error.message.removesuffix('.')}. If it takes no URL, {way} first.") from error
        work.site.memory.put(VIRTUAL_CD + work.node, b"")
        work.log(f"The BMC lists no virtual CD, so only the boot device is set. If the machine finds no CD, {way}.")
        await work.controller().set_boot_device(msgspec.structs.replace(boot, image=None))


def _inserted(site: Site, node: str, owner: str) -> _Inserted | None:
    with contextlib.suppress(msgspec.DecodeError):
        found = msgspec.json.decode(site.memory.get(VIRTUAL_CD + node) or b"null", type=_Inserted | None)
        if found is not None and found.owner == owner:
            return found
    return None


def has_iso(site: Site, node: str, operation: OperationRecord) -> bool:
    """Whether an operation has inserted an ISO, and has not ejected it yet."""
    return _inserted(site, node, operation.mark) is not None


async def eject_if_kernel_runs(work: NodeWork) -> None:
    """Eject the ISO if the boot that the order began has got that far."""
    boot = boot_after(work, "power-up") if _inserted(work.site, work.node, work.mark) else None
    if boot is not None and any(span.stage in _KERNEL_RUNS for span in boot.stages):
        await eject(work)


async def eject(work: NodeWork) -> None:
    """Eject the ISO, if the order has inserted one. A failure does not stop the order: `eject_at_end` tries again."""
    inserted = _inserted(work.site, work.node, work.mark)
    if inserted is None or inserted.stuck:
        return
    try:
        await work.controller().set_boot_device(_without(inserted))
    except BmcError as error:
        work.site.memory.put(VIRTUAL_CD + work.node, msgspec.json.encode(msgspec.structs.replace(inserted, stuck=True)))
        work.log(f"the ISO was not ejected. That is tried again at the end: {error.message}")
    else:
        work.site.memory.put(VIRTUAL_CD + work.node, b"")
        work.audit("eject the virtual CD", before=inserted.url, after="empty")
        work.log("the ISO is ejected")


async def eject_at_end(site: Site, node: str, operation: OperationRecord) -> str:
    """Eject what an operation has left in a node's drive, however its part ended. Return why that failed, or ""."""
    inserted = _inserted(site, node, operation.mark)
    if inserted is None:
        return ""
    problem = ""
    try:
        await site.machines.controller(node, operation.by).set_boot_device(_without(inserted))
    except BmcError as error:
        problem = (
            f"its ISO may still be in the virtual CD ({error.message}). To eject it, run `plasmatui bootdev none "
            f"{node} --eject`"
        )
    if _inserted(site, node, operation.mark) is not None:  # or the next operation has the node already
        site.memory.put(VIRTUAL_CD + node, b"")
    site.ledger.audit(
        operation.by,
        node,
        "eject the virtual CD",
        f"failed: {problem}" if problem else "done",
        origin=operation.origin,
        operation=operation.number,
        before=inserted.url,
        after="" if problem else "empty",
    )
    return problem


def _without(inserted: _Inserted) -> BootDevice:
    return BootDevice(Device.NONE, image=inserted.url)
