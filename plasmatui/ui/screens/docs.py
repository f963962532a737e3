"""The documentation on the screen: an index with links to the pages."""

from __future__ import annotations

import re
from itertools import cycle, zip_longest

from textual import events
from textual.app import ComposeResult

from plasmatui.base.pages import INDEX, docs_dir, find_page
from plasmatui.report.lines import Part, TextLine, text_line
from plasmatui.ui.commands.keymap import typed
from plasmatui.ui.lines import Line, LinesPane
from plasmatui.ui.terminal.pacing import PacedScreen

_LINK = re.compile(r"\[([^\]]+)\]\(([^)\s]+)\)")
_STANDS_ALONE = re.compile(r"#|```|    |[-*] |\d+\. |$")
_PICTURE = re.compile(r"!\[([^\]]*)\]\([^)]*\)")
_MARKED = re.compile(r"``\s?(.+?)\s?``|`([^`]+)`|\*\*([^*]+)\*\*")
"""Code in two or in single backticks, or bold text."""
_COLUMN = 60
"""Widest cell that the others of its column are padded to."""


class DocsScreen(PacedScreen[None]):
    """See the module. Enter follows the selected link. Escape goes back a page, and closes the screen on the first."""

    AUTO_FOCUS = ""

    def __init__(self, page: str = INDEX) -> None:
        super().__init__()
        self._trail: list[str] = []
        self._page = page
        self._title = Line(id="crumbs")
        self._keys = Line(id="keys")
        self.pane = LinesPane(wrap=True)

    def compose(self) -> ComposeResult:
        yield self._title
        yield self.pane
        yield self._keys

    def on_mount(self) -> None:
        self.pane.focus()
        self._keys.say(
            [(" down up", "bold role-busy"), (" next link ", ""), (" enter", "bold role-busy"), (" follow it ", ""),
             (" space b", "bold role-busy"), (" page ", ""), (" esc", "bold role-busy"), (" back ", "")]
        )  # fmt: skip
        self._show(self._page)

    def _show(self, target: str) -> None:
        name, _, anchor = target.partition("#")
        self._page = name or self._page
        page = find_page(self._page)
        path = page.path if page else docs_dir() / self._page
        try:
            lines = page_lines(path.read_text(encoding="utf-8"), self.app.size.width - 1)
        except (OSError, UnicodeDecodeError) as error:
            lines = [text_line((f"{path} cannot be read: {error}", "role-error"))]
        self._title.say([(f" {path}", "bold")])
        self.pane.begin(follow=False)
        self.pane.set_lines(lines)
        if anchor:
            self.call_after_refresh(self._go_to, anchor)

    def _go_to(self, anchor: str) -> None:
        for place, line in enumerate(self.pane.lines):
            if line.plain.startswith("#") and _anchor(line.plain) == anchor:
                self.pane.scroll_to(y=place, animate=False, force=True)
                return

    async def on_key(self, event: events.Key) -> None:
        key = typed(event.key, event.character)
        pages = {"pgdn": 1.0, "space": 1.0, "pgup": -1.0, "b": -1.0, "ctrl+d": 0.5, "ctrl+u": -0.5}
        moves = {"down": 1, "j": 1, "tab": 1, "up": -1, "k": -1, "shift+tab": -1}
        if key in pages:
            self.pane.page(pages[key])
        elif key in moves:
            self.pane.move(moves[key])
        elif key in ("home", "g", "end", "G"):
            self.pane.scroll_to(y=0 if key in ("home", "g") else self.pane.max_scroll_y, animate=False, force=True)
        elif key == "enter":
            self._follow(self.pane.cursor)
        elif key in ("esc", "backspace", "left"):
            self._back()
        elif key in ("q", "ctrl+c"):
            self.dismiss(None)
        else:
            return
        event.stop()
        event.prevent_default()

    def on_lines_pane_chosen(self, event: LinesPane.Chosen) -> None:
        self._follow(event.pane.cursor)

    def _follow(self, key: str) -> None:
        target = key.partition(" ")[2]
        if target:
            self._trail.append(self._page)
            self._show(target)

    def _back(self) -> None:
        if self._trail:
            self._show(self._trail.pop())
        else:
            self.dismiss(None)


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
            lines.append(_prose(" ".join(paragraph), len(lines)))
            paragraph.clear()

    for line in text.splitlines():
        if line.startswith("```"):
            flush()
            fenced = not fenced
        elif fenced or (line.startswith("    ") and not paragraph):
            flush()
            lines.append(text_line((line, "role-ok")))
        elif line.startswith("|"):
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
            paragraph.append(line.strip())
    flush()
    return lines


def _prose(text: str, number: int) -> TextLine:
    """Return text with its links. The first link to one of our pages can be followed."""
    text = _PICTURE.sub(r"(picture: \1)", text)
    targets = [found[2] for found in _LINK.finditer(text) if re.match(r"([\w./-]*\.md)?(#|$)", found[2])]
    parts: list[Part] = []
    end = 0
    for found in _LINK.finditer(text):
        parts += [*_marked(text[end : found.start()]), (found[1].replace("`", ""), "underline role-busy")]
        end = found.end()
    parts += _marked(text[end:])
    return text_line(*parts, key=f"{number} {targets[0]}" if targets else "")


def _marked(text: str) -> list[Part]:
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
        parts: list[Part] = []
        for cell, width in zip(row, widths, strict=False):
            parts += [(text, style if lines else "role-muted") for text, style in cell.parts]
            parts.append((" " * max(2, width + 2 - len(cell.plain)), ""))
        key = next((cell.key for cell in row if cell.key), "")
        lines.append(text_line(*parts[:-1], key=key, hang=widths[0] + 2))
    return lines


def _anchor(heading: str) -> str:
    """Return a heading's anchor in the form that repository web pages use."""
    words = re.sub(r"[^\w\- ]", "", heading.lstrip("#").strip().lower())
    return words.replace(" ", "-")
