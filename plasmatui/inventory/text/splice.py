"""Edit the text of one entry below `nodes`: find its begin and end, and write it for a part of its range.

Edits cut and paste the operator's own text, using the places from the tree. All other lines stay the same byte for
byte, with comments, blank lines, alignment, quotes and line ends.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping as Dictionary
from collections.abc import Sequence as Row
from dataclasses import dataclass
from ipaddress import IPv4Address

from plasmatui.inventory.ranges import expand, fold
from plasmatui.inventory.text.tree import Mapping, Node, Scalar, Sequence

Value = str | int | bool | Row["Value"] | Dictionary[str, "Value"]
"""Types that a field can be set to."""

SPREAD_KEYS = ("mac", "bmc", "console", "provisioning_ip", "production_ip", "ssh", "unit", "uuid")
"""Fields that may have a separate value for each node of a range."""

_COUNTING = ("address", "port")
"""Keys of these fields' mappings whose values may count up."""

_ANCHOR = re.compile(r"&([\w-]+)")
_ALIAS = re.compile(r"\s*:\s*(\*[\w-]+)")

_PLAIN = re.compile(r"[A-Za-z/~][A-Za-z0-9 ./_+@=~-]*")


class EditError(Exception):
    """An edit is not possible. The message says in one sentence what failed, where and why."""


@dataclass(frozen=True)
class Entry:
    """A node or range in the text of an inventory."""

    text: str
    key: Scalar
    value: Node

    @property
    def names(self) -> list[str]:
        return expand(self.key.text)

    @property
    def line_start(self) -> int:
        return self.text.rfind("\n", 0, self.key.start) + 1

    @property
    def indent(self) -> str:
        return " " * (self.key.column - 1)

    @property
    def block_end(self) -> int:
        """Return the offset after the entry's last line, including comments below it that are indented deeper than
        its key."""
        end = line_end(self.text, max(self.key.end, self.value.end))
        while end < len(self.text):
            after = line_end(self.text, end)
            line = self.text[end:after]
            stripped = line.lstrip(" ")
            if not stripped.startswith("#") or len(line) - len(stripped) < self.key.column:
                break
            end = after
        return end

    def mapping(self) -> Mapping | None:
        """Return the mapping of fields, or None if there are none yet.

        Raises:
            EditError: the fields are shared with another entry.
        """
        if isinstance(self.value, Mapping):
            if self.value.start < self.key.end:
                raise EditError(f"{self.key.text} is an alias of another entry; edit it by hand")
            return self.value
        return None

    def unshared(self) -> str:
        """Return the whole text so that new fields of this entry reach no other. An anchor that others use, or an
        alias, moves below a merge key."""
        text, value = self.text, self.value
        if not isinstance(value, Mapping):
            return text
        if value.start < self.key.end:
            alias = _ALIAS.match(text, self.key.end)
            return text if alias is None else f"{text[: alias.start(1)]}{{<<: {alias[1]}}}{text[alias.end() :]}"
        anchor = _ANCHOR.match(text, value.start)
        if anchor is None or f"*{anchor[1]}" not in text:
            return text
        if value.flow:
            return f"{text[: value.start]}{{<<: {self.source(value)}}}{text[value.end :]}"
        newline, indent = "\r\n" if "\r\n" in text else "\n", " " * (value.pairs[0][0].column - 1)
        end = line_end(text, max(value.end, value.pairs[-1][0].end))
        first, *fields = text[value.start : end].splitlines(keepends=True)
        deeper = "".join(f"  {line}" if line.strip() else line for line in fields)
        return f"{text[: value.start].rstrip()}{newline}{indent}<<: {first}{deeper}{text[end:]}"

    def source(self, node: Node) -> str:
        return self.text[node.start : node.end]

    def parts(self, rows: list[list[int]], start: int, end: int) -> list[str]:
        """Return the text from `start` to `end` once for each row of indices into `names`, as an entry for those
        nodes."""
        names = self.names
        texts: list[str] = []
        for row in rows:
            for keys in _keys([names[index] for index in row]):
                indices = [names.index(name) for name in keys[1]]
                changes = [(self.key.start, self.key.end, scalar(keys[0])), *self._own_values(indices, len(names))]
                texts.append(spliced(self.text, start, end, changes))
        return texts

    def positional(self) -> bool:
        """Whether a value depends on the node's position in the range."""
        count = len(self.names)
        return count > 1 and bool(self._own_values(list(range(1, count)), count))

    def _own_values(self, indices: list[int], count: int) -> list[tuple[int, int, str]]:
        """Return replacements that set the values to those of the nodes at `indices` (consecutive)."""
        mapping = self.mapping()
        changes: list[tuple[int, int, str]] = []
        for key, value in mapping.pairs if mapping else []:
            if not isinstance(key, Scalar) or key.text not in (*SPREAD_KEYS, "vlans"):
                continue
            if key.text == "vlans":  # a list of them holds networks
                values = [address for _, address in value.pairs] if isinstance(value, Mapping) else []
            elif isinstance(value, Mapping):
                values = [v for k, v in value.pairs if isinstance(k, Scalar) and k.text in _COUNTING]
            else:
                values = [value]
            for each in values:
                new = self._own_value(each, indices, count)
                if new is None:
                    continue
                if each.start < key.end:
                    raise EditError(f"{self.key.text}.{key.text} is an alias; edit it by hand")
                changes.append((each.start, each.end, new))
        return changes

    def _own_value(self, value: Node, indices: list[int], count: int) -> str | None:
        if isinstance(value, Sequence) and count > 1 and len(value.items) == count:
            sources = [self.source(value.items[index]) for index in indices]
            if any("\n" in source for source in sources) or not value.flow:
                raise EditError(f"{self.key.text} has a list over several lines; edit it by hand")
            return sources[0] if len(sources) == 1 else f"[{', '.join(sources)}]"
        if not isinstance(value, Scalar) or not value.text.endswith("+"):
            return None
        first, more = value.text[:-1], "+" if len(indices) > 1 else ""
        if first.isdecimal():
            return f"{int(first) + indices[0]}{more}"
        return f"{IPv4Address(first) + indices[0]}{more}"


