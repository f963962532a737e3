"""pixiecore (`pixiecore/dhcp.go`, `pxe.go`, `tftp.go`, `http.go`): proxy DHCP, TFTP and HTTP in one program.

Only TFTP's lines have both MAC and address. The loader's name in them is the MAC with a number for the machine's
firmware. Without `--debug`, pixiecore does not log requests that it ignores.
"""

from __future__ import annotations

import re
from typing import Final

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.text import clean_line
from plasmatui.watch.parsers.base import LineParser, Signals, plain_address

K = SignalKind
_MAC: Final = r"(?P<mac>[0-9a-f]{2}(?::[0-9a-f]{2}){5})"
_PEER: Final = r"\[?(?P<ip>[0-9a-fA-F.:]{2,45}?)\]?:\d{1,5}"
_FILE: Final = r"\"(?P<file>[^\"]{1,512})\""
_LOADER: Final = rf"\"{_MAC}/(?P<firmware>\d{{1,3}})\""
_SCRIPT: Final = "/_/ipxe"
_SUBSYSTEMS: Final = ("[DHCP] ", "[TFTP] ", "[HTTP] ")
"""Missing in a log that is no syslog: they look like a prefix there."""

_FIRMWARE: Final = {
    0: ("undionly.kpxe", 0),
    1: ("ipxe.efi", 6),
    2: ("ipxe.efi", 7),
    3: ("ipxe.efi", 9),
    4: ("ipxe.pxe", 0),  # a BIOS whose NIC has iPXE
}
"""The loader and the architecture (DHCP option 93), by pixiecore's `Firmware`. Old releases log option 93 itself."""

_LINES: Final = tuple(
    (re.compile(pattern, re.ASCII), kind, code, status)
    for pattern, kind, code, status in (
        (rf"Got valid request to boot {_MAC}", K.DHCP_DISCOVER, "", None),
        (rf"Offering to boot {_MAC}", K.DHCP_PROXY, "", None),
        (rf"(?P<text>No boot spec) for {_MAC}(?! \(query)", K.DHCP_IGNORED, "unknown-mac", None),
        (rf"Couldn't get bootspec for {_MAC}: (?P<text>.+)", K.DHCP_IGNORED, "", None),
        (rf"Sent {_LOADER} to {_PEER}", K.TFTP_DONE, "", None),
        (rf"Send of {_LOADER} to {_PEER} failed: (?P<text>.*aborted.*)", K.TFTP_ERROR, "aborted", None),
        (rf"Send of {_LOADER} to {_PEER} failed: (?P<text>.+)", K.TFTP_ERROR, "timeout", None),
        (rf"Sending ipxe boot script to {_PEER}", K.HTTP_REQUEST, "", 200),
        (rf"Couldn't get a bootspec for {_MAC} \(query .{{1,512}} from {_PEER}\)", K.HTTP_REQUEST, "", 500),
        (rf"No boot spec for {_MAC} \(query .{{1,512}} from {_PEER}\)", K.HTTP_REQUEST, "", 404),
        (rf"Failed to assemble ipxe script for {_MAC} \(query .{{1,512}} from {_PEER}\)", K.HTTP_REQUEST, "", 500),
        (rf"Sent file {_FILE} to {_PEER}", K.HTTP_REQUEST, "", 200),
        (rf"Error getting file {_FILE} \(query .{{1,512}} from {_PEER}\)", K.HTTP_REQUEST, "", 500),
    )
)


class PixiecoreParser(LineParser):
    """Signals of pixiecore's log."""

    programs = ("pixiecore",)

    def read(self, message: str, wall: float | None, pid: str, line: str, number: int) -> Signals:
        """See `LineParser.read`."""
        said = message[7:2048] if message.startswith(_SUBSYSTEMS) else message[:2048]
        for pattern, kind, code, status in _LINES:
            match = pattern.match(said)
            if match is None:
                continue
            told = match.groupdict("")
            file = told.get("file", _SCRIPT if status else "")
            arch = None
            if "firmware" in told:
                number_in_name = int(told["firmware"])
                file, arch = _FIRMWARE.get(number_in_name, ("ipxe.efi", number_in_name))
            return (
                Signal(
                    kind=kind,
                    evidence=self.evidence(line, number),
                    wall=wall,
                    mac=told.get("mac", ""),
                    ip=plain_address(told.get("ip", "")),
                    file=clean_line(file),
                    arch=arch,
                    code=code,
                    status=status,
                    text=clean_line(told.get("text", "")),
                    ipxe=True if status else None,
                ),
            )
        return ()
