"""Decide from successive readings of a node's units which have failed or crash in a loop, and which only had a brief
failure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final

from plasmatui.engine.health.part_faults import NodeParts
from plasmatui.model.health import UNIT_FAILED, UNIT_WARNING
from plasmatui.model.parts import Part, PartFault, PartKind, Reading
from plasmatui.remote.restart_rate import Pace
from plasmatui.remote.unit_endings import LOOP_RESTARTS, STABLE, Endings, restarts_between
from plasmatui.remote.units import Units, is_ignored

UNITS: Final = "units"
"""The name of this source."""

GRACE: Final = 120.0
"""Seconds in which a unit may recover without an alert."""

TIMER_GRACE: Final = 720.0
"""Seconds in which a timer's job may recover, since its next run may succeed: `GRACE` and one periodic reading. A crash
loop gets less."""

RECHECK: Final = 60.0
"""Seconds until a unit that was restarted is read again."""

MAX_FAULTS: Final = 64

_NOT_KNOWN: Final = "restarts often, and the journal does not show whether it crashes"
_WORSE: Final = "used to run steadily, and now keeps restarting"


@dataclass
class _Restarts:
    """The series of a unit's restarts that is going on. Times are monotonic seconds.

    Attributes:
        series: the restarts of this series, 0 if there is none. A run that ends well ends a series.
        crashes: how many of them are known to have followed a failure.
        first, last: the readings that showed the first and the last of them.
    """

    series: int = 0
    crashes: int = 0
    first: float = 0.0
    last: float = 0.0

    def observe(self, runs: int, endings: Endings | None, now: float) -> None:
        """Update the series with one reading of the unit. `endings`: of its `runs` since the last reading. None if it
        was not restarted."""
        if endings is None:
            if now - self.last >= STABLE:
                self.series = self.crashes = 0
        else:
            if endings.has_good_run:
                self.series = self.crashes = 0
            if not self.series:
                self.first = now
            self.series += endings.crashes if endings.is_known else runs
            self.crashes += endings.crashes
            self.last = now

    @property
    def is_frequent(self) -> bool:
        return self.series >= LOOP_RESTARTS

    @property
    def is_loop(self) -> bool:
        return self.crashes >= LOOP_RESTARTS and self.last - self.first >= GRACE


class UnitHistory:
    """What this engine has seen of one node's units. `recheck`: seconds until a reading can decide more, or None."""

    def __init__(self) -> None:
        self.recheck: float | None = None
        self._failed_since: dict[str, float] = {}
        self._restarts: dict[str, _Restarts] = {}
        self._pace = Pace()

    @property
    def last(self) -> Units | None:
        return self._pace.last

    def new_restarts(self, units: Units) -> dict[str, int]:
        """Return how often systemd has restarted each unit since the last reading."""
        if self.last is None:  # a counter may be weeks old
            return {}
        return restarts_between(self.last, units)

    def judge(
        self,
        units: Units,
        endings: Mapping[str, Endings],
        known: NodeParts,
        now: float,
        *,
        ignored: Collection[str],
        explained: Collection[str],
    ) -> Reading:
        """Return the faults of a reading.

        Args:
            endings: of the runs before the `new_restarts`.
            ignored: the patterns of `policy.ignore_units`. explained: the units that another finding already covers.
        """
        standing = {each.part.name: each.finding for each in known.faults if each.part.source == UNITS}
        alerted = {name for name, finding in standing.items() if finding == UNIT_FAILED}
        self.recheck = None
        self._count_restarts(units, endings, now, alerted)
        worse = self._worse_units(units, known.steady_units, warned=standing.keys() - alerted)
        down = failing_units(units)
        frequent = {name for name, restarts in self._restarts.items() if restarts.is_frequent}
        unwell = {name for name in down | frequent | worse if not is_ignored(name, ignored)}
        better = {name for name in standing.keys() - unwell if not is_ignored(name, ignored)}
        undecided = {name for name in better if _is_undecided(name, units)}
        # A job of Type=simple is active while it runs. If that restarted its grace, it could fail at every run
        # unnoticed.
        running_again = {name for name in self._failed_since if _is_running_job(name, units)}
        if running_again:
            self._recheck_within(RECHECK)
        unrecovered = (down & unwell) | undecided | running_again
        self._failed_since = {name: self._failed_since.get(name, now) for name in unrecovered}

        faults = []
        for name in sorted(unwell.difference(explained), key=lambda each: (each not in standing, each))[:MAX_FAULTS]:
            is_inherited = name in (known.inherited_units or ())
            is_lasting = name in alerted or (not is_inherited and self._has_lasted(name, _grace(name, units), now))
            finding = UNIT_FAILED if is_lasting else UNIT_WARNING
            has_failed = name in down or self._restarts[name].crashes >= LOOP_RESTARTS
            if has_failed:
                text = _describe(name, units, is_inherited=is_inherited)
            else:
                text = f"{name} {_WORSE if name in worse else _NOT_KNOWN}"
            ending = units.loaded[name].ending if name in units.failed and name in units.loaded else ""
            label = name.removesuffix(".service")
            part = Part(name, PartKind.UNIT, label=label, only_restarts=not has_failed, ending=ending)
            faults.append(PartFault(finding, part, text))
        unknown = undecided | alerted.intersection(unwell, explained)
        return Reading(UNITS, tuple(faults), frozenset(better - undecided), frozenset(unknown))

    def _worse_units(self, units: Units, steady: Mapping[str, int], *, warned: Collection[str]) -> set[str]:
        """Return the units that were steady and now restart quickly. Only a steady run ends that warning."""
        self._pace.observe(units, steady)
        if self._pace.unproven:
            self._recheck_within(RECHECK)
        # A new engine has not seen the restarts that the last one has warned of.
        still_warned = {name for name in self._pace.unproven if name in warned}
        return {name for name in still_warned if units.loaded[name].restarts >= LOOP_RESTARTS} | self._pace.worse

    def _count_restarts(
        self, units: Units, endings: Mapping[str, Endings], now: float, alerted: Collection[str]
    ) -> None:
        before = self._restarts
        self._restarts = {}
        runs = self.new_restarts(units)
        for name, unit in units.loaded.items():
            if not unit.restarts or unit.id != name or unit.active in ("inactive", "failed"):
                continue
            restarts = before.get(name)
            if restarts is None and self.last is None:
                restarts = _Restarts()
                if name in alerted:  # the previous engine has seen a loop
                    restarts.series = restarts.crashes = LOOP_RESTARTS
                    restarts.last = now
                self._recheck_within(RECHECK)
            elif restarts is None:
                restarts = _Restarts()
            restarts.observe(runs.get(name, 0), endings.get(name), now)
            if restarts.series and now - restarts.first < GRACE:
                self._recheck_within(RECHECK)
            self._restarts[name] = restarts

    def _has_lasted(self, name: str, grace: float, now: float) -> bool:
        """Whether a unit's trouble has outlasted the grace. If not, ask for a reading at which it may have."""
        if name in self._restarts and self._restarts[name].is_loop:
            return True
        if name not in self._failed_since and self._restarts[name].crashes < LOOP_RESTARTS:
            return False
        left = grace - (now - self._failed_since.get(name, now))
        if left > 0:
            self._recheck_within(min(left, RECHECK))
        return left <= 0

    def _recheck_within(self, seconds: float) -> None:
        if self.recheck is None or seconds < self.recheck:
            self.recheck = seconds


