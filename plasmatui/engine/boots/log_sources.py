"""Read the inventory's log sources."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from plasmatui.engine.boots.boot_tracker import BootWatch
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.inventory import LogSource as LogEntry
from plasmatui.model.command import Commands
from plasmatui.watch.lines.store import LineStore
from plasmatui.watch.sources.factory import source_name

if TYPE_CHECKING:
    from plasmatui.engine.boots.log_feed import LogFeed


class LogFeeds:
    """All log sources of an inventory."""

    def __init__(self, lines: LineStore, boots: BootWatch, on_lines: Callable[[], None]) -> None:
        self._lines = lines
        self._boots = boots
        self._on_lines = on_lines
        self._feeds: dict[str, LogFeed] = {}
        self._connections: object | None = None
        self._inventory: Inventory | None = None

    @property
    def feeds(self) -> tuple[LogFeed, ...]:
        return tuple(self._feeds.values())

    async def replace(self, inventory: Inventory, positions: dict[str, bytes]) -> frozenset[str]:
        """Follow the logs of `inventory` and return the names of removed sources. Unchanged sources keep running."""
        wanted = named(inventory.logs)
        ssh_changed = self._inventory is not None and self._inventory.ssh != inventory.ssh
        self._inventory = inventory
        gone = [
            name
            for name, feed in self._feeds.items()
            if wanted.get(name) != feed.entry or (ssh_changed and feed.entry.ssh)
        ]
        for name in gone:
            feed = self._feeds.pop(name)
            await feed.close()
            positions[name] = feed.position()
        if ssh_changed:
            await self._disconnect()
        for name, entry in wanted.items():
            if name not in self._feeds:
                from plasmatui.engine.boots.log_feed import LogFeed, stored_position  # parsers take a while to load

                position = stored_position(positions.get(name))
                feed = LogFeed(name, entry, self._lines, self._boots, self._commands, position, self._on_lines)
                self._feeds[name] = feed
                feed.start()
        return frozenset(gone) - wanted.keys()

    def positions(self) -> dict[str, bytes]:
        """Return the positions that changed since the last call."""
        return {feed.name: feed.position() for feed in self.feeds if feed.moved}

    async def close(self) -> None:
        for feed in self.feeds:
            await feed.close()
        await self._disconnect()

    def _commands(self, host: str) -> Commands:
        from plasmatui.remote.connections import Connections  # asyncssh is loaded where it is needed only

        if self._connections is None:
            assert self._inventory is not None, "sources are made from an inventory"
            self._connections = Connections(self._inventory.ssh)
        assert isinstance(self._connections, Connections)
        return self._connections.commands(host)

    async def _disconnect(self) -> None:
        if self._connections is not None:
            from plasmatui.remote.connections import Connections

            assert isinstance(self._connections, Connections)
            await self._connections.close()
            self._connections = None


def named(entries: tuple[LogEntry, ...]) -> dict[str, LogEntry]:
    """Give each entry a unique name. Two entries for the same log differ by their format."""
    found: dict[str, LogEntry] = {}
    for entry in entries:
        name = source_name(entry)
        if name in found and found[name] != entry:
            name = f"{name} ({entry.format})"
        found[name] = entry
    return found
