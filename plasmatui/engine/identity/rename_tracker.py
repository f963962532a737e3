"""Keep a machine's stored state attached to it when its node is renamed: notes, lock, host key and other facts.

That state follows a rename as soon as the inventory is read, since a lock must hold under the new name. Nothing in the
site's folder changes here. Folder moves are only recorded, for `node_folder_mover.py`.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Mapping
from typing import Final

import msgspec

from plasmatui.engine.alerts.scheduler import NOTIFIED_KEY_PREFIX
from plasmatui.engine.health.expected_state import (
    LOGGED_IN_KEY_PREFIX,
    REBOOT_COMMAND_KEY_PREFIX,
    RESCUE_KEY_PREFIX,
    STAGED_KEY_PREFIX,
    SWITCHED_OFF_KEY_PREFIX,
)
from plasmatui.engine.health.life_signs import LAST_SCREEN_KEY_PREFIX
from plasmatui.engine.health.machine_findings import FINDINGS_KEY_PREFIX
from plasmatui.engine.health.missed_updates import SKIPPED_KEY_PREFIX
from plasmatui.engine.health.pending_disruptions import PENDING_DISRUPTION_KEY_PREFIX
from plasmatui.engine.health.repair_attempts import ATTEMPTS_KEY_PREFIX
from plasmatui.engine.health.stored_switch_ports import SWITCH_PORTS_KEY_PREFIX
from plasmatui.engine.health.unplanned_restarts import RESTARTS_KEY_PREFIX
from plasmatui.engine.health.why_off import POWER_HISTORY_KEY_PREFIX
from plasmatui.engine.identity.folder_moves import (
    MachineLookup,
    folder_fingerprints,
    machines_that_left_the_flake,
    replaced_machines_in_flake,
)
from plasmatui.engine.identity.known_machines import ACCEPTED_KEY_PREFIX
from plasmatui.engine.operations.failed_operations import rename_failed_nodes
from plasmatui.engine.operations.lifecycles import ADOPTED_KEY_PREFIX
from plasmatui.engine.process.previous_engine import LIFECYCLE_KEY_PREFIX
from plasmatui.engine.state.installed_system_flag import HOLDS_SYSTEM_KEY_PREFIX
from plasmatui.engine.state.notes_and_locks import LOCK_KEY_PREFIX, NOTES_KEY_PREFIX, UNSHARED_LOCK_KEY_PREFIX
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.renames import HARDWARE, Machine, identify, machine_of, machines_of
from plasmatui.journal.memory import JournalKeyValueStore
from plasmatui.model.command import CommandError
from plasmatui.model.event import LifecycleChanged, LockChanged, NotesChanged
from plasmatui.model.health import ANSWERED
from plasmatui.model.words import Lifecycle
from plasmatui.operations.health_gate.baseline_from_monitoring import PARTS_KEY_PREFIX
from plasmatui.operations.recover.once_healthy_services import ONCE_HEALTHY_SERVICES_KEY_PREFIX
from plasmatui.operations.runner.journal_keys import (
    STOPPED_DEPENDENTS_KEY_PREFIX,
    UNPROVEN_LOGIN_KEY_PREFIX,
    VIRTUAL_CD_KEY_PREFIX,
)
from plasmatui.operations.runner.node_in_use import SERVICE_COUNT_KEY_PREFIX
from plasmatui.operations.runner.pending_renames_record import (
    PENDING_MOVES_KEY,
    combine_moves,
    decode_pending_moves,
    old_and_new_names,
)
from plasmatui.operations.runner.plan_assumptions import WIPED_KEY_PREFIX
from plasmatui.operations.update.known_generations import GENERATIONS_KEY_PREFIX
from plasmatui.remote.installed_host_keys import HostKeyFile

MACHINE_KEY_PREFIX: Final = "machine:"
MACHINE_DOUBT_KEY_PREFIX: Final = "machine-doubt:"
"""Journal key prefixes, each followed by a node's name: for the machine that the name stands for, and for an unproven
rename or hardware change (see `Identified.doubts`)."""

FOLDERS_KEY_PREFIX: Final = "folders:"
FOLDER_DOUBT_KEY_PREFIX: Final = "folder-doubt:"
"""Journal key prefixes for the fingerprints of a node's folders, and for the directories in which its folder may belong
to another machine."""

_PER_MACHINE_KEY_PREFIXES: Final = (
    NOTES_KEY_PREFIX,
    LOCK_KEY_PREFIX,
    LIFECYCLE_KEY_PREFIX,
    ACCEPTED_KEY_PREFIX,
    ADOPTED_KEY_PREFIX,
    ANSWERED,
    SWITCHED_OFF_KEY_PREFIX,
    RESCUE_KEY_PREFIX,
    STAGED_KEY_PREFIX,
    SKIPPED_KEY_PREFIX,
    REBOOT_COMMAND_KEY_PREFIX,
    LAST_SCREEN_KEY_PREFIX,
    ONCE_HEALTHY_SERVICES_KEY_PREFIX,
    RESTARTS_KEY_PREFIX,
    ATTEMPTS_KEY_PREFIX,
    FINDINGS_KEY_PREFIX,
    PARTS_KEY_PREFIX,
    POWER_HISTORY_KEY_PREFIX,
    SWITCH_PORTS_KEY_PREFIX,
    LOGGED_IN_KEY_PREFIX,
    NOTIFIED_KEY_PREFIX,
    HOLDS_SYSTEM_KEY_PREFIX,
    GENERATIONS_KEY_PREFIX,
    UNSHARED_LOCK_KEY_PREFIX,
    PENDING_DISRUPTION_KEY_PREFIX,
    WIPED_KEY_PREFIX,
    SERVICE_COUNT_KEY_PREFIX,
    VIRTUAL_CD_KEY_PREFIX,
    STOPPED_DEPENDENTS_KEY_PREFIX,
    UNPROVEN_LOGIN_KEY_PREFIX,
    FOLDERS_KEY_PREFIX,
    FOLDER_DOUBT_KEY_PREFIX,
)
_MACHINE_DECODER: Final = msgspec.msgpack.Decoder(Machine)
_LIFECYCLE_DECODER: Final = msgspec.msgpack.Decoder(LifecycleChanged)
_INITIAL_LIFECYCLE: Final = LifecycleChanged(Lifecycle.ENROLLED)

_RETIRED_INFIX: Final = ".retired-"
_DISPLACED_INFIX: Final = ".displaced-"
"""Parts of the placeholder name for a machine that has lost its node name: its last name, one of these infixes, and a
timestamp. No real node name has a dot. A displaced machine gets its state back if it returns, as when a wrong edit is
undone. A retired one does not."""


def is_placeholder_name(name: str) -> bool:
    return _RETIRED_INFIX in name or _DISPLACED_INFIX in name


class RenameTracker:
    """Recognises renamed, replaced and retired machines in a new inventory, and moves their stored state."""

    def __init__(self, store: Store, memory: JournalKeyValueStore, keys: HostKeyFile) -> None:
        self._store = store
        self._memory = memory
        self._host_keys = keys
        self._machines_by_name: dict[str, Machine] = {}

    async def apply_renames(self, inventory: Inventory, in_use: Inventory) -> bool:
        """Detect the renames in a newly read `inventory`, and move the machines' stored state to their new names.

        `in_use` still has the old entries of busy nodes. Return whether any state has moved, so that the caller must
        restore it from the journal.
        """
        before = await self._previously_known_machines(inventory)
        now = machines_of(inventory)
        moves, doubts = self._find_proven_and_unsure_renames(before, now, in_use)

        # The inventory is applied again when the operations on these nodes have ended.
        waiting = _names_still_in_use(moves, now, in_use)
        moves = {old: new for old, new in moves.items() if old not in waiting}
        now = {name: machine for name, machine in now.items() if name not in waiting}
        now |= {name: before[name] for name in waiting & before.keys()}

        with contextlib.suppress(CommandError):  # each login to a node reports it
            await self._host_keys.apply_renames(moves, now)
        self._rename_journal_keys(moves)
        self._record_machines(before, now, moves)
        for name in self._memory.get_by_prefix(MACHINE_DOUBT_KEY_PREFIX).keys() & old_and_new_names(moves):
            self._memory.put(MACHINE_DOUBT_KEY_PREFIX + name, b"")  # a move is proven
        for name, old in doubts.items():
            self._memory.put(MACHINE_DOUBT_KEY_PREFIX + name, old.encode())
        returned = {name for name, machine in before.items() if machine.absent}
        self._reset_states(now.keys() & (old_and_new_names(moves) | returned))
        await self._record_folder_fingerprints(inventory, now.keys() - waiting)
        return bool(moves)

    def machine_lookup(self) -> MachineLookup:
        """Return the callbacks that identify which machine a folder belongs to."""
        return MachineLookup(
            self.hardware_ids_of,
            self._host_keys.keys_of,
            self._fingerprints_of,
            lambda name: not is_placeholder_name(name),
        )

    def hardware_ids_of(self, node: str) -> frozenset[str]:
        return self._machines_by_name.get(node, Machine()).of(*HARDWARE)

    def local_name_of(self, name: str, marks: frozenset[str]) -> str:
        """Return this engine's name for the machine that another engine calls `name`.

        The machine is identified by its hardware ids `marks`. The other engine may have an older inventory.
        """
        if not marks or marks == self.hardware_ids_of(name):
            return name
        return identify({name: Machine(marks)}, self._machines_by_name).renamed.get(name, name)

    async def _previously_known_machines(self, inventory: Inventory) -> dict[str, Machine]:
        """Return the machine that each node name stood for before this inventory.

        Machines that the journal does not know are taken from the flake and the host key file.
        """
        known = self._memory.decode_by_prefix(MACHINE_KEY_PREFIX, _MACHINE_DECODER, Machine())
        in_files = list((await asyncio.to_thread(machines_that_left_the_flake, inventory)).items())
        with contextlib.suppress(CommandError):  # each login to a node reports it
            in_files += [(name, Machine(marks)) for name, marks in self._host_keys.hardware_ids_by_name().items()]
        unknown = inventory.nodes.keys() - known.keys()
        in_files += (await asyncio.to_thread(replaced_machines_in_flake, inventory, unknown)).items()
        known_marks = {mark for machine in known.values() for mark in machine.marks}
        due = decode_pending_moves(self._memory.get(PENDING_MOVES_KEY))
        for name, machine in in_files:
            is_new_name = name not in known and name not in due
            if is_new_name and machine.marks and known_marks.isdisjoint(machine.of("mac", "bmc")):
                known[name] = machine
                known_marks |= machine.marks
        return known

    def _find_proven_and_unsure_renames(
        self, before: Mapping[str, Machine], now: Mapping[str, Machine], in_use: Inventory
    ) -> tuple[dict[str, str], dict[str, str]]:
        """Return two mappings: the proven renames, and the unproven ones (see `Identified.doubts`).

        The first has the new or placeholder name of each machine that has lost its old name.
        """
        lifecycles = self._memory.decode_by_prefix(LIFECYCLE_KEY_PREFIX, _LIFECYCLE_DECODER, _INITIAL_LIFECYCLE)
        gone = lifecycles.keys() - now.keys() - in_use.nodes.keys()
        retired = {name for name in gone if lifecycles[name].lifecycle is Lifecycle.RETIRED}
        may_return = {name: each for name, each in before.items() if name not in retired and _RETIRED_INFIX not in name}
        found = identify(may_return, now)
        moment = time.time_ns()
        moves = dict(found.renamed)
        moves |= {name: f"{name}{_DISPLACED_INFIX}{moment}" for name in found.displaced}
        moves |= {name: f"{name}{_RETIRED_INFIX}{moment}" for name in retired}
        return moves, {name: old for name, old in found.doubts.items() if not is_placeholder_name(old)}

    def _rename_journal_keys(self, moves: Mapping[str, str]) -> None:
        if not moves:
            return
        keys = {}
        for old, new in moves.items():
            keys[MACHINE_KEY_PREFIX + old] = MACHINE_KEY_PREFIX + new
            keys |= {_journal_key(prefix, old): _journal_key(prefix, new) for prefix in _PER_MACHINE_KEY_PREFIXES}
        self._memory.rename_keys(keys)
        rename_failed_nodes(moves, self._store, self._memory)
        due = combine_moves(decode_pending_moves(self._memory.get(PENDING_MOVES_KEY)), moves)
        self._memory.put(PENDING_MOVES_KEY, msgspec.msgpack.encode(due))

    def _record_machines(
        self, before: Mapping[str, Machine], now: Mapping[str, Machine], moves: Mapping[str, str]
    ) -> None:
        self._machines_by_name = {
            moves.get(name, name): Machine(each.marks, absent=True) for name, each in before.items()
        }
        self._machines_by_name.update(now)
        for name, machine in self._machines_by_name.items():
            self._memory.put(MACHINE_KEY_PREFIX + name, msgspec.msgpack.encode(machine))

    def _fingerprints_of(self, name: str) -> frozenset[str]:
        return frozenset(
            (self._memory.get(_journal_key(FOLDERS_KEY_PREFIX, name)) or b"").decode(errors="replace").split()
        )

    async def _record_folder_fingerprints(self, inventory: Inventory, nodes: set[str]) -> None:
        """Store the folder fingerprints of the `nodes` that have no pending move."""
        settled = nodes - old_and_new_names(decode_pending_moves(self._memory.get(PENDING_MOVES_KEY)))
        found = await asyncio.to_thread(folder_fingerprints, inventory, settled)
        owners = {
            each: name
            for name in self._memory.get_by_prefix(FOLDERS_KEY_PREFIX)
            for each in self._fingerprints_of(name)
        }
        for name, prints in found.items():
            # A person may move the folders first, and edit the inventory later.
            if all(owners.get(each, name) == name for each in prints):
                self._memory.put(FOLDERS_KEY_PREFIX + name, " ".join(sorted(prints)).encode())

    def _reset_states(self, nodes: set[str]) -> None:
        """Clear the published notes and locks of `nodes`, and republish their stored lifecycles.

        The reason is that these names now stand for other machines.
        """
        lifecycles = self._memory.decode_by_prefix(LIFECYCLE_KEY_PREFIX, _LIFECYCLE_DECODER, _INITIAL_LIFECYCLE)
        for name in nodes:
            for payload in (NotesChanged(()), LockChanged(None), lifecycles.get(name, _INITIAL_LIFECYCLE)):
                self._store.apply_event(name, "journal", payload)


def _journal_key(prefix: str, name: str) -> str:
    """Return the journal key for `prefix` and `name`.

    A placeholder name also gets "aside:" in front, so that a scan of `prefix` finds only real nodes.
    """
    return f"aside:{prefix}{name}" if is_placeholder_name(name) else prefix + name


def _names_still_in_use(moves: Mapping[str, str], now: Mapping[str, Machine], in_use: Inventory) -> set[str]:
    """Return the names whose rename must wait.

    These are the names that an operation still uses for their old machines, and the names linked to them by `moves`.
    """
    waiting = {name for name in in_use.nodes if machine_of(name, in_use) != now.get(name)}
    while True:
        linked = old_and_new_names({old: new for old, new in moves.items() if old in waiting or new in waiting})
        if linked <= waiting:
            return waiting
        waiting |= linked
