"""Find out what each column of a table contains, from its title and its cells."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.join import machine_behind
from plasmatui.importing.machine import Notes
from plasmatui.importing.tables.layout import UUID, Block
from plasmatui.importing.tables.text_tables import Row
from plasmatui.importing.title_words import concepts, is_title, plain

ROLES: Final = (
    "name", "mac", "bmc", "ip", "provisioning_ip", "production_ip", "rack", "unit", "user", "password",
)  # fmt: skip
"""Roles that a column can be selected for."""

_NAMES: Final = {
    "name": "name", "mac": "MAC address", "bmc": "BMC", "ip": "IP address", "provisioning_ip": "provisioning address",
    "production_ip": "production address", "rack": "rack", "unit": "rack unit", "user": "user of the BMC",
    "password": "password of the BMC",
}  # fmt: skip
_PROMISES: Final = {
    frozenset({"bmc"}): ("bmc", "addresses"),
    frozenset({"bmc", "ip"}): ("bmc", "addresses"),
    frozenset({"ip"}): ("ip", "addresses"),
    frozenset({"unit"}): ("unit", "rack units"),
}
"""The role and the content of a column, by the meaning of a title that leaves no doubt."""


class Column:
    """A column: its number from 0, its title, and its cells."""

    def __init__(self, index: int, title: str, cells: Sequence[str]) -> None:
        self.index = index
        self.title = title
        self.cells = [cell for cell in map(values.given, cells) if cell]
        self.means = concepts(title)

    @property
    def label(self) -> str:
        return f'"{self.title}"' if self.title else f"column {self.index + 1}"

    def share(self, test: Callable[[str], object]) -> float:
        """Return the share of non-empty cells that pass a test."""
        sample = self.cells[:500]
        return sum(bool(test(cell)) for cell in sample) / len(sample) if sample else 0.0

    @property
    def distinct(self) -> bool:
        """Whether nearly all cells are different."""
        return bool(self.cells) and len({cell.lower() for cell in self.cells}) * 10 >= len(self.cells) * 9

    @cached_property
    def both(self) -> bool:
        """Whether the cells contain rack and unit, such as `4/12` below `Rack/U`."""
        joined = {"rack", "unit"} <= self.means and re.search("[/,&+]", self.title) is not None
        return joined and self.share(lambda cell: values.place_in_rack(cell, both=True)[1]) >= 0.5

    @property
    def counted(self) -> bool:
        """Whether most cells differ from others only in their numbers, like `web01` and `web02`."""
        heads = Counter(re.sub("[0-9]+", "0", cell.lower()) for cell in self.cells)
        return sum(count for count in heads.values() if count > 1) * 2 > len(self.cells)


Roles = dict[str, list[Column]]
"""Columns by role, the preferred one first."""


def name_columns(roles: Roles) -> str:
    """Describe which column is used for which role."""
    return ", ".join(
        f"{what} from {(' and ' if role == 'mac' else ' or ').join(column.label for column in roles[role])}"
        for role, what in _NAMES.items()
        if role in roles
    )


def roles_of(columns: Sequence[Column], block: Block, notes: Notes, *, named: bool) -> Roles:
    """Return the roles of a table's columns, and report what is unclear.

    Args:
        named: the first column contains the names, and the order of the others has no meaning.
    """
    place, rows = block.place, block.rows
    found: Roles = {}
    asked = len(notes.open)
    chosen = _chosen(columns, notes)
    if named and columns:
        chosen["name"] = columns[0]
    for column in columns:
        role = next((role for role, taken in chosen.items() if taken is column), "") or _role(column)
        if role in chosen and chosen[role] is not column:
            continue
        if named and role == "interface" and re.search(r" [0-9]+ ", column.title):
            continue  # one of several cards in a record; the others of the row are not about it
        if role:
            found.setdefault(role, []).append(column)
    _settle_bmc_names(found, chosen, notes, place)
    # Beside BMC_IP, ADMIN_IP is the system's address. Then ADMIN_MAC is the system's, too.
    manages_system = "bmc_mac" in found or ("management" in found and "bmc" in found)
    _settle_bmc(found, rows, notes, place, decided="bmc" in chosen)
    _settle_name(found, columns)
    _settle_login(found, chosen, notes, place, ordered=not named)
    for role in ("ip", "provisioning_ip", "production_ip") if named else ():
        # Each row is one machine here, so an address that many have is a setting of their group.
        if kept := [column for column in found.get(role, ()) if len(set(column.cells)) * 2 > len(column.cells)]:
            found[role] = kept
    _settle_addresses(found, notes, place)
    if own := found.pop("management_mac", None):
        found.setdefault("mac" if manages_system and "mac" not in found else "bmc_mac", []).extend(own)
    if "mac" not in chosen:
        _settle_macs(found, notes, place)
    found.get("mac", []).sort(key=lambda column: "provisioning" not in column.means)
    if "name" not in found and rows:
        _ask_for_names(columns, found, notes, place)
    elif len(notes.open) == asked:
        _ask_for_unused(columns, found, notes, place)
    return found


def _ask_for_unused(columns: Sequence[Column], found: Roles, notes: Notes, place: str) -> None:
    """Report a column whose title promises BMCs, addresses or rack units, if the table gives none."""
    taken = {id(column) for group in found.values() for column in group}
    for column in columns:
        role, expected = _PROMISES.get(column.means, ("", ""))
        unused = role and role not in found and id(column) not in taken and is_title(column.title.lower())
        if unused and column.cells and not column.share(values.is_ipv6):
            notes.ask(place, f"{column.label} is skipped: found other text in it, expected {expected}")


def _how(role: str, title: str) -> str:
    return f"say it with --column {role}={title}"


def _chosen(columns: Sequence[Column], notes: Notes) -> dict[str, Column]:
    """Return the columns that the user selected, by title or number."""
    chosen: dict[str, Column] = {}
    for role, wanted in notes.chosen.items():
        for column in columns:
            if plain(column.title) == plain(wanted) or (wanted == str(column.index + 1) and role not in chosen):
                chosen[role] = column
                notes.used.add(role)
    return chosen


def _role(column: Column) -> str:
    """Return a column's role, judging by this column alone."""
    means = column.means
    if not column.cells:
        return ""
    if "password" in means:
        return "password"
    behind = bool(means & {"bmc", "management"})
    macs = column.share(values.macs_in)
    if column.share(lambda cell: re.match(r"(?:he|u|ru)[ .]?[0-9]{1,2}\b", cell, re.I) and values.unit(cell)) >= 0.5:
        return "unit"
    if "other" in means:
        return ""
    if macs >= 0.5 or ("mac" in means and "ip" not in means and not column.share(values.address)):
        return "bmc_mac" if "bmc" in means else "management_mac" if behind else "mac"
    if column.share(values.is_bmc_url) >= 0.5:
        return "bmc"
    if column.share(lambda cell: values.first_address(cell) or "://" in cell) >= 0.5:
        return _address_role(means)
    if "bmc" in means and not means & {"user", "port", "kind", "status"} and column.share(_is_bmc_address):
        return "bmc"  # the other cells hold host names, or words such as "pending"
    if column.share(values.is_ipv6) >= 0.5:
        return _address_role(means) if behind else ""
    if "user" in means:
        return "user"
    if means & {"driver", "kind"} and column.share(values.driver) >= (0.5 if "driver" in means else 0.9):
        return "driver"
    if "bmc" in means:
        if "port" in means:
            return "port"
        named = not means & {"kind", "status"} and column.distinct and column.share(values.is_host) >= 0.5
        return "bmc_host" if named else ""
    if "management" in means:
        return ""
    if column.both:
        return "rack"
    if "unit" in means and column.share(values.unit) >= 0.5:
        return "unit"
    if "place" in means and "rack" not in means:
        share = column.share(lambda cell: values.place_in_rack(cell)[1] or "rack" in concepts(cell))
        return "rack" if share >= 0.5 else ""
    if "port" in means and any("bmc" in concepts(cell) for cell in column.cells[:500]):
        return "interface"
    for role in ("rack", "status", "kind", "interface"):
        if role in means:
            return role
    if means & {"host", "name"}:
        return "name"
    return ""


