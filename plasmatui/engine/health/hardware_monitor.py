"""Read the BMCs' sensors, and report the parts that have failed."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Final

from msgspec.structs import replace

from plasmatui.engine.health.expected_state import Expected
from plasmatui.engine.health.machine_monitor import Machines
from plasmatui.engine.health.part_faults import SENSORS
from plasmatui.engine.health.periodic_checks import Rounds
from plasmatui.engine.health.sensors import Sensors
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire
from plasmatui.model.parts import Reading
from plasmatui.model.words import Power

INTERVAL: Final = 120.0
SPIN_UP: Final = 60.0
"""Seconds after the start of a boot in which fans and voltages may still be below their thresholds."""

SECOND_SAMPLE: Final = 15.0
"""Seconds until a doubtful fault is read again."""

UNREADABLE_FOR: Final = 600.0
"""Seconds for which sensors may be unreadable, as while a BMC restarts."""

FIRST: Final = 4.0
FIRST_PER_NODE: Final = 0.056
"""Seconds from the engine's start to the first reading. An engine with 1000 nodes is busy for its first minute."""

_NO_SENSORS: Final = ("unsupported", "no-bmc")


class HardwareWatch:
    """Polls the sensors of each BMC. A machine that is off is not evaluated, because its fans stand still."""

    def __init__(
        self,
        store: Store,
        inventory: Callable[[], Inventory],
        machines: Machines,
        query: Callable[[str, str], Awaitable[wire.NodeAnswer]],
    ) -> None:
        self._store = store
        self._inventory = inventory
        self._machines = machines
        self._query = query
        self.on_temperatures: Callable[[str, bool], None] = lambda _, __: None  # a node, and whether it is too hot
        self._problems: dict[str, str] = {}
        first = FIRST + FIRST_PER_NODE * len(store.nodes)
        self._guard = machines.guard("sensor check")
        self.rounds = Rounds(store, INTERVAL, self._is_steady, self._read_in_turn, self._guard, first=first)

    def retarget(self) -> None:
        """Forget the sensors of nodes that no longer have a BMC."""
        for node in self._store.nodes:
            if node not in self._inventory().bmcs:
                self._problems.pop(node, None)
                self._take(node, Reading(SENSORS), {})
                self._guard.passed((node,))
            self._machines.judge(node)

    def why_unwatched(self, node: str) -> str:
        """Return why the last reading of a node's sensors has failed, or ""."""
        if SENSORS in self._inventory().ignore_sensors.get(node, ()):
            return ""
        return self._store.states[node].bmc.finding or self._problems.get(node, "")

    async def check(self, node: str) -> None:
        """Read a node's power and sensors now."""
        if not self._is_disrupted(node) and await self._is_on(node):
            await self._read(node, "sensors")

    def _is_steady(self, node: str) -> bool:
        """Whether a machine is on, past its spin-up, and not disrupted by an operation."""
        state = self._store.states[node]
        stage = state.stage
        starts = stage is not None and stage.outcome == "running" and 0 <= time.time() - stage.begin < SPIN_UP
        return state.power.value is Power.ON and not starts and not self._is_disrupted(node)

    def _is_disrupted(self, node: str) -> bool:
        state = self._store.states[node]
        expectations = self._machines.expectations
        return expectations.of(state) is Expected.DISRUPTED or expectations.is_bmc_disrupted(state)

    async def _is_on(self, node: str) -> bool:
        return (await self._query(node, "power")).power is Power.ON

    async def _read_in_turn(self, node: str) -> bool:
        try:
            await self._read(node, "background-sensors")
        except asyncio.CancelledError:  # any other call to the BMC goes first
            self.rounds.within(node, SECOND_SAMPLE)
            raise
        return not self._problems.get(node)

    async def _read(self, node: str, what: str) -> None:
        sensors, reading = await self._sample(node, what)
        if sensors.is_too_hot():  # it may trip before the second sample
            self.on_temperatures(node, True)
        doubtful = sensors.doubtful(reading)
        if doubtful:
            await asyncio.sleep(SECOND_SAMPLE)
            sensors, reading = await self._sample(node, what)
            reading = _without(reading, sensors.doubtful(reading) - doubtful)
        # The machine may have gone off since the last poll of its power.
        is_valid = not (reading.faults or reading.problem) or await self._is_on(node)
        if is_valid and node in self._store.nodes and not self._is_disrupted(node):
            self._problems[node] = reading.problem
            if sensors.has_temperatures() and self._store.states[node].power.value is Power.ON:
                self.on_temperatures(node, sensors.is_too_hot())
            self._take(node, reading, sensors.expected)
            self._machines.judge(node)

    async def _sample(self, node: str, what: str) -> tuple[Sensors, Reading]:
        answer = await self._query(node, what)
        ignored = self._inventory().ignore_sensors.get(node, ())
        sensors = Sensors(answer.sensors or (), self._machines.parts(node), ignored)
        if answer.problem is not None and answer.problem.id not in _NO_SENSORS:
            return sensors, Reading(SENSORS, problem=answer.problem.message)
        trusted = [each for each in answer.sensors or () if each.name not in ignored]
        self._machines.activity.take_sensors(node, trusted)
        return sensors, sensors.reading()

    def _take(self, node: str, reading: Reading, expected: dict[str, tuple[str, ...]]) -> None:
        known = replace(self._machines.parts(node), expected=expected)
        self._machines.take(node, known, (reading,), UNREADABLE_FOR)


def _without(reading: Reading, unproven: set[str]) -> Reading:
    faults = tuple(fault for fault in reading.faults if fault.part.name not in unproven)
    return replace(reading, faults=faults, unknown=reading.unknown | unproven)
