"""Cache for expensive answers that several clients request: computed once at a time and reused for a while."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from plasmatui.engine.interfaces import ProblemError

T = TypeVar("T")


class Shared(Generic[T]):
    """One cached answer, and the task that computes it.

    Args:
        name: name of the task, also used in messages.
        age: seconds that an answer is reused.
        limit: seconds that a caller waits. The computation then continues and is not started twice.
    """

    def __init__(self, name: str, work: Callable[[], Awaitable[T]], age: float, limit: float) -> None:
        self._name = name
        self._work = work
        self._age = age
        self._limit = limit
        self._task: asyncio.Task[T] | None = None
        self._at = float("-inf")

    async def get(self, *, fresh: bool = False) -> T:
        """Return the answer. With `fresh`, start a new computation.

        Raises:
            ProblemError: the time limit is exceeded, or raised by `work`.
        """
        task = self._task
        if task is None or (task.done() and (fresh or self._is_old(task))):
            task = self._task = asyncio.create_task(self._worked(), name=self._name)
        try:
            async with asyncio.timeout(self._limit):
                return await asyncio.shield(task)
        except TimeoutError:
            text = f"{self._name} was not checked within {self._limit:g} s. The check continues, so ask again later."
            raise ProblemError("timeout", text) from None

    def forget(self) -> None:
        """Drop the cached answer."""
        self._at = float("-inf")

    async def close(self) -> None:
        """Cancel the computation."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    async def _worked(self) -> T:
        result = await self._work()
        self._at = time.monotonic()
        return result

    def _is_old(self, task: asyncio.Task[T]) -> bool:
        failed = task.cancelled() or task.exception() is not None
        return failed or time.monotonic() - self._at > self._age
