"""The BMC's event log as evidence for a boot that has stopped or makes no progress."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence

from plasmatui.bmc.controller import BmcError
from plasmatui.knowledge.suspicion import ERROR, FATAL
from plasmatui.model.bmc import SelEntry
from plasmatui.model.boot import BootTimeline, Evidence, Signal, SignalKind
from plasmatui.watch.console.rulebook import Rulebook

log = logging.getLogger(__name__)

SOURCE = "event-log"
SILENT = 120.0
"""Seconds without progress after which the log is read. Firmware that finds no memory prints nothing at all."""
CLOCKS = 60.0
"""Seconds by which the BMC's clock may differ from ours."""
RECORDS = 8
CONCURRENCY = 4

_UNEXPLAINED = frozenset(
    {"stalled", "cause-unknown", "kernel-panic", "kernel-crash", "firmware-crash", "hardware-fault", "boot-loop"}
)
"""Findings that broken hardware may be behind."""
_WEIGHTS = {"critical": FATAL, "warning": ERROR}

ReadLog = Callable[[str], Awaitable[Sequence[SelEntry]]]


class EventLogs:
    """Reads a node's event log at most twice in a boot: when it makes no progress, and when it has a finding that
    broken hardware may be behind.

    Attributes:
        read: returns the event log of a node; None: there are no BMCs.
    """

    def __init__(self, rules: Callable[[], Rulebook], take: Callable[[BootTimeline, Signal], None]) -> None:
        self.read: ReadLog | None = None
        self._rules = rules
        self._take = take
        self._asked: dict[str, set[tuple[int, bool]]] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._turns = asyncio.Semaphore(CONCURRENCY)

    def consider(self, boot: BootTimeline, silent: float) -> None:
        """Read the log if it may explain this boot, which has made no progress for `silent` seconds."""
        found = any(finding.id in _UNEXPLAINED for finding in boot.findings)
        if self.read is None or boot.begin is None or not (found or silent > SILENT):
            return
        asked = {each for each in self._asked.get(boot.node, ()) if each[0] == boot.number}
        if (boot.number, found) not in asked:
            self._asked[boot.node] = {*asked, (boot.number, found)}
            task = asyncio.create_task(self._ask(self.read, boot), name=f"event log of {boot.node}")
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    def forget(self, node: str) -> None:
        self._asked.pop(node, None)

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _ask(self, read: ReadLog, boot: BootTimeline) -> None:
        try:
            async with self._turns:
                records = await read(boot.node)
        except BmcError as error:
            log.info("%s: the event log is no evidence for its boot: %s", boot.node, error.message)
            return
        for signal in self._signals(boot, records):
            self._take(boot, signal)

    def _signals(self, boot: BootTimeline, records: Sequence[SelEntry]) -> Iterator[Signal]:
        """Yield the warnings and faults of this boot, the earliest of them if there are many."""
        begin, now = (boot.begin or 0.0) - CLOCKS, time.time()
        own = [r for r in records if r.severity in _WEIGHTS and r.time is not None and begin <= r.time <= now + CLOCKS]
        for record in sorted(own, key=lambda r: (-_WEIGHTS[r.severity], r.time))[:RECORDS]:
            evidence = Evidence(SOURCE, record.record, f"{record.sensor}: {record.event}")
            if record.severity == "critical" and (code := self._rules().logged_by_bmc(evidence.text)) is not None:
                yield Signal(
                    kind=SignalKind.TROUBLE, evidence=evidence, wall=now, node=boot.node, code=code, text="bmc"
                )
            else:
                weight = _WEIGHTS[record.severity]
                yield Signal(kind=SignalKind.SUSPECT, evidence=evidence, wall=now, node=boot.node, status=weight)
