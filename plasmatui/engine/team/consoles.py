"""Decide which engine gets a console. A BMC has only one session for it: the engine whose operation works on the
node comes first, then an engine with a reader."""

from __future__ import annotations

import time
from collections.abc import Callable, Coroutine, Iterable
from typing import Any

from plasmatui.bmc.controller import BmcError
from plasmatui.coordination.coordinator import Coordinator
from plasmatui.engine.consoles.consoles import ConsoleHub
from plasmatui.engine.interfaces import ClientId
from plasmatui.engine.state.store import Store
from plasmatui.model.words import ConsoleStatus

AGAIN = 15.0
"""Seconds until the next try to take a console that another engine still holds."""


class TeamConsoles:
    """Takes consoles that other engines hold but do not need.

    Args:
        working: nodes that operations of this engine work on.
        spawn: runs a task of the engine.
    """

    def __init__(
        self,
        store: Store,
        consoles: ConsoleHub,
        coordinator: Coordinator,
        working: Callable[[], Iterable[str]],
        spawn: Callable[[Coroutine[Any, Any, None], str], None],
    ) -> None:
        self._store = store
        self._consoles = consoles
        self._coordinator = coordinator
        self._working = working
        self._spawn = spawn
        self._tried: dict[str, float] = {}

    def look(self) -> None:
        """Take the consoles needed here. Called about once a second."""
        others = self._coordinator.engines
        if not others or self._coordinator.problem:
            return
        read_there = {node for engine in others for node in engine.consoles}
        needed = set(self._working())
        needed |= {node for node in self._consoles.read_nodes - read_there if not self._coordinator.held(node)}
        now = time.monotonic()
        for node in needed:
            state = self._store.states.get(node)
            if state is None or state.console.status is not ConsoleStatus.HELD:
                continue
            if now - self._tried.get(node, -AGAIN) >= AGAIN:
                self._tried[node] = now
                self._spawn(self._take(node), f"take the console of {node}")

    async def _take(self, node: str) -> None:
        self._store.note("its console is taken from an engine on another host, which does not need it", node)
        try:
            await self._consoles.reopen(node, ClientId(0, "engine", "engine"), takeover=True)
        except BmcError as error:
            self._store.note(f"the console could not be taken: {error.message}", node)
