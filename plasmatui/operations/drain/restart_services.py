"""Restarts the services that an operation stopped, if the node could not be taken out of service completely."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable
from typing import Final

from plasmatui.model.event import LifecycleChanged
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect
from plasmatui.model.words import Lifecycle
from plasmatui.operations.runner.errors import NodeCancelledError, NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import PollLoop
from plasmatui.operations.runner.ssh import system_host
from plasmatui.remote.retrying import run_with_retries

RESTART_SERVICES_STEP = "start-again"
SYSTEMCTL_TIMEOUT: Final = 60.0
HEALTHY_TIMEOUT: Final = 60.0
"""Seconds to wait until the restarted services are healthy."""

POLL_INTERVAL: Final = 1.0


def restart_services_step(node: str, units: Iterable[str]) -> Step:
    """Return the step that starts the services again."""
    return Step(
        RESTART_SERVICES_STEP,
        "If the drain fails, start the stopped services again",
        f"ssh {node} systemctl start {' '.join(units)}",
        HEALTHY_TIMEOUT + SYSTEMCTL_TIMEOUT * 3,
        precondition="a step failed or was cancelled, or a raft group is unhealthy without the node",
        effect=Effect.STARTS_SERVICE,
        repeatable=True,
    )


@contextlib.asynccontextmanager
async def restart_services_on_failure(work: NodeWork) -> AsyncIterator[None]:
    """Wrap the steps that take a node out of service. If they fail or are cancelled, start the stopped services
    again, and add the node's state to the error.

    Raises:
        NodeFailedError, NodeCancelledError: the errors of the enclosed steps.
    """
    try:
        if work.history.was_started_earlier(RESTART_SERVICES_STEP):
            text = f"{work.node}: the engine was restarted before the node was out of service"
            raise NodeFailedError("uncertain", text)
        yield
    except NodeFailedError as error:
        raise NodeFailedError(
            error.id, f"{error.message}{await _restart_and_describe(work)}", error.evidence, error.remedy
        ) from None
    except NodeCancelledError as error:
        raise NodeCancelledError(f"{error}{await _restart_and_describe(work)}") from None


async def _restart_and_describe(work: NodeWork) -> str:
    """Start the services that this operation stopped. Return text about the node's state to append to an error message,
    or "" if the node was not changed."""
    if not work.history.has_begun_drain() and not work.history.stopped_services():
        return ""
    if work.machine_faults and not work.history.stopped_services():  # nothing runs on it, and `undrain` cannot help yet
        return ""
    stopped = work.history.stopped_services()
    text = "none of its services was stopped"
    if stopped:
        with work.defer_cancel():
            try:
                await work.run_change_step(RESTART_SERVICES_STEP, lambda: _start_services(work, stopped))
                text = f"{', '.join(stopped)} were started again"
            except NodeFailedError as error:
                text = f"{', '.join(stopped)} may still be stopped ({error.message})"
                if not work.site.state(work.node).is_drained:  # monitoring would take them for failed services
                    work.record_event(LifecycleChanged(Lifecycle.DRAINING, ("cordoned",)))
    facts = work.site.state(work.node).facts.workloads
    open_ = [each.service for each in facts if each.kind in ("kubernetes", "slurm") and not each.cordoned]
    gets = f"may still get new work from {' and '.join(open_)}" if open_ else "gets no new work"
    return f"; {text}, and the node {gets}. To put it back into service, run `plasmatui undrain {work.node}`."


async def _start_services(work: NodeWork, services: tuple[str, ...]) -> None:
    """Start the services, and wait for a limited time until they are healthy.

    Raises:
        CommandError: the node does not answer, or a service does not start.
    """
    from plasmatui.cluster.health import HealthChecks
    from plasmatui.cluster.services import shown_started, start_steps

    host, clients = system_host(work), work.site.cluster()
    steps = start_steps(services, work.site.inventory())
    for step in steps:
        await run_with_retries(host, ("systemctl", "reset-failed", "--", step.unit), timeout=SYSTEMCTL_TIMEOUT)
        await run_with_retries(host, ("systemctl", "start", "--", step.unit), timeout=SYSTEMCTL_TIMEOUT, check=True)
    checks = HealthChecks(clients)
    end = asyncio.get_running_loop().time() + HEALTHY_TIMEOUT
    for step in steps:
        async for _ in PollLoop(POLL_INTERVAL, end - asyncio.get_running_loop().time()):
            if (seen := await shown_started(clients, checks, work.node, step.service)).ok is not False:
                break
            work.show_progress(seen.message)
        work.log(seen.message)
