"""Detect what takes longer than usual."""

from __future__ import annotations

from plasmatui.model.node import StageState

SLOW = 1.5
"""What takes this many times its usual duration is reported as slow."""

LATE = 10.0
"""Seconds by which it must be late, too. Shorter delays are noise."""

MOST = 100
"""Largest multiple that is shown exactly."""


def ratio_of(stage: StageState, now: float) -> float | None:
    """Return the duration of a running stage as a multiple of the usual one, None if unknown."""
    if stage.state != "running" or stage.outcome != "running" or not stage.usual:
        return None
    return (now - stage.since) / stage.usual


def times(ratio: float) -> str:
    """Return `2.4x usual`. Of a stage that usually takes no time, the exact number says nothing."""
    return f"{ratio:.1f}x usual" if ratio < MOST else f"over {MOST}x usual"


def is_late(seconds: float, usual: float | None) -> bool:
    return usual is not None and usual > 0 and seconds >= max(SLOW * usual, usual + LATE)


def slow(seconds: float | None, usual: float | None) -> str:
    """Return `2.4x usual` if something is slow, else nothing."""
    return times(seconds / usual) if seconds is not None and usual and is_late(seconds, usual) else ""
