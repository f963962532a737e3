"""The screen's copy of the engine's state: immutable values, replaced by snapshots and changes.

Views do not get a message per event. Each has a `Watcher`, which collects changes and calls back once until they are
read. The view reads them from one timer. Does not import Textual.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from enum import Enum

import msgspec
from msgspec import field

from plasmatui.model import wire
from plasmatui.model.activity import Activity
from plasmatui.model.boot import BootTimeline, SourceState, UnknownClient
from plasmatui.model.event import AuditLine, EventLine
from plasmatui.model.failed import FailedOperation
from plasmatui.model.health import GroupState, HealthLook, NodeServices, NodeSystem
from plasmatui.model.node import Node, NodeState
from plasmatui.model.operation import OperationRecord
from plasmatui.model.pxe import PxeReply, PxeRequest
from plasmatui.model.rows import settled
from plasmatui.text import clean_line
from plasmatui.ui.state.checklist import Checklist
from plasmatui.ui.state.pxe_state import PxeSide
from plasmatui.ui.state.work_index import WorkIndex

EVENTS_KEPT = 2000
AUDIT_KEPT = 1000
BOOTS_KEPT = 5
OPERATIONS_KEPT = 200
WHOLE_KEPT = 5
"""Ended operations that keep all their nodes and steps: those that ended or were opened last."""


class Topic(Enum):
    """Kinds of changes besides node states."""

    NODES = "nodes"
    OPERATIONS = "operations"
    EVENTS = "events"
    AUDIT = "audit"
    LINK = "link"
    NOTICES = "notices"
    BOOTS = "boots"
    SOURCES = "sources"
    UNKNOWN = "unknown"
    CHECKS = "checks"
    CLIENTS = "clients"
    HEALTH = "health"
    PXE = "pxe"
    FAILED = "failed"
    PENDING = "pending"


class Dirt(msgspec.Struct, frozen=True):
    """Changes since the last call: names of changed nodes, and topics."""

    names: frozenset[str]
    topics: frozenset[Topic]

    def __bool__(self) -> bool:
        return bool(self.names or self.topics)


class Watcher:
    """Collects changes for one view. `call` is called once when something changed, then not again before `take`."""

    def __init__(self, store: Store, call: Callable[[], None]) -> None:
        self._store = store
        self._call = call
        self._names: set[str] = set()
        self._topics: set[Topic] = set()
        self._told = False

    def take(self) -> Dirt:
        """Return the changes and start collecting again."""
        dirt = Dirt(frozenset(self._names), frozenset(self._topics))
        self._names.clear()
        self._topics.clear()
        self._told = False
        return dirt

    def close(self) -> None:
        """Stop collecting."""
        self._store.forget(self)

    def touch(self, names: frozenset[str], topics: frozenset[Topic]) -> None:
        """Add changes. Called by the store."""
        self._names |= names
        self._topics |= topics
        if not self._told and (self._names or self._topics):
            self._told = True
            self._call()


class LinkState(msgspec.Struct, frozen=True):
    """State of the connection to the engine. Times are Unix seconds; `retry_at` is 0 during an attempt. `silent`: the
    connection is open, but the engine does not answer."""

    online: bool = False
    reason: str = "connecting"
    since: float = 0.0
    retry_at: float = 0.0
    seen: float = 0.0
    silent: bool = False

    @property
    def starting(self) -> bool:
        """Return whether the first attempt is still running."""
        return not self.online and not self.since


class Store(msgspec.Struct, eq=False):
    """See the module. `clock` returns Unix seconds; tests freeze it."""

    clock: Callable[[], float] = time.time
    welcome: wire.Welcome | None = None
    nodes: dict[str, Node] = field(default_factory=dict)
    states: dict[str, NodeState] = field(default_factory=dict)
    operations: dict[int, OperationRecord] = field(default_factory=dict)
    events: deque[EventLine] = field(default_factory=lambda: deque(maxlen=EVENTS_KEPT))
    audit: deque[AuditLine] = field(default_factory=lambda: deque(maxlen=AUDIT_KEPT))
    _engine_notices: tuple[str, ...] = ()
    _own_notices: tuple[str, ...] = ()
    sources: dict[str, SourceState] = field(default_factory=dict)
    unknown: tuple[UnknownClient, ...] = ()
    services: dict[str, NodeServices] = field(default_factory=dict)
    groups: tuple[GroupState, ...] = ()
    look: HealthLook = field(default_factory=HealthLook)
    systems: dict[str, NodeSystem] = field(default_factory=dict)
    activity: dict[str, Activity] = field(default_factory=dict)
    """Replaced without telling the watchers. The views that show it redraw by the clock."""
    boots: dict[str, tuple[BootTimeline, ...]] = field(default_factory=dict)
    clients: tuple[wire.ClientInfo, ...] = ()
    failed: tuple[FailedOperation, ...] = ()
    pending: tuple[wire.PendingPlan, ...] = ()
    checklist: Checklist = field(default_factory=Checklist)
    pxe: PxeSide = field(default_factory=PxeSide)
    past: wire.Past | None = None
    link: LinkState = field(default_factory=LinkState)
    seq: int = 0
    operations_seq: int = 0
    """Grows with each change of `operations`."""
    changes: int = 0
    """Grows with each change of anything."""
    _index: WorkIndex = field(default_factory=WorkIndex)
    _indexed: int = -1
    _whole: list[int] = field(default_factory=list)
    _watchers: list[Watcher] = field(default_factory=list)

    def watch(self, call: Callable[[], None]) -> Watcher:
        """Return a new watcher that starts with everything marked as changed."""
        watcher = Watcher(self, call)
        self._watchers.append(watcher)
        watcher.touch(frozenset(self.nodes), frozenset(Topic))
        return watcher

    def forget(self, watcher: Watcher) -> None:
        if watcher in self._watchers:
            self._watchers.remove(watcher)

    @property
    def notices(self) -> tuple[str, ...]:
        """The standing warnings about the inventory, the engine and this screen."""
        return self._engine_notices + self._own_notices

    def set_own_notices(self, notices: tuple[str, ...]) -> None:
        if notices != self._own_notices:
            self._own_notices = notices
            self._tell(frozenset(), frozenset((Topic.NOTICES,)))

    def greet(self, welcome: wire.Welcome) -> None:
        """Record a new connection. Old data stays until the snapshot arrives."""
        self.welcome = welcome
        self._engine_notices = welcome.notices
        if not self.nodes:
            self._set_nodes(welcome.nodes)
        self._tell(frozenset(self.nodes), frozenset((Topic.LINK, Topic.NOTICES, Topic.NODES)))

    @property
    def at(self) -> float:
        """Return the past moment that is shown (Unix seconds), 0 for the present."""
        return self.past.at if self.past is not None else 0.0

    def now(self) -> float:
        """Return the time from which ages are calculated: that of the moment shown."""
        return self.at or self.clock()

    def travel(self, past: wire.Past) -> None:
        """Show a past moment. Ignore live updates until `arrive` is called."""
        self.past = past
        self.states = {state.name: state for state in past.states if state.name in self.nodes}
        self.operations = {record.number: record for record in past.operations}
        self.events = deque(past.events, maxlen=EVENTS_KEPT)
        self.audit = deque((line for line in self.audit if line.wall <= past.at), maxlen=AUDIT_KEPT)
        self.sources, self.unknown, self.pending = {}, (), ()
        self.failed = tuple(each for each in self.failed if each.end <= past.at)
        self.services = {each.node: each for each in past.services if each.node in self.nodes}
        self.groups = past.groups
        self.look, self.systems = HealthLook(), {}
        self.boots.clear()
        self._tell(frozenset(self.nodes), frozenset(Topic))

    def arrive(self) -> None:
        """Return to the present. The caller then loads a snapshot."""
        self.past = None
        self._tell(frozenset(self.nodes), frozenset(Topic))

    def load(self, snapshot: wire.Snapshot) -> None:
        """Replace all data. While a past moment is shown, only record that the engine is connected."""
        if self.past is not None:
            now = self.clock()
            self.link = LinkState(online=True, reason="", since=now, seen=now)
            self._tell(frozenset(), frozenset((Topic.LINK,)))
            return
        self._set_nodes(snapshot.nodes)
        self.states = {state.name: state for state in snapshot.states if state.name in self.nodes}
        self.operations = {record.number: record for record in snapshot.operations}
        self.events = deque(sorted(snapshot.events, key=lambda line: line.number), maxlen=EVENTS_KEPT)
        if snapshot.notices:
            self._engine_notices = snapshot.notices
        self.sources = {source.name: source for source in snapshot.sources}
        self.unknown = snapshot.unknown
        self.clients, self.failed, self.pending = snapshot.clients, snapshot.failed, snapshot.pending
        self.services = {each.node: each for each in snapshot.services}
        self.groups, self.look = snapshot.groups, snapshot.look
        self.systems = {each.node: each for each in snapshot.systems}
        self.boots.clear()  # asked for again; numbers may have begun anew
        self.seq = snapshot.seq
        now = self.clock()
        self.link = LinkState(online=True, reason="", since=now, seen=now)
        self._tell(frozenset(self.nodes), frozenset(Topic))

    def apply(self, changes: wire.Changes) -> None:
        """Apply changes, unless a past moment is shown."""
        if self.past is not None:
            self.link = LinkState(True, "", self.link.since, 0.0, self.clock())
            if changes.clients is not None:  # connected users are always the current ones
                self.clients = changes.clients
                self._tell(frozenset(), frozenset((Topic.CLIENTS,)))
            return
        topics: set[Topic] = {Topic.LINK} if self.link.silent else set()
        if changes.nodes is not None:
            self._set_nodes(changes.nodes)
            topics.add(Topic.NODES)
        for state in changes.states:
            if state.name in self.nodes:
                self.states[state.name] = state
        for record in changes.operations:
            self._take_operation(record)
            topics.add(Topic.OPERATIONS)
        if changes.events:
            self.events.extend(changes.events)
            topics.add(Topic.EVENTS)
        if changes.audit:
            self.audit.extend(changes.audit)
            topics.add(Topic.AUDIT)
        if changes.standing is not None:
            self._engine_notices = changes.standing
            topics.add(Topic.NOTICES)
        if changes.sources:
            self.sources |= {source.name: source for source in changes.sources}
            topics.add(Topic.SOURCES)
        if changes.unknown is not None:
            self.unknown = changes.unknown
            topics.add(Topic.UNKNOWN)
        if self._take_health(changes):
            topics.add(Topic.HEALTH)
        if changes.clients is not None:
            self.clients = changes.clients
            topics.add(Topic.CLIENTS)
        topics |= self._take_lists(changes)
        for boot in changes.timelines:
            self._take_boots((boot,))
            topics.add(Topic.BOOTS)
        self.seq = changes.seq
        self.link = LinkState(True, "", self.link.since, 0.0, self.clock())
        self._tell(frozenset(state.name for state in changes.states), frozenset(topics))

    def _take_lists(self, changes: wire.Changes) -> set[Topic]:
        """Update the failed operations and the pending plans. Return which of them changed."""
        topics = set()
        if changes.failed is not None:
            self.failed = changes.failed
            topics.add(Topic.FAILED)
        if changes.pending is not None:
            self.pending = changes.pending
            topics.add(Topic.PENDING)
        return topics

    def _take_health(self, changes: wire.Changes) -> bool:
        """Update services and raft groups. Return whether they changed."""
        self.services |= {each.node: each for each in changes.services}
        self.systems |= {each.node: each for each in changes.systems}
        if changes.groups is not None:
            self.groups = changes.groups
        if changes.look is not None:
            self.look = changes.look
        whole = changes.groups is not None or changes.look is not None
        return whole or bool(changes.services or changes.systems)

    def remember_audit(self, lines: tuple[AuditLine, ...]) -> None:
        """Add stored audit entries from the engine, without duplicates."""
        merged = {line.number: line for line in (*lines, *self.audit) if not self.at or line.wall <= self.at}
        self.audit = deque((merged[number] for number in sorted(merged)), maxlen=AUDIT_KEPT)
        self._tell(frozenset(), frozenset((Topic.AUDIT,)))

    def remember_events(self, lines: tuple[EventLine, ...]) -> None:
        """Add older events from the engine, without duplicates."""
        merged = {line.number: line for line in (*lines, *self.events)}
        self.events = deque((merged[number] for number in sorted(merged)), maxlen=EVENTS_KEPT)
        self._tell(frozenset(), frozenset((Topic.EVENTS,)))

    def remember_boots(self, boots: tuple[BootTimeline, ...]) -> None:
        """Store requested boots of a node."""
        self._take_boots(boots)
        self._tell(frozenset(), frozenset((Topic.BOOTS,)))

    def _take_boots(self, boots: tuple[BootTimeline, ...]) -> None:
        """Keep the newest few boots of each node, newest first."""
        for boot in boots:
            known = {old.number: old for old in self.boots.get(boot.node, ())} | {boot.number: boot}
            self.boots[boot.node] = tuple(known[number] for number in sorted(known, reverse=True)[:BOOTS_KEPT])

    def remember_operation(self, record: OperationRecord) -> None:
        """Store an operation from an answer. The same data may also arrive as a change."""
        self._take_operation(record)
        self._tell(frozenset(), frozenset((Topic.OPERATIONS,)))

    def _take_operation(self, record: OperationRecord) -> None:
        self.operations[record.number] = record
        if record.tally is not None and len(record.nodes) == record.size:
            self._whole = [*(each for each in self._whole if each != record.number), record.number][-WHOLE_KEPT:]
            self.operations = settled(self.operations.values(), self._whole, OPERATIONS_KEPT)

    def begin_checks(self) -> None:
        """Mark the checklist as running."""
        self.checklist.start(self.clock())
        self._tell(frozenset(), frozenset((Topic.CHECKS,)))

    def take_check(self, answer: wire.CheckAnswer) -> None:
        """Store the answer of a check."""
        self.checklist.take(answer, self.clock())
        self._tell(frozenset(), frozenset((Topic.CHECKS,)))

    def end_checks(self, problem: str) -> None:
        """End the checklist. `problem`: why it is incomplete, "" if it is complete."""
        self.checklist.stop(self.clock(), clean_line(problem, 400))
        self._tell(frozenset(), frozenset((Topic.CHECKS,)))

    def take_pxe(self, answer: PxeReply) -> None:
        """Store an answer about the PXE services."""
        self.pxe.take(answer)
        self._tell(frozenset(), frozenset((Topic.PXE,)))

    def fail_pxe(self, kind: type[PxeRequest], problem: str) -> None:
        """Store why a request about the PXE services failed."""
        self.pxe.problems[kind] = clean_line(problem, 400)
        self._tell(frozenset(), frozenset((Topic.PXE,)))

    def read_image(self, version: str, size: int | None) -> None:
        """Store how many bytes of an image were read. None ends the reading."""
        if size is None:
            self.pxe.reading.pop(version, None)
        else:
            self.pxe.reading[version] = size
        self._tell(frozenset(), frozenset((Topic.PXE,)))

    def heard(self, *, answer: bool) -> None:
        """Record whether the engine has answered a heartbeat in time."""
        before = self.link
        self.link = msgspec.structs.replace(before, silent=not answer, seen=self.clock() if answer else before.seen)
        if before.silent is answer:
            self._tell(frozenset(), frozenset((Topic.LINK,)))

    def offline(self, reason: str, retry_at: float = 0.0) -> None:
        """Mark the engine as disconnected. The data stays, but counts as outdated."""
        since = self.clock() if self.link.online or not self.link.since else self.link.since
        self.link = LinkState(False, clean_line(" / ".join(reason.splitlines()), 4000), since, retry_at, self.link.seen)
        self._tell(frozenset(), frozenset((Topic.LINK,)))

    def state(self, name: str) -> NodeState:
        """Return the state of a node, with unknown values if there is none."""
        return self.states.get(name) or NodeState(name)

    @property
    def others(self) -> tuple[wire.ClientInfo, ...]:
        """Return other connected screens and consoles, without short-lived commands."""
        own = self.welcome.client if self.welcome is not None else 0
        return tuple(each for each in self.clients if each.client != own and (each.kind == "tui" or each.place))

    @property
    def work_index(self) -> WorkIndex:
        if self._indexed != self.operations_seq:
            self._indexed = self.operations_seq
            self._index.update(self.operations)
        return self._index

    @property
    def running(self) -> list[OperationRecord]:
        """Return unfinished operations, oldest first."""
        return [record for _, record in sorted(self.operations.items()) if not record.state.ended]

    def _set_nodes(self, nodes: tuple[Node, ...]) -> None:
        self.nodes = {node.name: node for node in nodes}
        for name in set(self.states) - set(self.nodes):
            del self.states[name]
        for name in set(self.services) - set(self.nodes):
            del self.services[name]

    def draw_again(self) -> None:
        """Mark everything as changed, to redraw it."""
        self._tell(frozenset(self.nodes), frozenset(Topic) - {Topic.LINK, Topic.NOTICES})

    def _tell(self, names: frozenset[str], topics: frozenset[Topic]) -> None:
        self.changes += 1
        self.operations_seq += Topic.OPERATIONS in topics
        for watcher in tuple(self._watchers):
            watcher.touch(names, topics)
