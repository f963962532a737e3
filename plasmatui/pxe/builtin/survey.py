"""What can be seen on a network card: its network, the DHCP servers there, and the addresses that are in use."""

from __future__ import annotations

import asyncio
import os
import shutil
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network

from plasmatui.base import process
from plasmatui.base.host_nics import Card
from plasmatui.pxe.builtin.leases import Lease
from plasmatui.pxe.builtin.sweep import sweep
from plasmatui.pxe.preflight.dhcp import LISTEN, Offer, probe

LARGEST_POOL = 4096


@dataclass(frozen=True)
class Survey:
    """A card and the DHCP offers on it. `offers` is None if this process may not probe: that takes port 68.

    Attributes:
        asked: the addresses that were looked for. answered: the MAC at each of them that is in use.
        by_dhcp: the card's own address or default route came from a DHCP server, which may be off now.
    """

    card: Card
    offers: tuple[Offer, ...] | None
    asked: frozenset[IPv4Address] = frozenset()
    answered: Mapping[IPv4Address, str] = field(default_factory=dict)
    by_dhcp: bool = False

    def in_use(self, leases: Iterable[Lease]) -> tuple[IPv4Address, ...]:
        """Return the addresses that devices use without a lease of ours."""
        holders = {lease.address: lease.mac for lease in leases}
        return tuple(sorted(address for address, mac in self.answered.items() if holders.get(address) != mac))

    @property
    def routers(self) -> tuple[IPv4Address, ...]:
        """The servers that give out addresses."""
        return tuple(offer.server for offer in self.offers or () if int(offer.address))

    @property
    def pool(self) -> tuple[IPv4Address, IPv4Address]:
        """The addresses that the built-in server gives out if no other server does."""
        return default_pool(self.card.address.network)


async def survey(
    card: Card, *, listen: float = LISTEN, addresses: Sequence[IPv4Address] = (), transaction: int = 0
) -> Survey:
    """Listen for other DHCP servers for `listen` seconds, and see which of `addresses` are in use.

    Raises:
        OSError: the card is down, or port 68 is taken.
    """
    sweeping = asyncio.create_task(sweep(card.name, addresses, listen), name="addresses in use")
    try:
        offers = await probe(card.name, listen=listen, transaction=transaction)
        others = tuple(offer for offer in offers if offer.server != card.address.ip)
        return Survey(card, others, frozenset(addresses), await sweeping, await _is_by_dhcp(card))
    except PermissionError:
        return Survey(card, None)
    finally:
        sweeping.cancel()


async def _is_by_dhcp(card: Card) -> bool:
    """Ask ip(8). dhclient gives its address a lifetime, and the other clients also mark their routes."""
    program = shutil.which("ip", path=os.pathsep.join((os.environ.get("PATH", ""), "/usr/sbin", "/sbin"))) or "ip"
    for query in (("address", "show", "dynamic"), ("route", "show", "default", "proto", "dhcp")):
        try:
            if (await process.run((program, "-4", *query, "dev", card.name), timeout=LISTEN)).out.strip():
                return True
        except OSError:  # TimeoutError is an OSError
            return False
    return False


def default_pool(network: IPv4Network) -> tuple[IPv4Address, IPv4Address]:
    """Return the last quarter of a network: fixed addresses usually lie at its beginning."""
    size = max(2, min(network.num_addresses // 4, LARGEST_POOL))
    return network.broadcast_address - size + 1, network.broadcast_address - 1
