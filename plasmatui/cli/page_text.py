"""A page of the manual as text for a terminal or a pipe.

Prose and tables are fitted to the width. Blocks are never wrapped, so that they can be pasted. A link gets a number,
and the end of its section has the command that follows it.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Sequence

from markdown_it.tree import SyntaxTreeNode

from plasmatui.base.manual_pages import Page, help_command
from plasmatui.base.page_syntax import parse_page
from plasmatui.cli.commands import command_names
from plasmatui.cli.output import painted

_GAP = "  "
_BLOCK_INDENT = "    "
_FIXED_SPACE = "\N{NO-BREAK SPACE}"
"""Stands for the spaces of a command in a sentence while that is wrapped."""
_MARGIN = "\0"
"""Begins a line that stays at the left margin, even inside a list. Parsed Markdown never has this character."""


def topic_of(page: Page) -> str:
    """Return the word after `plasmatui help` that shows a page. It has the folder if a command has the same name."""
    return f"{page.folder}/{page.name}" if page.name in command_names() else page.name


def page_text(page: Page, markdown: str, width: int) -> str:
    """Convert the text of a page, or a part of it."""
    writer = _Writer(page)
    parts = []
    for node in parse_page(markdown).children:
        if node.type == "heading":
            parts.append(writer.take_links())
        parts.append(writer.block(node, width))
    parts.append(writer.take_links())
    text = "\n\n".join(part for part in parts if part)
    return re.sub(f" *{_MARGIN}", "", text).replace(_FIXED_SPACE, " ")


class _Writer:
    def __init__(self, page: Page) -> None:
        self._page = page
        self._links: list[str] = []

    def take_links(self) -> str:
        """Return where the links since the last call lead."""
        lines = [f"[{number}] {self._way_to(target)}" for number, target in enumerate(self._links, 1)]
        self._links.clear()
        return "\n".join(painted([(line, "role-muted")]) for line in lines)

    def block(self, node: SyntaxTreeNode, width: int) -> str:
        match node.type:
            case "heading":
                return painted([(f"{node.markup} {self._inline(node)}", "bold")])
            case "code_block" | "fence":
                return _code(node)
            case "bullet_list" | "ordered_list":
                items = [self._item(item, width) for item in node.children]
                has_paragraphs = any("\n\n" in item for item in items)
                return ("\n\n" if has_paragraphs else "\n").join(items)
            case "table":
                rows = [row for part in node.children for row in part.children]
                return _table([[self._inline(cell) for cell in row.children] for row in rows], width)
            case "paragraph":
                return _wrapped(self._inline(node), width)
            case _:
                return "\n\n".join(self.block(child, width) for child in node.children)

    def _item(self, item: SyntaxTreeNode, width: int) -> str:
        marker = f"{item.info}{item.markup} "
        text = textwrap.indent(self.block(item, width - len(marker)), " " * len(marker))
        return marker + text[len(marker) :]

    def _inline(self, node: SyntaxTreeNode) -> str:
        inner = "".join(self._inline(child) for child in node.children)
        match node.type:
            case "text":
                return node.content
            case "softbreak" | "hardbreak":
                return " "
            case "code_inline":
                return f"`{node.content.replace(' ', _FIXED_SPACE)}`"
            case "strong":
                return f"*{inner}*"
            case "image":
                return f"(picture: {inner})"
            case "link":
                target = str(node.attrs["href"])
                if target not in self._links:
                    self._links.append(target)
                return f"{inner}{_FIXED_SPACE}[{self._links.index(target) + 1}]"
            case _:
                return inner

    def _way_to(self, target: str) -> str:
        """Return a link's target as a command, the path of an installed file, or a URL."""
        if re.match(r"[a-z]+:", target):
            return target
        page = self._page.linked_page(target)
        if page is None:
            return str(self._page.linked_file(target))
        return help_command(topic_of(page), target.partition("#")[2])


def _code(node: SyntaxTreeNode) -> str:
    """Return a block. What is typed has a colour. An indent would break pasted YAML, and the end of a here-document."""
    indent = _MARGIN if node.info == "yaml" or "<<" in node.content else _BLOCK_INDENT
    style = "" if node.info == "text" else "role-ok"
    return "\n".join(indent + painted([(line, style)]) if line else "" for line in node.content.splitlines())


def _table(rows: Sequence[Sequence[str]], width: int) -> str:
    """Return columns if only the last one needs wrapping, and otherwise a paragraph for each row."""
    *widths, last_width = (max(map(len, column)) for column in zip(*rows, strict=True))
    last_start = sum(widths) + len(_GAP) * len(widths)
    if last_start + min(last_width, width // 2) > width:
        return "\n\n".join(_record(rows[0], row, width) for row in rows[1:])
    lines = []
    for *cells, last in rows:
        start = "".join(cell.ljust(cell_width) + _GAP for cell, cell_width in zip(cells, widths, strict=True))
        lines.append(_wrapped(last, width, first=start, later=" " * last_start) or start.rstrip())
    lines.insert(1, "-" * min(width, last_start + last_width))
    return "\n".join(lines)


def _record(titles: Sequence[str], row: Sequence[str], width: int) -> str:
    lines = []
    for column, (title, cell) in enumerate(zip(titles, row, strict=True)):
        if cell:
            text = f"{title}: {cell}" if title else cell
            lines.append(_wrapped(text, width, first=_GAP if column else "", later=_GAP * 2))
    return "\n".join(lines)


def _wrapped(text: str, width: int, *, first: str = "", later: str = "") -> str:
    return textwrap.fill(
        text, width, initial_indent=first, subsequent_indent=later, break_long_words=False, break_on_hyphens=False
    )
