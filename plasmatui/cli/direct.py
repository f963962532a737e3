"""Do without the command line what needs none of it: the screen, and `power status` while an engine runs."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from plasmatui.cli.quick_completion import VARIABLE
from plasmatui.cli.settings import Settings
from plasmatui.paths import zone


def screen_settings(arguments: Sequence[str]) -> Settings | None:
    """Return the options, None if there is anything else that only the command line can read or explain."""
    settings, words = _options(arguments)
    return settings if not words and VARIABLE not in os.environ else None


def _options(arguments: Sequence[str]) -> tuple[Settings, list[str]]:
    """Read the options at the beginning. Return them, and the words after them."""
    settings, words = Settings(), list(arguments)
    while words:
        word = words.pop(0)
        if word in ("-i", "--inventory") and words:
            settings = replace(settings, inventory=Path(words.pop(0)))
        elif word == "--theme" and words:
            settings = replace(settings, theme=words.pop(0))
        elif word == "--read-only":
            settings = replace(settings, read_only=True)
        elif word == "--ascii":
            settings = replace(settings, ascii=True)
        elif word == "--no-mouse":
            settings = replace(settings, mouse=False)
        else:
            return settings, [word, *words]
    return settings, words


def open_directly(settings: Settings) -> int:
    """Open the screen and return the exit code."""
    from plasmatui.cli.screen import open_screen

    try:
        zone.use_kept()
        return open_screen(settings)
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - it is raised again
        return _explained(settings, error)


def power_status(arguments: Sequence[str]) -> int | None:
    """Answer `power status [SET...] [--json]` and return the exit code. Return None if the command line has to."""
    settings, words = _options(arguments)
    sets = [word for word in words[2:] if word != "--json"]
    if words[:2] != ["power", "status"] or any(word.startswith("-") for word in sets):
        return None
    from plasmatui.cli.sets import ALL, BETWEEN
    from plasmatui.cli.show.power_status import quick

    try:
        return quick(settings, BETWEEN.join(sets or [ALL]), "--json" in words)
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - it is raised again
        return _explained(settings, error)


def _explained(settings: Settings, failure: BaseException) -> int:
    """Let the command line explain a failure, as for every command."""
    from plasmatui.cli import hints
    from plasmatui.cli.main import ended

    def again() -> int:
        raise failure

    hints.use(settings.options)
    return ended(again)
