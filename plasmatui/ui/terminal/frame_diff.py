"""Send the terminal only the cells that differ from what it shows.

Textual draws whole regions, with a complete colour sequence around each piece of text. A toast, a prompt or another
view would cost tens of kilobytes, which takes seconds on a slow link.

Protocol: ECMA-48 5th edition, CUP (8.3.21) and SGR (8.3.117).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from rich.cells import get_character_cell_size
from rich.color import Color, ColorSystem
from rich.segment import Segment
from rich.style import Style

_GAP: Final = 8
"""Unchanged cells up to which writing them again is shorter than moving the cursor."""
_ATTRIBUTES: Final = {
    "bold": "1",
    "dim": "2",
    "italic": "3",
    "underline": "4",
    "blink": "5",
    "reverse": "7",
    "strike": "9",
}
_SEEN_ON_BLANKS: Final = frozenset("479")
_STYLES_KEPT: Final = 4096
_WORD: Final = 10
_PALETTE: Final = {Color.from_ansi(number).get_truecolor(): number for number in range(22, 256)}
"""Colours that have a number, which takes half the bytes. Colour schemes of terminals change the first 16, and those of
base16 six more."""


class Pen(NamedTuple):
    """Parameters of SGR: attributes such as bold, and the colours. "" is the terminal's default."""

    attributes: tuple[str, ...] = ()
    foreground: str = ""
    background: str = ""


_PLAIN: Final = Pen()
Cell = tuple[str, Pen]
"""A character with its accents. The second half of a wide character is ""."""
_UNKNOWN: Final[Cell] = ("\0", _PLAIN)
Piece = tuple[int, int, Iterable[Segment]]
"""Column, row, and the text that begins there."""


class Frames:
    """Remembers what the terminal shows. Contains no I/O."""

    def __init__(self, colours: ColorSystem, size: tuple[int, int]) -> None:
        self._colours = colours
        self._width, self._height = size
        self._rows: dict[int, list[Cell]] = {}
        self._pens: dict[Style | None, tuple[Pen, Cell]] = {}

    def forget(self) -> None:
        """Assume nothing about the terminal, as after another program has used it."""
        self._rows.clear()

    def resize(self, size: tuple[int, int]) -> None:
        """Take the terminal's new size. It has rearranged or dropped its text, and frames for the old size may have
        reached it since."""
        self._width, self._height = size
        self.forget()

    def update(self, pieces: Iterable[Piece]) -> str:
        """Return the output that makes the terminal show these pieces, "" if it does already.

        What lies outside is left out. Textual draws for the old size until it has a new layout, and a terminal would
        put those cells into its last column and row.
        """
        wanted: dict[int, list[Cell]] = {}
        for x, y, segments in pieces:
            if x >= self._width or y >= self._height:
                continue
            if y not in wanted:
                wanted[y] = list(self._rows.get(y, ()))
            row, cells = wanted[y], self._cells(segments)
            row += [_UNKNOWN] * (x - len(row))
            _put(row, x, cells)
            _put(row, self._width, [])
            del row[self._width :]
        output: list[str] = []
        pen = _PLAIN
        for y, row in wanted.items():
            for start, end in _differences(self._rows.get(y, []), row):
                output.append(f"\x1b[{y + 1};{start + 1}H")
                pen = _write(row[start:end], pen, output)
            self._rows[y] = row
        return "".join(output) + ("" if pen == _PLAIN else "\x1b[0m")

    def _cells(self, segments: Iterable[Segment]) -> list[Cell]:
        cells: list[Cell] = []
        for text, style, _ in segments:
            pen, blank = self._pens.get(style) or self._learn(style)
            if text.isascii():
                cells += [blank if character == " " else (character, pen) for character in text]
                continue
            for character in text:
                width = get_character_cell_size(character)
                if width:
                    cells += [blank if character == " " else (character, pen), ("", pen)][:width]
                elif cells:
                    base = -1 if cells[-1][0] else -2
                    cells[base] = (cells[base][0] + character, cells[base][1])
        return cells

    def _learn(self, style: Style | None) -> tuple[Pen, Cell]:
        """Return the pen of a style, and its blank. Blanks that look the same are equal."""
        pen = _PLAIN
        if style is not None:
            attributes = tuple(code for name, code in _ATTRIBUTES.items() if getattr(style, name))
            pen = Pen(attributes, self._colour(style.color, True), self._colour(style.bgcolor, False))
        if len(self._pens) >= _STYLES_KEPT:  # a console can send any number of colours
            self._pens.clear()
        blank = pen if _SEEN_ON_BLANKS.intersection(pen.attributes) else Pen(background=pen.background)
        known = self._pens[style] = (pen, (" ", blank))
        return known

    def _colour(self, colour: Color | None, foreground: bool) -> str:
        if colour is None or colour.is_default:
            return ""
        colour = colour.downgrade(self._colours)
        if colour.triplet in _PALETTE:
            colour = Color.from_ansi(_PALETTE[colour.triplet])
        return ";".join(colour.get_ansi_codes(foreground=foreground))


