"""Boot a node with `boot: cd` from the ISO that the boot service makes for it, and eject that ISO again.

What was inserted is written to the journal first, so that another engine can eject it.
"""

from __future__ import annotations

from typing import Final

import msgspec

from plasmatui.bmc.controller import BmcError, InPostError, NoDriveError
from plasmatui.model.bmc import BootDevice
from plasmatui.model.words import Stage
from plasmatui.operations.power.started_boot import boot_after
from plasmatui.operations.runner.inserted_iso import InsertedIso, inserted_iso, without_iso
from plasmatui.operations.runner.inserted_iso import eject_at_end as eject_at_end
from plasmatui.operations.runner.inserted_iso import has_iso as has_iso
from plasmatui.operations.runner.journal_keys import VIRTUAL_CD
from plasmatui.operations.runner.node_work import NodeWork

_KERNEL_RUNS: Final = frozenset((Stage.KERNEL_START, Stage.INITRD_START, Stage.INSTALLER_UP))


def will_insert(work: NodeWork, url: str) -> None:
    """Note that the node's BMC is about to get an ISO."""
    work.site.memory.put(VIRTUAL_CD + work.node, msgspec.json.encode(InsertedIso(url, work.mark)))


async def set_boot_device(work: NodeWork, boot: BootDevice) -> None:
    """Set an override. Where the BMC cannot insert the node's own ISO, a person can attach it."""
    try:
        await work.controller().set_boot_device(boot)
    except BmcError as error:
        own = boot.image and inserted_iso(work.site, work.node, work.mark)
        if not own or isinstance(error, InPostError) or error.id not in ("rejected", "unsupported"):
            raise
        way = f"attach the file of `plasmatui images iso {work.node} -o {work.node}.iso` in the BMC's web console"
        if not isinstance(error, NoDriveError):
            raise BmcError(error.id, f"{error.message.removesuffix('.')}. If it takes no URL, {way} first.") from error
        work.site.memory.put(VIRTUAL_CD + work.node, b"")
        work.log(f"The BMC lists no virtual CD, so only the boot device is set. If the machine finds no CD, {way}.")
        await work.controller().set_boot_device(msgspec.structs.replace(boot, image=None))


async def eject_if_kernel_runs(work: NodeWork) -> None:
    """Eject the ISO if the boot that the operation began has got that far."""
    boot = boot_after(work, "power-up") if inserted_iso(work.site, work.node, work.mark) else None
    if boot is not None and any(span.stage in _KERNEL_RUNS for span in boot.stages):
        await eject(work)


async def eject(work: NodeWork) -> None:
    """Eject the ISO, if the operation has inserted one. A failure does not stop the operation: `eject_at_end` tries
    again."""
    inserted = inserted_iso(work.site, work.node, work.mark)
    if inserted is None or inserted.stuck:
        return
    try:
        await work.controller().set_boot_device(without_iso(inserted))
    except BmcError as error:
        work.site.memory.put(VIRTUAL_CD + work.node, msgspec.json.encode(msgspec.structs.replace(inserted, stuck=True)))
        work.log(f"the ISO was not ejected. That will be retried at the end: {error.message}")
    else:
        work.site.memory.put(VIRTUAL_CD + work.node, b"")
        work.audit("eject the virtual CD", before=inserted.url, after="empty")
        work.log("the ISO is ejected")
