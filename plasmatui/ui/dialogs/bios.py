"""BIOS settings and firmware versions of several nodes, compared."""

from __future__ import annotations

from collections.abc import Sequence

from textual.widget import Widget

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.inventory.ranges import fold
from plasmatui.model import wire
from plasmatui.model.bios import Bios
from plasmatui.model.words import without_node
from plasmatui.report.bios import bios_lines
from plasmatui.report.lines import TextLine, text_line
from plasmatui.ui.dialogs.lists import ListDialog
from plasmatui.ui.lines import Line


class BiosDialog(ListDialog[None]):
    """Shows what differs between machines of one model; `a` shows everything."""

    FITS = True

    def __init__(self, targets: tuple[str, ...]) -> None:
        super().__init__("BIOS and firmware   a: all or differences, esc: close")
        self._targets = targets
        self._everything = len(targets) == 1
        self._answers: dict[str, Bios | str] = {}
        self._lines: list[TextLine] = []
        self._status = Line(id="said")

    def contents(self) -> Sequence[Widget]:
        return (self._status, self.pane)

    def on_mount(self) -> None:
        self.set_focus(self.pane)
        self.run_worker(self._ask(), name="bios")  # ends with the dialog

    def lines(self) -> list[TextLine]:
        return self._lines

    async def pressed(self, key: str) -> bool:
        if key != "a":
            return await super().pressed(key)
        self._everything = not self._everything
        self._show()
        return True

    async def _ask(self) -> None:
        self._count()
        try:
            async for answer in self.context.link.stream(wire.Query("firmware", self._targets)):
                problem = answer.problem
                why = "needs a BMC with Redfish" if problem is None or problem.id == "unsupported" else problem.message
                self._answers[answer.node] = answer.bios or without_node(why, answer.node)
                self._count()
                if len(self._answers).bit_count() == 1:  # not after each answer: comparing takes longer with every one
                    self._show()
        except (EngineError, EngineUnreachableError) as error:
            self._answers |= {node: str(error) for node in self._targets if node not in self._answers}
        self._count()
        self._show()

    def _count(self) -> None:
        done, total = len(self._answers), len(self._targets)
        self._status.say([(f"{done} of {total} BMCs answered", "role-busy" if done < total else "role-muted")])

    def _show(self) -> None:
        read: dict[str, Bios] = {}
        failed: dict[str, list[str]] = {}
        for node in self._targets:
            if isinstance(answer := self._answers.get(node), Bios):
                read[node] = answer
            elif answer is not None:
                failed.setdefault(answer, []).append(node)
        self._lines = bios_lines(read, everything=self._everything)
        self._lines += [text_line((f"{fold(nodes)}: {why}", "role-error")) for why, nodes in failed.items()]
        self.show_lines()
