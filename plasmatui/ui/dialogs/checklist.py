"""Dialog to select several entries of a list."""

from __future__ import annotations

from collections.abc import Sequence

from textual.widget import Widget

from plasmatui.report.lines import TextPart, text_line
from plasmatui.ui.dialogs.base import Dialog
from plasmatui.ui.lines import Line, LinesPane


class ChecklistDialog(Dialog[tuple[str, ...]]):
    """Space selects an entry. Returns the keys of the selected ones in list order, None if cancelled or nothing is
    selected."""

    def __init__(self, title: str, chosen: Sequence[str]) -> None:
        super().__init__(title)
        self._chosen = set(chosen)
        self._pane = LinesPane(wrap=True)

    def entries(self) -> dict[str, list[TextPart]]:
        """Return the entries by key."""
        return {}

    def nothing(self) -> str:
        """Return the text for an empty list."""
        return ""

    def contents(self) -> Sequence[Widget]:
        self._hint = Line()
        return (self._pane, self._hint)

    def on_mount(self) -> None:
        self._show()
        self._pane.ends(-1)
        keys = (("space", "check"), ("a", "all or none"), ("enter", "show these"), ("esc", "cancel"))
        self._hint.say([part for key, word in keys for part in ((key, "bold role-busy"), (f" {word}  ", ""))])

    def _show(self) -> None:
        lines = [
            text_line((" [x] " if key in self._chosen else " [ ] ", "bold"), *parts, key=key, cut=True)
            for key, parts in self.entries().items()
        ]
        self._pane.set_lines(lines or [text_line((self.nothing(), "role-muted"))])

    async def pressed(self, key: str) -> bool:
        if key == "space" and self._pane.cursor:
            self._chosen ^= {self._pane.cursor}
        elif key == "a":
            self._chosen = set() if self._chosen else set(self.entries())
        elif key in ("up", "k", "down", "j"):
            self._pane.move(-1 if key in ("up", "k") else 1)
        elif key == "enter":
            self.dismiss(tuple(key for key in self.entries() if key in self._chosen) or None)
        else:
            return await super().pressed(key)
        self._show()
        return True

    def on_lines_pane_chosen(self, event: LinesPane.Chosen) -> None:
        event.stop()
        self._chosen ^= {event.key}
        self._show()
