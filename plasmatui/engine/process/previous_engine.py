"""Restore state from the previous engine process: lifecycles, unfinished operations and open consoles.

A BMC keeps the console of a session whose owner died for about a minute (IPMI 2.0, section 6.12.15: 60 s of
inactivity). Everything the machine prints in this time is lost, including the host-key fingerprint of an installer. The
engine therefore takes back its own consoles at once. It never takes a console from another client by itself.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import msgspec

from plasmatui.bmc.controller import BmcError
from plasmatui.engine.consoles.consoles import ConsoleHub
from plasmatui.engine.interfaces import ClientId
from plasmatui.engine.operations.incompatible_operations import Withheld
from plasmatui.engine.operations.step_logs import prune
from plasmatui.engine.state.store import Store
from plasmatui.journal.journal import Journal
from plasmatui.journal.memory import Memory
from plasmatui.model.event import LifecycleChanged
from plasmatui.model.facts import BOOT_ID
from plasmatui.model.node import ConsoleState
from plasmatui.model.words import ConsoleStatus
from plasmatui.operations.kind_registry import kind_of, order_of
from plasmatui.operations.runner.interfaces import Ledger
from plasmatui.operations.runner.runner import Runner, interrupted

ALIVE = "alive"
"""Journal key: Unix seconds when an engine last ran."""

UPTIME = "alive-uptime"
"""Journal key: the same moment as an `_Uptime`, which no change of the clock affects."""

ALIVE_PACE = 10.0
"""Seconds between two writes of these keys."""

SET_BACK = 60.0
"""Seconds by which a clock may be corrected without a doubt about the time that has passed."""

CONSOLES = "consoles"
"""Journal key: the consoles that the engine holds open. Empty after an orderly shutdown."""

LIFECYCLE = "lifecycle:"
"""Journal key prefix, before a node's name."""

_LIFECYCLES = msgspec.msgpack.Decoder(LifecycleChanged | None)
_NAMES = msgspec.msgpack.Decoder(list[str])
_WALL = msgspec.json.Decoder(float)

LONG_AGO = 1.0
"""Assumed Unix seconds of the last run if there is no record of it. Its unfinished operations then wait for a user."""

SESSIONS_LAST = 120.0
"""Seconds after which no BMC keeps a dead engine's session."""


class _Uptime(msgspec.Struct, frozen=True):
    """Seconds since the boot of this host that has this id. The id is "" where /proc does not show it."""

    boot_id: str = ""
    seconds: float = 0.0


_UPTIME = msgspec.msgpack.Decoder(_Uptime)


def _uptime() -> _Uptime:
    try:
        return _Uptime(Path(BOOT_ID).read_text().strip(), time.clock_gettime(time.CLOCK_BOOTTIME))
    except OSError:
        return _Uptime()


class PreviousEngine:
    """State of the previous engine process, and the state stored for the next one.

    Args:
        spawn: runs a task of the engine.

    Attributes:
        away: seconds without a running engine; 0 if none ever ran, infinite if no clock can tell.
    """

    def __init__(
        self,
        memory: Memory,
        consoles: ConsoleHub,
        store: Store,
        journal: Journal,
        spawn: Callable[[Coroutine[Any, Any, None], str], None],
    ) -> None:
        self.away = 0.0
        self._memory = memory
        self._consoles = consoles
        self._store = store
        self._journal = journal
        self._spawn = spawn
        self._left: set[str] = set()
        self._until = 0.0
        self._kept = 0.0

    def recall(self) -> None:
        """Read the stored state, once the journal is loaded."""
        self.away = self._time_away()
        held = self._memory.read_one(CONSOLES, _NAMES.decode, list[str]())
        if held and self.away < SESSIONS_LAST:
            self._left = set(held)
            self._until = time.monotonic() + SESSIONS_LAST
        for node, payload in self._memory.read(LIFECYCLE, _LIFECYCLES, None).items():
            if payload is None:
                self._store.note("another version of plasmatui stored a state that this version does not know", node)
            elif node in self._store.states:
                self._store.tell(node, "journal", payload)

    def _time_away(self) -> float:
        last = self._memory.read_one(ALIVE, _WALL.decode, LONG_AGO)
        by_wall_clock = time.time() - last if last else 0.0
        then, now = self._memory.read_one(UPTIME, _UPTIME.decode, _Uptime()), _uptime()
        if then is not None and now.boot_id and then.boot_id == now.boot_id and then.seconds <= now.seconds:
            # The uptime of a virtual machine stands still while it is saved. Only the wall clock shows that time.
            return max(by_wall_clock, now.seconds - then.seconds)
        return max(0.0, by_wall_clock) if by_wall_clock > -SET_BACK else math.inf

    def _note_alive(self) -> None:
        self._memory.put(ALIVE, repr(time.time()).encode())
        self._memory.put(UPTIME, msgspec.msgpack.encode(_uptime()))

    def keep(self, node: str, payload: LifecycleChanged) -> None:
        self._memory.put(LIFECYCLE + node, msgspec.msgpack.encode(payload))

    async def take_up(self, runner: Runner, withheld: Withheld, ledger: Ledger, directories: tuple[Path, ...]) -> None:
        """Continue unfinished operations of the previous engine, or mark them as failed.

        Args:
            directories: directories with files named by operation number. Old ones are removed.
        """
        unfinished = await self._journal.unfinished()
        numbers = frozenset(record.number for record in unfinished)
        for directory in directories:
            await asyncio.to_thread(prune, directory, numbers)
        for record in unfinished:
            if record.unknown:
                withheld.keep(record)
                continue
            if kind_of(order_of(record)).resumes:
                runner.resume(record, self.away)
                self._store.note(f"operation {record.number} of the previous engine continues: {record.cli}")
                continue
            ledger.changed(interrupted(record, time.time()))
            self._store.audit(
                record.by,
                "",
                f"{record.cli} (operation {record.number})",
                "failed: the engine ended",
                origin=record.origin,
                operation=record.number,
            )
            self._store.note(f"operation {record.number} was not finished by the previous engine: {record.cli}")

    def beat(self) -> None:
        """Store that this engine runs and which consoles it holds, about once a second."""
        self._memory.put(CONSOLES, msgspec.msgpack.encode(sorted(self._consoles.open_nodes | self._left)))
        if time.monotonic() - self._kept >= ALIVE_PACE:
            self._kept = time.monotonic()
            self._note_alive()

    def close(self) -> None:
        """Store that this engine released all consoles."""
        self._note_alive()
        self._memory.put(CONSOLES, msgspec.msgpack.encode([]))

    @property
    def left(self) -> frozenset[str]:
        """Return the consoles that BMCs may still hold for the previous engine."""
        return frozenset(self._left) if time.monotonic() < self._until else frozenset()

    def on_console(self, node: str, state: ConsoleState) -> None:
        """Take back a console that the previous engine still holds, once."""
        if node not in self._left:
            return
        if state.status is ConsoleStatus.OPEN or time.monotonic() > self._until:
            self._left.discard(node)
        elif state.status is ConsoleStatus.HELD:
            self._left.discard(node)
            self._spawn(self._take_back(node), f"reconnect the console of {node}, which the last engine had left open")

    async def _take_back(self, node: str) -> None:
        self._store.note("console reconnected: the last engine crashed", node)
        try:
            await self._consoles.reopen(node, ClientId(0, "engine", "engine"), takeover=True)
        except BmcError as error:
            self._store.note(f"the console could not be taken back: {error.message}", node)
