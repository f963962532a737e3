"""The health of the machines themselves, with or without services.

Their errors are stored, because only a new reading ends one. A restart of the engine or a silent BMC does not.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

import msgspec

from plasmatui.engine.health.facts import is_member, is_out
from plasmatui.engine.health.power_loss import PowerLoss
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.journal.memory import Memory
from plasmatui.model.event import FindingCleared, FindingRaised, HealthSeen
from plasmatui.model.findings import FINDINGS
from plasmatui.model.health import ANSWERED, LOGIN_LOST, MACHINE_FINDINGS, POWER_LOST, health_of, machine_findings
from plasmatui.model.node import Finding, NodeState
from plasmatui.model.words import Health, Power, Severity

FOUND: Final = "findings:"
LOGGED_IN: Final = "logged-in:"
"""Journal key prefixes, before a node's name: its errors, and that its installed system has accepted a login."""

OUTDATED: Final = 3600.0
"""Seconds after which the reading of a system no longer shows that it is well."""

SOURCE: Final = "health"
_DECODER: Final = msgspec.msgpack.Decoder(tuple[Finding, ...])


def _errors(state: NodeState) -> tuple[Finding, ...]:
    return tuple(each for each in machine_findings(state) if each.severity is Severity.ERROR)


class Machines:
    """See the module."""

    def __init__(self, store: Store, inventory: Callable[[], Inventory], memory: Memory) -> None:
        self._store = store
        self._inventory = inventory
        self._memory = memory
        self._power_loss = PowerLoss(store, memory)

    def recall(self) -> None:
        """Show the stored findings without announcing them again: at the start, and after a rename."""
        stored = self._memory.read(FOUND, _DECODER, ())
        for node, state in self._store.states.items():
            if (findings := stored.get(node, ())) != _errors(state):
                for id_ in MACHINE_FINDINGS:
                    self._store.tell(node, SOURCE, FindingCleared(id_))
                self._store.recall_boot(node, state.stage, findings)

    def report(self, node: str, id_: str, evidence: tuple[str, ...], parts: tuple[str, ...] = ()) -> None:
        """Raise or update a finding. Without evidence, end it."""
        state = self._store.states.get(node)
        if state is None or not (evidence or state.finding(id_)):
            return
        kind = FINDINGS[id_]
        finding = Finding(id_, kind.severity, kind.cause, kind.remedy, time.time(), evidence, parts)
        self._store.tell(node, SOURCE, FindingRaised(finding) if evidence else FindingCleared(id_))
        self._memory.put(FOUND + node, msgspec.msgpack.encode(_errors(self._store.states[node])))

    def logged_in(self, node: str) -> None:
        self._memory.put(LOGGED_IN + node, b"1")
        self.report(node, POWER_LOST, ())  # its BMC may be gone for good

    def should_run(self, state: NodeState, signs: tuple[str, ...] = (LOGGED_IN,)) -> bool:
        """Whether a node's installed system should be up. `signs`: the facts that show that it has one, if plasmatui
        has not installed it."""
        seen = any(self._memory.get(sign + state.name) for sign in signs)
        away = state.booted_installer or state.runs_installer or self._power_loss.is_ordered(state.name)
        return is_member(state, 0.0 if seen else None) and not away and not is_out(state, self._store.operations)

    def judge_all(self) -> None:
        for node in self._store.nodes:
            self.judge(node)

    def judge(self, node: str) -> None:
        """Draw the conclusions from what is known of a node. Nothing is asked."""
        state = self._store.states[node]
        power, profile = state.power.value, self._inventory().profiles.get(self._store.nodes[node].profile)
        has_services = profile is not None and bool(profile.services)
        answers = has_services and state.health is not Health.UNKNOWN
        self._power_loss.observe(state)
        if power is Power.ON or answers or not self.should_run(state, (LOGGED_IN, ANSWERED)):
            self.report(node, POWER_LOST, ())
        elif power is Power.OFF and not state.operation:
            self.report(node, POWER_LOST, ("it is off, and no order of this engine switched it off",))
        if state.finding(LOGIN_LOST) and (power is Power.OFF or not self.should_run(state)):
            self.report(node, LOGIN_LOST, ())
        if not has_services and (health := self._health(self._store.states[node])) is not state.health:
            self._store.tell(node, SOURCE, HealthSeen(health))

    def _health(self, state: NodeState) -> Health:
        if state.power.value is Power.OFF or not self.should_run(state):
            return Health.UNKNOWN
        system = self._store.systems.get(state.name)
        oldest = max(time.time() - OUTDATED, state.stage.begin if state.stage else 0.0)
        is_read = system is not None and not system.problem and system.at >= oldest
        return health_of(machine_findings(state)) if is_read or state.finding(LOGIN_LOST) else Health.UNKNOWN
