"""Read lists of host names: ssh_config(5), groups of ClusterShell, genders(3), slurm.conf(5), conman.conf(5),
known_hosts(5), RackTables."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, Word
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Bmc, Machine, Notes
from plasmatui.importing.ranges import addresses_of, names_of
from plasmatui.importing.records import machines_of_records
from plasmatui.importing.title_words import OTHER_KINDS, concepts

# --- ssh_config(5) ----------------------------------------------------------------------------------------------------

_SETTING: Final = re.compile(r"\s*([A-Za-z]+)(?:\s*=\s*|\s+)(\S.*?)\s*")
_SSH: Final = re.compile(
    r"(?im)^[ \t]*(?:HostName|User|Port|ProxyJump|ProxyCommand|IdentityFile|ForwardAgent|ServerAlive\w+)[ \t=]+\S"
)


def is_ssh_config(source: Source) -> bool:
    """Whether a text is the configuration of an SSH client."""
    hosts = re.search(r"(?im)^[ \t]*Host[ \t=]+[^\s,;|]+(?:[ \t]+[^\s,;|]+)*[ \t]*$", source.text)
    return hosts is not None and _SSH.search(source.text, hosts.end()) is not None


def read_ssh_config(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the hosts with their addresses. Together with other lists they only add addresses, since not every host
    is a machine."""
    names: list[str] = []
    begun = 0
    given: dict[str, str] = {}
    for number, line in enumerate([*source.text.split("\n"), "Match end"], 1):
        setting = None if line.lstrip().startswith("#") else _SETTING.fullmatch(line)
        if setting is None:
            continue
        key = setting[1].lower()
        if key not in ("host", "match"):
            given.setdefault(key, setting[2].strip('"'))
            continue
        yield from _ssh_hosts(names, given, source.at(begun), notes)
        names, given, begun = _patterns(setting[2]) if key == "host" else [], {}, number


def _patterns(text: str) -> list[str]:
    try:
        found = shlex.split(text, comments=True)
    except ValueError:
        found = text.split()
    return [name for name in found if not set("*?!") & set(name)]


def _ssh_hosts(names: list[str], given: dict[str, str], place: str, notes: Notes) -> Iterator[Machine]:
    """Return the machine that the names stand for. Without an address of its own, each name is a machine."""
    address = given.get("hostname", "")
    if given.get("user") == "git":
        for name in names:
            notes.set_aside(name, place, "user git")
    elif names and address and "%" not in address:
        name = next((name for name in names if not values.is_address(name)), names[0])
        if not values.address(address):
            notes.took(f"{place}: the address of {name} is in DNS or /etc/hosts, as {address}")
        yield Machine(name, place, ip=values.address(address), described=False)
    else:
        yield from (Machine(name, place, ip=values.address(name), described=False) for name in names)


# --- groups of ClusterShell -------------------------------------------------------------------------------------------

_NODESET: Final = re.compile(r"[\w.@:!&^*,\[\]/ -]+")
_PART: Final = re.compile(r"(?:[^\s,\[\]]|\[[^\]]*\])+")


def _node_groups(source: Source) -> Iterator[tuple[str, Word]]:
    for document in source.documents:
        for key, item in document.items() if isinstance(document, Fields) else ():
            below: list[tuple[str, Item]] = list(item.items()) if isinstance(item, Fields) else [(key, item)]
            yield from ((name, value if isinstance(value, Word) else Word("=")) for name, value in below)


def is_node_groups(source: Source) -> bool:
    """Whether a file has only groups of nodes, at least one of them with a range."""
    groups = [nodes for _, nodes in _node_groups(source)]
    return any("[" in nodes for nodes in groups) and all(map(_NODESET.fullmatch, groups))


