"""The nodes' rows in the known operations, by node. An update costs only the rows that have changed."""

from __future__ import annotations

from collections.abc import Mapping

from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.progress import times_of
from plasmatui.model.step import Phase
from plasmatui.model.words import OperationState
from plasmatui.report.conditions import NodeActivity, activity_of


class WorkIndex:
    """After `update`, `work` equals `works(operations)`. It is replaced when it changes, and never changed in place."""

    def __init__(self) -> None:
        self.work: Mapping[str, NodeActivity] = {}
        self._records: dict[int, OperationRecord] = {}
        self._rows: dict[str, dict[int, NodeRecord]] = {}
        self._times: dict[int, Mapping[Phase, float]] = {}

    def parts_of(self, name: str) -> list[tuple[OperationRecord, NodeRecord]]:
        """Return a node's parts in the operations, oldest first."""
        return [(self._records[number], row) for number, row in sorted(self._rows.get(name, {}).items())]

    def update(self, operations: Mapping[int, OperationRecord]) -> None:
        changed: set[str] = set()
        for number in self._records.keys() - operations.keys():
            changed |= self._forget(self._records.pop(number))
        for number, record in operations.items():
            if record is not self._records.get(number):
                changed |= self._take(record)
        if changed:
            renewed = {name: activity_of(self.parts_of(name), self._times) for name in changed}
            self.work = {name: work for name, work in {**self.work, **renewed}.items() if work is not None}

    def _forget(self, record: OperationRecord) -> set[str]:
        self._times.pop(record.number, None)
        names = {row.node for row in record.nodes}
        for name in names:
            del self._rows[name][record.number]
        return names

    def _take(self, record: OperationRecord) -> set[str]:
        """Store a new version of an operation. Return the nodes whose work may have changed."""
        number, before = record.number, self._records.get(record.number)
        self._records[number] = record
        changed = self._forget(before) if before is not None and not _is_same_but_for_rows(before, record) else set()
        for row in record.nodes:
            rows = self._rows.setdefault(row.node, {})
            if rows.get(number) is not row:
                rows[number] = row
                changed.add(row.node)
        if not record.state.ended and (times := times_of(record.nodes)) != self._times.get(number):
            self._times[number] = times
            changed.update(row.node for row in record.nodes if row.state is OperationState.RUNNING)
        return changed


def _is_same_but_for_rows(before: OperationRecord, record: OperationRecord) -> bool:
    """An operation that has ended loses rows, and the numbers of another engine's operations begin anew."""
    if record.state.ended or [row.node for row in before.nodes] != [row.node for row in record.nodes]:
        return False
    return (before.held, before.begin, before.order) == (record.held, record.begin, record.order)
