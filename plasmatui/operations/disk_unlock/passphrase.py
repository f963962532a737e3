"""Waits for a booting system whose disk may be encrypted. A passphrase prompt is answered, or holds the node."""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from typing import TYPE_CHECKING, Final

from plasmatui.inventory.disk_layouts import layout_of
from plasmatui.model.command import CommandError
from plasmatui.operations.disk_unlock.unattended_unlock import Unlocker, can_unlock, has_keys
from plasmatui.operations.runner.errors import LEAVE, STOP, NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.ssh import system

if TYPE_CHECKING:
    from plasmatui.remote.waiting import OnTry, Try

DISK_LOCKED: Final = "disk-locked"
GO_ON, NO_PROMPT = "continue", "failed"

_UNSEEN: Final = (
    "is not responding, and may be waiting for the passphrase of its disk (its console shows nothing from the initrd)"
)

PROMPT_GRACE: Final = 30.0
"""Seconds that a prompt may be shown before the node is held. Clevis answers it by itself, once the network is up."""

UNLOCK_GRACE: Final = 180.0
"""Seconds that a prompt may be shown while we try to unlock the disk. A switch port blocks for 30 s after the link
comes up (IEEE 802.1D), DHCP clients then repeat their request after up to 64 s (RFC 2131, 4.1), and large NICs load
firmware first."""


class _NeedsPersonError(Exception):
    """Ends a wait so that the node can be held. The message says what was seen."""


async def answers_while(work: NodeWork, answers: Coroutine[object, object, None], look: Callable[[], None]) -> None:
    """Wait until the machine answers, and check its boot whenever that changes.

    Raises: whatever `answers` or `look` raises.
    """
    waiting = asyncio.create_task(answers, name=f"ssh to {work.node}")
    try:
        while not waiting.done():
            look()
            news = asyncio.create_task(work.site.boots.news(work.node, 1.0), name=f"news of {work.node}")
            try:
                await asyncio.wait({waiting, news}, return_when=asyncio.FIRST_COMPLETED)
            finally:
                news.cancel()
        waiting.result()
    finally:
        waiting.cancel()
        await asyncio.gather(waiting, return_exceptions=True)


async def wait_for_system(
    work: NodeWork,
    timeout: float,
    *,
    other_than: str = "",
    look: Callable[[], None] = lambda: None,
    on_try: OnTry = lambda _: None,
) -> None:
    """Wait until the installed system answers on SSH, and open its disk on the way. The time for which the node is held
    does not count. For a boot that an operation has started, use `wait_for_boot`.

    Args:
        other_than: the id of the boot before. look: checks the boot, as in `answers_while`; not while it is locked.

    Raises:
        NodeFailedError: `DISK_LOCKED`: a person has ended the wait at the prompt; or what `look` raises.
        CommandError: it did not answer in time.
    """
    await _Wait(work, other_than, on_try).run(timeout, look)


async def while_unlocking(work: NodeWork, watch: Coroutine[object, object, None]) -> None:
    """Run `watch`, which follows the boot of a machine that was just restarted, and open its disk meanwhile."""
    prompted = asyncio.Event()

    def look() -> None:
        if (boot := work.site.boots.current(work.node)) is not None and boot.passphrase_prompt:
            prompted.set()

    async with in_background(Unlocker(work).run(prompted), f"unlock {work.node}"):
        await answers_while(work, watch, look)


@contextlib.asynccontextmanager
async def in_background(work: Coroutine[object, object, None], name: str) -> AsyncIterator[asyncio.Task[None]]:
    """Run a task for as long as the block lasts."""
    task = asyncio.create_task(work, name=name)
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.wait({task})
        if not task.cancelled():
            task.result()