def read_node_groups(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the nodes of all groups. References to other groups name no further nodes."""
    for group, nodes in _node_groups(source):
        place = source.at(nodes.line)
        for part in _PART.findall(nodes):
            for name in names_of(part) if not set("@!&^*") & set(part) else ():
                if OTHER_KINDS.search(group):
                    notes.set_aside(name, place, f"group {group}")
                else:
                    yield Machine(name, place)


# --- genders(3) -------------------------------------------------------------------------------------------------------

_GENDERS: Final = re.compile(r"\s*(\S+)\s+([\w.-]+(?:=[^,\s]*)?(?:,[\w.-]+(?:=[^,\s]*)?)*)\s*(?:#.*)?")


def is_genders(source: Source) -> bool:
    """Whether a text has a line with attributes for each node."""
    lines = [line for line in source.text.split("\n")[:2000] if line.strip() and not line.lstrip().startswith("#")]
    found = [match for line in lines if (match := _GENDERS.fullmatch(line))]
    return len(found) == len(lines) > 0 and sum("," in match[2] or "=" in match[2] for match in found) * 2 > len(found)


def read_genders(source: Source, notes: Notes) -> list[Machine]:
    """Read the nodes. Attributes with a value are read like columns."""
    records: list[tuple[str, Fields]] = []
    for number, line in enumerate(source.text.split("\n"), 1):
        match = None if line.lstrip().startswith("#") else _GENDERS.fullmatch(line)
        if match is None:
            continue
        pairs = (part.partition("=") for part in match[2].split(","))
        record = Fields({key: Word(value.replace("%n", match[1]), number) for key, equals, value in pairs if equals})
        record.line = number
        records.append((match[1], record))
    return machines_of_records(source, records, notes)


# --- slurm.conf(5) and conman.conf(5) ---------------------------------------------------------------------------------

_NODES: Final = re.compile(r"(?i)\s*NodeName\s*=\s*(?!DEFAULT\b)(\S+)(.*)")
_NODE_ADDRESS: Final = re.compile(r"(?i)\sNodeAddr\s*=\s*(\S+)")
_CONSOLE: Final = re.compile(r"""(?i)\s*CONSOLE\s+name="([^"]+)"\s+dev="ipmi:([^"]+)".*""")


def is_slurm(source: Source) -> bool:
    """Whether a text defines nodes of Slurm."""
    return re.search(r"(?im)^[ \t]*NodeName\s*=\s*\S", source.text) is not None


def read_slurm(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the nodes with their addresses."""
    for number, line in enumerate(source.text.split("\n"), 1):
        if match := _NODES.fullmatch(line):
            names = [name for part in _PART.findall(match[1].replace(",", " ")) for name in names_of(part)]
            told = _NODE_ADDRESS.search(match[2])
            addresses = addresses_of(told[1], len(names)) if told else []
            for name, address in zip(names, addresses or [""] * len(names), strict=True):
                yield Machine(name, source.at(number), ip=address)


def is_conman(source: Source) -> bool:
    """Whether a text defines consoles of ConMan over IPMI."""
    return any(map(_CONSOLE.fullmatch, source.text.split("\n")[:5000]))


def read_conman(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the machines with the BMCs of their consoles."""
    for number, line in enumerate(source.text.split("\n"), 1):
        if match := _CONSOLE.fullmatch(line):
            yield Machine(match[1], source.at(number), bmc=values.bmc(match[2], Bmc(driver="ipmi")))


# --- known_hosts(5) ---------------------------------------------------------------------------------------------------

_KNOWN: Final = re.compile(r"(?:@\S+\s+)?([^\s#]\S*)\s+(?:ssh-|ecdsa-|sk-)[\w@.-]+\s+AAAA\S*.*")
_PUBLIC: Final = re.compile(r"(?:.*\.)?(?:github\.com|gitlab\.com|bitbucket\.org|azure\.com|sr\.ht|codeberg\.org)")


def is_known_hosts(source: Source) -> bool:
    """Whether a text has host keys of SSH."""
    return any(map(_KNOWN.fullmatch, source.text.split("\n")[:200]))


def read_known_hosts(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read names and addresses. Together with other lists they only add addresses."""
    hashed = 0
    for number, line in enumerate(source.text.split("\n"), 1):
        found = _KNOWN.fullmatch(line)
        if found is None:
            continue
        hashed += found[1].startswith("|")
        hosts = [
            re.sub(r"^\[(.*)\]:[0-9]+$", r"\1", each) for each in found[1].split(",") if not set("|*?!") & set(each)
        ]
        ip = next((each for each in hosts if values.address(each)), "")
        name = next((each for each in hosts if values.is_host(each)), "")
        if (name or ip) and not _PUBLIC.fullmatch(name):
            yield Machine(name, source.at(number), ip=ip, id="" if name else ip, described=False)
    if hashed:
        what = "a host name is hashed, and" if hashed == 1 else f"{hashed} host names are hashed, and"
        notes.ask(source.name, f"{what} skipped: import ~/.ssh/config or a hosts file")


# --- RackTables -------------------------------------------------------------------------------------------------------

_RACKTABLES: Final = re.compile(r"(OBJECT|OBJECTIP|OBJECTPORT|RACKASSIGNMENT);(.*)")


def is_racktables(source: Source) -> bool:
    """Whether a text has objects in the form of RackTables' CSV import."""
    return re.search(r"(?m)^OBJECT;[^;\n]*;[^;\n]+", source.text) is not None


def read_racktables(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the objects, their ports and addresses, and their places."""
    for number, line in enumerate(source.text.split("\n"), 1):
        found = _RACKTABLES.match(line)
        cells = [cell.strip().strip('"') for cell in found[2].split(";")] + [""] * 4 if found else []
        place = source.at(number)
        if found is None:
            continue
        if found[1] == "OBJECT" and OTHER_KINDS.search(cells[0]):
            notes.set_aside(cells[1], place, cells[0])
        elif found[1] == "OBJECT":
            yield Machine(cells[1], place)
        elif found[1] == "RACKASSIGNMENT":
            units = [unit for each in cells[2].split(",") if (unit := values.unit(each))]
            yield Machine(cells[0], place, rack=cells[1], unit=min(units, default=None), described=False)
        else:
            bmc = bool(concepts(cells[1]) & {"bmc", "management"})
            macs, ip = values.macs_in(cells[3]), values.address(cells[2])
            yield Machine(
                cells[0],
                place,
                macs=() if bmc else macs,
                bmc_macs=macs if bmc else (),
                bmc=values.bmc(ip) if bmc and ip else None,
                ip="" if bmc else ip,
                described=False,
            )
