"""The real commands for which the screen has a view or a dialog. Whatever these do not take goes to the command."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from plasmatui.base.manual_pages import TROUBLESHOOTING
from plasmatui.client.orders import kind_named, parameters, parse
from plasmatui.inventory.nodesets import resolve
from plasmatui.model.findings import FAILURES, FINDINGS
from plasmatui.model.orders import ORDERS
from plasmatui.ui.commands.actions import BY_ID

if TYPE_CHECKING:
    from plasmatui.ui.context import Context
    from plasmatui.ui.nodes.view import NodesView
    from plasmatui.ui.screens.parts import Parts

LOOKING_OPS = ("show", "log")
OPS = (*LOOKING_OPS, "cancel", "hold", "release", "resume", "retry")
LOG_KINDS = ("dhcp", "tftp", "http", "console")


def nodes_of(context: Context, words: Sequence[str]) -> tuple[str, ...]:
    """Return the nodes of these sets. Raises `ValueError` if there is none."""
    return resolve(",".join(words), tuple(context.store.nodes.values()))


def one_node(names: Sequence[str]) -> str:
    if len(names) != 1:
        raise ValueError(f"expected one node, found {len(names)}")
    return names[0]


def require(context: Context, action_id: str) -> None:
    """Raise `ValueError` if an action is not available now."""
    if reason := context.disabled(BY_ID[action_id]):
        raise ValueError(reason)


def nodes_view(main: Parts) -> NodesView:
    if main.nodes_view is None:
        raise ValueError(f"the Nodes view crashed; {main.context.keymap.first('global.nodes')} opens it")
    return main.nodes_view


def _has_options(words: Sequence[str]) -> bool:
    return any(word.startswith("--") or (word[:1] == "-" and word[1:2].isalpha()) for word in words)


def opens_site_view(words: Sequence[str]) -> bool:
    """Return whether a line opens a view of many nodes, which a selection does not narrow as it would the command."""
    return words[0] in ("nodes", "health", "logs", "audit", "bios") and not _has_options(words)


class ShownCommands:
    """Each method returns whether it has taken the line, and raises `ValueError` if the line is wrong."""

    def __init__(self, main: Parts) -> None:
        self._main = main
        self._context = main.context

    def show(self, name: str, words: list[str]) -> bool:
        """Open the view of a command. Options are left to the real one."""
        if name == "console" and "--steal" in words:
            return self._steal_console([word for word in words if word != "--steal"])
        views: dict[str, Callable[[list[str]], bool]] = {
            "nodes": self.filter_nodes,
            "console": self._console,
            "ssh": self._shell,
            "logs": self._logs,
            "ops": self._ops,
            "bios": self._bios,
            "audit": self._audit,
            "note": self._note,
            "lock": self._lock,
            "help": self._help,
            "explain": self._explain,
            "check": partial(self._as_key, "global.checks"),
            **{each: partial(self._as_key, f"global.{each}") for each in ("health", "clusters", "who")},
            **{each: partial(self._tab, each) for each in ("sensors", "sel", "inventory")},
        }
        return name in views and not _has_options(words) and views[name](words)

    def give_order(self, words: Sequence[str], marked: str) -> bool:
        """Open the dialog of an order, unless it has options that only the real command takes, such as --plan."""
        kind = kind_named(words)
        if kind is None:
            return False
        about = ORDERS[kind]
        _, options = parameters(kind)
        known = {flag for option in options for flag in (*option.opts, *option.secondary_opts)}
        if any(word.startswith("-") and word.partition("=")[0] not in known for word in words):
            return False
        require(self._context, f"nodes.{about.act.id}")
        rest = words[len(about.words.split()) :] or marked.split()
        order, node_set = parse(kind, rest, screen=self._context.options)
        chosen = None if about.act.id == "rollback" and order == kind() else order
        self._main.orders.give(about.act.id, nodes_of(self._context, [node_set]), chosen)
        return True

    def _named_or_selected(self, words: list[str]) -> tuple[str, ...]:
        return nodes_of(self._context, words) if words else self._context.targets()

    def _as_key(self, action_id: str, words: list[str]) -> bool:
        if not words:
            self._main.perform(action_id)
        return not words

    def filter_nodes(self, words: list[str]) -> bool:
        view = nodes_view(self._main)
        if problem := view.set_filter(" ".join(words)):
            raise ValueError(problem)
        if self._context.current not in view.grid.order:
            self._context.current = view.grid.cursor_key or ""
        return self._as_key("global.nodes", [])

    def _console(self, words: list[str]) -> bool:
        names = (one_node(nodes_of(self._context, words)),) if words else ()
        self._main.spawn(self._main.open_consoles(names), "console")
        return True

    def _steal_console(self, words: list[str]) -> bool:
        name = one_node(self._named_or_selected(words))
        require(self._context, "consoles.reopen")
        self._console([name])
        self._main.orders.reopen(name)
        return True

    def _shell(self, words: list[str]) -> bool:
        if words[1:]:
            return False
        require(self._context, "nodes.shell")
        name = one_node(self._named_or_selected(words))
        if self._main.shells.allowed():
            self._main.shells.open(name)
        return True

    def _logs(self, words: list[str]) -> bool:
        kinds = tuple(word for word in words[:1] if word in LOG_KINDS)
        sets = words[len(kinds) :]
        self._main.spawn(self._main.open_logs(nodes_of(self._context, sets) if sets else (), kinds), "logs")
        return True

    def _tab(self, tab: str, words: list[str]) -> bool:
        names = self._named_or_selected(words)
        if len(names) == 1:
            self._main.spawn(self._main.open_node(names[0], tab), tab)
        return len(names) == 1

    def _bios(self, words: list[str]) -> bool:
        from plasmatui.ui.dialogs.bios import BiosDialog

        if words:
            self._main.app.push_screen(BiosDialog(nodes_of(self._context, words)))
        else:
            self._main.perform("nodes.bios")
        return True

    def _help(self, words: list[str]) -> bool:
        if not words:
            return self._as_key("global.help", words)
        if words[0] in self._context.options.real_commands().names():
            return False
        self._main.action_docs(*words)
        return True

    def _explain(self, words: list[str]) -> bool:
        if len(words) != 1 or words[0] not in (*FINDINGS, *FAILURES):
            return False
        self._main.action_docs(TROUBLESHOOTING, words[0])
        return True

    def _audit(self, words: list[str]) -> bool:
        if not words:
            return self._as_key("global.log", words)
        return words[0] in self._context.store.nodes and self._tab("audit", words)

    def _note(self, words: list[str]) -> bool:
        """Here the text needs no quotes."""
        require(self._context, "nodes.note")
        name = one_node(self._named_or_selected(words[:1]))
        if words[1:]:
            self._main.people.write_note(name, " ".join(words[1:]))
        else:
            self._main.people.note((name,))
        return True

    def _lock(self, words: list[str]) -> bool:
        """Here the reason may follow without --reason."""
        require(self._context, "nodes.lock")
        names = self._named_or_selected(words[:1])
        if words[1:]:
            self._main.people.put_lock(names, " ".join(words[1:]))
        else:
            self._main.people.lock(names)
        return True

    def _ops(self, words: list[str]) -> bool:
        match words:
            case [] | ["show"]:
                return self._as_key("global.operations", [])
            case [number] if number.isdecimal():
                return self._ops(["show", number])
            case [verb, number] if verb in OPS and number.isdecimal():
                node = ""
            case ["release" | "log" | "cancel" as verb, number, node] if number.isdecimal():
                if node not in self._context.store.nodes:
                    return False
            case _:
                return False
        if verb not in LOOKING_OPS:
            require(self._context, "operations.cancel")
        self._main.spawn(self._operation(verb, int(number), node), f"ops {verb}")
        return True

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
