"""Sums over all nodes, for the top line and the box of health. Only a node that has changed is judged again."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

import msgspec

from plasmatui.model.facts import SystemKind, WorkloadFacts
from plasmatui.model.health import DISK_FULL, PART_SILENCED, NodeServices
from plasmatui.model.judgement import judge
from plasmatui.model.node import NodeState
from plasmatui.model.parts import Verdict
from plasmatui.model.words import Health, Lifecycle, Power
from plasmatui.report.conditions import BROKEN_CONDITIONS, BUSY_CONDITIONS, Condition, NodeActivity, condition_of
from plasmatui.report.system_labels import revision_of
from plasmatui.ui.state.store import Store

_OURS = (SystemKind.NIXOS, SystemKind.INSTALLER)


class _Share(msgspec.Struct, frozen=True):
    """What one node adds to the counters. `revisions` has its revision of NixOS, if it has one."""

    condition: Condition
    services: tuple[Health, ...]
    revisions: tuple[str, ...]


class Tally:
    """Attributes:
    conditions: of each node. counts: the nodes in each condition.
    services: those that should answer, by their status. revisions: the nodes that run each revision of NixOS.
    unread: the nodes that may run a system which no login has read. foreign: those that run no NixOS.
    lively: the nodes whose consoles are worth a look. silenced: those with a silenced fault.
    out_of_space: those that count as needing a part only because a file system or pool is full.
    workloads: by node, its part in each cluster that says whether it is ready.
    """

    def __init__(self) -> None:
        self.conditions: dict[str, Condition] = {}
        self.counts = Counter[Condition]()
        self.services = Counter[Health]()
        self.revisions = Counter[str]()
        self.unread: set[str] = set()
        self.foreign: set[str] = set()
        self.lively: set[str] = set()
        self.silenced: set[str] = set()
        self.out_of_space: set[str] = set()
        self.workloads: dict[str, list[WorkloadFacts]] = {}
        self._seen: dict[str, tuple[NodeState | None, NodeActivity | None, NodeServices | None]] = {}
        self._shares: dict[str, _Share] = {}

    def update(self, store: Store, works: Mapping[str, NodeActivity]) -> None:
        """The store's values are immutable, so one that is still the same object has not changed."""
        for name in self._seen.keys() - store.nodes.keys():
            self._remove(name)
        for name in store.nodes:
            state, work, services = store.states.get(name), works.get(name), store.services.get(name)
            seen = self._seen.get(name)
            if seen is not None:
                if seen[0] is state and seen[2] is services and (seen[1] is work or _is_same_row(seen[1], work)):
                    continue
                self._remove(name)
            self._seen[name] = (state, work, services)
            self._add(store.state(name), work, services)

    def _add(self, state: NodeState, work: NodeActivity | None, services: NodeServices | None) -> None:
        name, system, revision = state.name, state.facts.system, revision_of(state)
        is_nixos = system is not None and system.kind is SystemKind.NIXOS
        condition = self.conditions[name] = condition_of(state, work)
        share = _Share(
            condition, _expected_services(state, work, services), (revision,) if is_nixos and revision else ()
        )
        self._shares[name] = share
        self._count(share, 1)
        if not revision and _may_run_a_system(state):
            self.unread.add(name)
        if system is not None and system.kind not in _OURS:
            self.foreign.add(name)
        if condition in BUSY_CONDITIONS or (condition in BROKEN_CONDITIONS and shows_stopped_boot(state)):
            self.lively.add(name)
        if state.findings and state.finding(PART_SILENCED):
            self.silenced.add(name)
        if condition is Condition.NEEDS_PART and _only_lacks_space(state):
            self.out_of_space.add(name)
        if workloads := [each for each in state.facts.workloads if each.ready is not None]:
            self.workloads[name] = workloads

    def _remove(self, name: str) -> None:
        del self._seen[name], self.conditions[name]
        self._count(self._shares.pop(name), -1)
        for names in (self.unread, self.foreign, self.lively, self.silenced, self.out_of_space):
            names.discard(name)
        self.workloads.pop(name, None)

    def _count(self, share: _Share, sign: int) -> None:
        self.counts[share.condition] += sign
        for status in share.services:
            self.services[status] += sign
        for revision in share.revisions:
            self.revisions[revision] += sign


def _only_lacks_space(state: NodeState) -> bool:
    return all(fault.finding.id == DISK_FULL for fault in judge(state).faults if fault.verdict is Verdict.NEEDS_PART)


def _is_same_row(before: NodeActivity | None, work: NodeActivity | None) -> bool:
    """The times of an operation's other nodes change often, and no sum depends on them."""
    if before is None or work is None:
        return False
    return before.node is work.node and before.held == work.held


def shows_stopped_boot(state: NodeState) -> bool:
    """Return whether a machine's console shows where its boot has stopped."""
    return state.power.value is Power.ON and state.stage is not None and state.stage.outcome == "stopped"


def _may_run_a_system(state: NodeState) -> bool:
    if state.power.value is Power.OFF or state.runs_installer or judge(state).verdict is Verdict.DOWN:
        return False
    return state.holds_system or (state.power.value is Power.ON and state.stage is None)


def _expected_services(state: NodeState, work: NodeActivity | None, node: NodeServices | None) -> tuple[Health, ...]:
    """Return the status of each service that should answer. Those of a machine that is off, drained or being installed
    need not."""
    missed = {finding.id for finding in state.findings}
    changing = work is not None and not (work.node.state.ended or work.installs or work.boots)
    serves = state.health is not Health.UNKNOWN or (
        (changing or state.lifecycle is Lifecycle.INSTALLED) and state.power.value is not Power.OFF
    )
    return tuple(
        each.status
        for each in (node.services if node is not None else ())
        if each.askable and (each.status is not Health.UNKNOWN or serves or each.finding in missed)
    )
