"""Edit the inventory file (add, change and remove nodes). Edits keep the operator's text, show a diff, and are
atomic."""

from __future__ import annotations

import difflib
import os
import re
from collections.abc import Mapping as Dictionary
from collections.abc import Sequence as Row
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

from plasmatui.base.files import sync_directory
from plasmatui.base.macs import parse_mac
from plasmatui.inventory.cards import cards_after_boot
from plasmatui.inventory.checks import cross_check
from plasmatui.inventory.inventory import InventoryError
from plasmatui.inventory.loader import Reading, decode, read, read_text
from plasmatui.inventory.ranges import expand
from plasmatui.inventory.sections.nodes import NODE_KEYS
from plasmatui.inventory.text.replacing import written_beside
from plasmatui.inventory.text.splice import EditError, Entry, Value, block_lines, flow, line_end, scalar, spliced
from plasmatui.inventory.text.tree import Mapping, Node, Scalar, Sequence, parse, shown
from plasmatui.paths import portable

__all__ = ["Edit", "EditError", "Editor", "Value"]

_BOM = "\ufeff"
SECRET_FIELDS = ("password", "token", "kg")
"""Keys whose value may be a literal secret. (`fields` of a secret are keys of their own.)"""
_COMMENTED = re.compile(rf"(#[^\n]{{0,500}}?\b(?:{'|'.join(SECRET_FIELDS)})\b['\"]?[ \t]*[:=][ \t]*)[^\s#][^\n]*")


