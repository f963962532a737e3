"""How far an operation is, and how long it still takes, from the times of its phases."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec

from plasmatui import units
from plasmatui.model.consequences import Reboot, WayBack
from plasmatui.model.operation import NodePlan, NodeRecord, Pace, Plan
from plasmatui.model.phases import BEFORE_THE_TURN
from plasmatui.model.step import Phase, PhaseRecord, PhaseState
from plasmatui.model.words import OperationState

DEFAULTS: Final = {
    **dict.fromkeys((Phase.PREPARE, Phase.LEAVE, Phase.POWER, Phase.UNDRAIN), 15.0),
    **dict.fromkeys((Phase.WIPE, Phase.SWITCH, Phase.JOIN, Phase.CHANGE, Phase.RUN, Phase.CHECK), 30.0),
    **dict.fromkeys((Phase.COPY, Phase.DRAIN, Phase.BACKUP, Phase.RESTORE), 60.0),
    **dict.fromkeys((Phase.BUILD, Phase.INSTALL, Phase.GO_BACK), 120.0),
    **dict.fromkeys((Phase.BOOT, Phase.REBOOT), 240.0),
    Phase.ERASE: 3600.0,
}
"""Seconds of a phase that has never run at this site. They are assumptions, not measurements: a server spends three
minutes in its firmware and one in its boot, 6 GB cross a link of 1 Gbit/s in a minute, a build finds its packages in a
cache, and the other phases are a few calls or a restart of services. `docs/operations.md` states them."""

OVERDUE: Final = 0.05
"""Share of its expected time that is left of a phase which takes longer. Only its end completes it."""


class Estimate(msgspec.Struct, frozen=True):
    """Seconds that something takes in all, and that are left. `guessed`: most of what is left rests on `DEFAULTS`."""

    total: float = 0.0
    left: float = 0.0
    guessed: bool = False

    @property
    def fraction(self) -> float | None:
        """Return the progress from 0 to 1, None if there are no phases to tell it by."""
        return max(0.0, 1 - self.left / self.total) if self.total else None

    def words(self, seconds: float) -> str:
        """Return `about 22m`."""
        return f"about {rounded_time(seconds)}"


def rounded_time(seconds: float) -> str:
    """Return `22m`. It is rounded, so that the text seldom changes."""
    rounded = max(5, 5 * round(seconds / 5)) if seconds < 57.5 else 60 * round(seconds / 60)
    return units.age(rounded) if rounded < 3600 else units.duration(rounded)


def spent(phase: PhaseRecord, now: float) -> float:
    """Return the seconds that a phase has taken so far."""
    return phase.seconds + (max(0.0, now - phase.since) if phase.since else 0.0)


def median(values: Iterable[float]) -> float:
    ordered = sorted(values)
    return ordered[len(ordered) // 2] if ordered else 0.0


def estimate(nodes: Sequence[NodeRecord], now: float, pace: Pace = Pace()) -> Estimate:  # noqa: B008 - frozen
    """Return the times of nodes that work at this pace, or in waves. A phase is expected to take what it took on the
    nodes that have passed it, else its usual time at this site, else its default."""
    measured = _measured(nodes)
    totals, stated, lefts = _Schedule(pace), _Schedule(pace), _Schedule(pace)
    known = guessed = 0.0
    for node in nodes:
        whole, usual, rest = [0.0, 0.0], [0.0, 0.0], [0.0, 0.0]  # together with other nodes, and in its turn
        for phase in node.phases:
            planned = measured.get(phase.phase, phase.usual or DEFAULTS[phase.phase])
            turn = bool(node.wave) and phase.phase not in BEFORE_THE_TURN
            whole[turn] += planned
            usual[turn] += phase.usual or DEFAULTS[phase.phase]
            if phase.state in (PhaseState.PENDING, PhaseState.RUNNING) and not node.state.ended:
                left = max(planned - spent(phase, now), OVERDUE * planned)
                rest[turn] += left
                if phase.usual or phase.phase in measured:
                    known += left
                else:
                    guessed += left
        totals.add(node.wave, *whole, begun=False)
        stated.add(node.wave, *usual, begun=False)
        lefts.add(node.wave, *rest, begun=bool(node.steps) or node.state.ended)
    if guessed > known:  # compare a guess with guesses: on quick machines, what is done would weigh nothing
        return Estimate(max(totals.seconds, stated.seconds), lefts.seconds, guessed=True)
    return Estimate(totals.seconds, lefts.seconds)


def expected(node: NodePlan) -> NodeRecord:
    """Return a node as its operation will begin, without the reboot that it will not need."""
    known = node.consequences
    stays_up = known.reboots is Reboot.NO and known.way_back is not WayBack.NOT_NEEDED
    phases = (PhaseRecord(Phase(name), usual=usual) for name, usual in known.phases.items())
    kept = tuple(each for each in phases if not (stays_up and each.phase is Phase.REBOOT))
    return NodeRecord(node.node, phases=kept, wave=known.wave)


def estimate_of_plan(plan: Plan) -> Estimate:
    return estimate([expected(node) for node in plan.nodes if not node.skipped], 0.0, plan.pace)


def _measured(nodes: Sequence[NodeRecord]) -> Mapping[Phase, float]:
    times: dict[Phase, list[float]] = {}
    for node in nodes:
        done = node.state is OperationState.DONE
        for phase in node.phases:
            if done or phase.state is PhaseState.DONE:
                times.setdefault(phase.phase, []).append(phase.seconds)
    return {phase: median(seconds) for phase, seconds in times.items()}


class _Schedule:
    """Adds up work that is shared among `pace.parallel` places, and waves that follow it one after the other."""

    def __init__(self, pace: Pace) -> None:
        self._pace = pace
        self._sum = self._longest = 0.0
        self._starts = 0
        self._waves: dict[int, float] = {}

    def add(self, wave: int, shared: float, turn: float, *, begun: bool) -> None:
        self._sum += shared
        self._longest = max(self._longest, shared)
        self._starts += not begun and not wave
        self._waves[wave] = max(self._waves.get(wave, 0.0), turn)

    @property
    def seconds(self) -> float:
        last = max(0, self._starts - 1) * self._pace.stagger + self._longest
        return max(last, self._sum / max(1, self._pace.parallel)) + sum(self._waves.values())
