"""The checklist before a deployment. It queries machines and servers, shows the answers as they arrive, and changes
nothing."""

from __future__ import annotations

from textual.app import ComposeResult
from textual.worker import Worker

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.report.lines import TextPart
from plasmatui.ui.checks.lines import check_lines, progress_parts
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.prompt import PromptUse
from plasmatui.ui.screens.base import View
from plasmatui.ui.screens.messages import (
    PromptRequested,
)
from plasmatui.ui.state.store import Dirt, Topic
from plasmatui.ui.widgets.boxes import Box

AGES = 5.0
"""Seconds between two updates of ages."""


class ChecksView(View):
    """See the module. A run goes on while another view is shown."""

    SCOPE = "checks"

    def compose(self) -> ComposeResult:
        self.pane = LinesPane(wrap=True)
        self._filter = ""
        self._asking: Worker[None] | None = None
        yield Box("Checklist", self.pane)

    def on_mount(self) -> None:
        self.set_interval(AGES, self._tick, name="check-ages")

    def _tick(self) -> None:
        if self.is_in_sight and not self.context.frozen:
            self._redraw()

    def focus_view(self) -> None:
        self.pane.focus()

    def shown(self) -> None:
        super().shown()
        if not self.context.store.checklist.begin:
            self.action_run()

    def update_view(self, dirt: Dirt) -> None:
        if Topic.CHECKS in dirt.topics:
            self._redraw()

    def _redraw(self) -> None:
        self.pane.set_lines(check_lines(self.context, self._filter))
        self.refresh_bars()

    def crumbs(self) -> list[TextPart]:
        parts = progress_parts(self.context)
        return [parts[0], (f"/{self._filter}  ", "role-busy"), *parts[1:]] if self._filter else parts

    def back(self) -> bool:
        """Cancel the run, or clear the filter."""
        if self._asking is not None and not self._asking.is_finished:
            self._asking.cancel()
        elif self._filter:
            self._use("")
        else:
            return False
        return True

    # The run

    async def _ask(self) -> None:
        store, problem = self.context.store, "cancelled"
        try:
            async for answer in self.context.link.stream(wire.AskChecks()):
                store.take_check(answer)
            problem = ""
        except EngineError as error:
            problem = error.problem.message
            raise
        except EngineUnreachableError as error:
            problem = str(error)
            raise
        finally:
            store.end_checks(problem)

    # Actions

    def action_run(self) -> None:
        if self._asking is not None and not self._asking.is_finished:
            self.tell("the checks are running; esc cancels them")
            return
        self.context.store.begin_checks()
        self._asking = self.spawn(self._ask(), "checklist")

    def action_copy_fix(self) -> None:
        seen = self.context.store.checklist.seen.get(self.pane.cursor)
        if seen is None or not seen.answer.fix:
            self.tell("nothing to copy: select a check that has a fix", "warning")
            return
        self.copy(seen.answer.fix)

    def action_filter(self) -> None:
        before = self._filter

        def undo() -> None:
            self._use(before)

        self.request(PromptRequested(PromptUse("/", self._use, change=self._use, cancel=undo, value=before)))

    def _use(self, text: str) -> str:
        self._filter = text
        self._redraw()
        return ""

    def action_move(self, steps: int) -> None:
        self.pane.move(steps)

    def action_page(self, pages: float) -> None:
        self.pane.page(pages)

    def action_ends(self, direction: int) -> None:
        self.pane.ends(direction)
