"""The consoles of view 1: that of the selected node, and as many others as fit. These follow what boots or fails.
While an operation works on a machine that does not boot, its tile shows the steps' output instead."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING

from textual.containers import Container
from textual.content import Content
from textual.timer import Timer

from plasmatui.model.node import NodeState
from plasmatui.model.words import Power
from plasmatui.report.conditions import BROKEN, MOVING, Condition, Work, condition_of
from plasmatui.report.operation import watches_boot
from plasmatui.ui.context import context_of
from plasmatui.ui.terminal.pacing import in_background
from plasmatui.ui.widgets.drawing import Turns

if TYPE_CHECKING:
    from plasmatui.ui.console.tile import Tile
    from plasmatui.ui.operations.output import StepOutput

NARROWEST, LOWEST = 56, 9
"""Fewest columns and lines of a tile."""
MOST_COLUMNS, MOST_ROWS = 3, 3
STOPPED, BUSY = range(2)
"""How much a console deserves a tile."""


class Tiles(Container):
    """Which machine has which tile depends only on the present state, and changes as little as that allows."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.tiles: list[Tile] = []
        self.outputs: list[StepOutput] = []
        self._count = 0
        self._shape = (0, 0)
        self._turns = Turns()

    @property
    def names(self) -> tuple[str, ...]:
        """Return the machines whose consoles are shown, the selected one first."""
        return tuple(tile.node for tile in self.tiles if tile.node is not None)

    def close(self) -> None:
        for tile in self.tiles:
            tile.use(None)
        for output in self.outputs:
            output.close()

    def on_unmount(self) -> None:
        for tile in self.tiles:
            tile.release()

    def thaw(self) -> None:
        for tile in self.tiles:
            tile.thaw()

    def retitle(self, names: Collection[str]) -> None:
        for tile in self.tiles:
            if tile.node in names:
                tile.retitle()
        self._choose_sources()

    def _choose_sources(self) -> None:
        """Show in each place the console or the output, whichever moves."""
        context = context_of(self)
        for index, (tile, output) in enumerate(zip(self.tiles, self.outputs, strict=True)):
            work = context.work.get(tile.node) if tile.node is not None else None
            prints = work is not None and _prints(work, context.store.state(work.node.node))
            tile.console.set_class(index >= self._count or prints, "gone")
            output.set_class(not prints, "gone")
            if work is not None and prints:
                output.set_class(work.node.state.ended, "failed")
                if output.border_title != tile.console.border_title:
                    output.border_title = Content.from_markup(tile.console.border_title or "")
                output.show(work.number, work.node.node)
            else:
                output.close()

    def follow(self, selected: str, conditions: Mapping[str, Condition], width: int, height: int) -> None:
        """Give out the tiles that fit into this room."""
        columns = max(1, min(MOST_COLUMNS, width // NARROWEST))
        room = columns * max(1, min(MOST_ROWS, height // LOWEST)) - 1
        ranks = self._ranks(selected, conditions)
        numbers = {name: index for index, name in enumerate(conditions)}
        chosen = sorted(ranks, key=lambda name: (ranks[name], self._began(name) if ranks[name] == BUSY else 0.0))[:room]
        places: list[str | None] = [None] * len(chosen)
        for name in chosen:  # each has a favourite place, so that one that leaves seldom moves the others
            around = ((numbers[name] - 1 + step) % len(places) for step in range(len(places)))
            places[next(index for index in around if places[index] is None)] = name
        self._show([selected or None, *places], columns)
        more = len(ranks) - len(chosen)
        for index, tile in enumerate(self.tiles):
            tile.console.set_class(index == 0 and conditions.get(selected) not in MOVING | BROKEN, "idle")
            tile.count_others(more if index == len(chosen) else 0)
        self._choose_sources()

    def _began(self, name: str) -> float:
        """Return when a machine's operation or boot began. A later one does not take its tile."""
        context = context_of(self)
        work, stage = context.work.get(name), context.store.state(name).stage
        return work.begin if work is not None else stage.begin if stage is not None else 0.0

    def _ranks(self, selected: str, conditions: Mapping[str, Condition]) -> dict[str, int]:
        """Return the machines on which something happens, or whose boot has stopped."""
        store = context_of(self).store
        ranks = {}
        for name, condition in conditions.items():
            if condition in MOVING:
                ranks[name] = BUSY
            elif condition in BROKEN and shows_stopped_boot(store.state(name)):
                ranks[name] = STOPPED
        ranks.pop(selected, None)
        return ranks

    def _set_timer(self, least: float, draw: Callable[[], None]) -> Timer:
        return in_background(self, self._turns.wait(least), draw, "tile")

    def _show(self, names: list[str | None], columns: int) -> None:
        from plasmatui.ui.console.tile import Tile  # the first frame needs no emulator
        from plasmatui.ui.operations.output import StepOutput

        self._count = len(names)
        while len(self.tiles) < len(names):
            self.tiles.append(Tile(small=True))
            self.tiles[-1].console.flush.set_timer = self._set_timer
            self.outputs.append(StepOutput())
            self.mount(self.tiles[-1].console, self.outputs[-1])
        for index, tile in enumerate(self.tiles):
            tile.here = index == 0
            tile.use(names[index] if index < len(names) else None)
        columns = 1 if len(names) <= 2 else columns
        rows = -(-len(names) // columns)
        if (columns, len(names)) != self._shape:
            self._shape = (columns, len(names))
            self.styles.grid_size_columns, self.styles.grid_size_rows = columns, rows
            for widget in (self.tiles[0].console, self.outputs[0]):
                widget.styles.column_span = columns * rows - len(names) + 1


def shows_stopped_boot(state: NodeState) -> bool:
    """Return whether a machine's console shows where its boot has stopped."""
    return state.power.value is Power.ON and state.stage is not None and state.stage.outcome == "stopped"


def _prints(work: Work, state: NodeState) -> bool:
    """Return whether an operation's output tells more of a node than its console: now, or when it failed."""
    if not work.node.steps or watches_boot(work.node.steps[-1]):
        return False
    return not work.node.state.ended or condition_of(state, work) in BROKEN
