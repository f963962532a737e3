"""Measures bytes and rate while nixos-anywhere copies a system."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from plasmatui.nix.copying import Copied, Pace, PathLines, of_log, parse_sizes
from plasmatui.nix.json_log import BuildLog
from plasmatui.nix.packages import closure_argv
from plasmatui.nix.programs import run_local
from plasmatui.operations.install.flake import Tools
from plasmatui.operations.runner.polling import Polls

TICK = 0.5
"""Seconds between two reads of nix's log."""


class SystemCopy:
    """Tracks the progress of the copy. Enter `follow` while the program runs.

    Args:
        log: where each nix writes its JSON log, if it can.
        tell: called with changed text and percentage while the program prints nothing.
    """

    def __init__(self, tools: Tools, toplevel: str, log: Path, tell: Callable[[str, float | None], None]) -> None:
        self._tell = tell
        self._tools = tools
        self._toplevel = toplevel
        self._pace = Pace()
        self._lines: PathLines | None = None
        self._copied = Copied()
        self.log = log

    def feed(self, data: bytes) -> None:
        """Process the program's output."""
        if self._lines is not None:
            self._copied = self._lines.feed(data)

    def told(self) -> tuple[str, float | None] | None:
        """Return text and percentage for the user, or None while nothing is known."""
        seen = self._copied
        if not seen.bytes and not seen.bytes_expected:
            return None
        percent = min(100.0, 100.0 * seen.bytes / seen.bytes_expected) if seen.bytes_expected else None
        return self._pace.told(seen), percent

    @contextlib.asynccontextmanager
    async def follow(self) -> AsyncIterator[None]:
        """Read the progress from nix's log, for what the program does not print."""
        if not self._tools.json_log:
            ran = await run_local(closure_argv(self._tools.nix, self._toplevel), self._tools.env, lambda _: None)
            self._lines = PathLines(parse_sizes(ran.out.decode(errors="replace")))
            yield
            return
        reading = asyncio.create_task(self._read(), name=f"log of a copy, {self.log}")
        try:
            yield
        finally:
            reading.cancel()
            await asyncio.gather(reading, return_exceptions=True)

    async def _read(self) -> None:
        log, offset = BuildLog(), 0
        async for _ in Polls(TICK):
            data = await asyncio.to_thread(_from, self.log, offset)
            offset += len(data)
            log.feed(data)
            self._copied = seen = of_log(log)
            if data and seen.bytes < seen.bytes_expected and (progress := self.told()):
                self._tell(*progress)


def _from(path: Path, offset: int) -> bytes:
    try:
        with path.open("rb") as file:
            file.seek(offset)
            return file.read(1 << 22)
    except FileNotFoundError:
        return b""
