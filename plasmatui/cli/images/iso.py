"""`plasmatui images iso`: write the ISO that boots one node. Needs no engine."""

from __future__ import annotations

import asyncio
from pathlib import Path

from plasmatui import units
from plasmatui.base.files import write_atomic
from plasmatui.cli.failure import FAILED, USAGE, Failure
from plasmatui.cli.output import clean, note, result
from plasmatui.cli.sets import pick_one
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.pxe.iso import IsoError
from plasmatui.pxe.iso.build import build, recipe_for
from plasmatui.pxe.iso.script import iso_address


def write_iso(inventory: Inventory, name: str, output: Path) -> None:
    """Write the file, and say what it does. Raises Failure."""
    node = inventory.nodes[pick_one(name, tuple(inventory.nodes.values()))]
    if output.exists() and not output.is_file():
        raise Failure(USAGE, clean(f"{output} is not a regular file"), "write a file, and copy it to the stick with dd")
    try:
        recipe = recipe_for(inventory, node)
        content = asyncio.run(build(recipe))
        write_atomic(output.resolve(), content, 0o644)
    except IsoError as error:
        raise Failure(FAILED, clean(f"the ISO of {node.name} cannot be made: {error}")) from None
    except OSError as error:
        raise Failure(FAILED, clean(f"{output} cannot be written: {error.strerror}")) from None
    own = iso_address(inventory, node)
    firmware = " and ".join(name for name, part in (("BIOS", recipe.parts.bios), ("UEFI", recipe.parts.uefi)) if part)
    result(clean(f"{output}: {units.size(len(content))}, for {firmware}, as a CD or a USB stick"))
    address = f"takes the address {own.address}" if own else "asks for an address by DHCP"
    result(clean(f"{node.name} {address}, and boots from {inventory.pxe.server}"))
    if not node.macs:
        note(f"Warning: {node.name} has no MAC in the inventory, so the ISO works in any machine.")
    if own and inventory.boot_way(node.name) is not BootWay.CD:
        note(f"The installer still asks for its address by DHCP. To avoid that, give {node.name} `boot: cd`.")
