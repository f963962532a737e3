"""What stands in the place of a view after an error in it."""

from __future__ import annotations

import traceback

from textual.app import ComposeResult
from textual.dom import DOMNode

from plasmatui.report.lines import text_line
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.screens.base import View


def failed_view(error: BaseException) -> View | None:
    """Return the view in whose code or widgets an error arose, None if it arose elsewhere."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        owner = frame.f_locals.get("self")
        if isinstance(owner, DOMNode):
            for each in owner.ancestors_with_self:
                if isinstance(each, View):
                    return None if isinstance(each, FaultView) else each
    return None


class FaultView(View):
    SCOPE = "fault"

    def compose(self) -> ComposeResult:
        self.pane = LinesPane(wrap=True)
        yield self.pane

    def explain(self, error: BaseException, where: str, key: str) -> None:
        """`where`: the crash file in words. `key` opens the view again."""
        self.pane.set_lines(
            [
                text_line(("", "")),
                text_line((f"   {self.context.glyphs['error']} This view crashed", "bold role-error"),
                          (f" ({type(error).__name__}).", "role-error")),
                text_line(("   The other views, the engine and its operations are still running.", "")),
                text_line((f"   {where}", "role-muted")),
                text_line(("", "")),
                text_line((f"   {key}", "bold role-busy"), (" opens it again", "")),
            ]
        )  # fmt: skip
