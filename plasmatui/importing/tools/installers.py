"""Read the machine lists of installation tools: MAAS, Foreman, Cobbler, matchbox."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, Word, fields, first_word, items, mappings, mappings_below, word
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Bmc, Machine, Notes
from plasmatui.importing.nics import Card, with_cards

_VIRTUAL: Final = ("virsh", "lxd", "vmware", "pod", "proxmox", "nova", "hmc")
_NO_BMC: Final = ("apc", "raritan", "eaton", "dli", "webhook", "manual", "wti", "mscm", "recs", "wol", "pdu", "snmp")
"""Power types that do not use a BMC of the machine."""


def _bmc(kind: str, address: str, username: str, password: str, port: str = "") -> Bmc | None:
    """Return the BMC for a power type with its parameters, or None if the type does not use one."""
    if any(word in kind.lower() for word in (*_VIRTUAL, *_NO_BMC)):
        return None
    base = Bmc(driver=values.driver(kind), username=username, port=values.port(port))
    return values.bmc(address, values.with_password(base, password.strip("*")))


# --- MAAS -------------------------------------------------------------------------------------------------------------


def is_maas(source: Source) -> bool:
    """Whether a file is the output of `maas PROFILE machines read` or `power-parameters`."""
    return any(
        ("system_id" in item and ("interface_set" in item or "power_type" in item))
        or ("power_address" in item and "interfaces" not in item)
        for _, item in mappings_below(source.documents, deepest=4)
    )


def read_maas(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the machines. Their BMCs come from the power parameters, which MAAS prints separately."""
    for key, item in mappings_below(source.documents, deepest=4):
        place = source.at(item.line)
        if "power_address" in item and "system_id" not in item and key != "power_parameters":
            yield Machine("", place, bmc=_maas_bmc(item, ""), bmc_macs=_bmc_macs(item), id=key, described=False)
        if "system_id" not in item or not ("hostname" in item or "fqdn" in item):
            continue
        name = word(item, "fqdn") or word(item, "hostname")
        kind = word(item, "power_type")
        tags = [str(tag) for tag in items(item, "tag_names")]
        if word(item, "node_type_name") not in ("", "Machine") or kind in _VIRTUAL or "virtual" in tags:
            notes.set_aside(name, place, word(item, "node_type_name") if kind not in _VIRTUAL else f"power type {kind}")
            notes.others.add(word(item, "system_id"))
            continue
        power = fields(item, "power_parameters")
        machine = Machine(
            name, place, bmc=_maas_bmc(power, kind), bmc_macs=_bmc_macs(power), id=word(item, "system_id")
        )
        yield with_cards(machine, _maas_cards(item))


def _maas_bmc(power: Fields, kind: str) -> Bmc | None:
    kind = kind or ("redfish" if "node_id" in power else "")
    return _bmc(kind, word(power, "power_address"), word(power, "power_user"), word(power, "power_pass"))


def _bmc_macs(power: Fields) -> tuple[str, ...]:
    return values.macs_in(word(power, "mac_address"))


def _maas_cards(item: Fields) -> Iterator[Card]:
    boot = word(item, "boot_interface", "mac_address")
    for card in mappings(item, "interface_set"):
        addresses = [*mappings(card, "links"), *mappings(card, "discovered")]
        ip = next((text for link in addresses if (text := word(link, "ip_address"))), "")
        if word(card, "type") in ("", "physical") or ip:
            mac = word(card, "mac_address")
            yield Card(mac if word(card, "type") in ("", "physical") else "", ip, boots=bool(boot) and mac == boot)
    if boot:
        yield Card(boot, boots=True)
    yield from (Card(ip=str(ip)) for ip in items(item, "ip_addresses") if isinstance(ip, Word))


# --- Foreman ----------------------------------------------------------------------------------------------------------


def is_foreman(source: Source) -> bool:
    """Whether a file contains hosts in the form of Foreman's API or of `hammer host info`."""
    return any(_is_foreman_host(item) for _, item in mappings_below(source.documents, deepest=4))


def _is_foreman_host(item: Fields) -> bool:
    cards = mappings(item, "interfaces")
    return (
        "sp_ip" in item
        or "Network interfaces" in item
        or ("hostgroup_name" in item and "name" in item)
        or any({"provision", "primary", "identifier"} & card.keys() and "mac" in card for card in cards)
    )


