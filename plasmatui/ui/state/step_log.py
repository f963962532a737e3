"""Output of the steps of one node in an operation, read from the engine page by page in both directions. No Textual."""

from __future__ import annotations

from typing import Final

from plasmatui.model import wire
from plasmatui.model.boot import LogLine
from plasmatui.ui.state.link import Link

PAGE: Final = 200_000
"""Bytes per request for older lines."""

AT_ONCE: Final = 4
"""Maximum number of pages fetched per check for new lines."""


class OperationLog:
    """The loaded part of the log, from byte `start` to `end`. The `seq` of a line is its byte offset.

    Every method raises `EngineError` and `EngineUnreachableError`.
    """

    def __init__(self, link: Link, number: int, node: str) -> None:
        self.number = number
        self.node = node
        self.start = self.end = 0
        self.at = link.store.at
        self._link = link

    async def tail(self) -> list[LogLine]:
        """Load the last page that has lines of the moment shown, and drop earlier data."""
        begin, end, text = await self._read(-1)
        self.start, self.end = begin, end
        return self._lines(begin, text) or await self.older()

    async def newer(self) -> list[LogLine]:
        """Return the lines added since the last call."""
        lines: list[LogLine] = []
        for _ in range(AT_ONCE):
            asked = self.end
            _, end, text = await self._read(asked)
            if not text or end <= asked or self.end != asked:
                break
            lines += self._lines(asked, text)
            self.end = end
        return lines

    async def older(self) -> list[LogLine]:
        """Return the lines of the last page before `start` that has any of the moment shown, none at the beginning of
        the log."""
        lines: list[LogLine] = []
        while self.start and not lines:
            asked = self.start
            begin, text = await self._before(asked)
            if self.start != asked:
                return []  # another call has read them meanwhile
            self.start = begin if begin < asked else 0
            lines = [line for line in self._lines(begin, text) if line.seq < asked]
        return lines

    async def _before(self, end: int) -> tuple[int, str]:
        """Return the whole lines of the page before byte `end`, and the offset of the first one."""
        begin = place = max(0, end - PAGE)
        texts: list[str] = []
        while place < end:
            _, after, text = await self._read(place)
            if not text or after <= place:
                break
            texts.append(text)
            place = after
        text = "".join(texts)
        if begin:  # in the middle of a line
            text = text.partition("\n")[2]
            begin = place - len(text.encode())
        return begin, text

    async def _read(self, offset: int) -> tuple[int, int, str]:
        """Return the start, end and text of a page."""
        reply = await self._link.ask(wire.AskOperationLog(self.number, self.node, offset))
        assert isinstance(reply, wire.OperationLog)
        return reply.offset - len(reply.text.encode()), reply.offset, reply.text

    def _lines(self, begin: int, text: str) -> list[LogLine]:
        lines = []
        for raw in text.split("\n"):
            if raw:
                stamp, _, said = raw.partition(" ")
                wall = _seconds(stamp)
                if not self.at or wall <= self.at:
                    lines.append(LogLine(begin, wall, "", "", self.node, said, _severity(said)))
            begin += len(raw.encode()) + 1
        return lines


def _seconds(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        return 0.0


def _severity(text: str) -> str:
    begin = text[:40].lower()
    if "error" in begin or "failed" in begin:
        return "error"
    return "warning" if begin.startswith("warning") else ""
