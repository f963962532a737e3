"""Track the boots of all nodes: turn signals into stages, findings and timelines, in small time slices."""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
from collections.abc import Callable, Iterable

from msgspec.structs import replace

from plasmatui.engine.boots.event_logs import EventLogs
from plasmatui.engine.boots.findings import BootFindings
from plasmatui.engine.boots.line_owners import Owners
from plasmatui.engine.boots.pending_writes import PENDING, Unwritten
from plasmatui.engine.boots.power_commands import PowerOrders
from plasmatui.engine.boots.power_events import PowerEvents
from plasmatui.engine.boots.signal_ordering import Ordering
from plasmatui.engine.boots.stage_durations import UsualTimes
from plasmatui.engine.state.store import Store
from plasmatui.journal.boots import BootJournal, Recalled
from plasmatui.model.boot import OPERATION_SOURCE, OTHER_SYSTEM, BootTimeline, Evidence, Signal, SignalKind
from plasmatui.model.catalogue import Entry
from plasmatui.model.event import (
    BootDeviceSeen,
    BootProgressSeen,
    Event,
    FactsSeen,
    HealthSeen,
    PowerSeen,
    StageSeen,
)
from plasmatui.model.facts import Identity as IdentityReading
from plasmatui.model.facts import SystemFacts, SystemKind
from plasmatui.model.health import LOGIN_LOST
from plasmatui.model.node import Node, NodeState, StageState
from plasmatui.model.words import ConsoleStatus, Health, Lifecycle, Power, Stage
from plasmatui.watch.console.rulebook import Rulebook, shipped_rules
from plasmatui.watch.facts import STILL_RUNS
from plasmatui.watch.identity import Identity, NodeIdentity, identity_of
from plasmatui.watch.offers import BootOffer, BootOffers
from plasmatui.watch.timeline import Correlator

INTERVAL = 0.1
"""Shortest time in seconds between two evaluations of the nodes with new signals. It grows when evaluation is slow."""

SLICE = 0.004
"""Seconds of work after which the event loop gets a turn."""

SHARE = 8
"""Evaluation takes at most 1/`SHARE` of the time, so that the engine can still read a flood of log lines. It takes
more when the next evaluation would be later than `LATE`."""

LATE = 2.0
"""Longest time in seconds between two evaluations in a flood."""

LOOK = 0.5
"""Seconds between two checks for boots that have stopped sending signals."""

SOURCE = "watch"

_STAGES = {"running": SignalKind.STAGE_BEGUN, "done": SignalKind.STAGE_DONE, "failed": SignalKind.STAGE_FAILED}


