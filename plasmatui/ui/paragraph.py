"""Text that wraps to as many lines as it needs, such as the question and options of a dialog."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from rich.cells import cell_len
from rich.segment import Segment
from textual import events
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget

from plasmatui.report.lines import TextPart, sanitise_parts
from plasmatui.ui.lines import Clicked
from plasmatui.ui.widgets.drawing import Styles, shortened

INDENT = 2
"""Usual indent of the second and later lines."""

Unit = tuple[TextPart, ...]
"""Parts that must stay on one line."""


def words(parts: Iterable[TextPart]) -> list[Unit]:
    """Split a text into words, each with the blanks after it."""
    units: list[Unit] = []
    for text, style in parts:
        rest = text
        while rest:
            word = rest[: len(rest) - len(rest.lstrip())]
            rest = rest[len(word) :]
            end = rest.find(" ")
            end = len(rest) if end < 0 else end
            while end < len(rest) and rest[end] == " ":
                end += 1
            units.append(((word + rest[:end], style),))
            rest = rest[end:]
    return units


def packed(units: Sequence[Unit], width: int, most: int, indent: int = INDENT) -> list[list[TextPart]]:
    """Arrange units in at most `most` lines of this width. If that is not enough, the last line is longer."""
    lines: list[list[TextPart]] = [[]]
    room = width
    for unit in units:
        needed = cell_len("".join(text for text, _ in unit).rstrip())
        if needed > room and lines[-1] and len(lines) < most:
            lines.append([(" " * indent, "")])
            room = width - indent
        lines[-1] += unit
        room -= sum(cell_len(text) for text, _ in unit)
    return lines


class Paragraph(Widget):
    """See the module. Uses at most `most` lines; a longer text ends in an ellipsis."""

    DEFAULT_CSS = "Paragraph { height: 1; width: 1fr; }"

    class Grown(Message):
        """The number of lines changed."""

    def __init__(self, *, most: int = 3, indent: int = INDENT, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self._indent = indent
        self._most = most
        self._units: tuple[Unit, ...] = ()
        self._lines: list[list[TextPart]] = [[]]
        self._styles = Styles(self)

    @property
    def plain(self) -> str:
        """Return the text in one line, without colours."""
        return "".join(text for unit in self._units for text, _ in unit)

    @property
    def height(self) -> int:
        """Return the number of lines."""
        return len(self._lines)

    def say(self, parts: Sequence[TextPart]) -> None:
        """Show a text, wrapped between words."""
        self.say_units(words(parts))

    def say_units(self, units: Sequence[Unit]) -> None:
        """Show units without splitting them."""
        self._units = tuple(sanitise_parts(unit) for unit in units)
        self._pack()

    def on_click(self, event: events.Click) -> None:
        self.post_message(Clicked(self._lines[event.y], event.x))

    def on_resize(self) -> None:
        self._pack()

    def _pack(self) -> None:
        width = self.size.width
        lines = (
            packed(self._units, width, self._most, self._indent)
            if width
            else [[part for unit in self._units for part in unit]]
        )
        grown = len(lines) != len(self._lines)
        self._lines = lines
        if grown:
            self.styles.height = len(lines)
            self.post_message(self.Grown())
        self.refresh()

    def notify_style_update(self) -> None:
        super().notify_style_update()
        self._styles.clear()

    def render_line(self, y: int) -> Strip:
        base = self._styles.base()
        parts = self._lines[y] if y < len(self._lines) else []
        strip = Strip([Segment(text, self._styles[style] if style else base) for text, style in parts])
        return shortened(strip, self.size.width, base)
