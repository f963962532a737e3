"""Read nodes of OpenStack Ironic, and of files for it: TripleO's instackenv.json, Bifrost's inventory."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, Items, Word, first_word, mappings_below
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Bmc, Machine, Notes
from plasmatui.importing.nics import Card, with_cards

_DRIVERS: Final = ("ipmi", "redfish", "drac", "ilo", "irmc")
"""Prefixes of the keys in `driver_info`."""
_VIRTUAL: Final = ("ssh", "fake", "libvirt", "vbmc", "staging")


def is_ironic(source: Source) -> bool:
    """Whether a file contains nodes with `driver_info`, or with `pm_type` and `pm_addr`."""
    return any(_is_node(item) or _is_port(item) for _, item in mappings_below(source.documents))


def _keys(item: Fields) -> Fields:
    """Return the mapping with the API's keys. Its client prints `Driver Info` instead."""
    plain = Fields({key.lower().replace(" ", "_"): value for key, value in item.items()})
    plain.line = item.line
    return plain


def _is_node(item: Fields) -> bool:
    keys = {key.lower().replace(" ", "_") for key in item}
    return "driver_info" in keys or {"pm_type", "pm_addr"} <= keys


def _is_port(item: Fields) -> bool:
    keys = {key.lower().replace(" ", "_") for key in item}
    return {"address", "node_uuid"} <= keys


def read_ironic(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the nodes with their ports."""
    for key, found in mappings_below(source.documents):
        if _is_port(found):
            port = _keys(found)
            macs = values.macs_in(first_word(port, "address"))
            yield Machine("", source.at(port.line), macs, id=first_word(port, "node_uuid"), described=False)
        elif _is_node(found):
            yield from ironic_node(source, key, _keys(found), notes)


def ironic_node(source: Source, key: str, node: Fields, notes: Notes) -> Iterator[Machine]:
    """Return the machine of a node, which is named `key` if it has no name."""
    name = first_word(node, "name") or key or first_word(node, "hostname")
    driver = first_word(node, "driver", "pm_type")
    place = source.at(node.line)
    if any(driver.startswith(word) or driver.endswith(f"_{word}") for word in _VIRTUAL):
        notes.took(f"{place}: {name}: the driver {driver} reaches no BMC")
    machine = Machine(
        name=name,
        place=place,
        bmc=_bmc(node, driver),
        ip=values.address(first_word(node, "ipv4_address")),
        id=first_word(node, "uuid"),
    )
    yield with_cards(machine, _cards(node))


def _bmc(node: Fields, driver: str) -> Bmc | None:
    info = _driver_info(node)
    if "pm_addr" in node:
        info = {
            "address": first_word(node, "pm_addr"), "port": first_word(node, "pm_port"),
            "username": first_word(node, "pm_user"), "password": first_word(node, "pm_password"),
            "system_id": first_word(node, "pm_system_id"),
        }  # fmt: skip
        prefix = ""
    else:
        prefixes = sorted(_DRIVERS, key=lambda word: word not in driver)
        prefix = next((f"{each}_" for each in prefixes if info.get(f"{each}_address") or info.get(f"{each}_host")), "")
        if not prefix:
            return None
    base = Bmc(
        driver=values.driver(driver) or values.driver(prefix),
        username=info.get(f"{prefix}username", ""),
        port=values.port(info.get(f"{prefix}port", "")),
        system=info.get(f"{prefix}system_id", "").rstrip("/").rpartition("/")[2],
        verify_tls=info.get(f"{prefix}verify_ca", "").lower() not in ("false", "no", "0"),
    )
    base = values.with_password(base, info.get(f"{prefix}password", "").strip("*"))
    address = info.get(f"{prefix}address") or info.get(f"{prefix}host", "")
    found = values.bmc(address, base)
    if found and address.lower().startswith("http://"):
        found = values.without_tls(found)
    return found


def _driver_info(node: Fields) -> dict[str, str]:
    """Return `driver_info`, including the values that Bifrost nests in it."""
    found: dict[str, str] = {}
    waiting: list[Item] = [node.get("driver_info", Word())]
    while waiting:
        item = waiting.pop()
        for key, value in item.items() if isinstance(item, Fields) else ():
            if isinstance(value, Word):
                found.setdefault(key.lower(), value)
            elif len(found) < 200:
                waiting.append(value)
    return found


def _cards(node: Fields) -> Iterator[Card]:
    for key in ("ports", "nics", "mac", "macs"):
        listed = node.get(key, Word())
        for port in listed if isinstance(listed, Items) else [listed]:
            mac = first_word(port, "address", "mac", "mac_address") if isinstance(port, Fields) else port
            if isinstance(mac, Word) and mac:
                yield Card(mac, boots=first_word(port, "pxe_enabled", "pxe").lower() == "true")
