"""The lower part of view 1: the selected node, consoles, and the tail of the boot servers."""

from __future__ import annotations

from collections.abc import Mapping

from textual.app import ComposeResult
from textual.containers import Container

from plasmatui.report.conditions import Condition
from plasmatui.ui.context import context_of
from plasmatui.ui.nodes.pane import NodeDetail
from plasmatui.ui.nodes.tail import Tail
from plasmatui.ui.nodes.tiles import Tiles
from plasmatui.ui.state.store import Dirt, Topic

WIDE = 110
"""Columns from which on consoles stand beside the node. With fewer, a console and the tail stand below it."""
NARROWEST = 76
"""Columns below which there is only the node."""
LEFT_LEAST, LEFT_MOST = 55, 84
"""Width of the node and the tail beside the consoles."""
DETAIL_LEAST, TAIL_LEAST = 10, 5
"""Fewest lines of both. With less room there is no tail."""
STRIP_LEAST = 4
"""Fewest lines of the console and the tail below the node."""


class Panes(Container):
    """Reads consoles and logs only between `show` and `close`."""

    def __init__(self, conditions: Mapping[str, Condition], *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.detail = NodeDetail(id="detail")
        self.tail = Tail(id="tail")
        self.tiles = Tiles(id="consoles-beside")
        self._conditions = conditions
        self._room = (0, 0)
        self._open = False

    def compose(self) -> ComposeResult:
        yield from (self.detail, self.tiles, self.tail)

    def share(self, width: int, height: int) -> None:
        """Divide this room."""
        wide = width >= WIDE and height >= DETAIL_LEAST
        below = not wide and width >= NARROWEST and height >= DETAIL_LEAST + STRIP_LEAST
        tail = below or height >= DETAIL_LEAST + TAIL_LEAST
        left = min(LEFT_MOST, max(LEFT_LEAST, width // 2 if width < 150 else width * 2 // 5)) if wide else width // 2
        strip = max(STRIP_LEAST, height // 3) if below else max(TAIL_LEAST, height * 2 // 5)
        self._room = (width - left, strip if below else height)
        self.tiles.display, self.tail.display = wide or below, tail
        self.tail.set_class(below, "beside-console")
        self.detail.offer_console(not wide)
        self.styles.grid_size_columns, self.styles.grid_size_rows = 1 + (wide or below), 1 + tail
        self.styles.grid_columns = f"{left} 1fr" if wide or below else "1fr"
        self.styles.grid_rows = f"1fr {strip}" if tail else "1fr"
        self.detail.styles.column_span = 1 + below
        self.tiles.styles.row_span = 1 + (wide and tail)

    def show(self, name: str) -> None:
        self._open = True
        self.detail.show(name)
        self.tail.open() if self.tail.display else self.tail.close()
        self._follow()

    def close(self) -> None:
        self._open = False
        self.detail.show("")
        self.tail.close()
        self.tiles.close()

    def thaw(self) -> None:
        self.tiles.thaw()
        self.tail.catch_up()
        if self.detail.tile is not None:
            self.detail.tile.thaw()

    def update(self, dirt: Dirt, *, conditions_changed: bool) -> None:
        if not self._open:
            return
        self.detail.refresh_detail(dirt)
        self.tiles.retitle(dirt.names)
        if Topic.LINK in dirt.topics and self.tail.display:
            self.tail.open()
        if Topic.SOURCES in dirt.topics:
            self.tail.redraw()
        if conditions_changed:
            self._follow()

    def _follow(self) -> None:
        name = self.detail.name_shown
        if self.tiles.display and name in context_of(self).store.nodes:
            self.tiles.follow(name, self._conditions, *self._room)
        else:
            self.tiles.close()
