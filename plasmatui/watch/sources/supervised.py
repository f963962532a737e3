"""Base of all log sources: run one task, retry with growing pauses, and report the state."""

from __future__ import annotations

import asyncio
import logging
import random
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from plasmatui.base.background import BackgroundJob, start_supervised
from plasmatui.model.command import CommandError
from plasmatui.text import clean_line
from plasmatui.watch.sources.base import (
    Batch,
    LogLine,
    OnBatch,
    OnState,
    Position,
    SourceState,
    SourceStatus,
)

log = logging.getLogger(__name__)

STEADY: Final = 30.0
"""After this many seconds without a failure, the pauses start from the shortest again."""


@dataclass(frozen=True)
class Pauses:
    """Seconds between tries: `first`, doubled up to `longest`. Up to `jitter` times the pause is added at random."""

    first: float = 0.5
    longest: float = 60.0
    jitter: float = 0.25

    def after(self, failures: int) -> float:
        """Return the pause after a number of failures in a row, counted from 1."""
        pause: float = min(self.longest, self.first * 2.0 ** min(failures - 1, 30))
        return pause * (1 + self.jitter * random.random())  # noqa: S311 - spreads tries, hides nothing


class SourceTroubleError(Exception):
    """A try failed. `lasting`: an administrator must fix it. The message is one line and says what to do."""

    def __init__(self, message: str, *, lasting: bool = False, problem: str = "") -> None:
        super().__init__(message)
        self.lasting = lasting
        self.problem = problem


class Supervised:
    """Base class of the sources. A subclass implements `_follow`, which runs until it raises `SourceTroubleError`,
    `OSError` or `CommandError`, and passes lines to `_deliver`."""

    def __init__(
        self,
        name: str,
        on_batch: OnBatch,
        on_state: OnState | None,
        position: Position | None,
        pauses: Pauses | None = None,
    ) -> None:
        self.name = name
        self.position = position or Position()
        self.room = asyncio.Event()
        self.room.set()
        self._on_batch = on_batch
        self._on_state = on_state
        self._pauses = pauses or Pauses()
        self._state = SourceState(since=time.time())
        self._task: asyncio.Task[None] | None = None
        self._behind_since: float | None = None

    @property
    def state(self) -> SourceState:
        return self._state

    def start(self) -> None:
        if self._task is None or self._task.done():
            self._say(SourceStatus.STARTING)
            self._task = start_supervised(BackgroundJob(f"log source {self.name}"), self._follow_forever)

    async def stop(self) -> None:
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.wait({task})
        self._say(SourceStatus.STOPPED)

    async def close(self) -> None:
        await self.stop()

    async def _follow(self) -> None:
        raise AssertionError("a source follows something")

    async def _follow_forever(self) -> None:
        failures = 0
        while True:
            begun = time.monotonic()
            try:
                await self._follow()
            except CommandError as error:
                trouble = SourceTroubleError(error.message, lasting=error.lasting, problem=error.id)
            except SourceTroubleError as error:
                trouble = error
            except OSError as error:
                trouble = SourceTroubleError(f"{self.name}: {error.strerror or error}")
            except Exception as error:
                self._say(SourceStatus.FAILED, f"it has crashed with {type(error).__name__}, and is started again")
                raise
            else:
                trouble = SourceTroubleError(f"{self.name} ended")
            failures = 1 if time.monotonic() - begun > STEADY else failures + 1
            status = SourceStatus.FAILED if trouble.lasting else SourceStatus.WAITING
            self._say(status, str(trouble), trouble.problem)
            await asyncio.sleep(self._pauses.after(failures))

    def _numbered(self, raws: Sequence[tuple[bytes, int, float | None]]) -> tuple[LogLine, ...]:
        """Make the lines that end at the position from (bytes, offset, time), and number them. Return at most as
        many as were counted."""
        raws = raws[max(0, len(raws) - self.position.number) :]
        first = self.position.number - len(raws) + 1
        return tuple(
            LogLine(self.name, number, raw, offset, wall) for number, (raw, offset, wall) in enumerate(raws, first)
        )

    def _say(self, status: SourceStatus, reason: str = "", problem: str = "") -> None:
        """Set the state, and report it if it changed."""
        reason = clean_line(reason, 500)
        if (status, reason) != (self._state.status, self._state.reason):
            self._state = msgspec.structs.replace(
                self._state, status=status, reason=reason, problem=problem, since=time.time()
            )
            if self._on_state is not None:
                self._on_state(self.name, self._state)

    def _lag(self, behind: int, seconds: float | None = None) -> None:
        """Record how many bytes are not yet delivered. Without `seconds`, the time since the source was up to date
        is used."""
        if behind == 0:
            self._behind_since = None
        elif self._behind_since is None:
            self._behind_since = time.monotonic()
        since = self._behind_since
        age = seconds if seconds is not None else 0.0 if since is None else time.monotonic() - since
        if (behind, age) != (self._state.lag_bytes, self._state.lag_seconds):
            self._state = msgspec.structs.replace(self._state, lag_bytes=behind, lag_seconds=age)

    async def _breathe(self) -> None:
        """Yield to the event loop after a batch, and wait until the next one may be read."""
        await asyncio.sleep(0)
        await self.room.wait()

    def _deliver(self, lines: Sequence[LogLine], position: Position, gap: str = "") -> None:
        """Pass lines to the callback. The position is updated first, so that the callback can store both together."""
        self.position = position
        self._state = msgspec.structs.replace(
            self._state, lines=self._state.lines + len(lines), gaps=self._state.gaps + bool(gap)
        )
        if gap:
            log.warning("%s: %s", self.name, gap)
        self._on_batch(Batch(self.name, tuple(lines), position, time.time(), gap))
