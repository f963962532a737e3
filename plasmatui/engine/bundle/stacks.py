"""Collects the stack traces for a bundle: only types and code locations, since an error's text may hold a secret."""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from plasmatui.paths import crash_dir

MAX_STACKS: Final = 20
"""The newest ones that are taken from the crash files, and from the log."""

_ENTRY: Final = re.compile(r"^(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d),\d+ ", re.MULTILINE)
_FRAME: Final = re.compile(r'[ |]+File ".*", line \d+, in \S+')
_ERROR_TYPE: Final = re.compile(r"(?: +\| )?([\w.]+)(?::|$)")


def stack_traces(engine_log: Path, since: float) -> str:
    """Return the crash files, and the errors that the engine has only logged."""
    return "\n".join((*_crash_files(since), *_logged(engine_log, since)))


def _crash_files(since: float) -> Iterator[str]:
    with contextlib.suppress(OSError):
        dated = sorted((path.stat().st_mtime, path) for path in crash_dir().glob("*.txt"))
        for modified, path in dated[-MAX_STACKS:]:
            if modified >= since:
                yield f"== {path.name}\n{path.read_text(errors='replace')}"


def _logged(engine_log: Path, since: float) -> list[str]:
    try:
        parts = _ENTRY.split(engine_log.read_text(errors="replace"))
    except OSError:
        return []
    last_seen = {_stack_of(entry): stamp for stamp, entry in zip(parts[1::2], parts[2::2], strict=True)}
    dated = sorted((stamp, stack) for stack, stamp in last_seen.items() if stack and _seconds(stamp) >= int(since))
    return [f"== {engine_log.name}, last at {stamp}\n{stack}\n" for stamp, stack in dated[-MAX_STACKS:]]


def _seconds(stamp: str) -> float:
    return time.mktime(time.strptime(stamp, "%Y-%m-%d %H:%M:%S"))


def _stack_of(entry: str) -> str:
    lines = []
    is_in_stack = False
    for line in entry.splitlines():
        if _FRAME.fullmatch(line):
            lines.append(line)
            is_in_stack = True
        elif is_in_stack and (error := _ERROR_TYPE.match(line)):
            lines.append(error[1])
            is_in_stack = False
    return "\n".join(lines)
