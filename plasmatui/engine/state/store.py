"""The only place where state changes: events in, change sets out, at most ten per second."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterable, Mapping

from msgspec.structs import replace

from plasmatui.engine.state.change_batch import KEPT_EVENTS, Batch
from plasmatui.engine.state.event_text import describe
from plasmatui.engine.state.reducer import ROUTINE, lasting, reduce, standing
from plasmatui.inventory.ranges import fold
from plasmatui.model import wire
from plasmatui.model.boot import BootTimeline, SourceState, UnknownClient
from plasmatui.model.event import (
    OF_FINDINGS,
    AuditLine,
    Event,
    EventLine,
    FactsSeen,
    FindingRaised,
    GroupsSeen,
    LifecycleChanged,
    NodesKnown,
    Note,
    Payload,
    RaftRemovalSeen,
    ServicesSeen,
    StageSeen,
    SystemHeld,
)
from plasmatui.model.facts import SystemFacts, SystemKind
from plasmatui.model.failed import FailedOperation
from plasmatui.model.health import GroupState, HealthLook, NodeServices, NodeSystem, is_no_member
from plasmatui.model.node import Finding, Node, NodeState, StageState
from plasmatui.model.operation import NOWHERE, NodeRecord, OperationRecord, Origin
from plasmatui.model.rows import Rows, settled, since, summarized, tally_of
from plasmatui.model.words import Health, Lifecycle
from plasmatui.text import clean_line

INTERVAL = 0.1
"""Seconds between two change sets."""

AUDIT_TEXT = 8192
"""Characters of the commands that one step has sent."""

STATES_EVERY = 10_000
"""Journal events between two full copies of all states. This limits the events to replay for a moment in the past,
and keeps the states when older events are deleted."""


Subscriber = Callable[[wire.Changes, bytes], None]
"""Called with each change set and its frame, which is encoded once for all clients. Must be quick."""


class Store:
    """Current state, and subscribers to its changes.

    Args:
        on_line: called with each event that has a line or changes stored state, for the journal.
        on_audit: called with each audit line, for the journal.
        on_heard: called with each audit line of another engine, for the journal.
        on_lifecycle: called with each change of a node's lifecycle, to store it.
        on_stage: called with each change of a node's boot stage.
        first_event, first_audit: numbers to continue from.
    """

    def __init__(
        self,
        nodes: Iterable[Node],
        *,
        on_line: Callable[[EventLine, Event], None],
        on_audit: Callable[[AuditLine], None],
        on_heard: Callable[[AuditLine], None] = lambda _: None,
        on_lifecycle: Callable[[str, LifecycleChanged], None] = lambda _, __: None,
        on_stage: Callable[[str, StageSeen], None] = lambda _, __: None,
        first_event: int = 1,
        first_audit: int = 1,
    ) -> None:
        self.nodes: dict[str, Node] = {node.name: node for node in nodes}
        self.states: dict[str, NodeState] = {name: NodeState(name) for name in self.nodes}
        self.operations = Rows()
        self.events: deque[EventLine] = deque(maxlen=KEPT_EVENTS)
        self.notices: dict[str, str] = {}
        self.sources: dict[str, SourceState] = {}
        self.unknown: tuple[UnknownClient, ...] = ()
        self.services: dict[str, NodeServices] = {}
        self.groups: tuple[GroupState, ...] = ()
        self.look = HealthLook()
        self.clients: tuple[wire.ClientInfo, ...] = ()
        self.systems: dict[str, NodeSystem] = {}
        self.failed: tuple[FailedOperation, ...] = ()
        self.pending: tuple[wire.PendingPlan, ...] = ()
        self.seq = 0
        # Called with each event of a node and its previous state, and with the header and each changed
        # row of an operation.
        self.on_event: Callable[[NodeState, Event], None] = lambda _, __: None
        self.on_identity: Callable[[str], None] = lambda _: None
        self.on_system_answer: Callable[[str], None] = lambda _: None  # by SSH, or by one of its services
        self.on_system_login: Callable[[str, SystemFacts], None] = lambda _, __: None
        self.on_system_held: Callable[[str, SystemHeld], None] = lambda _, __: None
        self.on_header: Callable[[OperationRecord], None] = lambda _: None
        self.on_row: list[Callable[[OperationRecord, NodeRecord], None]] = []
        self.on_change: Callable[[], None] = lambda: None  # before each change set
        self._on_line = on_line
        self._on_audit = on_audit
        self._on_heard = on_heard
        self._on_lifecycle = on_lifecycle
        self._on_stage = on_stage
        self._next_event = first_event
        self._next_audit = first_audit
        self._kept_since = 0  # events since all states were kept
        self._batch = Batch()
        self._subscribers: list[Subscriber] = []
        self._timer: asyncio.TimerHandle | None = None
        self._flushed = 0.0

    def recall(self, events: Iterable[EventLine], operations: Iterable[OperationRecord]) -> None:
        """Restore events from before this engine process, oldest first."""
        for line in events:
            self.events.append(line)
            state = self.states.get(line.node)
            if state is not None and line.text not in ROUTINE and line.kind not in OF_FINDINGS:
                self.states[line.node] = replace(
                    state, last_event=line.text, last_event_at=line.wall, last_event_kind=line.kind
                )
        for record in operations:
            self.operations.put(record)

    def recall_boot(self, node: str, stage: StageState | None, findings: Iterable[Finding]) -> None:
        """Restore a node's boot without announcing it again."""
        state = self.states[node]
        every = {each.id: each for each in (*state.findings, *findings)}
        known = tuple(every[key] for key in sorted(every))
        self.states[node] = self._batch.states[node] = replace(state, stage=stage, findings=known)
        told: list[Payload] = [StageSeen(stage), *map(FindingRaised, known)]
        for payload in told:
            self._silently(node, payload)
        self._schedule()

    # --- in -------------------------------------------------------------------------------------------------------

    def tell(self, node: str, source: str, payload: Payload) -> None:
        """Apply an event that is observed now."""
        self.apply(Event(node, source, payload, time.time(), time.monotonic()))

    def note(self, text: str, node: str = "") -> None:
        """Publish a line for users that changes no state."""
        self.tell(node, "engine", Note(text))

    def apply(self, event: Event) -> None:
        """Apply an event. For nodes that are not in the inventory, only publish it."""
        before = self.states.get(event.node)
        if before is not None:
            self.on_event(before, event)
        if before is None:
            text = describe(NodeState(event.node), event)
        else:
            after = reduce(before, event)
            if after is before:
                return
            self.states[event.node] = after
            if isinstance(event.payload, LifecycleChanged):
                self._on_lifecycle(event.node, event.payload)
            elif isinstance(event.payload, StageSeen):
                self._on_stage(event.node, event.payload)
            self._batch.states[event.node] = after
            text = describe(before, event)
        if text:
            line = self._keep(event, text)
            self.events.append(line)
            self._batch.events.append(line)
        elif before is not None and lasting(before) != lasting(after):
            self._keep(event, "")
        self._schedule()
        if before is None:
            return
        if after.holds_system != before.holds_system:
            self.on_system_held(event.node, SystemHeld(after.holds_system))
            self._note_raft_removal(event.node)
        if isinstance(event.payload, FactsSeen):
            self._facts_seen(event.node, event.payload)

    def _facts_seen(self, node: str, facts: FactsSeen) -> None:
        if facts.identity is not None:
            self.on_identity(node)
        if facts.system is not None and facts.system.kind is not SystemKind.INSTALLER:
            self.on_system_answer(node)
            self.on_system_login(node, facts.system)

    def _note_raft_removal(self, node: str) -> None:
        state = self.states[node]
        services = {each.service for each in self.services.get(node, NodeServices(node)).services}
        own_groups = [group for group in self.groups if group.name in services and self.nodes[node].voter]
        is_missing = any(
            is_no_member(node, group.leader, (each.node for each in group.members)) for group in own_groups
        )
        has_yet_to_join = not state.holds_system or state.lifecycle in (Lifecycle.JOINING, Lifecycle.INSTALLED)
        removed = is_missing and not has_yet_to_join
        if removed != state.removed_from_raft:
            self.tell(node, "health", RaftRemovalSeen(removed))

    def began(self, version: str) -> None:
        """Mark the start of an engine process in the journal. The following events contain its full state."""
        self._silently("", NodesKnown(version=version), "engine")

    def _silently(self, node: str, payload: Payload, source: str = "journal") -> None:
        """Write an event to the journal only."""
        self._keep(Event(node, source, payload, time.time(), time.monotonic()), "")

    def _keep(self, event: Event, text: str) -> EventLine:
        """Write an event to the journal. Clients only get events that have text."""
        line = EventLine(self._next_event, event.wall, event.node, event.source, event.kind, text, event.failed)
        self._next_event += 1
        self._on_line(line, event)
        self._kept_since += 1
        if self._kept_since >= STATES_EVERY:
            self._kept_since = 0
            services, groups = tuple(self.services.values()), self.groups
            known = NodesKnown(tuple(self.states.values()), services=services, groups=groups)
            self._silently("", known)
        return line

    def operation(self, record: OperationRecord) -> OperationRecord:
        """Add an operation, or update its header and the rows that `record` has. Return the header, which gets its
        tally at the end."""
        number = record.number
        record = replace(record, size=record.size or len(record.nodes))
        self.operations.put(header := replace(record, nodes=()))
        for row in record.nodes:
            self.row(number, row)
        if record.state.ended:
            rows = self.operations[number].nodes
            self.operations.put(header := replace(header, tally=tally_of(rows, fold([row.node for row in rows]))))
            self.operations.settle(whole=number)  # those who followed it ask for it next
        self._batch.operations[number] = header
        self.on_header(header)
        self._schedule()
        return header

    def row(self, number: int, row: NodeRecord) -> None:
        """Update one node of an operation."""
        self._batch.add_row(number, since(self.operations.row(number, row.node), row))
        self.operations.put_row(number, row)
        self._schedule()
        for callback in self.on_row:
            callback(self.operations.header(number), row)

    def audit(
        self,
        by: str,
        node: str,
        text: str,
        result: str = "",
        *,
        origin: Origin = NOWHERE,
        operation: int = 0,
        before: str = "",
        after: str = "",
    ) -> None:
        """Write to the audit log: who requested what from where, each command sent, and each change."""
        line = AuditLine(
            self._next_audit,
            time.time(),
            clean_line(by),
            node,
            clean_line(text, AUDIT_TEXT, own=True),
            clean_line(result, own=True),
            origin.uid,
            clean_line(origin.client),
            operation,
            clean_line(before, own=True),
            clean_line(after, own=True),
        )
        self._next_audit += 1
        self._batch.audit.append(line)
        self._on_audit(line)
        self._schedule()

    def heard(self, line: AuditLine) -> None:
        """Add an audit line of another engine, with a number of this one."""
        line = replace(line, number=self._next_audit)
        self._next_audit += 1
        self._batch.audit.append(line)
        self._on_heard(line)
        self._schedule()

    def notice(self, key: str, text: str) -> None:
        """Set the notice `key` ("journal", "inventory 3"), or remove it with ""."""
        text = clean_line(text, own=True)
        if self.notices.get(key, "") == text:
            return
        if text:
            self.notices[key] = text
            self._batch.notices[text] = None
        else:
            del self.notices[key]
        self._batch.standing = tuple(self.notices.values())
        self._schedule()

    def source(self, state: SourceState) -> None:
        """Update the state of a log source."""
        if self.sources.get(state.name) != state:
            self.sources[state.name] = self._batch.sources[state.name] = state
            self._schedule()

    def forget_sources(self, names: Iterable[str]) -> None:
        """Remove sources that are no longer in the inventory. Clients learn this from the snapshot after a reload."""
        for name in names:
            self.sources.pop(name, None)
            self._batch.sources.pop(name, None)

    def unknown_clients(self, clients: tuple[UnknownClient, ...]) -> None:
        """Update the unknown machines that try to boot."""
        if clients != self.unknown:
            self.unknown = self._batch.unknown = clients
            self._schedule()

    def timeline(self, timeline: BootTimeline) -> None:
        """Update a boot."""
        self._batch.timelines[timeline.node, timeline.number] = timeline
        self._schedule()

    def node_services(self, services: NodeServices) -> None:
        """Update the services of a node."""
        before = self.services.get(services.node, NodeServices(services.node))
        if before != services:
            self.services[services.node] = self._batch.services[services.node] = services
            if standing(before) != standing(services):
                self._silently(services.node, ServicesSeen(services))
            if any(each.status is not Health.UNKNOWN for each in services.services):
                self.on_system_answer(services.node)
            self._schedule()

    def raft_groups(self, groups: tuple[GroupState, ...]) -> None:
        """Update the raft groups."""
        if groups != self.groups:
            self.groups = self._batch.groups = groups
            self._silently("", GroupsSeen(groups))
            for node in self.nodes:
                self._note_raft_removal(node)
            self._schedule()

    def node_system(self, system: NodeSystem) -> None:
        """Update the system state of a node."""
        if self.systems.get(system.node) != system:
            self.systems[system.node] = self._batch.systems[system.node] = system
            self._schedule()

    def health_look(self, look: HealthLook) -> None:
        """Update how and when services were checked."""
        self._set_look(replace(look, unread=self.look.unread))

    def unread_systems(self, nodes: tuple[str, ...]) -> None:
        """Update which nodes await their first reading."""
        self._set_look(replace(self.look, unread=nodes))

    def _set_look(self, look: HealthLook) -> None:
        if look != self.look:
            self.look = self._batch.look = look
            self._schedule()

    def set_failed(self, failed: tuple[FailedOperation, ...]) -> None:
        if failed != self.failed:
            self.failed = self._batch.failed = failed
            self._schedule()

    def set_pending(self, pending: tuple[wire.PendingPlan, ...]) -> None:
        if pending != self.pending:
            self.pending = self._batch.pending = pending
            self._schedule()

    def attached(self, clients: tuple[wire.ClientInfo, ...]) -> None:
        """Update the connected clients."""
        if clients != self.clients:
            self.clients = self._batch.clients = clients
            self._schedule()

    def replace_nodes(self, nodes: Iterable[Node]) -> None:
        """Switch to the nodes of a new inventory. Nodes that remain keep their state."""
        self.nodes = {node.name: node for node in nodes}
        self.states = {name: self.states.get(name) or NodeState(name) for name in self.nodes}
        self.services = {name: each for name, each in self.services.items() if name in self.nodes}
        self.systems = {name: each for name, each in self.systems.items() if name in self.nodes}
        self._batch.nodes = tuple(self.nodes.values())
        self._batch.states = dict(self.states)
        self._schedule()

    def cordoned(self) -> frozenset[str]:
        """Return the nodes that are out of service or being drained. They get no VMs."""
        return frozenset(name for name, state in self.states.items() if "cordoned" in state.flags)

    def drained(self) -> frozenset[str]:
        """Return the nodes whose services a drain has stopped."""
        return frozenset(name for name, state in self.states.items() if state.lifecycle is Lifecycle.DRAINED)

    # --- out ------------------------------------------------------------------------------------------------------

    def snapshot(self, ended: Mapping[int, OperationRecord] | None = None) -> wire.Snapshot:
        """Return the full state. Subscribe in the same turn of the event loop to miss no change.

        Args:
            ended: whole records in place of the summaries of ended operations. None: running ones are summarized, too.
        """
        records = (
            summarized(record) if ended is None else ended.get(number, record)
            for number, record in settled(self.operations.values()).items()
        )
        return wire.Snapshot(
            self.seq,
            tuple(self.nodes.values()),
            tuple(self.states.values()),
            tuple(sorted(records, key=lambda record: -record.number)),
            tuple(self.events),
            tuple(self.notices.values()),
            tuple(self.sources.values()),
            self.unknown,
            tuple(self.services.values()),
            self.groups,
            self.look,
            self.clients,
            tuple(self.systems.values()),
            failed=self.failed,
            pending=self.pending,
        )

    def subscribe(self, subscriber: Subscriber) -> Callable[[], None]:
        """Subscribe to change sets. The returned function ends the subscription."""
        self.flush()
        self._subscribers.append(subscriber)

        def unsubscribe() -> None:
            if subscriber in self._subscribers:
                self._subscribers.remove(subscriber)

        return unsubscribe

    def flush(self) -> None:
        """Send collected changes now."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self._flushed = time.monotonic()
        if not self._batch:
            return
        batch, self._batch = self._batch, Batch()
        self.seq += 1
        self.on_change()
        if not self._subscribers:
            return
        changes = batch.changes(self.seq)
        frame = wire.encode(changes)
        for subscriber in tuple(self._subscribers):
            subscriber(changes, frame)

    def _schedule(self) -> None:
        if self._timer is None:
            delay = max(0.0, self._flushed + INTERVAL - time.monotonic())
            self._timer = asyncio.get_running_loop().call_later(delay, self.flush)
