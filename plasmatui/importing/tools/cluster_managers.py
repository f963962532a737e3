"""Read the node lists of cluster managers: Confluent, Warewulf."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, fields, first_word, items, word
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Bmc, Machine, Notes
from plasmatui.importing.nics import Card, with_cards
from plasmatui.importing.ranges import names_of

# --- Confluent: nodeattrib(8), and the dump of confluentdbutil(8) ---------------------------------------------------


_ATTRIB: Final = re.compile(r"([\w.-]+): +([a-z][\w-]*(?:\.[\w-]+)*): *(.*)")
_ORIGIN: Final = re.compile(r"\s+\((?:inherited from|derived from) .*\)$")
_MANAGER: Final = "hardwaremanagement.manager"


def is_nodeattrib(source: Source) -> bool:
    """Whether a text is the output of nodeattrib."""
    return (
        re.search(r"(?m)^[\w.-]+: +(?:hardwaremanagement|net|location|console|id|secret)\.[\w.-]+:", source.text)
        is not None
    )


def read_nodeattrib(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the nodes and their attributes, one attribute per line."""
    nodes: dict[str, dict[str, str]] = defaultdict(dict)
    lines: dict[str, int] = {}
    for number, line in enumerate(source.text.split("\n"), 1):
        if match := _ATTRIB.fullmatch(line.strip()):
            lines.setdefault(match[1], number)
            nodes[match[1]][match[2].lower()] = _ORIGIN.sub("", match[3]).strip()
    for name, given in nodes.items():
        yield from confluent_node(name, source.at(lines[name]), given, notes)


def is_confluent_dump(source: Source) -> bool:
    """Whether a file is `main.json` of a confluentdbutil dump."""
    return any("nodegroups" in fields(each) and "nodes" in fields(each) for each in source.documents)


