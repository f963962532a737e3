"""Lets operations ask monitoring. See `operations.runner.interfaces.Monitoring`."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from plasmatui.engine.health.life_signs import LifeSignWatch
from plasmatui.engine.state.store import Store

NEIGHBOURS: Final = 4
"""Nodes that are asked whether they are cut off too."""


async def _read_nothing(_: str) -> None:
    """For programs of version 0.10.0, which name only the first reader."""


class MonitoringForOperations:
    """Implements `Monitoring` with the engine's monitors. `read` logs in to a node and publishes what it shows.
    `read_why_off` and `read_services` do the same with its BMC and its services."""

    def __init__(
        self,
        store: Store,
        signs: Callable[[], LifeSignWatch],
        read: Callable[[str], Awaitable[None]],
        read_why_off: Callable[[str], Awaitable[None]] = _read_nothing,
        read_services: Callable[[str], Awaitable[None]] = _read_nothing,
    ) -> None:
        self._read_services = read_services
        self._read_why_off = read_why_off
        self._store = store
        self._signs = signs
        self._read = read

    async def read_system(self, node: str) -> None:
        await self._read(node)

    async def read_why_off(self, node: str) -> None:
        await self._read_why_off(node)

    async def read_services(self, node: str) -> None:
        await self._read_services(node)

    def login_failed(
        self, node: str, *, refuses_connections: bool, is_denied: bool, is_in_initrd: bool = False
    ) -> None:
        self._signs().login_failed(
            node,
            refuses_connections=refuses_connections,
            is_denied=is_denied,
            is_in_initrd=is_in_initrd,
            of_operation=True,
        )

    def login_worked(self, node: str) -> None:
        self._signs().login_worked(node)

    def quiet_for(self, node: str) -> float:
        return self._signs().quiet_for(node)

    async def have_others_fallen_silent(self, node: str) -> bool:
        signs, entries = self._signs(), self._store.nodes
        if not signs.have_others_fallen_silent(node):
            others = (name for name in signs.expected_to_answer() if name != node)
            nearest_first = sorted(others, key=lambda name: entries[name].rack != entries[node].rack)
            await asyncio.gather(*map(self._read, nearest_first[:NEIGHBOURS]))
        signs.observe(node)
        return signs.have_others_fallen_silent(node)
