"""The engine: its parts, what they tell each other, and the order in which they start and stop."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

import msgspec

from plasmatui import __version__
from plasmatui.coordination.coordinator import Alone, CoordinationError, Coordinator
from plasmatui.engine.active_inventory import UsedInventory
from plasmatui.engine.alerts.failed_start import LastHook
from plasmatui.engine.alerts.notifier import Notifier
from plasmatui.engine.backend import Backend, MakeBackend
from plasmatui.engine.boots.boot_watch import WatchHub
from plasmatui.engine.consoles.consoles import ConsoleHub
from plasmatui.engine.health.checklist_requests import ChecksRequests
from plasmatui.engine.health.connections import Systems
from plasmatui.engine.health.hardware_monitor import HardwareWatch
from plasmatui.engine.health.ignored_sensors import Silencing
from plasmatui.engine.health.monitoring_for_operations import MonitoringForOperations
from plasmatui.engine.health.quorum_guard import QuorumGuard
from plasmatui.engine.health.service_monitor import HealthWatch
from plasmatui.engine.health.system_monitor import SystemLooks
from plasmatui.engine.health.undeclared_clusters import UndeclaredMembers
from plasmatui.engine.health.why_off import WhyOffWatch
from plasmatui.engine.health.workload_monitor import WorkloadWatch
from plasmatui.engine.identity.identity_reader import Survey
from plasmatui.engine.identity.known_machines import KnownMachines
from plasmatui.engine.identity.node_files import NodeFiles
from plasmatui.engine.identity.rename_tracker import Belongings
from plasmatui.engine.operations.failed_operations import FailedOperations
from plasmatui.engine.operations.frozen_entries import OrderedNodes
from plasmatui.engine.operations.incompatible_operations import Withheld
from plasmatui.engine.operations.inventory_changes import Amendments
from plasmatui.engine.operations.lifecycles import Lifecycles
from plasmatui.engine.operations.pending_plans import PendingPlans
from plasmatui.engine.operations.plan_checks import PlanChecks
from plasmatui.engine.operations.recorder import JournalLedger
from plasmatui.engine.operations.step_logs import OperationLogs, tidy
from plasmatui.engine.process.description import Description
from plasmatui.engine.process.idleness import Idleness
from plasmatui.engine.process.loop_meter import Meter
from plasmatui.engine.process.lost_journal import LostJournal, emptied
from plasmatui.engine.process.memory import return_memory
from plasmatui.engine.process.metrics_port import MetricsPort
from plasmatui.engine.process.other_engines import engine_id, other_engine
from plasmatui.engine.process.previous_engine import PreviousEngine
from plasmatui.engine.process.process import EngineStartError, notify, watchdog_interval
from plasmatui.engine.process.suspension import Standstills
from plasmatui.engine.process.syslog_forwarder import LogForwarder
from plasmatui.engine.process.tasks import Tasks
from plasmatui.engine.pxe import PxeRequests, boot_servers_notice
from plasmatui.engine.remote_commands import RemoteCommands
from plasmatui.engine.router_addresses import with_router_addresses
from plasmatui.engine.server.access import Gatekeeper
from plasmatui.engine.server.requests import RequestHandler
from plasmatui.engine.server.server import Server
from plasmatui.engine.server.shared_socket import Sharing
from plasmatui.engine.shells import ShellRequests
from plasmatui.engine.state.change_batch import KEPT_EVENTS
from plasmatui.engine.state.installed_systems import InstalledSystems
from plasmatui.engine.state.monitored_time import MonitoredTime
from plasmatui.engine.state.notes_and_locks import MarkRequests
from plasmatui.engine.state.past import PastRequests
from plasmatui.engine.state.store import Store
from plasmatui.engine.team.consoles import TeamConsoles
from plasmatui.engine.team.shared_facts import TeamFacts
from plasmatui.engine.team.shared_store import open_shared_store
from plasmatui.engine.trace.recent_exchanges import TraceKeeper
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.masked import mask_all, mask_unnamed
from plasmatui.journal.boots import BootJournal
from plasmatui.journal.journal import Numbers
from plasmatui.journal.locks import MemoryLocks
from plasmatui.journal.memory import Memory
from plasmatui.journal.past import PastJournal
from plasmatui.journal.sqlite import SqliteJournal
from plasmatui.model import wire
from plasmatui.model.boot import Signal
from plasmatui.model.event import AuditLine, ConsoleChanged, Event, LifecycleChanged, RunningFlagsSeen
from plasmatui.model.node import NodeState
from plasmatui.model.operation import Origin, Pace
from plasmatui.model.rows import KEPT_OPERATIONS
from plasmatui.model.words import Lifecycle, Power
from plasmatui.operations.runner.node_in_use import SERVED, times_served
from plasmatui.operations.runner.runner import Runner
from plasmatui.operations.runner.site_access import Site
from plasmatui.paths import EnginePaths, UnsafeDirectoryError
from plasmatui.remote.fence import fenced
from plasmatui.workloads.guard import WorkloadGuard
from plasmatui.workloads.registry import Workloads

if TYPE_CHECKING:
    from plasmatui.cluster.etcd.client import EtcdClient

log = logging.getLogger(__name__)

BACKEND_LIMIT = 10.0
"""Time limit in seconds for closing all BMC sessions."""

REFUSE_LIMIT = 90.0
"""Seconds for telling a node to refuse older commands. This includes waiting for a running one."""


class Engine:
    """A running engine. `start` creates it, `close` ends it.

    Attributes:
        stopped: set when the engine wants to end. reason: why.
    """

    def __init__(
        self,
        paths: EnginePaths,
        inventory: Inventory,
        backend: MakeBackend,
        journal: SqliteJournal,
        numbers: Numbers,
        idle: float | None,
        agreed: EtcdClient | None = None,
    ) -> None:
        self.stopped = asyncio.Event()
        self.reason = ""
        self._paths = paths
        started = time.time()
        self._tasks = Tasks()
        self._begun = False
        self._meter = Meter(self._beat)
        self._watchdog = watchdog_interval()
        self._signalled = time.monotonic()
        self._journal = journal
        self._store = Store(
            inventory.nodes.values(),
            on_line=journal.add_event,
            on_audit=self._audited,
            on_heard=journal.add_audit,
            on_lifecycle=self._stands,
            on_stage=lambda node, payload: self._team.stage(node, payload, self._coordinator.facts),
            first_event=numbers.event + 1,
            first_audit=numbers.audit + 1,
        )
        ordered = OrderedNodes(self._store, lambda: self._runner.busy())
        self._inventory = UsedInventory(
            paths.current, inventory, self._store, ordered, self._use, lambda node: self._backend.retry(node)
        )

        def in_use() -> Inventory:
            return self._inventory.current

        self._watch = WatchHub(inventory, self._store, BootJournal(journal))
        self._consoles = ConsoleHub(
            paths.consoles,
            self._store,
            tap=self._watch.on_console,
            always=inventory.policy.consoles == "always",
            busy=lambda: self._runner.busy_nodes(),
        )
        self._backend: Backend = backend(inventory, self._event, self._consoles.on_data)
        self._watch.boots.event_logs.read = lambda node: self._backend.controller(node).sel()
        self._memory = Memory(journal)
        self._monitored_time = MonitoredTime(self._memory, self._is_heard)
        self.lost_journal = LostJournal(paths, self._store)
        self._heritage = PreviousEngine(self._memory, self._consoles, self._store, journal, self._tasks.spawn)
        self._marks = MarkRequests(self._store, self._memory)
        self._logs = OperationLogs(paths.operations)
        self._trace = TraceKeeper(paths, self._logs.add)
        self._ledger = JournalLedger(self._store, journal, self._logs, self._touched, self._trace.row_changed)
        self._systems = Systems(inventory, paths, self._runs_installer)
        self._belongings = Belongings(self._store, self._memory, self._systems.keys)
        self.files = NodeFiles(
            self._store,
            self._memory,
            self._systems.keys,
            self._belongings.owners(),
            lambda: self._inventory.latest,
            self._inventory.reading,
        )
        self._known = KnownMachines(self._store, in_use, self._memory)
        self._survey = Survey(self._store, self._known, self._backend, self._systems)
        self._store.on_identity, self._watch.boots.on_signal = self._survey.on_facts, self._on_signal
        self._standstills = Standstills(self._stood_still)
        id_ = engine_id(paths.engine_id)
        locks = MemoryLocks()
        self._team = TeamFacts(self._store, self._memory, self._belongings)
        self._coordinator = self._marks.coordinator = self._agree(agreed, locks, id_)
        self._marks.refuse_older = self._refuse_older
        workloads = Workloads(in_use, lambda: self._systems.hosts, lambda: self._systems.cluster, self._store.cordoned)
        self._workloads = WorkloadWatch(self._store, workloads, lambda: bool(self._server.clients))
        self._guard = guard = QuorumGuard(
            in_use,
            lambda: self._systems.cluster,
            self._memory,
            self._bare_nodes(),
            self._store.cordoned,
            self._coordinator,
            WorkloadGuard(workloads, lambda: self._store.states, self._bare_nodes().idle),
            lambda: self._systems.hosts,
            self._store.drained,
        )
        site = Site(
            self._backend,
            self._ledger,
            self._watch.boots,
            guard,
            in_use,
            lambda: self._systems.hosts,
            lambda: self._systems.cluster,
            self._store.cordoned,
            paths.jobs,
            Amendments(paths.current, self.reload).apply,
            self._marks.against,
            self._standstills.since,
            id_,
            self._other_engine,
            self._coordinator,
            lambda node: self._store.states.get(node) or NodeState(node),
            identities=self._survey,
            services=lambda node: self._store.services.get(node),
            groups=lambda: self._store.groups,
            failed=lambda: self._store.failed,
            memory=self._memory,
            refresh=self._inventory.refresh_if_valid,
            latest=lambda: self._inventory.latest,
            workloads=workloads,
            console=self._consoles.tail,
            console_until=self._consoles.until,
            monitoring=MonitoringForOperations(
                self._store,
                lambda: self._health.machines.signs,
                lambda node: self._looks.look(node),
                lambda node: self._why_off.read(node),
                lambda node: self._health.look_at(node),
            ),
        )
        self._runner = Runner(site, locks, pace=self._pace, first_number=numbers.operation + 1)
        self._team_consoles = TeamConsoles(
            self._store,
            self._consoles,
            self._coordinator,
            lambda: [node for node, busy in self._runner.busy().items() if busy.begun],
            self._tasks.spawn,
        )
        self._marks.operations = self._runner.having
        self._withheld = Withheld(self._store, journal, locks, guard, self._runner.wake)
        self._lifecycles = Lifecycles(self._store, self._coordinator.held, self._memory)
        self._watch.boots.adopted_at = self._lifecycles.adopted_at
        self._installed = InstalledSystems(
            self._store, self._memory, lambda node: bool(self._known.contradictions(node)), self._share_system
        )
        self._failed = FailedOperations(self._store, self._memory)
        self._pending = PendingPlans(self._store)
        self._health = HealthWatch(
            self._store,
            in_use,
            lambda: self._systems.cluster,
            self._memory,
            lambda: bool(self._runner.running),
            lambda: bool(self._server.clients),
            self._workloads,
            self._standstills.since,
        )
        self._metrics = MetricsPort(self._store, self.status, started)
        self._forwarder = LogForwarder(self._store, journal, self._memory, in_use)
        machines = self._health.machines
        machines.restarts.console_until = self._consoles.until
        self._watch.on_lock_up = machines.signs.on_lock_up
        machines.signs.last_output = self._consoles.last_output
        machines.signs.last_line = self._consoles.last_line
        self._plan_checks = PlanChecks(
            self._store,
            journal,
            self._runner.objections,
            lambda: in_use().cluster,
            self._is_heard,
            self._runner.effects,
            self._runner.blockers,
        )
        self._notifier = Notifier(self._store, self._memory, in_use, machines, LastHook(paths))
        self._hardware = HardwareWatch(self._store, in_use, machines, self._backend.query)
        self._why_off = WhyOffWatch(self._store, self._memory, machines, self._backend.controller)
        machines.restarts.power_report = self._why_off.report
        self._hardware.on_temperatures = self._why_off.temperatures_read
        self._looks = SystemLooks(self._store, in_use, lambda: self._systems.hosts, machines, self._hardware.check)
        checks = ChecksRequests(
            self._store,
            self._backend.query,
            self._systems,
            in_use,
            paths,
            lambda: journal.problem,
            self._survey,
            self._workloads.poll,
            self._looks.check_machines,
            {
                "system": self._looks.why_unwatched,
                "hardware": self._hardware.why_unwatched,
                "restart history": self._looks.why_restarts_unwatched,
                "disk health": self._looks.disks.why_unwatched,
            },
        )
        self._pxe = PxeRequests(self._store, self._watch.boots, checks, in_use)
        handler = RequestHandler(
            store=self._store,
            bmcs=self._backend,
            runner=self._runner,
            withheld=self._withheld,
            consoles=self._consoles,
            journal=journal,
            watch=self._watch,
            control=self,
            logs=self._logs,
            trace=self._trace,
            systems=self._systems,
            cluster=lambda: in_use().cluster,
            health=self._health,
            checks=checks,
            pxe=self._pxe,
            marks=self._marks,
            past=PastRequests(
                self._store, PastJournal(journal), self._watch.boots, self._consoles, self._monitored_time
            ),
            looks=self._looks,
            pending=self._pending,
            failed=self._failed,
            silencing=Silencing(self._store, self._marks, paths.current, self.refresh),
            commands=RemoteCommands(self._store, self._marks, lambda: self._systems.hosts),
            shells=ShellRequests(
                self._store, in_use, lambda: self._systems.hosts, self._watch.boots.fingerprints, self._marks
            ),
        )
        gate = Gatekeeper(lambda: in_use().policy.access, self._refused)
        self._server = Server(
            (paths.socket, paths.state_socket),
            handler,
            lambda *who: self._description.welcome(*who),
            gate,
            on_clients=self.attached,
        )
        self._sharing = Sharing(paths, self._server)
        self._idleness = Idleness(
            idle,
            lambda: self._consoles.holds_engine or self._is_monitored(),
            lambda: bool(self._server.clients or self._runner.running or self._store.pending),
            self.stop,
        )
        self._description = Description(
            id=id_,
            started=started,
            paths=paths,
            inventory=in_use,
            store=self._store,
            journal=journal,
            server=self._server,
            sharing=self._sharing,
            runner=self._runner,
            withheld=self._withheld,
            consoles=self._consoles,
            meter=self._meter,
            idleness=self._idleness,
            coordinator=self._coordinator,
            other_engine=self._other_engine,
        )

    @classmethod
    async def start(
        cls,
        paths: EnginePaths,
        inventory: Inventory,
        backend: MakeBackend,
        *,
        idle: float | None = None,
        before_serving: Callable[[Engine], None] = lambda _: None,
    ) -> Engine:
        """Create and start an engine.

        Args:
            idle: stop after this many seconds without clients, 0 for never. None is the default, which does not
                apply while consoles are recorded.
            backend: creates the connection to the hardware; tests pass one without devices.
            before_serving: called before the first client can connect.

        Raises:
            EngineStartError: the socket cannot be created, or what `policy.shared` names cannot be used.
        """
        await asyncio.to_thread(mask_all, inventory)
        inventory = with_router_addresses(inventory)
        agreed = await open_shared_store(inventory)
        said: list[str] = []
        journal = SqliteJournal(paths.journal, said.append)
        gone = emptied(paths)
        await journal.open()
        engine = cls(paths, inventory, backend, journal, await journal.last_numbers(), idle, agreed)
        journal.on_problem = engine._journal_says
        if gone:
            engine.lost_journal.happened(gone)
        for text in said:
            engine._journal_says(text)
        await engine._begin(before_serving)
        return engine

    async def _begin(self, before_serving: Callable[[Engine], None]) -> None:
        events = await self._journal.events("", 0, KEPT_EVENTS)
        operations = await self._journal.summaries(KEPT_OPERATIONS)
        self._store.began(__version__)
        self._store.recall(reversed(events), reversed(operations))
        await self._memory.recall()
        await self._forwarder.retarget(self._inventory.current.policy.syslog)
        await self._belongings.follow(self._inventory.latest, self._inventory.current)
        self._heritage.recall()
        self._why_off.recall(self._heritage.away)
        self._installed.recall()
        self._failed.recall()
        self._health.machines.recall()
        self._marks.recall()
        self._marks.share_again()
        self._guard.recall()
        self._inventory.say()
        self._logs.start()
        self._trace.start()
        self._lifecycles.adopt(await self._systems.take_over_keys())
        await self._watch.start()
        await self._backend.start()
        await self._consoles.start(self._inventory.current.with_console, self._backend.keeper)
        self._watch.recall_consoles(self._consoles)
        with contextlib.suppress(CoordinationError):  # the coordinator reports its `problem` and tries again
            await self._coordinator.refresh()
            self._team.offer(self._coordinator.facts)
        self._begun = True
        kept = (self._paths.operations, self._paths.jobs)
        await self._heritage.take_up(self._runner, self._withheld, self._ledger, kept)
        self._lifecycles.settle_all()
        self._hardware.retarget()
        self._tasks.spawn(self._coordinator.run(), "other engines")
        self._tasks.spawn(self._meter.run(), "meter")
        self._tasks.spawn(return_memory(), "memory")
        self._tasks.spawn(self._standstills.run(), "clocks")
        self._tasks.spawn(self._health.run(), "health")
        self._tasks.spawn(self._workloads.run(), "workloads")
        self._tasks.spawn(self._looks.run(self._is_heard), "looks at systems")
        self._tasks.spawn(self._hardware.rounds.run(self._is_heard), "sensors")
        self._tasks.spawn(self._monitored_time.run(), "monitored time")
        self._tasks.spawn(self._why_off.run(), "why machines are off")
        self._tasks.spawn(self._plan_checks.run(), "plan checks")
        self._tasks.spawn(self._notifier.collect(), "messages")
        self._tasks.spawn(self._notifier.deliver(), "hook notify")
        self._tasks.spawn(self._guard.run(), "effects on voters")
        self._tasks.spawn(self._survey.run(), "identities")
        self._tasks.spawn(self._idleness.run(), "idle")
        self._tasks.spawn(self._forwarder.run(), "log server")
        self._tasks.spawn(tidy(kept, lambda: (*self._runner.running, *self._withheld.numbers)), "old logs and jobs")
        before_serving(self)
        try:
            await self._server.start()
        except (OSError, UnsafeDirectoryError) as error:
            self.reason = "its socket cannot be made"
            await self.close()
            raise EngineStartError(f"the socket {self._paths.socket} cannot be made: {error}") from error
        try:
            await self._sharing.retarget(self._inventory.current.policy.access)
        except EngineStartError as error:
            self.reason = str(error)
            await self.close()
            raise
        self._tasks.spawn(self._sharing.keep(lambda: self._inventory.current.policy.access), "sockets")
        await self._metrics.retarget(self._inventory.current.policy.metrics)
        await self._notifier.retarget()
        self._store.note(f"engine {__version__} started, process {os.getpid()}")
        log.info("serving %s on %s", self._inventory.current.path, self._paths.socket)

    async def close(self) -> None:
        """Shut down in order: leave operations in a safe state, end BMC sessions, write the journal, inform clients."""
        log.info("stopping: %s", self.reason)
        self._store.note(f"engine stopping: {self.reason}")
        await self._tasks.cancel()
        await self._pending.close()
        await self._runner.close()
        await self._coordinator.close()
        await self._trace.close()
        await self._logs.close()
        await self._pxe.close()
        await self._metrics.close()
        await self._systems.close()
        try:
            async with asyncio.timeout(BACKEND_LIMIT):
                await self._backend.close()
        except TimeoutError:
            log.warning("some BMC sessions were not ended within %g s", BACKEND_LIMIT)
        self._heritage.close()
        self._marks.close()
        await self._consoles.close()
        await self._watch.close()
        self._store.flush()
        await self._server.close(f"the engine was stopped: {self.reason}")
        await self._forwarder.close()
        await self._journal.close()
        self._sharing.release()

    # --- for clients -------------------------------------------------------------------------------------------------

    def stop(self, reason: str) -> None:
        """Begin the orderly shutdown."""
        if not self.stopped.is_set():
            self.reason = reason
            self.stopped.set()

    async def reload(self, changed: frozenset[str] = frozenset()) -> None:
        """Read the inventory again; see `UsedInventory.reload`."""
        await self._inventory.reload(changed)
        if changed:  # an operation may have retired them
            await self.files.move(only=changed)

    async def refresh(self) -> bool:
        """Read the inventory again if its file has changed; see `UsedInventory.refresh`."""
        return await self._inventory.refresh()

    def reload_soon(self) -> None:
        """Call `reload` after a signal."""
        self._tasks.spawn(self._reload_after_signal(), "reload")

    def mask_new_secrets(self) -> None:
        mask_unnamed(self._inventory.latest)

    def attached(self) -> None:
        """Update clients and idle time after a client connected, left, or opened another view."""
        self._idleness.used()
        self._store.attached(self._server.clients)

    def status(self) -> wire.EngineStatus:
        return self._description.status()

    # --- inside ---------------------------------------------------------------------------------------------------

    async def _reload_after_signal(self) -> None:
        if await self._inventory.reload_and_say():
            await self.files.move()
            await self.files.save_host_keys()

    async def _use(self, inventory: Inventory) -> None:
        """Make all parts use a changed inventory."""
        await asyncio.to_thread(mask_all, inventory)
        self._known.retarget()
        self._consoles.always = inventory.policy.consoles == "always"
        await self._backend.retarget(inventory)
        await self._systems.retarget(inventory)
        if await self._belongings.follow(self._inventory.latest, inventory):
            self._marks.recall()
            self._guard.recall()
            self._known.retarget()
        self._installed.recall()
        self._health.machines.recall()
        self._lifecycles.adopt(await self._systems.take_over_keys())
        await self._consoles.replace(inventory.with_console)
        await self._watch.replace(inventory)
        self._workloads.retarget()
        self._health.retarget()
        await self._metrics.retarget(inventory.policy.metrics)
        await self._forwarder.retarget(inventory.policy.syslog)
        self._marks.recall()
        try:
            await self._sharing.retarget(inventory.policy.access)
            self._store.notice("shared", "")
        except EngineStartError as error:
            self._store.notice("shared", str(error))
        await self._server.regrade()
        await self._notifier.retarget()
        self._hardware.retarget()

    def _is_monitored(self) -> bool:
        """Whether a finding reaches somebody without a client."""
        inventory = self._inventory.current
        return bool(inventory.policy.metrics or inventory.policy.syslog or "notify" in inventory.hooks)

    def _on_signal(self, node: str, signal: Signal, heard: float) -> None:
        self._known.on_signal(node, signal, heard)
        self._health.machines.signs.on_signal(node, signal)

    def _is_heard(self) -> bool:
        return bool(self._server.clients) or self._is_monitored()

    def _agree(self, client: EtcdClient | None, locks: MemoryLocks, id_: str) -> Coordinator:
        """Return the coordinator that this engine uses to agree with other engines."""
        if client is None:
            return Alone()
        from plasmatui.coordination.etcdstore import EtcdCoordinator

        return EtcdCoordinator(
            client,
            self._inventory.current.cluster,
            id_,
            lambda: self._description.info(),
            locks.held,
            lambda: self._guard.voters_away(),
            self._others_did,
            self._team,
            out_until=lambda node: self._guard.out_until(node),
        )

    def _audited(self, line: AuditLine) -> None:
        self._journal.add_audit(line)
        self._coordinator.facts.audit(line)

    def _stands(self, node: str, payload: LifecycleChanged) -> None:
        self._heritage.keep(node, payload)
        if self._begun and payload.lifecycle is Lifecycle.ACTIVE:
            self._memory.put(SERVED + node, b"%d" % (times_served(node, self._memory) + 1))
        if self._begun and not self._team.hearing:
            self._coordinator.facts.tell(f"lifecycle/{node}", msgspec.msgpack.encode(payload))

    def _runs_installer(self, node: str) -> bool:
        return node in self._store.states and self._store.states[node].runs_installer

    def _share_system(self, node: str, fact: bytes) -> None:
        if self._begun and not self._team.hearing:
            self._coordinator.facts.tell(f"system/{node}", fact)

    async def _refuse_older(self, node: str, token: int) -> None:
        """Make a node refuse commands with a lower token. Raises `CommandError` if it does not answer."""
        with fenced(node, token):
            await self._systems.hosts.system(node).run(("true",), limit=REFUSE_LIMIT, check=True)

    def _others_did(self) -> None:
        """Process changes of other engines: started, stopped, took or released nodes, or became unreachable."""
        problem = self._coordinator.problem
        told = (
            f"{problem}. Until the store answers, no voter will be disrupted and no disk will be wiped"
            if problem
            else ""
        )
        self._store.notice("shared store", told and f"the shared store cannot be used: {told}")
        self._runner.wake()

    def _other_engine(self) -> str:
        """Return why there seems to be another engine that does not coordinate with this one."""
        if self._inventory.current.policy.shared is not None:
            return ""
        return other_engine(self._store.states.values(), self._heritage.left)

    def _stood_still(self, seconds: float) -> None:
        self._store.note(f"this host was frozen for {seconds:.0f} s (suspended, paused, or its clock was set)")
        self._runner.stood_still(seconds)

    def _touched(self) -> None:
        """Update the consoles and the inventory after an operation took or released a node."""
        self._consoles.refresh_soon()
        if self._inventory.waits:
            self._tasks.spawn(self._inventory.release(), "nodes as they are now")

    def _refused(self, user: str, uid: int) -> None:
        self._store.audit(user, "", "connect", "refused: no role in policy.access", origin=Origin(uid))

    def _event(self, event: Event) -> None:
        """Apply an event from the hardware. Console states combine the keeper's part with our readers and writer."""
        if isinstance(event.payload, ConsoleChanged):
            self._consoles.on_state(event.node, event.payload.state)
            self._heritage.on_console(event.node, event.payload.state)
        elif isinstance(event.payload, RunningFlagsSeen):
            self._why_off.runs_with(event.node, event.payload.flags)
        else:
            before = self._store.states.get(event.node)
            self._store.apply(event)
            if before is not None and before.power != self._store.states[event.node].power:
                self._why_off.power_changed(event.node)

    def _bare_nodes(self) -> UndeclaredMembers:
        async def power(node: str) -> Power:
            return (await self._backend.query(node, "power")).power or Power.UNKNOWN

        return UndeclaredMembers(lambda node: self._store.states.get(node) or NodeState(node), power)

    def _pace(self) -> Pace:
        policy = self._inventory.current.policy
        return Pace(policy.parallel, policy.stagger, policy.per_rack, policy.bandwidth)

    def _journal_says(self, text: str) -> None:
        log.warning("%s", text)
        self._store.notice("journal", self._journal.problem)
        self._store.note(text)
        if replaced := self._journal.take_replaced():
            self.lost_journal.happened(replaced)

    def _beat(self) -> None:
        self._team_consoles.look()
        self._heritage.beat()
        self._marks.forget_shared()
        self._store.notice("journal behind", self._journal.late)
        self._store.notice("another engine", self._other_engine())
        self._store.notice("boot servers", boot_servers_notice(self._inventory.current))
        if self._inventory.has_new_addresses():
            self._tasks.spawn(self._inventory.follow_addresses(), "addresses from a router")
        if self._watchdog and time.monotonic() - self._signalled >= self._watchdog:
            self._signalled = time.monotonic()
            notify("WATCHDOG=1")
