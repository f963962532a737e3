"""Keeps showing the notice of a lost journal, even across restarts, until a person has acknowledged it."""

from __future__ import annotations

import contextlib
import time
from pathlib import Path

from plasmatui import units
from plasmatui.engine.state.store import Store
from plasmatui.paths import EnginePaths

NOTICE = "journal lost"
"""Key of the notice in the store."""


def emptied(paths: EnginePaths) -> str:
    """Return what has happened if an engine has run here and left no journal, or "". Ask before it is opened."""
    files = paths.journal, paths.journal.with_name(f"{paths.journal.name}-wal")
    if not _size(paths.engine_id) or any(map(_size, files)):
        return ""
    return f"the journal {paths.journal} was empty or missing, and a new one was started"


class LostJournal:
    """The warning that the journal was lost. It is kept in a file of its own: the next journal may be lost as well.

    Attributes:
        notice: "" if there is none.
    """

    def __init__(self, paths: EnginePaths, store: Store) -> None:
        self._file = paths.journal.with_name("journal.lost")
        self._store = store
        self.notice = ""
        with contextlib.suppress(OSError):
            self._show(self._file.read_text(encoding="utf-8", errors="replace"))

    def happened(self, what: str) -> None:
        self._show(
            f"{units.dated(time.time(), seconds=False)}: {what}. Locks, drains, unfinished operations and the audit "
            "may be lost: lock and drain such nodes again, then run plasmatui engine acknowledge"
        )
        with contextlib.suppress(OSError):  # on a full disk it is shown while this engine runs
            self._file.write_text(self.notice, encoding="utf-8")

    def acknowledge(self) -> str:
        """End the notice, and return it. Raises `OSError`."""
        notice = self.notice
        self._file.unlink(missing_ok=True)
        self._show("")
        return notice

    def _show(self, notice: str) -> None:
        self.notice = notice
        self._store.notice(NOTICE, notice)


def _size(path: Path) -> int:
    try:
        return path.stat().st_size
    except OSError:
        return 0
