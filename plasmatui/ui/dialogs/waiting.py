"""The dialog of `F` while a node's next step is to wait. It closes as soon as there is something to do."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from plasmatui.model.next_step import NextStep, Wait
from plasmatui.report.lines import text_line
from plasmatui.ui.dialogs.base import Confirm

INTERVAL: Final = 0.25
"""Seconds between two checks of the step. They ask neither the engine nor a machine."""


class WaitingDialog(Confirm[NextStep]):
    """Answers with the step that follows the wait, and runs nothing. `current`: returns the step as it is now."""

    def __init__(self, wait: Wait, current: Callable[[], NextStep | None]) -> None:
        super().__init__("Next step")
        self._shown: Wait | None = wait
        self._current = current

    def on_mount(self) -> None:
        self._show()
        self.set_interval(INTERVAL, self._check, name="next step")

    def _check(self) -> None:
        step = self._current()
        if step is not None and not isinstance(step, Wait):
            self.dismiss(step)
        elif step != self._shown:
            self._shown = step
            self._show()

    def _show(self) -> None:
        if self._shown is None:
            self.question((), 0, missing="There is nothing left to fix.", no="close")
        else:
            lines = (text_line((self._shown.why, "")),)
            self.question(lines, 0, missing="Waiting. The next step will open here when it is ready.", no="close")
