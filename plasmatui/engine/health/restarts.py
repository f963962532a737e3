"""Notice that a node has restarted although nobody meant it, also if it is up again by now."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Collection
from typing import TYPE_CHECKING, Final

import msgspec
from msgspec.structs import replace

from plasmatui import units
from plasmatui.engine.health.expected import disrupts_machine
from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.health import KEEPS_RESTARTING, RESTARTED
from plasmatui.model.judgement import boot_fault, judge
from plasmatui.model.node import NodeState
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.parts import Verdict
from plasmatui.remote.shutdowns import Shutdown, ask_shutdown, why_shutdown_is_not_recorded
from plasmatui.text import clean_line, last_lines

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

RESTARTS: Final = "restarts:"
"""Journal key prefix, before a node's name."""

JOURNAL: Final = "journal"
"""In `ignore_sensors`, this accepts a journal that cannot tell a crash from a clean reboot."""

STEADY: Final = 3600.0
"""Seconds for which a node must run after an unplanned restart. Another one within that time is a repeat."""

REPORTED_OUTAGE: Final = 90.0
"""Seconds after which an outage has had an alert of its own, so that the restart at its end is no news."""

CONSOLE_BYTES: Final = 2048
CONSOLE_LINES: Final = 4


class _Record(msgspec.Struct, frozen=True):
    """What is known of a node's restarts.

    Attributes:
        boot_id: at the last login. is_explained: an operation or a reported outage has come since then.
        count: unplanned restarts in a row, each within `STEADY` of the one before. first, last: their Unix seconds.
        evidence: of the last one. had_own_alert: the first one took so long that it was reported as an outage.
        is_unclear: nothing has shown whether a crash or a clean reboot has begun the present boot.
    """

    boot_id: str = ""
    is_explained: bool = False
    count: int = 0
    first: float = 0.0
    last: float = 0.0
    evidence: tuple[str, ...] = ()
    had_own_alert: bool = False
    is_unclear: bool = False


_DECODER: Final = msgspec.msgpack.Decoder(_Record)


async def _no_console(node: str, wall: float, limit: int) -> tuple[int, bytes]:
    return 0, b""


class Restarts:
    """Compares the boot id at each login with the one before. `console_until`: see `Consoles.until`."""

    def __init__(self, store: Store, memory: Memory) -> None:
        self._store = store
        self._memory = memory
        self._panics: dict[str, str] = {}
        self._up: set[str] = set()
        self._crashed: set[str] = set()  # their kernel has panicked after a good boot, and during no operation
        self._requested: set[str] = set()
        self._journal_problems: dict[str, str] = {}
        self.console_until: Callable[[str, float, int], Awaitable[tuple[int, bytes]]] = _no_console
        store.on_row.append(self._on_row)

    def _record(self, node: str) -> _Record:
        return self._memory.read_one(RESTARTS + node, _DECODER.decode, _Record()) or _Record()

    def _save(self, node: str, record: _Record) -> None:
        self._memory.put(RESTARTS + node, msgspec.msgpack.encode(record))

    def _explain(self, node: str) -> None:
        self._save(node, replace(self._record(node), is_explained=True))

    def _on_row(self, _: OperationRecord, row: NodeRecord) -> None:
        if disrupts_machine(row):
            self._explain(row.node)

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
            self._explain(state.name)

    def request(self, node: str) -> None:
        """Let the next login find out whether the node's journal would show a crash."""
        self._requested.add(node)

    def why_unwatched(self, node: str, ignored: Collection[str]) -> str:
        """Return why a crash of a node would look like a clean reboot, or "". `ignored`: its `ignore_sensors`."""
        problem = self._journal_problems.get(node, "")
        if not problem and self._record(node).is_unclear:  # as on a root file system that each boot rolls back
            problem = "its journal does not show how the previous boot has ended"
        if not problem or JOURNAL in ignored:
            return ""
        return f"{problem}, so it is not known whether a restart was a crash"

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
        if has_restarted and should_run and not record.is_explained:
            shutdown = await ask_shutdown(host, record.boot_id)
            record = replace(record, is_unclear=shutdown is Shutdown.UNKNOWN)
            if shutdown is Shutdown.MISSING or (shutdown is Shutdown.UNKNOWN and panic):
                record = _with_restart(record, await self._evidence(node, panic), had_own_alert=False)
        elif has_restarted and should_run and has_crashed:  # after a slow self-test, or a repair that only restarted it
            record = _with_restart(record, await self._evidence(node, panic), had_own_alert=True)
        is_explained_meanwhile = self._record(node).is_explained and not record.is_explained
        self._save(node, replace(record, boot_id=boot_id, is_explained=is_explained_meanwhile))

    async def _evidence(self, node: str, panic: str) -> tuple[str, ...]:
        evidence = [clean_line(panic, 300) or "its journal ends without a shutdown"]
        state = self._store.states.get(node)
        if state is not None and state.stage is not None and state.stage.begin:
            _, output = await self.console_until(node, state.stage.begin, CONSOLE_BYTES)
            evidence += [f"console: {line}" for line in last_lines(output.replace(b"\r", b"\n"), CONSOLE_LINES)]
        return tuple(evidence)

    def findings(self, node: str) -> dict[str, tuple[str, ...]]:
        """Return the evidence for each of its findings. It is empty for one that does not hold."""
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
