"""Assign each log line of a bundle to a node.

The live watch learns leases as they come; here all leases are known before the first line is assigned.

Logs without times are read in their own order. If an address had several owners, each new boot that the lines show
moves it to the next owner. Boot requests that match no node go to the only node of the bundle, if there is just one:
the machine may have asked with a network card that the inventory does not list.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.watch.boot_file_names import Role, role_of
from plasmatui.watch.bundle.signal_merging import moments
from plasmatui.watch.facts import DHCP, LOGS, is_boot_client
from plasmatui.watch.identity import Identity, NodeIdentity

K = SignalKind
Recording = tuple[str, Sequence[Signal]]
"""The node of a console ("" for a server's log), and the signals read from it."""

_FETCHES = frozenset({K.TFTP_REQUEST, K.TFTP_DONE, K.TFTP_ERROR, K.HTTP_REQUEST, K.HTTP_PROGRESS, K.HTTP_ERROR})
_OWN_ADDRESS = frozenset({K.PXE_ADDRESS, K.IPXE_ADDRESS})


class Owners:
    """Maps each signal of the given recordings to its node."""

    def __init__(self, nodes: Sequence[NodeIdentity], recordings: Iterable[Recording]) -> None:
        recordings = list(recordings)
        consoles = [(node, signals) for node, signals in recordings if node]
        logs = [signals for node, signals in recordings if not node]
        self._nodes: dict[int, str] = {}
        identity = Identity(_with_cards(nodes, consoles))
        self._untimed(identity, logs)
        self._timed(identity, logs)
        known = {ip for node in nodes for ip in node.ips} | set(identity.owners())
        self._spoken = _by_console(consoles, known)
        self._only = nodes[0].name if len(nodes) == 1 else ""
        self._strangers: dict[str, str] = {}
        self._leased: set[str] = set()
        self._find_strangers(nodes, logs)
        lost = {s.ip for signals in logs for s in signals if not self._nodes.get(id(s)) and self._is_lost(s)}
        seen = any(self._nodes.get(id(s)) and not s.mac for signals in logs for s in signals)
        if self._strangers or len(lost - {""}) > 1 or (seen and lost != {""}):
            self._only = ""  # the lines may be about another machine

    def of(self, signal: Signal) -> str:
        """Return the node that a log line is about, or "" if it is not known."""
        node = self._nodes.get(id(signal), "")
        if node or signal.kind not in LOGS:
            return node
        if signal.mac and signal.kind in DHCP:
            return self._strangers.get(signal.mac, "")
        return self._spoken.get(signal.ip, "") or (self._only if self._is_lost(signal) else "")

    def _is_lost(self, signal: Signal) -> bool:
        """Whether a boot client wrote this line from an address that no lease explains."""
        return not signal.mac and signal.ip not in self._leased and is_boot_client(signal) and signal.kind in _FETCHES

    def _untimed(self, identity: Identity, logs: list[Sequence[Signal]]) -> None:
        for signals in logs:
            for signal in signals:
                if signal.wall is None:
                    self._nodes[id(signal)] = identity.node_of(signal)

    def _timed(self, identity: Identity, logs: list[Sequence[Signal]]) -> None:
        history = identity.owners()
        timed = sorted((item for signals in logs for item in moments(signals)), key=lambda item: item[0])
        chunk: dict[str, int] = {}
        deep: dict[str, bool] = {}
        for _, signal in timed:
            owners = history.get(signal.ip, ())
            node = identity.node_of(signal)
            if len(owners) > 1 and not signal.mac:
                role = role_of(signal.file)
                if deep.get(signal.ip) and role in (Role.LOADER, Role.SCRIPT):
                    chunk[signal.ip] = chunk.get(signal.ip, 0) + 1
                    deep[signal.ip] = False
                deep[signal.ip] = deep.get(signal.ip, False) or role in (Role.KERNEL, Role.INITRD)
                node = owners[min(chunk.get(signal.ip, 0), len(owners) - 1)]
            self._nodes[id(signal)] = node

    def _find_strangers(self, nodes: Sequence[NodeIdentity], logs: list[Sequence[Signal]]) -> None:
        """Collect the MACs that belong to no node. If there is exactly one, no server gave it a lease, and exactly
        one node was never heard of, assign the MAC to that node."""
        served: set[str] = set()
        heard: set[str] = set()
        for signal in (s for signals in logs for s in signals if s.mac and s.kind in DHCP):
            node = self._nodes.get(id(signal), "")
            heard.add(node)
            if not node:
                self._strangers[signal.mac] = ""
            if signal.kind is K.DHCP_ACK:
                served.add(signal.mac)
                self._leased.add(signal.ip)
        silent = [node.name for node in nodes if node.name not in heard]
        if len(silent) == 1 and len(self._strangers) == 1 and not served & self._strangers.keys():
            self._strangers = dict.fromkeys(self._strangers, silent[0])


def _with_cards(nodes: Sequence[NodeIdentity], consoles: Iterable[Recording]) -> list[NodeIdentity]:
    """Add to each node the MACs that its own console shows."""
    taken = {mac for node in nodes for mac in node.macs}
    told: dict[str, set[str]] = {}
    for node, signals in consoles:
        told.setdefault(node, set()).update(s.mac for s in signals if s.mac and s.mac not in taken)
    return [
        msgspec.structs.replace(node, macs=(*node.macs, *sorted(told[node.name]))) if told.get(node.name) else node
        for node in nodes
    ]


def _by_console(consoles: Iterable[Recording], known: set[str]) -> dict[str, str]:
    """Map addresses that only a console shows to its node."""
    return {
        signal.ip: node
        for node, signals in consoles
        for signal in signals
        if signal.kind in _OWN_ADDRESS and signal.ip not in known
    }