def _is_bmc_address(cell: str) -> bool:
    """Whether a cell is an address, or HOST:PORT."""
    return bool(values.address(cell) or ((found := values.bmc(cell)) and found.port))


def _address_role(means: frozenset[str]) -> str:
    for concept, role in (
        ("bmc", "bmc"),
        ("management", "management"),
        ("provisioning", "provisioning_ip"),
        ("production", "production_ip"),
    ):
        if concept in means:
            return role
    return "ip"


def _settle_bmc_names(found: Roles, chosen: Mapping[str, Column], notes: Notes, place: str) -> None:
    """Find a column with the names of BMCs beside that of the machines. The only address is then the BMC's, too."""
    names = found.get("name", [])
    behind = [column for column in names if column.share(lambda cell: machine_behind(cell) != cell.lower()) >= 0.9]
    if not behind or len(behind) == len(names) or "name" in chosen:
        return
    found["name"] = [column for column in names if column not in behind]
    if "bmc" in found or "management" in found or len(found.get("ip", [])) != 1:
        found.setdefault("bmc_host", []).extend(behind)
    else:
        found["bmc"] = found.pop("ip")
        notes.took(f"{place}: {found['bmc'][0].label} is taken for the BMC, since {behind[0].label} names BMCs")


def _settle_bmc(found: Roles, rows: Sequence[Row], notes: Notes, place: str, *, decided: bool) -> None:
    """Select the column with the BMCs. If two are possible, neither is used: with the wrong one, power commands would
    reach other devices."""
    weak, hosts = found.pop("management", []), found.pop("bmc_host", [])
    candidates = found.get("bmc") or hosts or weak
    links = [column for column in candidates if column.share(lambda cell: re.search("https?://", cell)) >= 0.5]
    addresses = [column for column in candidates if column not in links]
    if weak and found.get("bmc") and "ip" not in found and not decided:
        found["ip"] = weak  # the system's own address in the network for administration
    if not candidates or decided:
        return
    if any(_differ(row, addresses or links, links) for row in rows):
        titles = " and ".join(column.label for column in candidates)
        example = candidates[0].title or str(candidates[0].index + 1)
        notes.ask(place, f"{titles} may both be the BMC, so none is taken; {_how('bmc', repr(example))}")
        found.pop("bmc", None)
        return
    found["bmc"] = [*addresses, *links]