class _Wait:
    def __init__(self, work: NodeWork, other_than: str, on_try: OnTry) -> None:
        self._on_try = on_try
        self._work = work
        self._other_than = other_than
        self._unlocker = Unlocker(work)
        self._down = asyncio.Event()
        self._prompted = asyncio.Event()
        self._prompted_at: float | None = None
        self._answers = False
        self._now = asyncio.get_running_loop().time

    async def run(self, timeout: float, look: Callable[[], None]) -> None:
        def look_unless_locked() -> None:
            if not self._is_locked():
                look()

        end = self._now() + timeout
        async with in_background(self._unlock(), f"unlock {self._work.node}"):
            while not self._answers:
                try:
                    await answers_while(self._work, self._wait_up(max(1.0, end - self._now())), look_unless_locked)
                    return
                except _NeedsPersonError as error:
                    seen, doubt = str(error), None
                except CommandError as error:
                    if not self._may_be_locked(error):
                        raise
                    seen, doubt = self._prompt_text(), error
                held_at = self._now()
                await self._hold(seen or _UNSEEN, None if seen else doubt, end - held_at)
                end += self._now() - held_at

    async def _unlock(self) -> None:
        await self._down.wait()  # the system that is shutting down would let a hook succeed
        await self._unlocker.run(self._prompted)

    async def _wait_up(self, timeout: float) -> None:
        def failed(attempt: Try) -> None:
            self._work.log_attempt(attempt.reason)
            self._on_try(attempt)
            if attempt.why is not None:
                self._down.set()

        await system(self._work).wait_up(timeout, other_than=self._other_than, on_try=failed)
        self._answers = True

    def _prompt_text(self) -> str:
        """Return in words that the node asks for its passphrase, or "" if nothing shows that."""
        boot = self._work.site.boots.current(self._work.node)
        if boot is not None and boot.passphrase_prompt and self._down.is_set():
            return f'is waiting for the passphrase of its disk ("{boot.passphrase_prompt}")'
        typed = self._prompted.is_set()  # the console has shown the prompt, and that the boot continued
        return "is waiting for the passphrase of its disk" if self._unlocker.rejected and not typed else ""

    def _is_locked(self) -> bool:
        """Whether the node asks for its passphrase. Raises `_NeedsPersonError` if nothing else will answer."""
        if not (seen := self._prompt_text()):
            self._prompted_at = None
            return False
        work = self._work
        if (boot := work.site.boots.current(work.node)) is not None and boot.passphrase_prompt:
            self._prompted.set()
        if self._prompted_at is None:
            self._prompted_at = self._now()
        tries = can_unlock(work.site.inventory(), work.node) and not self._unlocker.rejected
        if self._now() - self._prompted_at >= (UNLOCK_GRACE if tries else PROMPT_GRACE):
            raise _NeedsPersonError(seen)
        work.progress("unlocking its disk" if tries else "it is waiting for the passphrase of its disk")
        return True

    def _may_be_locked(self, error: CommandError) -> bool:
        """Whether a node that the wait has given up on is waiting at a prompt, or may do so where no console shows
        it."""
        if self._prompt_text():
            return True
        work, inventory = self._work, self._work.site.inventory()
        encrypted = layout_of(inventory, inventory.nodes[work.node]) == "luks" or has_keys(inventory, work.node)
        silent = not error.lasting
        boot = work.site.boots.current(work.node)
        watched = boot is not None and boot.number != work.former_boot and boot.programs_seen
        return encrypted and silent and self._down.is_set() and not watched and not self._unlocker.opened

    async def _hold(self, seen: str, doubt: Exception | None, patience: float) -> None:
        """Hold the node until it answers, its prompt is gone, or a person decides.

        Args:
            doubt: where no prompt was seen, the error to raise if the person finds none either.
            patience: seconds for which an operation with `--yes` stays held, since somebody may be at the console.
        """
        work, node = self._work, self._work.node
        failures = "".join(f" Unlocking failed: {reason}." for reason in self._unlocker.failures.values())
        failed = {NO_PROMPT: "say that its screen shows a failed boot"} if doubt else {}
        question = (
            f"{node} {seen}.{failures} Type the passphrase on its console: plasmatui console {node}. The operation "
            "will then continue automatically, without touching the power"
        )
        work.update(patient_until=time.time() + patience)
        async with in_background(self._release(), f"watch the prompt of {node}"):
            answer = await work.ask(question, {GO_ON: "keep waiting", **failed, **LEAVE}, undisturbed=True)
        work.update(patient_until=0.0)
        self._prompted_at = None
        if self._answers:
            return
        if answer == STOP:
            raise NodeFailedError(DISK_LOCKED, f"{node} {seen}. It was left unchanged.{failures}")
        if answer == NO_PROMPT and doubt:
            raise doubt

    async def _release(self) -> None:
        asked = bool(self._prompt_text())

        def look() -> None:
            if asked and not self._prompt_text():
                self._work.answer(GO_ON)

        with contextlib.suppress(CommandError):  # the wait that follows reports it
            await answers_while(self._work, self._wait_up(math.inf), look)
        self._work.answer(GO_ON)
