"""A node's CPU, memory, temperature and watts as text, for its row of the table and its pane."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from plasmatui import units
from plasmatui.model.activity import Gauge
from plasmatui.model.evidence import unless_future
from plasmatui.model.words import Power
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextPart
from plasmatui.ui.context import Context
from plasmatui.ui.health.sparkline import percent_spark

CURRENT_FOR_SYSTEM: Final = 60.0
CURRENT_FOR_SENSORS: Final = 180.0
"""Seconds for which a reading is shown without its age: three rounds of the slowest change probe, and a little more
than one of the sensor polls."""

MAX_AGE: Final = 1800.0
"""Seconds after which a reading is left out. The periodic reading has then failed three times."""

PANE_SPARK: Final = 16
_WATTS_WIDTH: Final = len("1200 W")

Line = tuple[TextPart, ...]


@dataclass(frozen=True)
class Shown:
    """A reading in words. `age_seconds` is 0 while it is current."""

    value: int
    text: str
    age_seconds: float = 0.0

    @property
    def age(self) -> str:
        """Such as "4m ago", and "" while it is current."""
        return units.ago(self.age_seconds) if self.age_seconds else ""

    def __str__(self) -> str:
        return f"{self.text} {self.age}" if self.age else self.text


@dataclass(frozen=True)
class ShownActivity:
    """The readings of a node that may be shown now."""

    cpu: Shown | None = None
    memory: Shown | None = None
    temperature: Shown | None = None
    watts: Shown | None = None
    cpu_history: tuple[int, ...] = ()


def shown_activity(context: Context, name: str) -> ShownActivity:
    """Return nothing for the past, for a machine that is off, and from before it was started."""
    activity = context.store.activity.get(name)
    state, now = context.store.state(name), context.clock()
    if activity is None or context.store.past is not None or state.power.value is Power.OFF:
        return ShownActivity()
    powered_on = unless_future(state.power.since, now)
    booted = max(powered_on, 0.0 if state.stage is None else unless_future(state.stage.begin, now))

    def shown(gauge: Gauge | None, unit: str, since: float, current_for: float) -> Shown | None:
        if gauge is None or gauge.at < since or not 0 <= now - gauge.at < MAX_AGE:
            return None
        age = now - gauge.at
        return Shown(gauge.value, f"{gauge.value}{unit}", 0.0 if age < current_for else age)

    cpu = shown(activity.cpu, "%", booted, CURRENT_FOR_SYSTEM)
    return ShownActivity(
        cpu,
        shown(activity.memory, "%", booted, CURRENT_FOR_SYSTEM),
        shown(activity.temperature, " C" if context.glyphs.is_ascii_only else "°C", powered_on, CURRENT_FOR_SENSORS),
        shown(activity.watts, " W", powered_on, CURRENT_FOR_SENSORS),
        activity.cpu_history if cpu is not None and not cpu.age else (),
    )


def pane_parts(shown: ShownActivity, glyph: Glyphs) -> list[TextPart]:
    """Return all readings in one line, or nothing if there is none."""
    cpu = labelled("cpu", shown.cpu)
    if len(shown.cpu_history) > 1:
        cpu += ((f" {percent_spark(shown.cpu_history[-PANE_SPARK:], glyph)}", "dim role-ok"),)
    pieces = (cpu, labelled("mem", shown.memory), sensor_parts(shown))
    return [part for piece in pieces if piece for part in (("  ", ""), *piece)][1:]


def labelled(label: str, reading: Shown | None, width: int = 0) -> Line:
    """Return a reading after its label, right-aligned in `width` cells, and then its age."""
    if reading is None:
        return ()
    age = f" {reading.age}" if reading.age else ""
    return ((f"{label} ", "role-muted"), (reading.text.rjust(width), ""), (age, "role-muted"))


def sensor_parts(shown: ShownActivity) -> Line:
    """Return temperature and watts. Both come from one poll, so they have one age."""
    first = shown.temperature or shown.watts
    if first is None:
        return ()
    temperature = () if shown.temperature is None else (shown.temperature.text,)
    watts = () if shown.watts is None else (shown.watts.text.rjust(_WATTS_WIDTH if temperature else 0),)
    return ((" ".join((*temperature, *watts)), ""), (f" {first.age}" if first.age else "", "role-muted"))
