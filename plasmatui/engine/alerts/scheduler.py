"""Compare what is wrong now with what the messages so far have said, and decide when the difference is sent."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

import msgspec
from msgspec.structs import replace

from plasmatui.engine.alerts.same_disk import repeats
from plasmatui.engine.health.expected_state import Expected
from plasmatui.engine.health.machine_monitor import Machines
from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.evidence import NETWORK_ATTEMPT
from plasmatui.model.failed import ERRORS_WITH_JOURNAL
from plasmatui.model.health import (
    DISK_FULL,
    FILE_SYSTEM_FAILED,
    IN_INSTALLER,
    LOGIN_LOST,
    MIRROR_DEGRADED,
    NODE_DOWN,
    POWER_LOST,
    RESTARTED,
    STORAGE_MISSING,
    UNIT_FAILED,
    UNIT_WARNING,
)
from plasmatui.model.judgement import Fault, boot_fault, is_up, judge
from plasmatui.model.node import NodeState
from plasmatui.model.parts import Verdict
from plasmatui.model.words import BmcStatus, Health, Severity
from plasmatui.report.alert_message import Ending, Subject
from plasmatui.report.problems import Source, problems

NOTIFIED: Final = "notified:"
"""Journal key prefix, before a node's name."""

QUIET: Final = 25.0
LONGEST_WAIT: Final = 90.0
"""A message waits until nothing was added for `QUIET` seconds, which is longer than a poll of all BMCs takes."""
PATIENCE: Final = 120.0
"""Seconds for which an unreachable node may only be restarting, which the nodes of one outage get to come back
together, and which a new engine gets to find the known faults again."""
STEADY: Final = (0.0, 3600.0, 6 * 3600.0)
REMEMBERED: Final = 86400.0
"""Seconds for which a fault must be gone to count as ended, by how often it has come back within `REMEMBERED`."""
BRIEF_FAULT: Final = 120.0
BRIEF_REPAIR: Final = 45.0
"""Seconds that a fault of storage, and the end of one, must last after a change. The change probe also shows the
transient states of somebody's work, such as a remount. Failed units have a grace period of their own."""

_OF_STORAGE: Final = (STORAGE_MISSING, DISK_FULL, FILE_SYSTEM_FAILED, MIRROR_DEGRADED)
_SILENCES: Final = ("bmc-unreachable", "service-silent", "peer-unreachable")
_OF_BMC: Final = ("bmc-unreachable", "bmc-auth", "bmc-login", "bmc-unusable", "bmc-old-tls")
_OF_SERVICES: Final = ("service-silent", "service-unhealthy")
_OUTAGES: Final = (*_SILENCES, NODE_DOWN, LOGIN_LOST)
_OF_MACHINE: Final = (NODE_DOWN, POWER_LOST, LOGIN_LOST)
_EXPLAINS: Final = {
    NODE_DOWN: ("bmc-unreachable", LOGIN_LOST, *_OF_SERVICES),
    POWER_LOST: _OF_SERVICES,
    IN_INSTALLER: _OF_SERVICES,
    "quorum-lost": ("service-unhealthy",),
}
"""The lesser faults that follow from a worse one. They raise an alert only if they outlast it."""


class _Notified(msgspec.Struct, frozen=True):
    """The last message about a fault. `at`: its Unix seconds. `level`: see `Part`; None in records of version 0.7.0."""

    at: float
    ended: bool = False
    relapses: int = 0
    level: int | None = None


_DECODER: Final = msgspec.msgpack.Decoder(dict[tuple[str, str, int], _Notified])


@dataclass(frozen=True)
class News:
    """The content of one message: faults that are new or worse, and those that have ended.

    `restarts`: the unclean restart that came with an outage, by that outage.
    """

    faults: dict[Subject, Fault]
    endings: dict[Subject, Ending]
    restarts: dict[Subject, Fault]


def _level(fault: Fault) -> int | None:
    return 1 if fault.part is None else fault.part.level


