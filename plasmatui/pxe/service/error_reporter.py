"""Report errors of answers to the operator, but only once, since machines repeat their requests."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Final

_KEPT: Final = 1000


class Complaints:
    """Reports each message once. A message is forgotten after a thousand others.

    Args:
        note: receives lines for the operator; they may contain text from clients.
    """

    def __init__(self, note: Callable[[str], None]) -> None:
        self._note = note
        self._told: OrderedDict[str, None] = OrderedDict()

    def tell(self, text: str) -> None:
        """Report a message unless it was already reported."""
        if text in self._told:
            self._told.move_to_end(text)
            return
        self._told[text] = None
        if len(self._told) > _KEPT:
            self._told.popitem(last=False)
        self._note(text)
