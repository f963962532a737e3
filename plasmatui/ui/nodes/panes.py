"""The lower part of view 1: the selected node, consoles, and the tail of the boot servers."""

from __future__ import annotations

from collections.abc import Mapping

from textual.app import ComposeResult
from textual.containers import Container

from plasmatui.report.conditions import BROKEN, IMPAIRED, Condition
from plasmatui.ui.context import context_of
from plasmatui.ui.lines import wrapped
from plasmatui.ui.nodes.fault_lines import fault_lines
from plasmatui.ui.nodes.pane import NodeDetail
from plasmatui.ui.nodes.room import DETAIL_LEAST as DETAIL_LEAST  # released under this module
from plasmatui.ui.nodes.room import LEFT_LEAST as LEFT_LEAST  # released under this module
from plasmatui.ui.nodes.room import LEFT_MOST as LEFT_MOST  # released under this module
from plasmatui.ui.nodes.room import NARROWEST as NARROWEST  # released under this module
from plasmatui.ui.nodes.room import STRIP_LEAST as STRIP_LEAST  # released under this module
from plasmatui.ui.nodes.room import TAIL_LEAST as TAIL_LEAST  # released under this module
from plasmatui.ui.nodes.room import WIDE as WIDE  # released under this module
from plasmatui.ui.nodes.room import Room, divide, fault_width
from plasmatui.ui.nodes.tail import Tail
from plasmatui.ui.nodes.tiles import Tiles, shows_stopped_boot
from plasmatui.ui.state.store import Dirt, Topic

_AROUND_FAULT = 3
"""Lines of the tabs, of the key for the remedy, and of an operation at the bottom of the screen."""
_BOOTS = frozenset((Condition.BOOTING, Condition.INSTALLING))


class Panes(Container):
    """Reads consoles and logs only between `show` and `close`."""

    def __init__(self, conditions: Mapping[str, Condition], *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.detail = NodeDetail(id="detail")
        self.tail = Tail(id="tail")
        self.tiles = Tiles(id="consoles-beside")
        self._conditions = conditions
        self._whole = (0, 0)
        self._room: Room | None = None
        self._open = False

    def compose(self) -> ComposeResult:
        yield from (self.detail, self.tiles, self.tail)

    def share(self, width: int, height: int) -> None:
        """Divide this room."""
        self._whole = (width, height)
        self._divide(self.detail.name_shown)

    def _divide(self, name: str) -> bool:
        """Share the room by what there is to show. Return whether that has changed anything."""
        busy = not _BOOTS.isdisjoint(self._conditions.values())
        room = divide(*self._whole, fault=self._fault_height(name), busy=busy, evidence=self.detail.evidence)
        if room == self._room:
            return False
        self._room = room
        has_consoles = room.beside or room.below
        self.tiles.display = has_consoles
        self.tail.display = room.strip > 0
        self.tail.set_class(room.below, "beside-console")
        self.detail.offer_console(not room.beside)
        self.styles.grid_size_columns = 2 if has_consoles else 1
        self.styles.grid_size_rows = 2 if room.strip else 1
        self.styles.grid_columns = f"{room.left} 1fr" if has_consoles else "1fr"
        self.styles.grid_rows = f"1fr {room.strip}" if room.strip else "1fr"
        self.detail.styles.column_span = 2 if room.below else 1
        self.tiles.styles.row_span = 2 if room.beside and room.strip else 1
        return True

    def _fault_height(self, name: str) -> int:
        """Return the lines that a node's faults need. Return 0 if it has none, or if its console or the output of its
        operation shows what has gone wrong."""
        context = context_of(self)
        condition = self._conditions.get(name)
        if condition not in BROKEN | IMPAIRED or (condition is Condition.FAILED and name in context.work):
            return 0
        state = context.store.state(name)
        if state.operation or shows_stopped_boot(state):
            return 0
        width = fault_width(self._whole[0])
        lines = sum(len(wrapped(line, width)) for line in fault_lines(context, name))
        return lines + _AROUND_FAULT if lines else 0

    def show(self, name: str) -> None:
        self._open = True
        self._divide(name)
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
        name = self.detail.name_shown
        if (conditions_changed or name in dirt.names) and self._divide(name):
            self.show(name)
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
        if self._room is not None and self.tiles.display and name in context_of(self).store.nodes:
            width, height = self._whole
            lines = self._room.strip if self._room.below else height
            self.tiles.follow(name, self._conditions, width - self._room.left, lines)
        else:
            self.tiles.close()
