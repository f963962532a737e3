"""Read machines from YAML or JSON records with unknown keys, like rows of a table."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, Items, Word, first_word, word
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Machine, Notes
from plasmatui.importing.tables.layout import heading
from plasmatui.importing.tables.rows import machines_of
from plasmatui.importing.tables.text_tables import CELL_LIMIT, Row, Sheet
from plasmatui.importing.title_words import OTHER_KINDS, concepts, is_title

_DEEPEST: Final = 5
_MOST_KEYS: Final = 300
NAME: Final = "name"
RACK: Final = "rack"
_IPMI_PORT: Final = "623"


def machines_of_records(source: Source, records: Sequence[tuple[str, Fields]], notes: Notes) -> list[Machine]:
    """Return the machines of named records."""
    rows = [(name, record.line, dict(_flat("", record, 0))) for name, record in records]
    titles = list(dict.fromkeys(title for _, _, row in rows for title in row if title != NAME))[:_MOST_KEYS]
    cells = [Row(source.at(line), (name, *(row.get(title, "") for title in titles))) for name, line, row in rows]
    return machines_of(Sheet("", tuple(cells)), notes, source.name, titles=[NAME, *titles])


def _flat(title: str, item: Item, depth: int) -> Iterator[tuple[str, str]]:
    """Return each scalar with its path of keys."""
    if isinstance(item, Word):
        if item:
            yield title, " ".join(item[:CELL_LIMIT].split())
    elif depth < _DEEPEST:
        if isinstance(item, Items) and all(isinstance(each, Word) for each in item):
            yield title, ", ".join(str(each) for each in item[:50])
            return
        pairs = _numbered(item[:20]) if isinstance(item, Items) else list(item.items())[:_MOST_KEYS]
        for key, value in pairs:
            yield from _flat(f"{title} {key}".strip(), value, depth + 1)


def _boots(item: Item) -> bool:
    return isinstance(item, Fields) and any(
        isinstance(value, Word) and value.lower() in ("true", "yes") and "provisioning" in concepts(key)
        for key, value in item.items()
    )


def _numbered(items: Sequence[Item]) -> Iterator[tuple[str, Item]]:
    """Return the entries of a list with a key: a BMC's name in a list of cards, else a number. The card that the
    machine boots from comes first."""
    number = 0
    for item in sorted(items, key=lambda item: not _boots(item)):
        names = [word(item, key) for key in (NAME, "type", "network", "role", "usage", "label")]
        bmc = next((str(name) for name in names if "bmc" in concepts(name)), "")
        if word(item, "port") == _IPMI_PORT:
            bmc = bmc or "ipmi"
        number += not bmc
        yield bmc or str(number), item


_PAIR: Final = re.compile(r"[\s*-]*([^:=\n]{1,60}?)\s*(?::|=)\s+(\S.*)|[\s*-]*([\w .-]{1,60}?)\s*[=:](\S.*)")


_ELEMENT: Final = re.compile(r"""(\w{1,60})\[([0-9]{1,6})\]=["']?([^\s"']{1,200})["']?\s*""")
"""An element of a shell array, `c_mac[3]=...`: those with one index are a record."""
_SECTION: Final = re.compile(r"\s*\[+\s*([^\[\]\n]{1,100}?)\s*\]+\s*(?:[#;].*)?")


def has_blocks(source: Source) -> bool:
    """Whether a text has one paragraph or section per machine. As YAML it would at best be one flat mapping."""
    flat = all(
        isinstance(document, Word)
        or (isinstance(document, Fields) and all(isinstance(value, Word) for value in document.values()))
        for document in source.documents
    )
    return flat and len(blocks_in(source)) > (1 if source.documents else 0)


def blocks_in(source: Source) -> list[tuple[str, Fields]]:
    """Return the records of a text with one paragraph per machine and one line per value, or with a section for each,
    as in INI and TOML."""
    found: list[tuple[str, Fields]] = []
    indexed: dict[str, Fields] = {}
    current = Fields()
    section = ""
    for number, line in enumerate([*source.text.split("\n")[:200_000], "", "[]"], 1):
        if header := _SECTION.fullmatch(line) or line == "[]":
            if section and current:
                name = name_in(current) or section
                current.setdefault(NAME, Word(name, current.line))
                found.append((name, current))
                current = Fields()
            section = "" if header is True else header[1].split(".")[-1].strip("\"' ")
            continue
        if element := _ELEMENT.fullmatch(line):
            record = indexed.setdefault(element[2], Fields())
            record.line = record.line or number
            record[element[1]] = Word(element[3], number)
            continue
        pair = _PAIR.fullmatch(line) if len(line) < 500 else None
        if pair:
            current.line = current.line or number
            current[(pair[1] or pair[3]).strip()] = Word((pair[2] or pair[4]).strip().strip("\"'"), number)
        elif not line.strip() and current and not section:
            found.append((name_in(current), current))
            current = Fields()
    found += [(name_in(record), record) for record in indexed.values()]
    return [(name, record) for name, record in found if name and len(record) > 1 and tells(record)]


@dataclass(frozen=True, eq=False)
class _Group:
    """Records that one list or mapping contains.

    Attributes:
        key: under which the file has them. depth: how deep they lie. rack: of all of them, if the file says it there.
    """

    named: list[tuple[str, Fields]]
    key: str
    depth: int
    rack: str

    def worth(self) -> tuple[int, int, int]:
        """Rate the records. Those with names and values of their own are better than mappings of mappings."""
        own = [
            name
            for name, record in self.named
            if any(isinstance(each, Word) for each in record.values()) or name == _name_below(record)
        ]
        return sum(map(bool, own)), len(own), len(self.named)

    def like(self, other: _Group) -> bool:
        """Whether these are further machines beside those of another group: `masters` and `workers`."""
        mine, others = ({key for _, record in group.named for key in record if key != RACK} for group in (self, other))
        same = self.depth == other.depth and len(mine & others) * 2 >= len(mine)
        same = same and (self.depth > 0 or self.key == other.key)  # documents of one kind
        return same and all(name for name, _ in self.named) and not _NO_MACHINES.search(self.key)

    def records(self) -> list[tuple[str, Fields]]:
        """Return the records, each with the rack of the group unless it has its own."""
        if not self.rack or any("rack" in concepts(key) for _, record in self.named for key in record):
            return self.named
        found = []
        for name, record in self.named:
            copy = Fields(record, **{RACK: Word(self.rack, record.line)})
            copy.line = record.line
            found.append((name, copy))
        return found


def read_records(source: Source, notes: Notes) -> list[Machine]:
    """Read the machines of a file with records, and tell which other records are left out."""
    found, others = _chosen(source)
    for group in others:
        notes.asides.update(source.at(record.line) for _, record in group.named if _NO_MACHINES.search(group.key))
        notes.took(f"{source.at(group.named[0][1].line)}: {group.key or 'a list'} is skipped: it names no machines")
    return machines_of_records(source, found, notes)


def has_records(source: Source) -> bool:
    """Whether a file has records of machines."""
    return bool(_chosen(source)[0])


@lru_cache(maxsize=2)
def _chosen(source: Source) -> tuple[list[tuple[str, Fields]], list[_Group]]:
    """Return the machine records of a file: the largest list or mapping whose entries contain addresses, and those
    like it beside it. Also return the groups beside them that are none."""
    groups = list(_groups([_with_joined_keys(document) for document in source.documents]))
    if not groups:
        return [], []
    best = max((group for group in groups if not _NO_MACHINES.search(group.key)), key=_Group.worth, default=groups[0])
    taken = [group for group in groups if group is best or group.like(best)]
    others = [group for group in groups if group.depth == best.depth and group not in taken]
    return [record for group in taken for record in group.records()], others


def _with_joined_keys(item: Item) -> Item:
    """Return a document in which each list of one-key items, `- hostname: a1` and `- mac: ...`, is a record. Where
    the first key comes again, the next record begins."""
    if isinstance(item, Word):
        return item
    joined: Fields | Items
    if isinstance(item, Fields):
        joined = Fields({key: _with_joined_keys(value) for key, value in item.items()})
    else:
        joined = Items(map(_with_joined_keys, item))
        if records := _records_of_single_keys(joined):
            joined = Items(records) if records[1:] else records[0]
    joined.line = joined.line or item.line
    return joined


def _records_of_single_keys(entries: Items) -> list[Fields]:
    """Return no record if the keys may be names of machines, as in `- node01: 10.0.0.1`."""
    singles = [each for each in entries if isinstance(each, Fields) and len(each) == 1]
    pairs = [(key, value, each.line) for each in singles for key, value in each.items()]
    if len(singles) < len(entries) or not any(is_title(key) and isinstance(value, Word) for key, value, _ in pairs):
        return []
    records: list[Fields] = []
    for key, value, line in pairs:
        if key == pairs[0][0]:
            records.append(Fields())
            records[-1].line = line
        if key in records[-1]:  # it may belong to this machine or to the next
            return []
        records[-1][key] = value
    return records if len(records) < len(pairs) else []


def _groups(documents: Sequence[Item]) -> Iterator[_Group]:
    waiting: list[tuple[Item, str, int, str]] = [(document, "", 0, "") for document in documents]
    seen: set[int] = set()
    containers: set[int] = set()
    while waiting:
        item, key, depth, rack = waiting.pop(0)
        if isinstance(item, Word) or id(item) in seen or depth > _DEEPEST:
            continue
        seen.add(id(item))
        named = _named(item)
        if depth == 0 and isinstance(item, Fields) and not named and tells(item):
            name = name_in(item) or word(item, "metadata", NAME)
            named, key = [(name, item)] if name else [], word(item, "kind")
        if _are_containers(named, key):
            containers.update(id(record) for _, record in named)
        elif named and id(item) not in containers and not _PARTS.fullmatch(key):
            yield _Group(named, key, depth, rack)
        if isinstance(item, Fields):
            own = next((str(text) for name, text in item.items() if isinstance(text, Word) and _is_rack(name)), rack)
            waiting += [(each, name, depth + 1, heading(Row("", (name,))) or own) for name, each in item.items()]
        elif any(name for name, _ in named) or not named or not all(_tells_directly(record) for _, record in named):
            waiting += [(each, key, depth + 1, rack) for each in item]


_RACKS: Final = re.compile(r"racks|cabinets", re.I)
_MACHINES: Final = re.compile(r"machines|nodes|servers|hosts|blades", re.I)


def _are_containers(named: Sequence[tuple[str, Fields]], key: str) -> bool:
    """Whether the records under this key only group machines, as racks do. A machine can have named records too,
    such as its NICs or its guests, so their number does not decide."""
    if _MACHINES.fullmatch(key):
        return False
    records = [record for _, record in named]
    members = [member for record in records for member in _members(record)]
    if not members:
        return False
    if _RACKS.fullmatch(key):
        return True
    if any(map(_tells_directly, records)):
        return False
    if any(_MACHINES.fullmatch(list_key) or _RACKS.fullmatch(list_key) for list_key, _ in members):
        return True
    # No key says what the records are. Anything can have an id, and the names of parts repeat in each machine.
    have_only_ids = all(_name_in_id(record) and not name_in(record) for record in records)
    are_names_unique = len({name for _, name in members}) == len(members)
    return have_only_ids and are_names_unique and len(members) > len(records)


def _members(record: Fields) -> Iterator[tuple[str, str]]:
    """Yield the key and the name of each nested record that may be a machine."""
    for key, value in record.items():
        if not isinstance(value, Word) and not _PARTS.fullmatch(key) and not _NO_MACHINES.search(key):
            yield from ((key, name) for name, _ in _named(value) if name)


def _is_rack(key: str) -> bool:
    return "rack" in concepts(key) and "unit" not in concepts(key)


def _tells_directly(record: Fields) -> bool:
    """Whether one of the record's own values is an address."""
    return any(isinstance(each, Word) and (values.macs_in(each) or values.address(each)) for each in record.values())


