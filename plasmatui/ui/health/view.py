"""The Health view: raft groups with their margins, a matrix of nodes and services with problems first, and details
of one service. If the nodes do not fit, those that are alike share a row."""

from __future__ import annotations

import math
from collections.abc import Iterable

from rich.cells import cell_len
from textual import events
from textual.app import ComposeResult
from textual.geometry import Region

from plasmatui import units
from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.inventory.ranges import fold
from plasmatui.model import wire
from plasmatui.model.health import NodeServices, Replication, Trend
from plasmatui.model.words import Health
from plasmatui.report.health import SORT_KEY_BY_HEALTH, raft_group_lines
from plasmatui.report.lines import TextPart, text_line
from plasmatui.ui.commands.actions import BY_ID
from plasmatui.ui.health import cells, folding
from plasmatui.ui.health.lines import cell_lines, member_rows, replication_acts, service_rows
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.nodes.columns import natural
from plasmatui.ui.nodes.summary import workload_lines
from plasmatui.ui.nodes.unit_log import failed_units
from plasmatui.ui.screens.filtering import FilteringView
from plasmatui.ui.screens.messages import (
    NodeRequested,
)
from plasmatui.ui.state.filter import Filter
from plasmatui.ui.state.store import Dirt, Topic
from plasmatui.ui.widgets.boxes import BOX_EDGES, Box
from plasmatui.ui.widgets.grid import NodeGrid
from plasmatui.ui.widgets.gridlayout import Cell, Column, Row

AGES = 5.0
"""Seconds between two updates of ages."""

TALL = 20
"""Screen height in lines from which on the raft groups have their box, and the selected service more lines."""

AROUND = 2
"""Lines of the matrix that are no node: the titles, and one that stays free."""

REST = 0.2
"""Seconds that the cursor must rest on a node before its trends are requested."""


