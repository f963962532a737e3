"""Ignore keys after typing on a console ended unexpectedly, until the user presses one on purpose.

Without this, the rest of the typed text would act as keys of the screen, and `Perl by` would reset a machine.
"""

from __future__ import annotations

import textwrap
from collections.abc import Callable
from dataclasses import dataclass
from time import monotonic

from textual import events
from textual.widget import Widget
from textual.widgets import Static

from plasmatui.text import clean_line
from plasmatui.ui.commands.key_pause import KeyPause
from plasmatui.ui.terminal.typeahead import TypeAheadApp, Typed, length

BEFORE = 0.8
"""Seconds without a key before a key press counts as intended: people look up first."""

WIDTH = 56
"""Width of the box in cells, unless the screen is narrower."""


@dataclass(frozen=True)
class Stop:
    """Why typing ended.

    Attributes:
        node: node of the console on which `i` continues.
        why: reason as a sentence.
        again: label of `i`, "" if it is not available.
        read: label of esc.
        steal: whether `i` takes the right to write from another client.
        asked: whether this is a question after `i`; then `y` means the same as `i`.
    """

    node: str
    why: str
    again: str = "type again"
    read: str = "keep watching"
    steal: bool = False
    asked: bool = False


def characters(count: int) -> str:
    """Return a number of characters in words."""
    return f"{count} character{'s' if count > 1 else ''}"


class Stopped:
    """Takes all keys until `esc` or `i` is pressed with a pause before and after it. Then calls `answer` with
    whether to type.

    `last`: time of the last key press (monotonic), 0 to ignore it.
    """

    def __init__(
        self, app: TypeAheadApp, stop: Stop, over: Widget, last: float, answer: Callable[[Stop, bool], None]
    ) -> None:
        self.stop = stop
        self._app = app
        self._over = over
        self._last = last
        self._answer = answer
        self._dropped = 0
        self._chosen = ""
        self._pause: KeyPause | None = None
        app.grab = self.typed
        self._show()

    def close(self) -> None:
        """Stop taking keys."""
        if self._pause is not None:
            self._pause.cancel()
        self._app.grab = None
        self._hide()

    def _show(self) -> None:
        """Show the box on top of the current screen. A dialog may have opened or closed since."""
        self._screen = self._app.screen
        self._box = StopBox(self._over)
        self._say()
        self._screen.mount(self._box)

    def _hide(self) -> None:
        if self._box.is_attached:
            self._box.remove()

    def _say(self) -> None:
        keys = f"Esc: {self.stop.read}" + (f", i: {self.stop.again}" if self.stop.again else "")
        lines = [self.stop.why, keys]
        if self._dropped:
            lines.append(f"Dropped {characters(self._dropped)}. Pause a moment before you choose.")
        self._box.say(lines)

    def typed(self, event: Typed) -> bool:
        """Process a key press."""
        now = monotonic()
        key = event.key if isinstance(event, events.Key) else ""
        letters = ("i", "y") if self.stop.asked else ("i",)
        if self._pause is not None:
            self._pause.cancel()
            self._pause = None
        if (key == "escape" or (key in letters and self.stop.again)) and (
            now - self._last >= BEFORE or key == self._chosen
        ):
            self._chosen = key
            self._pause = KeyPause(self._app, self._choose)
        else:
            self._dropped += length(event) + bool(self._chosen)  # the key that seemed to choose was part of a word
            self._chosen = ""
            self._say()
        self._last = now
        if self._screen is not self._app.screen:
            self._hide()
            self._show()
        return True

    def _choose(self) -> None:
        self.close()
        self._answer(self.stop, self._chosen != "escape")


class StopBox(Static):
    """Box in the middle of a tile, or of the screen if the tile is hidden."""

    def __init__(self, over: Widget) -> None:
        super().__init__("", markup=False)
        self._over = over
        self._lines: list[str] = []
        self._placed: tuple[int, int, tuple[int, int], str] | None = None

    def say(self, lines: list[str]) -> None:
        """Show these sentences."""
        self._lines = [clean_line(line, 400) for line in lines]
        if self.is_attached:
            self._place()

    def on_mount(self) -> None:
        self.screen.screen_layout_refresh_signal.subscribe(self, lambda _: self._place())
        self._place()

    def _place(self) -> None:
        whole = self.screen.size.region
        width = min(WIDTH, whole.width)
        inside = max(1, width - 4)
        lines = [piece for line in self._lines for piece in textwrap.wrap(line, inside)]
        height = len(lines) + 2
        area = self._over.region if self._over.screen is self.screen and self._over.region.area else whole
        x = min(max(0, area.x + (area.width - width) // 2), whole.width - width)
        y = min(max(0, area.y + (area.height - height) // 2), max(0, whole.height - height))
        place = (width, height, (x, y), "\n".join(lines))
        if place != self._placed:  # each change lays the screen out, and that calls us again
            self._placed = place
            self.styles.width, self.styles.height, self.styles.offset, text = place
            self.update(text)
