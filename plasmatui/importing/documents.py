"""Read YAML, JSON and XML files of other tools as plain values with line numbers. Every scalar is text, as written.

Comments in JSON, several documents in a file, merge keys and unknown tags are accepted. Depth and size are limited,
also after aliases are expanded.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Final

from plasmatui.importing import xmltree
from plasmatui.importing.machine import UnreadableError
from plasmatui.inventory.text.counting import YAML_VALUES
from plasmatui.inventory.text.tree import Mapping, Node, Scalar, parse

MOST_VALUES: Final = 1_000_000
"""Most values in a file, counting repetitions by aliases."""
DEEPEST: Final = 64
LARGEST_YAML: Final = 8 << 20
"""Most characters of YAML, which needs a hundred times its size in memory. A metal3 machine with its state has 10
kB."""


class Word(str):
    """A scalar."""

    line: int

    def __new__(cls, text: str = "", line: int = 0) -> Word:
        made = super().__new__(cls, text)
        made.line = line
        return made


class Fields(dict[str, "Item"]):
    """A mapping."""

    line: int = 0


class Items(list["Item"]):
    """A list."""

    line: int = 0


Item = Word | Fields | Items


def at(item: Item, *path: str) -> Item:
    """Return the value below nested keys, or an empty word if a key is missing."""
    for key in path:
        found = item.get(key) if isinstance(item, Fields) else None
        if found is None:
            return Word()
        item = found
    return item


def word(item: Item, *path: str) -> Word:
    """Return a scalar below nested keys; empty for anything else."""
    found = at(item, *path)
    return found if isinstance(found, Word) else Word()


def first_word(item: Item, *keys: str) -> Word:
    """Return the scalar of the first key that has one."""
    return next((found for key in keys if (found := word(item, key))), Word())


def fields(item: Item, *path: str) -> Fields:
    """Return a mapping below nested keys; empty for anything else."""
    found = at(item, *path)
    return found if isinstance(found, Fields) else Fields()


def items(item: Item, *path: str) -> Items:
    """Return a list below nested keys; empty for anything else."""
    found = at(item, *path)
    return found if isinstance(found, Items) else Items()


def mappings(item: Item, *path: str) -> list[Fields]:
    """Return the mappings of a list below nested keys."""
    return [each for each in items(item, *path) if isinstance(each, Fields)]


def mappings_below(documents: list[Item], deepest: int = 8) -> Iterator[tuple[str, Fields]]:
    """Return every mapping with its key, each once, in the order of the file."""
    waiting: list[tuple[str, Item, int]] = [("", document, 0) for document in reversed(documents)]
    seen: set[int] = set()
    while waiting:
        key, item, depth = waiting.pop()
        if isinstance(item, Word) or id(item) in seen or depth > deepest:
            continue
        seen.add(id(item))
        if isinstance(item, Fields):
            yield key, item
            waiting += [(name, value, depth + 1) for name, value in reversed(item.items())]
        else:
            waiting += [("", value, depth + 1) for value in reversed(item)]


KEA_INCLUDE: Final = r'<\?\s*include\s*"([^"\n]+)"\s*\?>'
"""Kea's lexer replaces this by the text of a file, between any two tokens."""

_STRUCTURED: Final = re.compile(
    r"""(?:[^\S\n]*(?:(?:#|//)[^\n]*)?\n)*[^\S\n]*"""
    r"""(?:---|/\*|<\?\s*include|%(?:YAML|TAG)\s|[\[{]|[-?]\s|(?:&[\w-]+|![\w!/:.-]+)[^\S\n]*\n"""
    r"""|(?:"[^"\n]*"|'[^'\n]*')[^\S\n]*:|["']?[^\s"',;|=#][^"',;|=#\n]*?(?:["']\s*)?:(?:\s|$))"""
)
_NO_TOKEN: Final = re.compile(rf"\s+|(?:#|//)[^\n]*|/\*.*?\*/|{KEA_INCLUDE}", re.S)
_SURELY_JSON: Final = re.compile(r'[\[{]\s*["{\[\]}/<]')
_QUOTED_FIRST_KEY: Final = re.compile(r'[\s\[]*\{\s*"')
_JSON_MEMBER: Final = re.compile(r'"[^"\n]*"\s*:')
_JSON_LITERAL: Final = re.compile(r"true|false|null|-?[0-9][0-9.eE+-]*")
_YAML_LINE: Final = re.compile(r"""\s*(?:-\s|#|---|["']?[\w./\[\]-][\w./ \[\]-]*["']?:(?:\s|$))""")
_PREAMBLE: Final = re.compile(r"(?m)^Machine-readable output follows:[^\S\n]*\n")
"""What the client of MAAS prints before its JSON, below a line such as `Success.`"""


