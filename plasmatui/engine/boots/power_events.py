"""Boot override and power-on events that precede a boot."""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from plasmatui.model.boot import BootTimeline, Evidence, StageSpan
from plasmatui.model.words import Stage

OVERRIDE_KEPT = 3600.0
"""Seconds after which an override without a boot is no longer shown with the next boot."""

NEAR = 30.0
"""Seconds by which the BMC may report the power state later than the machine's first signal."""

EARLY = 1.0
"""Tolerated clock difference in seconds. Signals older than our power command minus this belong to an earlier boot."""

MOST_STEPS = 20
"""Most lines of evidence of a power-on: a machine may repeat its self-test for ever."""

STAGES = (Stage.OVERRIDE_SET, Stage.POWERING_ON)


@dataclass
class _PowerEvents:
    """Events before a boot.

    `after` is the number of the boot shown when they began. `ordered`: we commanded the boot, so it has no earlier
    signals. `quiet`: the machine still runs, and its current boot stays visible. `over`: it was switched off again
    before its first signal.
    """

    after: int
    ordered: bool = False
    quiet: bool = False
    over: bool = False
    override: StageSpan | None = None
    power: StageSpan | None = None

    @property
    def spans(self) -> tuple[StageSpan, ...]:
        return tuple(span for span in (self.override, self.power) if span is not None)


class PowerEvents:
    """Joins the events before a boot with the boot that follows."""

    def __init__(self) -> None:
        self._waiting: dict[str, _PowerEvents] = {}
        self._joined: dict[str, tuple[int, _PowerEvents]] = {}
        self._over: dict[str, int] = {}

    def override(self, node: str, wall: float, told: Evidence, shown: int, *, failed: bool) -> None:
        """Record that a boot device was set and read back. `failed`: the BMC reports another device. `shown`: number
        of the last boot."""
        prelude = _PowerEvents(self._last_with_signals(node, shown))
        end = None if failed else wall
        prelude.override = StageSpan(Stage.OVERRIDE_SET, wall, end, "failed" if failed else "done", (told,))
        self._waiting[node] = prelude

    def power(self, node: str, wall: float, told: Evidence, shown: int, *, on: bool, runs: bool = False) -> None:
        """Record that the machine is being powered on, or (`on`) has power. `runs`: it is on and will be powered off
        first."""
        joined = self._joined.get(node)
        prelude, shown = self._waiting.get(node), self._last_with_signals(node, shown)
        if prelude is not None and prelude.over:
            prelude = self._waiting[node] = _PowerEvents(shown)
        if prelude is None and joined is not None and _is_running(joined[1].power):
            prelude = joined[1]
        if prelude is None:
            prelude = self._waiting[node] = _PowerEvents(shown)
        if prelude.override is not None and wall - (prelude.override.begin or wall) > OVERRIDE_KEPT:
            prelude.override = None
        if not on:
            if prelude.power is None:  # else the boot that is shown is this one already
                prelude.after = shown
            prelude.ordered, prelude.quiet = True, runs
            prelude.power = StageSpan(Stage.POWERING_ON, wall, None, "running", (told,))
        elif prelude.power is not None and prelude.power.state != "done":
            power = prelude.power
            prelude.power = replace(power, end=wall, state="done", evidence=(*power.evidence, told))
        elif prelude.power is None:
            prelude.power = StageSpan(Stage.POWERING_ON, wall, wall, "done", (told,))

    def progress(self, node: str, told: Evidence, shown: int) -> None:
        """Add a step of the self-test to the power-on of the boot that is shown. It shows where a machine without a
        console hangs."""
        number, joined = self._joined.get(node, (0, None))
        prelude = self._waiting.get(node) or (joined if number == shown else None)
        if prelude is not None and prelude.power is not None and len(prelude.power.evidence) < MOST_STEPS:
            prelude.power = replace(prelude.power, evidence=(*prelude.power.evidence, told))

    def off(self, node: str, shown: int) -> None:
        """Record that the machine has no power. Its boots up to number `shown` are over."""
        self._over[node] = self._last_with_signals(node, shown)
        if (waiting := self._waiting.get(node)) is not None:
            waiting.quiet = False
            waiting.over = waiting.power is not None and not _is_running(waiting.power)

    def _last_with_signals(self, node: str, shown: int) -> int:
        """Return the number of the last boot that is more than a power-on. The next boot takes over the number of one
        that sent no signal."""
        waiting = self._waiting.get(node)
        return min(shown, waiting.after) if waiting is not None and waiting.power is not None else shown

    def failed(self, node: str, told: Evidence) -> None:
        """Record that a power-on command failed. A boot that still runs is not affected."""
        prelude = self._waiting.get(node)
        if prelude is None or prelude.power is None or not _is_running(prelude.power):
            return
        if prelude.quiet:
            prelude.power = None
        else:
            prelude.power = replace(prelude.power, state="failed", evidence=(*prelude.power.evidence, told))
        prelude.quiet = False

    def recall(self, boot: BootTimeline) -> bool:
        """Restore what a previous engine process stored of a node's last boot. Return whether that is all there was."""
        found = {span.stage: span for span in boot.stages if span.stage in STAGES}
        if not found:
            return False
        prelude = _PowerEvents(
            boot.number - 1, override=found.get(Stage.OVERRIDE_SET), power=found.get(Stage.POWERING_ON)
        )
        alone = len(found) == len(boot.stages)
        if alone:
            self._waiting[boot.node] = prelude
        else:
            self._joined[boot.node] = (boot.number, prelude)
        return alone

    def forget(self, node: str) -> None:
        self._waiting.pop(node, None)
        self._joined.pop(node, None)
        self._over.pop(node, None)

    def ended(self, node: str, boot: BootTimeline) -> BootTimeline:
        """Return a finished boot together with the events before it."""
        number, prelude = self._joined.get(node, (0, None))
        return _with(boot, prelude) if prelude is not None and number == boot.number else boot

    def complete(self, node: str, boot: BootTimeline | None) -> BootTimeline | None:
        """Return a boot together with the events before it, or a boot with only these events if there is no signal
        yet."""
        waiting = self._waiting.get(node)
        if waiting is not None:
            if boot is not None and _belongs(waiting, boot, self._over.get(node, 0)):
                self._join(node, boot.number, self._waiting.pop(node))
            elif waiting.power is not None and not waiting.quiet:
                return _alone(node, waiting)
        number, prelude = self._joined.get(node, (0, None))
        if boot is None or prelude is None or number != boot.number:
            return boot
        return _with(boot, prelude)

    def _join(self, node: str, number: int, prelude: _PowerEvents) -> None:
        joined, known = self._joined.get(node, (0, None))
        if known is not None and joined == number:
            prelude.override = prelude.override or known.override
            if known.power is not None:
                prelude.power = known.power
        self._joined[node] = (number, prelude)
        if prelude.over:
            self._over[node] = number


