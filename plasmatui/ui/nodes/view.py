"""View 1, the cockpit: all nodes as a grid or a table, the cluster's health, the selected node, consoles and the tail
of the boot servers."""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping
from pathlib import Path

from textual.app import ComposeResult
from textual.geometry import Region, Size
from textual.timer import Timer
from textual.widget import Widget

from plasmatui.model.activity import Activity
from plasmatui.model.health import GroupState
from plasmatui.report.conditions import URGENT_CONDITIONS, Condition, NodeActivity
from plasmatui.report.lines import TextPart, text_line
from plasmatui.report.system_labels import revision_of
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.nodes import columns
from plasmatui.ui.nodes.activity import ShownActivity, shown_activity
from plasmatui.ui.nodes.box_layout import (
    BARS,
    HIGH,
    PANES_LEAST,
    WIDE,
    Wishes,
    divide,
    is_wide,
    lines_beside_console,
    room_for_nodes,
)
from plasmatui.ui.nodes.cell_content import face_of
from plasmatui.ui.nodes.lower_panes import Panes
from plasmatui.ui.nodes.summary import health_lines, problem_lines, summary_lines
from plasmatui.ui.nodes.table import Table
from plasmatui.ui.nodes.tile_readings import Widest, has_labels, widest_texts
from plasmatui.ui.noengine import no_engine_lines
from plasmatui.ui.screens.filtering import FilteringView
from plasmatui.ui.screens.messages import NodeRequested
from plasmatui.ui.state.filter import Filter
from plasmatui.ui.state.keeping import Kept, usable_order
from plasmatui.ui.state.store import Dirt, Topic
from plasmatui.ui.terminal.pacing import in_background, repeat_in_background
from plasmatui.ui.widgets.boxes import Frames
from plasmatui.ui.widgets.cell_grid import CellGrid, Face
from plasmatui.ui.widgets.cell_layout import Group, Shape, arrange, narrowest_like
from plasmatui.ui.widgets.grid import NodeGrid

GROUPINGS = ("rack", "profile", "state", "system")
LOW_GRID = 5
"""Lines that the grid tries to do with in the compact layout, as long as every node keeps its name or number."""
BELOW_COMPACT_GRID = 18
"""Lines of the terminal that the grid never takes for its readings: bars, borders, a fault's story and the console."""
NOTICE = 4
"""Lines of a box that holds a notice."""
TICK = 1.0
"""Seconds between two updates of durations, and of what concerns all nodes."""
DETAIL_DELAY = 0.2
"""Seconds that the cursor must rest before the panes follow it."""
STARTING = (
    text_line(("", "")),
    text_line(("   The engine is reading the inventory and connecting to the BMCs.", "")),
    text_line(("   It will keep running after you quit.", "role-muted")),
)


