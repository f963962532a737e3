"""Asks for the reasons against a node's steps (`model/hazards.py`): for its plan, and directly before each step."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Mapping, Sequence
from typing import Final, Protocol

from msgspec.structs import replace

from plasmatui import units
from plasmatui.model.busy import Blocker
from plasmatui.model.command import CommandError
from plasmatui.model.evidence import accepts_login
from plasmatui.model.hazards import Hazard, HazardKind, hazards_of
from plasmatui.model.operation import NodePlan, NodeRecord, Step
from plasmatui.model.step import Effect
from plasmatui.operations.kind import Kind
from plasmatui.operations.runner.context import OperationContext
from plasmatui.operations.runner.down import is_seen_down
from plasmatui.operations.runner.endings import LEAVE, STOP, NodeFailedError, NodeLeftError
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.turn_check import CONTINUE
from plasmatui.remote.answers import until_answered

BUSY_TIMEOUT: Final = 1800.0
"""Seconds for which a busy node is waited for. unattended-upgrades gives itself as long to finish at a shutdown
(TimeoutStopSec of its unit)."""

INTERVAL: Final = 10.0
READ_TIMEOUT: Final = 20.0

CONVERGENCE: Final = 60.0
"""Seconds for which a reason must stay away before a held step goes on. After an outage, spanning tree may block the
node's own port for 50 s longer than those of its neighbours (IEEE 802.1D)."""

_END_BY_THEMSELVES: Final = (HazardKind.BUSY, HazardKind.SHARED_OUTAGE)
"""A person who leaves a console may have left a program running there, so that end releases nothing."""


async def blockers_of(node: str, site: Site) -> tuple[Blocker, ...] | None:
    """Ask a node whether it is busy. Return None if it cannot be asked: such a node may need its restart most."""
    from plasmatui.remote.busy import read_blockers

    state = site.state(node)
    if not state.holds_system or not accepts_login(state):
        return None
    try:
        async with asyncio.timeout(READ_TIMEOUT):
            return await until_answered(lambda: read_blockers(site.hosts().system(node), READ_TIMEOUT))
    except (CommandError, TimeoutError):
        return None


async def with_hazards(plans: Sequence[NodePlan], kind: Kind, site: Site) -> tuple[NodePlan, ...]:
    """Return plans whose notes name the reasons against their steps."""
    return tuple(await asyncio.gather(*(_with_hazards(plan, kind, site) for plan in plans)))


async def _with_hazards(plan: NodePlan, kind: Kind, site: Site) -> NodePlan:
    effects = {step.effect for step in plan.steps if not step.on_failure}
    if plan.skipped or plan.consequences.unchanged or not any(effect.changes for effect in effects):
        return plan
    waits = Effect.STOPS_MACHINE in effects and not kind.urgent
    blockers = (await blockers_of(plan.node, site) if waits else None) or ()
    hazards = hazards_of(effects, site.state(plan.node), site.failed(), blockers=blockers)
    is_wiped = Effect.DESTROYS in effects
    # Who gives a command for a node that is off or in a rescue means to end that.
    named = [each for each in hazards if each.kind is not HazardKind.TAKEN_OUT and not (is_wiped and each.is_lasting)]
    notes = [each.text for each in named]
    if blockers:
        notes[-1] += f" It is restarted only when that has ended, or with `--override {HazardKind.BUSY}`."
    return replace(plan, notes=(*plan.notes, *notes), hazards=tuple(notes))


class HeldWork(Protocol):
    """The part of `NodeWork` with which a step is held."""

    node: str
    site: Site
    record: NodeRecord

    @property
    def is_cancelled(self) -> bool: ...

    @property
    def committed(self) -> bool: ...

    @property
    def left(self) -> str: ...

    def say_waiting(self, text: str) -> None: ...

    async def ask(self, question: str, answers: Mapping[str, str], *, undisturbed: bool) -> str: ...

    def answer(self, answer: str) -> bool: ...


