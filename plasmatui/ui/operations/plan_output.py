"""What the programs of a pending plan print, in the Operations view."""

from __future__ import annotations

import contextlib

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.report import pending_plan as report
from plasmatui.report.lines import text_line
from plasmatui.report.operation import without_store_paths
from plasmatui.ui.context import context_of
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.screens.toasts_and_workers import spawn


class PlanOutput(LinesPane, can_focus=False):
    """Is shown only while a plan is being made. It follows the oldest one."""

    def __init__(self) -> None:
        super().__init__(follow=True, id="plan-output")
        self.display = False
        self._asking = False

    def poll(self) -> None:
        plan = next((each for each in context_of(self).store.pending if not each.end), None)
        self.display = plan is not None
        if plan is not None and not self._asking:
            self._asking = True
            self.border_title = f" Output of the plan: {report.pending_plan_title(plan)} ".replace("[", "\\[")
            spawn(self, self._fetch(plan.number), "plan output")

    async def _fetch(self, number: int) -> None:
        with contextlib.suppress(EngineError, EngineUnreachableError):  # the plan has ended meanwhile
            reply = await context_of(self).link.ask(wire.AskPlanOutput(number))
            assert isinstance(reply, wire.PlanOutput)
            lines = [text_line((f" {without_store_paths(line)}", "")) for line in reply.lines]
            self.set_lines(lines or [text_line((" No output yet.", "role-muted"))])
        self._asking = False
