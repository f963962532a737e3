"""Decide which sheets of a workbook list machines, and read them."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Final

from plasmatui.importing.accounting import values_in
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Machine, Notes, Seen, UnreadableError
from plasmatui.importing.tables import layout, ods, rows, xlsx
from plasmatui.importing.tables.text_tables import Sheet
from plasmatui.importing.title_words import GONE, OTHER_KINDS, plain

_NO_SERVERS: Final = re.compile(r"vlan|subnet|netzwerke?$|networks?$|lizenz|licen[cs]e|contact|kontakt", re.I)
"""Words in the names of sheets that list something else."""

_MAYBE_GONE: Final = re.compile(
    r"(?<![a-z])(de-?comm?\w*|old|alte?|archiv\w*|obsolete|eol|removed|sold|returned|inactive|defekt|broken)(?![a-z])",
    re.I,
)
"""Words in the names of sheets whose machines may be out of use."""


def read_workbook(source: Source, notes: Notes) -> list[Machine]:
    """Return the machines of the sheets that the user chose, or else of all that list machines.

    Raises:
        UnreadableError: the file cannot be read, or lacks a chosen sheet.
    """
    sheets = list(ods.read_ods(source) if ods.is_ods(source) else xlsx.read_xlsx(source))
    read: dict[str, list[Machine]] = {}
    seen = notes.seen[source.name] = []
    for sheet in _chosen(source, sheets, notes):
        place = f"{source.name}:{sheet.name}"
        if not notes.sheets and (why := _left_out(sheet)):
            notes.took(f"{place}: this sheet is skipped: {why}; --sheet takes it")
            continue
        seen += _seen(sheet)
        if layout.speaks_of_machines(sheet):
            read[place] = rows.machines_of(sheet, notes, place)
            if read[place] and not notes.sheets and _MAYBE_GONE.search(sheet.name):
                notes.took(f"{place}: its machines are taken, although its name says that they may be gone")
    with_addresses = {place for place, found in read.items() if any(map(_has_address, found))}
    known = {machine.name.lower() for place in with_addresses for machine in read[place]}
    for place in read if with_addresses and not notes.sheets else ():
        # Its rows may be settings, so their names are not shown either.
        if place not in with_addresses and (new := [one for one in read[place] if one.name.lower() not in known]):
            notes.ask(place, f"{len(new)} rows are skipped, since this sheet has no addresses; --sheet takes them")
            read[place] = [replace(one, described=False) for one in read[place] if one.name.lower() in known]
    return [machine for found in read.values() for machine in found]


def _chosen(source: Source, sheets: list[Sheet], notes: Notes) -> list[Sheet]:
    names = {plain(sheet.name) for sheet in sheets}
    for name in notes.sheets:
        if plain(name) not in names:
            there = ", ".join(sheet.name for sheet in sheets)
            raise UnreadableError(f"{source.name}: found no sheet {name!r}, only: {there}")
    return [sheet for sheet in sheets if not notes.sheets or plain(sheet.name) in map(plain, notes.sheets)]


def _left_out(sheet: Sheet) -> str:
    if sheet.hidden:
        return "it is hidden"
    if GONE.search(sheet.name):
        return "its name says that its machines are gone"
    other = OTHER_KINDS.search(sheet.name) or _NO_SERVERS.search(sheet.name)
    return "its name says that it has no servers" if other else ""


def _seen(sheet: Sheet) -> list[Seen]:
    """Return the sheet's addresses, each with the cell to its left, which in a list of settings is its title."""
    return [
        Seen(value, row.place, row.cells[index - 1] if index else "")
        for row in sheet.rows
        for index, cell in enumerate(row.cells)
        for value, _ in values_in(cell)
    ]


def _has_address(machine: Machine) -> bool:
    return bool(
        machine.macs
        or machine.bmc
        or machine.bmc_macs
        or machine.ip
        or machine.provisioning_ip
        or machine.production_ip
    )
