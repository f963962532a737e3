"""The boot service's part of installations with answer files: the one boot, the answers, and the report."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

import msgspec
from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response

from plasmatui.model.boot import WAITING_SCRIPT
from plasmatui.model.node import Node
from plasmatui.pxe.installers.answers import REPORT, REPORT_FAILURE
from plasmatui.pxe.installers.arrivals import HOLD
from plasmatui.pxe.installers.offers import Offer, Offers, Phase
from plasmatui.pxe.service.error_reporter import Complaints
from plasmatui.pxe.service.files import not_found
from plasmatui.pxe.service.inventory_source import InventorySource
from plasmatui.pxe.service.peers import sender
from plasmatui.pxe.service.query import Query

INTERVAL: Final = 0.25
MAX_REPORT: Final = 65536
REPORT_TIMEOUT: Final = 30.0

_REPORTS: Final = {REPORT: Phase.DONE, REPORT_FAILURE: Phase.FAILED}
_PRIVATE: Final = {"cache-control": "no-store"}  # installers often use a caching proxy


@dataclass(frozen=True)
class Installations:
    """Answers the nodes for which an operation has made an offer, and only at their own addresses."""

    source: InventorySource
    offers: Offers
    complaints: Complaints

    async def script(self, query: Query, request: Request) -> Response | None:
        """Return the script of a node that is being installed now, or None."""
        node = self.source.node(query)
        if node is None or not self.source.has_installer(node):
            return None
        offer = self.offers.get(node.name)
        if offer is None or not offer.waits or offer.learns or request.method != "GET":
            return None
        if not await self._is_node(node, request):
            return None
        asked = time.time()

        def is_mine(offer: Offer) -> bool:  # an older request may be that of a boot which has been cut off
            return offer.waits and offer.asked == asked

        await self._change(node, lambda offer: msgspec.structs.replace(offer, asked=asked))
        while (offer := self.offers.get(node.name)) is not None and is_mine(offer) and offer.phase is Phase.ANNOUNCED:
            if time.time() - asked >= HOLD:
                again = f"echo {node.name} waits for its operation\nchain --replace /{WAITING_SCRIPT}?mac={query.mac}"
                return PlainTextResponse(f"#!ipxe\n{again}\n", headers=_PRIVATE)
            await asyncio.sleep(INTERVAL)

        def takes(offer: Offer) -> bool:
            return is_mine(offer) and offer.phase is Phase.RELEASED

        offer = await self._change(node, lambda offer: offer.entering(Phase.BOOTED) if takes(offer) else offer)
        return PlainTextResponse(offer.script, headers=_PRIVATE) if offer is not None and takes(offer) else None

    async def answers(self, request: Request) -> Response:
        """Answer `/answers/NODE/TOKEN/FILE`, and the reports beside it."""
        await self.source.refresh()
        name, token, file = (request.path_params[key] for key in ("node", "token", "file"))
        node = self.source.named(name)
        offer = self.offers.get(name) if node is not None else None
        if node is None or offer is None or not offer.accepts(token):
            return not_found()
        if not await self._is_node(node, request):
            return PlainTextResponse(f"{sender(request.scope)} is not an address of {name}\n", 403)
        allowed = ("POST",) if file in _REPORTS else ("GET", "HEAD")
        if request.method not in allowed:
            return PlainTextResponse("Method Not Allowed\n", 405, {"allow": ", ".join(allowed)})
        if file in _REPORTS:
            return await self._report(node, token, _REPORTS[file], request)
        if not offer.serves or file not in offer.files:
            return not_found()
        await self._change(node, lambda now: now.entering(Phase.FETCHED) if now.phase is Phase.BOOTED else now)
        return PlainTextResponse(offer.files[file], headers=_PRIVATE)

    async def _report(self, node: Node, token: str, phase: Phase, request: Request) -> Response:
        """Take the installer's report. Only the first one counts."""
        body = bytearray()
        try:
            async with asyncio.timeout(REPORT_TIMEOUT):
                async for part in request.stream():
                    body += part
                    if len(body) > MAX_REPORT:
                        return PlainTextResponse(f"a report has at most {MAX_REPORT} bytes\n", 413)
        except (TimeoutError, ClientDisconnect):
            return PlainTextResponse("the report is incomplete\n", 408)

        def reported(offer: Offer) -> Offer:
            if offer.ended or not offer.accepts(token):
                return offer
            return offer.entering(phase, script="", files={}, report=body.decode(errors="replace"))

        await self._change(node, reported)
        return PlainTextResponse(f"the report of {node.name} has arrived\n")

    async def _is_node(self, node: Node, request: Request) -> bool:
        address = sender(request.scope)
        if any(self.source.is_sender(mac, address) for mac in node.macs[:1]):
            return True
        self.complaints.tell(f"{address} asks for the installation of {node.name}, and is not one of its addresses")
        await self._change(node, lambda offer: msgspec.structs.replace(offer, refused=address))
        return False

    async def _change(self, node: Node, change: Callable[[Offer], Offer]) -> Offer | None:
        return await asyncio.to_thread(self.offers.change, node.name, lambda offer: offer and change(offer))
