"""Read machines from the rows of tables."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.accounting import values_in
from plasmatui.importing.join import machine_behind
from plasmatui.importing.machine import Bmc, Machine, Notes
from plasmatui.importing.ranges import addresses_of, names_of, spread
from plasmatui.importing.tables.columns import Column, Roles, name_columns, roles_of
from plasmatui.importing.tables.layout import Block, blocks, heading
from plasmatui.importing.tables.text_tables import Row, Sheet
from plasmatui.importing.title_words import GONE, OTHER_KINDS, concepts, is_title
from plasmatui.units import first_few

_MOST_COLUMNS: Final = 500
_FREE: Final = re.compile(r"(free|frei|leer|empty|reserved?|reserviert|spare|libre|vide|vrij|libero|wolne|空)\b", re.I)
"""Texts that mark an empty rack unit."""
_LOGIN: Final = re.compile(r"([^\s/:,;|]+)(?:\s*[/:,;|]\s*|\s+)(\S.*)")
"""User and password in one cell: `root / calvin`."""
_USER: Final = re.compile(
    r"(?i)[\w.@\\-]*(?:admin|root|user|oper|ops|svc|service|super|sys|bmc|ipmi|ilo|drac|maas|ironic|foreman|monitor|tech)"
    r"[\w.@\\-]*"
)
"""Usual names of users of BMCs. The first part of any other cell may belong to a password: `Ab/cd`."""
_NOTE: Final = re.compile(r"(?<=[\w.-])\s+\([^()]*\)$")
"""A remark behind a name: `db01 (old)`."""
_DATE: Final = re.compile(
    r"[0-9]{1,2}[-. ]+(?:jan|feb|m[aä]r|mrz|apr|ma[iy]|jun|jul|aug|sep|o[ck]t|nov|de[cz])\w*\.?", re.I
)
"""Dates that spreadsheets make of names such as `mar1` and `dec2`."""
_TOTAL: Final = re.compile(r"(sum|summe|total|gesamt|somme|suma|totale|итого|合計|合计|小計)\b.*", re.I)


@dataclass(frozen=True)
class _Table:
    """A table with its columns by role, the preferred one first.

    Attributes:
        sure: every row is a machine, also without any data.
    """

    roles: Roles
    rows: Sequence[Row]
    sure: bool = False

    def cell(self, row: Row, role: str) -> str:
        """Return the row's first non-empty cell in the columns of a role."""
        return next(self.cells(row, role), "")

    def cells(self, row: Row, role: str) -> Iterator[str]:
        for column in self.roles.get(role, ()):
            if column.index in row.struck and role != "name":
                continue
            if column.index < len(row.cells) and (cell := values.given(row.cells[column.index])):
                yield cell

    def goes_on(self, row: Row, machine: Machine) -> bool:
        """Whether a row without a name is another card of the machine above. Otherwise its machine has no name."""
        names, macs = self.roles["name"][0].index, self.roles["mac"][0].index
        marked = any(column.index < len(row.cells) and row.cells[column.index] for column in self.roles["name"])
        own = machine.bmc or machine.unit or (machine.ip and "interface" not in self.roles)
        return names < macs and not (marked or own or self.sure)


def machines_of(sheet: Sheet, notes: Notes, origin: str, titles: Sequence[str] = ()) -> list[Machine]:
    """Return the machines of all tables of a sheet.

    Args:
        origin: name of the sheet in notes.
        titles: of its columns, if all rows are machines and the first column contains their names.
    """
    found: list[Machine] = []
    for block in (
        [Block(sheet.rows[0].place if sheet.rows else origin, titles, sheet.rows)] if titles else blocks(sheet.rows)
    ):
        width = min(max((len(row.cells) for row in block.rows), default=0), _MOST_COLUMNS)
        heads = _of_sheet(sheet.name, block.titles)
        columns = [
            Column(
                index,
                heads[index] if index < len(heads) else "",
                [row.cells[index] for row in block.rows if index < len(row.cells)],
            )
            for index in range(width)
        ]
        secret_cells = (cell for column in columns if "password" in column.means for cell in column.cells)
        notes.passwords.update(value for cell in secret_cells for value, _ in values_in(cell))
        _name_uncalculated(block.rows, heads, notes)
        asked = len(notes.open)
        roles = roles_of(columns, block, notes, named=bool(titles))
        if notes.chosen or len(notes.open) > asked:  # the user has decided about the columns, or is asked to
            used = {id(column) for group in roles.values() for column in group} if "name" in roles else set()
            cells = (cell for column in columns if id(column) not in used for cell in column.cells)
            notes.explained.update(value for cell in cells for value, _ in values_in(cell))
        if "name" in roles:
            table = _Table(roles, _filled(block.rows, roles), sure=bool(titles))
            machines = list(_machines(table, notes))
            found += machines
            if machines:  # else it is no table of machines, and what looks like a title may be a password
                notes.took(f"{origin}: {name_columns(roles)}")
                _name_others(columns, notes, origin)
    return found


