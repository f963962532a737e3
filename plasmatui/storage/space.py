"""When a file system or pool counts as full."""

from typing import Final

FULL_DISK: Final = 0.02
"""Free share of bytes or inodes below which a file system counts as full."""


def is_full(free: int, total: int) -> bool:
    return free < FULL_DISK * total
