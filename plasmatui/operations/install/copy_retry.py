"""Repeats the copy of a system whose connection has broken. nix adds each path as a whole, and skips what is there."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Final

from plasmatui.model.command import CommandError
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork

if TYPE_CHECKING:
    from plasmatui.remote.host import Host
    from plasmatui.remote.waiting import Try

RECONNECT_TIMEOUT: Final = 90.0
"""Seconds for the node to answer again. Spanning tree blocks a port for up to 50 s after a change (IEEE 802.1D)."""

_OF_THE_CONNECTION: Final = ("install-copy-failed", "ssh-lost", "ssh-refused", "ssh-timeout")


async def _always() -> bool:
    return True


async def with_retry(
    work: NodeWork,
    step: str,
    host: Host,
    copy: Callable[[], Awaitable[None]],
    is_harmless: Callable[[], Awaitable[bool]] = _always,
) -> None:
    """Run `copy`, and again as often as the step declares. `is_harmless` is asked once the node answers again."""
    while True:
        try:
            await copy()
            return
        except (NodeFailedError, CommandError) as error:
            is_lasting = isinstance(error, CommandError) and error.lasting
            if is_lasting or error.id not in _OF_THE_CONNECTION:
                raise
            may_go_on = await _answers_again(work, host) and await is_harmless()
            if not may_go_on or not work.retry(step, error.message):
                raise


async def _answers_again(work: NodeWork, host: Host) -> bool:
    def report(attempt: Try) -> None:
        if work.left:
            raise NodeLeftError(f"{work.left}; its copy had been interrupted")
        work.progress(f"the copy was interrupted; waiting for SSH: {attempt.reason}")

    try:
        await host.wait_up(RECONNECT_TIMEOUT, on_try=report)
    except CommandError:
        return False
    return True
