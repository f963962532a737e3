"""Introduction on a simulated rack: machines boot, one of them fails, and a line says what to press next, up to an
installation, a drain, an update and a rollback."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, cast

from plasmatui.model import wire
from plasmatui.model.operation import (
    BootOrder,
    DrainOrder,
    InstallOrder,
    ProvisionOrder,
    RollbackOrder,
    UndrainOrder,
    UpdateOrder,
)
from plasmatui.model.words import BmcStatus, Health
from plasmatui.report.lines import TextPart
from plasmatui.report.operation import order_words
from plasmatui.ui.lines import Line
from plasmatui.ui.operations.node_lookup import at_work

if TYPE_CHECKING:
    from plasmatui.ui.nodes.view import NodesView
    from plasmatui.ui.screens.host import Host

LAST = 45.0
"""Seconds that the last line is shown."""

LESSONS: Final = (
    ((InstallOrder, ProvisionOrder), "nodes.install", "{} is running the installer.", "install NixOS on it"),
    ((DrainOrder,), "nodes.drain", "Now take {} out of service.", "drain it: its VMs migrate"),
    ((UndrainOrder,), "nodes.undrain", "{} is drained.", "undrain it"),
    ((UpdateOrder,), "nodes.update", "The flake has a newer system for {}.", "update it"),
    ((RollbackOrder,), "nodes.rollback", "{} still has its older generations.", "roll it back"),
)
"""After the boot: the orders that complete a lesson, the action that gives them, and the words for both."""


class Tour:
    """Does nothing if there are no nodes to boot (`TuiOptions.tour`). The last of them is set up to fail."""

    def __init__(self, main: Host) -> None:
        self._main = main
        self._nodes = main.context.options.tour
        self._begun = 0.0
        self._past = False
        self._worker = ""
        self._stopped = False
        self._until = 0.0
        self.line = Line(id="tour")

    def look(self) -> None:
        """Show the next step that fits the state of the rack."""
        if not self._nodes:
            return
        store = self._main.context.store
        if not self._begun:
            states = [store.states.get(name) for name in self._nodes]
            if not all(state is not None and state.bmc.status is BmcStatus.UP for state in states):
                return
            self._begun = store.clock()
            self._main.spawn(self._boot(), "tour")
        parts = self._parts()
        self.line.set_class(bool(parts), "on")
        self.line.say(parts)

    async def _boot(self) -> None:
        """Start two operations, so that the failed boot can be retried while the others go on."""
        main = self._main
        view = cast("NodesView", await main.show_view("nodes"))
        view.lead_to(self._nodes[-1])
        for names in (self._nodes[-1:], self._nodes[:-1]):
            reply = await main.context.link.ask(wire.StartOrder(BootOrder(), names))
            assert isinstance(reply, wire.OperationReply)

    def _parts(self) -> list[TextPart]:
        context, last = self._main.context, self._nodes[-1]
        store, first = context.store, context.keymap.first
        if store.past is not None:
            self._past = True
            return _line("Every view shows the rack as it was then.", (first("global.later"), "a minute later, or now"))
        before = (first("global.earlier"), "rewind")
        stage = store.state(last).stage
        outcome = stage.outcome if stage is not None and stage.since >= self._begun else ""
        self._stopped = self._stopped or outcome == "stopped"
        if self._main.view.SCOPE not in ("nodes", "node"):  # the keys below mean something else there
            return [] if self._until else _line("The tour continues in view 1.", (first("global.nodes"), "back"))
        if not self._stopped:
            return _line(f"{len(self._nodes)} machines are booting from the network. Watch {last}.")
        if outcome == "stopped" and last not in at_work(store):
            again = (first("nodes.retry"), "retry (kernel now published)")
            return _line(f"{last} stopped.", again, (first("nodes.evidence"), "evidence"), before)
        if outcome == "stopped":
            return _line(f"{last} stopped.", (first("nodes.evidence"), "evidence"), before)
        if (work := at_work(store).get(last)) is not None and isinstance(work[0].order, BootOrder):
            return _line(f"{last} is booting again.", before)
        if lesson := self._lesson():
            return lesson
        self._until = self._until or store.clock() + LAST
        if store.clock() > self._until:
            self._nodes = ()
            return []
        consoles, keys = (first("global.consoles"), "consoles"), (first("global.help"), "all keys")
        return _line("The rack is yours.", *(() if self._past else (before,)), consoles, keys, (":docs", "first steps"))

    def _lesson(self) -> list[TextPart]:
        """Return the line of the first order that was not given yet or still runs, nothing after the last."""
        context = self._main.context
        first, records = context.keymap.first, context.store.operations.values()
        for kinds, action, text, verb in LESSONS:
            given = [each for each in records if isinstance(each.order, kinds) and each.begin >= self._begun]
            installs = kinds is LESSONS[0][0]
            if given and kinds in (LESSONS[1][0], LESSONS[3][0]):  # the next lesson is about the node that was chosen
                self._worker = next((row.node for row in given[-1].nodes), self._worker)
            # An installation goes on beside the other lessons, once the user has moved the cursor away from it.
            watched = not self._worker and any(row.node == context.current for each in given for row in each.nodes)
            if any(each.state.ended or (installs and not watched) for each in given):
                continue
            if given:
                text = f"The {order_words(given[0].order)} is in progress."
                if installs:
                    text = "Installing. Select another node to continue."
                return _line(text, (first("global.operations"), "see progress"))
            node = self._nodes[-1] if installs else self._choose_worker()
            if kinds is LESSONS[2][0]:
                node = next((name for name, state in context.store.states.items() if state.is_drained), "")
            if not node:
                continue
            if context.store.pending:
                return _line("Planning in the background. The line below shows the progress.")
            away = "" if context.targets() == (node,) else f" Select {node}."
            return _line(f"{text.format(node)}{away}", (first(action), verb))
        return []

    def _choose_worker(self) -> str:
        """Return a node that ran before the tour, so that it has VMs and an earlier system. Select it once."""
        store, view = self._main.context.store, cast("NodesView", self._main.view)
        if not self._worker:
            others = (name for name in store.nodes if name not in self._nodes and store.state(name).health is Health.OK)
            self._worker = min(others, key=lambda name: store.nodes[name].voter, default="")
            if view.SCOPE == "nodes" and self._main.context.current == self._nodes[-1]:
                view.lead_to(self._worker)
        return self._worker


def _line(text: str, *keys: tuple[str, str]) -> list[TextPart]:
    parts: list[TextPart] = [(f" {text} ", "bold")]
    for key, what in keys:
        parts += [(f"  {key}", "bold role-busy"), (f" {what} ", "")]
    return parts
