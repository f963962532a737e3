"""Restores the state of the screen at its start, and stores it from then on."""

from __future__ import annotations

import asyncio

from msgspec.structs import replace

from plasmatui.base.background import BackgroundJob
from plasmatui.model import wire
from plasmatui.ui.context import app_of
from plasmatui.ui.screens.parts import Parts
from plasmatui.ui.state.keeping import Kept, read, write
from plasmatui.ui.state.missed_events import missed
from plasmatui.ui.terminal.pacing import repeat_supervised

HISTORY = 100
"""Command history entries to store."""

MISSED = 50
"""Operations that are looked at for what was missed."""
PERIOD = 5.0
"""Seconds between two checks for changes to store."""

STALE = 60.0
"""Seconds after which the state is stored although only the time has changed."""
RESTORED = ("nodes", "consoles", "logs", "operations", "health", "boot", "node")
"""Views that can be restored."""


class Keeper:
    """Restores the state of the screen once, and stores it from then on."""

    def __init__(self, main: Parts) -> None:
        self._main = main
        self._path = main.context.options.keep
        self._kept = read(self._path)
        self._going_back = True
        self._seen = self._kept.seen
        self._connection = 0.0
        self._app = app_of(main.app)
        main.context.history[:0] = self._kept.history
        main.context.filters |= self._kept.filters
        main.context.tiles = self._kept.tiles
        main.bell.way = self._kept.notify
        if self._kept.theme and not main.context.options.theme:
            self._app.set_theme(self._kept.theme)
        if self._path is not None:
            repeat_supervised(main.app, PERIOD, BackgroundJob("saving the view"), self._look)

    def go_back(self) -> None:
        """Restore the earlier view, once the nodes are known."""
        if not self._going_back or not self._main.context.store.nodes:
            return
        self._going_back = False
        kept = self._kept
        if (nodes := self._main.nodes_view) is not None:
            nodes.go_back_to(kept)
        if kept.view in RESTORED[1:] and self._main.view_name == "nodes":
            self._main.spawn(self._open(kept), "go back")

    async def _open(self, kept: Kept) -> None:
        if kept.view == "node":
            if kept.node in self._main.context.store.nodes:
                await self._main.open_node(kept.node, kept.tab)
        elif kept.view == "consoles":
            await self._main.action_view("consoles")
        else:
            await self._main.show_view(kept.view)

    def tell_missed(self) -> None:
        """After each new connection, report what ended or failed since the last one. Call it after every change."""
        store = self._main.context.store
        if not store.link.online or store.past is not None:
            return
        if store.link.since != self._connection and self._seen:
            self._main.spawn(self._tell_missed(self._seen), "what was missed")
        self._connection, self._seen = store.link.since, store.link.seen

    async def _tell_missed(self, since: float) -> None:
        context = self._main.context
        reply = await context.link.ask(wire.ListOperations(MISSED, summaries=True))
        assert isinstance(reply, wire.Operations)
        unreported = [record for record in reply.operations if record.number not in self._main.operations.followed]
        history = await context.link.ask(wire.AskFaultHistory(since))
        assert isinstance(history, wire.FaultHistory)
        text, severity = missed(since, context.store.clock(), unreported, context.store.states.values(), history)
        if text:
            self._main.tell(text, severity)

    def _look(self) -> None:
        now = self._now()
        only_time = replace(now, seen=self._kept.seen) == self._kept and now.seen - self._kept.seen < STALE
        if not only_time and self._path is not None:
            self._kept = now
            self._main.spawn(asyncio.to_thread(write, self._path, now), "keep place")

    def leave(self) -> None:
        """Store the state when the screen closes."""
        if self._path is not None and not self._going_back:
            write(self._path, self._now())

    def _now(self) -> Kept:
        main, context = self._main, self._main.context
        nodes, name = main.nodes_view, main.view_name
        if self._going_back or nodes is None:
            return self._kept
        shown = main.shown_node()
        return Kept(
            name if name in RESTORED else "nodes",
            shown[0] or context.current,
            shown[1],
            nodes.table.order_by,
            nodes.table.reverse,
            nodes.table.all_columns,
            None if nodes.pane_wanted else False,
            self._app.theme_chosen or self._kept.theme,
            tuple(context.history[-HISTORY:]),
            nodes.table.chosen_columns,
            dict(context.filters),
            main.bell.way,
            nodes.as_table,
            nodes.grouping,
            self._seen,
            context.tiles,
        )