def failing_units(units: Units) -> set[str]:
    """Return the units that have failed, or wait for their restart after a crash."""
    return {*units.failed, *(unit.id for unit in units.loaded.values() if unit.crashed)}


def _grace(name: str, units: Units) -> float:
    unit = units.loaded.get(name)
    return TIMER_GRACE if unit is not None and unit.has_timer else GRACE


def _is_running_job(name: str, units: Units) -> bool:
    """Whether a timer's job is in a run that may still fail. After `TIMER_GRACE`, it counts as a working daemon."""
    unit = units.loaded.get(name)
    if unit is None or not unit.has_timer or unit.sub != "running":
        return False
    age = units.age_of(unit)
    return age is not None and age < TIMER_GRACE


def _is_undecided(name: str, units: Units) -> bool:
    """A timer's next attempt, a boot and a shutdown do not show yet that a unit has recovered."""
    unit = units.loaded.get(name)
    is_starting = unit is not None and unit.active == "activating" and not unit.waits_to_restart
    return is_starting or units.stopping or (units.booting and (unit is None or unit.active == "inactive"))


def _describe(name: str, units: Units, *, is_inherited: bool) -> str:
    unit = units.loaded.get(name)
    if name not in units.failed:
        text = f"{name} keeps crashing, and systemd is restarting it"
    elif unit is not None and unit.result not in ("", "success"):
        text = f"{name} has failed ({unit.result})"
    else:
        text = f"{name} has failed"
    if is_inherited:
        return f"{text}; it did so before plasmatui began to raise alerts for units"
    return text
