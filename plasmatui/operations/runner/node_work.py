"""Runs one node's part of an operation: journals each step before and after, applies timeouts, cancels and resumes.

All that a step reports passes here on its way to journal, audit, log and clients, and is cleaned here.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import shutil
import time
from collections import Counter, deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final, TypeVar, cast

import msgspec

from plasmatui.base import sent
from plasmatui.bmc.controller import BmcError, Controller
from plasmatui.model.command import CommandError
from plasmatui.model.event import Payload
from plasmatui.model.failed import may_have_lost_machine
from plasmatui.model.operation import Basis, NodeRecord, Step, StepRecord
from plasmatui.model.phases import Phases
from plasmatui.model.step import Effect, Phase, record_of
from plasmatui.model.system import flake_of
from plasmatui.model.words import OperationState, StepResult
from plasmatui.operations.runner.checked_bmc import CheckedBmc
from plasmatui.operations.runner.confirmed_down import is_seen_down
from plasmatui.operations.runner.context import OperationContext
from plasmatui.operations.runner.errors import (
    AGAIN,
    DONE,
    LAST_PRINTED,
    LEAVE,
    STOP,
    NodeFailedError,
    NodeLeftError,
    NotNeededError,
    unfinished,
)
from plasmatui.operations.runner.guard_check import LONG, PATIENCE, STOPPED_PATIENCE, GuardCheck
from plasmatui.operations.runner.hazard_check import HazardCheck
from plasmatui.operations.runner.lost_machine import find_machine_fault
from plasmatui.operations.runner.plan_recheck import TurnCheck
from plasmatui.operations.runner.precondition import Premise
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.step_history import History, last_of_each
from plasmatui.operations.runner.writable_records import unwritable
from plasmatui.remote.fence import fenced
from plasmatui.text import clean_line, clean_text, clean_value
from plasmatui.trace.recording import Cause, caused_by

T = TypeVar("T")

PROGRESS_PACE: Final = 0.5
"""Seconds between two reports of a step's progress."""

MAX_SENT: Final = 100
"""Different commands of one step that the audit gets."""

_ENDS_PREMISE: Final = (Effect.INTERRUPTS, Effect.STOPS_MACHINE, Effect.POWERS_ON, Effect.STARTS_SERVICE)
"""After such a step, the node's state is our own doing."""

_QUOTING: Final = frozenset({"message", "evidence", "question"})
"""Fields of a record that may quote the output of a program."""


async def _not_done() -> bool:
    return False


class _Sent:
    """The commands that one step has sent, each once: a drain repeats its own for hours."""

    def __init__(self) -> None:
        self._commands: dict[str, None] = {}

    def add(self, command: str) -> None:
        if len(self._commands) < MAX_SENT:
            self._commands[command] = None

    def take(self) -> str:
        commands, self._commands = self._commands, {}
        return "; ".join(commands) + ("; ..." if len(commands) == MAX_SENT else "")


