"""Stops one service of a node while its data is copied or replaced, and always starts it again."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from plasmatui.inventory.inventory import Service
from plasmatui.operations.backup.node_data import is_active
from plasmatui.operations.backup.streams import Copying
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.ssh import system
from plasmatui.text import clean_line
from plasmatui.trace import private

STOP_LIMIT: Final = 300.0
START_LIMIT: Final = 300.0
SERVICE_LIMIT: Final = 600.0
"""Seconds for a service and its raft group to become healthy again."""

PACE: Final = 0.5

MISSED_PACE: Final = 3.0
MISSED: Final = 3
"""Number of consecutive checks that find the raft group without a majority before a stopped service is started
again."""


async def stop(work: NodeWork, service: Service, first: Callable[[], Awaitable[None]]) -> None:
    """Run the step `stop-NAME`, after a last check by `first`. The guard is asked for each service, because another
    service of the node may have just restarted.

    Raises: as `NodeWork.act`.
    """
    unit = service.unit_name

    async def do() -> None:
        await first()
        host = system(work)
        await host.run(("systemctl", "stop", "--", unit), limit=STOP_LIMIT, check=True)
        if await is_active(host, unit):
            raise NodeFailedError("service-unhealthy", f"{work.node}: {unit} failed to stop")

    async def stopped() -> bool:
        return not await is_active(system(work), unit)

    await work.act(f"stop-{service.name}", do, seen=stopped)


async def while_stopped(work: NodeWork, service: Service, copying: Copying) -> None:
    """Copy the data of a stopped service, as long as its raft group keeps its majority.

    Raises: as `Copying.run`.
    """
    if not service.raft or work.overridden:
        await copying.run()
        return
    watch = asyncio.create_task(_give_up_when_missed(work, service.name, copying), name=f"group of {service.name}")
    try:
        await copying.run()
    finally:
        watch.cancel()
        await asyncio.gather(watch, return_exceptions=True)


async def _give_up_when_missed(work: NodeWork, group: str, copying: Copying) -> None:
    from plasmatui.cluster.members import read_group
    from plasmatui.cluster.services import led_without

    missed = 0
    await asyncio.sleep(MISSED_PACE)
    async for _ in Polls(MISSED_PACE):
        seen = led_without(await read_group(work.site.cluster(), group), work.node)
        if (missed := 0 if seen.ok else missed + 1) == MISSED:
            break
    copying.give_up(seen.message)


async def start(work: NodeWork, service: Service, between: Callable[[], Awaitable[None]] | None = None) -> None:
    """Run the steps `start-NAME`, those of `between`, and `see-NAME`. They cannot be cancelled.

    Raises:
        NodeFailedError: "service-unhealthy": the service does not become healthy again.
    """
    unit = service.unit_name

    async def do() -> None:
        host = system(work)
        await host.run(("systemctl", "reset-failed", "--", unit), limit=START_LIMIT)
        ran = await host.run(("systemctl", "start", "--", unit), limit=START_LIMIT)
        if ran.status != 0:
            raise await _does_not_start(work, unit)

    async def started() -> bool:
        return await is_active(system(work), unit)

    with work.uncancelled():
        await work.act(f"start-{service.name}", do, seen=started)
        if between is not None:
            await between()
        await work.look(f"see-{service.name}", lambda: wait_healthy(work, service))


async def wait_healthy(work: NodeWork, service: Service) -> None:
    """Wait until a service is healthy and back in its raft group. If it cannot be queried, its unit must be active.

    Raises:
        NodeFailedError: "service-unhealthy".
    """
    from plasmatui.cluster.health import HealthChecks
    from plasmatui.cluster.services import shown_started

    clients = work.site.cluster()
    checks = HealthChecks(clients)
    async for _ in Polls(PACE, SERVICE_LIMIT * 0.95):
        shown = await shown_started(clients, checks, work.node, service.name)
        if shown.ok is not False:
            work.log(shown.message)
            return
        work.progress(shown.message)
        state = await system(work).run(("systemctl", "is-active", "--", service.unit_name), limit=START_LIMIT)
        if state.out.strip() == b"failed":
            raise await _does_not_start(work, service.unit_name)
    raise NodeFailedError("service-unhealthy", f"{work.node}: {shown.message}", (shown.message,))


async def _does_not_start(work: NodeWork, unit: str) -> NodeFailedError:
    argv = ("journalctl", "--output=cat", "--lines=6", "--no-pager", f"--unit={unit}")
    output = (await system(work).run(argv, limit=START_LIMIT)).out.decode(errors="replace").splitlines()
    lines = tuple(private.quote("", clean_line(line, 300)) for line in output if line.strip())
    return NodeFailedError("service-unhealthy", f"{work.node}: {unit} failed to start", lines)
