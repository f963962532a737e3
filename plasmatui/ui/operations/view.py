"""The Operations view: every operation with its nodes and steps, below the selected node in words and its log."""

from __future__ import annotations

from pathlib import Path

from textual.app import ComposeResult
from textual.timer import Timer

from plasmatui.model import wire
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.words import OperationState
from plasmatui.report.lines import Part
from plasmatui.report.operation import asks, by_urgency, counts, is_held, steps
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.operations.lines import Opened, about_lines, group_of, key_of, operation_lines, parse_key
from plasmatui.ui.operations.log_panel import OperationLogPanel
from plasmatui.ui.prompt import PromptUse
from plasmatui.ui.screens.base import View
from plasmatui.ui.screens.messages import (
    ConsolesRequested,
    NodeRequested,
    OperationRequested,
    PromptRequested,
)
from plasmatui.ui.state.store import OPERATIONS_KEPT, Dirt, Topic

TICK = 1.0
"""Seconds between two updates of the duration of running steps."""

LOG_ROWS = 30
"""Terminal height in lines from which on the log is shown by default."""

STEPS_ROWS = 50
"""Terminal height in lines from which on the steps of the selected node are shown, too."""

AROUND = 5
"""Lines of the screen outside of the list and the text below it."""

STEPS_SPARE = 10
"""Lines that the list leaves free from which on the steps are shown on a lower terminal."""

LOG_DELAY = 0.2
"""Seconds that the cursor must rest before the log follows it."""

"""Past operations to fetch."""


