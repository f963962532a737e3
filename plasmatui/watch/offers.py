"""Notice that our DHCP server offers machines a boot, and that no request follows.

That is what a firewall on the boot host looks like from the inside: DHCP works, since such hosts often let it in, and
the dropped packets leave no trace in any log. It needs no node, so it also holds for a card that nobody knows yet.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass
from typing import Final, TypeVar

from plasmatui.model.boot import Signal, SignalKind

KEPT: Final = 2048
"""Most cards and addresses that are remembered. The oldest are dropped, since anybody in the network can add more."""

_OFFERS: Final = (SignalKind.DHCP_OFFER, SignalKind.DHCP_PROXY)
_TFTP: Final = (SignalKind.TFTP_REQUEST, SignalKind.TFTP_DONE, SignalKind.TFTP_ERROR)
_HTTP: Final = (SignalKind.HTTP_REQUEST, SignalKind.HTTP_PROGRESS)
_FIRMWARE: Final = ("PXEClient", "HTTPClient")

T = TypeVar("T")


@dataclass(frozen=True)
class BootOffer:
    """An offer to a card. `at`: Unix seconds. `to_ipxe`: the loader runs already, so only HTTP can follow."""

    mac: str
    at: float
    to_ipxe: bool
    line: str


class BootOffers:
    """The last offer to each card, and the last request from each address."""

    def __init__(self) -> None:
        self._offers: OrderedDict[str, BootOffer] = OrderedDict()
        self._tftp: OrderedDict[str, float] = OrderedDict()
        self._http: OrderedDict[str, float] = OrderedDict()

    def hear(self, signal: Signal, heard: float) -> None:
        if signal.node:  # from a console
            return
        at = signal.wall or heard
        if signal.kind in _OFFERS and signal.vendor.startswith(_FIRMWARE):
            _keep(self._offers, signal.mac, BootOffer(signal.mac, at, bool(signal.ipxe), signal.evidence.text))
        elif signal.kind in _TFTP or signal.kind in _HTTP:
            _keep(self._tftp if signal.kind in _TFTP else self._http, signal.ip, at)

    def unfollowed(self, since: float, own_address: str) -> list[BootOffer]:
        """Return the offers since a time after which no machine at all has reached the servers, the newest first.
        This host's own checks do not count, because they pass no firewall."""
        tftp, http = (
            next((at for address, at in reversed(requests.items()) if address != own_address), 0.0)
            for requests in (self._tftp, self._http)
        )
        found = []
        for offer in reversed(self._offers.values()):
            # Logs may have whole seconds, so a request of the same second counts as later.
            if offer.at < since or int(offer.at) <= http:
                break
            if offer.to_ipxe or int(offer.at) > tftp:
                found.append(offer)
        return found


def _keep(newest_last: OrderedDict[str, T], key: str, value: T) -> None:
    newest_last[key] = value
    newest_last.move_to_end(key)
    if len(newest_last) > KEPT:
        newest_last.popitem(last=False)
