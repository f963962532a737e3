"""Collect the contents of a bundle: log lines, consoles, timelines and events of the nodes."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import AsyncIterator, Iterable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from plasmatui import units
from plasmatui.engine.boots.boot_watch import WatchHub
from plasmatui.engine.bundle.bundles import BundleConsole, BundleContent, BundleLog, BundlePrint
from plasmatui.engine.bundle.diagnostics import Query, with_diagnostics
from plasmatui.engine.bundle.user_output import (
    own_steps,
    remember_typed,
    without_arguments,
    without_own_errors,
    without_own_lines,
    without_own_output,
)
from plasmatui.engine.consoles.consoles import ConsoleHub
from plasmatui.engine.operations.step_logs import OperationLogs
from plasmatui.engine.state.store import Store
from plasmatui.engine.trace.recent_exchanges import TraceKeeper
from plasmatui.journal.journal import Journal
from plasmatui.model.boot import BootTimeline
from plasmatui.model.event import EventLine
from plasmatui.model.operation import OperationRecord
from plasmatui.watch.lines.filter import LineFilter
from plasmatui.watch.lines.store import Order, StoredLine

if TYPE_CHECKING:
    from plasmatui.engine.boots.log_feed import LogFeed

DAY = 86400.0

BEFORE = 60.0
"""Seconds before an operation that its bundle also covers."""

LINES = 200_000
"""Most lines of one log. Here and below, the newest are kept."""
CONSOLE_BYTES = 8 * 1024 * 1024
EVENTS = 5000
BOOTS = 20
OPERATIONS = 500
PAGE = 5000


class Collector:
    """Collects evidence from all parts of the engine."""

    def __init__(
        self,
        hub: WatchHub,
        consoles: ConsoleHub,
        store: Store,
        journal: Journal,
        logs: OperationLogs,
        trace: TraceKeeper,
        query: Query,
    ) -> None:
        self._hub = hub
        self._consoles = consoles
        self._store = store
        self._journal = journal
        self._logs = logs
        self._trace = trace
        self._query = query

    async def collect(self, nodes: tuple[str, ...], since: float) -> BundleContent:
        """Collect the evidence about `nodes` since a time (Unix seconds, 0: a day ago)."""
        since = since or time.time() - DAY
        left_out: list[str] = []
        logs = [await _log(feed, nodes, since, self._hub, left_out) for feed in self._hub.logs.feeds]
        consoles = [console async for console in self._of_consoles(nodes, since, left_out)]
        timelines: list[BootTimeline] = []
        events: list[EventLine] = []
        for node in nodes:
            boots = await self._hub.boots.timelines(node, BOOTS)
            timelines += boots
            if len(boots) == BOOTS and (boots[-1].begin or 0) >= since:
                left_out.append(f"{node}: boots before the last {BOOTS}")
            told = await self._journal.events(node, 0, EVENTS)
            events += [line for line in told if line.wall >= since]
            if len(told) == EVENTS and told[-1].wall >= since:
                left_out.append(f"{node}: events before the last {EVENTS}")
        operations = await operations_of(self._journal, nodes, since, self._trace.known_since)
        content = BundleContent(
            tuple(self._store.nodes[node] for node in nodes),
            tuple(log for log in logs if log.lines),
            tuple(consoles),
            tuple(timelines),
            without_own_errors(events, operations),
            operations,
            tuple([printed async for printed in prints_of(self._logs, operations)]),
            (*left_out, *withheld_from(operations, self._trace.known_since)),
        )
        return await with_diagnostics(content, since, self._hub.inventory, self._trace, self._query)

    async def _of_consoles(
        self, nodes: tuple[str, ...], since: float, left_out: list[str]
    ) -> AsyncIterator[BundleConsole]:
        for node in nodes:
            data, stamps = await self._consoles.since(node, since, CONSOLE_BYTES)
            if len(data) == CONSOLE_BYTES:
                left_out.append(f"console of {node}: all before the last {units.size(CONSOLE_BYTES)}")
            if data:
                yield BundleConsole(node, data, stamps)


async def operations_of(
    journal: Journal, nodes: tuple[str, ...], since: float, known_since: float
) -> tuple[OperationRecord, ...]:
    """Return the operations that involve the nodes, without their parts for other nodes. See `TraceKeeper` for
    `known_since`."""
    found = []
    for record in await journal.operations(OPERATIONS, nodes=frozenset(nodes)):
        remember_typed(record)  # later errors and events may name an older operation
        if record.nodes and (not record.end or record.end >= since):
            rows = tuple(without_own_output(record, row) for row in record.nodes)
            if record.begin < known_since:
                rows = tuple(map(without_arguments, rows))
            found.append(replace(record, nodes=rows, size=len(rows), tally=None))
    return tuple(found)


def withheld_from(operations: tuple[OperationRecord, ...], known_since: float) -> tuple[str, ...]:
    """Name the gaps in these operations and their logs, for `left_out`."""
    gaps = []
    with_own = [each.number for each in operations if any(own_steps(each, row) for row in each.nodes)]
    if with_own:
        gaps.append(f"the output of your own commands and hooks, in {_named(with_own)}")
    if older := [each.number for each in operations if each.begin < known_since]:
        gaps.append(f"the arguments of all commands in {_named(older)}, since it is unknown which were your own")
    return tuple(gaps)


def _named(numbers: list[int]) -> str:
    word = "operation" if len(numbers) == 1 else "operations"
    return f"{word} {', '.join(map(str, sorted(numbers)))}"


async def prints_of(logs: OperationLogs, operations: tuple[OperationRecord, ...]) -> AsyncIterator[BundlePrint]:
    for record in operations:
        for row in record.nodes:
            offset, text = 0, ""
            while (page := await logs.read(record.number, row.node, offset))[1]:
                offset, text = page[0], text + page[1]
            if text:
                yield BundlePrint(
                    record.number, row.node, await asyncio.to_thread(without_own_lines, text, record, row)
                )


async def _log(feed: LogFeed, nodes: Iterable[str], since: float, hub: WatchHub, left_out: list[str]) -> BundleLog:
    """Return the lines that belong to these nodes or to no node. Lines of other nodes are private to them. Add to
    `left_out` what is missing."""
    wanted = LineFilter(sources=frozenset((feed.name,)), nodes=frozenset((*nodes, "")), since=since, until=math.inf)
    lines: list[bytes] = []  # the newest first
    older, before = 0, hub.lines.next_seq
    while page := await hub.lines.before(before, PAGE, wanted, Order.ARRIVAL):
        room = min(len(page), LINES - len(lines))
        lines += [_original(line, journal=bool(feed.entry.journal)) for line in page[::-1][:room]]
        older += len(page) - room
        before = page[0].seq
    if older:
        left_out.append(f"{feed.name}: {older} lines before the last {LINES}")
    begin = hub.lines.begin(feed.name)
    if begin is not None and begin > since and hub.lines.dropped(feed.name):
        left_out.append(f"{feed.name}: lines before {units.iso(begin)}, which are no longer in memory")
    return BundleLog(feed.name, feed.entry.format, tuple(lines[::-1]))


def _original(line: StoredLine, *, journal: bool) -> bytes:
    """Return a line as it was written. The systemd journal stores the time separately, so it is put in front."""
    if not journal:
        return line.raw
    stamp = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(line.wall)) + f".{int(line.wall % 1 * 1e6):06d}+00:00"  # noqa: TID251 - the format of bundles
    return f"{stamp} localhost ".encode() + line.raw
