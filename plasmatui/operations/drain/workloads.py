"""The one loop that empties a node and returns it to service, for every operation and every workload."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, TypeVar

import msgspec

from plasmatui import units
from plasmatui.inventory.inventory import OwnCommand
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect
from plasmatui.model.words import StepResult
from plasmatui.operations.custom_commands import OwnJob
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.workloads.registry import Drain
from plasmatui.workloads.workload import MARGIN, Workload, WorkloadError, known, snapshot

T = TypeVar("T")

VMS: Final = "plasmavmc"

INTERVAL: Final = 1.0
MAX_INTERVAL: Final = 15.0
"""Most seconds between two rounds. The interval grows while nothing moves: a job may run for days."""

OUTAGE: Final = 300.0
"""Seconds for which a cluster may fail to answer: its only API server may be the node that reboots."""


class WasReady(msgspec.Struct):
    """A drain found the node empty and ready. `boot`: as in `WorkloadFacts`."""

    boot: str


def cordon_steps(node: str, site: Site, *, again: bool = False, off: bool = False) -> tuple[Step, ...]:
    """Return the steps of `empty`."""
    found = (step for each in site.workloads.of(node, again=again) if (step := each.steps(node)[0]))
    return tuple(step for step in found if not (off and step.service == VMS))


def uncordon_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps of `put_back`."""
    return tuple(step for each in reversed(site.workloads.of(node)) if (step := each.steps(node)[1]))


async def empty(
    work: NodeWork,
    together: frozenset[str],
    *,
    again: bool = False,
    off: bool = False,
    begin: Callable[[], None] = lambda: None,
) -> None:
    """Cordon the node in each of its workloads, and wait until it is empty there.

    Args:
        together: nodes that are drained at the same time.
        again: see `Workloads.of`.
        off: it runs nothing, so no VM is moved. Nor is it waited for: only a running node can confirm that its pods
            have ended.
        begin: called when the guard has let a step pass.

    Raises:
        NodeFailedError, NodeLeftError: the node stays cordoned.
    """
    loop = _Loop(work, together, off=off)
    for workload in work.site.workloads.of(work.node, loop.drain, again=again):
        if (step := workload.steps(work.node)[0]) is not None and not (off and step.service == VMS):
            await work.act(step.id, partial(loop.empty, workload, step, begin), stop=loop.stop)
            if loop.seen is not None and loop.seen.ready:
                work.keep(step.id, WasReady(loop.seen.boot), message="empty; it was ready")
            loop.seen = None


async def put_back(work: NodeWork, *, everywhere: bool = False) -> None:
    """Undo the cordons of this operation, or with `everywhere` all of ours. Other people's stay, and are named."""
    loop = _Loop(work, frozenset())
    for workload in reversed(work.site.workloads.of(work.node, loop.drain)):
        out, back = workload.steps(work.node)
        if back is not None and (everywhere or (out is not None and work.history.begun(out.id))):
            await work.act(back.id, partial(loop.put_back, workload, out, back), stop=loop.stop)


