"""Boot watch: connects log sources and consoles with the boots they describe. Contains no logic of its own."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

from plasmatui.engine.boots.boot_tracker import BootWatch
from plasmatui.engine.boots.console_feeds import CONSOLE, ConsoleFeeds, Recordings
from plasmatui.engine.boots.log_followers import Followers
from plasmatui.engine.boots.log_sources import LogFeeds
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.journal.boots import BootJournal
from plasmatui.model.boot import Evidence
from plasmatui.watch.console.own_findings import read_own_findings
from plasmatui.watch.lines.store import LineStore

KEEP = 0.5
"""Seconds between two writes of signals and positions to the journal. After a crash, this much is read again."""


class WatchHub:
    """Boot watch for all nodes of an inventory.

    Attributes:
        inventory: the current inventory.
        lines: stored log lines, up to a size limit.
        boots: boots derived from the lines.
        followers: clients that follow the logs.
    """

    def __init__(self, inventory: Inventory, store: Store, journal: BootJournal) -> None:
        self.inventory = inventory
        self.lines = LineStore()
        self.boots = BootWatch(inventory.nodes.values(), store, journal, self._own)
        self.followers = Followers(self.lines, self.kind_of)
        self.logs = LogFeeds(self.lines, self.boots, self.followers.told)
        self._consoles = ConsoleFeeds(self.lines, self.boots, self.followers.told)
        self.on_lock_up: Callable[[str], None] = lambda _: None
        self._consoles.on_lock_up = lambda node: self.on_lock_up(node)
        self._store = store
        self._journal = journal
        self._task: asyncio.Task[None] | None = None
        self.on_console = self._consoles.on_data
        self.boots.on_power_off = self._consoles.lost_power
        store.on_event = self.boots.on_event
        store.on_row.append(self.boots.on_row)

    async def start(self) -> None:
        """Restore the state of the previous engine process and start reading."""
        self._read_own_findings()
        recalled = await self._journal.recall()
        await self.boots.start(recalled)
        await self.logs.replace(self.inventory, dict(recalled.positions))
        self._task = asyncio.create_task(self._keep(), name="boot watch journal")

    def recall_consoles(self, recordings: Recordings) -> None:
        """Restore console lines. Call it after the recordings were found and before new bytes are recorded."""
        self._consoles.recall(self.inventory.with_console, recordings)

    async def replace(self, inventory: Inventory) -> None:
        """Switch to another inventory."""
        self.inventory = inventory
        self._read_own_findings()
        self._write()
        await self.boots.replace(inventory.nodes.values())
        recalled = await self._journal.recall()
        self._store.forget_sources(await self.logs.replace(inventory, dict(recalled.positions)))

    async def close(self) -> None:
        """Stop reading and store the positions."""
        if self._task is not None:
            self._task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task
        await self.followers.close()
        await self._consoles.close()
        await self.logs.close()
        await self.boots.close(self.logs.positions())

    def kind_of(self, source: str) -> str:
        """Return the kind of a source: "dhcp" "tftp" "http" "console"."""
        if source.startswith(CONSOLE):
            return "console"
        return next((feed.entry.kind for feed in self.logs.feeds if feed.name == source), "")

    def _read_own_findings(self) -> None:
        own = read_own_findings(self.inventory.path)
        self.boots.use_findings(own.entries)
        more = f" (and {len(own.problems) - 1} more: plasmatui check)" if own.problems[1:] else ""
        self._store.notice("findings", own.problems[0] + more if own.problems else "")

    def _own(self, line: Evidence, node: str) -> None:
        self.lines.own(line.file, line.line, node)

    def _write(self) -> None:
        self.boots.keep(self.logs.positions())

    async def _keep(self) -> None:
        while True:
            if await self._journal.written(KEEP):
                self._write()
            for feed in self.logs.feeds:
                self._store.source(feed.state)
            await self.boots.room.full(KEEP)
