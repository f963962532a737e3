"""Widget for the console of one machine.

Bytes are stored raw while the widget is hidden: it neither emulates nor draws. A visible one is updated at most `hz`
times a second and draws only changed cells. While the user scrolls back, nothing moves: lines have absolute numbers,
and a label counts new ones.
"""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from dataclasses import replace
from typing import ClassVar, Final

from rich.cells import cell_len
from textual import events
from textual.binding import Binding, BindingType
from textual.content import Content
from textual.geometry import Region
from textual.message import Message
from textual.reactive import reactive
from textual.strip import Strip
from textual.widget import Widget

from plasmatui.text import clean_line
from plasmatui.ui.console.recording_search import MOST_ROWS
from plasmatui.ui.console.vt import Vt
from plasmatui.ui.terminal.internals import forget_lines
from plasmatui.ui.terminal.keyboard import bytes_of
from plasmatui.ui.widgets.backlog import Backlog
from plasmatui.ui.widgets.console_cells import changed_cells
from plasmatui.ui.widgets.console_line_painter import Painter, Picture, place_notice
from plasmatui.ui.widgets.console_scroll_position import Place, menu_rows
from plasmatui.ui.widgets.console_search import Search
from plasmatui.ui.widgets.drag import Drag
from plasmatui.ui.widgets.drawing import Flush
from plasmatui.ui.widgets.wrapping import text_width, wrap

_WHEEL: Final = 3  # lines per turn of the wheel
_PREVIEW_DEPTH: Final = 200  # lines searched for ones that hold text
_ECHO: Final = 0.5  # seconds after a key in which output is drawn without delay
_ARROW: Final = re.compile(rb"\x1b\[[A-DFH]")