class OperationsView(View):
    """See the module. Movement keys apply to the list, or to the log while it is on top."""

    SCOPE = "operations"

    def compose(self) -> ComposeResult:
        self.pane = LinesPane(id="oplist", wrap=True)
        self.about = LinesPane(id="opabout", wrap=True)
        self.about.can_focus = False
        self.log_panel = OperationLogPanel(self)
        self.opened = Opened()
        self.in_log = False
        self._picked = False
        self._rows = 0
        self._at_work: frozenset[int] = frozenset()
        self._fetched = -1.0
        self._resting: Timer | None = None
        yield self.pane
        yield self.about
        yield self.log_panel

    def on_mount(self) -> None:
        self.set_interval(TICK, self._tick, name="operation-ages")
        self._share()

    def on_resize(self) -> None:
        self._share()
        self._redraw()

    def focus_view(self) -> None:
        (self.log_panel.pane if self.in_log else self.pane).focus()

    # In sight

    def shown(self) -> None:
        super().shown()
        self._rows = 0
        self._fetch_once()
        self._share()
        self._redraw()
        self._show_log()

    def hidden(self) -> None:
        super().hidden()
        self.log_panel.seen(False)

    def _fetch_once(self) -> None:
        """Fetch past operations once per connection."""
        link = self.context.store.link
        if link.online and self._fetched != link.since and self.context.store.past is None:
            self._fetched = link.since
            self.spawn(self._fetch(), "operations")

    async def _fetch(self) -> None:
        reply = await self.context.link.ask(wire.ListOperations(OPERATIONS_KEPT, summaries=True))
        assert isinstance(reply, wire.Operations)
        for record in reply.operations:
            if record.number not in self.context.store.operations:
                self.context.store.remember_operation(record)

    def _share(self) -> None:
        """Give the log the lower half on a tall screen, the whole view while it is on top, else nothing."""
        roomy = self.app.size.height >= LOG_ROWS and bool(self.context.store.operations)
        self.set_class(self.in_log, "log-front")
        self.set_class(roomy and not self.in_log, "log-below")
        self.log_panel.seen(self.is_in_sight and (roomy or self.in_log))
        self._fit()

    def _tick(self) -> None:
        if self.is_in_sight and self.context.store.running and not self.context.frozen and not self.in_log:
            self._redraw()

    def update_view(self, dirt: Dirt) -> None:
        if Topic.LINK in dirt.topics:
            self._fetch_once()
        if Topic.OPERATIONS in dirt.topics:
            self._share()
            self._redraw()
            self._show_log()

    def thawed(self) -> None:
        super().thawed()
        self._tick()

    def _redraw(self) -> None:
        self.pane.set_lines(operation_lines(self.context, self.opened, self.app.size.width))
        urgent = by_urgency(self.context.store.running)
        if urgent and not self._picked and parse_key(self.pane.cursor)[0] != urgent[0].number:
            self.pane.choose(key_of(urgent[0]))
        if not self.pane.cursor:
            self.pane.choose(next((line.key for line in self.pane.lines if line.key), ""))
        self._fit()
        self._explain()
        self.refresh_bars()

    def _fit(self) -> None:
        """Leave what the list does not need to the log. It shrinks only when an operation begins or ends."""
        running = frozenset(record.number for record in self.context.store.running)
        if running != self._at_work:
            self._at_work, self._rows = running, 0
        self._rows = max(self._rows, len(self.pane.lines))
        below = self.has_class("log-below")
        self.pane.styles.height = min(self._rows, self.app.size.height // 2) if below else "1fr"

    def _explain(self) -> None:
        """Show what there is to say about the selected node."""
        record, node = self.record(), self.node()
        self.about.display = node is not None and not self.in_log
        if record is not None and node is not None:
            rows = self.app.size.height
            spare = 0 if self.has_class("log-below") else rows - AROUND - self._rows
            with_steps = (rows >= STEPS_ROWS or spare >= STEPS_SPARE) and not self.opened.shows_steps(record, node)
            lines = about_lines(self.context, record, node, brief=with_steps)
            if with_steps:
                lines += steps(
                    self.context.glyphs, self.context.clock(), node, 3, short=rows < STEPS_ROWS or not node.state.ended
                )
            self.about.set_lines(lines)
            self.about.styles.height = min(len(self.about.lines), max(4, rows // 3, spare)) + 1

    # What is chosen

    def record(self) -> OperationRecord | None:
        """Return the selected operation, else the newest."""
        operations = self.context.store.operations
        number = parse_key(self.pane.cursor)[0] or max(operations, default=0)
        return operations.get(number)

    def node(self) -> NodeRecord | None:
        """Return the selected node. On an operation's line, return the node with the most important state."""
        record = self.record()
        if record is None or not record.nodes:
            return None
        name = parse_key(self.pane.cursor)[1]
        if name:
            return next((node for node in record.nodes if name in (node.node, group_of(node))), None)
        order = (OperationState.HELD, OperationState.FAILED, OperationState.RUNNING)
        return min(record.nodes, key=lambda node: order.index(node.state) if node.state in order else len(order))

    def _show_log(self) -> None:
        record, node = self.record(), self.node()
        if record is not None and node is not None:
            self.log_panel.show(record.number, node.node, over=record.state.ended)
        else:
            self.log_panel.show(0, "", over=True)

    def targets(self) -> tuple[str, ...]:
        name = parse_key(self.pane.cursor)[1]
        if name in self.context.store.nodes:
            return (name,)
        record = self.record()
        return tuple(node.node for node in record.nodes if node.node in self.context.store.nodes) if record else ()

    def copy_source(self) -> str:
        node = self.node()
        return node.node if node is not None else ""

    def log_filter(self) -> str:
        record = self.record()
        return f"op:{record.number}" if record is not None else ""

    @property
    def newest_below(self) -> bool:
        return self.in_log

    def idle(self) -> frozenset[str]:
        record = self.record()
        if record is None:
            return frozenset(("operations.answer", "operations.hold", "operations.cancel", "operations.retry"))
        found = counts(record)
        useful = {
            "operations.answer": any(asks(node) for node in record.nodes),
            "operations.hold": not record.state.ended,
            "operations.cancel": not record.state.ended,
            "operations.retry": bool(found.failed or found.cancelled),
        }
        return frozenset(action for action, use in useful.items() if not use)

    def crumbs(self) -> list[Part]:
        store = self.context.store
        parts: list[Part] = [
            (f" {len(store.operations)} operation{'s' * (len(store.operations) != 1)}", "bold"),
            (f"  {len(store.running)} running" if store.running else "", "role-busy"),
        ]
        held = sum(is_held(record) for record in store.running)
        if held:
            parts.append((f"  {self.context.glyphs['warning']} {held} held", "bold role-warning"))
        if self.in_log:
            parts.append(("  log in front, esc: back to the list", "role-muted"))
        return parts

    # Moving

    def action_move(self, steps: int) -> None:
        if self.in_log:
            self.log_panel.move(steps)
        else:
            self._picked = True
            self.pane.move(steps)
            self._rest()

    def action_page(self, pages: float) -> None:
        if self.in_log:
            self.log_panel.page(pages)
        else:
            self.pane.page(pages)

    def action_ends(self, direction: int) -> None:
        if self.in_log:
            self.log_panel.ends(direction)
        else:
            self._picked = True
            self.pane.ends(direction)
            self._rest()

    def _rest(self) -> None:
        """Explain the selected node at once, and show its log after the cursor has rested."""
        self._explain()
        self.refresh_bars()
        if self._resting is not None:
            self._resting.stop()
        self._resting = self.set_timer(LOG_DELAY, self._show_log, name="oplog-follow")

    def choose(self, number: int, node: str = "", *, log: bool = False) -> None:
        """Select an operation or one of its nodes. With `log`, show its log on top."""
        self._picked = True
        record = self.context.store.operations[number]
        if node:
            self.opened.open(record, node)
        self._redraw()
        self.pane.choose(key_of(record, node))
        self._bring(log)
        self.focus_view()

    def action_open(self) -> None:
        number, name = parse_key(self.pane.cursor)
        record = self.record()
        if record is None or self.in_log:
            return
        self.opened.toggle(number or record.number, name)
        cursor = self.pane.cursor
        self._redraw()
        self.pane.choose(cursor)

    def on_lines_pane_chosen(self, event: LinesPane.Chosen) -> None:
        event.stop()
        if event.pane is not self.pane:
            return
        self._picked = True
        self.action_open()
        self._show_log()

    def back(self) -> bool:
        if self.in_log and self.log_panel.pattern:
            self.log_panel.forget_search()
        elif self.in_log:
            self.action_log()
        else:
            return False
        return True

    # The log

    def action_log(self) -> None:
        self._bring(not self.in_log)
        self.focus_view()

    def _bring(self, front: bool) -> None:
        """Show the log on top of the list, or the list again."""
        self._show_log()
        self.in_log = front
        self._share()
        self._explain()
        self.refresh_bars()

    def zoom(self, on: bool) -> None:
        if on != self.in_log:
            self.action_log()

    def action_follow(self) -> None:
        self.log_panel.toggle_follow()

    def action_wrap(self) -> None:
        self.log_panel.toggle_wrap()

    def action_search(self) -> None:
        self.request(
            PromptRequested(PromptUse("/", self.log_panel.search))
        )  # it has the focus before the list loses it
        self._bring(True)

    def action_hit(self, step: int) -> None:
        self.log_panel.hit(step)

    async def write_shown(self, path: Path) -> None:
        """Write the complete log while it is on top, else the list."""
        if self.in_log:
            await self.log_panel.write(path)
        else:
            await super().write_shown(path)

    def action_save(self) -> None:
        self._show_log()
        self.log_panel.save()

    # Other views of the node

    def action_console(self) -> None:
        if (node := self.node()) is not None:
            self.request(ConsolesRequested((node.node,)))

    def action_boot_tab(self) -> None:
        if (node := self.node()) is not None:
            self.request(NodeRequested(node.node, "boot"))

    # Acting

    def action_cancel(self) -> None:
        if (record := self.record()) is not None:
            name = parse_key(self.pane.cursor)[1]
            self.request(OperationRequested("cancel", record, "" if name.startswith("@") else name))

    def action_hold(self) -> None:
        if (record := self.record()) is not None:
            self.request(OperationRequested("release" if record.held and not record.state.ended else "hold", record))

    def action_retry(self) -> None:
        if (record := self.record()) is not None:
            self.request(OperationRequested("retry", record))

    def action_undo(self) -> None:
        if (record := self.record()) is not None:
            self.request(OperationRequested("undo", record))

    def action_answer(self) -> None:
        if (record := self.record()) is not None:
            name = parse_key(self.pane.cursor)[1]
            self.request(OperationRequested("answer", record, "" if name.startswith("@") else name))

    def action_copy(self) -> None:
        record = self.record()
        if record is None:
            return
        from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem

        failed = [node.node for node in record.nodes if node.state is OperationState.FAILED]
        texts = {
            "CLI command: the same order": self.context.same_as(record.cli),
            "CLI command: follow it": self.context.cli("ops", "follow", str(record.number)),
            "CLI command: all its steps": self.context.cli("ops", "show", str(record.number)),
            "nodes": ",".join(node.node for node in record.nodes),
            "nodes that failed": ",".join(failed),
            "message": "\n".join(node.message for node in record.nodes if node.message),
        }
        items = [MenuItem(key, key, text.partition("\n")[0]) for key, text in texts.items() if text]

        def chosen(key: str | None) -> None:
            if key:
                self.copy(texts[key])

        self.app.push_screen(MenuDialog(f"Copy from operation {record.number}", items), chosen)
