"""Search a console's recording for hits that are older than the scrollback of its pane."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterator
from typing import Final

from plasmatui.text import ConsoleDecoder, clean_value

CONTEXT_LINES: Final = 10
"""Lines that are shown before and after a hit."""
MAX_RESULT_ROWS: Final = 5000
"""Rows after which the search ends."""
OMISSION_MARKER: Final = "[...]"

_SEARCH_WINDOW_CHARS, _WINDOW_OVERLAP_CHARS = (
    2048,
    256,
)  # characters; the time for `a.*b` grows with the square of the text
_LINE_END_RE: Final = re.compile(r"[\r\n]+|\x1b\[[0-9;:]*[Hf]")  # menus move the cursor instead


def find_match_spans(pattern: re.Pattern[str], line: str) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each hit in a line."""
    end = 0
    for window in range(0, len(line), _SEARCH_WINDOW_CHARS):
        for match in pattern.finditer(line, max(window, end), window + _SEARCH_WINDOW_CHARS + _WINDOW_OVERLAP_CHARS):
            if match.start() < min(match.end(), window + _SEARCH_WINDOW_CHARS):
                end = match.end()
                yield match.span()


async def lines_around_matches(
    chunks: AsyncIterator[bytes], pattern: re.Pattern[str], known_hit_count: int
) -> AsyncIterator[str]:
    """Yield the lines around hits, except around the newest `known_hit_count` hits.

    Chunks and lines come newest first.
    """
    newer_lines: list[str] = []
    context_lines_left = 0
    async for chunk in chunks:
        for raw in reversed(_LINE_END_RE.split(ConsoleDecoder().feed(chunk))):
            if not (line := clean_value(raw, len(chunk)).rstrip()):
                continue
            hits = len(list(find_match_spans(pattern, line)))
            if hits > known_hit_count:
                for each in newer_lines if len(newer_lines) <= CONTEXT_LINES else (OMISSION_MARKER, *newer_lines[1:]):
                    yield each
                newer_lines, context_lines_left = [], CONTEXT_LINES + 1
            known_hit_count = max(0, known_hit_count - hits)
            if context_lines_left:
                context_lines_left -= 1
                yield line if hits else line[:_SEARCH_WINDOW_CHARS]
            else:
                newer_lines = (
                    [OMISSION_MARKER] if hits else [*newer_lines[-CONTEXT_LINES:], line[:_SEARCH_WINDOW_CHARS]]
                )
