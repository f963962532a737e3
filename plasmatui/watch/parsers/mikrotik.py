"""DHCP server of MikroTik's RouterOS, from `/log print` or sent to a syslog server: `dhcp,info dhcp1 assigned 10.0.0.7
for 52:54:00:12:34:56 node07`.

It logs no requests and no boot file. An offer that the client did not accept is logged as `offering lease ... without
success`.
"""

from __future__ import annotations

import re
from typing import Final

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.text import clean_line
from plasmatui.watch.facts import UNTAKEN
from plasmatui.watch.parsers.base import LineParser, Signals
from plasmatui.watch.parsers.server_messages import POOL, own_signal

K = SignalKind
_IP: Final = r"([0-9.]{7,15})"
_MAC: Final = r"((?:[0-9a-fA-F]{2}:){5}[0-9a-fA-F]{2})"
_LEASE: Final = re.compile(
    rf"(?:^| )(assigned|deassigned|offering lease) {_IP} (?:to|for|from) {_MAC}(?: (.{{1,255}}))?", re.ASCII
)
_EMPTY: Final = re.compile(r"failed to give out IP address: .{1,255}")


class MikrotikParser(LineParser):
    """Signals of a RouterOS log."""

    def read(self, message: str, wall: float | None, pid: str, line: str, number: int) -> Signals:
        """See `LineParser.read`."""
        if "assigned " not in message and " lease " not in message and "give out" not in message:
            return ()
        match = _LEASE.search(message)
        if match is None:
            empty = _EMPTY.search(message)
            if empty is None:
                return ()
            return (own_signal(K.SERVER_TROUBLE, "dhcp", empty[0], wall, self.evidence(line, number), POOL),)
        what, ip, mac, after = match.groups()
        kinds = {"assigned": (K.DHCP_ACK,), "deassigned": (K.DHCP_RELEASE,)}.get(what, (K.DHCP_DISCOVER, K.DHCP_OFFER))
        host = clean_line(after) if after and what == "assigned" else ""
        evidence = self.evidence(line, number)
        return tuple(
            Signal(
                kind=kind,
                evidence=evidence,
                wall=wall,
                mac=mac.lower(),
                ip="" if kind is K.DHCP_DISCOVER else ip,
                host=host,
                code=UNTAKEN if kind is K.DHCP_OFFER else "",
            )
            for kind in kinds
        )
