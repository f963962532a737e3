"""Screen buffer of a console: rows of styled characters, the scrollback, and the operations on them.

A wide character is stored in its first cell; the second cell is empty. All text in the cells is printable.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from plasmatui.ui.console.vt_style import Attribute, Attributes

Runs = tuple[tuple[str, int], ...]
"""One line: pieces of text, each with the number of its attribute."""

_JUMPS: Final = 3  # moves of the cursor that show a menu
_FEEDS: Final = 8  # line feeds after the last of them that show its end
_COMBINED: Final = 4  # characters in one cell: a letter and a few accents


class Row(list[str]):
    """The characters of a row on the screen. `wrapped`: its line goes on in the next row."""

    wrapped = False


class WrappedRuns(tuple[tuple[str, int], ...]):
    """A row of the scrollback whose line goes on in the next row."""

    __slots__ = ()


class Screen:
    """Screen and scrollback of one console, with its cursor, margins and the modes that decide how text is placed.

    Lines have absolute numbers that never change: line 0 is the first that the console showed. The lines that left the
    screen are `first_line` to `top_line - 1`, as far as the scrollback reaches; the screen is `top_line` to
    `top_line + rows - 1`.
    """

    def __init__(self, cols: int = 80, rows: int = 25, scrollback: int = 5000) -> None:
        self.cols = max(2, cols)
        self.rows = max(1, rows)
        self.history: deque[Runs] = deque(maxlen=scrollback)
        self.top_line = 0
        self.keeps_lines = False
        """Wrap output in lines even if wrapping is switched off, as SeaBIOS leaves it: its ends would be lost."""
        self.scrollback = scrollback
        self._first_own = 0  # the lines before this one come from `prepend`
        self._attributes = Attributes()
        self._switch_on()

    def _switch_on(self) -> None:
        """Reset to the state after power-on. The scrollback stays."""
        self._x = self._y = 0
        self._jumps = self._feeds = 0
        self._attr = self._erased = 0
        self._top, self._bottom = 0, self.rows - 1
        self._wrap, self._insert = True, False
        self._tabs = set(range(8, self.cols, 8))
        self._main: tuple[list[Row], list[list[int]]] | None = None
        self._blank_screen()

    def _blank_screen(self) -> None:
        self._ch = [Row([" "] * self.cols) for _ in range(self.rows)]
        self._at = [[self._erased] * self.cols for _ in range(self.rows)]

    def _resize(self, cols: int, rows: int) -> None:
        """Change the size. Text keeps its place."""
        for characters, attributes in filter(None, ((self._ch, self._at), self._main)):
            characters[:] = [Row((row + [" "] * cols)[:cols]) for row in (characters + [Row()] * rows)[:rows]]
            attributes[:] = [(row + [0] * cols)[:cols] for row in (attributes + [[]] * rows)[:rows]]
        self.cols, self.rows = cols, rows
        self._x, self._y = min(self._x, cols), min(self._y, rows - 1)
        self._top, self._bottom = 0, rows - 1
        self._tabs = set(range(8, cols, 8))

    def prepend(self, rows: Sequence[Runs]) -> None:
        """Put rows before the scrollback, in place of those of the last call. New output drops them only later."""
        own = list(self.history)[max(0, self._first_own - self.first_line) :][-self.scrollback :]
        self._first_own = self.top_line - len(own)
        self.history = deque([*rows, *own], len(rows) + self.scrollback * (2 if rows else 1))

    @property
    def size(self) -> tuple[int, int]:
        """Return columns and rows."""
        return self.cols, self.rows

    @property
    def cursor(self) -> tuple[int, int]:
        """Return column and row of the cursor, from 0."""
        return min(self._x, self.cols - 1), self._y

    @property
    def first_line(self) -> int:
        """Return the absolute number of the oldest line kept."""
        return self.top_line - len(self.history)

    @property
    def full_screen(self) -> bool:
        """Return whether a program places its text all over the screen, as menus do, instead of printing lines."""
        return self._main is not None or (self._jumps >= _JUMPS and self._feeds < _FEEDS)

    @property
    def is_menu(self) -> bool:
        """Return whether the full screen is a fixed page. Editors set scroll margins or use the alternate screen."""
        return self.full_screen and self._main is None and self._bottom == self.rows - 1

    def continues(self, number: int) -> bool:
        """Return whether a line was too long, and goes on in the next one."""
        if 0 <= number - self.top_line < self.rows:
            return self._ch[number - self.top_line].wrapped
        return isinstance(self.absolute_line(number), WrappedRuns)

    def whole_lines(self, first: int, end: int) -> Iterator[dict[int, str]]:
        """Yield the lines that have a row from `first` up to `end`, each as the texts of its rows by number."""
        number = first
        while self.continues(number - 1):
            number -= 1
        while number < end:
            rows = {}
            while self.continues(number):
                rows[number] = "".join([text for text, _ in self.absolute_line(number)])
                number += 1
            yield rows | {number: self.line_text(number)}
            number += 1

    def _note_jump(self, x: int, y: int) -> None:
        """Count a move of the cursor that output in lines has no use for. Such output may be placed row by row, as a
        menu is, but it does not paint its rows to their ends."""
        has_painted_row = y > self._y and self._x >= self.cols - 1
        if y != self._y and (x > 0 or 0 < y < self._y or has_painted_row):
            self._jumps = 1 if self._feeds >= _FEEDS else self._jumps + 1
            self._feeds = 0

    def attribute(self, number: int) -> Attribute:
        """Return the attribute with this number."""
        return self._attributes[number]

    def line(self, y: int) -> Runs:
        """Return a row of the screen as pieces with the same attribute, `cols` cells in total."""
        characters, attributes = self._ch[y], self._at[y]
        first = attributes[0]
        if attributes.count(first) == self.cols:
            return (("".join(characters), first),)
        runs = []
        start = 0
        for x in range(1, self.cols):
            if attributes[x] != first:
                runs.append(("".join(characters[start:x]), first))
                start, first = x, attributes[x]
        runs.append(("".join(characters[start:]), first))
        return tuple(runs)

    def absolute_line(self, number: int) -> Runs:
        """Return a line of scrollback or screen by its absolute number, empty if it does not exist (any more)."""
        if self.top_line <= number < self.top_line + self.rows:
            return self.line(number - self.top_line)
        if self.first_line <= number < self.top_line:
            return self.history[number - self.first_line]
        return ()

    def line_text(self, number: int) -> str:
        """Return the text of a line by its absolute number, without trailing blanks."""
        return "".join([text for text, _ in self.absolute_line(number)]).rstrip()

    def text(self) -> str:
        """Return the screen as lines of text without trailing blanks."""
        return "\n".join("".join(row).rstrip() for row in self._ch)

    # Text

    def _place(self, text: str) -> None:
        """Write characters of one cell each at the cursor."""
        cols, attr = self.cols, self._attr
        position, length = 0, len(text)
        while position < length:
            x = self._x
            if x >= cols:
                if self._wrap or (self.keeps_lines and not self.full_screen):
                    x = 0
                    self._ch[self._y].wrapped = True
                    self._line_feed()
                else:  # each further character replaces the one in the last column
                    x = cols - 1
                    position = length - 1
            count = min(cols - x, length - position)
            end = x + count
            row, numbers = self._ch[self._y], self._at[self._y]
            if self._insert:
                self._open(row, numbers, x, count)
            else:
                self._mend(row, x, end)
            row[x:end] = text[position : position + count]
            numbers[x:end] = [attr] * count
            self._x = end
            position += count

    def _place_wide(self, character: str) -> None:
        """Write a character that is two cells wide."""
        if self._x >= self.cols - 1:
            if self._wrap:
                self._place(" " * (self.cols - self._x))
            else:
                self._x = self.cols - 2
        self._place("  ")
        row, x = self._ch[self._y], self._x - 2
        row[x], row[x + 1] = character, ""

    def _combine(self, character: str) -> None:
        """Add a combining accent to the character before the cursor."""
        row, x = self._ch[self._y], min(self._x, self.cols) - 1
        if x > 0 and row[x] == "":
            x -= 1
        if x >= 0 and len(row[x]) < _COMBINED:
            row[x] += character

    def _mend(self, row: list[str], start: int, end: int) -> None:
        """Blank the halves of wide characters left by a change of cells `start` to `end`."""
        if row[start] == "":
            row[start - 1] = " "
        if end < self.cols and row[end] == "":
            row[end] = " "

    def _open(self, row: list[str], numbers: list[int], x: int, count: int) -> None:
        """Insert blank cells. Cells pushed over the right edge are lost."""
        if row[x] == "":
            row[x - 1] = row[x] = " "
        row[x:x] = " " * count
        numbers[x:x] = [self._erased] * count
        if len(row) > self.cols and row[self.cols] == "":
            row[self.cols - 1] = " "
        del row[self.cols :], numbers[self.cols :]

    # Erasing and rows that move

    def _erase_cells(self, y: int, start: int, end: int) -> None:
        row = self._ch[y]
        if end == self.cols:
            row.wrapped = False
        self._mend(row, start, end)
        row[start:end] = " " * (end - start)
        self._at[y][start:end] = [self._erased] * (end - start)

    def _erase_rows(self, rows: Iterable[int]) -> None:
        for y in rows:
            self._erase_cells(y, 0, self.cols)

    def _line_feed(self) -> None:
        self._feeds += 1
        if self._y == self._bottom:
            self._scroll_up(1)
        elif self._y < self.rows - 1:
            self._y += 1

    def _scroll_up(self, count: int) -> None:
        if self._top == 0 and self._main is None:
            self._keep(min(count, self._bottom + 1))
        self._move_rows(self._top, self._bottom, count)

    def _scroll_down(self, count: int) -> None:
        self._move_rows(self._top, self._bottom, -count)

    def _move_rows(self, top: int, bottom: int, count: int) -> None:
        """Move the rows top to bottom up by `count` (down if negative), and fill with blank rows."""
        size = bottom - top + 1
        lost = min(abs(count), size)
        out, into = (top, bottom + 1 - lost) if count > 0 else (bottom + 1 - lost, top)
        del self._ch[out : out + lost], self._at[out : out + lost]
        self._ch[into:into] = [Row([" "] * self.cols) for _ in range(lost)]
        self._at[into:into] = [[self._erased] * self.cols for _ in range(lost)]

    def _keep(self, count: int) -> None:
        """Append the first rows of the screen to the scrollback, without trailing blanks."""
        for y in range(count):
            runs = self.line(y)
            text, number = runs[-1]
            if self._ch[y].wrapped:
                runs = WrappedRuns(runs)
            elif number == 0:
                text = text.rstrip(" ")
                runs = (*runs[:-1], (text, 0)) if text else runs[:-1]
            self.history.append(runs)
        self.top_line += count

    def _keep_screen(self) -> None:
        """Append the rows that contain text to the scrollback."""
        used = [y for y in range(self.rows) if not "".join(self._ch[y]).isspace()]
        if used:
            self._keep(used[-1] + 1)
