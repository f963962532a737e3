"""ISC dhcpd 4.x (server/dhcp.c, server/mdb.c, server/dhcpd.c of 4.4.3).

It logs neither architecture nor boot file. A request and its refusal share one line: `DHCPDISCOVER from MAC (name) via
eth0: network 10.0.100.0/24: no free leases`.
"""

from __future__ import annotations

import re
from typing import Final

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.text import clean_line
from plasmatui.watch.parsers.base import LineParser, Signals
from plasmatui.watch.parsers.server_messages import DHCPD, PARTNER, LastLine, own_signal, own_words

_MAC: Final = r"((?:[0-9a-fA-F]{1,2}:){5,19}[0-9a-fA-F]{1,2})"
# The brackets hold the client's own name, which may have any printable characters, brackets included.
_PACKET: Final = re.compile(
    r"DHCP(DISCOVER|OFFER|REQUEST|ACK|NAK|RELEASE|DECLINE) "
    r"(?:(?:on|for|of) ([0-9.]{7,15}) )?(?:\(([0-9.]{7,15})\) )?(?:from|to) " + _MAC + r" "
    r"(?:\((.{0,255}?)\) )?via (\S+?)(?:: (.+)| \((not )?found\))?",
    re.ASCII,
)
_ABANDONED: Final = re.compile(r"Abandoning IP address ([0-9.]{7,15}): (.+)", re.ASCII)
_STOPPED: Final = ("Received signal 15, initiating shutdown.", "Received signal 2, initiating shutdown.")
_WRONG: Final = re.compile(r"\S+ line \d+: (?!WARNING)", re.ASCII)
_EMPTY: Final = re.compile(r"(?:\S+ )?(?:\S+\[\d+\]:)?[ ^]*", re.ASCII)
_FAREWELL: Final = "If you think you have received this message"  # followed by five more lines; the reason comes before

_KINDS: Final = {
    "DISCOVER": SignalKind.DHCP_DISCOVER,
    "OFFER": SignalKind.DHCP_OFFER,
    "REQUEST": SignalKind.DHCP_REQUEST,
    "ACK": SignalKind.DHCP_ACK,
    "NAK": SignalKind.DHCP_NAK,
    "RELEASE": SignalKind.DHCP_RELEASE,
    "DECLINE": SignalKind.DHCP_RELEASE,
}
# Text after the request, and the code of the refusal. Left out: refusals that are due to another server (failover
# peers, "not our server id"), and reasons that a DHCPNAK on the next line repeats ("wrong network",
# "lease ... unavailable").
_REFUSALS: Final = (
    ("no free leases", "pool-exhausted"),
    ("peer holds all free leases", "pool-exhausted"),
    ("unknown client", "unknown-mac"),
    ("ignored (unknown subnet)", "no-subnet"),
    ("unknown network segment", "no-subnet"),
    ("ignored (not authoritative)", ""),
    ("unknown lease", ""),
    ("booting disallowed", ""),
    ("no available billing", ""),
    ("not responding", ""),
    ("database update failed", ""),
    ("can't allocate", ""),
    ("message dropped", ""),
)


def _mac(text: str) -> str:
    if len(text) == 3 * text.count(":") + 2:
        return text.lower()
    return ":".join(part.zfill(2) for part in text.lower().split(":"))


class DhcpdParser(LineParser):
    """Signals of dhcpd's log."""

    programs = ("dhcp",)
    strangers = ("dnsmasq", "kea", "dhcpcd", "dhclient", "dhcrelay", "dhcp6", "dhcpd6")

    def __init__(self, source: str, reference: float | None = None) -> None:
        super().__init__(source, reference)
        self._unused = False  # no leases at its start, and none given since
        self._last = LastLine()
        self._leaves = False

    def read(self, message: str, wall: float | None, pid: str, line: str, number: int) -> Signals:
        if message.startswith("DHCP"):
            match = _PACKET.fullmatch(message)
            return self._packet(match, wall, line, number) if match is not None else ()
        return self._other(message, wall, line, number)

    def _packet(self, match: re.Match[str], wall: float | None, line: str, number: int) -> Signals:
        name, ip, server, mac, host, _via, after, missing = match.groups()
        if missing and name == "RELEASE":
            return ()  # nothing was released
        evidence = self.evidence(line, number)
        mac = _mac(mac)
        signal = Signal(
            kind=_KINDS[name],
            evidence=evidence,
            wall=wall,
            mac=mac,
            ip=ip or "",
            host=clean_line(host) if host else "",
            server=server or "",
            code="declined" if name == "DECLINE" else PARTNER if after and after.startswith("load balance to") else "",
        )
        if name == "ACK":
            self._unused = False
        if not after or name not in ("DISCOVER", "REQUEST"):
            return (signal,)
        for words, code in _REFUSALS:
            if words in after:
                if self._unused and words == "no free leases":
                    code = "unknown-mac"  # without any lease, pools are not full but closed to this client
                return signal, Signal(
                    kind=SignalKind.DHCP_IGNORED,
                    evidence=evidence,
                    wall=wall,
                    mac=mac,
                    ip=ip or "",
                    host=signal.host,
                    server=server or "",
                    code=code,
                    text=clean_line(after),
                )
        return (signal,)

    def _other(self, message: str, wall: float | None, line: str, number: int) -> Signals:
        if message.startswith("Wrote ") and message.endswith(" leases to leases file."):
            self._unused = message == "Wrote 0 leases to leases file."
            return ()
        if message.startswith("Server starting service"):
            return (self._server(SignalKind.SERVER_UP, wall, line, number),)
        if message in _STOPPED:
            return (self._server(SignalKind.SERVER_DOWN, wall, line, number),)
        if message == "exiting." or message.endswith("-- exiting"):
            why, line, number = self._last.take(line, number)
            self._leaves = False
            return (own_signal(SignalKind.SERVER_DOWN, "dhcp", why, wall, self.evidence(line, number)),)
        match = _ABANDONED.match(message) if message.startswith("Abandoning ") else None
        if match is None:
            self._leaves = self._leaves or message.startswith(_FAREWELL)
            if not self._leaves and _EMPTY.fullmatch(message) is None:
                self._last.note(message, line, number, telling=_WRONG.match(message) is not None)
            return own_words(DHCPD, message, wall, lambda: self.evidence(line, number))
        return (
            Signal(
                kind=SignalKind.DHCP_RELEASE,
                evidence=self.evidence(line, number),
                wall=wall,
                ip=match[1],
                code="declined" if match[2].startswith("declined") else "abandoned",
                text=clean_line(match[2]),
            ),
        )

    def _server(self, kind: SignalKind, wall: float | None, line: str, number: int) -> Signal:
        return Signal(kind=kind, evidence=self.evidence(line, number), wall=wall, code="dhcp")