def _is_running(span: StageSpan | None) -> bool:
    return span is not None and span.state == "running"


def _belongs(prelude: _PowerEvents, boot: BootTimeline, over: int) -> bool:
    if boot.number > prelude.after:
        return True
    begin = prelude.power.begin if prelude.power is not None else None
    if boot.number != prelude.after or boot.number <= over or begin is None or boot.begin is None:
        return False
    return -(EARLY if prelude.ordered else NEAR) < boot.begin - begin < NEAR


def _alone(node: str, prelude: _PowerEvents) -> BootTimeline:
    spans = prelude.spans
    done = [span.stage for span in spans if span.state == "done"]
    outcome = "stopped" if spans[-1].state == "failed" else "running"
    return BootTimeline(node, prelude.after + 1, spans[0].begin, done[-1] if done else None, outcome, spans)


def _with(boot: BootTimeline, prelude: _PowerEvents) -> BootTimeline:
    spans = tuple(
        replace(span, state="done", end=span.end if span.end is not None else boot.begin)
        if span.stage is Stage.POWERING_ON
        else span
        for span in prelude.spans
    )
    begins = [each for each in (boot.begin, *(span.begin for span in spans)) if each is not None]
    return replace(
        boot,
        begin=min(begins, default=None),
        reached=boot.reached or next((span.stage for span in reversed(spans) if span.state == "done"), None),
        stages=spans + boot.stages,
    )