class BootWatch:
    """Updates the store with the stage, findings and timeline of each node.

    `feed` is cheap and is called for every signal. Evaluation happens later, at most ten times a second per node, and
    only for nodes with new signals or a notably longer silence. `on_owner` is called with the node of a line that only
    names an address.
    """

    def __init__(
        self, nodes: Iterable[Node], store: Store, journal: BootJournal, on_owner: Callable[[Evidence, str], None]
    ) -> None:
        self._on_owner = on_owner
        self.on_signal: Callable[[str, Signal, float], None] = lambda _, __, ___: None
        self.usual = UsualTimes()
        self._store = store
        self._journal = journal
        self._unwritten = Unwritten(journal)
        self.room = self._unwritten.room
        self._preludes = PowerEvents()
        self._shown: dict[str, BootTimeline] = {}
        self._news: dict[str, asyncio.Event] = {}
        self._findings = BootFindings(store, SOURCE)
        self._closed: dict[str, int] = {}  # number of the last finished boot
        self._base: dict[str, int] = {}  # boots before those that the correlator knows
        self._dirty: dict[str, None] = {}
        self._due: dict[str, tuple[float, float]] = {}  # node -> next check, without progress since
        self._wake = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._orders = PowerOrders(store, self._preludes, self._number, self._touch)
        self.on_row = self._orders.on_row
        self._ordering = Ordering(self._take)
        self._unknown_changed = False
        self._offers = BootOffers()
        self._correlator = Correlator(self._know(nodes), self.usual.of)
        self._correlator.rules = self.rules
        self._correlator.last_login = self._last_login
        self._correlator.clock = lambda: time.time()
        self._own_rules: Rulebook | None = None
        self.event_logs = EventLogs(self.rules, self._logged)
        self.on_power_off: Callable[[str], None] = lambda _: None
        self.adopted_at: Callable[[str], float] = lambda _: 0.0

    def _know(self, nodes: Iterable[Node]) -> tuple[NodeIdentity, ...]:
        nodes = tuple(nodes)
        identities = tuple(identity_of(node) for node in nodes)
        self.usual.profiles = {node.name: node.profile for node in nodes}
        self._identity = Identity(identities)
        self.owners = Owners(identities, self._identity)
        return identities

    def rules(self) -> Rulebook:
        return self._own_rules or shipped_rules()

    def _last_login(self, node: str) -> IdentityReading | None:
        state = self._store.states.get(node)
        return None if state is None else state.facts.identity("ssh")

    def use_findings(self, own: tuple[Entry, ...]) -> None:
        """Use a site's own findings from now on."""
        self._own_rules = Rulebook(own) if own else None

    # --- life -----------------------------------------------------------------------------------------------------

    async def start(self, recalled: Recalled) -> None:
        """Restore state from the journal."""
        self.usual.recall(recalled.durations, recalled.boots.values())
        await self._replay(recalled)
        self._ordering.start()
        self._task = asyncio.create_task(self._run(), name="boot watch")

    async def replace(self, nodes: Iterable[Node]) -> None:
        """Replace the list of nodes. The boots of those that stay do not change."""
        nodes = tuple(nodes)
        names = {node.name for node in nodes}
        await self._ordering.drain()
        added = names - self._identity.nodes.keys()
        stored = (await self._journal.recall()).boots if added else {}
        # Nothing is awaited from here on, so no evaluation sees half of the change.
        identity, owners = self._identity, self.owners
        for node in identity.nodes.keys() - names:
            for part in (self._preludes, self._findings, self._unwritten, self.event_logs):
                part.forget(node)
            for table in (self._shown, self._base, self._closed, self._due, self._dirty):
                table.pop(node, None)
        self._correlator.replace_nodes(self._know(nodes))
        self._identity.take_over(identity)
        self.owners.take_over(owners)
        for node in added & stored.keys():  # it was in the inventory before: its boots keep their numbers
            self._base[node] = self._closed[node] = stored[node].number
        self._unknown_changed = True
        self._wake.set()

    async def close(self, positions: dict[str, bytes]) -> None:
        """Store the current state for the next engine process."""
        if self._task is not None:
            self._task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task
        await self.event_logs.close()
        await self._ordering.close()
        for node in tuple(self._dirty):
            self._show(node)
        self.keep(positions)

    async def _replay(self, recalled: Recalled) -> None:
        """Replay the stored signals of running boots."""
        begun = time.perf_counter()
        for kept in recalled.signals:
            self._hear(kept.signal, kept.heard)
            if time.perf_counter() - begun > SLICE:
                await asyncio.sleep(0)
                begun = time.perf_counter()
        for node, boot in recalled.boots.items():
            if node not in self._identity.nodes:
                continue
            alone = self._preludes.recall(boot)
            self._base[node] = boot.number - (self._correlator.number(node) or int(alone))
            self._closed[node] = boot.number - 1
            self._show(node, quietly=True)

    # --- in -------------------------------------------------------------------------------------------------------

    def feed(self, signal: Signal, heard: float) -> str:
        """Queue a signal received at Unix seconds `heard`. Return its node as far as known now, "" if unknown."""
        self._ordering.push(signal, heard)
        if signal.kind is SignalKind.HOST_KEY and not self.fingerprints(signal.node):
            self.room.fill(PENDING)  # store it now: unlike a log, a console cannot be read again after a crash
        if signal.kind is SignalKind.DHCP_ACK:
            self.owners.lease(signal, heard)
        return self.owners.of(signal)

    def _logged(self, boot: BootTimeline, signal: Signal) -> None:
        """Add a record of the BMC's event log, unless its boot was ended while the log was read."""
        state = self._store.states.get(boot.node)
        if state is not None and state.power.value is not Power.OFF and self._number(boot.node) == boot.number:
            self.feed(signal, time.time())

    def _take(self, signal: Signal, heard: float, kept: bool) -> None:
        """Process a signal in its final order."""
        node, new = self._hear(signal, heard)
        self.on_signal(node, signal, heard)
        self._offers.hear(signal, heard)
        if signal.ip and not signal.mac and not signal.node:
            self._on_owner(signal.evidence, node)  # unknown until now if the line was read before the DHCP lease
        if new and not kept:
            self._unwritten.signal(node, heard, signal)

    def _hear(self, signal: Signal, heard: float) -> tuple[str, bool]:
        node = self._identity.node_of(signal)
        known = node in self._identity.nodes
        if known and signal.kind is SignalKind.DHCP_ACK:
            self.owners.lease(signal, heard, node)
        if signal.mac and not known:
            self._unknown_changed = True
            self._wake.set()
        changed = self._correlator.feed(signal, heard, node if known else "")
        for each in changed:
            self._touch(each)
        return (node if known else ""), bool(changed)

    def on_event(self, before: NodeState, event: Event) -> None:
        """Add an action by us or by the BMC to the boot of its node."""
        node, payload, wall = event.node, event.payload, event.wall
        shown = self._number(node)
        match payload:
            case BootDeviceSeen(boot=boot, verified=verified) if verified is not None and boot is not None:
                text = f"boot device {boot.device} set and read back" if verified else f"the BMC reports {boot.device}"
                self._preludes.override(node, wall, Evidence(event.source, 0, text), shown, failed=not verified)
            case BootProgressSeen(state=state):
                self._preludes.progress(node, _told(event, f"the BMC reports: {state}"), shown)
            case PowerSeen(value=Power.ON) if before.power.value is Power.OFF:
                self._preludes.power(node, wall, _told(event, f"power on{_by(payload.by)}"), shown, on=True)
            case PowerSeen(value=Power.OFF) if before.power.value is not Power.OFF:
                self._preludes.off(node, shown)
                self.on_power_off(node)
                told_last = self._shown.get(node)
                # If the power state was unknown before (the BMC did not answer, or the engine was down), end only a
                # boot that still seemed to run.
                if told_last is not None and (before.power.value is Power.ON or told_last.outcome == "running"):
                    told = _told(event, f"power off{_by(payload.by)}")
                    self.feed(Signal(kind=SignalKind.POWER_OFF, evidence=told, wall=wall, node=node), wall)
            case FactsSeen(system=system) if system is not None and _has_gone_on_to_disk(before, system):
                self.stage(node, Stage.FIRST_BOOT, "done", "its system accepts a login")
            case FactsSeen(system=system) if system is not None and _has_left_installer(before, system):
                self.new_boot_id(node, math.inf)  # the id is not the installer's, whenever that has booted
            case FactsSeen(system=system) if system is not None and _still_runs(before, system):
                told = _told(event, "its system accepts a login")
                self.feed(Signal(kind=SignalKind.SSH_UP, evidence=told, wall=wall, node=node, code=STILL_RUNS), wall)
            case FactsSeen(system=system) if system is not None and (last := before.facts.system) is not None:
                if last.boot_id and system.boot_id not in (last.boot_id, ""):
                    self.new_boot_id(node, last.at)
                return
            case FactsSeen(system=system) if system is not None and before.finding(OTHER_SYSTEM):
                pass  # the first login shows that the system is the node's after all
            case HealthSeen(health=health) if health is not Health.UNKNOWN and _has_booted_unseen(before):
                self.stage(node, Stage.FIRST_BOOT, "done", "the node answers")
            case _:
                return
        self._touch(node)

    # --- for operations ----------------------------------------------------------------------------------------------

    def current(self, node: str) -> BootTimeline | None:
        """Return the running or last boot, as clients see it."""
        return self._shown.get(node)

    async def news(self, node: str, limit: float) -> None:
        """Wait until the node's boot is updated, at most `limit` seconds."""
        event = self._news.setdefault(node, asyncio.Event())
        event.clear()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limit):
                await event.wait()

    def fingerprints(self, node: str) -> frozenset[str]:
        """Return the SSH host keys (SHA256:...) that the machine printed on its serial console in the current boot."""
        return self._correlator.host_keys(node)

    def serial_ports(self, node: str) -> frozenset[str]:
        """See `operations.runner.interfaces.Boots`."""
        return self._correlator.serial_ports(node)

    def unfollowed_offers(self, since: float, own_address: str) -> list[BootOffer]:
        """See `operations.runner.interfaces.Boots`."""
        return self._offers.unfollowed(since, own_address)

    def address(self, node: str) -> str:
        """See `operations.runner.interfaces.Boots`."""
        return self._correlator.address(node)

    def vouch(self, node: str, fingerprint: str, text: str) -> None:
        """Store that a user accepted this host key for the node's current boot."""
        evidence = Evidence(OPERATION_SOURCE, 0, text)
        now = time.time()
        self.feed(Signal(kind=SignalKind.HOST_KEY, evidence=evidence, wall=now, node=node, text=fingerprint), now)

    def expect(self, node: str, toplevel: str, hostname: str) -> None:
        """See `operations.runner.interfaces.Boots`."""
        evidence = Evidence(OPERATION_SOURCE, 0, "an operation is waiting for the node's system")
        signal = Signal(kind=SignalKind.EXPECTED, evidence=evidence, node=node, file=toplevel, host=hostname)
        self.feed(signal, time.time())

    def cycled(self, node: str, text: str) -> None:
        """Record that a power cycle ended the node's boot: polls may miss the "off", and logs alone would continue the
        boot before."""
        self._preludes.off(node, self._number(node))
        self.on_power_off(node)
        if node in self._shown:
            now = time.time()
            told = Evidence(OPERATION_SOURCE, 0, text)
            self.feed(Signal(kind=SignalKind.POWER_OFF, evidence=told, wall=now, node=node), now)
        self._touch(node)

    def new_boot_id(self, node: str, last_read: float | None = None) -> None:
        """Record that a boot id which differs from the last one was read over SSH. It begins a new boot, unless one
        has begun since the last id was read.

        Args:
            last_read: Unix seconds at which the last id was last read. Without it, a boot counts as begun since then
                if this was not yet called for it and it has not ended.
        """
        now = time.time()
        evidence = Evidence("ssh", 0, "the system answers with a new boot id")
        text = "" if last_read is None else repr(last_read)
        self.feed(Signal(kind=SignalKind.BOOT_ID, evidence=evidence, wall=now, node=node, text=text), now)

    def stage(self, node: str, stage: Stage, state: str, text: str) -> None:
        """Record a stage that one of our operations saw begin, end or fail."""
        now = time.time()
        self.feed(
            Signal(kind=_STAGES[state], evidence=Evidence(OPERATION_SOURCE, 0, text), wall=now, node=node, code=stage),
            now,
        )

    def boot_bytes(self, node: str) -> int:
        """Return the bytes that a network boot of the node's profile transfers: the largest known value, 0 if
        unknown."""
        profile = self.usual.profiles.get(node, "")
        alike = (boot for name, boot in self._shown.items() if self.usual.profiles.get(name, "") == profile)
        return max((_downloaded(boot) for boot in alike), default=0)

    # --- out ------------------------------------------------------------------------------------------------------

    async def timelines(self, node: str, limit: int) -> tuple[BootTimeline, ...]:
        """Return the boots of a node, newest first."""
        if node in self._dirty:
            self._dirty.pop(node)
            self._show(node)
        boots = {boot.number: boot for boot in await self._journal.boots(node, limit)}
        boots |= self._unwritten.boots_of(node)
        current = self._shown.get(node)
        if current is not None:
            boots[current.number] = current
        return tuple(boots[number] for number in sorted(boots, reverse=True)[:limit])

    def keep(self, positions: dict[str, bytes] | None = None) -> None:
        """Write new signals to the journal, together with the log positions they were read at."""
        for heard, signal in self._ordering.unkept():
            owner = self.owners.of(signal)
            if owner:
                self._unwritten.unprocessed(owner, heard, signal)
        self._unwritten.write(positions, self._number)

    # --- inside ---------------------------------------------------------------------------------------------------

    def _touch(self, node: str) -> None:
        self._dirty[node] = None
        self._wake.set()

    def _number(self, node: str) -> int:
        shown = self._shown.get(node)
        return shown.number if shown is not None else self._base.get(node, 0)

    async def _run(self) -> None:
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(LOOK):
                    await self._wake.wait()
            self._wake.clear()
            now = time.time()
            for node, (due, _) in self._due.items():
                if due <= now:
                    self._dirty[node] = None
            if self._unknown_changed:
                self._unknown_changed = False
                self._store.unknown_clients(self._identity.unknown_clients())
            begun, worked = time.perf_counter(), 0.0
            for _ in range(len(self._dirty)):  # new signals wait for the next round
                if not self._dirty:
                    break
                node = next(iter(self._dirty))
                del self._dirty[node]
                self._show(node)
                if time.perf_counter() - begun > SLICE:
                    worked += time.perf_counter() - begun
                    await asyncio.sleep(0)
                    begun = time.perf_counter()
            await asyncio.sleep(min(max(INTERVAL, (SHARE - 1) * worked), LATE))

    def _show(self, node: str, *, quietly: bool = False) -> None:
        """Publish the node's boot if it changed. `quietly`: without events, since the previous engine process has
        already sent them."""
        now = time.time()
        boot = self._correlator.timeline(node, now)
        base = self._base.setdefault(node, 0)
        if boot is not None and base:
            boot = replace(boot, number=boot.number + base)
        self._ended(node, base)
        boot = self._preludes.complete(node, boot)
        if boot is None or node not in self._store.states:
            return
        former = self._shown.get(node)
        self._look_again(node, boot, former, now)
        if not quietly:
            self.event_logs.consider(boot, now - self._due.get(node, (0.0, now))[1])
        if boot == former:
            self._findings.settle_switched_off(boot)
            return
        self._shown[node] = boot
        if node in self._news:
            self._news[node].set()
        if former is None or _gist(former) != _gist(boot):
            self._unwritten.boot(boot)
        self._store.timeline(boot)
        if quietly:
            self._findings.recall(boot)
            self._store.recall_boot(node, self._stage_of(boot), boot.findings)
            return
        self._unwritten.durations(self.usual.learn(boot))
        self._store.tell(node, SOURCE, StageSeen(self._stage_of(boot)))
        self._findings.settle(boot)  # after the stage, so that the last event of a stopped boot is the reason

    def _stage_of(self, boot: BootTimeline) -> StageState | None:
        """Return the stage that failed or runs, else the last finished one."""
        # Old logs may end with the installer from which a node got the system that the engine has found it with.
        if not boot.stages or (boot.outcome == "installer-up" and (boot.begin or 0.0) < self.adopted_at(boot.node)):
            return None
        open_ = [span for span in boot.stages if span.state != "done"]
        failed = [span for span in open_ if span.state == "failed"]
        span = failed[-1] if failed else boot.stages[-1]
        since = span.begin if span.begin is not None else boot.begin or 0.0
        stage = StageState(span.stage, since, span.percent, span.usual, span.state, boot.outcome, boot.begin or 0.0)
        stage = replace(stage, asks_for_passphrase=bool(boot.passphrase_prompt))
        if boot.outcome != "running":
            return replace(
                stage,
                nothing_boots=boot.nothing_boots,
                has_passed_error=_has_passed_error(boot),
                resets_itself=boot.resets_itself,
                has_crashed=boot.has_crashed,
                may_go_on=boot.outcome == "stopped" and not boot.dead_end,
            )
        total = span.total or self.usual.size(boot.node, span.stage)
        seen = span.bytes or (int(total * span.percent / 100) if total and span.percent is not None else None)
        return replace(stage, whole=self.usual.whole(boot), bytes=seen, total=total if seen is not None else None)

    def _look_again(self, node: str, boot: BootTimeline, former: BootTimeline | None, now: float) -> None:
        """Re-evaluate a running boot without new signals, at growing intervals."""
        awaits_finding = boot.dead_end and not boot.findings  # a prompt gets one only after it has stood a while
        if boot.outcome != "running" and not awaits_finding:
            self._due.pop(node, None)
            return
        since = self._due.get(node, (0.0, now))[1]
        if former is None or _gist(former) != _gist(boot):
            since = now
        self._due[node] = (now + max(1.0, (now - since) / 8), since)

    def _ended(self, node: str, base: int) -> None:
        """Store boots in their final state once the next boot has begun."""
        for old in self._correlator.history(node, self._closed.get(node, 0) - base):
            ended = self._preludes.ended(node, replace(old, number=old.number + base))
            self._closed[node] = ended.number
            self._unwritten.forget(node)
            self._unwritten.boot(ended)
            self._store.timeline(ended)