def _name_uncalculated(rows: Sequence[Row], titles: Sequence[str], notes: Notes) -> None:
    """Report formulas without a value in columns that may be needed."""
    places: dict[int, list[str]] = {}
    for row in rows:
        for index in row.uncalculated:
            places.setdefault(index, []).append(row.place)
    for index, found in places.items():
        means = concepts(titles[index]) if 0 <= index < len(titles) else frozenset()
        if means and "other" not in means:
            what = f'{len(found)} formulas below "{titles[index]}" have no value'
            notes.ask(found[0], f"{what}: open the file in a spreadsheet program, and save it again")


def _of_sheet(name: str, titles: Sequence[str]) -> Sequence[str]:
    """Return the titles. On a sheet named "IPMI", a column "IP" is about the BMC."""
    if "bmc" not in concepts(name) or any("bmc" in concepts(title) for title in titles):
        return titles
    bare = ({"ip"}, {"mac"}, {"mac", "ip"}, {"user"}, {"user", "name"}, {"password"})
    return [f"BMC {title}" if concepts(title) in bare else title for title in titles]


def _name_others(columns: Sequence[Column], notes: Notes, origin: str) -> None:
    """Account for the addresses below titles such as "Gateway", and for passwords that look like addresses."""
    others = []
    for column in columns:
        held = {value for cell in column.cells for value, _ in values_in(cell)}
        if held and column.means & {"other", "password"}:
            notes.explained |= held
            others += [column.label] * ("password" not in column.means)
    if others:
        notes.took(f"{origin}: the addresses of {', '.join(others[:10])} are skipped")


def _explain(row: Row, notes: Notes) -> None:
    notes.explained.update(value for cell in row.cells for value, _ in values_in(cell))


def _filled(rows: Sequence[Row], roles: Roles) -> list[Row]:
    """Return the rows with the rack filled in. Merged cells are saved with the rack only in the first row."""
    racks, units = roles.get("rack"), roles.get("unit")
    if not racks:
        return list(rows)
    if not units:
        return _below_racks(rows, racks[0].index)
    rack, unit = racks[0].index, units[0].index
    filled: list[Row] = []
    taken: set[tuple[str, str]] = set()
    current = ""
    for row in rows:
        cells = list(row.cells) + [""] * (max(rack, unit) + 1 - len(row.cells))
        if row.blank:
            current = ""
        elif cells[rack]:
            current = cells[rack]
        elif cells[unit] and (current, cells[unit]) not in taken:
            cells[rack] = current
        taken.add((cells[rack], cells[unit]))
        filled.append(replace(row, cells=tuple(cells)))
    return filled


def _below_racks(rows: Sequence[Row], rack: int) -> list[Row]:
    """Return the rows with the rack filled in, if each rack is named once and the first row has one."""
    named = [row.cells[rack] if rack < len(row.cells) else "" for row in rows if not row.blank]
    racks = [cell for cell in named if cell]
    several = len(set(racks)) < len(racks) or any(values.place_in_rack(cell)[1] for cell in racks)
    if not named or not named[0] or len(racks) == len(named) or several:
        return list(rows)
    filled: list[Row] = []
    current = ""
    for row in rows:
        cells = list(row.cells) + [""] * (rack + 1 - len(row.cells))
        current = "" if row.blank else cells[rack] or current
        cells[rack] = current
        filled.append(replace(row, cells=tuple(cells)))
    return filled