class NewsDesk:
    """Decides which new, worsened and ended faults are due for an alert, and remembers the alerts that were sent."""

    def __init__(self, store: Store, memory: Memory, machines: Machines) -> None:
        self._store = store
        self._memory = memory
        self._machines = machines
        self._started = time.monotonic()
        # Monotonic seconds since which a fault has been in each state, without a message about it.
        self._worse: dict[Subject, float] = {}
        self._better: dict[Subject, float] = {}
        self._gone: dict[Subject, float] = {}
        self._ripe: dict[Subject, float] = {}

    def take(self, hook_since: float) -> News | None:
        """Return the alerts that are due, and count them as sent. Operations that failed before `hook_since` raise
        none."""
        stored = self._load()
        faults = dict((*self._of_nodes(), *self._of_operations(hook_since)))
        notified = _with_parts(stored, faults)
        self._lower_levels(notified, faults)
        standing = {subject: last for subject, last in notified.items() if not last.ended}
        endings = self._ripe_endings(faults, standing)
        restarts = _restarts_in_outages(faults, standing)
        for outage in restarts:
            del faults[Subject(outage.node, RESTARTED)]
        of_endings = {outage: restart for outage, restart in restarts.items() if outage in endings}
        news = News(self._ripe_faults(faults, standing), endings, of_endings)
        self._ripe = _still(self._ripe, [*news.faults, *news.endings])
        is_due = self._is_due()
        if is_due:
            notified = _after(notified, news)
            self._ripe = {}
        if notified != stored:
            self._save(notified)
        return news if is_due else None

    def _load(self) -> dict[Subject, _Notified]:
        stored = self._memory.read(NOTIFIED, _DECODER, {})
        return {Subject(node, *key): last for node, each in stored.items() for key, last in each.items()}

    def _save(self, notified: Mapping[Subject, _Notified]) -> None:
        by_node: dict[str, dict[tuple[str, str, int], _Notified]] = {node: {} for node in self._memory.under(NOTIFIED)}
        for subject, last in notified.items():
            by_node.setdefault(subject.node, {})[subject.id, subject.part, subject.operation] = last
        for node, each in by_node.items():
            self._memory.put(NOTIFIED + node, msgspec.msgpack.encode(each))

    def _of_nodes(self) -> Iterator[tuple[Subject, Fault]]:
        for node, state in self._store.states.items():
            for fault in judge(state).faults:
                if fault.finding.severity is Severity.ERROR:
                    yield Subject(node, fault.finding.id, fault.part.name if fault.part else ""), fault
                elif fault.finding.id == RESTARTED:
                    yield Subject(node, RESTARTED), fault

    def _of_operations(self, hook_since: float) -> Iterator[tuple[Subject, Fault]]:
        operations = self._store.operations
        running = [operations[number] for number in operations if not operations.header(number).state.ended]
        failed = [each for each in self._store.failed if each.end >= hook_since]
        if not (running or failed):
            return
        states = {node: NodeState(node) for node in self._store.nodes}  # a node's finding would hide its operation
        for problem in problems(states, (), running, failed, (), time.time()):
            if problem.source is Source.HELD or problem.finding.severity is Severity.ERROR:
                state = "held" if problem.source is Source.HELD else "failed"
                evidence = () if problem.finding.id in ERRORS_WITH_JOURNAL else problem.finding.evidence
                fault = Fault(Verdict.FAILED, problem.finding, evidence)
                for node in problem.nodes or ("",):
                    yield Subject(node, state, operation=problem.operation), fault

    def _lower_levels(self, notified: dict[Subject, _Notified], faults: Mapping[Subject, Fault]) -> None:
        """Lower the stored level of a fault that has steadily become less bad, so that it raises an alert again when it
        gets worse."""
        common = notified.keys() & faults.keys()
        self._better = _still(self._better, [each for each in common if _change(faults[each], notified[each]) < 0])
        for subject, since in self._better.items():
            if time.monotonic() - since >= STEADY[1]:
                notified[subject] = replace(notified[subject], level=_level(faults[subject]))

    def _ripe_faults(
        self, faults: Mapping[Subject, Fault], standing: Mapping[Subject, _Notified]
    ) -> dict[Subject, Fault]:
        untold = [each for each in faults if each not in standing or _change(faults[each], standing[each]) > 0]
        of_same_disk = repeats(faults, standing) if untold else set()
        worse = [each for each in untold if self._is_certain(each) and not self._is_explained(each)]
        worse = [each for each in worse if each not in of_same_disk]
        self._worse = _still(self._worse, worse)
        now = time.monotonic()
        return {each: faults[each] for each, since in self._worse.items() if now - since >= self._patience(each)}

    def _patience(self, subject: Subject) -> float:
        if subject.id in _SILENCES:
            return PATIENCE
        state = self._store.states.get(subject.node)
        if state is None or subject.operation:
            return 0.0
        if subject.id in _OF_STORAGE and self._machines.probes.has_changed_recently(subject.node):
            return BRIEF_FAULT
        if subject.id in _OF_SERVICES:
            # Kubernetes misses a node before we know that its machine is down.
            is_cut_off = state.bmc.finding in _SILENCES
            return PATIENCE if is_cut_off or self._may_elect_leader(subject.node) else 0.0
        is_of_boot = (fault := boot_fault(state)) is not None and fault.finding.id == subject.id
        return NETWORK_ATTEMPT if is_of_boot and state.may_go_on_to_disk else 0.0

    def _may_elect_leader(self, node: str) -> bool:
        """Whether another voter is gone, so that this one's service may only lack a leader for a moment."""
        members = (member for group in self._store.groups for member in group.members)
        is_other_gone = any(member.voter and not member.healthy and member.node != node for member in members)
        return self._store.nodes[node].voter and is_other_gone

    def _is_explained(self, subject: Subject) -> bool:
        state = self._store.states.get(subject.node)
        if state is None:
            return False
        if subject.id in (NODE_DOWN, LOGIN_LOST, *_OF_SERVICES) and not state.bmc.finding and boot_fault(state):
            return not state.may_go_on_to_disk
        return any(subject.id in _EXPLAINS.get(each.id, ()) for each in state.findings)

    def _is_certain(self, subject: Subject) -> bool:
        """Whether the presence or absence of this fault can be trusted now. An operation causes and hides findings of
        what it disrupts, and a BMC that was not asked yet has none."""
        state = self._store.states.get(subject.node)
        if state is None or subject.operation:
            return True
        if state.bmc.status is BmcStatus.CONNECTING and not state.bmc.finding:
            return False
        expectations = self._machines.expectations
        if subject.id in _OF_BMC and expectations.is_bmc_disrupted(state):
            return False
        expected = expectations.of(state)
        is_of_hardware = bool(subject.part) or subject.id in _OF_BMC
        return not expected.is_changing or (expected is Expected.HELD and is_of_hardware)

    def _ripe_endings(
        self, faults: Mapping[Subject, Fault], standing: Mapping[Subject, _Notified]
    ) -> dict[Subject, Ending]:
        endings = {}
        for subject in standing.keys() - faults.keys():
            ending = self._ending(subject) if self._is_certain(subject) else None
            if ending is not None:
                endings[subject] = ending
        self._gone = _still(self._gone, list(endings))
        now = time.monotonic()
        if now - self._started < PATIENCE:
            return {}
        open_outages = {last.at for each, last in standing.items() if each.id in _OUTAGES and each not in endings}
        ripe = {}
        for subject, ending in endings.items():
            last = standing[subject]
            wait = STEADY[last.relapses] if ending in (Ending.RESOLVED, Ending.PART_REMOVED) else 0.0
            if subject.id in _OUTAGES and last.at in open_outages:
                wait += PATIENCE
            if ending is Ending.RESOLVED and self._may_have_restarted(subject, last):
                wait = max(wait, PATIENCE)
            if subject.id in (*_OF_STORAGE, UNIT_FAILED) and self._machines.probes.has_changed_recently(subject.node):
                wait = max(wait, BRIEF_REPAIR)
            if now - self._gone[subject] >= wait:
                ripe[subject] = ending
        return ripe

    def _may_have_restarted(self, subject: Subject, last: _Notified) -> bool:
        return subject.id in _OF_MACHINE and self._machines.restarts.is_undecided(subject.node, last.at)

    def _ending(self, subject: Subject) -> Ending | None:
        """Return why a fault is no longer reported. None: nothing has shown yet that it is over."""
        state = self._store.states.get(subject.node)
        if subject.operation or subject.id == RESTARTED:
            return Ending.OVER
        if state is None:
            return Ending.NODE_REMOVED
        expected = self._machines.expectations.of(state)
        is_meant_to_be_away = not expected.runs_system
        if subject.id in (NODE_DOWN, POWER_LOST, LOGIN_LOST, IN_INSTALLER, *_OF_SERVICES) and is_meant_to_be_away:
            return Ending.OUT_OF_SERVICE
        needs_system = state.holds_system and not subject.part and subject.id not in (*_OF_BMC, "quorum-lost")
        if needs_system and not is_up(state):  # its fault has only made way for another, or for a boot
            return Ending.OUT_OF_SERVICE if is_meant_to_be_away else None
        if subject.id in _OF_SERVICES:
            return self._ending_of_service(subject)
        if subject.id == "quorum-lost" and not all(group.readable for group in self._store.groups):
            return None
        if subject.id in _OF_BMC and state.bmc.status is not BmcStatus.UP:
            return Ending.PART_REMOVED if state.bmc.status is BmcStatus.NONE else None
        parts = self._machines.parts(subject.node)
        if any((each.finding, each.part.name) == (subject.id, subject.part) for each in parts.faults):
            return Ending.SILENCED
        warned = (each.part for each in parts.faults if each.finding == UNIT_WARNING)
        if any(unit.name == subject.part and not unit.only_restarts for unit in warned):
            return None  # it was restarted, and has failed again
        return Ending.PART_REMOVED if subject.part in parts.removed else Ending.RESOLVED

    def _ending_of_service(self, subject: Subject) -> Ending | None:
        known = self._store.services.get(subject.node)
        services = [each for each in (known.services if known else ()) if subject.part in ("", each.service)]
        if not services:
            return Ending.PART_REMOVED
        # An operation that starts or stops services hides their findings, so only their answers count.
        do_work = all(each.status in (Health.OK, Health.DEGRADED) for each in services if each.askable)
        return Ending.RESOLVED if do_work else None

    def _is_due(self) -> bool:
        ages = [time.monotonic() - since for since in self._ripe.values()]
        return bool(ages) and (min(ages) >= QUIET or max(ages) >= LONGEST_WAIT)


