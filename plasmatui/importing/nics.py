"""Network cards from lists that have one entry per card: those of the machine, and of its BMC."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from plasmatui.importing import values
from plasmatui.importing.machine import Bmc, Machine


@dataclass(frozen=True)
class Card:
    """A network card. `boots`: the machine boots from it. `bmc`: it belongs to the BMC."""

    mac: str = ""
    ip: str = ""
    boots: bool = False
    bmc: bool = False


def with_cards(machine: Machine, cards: Iterable[Card]) -> Machine:
    """Return the machine with the data of its cards. Its address is that of the card that it boots from, else of the
    first."""
    listed = sorted(cards, key=lambda card: not card.boots)
    own = [card for card in listed if not card.bmc]
    found = machine.bmc
    for card in listed:
        if card.bmc and (address := values.first_address(card.ip)):
            found = replace(found or Bmc(), address=(found.address if found else "") or address)
    return replace(
        machine,
        macs=tuple(dict.fromkeys([*machine.macs, *(mac for card in own for mac in values.macs_in(card.mac))])),
        bmc_macs=machine.bmc_macs + tuple(mac for card in listed if card.bmc for mac in values.macs_in(card.mac)),
        ip=machine.ip or next((ip for card in own if (ip := values.first_address(card.ip))), ""),
        bmc=found,
    )