class HealthView(FilteringView):
    """See the module."""

    SCOPE = "health"

    def compose(self) -> ComposeResult:
        self.only_problems = False
        self.column = ""
        self._services: tuple[str, ...] = ()
        self._words = False
        self._columns: tuple[str, ...] = ()
        self._told: frozenset[str] = frozenset()
        self._picked = False
        self._row = ""
        self._known: dict[str, dict[str, Cell]] = {}
        self._nodes_of: dict[str, list[str]] = {}
        self._unfolded: frozenset[str] = frozenset()
        self._apart = ""
        self._layout: list[Column] = []
        self._trends: tuple[str, tuple[Trend, ...]] = ("", ())
        self._trends_asked = ("", 0.0)
        self._replications: dict[str, tuple[float, Replication]] = {}
        self.groups = LinesPane(id="groups", wrap=True)
        self.groups.can_focus = False
        self.grid = NodeGrid((), mark=self.context.glyphs["mark"], id="matrix")
        self.cell = LinesPane(id="cell", wrap=True)
        self.cell.can_focus = False
        self.groups_box = Box("Cluster", self.groups, classes="fitted")
        yield self.groups_box
        yield Box("Services", self.grid)
        yield Box("Selected service", self.cell, classes="fitted")

    def on_mount(self) -> None:
        self.set_interval(AGES, self._tick, name="health-ages")

    def on_resize(self) -> None:
        self._lay_out()
        self._fill()
        self._show_groups()
        self._show_cell()

    def shown(self) -> None:
        self._apart = self.context.current
        super().shown()
        self._arrange()
        self._show_cell()

    @property
    def shows_cursor(self) -> bool:
        return self._selected() == [self.context.current]

    def notice_room(self) -> Region | None:
        """The box below the matrix explains a fault."""
        matrix = self.grid.region.grow((1, 1, 1, 1)).translate(-self.region.offset)
        return matrix if self.grid.size.height >= 2 else None

    def focus_view(self) -> None:
        self.grid.focus()

    # What is shown

    def update_view(self, dirt: Dirt) -> None:
        if Topic.HEALTH in dirt.topics or Topic.NODES in dirt.topics:
            self._show_groups()
            self._fill()
            self.refresh_bars()
        elif names := dirt.names & self._known.keys():
            self._known |= {name: self._cells_of(name) for name in names}
            self._arrange()
        self._show_cell()
        self._want_trends()

    def _serving(self) -> dict[str, NodeServices]:
        """Return the nodes that run services."""
        return {name: each for name, each in self.context.store.services.items() if each.services}

    @property
    def _crowded(self) -> bool:
        """Whether a row for each node would take more than half of the screen."""
        return len(self.context.store.services) > self.app.size.height // 2

    def _lay_out(self) -> None:
        names = self.context.store.services
        longest = max((cell_len(name) for name in names), default=0) + folding.WIDER * self._crowded
        self._layout = cells.columns(self._columns, self.inner_width, longest, self._told)
        self._words = cells.worded(self._layout)
        self.grid.set_columns(self._layout)

    def _fill(self) -> None:
        running = self._serving()
        services = cells.services_of(running.values())
        told = cells.telling(self.context, running.values())
        asked = cells.asked_of(running.values())
        shown = tuple(service for service in services if service in asked)
        if (services, shown, told) != (self._services, self._columns, self._told) or len(running) != len(self._known):
            self._services, self._columns, self._told = services, shown, told
            if self.column not in services:
                self.column = services[0] if services else ""
            self._lay_out()
        self._known = {name: self._cells_of(name) for name in running}
        self._arrange()
        self._row = self.grid.cursor_key or ""
        self._pick(running.get(self._row))

    def _pick(self, node: NodeServices | None) -> None:
        """Select a service that the node runs, the worst one, unless the user selected another."""
        if self._picked or node is None or node.service(self.column) is not None:
            return
        asked = [each for each in node.services if each.askable]
        if asked:
            self.column = min(asked, key=lambda each: SORT_KEY_BY_HEALTH[each.status]).service
            self.grid.update_cells(node.node, self._cells(node.node))

    def _arrange(self) -> None:
        """The selected node keeps a row of its own, also when it becomes like others."""
        order, here = self._order(self._known), self.grid.cursor_key or ""
        apart = self._unfolded | {self._apart}
        self._nodes_of = folding.folded(order, self._known, apart if self._crowded else self._known)
        self.grid.set_rows(Row(name, self._cells(name)) for name in self._nodes_of)
        self.grid.move_to(next((row for row, names in self._nodes_of.items() if self.context.current in names), ""))
        for name in {here, self.grid.cursor_key or ""} & self._nodes_of.keys():  # the brackets go with the cursor
            self.grid.update_cells(name, self._cells(name))

    def _selected(self) -> list[str]:
        """Return the nodes of the row under the cursor."""
        return self._nodes_of.get(self.grid.cursor_key or "", [])

    def _select_row(self) -> None:
        """The user has moved the cursor. A shared row selects its first node, which the box below describes."""
        if names := self._selected():
            self.select(names[0])
            self._apart = "" if names[1:] else names[0]

    def _order(self, running: Iterable[str]) -> list[str]:
        """Return the nodes that match the filter, problems first."""
        store = self.context.store
        listed = {name for names in self._nodes_of.values() for name in names}
        selected = listed & {self.context.current, *self.context.marks}  # they stay when they leave the filter
        shown = [name for name in running if name in selected or self._passes(name)]
        shown.sort(key=natural)
        shown.sort(key=lambda name: cells.urgency(store.state(name)))
        return shown

    def _passes(self, name: str) -> bool:
        store = self.context.store
        node, state = store.nodes.get(name), store.state(name)
        if node is None or (self.only_problems and cells.urgency(state) > cells.PROBLEM):
            return False
        return not self.filter or self.filter.matches(node, state)

    def _cells_of(self, name: str, chosen: str = "") -> dict[str, Cell]:
        return cells.row_cells(self.context, name, self._columns, words=self._words, chosen=chosen)

    def _cells(self, name: str) -> dict[str, Cell]:
        """Return the cells of a row. A shared one has the slowest answer and the first expiry of its nodes."""
        row = self._cells_of(name, self.column) if name == self.grid.cursor_key else self._known[name]
        names, services = self._nodes_of.get(name, ()), self.context.store.services
        if len(names) <= 1:
            return row
        slowest = max(names, key=lambda each: max(one.latency_ms for one in services[each].services))
        node = Cell(folding.label(names), f"bold {row['node'].style}")
        expiring = min(names, key=lambda each: services[each].ends or math.inf)
        worst = {"slowest": self._known[slowest]["slowest"], "certificate": self._known[expiring]["certificate"]}
        return row | worst | {"node": node, "changed": Cell()}

    def _show_groups(self) -> None:
        width = self.inner_width
        lines = raft_group_lines(
            self.context.glyphs,
            self.context.store.groups,
            self._replications,
            members=self.app.size.width >= cells.ROOMY,
        )
        lines += workload_lines(self.context, width)
        if not self._serving():
            lines += [text_line((f" {text}", "role-muted")) for text in self._why_empty()]
        self.groups.set_lines(lines)
        self.groups_box.display = self.app.size.height >= TALL or not self._serving()
        self.groups.styles.height = min(len(self.groups.lines), max(3, self.app.size.height // 4))

    def _why_empty(self) -> list[str]:
        if self.context.store.past is not None:
            return ["No service had been checked at that time."]
        if not self.context.store.link.online:
            return ["no data yet: the engine is not connected"]
        if self.context.store.look.active and not self.context.store.look.at:
            return ["checking the services"]
        if self.context.store.look.active:
            return ["no profile in the inventory has services: add `services` under `profiles`"]
        key = self.context.keymap.first("global.refresh")
        return [
            (
                "The engine is not polling services, because the inventory has no CA (`cluster.ca`), and no service "
                "has answered yet."
            ),
            f"{key} checks them now.",
        ]

    def _show_cell(self) -> None:
        services = self.context.store.services.get(self.grid.cursor_key or "")
        known = services is not None and self._trends[0] == services.node and self.context.store.past is None
        trends = {each.service: each for each in self._trends[1] if known}
        lines = cell_lines(self.context, services if self.column else None, self.column, trends.get(self.column))
        if len(names := self._selected()) > 1:
            key: TextPart = (f" {self.context.keymap.first('health.open')}", "bold role-busy")
            alike: TextPart = (f" lists {len(names)} similar nodes: ", "")
            lines.insert(0, text_line(key, alike, (fold(names), "bold"), cut=True))
        least = 5 if self.app.size.height >= TALL else 3
        spare = self.size.height - len(self.groups.lines) - len(self._nodes_of) - AROUND - 3 * BOX_EDGES
        if services is not None and spare >= 2 * least:  # few nodes: the room is for the selected one
            lines += [text_line()] * (least - 1 - len(lines))
            lines += service_rows(self.context, services, trends) + member_rows(self.context)
        self.cell.styles.height = spare if spare >= 2 * least else least
        self.cell.set_lines(lines)

    def _want_trends(self) -> None:
        """Request the trends of the selected node once per check, when the cursor rests there."""
        if (self.grid.cursor_key or "", self.context.store.look.at) != self._trends_asked and self._serving():
            self.set_timer(REST, self._ask_trends, name="health-trends")

    def _ask_trends(self) -> None:
        wanted = (self.grid.cursor_key or "", self.context.store.look.at)
        if not self.is_in_sight or not wanted[0] or wanted == self._trends_asked:
            return
        self._trends_asked = wanted
        self.spawn(self._fetch_trends(wanted[0]), f"trends {wanted[0]}")

    async def _fetch_trends(self, node: str) -> None:
        try:
            reply = await self.context.link.ask(wire.AskTrend(node))
        except (EngineError, EngineUnreachableError):
            return
        if isinstance(reply, wire.Trends) and not self.context.frozen and node == self._trends_asked[0]:
            self._trends = (reply.node, reply.trends)
            self._show_cell()

    def _tick(self) -> None:
        if self.is_in_sight and not self.context.frozen:
            self._show_groups()
            self._show_cell()

    def on_node_grid_cursor_moved(self, event: NodeGrid.CursorMoved) -> None:
        event.stop()
        for name in {self._row, event.key or ""} & self._nodes_of.keys():
            self.grid.update_cells(name, self._cells(name))
        self._row = event.key or ""
        self._pick(self._serving().get(self._row))
        self._show_cell()
        self._want_trends()

    def on_node_grid_marks_changed(self, event: NodeGrid.MarksChanged) -> None:
        event.stop()

    def on_click(self, event: events.Click) -> None:
        if event.widget is self.grid:
            self._select_row()

    def on_node_grid_row_opened(self, event: NodeGrid.RowOpened) -> None:
        event.stop()
        self.action_open()

    # What it says

    def crumbs(self) -> list[TextPart]:
        store, running = self.context.store, self._serving()
        shown = sum(map(len, self._nodes_of.values()))
        parts: list[TextPart] = [(f" {shown} of {len(running)} nodes", "bold")] if shown != len(running) else []
        if self.filter:
            parts.append((f"  /{self.filter.text}", "role-busy"))
        if self.only_problems:
            parts.append(("  problems only", "role-warning"))
        if shown != len(running):
            parts += [("  esc", "bold role-busy"), (" show more", "")]
        if store.look.at and self.app.size.width >= cells.ROOMY:
            parts.append((f"  checked {units.clock(store.look.at)}", "role-muted"))
        return parts

    def row_text(self, name: str) -> str:
        services = self.context.store.services.get(name)
        found = services.services if services is not None else ()
        return "\n".join(f"{name}\t{each.service}\t{each.status}\t{each.message}" for each in found)

    def ask_again(self) -> bool:
        self.spawn(self._look(), "look at services")
        return True

    async def _look(self) -> None:
        await self.context.link.ask(wire.LookHealth())

    def action_systems(self) -> None:
        self.spawn(self._look_at_systems(), "look at systems")

    async def _look_at_systems(self) -> None:
        self.tell("checking the nodes' systems over SSH")
        await self.context.link.ask(wire.LookSystems())

    def action_journal(self) -> None:
        from plasmatui.ui.dialogs.journal import JournalDialog

        store, name = self.context.store, self.grid.cursor_key or ""
        if name not in store.nodes:
            self.tell("no node is under the cursor", "warning")
            return
        service = store.services[name].service(self.column) if name in store.services else None
        failed = failed_units(store.state(name))
        refusal = self.context.disabled(BY_ID["nodes.journal"])
        if service is not None and (service.status is not Health.OK or not failed or refusal):
            self.app.push_screen(JournalDialog(name, self.column))
        elif refusal:
            self.tell(f"The node's whole journal {refusal}", "warning")
        else:
            self.app.push_screen(JournalDialog(name, failed=failed))

    def action_declared(self) -> None:
        if name := self.grid.cursor_key:
            self.spawn(self._compare(name), f"compare {name} with the flake")

    async def _compare(self, node: str) -> None:
        self.tell(f"evaluating what the flake declares for {node}: this may take minutes")
        await self.context.link.ask(wire.LookSystems((node,), declared=True))

    def action_replication(self) -> None:
        from plasmatui.ui.dialogs.base import ConfirmDialog

        def accepted(yes: bool | None) -> None:
            if yes:
                self.spawn(self._check_replication(), "check replication")

        names = [group.name for group in self.context.store.groups]
        if not names:
            self.tell("no raft group is known, so nothing could be written", "warning")
            return
        self.app.push_screen(ConfirmDialog("Check replication", replication_acts(self.context)), accepted)

    async def _check_replication(self) -> None:
        reply = await self.context.link.ask(wire.CheckReplication())
        if not isinstance(reply, wire.Replications):
            return
        now = self.context.clock()
        self._replications |= {each.group: (now, each) for each in reply.groups}
        bad = [each.group for each in reply.groups if not each.ok]
        if not reply.groups:
            self.tell("replication: no profile runs a raft group, so nothing was written", "warning")
            return
        word = f"{', '.join(bad)} is not replicating to all members" if bad else "the write reached every member"
        self.tell(f"replication: {word}", "error" if bad else "information")
        self._show_groups()

    def back(self) -> bool:
        if self.filter:
            self._use(Filter())
        elif self.only_problems:
            self.action_problems_only()
        elif self._unfolded:
            self._unfolded, self._apart = frozenset(), ""
            self._use(self.filter)
        else:
            return False
        return True

    # Looking

    def action_move(self, rows: int) -> None:
        self.grid.action_move(rows)
        self._select_row()

    def action_ends(self, direction: int) -> None:
        self.action_move(direction * len(self._nodes_of))

    def action_page(self, pages: float) -> None:
        self.action_move(int(pages * max(2, self.grid.size.height - 2)))

    def action_column(self, step: int) -> None:
        if self.column not in self._services:
            return
        self._picked = True
        place = self._services.index(self.column) + step
        self.column = self._services[max(0, min(place, len(self._services) - 1))]
        name = self.grid.cursor_key or ""
        if name in self._nodes_of:
            self.grid.update_cells(name, self._cells(name))
        self._show_cell()

    def action_open(self) -> None:
        if len(names := self._selected()) > 1:
            self._unfolded = self._unfolded.union(names)
            self._use(self.filter)
        elif names:
            self.request(NodeRequested(names[0]))

    def action_boot_tab(self) -> None:
        self.request(NodeRequested(self.context.first_target(), "boot"))

    def action_problems_only(self) -> None:
        self.only_problems = not self.only_problems
        self._use(self.filter)

    def _use(self, new: Filter) -> None:
        super()._use(new)
        self._nodes_of = {}
        self._fill()
        if self.context.current in self._known:  # the filter may have hidden it
            self._select_row()
        self._show_cell()
        self.refresh_bars()
