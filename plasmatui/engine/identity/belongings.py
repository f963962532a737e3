"""What is kept under a node's name belongs to its machine. It follows a rename, waits during an absence, and is moved
aside when the machine is retired or another one takes its name."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping
from typing import Final

import msgspec

from plasmatui import units
from plasmatui.engine.health.machines import FOUND, LOGGED_IN
from plasmatui.engine.health.power_loss import OFF
from plasmatui.engine.identity.folders import macs_in_flake, move_folders
from plasmatui.engine.identity.known import ACCEPTED
from plasmatui.engine.operations.lifecycles import ADOPTED
from plasmatui.engine.process.notifier import NOTIFIED
from plasmatui.engine.process.previous_engine import LIFECYCLE
from plasmatui.engine.state.installed import SYSTEM
from plasmatui.engine.state.marks import LOCK, NOTES
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.nodesets import fold
from plasmatui.inventory.renames import Machine, machine_of, new_names
from plasmatui.journal.memory import Memory
from plasmatui.model.command import CommandError
from plasmatui.model.event import LifecycleChanged, LockChanged, NotesChanged
from plasmatui.model.health import ANSWERED
from plasmatui.model.words import Lifecycle
from plasmatui.remote.installed_keys import HostKeyFile

MACHINE: Final = "machine:"
"""Journal key prefix, before a node's name."""

_FOLLOWING: Final = (
    MACHINE,
    NOTES,
    LOCK,
    LIFECYCLE,
    ACCEPTED,
    ADOPTED,
    ANSWERED,
    OFF,
    FOUND,
    LOGGED_IN,
    NOTIFIED,
    SYSTEM,
)
_MACHINES: Final = msgspec.msgpack.Decoder(Machine)
_LIFECYCLES: Final = msgspec.msgpack.Decoder(LifecycleChanged)
_NEW: Final = LifecycleChanged(Lifecycle.ENROLLED)


class Belongings:
    """See the module."""

    def __init__(self, store: Store, memory: Memory, keys: HostKeyFile) -> None:
        self._store = store
        self._memory = memory
        self._keys = keys

    async def follow(self, inventory: Inventory, in_use: Inventory) -> bool:
        """Follow an inventory that was just read. `in_use` still has the old entries of nodes in operations.
        Return whether the journal's facts have moved, and must be recalled."""
        before = self._memory.read(MACHINE, _MACHINES, Machine())
        before = await asyncio.to_thread(self._named_by_files, inventory) | before
        now = {name: machine_of(name, inventory) for name in inventory.nodes}
        lifecycles = self._memory.read(LIFECYCLE, _LIFECYCLES, _NEW)
        gone = lifecycles.keys() - now.keys() - in_use.nodes.keys()
        retired = {name: "" for name in gone if lifecycles[name].lifecycle is Lifecycle.RETIRED}
        moves = new_names({name: each for name, each in before.items() if name not in retired}, now) | retired
        if any(name in in_use.nodes and machine_of(name, in_use) != now.get(name) for name in moves):
            return False  # the inventory is applied again when the operation has ended
        try:
            await self._move(inventory, moves, before)
        except (OSError, CommandError) as error:
            way = "Mend that or move them yourself, and run `plasmatui engine reload`"
            self._store.notice(MACHINE, f"the files of {fold(moves)} could not follow the inventory: {error}. {way}")
            return False
        self._store.notice(MACHINE, "")
        absent = {name: Machine(each.marks, absent=True) for name, each in before.items() if name not in moves}
        for name, machine in (absent | now).items():
            self._memory.put(MACHINE + name, msgspec.msgpack.encode(machine))
        lifecycles = self._memory.read(LIFECYCLE, _LIFECYCLES, _NEW)
        returned = (name for name, each in before.items() if each.absent)
        for name in now.keys() & {*moves, *moves.values(), *returned}:
            for payload in (NotesChanged(()), LockChanged(None), lifecycles.get(name, _NEW)):
                self._store.tell(name, "journal", payload)
        return bool(moves)

    def _named_by_files(self, inventory: Inventory) -> dict[str, Machine]:
        """Return the machines that only the site's files still name. A new journal has never seen them."""
        found = {}
        with contextlib.suppress(OSError):
            for name in {each.name for each in inventory.path.resolve().parent.glob("flake/nodes/*")} - {
                *inventory.nodes
            }:
                found[name] = frozenset(f"mac={mac}" for mac in macs_in_flake(inventory, name))
        with contextlib.suppress(CommandError):  # each login to a node reports it
            found |= self._keys.machines()
        return {name: Machine(marks) for name, marks in found.items() if marks and name not in inventory.nodes}

    async def _move(self, inventory: Inventory, moves: Mapping[str, str], before: Mapping[str, Machine]) -> None:
        if not moves:
            return
        installed, targets = self._keys.machines(), set(moves.values())
        for old, new in moves.items():
            is_former = not before.get(old, Machine()).marks.isdisjoint(installed.get(old, ()))
            if is_former and not new and old not in targets:
                await self._keys.remove(old)
        for note in await asyncio.to_thread(move_folders, inventory, moves, self._keys.keys):
            self._store.note(note)
        aside = f"retired {units.stamp()}:"
        self._memory.rename(
            {key + old: key + new if new else aside + key + old for key in _FOLLOWING for old, new in moves.items()}
        )
