"""The readings on a tile.

What a tile shows follows from its size and from the widest texts of the whole site, never from the node's own values.
So a reading is on all tiles or on none, and stands in the same column on each.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Final

from textual.geometry import Size

from plasmatui import units
from plasmatui.model.node import NodeState
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.system_labels import describe_workloads
from plasmatui.ui.health.sparkline import percent_spark
from plasmatui.ui.nodes.activity import Line, Shown, ShownActivity, labelled, sensor_parts

_MIN_CHART: Final = 3
_VALUE_WIDTH: Final = len("100%")
_LABELLED_WIDTH: Final = len("cpu 100%")
_USAGE_WIDTH: Final = len("cpu 100% mem 100%")
_USAGE_WITH_AGE_WIDTH: Final = len("100% 100% 29m")
_USAGE_WITH_AGO_WIDTH: Final = len("100% 100% 29m ago")


@dataclass(frozen=True)
class Widest:
    """The cells that the site's widest texts of each kind take, 0 if no node has one."""

    usage: int = 0
    sensors: int = 0
    work: int = 0


def widest_texts(readings: Collection[ShownActivity], states: Iterable[NodeState]) -> Widest:
    return Widest(
        _USAGE_WIDTH if any(each.cpu or each.memory for each in readings) else 0,
        max((_length(sensor_parts(each)[:1]) for each in readings), default=0),
        max((len(describe_workloads(state)) for state in states if state.facts.workloads), default=0),
    )


def has_labels(room: Size) -> bool:
    """Whether a tile says which number is the CPU and which the memory."""
    return room.width >= _USAGE_WIDTH


def shows_work(room: Size, widest: Widest) -> bool:
    """Whether the tiles count VMs, pods and jobs."""
    beside = widest.sensors if room.height > 1 else widest.usage or widest.sensors or len("healthy ")
    return 0 < widest.work <= room.width - beside - 1


def reading_lines(shown: ShownActivity, work: str, glyph: Glyphs, room: Size, widest: Widest) -> tuple[Line, ...]:
    """Return the lines that fill a tile's `room`, or none if the node has no reading that fits.

    `work`, such as "2 VMs", stands at the lower right.
    """
    has_work = shows_work(room, widest)
    left = room.width - (widest.work + 1 if has_work else 0)
    if room.height == 1:
        lines = [_single_line(shown, left, widest)]
    else:
        lines = [*_usage_lines(shown, glyph, room), _sensors(shown, left, widest)]
    if not any(lines):
        return ()
    *upper, last = lines
    if has_work and work:
        last = (*_padded(last, room.width - len(work)), (work, "role-muted"))
    return tuple(line for line in (*upper, last) if line)


def _usage_lines(shown: ShownActivity, glyph: Glyphs, room: Size) -> list[Line]:
    """Return CPU and memory for all lines of a card but the last."""
    cpu, memory = labelled("cpu", shown.cpu, _VALUE_WIDTH), labelled("mem", shown.memory, _VALUE_WIDTH)
    if room.height > 2:
        return [_with_spark(cpu, shown, glyph, room.width), _with_bar(memory, shown.memory, glyph, room.width)]
    left = room.width - _LABELLED_WIDTH - 1
    if left < _LABELLED_WIDTH + 1 + _MIN_CHART or _oldest_age(shown) or not memory:
        return [_usage(shown, room.width)]
    return [(*_padded(_with_spark(cpu, shown, glyph, left), left + 1), *memory)]


def _single_line(shown: ShownActivity, width: int, widest: Widest) -> Line:
    """Return CPU and memory, and after them the sensors if those of all nodes fit."""
    usage = _usage(shown, width)
    indent = widest.usage + 1 if widest.usage else 0
    sensors = _sensors(shown, width - indent, widest)
    return (*_padded(usage, indent), *sensors) if sensors else usage


def _sensors(shown: ShownActivity, width: int, widest: Widest) -> Line:
    """Return temperature and watts if the widest ones would fit, together with any age that these have."""
    sensors = sensor_parts(shown)
    needed = max(widest.sensors, _length(sensors[:1])) + _length(sensors[1:])
    return sensors if needed <= width else ()


def _usage(shown: ShownActivity, width: int) -> Line:
    """Return CPU and memory side by side. The age of old readings takes the place of their labels."""
    if shown.cpu is None and shown.memory is None:
        return ()
    cpu, memory = ("" if each is None else each.text for each in (shown.cpu, shown.memory))
    age = _oldest_age(shown)
    first, second = (f"{each or '-':>{_VALUE_WIDTH}}" for each in (cpu, memory))
    if age and width < _USAGE_WITH_AGE_WIDTH:
        return ((f"{first} ", ""), (units.age(age), "role-muted"))
    if age:
        when = units.ago(age) if width >= _USAGE_WITH_AGO_WIDTH else units.age(age)
        return ((f"{first} {second} ", ""), (when, "role-muted"))
    if width < _USAGE_WIDTH:
        return ((f"{first} {second}", ""),)
    return (*_in_column("cpu", cpu), (" ", ""), *_in_column("mem", memory))


def _in_column(label: str, percent: str) -> Line:
    """A value stays close to its label. Only 100% reaches into the gap after it."""
    if not percent:
        return _padded((), _LABELLED_WIDTH)
    return ((f"{label} ", "role-muted"), (percent.rjust(_VALUE_WIDTH - 1).ljust(_VALUE_WIDTH), ""))


def _oldest_age(shown: ShownActivity) -> float:
    return max((each.age_seconds for each in (shown.cpu, shown.memory) if each is not None), default=0.0)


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


def _padded(line: Line, width: int) -> Line:
    return (*line, (" " * (width - _length(line)), ""))


def _length(line: Line) -> int:
    return sum(len(text) for text, _ in line)
