"""Give the problems that need a person to the hook `notify`: each one once, and so its end."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Final, NamedTuple

import msgspec

from plasmatui import units
from plasmatui.base import process
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.ranges import fold
from plasmatui.journal.memory import Memory
from plasmatui.model.health import LOGIN_LOST
from plasmatui.model.messages import group_messages
from plasmatui.model.node import Finding, NodeState
from plasmatui.model.words import BmcStatus, Severity
from plasmatui.report.problems import Source, problems
from plasmatui.text import clean_line

NOTIFIED: Final = "notified:"
"""Journal key prefix, before a node's name."""
UNSENT: Final = "unsent-message"

TICK: Final = 5.0
QUIET: Final = 25.0
LONGEST_WAIT: Final = 300.0
"""A message waits until nothing was added for `QUIET` seconds, which is longer than a poll of all BMCs takes."""
PATIENCE: Final = 120.0
"""Seconds for which a silence may be a restart, and which a new engine gets to find the known faults again."""
SAME_OUTAGE: Final = 1800.0
"""A login that is lost within these seconds after another silence of its node is no news."""
STEADY: Final = (0.0, 3600.0, 6 * 3600.0)
REMEMBERED: Final = 86400.0
"""Seconds for which a fault must be gone to count as ended, by how often it has come back within `REMEMBERED`."""
RETRIES: Final = (30.0, 60.0, 300.0)
GRACE: Final = 3.0
"""Seconds that an engine which stops gives a running hook. After that, the next engine sends the message again."""
MAX_EVIDENCE: Final = 10
MAX_BYTES: Final = 64 * 1024

_SILENCES: Final = ("bmc-unreachable", "service-silent", "peer-unreachable")


class _Fault(NamedTuple):
    node: str
    id: str
    part: str = ""
    operation: int = 0


class _Notified(msgspec.Struct, frozen=True):
    """The last message about a fault. `at`: its Unix seconds."""

    at: float
    ended: bool = False
    relapses: int = 0


_DECODER: Final = msgspec.msgpack.Decoder(dict[tuple[str, str, int], _Notified])


