"""Dialogs with scrolling text."""

from __future__ import annotations

from collections.abc import Sequence

from textual import events
from textual.widget import Widget

from plasmatui.report.lines import TextLine
from plasmatui.ui.dialogs.base import Answer, Dialog
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.state.store import Watcher

FEW = 16
"""Most lines for which a dialog is only as high as its text."""


class ListDialog(Dialog[Answer]):
    """Scrolling lines. Enter returns the value of the selected one."""

    FITS = False
    """Whether the dialog is only as high as its text, while that is short."""

    def __init__(self, title: str) -> None:
        super().__init__(title)
        self.set_class(not self.FITS, "tall")
        self.pane = LinesPane(id="list", wrap=True)
        self._watcher: Watcher | None = None

    def contents(self) -> Sequence[Widget]:
        return (self.pane,)

    def on_mount(self) -> None:
        self.set_focus(self.contents()[0])
        self._watcher = self.context.store.watch(self._changed)

    def on_unmount(self) -> None:
        if self._watcher is not None:
            self._watcher.close()

    def _changed(self) -> None:
        self.call_later(self._update)

    def _update(self) -> None:
        if self._watcher is not None and self.is_attached:
            self._watcher.take()
            self.show_lines()

    def show_lines(self) -> None:
        self.pane.set_lines(self.lines())
        self._fit()

    def on_resize(self, event: events.Resize) -> None:
        self._fit()

    def _fit(self) -> None:
        if self.FITS:
            self.set_class(len(self.pane.lines) > min(FEW, self.app.size.height // 2), "tall")

    def lines(self) -> list[TextLine]:
        """Return the lines to show."""
        return []

    def chosen(self) -> Answer | None:
        """Return the value of the line under the cursor."""
        return None

    async def pressed(self, key: str) -> bool:
        moves = {"down": 1, "j": 1, "up": -1, "k": -1}
        if key in moves:
            self.pane.move(moves[key])
        elif key in ("pgdn", "pgup", "ctrl+f"):
            self.pane.page(-1 if key == "pgup" else 1)
        elif key in ("home", "g", "end", "G"):
            self.pane.ends(-1 if key in ("home", "g") else 1)
        elif key == "enter":
            self.dismiss(self.chosen())
        elif key in ("q", "esc"):
            self.cancel()
        else:
            return await super().pressed(key)
        return True


class KeyDialog(ListDialog[str]):
    """Returns the key of the line under the cursor."""

    def chosen(self) -> str | None:
        return self.pane.cursor or None
