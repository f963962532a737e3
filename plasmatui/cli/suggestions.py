"""What somebody may have meant by a command that does not exist. A suggestion is never run: it might stop a machine."""

from __future__ import annotations

import difflib
import shlex
from collections.abc import Iterable, Sequence
from typing import Final

import click

from plasmatui.base.manual_pages import find_page
from plasmatui.cli.spellings import ALIASES, MEANT

_LEAST_SIMILARITY: Final = 0.75
"""Two exchanged letters in a word of four have this much. With difflib's 0.6, `rescue` is similar to `restore`."""

_AMBIGUOUS: Final = ("undo", "build")
"""Words of other tools that are also a subcommand here, with another meaning."""


def similar_word(typed: str, known: Iterable[str]) -> str:
    """Return the word that `typed` is a misspelling or the only possible beginning of, or ""."""
    words = list(known)
    word = typed.lower()
    longer = [each for each in words if each.startswith(word)]
    if len(longer) == 1:
        return longer[0]
    shuffled = [each for each in words if sorted(each) == sorted(word)]
    close = difflib.get_close_matches(word, words, n=1, cutoff=_LEAST_SIMILARITY)
    return next(iter(shuffled + close), "")


def no_such_command(group: click.Group, context: click.Context, words: Sequence[str]) -> str:
    """Return the message for words whose first is no command of the group."""
    if context.parent is None:
        meant = _commands_meant(group, context, words)
        otherwise = f"`plasmatui help --search {shlex.quote(words[0])}` searches the manual."
    else:
        meant = [f"{group.name} {line}" for line in _subcommands_meant(group, words)]
        otherwise = f"Available commands: {', '.join(_subcommands(group))}."
    advice = f"Did you mean {' or '.join(map(repr, meant))}?" if meant else otherwise
    return f"no such command {words[0]!r}. {advice}"


def _commands_meant(root: click.Group, context: click.Context, words: Sequence[str]) -> list[str]:
    typed = words[0]
    names = root.list_commands(context)
    below = [f"{name} {typed}" for name in names if typed in _subcommands(root.get_command(context, name))]
    if typed in MEANT:
        return [MEANT[typed], *below] if typed in _AMBIGUOUS else [MEANT[typed]]
    if below:
        return below
    if len(words) > 1 and words[1] in names:  # `node01 drain`
        return [words[1]]
    similar = similar_word(typed, [*names, *ALIASES, *MEANT])
    if similar:
        return [MEANT.get(similar, similar)]
    return [f"help {typed}"] if find_page(typed) else []


def _subcommands_meant(group: click.Group, words: Sequence[str]) -> list[str]:
    names = _subcommands(group)
    for place, word in enumerate(words):
        if word in names:  # `power node01 off`
            return [shlex.join((word, *words[:place]))]
    group_meant, _, subcommand = MEANT.get(words[0], "").partition(" ")
    if group_meant == group.name and subcommand:
        return [subcommand]
    similar = similar_word(words[0], names)
    return [similar] if similar else []


def _subcommands(command: click.Command | None) -> list[str]:
    if not isinstance(command, click.Group):
        return []
    return [name for name, each in command.commands.items() if not each.hidden]
