"""Where the boxes of view 1 stand.

That follows from the terminal, the number of nodes, and what the user has asked for. It never depends on the cursor or
on the state of a machine, so nothing moves while somebody reads.

    wide                                 compact, with shared borders
    ╭ nodes ──────╮╭ health ───╮         ╭ nodes ───────┬ health ─╮
    │             │╭ problems ─╮         ├ node ────────┴─────────┤
    ╭ node ───────╮╭ console ──╮         ├ console ──┬ logs ──────┤
    │             │╭ logs ─────╮         ╰───────────┴────────────╯
"""

from __future__ import annotations

from typing import Final

import msgspec
from textual.geometry import Region

WIDE: Final = 110
HIGH: Final = 30
"""Columns and lines of the terminal from which on the boxes stand in two columns."""
TALL: Final = 48
"""Lines of the terminal from which on nodes and problems get more than half."""
NARROWEST: Final = 76
"""Columns below which only the nodes and the selected node have room."""
PANES_LEAST: Final = 20
"""Lines of the terminal below which there are only the nodes."""
BARS: Final = 3
"""Lines of the terminal that never belong to a view."""

_CONSOLE: Final = 82
"""Width of a box that holds a serial console's 80 columns."""
_THREE_CARDS: Final = 67
"""Width of a box with three cards in a row."""
_HEALTH_WIDTH: Final = 30
_NODES_LEAST, _NODE_LEAST, _STRIP_LEAST = 5, 7, 4
"""Fewest lines inside the boxes of the compact layout."""


class Wishes(msgspec.Struct, frozen=True):
    """What the user has chosen: the table, the lower panes, more room for these, and the evidence of a node."""

    table: bool = False
    panes: bool = True
    zoomed: bool = False
    evidence: bool = False


class Room(msgspec.Struct, frozen=True):
    """The outer regions of the boxes, None for those that are left out. Without `problems`, `health` lists them."""

    nodes: Region
    health: Region | None = None
    problems: Region | None = None
    node: Region | None = None
    console: Region | None = None
    logs: Region | None = None


def is_wide(width: int, height: int) -> bool:
    return width >= WIDE and height >= HIGH


def room_for_nodes(width: int, height: int, wishes: Wishes) -> tuple[int, int]:
    """Return the columns and the most lines inside the box of the nodes."""
    lines = height - BARS
    if not _has_panes(height, wishes):
        share = 100
    elif wishes.zoomed:
        share = 25
    elif wishes.table or not is_wide(width, height):
        share = 58
    else:
        share = 54 if height >= TALL else 47
    return _left_width(width, height, wishes) - 2, max(1, lines * share // 100 - 2)


def divide(width: int, height: int, wishes: Wishes, needed: int) -> Room:
    """Return the boxes for a terminal of this size. `needed`: the lines that all nodes take."""
    columns, most = room_for_nodes(width, height, wishes)
    has_panes = _has_panes(height, wishes)
    if not has_panes or (is_wide(width, height) and not wishes.table):
        inside = most
    else:
        inside = min(most, max(needed, _NODES_LEAST, (height - BARS) // 4))
    nodes = Region(0, 0, columns + 2, inside + 2)
    if is_wide(width, height):
        return _wide(nodes, width, height - BARS, wishes)
    return _compact(nodes, width, height - BARS, wishes, has_panes=has_panes)


def _has_panes(height: int, wishes: Wishes) -> bool:
    return wishes.panes and height >= PANES_LEAST


def _left_width(width: int, height: int, wishes: Wishes) -> int:
    if wishes.table or width < NARROWEST:
        return width
    if is_wide(width, height):
        return width - _right_width(width)
    return width + 1 - (_HEALTH_WIDTH if width < WIDE else _right_width(width))


def _right_width(width: int) -> int:
    share = min(width * 2 // 5, width - _THREE_CARDS)
    return _CONSOLE if _CONSOLE - 6 <= share < _CONSOLE else share


def _wide(nodes: Region, width: int, lines: int, wishes: Wishes) -> Room:
    right = Region(width - _right_width(width), 0, _right_width(width), lines)
    upper, lower = right.split_horizontal(nodes.height)
    health, problems = None, None
    if not wishes.table and upper.height < 11:
        health = upper
    elif not wishes.table:
        health, problems = upper.split_horizontal(min(8, upper.height * 3 // 7))
    if not wishes.panes:
        return Room(nodes, health, problems)
    if wishes.evidence:
        return Room(nodes, health, problems, Region(0, lower.y, width, lower.height))
    console, logs = lower.split_horizontal(lower.height // 2)
    return Room(nodes, health, problems, Region(0, lower.y, lower.x, lower.height), console, logs)


def _compact(nodes: Region, width: int, lines: int, wishes: Wishes, *, has_panes: bool) -> Room:
    """Each box begins on the last line or column of its neighbour."""
    health = None
    if nodes.width < width:
        health = Region.from_corners(nodes.right - 1, 0, width, nodes.bottom)
    if not has_panes:
        return Room(nodes, health)
    lower = Region.from_corners(0, nodes.bottom - 1, width, lines)
    inside = lower.height - 3
    if wishes.evidence or width < NARROWEST or inside < _NODE_LEAST + _STRIP_LEAST:
        return Room(nodes, health, node=lower)
    node = Region(0, lower.y, width, inside - max(_STRIP_LEAST, inside // 3) + 2)
    console = Region.from_corners(0, node.bottom - 1, width // 2, lines)
    logs = Region.from_corners(console.right - 1, console.y, width, lines)
    return Room(nodes, health, None, node, console, logs)
