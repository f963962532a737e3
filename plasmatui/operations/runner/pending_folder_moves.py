"""The folders that still have the old name of their machine. They wait for a command that may write."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

PENDING_MOVES_KEY: Final = "due-moves"
"""Journal key. Its value has the name that each folder's machine has now, by the folder's name."""


def decode_pending_moves(stored: bytes | None) -> dict[str, str]:
    try:
        return msgspec.msgpack.decode(stored or b"", type=dict[str, str])
    except msgspec.DecodeError:
        return {}


def combine_moves(due: Mapping[str, str], moves: Mapping[str, str]) -> dict[str, str]:
    """Return the moves that are due after further renames. None is left of a rename that was taken back."""
    combined = {folder: moves.get(owner, owner) for folder, owner in due.items()}
    unsettled = old_and_new_names(due)
    for old, new in moves.items():
        if old not in unsettled:
            combined[old] = new
    return {folder: owner for folder, owner in combined.items() if folder != owner}


def old_and_new_names(moves: Mapping[str, str]) -> set[str]:
    return {*moves, *moves.values()}
