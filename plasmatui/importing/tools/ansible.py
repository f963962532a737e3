"""Read Ansible inventories: INI, YAML, and the output of `ansible-inventory --list`. Variable names are not
standardised, so they are interpreted like column titles of a table."""

from __future__ import annotations

import ast
import re
import shlex
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, Items, Word, fields, items, word
from plasmatui.importing.files import Source
from plasmatui.importing.join import names_a_bmc
from plasmatui.importing.machine import Machine, Notes
from plasmatui.importing.ranges import expand_names
from plasmatui.importing.records import machines_of_records, name_in
from plasmatui.importing.title_words import OTHER_KINDS, concepts
from plasmatui.inventory.ranges import fold

_SECTION: Final = re.compile(r"\[([^\[\]:]+)(?::(vars|children|hosts))?\]\s*(?:[#;].*)?")
_PAIR: Final = re.compile(r"[A-Za-z_]\w*=")
_TEMPLATE: Final = re.compile(r"\{\{\s*(?:hostvars\[inventory_hostname\]\.)?([A-Za-z_]\w*)\s*\}\}")
_GROUP_KEYS: Final = frozenset(("hosts", "vars", "children"))
_LETTERS: Final = re.compile(r"(.*)\[([a-z]):([a-z])\](.*)")
_KEPT: Final = "ansible_host"
"""The only variable of Ansible itself that describes the machine. `ansible_ssh_host` is its old name."""


@dataclass
class _Group:
    hosts: dict[str, Fields] = field(default_factory=dict)
    variables: dict[str, Item] = field(default_factory=dict)
    children: list[str] = field(default_factory=list)


_Groups = dict[str, _Group]


def is_ini(source: Source) -> bool:
    """Whether a text contains groups of hosts, or hosts with variables, one per line."""
    hosts = groups = others = pairs = 0
    section = ""
    for line in source.text.split("\n")[:5000]:
        text = line.strip()
        if not text or text[0] in "#;":
            continue
        if header := _SECTION.fullmatch(text):
            groups += 1
            section = header[2] or "hosts"
        elif section == "vars":
            others += "=" not in text
        else:
            host, _, rest = text.partition(" ")
            known = values.is_host(host.partition(":")[0]) or "[" in host or values.address(host)
            plain = bool(known) and (
                not rest.strip() or rest.strip()[0] in "#;" or _PAIR.match(rest.strip()) is not None
            )
            hosts += plain
            pairs += plain and _PAIR.match(rest.strip()) is not None
            others += not plain
    return hosts > 0 and others * 10 <= hosts and (groups > 0 or pairs * 2 > hosts)


def read_ini(source: Source, notes: Notes) -> list[Machine]:
    """Read the hosts of an INI inventory."""
    groups: _Groups = defaultdict(_Group)
    name, kind = "ungrouped", "hosts"
    for number, line in enumerate(source.text.split("\n"), 1):
        text = line.strip()
        if not text or text[0] in "#;":
            continue
        if header := _SECTION.fullmatch(text):
            name, kind = header[1].strip(), header[2] or "hosts"
            groups[name]
        elif kind == "vars":
            key, _, value = text.partition("=")
            groups[name].variables[key.strip()] = Word(_literal(value.strip()), number)
        elif kind == "children":
            groups[name].children.append(text.partition("#")[0].strip())
        else:
            _add_host(groups[name], text, number, source, notes)
    return _machines(source, groups, notes)


def _add_host(group: _Group, text: str, number: int, source: Source, notes: Notes) -> None:
    try:
        host, *pairs = shlex.split(text, comments=True)
    except ValueError:
        notes.ask(source.at(number), "found a quotation mark that nothing closes; the line is skipped")
        return
    given = group.hosts.setdefault(host, Fields())
    given.line = given.line or number
    for pair in pairs:
        key, equals, value = pair.partition("=")
        if equals:
            given[key] = Word(_literal(value), number)


def _literal(text: str) -> str:
    """Remove Python quotes around a value."""
    if text[:1] in ("'", '"') and len(text) < 10_000:
        try:
            return str(ast.literal_eval(text))
        except (ValueError, SyntaxError, MemoryError, RecursionError):
            return text
    return text


def is_yaml(source: Source) -> bool:
    """Whether a file contains groups with `hosts`, as YAML or in the form of `ansible-inventory --list`."""
    return any("hostvars" in fields(each, "_meta") or _has_hosts(each, 0) for each in source.documents)


def _has_hosts(item: Item, depth: int) -> bool:
    groups = [group for group in fields(item).values() if isinstance(group, Fields)]
    plain = [group for group in groups if group.keys() <= _GROUP_KEYS and group]
    if depth > 8 or not plain or len(plain) * 2 < len(fields(item)):
        return False
    return any(
        isinstance(group.get("hosts"), Fields | Items) or _has_hosts(fields(group, "children"), depth + 1)
        for group in plain
    )


def read_yaml(source: Source, notes: Notes) -> list[Machine]:
    """Read the hosts of a YAML or JSON inventory."""
    groups: _Groups = defaultdict(_Group)
    for document in source.documents:
        meta = fields(document, "_meta", "hostvars")
        for host, given in meta.items():
            groups["all"].hosts[host] = _copied(given)
        waiting = [(name, group, 0) for name, group in fields(document).items() if name != "_meta"]
        while waiting:
            name, group, depth = waiting.pop(0)
            _add_group(groups[name], group)
            if depth < 20:
                children = fields(group, "children")
                waiting += [(child, inner, depth + 1) for child, inner in children.items()]
    return _machines(source, groups, notes)


