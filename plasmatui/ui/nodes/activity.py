"""A node's CPU, memory, temperature and watts as text, for its tile, its row of the table and its pane."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from plasmatui import units
from plasmatui.model.activity import Gauge
from plasmatui.model.evidence import unless_future
from plasmatui.model.words import Power
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextPart
from plasmatui.ui.context import Context
from plasmatui.ui.health.spark import percent_spark

CURRENT_FOR_SYSTEM: Final = 60.0
CURRENT_FOR_SENSORS: Final = 180.0
"""Seconds for which a reading is shown without its age: three rounds of the slowest change probe, and a little more
than one of the sensor polls."""

MAX_AGE: Final = 1800.0
"""Seconds after which a reading is left out. The periodic reading has then failed three times."""

PANE_SPARK: Final = 16
_MIN_CHART: Final = 3
_VALUE_WIDTH: Final = len("100%")

Line = tuple[TextPart, ...]


@dataclass(frozen=True)
class Shown:
    """A reading in words. `age`: such as "4m ago", and "" while it is current."""

    value: int
    text: str
    age: str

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
        age = "" if now - gauge.at < current_for else units.ago(now - gauge.at)
        return Shown(gauge.value, f"{gauge.value}{unit}", age)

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
    cpu = _labelled("cpu", shown.cpu)
    if len(shown.cpu_history) > 1:
        cpu += ((f" {percent_spark(shown.cpu_history[-PANE_SPARK:], glyph)}", "dim role-ok"),)
    return list(_joined([cpu, _labelled("mem", shown.memory), _sensors(shown)]))


def tile_lines(shown: ShownActivity, glyph: Glyphs, width: int, count: int, work: str) -> tuple[Line, ...]:
    """Return at most `count` lines of `width` cells, or none if no reading fits. `work`, such as "2 VMs", stands at the
    lower right if there is room."""
    cpu, memory, sensors = _labelled("cpu", shown.cpu, _VALUE_WIDTH), _labelled("mem", shown.memory), _sensors(shown)
    if count >= 3:
        memory = _labelled("mem", shown.memory, _VALUE_WIDTH)
        lines = [_with_spark(cpu, shown, glyph, width), _with_bar(memory, shown.memory, glyph, width), sensors]
    elif count == 2:
        room = width - _length(memory) - 1
        lines = [_spread(_with_spark(cpu, shown, glyph, room), memory, width) if cpu else memory, sensors]
    else:
        lines = [_joined_within([_labelled("cpu", shown.cpu), memory, sensors], width)]
    lines = [line for line in lines if 0 < _length(line) <= width]
    if not lines:
        return ()
    note: Line = ((work, "role-muted"),) if 0 < len(work) <= width else ()
    last = _spread(lines[-1], note, width)
    if note and len(lines) < count and (last is lines[-1] or not sensors):
        return (*lines, _spread((), note, width))
    return (*lines[:-1], last)


def _labelled(label: str, reading: Shown | None, width: int = 0) -> Line:
    if reading is None:
        return ()
    age = f" {reading.age}" if reading.age else ""
    return ((f"{label} ", "role-muted"), (reading.text.rjust(width), ""), (age, "role-muted"))


def _sensors(shown: ShownActivity) -> Line:
    """Both come from one poll, so they have one age."""
    readings = [each for each in (shown.temperature, shown.watts) if each is not None]
    if not readings:
        return ()
    age = f" {readings[0].age}" if readings[0].age else ""
    return (("  ".join(each.text for each in readings), ""), (age, "role-muted"))


def _with_spark(line: Line, shown: ShownActivity, glyph: Glyphs, width: int) -> Line:
    room = width - _length(line) - 1
    if len(shown.cpu_history) < 2 or room < _MIN_CHART:
        return line
    return (*line, (f" {percent_spark(shown.cpu_history[-room:], glyph)}", "dim role-ok"))


def _with_bar(line: Line, reading: Shown | None, glyph: Glyphs, width: int) -> Line:
    room = width - _length(line) - 1
    if reading is None or reading.age or room < _MIN_CHART:
        return line
    full = round(room * reading.value / 100)
    return (*line, (f" {glyph['bar'] * full}", "dim role-ok"), (glyph["rest"] * (room - full), "dim role-muted"))


def _spread(left: Line, right: Line, width: int) -> Line:
    """Return a line with one part at each end. The right one is left out if both do not fit."""
    gap = width - _length(left) - _length(right)
    return (*left, (" " * gap, ""), *right) if right and (gap > 0 or not left) else left


def _joined(pieces: Sequence[Line], gap: str = "  ") -> Line:
    return tuple(part for piece in pieces if piece for part in ((gap, ""), *piece))[1:]


def _joined_within(pieces: Sequence[Line], width: int) -> Line:
    """Return as many of the first pieces as fit. A reading is never cut, or it could lose its age."""
    choices = (_joined(pieces[:count], gap) for count in range(len(pieces), 0, -1) for gap in ("  ", " "))
    return next((line for line in choices if _length(line) <= width), ())


def _length(line: Line) -> int:
    return sum(len(text) for text, _ in line)