class NodesView(FilteringView):
    """Order, cursor and marks are those of `grid`, the table, also while `cells` is shown in its place."""

    SCOPE = "nodes"
    SHOWS_CURSOR = True

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.as_table = False
        self.grouping = GROUPINGS[0]
        self.pane_wanted = True
        self.only_problems = False
        self.only_marked = False
        self.only_condition: Condition | None = None
        self.range_from = ""
        self._range_to = ""
        self._marks_before_range: frozenset[str] = frozenset()
        self.conditions: dict[str, Condition] = {}
        self._work: Mapping[str, NodeActivity] = {}
        self._activity: Mapping[str, Activity] = {}
        self._readings: dict[str, ShownActivity] = {}
        self._widest = Widest()
        self._raft_groups: tuple[GroupState, ...] = ()
        self._order: list[str] = []
        self._groups: list[Group] = []
        self._lingering: frozenset[str] = frozenset()
        """The nodes that have left the filter, and are listed because they are selected."""
        self._room = (0, 0)
        self._zoomed = False
        self._steered = False
        self._has_nodes = False
        self._visited = ""
        """The node to which the key for the next problem has gone last."""
        self._summary_due = False
        self._moved_at = 0.0
        self._started = 0
        self._detail_timer: Timer | None = None

    def compose(self) -> ComposeResult:
        self.table = Table(self.context)
        self.grid = self.table.grid
        self.grid.display = False
        self.cells = CellGrid(self._face, self.context.glyphs, id="cells")
        self.health = LinesPane(wrap=True, id="health-box")
        self.problems = LinesPane(wrap=True, id="problems-box")
        self.health.can_focus = self.problems.can_focus = False
        self.unknown = LinesPane(wrap=True, id="unknown")
        self.panes = Panes()
        self.detail = self.panes.detail
        contents = (self.cells, self.grid, self.health, self.problems, self.detail, self.panes.console, self.panes.tail)
        self.frames = Frames(*contents, id="boxes")
        yield self.unknown
        yield self.frames

    def on_mount(self) -> None:
        repeat_in_background(self, TICK, self._tick, "times")
        self._say_why_nothing()

    def on_resize(self) -> None:
        self._share()

    def focus_view(self) -> None:
        (self.grid if self.as_table else self.cells).focus()

    def shown(self) -> None:
        selected = self.context.current
        self._started = self.context.started
        super().shown()
        self._come_to(selected)
        self._show_panes()

    def _come_to(self, name: str) -> None:
        """Put the cursor on the node that was selected in another view. A filter that would hide it ends."""
        if name not in self.context.store.nodes:
            return
        if name not in self._order:
            self.filter, self.only_condition = Filter(), None
            self.only_problems = self.only_marked = False
            self._arrange()
        self._steered = self._steered or name != self.grid.cursor_key
        self._go(name)

    def hidden(self) -> None:
        super().hidden()
        self.range_from = ""
        self.panes.close()

    def complete(self) -> None:
        self._show_panes()

    def thawed(self) -> None:
        super().thawed()
        self.panes.thaw()

    def go_back_to(self, kept: Kept) -> None:
        """Restore the state from the last session."""
        table = self.table
        table.order_by, table.reverse, table.all_columns = usable_order(kept.order), kept.reverse, kept.wide
        table.chosen_columns = tuple(id_ for id_ in kept.columns if id_ in columns.BY_ID)
        self.pane_wanted, self.as_table = kept.pane is not False, kept.table
        self.grouping = kept.grouping if kept.grouping in GROUPINGS else GROUPINGS[0]
        self._set_nodes(keeps_selection=False)
        self._go(kept.node)
        if self.is_in_sight:
            self.focus_view()

    # Room

    def _share(self) -> None:
        """Place the boxes. Filters, the cursor and changing states move none."""
        width, height = self.app.size
        wishes = Wishes(self.as_table, self.pane_wanted, self._zoomed, self.detail.evidence)
        taken = max(0, height - BARS - self.size.height) if self.size.height else 0
        room = divide(width, height, wishes, self._size_of_nodes(*room_for_nodes(width, height, wishes)), taken)
        self._room = (room.nodes.width - 2, room.nodes.height - 2)
        wanted: dict[Widget, Region | None] = {
            self.grid if self.as_table else self.cells: room.nodes,
            self.health: room.health,
            self.problems: room.problems,
            self.detail: room.node,
            self.panes.console: room.console,
            self.panes.tail: room.logs,
        }
        self.frames.place({content: box for content, box in wanted.items() if box is not None})
        self.detail.offer_console(not (is_wide(width, height) and self.panes.console.display))
        self._place()
        self._summarise()
        self._show_panes()

    def _size_of_nodes(self, columns: int, most: int) -> Size:
        """Return the room that all nodes take.

        They take more lines than usual only to keep their readings, or else their names or numbers.
        """
        names, (width, height) = list(self.context.store.nodes), self.app.size
        if self.as_table:
            return Size(columns, len(names) + 1)
        if self.grouping in ("state", "system"):  # such groups come and go
            return Size(columns, most)
        if is_wide(width, height):
            lines = min(most, lines_beside_console(width, height))
        else:
            lines = min(most, LOW_GRID) if height < HIGH else most * 2 // 3
        groups = self._grouped(names, self.grouping)
        layout = arrange(groups, columns, lines, tall=is_wide(width, height))
        if not layout.shape.has_words and not is_wide(width, height):
            higher = arrange(groups, columns, min(most, height - BELOW_COMPACT_GRID), tall=False)
            layout = higher if higher.shape.has_words else layout
        if layout.shape is Shape.LINE and not has_labels(layout.room) and not is_wide(width, height):
            layout = narrowest_like(layout, groups)  # the problems beside it need the columns more
        if layout.shape.is_sign:
            layout = arrange(groups, columns, most, tall=False)
        # A site that is too large for cards keeps the lines, since its list of problems stands beside them.
        needed = max(layout.height, lines) if is_wide(width, height) and not layout.shape.is_card else layout.height
        return Size(layout.width if layout.height <= most else columns, needed)

    def _place(self) -> None:
        if self.as_table:
            self.table.lay_out(self._room[0])
        else:
            self.cells.set_layout(arrange(self._groups, *self._room))
            if self.cells.cells.shape.has_words:
                self._renew_tiles()
            self._entitle()

    def notice_room(self) -> Region | None:
        """Notices stand over the logs, or over the console if the logs have too few lines."""
        logs = self.frames.boxes.get(self.panes.tail)
        return logs if logs is None or logs.height >= NOTICE else self.frames.boxes[self.panes.console]

    @property
    def lists_problems(self) -> bool:
        return self.problems.display

    def _show_panes(self, *, in_two_frames: bool = False) -> None:
        """The first frame does not wait for them."""
        self._detail_timer = None
        self._summary_due = True  # the key for a lost majority depends on the selection
        if self.is_in_sight and self.panes.display and self.context.drawn:
            self.panes.show(self.grid.cursor_key or "", in_two_frames=in_two_frames)
        else:
            self.panes.close()
        self.refresh_bars()

    # Changes

    def _say_why_nothing(self) -> None:
        """While no engine answers and no node is known, show the reason and what to do instead of an empty grid."""
        store = self.context.store
        starting = store.link.starting
        nothing = not store.nodes and not store.link.online and (starting or store.link.since > 0)
        if nothing:
            self.unknown.set_lines(STARTING if starting else no_engine_lines(self.context))
        if nothing is not self.has_class("unknown"):
            self.set_class(nothing, "unknown")

    def update_view(self, dirt: Dirt) -> None:
        if Topic.LINK in dirt.topics:
            self._say_why_nothing()
        names = dirt.names | self._look_at_work() if Topic.OPERATIONS in dirt.topics else dirt.names
        changed = self._judge(names)
        if Topic.NODES in dirt.topics:
            self._set_nodes(keeps_selection=self._has_nodes)
        elif names or (self.filter and Topic.HEALTH in dirt.topics):
            by_state = not self.as_table and (self.grouping == "system" or (changed and self.grouping == "state"))
            if by_state or self.table.order_by != "node" or self.filter or self.only_problems or self.only_condition:
                self._arrange(keeps_selection=True)
        self._select_ordered()
        self.table.update(names)
        self.cells.renew(names)
        self._summary_due = True
        of_all = not dirt.topics.isdisjoint((Topic.HEALTH, Topic.FAILED, Topic.NOTICES))
        if of_all or changed:
            self._summarise()
        self.panes.update(dirt, conditions_changed=changed)
        if changed:  # the footer depends on the conditions, and the timer of the bars may have run before ours
            self.refresh_bars()

    def _select_ordered(self) -> None:
        """Move the cursor to the nodes of an order that this screen has just given, unless it is on one."""
        if self.context.started != self._started:
            self._started = self.context.started
            self.range_from = ""
            record = self.context.store.operations.get(self._started)
            ordered = {node.node for node in record.nodes} if record is not None else set()
            listed = [name for name in self._order if name in ordered]
            if listed and self.grid.cursor_key not in ordered:
                self._go(listed[0])

    def _look_at_work(self) -> frozenset[str]:
        """Update which nodes operations work on. Return those for which it has changed."""
        before, now = self._work, self.context.work
        self._work = now
        return frozenset(name for name in before.keys() | now.keys() if before.get(name) is not now.get(name))

    def _judge(self, names: Collection[str]) -> bool:
        """Update the conditions of these nodes. Return whether any has changed."""
        conditions = self.context.tally.conditions
        new = {name: conditions[name] for name in names if name in conditions}
        changed = not new.items() <= self.conditions.items()
        self.conditions.update(new)
        return changed

    def _set_nodes(self, *, keeps_selection: bool) -> None:
        self.conditions.clear()
        self._judge(self.context.store.nodes)
        self.table.set_nodes(keeps_selection=keeps_selection)
        self._groups = []
        self._arrange(keeps_selection=keeps_selection)
        self._has_nodes = bool(self.context.store.nodes)
        self._share()

    def _tick(self) -> None:
        if not self.is_in_sight or self.context.frozen:
            return
        if self._summary_due or self.context.problems:  # a wait for a next step may have ended
            self._summarise()
        if self.context.store.activity is not self._activity:
            self._activity = self.context.store.activity
            self._take_activity()
        if self.as_table:
            self.table.update(self.grid.in_sight())
        elif self.cells.cells.shape.has_words:
            self._renew_tiles()
        self.panes.console.redraw()

    def _renew_tiles(self) -> None:
        """Bring readings and durations up to date. A healthy node's tile has no duration, so most need no new face."""
        store, before = self.context.store, self._readings
        self._readings = {name: shown_activity(self.context, name) for name in store.nodes}
        widest = widest_texts(self._readings.values(), store.states.values())
        if widest != self._widest or store.groups is not self._raft_groups:
            self._widest, self._raft_groups, before = widest, store.groups, {}
            self._entitle()
        self.cells.renew(
            name
            for name, readings in self._readings.items()
            if self.conditions.get(name) is not Condition.HEALTHY or readings != before.get(name)
        )

    def _take_activity(self) -> None:
        if self.table.order_by in columns.OF_ACTIVITY:
            self._arrange(keeps_selection=True)
        if self.as_table:  # a column may have got its first reading
            self.table.lay_out(self._room[0])

    def _summarise(self) -> None:
        """Update what concerns all nodes."""
        self._summary_due = False
        self._entitle()
        if self.as_table:
            self.table.lay_out(self._room[0])
        health, problems = self.frames.boxes.get(self.health), self.frames.boxes.get(self.problems)
        if health is not None:
            lines_of = summary_lines if problems is None else health_lines
            self.health.set_lines(lines_of(self.context, health.width - 3, health.height - 2))
        if problems is not None:
            self.problems.set_lines(problem_lines(self.context, problems.width - 3, problems.height - 2))

    def _entitle(self) -> None:
        first = self.context.keymap.first
        hints: list[TextPart] = []
        if not self.as_table and self.app.size.width >= WIDE:
            hints += [(f" {first('nodes.group')}", "bold role-busy"), (f" by {self.grouping} ", "role-muted")]
        other_form = " grid " if self.as_table else " table "
        hints += [(f" {first('nodes.table')}", "bold role-busy"), (other_form, "role-muted")]
        self.frames.entitle(self.grid if self.as_table else self.cells, [(" Nodes ", "bold"), *self._legend()], hints)
        whole_list: list[TextPart] = []
        if self.context.problems:
            whole_list = [(f" {first('nodes.attention')}", "bold role-busy"), (" select ", "role-muted")]
            whole_list += [(f" {first('global.problems')}", "bold role-busy"), (" list ", "role-muted")]
        self.frames.entitle(self.health, [(" Health ", "bold")], [] if self.lists_problems else whole_list)
        self.frames.entitle(self.problems, [(" Problems ", "bold")], whole_list)

    def _legend(self) -> list[TextPart]:
        """Name the readings of lines that have no room for labels."""
        layout = self.cells.cells
        is_needed = layout.shape is Shape.LINE and self._widest.usage and not has_labels(layout.room)
        return [("cpu, mem ", "role-muted")] if is_needed and not self.as_table else []

    def _face(self, name: str) -> Face:
        condition = self.conditions.get(name, Condition.UNKNOWN)
        return face_of(self.context, name, condition, self.cells.cells, self._widest)

    # Order and filters

    def _arrange(self, *, keeps_selection: bool = False) -> None:
        """Filter, sort and group the nodes. `keeps_selection`: selected nodes stay listed if they have left the filter.
        Only a filter that the user has just changed may hide them."""
        store, table = self.context.store, self.table
        passing = [name for name in store.nodes if self._passes(name)]
        selected = self._selected().intersection(self._order, store.nodes) if keeps_selection else frozenset()
        self._lingering = selected.difference(passing)
        shown = sorted((*passing, *self._lingering), key=columns.natural)
        if table.order_by in ("state", "detail"):
            shown.sort(key=lambda name: tuple(Condition).index(self.conditions[name]))
        elif table.order_by in columns.OF_ACTIVITY:
            shown.sort(key=lambda name: columns.activity_order(table.order_by, shown_activity(self.context, name)))
        elif table.order_by != "node":
            shown.sort(key=lambda name: columns.BY_ID[table.order_by].order(store.nodes[name], store.state(name)))
        if table.reverse:
            shown.reverse()
        groups = [("", shown)] if self.as_table else self._grouped(shown, self.grouping)
        if groups != self._groups or not shown or self.grid.cursor_key is None:
            self._groups, self._order = list(groups), [name for _, names in groups for name in names]
            self.grid.set_order(self._order, keeps_selection=keeps_selection)
            self.context.order = tuple(self._order)
            self._place()
            self._remember()
        self.refresh_bars()

    def _selected(self) -> frozenset[str]:
        return self.grid.marks | {self.grid.cursor_key or ""}

    def _drop_lingering(self) -> None:
        if not self._lingering <= self._selected():
            self._arrange(keeps_selection=True)

    def _grouped(self, names: list[str], grouping: str) -> list[Group]:
        store, groups = self.context.store, dict[str, list[str]]()
        for name in names:
            if grouping == "state":
                label = str(self.conditions.get(name, Condition.UNKNOWN))
            elif grouping == "system":
                label = revision_of(store.state(name))
            else:
                label = store.nodes[name].rack if grouping == "rack" else store.nodes[name].profile
            groups.setdefault(label, []).append(name)
        if grouping == "state":
            return [(each.label(), groups[each]) for each in Condition if each in groups]
        labels = sorted(groups, key=lambda label: (not label, columns.natural(label)))
        return [(label or "-" * (len(labels) > 1), groups[label]) for label in labels]

    def _passes(self, name: str) -> bool:
        store, condition = self.context.store, self.conditions.get(name)
        state = store.state(name)
        if self.only_problems and not state.findings and condition not in URGENT_CONDITIONS:
            return False
        if self.only_condition not in (None, condition) or (self.only_marked and name not in self.context.marks):
            return False
        return not self.filter or self.filter.matches(store.nodes[name], state)

    def _remember(self) -> None:
        """Share the marked, hidden and selected nodes with the other views."""
        context = self.context
        self._mark_range()
        context.marks = self.grid.marks
        context.hidden = context.marks.difference(self._order) if context.marks else frozenset()
        if self.is_in_sight or not context.current:  # else another view has the cursor
            context.current = self.grid.cursor_key or ""
        self.cells.point(self.grid.cursor_key or "", context.marks)

    def crumbs(self) -> list[TextPart]:
        context = self.context
        parts: list[TextPart] = []
        if len(self._order) != len(context.store.nodes):
            parts.append((f" {len(self._order)} of {len(context.store.nodes)} nodes", "bold"))
        if self.filter:
            parts.append((f"  /{self.filter.text}", "role-busy"))
        if self._lingering:
            parts.append((f"  +{len(self._lingering)} selected", "role-muted"))
        if self.only_condition is not None:
            parts.append((f"  {self.only_condition.label()} only", "role-warning"))
        if self._shows_evidence:
            parts += [("  evidence", "bold"), ("  esc", "bold role-busy"), (" less", "")]
        if self.only_problems:
            parts.append(("  problems only", "role-warning"))
        if len(self._order) != len(context.store.nodes) and not self._shows_evidence:
            parts += [("  esc", "bold role-busy"), (" show more", "")]
        if self.only_marked:
            parts.append(("  marked only", "role-warning"))
        if self.range_from:
            parts.append((f"  range from {self.range_from}: move, then an action or v", "role-mark"))
        return parts

    def action_condition(self, step: int) -> None:
        """Show only the nodes in the next condition that any has; after the last one, all."""
        present = {*self.conditions.values(), self.only_condition}
        choices = [None, *(each for each in Condition if each in present)]
        self.show_only(choices[(choices.index(self.only_condition) + step) % len(choices)])

    def show_only(self, condition: Condition | None) -> None:
        self.only_condition = condition
        self._arrange()

    def action_table(self) -> None:
        self.as_table = not self.as_table
        self._groups = []
        self._arrange(keeps_selection=True)
        self._share()
        self.focus_view()

    def action_group(self) -> None:
        if self.as_table:
            self.action_table()
            return
        self.grouping = GROUPINGS[(GROUPINGS.index(self.grouping) + 1) % len(GROUPINGS)]
        self._arrange(keeps_selection=True)
        self._share()

    def action_columns(self) -> None:
        from plasmatui.ui.dialogs.columns import ColumnsDialog

        def chosen(ids: tuple[str, ...] | None) -> None:
            if ids is not None:
                self._use_columns(ids, everything=False)

        self.table.lay_out(self._room[0])
        self.app.push_screen(ColumnsDialog(tuple(field.id for field in self.table.fields)), chosen)

    def action_wide(self) -> None:
        """Show all columns, or those that fit. This drops the user's choice of columns."""
        self._use_columns((), everything=not (self.table.all_columns and self.as_table))

    def _use_columns(self, chosen: tuple[str, ...], *, everything: bool) -> None:
        self.table.chosen_columns, self.table.all_columns = chosen, everything
        self._place() if self.as_table else self.action_table()

    def action_order(self) -> None:
        from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem

        items = [
            MenuItem(field.id, field.title.lower(), "again: reverse" if field.id == self.table.order_by else "")
            for field in columns.COLUMNS
        ]

        self.app.push_screen(MenuDialog("Sort by", items), self._order_by)

    def _order_by(self, field: str | None) -> None:
        """Sort by a column. If it is already the sort column, reverse the order."""
        if field:
            self.table.reverse = field == self.table.order_by and not self.table.reverse
            self.table.order_by = field
            self._arrange(keeps_selection=True)
            self._place()

    def on_node_grid_title_clicked(self, event: NodeGrid.TitleClicked) -> None:
        event.stop()
        self._order_by(event.column)

    # Cursor and marks

    def on_node_grid_cursor_moved(self, event: NodeGrid.CursorMoved) -> None:
        event.stop()
        self._remember()
        self._drop_lingering()
        self._moved_at = time.monotonic()
        if self._detail_timer is not None:
            self._detail_timer.stop()
        self._detail_timer = in_background(self, DETAIL_DELAY, self._follow_cursor, "detail-follow")

    def _follow_cursor(self) -> None:
        """Do nothing if the cursor has moved again: its own timer follows."""
        if time.monotonic() - self._moved_at >= DETAIL_DELAY / 2:
            self._show_panes(in_two_frames=True)

    def on_node_grid_marks_changed(self, event: NodeGrid.MarksChanged) -> None:
        event.stop()
        self._remember()
        if self.only_marked:
            self.only_marked = bool(event.marks)
            self._arrange()
        self._drop_lingering()
        self.refresh_bars()

    def on_node_grid_row_opened(self, event: NodeGrid.RowOpened) -> None:
        event.stop()
        self.request(NodeRequested(event.key))

    def on_cell_grid_picked(self, event: CellGrid.Picked) -> None:
        """A click selects a node, and opens the selected one."""
        event.stop()
        if event.mark:
            self.range_from = ""
            self.grid.toggle_mark(event.node)
        elif event.node == self.grid.cursor_key:
            self.action_open()
        self._steered = True
        self._go(event.node)

    def lead_to(self, name: str) -> None:
        """Select a node for a user who has never moved the cursor. One who has would act on the wrong node."""
        if not self._steered and not self.grid.marks and self.app.screen is self.screen:
            self._go(name)

    def _go(self, name: str) -> None:
        self.grid.move_to(name)
        if name == self.grid.cursor_key:
            self.context.current = name
        self._remember()  # at once: the next key may be an order

    def action_open(self) -> None:
        if self.grid.cursor_key:
            self.request(NodeRequested(self.grid.cursor_key))

    def action_step(self, nodes: int) -> None:
        self._steered = True
        self.grid.action_move(nodes)
        self._remember()

    def action_move(self, rows: int) -> None:
        self._steered = True
        if self.as_table or self.grid.cursor_key is None:
            self.action_step(rows)
        else:
            self._go(self.cells.cells.below(self.grid.cursor_key or "", rows))

    def action_ends(self, direction: int) -> None:
        self.action_step(direction * len(self._order))

    def action_page(self, pages: float) -> None:
        if self._shows_evidence:
            self.detail.pane.page(pages)
        else:
            self.action_move(int(pages * max(2, self._room[1] - 2)))

    @property
    def _shows_evidence(self) -> bool:
        return self.panes.display and self.detail.evidence

    def action_attention(self, step: int) -> None:
        """Go to the node of the worst problem, and from there on through the problems in their order."""
        self.catch_up()
        self._steered = True
        urgent, here = self._needing_attention(), self.grid.cursor_key
        if not urgent:
            self.tell("no node needs attention")
            return
        is_on_the_way = here in urgent and (here in (self._visited, urgent[0]) or step < 0)
        place = urgent.index(here or "") + step if is_on_the_way else min(0, step)
        self._visited = urgent[place % len(urgent)]
        self._go(self._visited)

    def _needing_attention(self) -> list[str]:
        """Return the listed nodes in the order of the problems, and then those whose condition alone is urgent."""
        of_operations, listed = self._of_operations(), set(self._order)
        names = dict.fromkeys((*(name for each in self.context.problems for name in each.nodes), *self._order))
        return [
            name
            for name in names
            if name in listed and (self.conditions.get(name) in URGENT_CONDITIONS or name in of_operations)
        ]

    def _of_operations(self) -> set[str]:
        """Return the nodes that are in the list of problems because of an operation. They may be healthy."""
        return {name for problem in self.context.problems if problem.operation for name in problem.nodes}

    def action_mark(self) -> None:
        if self.range_from:
            self.action_mark_range()
            return
        self.grid.toggle_mark()
        self.action_step(1)

    def action_problems_only(self) -> None:
        self.only_problems = not self.only_problems
        self._arrange()

    def action_marked_only(self) -> None:
        if not self.grid.marks:
            self.tell("no node is marked; space marks one, and a marks all listed nodes", "warning")
            return
        self.only_marked = not self.only_marked
        self._arrange()

    def action_mark_all(self) -> None:
        """Mark all visible rows, or unmark them if all are marked."""
        self.range_from = ""
        listed = set(self._order)
        self.grid.set_marks(self.grid.marks - listed if listed <= self.grid.marks else self.grid.marks | listed)

    def action_mark_range(self) -> None:
        self._mark_range()
        self.range_from = "" if self.range_from else self.grid.cursor_key or ""
        self._marks_before_range = self.grid.marks
        self._range_to = ""
        self._remember()
        self.refresh_bars()

    def _mark_range(self) -> None:
        """An open range is marked as it grows. Only the cursor changes it: rows that are sorted anew do not."""
        here = self.grid.cursor_key or ""
        if not self.range_from or here == self._range_to:
            return
        if self.range_from not in self._order or here not in self._order:
            self.range_from = ""
            return
        self._range_to = here
        first, last = sorted((self._order.index(self.range_from), self._order.index(here)))
        self.grid.set_marks(self._marks_before_range.union(self._order[first : last + 1]))

    def action_unmark(self) -> None:
        self.range_from = ""
        self.grid.set_marks(())

    def mark(self, names: tuple[str, ...]) -> None:
        """Mark exactly these nodes."""
        self.range_from = ""
        self.grid.set_marks(names)

    def _use(self, new: Filter) -> None:
        super()._use(new)
        self._arrange()

    def row_text(self, name: str) -> str:
        """Return a row as plain text, for copying."""
        return "\t".join(cell.text for cell in self.table.cells(name, columns.COLUMNS).values())

    async def write_shown(self, path: Path) -> None:
        """Write the table, also while the grid is shown."""
        from plasmatui.ui.terminal.external_viewers import shown_text, write_text

        self.table.lay_out(self._room[0])
        await write_text(shown_text(self) if self.as_table else f"{self.grid.text}\n\n{shown_text(self)}")(path)

    # The panes

    def explained(self) -> str:
        return self.detail.name_shown if self.detail.tab == "status" else ""

    def idle(self) -> frozenset[str]:
        return frozenset(
            ()
            if URGENT_CONDITIONS.intersection(+self.context.tally.counts) or self._of_operations()
            else ("nodes.attention",)
        )

    def action_pane(self) -> None:
        if self.app.size.height < PANES_LEAST:
            self.tell(f"the panes need {PANES_LEAST} lines; enter opens the node in full", "warning")
            return
        self.pane_wanted = not self.pane_wanted
        self._share()

    def action_tab(self, step: int) -> None:
        if self.panes.display:
            self.detail.next_tab(step)

    def action_evidence(self) -> None:
        if not self.panes.display:
            self.action_pane()
        if self.panes.display:
            self.detail.toggle_evidence()
            self._share()

    def file_shown(self) -> tuple[Path, int] | None:
        from plasmatui.ui.commands.pager_and_editor import inventory_place

        return inventory_place(self.context, self.context.current)

    def ask_again(self) -> bool:
        return self.panes.display and not self.context.marks and self.detail.ask_again()

    def zoom(self, on: bool) -> None:
        self._zoomed, self.pane_wanted = on, self.pane_wanted or on
        self._share()

    def back(self) -> bool:
        if self.range_from:
            self.range_from = ""
            self.grid.set_marks(self._marks_before_range)
        elif self._shows_evidence:
            self.action_evidence()
        elif self._zoomed:
            self.zoom(False)
        elif self.filter:
            self._use(Filter())
        elif self.only_condition is not None:
            self.show_only(None)
        elif self.only_problems:
            self.action_problems_only()
        elif self.only_marked:
            self.action_marked_only()
        elif self.grid.marks:
            self.action_unmark()
        else:
            return False
        return True
