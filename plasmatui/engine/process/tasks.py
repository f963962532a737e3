"""Runs the engine's background tasks, and reports any exception that ends one."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


class BackgroundTasks:
    """Starts background tasks, reports their crashes, and cancels them together."""

    def __init__(self) -> None:
        self._running: list[asyncio.Task[None]] = []

    def spawn(self, work: Coroutine[Any, Any, None], name: str) -> None:
        """Start `work` as a background task named `name`."""
        task = asyncio.create_task(work, name=name)
        task.add_done_callback(self._on_task_done)
        self._running.append(task)

    async def cancel_all(self) -> None:
        """Cancel all tasks, and wait until they have ended."""
        tasks = tuple(self._running)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._running.remove(task)
        if not task.cancelled() and task.exception() is not None:
            asyncio.get_running_loop().call_exception_handler(
                {"message": f"task {task.get_name()} ended", "exception": task.exception(), "task": task}
            )
