"""Surveys the network in the background whenever that is due, while dnsmasq goes on answering."""

from __future__ import annotations

import asyncio
import secrets
import time
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network
from itertools import islice
from pathlib import Path
from typing import Final

from plasmatui.base.background import BackgroundJob, start_supervised
from plasmatui.base.host_nics import is_empty_bridge, read_card
from plasmatui.inventory.inventory import Inventory, Pxe
from plasmatui.pxe.builtin.child import NO_PRIVILEGE
from plasmatui.pxe.builtin.leases import read_leases
from plasmatui.pxe.builtin.pool import named_addresses, own_pool
from plasmatui.pxe.builtin.status import FRESH, Fault, Mode, no_address, survey_request
from plasmatui.pxe.builtin.survey import Survey, survey
from plasmatui.pxe.builtin.sweep import MAX_ADDRESSES, VERIFIED
from plasmatui.pxe.preflight.dhcp import LISTEN
from plasmatui.pxe.render.site import Site

RETRY: Final = 5.0
"""Seconds between a survey that has failed and the next."""
BUSY_INTERVAL: Final = 30.0
"""Seconds between two surveys while an order waits, or a DHCP server is there that should not be, or is missing."""
IDLE_INTERVAL: Final = 600.0
"""The same while no order waits, but some machines get an address of the pool at any time."""

_SAY_PROXY: Final = "Set pxe.proxy: true if it has one, as libvirt's networks do, or else false; then restart serve."
_TRANSACTION: Final = secrets.randbits(32)


def is_about_probe(line: str) -> bool:
    """Whether a line of dnsmasq's log is about our own probe, which would pass for an unknown machine that boots."""
    return f"]: {_TRANSACTION} " in line


class Lookout:
    """The surveys of one card, one at a time.

    Attributes:
        result: of the last survey, or why that failed; None before the first.
        ended: when the last one ended, in Unix seconds.
    """

    def __init__(self, pxe: Pxe) -> None:
        self._pxe = pxe
        self._task: asyncio.Task[None] | None = None
        self._requested = 0.0  # when a request of the engine was noticed; 0 without one
        self.result: Survey | Fault | None = None
        self.ended = 0.0

    @property
    def found(self) -> Survey | None:
        """The last survey, if it succeeded."""
        return self.result if isinstance(self.result, Survey) else None

    def has_looked(self, since: float) -> bool:
        """Whether a survey has ended since a Unix time."""
        return self.result is not None and since <= self.ended <= time.time()

    def forget(self) -> None:
        """Drop the last survey, and cancel the one that is under way."""
        if self._task is not None:
            self._task.cancel()
        self._task, self.result, self.ended = None, None, 0.0

    def poll(self, mode: Mode, inventory: Inventory, site: Site, order_began: float, *, published: float) -> None:
        """Begin a survey if one is due, and answer a request for one.

        Args:
            order_began: since when an order waits for a boot; 0 if none does.
            published: the end of the survey that the status file shows.
        """
        request = survey_request(self._pxe)
        self._requested = (self._requested or time.time()) if request.exists() else 0.0
        if self._requested and published >= self._requested:
            self._requested = 0.0
            request.unlink(missing_ok=True)
        is_due = not self.has_looked(max(self._requested, self._needed_since(mode, inventory, site, order_began)))
        if is_due and (self._task is None or self._task.done()):
            self._task = start_supervised(
                BackgroundJob("survey of the network"), lambda: self.look(mode, inventory, site)
            )

    def _needed_since(self, mode: Mode, inventory: Inventory, site: Site, order_began: float) -> float:
        """Return the Unix time since which a survey must have ended."""
        now = time.time()
        if self.found is None:
            return now - RETRY
        is_unexpected = inventory.pxe.proxy is None and bool(self.found.routers) == (mode is Mode.DHCP)
        if mode is Mode.PROXY:
            return now - BUSY_INTERVAL if is_unexpected else 0.0
        if order_began or is_unexpected:
            return max(order_began - FRESH, now - BUSY_INTERVAL)
        return now - IDLE_INTERVAL if site.authoritative or site.unreserved else 0.0

    async def look(self, mode: Mode, inventory: Inventory, site: Site) -> None:
        """Make a survey and wait for it."""
        if mode is Mode.DHCP:
            self.result = await self._survey(site, self._pool_addresses(inventory, site), LISTEN)
        elif (self.found is None or self.found.routers) and (addresses := _addresses_near_nodes(site)):
            self.result = await self._survey(site, addresses, VERIFIED)
        else:
            self.result = await self._survey(site, [], LISTEN)
        self.ended = time.time()

    async def _survey(self, site: Site, addresses: list[IPv4Address], listen: float) -> Survey | Fault:
        if (card := read_card(self._pxe.interface)) is None:
            return no_address(self._pxe.interface)
        try:
            found = await survey(card, listen=listen, addresses=addresses, transaction=_TRANSACTION)
        except OSError as error:
            cause = f"No DHCP request can be sent on {card.name}: {error.strerror or error}."
            return Fault("boot-servers-card", cause, f"Check that the interface is up: ip link show {card.name}.")
        if found.offers is None:
            return NO_PRIVILEGE
        if not found.offers and not card.carrier:  # silence on a dead link says nothing about the network
            if not is_empty_bridge(card.name):
                return Fault("boot-servers-card", f"{card.name} has no link.", "Check its cable and switch.")
            if self._pxe.proxy is None:
                cause = f"No machine runs on the bridge {card.name}, so its DHCP server cannot be looked for."
                return Fault("boot-servers-card", cause, _SAY_PROXY)
        # Our own dnsmasq answers the probe too, from `pxe.server` if that is a further address of the card.
        return replace(found, offers=tuple(offer for offer in found.offers if offer.server != site.server))

    def _pool_addresses(self, inventory: Inventory, site: Site) -> list[IPv4Address]:
        """Return the addresses that may be given out next. The rest of a large pool waits for a later survey."""
        named = named_addresses(inventory, site)
        leased = {lease.address for lease in read_leases(Path(self._pxe.directory))}
        unnamed = [address for address in own_pool(site) if address not in named]
        return sorted(unnamed, key=leased.__contains__)[:MAX_ADDRESSES]


def _addresses_near_nodes(site: Site) -> list[IPv4Address]:
    """Return where to look for nodes that the router has moved while `serve` did not run: the 256 addresses around
    each of theirs."""
    own = site.subnets[0]
    blocks = sorted({IPv4Network((str(machine.address), 24), strict=False) for machine in own.reserved})
    near = (each for block in blocks for each in block if own.network.network_address < each < own.network[-1])
    return list(islice(near, MAX_ADDRESSES))
