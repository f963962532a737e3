"""A program with a terminal of its own, so that it asks its questions as it does in a shell."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import termios
from collections.abc import Callable, Sequence
from typing import Final

GRACE: Final = 2.0
"""Seconds between the hang-up of its terminal and the kill of a program that is still there."""

_CHUNK: Final = 65536
_LAST_READS: Final = 64
"""Empties the terminal's buffer, and ends even if something that the program has left behind goes on writing."""

# The first terminal that the leader of a session opens becomes its controlling one: credentials(7).
_ON_TERMINAL: Final = 'exec "$@" <>"$0" >&0 2>&0'


class Child:
    """`show` gets all that the program prints."""

    def __init__(self, argv: Sequence[str], show: Callable[[bytes], None]) -> None:
        self._argv = argv
        self._show = show
        self._terminal: int | None = None
        self._process: asyncio.subprocess.Process | None = None

    async def run(self, columns: int, rows: int) -> int:
        """Return the program's exit status. Cancelling ends the program. Raises `OSError` if it cannot start."""
        loop = asyncio.get_running_loop()
        ours, theirs = os.openpty()
        try:
            os.set_blocking(ours, False)
            termios.tcsetwinsize(ours, (rows, columns))
            self._process = await asyncio.create_subprocess_exec(
                *("/bin/sh", "-c", _ON_TERMINAL, os.ttyname(theirs), *self._argv),
                stdin=theirs,
                stdout=theirs,
                stderr=theirs,
                env=os.environ | {"COLUMNS": str(columns), "LINES": str(rows), "PAGER": "cat"},
                start_new_session=True,
            )
            self._terminal = ours
            loop.add_reader(ours, self._read, ours)
            status = await self._process.wait()
            for _ in range(_LAST_READS):
                self._read(ours)
            return status
        finally:
            self._terminal = None
            loop.remove_reader(ours)
            os.close(theirs)
            os.close(ours)
            await self._end()

    def _read(self, terminal: int) -> None:
        with contextlib.suppress(OSError):
            self._show(os.read(terminal, _CHUNK))

    def type(self, data: bytes) -> None:
        """Send keys. Like any terminal, this one drops them if its program has not read some thousand earlier ones."""
        if self._terminal is not None:
            with contextlib.suppress(OSError):
                os.write(self._terminal, data)

    def interrupt(self) -> None:
        self._signal(signal.SIGINT)

    def _signal(self, number: int) -> None:
        if self._process is not None and self._process.returncode is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(self._process.pid, number)

    async def _end(self) -> None:
        if self._process is None:
            return
        self._signal(signal.SIGHUP)
        try:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._process.wait(), GRACE)
        finally:
            self._signal(signal.SIGKILL)
