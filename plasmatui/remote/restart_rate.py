"""Detects that a unit that was steady has begun to restart every few seconds. Monitoring and the health gate both use
this. Pure.

How its runs end does not matter: a pipe in a start script hides the status, and the journal may not keep it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from plasmatui.remote.unit_endings import LOOP_RESTARTS, STABLE, restarts_between
from plasmatui.remote.units import Unit, Units, is_ignored

STEADY_RUN: Final = 60
"""Seconds of one run that make a unit as steady as it can be."""

QUICK: Final = 2 / 3
"""Restarts are quick if they follow each other within this share of the steady run. That is 40 s at most, which covers
a unit that dies at once and has the RestartSec=30s of NixOS's etcd."""


def steady_runs(units: Units, earlier: Mapping[str, int]) -> dict[str, int]:
    """Return the seconds for which each service is known to run without a restart, up to `STEADY_RUN`.

    Args:
        earlier: the answer at the last reading. A unit does not lose its past when it gets worse.
    """
    found = {}
    for name, unit in units.loaded.items():
        if unit.id != name or is_ignored(name, ()):
            continue
        if seconds := max(_steady_run(unit, units.age_of(unit)), earlier.get(name, 0)):
            found[name] = seconds
    return found


def _steady_run(unit: Unit, age: float | None) -> int:
    if age is None or unit.sub != "running":
        return 0
    if unit.restarts >= LOOP_RESTARTS and age < STABLE:
        return 0
    # A runner waits between its jobs. The more often a unit has restarted, the less one long run proves.
    return min(STEADY_RUN, int(age / (unit.restarts + 1)))


class Pace:
    """Follows the restarts of one node's steady units from reading to reading.

    Attributes:
        last: the last reading, or None before the first.
        unproven: the steady units that were restarted, and whose present run is still short.
        quick: those of them whose last restart was a quick one.
        worse: those that have restarted quickly `LOOP_RESTARTS` times in a row, or more.
    """

    def __init__(self) -> None:
        self.last: Units | None = None
        self.unproven: frozenset[str] = frozenset()
        self.quick: frozenset[str] = frozenset()
        self.worse: frozenset[str] = frozenset()
        self._series: dict[str, int] = {}

    def observe(self, units: Units, steady: Mapping[str, int]) -> None:
        """Take a new reading. `steady`: the `steady_runs` of the node's past."""
        restarts = restarts_between(self.last, units)
        series = {}
        for name, seconds in steady.items():
            unit = units.loaded.get(name)
            if unit is None or not unit.restarts or unit.active in ("inactive", "failed"):
                continue
            age = units.age_of(unit)
            if age is None or age >= QUICK * seconds:
                continue
            count = restarts.get(name, 0)
            is_slow = count > 0 and self._interval(units, unit, count) >= QUICK * seconds
            series[name] = 0 if is_slow else self._series.get(name, 0) + count
        self.last = units
        self._series = series
        self.unproven = frozenset(series)
        self.quick = frozenset(name for name, count in series.items() if count > 0)
        self.worse = frozenset(name for name, count in series.items() if count >= LOOP_RESTARTS)

    def _interval(self, units: Units, unit: Unit, count: int) -> float:
        """Return the longest time, in seconds, that can have passed between a unit's last `count` restarts, on
        average."""
        last = self.last
        earlier = units.earlier_state(unit, last)
        if last is None or earlier is None:
            boot = min(each.began for each in units.loaded.values() if each.began)
            return (unit.began - boot) / count
        since_earlier_start = (unit.began - earlier.began) / count
        if count == 1:
            return since_earlier_start
        # The first of these runs may have lasted for weeks. The others have all begun since the last reading.
        return min(since_earlier_start, (unit.began - last.uptime) / (count - 1))