_PARTS: Final = re.compile(r".*(?:interface|nic|port|network|link|address|card|bond|vlan|disk|route)(?:s|es)?", re.I)
"""Keys of lists that describe parts of a machine."""
_NO_MACHINES: Final = re.compile(
    OTHER_KINDS.pattern + r"|\b(?:vip|subnet|dns|ntp|gateway|service|endpoint|pool|load.?balancer|bmc)s?\b", re.I
)
_CARD: Final = re.compile(r"(?:eth|en[opsx]?|em|ib|nic|net|lan|bond|br|vlan|port|p)[0-9][\w.]*")
"""Names of network cards. Their records are parts of machines."""


def _named(item: Fields | Items) -> list[tuple[str, Fields]]:
    if isinstance(item, Fields):
        found = [(name_in(value, "host") or key, value) for key, value in item.items() if isinstance(value, Fields)]
        if len({name for name, _ in found}) < len(found):  # what several share is no name: `host_profile: big`
            found = [(key, value) for key, value in item.items() if isinstance(value, Fields)]
    else:
        records = (value for value in item if isinstance(value, Fields))
        found = [(name_in(value) or _name_below(value) or _name_in_id(value), value) for value in records]
        for single in (each for each in item if isinstance(each, Fields) and len(each) == 1):  # - node01: {...}
            found += [(key, value) for key, value in single.items() if isinstance(value, Fields)]
    return [
        (name, record) for name, record in found if not is_title(name) and not _CARD.fullmatch(name) and tells(record)
    ]


