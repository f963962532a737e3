"""Plans that continue without the client that asked for them, and then wait for an answer. A plan changes no machine,
so they are kept in memory only."""

from __future__ import annotations

import asyncio
import itertools
import logging
import time
from collections import deque
from collections.abc import Callable, Collection, Coroutine
from typing import Any

from msgspec.structs import replace

from plasmatui.bmc.controller import BmcError
from plasmatui.engine.interfaces import ProblemError
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.store import Store
from plasmatui.model import wire
from plasmatui.model.access import role_of_order
from plasmatui.model.consequences import Reboot
from plasmatui.model.operation import Order, Plan, UnknownOrder
from plasmatui.model.order import BaseOrder, settings
from plasmatui.model.progress import estimate_of_plan
from plasmatui.text import clean_line

log = logging.getLogger(__name__)

MOST = 20
OUTPUT_LINES = 500
"""The last lines of a plan's output that are kept."""
LIFETIME = 24 * 3600.0
"""Seconds for which a finished plan waits for an answer."""

Show = Callable[[str], None]
Planner = Callable[[Show, Show], Coroutine[Any, Any, Plan]]
"""Makes a plan. It gets the functions that show its progress and a line of its output."""


class _Planning:
    """One plan in the making. Its progress goes to `show`."""

    def __init__(self, request: wire.PlanOrder, planner: Planner, show: Show) -> None:
        self.request = request
        self.show = show
        self.begin = time.time()
        self.progress = ""
        self.output: deque[str] = deque(maxlen=OUTPUT_LINES)
        self.kept = False
        self.task = asyncio.create_task(planner(self._progressed, self._printed), name="plan")

    def _progressed(self, text: str) -> None:
        self.progress = text
        self.show(text)

    def _printed(self, text: str) -> None:
        self.output.extend(clean_line(line) for line in text.splitlines())


class PendingPlans:
    """Makes all plans, and publishes in the store those that clients have asked it to keep."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._numbers = itertools.count(1)
        self._newest: dict[int, _Planning] = {}  # by client
        self._kept: dict[int, _Planning] = {}
        self._expiry: dict[int, asyncio.TimerHandle] = {}

    async def make(self, session: Session, request: wire.PlanOrder, planner: Planner, show: Show) -> Plan:
        """Return the plan. If the request is cancelled, so is the planning, unless it is kept."""
        if _is_meant(session, request):
            self.supersede(request.order, request.nodes, by=session.id.user)
        planning = self._newest[session.id.number] = _Planning(request, planner, show)
        try:
            return await asyncio.shield(planning.task)
        finally:
            if self._newest.get(session.id.number) is planning:
                del self._newest[session.id.number]
            if not planning.kept:
                planning.task.cancel()
                await asyncio.gather(planning.task, return_exceptions=True)

    async def keep(self, session: Session, _: int, body: wire.KeepPlan) -> wire.ReplyBody:
        planning = self._newest.get(session.id.number)
        if planning is None or planning.kept or planning.task.done():
            return wire.Done()
        self.supersede(planning.request.order, planning.request.nodes, by=session.id.user)
        if len(self._kept) >= MOST:
            raise ProblemError("refused", f"{MOST} plans are already pending. Confirm or cancel one of them first.")
        number = next(self._numbers)
        self._kept[number], planning.kept = planning, True
        planning.show = lambda text: self._update(number, progress=text)
        planning.task.add_done_callback(lambda task: self._finished(number, task))
        pending = wire.PendingPlan(
            number, planning.request, session.id.user, planning.begin, body.retry_of, planning.progress
        )
        self._store.set_pending((*self._store.pending, pending))
        return wire.PlanKept(pending)

    def supersede(self, order: Order | UnknownOrder, nodes: Collection[str], *, by: str | None = None) -> None:
        """Drop the plans of the same operation for these nodes, or for some of them. `by`: only those of this user."""
        for pending in self._store.pending:
            is_covered = set(pending.request.nodes).issubset(nodes)
            if is_covered and by in (None, pending.by) and _is_same_order(pending.request.order, order):
                self._forget(pending.number)

    def plan(self, number: int) -> Plan:
        """Return a finished plan. Raises `ProblemError` if there is none."""
        task = self._find(number).task
        if not task.done():
            raise ProblemError("busy", "The plan is not ready yet.")
        if (error := task.exception()) is not None:
            raise ProblemError("refused", _explained(error))
        return task.result()

    async def output(self, _: Session, __: int, body: wire.AskPlanOutput) -> wire.ReplyBody:
        return wire.PlanOutput(tuple(self._find(body.number).output))

    async def drop(self, _: Session, __: int, body: wire.DropPlan) -> wire.ReplyBody:
        self._forget(body.number)
        return wire.Done()

    async def close(self) -> None:
        """Stop all planning, and with it the programs that it runs."""
        tasks = [planning.task for planning in self._kept.values()]
        for number in list(self._kept):
            self._forget(number)
        await asyncio.gather(*tasks, return_exceptions=True)

    def _find(self, number: int) -> _Planning:
        if number not in self._kept:
            raise ProblemError("refused", "This plan was confirmed or cancelled meanwhile, or it has expired.")
        return self._kept[number]

    def _forget(self, number: int) -> None:
        if (planning := self._kept.pop(number, None)) is not None:
            planning.task.cancel()
        if (timer := self._expiry.pop(number, None)) is not None:
            timer.cancel()
        self._store.set_pending(tuple(each for each in self._store.pending if each.number != number))

    def _update(self, number: int, **fields: Any) -> None:
        pending = self._store.pending
        self._store.set_pending(tuple(replace(each, **fields) if each.number == number else each for each in pending))

    def _finished(self, number: int, task: asyncio.Task[Plan]) -> None:
        if task.cancelled() or number not in self._kept:
            self._forget(number)
            return
        self._expiry[number] = asyncio.get_running_loop().call_later(LIFETIME, self._forget, number)
        if (error := task.exception()) is not None:
            if not isinstance(error, ProblemError | BmcError):
                log.error("a pending plan failed", exc_info=error)
            self._update(number, end=time.time(), problem=clean_line(_explained(error)))
            return
        plan = task.result()
        taking = [node for node in plan.nodes if not node.skipped]
        self._update(
            number,
            end=time.time(),
            problem="" if taking else clean_line(plan.nodes[0].skipped),
            reboots=sum(node.consequences.reboots is Reboot.YES for node in taking),
            seconds=estimate_of_plan(plan).total,
        )


def _is_meant(session: Session, request: wire.PlanOrder) -> bool:
    """Whether a plan is made to be confirmed. One that somebody only reads must change nothing."""
    may_start = not session.read_only and session.role.covers(role_of_order(request.order))
    return may_start and (request.to_start or session.kind == "tui")


def _is_same_order(first: Order, second: Order | UnknownOrder) -> bool:
    """Whether two requests are for the same operation. Their options may differ, but their arguments may not: `power
    on` and `power off` are two operations."""
    if not isinstance(second, BaseOrder) or type(first) is not type(second):
        return False
    arguments = (each for each in settings(type(first)) if not each.options[0].flags)
    return all(each.of(first) == each.of(second) for each in arguments)


def _explained(error: BaseException) -> str:
    if isinstance(error, ProblemError):
        return error.problem.message
    if isinstance(error, BmcError):
        return error.message
    return f"The engine failed while it made the plan ({type(error).__name__}). Its log has the details."
