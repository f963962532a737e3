"""Notice that a node has restarted although nobody meant it, even if it is up again by now."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Collection
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from plasmatui import units
from plasmatui.engine.health.expected_state import disrupts_machine
from plasmatui.engine.health.restart_causes import BootEnd, final_panic, logged_events
from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.health import KEEPS_RESTARTING, RESTARTED
from plasmatui.model.judgement import boot_fault, judge
from plasmatui.model.node import NodeState
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.parts import Verdict
from plasmatui.model.power_report import PowerReport
from plasmatui.model.words import BmcStatus
from plasmatui.operations.health_gate.judged_system import CONSOLE_BYTES, before_firmware
from plasmatui.remote.crash_traces import ask_traces
from plasmatui.remote.shutdowns import Shutdown, ask_shutdown, why_shutdown_is_not_recorded
from plasmatui.text import last_lines

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

RESTARTS: Final = "restarts:"
"""Journal key prefix, before a node's name."""

JOURNAL: Final = "journal"
"""In `ignore_sensors`, this accepts a journal that cannot tell a crash from a clean reboot."""

STEADY: Final = 3600.0
"""Seconds for which a node must run after an unplanned restart. Another one within that time is a repeat."""

REPORTED_OUTAGE: Final = 90.0
"""Seconds after which an outage has had an alert of its own, so that a reset may have been its repair."""

BMC_INTERVAL: Final = 5.0
BMC_TIMEOUT: Final = 60.0
"""Seconds for which the finding and its alert wait for the BMC's event log."""

PANIC_LINES: Final = 100
"""A panic's own line comes before its call trace."""

CONSOLE_LINES: Final = 4


class _Record(msgspec.Struct, frozen=True):
    """What is known of a node's restarts.

    Attributes:
        boot_id: at the last login. seen_at: its Unix seconds.
        is_explained: an operation has come since then. had_outage: a reported outage has.
        count: unplanned restarts in a row, each within `STEADY` of the one before. first, last: their Unix seconds.
        evidence: of the last one. had_own_alert: the first one was already reported as a panic.
        is_unclear: nothing has shown whether a crash or a clean reboot has begun the present boot.
        dump_at: the time of the last dump that was read from pstore, on the node's clock.
    """

    boot_id: str = ""
    is_explained: bool = False
    count: int = 0
    first: float = 0.0
    last: float = 0.0
    evidence: tuple[str, ...] = ()
    had_own_alert: bool = False
    is_unclear: bool = False
    seen_at: float = 0.0
    had_outage: bool = False
    dump_at: float = 0.0


_DECODER: Final = msgspec.msgpack.Decoder(_Record)


async def _no_console(node: str, wall: float, limit: int) -> tuple[int, bytes]:
    return 0, b""


async def _no_bmc(node: str) -> PowerReport | None:
    return None


