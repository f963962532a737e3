"""State of the DHCP, TFTP and HTTP servers, as their logs show it: which have logs, and why one may not answer."""

from __future__ import annotations

from collections import OrderedDict

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.watch.file_sizes import Sizes
from plasmatui.watch.parsers.server_messages import NOWHERE, SENDING

SERVICES = ("dhcp", "tftp", "http")
LINES_KEPT = 3
"""Most lines kept per failure. A daemon gives the reason first and repeats it when it ends."""
TROUBLES_KEPT = 16
ADDRESSES_KEPT = 256

K = SignalKind
_SERVICE = {kind: name if (name := kind.partition("-")[0]) in SERVICES else "" for kind in K}
_GIVES = frozenset({K.DHCP_OFFER, K.DHCP_PROXY, K.DHCP_ACK, K.TFTP_REQUEST, K.TFTP_DONE, K.HTTP_REQUEST})


class Servers:
    """Collects the state of the servers from the signals of all nodes. `sizes` has the sizes of files that they
    sent, `addresses` those of the DHCP servers whose logs these are."""

    def __init__(self) -> None:
        self.sizes = Sizes()
        self.addresses: set[str] = set()
        self._request: Signal | None = None
        self._heard: set[str] = set()
        self._last = 0.0  # time of the latest line of any server
        self._down: dict[str, list[Signal]] = {}
        self._troubles: OrderedDict[tuple[str, str, str], Signal] = OrderedDict()  # by service, subject, text

    def note(self, signal: Signal) -> None:
        """Update the state from a signal."""
        kind = signal.kind
        service = _SERVICE[kind]
        if signal.wall is not None and signal.wall > self._last:
            self._last = signal.wall
        if service:
            self._heard.add(service)
            if kind is K.HTTP_REQUEST:
                self.sizes.note(signal)
            elif kind is K.DHCP_REQUEST:
                self._request = signal
            elif kind is K.DHCP_ACK:
                self._learn_address(signal)
            if self._down and kind in _GIVES:
                self._down.pop(service, None)  # it answers, so it is running
            if self._troubles:
                self._forget(service, NOWHERE)
            return
        if kind is K.SERVER_UP:
            for each in _services(signal):
                self._down.pop(each, None)
                if signal.server:
                    self._forget(each, signal.server)
        elif kind is K.SERVER_DOWN:
            for each in _services(signal):
                lines = self._down.setdefault(each, [])
                if len(lines) < LINES_KEPT:
                    lines.append(signal)
        elif kind is K.SERVER_TROUBLE:
            for each in _services(signal):
                self._troubles[each, signal.server, signal.text] = signal
            while len(self._troubles) > TROUBLES_KEPT:
                self._troubles.popitem(last=False)
        else:
            return
        self._heard.update(_services(signal))

    def _learn_address(self, ack: Signal) -> None:
        """Most logs do not name their own server. The request that it acknowledges does."""
        request = self._request
        address = ack.server or (request.server if request is not None and request.mac == ack.mac else "")
        if address and len(self.addresses) < ADDRESSES_KEPT:
            self.addresses.add(address)

    def _forget(self, service: str, about: str) -> None:
        """Remove problems of one kind that a server had reported."""
        for key in [key for key in self._troubles if key[:2] == (service, about)]:
            del self._troubles[key]

    def speaks(self, service: str) -> bool:
        """Whether a log of this service was read and understood. Only then does a missing line about a machine mean
        anything."""
        return service in self._heard

    def went_on(self, wall: float | None) -> float:
        """Return for how many seconds after `wall` the logs have lines, of any machine."""
        return max(0.0, self._last - wall) if wall is not None else 0.0

    def down(self, service: str, begin: float | None) -> list[Signal]:
        """Return the last messages of a server that is not running, the reason first, else nothing. A normal stop
        after the boot began is ignored: logs are often collected after stopping the server."""
        lines = sorted(self._down.get(service, []), key=lambda line: not line.text)
        before = any(line.wall is not None and begin is not None and line.wall < begin for line in lines)
        return lines if before or any(line.text for line in lines) else []

    def complaints(self) -> list[Signal]:
        """Return all that the servers report about themselves and that still holds, the failed starts first."""
        down = [line for service in SERVICES for line in self.down(service, None)[:1]]
        return list(dict.fromkeys((*down, *reversed(self._troubles.values()))))

    def troubles(self, service: str, begin: float | None, *about: str) -> list[Signal]:
        """Return messages of a running server that explain missing answers, the latest first. Failures to send a
        packet before the boot began are ignored."""
        return [
            signal
            for (of, subject, _), signal in reversed(self._troubles.items())
            if of == service
            and subject in about
            and (subject != SENDING or signal.wall is None or begin is None or signal.wall >= begin)
        ]


def _services(signal: Signal) -> tuple[str, ...]:
    return (signal.code,) if signal.code else SERVICES[:2]  # dnsmasq serves both DHCP and TFTP
