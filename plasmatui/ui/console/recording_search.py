"""Search a console's recording for hits that are older than the scrollback of its pane."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterator
from typing import Final

from plasmatui.text import ConsoleDecoder, clean_value

CONTEXT: Final = 10
"""Lines that are shown before and after a hit."""
MOST_ROWS: Final = 5000
"""Rows after which the search ends."""
GAP: Final = "[...]"

_WINDOW, _OVERLAP = 2048, 256  # characters; the time for `a.*b` grows with the square of the text
_LINE_END: Final = re.compile(r"[\r\n]+|\x1b\[[0-9;:]*[Hf]")  # menus move the cursor instead


def spans(pattern: re.Pattern[str], line: str) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each hit in a line."""
    end = 0
    for window in range(0, len(line), _WINDOW):
        for match in pattern.finditer(line, max(window, end), window + _WINDOW + _OVERLAP):
            if match.start() < min(match.end(), window + _WINDOW):
                end = match.end()
                yield match.span()


async def excerpts(chunks: AsyncIterator[bytes], pattern: re.Pattern[str], known: int) -> AsyncIterator[str]:
    """Yield the lines around hits, except around the newest `known` hits. Chunks and lines come newest first."""
    newer: list[str] = []
    wanted = 0
    async for chunk in chunks:
        for raw in reversed(_LINE_END.split(ConsoleDecoder().feed(chunk))):
            if not (line := clean_value(raw, len(chunk)).rstrip()):
                continue
            hits = len(list(spans(pattern, line)))
            if hits > known:
                for each in newer if len(newer) <= CONTEXT else (GAP, *newer[1:]):
                    yield each
                newer, wanted = [], CONTEXT + 1
            known = max(0, known - hits)
            if wanted:
                wanted -= 1
                yield line if hits else line[:_WINDOW]
            else:
                newer = [GAP] if hits else [*newer[-CONTEXT:], line[:_WINDOW]]
