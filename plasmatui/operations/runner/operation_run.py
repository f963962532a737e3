"""Runs one operation: starts nodes at the allowed pace until all have ended. A failed node does not stop the others."""

from __future__ import annotations

import asyncio
import time
from collections import Counter, deque
from collections.abc import Collection
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec

from plasmatui.bmc.controller import BmcError
from plasmatui.model.event import OperationTouched
from plasmatui.model.operation import (
    Basis,
    NodeRecord,
    OperationRecord,
    Pace,
    PowerOrder,
    RollbackOrder,
    ServiceHistory,
    Step,
)
from plasmatui.model.phases import ended
from plasmatui.model.retries import kept_steps
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import OperationState, PowerAction
from plasmatui.operations.kind import Leaves
from plasmatui.operations.kind_registry import kind_of, order_of, word_of
from plasmatui.operations.runner.console_typing import without_own_typing
from plasmatui.operations.runner.context import OperationContext
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.flake_locking import building_from
from plasmatui.operations.runner.inserted_iso import eject_at_end, has_iso
from plasmatui.operations.runner.node_claims import Access, Claim, Pause, booted_until, is_touched
from plasmatui.operations.runner.node_in_use import times_served
from plasmatui.operations.runner.node_lending import Claimant, Sharing
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.pacing import Budget, Starts
from plasmatui.operations.runner.plan_contract import WIPED, Contract, running_of
from plasmatui.operations.runner.rollout import OneAtATime, Turns, Waves
from plasmatui.operations.runner.site_access import Site

BATCH: Final = 64
"""Number of nodes to start before the event loop runs other tasks."""


@dataclass
class _Wait:
    """A node that has waited for other operations. `boot`: as it was then. `last`: the highest of their numbers."""

    boot: tuple[str, str]
    last: int = 0