def _has_passed_error(boot: BootTimeline) -> bool:
    if boot.dead_end or boot.error is None or boot.network_error is None:
        return False
    return boot.error.id == boot.network_error.id


def _has_gone_on_to_disk(state: NodeState, system: SystemFacts) -> bool:
    """Whether a login ends a boot whose last sign is a network attempt. Without a console, and without an earlier boot
    id to compare with, nothing else does."""
    last = state.facts.system
    has_new_boot_id = last is not None and last.boot_id != system.boot_id
    if has_new_boot_id or system.kind is SystemKind.INSTALLER or state.stage is None:
        return False
    return state.tries_network and system.at > state.stage.since


def _has_left_installer(state: NodeState, system: SystemFacts) -> bool:
    """Whether a login shows that a node has booted its disk again, unseen. An operation reports its boots itself."""
    last = state.facts.system
    has_booted = system.kind is not SystemKind.INSTALLER and (last is None or last.boot_id != system.boot_id)
    return has_booted and state.in_rescue and not state.expected.is_changing


def _still_runs(state: NodeState, system: SystemFacts) -> bool:
    """Whether a login shows that a boot has not stopped, whatever its console has printed."""
    last = state.facts.system
    has_new_boot_id = last is not None and last.boot_id != system.boot_id
    if has_new_boot_id or system.kind is SystemKind.INSTALLER or state.power.value is Power.OFF:
        return False
    return state.stage is not None and state.stage.outcome == "stopped"


def _has_booted_unseen(state: NodeState) -> bool:
    """Whether a new health ends the node's boot, because no console will. It must not come from the node's absence."""
    if state.stage is None or state.stage.outcome != "running" or state.operation:
        return False
    unseen = state.lifecycle is Lifecycle.ACTIVE and state.console.status is not ConsoleStatus.OPEN
    if not unseen and state.stage.stage is not Stage.POWERING_ON:
        return False
    return not state.finding(LOGIN_LOST) and all(each.ready is not False for each in state.facts.workloads)


def _downloaded(boot: BootTimeline) -> int:
    """Return the bytes of kernel and initial RAM disk."""
    return sum(span.bytes or 0 for span in boot.stages if span.stage in (Stage.HTTP_KERNEL, Stage.HTTP_INITRD))


def _gist(boot: BootTimeline) -> tuple[object, ...]:
    """Return the parts of a boot whose change must be written to the journal at once."""
    return (
        boot.number,
        boot.outcome,
        tuple((s.stage, s.state) for s in boot.stages),
        tuple(f.id for f in boot.findings),
    )


def _told(event: Event, text: str) -> Evidence:
    return Evidence(event.source, 0, text)


def _by(who: str) -> str:
    return f" by {who}" if who else ""
