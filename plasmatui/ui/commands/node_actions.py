"""The keys that work on nodes. They are the same in every view; the view only says which nodes are meant."""

from __future__ import annotations

import shlex
from time import monotonic
from typing import TYPE_CHECKING

from plasmatui.inventory.ranges import fold
from plasmatui.model.findingkind import Recipe
from plasmatui.model.operation import BootOrder
from plasmatui.model.orders.own import OwnOrder
from plasmatui.model.words import Role
from plasmatui.report.operation import asks
from plasmatui.text import shown
from plasmatui.ui.commands.actions import BY_ID
from plasmatui.ui.nodes import remedies
from plasmatui.ui.operations.progress import at_work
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
        return self._main.view.targets()

    def action_act(self, act: str) -> None:
        targets = self._targets()
        self._main.guide.offer(act, targets, lambda: self._main.orders.give(act, targets))

    def action_own(self, name: str) -> None:
        """Open the dialog of one of the site's own commands."""
        self._main.orders.give("own", self._targets(), OwnOrder(name))

    def _to_fix(self) -> str:
        return remedies.to_fix(self._main.context, self._main.view.copy_source(), self._targets())

    def fix_only_reads(self) -> bool:
        """Whether the key for faults would open the manual, which everybody may do."""
        return isinstance(remedies.remedy_of(self._main.context, self._to_fix()), remedies.Read)

    def action_retry(self) -> None:
        """Do the next right thing for the node. If it is well, offer to retry what has failed elsewhere."""
        context = self._main.context
        node = self._to_fix()
        if remedy := remedies.remedy_of(context, node):
            self.apply(remedy, node)
        elif number := remedies.operation_to_retry(context, node):
            self._main.spawn(self._main.operations.retry_number(number), f"operation {number}")
        elif node:
            elsewhere = f" {context.keymap.first('global.problems')} lists all problems." if context.problems else ""
            self._main.tell(f"{node} has no fault to fix.{elsewhere}")

    def apply(self, remedy: remedies.Remedy, node: str) -> None:
        """Open the recipe or the dialog of a remedy."""
        if isinstance(remedy, remedies.Read):
            self._open_recipe(remedy.recipe, node)
        elif reason := self._main.context.disabled(BY_ID["nodes.retry"]):
            self._main.tell(f"{remedy.label}: {reason}", "warning")
        elif isinstance(remedy, remedies.Command):
            self._main.do(remedy.label)
        elif isinstance(remedy, remedies.Act):
            self._main.orders.give(remedy.id, (node,))
        elif remedy.when_failed:
            self._main.operations.retry_soon(remedy.record)
        else:
            self._main.operations.retry(remedy.record)

    def _open_recipe(self, recipe: Recipe, node: str) -> None:
        from plasmatui.ui.commands.recipes import place_of
        from plasmatui.ui.screens.docs import DocsScreen

        self._main.app.push_screen(DocsScreen(place_of(self._main.context, recipe, node)))

    def action_silence(self) -> None:
        """The node under the cursor is the one whose faults are in sight, also while others are marked."""
        from plasmatui.ui.commands.silencing import Silencer

        node = self._main.view.copy_source()
        if node in self._main.context.store.nodes:
            self._main.spawn(Silencer(self._main, node).choose(), "silence")

    def action_rescue(self) -> None:
        targets = self._targets()
        if len(targets) == 1 and self._main.context.store.state(targets[0]).in_rescue:
            self._open_recipe(remedies.RESCUE, targets[0])
            return
        self._main.guide.offer("boot", targets, lambda: self._main.orders.give("boot", targets, BootOrder()))

    def action_sensors(self) -> None:
        self._main.do("sensors", self._targets())

    def action_ssh_command(self) -> None:
        targets = self._targets()

        def accept(command: str) -> str:
            if command.strip():
                self._main.do(shlex.join(("ssh", "--", command)), targets)
            return ""

        if targets:
            self._main.ask(PromptUse(f"run on {shown(fold(targets), 30)}: ", accept))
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
            self._main.tell(f"no operation works on {fold(targets) or 'this'}", "warning")

    def action_answer(self) -> None:
        """Open the question of the selected node, else of the first one that has one, else a plan that is ready."""
        targets, running = self._targets(), self._main.context.store.running
        asking = [(record, node.node) for record in running for node in record.nodes if asks(node)]
        asking += [(record, "") for record in running if record.held]
        if asking:
            self._main.operations.answer(*min(asking, key=lambda each: each[1] not in targets))
        elif not self._main.operations.plans.answer():
            self._main.refused = monotonic()
            self._main.tell("no node needs an answer", "warning")

    def action_reopen(self) -> None:
        if name := self._main.view.copy_source():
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

    def action_bios(self) -> None:
        from plasmatui.ui.dialogs.bios import BiosDialog

        marked = self._targets()
        self._main.app.push_screen(BiosDialog(marked if len(marked) > 1 else tuple(self._main.context.store.nodes)))

    def action_shell(self) -> None:
        self._main.shells.key(self._main.view.copy_source(), self._targets())

    def action_copy(self) -> None:
        from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem

        name = self._main.view.copy_source()
        node = self._main.context.store.nodes.get(name)
        if node is None:
            return
        texts = {
            "name": name,
            "BMC address": node.bmc_address,
            "address": node.provisioning_ip or node.production_ip,
            "MAC": "\n".join(node.macs),
            "row": self._main.view.row_text(name),
            "CLI command: state": self._main.context.cli("nodes", name),
            "CLI command: console": self._main.context.cli("console", name),
            "CLI command: power on": self._main.context.cli("power", "on", ",".join(self._targets()) or name),
        }
        if self._main.context.role.covers(Role.OPERATOR):
            texts[SSH] = f"a shell on {name}"
        items = [MenuItem(key, key, text.replace("\t", "  ")) for key, text in texts.items() if text]

        def chosen(key: str | None) -> None:
            if key == SSH:
                self._main.spawn(self._copy_ssh(name), f"copy ssh {name}")
            elif key:
                self._main.view.copy(texts[key])

        self._main.app.push_screen(MenuDialog(f"Copy from {name}", items), chosen)

    async def _copy_ssh(self, name: str) -> None:
        self._main.view.copy(shlex.join((await self._main.shells.ask(name)).argv))