def _put(row: list[Cell], x: int, cells: list[Cell]) -> None:
    """Replace the cells from `x` on. The other half of a wide character that is cut becomes a blank."""
    for edge in (x, x + len(cells)):
        if 0 < edge < len(row) and not row[edge][0]:
            row[edge - 1] = row[edge] = (" ", Pen(background=row[edge][1].background))
    row[x : x + len(cells)] = cells


def _differences(old: list[Cell], new: list[Cell]) -> list[tuple[int, int]]:
    """Return the ranges of cells to write. They hold whole words, which a terminal may draw with ligatures."""
    if old == new:
        return []
    changed = [x for x, (before, now) in enumerate(zip(old, new, strict=False)) if before != now]
    changed += [x for x in range(len(old), len(new)) if new[x] is not _UNKNOWN]
    ranges: list[tuple[int, int]] = []
    for x in changed:
        if ranges and x < ranges[-1][1]:
            continue
        start, end = _word_edge(new, x, -1), _word_edge(new, x, 1) + 1
        if ranges and start - ranges[-1][1] <= _GAP and _UNKNOWN not in new[ranges[-1][1] : start]:
            start = ranges.pop()[0]
        ranges.append((start, end))
    return ranges


def _word_edge(row: list[Cell], x: int, step: int) -> int:
    """Return the first (-1) or last (1) cell of the word around a cell. A wide character is never split."""
    edge = x
    while abs(edge - x) < _WORD and 0 <= edge + step < len(row) and row[edge + step][0] not in (" ", "\0"):
        edge += step
    half = edge if step < 0 else edge + 1
    return edge + step if 0 < half < len(row) and not row[half][0] else edge


def _write(cells: list[Cell], pen: Pen, output: list[str]) -> Pen:
    """Append the cells to `output`. Return the pen that the terminal has then."""
    for text, wanted in cells:
        if wanted is not pen and wanted != pen and not (text == " " and _same_blank(pen, wanted)):
            output.append(_change(pen, wanted))
            pen = wanted
        output.append(text)
    return pen


def _same_blank(one: Pen, other: Pen) -> bool:
    return one.background == other.background and _SEEN_ON_BLANKS.isdisjoint(one.attributes + other.attributes)


def _change(old: Pen, new: Pen) -> str:
    """Return the shortest SGR sequence from one pen to another."""
    lost = set(old.attributes) - set(new.attributes)
    if lost - {"1"} or (old.foreground and not new.foreground) or (old.background and not new.background):
        codes = ["0", *new.attributes, new.foreground, new.background]
    else:
        codes = ["22", *new.attributes] if lost else [each for each in new.attributes if each not in old.attributes]
        codes += [now for before, now in zip(old[1:], new[1:], strict=True) if isinstance(now, str) and now != before]
    return f"\x1b[{';'.join(filter(None, codes))}m"
