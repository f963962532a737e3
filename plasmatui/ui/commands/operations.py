"""Start, control and report operations from the screen."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from plasmatui.inventory.nodesets import fold
from plasmatui.model import wire
from plasmatui.model.operation import OperationRecord, Order, PowerOrder, UnknownOrder
from plasmatui.model.order import traits_of
from plasmatui.model.retries import can_start_anew, order_again
from plasmatui.model.words import OperationState, PowerAction
from plasmatui.report.operation import awaits_answer, count_nodes_by_state, group_by_failure_reason, operation_title
from plasmatui.ui.commands.pending_plans import PendingPlans
from plasmatui.ui.screens.messages import OrderRequested, Verb

if TYPE_CHECKING:
    from plasmatui.ui.dialogs.base import ConfirmDialog
    from plasmatui.ui.screens.host import Host
    from plasmatui.ui.terminal.bell import Bell

TOLD = 3
"""Nodes named in one toast. The others are counted."""


class OperationActions:
    """See the module."""

    def __init__(self, main: Host, bell: Bell) -> None:
        self._bell = bell
        self._main = main
        self.plans = PendingPlans(main, self.start, self.cancel, bell)
        self._running: set[int] = set()
        self.followed: set[int] = set()
        """Operations whose end `look` reports."""
        self._held: set[tuple[int, str, str]] = set()

    # Beginning

    def start(self, outcome: wire.StartOrder | wire.RetryOperation | wire.PendingPlan | None) -> None:
        """Start the order that a dialog returned. It returns None if it was cancelled, and its plan if that goes on in
        the background."""
        self._main.context.forget_next_step()
        if isinstance(outcome, wire.PendingPlan):
            self.plans.left_dialog(outcome)
        elif outcome is not None:
            self._main.spawn(self._begin(outcome), "start")

    async def _begin(self, request: wire.StartOrder | wire.RetryOperation) -> None:
        reply = await self._main.context.link.ask(request)
        if isinstance(reply, wire.PlanChanged):
            from plasmatui.ui.dialogs.running import ChangedDialog

            self._main.app.push_screen(ChangedDialog(reply, request), self.start)
            return
        assert isinstance(reply, wire.OperationReply)
        record = reply.operation
        self._main.context.started = record.number
        known = self._main.context.store.operations.get(record.number)
        if known is None or not known.state.ended:  # a push may have been faster than the answer
            self._main.context.store.remember_operation(record)
        self._running.add(record.number)
        if isinstance(request, wire.StartOrder):
            self._main.end_marks(request.nodes)
        self._main.refresh_bars()
        self.look()

    # Acting on what runs

    def change(self, verb: Verb, record: OperationRecord, node: str = "") -> None:
        """Open the dialog that changes an operation."""
        if verb == "answer":
            self.answer(record, node)
        elif verb == "cancel":
            self.cancel(record, (node,) if node else ())
        else:
            acts = {"hold": self.hold, "release": self.release, "retry": self.retry}
            acts.get(verb, self.undo)(record)

    def cancel(self, record: OperationRecord, nodes: tuple[str, ...] = ()) -> None:
        """Ask whether to cancel an operation, or only these nodes of it."""
        from plasmatui.ui.dialogs.running import cancel_dialog

        if self._runs(record, "there is nothing to cancel"):
            open_ = {node.node for node in record.nodes if not node.state.ended}
            only = () if open_ <= set(nodes) else nodes
            if only and open_.isdisjoint(only):
                self._refuse(record, f"has ended for {fold(only)}")
            else:
                self._confirm(
                    cancel_dialog(self._main.context, record, only), wire.CancelOperation(record.number, only)
                )

    def hold(self, record: OperationRecord) -> None:
        """Ask whether to hold an operation."""
        from plasmatui.ui.dialogs.running import hold_dialog

        if self._runs(record, "only a running operation can be held"):
            self._confirm(hold_dialog(self._main.context, record), wire.HoldOperation(record.number))

    def release(self, record: OperationRecord) -> None:
        """Ask whether to continue a held operation."""
        from plasmatui.ui.dialogs.running import release_dialog

        if not record.held:
            self._refuse(record, "is not held")
        elif record.unknown:
            self._refuse(record, f"is held: {record.held}")
        elif self._runs(record, "it cannot continue"):
            self._confirm(release_dialog(self._main.context, record), wire.ReleaseOperation(record.number))

    def retry(self, record: OperationRecord, *, loaded: bool = False, only: tuple[str, ...] = ()) -> None:
        """Ask whether to retry the failed nodes, or `only` some of them if these can begin anew."""
        from plasmatui.ui.dialogs.running import RetryDialog

        found = count_nodes_by_state(record)
        if not record.state.ended and not can_start_anew(record):
            self._refuse(record, "is still running. Retry when it ends.")
        elif found.failed + found.cancelled == 0:
            self._refuse(record, "has no failed nodes")
        elif isinstance(order := order_again(record), str):
            self._main.tell(order, "warning")
        elif record.partial and not loaded:
            self._main.spawn(self._retry_whole(record), f"operation {record.number}")
        else:
            self._main.app.push_screen(RetryDialog(record, order, only), self.start)

    async def _retry_whole(self, record: OperationRecord) -> None:
        """The dialog must know every failed node, and which of their disks were wiped."""
        self.retry(await self._main.context.link.load_operation(record.number) or record, loaded=True)

    async def retry_number(self, number: int, only: tuple[str, ...] = ()) -> None:
        """Ask whether to retry an operation that the store may no longer have."""
        if (record := await self._main.context.link.load_operation(number)) is not None:
            self.retry(record, loaded=True, only=only)

    def undo(self, record: OperationRecord) -> None:
        """Open the order that undoes an operation, for the nodes where it succeeded."""
        done = tuple(node.node for node in record.nodes if node.state is OperationState.DONE)
        back = way_back(record.order)
        if not record.state.ended:
            self._refuse(record, "is still running: cancel it first")
        elif back is None or not done:
            self._refuse(record, "cannot be undone" if done else "did not change any node")
        else:
            self._main.post_message(OrderRequested(back[0], done, back[1]))

    def answer(self, record: OperationRecord, name: str = "") -> None:
        """Open the question that a held node asks: this node, or the first with a question."""
        from plasmatui.ui.dialogs.running import AnswerDialog

        def answered(request: wire.ReleaseOperation | None) -> None:
            if request is not None:
                self._main.spawn(self._send(request), f"answer {request.number}")

        asking = [node for node in record.nodes if awaits_answer(node) and name in ("", node.node)]
        if asking:
            self._main.app.push_screen(AnswerDialog(record, asking[0]), answered)
        elif record.held and not record.state.ended:
            self.release(record)
        else:
            self._refuse(record, f"has no question{f' about {name}' if name else ''}")

    def _runs(self, record: OperationRecord, otherwise: str) -> bool:
        if record.state.ended:
            self._refuse(record, f"has ended; {otherwise}")
        return not record.state.ended

    def _refuse(self, record: OperationRecord, why: str) -> None:
        self._main.refused = monotonic()
        self._main.tell(f"operation {record.number} {why}", "warning")

    def _confirm(
        self, dialog: ConfirmDialog, request: wire.CancelOperation | wire.HoldOperation | wire.ReleaseOperation
    ) -> None:
        def answered(yes: bool | None) -> None:
            if yes:
                self._main.spawn(self._send(request), f"operation {request.number}")

        self._main.app.push_screen(dialog, answered)

    async def _send(self, request: wire.RequestBody) -> None:
        reply = await self._main.context.link.ask(request)
        if isinstance(reply, wire.OperationReply):
            self._main.context.store.remember_operation(reply.operation)

    # Telling

    def look(self) -> None:
        """Report operations that ended since the last call, and those that wait for the user."""
        store = self._main.context.store
        if store.past is not None:
            return
        for number in sorted(self._running):
            record = store.operations.get(number)
            if record is not None and record.state.ended:
                self._running.discard(number)
                failed = record.state is not OperationState.DONE
                text = ending(record, self._main.context.glyphs["arrow"])
                if failed and [node.node for node in record.nodes] == [self._main.view.explained()]:
                    self._bell.ended(record, text)
                    continue  # the reason is below the list
                self._main.tell(text, "error" if failed else "information")
                self._bell.ended(record, text)
        self._running |= {record.number for record in store.running}
        self.followed |= self._running
        self._tell_held()

    def _tell_held(self) -> None:
        held: dict[tuple[int, str, str], str] = {}
        key = self._main.context.keymap.first("global.answer")
        for record in self._main.context.store.running:
            if record.held:
                text = f"operation {record.number} {operation_title(record)} is held: {record.held}"
                held[(record.number, "", record.held)] = f"{text}  ({key}: release)"
            for node in record.nodes:
                if awaits_answer(node):
                    text = f"operation {record.number} needs an answer: {node.question}"
                    held[(record.number, node.node, node.question)] = f"{text}  ({key}: answer)"
        new = [text for place, text in held.items() if place not in self._held]
        self._held = set(held)
        if new:
            more = [f"and {len(new) - TOLD} more are waiting"] if len(new) > TOLD else []
            self._main.tell("\n".join([*new[:TOLD], *more]), "warning")
            self._bell.ring(new[0])


_POWER = {PowerAction.ON: PowerAction.OFF, PowerAction.OFF: PowerAction.ON, PowerAction.SOFT: PowerAction.ON}


def way_back(order: Order | UnknownOrder) -> tuple[str, PowerOrder | None] | None:
    """Return the action that undoes an order and its preset options, None if there is none."""
    if isinstance(order, PowerOrder):
        return ("power", PowerOrder(_POWER[order.action])) if order.action in _POWER else None
    act = traits_of(order).undone_by
    return (act, None) if act else None


def ending(record: OperationRecord, arrow: str) -> str:
    """Describe how an operation ended, with the change if there is one node or all nodes changed alike."""
    lines = [f"operation {record.number} {operation_title(record)}: {record.state}"]
    changes = {f"{node.before} {arrow} {node.after}" for node in record.nodes if node.before and node.after}
    if len(changes) == 1 and record.state is OperationState.DONE:
        lines[0] += f", {changes.pop()}"
    why = group_by_failure_reason(node for node in record.nodes if node.state is OperationState.FAILED)
    lines += [f"{fold(names)}: {text}" for text, names in why[:TOLD]]
    chores = [node for node in record.nodes if node.state is OperationState.DONE and node.remedy]
    lines += [f"{node.node}: {node.message}" for node in chores[:TOLD]]
    if len(why) > TOLD:
        lines.append(f"and {len(why) - TOLD} more reasons")
    return "\n".join(lines)
