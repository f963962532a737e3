"""Read the names and addresses that stand as text in a hive of colmena or in the nodes of deploy-rs.

This is only for hosts on which nix is missing or cannot evaluate the file. It follows no function and no path.
"""

from __future__ import annotations

import functools
import itertools
import re
from collections.abc import Iterator
from typing import Final

from plasmatui.importing import values
from plasmatui.importing.files import Source
from plasmatui.importing.machine import Machine, Notes

_NAME: Final = r"""(?:[A-Za-z_][\w'-]*|"(?:[^"\\]|\\.)*")"""
_TOKEN: Final = re.compile(
    rf"""\s+|\#[^\n]*|/\*.*?\*/|''.*?''(?![$'\\])|([{{}}\[\]();=])|({_NAME}(?:\.{_NAME})*)|.""", re.S
)
_KNOWN: Final = re.compile(r"\bcolmena(?:Hive)?\b|\bdeploy\.nodes\b|\bdeployment\b")
_LET, _ARGUMENT = "let", "("
"""Parts of a path: what follows is bound by `let`, or stands in parentheses as an argument of a function."""
_NO_HOSTS: Final = ("meta", "defaults", "default", "network", "deployment", _LET, _ARGUMENT)
_NODES: Final = ("deploy", "nodes")


def is_nix(source: Source) -> bool:
    """Whether a text is Nix with machines to deploy."""
    return _KNOWN.search(source.text) is not None and any(
        _host(path, source.text) for path, _, _ in _texts(source.text)
    )


def read_nix(source: Source, notes: Notes) -> Iterator[Machine]:
    """Read the machines with their addresses."""
    found: dict[str, Machine] = {}
    for path, text, line in _texts(source.text):
        name = _host(path, source.text)
        if not name:
            continue
        machine = found.setdefault(name, Machine(name, source.at(line)))
        if path[-1] in ("targetHost", "hostname") and text and "${" not in text and not machine.ip:
            address = values.address(text)
            if not address and text.partition(".")[0] != name:
                notes.took(f"{source.at(line)}: the address of {name} is in DNS or /etc/hosts, as {text}")
            found[name] = Machine(text if text.startswith(f"{name}.") else name, machine.place, ip=address)
    yield from found.values()


def _host(path: tuple[str, ...], text: str) -> str:
    """Return the machine that a value belongs to, or ""."""
    if "inputs" in path:
        return ""
    for index, (part, following) in enumerate(itertools.pairwise(path)):
        nodes = part in ("colmena", "colmenaHive") or (*path[:index][-1:], part) == _NODES
        if nodes:
            return "" if following in _NO_HOSTS else following
        if following == "deployment":
            is_helper = path[:index][-1:] == (_LET,) and part not in _inherited(text)
            return "" if part in _NO_HOSTS or is_helper else part
    return ""


@functools.lru_cache(1)
def _inherited(text: str) -> frozenset[str]:
    return frozenset(name for names in re.findall(r"\binherit\s([\w\s'-]*+)", text) for name in names.split())


def _texts(text: str) -> Iterator[tuple[tuple[str, ...], str, int]]:
    """Return each assignment with its whole path, its text ("" for anything else), and its line."""
    line = 1
    above: list[tuple[str, ...]] = [()]
    path: tuple[str, ...] = ()
    last = ""
    opening = False  # after `with` or `assert`, whose semicolon ends no assignment
    for token in _TOKEN.finditer(text):
        mark, word = token[1], token[2]
        if word in ("let", "in"):
            if word == "let":
                above += [path, (_LET,)]
            elif len(above) > 2:
                path = (above.pop(), above.pop())[1]
            last = ""
        elif word is not None:
            opening = opening or word in ("with", "assert")
            if path != above[-1] and not last and word.startswith('"'):
                yield path, word.strip('"'), line
            last = word
        elif mark == "=" and last:
            names = re.findall(_NAME, last)
            path = (*above[-1], *(name.strip('"') for name in names))
            yield path, "", line
            last = ""
        elif mark == ";":
            path, opening = (path if opening else above[-1]), False
            last = ""
        elif mark is not None:
            applied = mark == "(" and last and not last.endswith("makeHive")
            path = _nested(above, (*path, _ARGUMENT) if applied else path, mark in "{[(")
            last = ""
        line += token[0].count("\n")


def _nested(above: list[tuple[str, ...]], path: tuple[str, ...], deeper: bool) -> tuple[str, ...]:
    """Go one level deeper or back, and return the path there."""
    if deeper:
        above.append(path)
        return path
    left = above.pop() if len(above) > 1 else ()
    return left[:-1] if left[-1:] == (_ARGUMENT,) else left