def _add_group(group: _Group, given: Item) -> None:
    for host, own in fields(given, "hosts").items():
        group.hosts.setdefault(host, Fields()).update(_copied(own))
        group.hosts[host].line = group.hosts[host].line or own.line
    for listed in items(given, "hosts"):
        if isinstance(listed, Word):
            group.hosts.setdefault(listed, Fields()).line = listed.line
    group.variables |= fields(given, "vars")
    group.children += [*fields(given, "children"), *(str(each) for each in items(given, "children"))]


def _copied(item: Item) -> Fields:
    copy = Fields(fields(item))
    copy.line = item.line
    return copy


# --- hosts with all their variables -----------------------------------------------------------------------------------


def _machines(source: Source, groups: _Groups, notes: Notes) -> list[Machine]:
    """Return all hosts as records, each with the variables of its groups."""
    member_of = _memberships(groups)
    records: dict[str, Fields] = {}
    for group in groups.values():
        for pattern, own in group.hosts.items():
            hosts = _expanded(pattern)
            for index, host in enumerate(hosts):
                given = records.setdefault(host, Fields())
                given.line = given.line or own.line
                for key, value in own.items():
                    given[key] = _counted(source, pattern, key, value, index, len(hosts), notes)
    host_names = {host.lower().partition(".")[0] for host in records}
    templates: dict[tuple[str, int], list[str]] = defaultdict(list)
    for host, given in records.items():
        for name in member_of[host]:
            for key, value in groups[name].variables.items():
                given.setdefault(key, value)
        if word(given, "ansible_network_os"):
            notes.set_aside(host, source.at(given.line), "it has ansible_network_os")
        elif word(given, "ansible_connection") == "local" and not names_a_bmc(host, host_names):
            notes.set_aside(host, source.at(given.line), "it has ansible_connection=local")
        if values.is_address(host):
            given.setdefault(_KEPT, Word(host, given.line))
        for unresolved in _fill_in(host, given):
            templates[unresolved].append(host)
    for (key, line), hosts in templates.items():
        notes.ask(source.at(line), f"{fold(hosts)}: {key} is a template that is not worked out here")
    for host, names in member_of.items():
        own_groups = [name for name in names if name not in ("all", "ungrouped")]
        if own_groups and host.lower() not in notes.others and all(OTHER_KINDS.search(name) for name in own_groups):
            notes.set_aside(host, source.at(records[host].line), f"group {own_groups[0]}")
    named = [
        (host if not values.is_address(host) else name_in(given) or host, given) for host, given in records.items()
    ]
    return machines_of_records(source, named, notes)


def _memberships(groups: _Groups) -> dict[str, list[str]]:
    """Return each host's groups, the most specific first."""
    parents: dict[str, list[str]] = defaultdict(list)
    for name, group in groups.items():
        for child in group.children:
            parents[child].append(name)
    found: dict[str, list[str]] = defaultdict(list)
    for name, group in groups.items():
        above, waiting = [name], [name]
        while waiting:
            for parent in parents[waiting.pop(0)]:
                if parent not in above:
                    above.append(parent)
                    waiting.append(parent)
        for pattern in group.hosts:
            for host in _expanded(pattern):
                found[host] += [each for each in above if each not in found[host]]
    for names in found.values():
        if "all" in groups:
            names[:] = [*(name for name in names if name != "all"), "all"]
    return found


def _expanded(pattern: str) -> list[str]:
    """Expand `web[01:10]` or `db-[a:c]` to hosts, without a port."""
    pattern = re.sub(r"(?<=[^:\]]):[0-9]+$", "", pattern) if pattern.count(":") == 1 and "[" not in pattern else pattern
    if letters := _LETTERS.fullmatch(pattern):
        return [f"{letters[1]}{chr(code)}{letters[4]}" for code in range(ord(letters[2]), ord(letters[3]) + 1)]
    try:
        return expand_names(pattern)
    except ValueError:
        return [pattern]


def _counted(source: Source, pattern: str, key: str, value: Item, index: int, count: int, notes: Notes) -> Item:
    """Return a variable's value for a host. In a range, a single BMC address counts up, since no two machines share
    one."""
    if count == 1 or not isinstance(value, Word) or not (first := values.address(value)):
        return value
    means = concepts(key)
    if "other" in means or not (means & {"bmc", "management", "ip"} or key.startswith(_KEPT)):
        return value
    if index == 0:
        last = IPv4Address(first) + count - 1
        notes.took(f"{source.at(value.line)}: {pattern} has one {key}, {first}: it counts up to {last}")
    return Word(str(IPv4Address(first) + index), value.line)


def _fill_in(host: str, given: Fields) -> Iterator[tuple[str, int]]:
    """Resolve templates that refer to other variables, and remove Ansible's own variables. Return the addresses that
    cannot be resolved: key and line."""
    known = {**given, "inventory_hostname": Word(host), "inventory_hostname_short": Word(host.partition(".")[0])}
    for key, value in list(given.items()):
        if key.startswith("ansible_") and key not in (_KEPT, "ansible_ssh_host"):
            del given[key]
        elif isinstance(value, Word) and "{{" in value:
            text = value[:1000]
            for _ in range(5):
                text = _TEMPLATE.sub(lambda match: str(word(Fields(known), match[1])) or match[0], text)[:1000]
            if "{{" in text:
                if key.startswith("ansible_") or (concepts(key) & {"bmc", "mac"} and "password" not in concepts(key)):
                    yield key, value.line
                del given[key]
            else:
                given[key] = Word(text, value.line)
