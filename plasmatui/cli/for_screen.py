"""The commands as the screen's `:` line sees them. All that it knows comes from their own declarations."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

import click

from plasmatui.cli.commands import command_names
from plasmatui.cli.root import root_group
from plasmatui.cli.sets import fold
from plasmatui.cli.spellings import ALIASES
from plasmatui.client.orders import SET, kind_named, parameters
from plasmatui.model.orders import ORDERS
from plasmatui.ui.commands.cli_interface import Call
from plasmatui.ui.shell_text import with_home_expanded

_ROOT: Final = root_group()
_NODE_ARGUMENTS: Final = (SET, "node", "words")
"""Names of the arguments that take nodes."""
_OTHER_RACK: Final = frozenset(("-i", "--inventory", "--sim"))
_UNASKED: Final = frozenset(("-y", "--yes", "--confirm"))


@dataclass
class _Line:
    """The parts of a line. `end`: the index behind the command's name and its arguments, where one more belongs."""

    command: click.Command
    arguments: list[str] = field(default_factory=list)
    options: set[str] = field(default_factory=set)
    end: int = 0

    @property
    def next_argument(self) -> click.Argument | None:
        declared = [each for each in self.command.params if isinstance(each, click.Argument)]
        return next(iter(declared[len(self.arguments) :]), None)

    @property
    def lacks_nodes(self) -> bool:
        return self.next_argument is not None and self.next_argument.name in _NODE_ARGUMENTS

    @property
    def flags(self) -> dict[str, click.Option]:
        options = (each for each in self.command.params if isinstance(each, click.Option) and not each.hidden)
        return {flag: option for option in options for flag in (*option.opts, *option.secondary_opts)}


def _read(words: Sequence[str]) -> _Line:
    """Unlike click's parser, this takes incomplete lines, and neither prints nor opens anything."""
    line = _Line(_ROOT)
    rest = iter(enumerate(words, 1))
    for end, word in rest:
        if word == "--":
            break
        if word.startswith("-") and word != "-":
            flag = word.partition("=")[0] if word.startswith("--") else word[:2]
            line.options.add(flag)
            if word in line.flags and not line.flags[word].is_flag:
                next(rest, None)
            continue
        line.end = end
        below = None if line.arguments else _below(line.command, word)
        if below is not None:
            line.command = below
            continue
        line.arguments.append(word)
        if _runs_on_nodes(line.command):
            break
    if not _runs_on_nodes(line.command):
        line.arguments += [word for _, word in rest]
    return line


def _below(command: click.Command, word: str) -> click.Command | None:
    if not isinstance(command, click.Group):
        return None
    return command.get_command(click.Context(command), ALIASES.get(word, word) if command is _ROOT else word)


def _runs_on_nodes(command: click.Command) -> bool:
    """Whether the words after its nodes are a command for them, as those of `ssh` are."""
    return command.context_settings.get("allow_interspersed_args") is False


def _is_declared_form(line: _Line, words: Sequence[str]) -> bool:
    """Whether an order is written as the screen's parser takes it. `backup make` is not, since `make` is no node."""
    kind = kind_named(words)
    if kind is None:
        return False
    before_nodes, _ = parameters(kind)
    return bool(before_nodes) or line.command.name == ORDERS[kind].words.split()[-1]


class ScreenCommands:
    """Implements `RealCommands`."""

    def names(self) -> list[str]:
        return [*command_names(), *ALIASES]

    def following(self, words: Sequence[str], nodes: Sequence[str]) -> list[str]:
        line = _read(words)
        if line.command is _ROOT or (_runs_on_nodes(line.command) and line.arguments):
            return []
        if line.next_argument is not None and isinstance(line.next_argument.type, click.Choice):
            return [str(choice) for choice in line.next_argument.type.choices]
        found: list[str] = []
        if isinstance(line.command, click.Group) and not line.arguments:
            found += [name for name, each in line.command.commands.items() if not each.hidden]
        if any(each.name in _NODE_ARGUMENTS for each in line.command.params):
            found += nodes
        unused = (flag for flag in line.flags if flag not in line.options | _UNASKED)
        return found + [flag for flag in unused if flag.startswith("--")]

    def call(self, words: Sequence[str], marked: Sequence[str], cursor: str = "") -> Call:
        line = _read(words)
        if other := (line.options & _OTHER_RACK).difference(line.flags):
            raise ValueError(
                f"Omit {min(other)}: a command in the TUI is for the open cluster. :clusters opens another."
            )
        is_default_order = isinstance(line.command, click.Group) and kind_named(words) is not None
        is_order = is_default_order or "--detach" in line.flags
        unasked = line.options & _UNASKED
        if is_order and unasked:
            raise ValueError(f"Omit {min(unasked)}: in the TUI, an operation always shows its plan and asks.")

        has_dialog = is_order and _is_declared_form(line, words)
        is_for_nodes = _runs_on_nodes(line.command)
        whole = list(words) if is_for_nodes else [with_home_expanded(word) for word in words]
        if "--no-screen" in line.flags:
            whole.append("--no-screen")
        # A command that needs no nodes is about the whole site, such as `recover-cluster`. Only marks narrow it.
        needs_nodes = line.next_argument is not None and line.next_argument.required
        if not marked and cursor and needs_nodes:
            marked = (cursor,)
        # The nodes of `ops` are those of an operation, and `enrol` names a new one.
        takes_selection = line.lacks_nodes and words[0] not in ("ops", "enrol")
        if not marked or not takes_selection:
            if is_for_nodes:
                return _asked_by_screen(whole)
            return Call(tuple(whole), has_dialog, is_site_wide=takes_selection and not needs_nodes)
        if is_for_nodes:  # its own options must stay before the nodes
            whole.insert(whole.index("--") if "--" in whole else len(whole), fold(marked))
            asks = line.options.isdisjoint(("--show", "--help"))
            return Call(_asked_by_screen(whole).words, needs_question=asks, selected=tuple(marked))
        whole.insert(line.end, fold(marked))
        return Call(tuple(whole), has_dialog, needs_question=bool(unasked), selected=tuple(marked))


def _asked_by_screen(words: Sequence[str]) -> Call:
    """If `ssh` would ask before it runs a command on a set, the screen asks instead, with the keys of its dialogs."""
    line = _read(words)
    has_command = bool(line.arguments) and bool(words[line.end :])
    if (
        not has_command
        or line.options & {*_UNASKED, "--show", "--help"}
        or _UNASKED.intersection(words[line.end :][:1])
    ):
        return Call(tuple(words))
    is_set = re.search(r"[@,*?\[]", line.arguments[0]) is not None
    if not is_set and not line.options:  # plain ssh, which does not ask
        return Call(tuple(words))
    return Call((words[0], "-y", *words[1:]), needs_question=True)
