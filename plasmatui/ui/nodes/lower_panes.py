"""The lower part of view 1: the selected node, its console, and the tail of the boot servers."""

from __future__ import annotations

from plasmatui.ui.context import context_of
from plasmatui.ui.nodes.box_layout import NARROWEST as NARROWEST  # released under this module
from plasmatui.ui.nodes.box_layout import WIDE as WIDE  # released under this module
from plasmatui.ui.nodes.console_box import ConsoleBox
from plasmatui.ui.nodes.detail_pane import NodeDetail
from plasmatui.ui.nodes.server_log_tail import Tail
from plasmatui.ui.state.store import Dirt, Topic
from plasmatui.ui.terminal.pacing import in_background

NEXT_FRAME = 0.04
"""Seconds after which a frame has been drawn."""


class Panes:
    """Reads consoles and logs only between `show` and `close`, and only for the boxes that have room."""

    def __init__(self) -> None:
        self.detail = NodeDetail(id="detail")
        self.tail = Tail(id="tail")
        self.console = ConsoleBox(id="console-box")
        self._open = False

    @property
    def display(self) -> bool:
        return self.detail.display

    def show(self, name: str, *, in_two_frames: bool = False) -> None:
        """`in_two_frames`: the console follows a moment later, so that the next cursor key waits for half the work."""
        self._open = True
        self.detail.show(name)
        if self.tail.display:
            self.tail.open()
            self.tail.keep_error_of(name)
        else:
            self.tail.close()
        if in_two_frames:
            in_background(self.console, NEXT_FRAME, self._follow, "console-follow")
        else:
            self._follow()

    def close(self) -> None:
        self._open = False
        self.detail.show("")
        self.tail.close()
        self.console.close()

    def thaw(self) -> None:
        self.console.thaw()
        self.tail.catch_up()
        if self.detail.tile is not None:
            self.detail.tile.thaw()

    def update(self, dirt: Dirt, *, conditions_changed: bool) -> None:
        if not self._open:
            return
        self.detail.refresh_detail(dirt)
        if Topic.LINK in dirt.topics and self.tail.display:
            self.tail.open()
        if Topic.SOURCES in dirt.topics or (Topic.EVENTS in dirt.topics and self.tail.is_idle):
            self.tail.redraw()
        if conditions_changed:
            self._follow()
        elif self.detail.name_shown in dirt.names or Topic.OPERATIONS in dirt.topics:
            self.console.redraw()

    def _follow(self) -> None:
        name = self.detail.name_shown
        if self._open and self.console.display and name in context_of(self.detail).store.nodes:
            self.console.follow(name)
        else:
            self.console.close()
