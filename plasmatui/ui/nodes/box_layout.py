"""Where the boxes of view 1 stand.

That follows from the terminal, the number of nodes, and what the user has asked for. It never depends on the cursor or
on the state of a machine, so nothing moves while somebody reads.

    with a console of 80 columns     wide                             compact, with shared borders
    ╭ nodes ────╮╭ health ─────╮     ╭ nodes ──────╮╭ health ───╮     ╭ nodes ────┬ health ────╮
    │           │╭ problems ───╮     │             │╭ problems ─╮     ├ node ─────┴────────────┤
    ╭ node ─────╮╭ console ────╮     ╭ node ───────╮╭ console ──╮     ├ console ───────────────┤
    ╭ logs ─────╮│             │     │             │╭ logs ─────╮     ╰ logs ──────────────────╯
"""

from __future__ import annotations

from typing import Final

import msgspec
from textual.geometry import Region, Size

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

_CONSOLE: Final = Size(82, 26)
"""A box that holds a serial console's 80 columns and 24 rows."""
_THREE_CARDS: Final = 67
"""Width of a box with three cards in a row."""
_HEALTH_WIDTH: Final = 30
_SUMMARY_WIDTH: Final = 56
"""Least and most width of the compact layout's box of health and problems."""
_LOGS_WIDTH: Final = 36
_NODES_LEAST, _NODE_LEAST, _CONSOLE_LEAST, _LOGS_LEAST = 5, 3, 5, 3
"""Fewest lines inside the boxes of the compact layout."""
_BOX_LEAST: Final = 3
"""Lines of a box with its borders. If other lines of the screen leave less, its end is out of sight."""
_NODE_USUAL: Final = 9
"""Lines in which a stopped boot is explained. The compact layout gives its logs a box only beyond them."""
_NODE_MOST: Final = 22
"""Lines of the node's box beyond which the wide layout's logs get the rest. Each step has its own line by then."""
_UPPER_LEAST: Final = 15
"""Fewest lines beside the health and the problems of the wide layout. Four rows of tall cards fit into them."""


class Wishes(msgspec.Struct, frozen=True):
    """What the user has chosen: the table, the lower panes, more room for these, and the evidence of a node."""

    table: bool = False
    panes: bool = True
    zoomed: bool = False
    evidence: bool = False


class Room(msgspec.Struct, frozen=True):
    """The outer regions of the boxes, None for those that are left out. Without `problems`, `health` lists them.
    A region of one line lies on the bottom border of the box above it."""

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


def lines_beside_console(width: int, height: int) -> int:
    """Return the lines for the nodes that cost the wide layout's console nothing."""
    spare = height - BARS - _CONSOLE.height - 2 if _right_width(width) >= _CONSOLE.width else 0
    return max(_UPPER_LEAST, spare)


def divide(width: int, height: int, wishes: Wishes, needed: Size, taken: int = 0) -> Room:
    """Return the boxes for a terminal of this size. `needed`: what all nodes take. `taken`: the lines of running
    operations, which cost the nodes nothing."""
    columns, most = room_for_nodes(width, height, wishes)
    lines = height - BARS - taken
    has_panes, wide = _has_panes(height, wishes), is_wide(width, height)
    if not has_panes:
        inside = max(1, lines - 2)
    elif wide and not wishes.table:
        inside = min(most, max(needed.height, _UPPER_LEAST))
    else:
        inside = min(most, max(needed.height, _NODES_LEAST, (height - BARS) // 4))
    if not wide and columns + 2 < width:  # the problems get what the nodes leave
        columns = min(columns, max(needed.width, width - 1 - _SUMMARY_WIDTH))
    nodes = Region(0, 0, columns + 2, inside + 2)
    if wide:
        return _wide(nodes, width, max(lines, nodes.bottom + 2 * _BOX_LEAST), wishes)
    return _compact(nodes, width, max(lines, nodes.bottom + _BOX_LEAST - 1), wishes, has_panes=has_panes)


def _has_panes(height: int, wishes: Wishes) -> bool:
    return wishes.panes and height >= PANES_LEAST


def _left_width(width: int, height: int, wishes: Wishes) -> int:
    if wishes.table or width < NARROWEST:
        return width
    if is_wide(width, height):
        return width - _right_width(width)
    return width + 1 - (_HEALTH_WIDTH if width < WIDE else width * 2 // 5)


def _right_width(width: int) -> int:
    return min(width - _THREE_CARDS, max(_CONSOLE.width, width * 2 // 5))


def _wide(nodes: Region, width: int, lines: int, wishes: Wishes) -> Room:
    left = width - _right_width(width)
    upper = Region.from_corners(left, 0, width, nodes.bottom)
    lower = Region.from_corners(0, nodes.bottom, width, lines)
    if not wishes.panes:
        return Room(nodes, *_summaries(upper, wishes))
    if wishes.evidence:
        return Room(nodes, *_summaries(upper, wishes), lower)
    node, console = lower.split_vertical(left)
    if console.width >= _CONSOLE.width:
        node, logs = node.split_horizontal(
            node.height - max(_BOX_LEAST, node.height * 3 // 10, node.height - _NODE_MOST)
        )
    else:
        console, logs = console.split_horizontal(console.height - max(_BOX_LEAST, console.height // 3))
    return Room(nodes, *_summaries(upper, wishes), node, console, logs)


def _summaries(upper: Region, wishes: Wishes) -> tuple[Region | None, Region | None]:
    """Return the boxes of the health and of the problems."""
    if wishes.table:
        return None, None
    if upper.height < 11:
        return upper, None
    return upper.split_horizontal(min(7, upper.height * 4 // 9))


def _compact(nodes: Region, width: int, lines: int, wishes: Wishes, *, has_panes: bool) -> Room:
    """Each box begins on the last line or column of its neighbour."""
    health = None
    if nodes.width < width:
        health = Region.from_corners(nodes.right - 1, 0, width, nodes.bottom)
    if not has_panes:
        return Room(nodes, health)
    lower = Region.from_corners(0, nodes.bottom - 1, width, lines)
    inside = lower.height - 3
    if wishes.evidence or width < NARROWEST or inside < _NODE_LEAST + _CONSOLE_LEAST:
        return Room(nodes, health, node=lower)
    strip = max(_CONSOLE_LEAST, inside * 2 // 5)
    if width >= _CONSOLE.width + _LOGS_WIDTH:
        console = Region(0, lines - strip - 2, _CONSOLE.width, strip + 2)
        logs = Region.from_corners(console.right - 1, console.y, width, lines)
    elif inside - strip - _LOGS_LEAST > _NODE_USUAL:
        logs = Region(0, lines - _LOGS_LEAST - 2, width, _LOGS_LEAST + 2)
        console = Region(0, logs.y - strip - 1, width, strip + 2)
    else:
        logs = Region(0, lines - 1, width, 1)
        console = Region(0, lines - strip - 2, width, strip + 2)
    return Room(nodes, health, None, Region.from_corners(0, lower.y, width, console.y + 1), console, logs)
