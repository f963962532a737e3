"""The `:` line of the screen. It accepts the commands of the command line; those that change something open the same
dialogs as the keys."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from plasmatui.base.pages import TROUBLESHOOTING
from plasmatui.base.times import moment
from plasmatui.client.orders import following, kind_named, parse
from plasmatui.inventory.nodesets import groups, resolve
from plasmatui.model.findings import FAILURES, FINDINGS
from plasmatui.model.orders import ORDERS
from plasmatui.ui.commands.actions import ACTIONS, BY_ID
from plasmatui.ui.commands.outside import inventory_place
from plasmatui.ui.commands.synonyms import SYNONYMS
from plasmatui.ui.context import app_of
from plasmatui.ui.screens.filtering import FilteringView
from plasmatui.ui.terminal.bell import WAYS
from plasmatui.units import Zone

if TYPE_CHECKING:
    from plasmatui.ui.nodes.view import NodesView
    from plasmatui.ui.screens.parts import Parts


OPS = ("show", "log", "cancel", "hold", "release", "resume", "retry")
LOOKING = ("show", "log")

ORDER_WORDS = {
    name: [about for about in ORDERS.values() if about.words.split()[0] == name]
    for name in dict.fromkeys(about.words.split()[0] for about in ORDERS.values())
}
"""First words of the orders."""

Sets = Callable[[list[str]], tuple[str, ...]]


class OrderError(ValueError):
    """The command is invalid or cannot run. The message says why."""


class OrderWords:
    """Runs orders and `ops`. Each opens the same dialog as its key. `sets` resolves node sets."""

    def __init__(self, main: Parts, sets: Sets) -> None:
        self._main = main
        self._sets = sets
        self.commands: dict[str, Callable[[list[str]], None]] = {
            **{name: partial(self._order, name) for name in ORDER_WORDS},
            "ops": self._ops,
        }

    def candidates(self, words: Sequence[str]) -> list[str]:
        """Return completions after `ops`."""
        numbers = [str(number) for number in sorted(self._main.context.store.operations, reverse=True)]
        return [*OPS, *numbers] if not words else numbers if len(words) == 1 and words[0] in OPS else []

    # Orders

    def _order(self, name: str, words: list[str]) -> None:
        """Parse the options of the command line, except those that every order has. The dialog asks for these."""
        kind = kind_named([name, *words])
        if kind is None:
            raise OrderError(f"expected {' or '.join(about.words for about in ORDER_WORDS[name])} SET")
        about = ORDERS[kind]
        if reason := self._main.context.disabled(BY_ID[f"nodes.{about.act.id}"]):
            raise OrderError(reason)
        order, nodes = parse(kind, words[len(about.words.split()) - 1 :], screen=self._main.context.options)
        chosen = None if about.act.id == "rollback" and order == kind() else order
        self._main.orders.give(about.act.id, self._sets([nodes]), chosen)

    # Operations

    def _ops(self, words: list[str]) -> None:
        verb = words[0] if words and words[0] in OPS else "show"
        rest = words[1:] if words and words[0] in OPS else words
        if not rest and verb == "show":
            self._main.spawn(self._view(), "view operations")
            return
        number, node = rest[0] if rest else "", rest[1] if len(rest) == 2 else ""
        if not number.isdigit() or len(rest) > 2 or (node and verb not in ("release", "log", "cancel")):
            raise OrderError(f"expected ops [{'|'.join(OPS)}] NUMBER, and for release, log and cancel also NODE")
        if verb not in LOOKING and (reason := self._main.context.disabled(BY_ID["operations.cancel"])):
            raise OrderError(reason)
        self._main.spawn(self._operation(verb, int(number), node), f"ops {verb}")

    async def _view(self) -> None:
        await self._main.show_view("operations")

    async def _operation(self, verb: str, number: int, node: str) -> None:
        found = await self._main.context.link.load_operation(number)
        if found is None:
            self._main.tell(f"there is no operation {number}", "warning")
            return
        await self._main.open_operation(number, node, log=verb == "log")
        operations = self._main.operations
        acts: dict[str, Callable[[], None]] = {
            "cancel": lambda: operations.cancel(found, (node,) if node else ()),
            "hold": lambda: operations.hold(found),
            "release": lambda: operations.answer(found, node),
            "resume": lambda: operations.release(found),
            "retry": lambda: operations.retry(found),
        }
        if verb in acts:
            acts[verb]()


PEOPLE_FLAGS = {"note": ("--clear",), "lock": (), "unlock": ("--break-lock",), "audit": ()}
"""Commands that take nodes, with their options."""


class PeopleWords:
    """Runs who, audit, note, lock and unlock. `sets` resolves node sets."""

    def __init__(self, main: Parts, sets: Sets) -> None:
        self._main = main
        self._sets = sets
        self.commands: dict[str, Callable[[list[str]], object]] = {
            "who": lambda words: main.people.who(),
            "audit": self._audit,
            "note": self._note,
            "lock": self._lock,
            "unlock": self._unlock,
        }

    def _audit(self, words: list[str]) -> None:
        names = self._sets(words) if words else ()
        if len(names) == 1:
            self._main.spawn(self._main.open_node(names[0], "audit"), "audit")
        else:
            self._main.action_command_log(" ".join(words))

    def _note(self, words: list[str]) -> None:
        self._allowed("nodes.note")
        names = self._sets(words[:1])
        if len(names) != 1:
            raise ValueError(f"expected one node, found {len(names)}")
        if words[1:] == ["--clear"]:
            self._main.people.clear_notes(names[0])
        elif words[1:]:
            self._main.people.write_note(names[0], " ".join(words[1:]))
        else:
            self._main.people.note(names)

    def _lock(self, words: list[str]) -> None:
        self._allowed("nodes.lock")
        names = self._sets(words[:1])
        if words[1:]:
            self._main.people.put_lock(names, " ".join(words[1:]))
        else:
            self._main.people.lock(names)

    def _unlock(self, words: list[str]) -> None:
        self._allowed("nodes.lock")
        sets = [word for word in words if not word.startswith("--")]
        flags = set(words) - set(sets)
        if flags - {"--break-lock"}:
            raise ValueError("the only option is --break-lock")
        self._main.people.unlock(self._sets(sets), break_lock=bool(flags))

    def _allowed(self, action_id: str) -> None:
        if reason := self._main.context.disabled(BY_ID[action_id]):
            raise ValueError(reason)


class CommandError(ValueError):
    """The command is invalid. The message says why and what is expected."""


LOG_KINDS = ("dhcp", "tftp", "http", "console")
WITH_NODES = frozenset(
    (
        "nodes",
        "logs",
        "consoles",
        "console",
        "ssh",
        "edit",
        "sensors",
        "sel",
        "inventory",
        "bios",
        "mark",
        "refresh",
        *ORDER_WORDS,
        *PEOPLE_FLAGS,
    )
)
FLAGS = {"console": ("--steal",), **PEOPLE_FLAGS}


class CommandLine:
    """Parses, completes and runs commands for one main screen."""

    def __init__(self, main: Parts) -> None:
        self._main = main
        self._orders = OrderWords(main, self._set)
        self._commands: dict[str, Callable[[list[str]], object]] = {
            "nodes": self._nodes,
            "consoles": self._consoles,
            "console": self._console,
            "ssh": self._ssh,
            "logs": self._logs,
            "health": lambda words: self._view("health", words),
            "replication": self._replication,
            "pxe": lambda words: self._view("boot", words),
            "events": lambda words: self._view("boot", words),
            "check": self._check,
            "sensors": lambda words: self._node("sensors", words),
            "sel": lambda words: self._node("sel", words),
            "inventory": lambda words: self._node("inventory", words),
            "bios": self._bios,
            "mark": self._mark,
            "unmark": lambda words: self._nodes_view().action_unmark(),
            "refresh": self._refresh,
            "problems": lambda words: self._main.perform("global.problems"),
            "clusters": lambda words: self._main.perform("global.clusters"),
            "log": lambda words: self._main.action_command_log(),
            "notices": lambda words: self._main.perform("global.notices"),
            "at": self._at,
            "now": lambda words: self._main.travel.now(),
            "reload": lambda words: self._main.spawn(self._main.reload(), "reload"),
            "edit": self._edit,
            "filter": self._filter,
            "notify": self._notify,
            "zone": self._zone,
            "freeze": lambda words: self._main.action_freeze(),
            "theme": self._theme,
            "help": lambda words: self._main.perform("global.help"),
            "docs": lambda words: self._main.action_docs(),
            "explain": self._explain,
            "quit": lambda words: self._main.orders.ask_to_leave(),
            "q": lambda words: self._main.orders.ask_to_leave(),
            **self._orders.commands,
            **PeopleWords(main, self._set).commands,
        }

    def run(self, text: str) -> str:
        """Run a command. Return the error, "" on success."""
        try:
            words = shlex.split(text)
        except ValueError as error:
            return f"{error}"
        if not words:
            return ""
        command = self._commands.get(words[0])
        if command is None:
            return f"no command {words[0]!r}{self._instead(words[0].lower())}"
        try:
            command(words[1:])
        except ValueError as error:  # CommandError, OrderError and NodeSetError
            return str(error)
        return ""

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
        near = [name for name in self._commands if name.startswith(word[:2])]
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
            return sorted(self._commands)
        name, arguments = words[0], [word for word in words[1:] if not word.startswith("--")]
        nodes = tuple(self._main.context.store.nodes.values())
        names = [node.name for node in nodes] + [f"@{group}" for group in groups(nodes)]
        if name == "theme":
            return list(app_of(self._main.app).theme_names) if not arguments else []
        if name == "filter":
            saved = list(self._main.context.filters)
            return saved if arguments[:1] == ["forget"] else [] if arguments else ["save", "forget", *saved]
        if name == "zone":
            return list(Zone) if not arguments else []
        if name == "notify":
            return list(WAYS) if not arguments else []
        if name == "explain":
            return [*FINDINGS, *FAILURES] if not arguments else []
        if name == "ops":
            return self._orders.candidates(arguments)
        if name in ORDER_WORDS:
            return following(words, names)
        if name in WITH_NODES:
            return names + [flag for flag in FLAGS.get(name, ()) if flag not in words]
        return []

    # Helpers

    def _set(self, words: list[str]) -> tuple[str, ...]:
        """Return the nodes of a node set. It is required: marked nodes or the one under the cursor are not used
        instead."""
        return resolve(",".join(words), tuple(self._main.context.store.nodes.values()))

    def _one(self, words: list[str]) -> str:
        names = self._set(words)
        if len(names) != 1:
            raise CommandError(f"expected one node, found {len(names)}")
        return names[0]

    def _nodes_view(self) -> NodesView:
        view = self._main.nodes_view
        if view is None:
            raise CommandError(
                f"the view of the nodes crashed; {self._main.context.keymap.first('global.nodes')} opens it"
            )
        return view

    def _view(self, name: str, words: list[str]) -> None:
        if words:
            raise CommandError(f"nothing more is expected after this word, found {words[0]!r}")
        self._main.spawn(self._show(name), f"view {name}")

    async def _show(self, name: str, *, step: bool = False) -> None:
        await self._main.show_view(name, step=step)

    def _replication(self, words: list[str]) -> None:
        if words:
            raise CommandError(f"nothing more is expected after this word, found {words[0]!r}")
        self._allowed("health.replication")
        self._main.spawn(self._ask_replication(), "view health")

    async def _ask_replication(self) -> None:
        from plasmatui.ui.health.view import HealthView

        await self._main.show_view("health")
        view = self._main.view
        assert isinstance(view, HealthView)
        view.action_replication()

    def _allowed(self, action_id: str) -> None:
        reason = self._main.context.disabled(BY_ID[action_id])
        if reason:
            raise CommandError(reason)

    @staticmethod
    def _flags(words: list[str], allowed: tuple[str, ...]) -> tuple[set[str], list[str]]:
        flags = {word for word in words if word.startswith("--")}
        for flag in sorted(flags - set(allowed)):
            raise CommandError(f"no option {flag}; options: {' '.join(allowed)}")
        return flags, [word for word in words if not word.startswith("--")]

    # Commands

    def _nodes(self, words: list[str]) -> None:
        problem = self._nodes_view().set_filter(" ".join(words))
        if problem:
            raise CommandError(problem)
        self._view("nodes", [])

    def _consoles(self, words: list[str]) -> None:
        self._main.spawn(self._main.open_consoles(self._set(words) if words else ()), "consoles")

    def _logs(self, words: list[str]) -> None:
        kinds = tuple(word for word in words[:1] if word in LOG_KINDS)
        names = self._set(words[len(kinds) :]) if words[len(kinds) :] else ()
        self._main.spawn(self._main.open_logs(names, kinds), "logs")

    def _console(self, words: list[str]) -> None:
        flags, rest = self._flags(words, FLAGS["console"])
        name = self._one(rest)
        if flags:
            self._allowed("consoles.reopen")
        self._main.spawn(self._main.open_consoles((name,)), f"console {name}")
        if flags:
            self._main.orders.reopen(name)

    def _ssh(self, words: list[str]) -> None:
        self._allowed("nodes.shell")
        name = self._one(words)
        if self._main.shells.allowed():
            self._main.shells.open(name)

    def _filter(self, words: list[str]) -> None:
        """Handle `filter NAME`, `filter save NAME`, `filter forget NAME`."""
        saved, nodes = self._main.context.filters, self._nodes_view()
        act, name = (words[0], words[1]) if len(words) == 2 else ("use", words[0] if len(words) == 1 else "")
        if not name or act not in ("use", "save", "forget"):
            raise CommandError("expected filter NAME, filter save NAME or filter forget NAME")
        if act == "save":
            view = self._main.view
            used = view.filter if isinstance(view, FilteringView) else nodes.filter
            if not used:
                raise CommandError("no filter is in use. Press / to type one")
            saved[name] = used.text
        elif name not in saved:
            raise CommandError(f"no filter {name!r}; saved: {', '.join(saved) or 'none'}")
        elif act == "forget":
            del saved[name]
        else:
            self._nodes([saved[name]])

    def _notify(self, words: list[str]) -> None:
        """Handle `notify bell`, `desktop`, `off` or a command. Without arguments, show the setting and send a test
        notification."""
        bell = self._main.bell
        bell.way = shlex.join(words) if len(words) > 1 else words[0] if words else bell.way
        what = {"bell": "the terminal's bell", "desktop": "a notice of the desktop", "off": "nothing"}
        way = what.get(bell.way, f"the command {bell.way}")
        self._main.tell(f"When something long ends, or waits for you: {way}. Others: {', '.join(WAYS)}, COMMAND")
        bell.ring("This is how plasmatui reports that a long operation has ended.")

    def _zone(self, words: list[str]) -> None:
        found = [each for each in Zone if [each.lower()] == [word.lower() for word in words]]
        if not found:
            raise CommandError("expected zone local or zone UTC")
        self._main.show_times_in(found[0])

    def _edit(self, words: list[str]) -> None:
        file = inventory_place(self._main.context, self._one(words) if words else self._main.context.current)
        self._main.spawn(self._main.outside.edit(*file), f"edit {file[0]}")

    def _check(self, words: list[str]) -> None:
        if words:
            raise CommandError(f"nothing more is expected after this word, found {words[0]!r}")
        self._main.spawn(self._show("checks", step=True), "checklist")

    def _node(self, tab: str, words: list[str]) -> None:
        self._main.spawn(self._main.open_node(self._one(words), tab), tab)

    def _bios(self, words: list[str]) -> None:
        from plasmatui.ui.dialogs.bios import BiosDialog

        self._main.app.push_screen(BiosDialog(self._set(words or ["@all"])))

    def _mark(self, words: list[str]) -> None:
        self._nodes_view().mark(self._set(words))

    def _refresh(self, words: list[str]) -> None:
        if words:
            self._main.orders.refresh(self._set(words))
        else:
            self._main.perform("global.refresh")

    def _at(self, words: list[str]) -> None:
        store = self._main.context.store
        try:
            at = moment(" ".join(words), store.clock())
        except ValueError as error:
            raise CommandError(f"at: {error}") from None
        if at > store.clock():
            raise CommandError("at: that time is in the future. Name a time in the past")
        self._main.travel.to(at)

    def _explain(self, words: list[str]) -> None:
        if len(words) != 1 or words[0] not in (*FINDINGS, *FAILURES):
            raise CommandError("expected explain FINDING; tab lists them")
        self._main.action_docs(f"{TROUBLESHOOTING}#{words[0]}")

    def _theme(self, words: list[str]) -> None:
        app = app_of(self._main.app)
        problem = app.set_theme(words[0]) if len(words) == 1 else f"expected one of {', '.join(app.theme_names)}"
        if problem:
            raise CommandError(problem)
