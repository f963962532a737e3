"""Smee, once called Boots: DHCP, TFTP and boot scripts of Tinkerbell in one program, which logs JSON objects.

Messages differ between versions, their fields hardly (smee `internal/dhcp/handler`, `internal/ipxe/http`; ipxedust
`itftp`). So the fields say what happened: `mac` with the `type` of a DHCP message, `client` with a `filename` or with a
`uri` and `status`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

import msgspec

from plasmatui.model.boot import Evidence, Signal, SignalKind
from plasmatui.text import clean_line
from plasmatui.watch.parsers.base import LineParser, Signals, plain_address
from plasmatui.watch.parsers.server_messages import SENDING, own_signal
from plasmatui.watch.parsers.wrapped import stamp_in

K = SignalKind
Fields = Mapping[str, object]
_MAC: Final = re.compile(r"[0-9a-f]{2}(?::[0-9a-f]{2}){5}", re.ASCII)
_TRACE: Final = re.compile(r"-[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$")
"""Mark of a trace, which Smee adds to the names of loaders."""
_KINDS: Final = {
    "DISCOVER": K.DHCP_DISCOVER,
    "REQUEST": K.DHCP_REQUEST,
    "OFFER": K.DHCP_OFFER,
    "ACK": K.DHCP_ACK,
    "NAK": K.DHCP_NAK,
}
_OBJECTS: Final = msgspec.json.Decoder(dict[str, object])


class SmeeParser(LineParser):
    """Signals of Smee's log."""

    programs = ("smee", "boots", "tinkerbell")

    def read(self, message: str, wall: float | None, pid: str, line: str, number: int) -> Signals:
        """See `LineParser.read`."""
        if message[:1] != "{" or '"msg"' not in message:
            return ()
        try:
            fields = _OBJECTS.decode(message)
        except (msgspec.MsgspecError, ValueError, RecursionError):
            return ()
        if wall is None:
            wall = stamp_in(str(fields.get("ts") or fields.get("time") or ""), self._prefix.reference)
        said = _text(fields, "msg")
        if "failed to send" in said:
            why = f"{said}: {_text(fields, 'error')}"
            return (own_signal(K.SERVER_TROUBLE, "dhcp", why, wall, self.evidence(line, number), SENDING),)
        at = self.evidence(line, number), wall
        signal = _dhcp(fields, said, *at) or _http(fields, *at) or _tftp(fields, said, *at)
        return () if signal is None else (signal,)


def _text(fields: Fields, *names: str) -> str:
    return next((clean_line(value) for name in names if isinstance(value := fields.get(name), str) and value), "")


def _dhcp(fields: Fields, said: str, evidence: Evidence, wall: float | None) -> Signal | None:
    mac = _text(fields, "mac").lower()
    if _MAC.fullmatch(mac) is None:
        return None
    kind = _KINDS.get(_text(fields, "messageType", "type").upper().removeprefix("DHCP"))
    error = _text(fields, "error")
    if fields.get("netbootAllowed") is False or "reading from backend" in said:
        unknown = "not found" in error or not error
        return Signal(
            evidence=evidence,
            wall=wall,
            kind=K.DHCP_IGNORED,
            mac=mac,
            code="unknown-mac" if unknown else "",
            text=error or said,
        )
    if kind is None:
        return None
    if "Proxy" in said:
        kind = K.DHCP_PROXY
    user = _text(fields, "userClass")
    return Signal(
        evidence=evidence,
        wall=wall,
        kind=kind,
        mac=mac,
        ip=_text(fields, "ipAddress", "address"),
        xid=_text(fields, "xid").strip('"'),
        file=_TRACE.sub("", _text(fields, "bootFileName", "filename")),
        vendor=_text(fields, "clientType"),
        ipxe=True if user in ("iPXE", "Tinkerbell") else None,
    )


def _http(fields: Fields, evidence: Evidence, wall: float | None) -> Signal | None:
    status, uri, client = fields.get("status"), _text(fields, "uri"), _text(fields, "client")
    if not isinstance(status, int) or not uri or not client:
        return None
    method = _text(fields, "method")
    mac = _MAC.search(uri.lower())
    return Signal(
        evidence=evidence,
        wall=wall,
        kind=K.HTTP_REQUEST,
        ip=plain_address(client),
        mac=mac[0] if mac else "",
        file=uri,
        status=status,
        code="" if method == "GET" else method,
    )


def _tftp(fields: Fields, said: str, evidence: Evidence, wall: float | None) -> Signal | None:
    client = fields.get("client")
    file = _TRACE.sub("", _text(fields, "shortfile", "filename"))
    if not isinstance(client, Mapping) or not file or fields.get("event") != "get":
        return None
    ip, error = plain_address(_text(client, "IP")), _text(fields, "error")
    if said == "file served":
        return Signal(
            evidence=evidence,
            wall=wall,
            kind=K.TFTP_DONE,
            ip=ip,
            file=file,
            bytes=sent if isinstance(sent := fields.get("bytesSent"), int) else None,
        )
    if said == "file unknown" or "not exist" in error:
        return Signal(evidence=evidence, wall=wall, kind=K.TFTP_ERROR, ip=ip, file=file, code="not-found")
    if error:
        return Signal(evidence=evidence, wall=wall, kind=K.TFTP_ERROR, ip=ip, file=file, code="timeout", text=error)
    return None
