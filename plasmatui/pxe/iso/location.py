"""Say where a BMC fetches the ISO. BMCs often lie in a network of their own, without a route to the machines'."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from plasmatui.base.host_nics import Card, cards
from plasmatui.base.routing import own_address_towards
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.pxe.iso import IsoError
from plasmatui.pxe.render.site import HTTP_PREFIX, SiteError, make_site

_DIRECTORY: Final = "iso"


def iso_path(node: str) -> str:
    """Return the path of a node's ISO. Some BMCs need the ending, and Supermicro's refuse a query (ironic, note
    remove-filename-param-from-vmedia-url)."""
    return f"{HTTP_PREFIX}{_DIRECTORY}/{node}.iso"


def has_virtual_cd(inventory: Inventory, node: str) -> bool:
    """Whether the node boots from a CD that its BMC can insert. Otherwise a person attaches the ISO."""
    bmc, programs = inventory.bmcs.get(node), inventory.power.get(node)
    if bmc is None or (programs is not None and programs.bootdev) or inventory.boot_way(node) is not BootWay.CD:
        return False
    return "redfish" in (bmc.driver, bmc.fallback)


def iso_urls(inventory: Inventory, nodes: Iterable[str]) -> dict[str, str]:
    """Return the URL for the BMC of each node. May wait for a name server.

    Raises:
        IsoError: the inventory names no boot server.
    """
    try:
        site = make_site(inventory)
    except SiteError as error:
        raise IsoError(str(error)) from None
    urls = {}
    for node, card in _cards_to_bmcs(inventory, nodes).items():
        server = site if card is None else replace(site, server=card.address.ip)
        urls[node] = server.plain_url.removesuffix(HTTP_PREFIX.rstrip("/")) + iso_path(node)
    return urls


def bmc_cards(inventory: Inventory) -> list[Card]:
    """Return the cards besides `pxe.interface` at which the built-in servers offer ISOs. May wait for a name server."""
    found = _cards_to_bmcs(inventory, (node for node in inventory.bmcs if has_virtual_cd(inventory, node)))
    return sorted(set(filter(None, found.values())), key=lambda card: card.name)


def _cards_to_bmcs(inventory: Inventory, nodes: Iterable[str]) -> dict[str, Card | None]:
    """Return the card for each node's BMC, or None if the BMC uses the same address as the machines."""
    others = [card for card in cards() if card.name != inventory.pxe.interface] if inventory.pxe.builtin else []
    by_address = {str(card.address.ip): Card(card.name, card.address) for card in others}
    bmcs = {node: inventory.bmcs[node] for node in nodes}
    return {
        node: by_address.get(own_address_towards(bmc.address)) if by_address and not bmc.jump else None
        for node, bmc in bmcs.items()
    }
