"""The health of the machines themselves, with or without services.

Their errors are stored, because only a new reading ends one. A restart of the engine or an unreachable BMC does not.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from typing import Final

import msgspec
from msgspec.structs import replace

from plasmatui.engine.health.activity import ActivityReadings
from plasmatui.engine.health.change_probes import Probes
from plasmatui.engine.health.check_crashes import CheckGuard
from plasmatui.engine.health.expected_state import LOGGED_IN as LOGGED_IN  # released under this module
from plasmatui.engine.health.expected_state import Expectations, disrupts_machine
from plasmatui.engine.health.life_signs import LifeSignWatch
from plasmatui.engine.health.missed_updates import MissedUpdates
from plasmatui.engine.health.part_faults import NodeParts, findings_of, from_earlier_version, with_reading
from plasmatui.engine.health.repair_attempts import Attempts
from plasmatui.engine.health.restart_monitor import Restarts
from plasmatui.engine.health.switch_ports import SwitchPorts
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.journal.memory import Memory
from plasmatui.model.event import FindingCleared, FindingRaised, HealthSeen
from plasmatui.model.evidence import accepts_login, is_cordoned, unless_future
from plasmatui.model.facts import SystemKind
from plasmatui.model.findings import FINDINGS
from plasmatui.model.health import (
    ANSWERED,
    IN_INSTALLER,
    LOGIN_LOST,
    MISSED_UPDATE,
    NODE_DOWN,
    POWER_LOST,
    SOURCE_UNREADABLE,
    health_of,
    machine_findings,
)
from plasmatui.model.node import Finding, NodeState
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.parts import Part, PartFault, PartKind, Reading
from plasmatui.model.words import INSTALLED, Health, OperationState, Power, Severity
from plasmatui.operations.health_gate.known_faults import PARTS as PARTS  # released under this module
from plasmatui.operations.recover.migration_risk import note_working
from plasmatui.operations.runner.plan_contract import WIPED
from plasmatui.text import clean_line

FOUND: Final = "findings:"
"""Journal key prefix, before a node's name: its errors."""

FAILED_READINGS: Final = 3
"""Readings in a row after which a source may count as unreadable."""

CRASHING_FOR: Final = 110.0
"""Seconds for which a check may crash before that is a fault."""

OUTDATED: Final = 3600.0
"""Seconds after which the reading of a system no longer shows that it is healthy."""

POWER_CYCLE: Final = 60.0
"""Seconds after a cancel for which a machine may be off only because the operation's power cycle has not ended.
IPMI 2.0 (28.3, 28.9) asks for a pause of at least a second, and lets a site set up to 255. A minute is our choice."""

SOURCE: Final = "health"
_DECODER: Final = msgspec.msgpack.Decoder(tuple[Finding, ...])
_PARTS_DECODER: Final = msgspec.msgpack.Decoder(NodeParts)


def _errors(state: NodeState) -> tuple[Finding, ...]:
    return tuple(each for each in machine_findings(state) if each.severity is Severity.ERROR)


@dataclass
class _Failures:
    """Readings of one source that have failed in a row. `since`: monotonic seconds."""

    since: float
    count: int = 0


