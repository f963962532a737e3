"""Find the network settings of a configuration that systemd-networkd will ignore.

networkd gives an interface only the first file that matches it, in the order of their names (systemd.network(5)). NixOS
turns `networking.interfaces`, `bridges`, `vlans` and `bonds` into `40-NAME.network`
(nixos/modules/tasks/network-interfaces-systemd.nix), and the files of a generated flake come before that.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any, Final

import msgspec

from plasmatui.base.macs import parse_mac
from plasmatui.text import clean_line

_MATCHES: Final = "systemd.network.networks.*.matchConfig"
_ENABLED: Final = "systemd.network.networks.*.enable"
_VIRTUAL: Final = "systemd.network.netdevs.*.netdevConfig.Name"
_WAKES: Final = "networking.interfaces.*.wakeOnLan.enable"
_SETTINGS: Final = tuple(
    f"systemd.network.networks.*.{name}"
    for name in ("address", "routes", "vlan", "macvlan", "linkConfig", "networkConfig.Bridge", "networkConfig.Bond")
)
OPTIONS: Final = (_MATCHES, _ENABLED, _VIRTUAL, _WAKES, *_SETTINGS)
"""What `overlaps` needs; see `evaluation.options_function`."""

LINKS_ARGV: Final = ("ip", "-json", "link", "show")

_CARD_NAMES: Final = ("en", "eth")
"""Prefixes of the names of Ethernet NICs (systemd.net-naming-scheme(7))."""

_ANY_CARD: Final = {"Type": "ether", "Kind": "!*"}


class Link(msgspec.Struct, frozen=True):
    """An interface as `ip` shows it. It has a `permaddr` only if that differs from its `address`."""

    ifname: str = ""
    altnames: tuple[str, ...] = ()
    address: str = ""
    permaddr: str = ""


@dataclass(frozen=True)
class Overlap:
    """The network `hidden` is for an interface that `first` takes: always, or if it has one of the `macs`."""

    interface: str
    hidden: str
    first: str
    macs: tuple[str, ...] = ()


def parse_links(output: bytes) -> tuple[Link, ...]:
    """Parse the output of `LINKS_ARGV`. If that fails, no interface is known."""
    try:
        return msgspec.json.decode(output, type=tuple[Link, ...])
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return ()


def overlaps(options: Mapping[str, Any]) -> Iterator[Overlap]:
    """Yield the earlier networks that may take an interface which a later one names, in networkd's order."""
    matches = _by_name(options, _MATCHES)
    enabled = _by_name(options, _ENABLED)
    virtual = _by_name(options, _VIRTUAL).values()
    networks = [name for name, match in matches.items() if isinstance(match, dict) and enabled.get(name) is not False]
    networks.sort(key=lambda name: f"{name}.network")
    for position, hidden in enumerate(networks):
        for interface in _words(matches[hidden].get("Name")):
            is_pattern = any(sign in interface for sign in "*?[!")  # such a network is meant for what is left over
            if is_pattern or _only_wakes(options, hidden, interface):
                continue
            for first in networks[:position]:
                macs = _takes(matches[first], interface, is_virtual=interface in virtual)
                if macs is not None:
                    yield Overlap(interface, hidden, first, macs)


def hidden_warnings(options: Mapping[str, Any], links: Sequence[Link] = ()) -> tuple[str, ...]:
    """Return a warning for each interface whose settings are ignored. `links`: the machine's, if they are known."""
    mac_of = {name: link.permaddr or link.address for link in links for name in (link.ifname, *link.altnames)}
    settled = set()
    warnings = []
    for each in overlaps(options):
        if each.interface in settled:
            continue
        if not each.macs or mac_of.get(each.interface) in each.macs:
            settled.add(each.interface)
            warnings.append(_warning(each))
        elif each.interface not in mac_of and each.interface.startswith(_CARD_NAMES):
            warnings.append(f"if {each.interface} is the NIC {' or '.join(each.macs)}, {_warning(each)}")
    return tuple(clean_line(text, 500) for text in warnings)


def _takes(match: Mapping[str, Any], interface: str, *, is_virtual: bool) -> tuple[str, ...] | None:
    """Return the MAC addresses with which an interface fits a match: () for any, and None if it is not known to fit."""
    if match.keys() == {"Name"}:
        return () if any(fnmatchcase(interface, pattern) for pattern in _words(match["Name"])) else None
    if is_virtual:
        return None
    if match == _ANY_CARD:
        return () if interface.startswith(_CARD_NAMES) else None
    conditions = [key for key, value in match.items() if _ANY_CARD.get(key) != value]
    if conditions not in (["PermanentMACAddress"], ["MACAddress"]):
        return None
    return tuple(filter(None, map(parse_mac, _words(match[conditions[0]])))) or None


def _only_wakes(options: Mapping[str, Any], network: str, interface: str) -> bool:
    """Whether a network exists only because of Wake-on-LAN. Wake-on-LAN takes effect through a `.link` file. NixOS
    writes an empty network beside it."""
    has_settings = any(_by_name(options, option).get(network) for option in _SETTINGS)
    return _by_name(options, _WAKES).get(interface) is True and not has_settings


def _warning(overlap: Overlap) -> str:
    source = f'systemd.network.networks."{overlap.hidden}"'
    if overlap.hidden == f"40-{overlap.interface}":
        source = "networking.interfaces, bridges, vlans or bonds"
    return (
        f"the settings for {overlap.interface} in {source} have no effect, because networkd uses only "
        f'systemd.network.networks."{overlap.first}" for it. Put them there: '
        "`plasmatui help flake configure-a-network-interface`"
    )


def _by_name(options: Mapping[str, Any], option: str) -> dict[str, Any]:
    value = options.get(option)
    return value if isinstance(value, dict) else {}


def _words(value: object) -> list[str]:
    items = value if isinstance(value, list) else [value]
    return [word for item in items if isinstance(item, str) for word in item.split()]