class _Loop:
    """Runs the cordon or uncordon step of one node. `seen` has the node's facts when it was found empty."""

    def __init__(self, work: NodeWork, together: frozenset[str], *, off: bool = False) -> None:
        self._off = off
        self.drain = Drain(together, self._run_hook, lambda text: work.update(message=text))
        self.seen: WorkloadFacts | None = None
        self._work = work
        self._job: OwnJob | None = None
        self._stopped = asyncio.Event()
        self._now = asyncio.get_running_loop().time

    def stop(self) -> None:
        self._stopped.set()
        if self._job is not None:
            self._job.stop()

    async def empty(self, workload: Workload, step: Step, begin: Callable[[], None]) -> None:
        work, end = self._work, self._now() + step.limit - MARGIN
        begin()
        most, last, moved = 0, 0, self._now()
        while True:
            facts = await self._change(None if self._off else workload, workload.cordon)
            if facts is None or not facts.count:
                self.seen = facts
                if facts is not None:
                    work.log(f"{workload.name}: empty")
                return
            if facts.count != last:
                most, last, moved = max(most, facts.count), facts.count, self._now()
            waiting = f"{facts.load} left: {facts.work[0]}"
            work.progress(waiting, 100.0 * (most - facts.count) / most)
            if self._now() >= end:
                text = f"{work.node}: {workload.name}: timed out after {units.age(step.limit - MARGIN)} with {waiting}"
                raise NodeFailedError("timeout", text, facts.work)
            await self._pause(min(INTERVAL + (self._now() - moved) / 10, MAX_INTERVAL, end - self._now()), waiting)

    async def put_back(self, workload: Workload, out: Step | None, back: Step) -> None:
        work = self._work
        drained = work.recall(out.id, WasReady) if out is not None else None
        rebooted = any(each.result is StepResult.DONE for each in work.history.having(Effect.STOPS_MACHINE))
        cluster = any(each.name == workload.name for each in work.site.workloads.clusters())
        end = self._now() + back.limit - MARGIN
        if rebooted and drained is not None:
            await self._until_registered(workload, drained.boot, end)
        elif cluster and any(each.service == workload.name for each in work.history.having(Effect.STARTS_SERVICE)):
            await self._until_registered(workload, "", end)
        facts = await self._change(workload if cluster else None, workload.uncordon)
        if facts is not None and facts.cordoned:
            work.update(message=f"it stays out of {workload.name}: {facts.state}")

    async def _until_registered(self, workload: Workload, before: str, end: float) -> None:
        """Wait until the cluster has seen the new boot. Until then its "ready" is that of the old one, and Slurm would
        set a node DOWN that was resumed before it registered."""
        while (facts := await self._status(workload)) is not None:
            if facts.ready and not (before and facts.boot == before):
                return
            waiting = f"{workload.name} does not report the node as ready yet: {facts.status}"
            self._work.progress(waiting)
            if self._now() >= end:
                raise NodeFailedError("service-unhealthy", f"{self._work.node}: {waiting}; it stays cordoned")
            await self._pause(2 * INTERVAL, waiting)

    async def _change(
        self, workload: Workload | None, change: Callable[[str], Awaitable[tuple[str, ...]]]
    ) -> WorkloadFacts | None:
        """Make a change, and return the facts in `workload` after it. Most rounds of a drain change nothing, and then
        read the cluster only once."""

        async def attempt() -> tuple[tuple[str, ...], WorkloadFacts | None]:
            with snapshot():
                done = await change(self._work.node)
                return done, await self._read(workload) if workload is not None and not done else None

        done, facts = await self._patiently(attempt)
        for line in done:
            self._work.log(line)
        return await self._status(workload) if workload is not None and done else facts

    async def _status(self, workload: Workload) -> WorkloadFacts | None:
        return await self._patiently(partial(self._read, workload))

    async def _read(self, workload: Workload) -> WorkloadFacts | None:
        facts = (await self._work.site.workloads.status(workload, (self._work.node,))).get(self._work.node)
        return facts and known(facts)

    async def _patiently(self, call: Callable[[], Awaitable[T]]) -> T:
        """Repeat a call while its cluster does not answer."""
        end = self._now() + OUTAGE
        while True:
            try:
                return await call()
            except WorkloadError as error:
                if error.lasting or self._now() >= end:
                    text = f"{self._work.node}: {error.message}"
                    raise NodeFailedError(error.id, text, error.evidence, error.remedy) from None
                self._work.progress(f"trying again: {error.message}")
                await self._pause(3 * INTERVAL, error.message)

    async def _pause(self, seconds: float, state: str) -> None:
        """Sleep. Raises `NodeLeftError` as soon as the operation is cancelled."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._stopped.wait()
        if self._work.left:
            raise NodeLeftError(f"{self._work.left}; {state}")
        self._stopped.clear()

    async def _run_hook(self, step: str, command: OwnCommand) -> None:
        self._job = OwnJob(self._work, step, command, "refused")
        if not await self._job.attach():
            await self._job.run()
