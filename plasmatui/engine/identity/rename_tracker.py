"""Keep a machine's stored state attached to it when its node is renamed: notes, lock, host key and other facts.

They follow a rename as soon as the inventory is read, since a lock must hold under the new name. Nothing in the site's
folder changes here. Its moves are only noted, for `node_files.py`.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Mapping
from typing import Final

import msgspec

from plasmatui.engine.alerts.scheduler import NOTIFIED
from plasmatui.engine.health.expected_state import COMMAND, LOGGED_IN, OFF, RESCUE, STAGED
from plasmatui.engine.health.life_signs import LAST_SCREEN
from plasmatui.engine.health.machine_monitor import FOUND, PARTS
from plasmatui.engine.health.missed_updates import SKIPPED_BY_UPDATE
from plasmatui.engine.health.pending_disruptions import OUT
from plasmatui.engine.health.repair_attempts import ATTEMPTS
from plasmatui.engine.health.restart_monitor import RESTARTS
from plasmatui.engine.health.switch_ports import SWITCH_PORTS
from plasmatui.engine.health.why_off import POWER_PAST
from plasmatui.engine.identity.folder_moves import (
    Owners,
    fingerprints,
    machines_of_other_entries,
    machines_that_left_the_flake,
)
from plasmatui.engine.identity.known_machines import ACCEPTED
from plasmatui.engine.operations.lifecycles import ADOPTED
from plasmatui.engine.process.previous_engine import LIFECYCLE
from plasmatui.engine.state.installed_systems import SYSTEM
from plasmatui.engine.state.notes_and_locks import LOCK, NOTES, UNSHARED
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.renames import HARDWARE, Machine, identify, machine_of, machines_of
from plasmatui.journal.memory import Memory
from plasmatui.model.command import CommandError
from plasmatui.model.event import LifecycleChanged, LockChanged, NotesChanged
from plasmatui.model.health import ANSWERED
from plasmatui.model.words import Lifecycle
from plasmatui.operations.recover.migration_risk import WORKED
from plasmatui.operations.runner.journal_keys import UNPROVEN_LOGIN, VIRTUAL_CD
from plasmatui.operations.runner.node_in_use import SERVED
from plasmatui.operations.runner.pending_folder_moves import DUE_MOVES, due_moves, followed_by, names_in
from plasmatui.operations.runner.plan_contract import WIPED
from plasmatui.operations.update.generation_marks import GENERATIONS
from plasmatui.remote.installed_keys import HostKeyFile

MACHINE: Final = "machine:"
DOUBT: Final = "machine-doubt:"
"""Journal key prefixes, before a node's name. For the second one, see `Identified.doubts`."""

FOLDERS: Final = "folders:"
FOLDER_DOUBT: Final = "folder-doubt:"
"""Journal key prefixes for the fingerprints of a node's folders, and for the directories in which its folder may be
another's."""

_FOLLOWING: Final = (
    NOTES,
    LOCK,
    LIFECYCLE,
    ACCEPTED,
    ADOPTED,
    ANSWERED,
    OFF,
    RESCUE,
    STAGED,
    SKIPPED_BY_UPDATE,
    COMMAND,
    LAST_SCREEN,
    WORKED,
    RESTARTS,
    ATTEMPTS,
    FOUND,
    PARTS,
    POWER_PAST,
    SWITCH_PORTS,
    LOGGED_IN,
    NOTIFIED,
    SYSTEM,
    GENERATIONS,
    UNSHARED,
    OUT,
    WIPED,
    SERVED,
    VIRTUAL_CD,
    UNPROVEN_LOGIN,
    FOLDERS,
    FOLDER_DOUBT,
)
_MACHINES: Final = msgspec.msgpack.Decoder(Machine)
_LIFECYCLES: Final = msgspec.msgpack.Decoder(LifecycleChanged)
_NEW: Final = LifecycleChanged(Lifecycle.ENROLLED)

_RETIRED: Final = ".retired-"
_DISPLACED: Final = ".displaced-"
"""A machine without a name is kept as its last name, one of these, and a time. No node's name has a dot. A displaced
machine gets its facts back if it returns, as when a wrong edit is undone. A retired one does not."""


def is_set_aside(name: str) -> bool:
    return _RETIRED in name or _DISPLACED in name