def read_confluent_dump(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the nodes with their own attributes and those of their groups. Expressions are evaluated."""
    for document in source.documents:
        groups = fields(document, "nodegroups")
        for name, node in fields(document, "nodes").items():
            given: dict[str, str] = {}
            own = [str(each) for each in items(node, "groups")]
            for part in (node, *(fields(groups, group) for group in [*own, "everything"])):
                for key, value in fields(part).items():
                    text = word(value, "value") or _worked_out(word(value, "expression"), name)
                    if text:
                        given.setdefault(key.lower(), text)
            yield from confluent_node(name, source.at(node.line if isinstance(node, Fields) else 1), given, notes)


def _worked_out(expression: str, name: str) -> str:
    """Evaluate an expression such as `{node}-bmc` or `10.1.0.{n1+100}` for a node. Return "" if it is not supported."""
    numbers = re.findall("[0-9]+", name)

    def replaced(match: re.Match[str]) -> str:
        if match[1] in ("node", "nodename"):
            return name
        index = int(match[2] or 1) - 1
        if index >= len(numbers):
            return "{"
        number = int(numbers[index]) + (int(match[3].replace(" ", "")) if match[3] else 0)
        return str(number)

    text = re.sub(r"\{\s*(node(?:name)?|n([0-9]?))\s*([+-]\s*[0-9]{1,9})?\s*\}", replaced, expression)
    return "" if "{" in text else text


def confluent_node(name: str, place: str, given: Mapping[str, str], notes: Notes) -> Iterator[Machine]:
    """Return the machine with these attributes of Confluent, if it is one."""
    if given.get("type") == "switch":
        notes.set_aside(name, place, f"type {given['type']}")
        return
    method = given.get("hardwaremanagement.method", "")
    if method in ("geist", "affluent", "cnos", "nxapi", "enos", "vcenter", "proxmox", "deltapdu", "eatonpdu"):
        notes.set_aside(name, place, f"managed by {method}")
        return
    bmc = Bmc(driver=values.driver(method), username=given.get("secret.hardwaremanagementuser", "").strip("*"))
    password = given.get("secret.hardwaremanagementpassword", "").strip("*")
    cards: dict[str, dict[str, str]] = defaultdict(dict)
    for key, value in given.items():
        if key.startswith("net."):
            card, _, attribute = key.removeprefix("net.").rpartition(".")
            cards[card][attribute] = value
    machine = Machine(
        name=name,
        place=place,
        bmc=values.bmc(given.get(_MANAGER, ""), values.with_password(bmc, password)),
        rack=given.get("location.rack", ""),
        unit=values.unit(given.get("location.u", "")),
    )
    yield with_cards(
        machine,
        (
            Card(
                card.get("hwaddr", ""),
                card.get("ipv4_address", ""),
                boots=card.get("bootable", "").lower() in ("true", "1", "yes") or not key,
            )
            for key, card in cards.items()
        ),
    )


# --- Warewulf 3: wwsh node print --------------------------------------------------------------------------------------

_WWSH: Final = re.compile(r"\s*([\w.-]+): +(?:(\w+)\.)?(\w+) += (.*)")


def is_wwsh(source: Source) -> bool:
    """Whether a text is the output of `wwsh node print`."""
    return re.search(r"(?m)^[ \t]*[\w.-]+: +\w+\.HWADDR +=", source.text) is not None


def read_wwsh(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the nodes, one attribute per line."""
    nodes: dict[str, dict[str, dict[str, str]]] = defaultdict(lambda: defaultdict(dict))
    lines: dict[str, int] = {}
    for number, line in enumerate(source.text.split("\n"), 1):
        if match := _WWSH.fullmatch(line.rstrip()):
            lines.setdefault(match[1], number)
            nodes[match[1]][match[2] or ""][match[3]] = "" if match[4] == "UNDEF" else match[4].strip()
    for name, cards in nodes.items():
        own = cards.pop("", {})
        login = Bmc(driver="ipmi", username=own.get("IPMI_USERNAME", ""))
        bmc = values.bmc(own.get("IPMI_IPADDR", ""), values.with_password(login, own.get("IPMI_PASSWORD", "")))
        found = (Card(card.get("HWADDR", ""), card.get("IPADDR", "")) for key, card in cards.items() if key[:2] != "ib")
        yield with_cards(Machine(name, source.at(lines[name]), bmc=bmc), found)


# --- Warewulf: nodes.conf -------------------------------------------------------------------------------------------

_OLD_IPMI: Final = {
    "ipaddr": "ipmi ipaddr",
    "username": "ipmi username",
    "password": "ipmi password",
    "port": "ipmi port",
}


_WAREWULF: Final = frozenset(
    ("network devices", "ipmi ipaddr", "container name", "image name", "runtime overlay", "system overlay")
)
"""Keys that only Warewulf nodes have."""


def is_warewulf(source: Source) -> bool:
    """Whether a file is nodes.conf of Warewulf 4, or the output of `wwctl node export`."""
    return any(True for document in source.documents for _ in _warewulf_nodes(document))


def _warewulf_nodes(document: Item) -> Iterable[tuple[str, Item]]:
    if "nodeprofiles" in fields(document) or "WW_INTERNAL" in fields(document):
        return fields(document, "nodes").items()
    for nodes in (fields(document, "nodes"), fields(document)):
        if any(_WAREWULF & fields(node).keys() or "ipaddr" in fields(node, "ipmi") for node in nodes.values()):
            return nodes.items()
    return ()


def read_warewulf(source: Source, _: Notes) -> Iterator[Machine]:
    """Read the nodes with the values of their profiles."""
    for document in source.documents:
        profiles = fields(document, "nodeprofiles")
        for pattern, node in _warewulf_nodes(document):
            layers = [node, *_profiles(node, profiles)]
            place = source.at(node.line if isinstance(node, Fields) else 1)
            for name in names_of(pattern):
                yield _warewulf_node(name, place, layers)


def _profiles(node: Item, profiles: Fields) -> list[Item]:
    """Return a node's profiles and the profiles that they include. The last one has priority. The default is
    `default`."""
    found: dict[str, Item] = {}
    waiting = [str(each) for each in items(node, "profiles")] or ["default"]
    while waiting and len(found) < 100:
        name = waiting.pop()
        if name not in found and name in profiles:
            found[name] = profiles[name]
            waiting += [str(each) for each in items(profiles, name, "profiles")]
    return list(found.values())


def _warewulf_node(name: str, place: str, layers: list[Item]) -> Machine:
    def ipmi(key: str) -> str:
        return next((text for each in layers if (text := word(each, "ipmi", key) or word(each, _OLD_IPMI[key]))), "")

    base = values.with_password(
        Bmc(driver="ipmi", username=ipmi("username"), port=values.port(ipmi("port"))), ipmi("password")
    )
    primary = next((text for each in layers if (text := word(each, "primary network"))), "")
    devices: dict[str, list[Item]] = defaultdict(list)
    for layer in layers:
        for key, device in fields(layer, "network devices").items():
            devices[key].append(device)
    cards = []
    for key, given in devices.items():
        kind, mac, ip, main = (
            next((text for each in given if (text := first_word(each, *names))), "")
            for names in (("type",), ("hwaddr",), ("ipaddr",), ("primary", "default"))
        )
        if "infiniband" not in kind.lower():
            boots = key == primary or (not primary and (key == "default" or main.lower() == "true"))
            cards.append(Card(mac, ip, boots=boots))
    return with_cards(Machine(name=name, place=place, bmc=values.bmc(ipmi("ipaddr"), base)), cards)
