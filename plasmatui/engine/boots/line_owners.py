"""Find the node of a log line by MAC, or by the address of a DHCP lease."""

from __future__ import annotations

import re
from collections.abc import Iterable

from plasmatui.model.boot import Signal
from plasmatui.watch.identity import ADDRESSES_KEPT, Identity, NodeIdentity

_MAC = re.compile(r"(?<![0-9a-fA-F:])(?:[0-9a-fA-F]{2}:){5}[0-9a-fA-F]{2}(?![0-9a-fA-F:])")

_SECOND = 1.0  # web servers log whole seconds


class Owners:
    """The MACs of all nodes, and the current lease of each address. The identity module has older leases."""

    def __init__(self, nodes: Iterable[NodeIdentity], identity: Identity) -> None:
        nodes = tuple(nodes)
        self._identity = identity
        self._macs = {mac: node.name for node in nodes for mac in node.macs}
        self._leases = {ip: (node.name, 0.0) for node in nodes for ip in node.ips}

    def take_over(self, former: Owners) -> None:
        """Keep the leases that were seen with an earlier inventory."""
        for ip, (_, since) in former._leases.items():
            if since:
                self._leases[ip] = (self._identity.owner_at(ip, None), since)

    def of(self, signal: Signal) -> str:
        """Return the node that a signal is probably about, "" for none."""
        node = signal.node or self._macs.get(signal.mac, "")
        if node or not signal.ip:
            return node
        node, since = self._leases.get(signal.ip, ("", 0.0))
        if signal.wall is not None and signal.wall < since - _SECOND:
            return self._identity.owner_at(signal.ip, signal.wall)
        return node

    def lease(self, signal: Signal, heard: float, node: str = "") -> None:
        """Record a DHCP lease. Ignore it if the address has since gone to another machine. `node` is used when the
        MAC does not identify the node. The address of an unknown machine belongs to no node."""
        wall, node = signal.wall or heard, node or self._macs.get(signal.mac, "")
        if signal.ip and wall >= self._leases.get(signal.ip, ("", 0.0))[1]:
            self._leases[signal.ip] = (node, wall)
            if len(self._leases) > ADDRESSES_KEPT:
                del self._leases[next(iter(self._leases))]

    def named_in(self, text: str) -> str:
        """Return the node whose MAC appears first in a line, "" for none."""
        if text.count(":") < 5:
            return ""
        found = _MAC.search(text)
        return self._macs.get(found[0].lower(), "") if found is not None else ""
