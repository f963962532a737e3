"""The `:` line. It has a few words that only concern the screen. All other lines are those of the command line: they
open the screen's view or dialog if there is one, and otherwise run the real command."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from plasmatui.base.manual_pages import all_pages, find_page
from plasmatui.base.times import moment
from plasmatui.client.orders import following, kind_named, missing_quotes
from plasmatui.inventory.nodesets import fold, groups
from plasmatui.model.findings import FAILURES, FINDINGS
from plasmatui.text import shown
from plasmatui.ui.commands.actions import ACTIONS
from plasmatui.ui.commands.cli_interface import Call
from plasmatui.ui.commands.commands_with_views import LOG_KINDS as LOG_KINDS  # released under this module
from plasmatui.ui.commands.commands_with_views import OPS as OPS  # released under this module
from plasmatui.ui.commands.commands_with_views import (
    ShownCommands,
    nodes_of,
    nodes_view,
    one_node,
    opens_site_view,
    require,
)
from plasmatui.ui.commands.pager_and_editor import inventory_place
from plasmatui.ui.commands.synonyms import SYNONYMS
from plasmatui.ui.context import app_of
from plasmatui.ui.dialogs.base import ConfirmDialog
from plasmatui.ui.screens.filtering import FilteringView
from plasmatui.ui.shell_text import split_lines
from plasmatui.ui.state.past import not_of_the_past
from plasmatui.ui.terminal.bell import WAYS
from plasmatui.units import Zone

if TYPE_CHECKING:
    from plasmatui.ui.screens.parts import Parts


class CommandLine:
    """Parses, completes and runs commands for one main screen."""

    def __init__(self, main: Parts) -> None:
        self._main = main
        self._context = main.context
        self._shown = ShownCommands(main)
        self._real = main.context.options.real_commands()
        self._own: dict[str, Callable[[list[str]], object]] = {
            "consoles": self._consoles,
            "replication": self._replication,
            "pxe": lambda words: main.perform("global.boot"),
            "events": lambda words: main.perform("global.boot"),
            "mark": self._mark,
            "unmark": lambda words: nodes_view(main).action_unmark(),
            "refresh": self._refresh,
            "problems": lambda words: main.perform("global.problems"),
            "log": lambda words: main.action_command_log(),
            "notices": lambda words: main.perform("global.notices"),
            "at": self._at,
            "now": lambda words: main.travel.now(),
            "reload": lambda words: main.spawn(main.reload(), "reload"),
            "edit": self._edit,
            "filter": self._filter,
            "notify": self._notify,
            "zone": self._zone,
            "freeze": lambda words: main.action_freeze(),
            "theme": self._theme,
            "docs": lambda words: main.action_docs(*words),
            "quit": lambda words: main.orders.ask_to_leave(),
            "q": lambda words: main.orders.ask_to_leave(),
        }
        self._names = sorted({*self._own, *self._real.names()})

    def run(self, text: str, nodes: Sequence[str] = ()) -> str:
        """Run a command. Return the error, "" on success. `nodes`: instead of the marked ones."""
        marked = nodes or (self._context.targets() if self._context.marks else ())
        words: list[str] = []
        try:
            if words := self._words(text):
                self._run(words[0], words[1:], marked)
        except ValueError as error:
            kind = kind_named(words)
            advice = missing_quotes(kind, words) if kind is not None else ""
            return f"{advice} ({error})" if advice else str(error)
        return ""

    def _words(self, text: str) -> list[str]:
        """Further lines would be further commands in a shell. Only a column of nodes continues the first line."""
        words, *further = split_lines(text) or [[]]
        if words[:1] == ["plasmatui"]:  # pasted from a remedy or a page
            del words[0]
        for line in further:
            if words[:1] == ["ssh"] or not self._names_nodes(line[0]):
                raise ValueError(
                    f"Nothing was run, because a second command begins at {shown(line[0], 20)!r}. "
                    "Put a multi-line script in quotes."
                )
            words += line
        return words

    def _names_nodes(self, word: str) -> bool:
        try:
            nodes_of(self._context, [word])
        except ValueError:
            return False
        return True

    def _run(self, name: str, words: list[str], marked: Sequence[str]) -> None:
        if name not in self._names:
            raise ValueError(f"no command {name!r}{self._instead(name.lower())}")
        if name in self._own:
            self._own[name](words)
            return
        cursor = self._context.current
        if name == "ssh" and (marked or cursor) and words and self._is_program(words[0]):
            words = ["--", *words]
        if self._shown.show(name, words):
            return
        call = self._real.call([name, *words], marked, cursor)
        if not (call.has_dialog and self._shown.give_order(call.words, fold(marked) or cursor)):
            self._hand_over(call)

    def scope(self, text: str) -> str:
        """Say which nodes a line that names none is for. The views that commands open say that themselves."""
        words = text.split()
        if not words or words[0] not in self._names or words[0] in self._own or opens_site_view(words):
            return ""
        marked = self._context.targets() if self._context.marks else ()
        try:
            call = self._real.call(words, marked, self._context.current)
        except ValueError:
            return ""  # enter shows it
        if call.is_site_wide:
            return "For the whole site. Name or mark nodes to narrow it."
        return f"For {shown(fold(call.selected), 40)}." if call.selected else ""

    def _is_program(self, word: str) -> bool:
        """Whether the word after `ssh` is neither an option nor meant as nodes."""
        if self._names_nodes(word):
            return False
        stems = {name.rstrip("0123456789") for name in self._context.store.nodes}
        is_mistyped_node = word.partition("[")[0].rstrip("0123456789") in stems
        return not is_mistyped_node and not word.startswith(("-", "@"))

    def _hand_over(self, call: Call) -> None:
        from plasmatui.ui.dialogs.command import CommandDialog

        def answered(yes: bool | None) -> None:
            if yes:
                self._main.app.push_screen(CommandDialog(call.words))

        self._context.forget_next_step()
        if self._context.store.past is not None:
            raise ValueError(not_of_the_past(self._context.store.past))
        if call.needs_question and not self._context.read_only:
            command = f"plasmatui {shlex.join(call.words)}".expandtabs()
            lines = (*command.split("\n"), "It will not ask again, and no guard applies.")
            self._main.app.push_screen(ConfirmDialog("Run this command", lines, 2, yes="run it"), answered)
        else:
            answered(True)

    def _instead(self, word: str) -> str:
        """Suggest an action for an unknown word: one with this name in other tools, or a command with this
        beginning."""
        if word in ("erase", "wipe"):
            return "; did you mean decommission --erase?"
        keymap = self._main.context.keymap
        scopes = (self._main.view.SCOPE, "global", "nodes")
        for action in sorted(ACTIONS, key=lambda each: scopes.index(each.scope) if each.scope in scopes else 9):
            if action.scope in scopes and word in SYNONYMS.get(action.id.partition(".")[2], "").split():
                ways = [f"key {key}" for key in keymap.keys(action.id)[:1]] + (
                    [f":{action.word}"] if action.word else []
                )
                return f"; {action.title.removesuffix(' ...')}: {' or '.join(ways)}" if ways else ""
        near = [name for name in self._names if name.startswith(word[:2])]
        return f"; did you mean {', '.join(near)}?" if near else "; tab lists them"

    def complete(self, text: str) -> list[str]:
        """Return completions of `text`."""
        *before, last = text.split(" ")
        words = [word for word in before if word]
        found = [candidate for candidate in self._candidates(words) if candidate.startswith(last)]
        head = " ".join(before) + " " if before else ""
        return [head + candidate for candidate in found]

    def _candidates(self, words: list[str]) -> list[str]:
        if not words:
            return self._names
        store = self._context.store
        nodes = [*store.nodes, *(f"@{group}" for group in groups(tuple(store.nodes.values())))]
        operations = [str(number) for number in sorted(store.operations, reverse=True)]
        match words:
            case ["theme"]:
                return list(app_of(self._main.app).theme_names)
            case ["filter"]:
                return ["save", "forget", *self._context.filters]
            case ["filter", "forget"]:
                return list(self._context.filters)
            case ["zone"]:
                return list(Zone)
            case ["notify"]:
                return list(WAYS)
            case ["docs"]:
                return [page.name for page in all_pages()]
            case ["docs", name] if (page := find_page(name)) is not None:
                return [section.anchor for section in page.sections()[1:]]
            case ["explain"]:
                return [*FINDINGS, *FAILURES]
            case ["consoles" | "edit" | "mark" | "refresh", *_]:
                return nodes
            case ["ops"]:
                return [*self._real.following(words, nodes), *operations]
            case ["ops", verb] if verb != "list":
                return operations
        of_order = following(words, nodes) if kind_named(words) is not None else []
        return list(dict.fromkeys((*of_order, *self._real.following(words, nodes))))

    # The screen's own words

    def _replication(self, words: list[str]) -> None:
        if words:
            raise ValueError(f"this command takes no arguments, found {words[0]!r}")
        require(self._context, "health.replication")
        self._main.spawn(self._ask_replication(), "view health")

    async def _ask_replication(self) -> None:
        from plasmatui.ui.health.view import HealthView

        await self._main.show_view("health")
        view = self._main.view
        assert isinstance(view, HealthView)
        view.action_replication()

    def _consoles(self, words: list[str]) -> None:
        self._main.spawn(self._main.open_consoles(nodes_of(self._context, words) if words else ()), "consoles")

    def _filter(self, words: list[str]) -> None:
        """Handle `filter NAME`, `filter save NAME`, `filter forget NAME`."""
        saved, nodes = self._main.context.filters, nodes_view(self._main)
        act, name = (words[0], words[1]) if len(words) == 2 else ("use", words[0] if len(words) == 1 else "")
        if not name or act not in ("use", "save", "forget"):
            raise ValueError("expected filter NAME, filter save NAME or filter forget NAME")
        if act == "save":
            view = self._main.view
            used = view.filter if isinstance(view, FilteringView) else nodes.filter
            if not used:
                raise ValueError("no filter is active. Press / to type one")
            saved[name] = used.text
        elif name not in saved:
            raise ValueError(f"no filter {name!r}; saved: {', '.join(saved) or 'none'}")
        elif act == "forget":
            del saved[name]
        else:
            self._shown.filter_nodes([saved[name]])

    def _notify(self, words: list[str]) -> None:
        """Handle `notify bell`, `desktop`, `off` or a command. Without arguments, show the setting and send a test
        notification."""
        bell = self._main.bell
        bell.way = shlex.join(words) if len(words) > 1 else words[0] if words else bell.way
        what = {"bell": "the terminal's bell", "desktop": "a desktop notification", "off": "nothing"}
        way = what.get(bell.way, f"the command {bell.way}")
        self._main.tell(f"When a long operation ends or needs you: {way}. Others: {', '.join(WAYS)}, COMMAND")
        bell.ring("This is how plasmatui reports that a long operation has ended.")

    def _zone(self, words: list[str]) -> None:
        found = [each for each in Zone if [each.lower()] == [word.lower() for word in words]]
        if not found:
            raise ValueError("expected zone local or zone UTC")
        self._main.show_times_in(found[0])

    def _edit(self, words: list[str]) -> None:
        file = inventory_place(
            self._main.context, one_node(nodes_of(self._context, words)) if words else self._context.first_target()
        )
        self._main.spawn(self._main.outside.edit(*file), f"edit {file[0]}")

    def _mark(self, words: list[str]) -> None:
        nodes_view(self._main).mark(nodes_of(self._context, words))

    def _refresh(self, words: list[str]) -> None:
        if words:
            self._main.orders.refresh(nodes_of(self._context, words))
        else:
            self._main.perform("global.refresh")

    def _at(self, words: list[str]) -> None:
        store = self._main.context.store
        try:
            at = moment(" ".join(words), store.clock())
        except ValueError as error:
            raise ValueError(f"at: {error}") from None
        if at > store.clock():
            raise ValueError("at: that time is in the future. Enter a time in the past")
        self._main.travel.to(at)

    def _theme(self, words: list[str]) -> None:
        app = app_of(self._main.app)
        problem = app.set_theme(words[0]) if len(words) == 1 else f"expected one of {', '.join(app.theme_names)}"
        if problem:
            raise ValueError(problem)
