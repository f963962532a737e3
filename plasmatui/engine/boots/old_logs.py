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
from plasmatui.engine.boots.log_lines import LONGEST, severity_of, store_filter
from plasmatui.model.boot import LogFilter, LogLine
from plasmatui.text import clean_line
from plasmatui.watch.lines.filter import LineFilter, finder
from plasmatui.watch.lines.store import LineStore
from plasmatui.watch.sources.follower import is_rotation_of, unpacked_name

if TYPE_CHECKING:
    from plasmatui.engine.boots.log_feed import LogFeed

SECONDS: Final = 20.0
"""Time limit of a search in seconds. The answer then says how far it came."""
MOST: Final = 10_000
_CHECKED: Final = 1000

Found = tuple[list[tuple[float, str]], str]
"""Lines found (time and text), and a note."""


async def read_old(
    feeds: tuple[LogFeed, ...], lines: LineStore, wanted: LogFilter, limit: int
) -> tuple[tuple[LogLine, ...], tuple[str, ...]]:
    """Return the last `limit` lines that match `wanted` and are older than those in `lines`, and notes.

    Raises:
        ProblemError: "refused", a pattern is invalid.
    """
    test = store_filter(wanted)
    limit = max(1, min(limit, MOST))
    found: list[LogLine] = []
    notes: list[str] = []
    for feed in feeds:
        if (test.kinds and feed.entry.kind not in test.kinds) or (test.sources and feed.name not in test.sources):
            continue
        begin = lines.begin(feed.name) or time.time()
        if test.since is not None and test.since >= begin:
            continue
        if not feed.entry.file or feed.entry.ssh:
            notes.append(
                f"The engine has the lines of {feed.name} since {units.moment(begin)}. For older lines, run: "
                f"{_command(feed, test.since)}"
            )
            continue
        until = begin if test.until is None else min(begin, test.until)
        read, note = await asyncio.to_thread(_search, Path(feed.entry.file), feed.stamp(), test, until, limit)
        if note:
            notes.append(note)
        for (wall, text), node in zip(read, feed.owners([text for _, text in read]), strict=True):
            if test.nodes is None or node in test.nodes:
                text = clean_line(text)[:LONGEST]
                found.append(LogLine(0, wall, feed.name, feed.entry.kind, node, text, severity_of(text)))
    found.sort(key=lambda line: line.wall)
    if len(found) >= limit == MOST:
        notes.append(f"only the last {MOST} older lines are shown. Narrow the search with --grep or a later --since")
    return tuple(found[-limit:]), tuple(notes)


def _command(feed: LogFeed, since: float | None) -> str:
    """Return the command with which a user can read a log that the engine does not search."""
    entry = feed.entry
    span = f" --since @{since:.0f}" if since else ""
    command = f"journalctl -u {entry.journal}{span}" if entry.journal else f"less {entry.file}"
    return f"ssh {entry.ssh} {command}" if entry.ssh else command


def _search(path: Path, stamp: Callable[[bytes], float | None], test: LineFilter, until: float, limit: int) -> Found:
    """Return the last `limit` matching lines of a log and its rotated files, older than `until`."""
    include, exclude = finder(test.include), finder(test.exclude)
    since = test.since or 0.0
    found: deque[tuple[float, str]] = deque(maxlen=limit)
    deadline = time.monotonic() + SECONDS
    wall = 0.0
    try:
        files = _files(path, since)
    except OSError as error:
        return [], f"{path.parent} cannot be read: {error.strerror}"
    notes: list[str] = []
    for file in files:
        try:
            with open_lines(file) as lines:
                for number, line in enumerate(lines):
                    if number % _CHECKED == 0 and time.monotonic() > deadline:
                        late = (
                            f"{file}: the search stopped at {units.moment(wall)}, after {SECONDS:.0f} s. Search a "
                            "shorter period"
                        )
                        return list(found), "; ".join((*notes, late))
                    raw = line.encode()
                    if (include and not include.matches(raw)) or (exclude and exclude.matches(raw)):
                        continue
                    wall = stamp(raw) or wall
                    if wall >= until:
                        break
                    if wall >= since:
                        found.append((wall, line))
        except OSError as error:
            notes.append(f"{file} cannot be read: {error.strerror}")
    return list(found), "; ".join(notes)


def _files(path: Path, since: float) -> list[Path]:
    """Return the rotated files of a log that were written after `since` (compressed ones too), oldest first, then
    the log itself."""
    rotated = [
        (info.st_mtime, entry)
        for entry in path.parent.iterdir()
        if is_rotation_of(path.name, unpacked_name(entry.name)) and (info := entry.stat()).st_mtime >= since
    ]
    return [*(entry for _, entry in sorted(rotated)), path]
