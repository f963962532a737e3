"""Sparklines: a series of numbers as a one-line chart."""

from __future__ import annotations

from collections.abc import Sequence

from plasmatui.model.health import Trend
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextPart

_STEPS = "▁▂▃▄▅▆▇█"
_ASCII_STEPS = "_.-=+*%@"

FLAT = 50.0
"""Smallest value in milliseconds for the highest step, so that small latencies look small."""


def spark(trend: Trend, width: int, glyph: Glyphs) -> list[TextPart]:
    """Return a sparkline of the newest latencies, the newest at the right. `?` means no answer. Unhealthy results
    have the warning colour."""
    steps = _ASCII_STEPS if glyph.is_ascii_only else _STEPS
    points = list(zip(trend.latencies, trend.unwell, strict=False))[-max(0, width) :]
    top = max((latency for latency, _ in points), default=0.0)
    parts: list[TextPart] = []
    for latency, unwell in points:
        character = _step(latency, max(top, FLAT), steps) if latency else glyph["unknown"]
        role = "role-unknown" if not latency else "role-warning" if unwell else "role-muted"
        if parts and parts[-1][1] == role:
            parts[-1] = (parts[-1][0] + character, role)
        else:
            parts.append((character, role))
    return parts


def percent_spark(percents: Sequence[int], glyph: Glyphs) -> str:
    """Return a sparkline from 0 to 100, so that those of different nodes can be compared."""
    steps = _ASCII_STEPS if glyph.is_ascii_only else _STEPS
    return "".join(_step(percent, 100, steps) for percent in percents)


def _step(value: float, top: float, steps: Sequence[str]) -> str:
    return steps[min(len(steps) - 1, int(value / top * len(steps)))]
