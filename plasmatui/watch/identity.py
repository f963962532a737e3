"""Find the machine that a signal is about: by MAC, by address and its leases, by UUID, or by host name."""

from __future__ import annotations

import re
from collections import OrderedDict
from collections.abc import Iterable
from dataclasses import dataclass

import msgspec

from plasmatui.base.hostnames import canonical_host, short_host_name
from plasmatui.model.boot import Signal, SignalKind, UnknownClient
from plasmatui.model.node import Node

LEASES_KEPT = 8
"""Most leases that are remembered per address."""

ADDRESSES_KEPT = 65_536
UNKNOWN_KEPT = 512

_SECOND = 1.0  # web servers log whole seconds: a line of 12:00:05 may be younger than a lease of 12:00:05.9
_MAC = re.compile(r"[?&/](?:mac=|)((?:[0-9a-f]{2}(?::|-|%3a)){5}[0-9a-f]{2})(?![0-9a-f])", re.I)

_ASKS = frozenset(
    {
        SignalKind.DHCP_DISCOVER,
        SignalKind.DHCP_REQUEST,
        SignalKind.DHCP_IGNORED,
        SignalKind.DHCP_PROXY,
    }
)
_OWN_ADDRESS = frozenset({SignalKind.PXE_ADDRESS, SignalKind.IPXE_ADDRESS})


class NodeIdentity(msgspec.Struct, frozen=True):
    """Names and addresses of a machine. `macs` are lower case with colons; `ips` hold until a lease shows another
    owner."""

    name: str
    macs: tuple[str, ...] = ()
    ips: tuple[str, ...] = ()
    uuids: tuple[str, ...] = ()
    hosts: tuple[str, ...] = ()


def identity_of(node: Node) -> NodeIdentity:
    """Return the identity of a node in the inventory."""
    ips = tuple(ip for ip in (node.provisioning_ip, node.production_ip) if ip)
    return NodeIdentity(node.name, tuple(mac.lower() for mac in node.macs), ips)


@dataclass(slots=True)
class _Lease:
    """From `wall` on, the address belongs to `node`, or to a machine outside the inventory (""). None: from when it
    was read."""

    wall: float | None
    node: str
    mac: str


@dataclass(slots=True)
class _Unknown:
    mac: str
    first: float | None
    last: float | None
    ip: str = ""
    vendor: str = ""
    arch: int | None = None
    requests: int = 0
    hostname: str = ""


NAMES_BOTH = frozenset({SignalKind.DHCP_ACK, SignalKind.DHCP_PROXY, SignalKind.TFTP_DONE, SignalKind.TFTP_ERROR})
"""Signals that prove whose an address is, if they have MAC and address (pixiecore's TFTP lines do)."""


