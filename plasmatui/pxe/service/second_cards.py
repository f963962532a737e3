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
from plasmatui.pxe.service.neighbours import cards_beside

INTERVAL: Final = 1.0
"""Seconds between two looks at this host's cards. iPXE starts a few seconds after its firmware's ARP request."""


def _second_cards(interface: str, known: set[str]) -> set[tuple[str, str]]:
    """Return the name of each other card in the boot card's network, with the boot card's address.

    A card without an address is there if it has heard a machine that the boot card has heard too, or is `known`.
    """
    addresses = {card.name: card.address for card in cards()}
    own = addresses.pop(interface, None)
    if own is None:
        return set()
    by_address = {name for name, address in addresses.items() if address.network == own.network}
    by_neighbour = (known | cards_beside(interface)) - addresses.keys()
    return {(name, str(own.ip)) for name in by_address | by_neighbour}


async def listen_at_second_cards(
    interface: str, port: int, listen: Listen, accept: Accept, note: Callable[[str], None]
) -> None:
    """Keep listening at these cards until cancelled."""
    servers: dict[tuple[str, str], asyncio.Server] = {}
    failed: set[str] = set()
    try:
        while True:
            wanted = _second_cards(interface, known={name for name, _ in servers})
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
