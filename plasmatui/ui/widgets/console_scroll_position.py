"""Scroll position in a console: following the newest lines, or fixed at an older line."""

from __future__ import annotations

from plasmatui.ui.console.vt import Vt


class Place:
    """Scroll position. Lines have absolute numbers; `height` is that of the widget."""

    def __init__(self) -> None:
        self._top: int | None = None
        self._seen_end = 0

    @property
    def following(self) -> bool:
        """Return whether the newest lines are shown."""
        return self._top is None

    def new_lines(self, vt: Vt) -> int:
        """Return the number of new lines since the user scrolled back."""
        return 0 if self._top is None else max(0, _end(vt) - self._seen_end)

    def top(self, vt: Vt, height: int) -> int:
        """Return the first visible line."""
        return _follow_top(vt, height) if self._top is None else max(self._top, vt.first_line)

    def follow(self) -> None:
        """Show the newest lines."""
        self._top = None

    def hold(self, vt: Vt, height: int) -> None:
        """Stay at the current lines."""
        if self._top is None:
            self._seen_end = _end(vt)
            self._top = _follow_top(vt, height)

    def go_to(self, vt: Vt, number: int, height: int, fewest: int) -> None:
        """Show this line at the top and stay there. After the last page, follow again, unless that would hide rows
        below the cursor. `fewest` rows fit even if all are wrapped."""
        top = _follow_top(vt, height)
        end = vt.top_line + len(vt.text().rstrip().splitlines())
        if number == top or (number > top and end <= top + height):
            self._top = None
        else:
            self.hold(vt, height)
            self._top = max(vt.first_line, min(number, max(top, end - fewest)))


def menu_rows(vt: Vt, height: int) -> list[int]:
    """Return the rows of a menu that is too tall, without as many empty ones as it takes. Return none if it has too
    few. The lowest go first, so that the entries stay in place."""
    texts = vt.text().split("\n")
    empty = [y for y, text in enumerate(texts) if not text.strip(" |│║") and y != vt.cursor[1]]
    extra = vt.rows - height
    if not 0 < extra <= len(empty):
        return []
    return [vt.top_line + y for y in range(vt.rows) if y not in empty[-extra:]]


def _end(vt: Vt) -> int:
    """Return the number of lines up to the cursor, without the blank rest of the screen."""
    return vt.top_line + vt.cursor[1] + 1


def _follow_top(vt: Vt, height: int) -> int:
    """Return the first visible line while following: show the whole screen, or the part around the cursor that fits."""
    if height >= vt.rows:
        return max(vt.first_line, vt.top_line + vt.rows - height)
    return vt.top_line + max(0, min(vt.cursor[1] - height + 1, vt.rows - height))
