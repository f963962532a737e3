"""Read the IPv4 address and the gateway of this host's network cards from the kernel, and its name servers."""

from __future__ import annotations

import contextlib
import fcntl
import socket
import sys
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path
from typing import Final

_SIOCGIFFLAGS, _SIOCGIFADDR, _SIOCGIFNETMASK = 0x8913, 0x8915, 0x891B  # netdevice(7)
_IFF_RUNNING: Final = 0x40
_IFNAMSIZ: Final = 16
_DEVICES: Final = Path("/sys/class/net")
_ROUTES: Final = Path("/proc/net/route")
_RESOLVERS: Final = ("/etc/resolv.conf", "/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf")
"""Where the first file names only a cache on this host, the others name the servers behind that."""
_MAX_NAME_SERVERS: Final = 3  # MAXNS in resolv.conf(5)


@dataclass(frozen=True)
class Card:
    """A network card with its first IPv4 address. `gateway`: of the default route, if that uses this card."""

    name: str
    address: IPv4Interface
    gateway: IPv4Address | None = None
    carrier: bool = True


def read_card(name: str) -> Card | None:
    """Return a card, or None if it does not exist or has no IPv4 address."""
    if len(name.encode()) >= _IFNAMSIZ:  # the kernel would cut the name, and find another card
        return None
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            flags, address, mask = (
                fcntl.ioctl(sock, request, name.encode().ljust(40, b"\0"))[_IFNAMSIZ:]
                for request in (_SIOCGIFFLAGS, _SIOCGIFADDR, _SIOCGIFNETMASK)
            )
    except OSError:
        return None
    own = IPv4Interface(f"{IPv4Address(address[4:8])}/{IPv4Address(mask[4:8])}")
    gateway = next((each for each in _gateways(name) if each in own.network), None)
    return Card(name, own, gateway, bool(int.from_bytes(flags[:2], sys.byteorder) & _IFF_RUNNING))


def cards() -> tuple[Card, ...]:
    """Return the cards that have an IPv4 address, without loopback."""
    found = (read_card(name) for _, name in socket.if_nameindex())
    return tuple(card for card in found if card is not None and not card.address.is_loopback)


def name_servers() -> tuple[IPv4Address, ...]:
    """Return this host's IPv4 name servers, without those that only the host itself can reach."""
    for path in _RESOLVERS:
        found: list[IPv4Address] = []
        with contextlib.suppress(OSError):
            for words in map(str.split, Path(path).read_text("ascii", "replace").splitlines()):
                with contextlib.suppress(ValueError, IndexError):
                    found += [IPv4Address(words[1])] if words[0] == "nameserver" else []
        if usable := [each for each in found if not (each.is_loopback or each.is_link_local or each.is_unspecified)]:
            return tuple(dict.fromkeys(usable))[:_MAX_NAME_SERVERS]
    return ()


def hardware_macs() -> tuple[str, ...]:
    """Return the MACs that this host's physical cards were made with. Other MACs may be those of its guests."""
    found = []
    for card in (each.parent for each in _DEVICES.glob("*/device")):
        with contextlib.suppress(OSError):
            if (bonded := card / "bonding_slave/perm_hwaddr").exists():
                found.append(bonded.read_text().strip())
            elif (card / "addr_assign_type").read_text().strip() == "0":  # NET_ADDR_PERM
                found.append((card / "address").read_text().strip())
    return tuple(found)


def is_empty_bridge(name: str) -> bool:
    """Whether a card is a bridge without ports. That of virtual machines has no carrier while they are all off."""
    try:
        return not any((_DEVICES / name / "brif").iterdir())
    except OSError:
        return False


def _gateways(name: str) -> list[IPv4Address]:
    try:
        rows = [line.split() for line in _ROUTES.read_text().splitlines()[1:]]
    except OSError:
        return []
    default = [row[2] for row in rows if row[0] == name and int(row[7], 16) == 0]
    return [IPv4Address(int(each, 16).to_bytes(4, sys.byteorder)) for each in default]
