"""Asks the quorum guard right before each disruptive step.

An earlier answer does not count, because hours may pass between two steps. If a refusal can resolve itself, the step
waits for that, and the record shows the reason.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from plasmatui.model.step import Step
from plasmatui.operations.runner.context import OperationContext
from plasmatui.operations.runner.interfaces import Ends, Guard

LONG: Final = 600.0
"""Seconds from which a step counts as long. The raft group may change during such a step, so later steps wait instead
of being refused."""

PATIENCE: Final = 900.0
"""Seconds to wait for a lost voter to come back before giving up: a server may need that long to boot."""

STOPPED_PATIENCE: Final = 20.0
"""Seconds to wait for a lost voter while the operation has stopped a service of the node, which its group misses."""

PACE: Final = 2.0
"""Seconds between two requests to the guard."""


WATCH_PACE: Final = 5.0
"""Seconds between two checks of the raft groups while a long step runs."""


class GuardCheck:
    """Asks the guard before each of one node's steps.

    Args:
        taken: the node was already disrupted, and the guard counts it as lost.
        gate: blocks while the operation is held. must_finish: whether the node's part must be finished even then.
        say: called with the reason for waiting, and with "" when the wait is over.
    """

    def __init__(
        self,
        node: str,
        guard: Guard,
        context: OperationContext,
        *,
        taken: bool,
        gate: Callable[[], Awaitable[None]],
        must_finish: Callable[[], bool],
        say: Callable[[str], None],
    ) -> None:
        self._node = node
        self._guard = guard
        self._context = context
        self._taken = taken
        self._gate = gate
        self._must_finish = must_finish
        self._say = say

    @property
    def taken(self) -> bool:
        return self._taken

    def resume(self) -> None:
        """Count the node as lost, because a step took effect before the engine restarted."""
        self._taken = True
        self._guard.resume(self._node, self._context.number)

    @contextlib.asynccontextmanager
    async def watched(self, limit: float, say: Callable[[str], None]) -> AsyncIterator[None]:
        """While a long step runs on a disrupted node, report if its raft groups cannot do without it, and report ""
        when they can again. `limit` is the seconds that the step may take."""
        if limit < LONG or not self._taken:
            yield
            return
        watch = asyncio.create_task(self._watch(say), name=f"raft groups of {self._node}")
        try:
            yield
        finally:
            watch.cancel()
            await asyncio.gather(watch, return_exceptions=True)

    async def _watch(self, say: Callable[[str], None]) -> None:
        shown = ""
        while True:
            await asyncio.sleep(WATCH_PACE)
            risk = await self._guard.risk(self._node)
            if risk != shown:
                say(risk)
                shown = risk

    async def ask(self, patience: float, *, restores: bool = False, step: Step | None = None) -> str:
        """Wait until the node may be disrupted. Return "", or the reason for a refusal. For the rest, see
        `Guard.enter`."""
        loop = asyncio.get_running_loop()
        begin = loop.time()
        context = self._context
        try:
            while True:
                await self._gate()
                refusal = await self._guard.enter(
                    self._node,
                    context.number,
                    override=context.override,
                    absence=context.absence,
                    restores=restores,
                    step=step,
                    overridden=context.overridden,
                )
                if refusal is None:
                    if self._must_finish() or not context.held():
                        self._taken = True
                        return ""
                    if not self._taken:  # held meanwhile: another voter may fail before it is released
                        self._guard.leave(self._node, context.number)
                    continue
                waited = loop.time() - begin
                turns = refusal.ends is Ends.TURN and not self._taken
                if refusal.ends is Ends.PERSON or (waited >= patience and not turns):
                    return refusal.text + (
                        f" The step waited {waited:.0f} s for this to change." if waited >= PACE else ""
                    )
                self._say(f"waiting its turn: {refusal.text}" if turns else f"waiting: {refusal.risk or refusal.text}")
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(PACE):
                        if not await self._guard.turn(self._node):
                            await asyncio.sleep(PACE)
        finally:
            self._say("")
