"""Appearance of a console line, and its conversion to a strip."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, field

from rich.segment import Segment
from rich.style import Style
from textual.strip import Strip
from textual.widget import Widget

from plasmatui.ui.console.vt import Vt
from plasmatui.ui.console.vt_screen import Runs
from plasmatui.ui.console.vt_style import Attribute, Colour
from plasmatui.ui.widgets.console_cells import index_of_cell, restyle, rich_colour
from plasmatui.ui.widgets.console_search import Hit
from plasmatui.ui.widgets.drawing import Styles

BLACK, GREY, WHITE = 0, 7, 15
"""Colours of plain text on a VGA screen. In a light theme they would be dark stripes."""

_VGA: dict[Colour, Colour] = dict(enumerate((
    (0, 0, 0), (170, 0, 0), (0, 170, 0), (170, 85, 0), (0, 0, 170), (170, 0, 170), (0, 170, 170), (170, 170, 170),
    (85, 85, 85), (255, 85, 85), (85, 255, 85), (255, 255, 85), (85, 85, 255), (255, 85, 255), (85, 255, 255),
    (255, 255, 255),
)))  # fmt: skip


@dataclass(frozen=True, slots=True)
class Picture:
    """Everything that determines the appearance of a line. If two are equal, nothing must be redrawn."""

    runs: Runs = ()
    left: int = 0
    cursor: int = -1
    hits: tuple[Hit, ...] = ()
    current: tuple[Hit, ...] = ()
    chip: str = ""
    notice: str = ""
    cut: tuple[bool, bool] = (False, False)
    """Whether text is out of sight at the left and at the right."""
    end: int | None = None
    """Where this piece of a wrapped line ends."""
    number: int = field(default=0, compare=False)


def place_notice(pictures: list[Picture], notice: Sequence[str], width: int, *, blank: bool) -> None:
    """Place wrapped lines above the middle of an empty (`blank`) widget, else over its last lines."""
    room = max(1, width - 4)
    lines = [piece for line in notice for piece in textwrap.wrap(line, room) or [""]][: len(pictures)]
    top = max(0, len(pictures) // 3 - len(lines) // 2) if blank else len(pictures) - len(lines)
    for place, line in enumerate(lines):
        pictures[top + place] = Picture(notice=line, number=pictures[top + place].number)


def _colours(look: Attribute, *, dark: bool) -> tuple[Colour, Colour]:
    """Return foreground and background: VGA's where the machine sets a background, else those of the theme."""
    fg, bg = look.fg, look.bg
    if bg == BLACK and not dark and fg not in (BLACK, WHITE):
        bg = None
    if fg in (None, GREY) and (bg is None or (bg == BLACK and not look.bold)):  # what firmware sends for "no colour"
        return None, None
    if fg is None and bg in range(8):
        fg = BLACK if bg == GREY and not look.bold else GREY
    if look.bold and isinstance(fg, int) and fg < 8:
        fg += 8
    if bg is None:
        return fg, None
    return _VGA.get(fg, fg), None if bg == BLACK and dark else _VGA.get(bg, bg)


class Painter:
    """Draws `Picture`s for a widget with the component classes `console--...`."""

    def __init__(self, widget: Widget) -> None:
        self._widget = widget
        self._looks = Styles(widget)
        self._run_styles: dict[int, Style] = {}

    def clear(self) -> None:
        """Clear the cache after a change of theme or focus."""
        self._looks.clear()
        self._run_styles.clear()

    def forget_runs(self) -> None:
        """Clear cached attributes, because another emulator numbers them differently."""
        self._run_styles.clear()

    def blank(self, width: int) -> Strip:
        """Return an empty line."""
        return Strip.blank(width, self._looks.base())

    def strip(self, picture: Picture, vt: Vt, width: int) -> Strip:
        """Return a picture as a strip of `width` cells. `vt` has the attributes of its text."""
        base = self._looks.base()
        if picture.notice:
            style = self._looks.component("console--notice")
            return Strip([Segment(f"  {picture.notice}", style)]).crop_extend(0, width, base)
        segments = [Segment(text, self._run_style(number, vt)) for text, number in picture.runs]
        for hit in picture.hits:
            name = "console--current-hit" if hit in picture.current else "console--hit"
            segments = restyle(segments, hit[1], hit[2], self._partial(name))
        if picture.cursor >= 0:
            x = index_of_cell("".join([text for text, _ in picture.runs]), picture.cursor)
            segments = restyle(segments, x, x + 1, self._partial("console--cursor"))
        strip = Strip(segments).crop(0, picture.end).crop_extend(picture.left, picture.left + width, base)
        if any(picture.cut):
            left, right = (
                [Segment(sign, self._looks.component("console--chip"))] * cut
                for sign, cut in zip("‹›", picture.cut, strict=True)
            )
            strip = Strip([*left, *strip.crop(len(left), width - len(right)), *right], width)
        if picture.chip:
            chip = Segment(picture.chip[:width], self._looks.component("console--chip"))
            strip = Strip([*strip.crop(0, width - len(chip.text)), chip], width)
        return strip

    def _partial(self, name: str) -> Style:
        return self._widget.get_component_rich_style(name, partial=True)

    def _run_style(self, number: int, vt: Vt) -> Style:
        style = self._run_styles.get(number)
        if style is None:
            look = vt.attribute(number)
            theme = self._widget.app.current_theme
            fg, bg = _colours(look, dark=theme.dark and not theme.ansi)
            style = self._run_styles[number] = self._looks.base() + Style(
                color=rich_colour(fg),
                bgcolor=rich_colour(bg),
                bold=look.bold or None,
                dim=look.dim or None,
                italic=look.italic or None,
                underline=look.underline or None,
                blink=look.blink or None,
                reverse=look.reverse or None,
                strike=look.strike or None,
            )
        return style
