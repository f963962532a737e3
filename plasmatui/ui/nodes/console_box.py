"""The console of the selected node in view 1. While an operation works on a machine that does not boot, the box shows
the steps' output instead."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import Container

from plasmatui.model.node import NodeState
from plasmatui.report.conditions import BROKEN_CONDITIONS, BUSY_CONDITIONS, NodeActivity, condition_of
from plasmatui.report.lines import TextPart
from plasmatui.report.operation import is_visible_on_console
from plasmatui.ui.context import context_of
from plasmatui.ui.state.tally import shows_stopped_boot as shows_stopped_boot  # released under this module
from plasmatui.ui.widgets.boxes import entitle

if TYPE_CHECKING:
    from plasmatui.ui.console.tile import Tile
    from plasmatui.ui.operations.output import StepOutput


class ConsoleBox(Container):
    """It reads a console or a log only between `follow` and `close`."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.tile: Tile | None = None
        self._output: StepOutput | None = None

    def on_mount(self) -> None:
        entitle(self, [(" Console ", "bold")])

    def on_unmount(self) -> None:
        if self.tile is not None:
            self.tile.release()

    def close(self) -> None:
        if self.tile is not None and self._output is not None:
            self.tile.use(None)
            self._output.close()

    def thaw(self) -> None:
        if self.tile is not None:
            self.tile.thaw()

    def follow(self, name: str) -> None:
        if self.tile is None:
            from plasmatui.ui.console.tile import Tile  # the first frame needs no emulator
            from plasmatui.ui.operations.output import StepOutput

            self.tile = Tile(small=True)
            self._output = StepOutput()
            self.mount(self.tile.console, self._output)
        self.tile.use(name)
        self.redraw()

    def redraw(self) -> None:
        """Show the console or the output, whichever moves, and count the other consoles that are worth a look."""
        if self.tile is None or self._output is None or self.tile.node is None:
            return
        context, name = context_of(self), self.tile.node
        self.tile.retitle()
        work = context.work.get(name)
        prints = work is not None and _prints(work, context.store.state(name))
        self.tile.console.set_class(prints, "gone")
        self.tile.console.set_class(context.condition(name) not in BUSY_CONDITIONS | BROKEN_CONDITIONS, "idle")
        self._output.set_class(not prints, "gone")
        if work is not None and prints:
            self._output.show(work.number, name)
            title = f" Output of {work.order} "
        else:
            self._output.close()
            title = " Console "
        more: list[TextPart] = []
        lively = context.tally.lively
        console = self.tile.console
        if not prints and console.vt.full_screen and self.size.width < console.vt.cols:
            more = [(f" {context.keymap.first('nodes.console')}", "bold role-busy"), (" whole screen ", "role-muted")]
        elif others := len(lively) - (name in lively):
            more = [
                (f" {context.keymap.first('global.consoles')}", "bold role-busy"),
                (f" +{others} more ", "role-muted"),
            ]
        entitle(self, [(title, "bold"), (self.tile.other_typist(), "role-warning")], more)


def _prints(work: NodeActivity, state: NodeState) -> bool:
    """Return whether an operation's output tells more of a node than its console: now, or when it failed."""
    if not work.node.steps or is_visible_on_console(work.node.steps[-1]):
        return False
    return not work.node.state.ended or condition_of(state, work) in BROKEN_CONDITIONS
