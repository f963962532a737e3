"""How the selected node, the consoles and the tail share the lower part of view 1.

The node's pane begins at the top left, and its width depends only on the terminal and on that node. So what happens on
other machines never moves a line that somebody reads.
"""

from __future__ import annotations

import msgspec

WIDE = 110
"""Columns from which on consoles stand beside the node. With fewer, a console and the tail stand below it."""
ROOMY = 150
"""Columns from which on a fault has room enough beside the consoles."""
NARROWEST = 76
"""Columns below which there is no console."""
LEFT_LEAST, LEFT_MOST = 55, 84
"""Width of the node and the tail beside the consoles."""
DETAIL_LEAST, TAIL_LEAST = 10, 5
"""Fewest lines of both. With less room there is no tail."""
STRIP_LEAST = 4
"""Fewest lines of the console and the tail below the node."""


class Room(msgspec.Struct, frozen=True):
    """Attributes:
    left: width of the left column, if there are two.
    strip: lines below the node, which has the tail; 0 for none.
    beside, below: where the consoles stand, if anywhere.
    """

    left: int = 0
    strip: int = 0
    beside: bool = False
    below: bool = False


def fault_width(width: int) -> int:
    """Return the width of a fault's text in the node's pane, which has a margin at its right."""
    pane = _left(width) if width >= ROOMY else width
    return pane - 1


def divide(width: int, height: int, *, fault: int = 0, busy: bool = False, evidence: bool = False) -> Room:
    """`fault`: the lines that the node's fault needs, 0 if its console matters as much. `busy`: a machine boots.
    `evidence`: the user has asked for it."""
    beside = height >= DETAIL_LEAST and width >= (ROOMY if fault or evidence else WIDE)
    has_console = not beside and width >= NARROWEST
    least = STRIP_LEAST if has_console else TAIL_LEAST
    strip = max(least, height // 3 if has_console else height * 2 // 5)
    if fault and busy:
        spare = height - fault
        strip = max(least, min(spare, height // 2 if has_console else strip))
    elif fault:
        strip = min(strip, height - fault)
    if evidence or strip < least or height < DETAIL_LEAST + least:
        strip = 0
    return Room(_left(width) if beside else width // 2, strip, beside, below=has_console and strip > 0)


def _left(width: int) -> int:
    share = width // 2 if width < ROOMY else width * 2 // 5
    return min(LEFT_MOST, max(LEFT_LEAST, share))
