"""Decide from successive readings of a node's units which have failed or crash in a loop, and which only stumbled."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from plasmatui.engine.health.part_faults import NodeParts
from plasmatui.model.health import UNIT_FAILED, UNIT_WARNING
from plasmatui.model.parts import Part, PartFault, PartKind, Reading
from plasmatui.remote.units import Unit, Units, is_ignored

UNITS: Final = "units"
"""The name of this source."""

GRACE: Final = 120.0
"""Seconds in which a unit may recover without an alert."""

RECHECK: Final = 60.0
"""Seconds until a unit that was restarted is read again."""

LOOP_RESTARTS: Final = 3
STABLE: Final = 600.0
"""Restarts make a loop if there are that many, and the unit has not run for `STABLE` seconds between them."""

MAX_FAULTS: Final = 64


@dataclass
class _Restarts:
    """A unit's counter of restarts, and the series that is going on. Times are monotonic seconds.

    Attributes:
        count: at the last reading. series: the restarts of this series, 0 if there is none.
        first, last: the readings that showed the first and the last of them.
        is_job: it was seen to end well before a restart, so it is meant to run again and again.
    """

    count: int
    series: int = 0
    first: float = 0.0
    last: float = 0.0
    is_job: bool = False

    def observe(self, unit: Unit, now: float) -> None:
        if unit.waits_to_restart:
            self.is_job = not unit.crashed
        if unit.restarts > self.count:
            if not self.series:
                self.first = now
            self.series += unit.restarts - self.count
            self.last = now
        elif now - self.last >= STABLE:
            self.series = 0
        self.count = unit.restarts

    @property
    def is_frequent(self) -> bool:
        return self.series >= LOOP_RESTARTS and not self.is_job

    @property
    def is_loop(self) -> bool:
        return self.is_frequent and self.last - self.first >= GRACE


class UnitHistory:
    """What this engine has seen of one node's units. `recheck`: seconds until a reading can decide more, or None."""

    def __init__(self) -> None:
        self.recheck: float | None = None
        self._failed_since: dict[str, float] = {}
        self._restarts: dict[str, _Restarts] = {}
        self._has_read = False

    def judge(
        self, units: Units, known: NodeParts, now: float, *, ignored: Collection[str], explained: Collection[str]
    ) -> Reading:
        """Return the faults of a reading.

        Args:
            ignored: the patterns of `policy.ignore_units`. explained: the units that another finding speaks for.
        """
        standing = {each.part.name: each.finding for each in known.faults if each.part.source == UNITS}
        alerted = {name for name, finding in standing.items() if finding == UNIT_FAILED}
        self.recheck = None
        self._count_restarts(units, now, alerted)
        down = failing_units(units)
        frequent = {name for name, restarts in self._restarts.items() if restarts.is_frequent}
        unwell = {name for name in down | frequent if not is_ignored(name, ignored)}
        better = {name for name in standing.keys() - unwell if not is_ignored(name, ignored)}
        undecided = {name for name in better if _is_undecided(name, units)}
        self._failed_since = {name: self._failed_since.get(name, now) for name in (down & unwell) | undecided}

        faults = []
        for name in sorted(unwell.difference(explained), key=lambda each: (each not in standing, each))[:MAX_FAULTS]:
            is_inherited = name in (known.inherited_units or ())
            is_lasting = name in alerted or (not is_inherited and self._has_lasted(name, now))
            finding = UNIT_FAILED if is_lasting else UNIT_WARNING
            text = _describe(name, units, is_inherited=is_inherited)
            faults.append(PartFault(finding, Part(name, PartKind.UNIT, label=name.removesuffix(".service")), text))
        unknown = undecided | alerted.intersection(unwell, explained)
        return Reading(UNITS, tuple(faults), frozenset(better - undecided), frozenset(unknown))

    def _count_restarts(self, units: Units, now: float, alerted: Collection[str]) -> None:
        before = self._restarts
        self._restarts = {}
        for name, unit in units.loaded.items():
            if not unit.restarts or unit.id != name or unit.active in ("inactive", "failed"):
                continue
            restarts = before.get(name)
            if restarts is None and not self._has_read:
                restarts = _Restarts(unit.restarts)  # its counter may be weeks old
                if name in alerted:  # the previous engine has seen a loop
                    restarts.series = LOOP_RESTARTS
                    restarts.last = now
                self._recheck_within(RECHECK)
            elif restarts is None:
                restarts = _Restarts(0)
            restarts.observe(unit, now)
            if restarts.series and not restarts.is_job and now - restarts.first < GRACE:
                self._recheck_within(RECHECK)
            self._restarts[name] = restarts
        self._has_read = True

    def _has_lasted(self, name: str, now: float) -> bool:
        """Whether a unit's trouble has outlasted the grace. If not, ask for a reading at which it may have."""
        if name in self._restarts and self._restarts[name].is_loop:
            return True
        left = GRACE - (now - self._failed_since.get(name, now))
        if left > 0:
            self._recheck_within(min(left, RECHECK))
        return left <= 0

    def _recheck_within(self, seconds: float) -> None:
        if self.recheck is None or seconds < self.recheck:
            self.recheck = seconds


def failing_units(units: Units) -> set[str]:
    """Return the units that have failed, or wait for their restart after a crash."""
    return {*units.failed, *(unit.id for unit in units.loaded.values() if unit.crashed)}


def _is_undecided(name: str, units: Units) -> bool:
    """A timer's next attempt, a boot and a shutdown do not show yet that a unit has recovered."""
    unit = units.loaded.get(name)
    is_starting = unit is not None and unit.active == "activating" and not unit.waits_to_restart
    return is_starting or units.stopping or (units.booting and (unit is None or unit.active == "inactive"))


def _describe(name: str, units: Units, *, is_inherited: bool) -> str:
    unit = units.loaded.get(name)
    if name not in units.failed:
        text = f"{name} crashes, and systemd restarts it"
    elif unit is not None and unit.result not in ("", "success"):
        text = f"{name} has failed ({unit.result})"
    else:
        text = f"{name} has failed"
    if is_inherited:
        return f"{text}; it did so before plasmatui began to raise alerts for units"
    return text
