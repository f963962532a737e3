"""Where the boot service keeps its offers. The runner withdraws those of an operation, however it ends."""

from __future__ import annotations

import os
from pathlib import Path

from plasmatui.inventory.inventory import Inventory
from plasmatui.paths import boot_states
from plasmatui.pxe.installers.offers import Offers
from plasmatui.pxe.service.once import StateFileError

LEGACY_UNIT_STATE_DIR = Path("/var/lib/plasmatui-serve/plasmatui/serve")
"""Where a boot service keeps its states under the unit that the manual of 0.2.0 gave."""


def writable_state_files(inventory: Inventory) -> list[Path]:
    own = boot_states(inventory.path)
    return [path for path in (own, LEGACY_UNIT_STATE_DIR / own.name) if os.access(path, os.W_OK)]


def withdraw_boot_offer(inventory: Inventory, node: str, mark: str) -> str:
    """End the offer that the operation with this mark has made for a node. Return why that failed, or ""."""
    try:
        for path in writable_state_files(inventory):
            Offers(path).change(node, lambda offer: None if offer is None or offer.owner == mark else offer)
    except StateFileError as error:
        return f"the boot service could not be notified, so it offers the installer until that offer expires: {error}"
    return ""
