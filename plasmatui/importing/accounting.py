"""The closing check of an import: every MAC address and IP address of a file was either read, or is named.

It knows no format. So it also finds what a reader lost because the file was not quite what it seemed to be.
"""

from __future__ import annotations

import bisect
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Item, Word
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Machine, Notes, Seen
from plasmatui.importing.title_words import concepts
from plasmatui.units import first_few

SHOWN: Final = 12
"""Most values in one note."""

_VALUE: Final = re.compile(
    r"(?<![\w:.-])(?:(?:[0-9a-f]{2}[:-]){5}[0-9a-f]{2}|(?:[0-9a-f]{4}\.){2}[0-9a-f]{4})(?![\w:-])"
    r"|(?<![\w.])(?:[0-9]{1,3}\.){3}[0-9]{1,3}(?!\w|\.\w)",
    re.I,
)
_COMMENT: Final = re.compile(r"(?:^|\s)(?:#|//).*|^\s*;.*|/\*.*|<meta [^<>]*>")  # `meta` has a program's version
_OF_NETWORKS: Final = re.compile(
    r"rout|subnet|network|cidr|prefix|range|pool|option|server.?(?:id|addr)|name.?server|domain|relay|proxy|listen"
    r"|master|via|next|tftp|log|time|search|resolv|\bns[0-9]?\b|soa|vips?\b|dhcp server",
    re.I,
)
"""Words beside addresses that belong to a network or to its services, not to a machine of the list."""
_CONTEXT: Final = 80


def values_in(text: str) -> Iterator[tuple[str, int]]:
    """Return the MAC addresses and the IPv4 addresses of hosts in a text, each with its position."""
    for found in _VALUE.finditer(text):
        value = values.address(found[0]) or "".join(values.macs_in(found[0]))
        if value and not value.endswith((".0", ".255")) and not value.startswith("127."):
            yield value, found.start()


def seen_in(source: Source) -> list[Seen]:
    """Return the addresses in a text file, outside of comments."""
    structured = [document for document in source.documents if not isinstance(document, Word)]
    found = list(_in_documents(source, structured))
    known = {each.value for each in found}  # of a key that is repeated, a document has only the last value
    for number, whole in enumerate(source.text.split("\n"), 1):
        line = _COMMENT.sub("", whole)
        for value, start in values_in(line):
            if value not in known:
                found.append(Seen(value, source.at(number), line[max(0, start - _CONTEXT) : start]))
    return found


def _in_documents(source: Source, documents: Sequence[Item]) -> Iterator[Seen]:
    waiting: list[tuple[str, Item]] = [("", document) for document in reversed(documents)]
    done: set[int] = set()
    while waiting:
        keys, item = waiting.pop()
        if isinstance(item, Word):
            yield from (Seen(value, source.at(item.line), keys) for value, _ in values_in(item))
        elif id(item) not in done:
            done.add(id(item))
            if isinstance(item, Fields):
                yield from (Seen(value, source.at(item.line), keys) for key in item for value, _ in values_in(key))
                last = keys.rpartition("\n")[2]
                waiting += [(f"{last}\n{key}"[-_CONTEXT:], value) for key, value in reversed(item.items())]
            else:
                waiting += [(keys, value) for value in reversed(item)]


def read_by(machines: Iterable[Machine]) -> set[str]:
    """Return the addresses that these entries hold."""
    found: set[str] = set()
    for each in machines:
        found.update(each.macs, each.bmc_macs, (each.ip, each.provisioning_ip, each.production_ip, each.id, each.name))
        found.add(each.bmc.address if each.bmc else "")
    return found - {""}


def named_in(notes: Notes) -> set[str]:
    """Return the addresses that the user is told of."""
    return {value for note in (*notes.taken, *notes.open) for value, _ in values_in(note)}


def is_secret(seen: Seen) -> bool:
    return "password" in concepts(seen.context[-30:])


def unread(seen: Iterable[Seen], machines: Iterable[Machine], notes: Notes) -> list[Seen]:
    """Return the first place of each address that was not read, and that no note accounts for."""
    known = read_by(machines) | named_in(notes) | notes.explained
    found: dict[str, Seen] = {}
    for each in seen:
        if each.value not in known:
            found.setdefault(each.value, each)
    return list(found.values())


def account(machines: Sequence[Machine], notes: Notes) -> None:
    """Name the addresses of all files that were not read. Those that may be a machine's leave the import open."""
    for name, seen in notes.seen.items():
        secret = {each.value for each in seen if is_secret(each)}
        set_aside = _set_aside(name, machines, notes)
        left = [each for each in unread(seen, machines, notes) if not set_aside(each)]
        other = (lambda _: True) if name in notes.scans else _of_something_else
        others = [each for each in left if each.value not in secret and other(each)]
        aside = {each.value for each in others} | secret
        lost = [each for each in left if each.value not in aside]
        if others:
            notes.took(f"{name}: skipped as addresses of other things: {_listed(name, others)}")
        if lost:
            notes.ask(lost[0].place, f"found addresses that no machine got: {_listed(name, lost)}")


def _set_aside(name: str, machines: Sequence[Machine], notes: Notes) -> Callable[[Seen], bool]:
    """Return a test whether an address stands in the entry of a switch or the like, which has a note of its own."""

    def line(place: str) -> int:
        number = place.removeprefix(f"{name}:")
        return int(number) if number.isdecimal() else -1

    aside = {line(place) for place in notes.asides} - {-1}
    starts = sorted({0, *aside, *(line(machine.place) for machine in machines)})
    return lambda seen: starts[bisect.bisect_right(starts, line(seen.place)) - 1] in aside and line(seen.place) > 0


def _of_something_else(seen: Seen) -> bool:
    if not values.is_address(seen.value):
        return "other" in concepts(seen.context.rpartition("\n")[2][-30:])
    return "other" in concepts(seen.context) or _OF_NETWORKS.search(seen.context) is not None


def _listed(name: str, seen: Sequence[Seen]) -> str:
    shown = [f"{each.value} ({each.place.removeprefix(name + ':')})" for each in seen]
    return first_few(shown, SHOWN)
