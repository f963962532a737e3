"""Ask the BMC of each machine that is off for the reason, and keep `NodeState.why_off` up to date."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable, Coroutine, Mapping
from functools import partial
from typing import Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from plasmatui.bmc.controller import BmcError, Controller
from plasmatui.engine.health import outage_evidence
from plasmatui.engine.health.machine_monitor import Machines
from plasmatui.engine.health.outage_evidence import PowerPast
from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.event import WhyOffSeen
from plasmatui.model.expected import Expected
from plasmatui.model.power_report import ChassisFlag, PowerReport
from plasmatui.model.why_off import OffReason, WhyOff
from plasmatui.model.words import Power

log = logging.getLogger(__name__)

POWER_PAST: Final = "power-past:"
"""Journal key prefix, before a node's name: its `PowerPast`."""

INTERVAL: Final = 30.0
LONGEST_INTERVAL: Final = 300.0
REST: Final = 20
"""A BMC with a long log rests so many times as long as its last reading took."""

TICK: Final = 2.0
TIMEOUT: Final = 180.0
"""Seconds for one reading. Redfish's own limit for an event log is the same."""

AT_ONCE: Final = 32
GIVES_WAY: Final = 3
"""How often a reading gives way to other calls to its BMC before it insists."""

T = TypeVar("T")
_DECODER: Final = msgspec.msgpack.Decoder(PowerPast)


class WhyOffWatch:
    """Polls the BMCs of machines that are off for the reason. A machine that runs is asked nothing: its flags come with
    the readings that are made anyway."""

    def __init__(
        self, store: Store, memory: Memory, machines: Machines, controller: Callable[[str], Controller]
    ) -> None:
        self._store = store
        self._memory = memory
        self._machines = machines
        self._controller = controller
        self._due: dict[str, float] = {}  # monotonic seconds, for each machine that is off
        self._reading: set[str] = set()
        self._wake = asyncio.Event()
        self._turns = asyncio.Semaphore(AT_ONCE)

    def recall(self, away: float) -> None:
        """Note that the power was not monitored for the last `away` seconds."""
        since = max(0.0, time.time() - away)
        for node in self._store.nodes:
            self._keep(node, outage_evidence.unseen(self._past(node), since))

    def power_changed(self, node: str) -> None:
        power, past, now = self._store.states[node].power, self._past(node), time.time()
        self._due.pop(node, None)
        if power.value is Power.ON:
            self._keep(node, outage_evidence.seen_on(past, now))
        elif power.value is Power.UNKNOWN:
            self._keep(node, outage_evidence.unseen(past, now))
        else:
            self._keep(node, outage_evidence.seen_off(past, now, is_by_us=bool(power.by)))
            self._due[node] = 0.0
            self._wake.set()

    def runs_with(self, node: str, flags: Mapping[ChassisFlag, bool]) -> None:
        self._keep(node, outage_evidence.with_running_flags(self._past(node), flags, time.time()))

    def temperatures_read(self, node: str, is_too_hot: bool) -> None:
        self._keep(node, replace(self._past(node), hot_at=time.time() if is_too_hot else None))

    async def read(self, node: str) -> None:
        """Ask now, if the machine is off. It has an answer afterwards, unless its power has changed meanwhile."""
        await self._read(node, gives_way=False)

    async def report(self, node: str) -> PowerReport | None:
        """Read the BMC of any machine, without holding up other calls to it. None if it does not answer."""
        return await self._in_turn(node, partial(self._report, node))

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._wake.clear()
                self._due = {node: due for node, due in self._due.items() if node in self._store.states}
                for node, due in self._due.items():
                    if due <= time.monotonic() and node not in self._reading and self._is_unexpected(node):
                        self._reading.add(node)
                        tasks.create_task(self._read_in_turn(node), name=f"why {node} is off")
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(TICK if self._due else None):
                        await self._wake.wait()

    def _is_unexpected(self, node: str) -> bool:
        state = self._store.states[node]
        expected = self._machines.expectations.of(state)
        if expected.runs_system or state.why_off is not None:
            return True
        outage = self._past(node).outage
        if outage is None or expected in (Expected.OFF, Expected.DISRUPTED):
            return False
        return outage.ran_until is not None and OffReason.COMMAND not in outage.reasons

    async def _read_in_turn(self, node: str) -> None:
        try:
            await self._in_turn(node, partial(self._read, node))
        finally:
            self._reading.discard(node)

    async def _in_turn(self, node: str, read: Callable[..., Coroutine[Any, Any, T]]) -> T:
        async with self._turns:
            for _ in range(GIVES_WAY):
                # The other call cancels the task that reads.
                attempt = asyncio.create_task(read(gives_way=True), name=f"power report of {node}")
                await asyncio.gather(attempt, return_exceptions=True)
                if not attempt.cancelled():
                    return attempt.result()
            return await read(gives_way=False)

    async def _read(self, node: str, *, gives_way: bool) -> None:
        state = self._store.states.get(node)
        if state is None or state.power.value is not Power.OFF:
            return
        began = time.monotonic()
        report = await self._report(node, gives_way=gives_way)
        after, past = self._store.states.get(node), self._past(node)
        if after is None or after.power != state.power:
            return
        if past.outage is None:  # the node has got the name of another one
            past = outage_evidence.seen_off(past, time.time())
        explained, why_off = outage_evidence.explain(past, report or PowerReport(), time.time())
        if report is not None:
            self._keep(node, explained)
        now = time.monotonic()
        rest = min(REST * (now - began), LONGEST_INTERVAL) if report is not None else 0.0
        self._due[node] = now + max(INTERVAL, rest)
        self._publish(node, why_off)

    async def _report(self, node: str, *, gives_way: bool) -> PowerReport | None:
        try:
            async with asyncio.timeout(TIMEOUT):
                return await self._controller(node).power_report(gives_way=gives_way)
        except (BmcError, TimeoutError) as error:
            log.debug("%s: its BMC does not say why it is off: %s", node, error)
        except Exception:  # a bug in a driver must not leave the node without an answer
            log.exception("%s: BMC driver failed", node)
        return None

    def _publish(self, node: str, why_off: WhyOff) -> None:
        if why_off != self._store.states[node].why_off:
            self._store.tell(node, "health", WhyOffSeen(why_off))
            self._machines.judge(node)

    def _past(self, node: str) -> PowerPast:
        return self._memory.read_one(POWER_PAST + node, _DECODER.decode, PowerPast()) or PowerPast()

    def _keep(self, node: str, past: PowerPast) -> None:
        if past != self._past(node):
            self._memory.put(POWER_PAST + node, msgspec.msgpack.encode(past))
