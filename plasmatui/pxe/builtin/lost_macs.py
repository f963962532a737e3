"""Notices that a node has lost its MAC, as when an editor saves a copy of the inventory from before it was learnt."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.base.files import write_atomic
from plasmatui.decoding import prepare_decoding
from plasmatui.inventory.nodesets import fold
from plasmatui.pxe.builtin.status import Fault
from plasmatui.pxe.render.site import Machine, Site

_FILE: Final = "cards.json"


class _Card(msgspec.Struct, frozen=True):
    mac: str
    address: str = ""


prepare_decoding(_Card)


class LostCards:
    """Remembers the first card and the address of each node, for as long as the node is in the inventory."""

    def __init__(self, directory: Path) -> None:
        self._path = directory / _FILE
        self._lost: dict[str, _Card] = {}
        try:
            self._cards = msgspec.json.decode(self._path.read_bytes(), type=dict[str, _Card])
        except (OSError, msgspec.DecodeError, UnicodeError):
            self._cards = {}

    def update(self, site: Site) -> None:
        """Compare the inventory with the one before. A card or address that another node has now was moved."""
        macs = {mac for machine in site.machines for mac in machine.macs}
        addresses = {str(machine.address) for machine in site.machines}
        cards, self._lost = {}, {}
        for machine in site.machines:
            if machine.macs:
                cards[machine.name] = _Card(machine.macs[0], str(machine.address or ""))
            elif (card := self._cards.get(machine.name)) is not None and card.mac not in macs:
                kept = _Card(card.mac) if machine.address is None and card.address in addresses else card
                cards[machine.name] = self._lost[machine.name] = kept
        if cards != self._cards:
            self._cards = cards
            with contextlib.suppress(OSError):  # a full disk must not stop DHCP
                write_atomic(self._path, msgspec.json.encode(cards), durable=False)

    def restored(self, site: Site, *, learning: bool) -> Site:
        """Return the site with the lost cards, so that their nodes keep their leases.

        While an order is `learning`, a node that has an address in the inventory is left as it is: its MAC may have
        been deleted because the card belongs to another node, which must not get that address.
        """

        def whole(machine: Machine) -> Machine:
            if (card := self._lost.get(machine.name)) is None or (learning and machine.address is not None):
                return machine
            address = machine.address or (IPv4Address(card.address) if card.address else None)
            return replace(machine, macs=(card.mac,), address=address)

        return replace(site, machines=tuple(map(whole, site.machines)))

    @property
    def faults(self) -> tuple[Fault, ...]:
        if not self._lost:
            return ()
        name, card = next(iter(self._lost.items()))
        cause = f"The inventory has lost the MAC of {fold(self._lost)}. An editor may have saved an older copy."
        address = f" --address {card.address}" if card.address else ""
        remedy = f"Write it back with plasmatui enrol {name} {card.mac}{address} --write, or boot the node to learn it."
        return (Fault("boot-servers-lost-card", cause, remedy, warning=True),)
