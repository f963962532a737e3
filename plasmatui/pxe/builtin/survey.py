"""What can be seen on a network card: its network, the DHCP servers there, and room for a pool."""

from __future__ import annotations

from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

from plasmatui.base.cards import Card
from plasmatui.pxe.preflight.dhcp import LISTEN, Offer, probe

LARGEST_POOL = 4096


@dataclass(frozen=True)
class Survey:
    """A card and the DHCP offers on it. `offers` is None if this process may not probe: that takes port 68."""

    card: Card
    offers: tuple[Offer, ...] | None

    @property
    def routers(self) -> tuple[IPv4Address, ...]:
        """The servers that give out addresses."""
        return tuple(offer.server for offer in self.offers or () if int(offer.address))

    @property
    def pool(self) -> tuple[IPv4Address, IPv4Address]:
        """The addresses that the built-in server gives out if no other server does."""
        return default_pool(self.card.address.network)


async def survey(card: Card, *, listen: float = LISTEN) -> Survey:
    """Listen for DHCP servers for `listen` seconds. Raises OSError if the card is down, or port 68 is taken."""
    try:
        return Survey(card, await probe(card.name, listen=listen))
    except PermissionError:
        return Survey(card, None)


def default_pool(network: IPv4Network) -> tuple[IPv4Address, IPv4Address]:
    """Return the last quarter of a network: fixed addresses usually lie at its beginning."""
    size = max(2, min(network.num_addresses // 4, LARGEST_POOL))
    return network.broadcast_address - size + 1, network.broadcast_address - 1
