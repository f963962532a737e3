"""Read shell scripts that register machines with other tools, or reach their BMCs with ipmitool."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.documents import Fields, Word
from plasmatui.importing.files import Source
from plasmatui.importing.join import machine_behind
from plasmatui.importing.machine import Bmc, Machine, Notes
from plasmatui.importing.records import machines_of_records
from plasmatui.importing.tables.layout import UUID
from plasmatui.importing.tools.cluster_managers import confluent_node
from plasmatui.importing.tools.ironic import ironic_node
from plasmatui.importing.tools.xcat import xcat_node

_TOOLS: Final = {
    "cobbler": r"cobbler\s+system\s+(?:add|edit)",
    "ironic": r"(?:openstack\s+)?baremetal\s+(?:node|port)\s+(?:create|set)|ironic\s+(?:node|port)-create",
    "xcat": r"mkdef|chdef",
    "confluent": r"nodedefine|nodeattrib",
    "warewulf": r"wwctl\s+node\s+(?:add|set)|wwsh\s+(?:-y\s+)?node\s+(?:new|set)",
    "maas": r"maas\s+\S+\s+machines\s+create",
    "foreman": r"hammer\s+host\s+create",
    "ipmitool": r"ipmitool",
}
"""Commands by tool."""
_COMMAND: Final = re.compile(
    r"(?:^|[\s;&|(`/])(?:" + "|".join(f"(?P<{tool}>{form})" for tool, form in _TOOLS.items()) + r")\s+(?P<rest>\S.*)"
)
_PAIRS: Final = ("driver-info", "property", "extra", "i", "p")
"""Options whose values are `KEY=VALUE`."""
_NAMES: Final = ("name", "hostname", "host", "node", "n", "o")
_VARIABLE: Final = re.compile(r"\$(?:\{(\w+)\}|(\w+))")
_ASSIGNED: Final = re.compile(
    r"\s*(?:export\s+|local\s+|readonly\s+)?([A-Za-z_]\w*)=(\"[^\"$`]*\"|'[^']*'|[^\s;$`'\"]*)\s*;?"
)
_REMARK: Final = re.compile(r"\s#\s*([\w.-]+)\s*$")


def is_script(source: Source) -> bool:
    """Whether a text has commands that register machines, or that reach BMCs."""
    return any((_COMMAND.search(line) and " -" in line) or _is_xcat(line) for line in source.text.split("\n")[:5000])


def _is_xcat(line: str) -> bool:
    return re.match(r"\s*(?:mkdef|chdef|nodedefine|nodeattrib)\s+\S+.*\s[\w.]+=", line) is not None


def read_script(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the machines of all commands. Simple variables are replaced by their values."""
    variables: dict[str, str] = {}
    records: list[tuple[str, Fields]] = []
    for number, line in _lines(source.text):
        if assigned := _ASSIGNED.fullmatch(line):
            variables[assigned[1]] = assigned[2].strip("\"'")
        command = None if line.lstrip().startswith("#") else _COMMAND.search(line)
        if command is None:
            continue
        tool, place = next(tool for tool in _TOOLS if command[tool]), source.at(number)
        try:
            words = [_replaced(word, variables) for word in _words(command["rest"])]
        except ValueError:
            notes.ask(place, "found a quotation mark that nothing closes; the command is skipped")
            continue
        given, others = _options(words, number)
        if tool == "ipmitool":
            remark = _REMARK.search(line)
            yield from _reached(place, given, remark[1] if remark else "", notes)
            continue
        name = _name(tool, given, others)
        if not name or "$" in name or (tool == "xcat" and given.get("t", "node") != "node"):
            if "$" in name:
                notes.ask(place, f"the name {name} is worked out by the script; the command is skipped")
            continue
        if UUID.fullmatch(name):
            notes.ask(place, f"node {name} is known only by its id; the command is skipped")
            continue
        given = Fields({key: value for key, value in given.items() if "$" not in str(value)})
        given.line = number
        match tool:
            case "xcat":
                yield from xcat_node(name, place, {key.lower(): str(value) for key, value in given.items()}, notes)
            case "confluent":
                yield from confluent_node(name, place, {key: str(value) for key, value in given.items()}, notes)
            case "ironic":
                item = Fields(name=Word(name, number), driver=given.get("driver", given.get("d", Word())))
                item["driver_info"] = given
                item["macs"] = Word(" ".join(mac for word in others for mac in values.macs_in(word)))
                item.line = number
                yield from ironic_node(source, "", item, notes)
            case _:
                records.append((name, given))
    if records:
        yield from machines_of_records(source, records, notes)


def _lines(text: str) -> Iterator[tuple[int, str]]:
    """Return the lines with their numbers. Lines that end with a backslash are joined with the next."""
    number, joined = 1, ""
    for place, line in enumerate(text.split("\n"), 1):
        joined += line[:5000]
        if joined.endswith("\\") and len(joined) < 20_000:
            joined = joined[:-1] + " "
            continue
        yield number, joined
        number, joined = place + 1, ""


def _words(text: str) -> list[str]:
    """Split a command as a shell does, up to its end.

    Raises:
        ValueError: a quotation mark is not closed.
    """
    lexer = shlex.shlex(text, posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    lexer.commenters = ""
    words: list[str] = []
    for word in lexer:
        if set(word) <= set("();<>|&") or word.startswith("#"):
            break
        words.append(word)
    return words


def _replaced(word: str, variables: dict[str, str]) -> str:
    return _VARIABLE.sub(lambda match: variables.get(match[1] or match[2], match[0]), word)[:1000]


def _options(words: list[str], line: int) -> tuple[Fields, list[str]]:
    """Return options and `KEY=VALUE` words, and all other words."""
    given, others = Fields(), []
    waiting = list(reversed(words))
    while waiting:
        word = waiting.pop()
        if word.startswith("-") and len(word) > 1:
            key, equals, value = word.lstrip("-").partition("=")
            if not equals and waiting and not waiting[-1].startswith("-"):
                value = waiting.pop()
            if key in _PAIRS and "=" in value:
                key, _, value = value.partition("=")
            given[key] = Word(value, line)
        elif pair := re.fullmatch(r"([A-Za-z][\w.]*)=(.*)", word, re.S):
            given[pair[1]] = Word(pair[2], line)
        else:
            others.append(word)
    return given, others


def _name(tool: str, given: Fields, others: list[str]) -> str:
    """Return the machine's name, without its option."""
    first = next((word for word in others if not values.macs_in(word)), "")
    if tool in ("warewulf", "confluent") and first:
        return first
    key = next((key for key in _NAMES if key in given), "")
    return str(given.pop(key)) if key else first


def _reached(place: str, given: Fields, remark: str, notes: Notes) -> Iterator[Machine]:
    """Return the BMC that an ipmitool command reaches. Its machine is named in a remark behind it, if at all."""
    address = str(given.get("H", ""))
    if "$" in address:
        notes.ask(place, f"the BMC's address {address} is worked out by the script; it is skipped")
        return
    user, password = (str(given.get(key, "")) for key in ("U", "P"))
    login = Bmc(driver="ipmi", username="" if "$" in user else user, port=values.port(str(given.get("p", ""))))
    bmc = values.bmc(address, values.with_password(login, "" if "$" in password else password))
    if bmc is not None:
        name = remark if values.is_host(remark) else "" if values.is_address(address) else machine_behind(address)
        yield Machine(name, place, bmc=bmc)
