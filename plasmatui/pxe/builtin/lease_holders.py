"""Keep a node's address on one of its cards.

All cards share the reservation, so that each can boot. But a system may ask on every card with a cable. So the card
that has the lease holds the address, and the others get it only for their firmware, or when the holder is silent.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Collection, Sequence
from typing import Final

from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.pxe.builtin.leases import Lease, end_lease
from plasmatui.pxe.builtin.sweep import VERIFIED, sweep
from plasmatui.pxe.render.site import Machine, Site

_IGNORED: Final = re.compile(r"DHCP(?:DISCOVER|REQUEST)\(\S+\) (?:[\d.]+ )?(\S+) ignored$")


def holder(inventory: Inventory, machine: Machine, leases: Sequence[Lease]) -> Lease | None:
    """Return the lease of the machine's reserved address. From a CD, its first card has that address without DHCP."""
    if machine.address is None or len(machine.macs) < 2:
        return None
    lease = next((each for each in leases if each.address == machine.address and each.mac in machine.macs), None)
    if lease is None and inventory.boot_way(machine.name) is BootWay.CD:
        return Lease(machine.macs[0], machine.address)
    return lease


class Holders:
    """Ends the lease of a holder that does not answer while another card asks, as after a cable was moved.

    ARP does not reach a holder behind a relay, so there the lease is safe only while an order boots the node.
    """

    def __init__(self) -> None:
        self._held: dict[str, tuple[str, Lease, Site]] = {}  # by the cards that are refused
        self._booting: Collection[str] = ()
        self._checks: dict[Lease, asyncio.Task[None]] = {}

    def update(self, inventory: Inventory, site: Site, leases: Sequence[Lease], booting: Collection[str]) -> None:
        """`booting`: the nodes that an order boots. Their holders are silent between iPXE and the installer."""
        held = ((each, lease) for each in site.machines if (lease := holder(inventory, each, leases)))
        self._held = {mac: (each.name, lease, site) for each, lease in held for mac in each.macs if mac != lease.mac}
        self._booting = booting

    def read(self, line: str) -> str:
        """Take a line of dnsmasq, and return it for the log. A refused card would pass for an unknown machine."""
        if (found := _IGNORED.search(line)) is None or found[1] not in self._held:
            return line
        node, lease, site = self._held[found[1]]
        if lease not in self._checks or self._checks[lease].done():
            self._checks[lease] = asyncio.create_task(self._check(found[1], lease, site), name=f"holder {lease.mac}")
        return f"{line[: found.start()]}{found[1]} gets no address, because {lease.mac} has {lease.address} for {node}"

    async def _check(self, asking: str, lease: Lease, site: Site) -> None:
        with contextlib.suppress(OSError):
            for _ in range(2):  # the holder's link may come up later than that of the other card
                if await sweep(site.interface, (lease.address,), VERIFIED):
                    return
            if (held := self._held.get(asking)) and held[0] not in self._booting:
                end_lease(lease, site.interface, site.server)