def _restarts_in_outages(
    faults: Mapping[Subject, Fault], standing: Mapping[Subject, _Notified]
) -> dict[Subject, Fault]:
    """Return the restarts that the end of an outage will report, so that a power cut sends no further message.

    The end of an outage that keeps returning is only sent after hours, which is too late.
    """
    outages = {each.node: each for each, last in standing.items() if each.id in _OF_MACHINE and not last.relapses}
    found = {}
    for node, outage in outages.items():
        restart = Subject(node, RESTARTED)
        if restart in faults and restart not in standing:
            found[outage] = faults[restart]
    return found


def _still(since: Mapping[Subject, float], subjects: list[Subject]) -> dict[Subject, float]:
    """Return since when each of these subjects has been listed without a break."""
    now = time.monotonic()
    return {subject: since.get(subject, now) for subject in subjects}


def _change(fault: Fault, last: _Notified) -> int:
    """Return by how much a fault is worse than in its last alert."""
    level = _level(fault)
    return 0 if level is None or last.level is None else level - last.level


def _with_parts(stored: Mapping[Subject, _Notified], faults: Mapping[Subject, Fault]) -> dict[Subject, _Notified]:
    """Give the records of version 0.7.0 the level and part of the first new reading, so that no alert is repeated. That
    version stored faults without a level, and mostly without a part."""
    notified = dict(stored)
    earlier = {subject: last for subject, last in stored.items() if last.level is None and not last.ended}
    if not earlier:
        return notified
    for subject, fault in faults.items():
        for name in (subject.part, fault.part.alias if fault.part else "", ""):
            told_as = subject._replace(part=name)
            if told_as in earlier:
                notified.pop(told_as, None)
                notified[subject] = replace(earlier[told_as], level=_level(fault))
                break
    return notified


def _after(notified: Mapping[Subject, _Notified], news: News) -> dict[Subject, _Notified]:
    now = time.time()
    records = {each: last for each, last in notified.items() if not last.ended or now - last.at < REMEMBERED}
    for subject, fault in news.faults.items():
        last = records.get(subject)
        relapses = 0 if last is None or subject.operation else last.relapses + int(last.ended)
        records[subject] = _Notified(now, relapses=min(relapses, len(STEADY) - 1), level=_level(fault))
    for outage, fault in news.restarts.items():
        records[Subject(outage.node, RESTARTED)] = _Notified(now, level=_level(fault))
    for subject in news.endings:
        records[subject] = replace(records[subject], at=now, ended=True)
    return records
