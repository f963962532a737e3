"""Messages of systemd about the services that boots need: failed or started (`src/core/service.c`)."""

from __future__ import annotations

import re
from typing import Final

from plasmatui.model.boot import SignalKind
from plasmatui.watch.parsers.base import LineParser, Signals
from plasmatui.watch.parsers.server_messages import own_signal

_SERVICES: Final = {
    "dnsmasq": "",
    "dhcpd": "dhcp",
    "dhcpd4": "dhcp",
    "isc-dhcp-server": "dhcp",
    "kea-dhcp4": "dhcp",
    "kea-dhcp4-server": "dhcp",
    "tftpd-hpa": "tftp",
    "atftpd": "tftp",
    "tftp": "tftp",
    "nginx": "http",
}
_UNIT: Final = "|".join(_SERVICES)
_FAILED: Final = re.compile(
    rf"({_UNIT})\.service: (?:Main process exited, code=(?:exited, status=[1-9]|killed|dumped)|Failed with result)"
)
_STARTED: Final = re.compile(rf"Started ({_UNIT})\.service\b")


class UnitsParser(LineParser):
    """Signals of systemd's lines."""

    programs = ("systemd",)
    strangers = ("systemd-",)

    def read(self, message: str, wall: float | None, pid: str, line: str, number: int) -> Signals:
        """See `LineParser.read`."""
        kind, match = SignalKind.SERVER_DOWN, _FAILED.match(message)
        if match is None:
            kind, match = SignalKind.SERVER_UP, _STARTED.match(message)
        if match is None:
            return ()
        why = message if kind is SignalKind.SERVER_DOWN else ""
        return (own_signal(kind, _SERVICES[match[1]], why, wall, self.evidence(line, number)),)