class Belongings:
    """Recognises renamed, replaced and retired machines in a new inventory, and moves their stored state."""

    def __init__(self, store: Store, memory: Memory, keys: HostKeyFile) -> None:
        self._store = store
        self._memory = memory
        self._keys = keys
        self._machines: dict[str, Machine] = {}

    async def follow(self, inventory: Inventory, in_use: Inventory) -> bool:
        """Apply the renames of an inventory that was just read. `in_use` still has the old entries of nodes in
        operations. Return whether the journal's facts have moved, and must be restored."""
        before = await self._known_machines(inventory)
        now = machines_of(inventory)
        moves, doubts = self._decide(before, now, in_use)

        # The inventory is applied again when the operations on these nodes have ended.
        waiting = _waiting(moves, now, in_use)
        moves = {old: new for old, new in moves.items() if old not in waiting}
        now = {name: machine for name, machine in now.items() if name not in waiting}
        now |= {name: before[name] for name in waiting & before.keys()}

        with contextlib.suppress(CommandError):  # each login to a node reports it
            await self._keys.follow(moves, now)
        self._move_facts(moves)
        self._record_machines(before, now, moves)
        for name in self._memory.under(DOUBT).keys() & names_in(moves):
            self._memory.put(DOUBT + name, b"")  # a move is proven
        for name, old in doubts.items():
            self._memory.put(DOUBT + name, old.encode())
        returned = {name for name, machine in before.items() if machine.absent}
        self._reset_states(now.keys() & (names_in(moves) | returned))
        await self._record_folders(inventory, now.keys() - waiting)
        return bool(moves)

    def owners(self) -> Owners:
        """Return what shows whose a folder is."""
        return Owners(self.marks_of, self._keys.keys, self._fingerprints_of, lambda name: not is_set_aside(name))

    def marks_of(self, node: str) -> frozenset[str]:
        return self._machines.get(node, Machine()).of(*HARDWARE)

    def name_here(self, name: str, marks: frozenset[str]) -> str:
        """Return our name for a machine that another engine has described, perhaps with an older inventory."""
        if not marks or marks == self.marks_of(name):
            return name
        return identify({name: Machine(marks)}, self._machines).renamed.get(name, name)

    async def _known_machines(self, inventory: Inventory) -> dict[str, Machine]:
        """Return what the names stood for. For machines that a new journal has never seen, the site's files are
        used."""
        known = self._memory.read(MACHINE, _MACHINES, Machine())
        in_files = list((await asyncio.to_thread(machines_that_left_the_flake, inventory)).items())
        with contextlib.suppress(CommandError):  # each login to a node reports it
            in_files += [(name, Machine(marks)) for name, marks in self._keys.machines().items()]
        unknown = inventory.nodes.keys() - known.keys()
        in_files += (await asyncio.to_thread(machines_of_other_entries, inventory, unknown)).items()
        known_marks = {mark for machine in known.values() for mark in machine.marks}
        due = due_moves(self._memory.get(DUE_MOVES))
        for name, machine in in_files:
            is_new_name = name not in known and name not in due
            if is_new_name and machine.marks and known_marks.isdisjoint(machine.of("mac", "bmc")):
                known[name] = machine
                known_marks |= machine.marks
        return known

    def _decide(
        self, before: Mapping[str, Machine], now: Mapping[str, Machine], in_use: Inventory
    ) -> tuple[dict[str, str], dict[str, str]]:
        """Return the new name of each machine that has lost its name, and the doubts."""
        lifecycles = self._memory.read(LIFECYCLE, _LIFECYCLES, _NEW)
        gone = lifecycles.keys() - now.keys() - in_use.nodes.keys()
        retired = {name for name in gone if lifecycles[name].lifecycle is Lifecycle.RETIRED}
        may_return = {name: each for name, each in before.items() if name not in retired and _RETIRED not in name}
        found = identify(may_return, now)
        moment = time.time_ns()
        moves = dict(found.renamed)
        moves |= {name: f"{name}{_DISPLACED}{moment}" for name in found.displaced}
        moves |= {name: f"{name}{_RETIRED}{moment}" for name in retired}
        return moves, {name: old for name, old in found.doubts.items() if not is_set_aside(old)}

    def _move_facts(self, moves: Mapping[str, str]) -> None:
        if not moves:
            return
        keys = {}
        for old, new in moves.items():
            keys[MACHINE + old] = MACHINE + new
            keys |= {_key(prefix, old): _key(prefix, new) for prefix in _FOLLOWING}
        self._memory.rename(keys)
        due = followed_by(due_moves(self._memory.get(DUE_MOVES)), moves)
        self._memory.put(DUE_MOVES, msgspec.msgpack.encode(due))

    def _record_machines(
        self, before: Mapping[str, Machine], now: Mapping[str, Machine], moves: Mapping[str, str]
    ) -> None:
        self._machines = {moves.get(name, name): Machine(each.marks, absent=True) for name, each in before.items()}
        self._machines.update(now)
        for name, machine in self._machines.items():
            self._memory.put(MACHINE + name, msgspec.msgpack.encode(machine))

    def _fingerprints_of(self, name: str) -> frozenset[str]:
        return frozenset((self._memory.get(_key(FOLDERS, name)) or b"").decode(errors="replace").split())

    async def _record_folders(self, inventory: Inventory, nodes: set[str]) -> None:
        """Note the fingerprints of the folders that are where they belong."""
        settled = nodes - names_in(due_moves(self._memory.get(DUE_MOVES)))
        found = await asyncio.to_thread(fingerprints, inventory, settled)
        owners = {each: name for name in self._memory.under(FOLDERS) for each in self._fingerprints_of(name)}
        for name, prints in found.items():
            # A person may move the folders first, and edit the inventory later.
            if all(owners.get(each, name) == name for each in prints):
                self._memory.put(FOLDERS + name, " ".join(sorted(prints)).encode())

    def _reset_states(self, nodes: set[str]) -> None:
        """Drop what the clients were told of the machines that had these names."""
        lifecycles = self._memory.read(LIFECYCLE, _LIFECYCLES, _NEW)
        for name in nodes:
            for payload in (NotesChanged(()), LockChanged(None), lifecycles.get(name, _NEW)):
                self._store.tell(name, "journal", payload)


def _key(prefix: str, name: str) -> str:
    """Return the journal's key of a fact. Those who read all facts under a prefix must find only nodes there."""
    return f"aside:{prefix}{name}" if is_set_aside(name) else prefix + name


def _waiting(moves: Mapping[str, str], now: Mapping[str, Machine], in_use: Inventory) -> set[str]:
    """Return the names that an operation still uses for their old machines, and those that move together with them."""
    waiting = {name for name in in_use.nodes if machine_of(name, in_use) != now.get(name)}
    while True:
        linked = names_in({old: new for old, new in moves.items() if old in waiting or new in waiting})
        if linked <= waiting:
            return waiting
        waiting |= linked