class Identity:
    """Maps signals to nodes, and collects machines that are not in the inventory. Memory is bounded, a signal takes
    O(1)."""

    def __init__(self, nodes: Iterable[NodeIdentity]) -> None:
        self.nodes: dict[str, NodeIdentity] = {}
        self._macs: dict[str, str] = {}
        self._ips: dict[str, str] = {}
        self._uuids: dict[str, str] = {}
        self._hosts: dict[str, str] = {}
        self._leases: OrderedDict[str, list[_Lease]] = OrderedDict()
        self._unknown: OrderedDict[str, _Unknown] = OrderedDict()
        for node in nodes:
            self.nodes[node.name] = node
            self._macs.update(dict.fromkeys(node.macs, node.name))
            self._ips.update(dict.fromkeys(node.ips, node.name))
            self._uuids.update({uuid.lower(): node.name for uuid in node.uuids})
            self._hosts.update(dict.fromkeys(map(canonical_host, (node.name, *node.hosts)), node.name))

    def node_of(self, signal: Signal) -> str:
        """Return the node that a signal is about, or "" if it is not known. Leases in the signals are remembered."""
        if signal.node:
            self.learn(signal, signal.node)
            return signal.node
        if signal.mac and signal.kind is not SignalKind.HTTP_REQUEST:
            return self._by_mac(signal)
        if signal.ip:
            node = self.owner_at(signal.ip, signal.wall)
            if node:
                return node
        return self._by_name(signal)

    def learn(self, signal: Signal, node: str) -> None:
        """Remember addresses from a signal whose node is known. An address that a machine shows on its own console
        counts like a lease."""
        if signal.mac and signal.mac not in self._macs and node in self.nodes:
            self._macs[signal.mac] = node
        if signal.kind in _OWN_ADDRESS and signal.ip:
            self._lease(signal.ip, node, signal.mac, signal.wall)

    def unknown_clients(self) -> tuple[UnknownClient, ...]:
        """Return the machines that sent requests but are not in the inventory, the latest last."""
        return tuple(
            UnknownClient(c.mac, c.ip, c.vendor, c.arch, c.first, c.last, c.requests, c.hostname)
            for c in self._unknown.values()
        )

    def take_over(self, former: Identity) -> None:
        """Keep what the `Identity` of an earlier inventory learned: leases, MACs that consoles showed, and unknown
        machines, except those that are in the inventory now."""
        listed = {mac for node in former.nodes.values() for mac in node.macs}
        for mac, node in former._macs.items():
            if mac not in listed and self.nodes.get(node) == former.nodes[node]:
                self._macs.setdefault(mac, node)
        self._unknown.update({mac: each for mac, each in former._unknown.items() if mac not in self._macs})
        for ip, leases in former._leases.items():
            self._leases[ip] = [_Lease(lease.wall, self._holder(lease), lease.mac) for lease in leases]

    def _holder(self, lease: _Lease) -> str:
        if lease.mac:
            return self._macs.get(lease.mac, "")
        return lease.node if lease.node in self.nodes else ""

    def owners(self) -> dict[str, tuple[str, ...]]:
        """Return the successive nodes of each leased address ("" for machines outside the inventory)."""
        return {ip: tuple(lease.node for lease in leases) for ip, leases in self._leases.items()}

    def _by_mac(self, signal: Signal) -> str:
        node = self._macs.get(signal.mac, "")
        if not node and signal.ip:
            prior = self._ips.get(signal.ip, "")
            if prior and not self.nodes[prior].macs and signal.kind is SignalKind.DHCP_ACK:
                node = self._macs[signal.mac] = prior  # a node without known MACs is identified by its address
                self._unknown.pop(signal.mac, None)
        if signal.kind in NAMES_BOTH and signal.ip:
            self._lease(signal.ip, node, signal.mac, signal.wall)
        if not node:
            node = self._by_name(signal) if signal.uuid else ""
        if not node:
            self._note_unknown(signal)
        return node

    def owner_at(self, ip: str, wall: float | None) -> str:
        """Return the node that had an address at a time (None: now), or "" if it is not known."""
        leases = self._leases.get(ip)
        if not leases:
            return self._ips.get(ip, "")
        if wall is None or leases[-1].wall is None:
            return leases[-1].node
        for lease in reversed(leases):
            if lease.wall is None or lease.wall < wall + _SECOND:
                return lease.node
        return leases[0].node

    def _by_name(self, signal: Signal) -> str:
        if signal.uuid:
            node = self._uuids.get(signal.uuid.lower(), "")
            if node:
                return node
        if signal.host:
            return self._hosts.get(canonical_host(signal.host)) or self._hosts.get(short_host_name(signal.host), "")
        if signal.kind is SignalKind.HTTP_REQUEST and signal.ipxe is not False:
            found = None if signal.mac else _MAC.search(signal.file)
            mac = found[1].lower().replace("%3a", ":").replace("-", ":") if found else signal.mac
            return self._macs.get(mac, "")
        return ""

    def _lease(self, ip: str, node: str, mac: str, wall: float | None) -> None:
        leases = self._leases.get(ip)
        if leases is None:
            if len(self._leases) >= ADDRESSES_KEPT:
                self._leases.popitem(last=False)
            leases = self._leases[ip] = []
        same = leases and leases[-1].node == node and (bool(node) or leases[-1].mac == mac)
        if same:
            return
        leases.append(_Lease(wall, node, mac))
        if wall is not None and len(leases) > 1 and all(lease.wall is not None for lease in leases):
            leases.sort(key=lambda lease: lease.wall or 0.0)
        del leases[:-LEASES_KEPT]

    def _note_unknown(self, signal: Signal) -> None:
        client = self._unknown.get(signal.mac)
        if client is None:
            if len(self._unknown) >= UNKNOWN_KEPT:
                self._unknown.popitem(last=False)
            client = self._unknown[signal.mac] = _Unknown(signal.mac, signal.wall, signal.wall)
        else:
            self._unknown.move_to_end(signal.mac)
        if signal.wall is not None:
            client.first = signal.wall if client.first is None else min(client.first, signal.wall)
            client.last = signal.wall if client.last is None else max(client.last, signal.wall)
        client.ip = signal.ip or client.ip
        client.vendor = signal.vendor or client.vendor
        client.arch = signal.arch if signal.arch is not None else client.arch
        client.hostname = signal.host or client.hostname
        client.requests += signal.kind in _ASKS
