"""The nodes as a table: its columns and the cells of its rows."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from rich.cells import cell_len

from plasmatui.report.system_labels import count_revisions, describe_workloads
from plasmatui.ui.context import Context
from plasmatui.ui.nodes import columns
from plasmatui.ui.nodes.activity import shown_activity
from plasmatui.ui.widgets.grid import NodeGrid
from plasmatui.ui.widgets.gridlayout import Cell, Column, Row

_SCROLLBAR = 1


class Table:
    """Fills a `NodeGrid`. Rows get their cells only when they come into sight."""

    def __init__(self, context: Context) -> None:
        self.grid = NodeGrid((), mark=context.glyphs["mark"], id="grid")
        self.grid.cells_of = self._cells_at_last
        self.order_by = "node"
        self.reverse = False
        self.all_columns = False
        self.chosen_columns: tuple[str, ...] = ()
        self.fields: tuple[columns.Field, ...] = ()
        self._context = context
        self._cluster = columns.Cluster()
        self._columns: list[Column] = []
        self._widths: dict[str, int] = {}
        self._width = 0
        self._wider = False

    def set_nodes(self, *, keeps_selection: bool) -> None:
        """Make a row for each node."""
        self.grid.set_rows((Row(name) for name in self._context.store.nodes), keeps_selection=keeps_selection)
        self.grid.outdate(self._context.store.nodes)

    def lay_out(self, width: int) -> None:
        """Choose the columns that fit, without those of which nothing is known."""
        store, self._width = self._context.store, width
        states = store.states.values()
        common = count_revisions(states)
        cluster = columns.Cluster(store.groups, common[0][0] if common else "")
        known = {
            "system": any(state.facts.system for state in states),
            "generation": bool(common),
            "role": bool(store.groups),
            "load": any(map(describe_workloads, states)),
            "serial": any(state.facts.serial for state in states),
        }
        activities = store.activity.values() if store.past is None else ()
        known |= {column: any(getattr(each, column) for each in activities) for column in columns.OF_ACTIVITY}
        empty = [id_ for id_, some in known.items() if not some]
        fields = columns.columns_for(width, self.all_columns, self.chosen_columns, store.nodes.values(), empty)
        if (fields, cluster) != (self.fields, self._cluster):
            self.fields, self._cluster = fields, cluster
            self.update(store.nodes)
        self._set_columns()

    def _set_columns(self) -> None:
        fields = self.fields
        if not (self.all_columns or self.chosen_columns):
            fields = columns.without_overflow(fields, self._widths, self._width - _SCROLLBAR)
        new = columns.grid_columns(fields, self.order_by, self.reverse, self._context.glyphs, self._widths)
        if new != self._columns:
            self._columns = new
            self.grid.set_columns(new)

    def cells(self, name: str, fields: Collection[columns.Field]) -> dict[str, Cell]:
        context, store = self._context, self._context.store
        node, state, work = store.nodes[name], store.state(name), context.work.get(name)
        now, activity = context.clock(), shown_activity(context, name)
        return columns.row_cells(tuple(fields), node, state, context.glyphs, now, work, self._cluster, activity)

    def _measured(self, name: str) -> dict[str, Cell]:
        """Return the cells of a row, and note how wide they are."""
        cells = self.cells(name, self.fields)
        for field in self.fields:
            if field.width and (width := cell_len(cells[field.id].text)) > self._widths.get(field.id, 0):
                self._widths[field.id] = width
                self._wider = True
        return cells

    def update(self, names: Iterable[str]) -> None:
        """Show what changed in these rows. Columns grow with their text and do not shrink, so that nothing jumps."""
        known = self._context.store.nodes.keys() & names
        self._wider = False
        cells = {name: self._measured(name) for name in known & self.grid.in_sight()}
        if self._wider:
            self._set_columns()
        for name, row in cells.items():
            self.grid.update_cells(name, row)
        self.grid.outdate(known - cells.keys())

    def _cells_at_last(self, name: str) -> dict[str, Cell]:
        """Return the cells of a row that comes into sight."""
        if name not in self._context.store.nodes:
            return {}
        self._wider = False
        cells = self._measured(name)
        if self._wider:
            self.grid.call_later(self._set_columns)
        return cells
