"""A connection that several programs share."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Final

import asyncssh

from plasmatui.model.command import CommandError
from plasmatui.remote.channel import CLOSE_LIMIT, Running
from plasmatui.remote.connecting import Opened

CHANNEL_LIMIT: Final = 60.0
"""Seconds to wait for a free channel, or the program's own timeout if that is longer."""


class Link:
    """A connection, and the number of programs that run over it or wait for a channel. `channels`: their maximum."""

    def __init__(self, opened: Opened, channels: int) -> None:
        self.connection = opened.connection
        self.judge = opened.judge
        self._most = channels
        self._channels = asyncio.Semaphore(channels)
        self._users = 0
        self._retired = False
        self._background: set[Running] = set()

    @contextlib.asynccontextmanager
    async def channel(self, what: str, limit: float) -> AsyncIterator[None]:
        """Hold one of the channels.

        Args:
            what: host and program, in words. limit: the program's, in seconds.

        Raises:
            CommandError: id "ssh-timeout": none became free.
        """
        limit = max(limit, CHANNEL_LIMIT)
        self._users += 1
        try:
            try:
                async with asyncio.timeout(limit):
                    await self._channels.acquire()
            except TimeoutError:
                why = f"{self._most} other programs ran there for {limit:g} s"
                raise CommandError("ssh-timeout", f"{what} was not started: {why}") from None
            try:
                yield
            finally:
                self._channels.release()
        finally:
            self._users -= 1
            self._close_if_idle()

    async def run_in_background(self, command: str, running: Running, first_input: bytes) -> None:
        """Run a program that gives way to others; see `Host.run_in_background`."""
        self._background.add(running)
        try:
            with contextlib.suppress(asyncssh.Error, OSError):
                channel, _ = await self.connection.create_session(lambda: running, command, encoding=None)
                channel.write(first_input)
                await running.ended()
        finally:
            self._background.discard(running)
            await running.close()

    def make_room(self) -> None:
        """End the background programs, because the server has refused a session."""
        for running in self._background:
            running.fail(CommandError("ssh-lost", "another program needs its session"))

    def retire(self) -> None:
        """Close the connection when its last program has ended."""
        self._retired = True
        self._close_if_idle()

    async def closed(self) -> None:
        waiter = asyncio.create_task(self.connection.wait_closed(), name="close ssh connection")
        _, late = await asyncio.wait({waiter}, timeout=CLOSE_LIMIT)
        for task in late:
            task.cancel()

    def _close_if_idle(self) -> None:
        if self._retired and not self._users:
            self.connection.close()