def _machines(table: _Table, notes: Notes) -> Iterator[Machine]:
    before = ""
    section = ""
    alone: list[str] = []
    hidden: list[tuple[str, str]] = []
    in_use = {table.cell(row, "name").lower() for row in table.rows if not _gone(table, row)}
    for row in table.rows:
        filled = [cell for cell in row.cells if cell]
        if rack := heading(row):
            section = rack
            continue
        if not filled or any(map(_TOTAL.fullmatch, filled[:2])):
            before = ""
            continue
        machine = _of_card(_machine(table, row, section), table.cell(row, "interface"), table.cell(row, "kind"))
        if "password" in concepts(machine.name) and not (machine.macs or machine.bmc or machine.ip):
            continue  # a setting, whose value must not be shown
        if not machine.name:
            if before and machine.macs and table.goes_on(row, machine):
                yield replace(machine, name=before)  # another card of the machine in the row above
            elif machine.macs or machine.bmc:
                known = machine.macs[0] if machine.macs else machine.bmc.address if machine.bmc else ""
                notes.ask(row.place, f"{known} has no name, and is skipped")
                _explain(row, notes)
            continue
        kind = table.cell(row, "kind")
        other = "interface" not in table.roles and OTHER_KINDS.search(kind)
        if why := (kind if other else _gone(table, row)):
            if other or machine.name.lower() not in in_use:
                notes.set_aside(machine.name, row.place, why)
            else:
                notes.took(f"{row.place}: this row of {machine.name} is skipped: {why}")
            _explain(row, notes)
            before = ""
            continue
        _name_struck(table, row, machine, notes)
        says = machine.macs or machine.bmc or machine.ip or machine.provisioning_ip or machine.production_ip
        if not says and not _may_be_a_name(machine.name):
            continue
        if not says and len(filled) < 2 and not table.sure:
            if re.search("[0-9]", machine.name) and machine.name == filled[0]:
                notes.took(f"{row.place}: {machine.name} is skipped: its row has nothing else")
            continue
        if not (machine.macs or machine.bmc) and (told := OTHER_KINDS.search(machine.name)):
            notes.set_aside(machine.name, row.place, f'"{told[0]}" in its name, and neither BMC nor MAC address')
            _explain(row, notes)
            continue
        if _DATE.fullmatch(machine.name):
            notes.ask(row.place, f'found "{machine.name}", expected a name: a spreadsheet makes dates of some; skipped')
            _explain(row, notes)
            continue
        before = machine.name
        hidden += [(row.place, machine.name)] * row.hidden
        _name_wrong(table, row, machine, notes)
        if machine.bmc and not machine.bmc.username and _LOGIN.fullmatch(machine.bmc.password.literal or ""):
            alone.append(f"{row.place}: {machine.name}")
        cells = {role: table.cell(row, role) for role in ("bmc", "ip", "provisioning_ip", "production_ip", "unit")}
        yield from spread(machine, _login(table, row), cells, notes)
    if hidden:
        names = first_few([name for _, name in hidden], 20)
        notes.ask(hidden[0][0], f"found hidden rows, which are taken like the others: {names}")
    if alone:
        more = f" ({len(alone)} such cells)" if len(alone) > 1 else ""
        place, _, name = alone[0].rpartition(": ")
        notes.ask(place, f"{name}: found no known user in the cell of the password: all of it is the password{more}")


def _gone(table: _Table, row: Row) -> str:
    """Return why a row's machine no longer exists, or ""."""
    if table.roles["name"][0].index in row.struck:
        return "it is struck out"
    return status if GONE.search(status := table.cell(row, "status")) else ""


def _name_struck(table: _Table, row: Row, machine: Machine, notes: Notes) -> None:
    """Report cells of used columns that are struck out."""
    for column in (column for group in table.roles.values() for column in group if row.struck):
        if column.index in row.struck:
            notes.ask(row.place, f"{machine.name}: {column.label} is struck out, and is skipped")
            notes.explained.update(value for value, _ in values_in(row.cells[column.index]))


def _may_be_a_name(text: str) -> bool:
    """Whether a row without any address may still be a machine."""
    return values.is_host(names_of(text)[0]) and not _FREE.match(text) and not is_title(text)


