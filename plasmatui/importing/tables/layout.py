"""Find the tables in a sheet: their titles, and the rows below."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.tables.text_tables import Row, Sheet
from plasmatui.importing.title_words import concepts, is_title, plain

_TITLE_ROWS: Final = 40
"""Number of rows in which the first column titles are searched."""
_MANY_ROWS: Final = 500


@dataclass(frozen=True)
class Block:
    """A table: the place of its titles, the titles ([] if it has none), and its rows."""

    place: str
    titles: Sequence[str]
    rows: Sequence[Row]


def speaks_of_machines(sheet: Sheet) -> bool:
    """Whether a table lists machines: its cells contain addresses, or, if its separators are certain, its titles are
    known."""
    filled = [row for row in sheet.rows[:_MANY_ROWS] if not row.blank]
    machines = sum(_holds_addresses(row) and len(row.cells) > 1 for row in filled)
    titled = _first_titles(sheet.rows) is not None
    if not sheet.sure and not titled:  # any text has blanks
        return machines * 2 > len(filled)
    return machines > 0 or (sheet.sure and titled) or _elevation(sheet.rows) is not None


_BIFROST: Final = (
    "MAC", "BMC user", "BMC password", "BMC address", "CPUs", "RAM", "Disk", "", "", "UUID", "Hostname", "IP",
)  # fmt: skip
"""Columns of Bifrost's old table format, which has no titles."""
UUID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.I)


def blocks(rows: Sequence[Row]) -> Iterator[Block]:
    """Return the tables of a sheet. Without titles, the whole sheet is one table."""
    drawn = _elevation(rows)
    if drawn is not None:
        yield drawn
        return
    start = _first_titles(rows)
    if start is None:
        filled = [row for row in rows if not row.blank and not _is_remark(row)]
        if not filled:
            return
        place, first = filled[0].place, filled[0].cells
        if _lies_down(filled):
            turned = _turned(filled)
            yield Block(place, turned[0].cells, turned[1:])
        else:
            known = len(first) >= len(_BIFROST) and values.macs_in(first[0]) and UUID.fullmatch(first[9])
            yield Block(place, _BIFROST if known else [], filled)
        return
    if len(edges := _side_by_side(rows[start].cells)) > 2:
        for left, right in itertools.pairwise(edges):
            yield from blocks([_part(row, left, right) for row in rows])
        return
    place, titles = rows[start].place, _titles(rows, start)
    above = next((row for row in reversed(rows[:start]) if not row.blank), None)
    body: list[Row] = [above] if above and heading(above) else []
    for row in rows[start + 1 :]:
        if _counts(row) >= 2 and _above(row, titles):
            if [plain(cell) for cell in row.cells] != [plain(cell) for cell in rows[start].cells]:
                yield Block(place, titles, body)
                place, titles, body = row.place, [cell.lstrip("#") for cell in row.cells], []
        elif not (row.cells and row.cells[0].startswith("#")):
            body.append(row)
    yield Block(place, titles, body)


def _side_by_side(titles: Sequence[str]) -> list[int]:
    """Return the columns at which tables with the same titles begin, and the end of the last one."""
    names = [plain(title) for title in titles[:_MANY_ROWS]]
    first = next(filter(None, names), "")
    edges = [*(index for index, name in enumerate(names) if name == first), len(names)]
    parts = {tuple(filter(None, names[left:right])) for left, right in itertools.pairwise(edges)}
    named = any(concepts(title) & {"name", "host"} for title in titles)
    return edges if named and len(parts) == 1 and len(parts.pop()) > 1 else []


def _part(row: Row, left: int, right: int) -> Row:
    struck, uncalculated = (frozenset(index - left for index in each) for each in (row.struck, row.uncalculated))
    return replace(row, cells=row.cells[left:right], struck=struck, uncalculated=uncalculated)


def _elevation(rows: Sequence[Row]) -> Block | None:
    """Return the machines of drawn racks: a column for each rack, and a row for each rack unit."""
    for start, titles in enumerate(rows[:_TITLE_ROWS]):
        racks = {index: rack for index, cell in enumerate(titles.cells) if (rack := heading(Row("", (cell,))))}
        units = [index for index, cell in enumerate(titles.cells) if concepts(cell) == {"unit"}]
        if racks and units and len(racks) + len(units) == sum(map(bool, titles.cells)):
            return Block(titles.place, ["name", "rack", "unit"], _drawn(rows[start + 1 :], racks, units[0]))
    return None


