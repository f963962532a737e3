"""Read devices and interfaces of NetBox (and Nautobot), exported as tables or in the form of the API."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, fields, first_word, mappings_below, word
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Bmc, Machine, Notes, UnreadableError
from plasmatui.importing.nics import Card, with_cards
from plasmatui.importing.tables.text_tables import read_table
from plasmatui.importing.title_words import OTHER_KINDS, concepts, plain

_DEVICE: Final = ("device", "parent")
_MANAGEMENT: Final = ("management only", "mgmt only")
_MACS: Final = ("mac address", "primary mac address")
_ADDRESSES: Final = ("ip addresses", "ip address")


def _is_bmc(name: str, only: str) -> bool:
    """Whether an interface belongs to the BMC. For a server, `Management only` means that."""
    return only.lower() in ("true", "yes", "1", "✔") or "bmc" in concepts(name)


def _interface_columns(source: Source) -> dict[str, int]:
    """Return columns by title for a table of interfaces, or {} for any other table."""
    sheet = read_table(source)
    titles = {plain(title): index for index, title in enumerate(sheet.rows[0].cells)} if sheet and sheet.rows else {}
    own = any(title in titles for title in _DEVICE) and "name" in titles
    return titles if own and any(title in titles for title in (*_MANAGEMENT, *_MACS, "enabled")) else {}


def is_interface_table(source: Source) -> bool:
    """Whether a text is a table of interfaces."""
    try:
        return "," in source.text[:200] and bool(_interface_columns(source))
    except UnreadableError:  # it may be no table at all
        return False


def read_interface_table(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the devices' data from their interfaces."""
    titles, sheet = _interface_columns(source), read_table(source)
    assert sheet is not None
    for row in sheet.rows[1:]:

        def cell(*names: str, cells: tuple[str, ...] = row.cells) -> str:
            columns = (titles[name] for name in names if name in titles)
            return next((cells[column] for column in columns if column < len(cells) and cells[column]), "")

        card = Card(cell(*_MACS), cell(*_ADDRESSES), bmc=_is_bmc(cell("name"), cell(*_MANAGEMENT)))
        if name := cell(*_DEVICE):
            yield with_cards(Machine(name, row.place, described=False), [card])


def is_netbox(source: Source) -> bool:
    """Whether a file contains devices or interfaces in the form of the API."""
    return any(_is_device(item) or _is_interface(item) for _, item in mappings_below(source.documents, deepest=4))


def _is_device(item: Fields) -> bool:
    return "device_type" in item and "name" in item and bool({"role", "device_role", "rack", "site"} & item.keys())


def _is_interface(item: Fields) -> bool:
    return (
        isinstance(item.get("device"), Fields) and "name" in item and bool({"mgmt_only", "mac_address"} & item.keys())
    )


def read_netbox(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the devices, with the data of their interfaces and addresses."""
    for _, item in mappings_below(source.documents, deepest=4):
        place = source.at(item.line)
        if _is_interface(item):
            addresses = " ".join(_text(each, "address") for each in _listed(item, "ip_addresses"))
            card = Card(_text(item, "mac_address"), addresses, bmc=_is_bmc(word(item, "name"), word(item, "mgmt_only")))
            yield with_cards(Machine(_text(item, "device"), place, described=False), [card])
        elif isinstance(item.get("assigned_object"), Fields) and "address" in item:
            interface = item["assigned_object"]
            card = Card(ip=word(item, "address"), bmc=_is_bmc(word(interface, "name"), word(interface, "mgmt_only")))
            yield with_cards(Machine(_text(interface, "device"), place, described=False), [card])
        elif _is_device(item):
            role = _text(item, "role") or _text(item, "device_role")
            name = _text(item, "name")
            if OTHER_KINDS.search(role) and name:
                notes.set_aside(name, place, role)
            elif name:
                macs, bmc = _own_fields(fields(item, "custom_fields"))
                yield Machine(
                    name=name,
                    place=place,
                    macs=macs,
                    bmc=values.bmc(_text(item, "oob_ip")) or bmc,
                    ip=values.first_address(_text(item, "primary_ip4") or _text(item, "primary_ip")),
                    rack=_text(item, "rack"),
                    unit=values.unit(_text(item, "position")),
                )


def _own_fields(given: Fields) -> tuple[tuple[str, ...], Bmc | None]:
    """Return the MAC addresses and the BMC in the fields that a site added. NetBox before 3.7 has none for BMCs."""
    macs: list[str] = []
    bmc: Bmc | None = None
    for key in given:
        means, text = concepts(key), _text(given, key)
        if "other" in means or "password" in means:
            continue
        if "bmc" not in means:
            macs += values.macs_in(text)
        elif values.first_address(text):
            bmc = bmc or values.bmc(values.first_address(text))
    return tuple(dict.fromkeys(macs)), bmc


def _listed(item: Fields, key: str) -> list[Item]:
    found = item.get(key)
    return found if isinstance(found, list) else []


def _text(item: Item, key: str) -> str:
    """Return a text value, or the name of an object."""
    found = item.get(key) if isinstance(item, Fields) else None
    if isinstance(found, Fields):
        return first_word(found, "name", "address", "mac_address", "display", "label", "slug")
    return str(found) if isinstance(found, str) else ""
