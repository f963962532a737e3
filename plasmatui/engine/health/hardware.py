"""Read the BMCs' sensors, and report the parts that have failed."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from plasmatui.engine.health.machines import Machines
from plasmatui.engine.health.rounds import Rounds
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire
from plasmatui.model.bmc import SUMMARY, SensorReading
from plasmatui.model.health import HARDWARE_WARNING, PART_FAILED
from plasmatui.model.words import Power

INTERVAL: Final = 120.0
SPIN_UP: Final = 60.0
"""Seconds after the start of a boot in which fans and voltages may still be below their thresholds."""

_NO_PARTS: Final = frozenset(
    ("Physical Security", "Platform Security", "Boot Error", "OS Boot", "OS Stop", "Watchdog", "Session")
)
"""Kinds of sensors that record an event, and often stay set after it (IPMI 2.0, table 42-3, in pyghmi's words)."""


class HardwareWatch:
    """See the module. A machine that is off is not judged, because its fans stand still."""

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
        self.rounds = Rounds(store, INTERVAL, self._is_steady, lambda node: self._read(node, "background-sensors"))

    def retarget(self) -> None:
        """End the findings that the inventory now silences."""
        for node in self._store.nodes:
            self._judge(node, ())

    async def check(self, node: str) -> None:
        """Read a node's power and sensors now."""
        if await self._is_on(node):
            await self._read(node, "sensors")

    def _is_steady(self, node: str) -> bool:
        state = self._store.states[node]
        starts = state.stage is not None and 0 <= time.time() - state.stage.begin < SPIN_UP
        return state.power.value is Power.ON and not state.operation and not starts

    async def _is_on(self, node: str) -> bool:
        return (await self._query(node, "power")).power is Power.ON

    async def _read(self, node: str, what: str) -> None:
        readings = (await self._query(node, what)).sensors or ()
        # The machine may have gone off since the last poll of its power.
        valid = not any(map(_has_failed, readings)) or await self._is_on(node)
        if valid and node in self._store.nodes and not self._store.states[node].operation:
            self._judge(node, readings)

    def _judge(self, node: str, readings: Sequence[SensorReading]) -> None:
        inventory = self._inventory()
        failed = [each for each in readings if _has_failed(each)]
        summary = [each for each in readings if each.kind == SUMMARY and not failed]
        known = {each.name: each.health != "unknown" for each in readings}
        complete = bool(readings) and not any(each.kind == "unreadable" for each in readings)
        for id_, found in ((PART_FAILED, failed), (HARDWARE_WARNING, summary)):
            lines = {each.name: f"{each.name}: {', '.join((each.health, *each.states))}" for each in found}
            if (before := self._store.states[node].finding(id_)) and node in inventory.bmcs:
                # A part that cannot be read stays failed. One that was taken out does not.
                gone = complete or (bool(readings) and id_ == HARDWARE_WARNING)
                earlier = zip(before.parts, before.evidence, strict=True)
                lines |= {part: line for part, line in earlier if not known.get(part, gone)}
            parts = tuple(sorted(lines.keys() - inventory.ignore_sensors.get(node, ())))
            self._machines.report(node, id_, tuple(lines[part] for part in parts), parts)
        self._machines.judge(node)


def _has_failed(reading: SensorReading) -> bool:
    return reading.health in ("critical", "failed") and reading.kind != SUMMARY and reading.kind not in _NO_PARTS
