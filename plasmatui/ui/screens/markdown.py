"""A page of the manual as styled lines."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import zip_longest

from markdown_it.tree import SyntaxTreeNode
from msgspec.structs import replace

from plasmatui.base.page_syntax import parse_page
from plasmatui.report.lines import TextLine, TextPart, text_line

_OWN_PAGE = re.compile(r"([\w./-]*\.md)?(#|$)")
_STYLES = {"strong": "bold", "em": "italic", "link": "underline role-busy"}
_COLUMN = 60
"""Widest cell that the others of its column are padded to."""


def page_lines(text: str, width: int = 120) -> list[TextLine]:
    """Convert a page for a `LinesPane`.

    Paragraphs become single lines, which the pane wraps. A line with a link to another page is selectable, and its key
    ends in the link's target.
    """
    lines = _Page(text, width).blocks(parse_page(text), 0)
    return [replace(line, key=f"{number} {line.key}") if line.key else line for number, line in enumerate(lines)]


class _Page:
    """Converts blocks. Until the lines are numbered, a line's key is the target of its link."""

    def __init__(self, text: str, width: int) -> None:
        self._source = text.split("\n")
        self._width = width

    def blocks(self, parent: SyntaxTreeNode, indent: int) -> list[TextLine]:
        """Return the children of a node, with a blank line between those that have one in the source."""
        lines: list[TextLine] = []
        for node in parent.children:
            if lines and node.map and not self._source[node.map[0] - 1].strip():
                lines.append(text_line())
            lines += self._block(node, indent)
        return lines

    def _block(self, node: SyntaxTreeNode, indent: int) -> list[TextLine]:
        match node.type:
            case "heading":
                return [text_line((f"{node.markup} {_prose(node).plain}", "bold role-busy"))]
            case "paragraph":
                return [_indented(_prose(node), indent)]
            case "code_block" | "fence":
                margin = " " * (indent + 4 * (node.type == "code_block"))
                return [text_line((margin + line, "role-ok")) for line in node.content.splitlines()]
            case "table":
                rows = [[_prose(cell) for cell in row.children] for part in node.children for row in part.children]
                return [_indented(line, indent) for line in _table(rows, self._width - indent)]
            case "list_item":
                return self._item(node, indent)
            case _:
                return self.blocks(node, indent)

    def _item(self, item: SyntaxTreeNode, indent: int) -> list[TextLine]:
        """Return a list item, with its marker in the place of its first line's indent."""
        marker = f"{' ' * indent}{item.info}{item.markup} "
        first, *others = self.blocks(item, len(marker)) or [text_line((marker, ""))]
        (margin, style), *parts = first.parts
        return [replace(first, parts=((marker + margin[len(marker) :], style), *parts)), *others]


def _indented(line: TextLine, indent: int) -> TextLine:
    """Return a line that is indented, also where it is wrapped."""
    return replace(line, parts=((" " * indent, ""), *line.parts), hang=line.hang + indent) if indent else line


def _prose(node: SyntaxTreeNode) -> TextLine:
    """Return text with styles in the place of its marks. The first link to one of our pages can be followed."""
    targets = (str(each.attrs["href"]) for each in node.walk() if each.type == "link")
    return text_line(*_parts(node, ""), key=next(filter(_OWN_PAGE.match, targets), ""))


def _parts(node: SyntaxTreeNode, style: str) -> Iterator[TextPart]:
    match node.type:
        case "text" if node.content:
            yield node.content, style
        case "softbreak" | "hardbreak":
            yield " ", style
        case "code_inline":
            yield node.content, style if "underline" in style else f"{style} role-ok".lstrip()
        case "image":
            yield f"(picture: {node.content})", style
        case _:
            for child in node.children:
                yield from _parts(child, f"{style} {_STYLES.get(node.type, '')}".strip())


def _table(cells: list[list[TextLine]], room: int) -> list[TextLine]:
    """Return the rows of a table in aligned columns.

    They get no padding if the columns before the last would leave it little `room`.
    """
    widths = [
        max(len(cell.plain) for cell in column if len(cell.plain) <= _COLUMN or cell is column[0])
        for column in zip_longest(*cells, fillvalue=text_line())
    ]
    if sum(widths[:-1]) + 2 * len(widths) + min([*widths[-1:], _COLUMN // 2]) > room:
        widths = [2] * len(widths)
    lines: list[TextLine] = []
    for row in cells:
        parts: list[TextPart] = []
        for cell, width in zip(row, widths, strict=False):
            parts += [(text, style if lines else "role-muted") for text, style in cell.parts]
            parts.append((" " * max(2, width + 2 - len(cell.plain)), ""))
        key = next((cell.key for cell in row if cell.key), "")
        lines.append(text_line(*parts[:-1], key=key, hang=widths[0] + 2))
    return lines
