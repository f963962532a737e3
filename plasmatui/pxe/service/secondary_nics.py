"""Take connections to the boot card's address also at this host's other cards in the boot network.

Linux answers ARP for each of its addresses on every card (ip-sysctl, arp_ignore=0). A machine then sends to whichever
card has answered last, even within one connection, which a socket that is bound to a card would reset. So a further
socket is bound to the address alone, and a filter drops what comes from the cards of other networks.
"""

from __future__ import annotations

import array
import asyncio
import socket
import struct
from collections.abc import Callable, Collection
from typing import Final

from plasmatui.base.host_nics import Card, cards, read_card
from plasmatui.pxe.service.bmc_listeners import Accept
from plasmatui.pxe.service.neighbours import cards_beside

INTERVAL: Final = 1.0
"""Seconds between two looks at this host's cards. iPXE starts a few seconds after its firmware's ARP request."""

# Classic BPF, as in linux/filter.h and socket(7). An instruction is its code, two jumps and a constant.
_SO_ATTACH_FILTER: Final = 26
_LOAD_CARD_INDEX: Final = (0x20, 0, 0, 0xFFFFF008)  # SKF_AD_OFF + SKF_AD_IFINDEX
_JUMP_IF_EQUAL: Final = 0x15
_PASS: Final = (0x06, 0, 0, 0xFFFFFFFF)
_DROP: Final = (0x06, 0, 0, 0)


async def listen_at_second_cards(
    interface: str, first: socket.socket, accept: Accept, note: Callable[[str], None]
) -> None:
    """Serve the port of the socket `first` at these cards too, until cancelled."""
    port = first.getsockname()[1]
    known: set[str] = set()
    server: asyncio.Server | None = None
    try:
        while True:
            own = read_card(interface)
            if own is not None and (found := _second_cards(own, known)) != known:
                known = found
                names = ", ".join(sorted(found))
                if server is not None:
                    server.close()
                try:
                    if found:
                        server = await accept(_listen_beside(first, own, found))
                        note(f"port {port} is also open at the boot network's other interfaces: {names}")
                except OSError as error:
                    cure = "Run `sudo sysctl net.ipv4.conf.all.arp_ignore=1`"
                    note(f"error: machines that reach this host at {names} cannot use port {port}: {error}. {cure}")
            await asyncio.sleep(INTERVAL)
    finally:
        if server is not None:
            server.close()


def _second_cards(own: Card, known: set[str]) -> set[str]:
    """Return the other cards in the boot card's network. One without an address is there if it is `known`, or has
    heard a machine that the boot card has heard too."""
    networks = {card.name: card.address.network for card in cards()}
    by_address = {name for name, network in networks.items() if network == own.address.network}
    by_neighbour = (known | cards_beside(own.name)) - networks.keys()
    return (by_address | by_neighbour) - {own.name}


def _listen_beside(first: socket.socket, own: Card, others: Collection[str]) -> socket.socket:
    """Return a socket at the boot card's address. Linux prefers it to `first`, which listens at any address."""
    second = socket.socket(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        _admit_only(second, {"lo", own.name, *others})
        second.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        for each in (first, second):
            each.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        second.bind((str(own.address.ip), first.getsockname()[1]))
        second.listen()
    except OSError:
        second.close()
        raise
    return second


def _admit_only(listener: socket.socket, names: Collection[str]) -> None:
    program = [_LOAD_CARD_INDEX]
    for index, name in socket.if_nameindex():
        if name in names:
            program += [(_JUMP_IF_EQUAL, 0, 1, index), _PASS]
    program.append(_DROP)
    code = array.array("B", b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    address, _ = code.buffer_info()
    listener.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(program), address))
