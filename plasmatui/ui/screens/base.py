"""Base of all views: scope of keys, a timer for updates, and a way back."""

from __future__ import annotations

from pathlib import Path
from typing import ClassVar

from textual.containers import Vertical
from textual.geometry import Region
from textual.message import Message
from textual.timer import Timer
from textual.worker import Worker

from plasmatui.report.lines import TextPart
from plasmatui.ui.context import Context, context_of
from plasmatui.ui.screens import toasts_and_workers
from plasmatui.ui.screens.messages import BarsChanged
from plasmatui.ui.state.store import Dirt, Watcher
from plasmatui.ui.terminal.pacing import in_background
from plasmatui.ui.widgets.boxes import BOX_EDGES

PERIOD = 0.1
"""Shortest time in seconds between two updates of a view."""


class View(Vertical):
    """A view of the main screen. Hidden views draw nothing and are updated when they are shown."""

    SCOPE: ClassVar[str] = ""
    SHOWS_CURSOR: ClassVar[bool] = False

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self._watcher: Watcher | None = None
        self._timer: Timer | None = None
        self._shown = False
        self._waiting = False
        self.crashed = False

    @property
    def context(self) -> Context:
        return context_of(self)

    def request(self, message: Message) -> None:
        """Ask the main screen for something. The message does not bubble, so that it arrives before the next key."""
        if self.is_attached:
            self.screen.post_message(message)

    def refresh_bars(self) -> None:
        self.request(BarsChanged())

    def tell(self, text: str, severity: str = "information") -> None:
        toasts_and_workers.tell(self, text, severity)

    def spawn(self, coroutine: toasts_and_workers.Work, name: str) -> Worker[None]:
        return toasts_and_workers.spawn(self, coroutine, name)

    def on_mount(self) -> None:
        self._watcher = self.context.store.watch(self._changed)

    def on_unmount(self) -> None:
        if self._watcher is not None:
            self._watcher.close()

    @property
    def footer(self) -> str:
        """Return the scope of the keys in the footer."""
        return self.SCOPE

    @property
    def is_in_sight(self) -> bool:
        """Return whether the main screen shows this view."""
        return self._shown

    def shown(self) -> None:
        """Called when the view is shown."""
        self._shown = True
        self._flush()
        self.focus_view()

    def complete(self) -> None:
        """Called after the first frame of the screen, to show what it left out."""

    def hidden(self) -> None:
        """Called when the view is hidden."""
        self._shown = False

    def thawed(self) -> None:
        """Called when updates continue after a freeze."""
        self._flush()

    def catch_up(self) -> None:
        """Update now instead of waiting for the timer."""
        self._flush()

    def _changed(self) -> None:
        self._waiting = True
        if self._shown and self._timer is None and not self.context.frozen:
            self._timer = in_background(self, PERIOD, self._flush, f"{self.SCOPE}-flush")

    def _flush(self) -> None:
        if self._timer is not None:
            self._timer.stop()
            self._timer = None
        if self._waiting and self._shown and self._watcher is not None and not self.context.frozen:
            self._waiting = False
            self.update_view(self._watcher.take())

    def update_view(self, dirt: Dirt) -> None:
        """Show what changed."""

    def focus_view(self) -> None:
        """Focus the widget that handles the view's keys."""

    @property
    def newest_below(self) -> bool:
        """Return whether the newest text is in the last lines. Toasts are at the top then."""
        return self.SCOPE in ("logs", "consoles")

    def idle(self) -> frozenset[str]:
        """Return the ids of actions that would do nothing now. The footer leaves them out."""
        return frozenset()

    def crumbs(self) -> list[TextPart]:
        """Return the view's part of the second line."""
        return []

    def back(self) -> bool:
        """Undo the last filter or selection. Return False if there is none."""
        return False

    def press_writing(self, key: str) -> bool:
        """Handle a click on a key while the user types on a console. Return True if it is a key after the prefix."""
        return False

    def widen(self) -> None:
        """Show all nodes again. Called if `back` has nothing to undo, and there is no view to return to."""

    def select(self, name: str) -> None:
        """Move the cursor of all views to a node."""
        if name in self.context.store.nodes:
            self.context.current = name
            self.refresh_bars()

    @property
    def shows_cursor(self) -> bool:
        """Return whether the view shows which node is under the cursor. If not, the second line names it."""
        return self.SHOWS_CURSOR

    @property
    def lists_problems(self) -> bool:
        """Return whether a new problem appears in the view, and so needs no toast."""
        return False

    def notice_room(self) -> Region | None:
        """Return the part of the view that toasts may cover, None for their usual place."""
        return None

    @property
    def inner_width(self) -> int:
        """Return the columns inside a `Box` that is as wide as the view."""
        return self.app.size.width - BOX_EDGES

    def row_text(self, name: str) -> str:
        """Return the node's row as text, "" if the view has none."""
        return ""

    def copy(self, text: str) -> None:
        """Copy to the terminal's clipboard and to a file."""
        from plasmatui.ui.terminal import clipboard

        self.tell(clipboard.copy(self.app, text))

    def explained(self) -> str:
        """Return the node whose findings are visible. They need no toast."""
        return ""

    async def write_shown(self, path: Path) -> None:
        """Write the complete content of the view to a file."""
        from plasmatui.ui.terminal.external_viewers import shown_text, write_text

        await write_text(shown_text(self))(path)

    def file_shown(self) -> tuple[Path, int] | None:
        """Return the file and line for the editor, None to open the displayed text."""
        return None

    def log_filter(self) -> str:
        """Return the initial filter of the command log."""
        return ""

    def place(self) -> str:
        """Return the description of this view for other users."""
        return self.SCOPE

    def ask_again(self) -> bool:
        """Query the BMC again for the displayed data. Return False if the view has none."""
        return False

    def zoom(self, on: bool) -> None:
        """Enlarge the active pane or restore its size."""
