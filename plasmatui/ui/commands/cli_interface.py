"""What the screen must know of the real commands. They lie above it, so the command line passes this in."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from msgspec import Struct


class Call(Struct, frozen=True):
    """A line that is ready for the real command.

    Attributes:
        words: what follows `plasmatui`, with the marked nodes in their place.
        has_dialog: it is an order that the screen can plan and confirm itself.
        needs_question: it acts on nodes and will not ask, so the screen has to.
        selected: the nodes that it has taken from the selection.
        is_site_wide: it could take nodes, and has none.
    """

    words: tuple[str, ...]
    has_dialog: bool = False
    needs_question: bool = False
    selected: tuple[str, ...] = ()
    is_site_wide: bool = False


class RealCommands(Protocol):
    def names(self) -> list[str]:
        """Return the first words of all commands."""

    def following(self, words: Sequence[str], nodes: Sequence[str]) -> list[str]:
        """Return what may follow these words."""

    def call(self, words: Sequence[str], marked: Sequence[str], cursor: str = "") -> Call:
        """Complete a line. Without marks, one that needs nodes gets that of the `cursor`.

        Raises `ValueError` if it may not run from the screen."""
