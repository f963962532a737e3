"""Follows a node whose installer runs by itself: shows its progress, holds it at a dialog, and detects when it is
dead."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Final

from plasmatui.model.boot import BootTimeline
from plasmatui.model.words import Power
from plasmatui.operations.install.installer_dialogs import Screen, read_screen
from plasmatui.operations.power.boot_goals import iso_still_tries
from plasmatui.operations.power.boot_wait import why_stopped
from plasmatui.operations.runner.errors import STOP, NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls

STILL: Final = 45.0
"""Seconds after which an unchanged dialog counts as waiting for input. The longest prompt known to continue by itself
is GRUB's menu after a failed boot: 30 s (GRUB_RECORDFAIL_TIMEOUT in Debian's and Ubuntu's /etc/grub.d/00_header). The
rest is for the readings of the console. A hold that comes too early ends when the console changes."""

DEAD: Final = 2 * STILL
"""Seconds without output after which an installer that has stopped or lost power counts as dead. A dialog is detected
sooner, because a person can still answer it."""

INTERVAL: Final = 5.0
"""Seconds between two readings of the console."""

TAIL: Final = 32768
"""Bytes of a console that are read: some whole screens with their colours."""

WAIT: Final = "wait"
"""Answer that lets the operation keep waiting at a dialog."""


def switched_off_error(work: NodeWork) -> NodeFailedError:
    text = (
        f"{work.node} is off. Change its answer file so that the installer sends its report and then reboots, instead "
        "of switching off"
    )
    return NodeFailedError("installer-failed", text)


class Follower:
    """Monitors an unattended installer during one step.

    Args:
        if_left: the state of the node if a person gives up at a dialog.
    """

    def __init__(self, work: NodeWork, if_left: str) -> None:
        self._work = work
        self._if_left = if_left
        self._screen = Screen()
        self._output = b""
        self._asked = False
        self._read = 0.0
        self._moved = self._alive = time.monotonic()

    async def follow(
        self, boot: BootTimeline | None, doing: str, *, installing: bool = False, over: Callable[[], bool] = bool
    ) -> None:
        """Check the node once, then wait a moment.

        Args:
            doing: what is known besides the boot.
            installing: errors of the boot count only if they halt it, since an installer prints and overcomes many.
            over: whether the step's goal is reached, which ends a hold.

        Raises:
            NodeFailedError: the boot has stopped, or the machine is off.
            NodeLeftError: a person gave up at a dialog.
        """
        work = self._work
        span = boot.stages[-1] if boot is not None and boot.stages else None
        stage = span.stage.words if span else ""
        work.progress("; ".join(filter(None, (doing, stage))), span.percent if span else None)
        await self.hold_at_dialog(over)
        off = work.site.state(work.node).power.value is Power.OFF
        stopped = boot is not None and (boot.halted if installing else boot.outcome == "stopped")
        if not off and (boot is None or not stopped or self._screen.title or iso_still_tries(work, boot)):
            self._alive = time.monotonic()
        elif time.monotonic() - self._alive >= DEAD:
            if off or boot is None:
                raise switched_off_error(work)
            raise why_stopped(work, boot)
        await work.site.boots.news(work.node, 1.0)

    async def hold_at_dialog(self, over: Callable[[], bool]) -> None:
        """Hold the node if its console is waiting at a dialog. For `over` and the error, see `follow`."""
        if time.monotonic() - self._read >= INTERVAL:
            await self._read_console()
        if self._screen.title and not self._asked and time.monotonic() - self._moved >= STILL:
            await self._hold(over)
            self._alive = time.monotonic()

    async def _read_console(self) -> bool:
        """Return whether the console shows something new."""
        self._read = time.monotonic()
        output = await self._work.site.console(self._work.node, self._work.history.begun("power-up"), TAIL)
        if output == self._output:
            return False
        self._alive = time.monotonic()
        self._output, screen = output, await asyncio.to_thread(read_screen, output)
        if moved := screen.has_moved_since(self._screen):
            self._screen, self._moved, self._asked = screen, time.monotonic(), False
        return moved

    async def _hold(self, over: Callable[[], bool]) -> None:
        work, self._asked = self._work, True
        title = self._screen.title
        watching = asyncio.create_task(self._end_hold(over), name=f"dialog of {work.node}")
        try:
            answer = await work.ask(
                f'{work.node}: its installer is waiting for input at "{title}". Answer it there (plasmatui console '
                f"{work.node}), and the operation will continue automatically",
                {WAIT: "keep waiting", STOP: "give up"},
            )
        finally:
            watching.cancel()
            await asyncio.gather(watching, return_exceptions=True)
        if answer == STOP:
            raise NodeLeftError(f'left at "{title}"; {self._if_left}')

    async def _end_hold(self, over: Callable[[], bool]) -> None:
        try:
            async for _ in Polls(INTERVAL):
                if over() or await self._read_console():
                    return
        finally:  # also after an error, which the step then meets itself
            self._work.answer(WAIT)