def _keys(names: list[str]) -> list[tuple[str, list[str]]]:
    """Return one key for all names, or one for each if no single range lists them in this order."""
    folded = fold(names)
    try:
        if expand(folded) == names:
            return [(folded, names)]
    except ValueError:
        pass
    return [(name, [name]) for name in names]


def line_end(text: str, offset: int) -> int:
    """Return the offset after the line that contains `offset`, including its line break."""
    found = text.find("\n", offset)
    return len(text) if found < 0 else found + 1


def spliced(text: str, start: int, end: int, changes: list[tuple[int, int, str]]) -> str:
    """Return `text[start:end]` with the changes applied. They have absolute offsets and do not overlap."""
    parts: list[str] = []
    at = start
    for first, last, new in sorted(changes):
        parts += [text[at:first], new]
        at = last
    return "".join([*parts, text[at:end]])


def scalar(text: str) -> str:
    """Return text as a YAML scalar: plain if every reader takes it as text, else in double quotes."""
    plain = _PLAIN.fullmatch(text) and not text.endswith(" ") and Scalar(text, "", True, (0, 0, 0, 0)).kind == "text"
    if plain or re.fullmatch(r"[A-Za-z][A-Za-z0-9-]*\[[0-9,/-]+\][A-Za-z0-9-]*", text):
        return text
    if re.fullmatch(r"[0-9]{1,3}(\.[0-9]{1,3}){3}(\+|:[0-9]+)?", text):
        return text
    return json.dumps(text, ensure_ascii=False)


def flow(value: Value) -> str:
    """Return a value as YAML on one line."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int):
        return str(value)
    if isinstance(value, str):
        return json.dumps(value, ensure_ascii=False) if "[" in value else scalar(value)  # brackets need quotes
    if isinstance(value, Dictionary):
        return "{" + ", ".join(f"{scalar(key)}: {flow(item)}" for key, item in value.items()) + "}"
    return "[" + ", ".join(flow(item) for item in value) + "]"


def block_lines(keys: Dictionary[str, Value]) -> list[str]:
    """Return a line of YAML for each key of a node, and one for each of its `interfaces`."""
    lines = []
    for key, value in keys.items():
        if key == "interfaces" and isinstance(value, list):
            lines += [f"{key}:", *(f"  - {flow(item)}" for item in value)]
        else:
            lines.append(f"{key}: {flow(value)}")
    return lines
