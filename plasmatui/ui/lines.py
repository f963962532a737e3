"""Widgets for clean text with colour roles: one line, a paragraph, and a scrollable list of lines. Text is never
interpreted as markup."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar

from msgspec.structs import replace
from rich.cells import cell_len
from rich.segment import Segment
from textual import events
from textual.geometry import Size
from textual.message import Message
from textual.scroll_view import ScrollView
from textual.strip import Strip
from textual.widget import Widget

from plasmatui.report.lines import TextLine, TextPart, sanitise_parts
from plasmatui.text import ELLIPSIS
from plasmatui.ui.terminal.internals import move_scrollbars
from plasmatui.ui.widgets.drawing import Styles, shortened

_KEYS = frozenset(("bold role-busy", "bold role-write", "dim role-muted"))
"""Styles used for keys."""


def part_at(parts: Sequence[TextPart], x: int) -> int:
    """Return the index of the part drawn in a cell, -1 for none."""
    for place, (text, _) in enumerate(parts):
        x -= cell_len(text)
        if x < 0:
            return place
    return -1


def key_at(parts: Sequence[TextPart], place: int) -> str:
    """Return the key that a part contains, or that precedes it: ` P`, ` power `. "" for none, and between two keys."""
    from plasmatui.ui.commands.keymap import key_named

    if place < 0 or not parts[place][0].strip():
        return ""
    for text, style in reversed(parts[max(0, place - 2) : place + 1]):
        word = text.strip()
        if style in _KEYS and (word.startswith(":") or key_named(word)):
            return word
    return ""


class Clicked(Message):
    """A click on a line.

    Attributes:
        text: the words under the mouse.
        key: the key of these words in registry form, or a command (`:now`), "" for none.
    """

    def __init__(self, parts: Sequence[TextPart], x: int) -> None:
        super().__init__()
        place = part_at(parts, x)
        self.text = parts[place][0].strip() if place >= 0 else ""
        self.key = key_at(parts, place)


class Line(Widget):
    """One line, redrawn only when its text changes. `right` parts are at the right end and cover `left` ones."""

    DEFAULT_CSS = "Line { height: 1; width: 1fr; }"

    def __init__(self, *, id: str | None = None, classes: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id, classes=classes)
        self._left: tuple[TextPart, ...] = ()
        self._right: tuple[TextPart, ...] = ()
        self._styles = Styles(self)

    @property
    def plain(self) -> str:
        """Return the text without colours."""
        return "".join(text for text, _ in (*self._left, *self._right))

    def say(self, left: Sequence[TextPart], right: Sequence[TextPart] = ()) -> None:
        """Show these parts."""
        new = (sanitise_parts(left), sanitise_parts(right))
        if new != (self._left, self._right):
            self._left, self._right = new
            self.refresh()

    def on_click(self, event: events.Click) -> None:
        begin = self.size.width - sum(cell_len(text) for text, _ in self._right)
        self.post_message(Clicked(self._right, event.x - begin) if event.x >= begin else Clicked(self._left, event.x))

    def notify_style_update(self) -> None:
        super().notify_style_update()
        self._styles.clear()

    def render_line(self, y: int) -> Strip:
        width, base = self.size.width, self._styles.base()
        right = Strip([Segment(text, self._styles[style] if style else base) for text, style in self._right])
        room = max(0, width - right.cell_length)
        left = Strip([Segment(text, self._styles[style] if style else base) for text, style in self._left])
        return Strip.join([shortened(left, room, base), right]).crop_extend(0, width, base)


def _cut(text: str, cells: int) -> tuple[str, str]:
    """Split a text after this many cells."""
    if text.isascii():
        return text[:cells], text[cells:]
    used = 0
    for place, character in enumerate(text):
        used += cell_len(character)
        if used > cells:
            return text[:place], text[place:]
    return text, ""


def shorter(line: TextLine, width: int) -> TextLine:
    """Cut the line to `width` cells, with an ellipsis."""
    if cell_len(line.plain.rstrip()) <= width:
        return line
    parts: list[TextPart] = []
    room = width - 1
    for text, style in line.parts:
        head, tail = _cut(text, room)
        room -= cell_len(head)
        parts.append((head + (ELLIPSIS if tail else ""), style))
        if tail:
            break
    return TextLine(tuple(parts), line.key)


def wrapped(line: TextLine, width: int) -> list[TextLine]:
    """Wrap the line into pieces of at most `width` cells and indent all but the first. Only the first keeps the key."""
    if width < 20 or cell_len(line.plain) <= width:
        return [line]
    if line.cut:
        return [shorter(line, width)]
    indent = min(line.hang or len(line.plain) - len(line.plain.lstrip()) + 2, width // 2)
    pieces: list[TextLine] = []
    parts: list[TextPart] = []
    room, begun = width, False
    for text, style in line.parts:
        rest = text
        if begun and parts[-1][0].endswith("  ") and room < cell_len(text.rstrip()) < width // 3:  # keep a field whole
            pieces.append(TextLine(tuple(parts), "" if pieces else line.key))
            parts, room, begun = [(" " * indent, "")], width - indent, False
        while rest:
            head, tail = _cut(rest, room)
            if tail and not tail.startswith(" "):
                cut = head.rfind(" ") + 1  # do not split words, unless one is longer than a line
                if begun or head[:cut].strip():
                    head, tail = head[:cut], head[cut:] + tail
            parts.append((head, style))
            room -= cell_len(head)
            begun = begun or bool(head.strip())
            rest = tail.lstrip() if tail else ""
            if rest:
                pieces.append(TextLine(tuple(parts), "" if pieces else line.key))
                parts, room, begun = [(" " * indent, "")], width - indent, False
    pieces.append(TextLine(tuple(parts), "" if pieces else line.key))
    return pieces


def whole_where_room(lines: Sequence[TextLine], width: int, spare: int) -> list[TextLine]:
    """Let lines wrap that would be cut, the first ones first, as far as the `spare` rows go."""
    found = []
    for line in lines:
        whole = replace(line, cut=False)
        extra = len(wrapped(whole, width)) - 1 if line.cut else 0
        if 0 < extra <= spare:
            spare -= extra
            found.append(whole)
        else:
            found.append(line)
    return found


class LinesPane(ScrollView, can_focus=True):
    """A scrollable list of lines. At its end it follows appended lines; elsewhere it does not move."""

    COMPONENT_CLASSES: ClassVar[set[str]] = {"linespane--cursor"}

    DEFAULT_CSS = """
    LinesPane {
        height: 1fr;
        width: 1fr;
        background: $background;
        color: $foreground;
        scrollbar-size-vertical: 1;
        scrollbar-size-horizontal: 1;
        & > .linespane--cursor { background: $panel; }
    }
    """

    class Chosen(Message):
        """A click on a line with a key."""

        def __init__(self, pane: LinesPane, key: str) -> None:
            super().__init__()
            self.pane = pane
            self.key = key

        @property
        def control(self) -> LinesPane:
            return self.pane

    def __init__(
        self,
        *,
        follow: bool = False,
        wrap: bool = False,
        id: str | None = None,  # noqa: A002 - Textual's word
        classes: str | None = None,
    ) -> None:
        super().__init__(id=id, classes=classes)
        self._lines: tuple[TextLine, ...] = ()
        self._given: tuple[TextLine, ...] = ()
        self._follow = follow
        self._at_end = True
        self._wrap = wrap
        if wrap:
            self.styles.scrollbar_size_horizontal = 0
        self._cursor = ""
        self._styles = Styles(self)

    @property
    def lines(self) -> tuple[TextLine, ...]:
        """Return the lines as displayed."""
        return self._lines

    def watch_scroll_y(self, old_value: float, new_value: float) -> None:
        super().watch_scroll_y(old_value, new_value)
        self._at_end = new_value >= self.max_scroll_y

    def on_resize(self) -> None:
        if self._wrap:
            self.set_lines(self._given)
        if self._follow and self._at_end:  # a lower pane must not lose the newest lines
            self.scroll_end(animate=False, force=True, immediate=True)

    @property
    def plain(self) -> str:
        """Return all displayed lines without colours."""
        return "\n".join(line.plain for line in self._lines)

    @property
    def text(self) -> str:
        """Return all lines without colours and without wrapping."""
        return "\n".join(line.plain.rstrip() for line in self._given)

    @property
    def cursor(self) -> str:
        """Return the key of the selected line, "" if there is none."""
        return self._cursor

    def begin(self, *, follow: bool) -> None:
        """Prepare for other content: start at its first line, or follow its last."""
        self._follow = follow
        self._at_end = True
        self._lines = ()
        self._cursor = ""
        self._resize_content(Size(0, 0))
        self.scroll_home(animate=False, force=True)
        self.refresh()

    def set_lines(self, lines: Sequence[TextLine]) -> None:
        """Show these lines. Keep the scroll position, or stay at the end."""
        new = self._given = tuple(lines)
        if self._wrap and self.size.width:
            room = self.size.width - self.styles.scrollbar_size_vertical  # a scrollbar must not hide text
            new = tuple(piece for line in new for piece in wrapped(line, room))
        if new == self._lines:
            return
        at_end = self._follow and self._at_end
        before, self._lines = self._lines, new
        widest = max((cell_len(line.plain) for line in new), default=0)
        self._resize_content(Size(widest, len(new)))
        if self._cursor and not any(line.key == self._cursor for line in new):
            self._cursor = ""
        if at_end:
            self.scroll_end(animate=False, force=True, immediate=True)  # else a frame shows the old position first
            self.scroll_end(animate=False, force=True)  # where a layout has yet to find the end
        if at_end or len(before) != len(new):
            self.refresh()  # `Frames` sends only the cells that differ
            return
        for place, (old, line) in enumerate(zip(before, new, strict=True)):
            if old != line:
                self.refresh_line(place)

    def _resize_content(self, new: Size) -> None:
        """Move the scrollbars, as Textual does after a layout. It lays out again only if one comes or goes, or if the
        content decides the size of the pane."""
        height = self.styles.height
        if height is None or height.is_auto:
            self.virtual_size = new
        elif new != self.virtual_size:
            move_scrollbars(self, new)

    def choose(self, key: str) -> None:
        """Move the cursor to the line with this key."""
        for place, line in enumerate(self._lines):
            if key and line.key == key:
                self._cursor = key
                if not self.scroll_offset.y <= place < self.scroll_offset.y + self.size.height:
                    self.scroll_to(y=max(0, place - self.size.height // 2), animate=False, force=True)
                self.refresh()
                return

    def move(self, steps: int) -> None:
        """Move the cursor by lines that have a key. Scroll if none has."""
        keys = list(dict.fromkeys(line.key for line in self._lines if line.key))
        if not keys:
            self.scroll_relative(y=steps, animate=False, force=True)
            return
        place = keys.index(self._cursor) + steps if self._cursor in keys else 0
        self.choose(keys[max(0, min(place, len(keys) - 1))])

    def page(self, pages: float) -> None:
        """Scroll by this fraction of the height."""
        self.scroll_relative(y=int(pages * max(1, self.size.height - 1)), animate=False, force=True)

    def ends(self, direction: int) -> None:
        """Go to the first line (-1) or the last (1)."""
        keys = [line.key for line in self._lines if line.key]
        if keys:
            self.choose(keys[0 if direction < 0 else -1])
        elif direction < 0:
            self.scroll_home(animate=False, force=True)
        else:
            self.scroll_end(animate=False, force=True)

    def on_click(self, event: events.Click) -> None:
        place = event.y + self.scroll_offset.y
        if 0 <= place < len(self._lines) and self._lines[place].key:
            self.choose(self._lines[place].key)
            self.post_message(self.Chosen(self, self._cursor))

    def notify_style_update(self) -> None:
        super().notify_style_update()
        self._styles.clear()

    def render_line(self, y: int) -> Strip:
        left, top = self.scroll_offset
        width = self.size.width
        base = self._styles.base()
        if y + top >= len(self._lines):
            return Strip.blank(width, base)
        line = self._lines[y + top]
        styles = [self._styles[style] if style else base for _, style in line.parts]
        if line.key and line.key == self._cursor:
            cursor = self.get_component_rich_style("linespane--cursor", partial=True)
            base += cursor
            styles = [style + cursor for style in styles]
        segments = [Segment(text, style) for (text, _), style in zip(line.parts, styles, strict=True)]
        return Strip(segments).crop_extend(left, left + width, base)
