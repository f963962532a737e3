"""Record the progress of operations in the journal and the store."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from statistics import median

from msgspec.structs import replace

from plasmatui.engine.operations.step_logs import OperationLogs
from plasmatui.engine.state.store import Store
from plasmatui.journal.journal import Journal
from plasmatui.model.event import OperationTouched, Payload
from plasmatui.model.operation import NodeRecord, OperationRecord, Origin

INTENT_LIMIT = 3.0
"""Longest time in seconds that a step waits for the journal. A slow disk must not stop a machine."""

ENOUGH = 3


class JournalLedger:
    """Records operations in the journal and the store. See `operations.runner.interfaces.Ledger`.

    Args:
        on_touch: called when an operation took or released a node.
        on_row: called with each new state of a node's row.
    """

    def __init__(
        self,
        store: Store,
        journal: Journal,
        logs: OperationLogs,
        on_touch: Callable[[], None],
        on_row: Callable[[int, NodeRecord], None] = lambda *_: None,
    ) -> None:
        self._store = store
        self._journal = journal
        self._logs = logs
        self._on_touch = on_touch
        self._on_row = on_row
        self._usual: dict[tuple[str, str], float] = {}

    async def intent(self) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(INTENT_LIMIT):
                return await self._journal.flush()
        return False

    async def trouble(self) -> str:
        try:
            async with asyncio.timeout(INTENT_LIMIT):
                return "" if await self._journal.flush() else self._journal.problem
        except TimeoutError:
            return f"the journal was not written within {INTENT_LIMIT:g} s"

    def changed(self, record: OperationRecord) -> None:
        self._journal.put_operation(replace(self._store.operation(record), nodes=record.nodes))
        if record.state.ended:
            self._logs.ended(record.number)
            self._usual.clear()

    def row(self, number: int, index: int, row: NodeRecord) -> None:
        self._journal.put_row(number, index, row)
        self._logs.changed(number, row)
        self._on_row(number, row)
        self._store.row(number, row)

    def progress(self, number: int, row: NodeRecord) -> None:
        self._store.row(number, row)

    def log(self, number: int, node: str, text: str) -> None:
        self._logs.add(number, node, text)

    def tell(self, node: str, source: str, payload: Payload) -> None:
        self._store.tell(node, source, payload)
        if isinstance(payload, OperationTouched):
            self._on_touch()

    def audit(
        self,
        by: str,
        node: str,
        text: str,
        result: str = "",
        *,
        origin: Origin,
        operation: int = 0,
        before: str = "",
        after: str = "",
    ) -> None:
        self._store.audit(by, node, text, result, origin=origin, operation=operation, before=before, after=after)

    def standing(self, node: str) -> str:
        state = self._store.states.get(node)
        return "" if state is None else " ".join((state.lifecycle, *state.flags))

    def usual(self, word: str, step: str) -> float:
        key = (word, step)
        if key not in self._usual:
            headers = map(self._store.operations.header, self._store.operations)
            tallies = (each.tally for each in headers if each.tally and each.order.__struct_config__.tag == word)
            runs = [tally.seconds[step] for tally in tallies if step in tally.seconds]
            enough = sum(count for _, count in runs) >= ENOUGH
            self._usual[key] = median(seconds for seconds, _ in runs) if enough else 0.0
        return self._usual[key]
