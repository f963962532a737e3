"""Follows the addresses that a router gives to nodes, as `plasmatui serve` observes them."""

from __future__ import annotations

import time
from typing import Final

from plasmatui.engine.health.raised_findings import Raised
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import BUILTIN, Inventory
from plasmatui.model.findings import FINDINGS
from plasmatui.model.node import Finding
from plasmatui.pxe.builtin.observed import Sighting, read_sightings, with_sightings, without_sightings

INTERVAL: Final = 2.0
"""Seconds between two readings of what `serve` has observed."""

_FINDING: Final = "address-changed"


def with_router_addresses(inventory: Inventory) -> Inventory:
    """Return the inventory with the addresses that were observed last."""
    return with_sightings(without_sightings(inventory), _sightings(inventory))


def _sightings(inventory: Inventory) -> dict[str, Sighting]:
    pxe = inventory.pxe
    return read_sightings(pxe) if pxe.dhcp == BUILTIN and pxe.proxy is not False else {}


class RouterAddresses:
    """Notices new observations, and gives each node that has moved a finding."""

    def __init__(self, store: Store) -> None:
        self._raised = Raised(store, "boot servers")
        self._seen: dict[str, Sighting] = {}
        self._reported: set[str] = set()
        self._next_poll = 0.0

    def have_changed(self, inventory: Inventory) -> bool:
        """Whether `serve` has observed something since the last call."""
        if time.monotonic() < self._next_poll:
            return False
        self._next_poll = time.monotonic() + INTERVAL
        before, self._seen = self._seen, _sightings(inventory)
        return self._seen != before

    def report(self, inventory: Inventory) -> None:
        """Raise and clear the findings. Each move is reported once."""
        self._raised.forget()
        for name in sorted((self._reported | inventory.moved.keys()) & inventory.nodes.keys()):
            self._raised.settle(
                name, (_FINDING,), {_FINDING: _finding(inventory, name)} if name in inventory.moved else {}
            )
        self._reported = set(inventory.moved)


def _finding(inventory: Inventory, name: str) -> Finding:
    kind, node, written = FINDINGS[_FINDING], inventory.nodes[name], inventory.moved[name]
    if node.provisioning_ip:
        cause = f"The router has given it {node.provisioning_ip}, and the inventory has {written or 'no address'}."
    else:
        cause = f"The router has given its address {written} to another node, and its new one is not known yet."
    return Finding(kind.id, kind.severity, cause, kind.remedy, time.time(), (cause,))
