"""What the kernel knows of others: network boot servers on this host, and the cards of machines in its networks."""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Final

_PORTS: Final = {"dhcp": 67, "tftp": 69}
_TABLES: Final = ("/proc/net/udp", "/proc/net/udp6")
_ARP: Final = Path("/proc/net/arp")
_COMPLETE: Final = 0x2  # ATF_COM, arp(7)


def card_of(address: str) -> str | None:
    """Return the MAC of the machine with this IPv4 address, None if it is not in a network of this host."""
    with contextlib.suppress(OSError, ValueError):
        for ip, _, flags, mac, *_ in (line.split() for line in _ARP.read_text().splitlines()[1:]):
            if ip == address and int(flags, 16) & _COMPLETE:
                return mac
    return None


def cards_on(interface: str) -> dict[str, str]:
    """Return the MACs of the machines that have answered on a card, by their addresses. Raises OSError."""
    rows = (line.split() for line in _ARP.read_text().splitlines()[1:])
    return {row[0]: row[3] for row in rows if row[-1] == interface and int(row[2], 16) & _COMPLETE}


def cards_beside(interface: str) -> set[str]:
    """Return this host's other cards that have a neighbour in common with this one, by its address and MAC."""
    with contextlib.suppress(OSError):
        own = cards_on(interface)
        rows = (line.split() for line in _ARP.read_text().splitlines()[1:])
        return {row[-1] for row in rows if own.get(row[0]) == row[3]} - {interface}
    return set()


def udp_ports(table: str = _TABLES[0]) -> set[int]:
    """Return the UDP ports in use on this host, by default those of IPv4; see proc(5). Raises OSError."""
    # The kernel gives the table page by page, and skips a socket when an earlier one closes between two pages.
    lines = (line for _ in range(3) for line in Path(table).read_text().splitlines()[1:])
    return {int(line.split()[1].rpartition(":")[2], 16) for line in lines}


def servers_here() -> dict[str, str]:
    """Return the state of the DHCP and the TFTP server: "running" if the port is in use, "not here", or "unknown".

    DHCP servers that read raw packets open the port as well.
    """
    ports: set[int] = set()
    known = False
    for table in _TABLES:
        with contextlib.suppress(OSError):
            ports |= udp_ports(table)
            known = True
    return {name: ("running" if port in ports else "not here") if known else "unknown" for name, port in _PORTS.items()}
