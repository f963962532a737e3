"""A page of the manual as styled lines."""

from __future__ import annotations

import re
from itertools import cycle, zip_longest

from plasmatui.base.pages import LINK
from plasmatui.report.lines import TextLine, TextPart, text_line

_STANDS_ALONE = re.compile(r"#|```|    |[-*] |\d+\. |$")
_PICTURE = re.compile(r"!\[([^\]]*)\]\([^)]*\)")
_MARKED = re.compile(r"``\s?(.+?)\s?``|`([^`]+)`|\*\*([^*]+)\*\*")
"""Code in two or in single backticks, or bold text."""
_COLUMN = 60
"""Widest cell that the others of its column are padded to."""


def page_lines(text: str, width: int = 120) -> list[TextLine]:
    """Convert a page for a `LinesPane`. Paragraphs become single lines, which the pane wraps. A line with a link to
    another page is selectable, and its key ends in the link's target."""
    lines: list[TextLine] = []
    paragraph: list[str] = []
    table: list[str] = []
    fenced = False

    def flush() -> None:
        lines.extend(_table(table, len(lines), width))
        table.clear()
        if paragraph:
            lines.append(_paragraph(" ".join(paragraph), len(lines)))
            paragraph.clear()

    for line in text.splitlines():
        if line.lstrip().startswith("```"):
            flush()
            fenced = not fenced
        elif fenced or (line.startswith("    ") and not paragraph):
            flush()
            lines.append(text_line((line, "role-ok")))
        elif line.lstrip().startswith("|"):
            if not table:
                flush()
            table.append(line)
        elif _STANDS_ALONE.match(line) and not (paragraph and line.startswith("    ")):
            flush()
            if re.match(r"[-*] |\d+\. ", line):
                paragraph.append(line)
            else:
                style = "bold role-busy" if line.startswith("#") else ""
                lines.append(text_line((line, style)) if style or not line else _prose(line, len(lines)))
        else:
            paragraph.append(line.strip() if paragraph else line)  # a step's further paragraphs stay indented
    flush()
    return lines


def _paragraph(text: str, number: int) -> TextLine:
    """Return a paragraph whose further lines begin below its first word."""
    line = _prose(text, number)
    lead = re.match(r" +|[-*] |\d+\. ", text)
    return line if lead is None else text_line(*line.parts, key=line.key, hang=lead.end())


def _prose(text: str, number: int) -> TextLine:
    """Return text with its links. The first link to one of our pages can be followed."""
    text = _PICTURE.sub(r"(picture: \1)", text)
    targets = [found[2] for found in LINK.finditer(text) if re.match(r"([\w./-]*\.md)?(#|$)", found[2])]
    parts: list[TextPart] = []
    end = 0
    for found in LINK.finditer(text):
        parts += [*_marked(text[end : found.start()]), (found[1].replace("`", ""), "underline role-busy")]
        end = found.end()
    parts += _marked(text[end:])
    return text_line(*parts, key=f"{number} {targets[0]}" if targets else "")


def _marked(text: str) -> list[TextPart]:
    """Return text with styles in the place of backticks and asterisks."""
    styles = cycle(("", "role-ok", "role-ok", "bold"))
    return [(piece, style) for piece, style in zip(_MARKED.split(text), styles, strict=False) if piece]


def _table(rows: list[str], number: int, room: int) -> list[TextLine]:
    """Return the rows of a table in aligned columns, without padding if those before the last would leave it little
    `room`. `number`: of its first line on the page."""
    cells = [
        [_prose(cell.strip().replace("\\|", "|"), number + index) for cell in re.split(r"(?<!\\)\|", row)[1:-1]]
        for index, row in enumerate(rows)
        if row.strip("|-: ")
    ]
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
