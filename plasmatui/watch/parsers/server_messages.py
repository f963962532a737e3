"""Messages of servers about themselves: that they stopped, or why their answers do not reach machines.

Sources of the texts: ISC dhcpd `server/dhcpd.c`, `common/discover.c`, `common/socket.c`, `server/failover.c`; dnsmasq
`src/dhcp.c`, `src/dnsmasq.c`; Kea `src/bin/dhcp4`, `src/lib/dhcpsrv`, `src/hooks/dhcp/high_availability` (*.mes);
tftpd-hpa `tftpd/tftpd.c`; atftpd `tftpd.c`.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from plasmatui.model.boot import Evidence, Signal, SignalKind
from plasmatui.text import clean_line

INTERFACE: Final = "interface"
"""The server does not listen on an interface that machines may boot from (`Signal.server` of `SERVER_TROUBLE`)."""
NOWHERE: Final = "nowhere"
"""The server listens on no interface at all. No longer true once it logs any request."""
SENDING: Final = "sending"
"""The server's answers do not leave its host. True only at the time of the line."""
POOL: Final = "pool"
"""The server has no free address left."""
PARTNER: Final = "partner"
"""The server leaves answers to its failover partner."""

FAR: Final = 40
"""A line this many lines before the end of a daemon no longer explains it."""

VIRTUAL: Final = r"(?:lo\b|docker|virbr|veth|br-|tun|tap|wg|tailscale|cni|flannel|cali|vnet|wl|podman|lxc|incus)"
"""Interfaces that no machine boots from. Servers report at every start that they do not serve them."""

UNSENT: Final = r"(?:Operation not permitted|No route to host|Network is unreachable|Permission denied)"
"""Errors when the host itself does not let a packet out, because of its firewall or routes."""

Signals = tuple[Signal, ...]
_K: Final = SignalKind


@dataclass(frozen=True, slots=True)
class Own:
    """One message of a server about itself. `service` is the signal's `code`, `about` its `server`."""

    pattern: re.Pattern[str]
    kind: SignalKind
    service: str
    about: str = ""


def _own(kind: SignalKind, service: str, pattern: str, about: str = "") -> Own:
    return Own(re.compile(pattern), kind, service, about)


DHCPD: Final = (
    _own(_K.SERVER_TROUBLE, "dhcp", rf"No subnet declaration for (?!{VIRTUAL})", INTERFACE),
    _own(_K.SERVER_TROUBLE, "dhcp", r"Packet from unknown subnet: ", INTERFACE),
    _own(_K.SERVER_TROUBLE, "dhcp", r"send_packet: |\S+: Failed to send \d+ byte long packet", SENDING),
    _own(_K.SERVER_UP, "dhcp", r"failover peer .*: I move from \S+ to normal$", PARTNER),
    _own(
        _K.SERVER_TROUBLE,
        "dhcp",
        r"failover peer .*: I move from |timeout waiting for failover peer |Failover CONNECT to .* rejected",
        PARTNER,
    ),
)
DNSMASQ: Final = (
    _own(_K.SERVER_TROUBLE, "dhcp", r"Error sending DHCP packet to ", SENDING),
    _own(_K.SERVER_TROUBLE, "dhcp", rf"warning: interface (?!{VIRTUAL})\S+ does not currently exist", INTERFACE),
    _own(_K.SERVER_TROUBLE, "dhcp", rf"DHCP packet received on (?!{VIRTUAL})\S+ which has no address", INTERFACE),
    _own(_K.SERVER_TROUBLE, "dhcp", r"no address range available for DHCP request", INTERFACE),
    _own(_K.SERVER_TROUBLE, "tftp", r"warning: .* inaccessible$"),
)
TFTPD: Final = (
    _own(
        _K.SERVER_DOWN,
        "tftp",
        r"cannot (?:bind to local|open|resolve local) (?:IPv4|bind)|cannot bind to local IPv6 socket: |no user \S+: "
        r"|(?:/\S*): No such file or directory$|cannot drop privileges|cannot fork",
    ),
    _own(_K.SERVER_TROUBLE, "tftp", r"connection refused from ", INTERFACE),
    _own(_K.SERVER_TROUBLE, "tftp", rf"(?:connect|bind|nak): {UNSENT}", SENDING),
)
ATFTPD: Final = (_own(_K.SERVER_DOWN, "tftp", r"can't (?:bind|open|change)|invalid IP address|.* is not a directory"),)


def own_words(table: tuple[Own, ...], message: str, wall: float | None, prove: Callable[[], Evidence]) -> Signals:
    """Return the signal if a message is about the server itself."""
    for own in table:
        if own.pattern.match(message) is not None:
            return (own_signal(own.kind, own.service, message, wall, prove(), own.about),)
    return ()


def own_signal(
    kind: SignalKind, service: str, message: str, wall: float | None, evidence: Evidence, about: str = ""
) -> Signal:
    """Make a signal about a server, with the message as the reason."""
    text = clean_line(message).strip().rstrip(".")
    return Signal(kind=kind, evidence=evidence, wall=wall, code=service, server=about, text=text)


class LastLine:
    """Keeps the line that explains why a daemon ends, because a later line reports the end."""

    def __init__(self) -> None:
        self._kept = ("", "", 0)
        self._telling = False

    def note(self, message: str, line: str, number: int, *, telling: bool = False) -> None:
        """Keep a line that no rule knows. Later lines do not replace one marked as `telling`, unless they are `FAR`
        away."""
        if telling or not self._telling or number - self._kept[2] > FAR:
            self._kept, self._telling = (message, line, number), telling

    def take(self, line: str, number: int) -> tuple[str, str, int]:
        """Return the message that explains the end, its line and line number, and forget it. If there is none,
        return `line`."""
        kept, self._kept, self._telling = self._kept, ("", "", 0), False
        return kept if kept[0] and number - kept[2] <= FAR else ("", line, number)
