"""Chooses the one temperature and the one wattage that stand for a machine. Sensors have only their names to go by."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from plasmatui.model.bmc import SensorReading

_CELSIUS: Final = ("C", "°C")
_MAX_CELSIUS: Final = 127
_MAX_WATTS: Final = 100_000
"""Some BMCs report the largest number of their data type for a sensor without a reading."""

_NO_MEASUREMENT: Final = re.compile(r"limit|margin|mgn|dts|tjmax|tcontrol|tthrottle", re.IGNORECASE)
"""Intel's and NVIDIA's boards list limits, and distances to them, as temperatures."""

_OF_PROCESSOR: Final = re.compile(r"(?!.*(?:vr|dimm|mem))(?:.*cpu|.*\bproc|p\d[ _])", re.IGNORECASE)
_OF_MACHINE: Final = re.compile(
    r"power|.*power ?control|(?:system board )?(?:power|pwr|pw)[ _](?:consumption|meter)"
    r"|(?:total|system|sys|server|node)[ _](?:power|pwr|level)",
    re.IGNORECASE,
)
_OF_SUPPLY: Final = re.compile(r"(?:psu?|power supply)[ _]?\d", re.IGNORECASE)
_OUTPUT: Final = re.compile(r"out", re.IGNORECASE)


def temperature_of(sensors: Iterable[SensorReading]) -> float | None:
    """Return the temperature of the hottest processor, or else of the hottest part. A BMC's own chip is often the
    hottest."""
    measured = [
        (sensor.name, sensor.value)
        for sensor in sensors
        if sensor.units in _CELSIUS and sensor.value is not None and 0 < sensor.value < _MAX_CELSIUS
        if not _NO_MEASUREMENT.search(sensor.name)
    ]
    of_processors = [(name, value) for name, value in measured if _OF_PROCESSOR.match(name)]
    return max((value for _, value in of_processors or measured), default=None)


def watts_of(sensors: Iterable[SensorReading]) -> float | None:
    """Return the machine's total, or else the sum of its power supplies. That of other parts would be too low."""
    totals, inputs, outputs = [], [], []
    for sensor in sensors:
        if sensor.units != "W" or sensor.value is None or not 0 < sensor.value < _MAX_WATTS:
            continue
        if _OF_MACHINE.fullmatch(sensor.name):
            totals.append(sensor.value)
        elif sensor.kind.lower() != "power supply" and not _OF_SUPPLY.match(sensor.name):
            continue
        elif _OUTPUT.search(sensor.name):
            outputs.append(sensor.value)
        else:
            inputs.append(sensor.value)
    return max(totals, default=0.0) or sum(inputs) or sum(outputs) or None
