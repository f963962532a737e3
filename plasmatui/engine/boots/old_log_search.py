"""Search the log files, on request, for lines that are older than those in the engine's store."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Final

from plasmatui import units
from plasmatui.base.textfile import open_lines
from plasmatui.engine.boots.log_wire_format import MAX_LINE_CHARS, severity_of, to_store_filter
from plasmatui.model.boot import LogFilter, LogLine
from plasmatui.text import clean_line
from plasmatui.watch.lines.filter import LineFilter, compile_matcher
from plasmatui.watch.lines.store import LineStore
from plasmatui.watch.sources.follower import is_rotation_of, strip_compression_suffix

if TYPE_CHECKING:
    from plasmatui.engine.boots.log_feed import LogFeed

SEARCH_TIMEOUT: Final = 20.0
"""Time limit of a search in seconds. After a timeout, a note in the result says how far the search got."""
MAX_RESULT_LINES: Final = 10_000
_LINES_PER_DEADLINE_CHECK: Final = 1000

SearchResult = tuple[list[tuple[float, str]], str]
"""Lines found (time and text), and a note."""


async def search_old_lines(
    feeds: tuple[LogFeed, ...], lines: LineStore, wanted: LogFilter, limit: int
) -> tuple[tuple[LogLine, ...], tuple[str, ...]]:
    """Search the log files for the last `limit` lines that match `wanted` and are older than those in `lines`.

    Return them, with notes on anything that was not searched.

    Raises:
        ProblemError: "refused", a pattern is invalid.
    """
    line_filter = to_store_filter(wanted)
    limit = max(1, min(limit, MAX_RESULT_LINES))
    per_log = limit if line_filter.nodes is None else MAX_RESULT_LINES  # a line's node is known only after the search
    is_cut = False
    found: list[LogLine] = []
    notes: list[str] = []
    for feed in feeds:
        if (line_filter.kinds and feed.inventory_entry.kind not in line_filter.kinds) or (
            line_filter.sources and feed.name not in line_filter.sources
        ):
            continue
        begin = lines.oldest_line_time(feed.name) or time.time()
        if line_filter.since is not None and line_filter.since >= begin:
            continue
        if not feed.inventory_entry.file or feed.inventory_entry.ssh:
            notes.append(
                f"The engine has the lines of {feed.name} since {units.time_or_date(begin)}. For older lines, run: "
                f"{_manual_search_command(feed, line_filter.since)}"
            )
            continue
        until = begin if line_filter.until is None else min(begin, line_filter.until)
        read, note = await asyncio.to_thread(
            _search_files, Path(feed.inventory_entry.file), feed.make_timestamp_parser(), line_filter, until, per_log
        )
        is_cut |= len(read) == MAX_RESULT_LINES
        if note:
            notes.append(note)
        for (wall, text), node in zip(read, feed.nodes_of_lines([text for _, text in read]), strict=True):
            if line_filter.nodes is None or node in line_filter.nodes:
                text = clean_line(text)[:MAX_LINE_CHARS]
                found.append(LogLine(0, wall, feed.name, feed.inventory_entry.kind, node, text, severity_of(text)))
    found.sort(key=lambda line: line.wall)
    if len(found) >= limit == MAX_RESULT_LINES:
        notes.append(
            f"only the last {MAX_RESULT_LINES} older lines are shown. Narrow the search with --grep or a later --since"
        )
    elif is_cut and len(found) < limit:
        notes.append(
            f"only the last {MAX_RESULT_LINES} older lines of a log were searched for these nodes. "
            "Narrow the search with --grep"
        )
    return tuple(found[-limit:]), tuple(notes)


def _manual_search_command(feed: LogFeed, since: float | None) -> str:
    """Return the command with which a user can read a log that the engine does not search."""
    entry = feed.inventory_entry
    span = f" --since @{since:.0f}" if since else ""
    command = f"journalctl -u {entry.journal}{span}" if entry.journal else f"less {entry.file}"
    return f"ssh {entry.ssh} {command}" if entry.ssh else command


def _search_files(
    path: Path, parse_timestamp: Callable[[bytes], float | None], line_filter: LineFilter, until: float, limit: int
) -> SearchResult:
    """Return the last `limit` matching lines of a log and its rotated files, older than `until`."""
    include, exclude = compile_matcher(line_filter.include), compile_matcher(line_filter.exclude)
    since = line_filter.since or 0.0
    found: deque[tuple[float, str]] = deque(maxlen=limit)
    deadline = time.monotonic() + SEARCH_TIMEOUT
    timestamp = 0.0
    try:
        files = _log_files_since(path, since)
    except OSError as error:
        return [], f"{path.parent} cannot be read: {error.strerror}"
    notes: list[str] = []
    for file in files:
        try:
            with open_lines(file) as lines:
                for number, line in enumerate(lines):
                    if number % _LINES_PER_DEADLINE_CHECK == 0 and time.monotonic() > deadline:
                        late = (
                            f"{file}: the search stopped at {units.time_or_date(timestamp)}, "
                            f"after {SEARCH_TIMEOUT:.0f} s. "
                            "Search a shorter period"
                        )
                        return list(found), "; ".join((*notes, late))
                    raw = line.encode()
                    if (include and not include.matches(raw)) or (exclude and exclude.matches(raw)):
                        continue
                    timestamp = parse_timestamp(raw) or timestamp
                    if timestamp >= until:
                        break
                    if timestamp >= since:
                        found.append((timestamp, line))
        except OSError as error:
            notes.append(f"{file} cannot be read: {error.strerror}")
    return list(found), "; ".join(notes)


def _log_files_since(path: Path, since: float) -> list[Path]:
    """Return the rotated files of a log that were written after `since`, then the log itself.

    The rotated files are sorted oldest first, and include compressed ones.
    """
    rotated = [
        (info.st_mtime, entry)
        for entry in path.parent.iterdir()
        if is_rotation_of(path.name, strip_compression_suffix(entry.name)) and (info := entry.stat()).st_mtime >= since
    ]
    return [*(entry for _, entry in sorted(rotated)), path]