class Restarts:
    """Compares the boot id at each login with the one before.

    Attributes:
        console_until: see `ConsoleHub.until`. power_report: see `WhyOffWatch.report`.
        on_cause: is called when a node's findings have changed between two logins.
    """

    def __init__(self, store: Store, memory: Memory) -> None:
        self._store = store
        self._memory = memory
        self._panics: dict[str, str] = {}
        self._up: set[str] = set()
        self._crashed: set[str] = set()  # their kernel has panicked after a good boot, and during no operation
        self._requested: set[str] = set()
        self._journal_problems: dict[str, str] = {}
        self._asking_bmc: dict[str, asyncio.Task[None]] = {}
        self.power_report: Callable[[str], Awaitable[PowerReport | None]] = _no_bmc
        self.on_cause: Callable[[str], None] = lambda _: None
        self.console_until: Callable[[str, float, int], Awaitable[tuple[int, bytes]]] = _no_console
        store.on_row.append(self._on_row)

    def _record(self, node: str) -> _Record:
        return self._memory.read_one(RESTARTS + node, _DECODER.decode, _Record()) or _Record()

    def _save(self, node: str, record: _Record) -> None:
        self._memory.put(RESTARTS + node, msgspec.msgpack.encode(record))

    def _on_row(self, _: OperationRecord, row: NodeRecord) -> None:
        if disrupts_machine(row):
            self._save(row.node, replace(self._record(row.node), is_explained=True))

    def observe(self, state: NodeState) -> None:
        """Note what a node shows between two logins."""
        was_up = state.name in self._up
        if state.stage is None or state.stage.outcome == "healthy":
            self._up.add(state.name)
        else:
            self._up.discard(state.name)
        if not state.findings:
            return
        if (panic := state.finding("kernel-panic")) is not None:
            self._panics[state.name] = panic.cause
            if was_up and not state.operation:
                self._crashed.add(state.name)
        outages = [fault for fault in judge(state).faults if fault.verdict is Verdict.DOWN]
        if (stopped := boot_fault(state)) is not None and not state.may_go_on_to_disk:
            outages.append(stopped)
        if any(time.time() - fault.finding.since >= REPORTED_OUTAGE for fault in outages):
            self._save(state.name, replace(self._record(state.name), had_outage=True))

    def request(self, node: str) -> None:
        """Let the next login find out whether the node's journal would show a crash."""
        self._requested.add(node)

    def why_unwatched(self, node: str, ignored: Collection[str]) -> str:
        """Return why a crash of a node would look like a clean reboot, or "". `ignored`: its `ignore_sensors`."""
        problem = self._journal_problems.get(node, "")
        if not problem and self._record(node).is_unclear:  # as on a root file system that each boot rolls back
            problem = "its journal does not show how the previous boot ended"
        if not problem or JOURNAL in ignored:
            return ""
        return f"{problem}, so it is unknown whether a restart was a crash"

    async def logged_in(self, host: Host, boot_id: str, *, should_run: bool) -> None:
        """Find out how the boot before has ended, if this is another one."""
        node = host.node
        if node in self._requested:
            self._journal_problems[node] = await why_shutdown_is_not_recorded(host)
            self._requested.discard(node)
        record = self._record(node)
        panic = self._panics.pop(node, "")
        has_crashed = node in self._crashed
        self._crashed.discard(node)
        has_restarted = record.boot_id not in ("", boot_id)
        if has_restarted:
            record = replace(record, is_unclear=False)
        before = record
        if has_restarted and should_run and (has_crashed or record.had_outage or not record.is_explained):
            record = await self._after_restart(host, record, panic, has_crashed=has_crashed)
        meanwhile = self._record(node)
        record = replace(
            record,
            is_explained=meanwhile.is_explained and not before.is_explained,
            had_outage=meanwhile.had_outage and not before.had_outage,
        )
        self._save(node, replace(record, boot_id=boot_id, seen_at=time.time()))

    async def _after_restart(self, host: Host, record: _Record, panic: str, *, has_crashed: bool) -> _Record:
        """Return the record with this restart, if it was a crash."""
        node = host.node
        is_announced = record.is_explained or record.had_outage
        shutdown = await ask_shutdown(host, record.boot_id)
        if not is_announced:
            record = replace(record, is_unclear=shutdown is Shutdown.UNKNOWN)
        if shutdown is Shutdown.CLEAN and not (is_announced and has_crashed):
            return record
        seen_at = record.seen_at or time.time() - STEADY  # version 0.10.0 has not stored it
        traces = await ask_traces(host, record.boot_id, time.time() - seen_at, record.dump_at)
        console = await self._console_lines(node)
        end = BootEnd(traces, panic, console[-CONSOLE_LINES:], recorded_panic=final_panic(console))
        if traces.dump is not None:
            record = replace(record, dump_at=traces.dump.at)
        # Some watchdogs also carry out a clean reboot, so without the journal only a panic proves a crash.
        if shutdown is Shutdown.UNKNOWN and not end.has_panicked:
            return record
        # An operation's reset leaves no shutdown either. Then only a trace shows that the node had crashed before.
        is_counted = not record.is_explained or has_crashed or end.has_hidden_crash
        if is_counted:
            record = _with_restart(record, end.evidence(), had_own_alert=is_announced and bool(panic))
        if (earlier := self._asking_bmc.pop(node, None)) is not None:
            earlier.cancel()
        if self._bmc_of(node) is not BmcStatus.NONE:
            asking = self._add_event_log(node, end, seen_at, is_counted=is_counted)
            self._asking_bmc[node] = asyncio.create_task(asking, name=f"why {node} has restarted")
        return record

    def _bmc_of(self, node: str) -> BmcStatus:
        state = self._store.states.get(node)
        return BmcStatus.NONE if state is None else state.bmc.status

    async def _console_lines(self, node: str) -> tuple[str, ...]:
        state = self._store.states.get(node)
        if state is None or state.stage is None or not state.stage.begin:
            return ()
        _, output = await self.console_until(node, state.stage.begin - 0.001, CONSOLE_BYTES)
        return last_lines(before_firmware(output).replace(b"\r", b"\n"), PANIC_LINES)

    async def _add_event_log(self, node: str, end: BootEnd, seen_at: float, *, is_counted: bool) -> None:
        """Add what the BMC has logged to the evidence of a restart. This is a task of its own, because a slow BMC must
        not hold up the logins to other nodes."""
        booted_at = max(seen_at, time.time() - end.traces.uptime)
        report = await self._wait_for_report(node)
        del self._asking_bmc[node]
        if node not in self._store.states:
            return
        end = replace(end, logged=logged_events(report, seen_at, booted_at, time.time()))
        if is_counted:
            self._save(node, replace(self._record(node), evidence=end.evidence()))
        elif end.has_hidden_crash:
            self._save(node, _with_restart(self._record(node), end.evidence(), had_own_alert=False))
        elif end.logged_causes:
            self._store.note(f"it has restarted without a shutdown; {'; '.join(end.logged_causes)}", node)
        self.on_cause(node)

    async def _wait_for_report(self, node: str) -> PowerReport:
        """Return the BMC's report, or an empty one if it gives none in time. A BMC that has lost its mains too is only
        tried again after a pause."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(BMC_TIMEOUT):
                while True:
                    report = await self.power_report(node)
                    if report is not None or self._bmc_of(node) is not BmcStatus.WAITING:
                        return report or PowerReport()
                    await asyncio.sleep(BMC_INTERVAL)
        return PowerReport()

    def is_undecided(self, node: str, since: float) -> bool:
        """Whether a login or the BMC has yet to show if a node has restarted after this Unix time, and why."""
        record = self._record(node)
        return node in self._asking_bmc or (bool(record.boot_id) and record.seen_at < since)

    async def wait(self, node: str) -> None:
        """Wait until the cause of a restart is known, if its BMC is being asked."""
        if node in self._asking_bmc:
            await asyncio.wait([self._asking_bmc[node]])

    def close(self) -> None:
        for task in self._asking_bmc.values():
            task.cancel()

    def findings(self, node: str) -> dict[str, tuple[str, ...]]:
        """Return the evidence for each of its findings. It is empty for one that does not hold."""
        if node in self._asking_bmc:  # an alert is sent only once, so it waits for the cause
            return {}
        record = self._record(node)
        found: dict[str, tuple[str, ...]] = {RESTARTED: (), KEEPS_RESTARTING: ()}
        if not record.count or time.time() - record.last >= STEADY:
            return found
        if record.count == 1:
            found[RESTARTED] = () if record.had_own_alert else record.evidence
        else:
            within = units.age(record.last - record.first)
            found[KEEPS_RESTARTING] = (f"{record.count} restarts within {within}", *record.evidence)
        return found


def _with_restart(record: _Record, evidence: tuple[str, ...], *, had_own_alert: bool) -> _Record:
    now = time.time()
    if record.count and now - record.last < STEADY:
        return replace(record, count=record.count + 1, last=now, evidence=evidence)
    return replace(record, count=1, first=now, last=now, evidence=evidence, had_own_alert=had_own_alert)