def _differ(row: Row, columns: Sequence[Column], links: Sequence[Column]) -> bool:
    """Whether a row names two BMCs. The host name in a link to the web page may be that of the address beside it."""

    def named(column: Column) -> str:
        cell = row.cells[column.index] if column.index < len(row.cells) else ""
        found = values.bmc(cell)
        return found.address if found else values.given(cell)

    told = {named(column) for column in columns}
    linked = {address for column in links if values.is_address(address := named(column))}
    return len((told | linked) - {""}) > 1


def _settle_addresses(found: Roles, notes: Notes, place: str) -> None:
    """Use no address column if several have no clear title, since one of them may be the BMC's."""
    listed = found.get("ip", [])
    if len(listed) > 1 and "bmc" not in found and len({plain(column.title) for column in listed}) == 1:
        places = " and ".join(f"column {column.index + 1}" for column in found.pop("ip"))
        notes.ask(place, f"{places} are addresses, and no title says which is the BMC's; {_how('bmc', 'N')}")


def _settle_macs(found: Roles, notes: Notes, place: str) -> None:
    """Leave out one of several columns of MAC addresses if it has no title and follows the BMC's title, which may be
    meant for both."""
    macs, bmcs = found.get("mac", []), {column.index for column in found.get("bmc", ()) if column.title}
    unclear = next((column for column in macs if not column.title and column.index - 1 in bmcs), None)
    if unclear is not None and len(macs) > 1:
        macs.remove(unclear)
        how = _how("mac", str(unclear.index + 1))
        notes.ask(place, f"{unclear.label} is skipped: it may hold the BMCs' MAC addresses; if not, {how}")


def _settle_name(found: Roles, columns: Sequence[Column]) -> None:
    """Select the column with machine names: by its title, else the only one whose cells look like names and not like
    numbers."""

    def worth(column: Column) -> tuple[float, ...]:
        hosts = column.share(lambda cell: values.is_host(cell) or "[" in cell)
        return hosts >= 0.5, column.distinct, "host" in column.means, "name" in column.means, hosts

    names = [column for column in found.pop("name", []) if column.share(lambda cell: "=" in cell) < 0.5]
    if not names:
        taken = {id(column) for group in found.values() for column in group}
        names = [
            column
            for column in columns
            if id(column) not in taken
            and not column.means
            and column.distinct
            and column.share(values.is_host) >= 0.9
            and column.share(lambda cell: re.search("[a-z]", cell) and not UUID.fullmatch(cell)) >= 0.9
            and (column.index == 0 or column.counted)  # others may be passwords
        ]
        names = names if len(names) == 1 else []
    if names:
        first, *others = sorted(names, key=worth, reverse=True)
        found["name"] = [
            first,
            *(column for column in others if column.distinct and column.share(values.is_host) >= 0.9),
        ]


def _ask_for_names(columns: Sequence[Column], roles: Roles, notes: Notes, place: str) -> None:
    """Report that machines without names are left out, and which columns may contain names."""
    if not {"mac", "bmc", "ip"} & roles.keys():
        return
    taken = {id(column) for group in roles.values() for column in group}
    free = [
        column
        for column in columns
        if id(column) not in taken and column.distinct and column.share(values.is_host) > 0.5
    ]
    maybe = f"; {' or '.join(column.label for column in free[:5])} could be one" if free else ""
    example = (free[0].title or str(free[0].index + 1)) if free else "TITLE"
    notes.ask(place, f"no column has the machines' names{maybe}: {_how('name', repr(example))}")


def _settle_login(found: Roles, chosen: Mapping[str, Column], notes: Notes, place: str, *, ordered: bool) -> None:
    """Select user and password of the BMC. Other logins are for the operating system, unless they directly follow
    the BMC's column or the user chose them."""
    bmcs = {column.index for column in found.get("bmc", ())}
    for role in ("user", "password"):
        own = [column for column in found.get(role, ()) if column.means & {"bmc", "management"}]
        if role in chosen:
            own = [chosen[role]]
        if not own and ordered:
            own = [column for column in found.get(role, ()) if column.index - 1 in bmcs and "other" not in column.means]
        others = found.pop(role, [])
        if others and not own and bmcs:
            title = others[0].title or str(others[0].index + 1)
            notes.took(f"{place}: {others[0].label} is not taken for the BMC; if it is, {_how(role, repr(title))}")
        if own:
            found[role] = own[:1]
            bmcs.add(own[0].index)