class Machines:
    """Combines the readings of all monitors into each node's findings, and stores its errors."""

    def __init__(self, store: Store, inventory: Callable[[], Inventory], memory: Memory) -> None:
        self._store = store
        self._inventory = inventory
        self._memory = memory
        self.expectations = Expectations(store, memory)
        self.restarts = Restarts(store, memory)
        self.restarts.on_cause = self.judge
        self.switch_ports = SwitchPorts(store, memory)
        self.activity = ActivityReadings()
        self.probes = Probes(inventory)
        self.probes.on_activity = self.activity.take_system
        self.missed_updates = MissedUpdates(store, memory)
        self._attempts = Attempts(store, memory)
        self.signs = LifeSignWatch(store, memory, self.services_answer)
        self.signs.can_unlock = self._can_unlock
        self.signs.has_unread_boot = self._has_unread_boot
        self._attempts.was_read_since = self._was_read_since
        self._attempts.read_soon = lambda node: self.signs.read_soon(node)
        self._services_read: dict[str, float] = {}  # Unix seconds
        self._read_boots: dict[str, str] = {}  # boot ids
        store.on_row.append(self._on_row)
        self._failures: dict[tuple[str, str], _Failures] = {}
        self._cycling_until: dict[str, float] = {}  # monotonic seconds

    def recall(self) -> None:
        """Show the stored findings without announcing them again: at the start, and after a rename."""
        self._attempts.recall()
        self.switch_ports.recall()
        stored = self._memory.read(FOUND, _DECODER, ())
        for node, state in self._store.states.items():
            errors = stored.get(node, ())
            earlier = tuple(from_earlier_version(errors))
            if earlier:
                self._keep(node, replace(self.parts(node), faults=earlier))
            if errors != _errors(state):
                for finding in machine_findings(state):
                    self._store.tell(node, SOURCE, FindingCleared(finding.id))
                self._store.recall_boot(node, state.stage, (*errors, *self._findings_of_parts(node).values()))
            self._show_parts(node)

    def parts(self, node: str) -> NodeParts:
        return self._memory.read_one(PARTS + node, _PARTS_DECODER.decode, NodeParts()) or NodeParts()

    def installation(self, node: str) -> str:
        """Return a word that changes whenever an operation wipes the node."""
        return (self._memory.get(WIPED + node) or b"").decode(errors="replace")

    def _can_unlock(self, node: str) -> bool:
        from plasmatui.operations.disk_unlock.unattended_unlock import can_unlock

        return can_unlock(self._inventory(), node)

    def has_logged_in(self, node: str) -> bool:
        return bool(self._memory.get(LOGGED_IN + node))

    def _keep(self, node: str, parts: NodeParts) -> None:
        if parts != self.parts(node):
            self._memory.put(PARTS + node, msgspec.msgpack.encode(parts))

    def take(self, node: str, known: NodeParts, readings: Iterable[Reading], patience: float) -> None:
        """Add readings to what is `known` of a node. `patience`: seconds for which a source may be unreadable."""
        now = time.time()
        for reading in readings:
            known = with_reading(known, self._with_source(node, reading, patience), now)
        self._keep(node, known)
        self._show_parts(node)

    def guard(self, check: str) -> CheckGuard:
        """Return the error boundary for the periodic check of this name."""
        return CheckGuard(check, self._take_check)

    def _take_check(self, node: str, reading: Reading) -> None:
        state = self._store.states.get(node)
        if state is None:
            return
        is_reported = any(reading.source in finding.parts for finding in state.findings)
        if reading.problem or is_reported or (node, reading.source) in self._failures:
            self.take(node, self.parts(node), (reading,), CRASHING_FOR)
            self.judge(node)

    def _with_source(self, node: str, reading: Reading, patience: float) -> Reading:
        """Return the reading with the health of its source. A source is a part too, which fails by staying
        unreadable."""
        if not reading.problem:
            self._failures.pop((node, reading.source), None)
            return replace(reading, well=reading.well | {reading.source})
        failures = self._failures.setdefault((node, reading.source), _Failures(time.monotonic()))
        failures.count += 1
        if failures.count < FAILED_READINGS or time.monotonic() - failures.since < patience:
            return reading
        text = clean_line(f"{reading.source}: {reading.problem}", 400)
        fault = PartFault(SOURCE_UNREADABLE, Part(reading.source, PartKind.SOURCE, is_check=reading.is_check), text)
        return replace(reading, faults=(*reading.faults, fault))

    def _findings_of_parts(self, node: str) -> dict[str, Finding]:
        return findings_of(self.parts(node).faults, self._inventory().ignore_sensors.get(node, ()))

    def _show_parts(self, node: str) -> None:
        findings = self._findings_of_parts(node)
        for before in self._store.states[node].findings:
            if before.parts and before.id not in findings:
                known = self.parts(node)
                unrepaired = {*known.removed, *(fault.part.name for fault in known.faults)}
                self._tell(node, FindingCleared(before.id, repaired=unrepaired.isdisjoint(before.parts)))
        for finding in findings.values():
            self._tell(node, FindingRaised(finding))

    def report(
        self, node: str, id_: str, evidence: tuple[str, ...], subject: Part | None = None, *, operation: int = 0
    ) -> None:
        """Raise or update a finding about a node as a whole. Without evidence, end it."""
        state = self._store.states.get(node)
        if state is None:
            return
        before = state.finding(id_)
        subjects = () if subject is None else (subject,)
        if not evidence:
            if before is not None:
                self._tell(node, FindingCleared(id_, repaired=not self.is_away(state)))
        elif before is None or (before.evidence, before.subjects) != (evidence, subjects):
            kind = FINDINGS[id_]
            finding = Finding(id_, kind.severity, kind.cause, kind.remedy, time.time(), evidence, subjects=subjects)
            self._tell(node, FindingRaised(msgspec.structs.replace(finding, operation=operation)))

    def _tell(self, node: str, payload: FindingRaised | FindingCleared) -> None:
        self._store.tell(node, SOURCE, payload)
        self._memory.put(FOUND + node, msgspec.msgpack.encode(_errors(self._store.states[node])))

    def logged_in(self, node: str) -> None:
        self._memory.put(LOGGED_IN + node, b"1")
        if (system := self._store.states[node].facts.system) is not None:
            self._read_boots[node] = system.boot_id
        self.expectations.system_seen(node)
        for id_ in (LOGIN_LOST, NODE_DOWN, POWER_LOST):  # its BMC may be gone for good
            self.report(node, id_, ())

    def services_read(self, node: str, working: Collection[str]) -> None:
        """Note a check of a node's services whose findings have been published."""
        self._services_read[node] = time.time()
        note_working(self._store.states[node], working, self._memory)

    def _was_read_since(self, state: NodeState, since: float) -> bool:
        system = self._store.systems.get(state.name)
        has_read_system = system is not None and not system.problem and system.at >= since
        has_read_services = self._services_read.get(state.name, 0.0) >= since
        expects_services = self.has_services(state.name) and bool(self._memory.get(ANSWERED + state.name))
        return (has_read_system or not self.expects_login(state)) and (has_read_services or not expects_services)

    def _has_unread_boot(self, state: NodeState) -> bool:
        """Whether an operation has seen a boot whose storage and units monitoring has not read. A disk that is
        unlocked by hand is locked again in it."""
        system = state.facts.system
        if system is None or system.kind is SystemKind.INSTALLER or not accepts_login(state):
            return False
        last_read = self._read_boots.get(state.name) or self.parts(state.name).boot_id
        if not last_read:  # an engine without listeners reads no node, unless a step would start its services
            return state.holds_system and is_cordoned(state)
        return last_read != system.boot_id

    def has_services(self, node: str) -> bool:
        profile = self._inventory().profiles.get(self._store.nodes[node].profile)
        return profile is not None and bool(profile.services)

    def services_answer(self, state: NodeState) -> bool:
        """Whether a service shows that the machine runs. A cluster that misses its node does not."""
        known = self._store.services.get(state.name)
        missed = {each.service for each in state.facts.workloads if not each.ready}
        services = known.services if known is not None else ()
        return any(each.status is not Health.UNKNOWN and each.service not in missed for each in services)

    def is_away(self, state: NodeState) -> bool:
        """Whether no answer is expected of a node's system, or another finding says why it gives none."""
        has_other_finding = state.power.value is Power.OFF or state.runs_installer
        return has_other_finding or not self.expectations.of(state).runs_system

    def expects_login(self, state: NodeState) -> bool:
        """Whether a failed login is a fault. Of a node that was found running, only the services may be known."""
        has_logged_in = state.lifecycle in INSTALLED or bool(self._memory.get(LOGGED_IN + state.name))
        return has_logged_in and not self.is_away(state)

    def _on_row(self, _: OperationRecord, row: NodeRecord) -> None:
        """Update a node's findings when its operation ends. An operation that has ended excuses nothing, and its own
        logins count as readings."""
        state = self._store.states.get(row.node)
        if state is None or not row.state.ended:
            return
        if row.state is OperationState.CANCELLED and disrupts_machine(row):
            self._cycling_until[row.node] = time.monotonic() + POWER_CYCLE
        needs_step = row.state is not OperationState.DONE and self._has_unread_boot(state)
        if needs_step or state.units_down.stopped:  # the operation may have started those again
            self.signs.read_soon(row.node)
        system = state.facts.system
        if system is not None and system.kind is not SystemKind.INSTALLER:
            for finding in filter(None, map(state.finding, (LOGIN_LOST, NODE_DOWN))):
                if system.at > max([finding.since, *(part.read for part in finding.subjects)]):
                    self.report(row.node, finding.id, ())
        self.judge(row.node)

    def judge_all(self) -> None:
        for node in self._store.nodes:
            self.judge(node)

    def judge(self, node: str) -> None:
        """Update a node's findings and health from what is known of it. Nothing is asked."""
        state = self._store.states[node]
        self.expectations.observe(state)
        if not self.expectations.of(state).is_changing:  # its faults stay until the operation has ended
            self._compare(state)
        for id_, evidence in self.restarts.findings(node).items():
            self.report(node, id_, evidence)
        missed = self.missed_updates.missed_by(state)
        self.report(node, MISSED_UPDATE, (f"it was skipped by update {missed}",) if missed else (), operation=missed)
        self.signs.observe(node)
        self._attempts.observe(self._store.states[node])
        if not self.has_services(node) and (health := self._health(self._store.states[node])) is not state.health:
            self._store.tell(node, SOURCE, HealthSeen(health))

    def _compare(self, state: NodeState) -> None:
        """Compare a node's power and boot with what is expected of it."""
        node = state.name
        power = state.power.value
        should_run = self.expectations.of(state).runs_system
        is_serving = self.has_services(node) and state.health is not Health.UNKNOWN
        if power is Power.ON or is_serving or not should_run:
            self.report(node, POWER_LOST, ())
        elif power is Power.OFF and time.monotonic() >= self._cycling_until.get(node, 0.0):
            reason = () if state.why_off is None else (state.why_off.sentence(),)
            self.report(node, POWER_LOST, ("it is off, and no operation of this engine switched it off", *reason))
        if should_run and state.in_rescue and not self.services_answer(state):
            self.report(node, IN_INSTALLER, ("its last boot ended in an installer",))
        else:
            self.report(node, IN_INSTALLER, ())
        if state.finding(LOGIN_LOST) and not self.expects_login(state):
            self.report(node, LOGIN_LOST, ())
        if state.finding(NODE_DOWN) and (self.is_away(state) or self.services_answer(state)):
            self.report(node, NODE_DOWN, ())

    def _health(self, state: NodeState) -> Health:
        if not self.expects_login(state):
            return Health.UNKNOWN
        system = self._store.systems.get(state.name)
        now = time.time()
        oldest = max(now - OUTDATED, unless_future(state.stage.begin, now) if state.stage else 0.0)
        is_read = system is not None and not system.problem and system.at >= oldest
        is_lost = state.finding(LOGIN_LOST) or state.finding(NODE_DOWN)
        return health_of(machine_findings(state)) if is_read or is_lost else Health.UNKNOWN