def _drawn(rows: Sequence[Row], racks: Mapping[int, str], units: int) -> list[Row]:
    """Return a row for each machine. One of two units stands in two rows, and the lower one counts."""
    found: dict[tuple[str, str], Row] = {}
    for row in rows:
        unit = values.unit(row.cells[units]) if units < len(row.cells) else None
        for index, rack in racks.items():
            name = row.cells[index] if index < len(row.cells) else ""
            known = found.get((name, rack))
            if name and unit is not None and (known is None or unit < int(known.cells[2])):
                found[name, rack] = Row(row.place, (name, rack, str(unit)))
    return list(found.values())


_RACK: Final = re.compile(r"(\w+)[\s:#-]+([\w.-]*[0-9][\w.-]*|[A-Z]{1,3}):?")


def heading(row: Row) -> str:
    """Return the rack from a heading row for the machines below it, such as `Rack R07`; "" for any other row."""
    cells = {cell for cell in row.cells if cell}
    match = _RACK.fullmatch(next(iter(cells))) if len(cells) == 1 else None
    if match is None or "rack" not in concepts(match[1]):
        return ""
    return match[2] if re.search("[A-Za-z]", match[2]) else f"{match[1]} {match[2]}"


def _is_remark(row: Row) -> bool:
    return row.cells[0].startswith("# ") and not _holds_addresses(row)


def _lies_down(rows: Sequence[Row]) -> bool:
    """Whether the table is transposed: the titles are in the first column, and each machine has its own column."""
    beside = [row.cells[0] for row in rows if len(row.cells) > 1 and row.cells[0]]
    return sum(map(is_title, beside)) >= 2 and sum(bool(concepts(cell)) for cell in beside) * 2 > len(beside)


def _turned(rows: Sequence[Row]) -> list[Row]:
    """Return the rows as columns. Their place is the beginning of the table."""
    width = min(max(len(row.cells) for row in rows), _MANY_ROWS)
    return [
        Row(rows[0].place, tuple(row.cells[column] if column < len(row.cells) else "" for row in rows))
        for column in range(width)
    ]


def _first_titles(rows: Sequence[Row]) -> int | None:
    """Return the row with the most titles before the first machine. Of a header of two rows, the lower one."""
    best, most = None, 1
    lines = ((index, row) for index, row in enumerate(rows[:_MANY_ROWS]) if len(row.cells) > 1)
    for index, row in itertools.islice(lines, _TITLE_ROWS):
        if _holds_addresses(row):
            break
        if (count := _counts(row)) > most:
            best, most = index, count
        elif best == index - 1 and count >= 2 and _lower_titles(rows[index - 1], row):
            best = index
    return best


def _lower_titles(upper: Row, lower: Row) -> bool:
    """Whether a row continues the titles above it. Below a title for several columns, some may be unknown words."""
    known = [is_title(cell) for cell in lower.cells if cell]
    grouped = any(left and right in ("", left) for left, right in itertools.pairwise(upper.cells))
    return all(known) or (grouped and sum(known) * 2 > len(known))


_INSIDE: Final = re.compile(
    r"(?<![0-9.])(?:[0-9]{1,3}\.){3}(?!0\b)[0-9]{1,3}(?![0-9./])|(?:[0-9a-f]{2}[:-]){5}[0-9a-f]{2}", re.I
)


def _holds_addresses(row: Row) -> bool:
    """Whether a row describes a machine. A network in a title does not count as an address."""
    return any(values.macs_in(cell) or values.address(cell) or _INSIDE.search(cell) for cell in row.cells if cell)


def _counts(row: Row) -> int:
    """Return the number of different cells that can be column titles."""
    if _holds_addresses(row):
        return 0
    cells = {cell.lstrip("#") for cell in row.cells if cell and len(cell) <= 80}
    return sum(bool(concepts(cell)) and not re.fullmatch(r"[0-9.,]+", cell) for cell in cells)


def _above(row: Row, titles: Sequence[str]) -> bool:
    """Whether a later row contains titles again: its name and another cell consist only of title words."""
    names = [index for index, title in enumerate(titles) if concepts(title) & {"name", "host"}]
    cells = [cell for cell in row.cells if cell]
    own = next((row.cells[index] for index in names if index < len(row.cells)), cells[0] if cells else "")
    return is_title(own) and sum(map(is_title, cells)) * 2 > len(cells)


def _titles(rows: Sequence[Row], start: int) -> list[str]:
    """Return the titles. A group title above several columns is added to each of them."""
    titles = [cell.lstrip("#") for cell in rows[start].cells]
    above = rows[start - 1].cells if start else ()
    filled = [cell for cell in above if cell]
    alike = len({plain(title) for title in titles if title}) < sum(bool(title) for title in titles)
    if not any(map(concepts, filled)) or (len(set(filled)) < 2 and (above[0] or not alike)):
        return titles
    group = ""
    joined = []
    for index, title in enumerate(titles):
        group = above[index] if index < len(above) and above[index] else group
        joined.append(f"{group} {title}" if group and title and plain(group) != plain(title) else title or group)
    return joined