class ConsoleView(Widget, can_focus=True):
    """A console. It is read-only until the owner sets `writing`; then every key becomes a `ConsoleInput` message."""

    ALLOW_SELECT = False

    COMPONENT_CLASSES: ClassVar[set[str]] = {
        "console--cursor",
        "console--chip",
        "console--hit",
        "console--current-hit",
        "console--notice",
    }

    DEFAULT_CSS = """
    ConsoleView {
        height: 1fr;
        width: 1fr;
        background: $surface;
        color: $foreground;
        border: solid $panel;
        border-title-color: $foreground;
        &:focus { border: solid $accent; }
        &.-writing { border: heavy $warning; }
        &.-preview { border: none; }
        & > .console--cursor { text-style: reverse; }
        & > .console--chip { color: $block-cursor-foreground; background: $block-cursor-background; text-style: bold; }
        & > .console--notice { color: $text-muted; }
        & > .console--hit { text-style: underline bold; }
        & > .console--current-hit { text-style: reverse bold; }
    }
    """

    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("pageup", "page(-1)", show=False),
        Binding("pagedown", "page(1)", show=False),
        Binding("up", "scroll_view(-1)", show=False),
        Binding("down", "scroll_view(1)", show=False),
        Binding("home", "oldest", show=False),
        Binding("end", "follow", show=False),
    ]

    node: reactive[str] = reactive("", repaint=False)
    """Name of the machine, for the border."""
    status: reactive[str] = reactive("VIEW", repaint=False)
    """Who writes: VIEW, WRITE, or the name of the current writer; for the border."""
    note: reactive[str] = reactive("", repaint=False)
    """A short text for the lower border."""
    writing: reactive[bool] = reactive(False, toggle_class="-writing")
    """Whether keys go to the machine."""
    preview: reactive[bool] = reactive(False, toggle_class="-preview")
    """Show only the last lines that contain text."""

    class ConsoleInput(Message):
        """The bytes of a key or a paste while writing."""

        def __init__(self, console: ConsoleView, data: bytes, *, pasted: bool = False) -> None:
            super().__init__()
            self.console = console
            self.data = data
            self.pasted = pasted

    class Selected(Message):
        """The user has dragged the mouse over this text."""

        def __init__(self, text: str) -> None:
            super().__init__()
            self.text = text

    def __init__(
        self,
        node: str = "",
        *,
        vt: Vt | None = None,
        preview: bool = False,
        hz: float = 10.0,
        name: str | None = None,
        id: str | None = None,  # noqa: A002 - Textual's word
        classes: str | None = None,
    ) -> None:
        super().__init__(name=name, id=id, classes=classes)
        self.vt = vt or Vt()
        self.vt.keeps_lines = True
        self.backlog = Backlog()
        self.flush = Flush(self, self._draw_new, hz)
        self._place = Place()
        self._pan = 0
        self._echo_until = 0.0
        self._drag: Drag | None = None
        self._drawn: list[Picture] = []
        self.found = Search()
        self._notice: tuple[str, ...] = ()
        self._notice_stays = False
        self._painter = Painter(self)
        self.set_reactive(ConsoleView.node, node)
        self.preview = preview
        self._retitle()

    # Bytes

    def feed(self, data: bytes) -> None:
        """Add bytes from the machine. They appear with the next update, or when the widget becomes visible."""
        if not data:
            return
        is_echo = not self.backlog and time.monotonic() < self._echo_until
        self.backlog.add(data)
        if is_echo:
            self.flush.now()
        else:
            self._schedule()

    def clear(self) -> None:
        """Clear the widget before it shows another console."""
        self.vt = Vt(*self.vt.first_size, self.vt.scrollback)
        self.vt.keeps_lines = True
        self.backlog.clear()
        self._pan = 0
        self._place.follow()
        self.found = Search()
        self._painter.forget_runs()
        self._redraw()

    def catch_up(self) -> None:
        """Emulate waiting bytes for a limited time. Later updates continue."""
        if self.backlog.emulate(self.vt):
            self._schedule()

    def visible_text(self) -> str:
        """Return the visible lines, without trailing blanks."""
        return self._text(self._top(), max((each.number + 1 for each in self._drawn if each.runs), default=0))

    def all_text(self) -> str:
        """Return scrollback and screen, as far as they are stored."""
        return self._text(self.vt.first_line, self.vt.top_line + self.vt.rows)

    def _text(self, first: int, end: int) -> str:
        return "\n".join("".join(rows.values()).rstrip() for rows in self.vt.whole_lines(first, end)).rstrip("\n")

    def explain(self, notice: tuple[Sequence[str], bool]) -> None:
        """Show why there is no output. With True, also show it below earlier output. The text must be clean; it is
        wrapped here."""
        new = tuple(clean_line(line, 400) for line in notice[0])
        if (new, notice[1]) != (self._notice, self._notice_stays):
            self._notice, self._notice_stays = new, notice[1]
            self._redraw()

    @property
    def _blank(self) -> bool:
        """Return whether the console has shown nothing at all."""
        return self.vt.top_line == self.vt.first_line and not self.all_text().strip()

    def _place_notice(self, pictures: list[Picture]) -> None:
        """Place the notice above the middle of an empty widget, else over the last lines."""
        if not self._notice or not self.following or not pictures:
            return
        blank = self._blank
        if blank or self._notice_stays:
            place_notice(pictures, self._notice, self.size.width, blank=blank)

    # Where the reader is

    @property
    def following(self) -> bool:
        """Return whether the newest lines are shown."""
        return self._place.following

    @property
    def new_lines(self) -> int:
        """Return the number of new lines since the user scrolled back."""
        return self._place.new_lines(self.vt)

    def scroll_to_line(self, number: int) -> None:
        """Show this absolute line at the top and stay there. After the last page, follow again."""
        self._place.go_to(self.vt, number, self._height(), self._fewest())
        self._redraw()

    def action_scroll_view(self, lines: int) -> None:
        """Scroll down by `lines` (up if negative)."""
        self.catch_up()
        self.scroll_to_line(self._top() + lines)

    def action_page(self, pages: int) -> None:
        """Scroll by one page, less one line."""
        self.action_scroll_view(pages * max(1, self._fewest() - 1))

    def action_oldest(self) -> None:
        """Go to the oldest stored line."""
        self.scroll_to_line(self.vt.first_line)

    def action_follow(self) -> None:
        """Show the newest lines and follow."""
        self._place.follow()
        self._redraw()

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        """Scroll back."""
        event.stop()
        self.action_scroll_view(-_WHEEL)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        """Scroll forward."""
        event.stop()
        self.action_scroll_view(_WHEEL)

    def on_mouse_down(self, event: events.MouseDown) -> None:
        if event.button == 1 and event.get_content_offset(self) is not None:
            self._drag = Drag(self._cell_at(event), self._cell_at(event))
            self.capture_mouse()

    def on_mouse_move(self, event: events.MouseMove) -> None:
        if self._drag is not None:
            self._drag.end = self._cell_at(event)
            self.refresh()

    def on_mouse_up(self, event: events.MouseUp) -> None:
        drag, self._drag = self._drag, None
        if drag is None:
            return
        self.release_mouse()
        self.refresh()
        drag.end = self._cell_at(event)
        wrapped = [each.end and each.end - each.left for each in self._drawn]
        if text := drag.text([self.render_line(y) for y in range(len(wrapped))], wrapped):
            self.post_message(self.Selected(text))

    def _cell_at(self, event: events.MouseEvent) -> tuple[int, int]:
        x, y = event.get_content_offset_capture(self)
        return max(0, y), max(0, x)

    def _top(self) -> int:
        top = self._place.top(self.vt, self._height())
        return min(top, self._pictures()[0].number) if self.following and self._joins else top

    @property
    def _joins(self) -> bool:
        """Return whether a wide widget has wrapped rows in sight, which it shows as one line."""
        if self.size.width <= self.vt.cols or self.writing or self.preview or self.vt.full_screen:
            return False
        return any(map(self.vt.continues, self._lines()))

    @property
    def _wraps(self) -> bool:
        """Lines are wrapped in a narrow widget. Menus are panned, and so is a console that the user types on."""
        return 0 < self.size.width < self.vt.cols and not self.writing and not self.vt.full_screen

    def _fewest(self) -> int:
        """Return the number of the console's rows that are in sight in any case."""
        return max(1, self.size.height // -(-self.vt.cols // self.size.width) if self._wraps else self.size.height)

    def _height(self) -> int:
        """Return the number of the console's rows that fit while the newest ones are shown."""
        if not self._wraps:
            return self.size.height
        end, room = self.vt.top_line + self.vt.cursor[1], self.size.height
        for count in range(self.size.height):
            room -= -(-cell_len(self.vt.line_text(end - count)) // self.size.width) or 1
            if room < 0:
                return max(1, count)
        return self.size.height

    def pan(self, direction: int) -> bool:
        """Show the part of a menu that is further left (-1) or right. Return False if nothing is out of sight."""
        most = 0 if self._wraps else max(0, self.vt.cols - self.size.width)
        self._pan = max(0, min(self._pan + direction * max(1, self.size.width // 2), most))
        self._redraw()
        return most > 0

    def _left(self) -> int:
        """Return the first visible column: where the user panned to, or while writing one that shows the cursor."""
        if self.writing and self.following:
            x, y = self.vt.cursor
            if self.vt.is_menu:  # firmware parks the cursor far behind the text
                x = min(x, len(self.vt.line_text(self.vt.top_line + y)[: x + 1].rstrip(" |│║")) + 1)
            return max(0, min(x + 2, self.vt.cols) - self.size.width)
        return 0 if self._wraps else min(self._pan, max(0, self.vt.cols - self.size.width))

    # Search

    def search(self, pattern: str) -> int:
        """Search scrollback and screen for a regular expression and show the newest hit; see `Search.begin`.

        Return the number of hits. An empty pattern ends the search.
        """
        self.catch_up()
        self.vt.prepend(())
        self.found.begin(self.vt, pattern)
        self._show_hit()
        return len(self.found.hits)

    def show_older(self, lines: Sequence[str]) -> None:
        """Put lines of the recording before the scrollback, until the next search, and search them too."""
        older = Vt(self.vt.cols, 1, 2 * MOST_ROWS)
        older.feed("".join(f"{line}\r\n" for line in lines).encode())
        self.vt.prepend(older.history)
        shown = self.found.current
        self.found.step(self.vt, 0)
        if shown is None and not self.writing:
            self._show_hit()

    @property
    def hit_text(self) -> str:
        """Return the number of the current hit and of all hits."""
        return self.found.place

    def search_next(self, step: int = 1) -> bool:
        """Go to the next newer hit (older with -1). Wraps around. Return False if there is none."""
        self.catch_up()
        self.found.step(self.vt, step)
        self._show_hit()
        return self.found.current is not None

    def _show_hit(self) -> None:
        hit = self.found.current
        if hit is not None:
            top, height = self._top(), self._height() if self.following else self._fewest()
            if not top <= hit[0][0] <= hit[-1][0] < top + height:
                self.scroll_to_line(hit[0][0] - height // 2)
            else:
                self._place.hold(self.vt, self._height())
        self._redraw()

    # Keys

    def on_key(self, event: events.Key) -> None:
        """Pass every key to the owner while writing."""
        if not self.writing:
            return
        event.stop()
        event.prevent_default()
        if not self.following:
            self.action_follow()
        data = bytes_of(event)
        if self.vt.application_cursor and _ARROW.fullmatch(data):  # the user's terminal is not told of this mode
            data = data.replace(b"[", b"O")
        self._echo_until = time.monotonic() + _ECHO
        self.post_message(self.ConsoleInput(self, data))

    def on_paste(self, event: events.Paste) -> None:
        """Pass pasted text to the owner while writing."""
        event.stop()
        if self.writing:
            self.post_message(self.ConsoleInput(self, bytes_of(event), pasted=True))

    # Border

    def watch_node(self) -> None:
        self._retitle()

    def watch_status(self) -> None:
        self._retitle()

    def watch_note(self) -> None:
        note = clean_line(self.note, 160)
        self.border_subtitle = Content(note) if note else None

    def watch_writing(self) -> None:
        """Show the newest lines and the cursor while writing."""
        if self.writing:
            self._place.follow()
        self._redraw()

    def watch_preview(self) -> None:
        self._redraw()

    def _retitle(self) -> None:
        title = f"{clean_line(self.node, 80)} {clean_line(self.status, 80)}".strip()
        self.border_title = Content(f"{title} " if self.preview else title) if title else None

    # Drawing

    def notify_style_update(self) -> None:
        """Redraw after a change of theme or focus."""
        super().notify_style_update()
        self._painter.clear()

    def on_mount(self) -> None:
        """Show the bytes received before the widget was mounted."""
        if self.backlog:
            self._schedule()

    def on_resize(self, event: events.Resize) -> None:
        """Update the visible lines after a resize."""
        self._redraw()

    def _schedule(self) -> None:
        if not self.flush.stale:
            self.flush.soon()

    def _draw_new(self) -> None:
        self.catch_up()
        self._redraw()

    def _redraw(self) -> None:
        """Redraw the cells that changed since the last update."""
        old, self._drawn = self._drawn, self._pictures()
        if not self.is_running:
            return
        if len(old) != len(self._drawn):
            self.refresh()
            return
        width = self.size.width
        regions = []
        for y, (before, now) in enumerate(zip(old, self._drawn, strict=True)):
            if before != now:
                start, end = 0, width
                if replace(before, runs=()) == replace(now, runs=()):
                    start, end = changed_cells(before.runs, now.runs, now.left, width)
                regions.append(Region(start, y, end - start, 1))
        if regions:
            self.refresh(*regions)

    def _pictures(self) -> list[Picture]:
        """Return everything that determines the appearance of each line, from the top."""
        vt = self.vt
        height = self.size.height
        left = self._left()
        cursor_line = vt.top_line + vt.cursor[1] if self.writing and self.following and vt.cursor_visible else None
        current = self.found.current or ()
        numbers, joins = self._lines(), self._joins
        if joins:  # more rows fit
            more = height * self.size.width // vt.cols
            first = max(vt.first_line, numbers[0] - more) if self.following else numbers[0]
            numbers = list(range(first, numbers[-1] + 1 + (0 if self.following else more)))
        pictures = [
            Picture(
                vt.absolute_line(number),
                left,
                vt.cursor[0] if number == cursor_line else -1,
                self.found.in_line(number),
                tuple(piece for piece in current if piece[0] == number),
                end=vt.cols if vt.continues(number) else None,
                number=number,
            )
            for number in numbers
        ]
        if self._wraps or joins:
            pieces = wrap(pictures, vt, self.size.width)
            while self.following and not joins and len(pieces) > height and not text_width(pieces[-1]):
                pieces.pop()
            pictures = pieces[-height:] if self.following and height else pieces[:height]
        elif self.size.width < vt.cols:
            pictures = [replace(each, cut=self._cut(each)) for each in pictures]
        pictures.extend([Picture()] * (height - len(pictures)))
        self._place_notice(pictures)
        if pictures and (count := self.new_lines):
            pictures[-1] = replace(pictures[-1], chip=f" +{count} lines ")
        return pictures

    def _cut(self, picture: Picture) -> tuple[bool, bool]:
        text = "".join([text for text, _ in picture.runs])
        return bool(text[: picture.left].strip()), text_width(picture) > picture.left + self.size.width

    def _lines(self) -> list[int]:
        """Return the absolute numbers of the visible lines, from the top."""
        height = self.size.height
        if self.writing and self.following and self.vt.is_menu and (rows := menu_rows(self.vt, height)):
            return rows
        if not self.preview:
            top = self._place.top(self.vt, height)  # while following, a wrapped line may begin above the widget
            return list(range(top, top + height))
        if self.vt.is_menu:  # a page is read from its top, and its last lines only list keys
            page = range(self.vt.top_line, self.vt.top_line + self.vt.rows)
            return [number for number in page if any(map(str.isalnum, self.vt.line_text(number)))][:height]
        numbers: list[int] = []
        last = self.vt.top_line + self.vt.rows - 1
        for number in range(last, max(self.vt.first_line, last - _PREVIEW_DEPTH) - 1, -1):
            if len(numbers) == height:
                break
            if any(not text.isspace() for text, _ in self.vt.absolute_line(number)):
                numbers.append(number)
        return numbers[::-1]

    def render_lines(self, crop: Region) -> list[Strip]:
        """Return lines for the compositor. First emulate bytes received while hidden."""
        if self.flush.stale or len(self._drawn) != self.size.height:
            self.flush.stale = False
            self.catch_up()
            self._drawn = self._pictures()
            forget_lines(self)
        return super().render_lines(crop)

    def render_line(self, y: int) -> Strip:
        """Return one line as calculated by the last update."""
        width = self.size.width
        if y >= len(self._drawn):
            return self._painter.blank(width)
        line = self._painter.strip(self._drawn[y], self.vt, width)
        return line if self._drag is None else self._drag.marked(y, line)
