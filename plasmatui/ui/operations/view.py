"""The Operations view: every operation as a pipeline, and below it the selected cell with its steps and output."""

from __future__ import annotations

from pathlib import Path

from msgspec.structs import replace
from textual.app import ComposeResult
from textual.timer import Timer

from plasmatui import units
from plasmatui.model import wire
from plasmatui.model.operation import NodeRecord, OperationRecord, UpdateOrder
from plasmatui.model.step import Phase
from plasmatui.model.words import OperationState
from plasmatui.report import phase_table
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.report.operation import (
    awaits_answer,
    count_nodes_by_state,
    is_held,
    is_visible_on_console,
    representative_node,
    sort_by_urgency,
    step_record_lines,
)
from plasmatui.report.phase_table import PhaseTableRow
from plasmatui.ui.console.tile import Tile
from plasmatui.ui.lines import Line, LinesPane
from plasmatui.ui.nodes.box_layout import BARS
from plasmatui.ui.operations.lines import Opened, about_lines, key_of, operation_lines, parse_key
from plasmatui.ui.operations.log_panel import OperationLogPanel
from plasmatui.ui.operations.node_lookup import not_begun
from plasmatui.ui.operations.output import StepOutput
from plasmatui.ui.operations.plan_output import PlanOutput
from plasmatui.ui.prompt import PromptUse
from plasmatui.ui.screens.base import View
from plasmatui.ui.screens.messages import (
    NodeRequested,
    OperationRequested,
    OrderRequested,
    PendingRequested,
    PromptRequested,
)
from plasmatui.ui.state.store import AUDIT_KEPT, OPERATIONS_KEPT, Dirt, Topic
from plasmatui.ui.widgets.boxes import BORDER, BOX_EDGES, Box, title_parts

TICK = 1.0
"""Seconds between two updates of the duration of running steps."""

LIST_SHARE = 0.55
"""The part of the view that the list takes at most."""

BOOT_STEPS = 2
"""Steps above the console of a node that boots."""

LOG_DELAY = 0.2
"""Seconds that the cursor must rest before the engine is asked for what it selects."""


