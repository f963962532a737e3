"""Waits for a task that outlives its waiter."""

from __future__ import annotations

import asyncio
from typing import TypeVar

T = TypeVar("T")


async def await_without_cancelling(task: asyncio.Task[T]) -> T:
    """Return the task's result. Cancelling the caller leaves the task running, and its exception to its owner.

    Since Python 3.14, `asyncio.shield` passes that exception to the event loop, where it counts as a crash.
    """
    if not task.done():
        await asyncio.wait((task,))
    return task.result()
