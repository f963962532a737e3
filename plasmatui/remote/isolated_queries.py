"""Run several queries on a node, so that one that hangs does not cost the answers of the others."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from plasmatui.model.command import CommandError, Completed
from plasmatui.remote.batch import run_batch
from plasmatui.remote.facts import sudo_for_reading
from plasmatui.text import clean_line, last_lines
from plasmatui.trace import surprises

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

QUERY_TIMEOUT: Final = 15.0
"""Seconds for one query."""

MAX_PARALLEL_QUERIES: Final = 4
"""Half of a connection's channels, because ending a program that hangs needs another one."""


async def run_isolated_queries(host: Host, programs: Sequence[Sequence[str]]) -> list[Completed | None]:
    """Return the result of each program, None for one that hangs. They may run twice, and without sudo if the node
    refuses it.

    `timeout` on the node would not do: it waits for its child, and no signal ends a program that waits for a dead disk.

    Raises:
        CommandError: the connection fails.
    """
    sudo = sudo_for_reading(host)
    try:
        return [*await run_batch(host, programs, timeout=QUERY_TIMEOUT, sudo=sudo)]
    except CommandError as error:
        if error.id != "ssh-timeout":
            raise
    results: list[Completed | None] = [None] * len(programs)
    slots = asyncio.Semaphore(MAX_PARALLEL_QUERIES)

    async def ask(index: int) -> None:
        async with slots:
            with contextlib.suppress(CommandError):
                results[index] = await host.run(programs[index], timeout=QUERY_TIMEOUT, sudo=sudo)

    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(4 * QUERY_TIMEOUT):
            await asyncio.gather(*map(ask, range(len(programs))))
    return results


def output_of(done: Completed | None) -> str:
    return "" if done is None else done.out.decode(errors="replace")


def why_failed(program: str, done: Completed | None) -> str:
    """Say why a result of `run_isolated_queries` is of no use."""
    if done is None:
        return f"{program} did not answer within {QUERY_TIMEOUT:g} s"
    if done.status == 0:
        origin = surprises.not_understood(done.out, f"the output of {program}")
        return f"the output of {program} is not understood{origin}"
    last_line = last_lines(done.err or done.out)[-1:]
    return clean_line(": ".join((f"{program} ended with status {done.status}", *last_line)), 200)
