"""Which addresses may reach which ports of a generated node. SSH is not among them: it is open to all.

With isolation, raft and gossip are open only to a service's members. A store, which is a service with raft, is open
only to the nodes and the management hosts. Members count with their whole network, so that a new one can join before
the others are updated. Isolation opens nothing outside the inventory's networks, except to named management hosts.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from ipaddress import IPv4Address, IPv4Network, collapse_addresses

from plasmatui.base.routing import as_ipv4
from plasmatui.inventory.inventory import Inventory, Links, Service, SshEntry
from plasmatui.model.node import Node

Sources = tuple[IPv4Network, ...]


@dataclass(frozen=True)
class Opening:
    """`protocol`: "tcp" or "udp"."""

    sources: Sources
    protocol: str
    ports: tuple[int, ...]
    is_dns: bool = False


def is_store(service: Service) -> bool:
    return service.raft or service.raft_port is not None


def client_ports(service: Service) -> set[int]:
    return {port for port in (service.port, service.health_port) if port}


def peer_ports(service: Service) -> set[int]:
    return {port for port in (service.raft_port, service.gossip_port) if port}


def service_address(inventory: Inventory, node: str) -> str:
    """Return the address of a node's services, or "" if the inventory has none."""
    entry = inventory.nodes[node]
    return entry.production_ip or entry.provisioning_ip or inventory.ssh_entries.get(node, SshEntry()).address


class Openings:
    """The openings of the services of one inventory. Without `isolated`, all are for all its networks.

    Args:
        observed_hosts: addresses of the management host, unless the inventory names them.
        ssh_addresses: whether `ssh.address` counts as an address of its node.
    """

    def __init__(
        self,
        inventory: Inventory,
        *,
        isolated: bool,
        observed_hosts: Iterable[IPv4Address] = (),
        ssh_addresses: bool = True,
    ) -> None:
        self._observed_hosts = tuple(observed_hosts)
        self._ssh_addresses = ssh_addresses
        self._inventory = inventory
        self._isolated = isolated
        self._everybody = tuple(network.cidr for network in inventory.networks.values())
        self._members: dict[str, Sources] = {}

    def of(self, services: Iterable[Service]) -> list[Opening]:
        """Return the openings of a node with these services: for TCP, for DNS over UDP, and for gossip over UDP."""
        tcp: defaultdict[Sources, set[int]] = defaultdict(set)
        dns: defaultdict[Sources, set[int]] = defaultdict(set)
        gossip: defaultdict[Sources, set[int]] = defaultdict(set)
        for service in services:
            clients = self._clients_of(service)
            tcp[clients].update(client_ports(service))
            tcp[self._members_of(service)].update(peer_ports(service))
            if service.name == "flashdns":
                dns[clients].add(service.port)
            if service.gossip_port:
                gossip[self._members_of(service)].add(service.gossip_port)
        return [
            Opening(sources, protocol, tuple(sorted(ports)), is_dns=by_sources is dns)
            for protocol, by_sources in (("tcp", tcp), ("udp", dns), ("udp", gossip))
            for sources, ports in by_sources.items()
            if sources and ports
        ]

    def restricts(self, service: Service) -> bool:
        """Whether only nodes and management hosts may be clients of a service."""
        return self._isolated and is_store(service)

    def admits(self, service: Service, client: IPv4Address) -> bool:
        return any(client in source for source in self._clients_of(service))

    def covers(self, node: str) -> bool:
        """Whether a node has an address in the inventory's networks."""
        return bool(self.sources_of(node) or self._ssh_sources_of(node))

    def sources_of(self, node: str) -> Sources:
        return tuple(self._sources_of(self._inventory.nodes[node]))

    def is_in_networks(self, address: IPv4Address) -> bool:
        return any(address in network for network in self._everybody)

    def members(self, service: Service) -> list[str]:
        return [name for name in self._inventory.nodes if service.name in self._inventory.profile_of(name).services]

    def _clients_of(self, service: Service) -> Sources:
        return self._cluster if self.restricts(service) else self._everybody

    def _members_of(self, service: Service) -> Sources:
        if not self._isolated:
            return self._everybody
        if service.name not in self._members:
            members = [self._inventory.nodes[name] for name in self.members(service)]
            self._members[service.name] = self._joined(each for node in members for each in self._sources_of(node))
        return self._members[service.name]

    @cached_property
    def _cluster(self) -> Sources:
        nodes = (each for node in self._inventory.nodes.values() for each in self._sources_of(node))
        return self._joined((*nodes, *self.management_hosts))

    @property
    def management_hosts(self) -> Iterable[IPv4Network]:
        inventory = self._inventory
        if inventory.render.management_hosts:
            return inventory.render.management_hosts
        if inventory.pxe.server is not None:
            return self._singly([inventory.pxe.server, *self._observed_hosts])
        return [*self._named("management", "provisioning"), *self._singly(self._observed_hosts)]

    def _sources_of(self, node: Node) -> Iterator[IPv4Network]:
        """Yield the network in which a node's services are addressed, and its addresses in further networks."""
        inventory = self._inventory
        tagged = inventory.links.get(node.name, Links()).vlans.values()
        further = [IPv4Address(each) for each in tagged if each]
        for interface in inventory.interfaces.get(node.name, ()):
            further += [each.ip for each in interface.addresses if isinstance(each.ip, IPv4Address)]
        own = [IPv4Address(each) for each in (node.production_ip, node.provisioning_ip) if each]
        if not own and not inventory.is_ssh_only(node.name):  # a DHCP server chooses its address
            yield from self._named("provisioning", *inventory.pxe.relayed) or self._everybody
        candidates = (network for address in (*own, *further) for network in self._everybody if address in network)
        if (network := next(candidates, None)) is not None:
            yield network
        yield from self._singly(further)
        if self._ssh_addresses:
            yield from self._ssh_sources_of(node.name)

    def _ssh_sources_of(self, node: str) -> list[IPv4Network]:
        """A node's address in a VPN, or from DHCP, is known only as its `ssh.address`. That counts singly outside the
        production network, because its neighbours there may be laptops or BMCs."""
        address = as_ipv4(self._inventory.ssh_entries.get(node, SshEntry()).address)
        if address is None:
            return []
        return [network for network in self._named("production") if address in network] or self._singly([address])

    def _named(self, *names: str) -> list[IPv4Network]:
        return [network.cidr for name, network in self._inventory.networks.items() if name in names]

    def _singly(self, addresses: Iterable[IPv4Address]) -> list[IPv4Network]:
        return [IPv4Network(each) for each in addresses if self.is_in_networks(each)]

    def _joined(self, sources: Iterable[IPv4Network]) -> Sources:
        """nftables refuses a set whose elements overlap. The inventory's networks come first, in its order."""
        wanted = set(sources)
        networks = [each for each in wanted if each.num_addresses > 1]
        outermost = [each for each in wanted if not any(each != other and each.subnet_of(other) for other in networks)]
        whole = [network for network in self._everybody if network in outermost]
        return (*whole, *collapse_addresses(each for each in outermost if each not in whole))