def read_foreman(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the hosts. Interfaces of the type BMC are their BMCs."""
    for _, item in mappings_below(source.documents, deepest=4):
        if not _is_foreman_host(item):
            continue
        name, place = first_word(item, "name", "Name"), source.at(item.line)
        if word(item, "compute_resource_id") or word(item, "compute_resource_name") or word(item, "Compute resource"):
            notes.set_aside(name, place, "a virtual machine")
            continue
        listed = item.get("Network interfaces", Word())
        cards = [*mappings(item, "interfaces")]
        cards += [
            each for each in (listed.values() if isinstance(listed, Fields) else listed) if isinstance(each, Fields)
        ]
        bmc = _bmc("", word(item, "sp_ip"), "", "")
        for card in cards:
            if _foreman_type(card) == "bmc":
                bmc = _bmc(
                    word(card, "provider"), first_word(card, "ip", "IPv4 address", "IP address"),
                    word(card, "username"), word(card, "password"),
                )  # fmt: skip
        machine = Machine(name, place, bmc=bmc, bmc_macs=values.macs_in(word(item, "sp_mac")))
        own = [Card(word(item, "mac"), word(item, "ip"), boots=True)] if not cards else []
        yield with_cards(machine, [*own, *map(_foreman_card, cards)])


def _foreman_type(card: Fields) -> str:
    return first_word(card, "type", "Type").lower().partition(" ")[0]


def _foreman_card(card: Fields) -> Card:
    virtual = word(card, "virtual").lower() == "true" or _foreman_type(card) in ("bond", "bridge")
    boots = word(card, "provision").lower() == "true" or "provision" in word(card, "Type")
    mac = "" if virtual else first_word(card, "mac", "MAC address")
    return Card(mac, first_word(card, "ip", "IPv4 address", "IP address"), boots, _foreman_type(card) == "bmc")


# --- Cobbler ----------------------------------------------------------------------------------------------------------

_LINE: Final = re.compile(r"([A-Za-z][^:\n]*?) *: ?(.*)")
_LABELS: Final = {
    "power management address": "power_address", "power management username": "power_user",
    "power management password": "power_pass", "power management type": "power_type", "hostname": "hostname",
    "mac address": "mac_address", "ip address": "ip_address", "interface type": "interface_type",
    "management interface": "management",
}  # fmt: skip


def is_cobbler_report(source: Source) -> bool:
    """Whether a text is the output of `cobbler system report`."""
    return re.search(r"(?m)^Power Management (?:Type|Address) +:", source.text) is not None


def read_cobbler_report(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the systems. Each begins with its name."""
    system: Fields | None = None
    card = Fields()
    for number, line in enumerate(source.text.split("\n"), 1):
        match = _LINE.fullmatch(line.rstrip())
        if match is None:
            continue
        label, text = match[1].strip().lower(), Word(match[2].strip(), number)
        if label == "name":
            if system is not None:
                yield _cobbler_system(source, system)
            system = Fields(name=text, interfaces=Fields())
            system.line = number
            card = system
        elif system is not None and label.startswith("interface ="):
            card = Fields()
            fields(system, "interfaces")[text] = card
        elif system is not None and label in _LABELS:
            card[_LABELS[label]] = text
    if system is not None:
        yield _cobbler_system(source, system)


def is_cobbler(source: Source) -> bool:
    """Whether a file contains systems in Cobbler's own format."""
    return any(_is_system(item) for _, item in mappings_below(source.documents, deepest=4))


def _is_system(item: Fields) -> bool:
    power = {"power_type", "power_address", "netboot_enabled"} & item.keys() or "address" in fields(item, "power")
    return bool(power) and "name" in item and isinstance(item.get("interfaces"), Fields)


def read_cobbler(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the systems of a collection."""
    for _key, item in mappings_below(source.documents, deepest=4):
        if _is_system(item):
            yield _cobbler_system(source, item)


def _cobbler_system(source: Source, item: Fields) -> Machine:
    def power(old: str, new: str) -> str:
        text = word(item, old) or word(item, "power", new)
        return "" if text == "<<inherit>>" else text

    kind = power("power_type", "type")
    bmc = _bmc(kind, power("power_address", "address"), power("power_user", "user"), power("power_pass", "password"))
    cards = [card for card in fields(item, "interfaces").values() if isinstance(card, Fields)]
    name = word(item, "name")
    host = word(item, "hostname")
    machine = Machine(
        host if host.partition(".")[0] and not values.is_host(name) else name, source.at(item.line), bmc=bmc
    )
    return with_cards(machine, map(_cobbler_card, cards))


def _cobbler_card(card: Fields) -> Card:
    kind = word(card, "interface_type").lower()
    ip = first_word(card, "ip_address") or word(card, "ipv4", "address")
    mac = "" if kind in ("bond", "bridge", "infiniband", "bonded_bridge_slave") else word(card, "mac_address")
    return Card(mac, ip, boots=word(card, "management").lower() in ("true", "1"), bmc=kind == "bmc")


# --- matchbox ---------------------------------------------------------------------------------------------------------


def is_matchbox(source: Source) -> bool:
    """Whether a file contains groups of matchbox that select machines."""
    return any(map(_is_group, source.documents))


def _is_group(item: Item) -> bool:
    known = {"id", "name", "profile", "selector", "metadata"}
    return isinstance(item, Fields) and bool(word(item, "profile")) and item.keys() <= known


def read_matchbox(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the groups that select one machine by its MAC address."""
    for item in filter(_is_group, source.documents):
        macs = values.macs_in(word(item, "selector", "mac"))
        place = source.at(item.line if isinstance(item, Fields) else 1)
        if macs:
            names = (word(item, "metadata", "domain_name"), word(item, "id"), word(item, "name"))
            yield Machine(next(filter(values.is_host, names), ""), place, macs=macs)
        else:
            notes.took(f"{place}: group {word(item, 'id')} selects no machine by its MAC address")
