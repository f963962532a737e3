"""Handle the requests about operations: plan, start, cancel, hold, release, retry, and step output."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import msgspec

from plasmatui.engine.identity.node_files import NodeFiles
from plasmatui.engine.interfaces import ProblemError, known_nodes
from plasmatui.engine.operations.failed_operations import FailedOperations
from plasmatui.engine.operations.incompatible_operations import Withheld
from plasmatui.engine.operations.pending_plans import PendingPlans, Show
from plasmatui.engine.operations.step_logs import OperationLogs
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.notes_and_locks import MarkRequests
from plasmatui.engine.state.store import Store
from plasmatui.journal.journal import Journal
from plasmatui.model import wire
from plasmatui.model.access import role_of_order
from plasmatui.model.hazards import HazardKind
from plasmatui.model.operation import NodeRecord, OperationRecord, Order, Pace, Plan
from plasmatui.model.retries import failed_nodes, order_again, order_of_retry, plan_of_retry
from plasmatui.model.rows import summarized
from plasmatui.model.system import EditConflictError, flake_of
from plasmatui.model.words import Role
from plasmatui.operations.runner.flake_locking import builds, with_flake, with_nix_path
from plasmatui.operations.runner.runner import Runner, StoppingError, UnknownOperationError

MAX_RECORDS = 10_000
"""Most operations in one answer."""

ACTING = (
    wire.StartOrder,
    wire.CancelOperation,
    wire.HoldOperation,
    wire.ReleaseOperation,
    wire.RetryOperation,
    wire.KeepPlan,
    wire.DropPlan,
    wire.DismissOperation,
)

Handler = Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]


@contextlib.asynccontextmanager
async def _refusing_conflicts(*moved: str) -> AsyncIterator[None]:
    try:
        yield
    except EditConflictError as error:
        raise ProblemError("refused", " ".join((*moved, str(error)))) from None


class OperationRequests:
    """Answers the requests about operations.

    Args:
        cluster: the cluster's name. Typing it overrides the quorum guard.
        refresh: reads the inventory again if it changed on disk. Raises `ProblemError` if it is invalid.
    """

    def __init__(
        self,
        store: Store,
        runner: Runner,
        withheld: Withheld,
        journal: Journal,
        logs: OperationLogs,
        marks: MarkRequests,
        cluster: Callable[[], str],
        refresh: Callable[[], Awaitable[bool]],
        pending: PendingPlans,
        failed: FailedOperations,
        files: NodeFiles,
        note_skipped: Callable[[OperationRecord, tuple[str, ...]], None],
    ) -> None:
        self._note_skipped = note_skipped
        self._files = files
        self._pending = pending
        self._store = store
        self._runner = runner
        self._withheld = withheld
        self._journal = journal
        self._logs = logs
        self._marks = marks
        self._cluster = cluster
        self._refresh = refresh
        self._attached: dict[int, list[int]] = {}  # by client: its operations
        self.handlers: dict[type, Handler] = {
            wire.PlanOrder: self._plan,
            wire.KeepPlan: pending.keep,
            wire.AskPlan: self._pending_plan,
            wire.AskPlanOutput: pending.output,
            wire.DropPlan: pending.drop,
            wire.DismissOperation: failed.dismiss,
            wire.StartOrder: self._start,
            wire.CancelOperation: self._cancel,
            wire.HoldOperation: self._hold,
            wire.ReleaseOperation: self._release,
            wire.RetryOperation: self._retry,
            wire.ListOperations: self._operations,
            wire.AskOperationLog: self._log,
        }

    def left(self, session: Session) -> None:
        """Withdraw the operations of a client that has gone, as far as they still wait for other operations."""
        for number in self._attached.pop(session.id.number, ()):
            self._runner.take_back(number, session.id.user, session.id.origin)

    def _started(self, session: Session, record: OperationRecord, *, attached: bool) -> wire.OperationReply:
        nodes = [row.node for row in record.nodes]
        self._files.end_doubts(nodes)
        self._pending.supersede(record.order, nodes)
        if attached:
            self._attached.setdefault(session.id.number, []).append(record.number)
        return wire.OperationReply(record)

    async def _plan(self, session: Session, number: int, body: wire.PlanOrder) -> wire.ReplyBody:
        async def planner(progress: Show, output: Show) -> Plan:
            await self._refresh()
            nodes = self._known(body.nodes)
            await self._marks.refresh()
            shown = None if body.unattended else progress
            order = with_nix_path(body.order, session.nix_path)
            read_only = session.read_only or session.role is Role.VIEWER
            if builds(order) and not body.to_start and await self._files.original() is not None:
                read_only = True  # somebody tries out a copy of the inventory
            writes = not read_only and (body.to_start or builds(order))
            moved = await self._files.move() if writes else []
            async with _refusing_conflicts(*moved):
                plan = await self._runner.plan(
                    order,
                    nodes,
                    body.pace,
                    body.choice,
                    shown,
                    retry=body.retry,
                    output=output,
                    read_only=read_only,
                    by=session.id.user,
                    origin=session.id.origin,
                )
            files = (*moved, *await self._files.warnings(nodes))
            return msgspec.structs.replace(plan, notes=(*files, *plan.notes), files=files)

        def show(text: str) -> None:
            session.item(number, wire.PlanProgress(text))

        plan = await self._pending.make(session, body, planner, show)
        return wire.PlanReply(self._marks.with_locks(plan, session, to_start=body.to_start))

    async def _pending_plan(self, session: Session, _: int, body: wire.AskPlan) -> wire.ReplyBody:
        await self._marks.refresh()
        plan = await self._runner.judged_again(self._pending.plan(body.number))
        return wire.PlanReply(self._marks.with_locks(plan, session, to_start=False))

    @_refusing_conflicts()
    async def _start(self, session: Session, _: int, body: wire.StartOrder) -> wire.ReplyBody:
        await self._refresh()
        nodes = self._known(body.nodes)
        override = self._overridden(body)
        await self._marks.refresh()
        self._marks.refuse(session, nodes, break_lock=body.break_lock)
        await self._put_files_in_place(body.order, nodes)
        order = with_nix_path(body.order, session.nix_path, planned=body.order)
        if changed := await self._changed(session, body, order, nodes, body.pace):
            return changed
        order = await self._runner.with_lock(order, nodes)
        number = await self._runner.next_number()
        try:
            record = self._runner.start(
                order,
                nodes,
                session.id.user,
                body.pace,
                override=override,
                overridden=body.override,
                origin=session.id.origin,
                break_lock=body.break_lock,
                number=number,
                bases=body.bases,
                unattended=body.unattended,
            )
        except StoppingError:
            raise _stopping() from None
        self._note_skipped(record, body.skipped)
        return self._started(session, record, attached=body.attached)

    async def _put_files_in_place(self, order: Order, nodes: tuple[str, ...]) -> None:
        await self._files.move()
        if builds(order):
            await self._files.require_moved(nodes)
        await self._files.save_host_keys()

    async def _changed(
        self,
        session: Session,
        body: wire.StartOrder | wire.RetryOperation,
        order: Order,
        nodes: tuple[str, ...],
        pace: Pace | None,
        failed: tuple[NodeRecord, ...] = (),
    ) -> wire.PlanChanged | None:
        """Return the new plan if the one that a request names no longer holds."""
        bases = {node: body.bases[node] for node in nodes if node in body.bases} if body.bases else {}
        differences = await self._runner.differences(order, bases, failed)
        if not differences:
            return None
        progress = None if body.unattended else lambda _: None
        plan = await self._runner.plan(
            order, nodes, pace, progress=progress, retry=bool(failed), by=session.id.user, origin=session.id.origin
        )
        result = f"refused: the plan has changed: {'; '.join(differences)}"
        self._store.audit(session.id.user, "", plan.cli, result, origin=session.id.origin)
        return wire.PlanChanged(self._marks.with_locks(plan, session, to_start=False), differences)

    async def _cancel(self, session: Session, _: int, body: wire.CancelOperation) -> wire.ReplyBody:
        user, origin = session.id.user, session.id.origin
        if body.number in self._withheld.numbers and not body.nodes:
            return wire.OperationReply(await self._withheld.cancel(body.number, user, origin))
        if body.nodes:
            taking = {node.node for node in (await self._record(body.number)).nodes}
            if strange := [node for node in body.nodes if node not in taking]:
                raise ProblemError("unknown-node", f"operation {body.number} has no node {strange[0]}")
        try:
            return wire.OperationReply(self._runner.cancel(body.number, user, origin, body.nodes))
        except UnknownOperationError:
            raise self._not_running(body.number) from None

    async def _hold(self, session: Session, _: int, body: wire.HoldOperation) -> wire.ReplyBody:
        try:
            return wire.OperationReply(self._runner.hold(body.number, session.id.user, session.id.origin))
        except UnknownOperationError:
            raise self._not_running(body.number) from None

    async def _release(self, session: Session, _: int, body: wire.ReleaseOperation) -> wire.ReplyBody:
        self._check_order(session, await self._record(body.number))
        try:
            record = self._runner.release(body.number, session.id.user, body.node, body.answer, session.id.origin)
        except UnknownOperationError:
            raise self._not_running(body.number) from None
        if record is None:
            raise ProblemError("refused", self._why_not(body))
        return wire.OperationReply(record)

    def _check_order(self, session: Session, record: OperationRecord) -> None:
        """Check the user's role: continuing or retrying an operation needs the same role as starting it.

        Raises:
            ProblemError: "role": this user may not start it.
        """
        needed = role_of_order(record.order)
        if not session.role.covers(needed):
            text = f"operation {record.number}: {record.cli}"
            self._store.audit(
                session.id.user,
                "",
                text,
                f"refused: needs the role {needed}",
                origin=session.id.origin,
                operation=record.number,
            )
            raise ProblemError("role", f"{text}: needs the role {needed}; {session.id.user} is {session.role} here")

    def _known(self, nodes: tuple[str, ...]) -> tuple[str, ...]:
        return known_nodes(nodes, self._store.nodes)

    def _why_not(self, body: wire.ReleaseOperation) -> str:
        record = self._store.operations.get(body.number)
        nodes = {node.node: node for node in record.nodes} if record is not None else {}
        node = nodes.get(body.node)
        if node is None:
            return f"operation {body.number} has no node {body.node}"
        if not node.answers:
            return f"{body.node} is not waiting for an answer in operation {body.number}"
        return f"{body.node} takes one of these answers: {', '.join(node.answers)}. {node.whole_question}"

    @_refusing_conflicts()
    async def _retry(self, session: Session, _: int, body: wire.RetryOperation) -> wire.ReplyBody:
        await self._refresh()
        override = self._overridden(body)
        record = await self._record(body.number)
        self._check_order(session, record)
        if isinstance(order := order_again(record), str):
            raise ProblemError("refused", order)
        if not record.state.ended:
            raise ProblemError("refused", f"operation {body.number} has not ended")
        if not (failed := failed_nodes(record)):
            raise ProblemError("refused", f"operation {body.number} has no failed node to retry")
        nodes = self._known(tuple(node.node for node in failed))
        await self._marks.refresh()
        self._marks.refuse(session, nodes, break_lock=body.break_lock)
        await self._put_files_in_place(order, nodes)
        order = with_flake(order, flake_of(body.planned))  # the flake may have been fixed since the first try
        order = with_nix_path(order_of_retry(order, body.planned, body.bases or {}), session.nix_path, body.planned)
        if changed := await self._changed(session, body, order, nodes, record.pace, failed):
            plan = plan_of_retry(changed.plan, {node.node: node for node in failed}, record.number)
            return msgspec.structs.replace(changed, plan=plan)
        record = msgspec.structs.replace(record, order=await self._runner.with_lock(order, nodes))
        number = await self._runner.next_number()
        try:
            again = self._runner.retry(
                record,
                session.id.user,
                override=override,
                overridden=body.override,
                origin=session.id.origin,
                break_lock=body.break_lock,
                number=number,
                bases=body.bases,
                unattended=body.unattended,
            )
            return self._started(session, again, attached=body.attached)
        except StoppingError:
            raise _stopping() from None

    async def _operations(self, _: Session, __: int, body: wire.ListOperations) -> wire.ReplyBody:
        limit = max(1, min(body.limit, MAX_RECORDS))
        if body.summaries:
            kept = await self._journal.summaries(limit, body.number, body.before)
        else:
            kept = await self._journal.operations(limit, body.number, body.before)
        records = {record.number: record for record in kept}
        for number in self._store.operations:
            if number == body.number or (not body.number and number < (body.before or 1 << 62)):
                record = self._store.operations[number]
                if body.summaries:
                    records[number] = summarized(record)
                elif number not in records or not records[number].state.ended:
                    records[number] = record
        newest = sorted(records.values(), key=lambda record: record.number, reverse=True)
        return wire.Operations(tuple(newest[:limit]), self._store.pending)

    async def ended(self) -> dict[int, OperationRecord]:
        """Return the whole records of the ended operations that the store has summaries of."""
        found: dict[int, OperationRecord] = {}
        asked: set[int] = set()
        # More may end while the journal is read.
        while missing := {n for n in self._store.operations if self._store.operations.header(n).state.ended} - asked:
            asked |= missing
            for number in missing:
                found |= {record.number: record for record in await self._journal.operations(1, number)}
        return found

    async def _log(self, _: Session, __: int, body: wire.AskOperationLog) -> wire.ReplyBody:
        if self._store.operations.row(body.number, body.node) is None:
            found = await self._journal.operations(1, body.number, nodes=(body.node,))
            if not any(record.nodes for record in found):
                await self._record(body.number)
                raise ProblemError("unknown-node", f"operation {body.number} has no node {body.node}")
        return wire.OperationLog(*await self._logs.read(body.number, body.node, body.offset))

    async def _record(self, number: int) -> OperationRecord:
        record = self._store.operations.get(number)
        if record is None or record.partial:
            record = next(iter(await self._journal.operations(1, number)), None)
        if record is None:
            raise ProblemError("refused", f"there is no operation {number}. `plasmatui ops list` shows the operations.")
        return record

    def _not_running(self, number: int) -> ProblemError:
        if number in self._withheld.numbers:
            return ProblemError("refused", f"operation {number}: {self._store.operations[number].held}")
        return ProblemError("refused", f"operation {number} is not running. `plasmatui ops list` shows which are.")

    def _overridden(self, body: wire.StartOrder | wire.RetryOperation) -> bool:
        """Check the names of a request's overrides. Return whether it overrides all guards."""
        known = self._runner.guarded_workloads()
        if strange := [name for name in body.override if name not in (*known, HazardKind.BUSY)]:
            names = ", ".join(known) or "this inventory has none"
            text = (
                f"--override takes `{HazardKind.BUSY}`, or the name of a Kubernetes, Slurm or Ceph service ({names}), "
                f"not {strange[0]!r}"
            )
            raise ProblemError("refused", f"{text}; the quorum guard needs --override-quorum CLUSTER")
        typed = body.override_quorum
        if typed and typed != self._cluster():
            raise ProblemError(
                "refused",
                f"to override the quorum guard, give the cluster's name, which is {self._cluster()!r} and not "
                f"{typed!r}",
            )
        return bool(typed)


def _stopping() -> ProblemError:
    return ProblemError("refused", "the engine is stopping, so it accepts no new work")
