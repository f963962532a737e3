"""Helpers for the readings of all drivers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

import msgspec

from plasmatui.model.bmc import UNREADABLE, SensorReading

_ABSENT_HEALTH = "absent"


def number_duplicate_names(readings: Iterable[SensorReading]) -> tuple[SensorReading, ...]:
    """Return the readings, and number those with the same name and kind, so that users can see which one is critical.
    Empty bays are counted and then dropped, so that no power supply takes the name of one that was pulled."""
    found = tuple(readings)
    total = Counter((one.name, one.kind) for one in found)
    count: Counter[tuple[str, str]] = Counter()
    numbered = []
    for one in found:
        count[one.name, one.kind] += 1
        if total[one.name, one.kind] > 1:
            one = msgspec.structs.replace(one, name=f"{one.name} {count[one.name, one.kind]}")
        if one.health != _ABSENT_HEALTH:
            numbered.append(one)
    return tuple(numbered)


def empty_bay_reading(name: str, kind: str) -> SensorReading:
    """Return the entry of an absent part, for `number_duplicate_names`."""
    return SensorReading(name, kind, None, "", _ABSENT_HEALTH, present=False)


def unreadable_sensor(name: str, why: str, *, single: bool = False) -> SensorReading:
    """Return the entry for a `single` sensor, or a group of them, that exists and could not be read."""
    return SensorReading(name, UNREADABLE, None, "", "unknown", (why,), present=True if single else None)