def marks_of_values(text: str) -> str:
    """Return a pattern that matches about once for each value, "" if the text is neither YAML, JSON nor XML."""
    if xmltree.is_xml(text):
        return r"<[^/]|=[\"']"
    if not _STRUCTURED.match(text):
        return ""
    return r'"\s*:|[,\[{]' if _SURELY_JSON.match(text, _first_token(text)) else YAML_VALUES


def read_documents(name: str, text: str) -> list[Item]:
    """Return the documents of a YAML, JSON or XML text, or [] if it is none of them.

    Raises:
        UnreadableError: it is clearly meant to be one of them, but is malformed, too deep or too large.
    """
    if found := _PREAMBLE.search(text, 0, 500):
        text = "\n" * text.count("\n", 0, found.end()) + text[found.end() :]
    if xmltree.is_xml(text):
        return [_of_element(xmltree.read_xml(name, text))]
    if not _STRUCTURED.match(text):
        return []
    start = _first_token(text)
    is_json = bool(_SURELY_JSON.match(text, start))
    almost_json: list[Item] | None = None
    json_error: UnreadableError | None = None
    is_part_of_object = bool(_JSON_MEMBER.match(text, start))  # as in a file that Kea includes
    if is_part_of_object or text.startswith(("[", "{"), start):
        parser = _Json(name, f"{{{text}\n}}" if is_part_of_object else text)
        try:
            almost_json = parser.values()
        except UnreadableError as error:
            if _QUOTED_FIRST_KEY.match(text, start):
                raise
            json_error = error
        if almost_json is not None and not parser.has_bare_words and not is_part_of_object:
            return almost_json
    try:
        return [made for piece, line in _pieces(text) if (made := _yaml(name, piece, line)) is not None]
    except UnreadableError:
        if almost_json is not None:
            return almost_json
        if is_json and json_error is not None:
            raise json_error from None
        if _looks_like_yaml(text):
            raise
        return []


def _first_token(text: str) -> int:
    """Return the offset after the blanks, comments and includes with which JSON may begin."""
    start = 0
    while skipped := _NO_TOKEN.match(text, start):
        start = skipped.end()
    return start


def _looks_like_yaml(text: str) -> bool:
    lines = [line for line in text[:100_000].split("\n") if line.strip()[:1] not in ("", "#")]
    return sum(map(bool, map(_YAML_LINE.match, lines))) * 2 > len(lines)


def _of_element(node: xmltree.Element) -> Item:
    """Convert an element: a text if it has nothing else, or a mapping. Elements with one tag become a list."""
    if not node.values:
        return Word("".join(node.text).strip(), node.line)
    made = Fields()
    made.line = node.line
    for key, value in node.values:
        item = _of_element(value) if isinstance(value, xmltree.Element) else Word(value, node.line)
        before = made.get(key)
        if before is None:
            made[key] = item
        elif isinstance(before, Items):
            before.append(item)
        else:
            made[key] = Items([before, item])
            made[key].line = node.line
    return made


# --- JSON -------------------------------------------------------------------------------------------------------------


_TOKEN: Final = re.compile(
    r'\s+|//[^\n]*|#[^\n]*|/\*.*?\*/|"(?P<text>(?:[^"\\\n]|\\.)*)"|(?P<mark>[\[\]{},:])'
    rf'|(?P<include>{KEA_INCLUDE})|(?P<bare>[^\s\[\]{{}},:"#/<]+)|(?P<other>.)',
    re.S,
)


