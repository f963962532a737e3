"""Lets a change of BMCs spread only as fast as it is proven: one node first, and none after a failure.

Unlike `rollout.py` it has no waves. The operation's own pace stays in force, and a node whose BMC cannot be reached
delays no other.
"""

from __future__ import annotations

import asyncio
import contextlib
import weakref
from collections.abc import AsyncIterator
from typing import Final

from plasmatui.model.step import Effect, Step
from plasmatui.model.words import StepResult
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.rollout import Turns

WAIT: Final = Step(
    "wait-turn",
    "Wait for its turn: one BMC goes first, and the others follow if it succeeds",
    "-",
    7 * 86400.0,
    effect=Effect.QUEUES,
)


class _Canary:
    """Each success lets one more node be changed at the same time."""

    def __init__(self) -> None:
        self.failed = ""
        self.proven = 0
        self.changing: set[str] = set()
        self.news = asyncio.Event()

    async def enter(self, node: str) -> None:
        while not self.failed and len(self.changing) > self.proven:
            self.news.clear()
            await self.news.wait()
        self.changing.add(node)


_OF_RUN: Final[weakref.WeakKeyDictionary[Turns, _Canary]] = weakref.WeakKeyDictionary()


@contextlib.asynccontextmanager
async def turn(work: NodeWork, *, begun: bool = False) -> AsyncIterator[None]:
    """Run the step `WAIT`, and then the block, which makes the change and proves it.

    Args:
        begun: the change was started before the engine restarted, so it is finished at once.

    Raises:
        NodeLeftError: the change has failed on another node.
    """
    canary = _OF_RUN.setdefault(work.turns, _Canary())
    try:
        if begun:
            canary.changing.add(work.node)
            work.done_before(WAIT.id)
        else:
            await work.look(WAIT.id, lambda: canary.enter(work.node))
            if canary.failed:
                why = f"not started, because {canary.failed} failed"
                work.amend(StepResult.SKIPPED, why)
                raise NodeLeftError(f"{why}; nothing was changed on it")
        yield
        canary.proven += 1
    except NodeFailedError:
        canary.failed = canary.failed or work.node
        raise
    finally:
        canary.changing.discard(work.node)
        canary.news.set()
