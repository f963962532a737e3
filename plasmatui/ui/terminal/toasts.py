"""Select the visible toasts: few enough to keep the screen readable, and none over a dialog."""

from __future__ import annotations

import textwrap
from dataclasses import replace
from time import time
from uuid import uuid4

import msgspec
from textual.notifications import Notification, Notifications

LINES, LOW = 10, 30
"""Lines of the terminal per toast, and below which there is only one."""

HIGHEST, WIDEST = 2, 100
"""Most lines and columns of a toast's text."""
AROUND = 6
"""Columns of a toast's border and margins."""

KEPT = 500
"""Most entries in the list of past toasts."""

_RANK = {"information": 0, "warning": 1, "error": 2}


class Notice(msgspec.Struct, frozen=True):
    """Text of a past toast. `wall`: Unix seconds."""

    wall: float
    severity: str
    text: str


class HeldToasts:
    """Toasts that wait until a dialog is closed."""

    def __init__(self) -> None:
        self._held: list[tuple[Notification, float]] = []

    def hold(self, shown: Notifications) -> None:
        """Hide all toasts and store their remaining time."""
        self._held += [(each, each.time_left) for each in shown]
        shown.clear()

    def release(self, shown: Notifications, height: int) -> None:
        """Show the waiting toasts, the most important ones if there are too many."""
        held, self._held = self._held, []
        for each, left in held:
            for old in too_many(shown, height):
                del shown[old]
            shown.add(replace(each, timeout=left, raised_at=time(), identity=str(uuid4())))


def shortened(text: str, width: int, more: str, most: int = HIGHEST) -> str:
    """Return the text for a toast in this width, in at `most` lines. If some is left out, it ends with `more`."""
    room = max(len(more) + 10, min(WIDEST, width - AROUND))
    lines = [piece for line in text.splitlines() for piece in textwrap.wrap(line, room, break_on_hyphens=False)]
    if len(lines) <= most:
        return text
    last = textwrap.wrap(lines[most - 1], room - len(more), break_on_hyphens=False)[0]  # half a serial misleads
    return "\n".join((*lines[: most - 1], f"{last}{more}"))


def too_many(shown: Notifications, height: int) -> list[Notification]:
    """Return the toasts to remove for a new one: the least important, and of these the oldest."""
    known = sorted(shown, key=lambda each: (_RANK[each.severity], each.raised_at))
    return known[: max(0, len(known) + 1 - (height // LINES if height >= LOW else 1))]