class _Json:
    """Parser for JSON with comments and trailing commas, as Kea accepts it. Several values may follow each other.

    Attributes:
        has_bare_words: it has text without double quotes, so it is probably YAML in flow style.
    """

    def __init__(self, name: str, text: str) -> None:
        self._name = name
        self._text = text
        self._line = 1
        self.has_bare_words = False

    def values(self) -> list[Item]:
        done: list[Item] = []
        stack: list[Fields | Items] = []
        keys: list[str | None] = []
        count = 0
        colon = False
        for kind, text in self._tokens():
            value: Item
            if kind == "include" and not colon:  # after a colon, it stands for a value
                continue
            if kind == "mark" and text in "]}":
                if not stack or (text == "]") != isinstance(stack[-1], Items) or colon or keys[-1] is not None:
                    raise self._wrong(text)
                stack.pop()
                keys.pop()
                continue
            if kind == "mark" and text in ",:":
                colon = text == ":"
                continue
            count += 1
            if kind == "mark":
                value = Items() if text == "[" else Fields()
                value.line = self._line
            else:
                value = Word(text, self._line)
            parent = stack[-1] if stack else None
            if parent is None:
                if kind != "mark":
                    raise self._wrong(text)
                done.append(value)
            elif isinstance(parent, Items):
                parent.append(value)
            elif colon and keys[-1] is not None:
                parent[keys[-1]] = value
                keys[-1] = None
            elif isinstance(value, Word) and not colon:
                keys[-1] = value
            else:
                raise self._wrong(text)
            colon = False
            if not isinstance(value, Word):
                stack.append(value)
                keys.append(None)
            if len(stack) > DEEPEST or count > MOST_VALUES:
                raise UnreadableError(f"{self._name}:{self._line}: found more levels or values than any list has")
        if stack:
            raise UnreadableError(f"{self._name}:{stack[-1].line}: found a bracket that nothing closes")
        return done

    def _tokens(self) -> Iterator[tuple[str, str]]:
        for token in _TOKEN.finditer(self._text):
            match token.lastgroup:
                case "text":
                    yield "text", _unescaped(token["text"])
                case "mark":
                    yield "mark", token[0]
                case "include":
                    yield "include", ""
                case "bare":
                    self.has_bare_words = self.has_bare_words or not _JSON_LITERAL.fullmatch(token[0])
                    yield "bare", "" if token[0] == "null" else token[0]
                case "other":
                    raise self._wrong(token[0])
            self._line += token[0].count("\n")

    def _wrong(self, text: str) -> UnreadableError:
        """Return an error message. It only quotes punctuation, since any other text may be a password."""
        found = text if text in tuple("]},:") else "something"
        return UnreadableError(f"{self._name}:{self._line}: found {found} that JSON does not have there")


def _unescaped(text: str) -> str:
    if "\\" not in text:
        return text
    try:
        return str(json.loads(f'"{text}"', strict=False)).encode(errors="replace").decode()  # no half of a pair
    except ValueError:
        return text


# --- YAML -------------------------------------------------------------------------------------------------------------


def _pieces(text: str) -> Iterator[tuple[str, int]]:
    """Return each document with the number of lines before it. In YAML, `---` at the start of a line always
    separates documents."""
    start = lines = 0
    for mark in re.finditer(r"(?m)^(?:---(?=\s|$)|\.\.\.[^\S\n]*(?:#.*)?$)", text):
        piece = text[start : mark.start()]
        if mark[0] == "---" and _has_only_directives(piece):  # they belong to the document that begins here
            continue
        yield piece, lines
        start, lines = mark.end(), lines + piece.count("\n")
    yield text[start:], lines


def _has_only_directives(text: str) -> bool:
    starts = {line.lstrip()[:1] for line in text.split("\n", 100)}
    return "%" in starts and starts <= {"%", "#", ""}


def _yaml(name: str, text: str, before: int) -> Item | None:
    if not text.strip():
        return None
    if len(text) > LARGEST_YAML:
        raise UnreadableError(f"{name}: found more than {LARGEST_YAML >> 20} MiB of YAML: split it, or save it as JSON")
    tree = parse(text)
    for problem in tree.problems:
        raise UnreadableError(f"{name}:{problem.line + before}:{problem.column}: {problem.message}")
    return None if tree.root is None else _Maker(name, before).made(tree.root, 0)[0]


class _Maker:
    """Converts each node once, even if several aliases refer to it, but counts it for each of them."""

    def __init__(self, name: str, before: int) -> None:
        self._name = name
        self._before = before
        self._done: dict[int, tuple[Item, int]] = {}

    def made(self, node: Node, depth: int) -> tuple[Item, int]:
        """Return the value, and the number of values in it."""
        known = self._done.get(id(node))
        if known is not None:
            return known
        line = node.line + self._before
        if depth > DEEPEST:
            raise UnreadableError(f"{self._name}:{line}: found more than {DEEPEST} levels of nesting")
        size = 1
        item: Item
        if isinstance(node, Scalar):
            empty = node.kind == "nothing" or node.tag.startswith("!vault")
            item = Word("" if empty else node.text, line)
        elif isinstance(node, Mapping):
            item = Fields()
            merged: list[Item] = []
            for key, value in node.pairs:
                made, count = self.made(value, depth + 1)
                size += count
                if not isinstance(key, Scalar):
                    continue
                if key.text == "<<" and key.plain:
                    merged += made if isinstance(made, Items) else [made]
                else:
                    item[key.text] = made
            for source in merged:
                for text, made in source.items() if isinstance(source, Fields) else ():
                    item.setdefault(text, made)
            item.line = line
        else:
            item = Items()
            for each in node.items:
                made, count = self.made(each, depth + 1)
                size += count
                item.append(made)
            item.line = line
        if size > MOST_VALUES:
            raise UnreadableError(f"{self._name}:{line}: found aliases that stand for more than {MOST_VALUES} values")
        self._done[id(node)] = item, size
        return item, size
