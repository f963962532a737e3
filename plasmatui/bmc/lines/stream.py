"""Common parts of consoles that are a plain stream of bytes: how they start and end."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from typing import Final

from plasmatui.bmc.controller import BmcError
from plasmatui.text import clean_line
from plasmatui.trace import private

GRACE: Final = 1.0
"""Seconds that a new stream must last to count as open. A server that refuses one usually prints why and closes it
at once."""
QUEUE_LIMIT: Final = 1024 * 1024
_TAIL: Final = 400
_HELD: Final = re.compile(rb"\bin use\b", re.IGNORECASE)


class Stream:
    """Passes on the received bytes, and reports once why the stream ended. `where` begins every message: "n01:
    console ts01:7001"."""

    def __init__(self, where: str, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None]) -> None:
        self.where = where
        self.over = False
        self._on_data = on_data
        self._on_down = on_down
        self._opening: asyncio.Future[BmcError] | None = asyncio.get_running_loop().create_future()
        self._tail = b""
        self._early = bytearray()  # received before it counts as open: may be a refusal, not the machine's output

    def received(self, data: bytes) -> None:
        if data and not self.over:
            self._tail = (self._tail + data)[-_TAIL:]
            if self._opening is None:
                self._on_data(data)
            else:
                self._early += data

    def ended(self, why: str, *, is_private: bool = False) -> None:
        """Report that the other side closed the stream, with its last line, which often gives the reason.
        `is_private`: a program of the user has printed that line."""
        if self.over:
            return
        self.over = True
        lines = [line for line in self._tail.decode(errors="replace").splitlines() if line.strip()]
        said = clean_line(lines[-1], 200) if lines else ""
        if said:
            why = private.quote(f"{why}: ", said) if is_private else f"{why}: {said}"
        message = f"{self.where} {why}"
        held = _HELD.search(self._tail) is not None
        if self._opening is not None:
            self._opening.set_result(BmcError("sol-in-use" if held else "console-silent", message))
        else:
            self._on_down("sol-in-use" if held else "bmc-reset", message)

    async def settle(self) -> None:
        """Wait until the stream counts as open.

        Raises:
            BmcError: it ended before that.
        """
        assert self._opening is not None
        done, _ = await asyncio.wait({self._opening}, timeout=GRACE)
        if done:
            raise self._opening.result()
        self._opening = None
        if self._early:
            self._on_data(bytes(self._early))
            self._early.clear()

    def refused(self, why: str) -> BmcError:
        return BmcError("console-silent", f"{self.where} {why}")

    def check_room(self, waiting: int, more: int) -> None:
        """Raise `BmcError` if too many bytes wait to be written."""
        if waiting + more > QUEUE_LIMIT:
            raise BmcError("rejected", f"{self.where} accepts input too slowly, so the last input was not sent")