class OperationsView(View):
    """See the module. Movement keys apply to the list, or to the log or the commands while they are on top."""

    SCOPE = "operations"
    can_focus = True

    def compose(self) -> ComposeResult:
        self.pane = LinesPane(id="oplist", wrap=True)
        self.title = Line(id="optitle")
        self.about = LinesPane(id="opabout", wrap=True)
        self.about.can_focus = False
        self.output = StepOutput(id="opoutput")
        self.tile = Tile(small=True)
        self.log_panel = OperationLogPanel(self)
        self.opened = Opened()
        self.in_log = self.in_commands = False
        self._rows: dict[int, list[PhaseTableRow]] = {}
        self._picked = False
        self._followed = ""
        """The node of the selected row. The cursor stays with it when rows are folded and unfolded."""
        self._phase: Phase | None = None
        self._started = 0
        self._height = 0
        self._asked: set[int] = set()
        self._fetched = -1.0
        self._resting: Timer | None = None
        self.cell = Box("", self.about, self.output, self.tile.console, self.log_panel, id="opcell")
        self.list_box = Box("Operations", self.pane, id="oplist-box")
        yield from (self.list_box, self.title, self.cell)
        self.plan_output = PlanOutput()
        yield self.plan_output

    def on_mount(self) -> None:
        self.set_interval(TICK, self._tick, name="operation-ages")

    def on_resize(self) -> None:
        self._redraw()

    def focus_view(self) -> None:
        (self.log_panel.pane if self.in_log else self if self.in_commands else self.pane).focus()

    # In sight

    def shown(self) -> None:
        super().shown()
        self._asked.clear()
        self._fetch_once()
        self.log_panel.seen(self.in_log)
        self.plan_output.poll()
        self._redraw()

    def hidden(self) -> None:
        super().hidden()
        self.log_panel.seen(False)
        self._close_cell()

    def on_unmount(self) -> None:
        self.tile.release()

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

    def _load(self, record: OperationRecord | None) -> None:
        """Fetch the rows and steps that a summary leaves out."""

        async def load(number: int) -> None:
            whole = await self.context.link.load_operation(number)
            if whole is not None and not whole.partial:  # else it is asked for again only when the view is opened
                self._asked.discard(number)

        if record and record.partial and record.number not in self._asked and self.context.store.link.online:
            self._asked.add(record.number)
            self.spawn(load(record.number), f"operation {record.number}")

    def _tick(self) -> None:
        if self.is_in_sight and not self.context.frozen:
            self.plan_output.poll()
        if self.is_in_sight and self.context.store.running and not self.context.frozen and not self.in_log:
            self._redraw()

    def update_view(self, dirt: Dirt) -> None:
        if Topic.LINK in dirt.topics:
            self._asked.clear()
            self._fetch_once()
        if Topic.OPERATIONS in dirt.topics or (self.in_commands and Topic.AUDIT in dirt.topics):
            self._redraw()

    def thawed(self) -> None:
        super().thawed()
        self.tile.thaw()
        self._tick()

    def _redraw(self, cursor: str = "") -> None:
        """`cursor`: the line to select instead of the present one."""
        most = int((self._lines) * LIST_SHARE)
        operations = self.context.store.operations
        self._rows = self.opened.rows(operations, most - min(2, len(operations) - 1))
        cursor = self._keep(cursor or self.pane.cursor)
        row = self._row(cursor)
        chosen = (row, self._phase or phase_table.current_phase(row.nodes[0])) if row is not None else None
        self.pane.set_lines(operation_lines(self.context, self._rows, chosen, self.inner_width))
        if cursor != self.pane.cursor:
            self.pane.choose(cursor)
        self._fit(most)
        self._explain()
        self.refresh_bars()

    @property
    def _lines(self) -> int:
        """Return the lines that the list and the cell share."""
        return self.app.size.height - BARS - 2 * BOX_EDGES

    def _keep(self, cursor: str) -> str:
        """Return the line to select: that of the user, else the last order of this screen, else the most urgent."""
        store, started = self.context.store, self.context.started
        if started != self._started and started in store.operations:
            self._started, self._picked, self._phase, self._followed = started, True, None, ""
            return f"{started}/"
        number, name = parse_key(cursor)
        record = store.operations.get(number)
        if record is None or not self._picked:
            first = sort_by_urgency(store.running)[:1] or [
                store.operations[each] for each in sorted(store.operations)[-1:]
            ]
            return key_of(first[0]) if first else ""
        rows = self._rows.get(number, ()) if name else ()
        same = next((row for row in rows if key_of(record, row) == cursor), None)
        row = same or next((row for row in rows if any(node.node == self._followed for node in row.nodes)), None)
        self._followed = row.nodes[0].node if same is not None and row is not None else self._followed
        return key_of(record, row)

    def _fit(self, most: int) -> None:
        """Leave what the list does not need to the cell. Shared rows come and go, so they get all room at once."""
        shared = any(row.nodes[1:] for each in self.context.store.running for row in self._rows.get(each.number, ()))
        self._height = most if shared else len(self.pane.lines)
        has_operations = bool(self.context.store.operations)
        self.list_box.styles.height = min(self._height, most) + BOX_EDGES if has_operations else "1fr"
        self.title.display = self.cell.display = has_operations

    def _explain(self) -> None:
        """Show the selected cell."""
        record, node = self.record(), self.node()
        if self.is_in_sight and self._resting is None:
            for each in (record, *(self.context.store.operations[number] for number in self._rows)):
                self._load(each)
        if record is None or node is None:
            self.title.say([])
            self.about.display = False
            self._close_cell()
            return
        phase, rows = self._phase or phase_table.current_phase(node), self._lines
        below = rows - min(self._height, int(rows * LIST_SHARE))
        self.title.say(self._title(node, phase))
        self.about.set_lines(self._commands(record, node, phase) if self.in_commands else self._about(record, node))
        self.about.display = bool(self.about.lines) and not self.in_log
        most = below if node.state is OperationState.DONE else max(4, below - 2)
        self.about.styles.height = "1fr" if self.in_commands else min(len(self.about.lines), most)
        if self.in_log:
            self._show_log()
        if not self.is_in_sight or self.in_log or self.in_commands:
            self._close_cell()
        elif self._resting is None:
            self._show_cell(record, node, phase)

    def _show_cell(self, record: OperationRecord, node: NodeRecord, phase: Phase | None) -> None:
        """Show the steps of the chosen phase, else all so far. The output of a boot is on the console, as long as no
        later operation has had the node."""
        work, last = self.context.work.get(node.node), node.steps[-1] if node.steps else None
        present = work is not None and work.number == record.number
        boots = present and last is not None and last.phase is phase and is_visible_on_console(last)
        self.output.styles.height = min(BOOT_STEPS, sum(each.phase is phase for each in node.steps)) if boots else "1fr"
        self.output.show(record.number, node.node, phase if boots else self._phase)
        self.tile.console.display = boots
        self.tile.use(node.node if boots else None)
        self.tile.retitle()

    def _close_cell(self) -> None:
        self.output.close()
        self.tile.use(None)
        self.tile.console.display = False

    def _commands(self, record: OperationRecord, node: NodeRecord, phase: Phase | None) -> list[TextLine]:
        """Return the steps with their planned commands, and then what the audit has as sent in them."""
        shown = tuple(step for step in node.steps if phase in (None, step.phase))
        now = self.context.clock()
        lines = step_record_lines(self.context.glyphs, now, replace(node, steps=shown), 1)
        sent = [
            text_line((f" {units.clock(line.wall)} ", "role-muted"), (line.text, ""), hang=11)
            for line in self.context.store.audit
            if (line.operation, line.node) == (record.number, node.node)
            and any(step.begin <= line.wall <= (step.end or now) for step in shown)
        ]
        title = [text_line(), text_line((" Sent", "bold"))] if sent else []
        return [*lines, *title, *sent] or [text_line((" No step has started.", ""))]

    async def _fetch_audit(self, record: OperationRecord, node: str) -> None:
        reply = await self.context.link.ask(wire.ListAudit(AUDIT_KEPT, (node,), record.begin, until=record.end))
        assert isinstance(reply, wire.Audit)
        self.context.store.remember_audit(reply.lines)

    def _about(self, record: OperationRecord, node: NodeRecord) -> list[TextLine]:
        """Explain the node. Where the time went follows only if it is done: a failure needs the room for its log."""
        row = self._row(self.pane.cursor) if parse_key(self.pane.cursor)[1] else None
        lines = about_lines(self.context, record, node)
        if self._phase is None and node.state is OperationState.DONE:
            return [*lines, *self._times(row.nodes if row is not None else record.nodes)]
        return lines

    def _times(self, nodes: tuple[NodeRecord, ...]) -> list[TextLine]:
        done = [node for node in nodes if node.state is OperationState.DONE]
        chart = phase_table.time_chart_lines(self.context.glyphs, done, self.inner_width)
        whose = f"  median of {len(done)} nodes" if done[1:] else ""
        return (
            [text_line((" Where the time went", "bold"), (whose, "role-muted")), *chart, text_line()]
            if chart[1:]
            else []
        )

    def _title(self, node: NodeRecord, phase: Phase | None) -> list[TextPart]:
        """Return the top border of the cell. It is a line of its own, so that its keys can be clicked."""
        words: list[TextPart] = [(f" {node.node} ", "bold"), (f"{phase.label} " if phase else "", "")]
        return [("╭", BORDER), *title_parts(words, self._keys(), self.inner_width), ("╮", BORDER)]

    def _keys(self) -> list[TextPart]:
        named = (
            ("operations.next_phase", "next phase"),
            ("operations.commands", "pipeline" if self.in_commands else "commands"),
            ("operations.log", "whole log"),
        )
        parts: list[TextPart] = []
        for action, word in named:
            key = self.context.keymap.first(action)
            shown = self.context.glyphs["arrow"] if key == "right" else key
            parts += [(f" {shown}", "bold role-busy"), (f" {word} ", "role-muted")] if key else []
        return parts

    # What is chosen

    def record(self) -> OperationRecord | None:
        """Return the selected operation, else the newest."""
        operations = self.context.store.operations
        number = parse_key(self.pane.cursor)[0] or max(operations, default=0)
        return operations.get(number)

    def _row(self, cursor: str) -> PhaseTableRow | None:
        """Return the row of a line. For an operation's own line, return that of its most important node."""
        number, name = parse_key(cursor)
        record, rows = self.context.store.operations.get(number), self._rows.get(number, ())
        if record is None:
            return None
        if name:
            return next((row for row in rows if key_of(record, row) == cursor), None)
        first = _most_important(record)
        return next((row for row in rows if first is not None and any(n.node == first.node for n in row.nodes)), None)

    def node(self) -> NodeRecord | None:
        """Return the selected node: of a row the first, of an operation the most important."""
        record = self.record()
        if record is None or not parse_key(self.pane.cursor)[1]:
            return _most_important(record) if record is not None else None
        row = self._row(self.pane.cursor)
        return row.nodes[0] if row is not None else None

    def _show_log(self) -> None:
        record, node = self.record(), self.node()
        if record is not None and node is not None:
            self.log_panel.show(record.number, node.node, over=record.state.ended)
        else:
            self.log_panel.show(0, "", over=True)

    def log_filter(self) -> str:
        record = self.record()
        return f"op:{record.number}" if record is not None else ""

    @property
    def newest_below(self) -> bool:
        """A failure is explained below the list, so toasts keep away from there, too."""
        node = self.node()
        return self.in_log or (node is not None and node.state is OperationState.FAILED)

    def idle(self) -> frozenset[str]:
        record = self.record()
        if record is None:
            return frozenset(("operations.answer", "operations.hold", "operations.cancel", "operations.retry"))
        found = count_nodes_by_state(record)
        useful = {
            "operations.answer": any(awaits_answer(node) for node in record.nodes),
            "operations.hold": not record.state.ended,
            "operations.cancel": not record.state.ended,
            "operations.retry": bool(found.failed or found.cancelled),
        }
        return frozenset(action for action, use in useful.items() if not use)

    def crumbs(self) -> list[TextPart]:
        store = self.context.store
        parts: list[TextPart] = [
            (f" {len(store.operations)} operation{'s' * (len(store.operations) != 1)}", "bold"),
            (f"  {len(store.running)} running" if store.running else "", "role-busy"),
        ]
        held = sum(is_held(record) for record in store.running)
        if held:
            parts.append((f"  {self.context.glyphs['warning']} {held} held", "bold role-warning"))
        if self.in_log:
            parts.append(("  viewing the log, esc: back to the list", "role-muted"))
        return parts

    # Moving

    def action_move(self, steps: int) -> None:
        if self.in_log:
            self.log_panel.move(steps)
        elif self.in_commands:
            self.about.move(steps)
        else:
            self.pane.move(steps)
            self._rest()

    def action_page(self, pages: float) -> None:
        if self.in_log:
            self.log_panel.page(pages)
        else:
            (self.about if self.in_commands else self.pane).page(pages)

    def action_ends(self, direction: int) -> None:
        if self.in_log:
            self.log_panel.ends(direction)
        elif self.in_commands:
            self.about.ends(direction)
        else:
            self.pane.ends(direction)
            self._rest()

    def action_phase(self, step: int) -> None:
        """Select the next phase. Past the last one, the selection follows the node again."""
        if (node := self.node()) is not None and not self.in_log:
            phases = [None, *(each.phase for each in node.phases)]
            here = self._phase or phase_table.current_phase(node)
            self._phase = phases[((phases.index(here) if here in phases else 0) + step) % len(phases)]
            self._picked = True
            self._redraw()

    def _rest(self) -> None:
        """Explain the selected node at once, and ask for its output after the cursor has rested."""

        def rested() -> None:
            self._resting = None
            self._explain()

        self._picked, self._phase = True, None
        if self._resting is not None:
            self._resting.stop()
        self._resting = self.set_timer(LOG_DELAY, rested, name="oplog-follow")
        self._redraw()
        self._select_shown_node()

    def _select_shown_node(self) -> None:
        if (node := self.node()) is not None:
            self.select(node.node)

    def choose(self, number: int, node: str = "", *, log: bool = False) -> None:
        """Select an operation or one of its nodes. With `log`, show its log on top."""
        self._picked, self._started, self._followed, self._phase = True, self.context.started, node, None
        self.opened.set_open(self.context.store.operations[number], True)
        self._redraw(f"{number}/{node}")
        if node and (row := self._row(self.pane.cursor)) is not None and row.nodes[1:]:
            self.opened.unfold(number, row)
            self._redraw(f"{number}/{node}")
        self.select(node)
        self._bring(log=log)

    def action_open(self) -> None:
        record, row = self.record(), self._row(self.pane.cursor)
        if record is None or self.in_log:
            return
        self._picked, self._height = True, 0
        if self.in_commands or (parse_key(self.pane.cursor)[1] and row is not None and not row.nodes[1:]):
            self.action_commands()
        elif parse_key(self.pane.cursor)[1] and row is not None:
            self.opened.unfold(record.number, row)
        else:
            self.opened.set_open(record, not self.opened.shows(record))
        self._redraw()

    def on_lines_pane_chosen(self, event: LinesPane.Chosen) -> None:
        event.stop()
        if event.pane is not self.pane:
            return
        self._rest()
        if parse_key(event.key)[1][:1] in ("", "@"):
            self.action_open()

    def back(self) -> bool:
        if self.in_log and self.log_panel.pattern:
            self.log_panel.forget_search()
        elif self.in_log or self.in_commands:
            self._bring()
        else:
            return False
        return True

    # The log and the commands

    def action_log(self) -> None:
        self._bring(log=not self.in_log)

    def action_commands(self) -> None:
        record, node = self.record(), self.node()
        self._bring(commands=not self.in_commands and node is not None)
        if self.in_commands and record is not None and node is not None:
            self.spawn(self._fetch_audit(record, node.node), "commands")

    def _bring(self, *, log: bool = False, commands: bool = False) -> None:
        """Show the log or the commands on top of the list, or the list again."""
        self.in_log, self.in_commands = log, commands
        self.set_class(log, "log-front")
        self.set_class(commands, "commands-front")
        self.about.begin(follow=False)
        self._show_log()
        self.log_panel.seen(log and self.is_in_sight)
        self._redraw()
        self.focus_view()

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
        self._bring(log=True)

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

    def action_boot_tab(self) -> None:
        self.request(NodeRequested(self.context.first_target(), "boot"))

    # Acting

    def action_cancel(self) -> None:
        record, name = self.record(), parse_key(self.pane.cursor)[1]
        node = "" if name.startswith("@") else name
        if self.context.store.pending:
            self.request(PendingRequested(cancel=True, record=record, node=node))
        elif record is not None:
            self.request(OperationRequested("cancel", record, node))

    def action_hold(self) -> None:
        if (record := self.record()) is not None:
            self.request(OperationRequested("release" if record.held and not record.state.ended else "hold", record))

    def action_retry(self) -> None:
        """On a node that a stopped update has not begun, go on with all such nodes, and skip those that failed."""
        record, node = self.record(), self.node()
        if record is None:
            return
        is_on_row = bool(parse_key(self.pane.cursor)[1])
        if is_on_row and node is not None and node.node in not_begun(record) and not record.unknown:
            assert isinstance(record.order, UpdateOrder)
            self.request(OrderRequested("update", not_begun(record), record.order))
        else:
            self.request(OperationRequested("retry", record))

    def action_undo(self) -> None:
        if (record := self.record()) is not None:
            self.request(OperationRequested("undo", record))

    def action_answer(self) -> None:
        record = self.record()
        if self.context.store.pending and (record is None or not is_held(record)):
            self.request(PendingRequested())
        elif record is not None:
            name = parse_key(self.pane.cursor)[1]
            self.request(OperationRequested("answer", record, "" if name.startswith("@") else name))

    def action_copy(self) -> None:
        record = self.record()
        if record is None:
            return
        from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem

        failed = [node.node for node in record.nodes if node.state is OperationState.FAILED]
        texts = {
            "CLI command: the same operation": self.context.same_as(record.cli),
            "CLI command: follow it": self.context.cli("ops", "follow", str(record.number)),
            "CLI command: all its steps": self.context.cli("ops", "show", str(record.number)),
            "nodes": ",".join(node.node for node in record.nodes),
            "failed nodes": ",".join(failed),
            "message": "\n".join(node.message for node in record.nodes if node.message),
        }
        items = [MenuItem(key, key, text.partition("\n")[0]) for key, text in texts.items() if text]

        def chosen(key: str | None) -> None:
            if key:
                self.copy(texts[key])

        self.app.push_screen(MenuDialog(f"Copy from operation {record.number}", items), chosen)


def _most_important(record: OperationRecord) -> NodeRecord | None:
    """Return a node that is held, else one that failed, else one at work, else the first."""
    urgent = (
        node for state in (OperationState.HELD, OperationState.FAILED) for node in record.nodes if node.state is state
    )
    return next(urgent, None) or representative_node(record) or next(iter(record.nodes), None)