_SETTING: Final = re.compile("profile|template|class|flavou?r|image|pass|secret|token", re.I)
"""Words in keys that only look like that of a name."""


def name_in(record: Fields, *wanted_first: str) -> str:
    """Return the machine's name in a record: a host name if there is one, else any other name."""
    names = [(key, value.strip()) for key, value in record.items() if isinstance(value, Word) and value]
    for wanted in wanted_first or ("host", "name"):
        for key, value in names:
            means = concepts(key)
            if (
                wanted in means
                and not _SETTING.search(key)
                and not means & {"bmc", "management", "other", "user", "kind"}
                and values.is_host(value)
            ):
                return value
    return ""


def _name_below(record: Fields) -> str:
    """Return the host name in the record's own mappings, if there is exactly one."""
    names = [name for value in record.values() if isinstance(value, Fields) and (name := name_in(value, "host"))]
    return names[0] if len(names) == 1 else ""


_NUMBER: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{12,}", re.I)
"""A UUID or a hash, which nobody calls a machine by."""


def _name_in_id(record: Fields) -> str:
    """Return the value of the key `id`, if it can be a machine's name."""
    name = first_word(record, "id", "Id", "ID")
    return name if values.is_host(name) and not _NUMBER.fullmatch(name) and not values.macs_in(name) else ""


def tells(record: Fields) -> bool:
    """Whether a record contains an address of its own."""
    return any(values.macs_in(text) or values.address(text) for _, text in _flat("", record, 0))
