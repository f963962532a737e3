"""The boot service's part of learning MACs and addresses: report who asks while an order boots a node, and keep an
unknown machine waiting until the order has decided whether it is that node."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from plasmatui.model.boot import WAITING_SCRIPT
from plasmatui.pxe.installers.arrivals import HOLD, Arrival, Arrivals
from plasmatui.pxe.installers.offers import Offers
from plasmatui.pxe.service.boot_source import BOOTSTRAP
from plasmatui.pxe.service.inventory_source import InventorySource
from plasmatui.pxe.service.neighbours import card_of
from plasmatui.pxe.service.peers import own_address, sender
from plasmatui.pxe.service.query import Query
from plasmatui.text import clean_line

INTERVAL: Final = 0.25

_ASK_AGAIN: Final = BOOTSTRAP.replace("chain ipxe?", f"echo Waiting for plasmatui\nchain --replace /{WAITING_SCRIPT}?")


@dataclass(frozen=True)
class Newcomers:
    """See the module."""

    source: InventorySource
    offers: Offers
    arrivals: Arrivals

    async def hold(self, query: Query, request: Request) -> Response | None:
        """Return a script that asks again, or None when the request can be answered."""
        mac, address = query.mac, sender(request.scope)
        card = card_of(address)
        # Anybody can name a MAC in a URL. Only the machine itself may teach us anything.
        if mac is None or request.method != "GET" or address == own_address(request.scope) or card not in (None, mac):
            return None
        node = self.source.node(query)
        if node is not None:
            is_news = (mac, address) != (node.macs[0], node.provisioning_ip)
            if is_news and (offer := self.offers.get(node.name)) is not None and offer.waits:
                self.arrivals.add(Arrival(mac, time.time(), address))
            return None
        if not any(self._undecided(mac)):
            return None
        began = time.time()
        uuid, serial = (clean_line(query.values.get(name, ""), 64) for name in ("uuid", "serial"))
        self.arrivals.add(Arrival(mac, began, address, uuid, serial))
        while self.source.node(query) is None and any(self._undecided(mac)):
            if time.time() - began >= HOLD:
                asks = any(node is not None and not node.macs for node in map(self.source.named, self._undecided(mac)))
                return PlainTextResponse(_ASK_AGAIN) if asks else None  # only then may a person be deciding
            await asyncio.sleep(INTERVAL)
            await self.source.refresh()
        if self.source.node(query) is None:
            await self.source.look()  # the order may have written the MAC just before it ended
        return None

    def _undecided(self, mac: str) -> Iterator[str]:
        """Return the nodes whose orders may still claim a card."""
        return (name for name, offer in self.offers.each_waiting() if offer.learns and mac not in offer.dismissed)
