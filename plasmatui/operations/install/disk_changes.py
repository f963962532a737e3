"""Finds out whether the disks of a layout have changed between their check and the wipe.

A question or a hold can last for hours, in which a person may swap a disk, or copy data to one that was blank.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from plasmatui.model.command import CommandError
from plasmatui.nix.disks.disks import find_disk
from plasmatui.nix.disks.layout import Layout
from plasmatui.operations.install.data_disks import read_formatted
from plasmatui.operations.install.disks import read_disks
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.ssh import installer


class _Fingerprint(NamedTuple):
    path: str
    serial: str
    size: int


@dataclass(frozen=True)
class LayoutDisks:
    """One reading of a layout's disks. `by_name` has the disks behind each device of the layout, and `uuids` the UUIDs
    of their contents. `not_blank` names the devices from `read_formatted` that are not known to be blank."""

    by_name: dict[str, list[_Fingerprint]]
    uuids: dict[str, list[tuple[str, ...]]]
    not_blank: frozenset[str]


async def read_layout_disks(work: NodeWork, layout: Layout) -> LayoutDisks:
    """Read the layout's disks from the installer. Raises `CommandError` or `NodeFailedError`."""
    host = installer(work)
    there = await read_disks(work.node, host)
    by_name, uuids = {}, {}
    for device in layout.devices:
        found = find_disk(device.device, there)
        by_name[device.device] = [_Fingerprint(disk.path, disk.serial, disk.size) for disk in found]
        uuids[device.device] = [disk.uuids for disk in found]
    formatted = await read_formatted(host, layout, there)
    return LayoutDisks(by_name, uuids, frozenset(each.name for each in formatted if not each.is_blank))


async def why_disks_differ(work: NodeWork, layout: Layout, checked: LayoutDisks) -> str:
    """Read the disks again, and return what has changed, or "". Raises `NodeFailedError`."""
    is_repeated = work.history.was_begun("disko")
    outcome = "the wipe was not repeated" if is_repeated else "nothing was wiped"
    try:
        now = await read_layout_disks(work, layout)
    except CommandError as error:
        raise NodeFailedError(error.id, f"{error.message}. {outcome.capitalize()}.") from None
    changed = {name for name, disks in now.by_name.items() if disks != checked.by_name[name]}
    if not is_repeated:  # an interrupted wipe may have continued after the check
        changed |= {name for name, uuids in now.uuids.items() if uuids != checked.uuids[name]}
        changed |= now.not_blank - checked.not_blank
    if not changed:
        return ""
    return f"{outcome}, because these disks have changed since they were checked: {', '.join(sorted(changed))}"
