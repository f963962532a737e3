"""Keeps a machine from getting the kernel of another architecture, which it could only refuse with a cryptic error."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec

from plasmatui.pxe.images.choice import published_architecture
from plasmatui.pxe.installers.offers import Offers
from plasmatui.pxe.service.inventory_source import InventorySource
from plasmatui.pxe.service.query import Query
from plasmatui.pxe.service.scripts import local_boot

_BUILDS: Final = {
    "i386": "x86-64",  # iPXE for a BIOS has 32 bits, whatever the processor has
    "x86_64": "x86-64",
    "arm64": "arm64",
    "arm32": "arm32",
    "riscv64": "riscv64",
    "loong64": "loong64",
}
"""Architectures by iPXE's setting `buildarch`."""


def refusal(source: InventorySource, offers: Offers, query: Query) -> str | None:
    """Return a script that boots nothing if an order waits for a node that is of another architecture than its image,
    and let the order know. Raises StateFileError."""
    node, found = source.node(query), _BUILDS.get(query.values.get("arch", ""))
    if node is None or found is None or source.has_installer(node):
        return None
    offer = offers.get(node.name)
    if offer is None or not offer.waits or offer.image:
        return None
    if published_architecture(node, source.inventory, Path(source.inventory.pxe.assets)) in (found, ""):
        return None
    offers.change(node.name, lambda offer: offer and msgspec.structs.replace(offer, other_architecture=found))
    return local_boot(f"This machine is {found}, and the installer of {node.name} is not")
