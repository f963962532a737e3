"""The addresses that the built-in DHCP server has for new machines, and how many of them are left."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from ipaddress import IPv4Address
from typing import Final

from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.pxe.builtin.leases import Lease
from plasmatui.pxe.builtin.survey import LARGEST_POOL, default_pool
from plasmatui.pxe.render.lint import fixed_addresses
from plasmatui.pxe.render.site import Site

ENLARGE: Final = "Set a larger networks.provisioning.pool, or give nodes a provisioning_ip outside the pool."


def with_pool(site: Site) -> Site:
    """Return the site with a pool in the server's own network."""
    own, *relayed = site.subnets
    return replace(site, subnets=(replace(own, pool=_span(site)), *relayed))


def _span(site: Site) -> tuple[IPv4Address, IPv4Address]:
    """Each address that was not surveyed is a line for dnsmasq, which answers nobody while it reads 60,000 of them."""
    first, last = site.subnets[0].pool or default_pool(site.subnets[0].network)
    return first, IPv4Address(min(int(last), int(first) + LARGEST_POOL - 1))


def own_pool(site: Site) -> Iterator[IPv4Address]:
    """Return the addresses of the pool in the server's own network."""
    first, last = _span(site)
    return map(IPv4Address, range(int(first), int(last) + 1))


def named_addresses(inventory: Inventory, site: Site) -> set[IPv4Address]:
    """Return the addresses that the inventory gives to a node, a BMC or a server."""
    return {
        site.server,
        *(machine.address for machine in site.machines if machine.address is not None),
        *(address for _, address in fixed_addresses(inventory)),
        *(IPv4Address(address) for links in inventory.links.values() for address in links.vlans.values() if address),
    }


def needs_address(inventory: Inventory, name: str) -> bool:
    """Whether a node boots with an address of the pool. One without a MAC does so until that is learnt."""
    node = inventory.nodes[name]
    return not node.provisioning_ip or (not node.macs and inventory.boot_way(name) is BootWay.PXE)


@dataclass(frozen=True)
class Supply:
    """What is left of the pools.

    Attributes:
        free: the number of addresses that nobody has.
        lent: the number that unknown machines have. They may be nodes whose MACs are still to be learnt.
        holders: the nodes that have an address of a pool, which the inventory does not name yet.
    """

    free: int
    lent: int
    holders: frozenset[str]


def supply(inventory: Inventory, site: Site, in_use: Iterable[IPv4Address], leases: Iterable[Lease]) -> Supply:
    """Count the pools' addresses. `in_use`: those at which other devices have answered."""
    pools = [subnet.pool for subnet in with_pool(site).subnets if subnet.pool is not None]

    def pooled(addresses: Iterable[IPv4Address]) -> set[IPv4Address]:
        return {address for address in addresses if any(first <= address <= last for first, last in pools)}

    taken = pooled((*named_addresses(inventory, site), *in_use))
    leased = [lease for lease in leases if lease.address not in taken and pooled((lease.address,))]
    cards = {lease.mac for lease in leased}
    size = sum(int(last) - int(first) + 1 for first, last in pools)
    return Supply(
        free=size - len(taken) - len(leased),
        lent=len(cards.difference(*(machine.macs for machine in site.machines))),
        holders=frozenset(machine.name for machine in site.unreserved if cards.intersection(machine.macs)),
    )
