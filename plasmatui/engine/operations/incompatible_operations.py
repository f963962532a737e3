"""Operations of another program version that this one cannot continue. They are shown and left unchanged."""

from __future__ import annotations

from collections.abc import Callable

from plasmatui.engine.state.store import Store
from plasmatui.journal.sqlite import SqliteJournal
from plasmatui.model.event import OperationTouched
from plasmatui.model.operation import OperationRecord, Origin
from plasmatui.operations.runner.interfaces import Guard, Locks


class Withheld:
    """Keeps the nodes of such operations reserved until a user releases them. The records stay unchanged, so that
    the version that wrote them can continue.

    Args:
        freed: called when nodes were released that other operations may wait for.
    """

    def __init__(
        self, store: Store, journal: SqliteJournal, locks: Locks, guard: Guard, freed: Callable[[], None]
    ) -> None:
        self._store = store
        self._journal = journal
        self._locks = locks
        self._guard = guard
        self._freed = freed
        self._records: dict[int, OperationRecord] = {}

    @property
    def numbers(self) -> frozenset[int]:
        return frozenset(self._records)

    @property
    def said(self) -> tuple[str, ...]:
        return tuple(f"operation {number}: {record.held}" for number, record in self._records.items())

    def keep(self, record: OperationRecord) -> None:
        """Hold an operation. Nodes that it had begun count as lost, because their state is unknown."""
        self._records[record.number] = record
        unended = [node for node in record.nodes if not node.state.ended]
        self._locks.take([node.node for node in unended], record.number)
        for node in unended:
            if node.steps:
                self._guard.resume(node.node, record.number)
        self._store.operation(record)
        text = f"operation {record.number} is held: this version cannot continue what plasmatui {record.program} began"
        self._store.notice(_notice(record.number), f"{text}; see plasmatui ops show {record.number}")

    async def cancel(self, number: int, by: str, origin: Origin) -> OperationRecord:
        """End an operation and release its nodes, without touching them."""
        held = self._records.pop(number)
        text = f"cancelled by {by}. The changes that plasmatui {held.program} had made were not undone"
        record = await self._journal.cancel(number, text)
        self._store.operation(record)
        self._store.notice(_notice(number), "")
        self._store.audit(by, "", f"cancel operation {number}", "done", origin=origin, operation=number)
        for before, node in zip(held.nodes, record.nodes, strict=False):
            if not before.state.ended:
                self._guard.leave(node.node, number)
                self._locks.release(node.node, number)
                self._store.tell(node.node, f"operation {number}", OperationTouched(number, node))
        self._freed()
        return record


def _notice(number: int) -> str:
    return f"operation {number}"