class HazardCheck:
    """Holds the steps of one node. A step that a person has confirmed waits only for a busy node. One that the
    operation decides by itself holds for every reason that the plan has not named."""

    def __init__(self, work: HeldWork, context: OperationContext) -> None:
        self._work = work
        self._context = context
        self._accepted: set[HazardKind] = {HazardKind.BUSY} if HazardKind.BUSY in context.overridden else set()
        self._blockers: tuple[Blocker, ...] = ()

    @property
    def ignores_busy_node(self) -> bool:
        return HazardKind.BUSY in self._accepted

    async def before(self, step: Step, ahead: Collection[Step], *, is_untouched: bool) -> None:
        """Return when nothing speaks against a step, or a person has accepted what does.

        Args:
            ahead: all steps of the node. It is not drained for a reboot that would have to wait.
            is_untouched: nothing has disrupted the node yet. Afterwards its lasting state is the operation's doing.

        Raises:
            NodeFailedError: "refused".
            NodeLeftError: the operation was cancelled.
        """
        work = self._work
        will_stop = any(each.effect is Effect.STOPS_MACHINE and each.case is None for each in ahead)
        effects = (
            {step.effect, Effect.STOPS_MACHINE} if is_untouched and step.disruptive and will_stop else {step.effect}
        )
        begin = time.monotonic()
        try:
            while hazards := await self._against(step, effects, is_untouched=is_untouched):
                left = BUSY_TIMEOUT - (time.monotonic() - begin)
                if left <= 0 or any(each.kind is not HazardKind.BUSY for each in hazards):
                    work.say_waiting("")
                    await self._hold(step, effects, hazards, is_untouched=is_untouched)
                    continue
                if work.is_cancelled:
                    raise self._refusal(hazards) if work.committed else NodeLeftError(work.left)
                work.say_waiting(f"waiting, for at most {units.age(BUSY_TIMEOUT)}: {_text(hazards)}")
                await asyncio.sleep(min(INTERVAL, left))
        finally:
            work.say_waiting("")

    async def require_not_busy(self) -> None:
        """Raise `NodeFailedError` with the id "refused" if the node says that it is busy."""
        work = self._work
        blockers = await blockers_of(work.node, work.site) or ()
        hazards = hazards_of((Effect.STOPS_MACHINE,), work.site.state(work.node), (), blockers=blockers)
        if busy := [each for each in hazards if each.kind is HazardKind.BUSY]:
            raise self._refusal(busy)

    async def _against(self, step: Step, effects: Collection[Effect], *, is_untouched: bool) -> tuple[Hazard, ...]:
        work, context = self._work, self._context
        node, site = work.node, work.site
        is_own_decision = context.decides or step.on_failure
        stops = Effect.STOPS_MACHINE in effects and not context.urgent
        if not (is_own_decision or stops):
            return ()
        is_silent = stops and not await self._read_blockers()
        is_cut_off = is_own_decision and is_silent and await self._is_cut_off()
        if is_own_decision and site.state(node).why_off is None:
            await site.monitoring.read_why_off(node)
        found = hazards_of(
            effects,
            site.state(node),
            site.failed(),
            blockers=self._blockers if stops else (),
            is_silent=is_silent,
            have_others_fallen_silent=is_cut_off,
        )
        open_ = (each for each in found if each.kind not in self._accepted)
        if not is_own_decision:
            return tuple(each for each in open_ if each.kind is HazardKind.BUSY)
        return tuple(each for each in open_ if self._holds_own_decision(each, is_untouched=is_untouched))

    async def _read_blockers(self) -> bool:
        """Return whether the node has answered. Its last answer stands until it is seen to be down, since an upgrade
        may restart sshd or the network."""
        node, site = self._work.node, self._work.site
        answer = await blockers_of(node, site)
        if answer is not None:
            self._blockers = answer
        elif self._blockers and await is_seen_down(node, site):
            self._blockers = ()
        return answer is not None

    def _holds_own_decision(self, hazard: Hazard, *, is_untouched: bool) -> bool:
        """Only the plans of operations that choose their steps record the reasons that they have named."""
        basis = self._work.record.basis
        named = None if basis is None else basis.hazards
        if hazard.kind is HazardKind.UNSAFE_TO_START:  # it is never the operation's own doing
            return hazard.kind not in (named or ())
        if hazard.is_lasting:
            return is_untouched and named is not None and hazard.kind not in named
        return True

    async def _is_cut_off(self) -> bool:
        """Whether a silent node may only be behind a dead switch. What it shows of itself counts for more."""
        node, site = self._work.node, self._work.site
        return not await is_seen_down(node, site) and await site.monitoring.have_others_fallen_silent(node)

    async def _hold(
        self, step: Step, effects: Collection[Effect], hazards: Sequence[Hazard], *, is_untouched: bool
    ) -> None:
        work = self._work
        has_ended = False

        async def release() -> None:
            nonlocal has_ended
            was_clear = False
            while not has_ended:
                await asyncio.sleep(CONVERGENCE)
                is_clear = not await self._against(step, effects, is_untouched=is_untouched)
                has_ended, was_clear = is_clear and was_clear, is_clear
            work.answer(CONTINUE)

        may_end = all(each.kind in _END_BY_THEMSELVES for each in hazards)
        releasing = asyncio.create_task(release(), name=f"hazards of {work.node}") if may_end else None
        question = f'{_text(hazards)} The next step is "{step.text}"'
        try:
            answer = await work.ask(question, {CONTINUE: "go on in spite of that", **LEAVE}, undisturbed=True)
        finally:
            if releasing is not None:
                releasing.cancel()
                await asyncio.gather(releasing, return_exceptions=True)
        if answer == STOP:
            raise self._refusal(hazards)
        if not has_ended:
            self._accepted.update(each.kind for each in hazards)

    def _refusal(self, hazards: Sequence[Hazard]) -> NodeFailedError:
        text = f"{_text(hazards)} So it was left alone"
        if any(each.kind is HazardKind.BUSY for each in hazards):
            text += f". To restart it in spite of that, add `--override {HazardKind.BUSY}`"
        return NodeFailedError("refused", text)


def _text(hazards: Sequence[Hazard]) -> str:
    return " ".join(each.text for each in hazards)