class NodeWork:
    """Runs the steps of one node. The operation modules (power, boot, install ...) work with it.

    Args:
        steps: the node's planned steps; `look` and `act` take them by id. The runner releases the guard.
        record: its steps are those of an earlier run (before the engine restarted, or of the operation that is
            retried).
        disturbed: the guard already counts the node as lost.

    Attributes:
        former_boot: number of the boot that this run's last power command or reboot ended; 0: none; None: unknown.
        destroyed: this run has begun a step that destroys data.
        interruptions: how often the node was lent to another operation.
        waits: how often a guard, a hold, another operation or a question has made the node wait.
    """

    def __init__(
        self,
        record: NodeRecord,
        steps: tuple[Step, ...],
        site: Site,
        context: OperationContext,
        *,
        disturbed: bool = False,
    ) -> None:
        self.node = record.node
        self.site = site
        self.record = msgspec.structs.replace(record, steps=())
        self.number = context.number
        self.by = context.by
        self.history = History(last_of_each(record.steps), lambda: self.record.steps)
        self._context = context
        self._plan(steps)
        self.interruptions = 0
        self.waits = 0
        self._premise: Premise | None = None
        self._compared: object = None  # the circumstances of the last comparison with the plan
        self._before_waiting: str | None = None
        self._reported = 0.0
        self._said = self._risk = self._attempt = ""
        self._printed: deque[str] = deque(maxlen=LAST_PRINTED)  # by the current step
        self._task: asyncio.Task[None] | None = None
        self._acting = False  # a step that changes the machine is running
        self._stop: Callable[[], None] | None = None
        self._leave = ""
        self._committed = self._for_good = False
        self._suspended = False
        self._answer: asyncio.Future[str] | None = None
        self._may_stop = False  # a cancel answers the open question, even if the node's part is committed
        self._limit: asyncio.Timeout | None = None
        self.mark = context.mark
        self.peers = context.peers
        self.again = context.again
        self.pace = context.pace
        self.turns = context.turns
        self.flake = flake_of(context.contract.order)
        self.netboot: str = getattr(context.contract.order, "netboot", "")  # the image that was chosen for the boot
        self.former_boot: int | None = None
        self.destroyed = False
        self.machine_faults: dict[str, str] = {}  # the finding behind each error that the machine has caused
        self._met: set[str] = set()
        self._retries: Counter[str] = Counter()
        self._sent = _Sent()
        self._check = TurnCheck(self.node, site, context, self._ask_about_difference)
        self._untouched = not any(self.history.was_begun(step.id) for step in steps if step.disruptive or step.destroys)
        self._guard = GuardCheck(
            self.node,
            site.guard,
            context,
            taken=disturbed,
            gate=self._may_go_on,
            must_finish=lambda: self._committed,
            say=self.say_waiting,
        )
        self.hazards = HazardCheck(self, context)
        self.one_at_a_time = context.one_at_a_time

    def _plan(self, steps: tuple[Step, ...]) -> None:
        self._steps = {step.id: step for step in steps}
        self._phases = Phases(
            steps,
            functools.partial(self.site.ledger.usual, self._context.word),
            self.site.inventory().policy.phase_times,
        )
        self._switching = [step for step in steps if step.phase is Phase.SWITCH and self._context.contract.on_system]

    # --- for the operations ----------------------------------------------------------------------------------------

    async def look(self, id_: str, do: Callable[[], Awaitable[T]]) -> T:
        """Run a planned step that changes nothing. It is repeated after a restart, and if it failed while this host was
        suspended or paused.

        Raises:
            NodeFailedError: the machine or service refused, cannot be reached, or did not answer in time.
            NodeLeftError: the operation was cancelled.
        """
        assert not self._steps[id_].effect.changes, f"the step {id_} changes the node, so it needs `act`"
        while True:
            started = await self._begin(self._steps[id_])
            try:
                result = await self._perform(started, do, acts=False)
            except NodeFailedError:
                if not self.site.stood_still(started.begin):
                    raise
            else:
                self._end(started, StepResult.DONE, "")
                return result

    async def act(
        self,
        id_: str,
        do: Callable[[], Awaitable[object]],
        *,
        seen: Callable[[], Awaitable[bool | None]] | None = None,
        stop: Callable[[], None] | None = None,
        restores: bool = False,
        value: str = "",
    ) -> None:
        """Run a planned step that changes the machine. It is audited and never run twice. If it is disruptive, the
        guard is asked right before it, each time. Before the first such step the node is compared with the plan. It is
        held while a hazard blocks it (`hazard_check.py`). After any wait, all these checks are made again, and so is
        that of `provided`.

        Args:
            seen: checks whether an interrupted step took effect. True: it did. False: it certainly did nothing. None:
                unknown, so a person is asked. The check may take as long as the step itself, if the work still runs
                elsewhere. A step that is `repeatable` needs none.
            stop: asks a long step to end when the operation is cancelled. `do` then raises `NodeLeftError` and says
                what it leaves behind. Without `stop`, a cancel waits until the step ends.
            restores: the step restores the node's earlier state, which is allowed even without a majority.
            value: JSON that the step's record has from its beginning, for whoever finds the step interrupted.

        Raises: as `look`.
        """
        step = self._steps[id_]
        assert step.effect.changes, f"the step {id_} declares no effect"
        if seen is None and step.repeatable:
            seen = _not_done
        self._stop = stop
        prior = None if id_ in self._met else self.history.before(id_)
        self._met.add(id_)
        if (step.disruptive or step.destroys) and not restores:
            do = self._confirmed(step, do)
        if prior is None and step.destroys and self.history.went_beyond(id_, tuple(self._steps)):
            # The step must have run, but its record is lost or has an unknown name: a person decides.
            prior, seen = record_of(step, time.time()), None
        if prior is not None and prior.result in (StepResult.DONE, StepResult.SKIPPED):
            self.update(steps=(*self.record.steps, prior))
            return
        while True:
            interrupted = prior is not None and prior.result in (None, StepResult.UNCERTAIN)
            if prior is not None and interrupted and await self._settle(step, prior, seen, value):
                if step.disruptive:
                    self._guard.resume()
                return
            checked = self._circumstances()
            switches = step in self._switching and not self._has_begun(self._switching)
            await self.check_records()
            self.spare_own_host(id_)
            if self._context.contract.to_bmc and not self._has_begun(self._steps.values()):
                with self._cancellable():
                    await self._check.before_bmc()
            await self._check_hazards(step)
            waits = self.waits
            if step.disruptive:
                await self._pass_guard(step, restores=restores)
            elif step.destroys or switches or (self._untouched and checked != self._compared):
                await self.check_plan()
            await self._open_gate()
            if checked != self._circumstances() or waits != self.waits or await self._renew_premise(step):
                prior = None
                continue
            if step.destroys and not restores:
                self.check_identity()
            started = await self._begin(step, value=value)
            self._untouched &= not (step.disruptive or step.destroys)
            if step.effect in _ENDS_PREMISE:
                self._premise = None
            if step.destroys and not self.destroyed:
                self.destroyed = True
                self._context.contract.wiped(self.node)
            try:
                with self._effect(step):
                    await self._perform(started, do, acts=True)
                break
            except NodeFailedError:
                prior = self.record.steps[-1]
                lost = prior.result is StepResult.UNCERTAIN
                if seen is None or not lost or not self.site.stood_still(started.begin):
                    raise
        self._end(started, StepResult.DONE, "")
        self._audit(step, "done")

    @contextlib.contextmanager
    def provided(self, why_not: Callable[[], Awaitable[str]], *, has_waited: bool = False) -> Iterator[None]:
        """Let the enclosed steps disrupt the node only while the evidence that was just seen still holds.

        Args:
            why_not: observes the node again, and returns why the steps are no longer needed, or "". `act` then raises
                `NotNeededError`.
            has_waited: the evidence is from an earlier step, so it has expired already.
        """
        self._premise = Premise(why_not, None if has_waited else self.waits)
        try:
            yield
        finally:
            self._premise = None

    async def _renew_premise(self, step: Step) -> bool:
        """Observe the node again if the evidence has expired. Return whether that was done, since it takes time in
        which the guard's answer may expire, too."""
        premise = self._premise
        is_concerned = step.disruptive or step.destroys or step.effect in _ENDS_PREMISE
        if premise is None or not is_concerned or premise.holds_for(step.id, self.waits):
            return False
        with self._cancellable():
            why = await premise.renew(step.id, self.waits)
        if why:
            self._audit(step, f"not started: {why}")
            raise NotNeededError(f"{self.node}: {why}")
        return True

    @contextlib.contextmanager
    def _effect(self, step: Step) -> Iterator[None]:
        """Tell the guard when a disruptive step begins, and how it ends."""
        if not step.disruptive:
            yield
            return
        self.site.guard.act_begins(self.node, delayed=step.delayed)
        effective: bool | None = None
        try:
            yield
            effective = True
        except NodeFailedError as error:
            if self.record.steps[-1].result is StepResult.FAILED:  # a command that fails may have begun a reboot
                effective = error.id not in ("rejected", "unsupported", "identity-mismatch")
            raise
        finally:
            self.site.guard.act_ends(self.node, effective=effective)

    def _confirmed(self, step: Step, do: Callable[[], Awaitable[object]]) -> Callable[[], Awaitable[object]]:
        """Wrap `do` to fail if another engine has taken the node: this engine may have been suspended since it asked
        the guard."""

        async def confirm_and_do() -> object:
            with sent.listening(None):
                refused = await self.site.coordinator.confirm(self.node, self.number, destroys=step.destroys)
            if refused and not self._context.override:
                raise NodeFailedError("refused", f"{self.node}: {step.text} was not started: {refused}")
            with fenced(self.node, self.site.coordinator.token(self.node)):
                return await do()

        return confirm_and_do

    def intends(self, system: str) -> None:
        """Name the system that the node will get, so that it is not given to another host."""
        self._check.system = system

    def check_identity(self) -> None:
        """Check what is known now about which machine the node is.

        Raises:
            NodeFailedError: "identity-mismatch".
        """
        if (problem := self._context.contract.contradiction(self.node, self._check.system)) is not None:
            raise NodeFailedError(problem.id, problem.message)

    def spare_own_host(self, id_: str) -> None:
        """Raise `NodeFailedError` for a step that would end the engine's host, even in a rollback or with an
        override."""
        if (problem := self._context.contract.own_host(self.node, (self._steps[id_].effect,))) is not None:
            raise NodeFailedError(problem.id, f"{self.node}: {problem.message}")

    async def check_plan(self) -> None:
        """Compare a node that is not disrupted yet with the plan. Steps do this by themselves.

        Raises: as `look`.
        """
        with self._cancellable():
            await self._may_go_on()

    async def before_preparing(self, id_: str) -> None:
        """Wait until no hazard blocks a step that restarts the node. A busy node may end its work with a reboot of its
        own, which must neither use our choice for the next boot, nor be taken for our restart.

        Raises: as `HazardCheck.before`.
        """
        if not self.history.was_begun(id_):
            await self._check_hazards(self._steps[id_])

    async def hold_for_new_hazards(self) -> bool:
        """Hold the node for the hazards that its plan did not name, and return whether it was held. Disruptive steps do
        this by themselves. See `HazardCheck.hold_for_new_hazards`."""
        with self._cancellable():
            return await self.hazards.hold_for_new_hazards(self._steps.values(), is_untouched=self._untouched)

    async def _check_hazards(self, step: Step) -> None:
        with self._cancellable():
            await self.hazards.before(step, self._steps.values(), is_untouched=self._untouched)

    async def check_records(self) -> None:
        """Check that everything the node's steps write can be written. Skip this once the node is disrupted: finishing
        is safer.

        Raises:
            NodeFailedError: "journal", "inventory".
        """
        if not self._guard.taken and (problem := await unwritable(self._steps.values(), self.site)) is not None:
            raise NodeFailedError(problem.id, f"{self.node}: {problem.message}")

    async def remember(self, id_: str, do: Callable[[], Awaitable[T]], kind: object) -> T:
        """Run a step as `look` does, and keep its result, which stays valid until the node's part ends, also after a
        restart. `kind` is the result's type, which must fit into JSON. A text, or a value that has a `__str__`, is
        shown as the step's message."""
        if (earlier := self.history.last(id_)) is not None and earlier.result is StepResult.DONE and earlier.value:
            self.update(steps=(*self.record.steps, earlier))
            return cast(T, msgspec.json.decode(earlier.value, type=kind))
        found = await self.look(id_, do)
        if isinstance(found, str):
            found = cast(T, clean_value(found, 4000))
        self.keep(id_, found, message="" if type(found).__str__ is object.__str__ else str(found))
        return found

    def keep(self, id_: str, value: object, *, message: str = "") -> None:
        """Store a value with the last record of a step of this run, for `recall`. `message` is for users."""
        steps = list(self.record.steps)
        index = max(index for index, step in enumerate(steps) if step.id == id_)
        encoded = msgspec.json.encode(value).decode()
        steps[index] = msgspec.structs.replace(steps[index], value=encoded, message=clean_text(message, own=True))
        self.update(steps=tuple(steps))

    def recall(self, id_: str, kind: type[T]) -> T | None:
        """Return the value of a step that this run or an earlier one has done, None if there is none."""
        step = self.history.last(id_)
        done = step is not None and step.result is StepResult.DONE and step.value
        return msgspec.json.decode(step.value, type=kind) if step is not None and done else None

    @property
    def overridden(self) -> bool:
        """Whether a person overrode the guard by typing the cluster's name."""
        return self._context.override

    async def judge(self) -> None:
        """Ask the guard again about a node that is already disrupted: other members may have failed since.

        Raises:
            NodeFailedError: "refused".
        """
        if self._context.override:
            return
        refused = (await self.site.guard.look((self.node,), self._context.absence)).refused
        if refused:
            raise NodeFailedError("refused", f"{self.node}: {refused}")

    @property
    def roots(self) -> Path:
        """The directory of the links that protect the node's builds from garbage collection until its part ends."""
        return self.site.jobs / str(self.number) / self.node / "gcroots"

    def controller(self) -> Controller:
        """Return the node's controller, used on behalf of the user who started the operation. Raises `BmcError` without
        a BMC."""
        return cast(Controller, CheckedBmc(self.site.machines.controller(self.node, self.by), self._check.before_bmc))

    # --- for the runner -------------------------------------------------------------------------------------------

    @property
    def waits_for_guard(self) -> bool:
        return self._before_waiting is not None

    @property
    def stops_at_lock(self) -> bool:
        """Whether a lock that is set now keeps the node from being changed."""
        return self._untouched and bool(self._basis().lock)

    async def run(self, act: Callable[[NodeWork], Awaitable[None]]) -> None:
        """Run the node's part. Its record always reaches an ended state, unless it is suspended. A failure affects
        only this node."""
        self._task = asyncio.current_task()
        self.update(state=OperationState.RUNNING)
        try:
            with caused_by(Cause(operation=self.number, node=self.node)) as scope:
                await self.check_plan()  # also here, since harmless steps prepare the others: a boot device is set
                await act(self)
        except NodeFailedError as error:
            evidence = tuple(clean_line(line, 300) for line in error.evidence)
            self.update(
                state=OperationState.FAILED,
                error=error.id,
                message=f"{error.message.removesuffix('.')}. {scope.warning}" if scope.warning else error.message,
                evidence=evidence,
                remedy=error.remedy,
                machine_fault=self.machine_faults.get(error.id, ""),
            )
        except NodeLeftError as error:
            self.update(state=OperationState.CANCELLED, error="cancelled", message=str(error))
        except asyncio.CancelledError:
            if not self._suspended:
                text = f"the engine was stopped during {self._last_step()}, so the state of the machine is unknown"
                self.update(state=OperationState.FAILED, error="uncertain", message=text)
            raise
        except Exception as error:
            text = (
                f"{self.node}: the engine failed ({type(error).__name__}). To report this, attach the files from "
                f"`plasmatui bundle {self.number} -o report`."
            )
            self.update(state=OperationState.FAILED, error="internal", message=text)
            raise
        else:
            self.update(state=OperationState.DONE)
        finally:
            self._task = None
            if self.record.state.ended:
                shutil.rmtree(self.roots, ignore_errors=True)

    # --- inside ---------------------------------------------------------------------------------------------------

    async def _may_go_on(self) -> None:
        """Wait while the operation is held. Then compare the node with the plan, unless it is disrupted already."""
        await self._open_gate()
        self._compared = self._circumstances()
        if self._untouched:
            await self._check.before_disturbing(self._basis(), lambda now: self.update(basis=now))

    async def _ask_about_difference(self, question: str, answers: Mapping[str, str]) -> str:
        answer = await self.ask(question, answers, undisturbed=True)
        if answer != STOP:
            await self._open_gate()
        return answer

    def _circumstances(self) -> object:
        """Return what makes the checks before a step void if it changes while they wait for answers."""
        return self.interruptions, self.site.state(self.node).lock

    def _basis(self) -> Basis:
        """Return what must still hold. Once the node is being given its system, that is its own doing. A lock does not
        stop an operation halfway if none of its steps disrupts the node."""
        basis, steps = self.record.basis or Basis(), self._steps.values()
        if self._has_begun(self._switching):
            basis = msgspec.structs.replace(basis, running="")
        if not any(step.effect.disturbs for step in steps) and self._has_begun(steps):
            basis = msgspec.structs.replace(basis, lock="")
        return basis

    def _has_begun(self, steps: Iterable[Step]) -> bool:
        """Whether this run or an earlier one has begun one of these steps that changes something."""
        return any(step.effect.changes and self.history.begun(step.id) for step in steps)

    @contextlib.contextmanager
    def _cancellable(self) -> Iterator[None]:
        """Let a cancel of the operation end a wait between two steps with `NodeLeftError`."""
        try:
            yield
        except asyncio.CancelledError:
            if not self._is_left():
                raise
            self._uncancel()
            raise NodeLeftError(self._left()) from None

    async def _begin(self, step: Step, begin: float = 0.0, *, value: str = "") -> StepRecord:
        await self._open_gate()
        usual = self.site.ledger.usual(self._context.word, step.id)
        started = record_of(step, begin or time.time(), usual and max(usual, step.waits))
        started = msgspec.structs.replace(started, value=value)
        self._reported = 0.0
        self._said = self._risk = ""
        self._printed.clear()
        self.update(steps=(*self.record.steps, started))
        return started

    async def _perform(self, started: StepRecord, do: Callable[[], Awaitable[T]], *, acts: bool) -> T:
        step = self._steps[started.id]
        self._acting = acts
        try:
            if not await self._context.intent() and step.destroys:
                text = (
                    f"{self.node}: {step.text} was not started, because the journal is not kept. See `plasmatui "
                    "engine status`."
                )
                raise NodeFailedError("journal", text)
            async with (
                self._naming_machine_fault(step),
                self._guard.watched(step.limit, self._at_risk),
                asyncio.timeout(step.limit) as self._limit,
            ):
                cause = Cause(operation=self.number, node=self.node, step=step.id)
                with sent.listening(self._sent.add if acts else None), caused_by(cause):
                    return await do()
        except (BmcError, CommandError) as error:
            raise self._failed(started, error.id, clean_line(error.message, own=True), acts) from None
        except NodeFailedError as error:
            raise self._failed(started, error.id, error.message, acts, error.evidence, error.remedy) from None
        except NodeLeftError as error:
            self._end(started, StepResult.UNCERTAIN, str(error))
            self._audit(step, f"left: {error}")
            raise
        except TimeoutError:
            last = self.record.steps[-1].progress
            text = f"{self.node}: {step.text}: no answer within {step.limit:g} s" + (f" ({last})" if last else "")
            raise self._failed(started, "timeout", text, acts) from None
        except asyncio.CancelledError:
            if self._suspended:
                raise
            if acts or not self._is_left():
                self._end(started, StepResult.UNCERTAIN, "the engine ended before the result was known")
                raise
            self._uncancel()
            self._end(started, StepResult.SKIPPED, f"left: {self._leave}")
            raise NodeLeftError(self._left()) from None
        finally:
            self._acting = False
            self._limit = None

    @contextlib.asynccontextmanager
    async def _naming_machine_fault(self, step: Step) -> AsyncIterator[None]:
        """Replace the words of a step's error by its machine's fault, if there is one. The error's id stays."""
        try:
            yield
        except (CommandError, NodeFailedError, TimeoutError) as error:
            self._limit = None
            id_ = "timeout" if isinstance(error, TimeoutError) else error.id
            if step.phase is Phase.BUILD or not may_have_lost_machine(id_):
                raise
            fault = await find_machine_fault(self.node, self.site, since=self.record.steps[0].begin)
            if fault is None:
                self.machine_faults.pop(id_, None)
                raise
            self.machine_faults[id_] = fault.finding
            raise NodeFailedError(id_, fault.message, fault.evidence, fault.remedy) from None

    async def _settle(
        self, step: Step, prior: StepRecord, seen: Callable[[], Awaitable[bool | None]] | None, value: str
    ) -> bool:
        """Check whether an interrupted step took effect. Return True if it need not be repeated."""
        found: bool | None = None
        started = await self._begin(step, prior.begin, value=value)
        if seen is not None:
            found = await self._perform(started, seen, acts=self._stop is not None)
        if found:
            self._end(started, StepResult.DONE, "this step was started before the interruption, and has succeeded")
            self._audit(step, "done")
            return True
        if found is False:
            # This check is not recorded: if the engine restarts before the step runs, it must check again.
            self.update(steps=self.record.steps[:-1])
            self.log(f"{step.text}: this step was interrupted before it had finished")
            return False
        self._end(started, StepResult.UNCERTAIN, "interrupted before the result was known")
        answer = await self.ask(
            f"{self.node}: {step.text}: this step was started, and it is unknown whether it finished"
            + ". It deletes data" * step.destroys,
            {AGAIN: "repeat it", DONE: "treat it as done", **LEAVE},
            destroying=(AGAIN,) * step.destroys,
        )
        self._audit(step, f"the operator answered: {answer}")
        if answer == STOP:
            raise NodeLeftError(f'left at "{step.text}", because the answer was stop')
        if answer == DONE:
            self.amend(StepResult.DONE, "the operator answered that this step is done")
        return answer == DONE

    async def _pass_guard(self, step: Step, *, restores: bool) -> None:
        """Ask the guard now.

        Raises:
            NodeFailedError: "refused".
            NodeLeftError: the operation was cancelled.
        """
        with self._cancellable():
            if self._context.revives and await is_seen_down(self.node, self.site):
                restores = True
            refusal = await self._guard.ask(self._patience(), restores=restores, step=step)
        if refusal:
            self._audit(step, f"refused: {refusal}")
            raise NodeFailedError("refused", f"{self.node}: {refusal}")

    def _patience(self) -> float:
        """Return how many seconds to wait until the raft groups are healthy. A new operation is refused at once."""
        if not set(self.site.inventory().raft_services).isdisjoint(self.history.stopped()):
            return STOPPED_PATIENCE
        long = any(self._steps[step.id].limit >= LONG for step in self.record.steps if step.id in self._steps)
        return PATIENCE if long or self._guard.taken else 0.0

    def _failed(
        self,
        started: StepRecord,
        id_: str,
        message: str,
        acts: bool,
        evidence: tuple[str, ...] = (),
        remedy: str = "",
    ) -> NodeFailedError:
        if id_ == "timeout" and not evidence and id_ not in self.machine_faults:
            message, evidence, remedy = unfinished(message, "\n".join(self._printed))
        still = self.site.stood_still(started.begin)
        if still:
            message = (
                f"this host was suspended or paused for {still:.0f} s meanwhile, so the fault may not be "
                f"{self.node}'s: {message}"
            )
        # The BMC may have carried out a command that it did not answer.
        lost = acts and id_ in ("timeout", "bmc-unreachable", "bmc-reset", "ssh-lost", "uncertain")
        self._end(started, StepResult.UNCERTAIN if lost else StepResult.FAILED, message)
        if acts:
            self._audit(self._steps[started.id], f"{'uncertain' if lost else 'failed'}: {message}")
        return NodeFailedError(id_, message, evidence, remedy)

    # --- cancelling, holding and asking ------------------------------------------------------------------------------

    def leave(self, reason: str) -> None:
        """Cancel the node's part: finish a command that was already sent, interrupt waits and queries, and start
        nothing new."""
        self._leave = reason
        if self._committed and self._answer is not None and self._may_stop:
            self.answer(STOP)
        if self._task is None or self._committed:
            return
        if not self._acting:
            self._task.cancel()
        elif self._stop is not None:
            self._stop()

    def suspend(self) -> None:
        """Leave everything as it is: the engine stops and another one will continue."""
        self._suspended = True
        if self._task is not None:
            self._task.cancel()

    @property
    def suspended(self) -> bool:
        """Whether the engine is stopping and another one will continue. Jobs that run independently must then be left
        alone."""
        return self._suspended

    @property
    def left(self) -> str:
        """Return why the operation was cancelled. "" if it was not, or if the node's part is finished anyway."""
        return "" if self._committed else self._leave

    @property
    def is_cancelled(self) -> bool:
        """Whether the operation was cancelled, even if the node's part is finished anyway."""
        return bool(self._leave)

    @property
    def committed(self) -> bool:
        """Whether `commit` was called."""
        return self._for_good

    def commit(self) -> None:
        """Finish the node's part from now on: it can no longer be cancelled or held."""
        self._committed = self._for_good = True

    def uncommit(self) -> None:
        """End `commit`: the node is in a state in which it can be left."""
        self._committed = self._for_good = False

    @contextlib.contextmanager
    def uncancelled(self) -> Iterator[None]:
        """Finish the enclosed steps before a cancel takes effect."""
        before, self._committed = self._committed, True
        try:
            yield
        finally:
            self._committed = before

    async def ask(
        self,
        question: str,
        answers: Mapping[str, str] | tuple[str, ...],
        *,
        destroying: tuple[str, ...] = (),
        undisturbed: bool = False,
    ) -> str:
        """Hold the node until a person gives one of `answers`, each with what it does: "erase them". The screen takes
        the `destroying` ones only with the node's name. The wait does not count against the step's time limit.
        `undisturbed`: nothing was done to the node yet, so a cancel counts as `STOP` even after `commit`.

        Raises:
            NodeLeftError: the operation was cancelled instead.
        """
        if self._is_left():
            raise NodeLeftError(self._left())
        if undisturbed and self._leave:
            return STOP
        self._may_stop = undisturbed
        self.waits += 1
        self._answer = asyncio.get_running_loop().create_future()
        meanings = tuple(answers.values()) if isinstance(answers, Mapping) else ()
        self.update(
            state=OperationState.HELD,
            question=question,
            answers=tuple(answers),
            meanings=meanings,
            destroying=destroying,
        )
        self.log(f"held: {self.record.whole_question}")
        await self._context.intent()
        try:
            with self.unlimited():
                answer = await self._answer
        except asyncio.CancelledError:
            self._uncancel()
            raise NodeLeftError(self._left()) from None
        finally:
            self._answer = None
        self.update(state=OperationState.RUNNING, question="", answers=(), meanings=(), destroying=())
        self.log(f"answered: {answer}")
        return answer

    def answer(self, answer: str) -> bool:
        """Take a person's answer. Return False if nothing is asked or the answer is not allowed."""
        if self._answer is None or self._answer.done() or answer not in self.record.answers:
            return False
        self._answer.set_result(answer)
        return True

    @contextlib.contextmanager
    def unlimited(self) -> Iterator[None]:
        """Suspend the running step's time limit while it waits for a person, or in a queue."""
        limit, loop = self._limit, asyncio.get_running_loop()
        when = limit.when() if limit is not None else None
        if limit is None or when is None or limit.expired():
            yield
            return
        left = when - loop.time()
        limit.reschedule(None)
        try:
            yield
        finally:
            limit.reschedule(loop.time() + left)

    async def _open_gate(self) -> None:
        """Wait while the operation is held, unless the node's part must be finished, and while the node is lent."""
        try:
            if not self._committed:
                self.waits += self._context.held()
                await self._context.gate()
            if not self._is_left() and (steps := await self._context.regain()) is not None:
                self.waits += 1
                self._plan(steps)  # it may have been drained meanwhile
        except asyncio.CancelledError:
            if not self._leave:
                raise
            self._uncancel()
        if self._is_left():
            raise NodeLeftError(self._left())

    def _is_left(self) -> bool:
        # A method, because `leave` sets it while a step is awaited.
        return bool(self.left)

    def _uncancel(self) -> None:
        if self._suspended:
            raise asyncio.CancelledError
        current = asyncio.current_task()
        assert current is not None
        current.uncancel()

    def _left(self) -> str:
        acted = [step for step in self.record.steps if step.result is StepResult.DONE and step.effect.changes]
        if not acted:
            return f"{self._leave}; nothing had been changed"
        return f'{self._leave} after "{acted[-1].text}", without waiting for its effect'

    # --- the record --------------------------------------------------------------------------------------------------

    def update(self, **fields: object) -> None:
        """Change the node's record ("before", "after", "message" ...)."""
        for name in fields.keys() & _QUOTING:
            value = fields[name]
            fields[name] = (
                tuple(map(clean_text, value)) if isinstance(value, tuple) else clean_text(str(value), own=True)
            )
        self.record = msgspec.structs.replace(self.record, **fields)
        self._context.keep(self.whole)

    @property
    def whole(self) -> NodeRecord:
        """The record to save. It keeps the steps of an earlier run until this run reaches them: if the engine
        restarts, the next one must know that a disk was wiped."""
        steps = (*self.history.unmet(), *self.record.steps)
        return msgspec.structs.replace(self.record, steps=steps, phases=self._phases.of(steps, self.record.state))

    def skip(self, id_: str, message: str, value: str = "") -> None:
        """Record that a planned step is not needed."""
        step, prior = self._steps[id_], self.history.before(id_)
        now = time.time()
        command = prior.command if prior is not None else step.command  # the node's BMC may have changed since
        record = msgspec.structs.replace(
            record_of(step, now), command=command, end=now, result=StepResult.SKIPPED, message=message, value=value
        )
        self.update(steps=(*self.record.steps, record))

    def done_before(self, id_: str) -> None:
        """Record that an earlier run did a step, or did not need it."""
        earlier = self.history.before(id_)
        if earlier is not None and earlier.result is StepResult.DONE:
            self.update(steps=(*self.record.steps, earlier))
        else:
            self.skip(id_, "done before the engine was restarted", value="true")

    def is_planned(self, id_: str) -> bool:
        """Whether a step is one of this node's."""
        return id_ in self._steps

    def limit(self, id_: str) -> float:
        """Return the seconds that a planned step may take."""
        return self._steps[id_].limit

    @property
    def unattended(self) -> bool:
        """Whether a script has started the operation, so that nobody answers a question."""
        return self._context.unattended

    def retry(self, id_: str, fault: str) -> bool:
        """Whether a step is tried again after a fault that may pass. If so, that is counted and logged."""
        allowed = self._steps[id_].retries
        if self.left or self._retries[id_] >= allowed:
            return False
        self._retries[id_] += 1
        attempt = self._retries[id_] + 1
        self.log(f"{fault.removesuffix('.')}. Trying again (attempt {attempt} of {allowed + 1}).", own=False)
        return True

    def amend(self, result: StepResult, message: str) -> None:
        """Correct the result of the last step: it ran, but found something that changes the result."""
        *others, last = self.record.steps
        self.update(
            steps=(*others, msgspec.structs.replace(last, result=result, message=clean_text(message, own=True)))
        )

    def progress(self, text: str, percent: float | None = None) -> None:
        """Show what the running step does now. Sent at most twice a second."""
        now = time.monotonic()
        if now - self._reported < PROGRESS_PACE or not self.record.steps:
            return
        *others, last = self.record.steps
        self._said = text
        text = clean_line(f"{self._risk}; {text}" if self._risk and text else self._risk or text, 200, own=True)
        if (last.progress, last.percent) == (text, percent):
            return
        self._reported = now
        last = msgspec.structs.replace(last, progress=text, percent=percent)
        self.record = msgspec.structs.replace(self.record, steps=(*others, last))
        self._context.show(self.whole)

    def _at_risk(self, risk: str) -> None:
        """Show beside the progress which raft groups need the node back: the next step will wait for them."""
        self._risk, self._reported = risk, 0.0
        self.progress(self._said)

    def say_waiting(self, text: str) -> None:
        """Show the reason for waiting in place of the record's message, and restore that message afterwards."""
        if not text:
            if self._before_waiting is not None:
                self.record = msgspec.structs.replace(self.record, message=self._before_waiting)
                self._before_waiting = None
            return
        if self._before_waiting is None:
            self.waits += 1
            self._before_waiting = self.record.message
        if text != self.record.message:
            self.update(message=text)

    def log(self, text: str, *, own: bool = True) -> None:
        """Send lines that the step printed to the clients. Lines that are not its `own` cannot explain its failure."""
        text = clean_text(text, lines=len(text) + 1)
        self._printed.extend(text.splitlines() if own else ())
        self.site.ledger.log(self.number, self.node, text)

    def log_attempt(self, reason: str) -> None:
        """Log why SSH does not answer yet, once for as long as the reason stays the same."""
        if reason != self._attempt:
            self._attempt = reason
            self.log(f"waiting for SSH: {reason}")

    def tell(self, payload: Payload) -> None:
        """Record a new fact about the node."""
        self.site.ledger.tell(self.node, f"operation {self.number}", payload)

    def audit(self, text: str, *, before: str = "", after: str = "", result: str = "done") -> None:
        """Audit a change that no step of the plan could name."""
        self.site.ledger.audit(
            self.by,
            self.node,
            text,
            result,
            origin=self._context.origin,
            operation=self.number,
            before=before,
            after=after,
        )

    def _end(self, started: StepRecord, result: StepResult, message: str) -> None:
        last = self.record.steps[-1]
        ended = msgspec.structs.replace(last, end=time.time(), result=result, message=clean_text(message, own=True))
        self.update(steps=(*self.record.steps[:-1], ended))

    def _audit(self, step: Step, result: str) -> None:
        """Audit what a step has sent. If that is nothing, or was sent in a way that is not recorded, audit its planned
        command."""
        text, result = self._sent.take() or step.command, clean_text(result, own=True)
        self.site.ledger.audit(self.by, self.node, text, result, origin=self._context.origin, operation=self.number)

    def _last_step(self) -> str:
        return f'"{self.record.steps[-1].text}"' if self.record.steps else "the beginning"
