"""Listen for the boot card's address at this host's other cards in the boot network.

Linux answers ARP for each of its addresses on every card (ip-sysctl, arp_ignore=0). So a machine may send its requests
to a second card, where a socket that is bound to the boot card alone would reset them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from plasmatui.base.cards import cards
from plasmatui.pxe.service.bmc_cards import Accept, Listen

INTERVAL: Final = 10.0
"""Seconds between two looks at this host's cards."""


def _second_cards(interface: str) -> set[tuple[str, str]]:
    """Return the name of each other card in the boot card's network, with the boot card's address."""
    found = cards()
    own = next((card.address for card in found if card.name == interface), None)
    if own is None:
        return set()
    return {
        (card.name, str(own.ip)) for card in found if card.name != interface and card.address.network == own.network
    }


async def listen_at_second_cards(
    interface: str, port: int, listen: Listen, accept: Accept, note: Callable[[str], None]
) -> None:
    """Keep listening at these cards until cancelled."""
    servers: dict[tuple[str, str], asyncio.Server] = {}
    failed: set[str] = set()
    try:
        while True:
            wanted = _second_cards(interface)
            for gone in servers.keys() - wanted:
                servers.pop(gone).close()
            for name, address in wanted - servers.keys():
                try:
                    servers[name, address] = await accept(listen(address, port, name))
                    note(f"{name} is in the boot network too, so port {port} is also open there")
                except OSError as error:
                    if name not in failed:
                        note(f"error: machines that reach this host at {name} cannot use port {port}: {error.strerror}")
                    failed.add(name)
            await asyncio.sleep(INTERVAL)
    finally:
        for server in servers.values():
            server.close()
