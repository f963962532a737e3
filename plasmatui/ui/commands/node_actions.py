"""The keys that work on nodes. They are the same in every view, and act on the one selection."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from plasmatui.inventory.ranges import fold
from plasmatui.model.findingkind import Recipe
from plasmatui.model.next_step import ByHand, NextStep, Run, Wait
from plasmatui.model.operation import BootOrder
from plasmatui.model.orders.own import OwnOrder
from plasmatui.model.words import Role
from plasmatui.report.operation import awaits_answer
from plasmatui.text import shown
from plasmatui.ui.commands.actions import BY_ID
from plasmatui.ui.nodes import remedies
from plasmatui.ui.nodes.detail_lines import address_of
from plasmatui.ui.nodes.fault_lines import dialog_lines, off_reasons_shown_by
from plasmatui.ui.nodes.ticket import ticket_text
from plasmatui.ui.nodes.unit_log import failed_units
from plasmatui.ui.operations.node_lookup import at_work
from plasmatui.ui.prompt import PromptUse

if TYPE_CHECKING:
    from plasmatui.ui.screens.parts import Parts


SSH = "ssh command"
"""Entry of the copy menu for the command that opens a shell. The engine provides the command."""


class NodeActions:
    """A view with an action of the same name comes first."""

    def __init__(self, main: Parts) -> None:
        self._main = main

    def _targets(self) -> tuple[str, ...]:
        return self._main.context.targets()

    def action_act(self, act: str) -> None:
        targets = self._targets()
        self._main.guide.offer(act, targets, lambda: self._main.orders.give(act, targets))

    def action_own(self, name: str) -> None:
        """Open the dialog of one of the site's own commands."""
        self._main.orders.give("own", self._targets(), OwnOrder(name))

    def fix_only_reads(self) -> bool:
        """Whether the key for faults would change nothing, so that everybody may press it."""
        return not isinstance(remedies.step_for(self._main.context, self._targets()), Run)

    def action_retry(self) -> None:
        """Do the next step for the selected nodes."""
        context, targets = self._main.context, self._targets()
        if (step := remedies.step_for(context, targets)) is not None:
            self.apply(step, partial(remedies.step_for, context, targets), targets)
        elif targets:
            self._main.refused = monotonic()
            worst, listing = context.keymap.first("nodes.attention"), context.keymap.first("global.problems")
            elsewhere = (
                f" In view 1, {worst} selects the worst problem; {listing} lists all." if context.problems else ""
            )
            self._main.tell(f"There is no fault to fix on {fold(targets)}.{elsewhere}")

    def apply(self, step: NextStep, current: Callable[[], NextStep | None], selection: tuple[str, ...] = ()) -> None:
        """Open the dialog or the recipe of a step, or wait for one.

        Args:
            current: returns the step as it is now.
            selection: the nodes for which it was asked. The dialog begins by naming any others.
        """
        if isinstance(step, ByHand):
            self._apply_by_hand(step, selection)
        elif isinstance(step, Wait):
            self._wait_for_step(step, current, selection)
        elif reason := self._main.context.disabled(BY_ID["nodes.retry"]):
            self._main.tell(f"{step.line}: {reason}", "warning")
        else:
            self._main.context.fault = dialog_lines(self._main.context, step)
            self._open_dialog(step, selection)

    def _wait_for_step(self, wait: Wait, current: Callable[[], NextStep | None], selection: tuple[str, ...]) -> None:
        from plasmatui.ui.dialogs.waiting import WaitingDialog

        def waited(step: NextStep | None) -> None:
            if step is not None:
                self.apply(step, current, selection)

        self._main.app.push_screen(WaitingDialog(wait, current), waited)

    def _open_dialog(self, step: Run, selection: tuple[str, ...]) -> None:
        self._main.context.meant = frozenset(selection)
        if step.name == remedies.RETRY:
            retry = self._main.operations.retry_number(int(step.options[0]), selection or step.nodes)
            self._main.spawn(retry, step.line)
        else:
            self._main.do(step.line)

    def _apply_by_hand(self, step: ByHand, selection: tuple[str, ...]) -> None:
        context, offer = self._main.context, remedies.offered(step)
        open_recipe = partial(self._open_recipe, step.recipe, step.nodes[0], step)
        if offer is None or context.disabled(BY_ID["nodes.retry"]):
            open_recipe()
        elif offer.name == remedies.RELEASE:  # its dialog names who has held the operation
            if (record := context.store.operations.get(int(offer.options[0]))) is not None:
                self._main.operations.release(record)
        else:
            context.fault, context.open_recipe = dialog_lines(context, step), open_recipe
            context.shown_off_reasons = off_reasons_shown_by(context, step)
            self._open_dialog(offer, selection)

    def _open_recipe(self, recipe: Recipe, node: str, step: ByHand | None = None) -> None:
        from plasmatui.ui.commands.recipes import place_of
        from plasmatui.ui.screens.docs import DocsScreen

        self._main.app.push_screen(DocsScreen(place_of(self._main.context, recipe, node, step)))

    def action_silence(self) -> None:
        from plasmatui.ui.commands.silencing import Silencer

        node = self._main.context.first_target()
        if node in self._main.context.store.nodes:
            self._main.spawn(Silencer(self._main, node).choose(), "silence")

    def action_rescue(self) -> None:
        targets = self._targets()
        if len(targets) == 1 and self._main.context.store.state(targets[0]).in_rescue:
            self._open_recipe(remedies.RESCUE, targets[0])
            return
        self._main.guide.offer("boot", targets, lambda: self._main.orders.give("boot", targets, BootOrder()))

    def action_query(self, command: str) -> None:
        self._main.do(command, self._targets())

    def action_ssh_command(self) -> None:
        targets = self._targets()

        def accept(command: str) -> str:
            if command.strip():
                self._main.do(shlex.join(("ssh", "--", command)), targets)
            return ""

        if targets:
            self._main.ask(PromptUse(f"run on {shown(fold(targets), 30)}: ", accept, is_command=True))
        else:
            self._main.tell("no node is marked or under the cursor", "warning")

    def action_cancel(self) -> None:
        """Cancel what an operation does on these nodes, or a pending plan."""
        targets, work = self._targets(), at_work(self._main.context.store)
        busy = [name for name in targets if name in work]
        record = work[busy[0]][0] if busy else None
        if record is not None or self._main.context.store.pending:
            self._main.operations.plans.cancel(record, *(name for name in busy if work[name][0] is record))
        else:
            self._main.refused = monotonic()
            self._main.tell(f"no operation is running on {fold(targets) or 'this'}", "warning")

    def action_answer(self) -> None:
        """Open the question of the selected node, else of the first one that has one, else a plan that is ready."""
        targets, running = self._targets(), self._main.context.store.running
        asking = [(record, node.node) for record in running for node in record.nodes if awaits_answer(node)]
        asking += [(record, "") for record in running if record.held]
        if asking:
            self._main.operations.answer(*min(asking, key=lambda each: each[1] not in targets))
        elif not self._main.operations.plans.answer():
            self._main.refused = monotonic()
            self._main.tell("no node needs an answer", "warning")

    def action_reopen(self) -> None:
        if name := self._main.context.first_target():
            self._main.orders.reopen(name)

    def action_lock(self) -> None:
        self._main.people.lock(self._targets())

    def action_note(self) -> None:
        self._main.people.note(self._targets())

    def action_all_actions(self) -> None:
        self._main.action_help()

    async def action_console(self) -> None:
        await self._main.open_consoles()

    async def action_logs(self) -> None:
        await self._main.open_logs(self._targets())

    def action_journal(self) -> None:
        from plasmatui.ui.dialogs.journal import JournalDialog

        context = self._main.context
        if (name := context.current) in context.store.nodes:
            self._main.app.push_screen(JournalDialog(name, failed=failed_units(context.store.state(name))))
        else:
            self._main.tell("no node is under the cursor", "warning")

    def action_bios(self) -> None:
        from plasmatui.ui.dialogs.bios import BiosDialog

        marked = self._targets()
        self._main.app.push_screen(BiosDialog(marked if len(marked) > 1 else tuple(self._main.context.store.nodes)))

    def action_shell(self) -> None:
        self._main.shells.key(self._main.context.current, self._targets())

    def action_copy(self) -> None:
        from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem

        context = self._main.context
        names, name = self._targets(), context.first_target()
        if not names:
            return
        nodes = [context.store.nodes[each] for each in names]
        node_set = ",".join(names)
        texts = {
            "name": node_set,
            "BMC address": _lines(node.bmc_address for node in nodes),
            "address": _lines(address_of(context, each) for each in names),
            "MAC": _lines(mac for node in nodes for mac in node.macs),
            "row": _lines(map(self._main.view.row_text, names)),
            "problem, for a ticket": ticket_text(context, names),
            "provisioning address": _lines(node.provisioning_ip for node in nodes if node.production_ip),
            "CLI command: state": context.cli("nodes", node_set),
            "CLI command: console": context.cli("console", name),
            "CLI command: power on": context.cli("power", "on", node_set),
        }
        if context.role.covers(Role.OPERATOR):
            texts[SSH] = f"a shell on {name}"
        items = [MenuItem(key, key, " ".join(text.split())) for key, text in texts.items() if text]

        def chosen(key: str | None) -> None:
            if key == SSH:
                self._main.spawn(self._copy_ssh(name), f"copy ssh {name}")
            elif key:
                self._main.view.copy(texts[key])

        self._main.app.push_screen(MenuDialog(f"Copy from {fold(names)}", items), chosen)

    async def _copy_ssh(self, name: str) -> None:
        self._main.view.copy(shlex.join((await self._main.shells.ask(name)).argv))


def _lines(texts: Iterable[str]) -> str:
    return "\n".join(filter(None, texts))
