"""Audit log of the DHCP server of Windows (`DhcpSrvLog-Mon.log`): `10,11/21/26,09:15:00,Assign,10.0.0.7,node07,
525400123456,...` in local time. The file's own head explains the numbers.

It has one line per lease, with the vendor and user class since Windows Server 2012, and no boot file.
"""

from __future__ import annotations

import re
from typing import Final

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.text import clean_line
from plasmatui.watch.parsers.base import LINE_LIMIT, LineParser, Signals, architecture
from plasmatui.watch.parsers.server_messages import own_signal
from plasmatui.watch.parsers.timestamps import unix_time

K = SignalKind
_ROW: Final = re.compile(r"\s{0,8}(\d\d),(\d\d)/(\d\d)/(\d\d|\d{4}),(\d\d):(\d\d):(\d\d),", re.ASCII)
_MAC: Final = re.compile(r"[0-9a-fA-F]{12}", re.ASCII)
_KINDS: Final = {
    "10": (K.DHCP_ACK,),
    "11": (K.DHCP_REQUEST, K.DHCP_ACK),  # a renewal
    "12": (K.DHCP_RELEASE,),
    "13": (K.DHCP_RELEASE,),
    "14": (K.DHCP_DISCOVER, K.DHCP_IGNORED),
    "15": (K.DHCP_REQUEST, K.DHCP_NAK),
    "20": (K.DHCP_ACK,),
    "21": (K.DHCP_ACK,),
    "22": (K.DHCP_DISCOVER, K.DHCP_IGNORED),
    "36": (K.DHCP_DISCOVER, K.DHCP_IGNORED),
}
_CODES: Final = {"13": "abandoned", "14": "pool-exhausted", "22": "pool-exhausted"}
_SERVER: Final = dict.fromkeys(("00", "51", "53", "55"), K.SERVER_UP) | dict.fromkeys(("01", "54", "56"), K.SERVER_DOWN)
_UNAUTHORIZED: Final = "it is not authorized in Active Directory (`Add-DhcpServerInDC`)"


class WindowsDhcpParser(LineParser):
    """Signals of the audit log."""

    def feed(self, line: str, number: int) -> Signals:
        """See `LineParser.feed`. The lines have no prefix."""
        return self.read(line[:LINE_LIMIT], None, "", line[:LINE_LIMIT], number)

    def read(self, message: str, wall: float | None, pid: str, line: str, number: int) -> Signals:
        """See `LineParser.read`."""
        match = _ROW.match(message)
        if match is None:
            return ()
        event, month, day, year, *clock = match.groups()
        hour, minute, second = map(int, clock)
        wall = unix_time(int(year) + (2000 if len(year) == 2 else 0), int(month), int(day), hour, minute, second, None)
        fields = [field.strip() for field in message[match.end() :].split(",")]
        told, ip, host, mac = (*fields, "", "", "", "")[:4]
        if event in _SERVER:
            return (
                own_signal(
                    _SERVER[event],
                    "dhcp",
                    _UNAUTHORIZED if event in ("54", "56") else "",
                    wall,
                    self.evidence(line, number),
                ),
            )
        if event not in _KINDS:
            return ()
        vendor = clean_line(fields[11], 255) if len(fields) > 11 else ""
        user = fields[13] if len(fields) > 13 else ""
        evidence = self.evidence(line, number)
        return tuple(
            Signal(
                kind=kind,
                evidence=evidence,
                wall=wall,
                mac=":".join(re.findall("..", mac.lower())) if _MAC.fullmatch(mac) else "",
                ip="" if kind in (K.DHCP_DISCOVER, K.DHCP_IGNORED) else clean_line(ip, 45),
                host=clean_line(host, 255),
                vendor=vendor,
                arch=architecture(vendor),
                ipxe="iPXE" in user if vendor else None,
                code=_CODES.get(event, "") if kind not in (K.DHCP_DISCOVER, K.DHCP_REQUEST) else "",
                text=clean_line(told) if kind in (K.DHCP_IGNORED, K.DHCP_NAK) else "",
            )
            for kind in _KINDS[event]
        )