class Run:
    """One operation of the runner.

    Args:
        record: the steps in it are those of an earlier run.
        resumed: an earlier engine started this operation.
    """

    def __init__(
        self,
        record: OperationRecord,
        site: Site,
        sharing: Sharing,
        budget: Budget,
        *,
        resumed: bool,
    ) -> None:
        self.header = msgspec.structs.replace(record, nodes=(), size=len(record.nodes))
        self.task: asyncio.Task[None] | None = None
        site = without_own_typing(site, record.by, record.origin, until=record.begin)
        self._site = site = building_from(site, order_of(record))
        self._sharing = sharing
        self._budget = budget
        self._resumed = resumed
        self._begun = frozenset(node.node for node in record.nodes if node.steps)
        self._order = order_of(record)
        self._kind = kind_of(self._order)
        self._contract = Contract(self._order, site, len(record.nodes))
        self._index = {node.node: place for place, node in enumerate(record.nodes)}
        self.peers = frozenset(self._index)
        self._claimant = Claimant(self._order, self.peers)
        self._waits: dict[str, _Wait] = {}
        self._at_gate: set[str] = set()
        self._paced = False  # the pace has held a node back
        self._lent: set[str] = set()  # since they were last reserved
        self._states = Counter(node.state for node in record.nodes)
        racks = {node.name: node.rack for node in site.inventory().nodes.values()}
        waves = self._waves(())
        self._turns = Turns(waves, self._regroup if self._kind.canary else None)
        failed = (node.node for node in record.nodes if node.state is OperationState.FAILED and node.disturbed)
        self._one_at_a_time = OneAtATime(next(failed, ""))
        untried = {node.node for node in record.nodes if node.state.ended and not node.disturbed}
        turn = {node: number for number, wave in enumerate(waves, 1) for node in wave if node not in untried}
        self._nodes = [msgspec.structs.replace(node, wave=node.wave or turn.get(node.node, 0)) for node in record.nodes]
        self._unstarted = deque(self._index)
        pace = Pace(len(record.nodes)) if waves else record.pace  # nodes that take turns are all started at once
        self._starts = Starts(pace, racks)
        self._works: dict[str, NodeWork] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._disturbed: set[str] = set()
        self._states_before: dict[str, str] = {}
        self._left_in_drive: dict[str, str] = {}  # why an ISO was not ejected, by node
        self._leave = ""
        self._stopped = False
        self._news = asyncio.Event()
        self._open = asyncio.Event()
        if not record.held:
            self._open.set()

    @property
    def record(self) -> OperationRecord:
        """The operation with all of its nodes. This takes time in proportion to their number, unlike `header`."""
        return msgspec.structs.replace(self.header, nodes=tuple(self._nodes))

    def _waves(self, without: Collection[str]) -> Waves:
        nodes = tuple(node for node in self._index if node not in without)
        return self._kind.waves(self._order, nodes, self._site) if self._kind.waves is not None else ()

    def _regroup(self, without: Collection[str]) -> Waves:
        """Return the waves without some nodes. Once a node was disrupted, the records keep their numbers."""
        waves = self._waves(without)
        if not any(node.disturbed for node in self._nodes):
            turn = {node: number for number, wave in enumerate(waves, 1) for node in wave}
            for node in [each for each in self._nodes if each.wave != turn.get(each.node, 0)]:
                if (work := self._works.get(node.node)) is not None:
                    work.update(wave=turn.get(node.node, 0))
                else:
                    self._keep(msgspec.structs.replace(node, wave=turn.get(node.node, 0)))
        return waves

    def publish(self) -> None:
        """Publish the results that are known at the start, and take the nodes that it may have."""
        number = self.header.number
        for index, node in enumerate(self._nodes):
            if node.state.ended:
                continue
            if self._had_it_last(node):
                self._sharing.pass_to(node.node, self)
            elif (claim := self._claim(node)).holder:
                self._nodes[index] = self._queued(node, claim)
        self._set_state()
        self._site.ledger.changed(self.record)
        for node in self._nodes:
            if not node.behind:
                self._touch(node)
            if node.state.ended:
                self._turns.ended(node)
            elif self._was_disturbed(node):
                self._disturbed.add(node.node)
                self._site.guard.resume(node.node, number)

    def _had_it_last(self, node: NodeRecord) -> bool:
        """Whether this operation was at work on a node when the engine ended, although an earlier one has it, too."""
        if not self._resumed or not node.steps or node.steps[-1].effect is Effect.QUEUES:
            return False
        return self._sharing.is_untouched(node.node)

    def _was_disturbed(self, node: NodeRecord) -> bool:
        """Whether an earlier run of this operation disrupted the node, which may still be out of service."""
        if not self._resumed or not node.steps:
            return False
        try:
            steps = self._kind.steps(self._order, node.node, self._site)
        except (BmcError, KeyError):
            return True  # unknown, so assume that it was
        begun = {step.id for step in node.steps}
        return any(step.disruptive and step.id in begun for step in steps)

    def unended(self) -> tuple[str, ...]:
        """Return the nodes that have not ended."""
        return tuple(node.node for node in self._nodes if not node.state.ended)

    def has_begun(self, node: str) -> bool:
        """Whether any step was started for a node, by this engine or an earlier one."""
        return node in self._works or node in self._begun

    def finishes(self, node: str) -> bool:
        """Whether the node's part has gone too far for a lock to stop it."""
        return not self._works[node].stops_at_lock if node in self._works else is_touched(self.row(node))

    # --- for `Sharing` --------------------------------------------------------------------------------------------

    def row(self, node: str) -> NodeRecord:
        return self._nodes[self._index[node]]

    def pause(self, node: str) -> Pause:
        work = self._works.get(node)
        if self.header.held and (work is None or node in self._at_gate):
            return Pause.HELD
        if work is None:
            slow = self._kind.resumes or self.header.pace.stagger > 0  # else its turn comes within seconds
            return Pause.PACE if slow and self._paced and node not in self._begun else Pause.NONE
        return Pause.GUARD if work.waits_for_guard else Pause.NONE

    def lent(self, node: str, borrower: OperationRecord) -> None:
        self._lent.add(node)
        if node in self._works:
            self._works[node].interruptions += 1
        elif isinstance(self._order, PowerOrder) and kind_of(order_of(borrower)).powers:
            self._end(_cancelled(self.row(node), f"the later operation {borrower.number} took its place"))
            self.wake()

    def got(self, node: str) -> None:
        self._touch(self.row(node))

    # --- requests -------------------------------------------------------------------------------------------------

    def wake(self) -> None:
        """Check again which nodes may start, because something changed."""
        self._news.set()

    def cancel(self, reason: str) -> None:
        """Start nothing more, and interrupt what can be interrupted safely."""
        if self._leave:
            return
        self._leave = reason
        self._interrupt(self.unended(), reason)
        self._open.set()

    def cancel_nodes(self, nodes: Collection[str], reason: str) -> None:
        """Cancel some nodes, as `cancel` does for all. Where nodes depend on each other, as in a restore, the others
        stop too."""
        unended = [node for node in self.unended() if node in nodes]
        if self._order.turns(1):
            for node in unended:
                self._turns.withdraw(node)
        self._interrupt(unended, reason)

    def _interrupt(self, nodes: Collection[str], reason: str) -> None:
        for name in nodes:
            if name in self._works:
                self._works[name].leave(reason)
            else:
                self._end(_cancelled(self._nodes[self._index[name]], f"{reason} before it started"))
        self.wake()

    def hold(self, reason: str) -> None:
        """Start nothing more until `release`."""
        self._open.clear()
        self.header = msgspec.structs.replace(self.header, held=reason)
        self._set_state()
        self._site.ledger.changed(self.header)
        self._sharing.wake()

    def release(self) -> None:
        """Continue after `hold`."""
        self.header = msgspec.structs.replace(self.header, held="")
        self._set_state()
        self._site.ledger.changed(self.header)
        self._open.set()
        self.wake()

    def answer(self, node: str, answer: str) -> bool:
        """Pass on a person's answer for a held node. Return False if the node asks nothing or does not accept this
        answer."""
        work = self._works.get(node)
        return work is not None and work.answer(answer)

    def stop(self) -> None:
        """Stop, because the engine stops."""
        if not self._kind.resumes:
            self.cancel("the engine was stopped")
            return
        self._stopped = True
        for work in self._works.values():
            work.suspend()
        self._open.set()
        self.wake()

    # --- the run --------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Start nodes at the allowed pace until all have ended."""
        try:
            while not self._stopped:
                self._news.clear()
                pause = self._start_ready()
                if not self._unended:
                    break
                try:
                    async with asyncio.timeout(pause):
                        await self._news.wait()
                except TimeoutError:
                    pass
            if self._tasks:
                await asyncio.wait(self._tasks)
            await self._eject_rest()
        except asyncio.CancelledError:
            for task in self._tasks:
                task.cancel()
            if self._tasks:
                await asyncio.wait(self._tasks)
            raise
        finally:
            if not self._stopped:
                self._finish()

    def _start_ready(self) -> float | None:
        """Start every node that may start now. Return the seconds until another one may, or None if that depends on
        an event."""
        begun = 0
        passed: list[str] = []
        try:
            while self._unstarted:
                node = self._nodes[self._index[self._unstarted[0]]]
                if node.state is OperationState.WAITING:
                    pause = max(self._starts.wait(), self._budget.wait() if self._kind.downloads else 0.0)
                    self._paced |= pause > 0 or self._starts.full or not self._starts.fits(node.node)
                    if self._leave or not self._open.is_set() or self._starts.full:
                        return None
                    if pause > 0 or begun == BATCH:
                        return pause
                    if self._starts.fits(node.node) and self._lock(node):
                        self._start(node)
                        begun += 1
                    else:
                        passed.append(node.node)
                self._unstarted.popleft()
            return None
        finally:
            self._unstarted.extendleft(reversed(passed))

    def _lock(self, node: NodeRecord) -> bool:
        """Take a node. While another operation has it, show that in its record, or end it if waiting has no point."""
        name, had = node.node, self._sharing.holder(node.node) == self.header.number
        claim = self._claim(node)
        if claim.access is Access.WAITS:
            if node.behind != claim.holder:
                self._keep(self._queued(node, claim))
            return False
        if claim.access is Access.CUTS_IN:
            why = f"{name}: operation {claim.holder} began to wait for this machine after the command was run"
            self._void(node, why)
        elif claim.access is Access.REFUSED:
            self._end(msgspec.structs.replace(node, state=OperationState.FAILED, error="refused", message=claim.text))
        elif self._has_booted(name) and not self._locked(name):
            self._void(node, f"{name} has booted since the command was run")
        elif self._is_back_in_service(node):
            self._void(node, f"{name} has been put into service since the retry was confirmed")
        else:
            if name in self._waits:
                self._keep(msgspec.structs.replace(node, message="", behind=0, basis=self._rebased(node)))
            if not had:
                self.got(name)
            return True
        return False

    def _claim(self, node: NodeRecord) -> Claim:
        cuts_into = node.basis.awaited if node.basis is not None else 0
        return self._sharing.take(self._claimant, node.node, self, cuts_into=cuts_into)

    def _queued(self, node: NodeRecord, claim: Claim) -> NodeRecord:
        wait = self._waits.setdefault(node.node, _Wait(self._boot(node.node)))
        wait.last = max(wait.last, claim.holder)
        return msgspec.structs.replace(node, message=claim.text, behind=claim.holder)

    def _rebased(self, node: NodeRecord) -> Basis | None:
        """Return the basis of a node that has waited. The system that it got from the operations which its plan named
        is no surprise, except to a rollback, which has chosen its target by the system before."""
        basis = node.basis
        if basis is None or self._waits[node.node].last > basis.behind or isinstance(self._order, RollbackOrder):
            return basis
        return msgspec.structs.replace(basis, running=basis.running and running_of(self._site.state(node.node)))

    def _is_back_in_service(self, node: NodeRecord) -> bool:
        """Whether the steps that a retry has kept have ended while it waited."""
        if not self.header.retry_of or not node.steps or node.planned:
            return False
        service = ServiceHistory(times_served(node.node, self._site.memory))
        return not kept_steps(self._contract.steps_of(node.node), node, service)

    def _has_booted(self, node: str) -> bool:
        """Whether a power command is obsolete, because the node has booted since. A machine that boots by itself counts
        only if the command has waited for another operation: one in a boot loop must not escape every command."""
        if not isinstance(self._order, PowerOrder) or self._order.action is PowerAction.ON:
            return False
        if self._sharing.last_boot(node)[0] > self.header.begin:
            return True
        marks = zip(self._waits[node].boot, self._boot(node), strict=True) if node in self._waits else ()
        return any(before and now and before != now for before, now in marks)

    def _boot(self, node: str) -> tuple[str, str]:
        """Return what tells this boot of a node from others: its number and its id, each "" if it is not known."""
        boot, system = self._site.boots.current(node), self._site.state(node).facts.system
        current = system is not None and (boot is None or system.at >= (boot.begin or 0.0))
        return str(boot.number) if boot is not None else "0", system.boot_id if system is not None and current else ""

    def _void(self, node: NodeRecord, why: str) -> None:
        text = f"{why}, so nothing was done. Run the command again if it is still needed."
        self._end(msgspec.structs.replace(node, state=OperationState.FAILED, error="refused", message=text))

    def _start(self, node: NodeRecord) -> None:
        node = self._nodes[self._index[node.node]]
        try:
            steps = self._kind.steps(self._order, node.node, self._site)
        except BmcError as error:  # the node's BMC was removed from the inventory meanwhile
            self._end(msgspec.structs.replace(node, state=OperationState.FAILED, error=error.id, message=error.message))
            return
        except KeyError:
            text = f"{node.node} is no longer in the inventory. Put it back, and run `plasmatui engine reload`."
            self._end(msgspec.structs.replace(node, state=OperationState.FAILED, error="unknown-node", message=text))
            return
        if self._kind.downloads:
            self._budget.spend(self._site.boots.boot_bytes(node.node), self.header.pace.bandwidth)
        if locked := self._locked(node.node):
            self._end(msgspec.structs.replace(node, state=OperationState.FAILED, error="locked", message=locked))
            return
        self._states_before[node.node] = self._site.ledger.standing(node.node)
        self._starts.begin(node.node)
        self._lent.discard(node.node)
        served = times_served(node.node, self._site.memory)
        work = self._work(msgspec.structs.replace(node, planned=len(steps), served=served), steps)
        self._works[node.node] = work
        task = asyncio.create_task(self._node(work), name=f"operation {self.header.number}: {node.node}")
        self._tasks.add(task)
        task.add_done_callback(self._node_ended)

    def _locked(self, node: str) -> str:
        """Return why a waiting node is not started: a user has locked it since. Nodes that were already started are
        finished."""
        record = self.header
        if record.break_lock or node in self._begun:
            return ""
        return self._site.locked((node,), record.origin)

    def _work(self, node: NodeRecord, steps: tuple[Step, ...]) -> NodeWork:
        record = self.header
        context = OperationContext(
            record.number,
            record.mark,
            word_of(self._order),
            record.by,
            record.override,
            self.peers,
            bool(record.retry_of),
            record.origin,
            record.pace,
            self._turns,
            self._kind.absence,
            keep=self._keep,
            show=self._show,
            intent=self._site.ledger.intent,
            gate=partial(self._gate, node.node),
            regain=partial(self._regain, node.node),
            held=lambda: not self._open.is_set(),
            contract=self._contract,
            unattended=record.unattended,
            overridden=frozenset(record.overridden),
            break_lock=record.break_lock,
            revives=self._kind.revives,
            decides=self._kind.decides,
            urgent=self._kind.urgent,
            is_rollout=self._kind.is_rollout,
            one_at_a_time=self._one_at_a_time,
        )
        return NodeWork(node, steps, self._site, context, disturbed=node.node in self._disturbed)

    async def _gate(self, node: str) -> None:
        if self._open.is_set():
            return
        self._at_gate.add(node)
        self._sharing.changed(node)
        try:
            await self._open.wait()
        finally:
            self._at_gate.discard(node)

    async def _regain(self, node: str) -> tuple[Step, ...] | None:
        """Wait while the node is lent to another operation. See `OperationContext.regain`."""
        if node not in self._lent:
            return None
        while node in self._lent:
            had = self._sharing.holder(node) == self.header.number
            if self._sharing.take(self._claimant, node, self).holder:
                await self._sharing.news()
                continue
            if not had:
                self.got(node)
            self._lent.discard(node)
            if held := await self._site.coordinator.hold(node, self.header):
                raise NodeFailedError("locked", held)
        try:
            return self._kind.steps(self._order, node, self._site)
        except (BmcError, KeyError):  # the comparison with the plan says that the entry has changed
            return None

    async def _node(self, work: NodeWork) -> None:
        try:
            if held := await self._site.coordinator.hold(
                work.node, self.header, resumed=self._resumed and work.node in self._begun
            ):
                work.update(state=OperationState.FAILED, error="locked", message=held)
            else:
                await work.run(self._act)
        finally:
            del self._works[work.node]
            self._starts.end(work.node)
            if work.destroyed:
                self._site.memory.put(WIPED + work.node, self.header.mark.encode())
            if self._stopped:
                self._sharing.release(work.node, self.header.number)
            else:
                self._end(work.whole)

    async def _act(self, work: NodeWork) -> None:
        """Do the node's part, and then empty its virtual CD. If the engine stops, the next one does that."""
        try:
            await self._kind.act(work, self._order)
        except Exception:
            await self._eject(work)
            raise
        await self._eject(work)

    async def _eject(self, work: NodeWork) -> None:
        with work.uncancelled():
            if problem := await eject_at_end(self._site, work.node, self.header):
                self._left_in_drive[work.node] = problem

    async def _eject_rest(self) -> None:
        """Empty the drives of the nodes that an earlier engine began, and that ended without running again."""
        if self._resumed and not self._stopped:
            nodes = [node for node in self._begun if has_iso(self._site, node, self.header)]
            problems = await asyncio.gather(*(eject_at_end(self._site, node, self.header) for node in nodes))
            for node, problem in zip(nodes, problems, strict=True):
                self._keep(_with_problem(self.row(node), problem))

    def _node_ended(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        self.wake()
        if not task.cancelled() and (error := task.exception()) is not None:
            task.get_loop().call_exception_handler(
                {"message": f"{task.get_name()} failed", "exception": error, "task": task}
            )

    # --- the record -----------------------------------------------------------------------------------------------

    @property
    def _unended(self) -> int:
        return sum(count for state, count in self._states.items() if not state.ended)

    def _put(self, node: NodeRecord) -> None:
        index = self._index[node.node]
        self._states[self._nodes[index].state] -= 1
        self._states[node.state] += 1
        self._nodes[index] = node

    def _keep(self, node: NodeRecord) -> None:
        self._put(node)
        self._site.ledger.row(self.header.number, self._index[node.node], node)
        before = self.header
        self._set_state()
        if self.header is not before:
            self._site.ledger.changed(self.header)
        self._sharing.changed(node.node)

    def _show(self, node: NodeRecord) -> None:
        self._put(node)
        self._site.ledger.progress(self.header.number, node)

    def _set_state(self) -> None:
        """Mark the operation as held if it is held as a whole, or if every unfinished node waits for a person."""
        asks = 0 < self._unended == self._states[OperationState.HELD]
        state = OperationState.HELD if self.header.held or asks else OperationState.RUNNING
        if state is not self.header.state:
            self.header = msgspec.structs.replace(self.header, state=state)

    def _end(self, node: NodeRecord) -> None:
        self._site.guard.leave(node.node, self.header.number)
        may_have_offer = self._kind.downloads or any(step.phase is Phase.BOOT for step in node.steps)
        if may_have_offer and node.steps:  # here, since a node may end without running again
            from plasmatui.operations.runner.boot_offers import withdraw

            node = _with_problem(node, withdraw(self._site.inventory(), node.node, self.header.mark))
        node = _with_problem(node, self._left_in_drive.pop(node.node, ""))
        node = msgspec.structs.replace(node, basis=None, behind=0, phases=ended(node.phases))
        self._keep(node)
        self._audit_end(node)
        self._turns.ended(node)
        self._touch(node)
        ends_off = self._kind.leaves(self._order) is Leaves.OFF
        self._sharing.release(node.node, self.header.number, 0.0 if ends_off else booted_until(node, time.time()))
        self._site.coordinator.released()

    def _audit(self, node: str, result: str, before: str = "", after: str = "") -> None:
        record = self.header
        self._site.ledger.audit(
            record.by,
            node,
            f"{record.cli} (operation {record.number})",
            result,
            origin=record.origin,
            operation=record.number,
            before=before,
            after=after,
        )

    def _audit_end(self, node: NodeRecord) -> None:
        """Write to the audit log what the operation did to a node: what it says it changes, or else the node's
        state."""
        state_before = self._states_before.pop(node.node, "")
        before, after = (
            (node.before, node.after) if node.before else (state_before, self._site.ledger.standing(node.node))
        )
        self._audit(node.node, f"{node.state}{': ' if node.message else ''}{node.message}", before, after)

    def _touch(self, node: NodeRecord) -> None:
        number, row = self.header.number, msgspec.structs.replace(node, steps=(), phases=(), basis=None)
        self._site.ledger.tell(node.node, f"operation {number}", OperationTouched(number, row))

    def _finish(self) -> None:
        for node in self._nodes:
            if not node.state.ended:
                self._end(_cancelled(node, "the engine was stopped before this node's turn"))
        state = outcome(tuple(self._nodes), cancelled=bool(self._leave) or self._kind.waves is None)
        self.header = msgspec.structs.replace(self.header, state=state, end=time.time(), held="")
        self._site.ledger.changed(self.header)
        done = sum(node.state is OperationState.DONE for node in self._nodes)
        result = f"{state}: {done} of {len(self._nodes)} nodes done"
        self._audit("", result)


def outcome(nodes: tuple[NodeRecord, ...], *, cancelled: bool) -> OperationState:
    """Return the state of an operation whose nodes have all ended. `cancelled`: nodes were left unfinished because a
    person cancelled, not because another node failed."""
    states = {node.state for node in nodes}
    first = (OperationState.CANCELLED, OperationState.FAILED)
    for state in first if cancelled else reversed(first):
        if state in states:
            return state
    return OperationState.DONE


def _with_problem(node: NodeRecord, problem: str) -> NodeRecord:
    return msgspec.structs.replace(node, message=f"{node.message}; {problem}".removeprefix("; ")) if problem else node


def _cancelled(node: NodeRecord, text: str) -> NodeRecord:
    return msgspec.structs.replace(node, state=OperationState.CANCELLED, error="cancelled", message=text)