class Notifier:
    """See the module. A message stays in the journal until the hook has succeeded."""

    def __init__(self, store: Store, memory: Memory, inventory: Callable[[], Inventory]) -> None:
        self._store = store
        self._memory = memory
        self._inventory = inventory
        self._started = time.monotonic()
        self._changed: dict[_Fault, float] = {}  # since when a fault differs from the last message about it

    async def collect(self) -> None:
        """Write messages until cancelled."""
        while True:
            await asyncio.sleep(TICK)
            if "notify" in self._inventory().hooks:
                self._compare()

    async def deliver(self) -> None:
        """Run the hook until cancelled."""
        failures = 0
        while True:
            await asyncio.sleep(RETRIES[min(failures, len(RETRIES)) - 1] if failures else TICK)
            sending = asyncio.create_task(self._send(), name="hook notify")
            try:
                why = await asyncio.shield(sending)
            except asyncio.CancelledError:
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(sending, GRACE)
                raise
            failures = failures + 1 if why else 0
            self._store.notice(UNSENT, why and f"The hook `notify` failed, and is tried again: {clean_line(why, 400)}")

    async def _send(self) -> str:
        """Return why the hook has failed, or ""."""
        hook, text, why = self._inventory().hooks.get("notify"), self._memory.get(UNSENT), ""
        if text and hook:
            why = await process.failure_of(hook.command, timeout=hook.limit, stdin=text)
        if text and not why:
            self._memory.put(UNSENT, (self._memory.get(UNSENT) or b"").removeprefix(text))
        return why

    def _compare(self) -> None:
        stored, now = self._memory.read(NOTIFIED, _DECODER, {}), time.monotonic()
        notified = {_Fault(node, *key): last for node, each in stored.items() for key, last in each.items()}
        standing = {fault: last for fault, last in notified.items() if not last.ended}
        faults = dict((*self._of_nodes(standing), *self._of_operations()))
        self._changed = {
            fault: self._changed.get(fault, now) for fault in faults.keys() ^ standing.keys() if self._is_certain(fault)
        }
        news = {fault: now - since for fault, since in self._changed.items()}
        for fault in news.keys() & standing.keys():
            news[fault] -= STEADY[standing[fault].relapses]
            if news[fault] < 0 or now - self._started < PATIENCE:
                del news[fault]
        if not _is_due(news):
            return
        self._queue(_paragraphs({fault: faults.get(fault) for fault in sorted(news)}))
        recent = {
            fault: last for fault, last in notified.items() if not last.ended or time.time() - last.at < REMEMBERED
        }
        for fault in news:
            relapses = recent[fault].relapses + recent[fault].ended if fault in recent and not fault.operation else 0
            recent[fault] = _Notified(time.time(), fault not in faults, min(relapses, len(STEADY) - 1))
            del self._changed[fault]
        stored = {node: {} for node in stored}
        for fault, last in recent.items():
            stored.setdefault(fault.node, {})[fault[1:]] = last
        for node, each in stored.items():
            self._memory.put(NOTIFIED + node, msgspec.msgpack.encode(each))

    def _is_certain(self, fault: _Fault) -> bool:
        """An operation causes and hides findings of its nodes, and a BMC that was not asked yet has none."""
        state = self._store.states.get(fault.node)
        if state is None or fault.operation:
            return True
        unasked = state.bmc.status is BmcStatus.CONNECTING and not state.bmc.finding
        return not state.operation and not unasked

    def _of_nodes(self, standing: Mapping[_Fault, _Notified]) -> Iterator[tuple[_Fault, Finding]]:
        silent = {fault.node: last.at for fault, last in standing.items() if fault.id in _SILENCES}
        for node, state in self._store.states.items():
            for finding in state.findings:
                follows = finding.id == LOGIN_LOST and 0 < finding.since - silent.get(node, 0.0) < SAME_OUTAGE
                if finding.severity is Severity.ERROR and not follows:
                    yield from ((_Fault(node, finding.id, part), finding) for part in finding.parts or ("",))

    def _of_operations(self) -> Iterator[tuple[_Fault, Finding]]:
        operations = self._store.operations
        running = (operations[number] for number in operations if not operations.header(number).state.ended)
        states = {node: NodeState(node) for node in self._store.nodes}  # a node's finding would hide its operation
        for problem in problems(states, (), running, self._store.failed, (), time.time()):
            if problem.source is Source.HELD or problem.finding.severity is Severity.ERROR:
                state = "held" if problem.source is Source.HELD else "failed"
                for node in problem.nodes or ("",):
                    yield _Fault(node, state, operation=problem.operation), problem.finding

    def _queue(self, lines: Iterator[str]) -> None:
        unsent = self._memory.get(UNSENT) or b""
        if text := "".join(f"{clean_line(line, 2000, own=True)}\n" for line in lines):
            unsent += f"plasmatui, cluster {self._inventory().cluster}, {units.moment(time.time())}\n{text}\n".encode()
        if len(unsent) > MAX_BYTES:
            unsent = unsent[:MAX_BYTES].rpartition(b"\n")[0] + b"\nThere is more. Run `plasmatui health --systems`.\n"
        self._memory.put(UNSENT, unsent)


def _is_due(ages: Mapping[_Fault, float]) -> bool:
    lasts = any(age >= (PATIENCE if fault.id in _SILENCES else QUIET) for fault, age in ages.items())
    return lasts and (min(ages.values()) >= QUIET or max(ages.values()) >= LONGEST_WAIT)


def _paragraphs(news: Mapping[_Fault, Finding | None]) -> Iterator[str]:
    """Yield the lines of a message; None is a fault that has ended. No line begins with text from outside, because
    some versions of `mail` run a line that begins with a tilde."""
    alike: dict[tuple[bool, str, int, str], list[_Fault]] = {}
    for fault, finding in news.items():
        if finding or not fault.operation:  # whoever has dealt with an operation knows that
            key = (finding is None, fault.id, fault.operation, finding.remedy if finding else fault.part)
            alike.setdefault(key, []).append(fault)
    for (_, id_, operation, _), faults in sorted(alike.items()):
        nodes = fold({fault.node for fault in faults if fault.node})
        yield ""
        if (first := news[faults[0]]) is None:
            yield f"RESOLVED {nodes}: {id_} {faults[0].part}".rstrip()
            continue
        yield f"PROBLEM {nodes or 'cluster'}: {f'operation {operation} {id_}' if operation else id_}"
        yield f"  {first.cause}"
        lines = dict.fromkeys((fault.node, line) for fault in faults for line in (news[fault] or first).evidence)
        for group in group_messages(lines, addresses=True)[:MAX_EVIDENCE]:
            yield f"  {fold(group.nodes)}: {group.text}"
        yield f"  {first.remedy.replace('NODE', nodes)}"
        yield f"  More: `plasmatui {f'ops show {operation}' if operation else f'explain {id_}'}`"
