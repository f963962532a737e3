"""Complete the commands that messages propose with the global options in use, so that they reach the same engine."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cache

from plasmatui.cli.commands import command_names

_ELSEWHERE = frozenset(("clusters", "completions", "explain", "help", "import", "replay", "reset-terminal", "sim"))
"""Commands that need no inventory: they work without the options."""

_options: Callable[[], str] = str


def use(options: Callable[[], str]) -> None:
    """Take the global options of this command line for all hints. They are asked for when a hint is printed."""
    global _options
    _options = options


def pasteable(text: str) -> str:
    """Add the global options in use to every command `plasmatui ...` in a text."""
    if "plasmatui " not in text or not (options := _options()):
        return text
    return _commands().sub(lambda found: f"plasmatui {options} ", text)


@cache
def _commands() -> re.Pattern[str]:
    """Match `plasmatui ` before a command. A colon after the command makes it the name of a program in a message."""
    names = "|".join(map(re.escape, sorted(set(command_names()) - _ELSEWHERE)))
    begin = r"(?:(?<![\w./-])|(?<=[0-9]m))"  # of a word, or after a colour code
    return re.compile(rf"{begin}plasmatui (?=(?:{names})(?![\w:-]))")
