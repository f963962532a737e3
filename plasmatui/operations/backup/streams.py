"""Data streams between this host and a node. They end on a cancel, or when no data has moved for too long."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork

STALL: Final = 300.0
"""Seconds without a byte after which a stream fails."""


class Stalls:
    """Cancels the enclosed code when no data has moved for a while."""

    def __init__(self, work: NodeWork, what: str) -> None:
        self._work = work
        self._what = what
        self._limit = asyncio.timeout(STALL)

    async def __aenter__(self) -> Stalls:
        await self._limit.__aenter__()
        return self

    async def __aexit__(self, *error: object) -> None:
        try:
            await self._limit.__aexit__(*error)  # type: ignore[arg-type]
        except TimeoutError:
            text = f"{self._work.node}: {self._what}: no data has arrived for {STALL:g} s"
            raise NodeFailedError("stalled", text) from None

    def moved(self) -> None:
        self._limit.reschedule(asyncio.get_running_loop().time() + STALL)


class Copying:
    """Copies a service's data. A cancel of the operation interrupts it at any point.

    Args:
        copy: does the copying.
        remark: a note on the node's state after such an interruption, "" for none.
    """

    def __init__(self, work: NodeWork, service: str, copy: Callable[[], Awaitable[None]], remark: str = "") -> None:
        self._work = work
        self._service = service
        self._copy = copy
        self._remark = remark
        self._task: asyncio.Task[None] | None = None
        self._left = False
        self._given_up = ""

    def give_up(self, why: str) -> None:
        """Stop copying, because the raft group needs the service again."""
        self._given_up = why
        if self._task is not None:
            self._task.cancel()

    def stop(self) -> None:
        """Stop copying, because the operation was cancelled."""
        self._left = True
        if self._task is not None:
            self._task.cancel()

    async def run(self) -> None:
        """Run the copy.

        Raises:
            NodeLeftError: the operation was cancelled.
            NodeFailedError: "quorum-lost": `give_up` was called.
        """
        self._task = asyncio.create_task(self._do(), name=f"copy {self._service} of {self._work.node}")
        try:
            await self._task
        except asyncio.CancelledError:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)
            if self._given_up:
                text = f"{self._work.node}: {self._given_up}, while {self._service} was copied{self._remark}"
                raise NodeFailedError("quorum-lost", text) from None
            if not self._left or self._work.suspended:
                raise
            reason = self._work.left or "cancelled"
            raise NodeLeftError(f"{reason} while {self._service} was copied{self._remark}") from None

    async def _do(self) -> None:
        await self._copy()