@dataclass(frozen=True)
class Edit:
    """A prepared change of an inventory file. `nodes` are the nodes that it changes."""

    path: Path
    before: bytes
    after: bytes
    nodes: frozenset[str] = frozenset()

    def diff(self) -> str:
        """Return the change as a unified diff, with literal passwords masked."""
        old, new = (_masked(data.decode()).splitlines(keepends=True) for data in (self.before, self.after))
        lines = difflib.unified_diff(old, new, str(self.path), str(self.path))
        return "".join(line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n" for line in lines)

    def apply(self) -> None:
        """Replace the file atomically. Symbolic links are followed; mode and owner are kept.

        Raises:
            EditError: the file has changed since it was read, or cannot be written. It is left unchanged.
        """
        target = Path(os.path.realpath(self.path))
        try:
            self._replace(target)
        except OSError as error:
            raise EditError(f"{target} cannot be written: {error.strerror or error}; nothing was changed") from error

    def _replace(self, target: Path) -> None:
        with written_beside(target, self.after) as new:
            if target.read_bytes() != self.before:
                raise EditError(f"{target} has changed since it was read; check the changes and try again")
            os.replace(new, target)
        sync_directory(target.parent)


class Editor:
    """Collects changes of one inventory file. Nothing is written before `Edit.apply`.

    Every change is checked when it is made: the result must load, and all other nodes must stay the same. All methods
    raise `EditError`.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        try:
            read_text(path)  # for its errors: no regular file, too large, not UTF-8
            self._before = path.read_bytes()
            decode(path, self._before)
        except (InventoryError, OSError) as error:
            raise EditError(str(error)) from error
        text = self._before.decode()
        self._mark = _BOM if text.startswith(_BOM) else ""
        self._text = text.removeprefix(_BOM)
        self._break = "\r\n" if "\r\n" in self._text else "\n"
        self._reading = self._load(self._text)
        self._changed: set[str] = set()

    @property
    def nodes(self) -> frozenset[str]:
        """Return the names of the nodes after the changes so far."""
        return frozenset(self._reading.inventory.nodes)

    def edit(self) -> Edit:
        """Return all changes so far as one edit."""
        return Edit(self.path, self._before, (self._mark + self._text).encode(), frozenset(self._changed))

    def add_node(self, name: str, values: Dictionary[str, Value]) -> None:
        """Add a node after the last one. `values` are the keys of a node, as in the inventory."""
        self.add_nodes({name: values})

    def add_nodes(self, added: Dictionary[str, Dictionary[str, Value]], *, flow_style: bool = False) -> None:
        """Add nodes after the last one, as one change. With `flow_style`, each node is written on one line."""
        if not added:
            return
        for name, values in added.items():
            if name in self._reading.inventory.nodes:
                raise EditError(f"{name} is already in the inventory")
            for field in values:
                _known_key(field)
        top = self._top()
        found = next(((k, v) for k, v in top.pairs if isinstance(k, Scalar) and k.text == "nodes"), None)
        if found is None:
            raise EditError("the inventory has no nodes of its own at the top level; edit it by hand")
        key, nodes = found
        if isinstance(nodes, Mapping) and nodes.flow and nodes.pairs:
            end = nodes.pairs[-1][1].end
            entries = "".join(f", {scalar(name)}: {flow(values)}" for name, values in added.items())
            self._commit(spliced(self._text, 0, len(self._text), [(end, end, entries)]), set(added))
            return
        if isinstance(nodes, Mapping) and nodes.pairs:
            last_key, last = nodes.pairs[-1]
            if not isinstance(last_key, Scalar) or last_key.start < key.end:
                raise EditError("nodes is an alias; edit it by hand")
            entry = Entry(self._text, last_key, last)
            indent, at = entry.indent, entry.block_end
            step = next(
                (v.column - last_key.column for _, v in nodes.pairs if isinstance(v, Mapping) and not v.flow), 2
            )
            base = self._text
        else:  # `nodes:`, `nodes: {}`
            base = spliced(
                self._text, 0, len(self._text), [(nodes.start, nodes.end, "")] if nodes.end > nodes.start else []
            )
            at, indent, step = line_end(base, key.end), "  ", 2
        lead = "" if at == 0 or base[at - 1] == "\n" else self._break
        lines: list[str] = []
        for name, values in added.items():
            if flow_style or not values:
                lines.append(f"{indent}{scalar(name)}: {flow(values)}")
                continue
            lines.append(f"{indent}{scalar(name)}:")
            lines += [f"{indent}{' ' * max(step, 1)}{line}" for line in block_lines(values)]
        new = lead + self._break.join(lines) + self._break
        self._commit(base[:at] + new + base[at:], set(added))

    def set_ssh_key(self, path: str) -> None:
        """Change the private key file for SSH logins on nodes (`ssh.key`)."""
        ssh = _value_of(self._top(), "ssh")
        old = _value_of(ssh, "key") if isinstance(ssh, Mapping) else None
        if (
            not isinstance(ssh, Mapping)
            or not isinstance(old, Scalar)
            or not ssh.start <= old.start < old.end <= ssh.end
        ):
            raise EditError("ssh.key does not stand in the inventory's own `ssh`; edit it by hand")
        if not old.text.startswith(("/", "~")):  # the site's folder must still be able to move
            path = portable(Path(path), self.path.absolute().parent)
        self._commit(self._text[: old.start] + flow(path) + self._text[old.end :], set())

    def set_field(self, name: str, key: str, value: Value | None) -> None:
        """Change a field of a node, or remove it with None. A node within a range first gets an entry of its own."""
        _known_key(key)
        before = self._text, self._reading
        try:
            if len(self._entry(name).names) > 1:
                self._split(name, drop=False)
            if value is not None and (text := self._entry(name).unshared()) != self._text:
                self._commit(text, set())
            self._set_own_field(name, key, value)
        except EditError:
            self._text, self._reading = before
            raise

    def silence(self, name: str, *, add: Row[str] = (), remove: Row[str] = ()) -> tuple[str, ...]:
        """Change a node's `ignore_sensors`, and return the new list."""
        old = self._reading.inventory.ignore_sensors
        parts = tuple(part for part in dict.fromkeys((*old.get(name, ()), *add)) if part not in remove)
        if parts == old.get(name, ()):
            return parts
        expected = {node: each for node, each in (old | {name: parts}).items() if each}
        before = self._text, self._reading
        try:
            self._set_list(name, "ignore_sensors", parts)
            if not parts and name in self._reading.inventory.ignore_sensors:  # a merge key supplies a list
                self.set_field(name, "ignore_sensors", [])
            if self._reading.inventory.ignore_sensors != expected:
                raise EditError(f"other nodes share the ignore_sensors of {name}; edit the inventory by hand")
        except EditError:
            self._text, self._reading = before
            raise
        return parts

    def _set_list(self, name: str, key: str, texts: Row[str]) -> None:
        """Set a list, or remove it if it is empty. In a list with a line for each item, those that stay keep their
        comments."""
        if len(self._entry(name).names) > 1:
            self._split(name, drop=False)
        entry = self._entry(name)
        old = _value_of(entry.value, key) if isinstance(entry.value, Mapping) else None
        if not texts or not isinstance(old, Sequence) or old.flow or old.start < entry.key.end:
            self.set_field(name, key, list(texts) or None)
            return
        text = self._text if self._text.endswith("\n") else self._text + self._break
        changes: list[tuple[int, int, str]] = []
        items = [item for item in old.items if isinstance(item, Scalar)]
        for item in items:
            if item.text not in texts:
                changes.append((text.rfind("\n", 0, item.start) + 1, line_end(text, item.end), ""))
        last = items[-1]
        dash = text[text.rfind("\n", 0, last.start) + 1 : last.start]
        present = {item.text for item in items}
        added = "".join(f"{dash}{flow(each)}{self._break}" for each in texts if each not in present)
        end = line_end(text, last.end)
        self._commit(spliced(text, 0, len(text), [*changes, (end, end, added)]), {name})

    def add_card(self, name: str, mac: str, address: str = "") -> None:
        """Add a MAC to those of a node, and set its `provisioning_ip` unless `address` is empty. What the node has
        already is not written again."""
        before = self._text, self._reading
        if (node := self._reading.inventory.nodes.get(name)) is None:
            raise EditError(f"{shown(name)} is not in the inventory")
        try:
            if (parse_mac(mac) or mac) not in node.macs:
                self.set_field(name, "mac", [*node.macs, mac] if node.macs else mac)
            if address and address != node.provisioning_ip:
                self.set_field(name, "provisioning_ip", address)
        except EditError:
            self._text, self._reading = before
            raise
        self._changed.add(name)

    def boots_with(self, name: str, mac: str, address: str = "") -> None:
        """The same as `add_card` for the card that a node has booted with, which becomes its first."""
        if name not in self.nodes:
            raise EditError(f"{shown(name)} is not in the inventory")
        before = self._text, self._reading
        macs = cards_after_boot(self._reading.inventory, name, parse_mac(mac) or mac)
        try:
            if macs != self._reading.inventory.nodes[name].macs:
                self.set_field(name, "mac", list(macs) if len(macs) > 1 else mac)
            self.add_card(name, mac, address)
        except EditError:
            self._text, self._reading = before
            raise

    def fill_nodes(self, fields: Dictionary[str, Dictionary[str, Value]]) -> None:
        """Add missing fields to nodes, in one step. Nodes within a range first get entries of their own."""
        before, filled = (self._text, self._reading), {name for name, new in fields.items() if new}
        if unknown := sorted(filled - self.nodes):
            raise EditError(f"{shown(unknown[0])} is not in the inventory")
        try:
            for names in [entry.names for entry in self._entries()]:
                if len(names) > 1 and filled.intersection(names):
                    self._rewrite(self._entry(names[0]), _rows_apart(names, filled), filled)
            changes = [
                self._insertion(
                    entry, entry.mapping(), [f"{key}: {flow(value)}" for key, value in fields[name].items()]
                )
                for entry in self._entries()
                if (name := entry.names[0]) in filled
            ]
            self._commit(spliced(self._text, 0, len(self._text), changes), set(fields))
        except EditError:
            self._text, self._reading = before
            raise

    def set_bmc_address(self, name: str, address: str) -> None:
        """Change the address of a node's BMC. Its other settings (driver, user, secret) stay."""
        before = self._text, self._reading
        try:
            if len(self._entry(name).names) > 1:
                self._split(name, drop=False)
            mapping = self._entry(name).mapping()
            bmc = _value_of(mapping, "bmc")
            old = _value_of(bmc, "address") if isinstance(bmc, Mapping) else None
            if isinstance(bmc, Mapping) and isinstance(old, Scalar) and bmc.start <= old.start < old.end <= bmc.end:
                self._commit(self._text[: old.start] + flow(address) + self._text[old.end :], {name})
            else:
                self._set_own_field(name, "bmc", address)
        except EditError:
            self._text, self._reading = before
            raise

    def set_bmc_setting(self, name: str, key: str, value: Value) -> None:
        """Set a key in a node's own `bmc`. Its other settings stay."""
        before = self._text, self._reading
        try:
            if len(self._entry(name).names) > 1:
                self._split(name, drop=False)
            entry = self._entry(name)
            bmc = _value_of(entry.mapping(), "bmc")
            old = _value_of(bmc, key) if isinstance(bmc, Mapping) else None
            if isinstance(bmc, Scalar):
                self._set_own_field(name, "bmc", {"address": bmc.text, key: value})
            elif not isinstance(bmc, Mapping) or not entry.key.end <= bmc.start or (old and old.start < bmc.start):
                raise EditError(f"{name}.bmc does not stand in the node's own entry; edit it by hand")
            elif old is None:
                start, end, new = self._insertion(entry, bmc, [f"{key}: {flow(value)}"])
                self._commit(self._text[:start] + new + self._text[end:], {name})
            else:
                own = next(each for each, found in bmc.pairs if found is old)
                start = self._text.index(":", own.end) + 1
                self._commit(f"{self._text[:start]} {flow(value)}{self._text[max(old.end, start) :]}", {name})
        except EditError:
            self._text, self._reading = before
            raise

    def _set_own_field(self, name: str, key: str, value: Value | None) -> None:
        entry = self._entry(name)
        mapping = entry.mapping()
        pairs = mapping.pairs if mapping else []
        index = next((i for i, (k, _) in enumerate(pairs) if isinstance(k, Scalar) and k.text == key), None)
        if mapping is None and not (isinstance(entry.value, Scalar) and entry.value.kind == "nothing"):
            raise EditError(f"{name} has no fields to change; edit it by hand")
        if index is None:
            if value is not None:
                start, end, new = self._insertion(entry, mapping, [f"{key}: {flow(value)}"])
                self._commit(self._text[:start] + new + self._text[end:], {name})
            return
        if value is None:
            self._commit(self._without(entry, pairs, index), {name})
            return
        key_node, old = pairs[index]
        if old.start < key_node.end:
            raise EditError(f"{name}.{key} is an alias; edit it by hand")
        start, end, new = old.start, old.end, flow(value)
        if start == end or not (isinstance(old, Scalar) or old.flow):  # nothing yet, or a block below the key
            start, end, new = self._text.index(":", key_node.end) + 1, max(end, key_node.end + 1), f" {new}"
        self._commit(self._text[:start] + new + self._text[end:], {name})

    def remove_node(self, name: str) -> None:
        """Remove a node. If it is part of a range, the range is split so that the other nodes keep their addresses."""
        entry = self._entry(name)
        if len(entry.names) > 1:
            self._split(name, drop=True)
            return
        nodes = self._nodes()
        if nodes.flow:
            index = next(i for i, (k, _) in enumerate(nodes.pairs) if k.start == entry.key.start)
            self._commit(_cut_flow(self._text, nodes.pairs, index), {name})
        elif len(nodes.pairs) == 1:
            new = f"{entry.indent}{{}}{self._break}"
            self._commit(spliced(self._text, 0, len(self._text), [(entry.line_start, entry.block_end, new)]), {name})
        else:
            self._commit(self._text[: entry.line_start] + self._text[entry.block_end :], {name})

    def _split(self, name: str, *, drop: bool) -> None:
        """Split a range into entries for the nodes before `name`, for `name` itself unless dropped, and for those
        after it."""
        entry = self._entry(name)
        at, count = entry.names.index(name), len(entry.names)
        before, after = list(range(at)), list(range(at + 1, count))
        rows = [before, after] if drop else [before, [at], after]
        if drop and not entry.positional():
            rows = [before + after]
        self._rewrite(entry, [row for row in rows if row], {name})

    def _rewrite(self, entry: Entry, rows: list[list[int]], changed: set[str]) -> None:
        """Replace a range with one entry for each row of indices into its names."""
        if self._nodes().flow:
            start, end, glue = entry.key.start, entry.value.end, ", "
        else:
            start, end, glue = entry.line_start, entry.block_end, ""
        texts = entry.parts(rows, start, end)
        if not glue:
            texts = [text if text.endswith("\n") else text + self._break for text in texts]
        self._commit(self._text[:start] + glue.join(texts) + self._text[end:], changed)

    def _insertion(self, entry: Entry, mapping: Mapping | None, lines: Row[str]) -> tuple[int, int, str]:
        """Return where to insert further fields, and their text: begin and end of the replaced part, and the new
        text."""
        text = self._text
        if mapping is None or not mapping.pairs:
            start, end = (entry.value.start, entry.value.end)
            if end == start:
                start = end = text.index(":", entry.key.end) + 1
                return start, end, f" {{{', '.join(lines)}}}"
            return start, end, f"{{{', '.join(lines)}}}"
        last = mapping.pairs[-1][1]
        if mapping.flow and last.start < mapping.pairs[-1][0].end:  # an alias has the place of its anchor
            alias = re.compile(r"\*[\w-]+").search(text, mapping.pairs[-1][0].end)
            assert alias is not None
            return alias.end(), alias.end(), "".join(f", {line}" for line in lines)
        if mapping.flow:
            return last.end, last.end, "".join(f", {line}" for line in lines)
        at = line_end(text, max(last.end, mapping.pairs[-1][0].end))
        lead = "" if text[at - 1] == "\n" else self._break
        return at, at, lead + "".join(f"{' ' * (mapping.pairs[0][0].column - 1)}{line}{self._break}" for line in lines)

    def _without(self, entry: Entry, pairs: list[tuple[Node, Node]], index: int) -> str:
        text, mapping = self._text, entry.mapping()
        key, value = pairs[index]
        if mapping is not None and mapping.flow:
            return _cut_flow(text, pairs, index)
        start, end = text.rfind("\n", 0, key.start) + 1, line_end(text, max(value.end, key.end))
        if len(pairs) == 1:
            return text[:start] + f"{' ' * (key.column - 1)}{{}}{self._break}" + text[end:]
        return text[:start] + text[end:]

    def _top(self) -> Mapping:
        root = parse(self._text).root
        if not isinstance(root, Mapping):
            raise EditError("the inventory is not a mapping; edit it by hand")
        return root

    def _nodes(self) -> Mapping:
        for key, value in self._top().pairs:
            if (
                isinstance(key, Scalar)
                and key.text == "nodes"
                and isinstance(value, Mapping)
                and value.start >= key.end
            ):
                return value
        raise EditError("the inventory has no nodes of its own at the top level; edit it by hand")

    def _entries(self) -> list[Entry]:
        return [Entry(self._text, key, value) for key, value in self._nodes().pairs if isinstance(key, Scalar)]

    def _entry(self, name: str) -> Entry:
        for key, value in self._nodes().pairs:
            if isinstance(key, Scalar) and name in expand(key.text):
                return Entry(self._text, key, value)
        raise EditError(f"{shown(name)} is not in the inventory")

    def _load(self, text: str) -> Reading:
        reading = read(self.path, text)
        if reading.complete:
            cross_check(reading.inventory, reading.places, reading.problems)
        if reading.problems.failed:
            errors = "\n".join(str(d) for d in reading.problems.diagnostics("error"))
            raise EditError(f"the inventory would not load:\n{errors}")
        return reading

    def _commit(self, text: str, changed: set[str]) -> None:
        """Accept a new text if it loads and all other nodes are the same as in the old one."""
        reading = self._load(text)
        old, new = self._reading.inventory, reading.inventory
        for name in (old.nodes.keys() | new.nodes.keys()) - changed:
            if old.entry(name) != new.entry(name):
                raise EditError(f"this would change {name} as well; edit the inventory by hand")
        self._text, self._reading = text, reading
        self._changed |= changed


def _rows_apart(names: list[str], own: set[str]) -> list[list[int]]:
    """Return the indices of `names` in rows: one for each of `own`, and one for each run of the others."""
    runs = groupby(range(len(names)), lambda index: index if names[index] in own else None)
    return [list(run) for _, run in runs]


def _value_of(mapping: Mapping | None, key: str) -> Node | None:
    pairs = mapping.pairs if mapping is not None else []
    return next((value for name, value in pairs if isinstance(name, Scalar) and name.text == key), None)


def _known_key(key: str) -> None:
    if key not in NODE_KEYS:
        raise EditError(f"a node has no key {shown(key)}, expected one of: {', '.join(NODE_KEYS)}")


def _cut_flow(text: str, pairs: list[tuple[Node, Node]], index: int) -> str:
    """Remove one pair of a flow mapping from the text, with one of the commas around it."""
    if index + 1 < len(pairs):
        return text[: pairs[index][0].start] + text[pairs[index + 1][0].start :]
    start = pairs[index - 1][1].end if index else pairs[index][0].start
    return text[:start] + text[pairs[index][1].end :]


def _masked(text: str) -> str:
    """Return the text with literal passwords masked."""
    changes: list[tuple[int, int, str]] = []
    waiting: list[Node] = [root] if (root := parse(text.removeprefix(_BOM)).root) is not None else []
    seen: set[int] = set()
    while waiting:
        node = waiting.pop()
        if id(node) in seen:
            continue
        seen.add(id(node))
        if isinstance(node, Sequence):
            waiting += node.items
        elif isinstance(node, Mapping):
            for key, value in node.pairs:
                if isinstance(key, Scalar) and key.text in SECRET_FIELDS and isinstance(value, Scalar):
                    changes.append((value.start, value.end, "********"))
                waiting += [key, value]
    body = text.removeprefix(_BOM)
    return _COMMENTED.sub(r"\1********", spliced(body, 0, len(body), sorted(set(changes))))
