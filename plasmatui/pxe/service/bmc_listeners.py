"""Let BMCs fetch ISOs at other cards than the one that the built-in servers listen on. Nothing else is served there."""

from __future__ import annotations

import asyncio
import socket
import time
from collections.abc import Awaitable, Callable
from typing import Final

from starlette.routing import compile_path
from starlette.types import ASGIApp, Receive, Scope, Send

from plasmatui.base.host_nics import Card
from plasmatui.pxe.iso.location import bmc_cards, has_virtual_cd
from plasmatui.pxe.service.files import not_found
from plasmatui.pxe.service.inventory_source import InventorySource
from plasmatui.pxe.service.isos import ISO_ROUTE, ONLY_ISOS

INTERVAL: Final = 0.5
"""Seconds between two looks at the inventory."""
ROUTES_INTERVAL: Final = 30.0
"""Seconds between two looks at this host's cards and routes, while the BMCs stay the same."""

Accept = Callable[[socket.socket], Awaitable[asyncio.Server]]
Listen = Callable[[str, int, str], socket.socket]


def only_isos(app: ASGIApp) -> ASGIApp:
    """Return an application that passes on only requests for ISOs."""
    pattern = compile_path(ISO_ROUTE)[0]

    async def filtered(scope: Scope, receive: Receive, send: Send) -> None:
        await (app if pattern.fullmatch(scope["path"]) else not_found())({**scope, ONLY_ISOS: True}, receive, send)

    return filtered


async def listen_for_bmcs(source: InventorySource, listen: Listen, accept: Accept, note: Callable[[str], None]) -> None:
    """Keep listening at the cards that lead to BMCs with a virtual CD, until cancelled."""
    port = source.inventory.pxe.http_port
    servers: dict[Card, asyncio.Server] = {}
    failed: set[Card] = set()
    inventory, bmcs, due = None, None, 0.0
    try:
        while True:
            if source.inventory is not inventory:
                inventory = source.inventory
                wanted = {node: bmc for node, bmc in inventory.bmcs.items() if has_virtual_cd(inventory, node)}
                bmcs, due = wanted, due if wanted == bmcs else 0.0
            if time.monotonic() >= due:
                due = time.monotonic() + ROUTES_INTERVAL
                cards = set(await asyncio.to_thread(bmc_cards, source.inventory) if bmcs else ())
                for card in servers.keys() - cards:
                    servers.pop(card).close()
                for card in cards - servers.keys():
                    try:
                        servers[card] = await accept(listen(str(card.address.ip), port, card.name))
                        note(f"ISOs for the BMCs on {card.name}, port {port}")
                    except OSError as error:
                        if card not in failed:
                            note(f"error: BMCs cannot fetch ISOs on {card.name}, port {port}: {error.strerror}")
                        failed.add(card)
            await asyncio.sleep(INTERVAL)
    finally:
        for server in servers.values():
            server.close()
