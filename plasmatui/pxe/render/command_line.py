"""The limit of the kernel's command line. What lies beyond it is cut off without a message."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from plasmatui.pxe.render.quoting import RefusedError

LONGEST: Final = 2047
"""Characters: COMMAND_LINE_SIZE of x86 and arm64, without the closing zero."""

ROOM_FOR_THE_REPORT: Final = 138
"""Most characters of `plasmatui.installed=URL`, which the boot service adds."""

ROOM_FOR_A_NODE: Final = ROOM_FOR_THE_REPORT + 110
"""Characters that a boot script adds to an image's own for a node with a short name."""

_KERNEL_NAME: Final = "bzImage"
"""Under UEFI, iPXE puts it in front."""


class TooLongError(RefusedError):
    """The kernel would cut its command line. The message says what to do."""

    def __init__(self, length: int) -> None:
        ValueError.__init__(
            self,
            f"The kernel's command line would have {length} characters, and Linux cuts it at {LONGEST}. A fetched "
            "installer gets its SSH key there, and an RSA key is long. Name a short one as `ssh.key` "
            "(ssh-keygen -t ed25519), and run `plasmatui images fetch` again.",
        )


def is_too_long(words: Sequence[str], reserve: int = 0) -> bool:
    return _length(words) + reserve > LONGEST


def check_length(words: Sequence[str], reserve: int = 0) -> None:
    """Raise TooLongError unless these arguments, and `reserve` more characters, fit."""
    if is_too_long(words, reserve):
        raise TooLongError(_length(words) + reserve)


def _length(words: Sequence[str]) -> int:
    return len(" ".join((_KERNEL_NAME, *words)))