def _of_card(machine: Machine, card: str, kind: str) -> Machine:
    """Return the row's data as the BMC's, if it describes the BMC's own card. Some tables have one row per card."""
    if machine.bmc or not (concepts(card) & {"bmc", "management"} or "bmc" in concepts(kind)):
        return machine
    bmc = values.bmc(machine.ip) if machine.ip else None
    return Machine(machine.name, machine.place, bmc=bmc, bmc_macs=machine.macs, described=False)


_SAFE: Final = re.compile(r"[0-9A-Fa-f:.,+\-/ xEG]{1,40}")
"""Text of an invalid address that may be shown. Other text may be a password in the wrong column."""


def _name_wrong(table: _Table, row: Row, machine: Machine, notes: Notes) -> None:
    """Report invalid addresses: typing errors, or digits that a spreadsheet changed."""
    for role, what, found in (
        ("mac", "a machine's MAC address", _macs_of),
        ("bmc", "a BMC's address", lambda cell: _bmc_of(cell) or addresses_of(cell, len(names_of(machine.name)))),
        *(
            (
                role,
                "an IP address",
                lambda cell: values.first_address(cell) or addresses_of(cell, len(names_of(machine.name))),
            )
            for role in ("ip", "provisioning_ip", "production_ip")
        ),
        ("unit", "a rack unit", lambda cell: values.unit(cell) or cell.strip("0.U") == "" or "[" in machine.name),
    ):
        if role == "bmc" and machine.bmc:
            continue  # a second column with a link to the same BMC
        for cell in table.cells(row, role):
            if not found(cell):
                shown = f'"{cell}"' if _SAFE.fullmatch(cell) else "text"
                notes.ask(row.place, f"{machine.name}: found {shown}, expected {what}; it is skipped")


def _bmc_of(cell: str, login: Bmc | None = None) -> Bmc | None:
    """Return the BMC of a cell. If its text contains exactly one address, that is used."""
    inside = [part for part in re.split(r"[\s()\[\],;]+", cell) if values.address(part)]
    found = values.bmc(cell, login) or (values.bmc(inside[0], login) if len(inside) == 1 else None)
    word = re.fullmatch(r"[A-Za-z_-]+", cell) and "bmc" not in concepts(cell) and machine_behind(cell) == cell.lower()
    return None if word else found  # such as "pending"


def _macs_of(cell: str) -> tuple[str, ...]:
    """Return the MAC addresses of a cell. Leading zeros are restored if a spreadsheet dropped them."""
    return values.macs_in(cell) or (values.macs_in(cell.zfill(12)) if re.fullmatch("[0-9]{8,11}", cell) else ())


def _login(table: _Table, row: Row) -> Bmc:
    """Return the row's BMC settings other than the address."""
    user, password = table.cell(row, "user"), table.cell(row, "password")
    titled = any({"user", "password"} <= column.means for column in table.roles.get("password", ()))
    if not user and titled and _LOGIN.fullmatch(password):
        user, password = password, ""
    if both := _LOGIN.fullmatch(user):
        known = password or _USER.fullmatch(both[1]) or re.search(r"\s[/:,;|]\s", user)
        user, password = (both[1], password or both[2]) if known else ("", user)
    login = Bmc(
        driver=values.driver(table.cell(row, "driver")), username=user, port=values.port(table.cell(row, "port"))
    )
    return values.with_password(login, password)


def _machine(table: _Table, row: Row, section: str) -> Machine:
    """Return the machine of one row."""
    rack, unit = table.cell(row, "rack") or section, table.cell(row, "unit")
    rack = rack.rpartition(" > ")[2]  # `Site > Room > Rack`
    number = values.unit(unit) if unit else None
    if rack and not unit:
        rack, number = values.place_in_rack(rack, both=any(column.both for column in table.roles.get("rack", ())[:1]))
    return Machine(
        name=_NOTE.sub("", table.cell(row, "name")),
        place=row.place,
        macs=tuple(dict.fromkeys(mac for cell in table.cells(row, "mac") for mac in _macs_of(cell))),
        bmc_macs=tuple(mac for cell in table.cells(row, "bmc_mac") for mac in values.macs_in(cell)),
        bmc=_bmc_of(table.cell(row, "bmc"), _login(table, row)),
        ip=values.first_address(table.cell(row, "ip")),
        provisioning_ip=values.first_address(table.cell(row, "provisioning_ip")),
        production_ip=values.first_address(table.cell(row, "production_ip")),
        rack=rack,
        unit=number,
    )
