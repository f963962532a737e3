"""Read the state of node systems over SSH: running and next system, first-boot units, failed units, usage, and
connections to the voters.

Each check costs a login and a few commands. It therefore runs minutes apart, after a boot, or when the change probe
asks for it, and only on nodes that are known to be installed. A check that a user requests always runs, and reads the
sensors too.
"""

from __future__ import annotations

import asyncio
import importlib
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import msgspec

from plasmatui.checks.filesystems import FULL_DISK, MAX_FILE_SYSTEMS
from plasmatui.checks.reachability import Port, needed_ports, parse_probe, probe_argv, unreached, voters_of
from plasmatui.checks.usage import USAGE_ARGV, parse_usage, shortages
from plasmatui.engine.health.check_crashes import optional_reading
from plasmatui.engine.health.clocks import DATE_ARGV, ClockOffset, NodeClocks, parse_offset
from plasmatui.engine.health.disk_faults import SMART
from plasmatui.engine.health.disk_monitor import DiskWatch
from plasmatui.engine.health.first_readings import FirstReadings
from plasmatui.engine.health.journal_requests import journal_of
from plasmatui.engine.health.machine_monitor import Machines
from plasmatui.engine.health.part_faults import SENSORS
from plasmatui.engine.health.periodic_checks import Rounds
from plasmatui.engine.health.system_faults import QUESTIONS, Examination, Examiner
from plasmatui.engine.health.system_faults import UNREADABLE_FOR as UNREADABLE_FOR  # released under this module
from plasmatui.engine.health.unreachable_nodes import REBOOT as REBOOT  # released under this module
from plasmatui.engine.health.unreachable_nodes import SEEN_BOOT as SEEN_BOOT  # released under this module
from plasmatui.engine.health.unreachable_nodes import Silences, other_silence
from plasmatui.engine.interfaces import ProblemError
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire
from plasmatui.model.command import CommandError, Completed
from plasmatui.model.event import FactsSeen
from plasmatui.model.evidence import failed_services, unless_future
from plasmatui.model.expected import Expected
from plasmatui.model.facts import SystemFacts, SystemKind
from plasmatui.model.health import MIRROR_DEGRADED, SOURCE_UNREADABLE, UNIT_FAILED, JoinSeen, NodeSystem
from plasmatui.model.parts import Defect
from plasmatui.model.words import Health, Lifecycle, Power
from plasmatui.remote.facts import read_facts
from plasmatui.remote.isolated_queries import ask_apart, output_of
from plasmatui.remote.lldp import LLDP_ARGV, parse_ports
from plasmatui.remote.units import is_ignored
from plasmatui.storage.smart import PROBE_ARGV
from plasmatui.text import clean_line

if TYPE_CHECKING:  # asyncssh takes a fifth of a second
    from plasmatui.remote.host import Host
    from plasmatui.remote.hosts import Hosts

PACE: Final = 600.0
AGAIN: Final = 60.0
"""Seconds between two automatic checks of a node: normally, and while it has an error, or its BMC is unreachable."""

SILENT_AGAIN: Final = 30.0
"""Seconds between two checks of a node that gives no answer at all."""

CONNECTED_NODES: Final = 200
"""On a site of up to this size, connections stay open between two checks. Their keepalives show within a minute that
a node hangs. A larger site saves their memory."""

BMCS_AT_ONCE: Final = 32
AT_ONCE: Final = 8
EVALUATED_AT_ONCE: Final = 2
"""Flakes evaluated in parallel. Each evaluation takes a core and a gigabyte."""

NODE_LIMIT: Final = 60.0
"""Time limit for the login and the first command, in seconds."""

JOIN_LINES: Final = 200
FAILED_SHOWN: Final = 8
_ROOMS: Final = (
    "plasmatui.remote.hosts",
    "plasmatui.cluster.join",
    "plasmatui.operations.disk_unlock.unattended_unlock",
)


@dataclass(frozen=True)
class _Look:
    """The result of a check. Without a login there is no `examination`. `refused`: as opposed to being unreachable.
    `login`: its monotonic seconds. `is_port_closed`: the machine has refused the connection. `is_in_initrd`: its initrd
    asks for the passphrase."""

    system: NodeSystem
    examination: Examination | None = None
    refused: bool = False
    login: float = 0.0
    is_port_closed: bool = False
    is_in_initrd: bool = False
    clock: ClockOffset | None = None
    defect: Defect | None = None


class SystemLooks:
    """Logs in to the nodes periodically and on request, and publishes the state of their systems.

    Args:
        hosts: SSH to the nodes. hardware: reads a node's power and sensors.
    """

    def __init__(
        self,
        store: Store,
        inventory: Callable[[], Inventory],
        hosts: Callable[[], Hosts],
        machines: Machines,
        hardware: Callable[[str], Awaitable[None]],
    ) -> None:
        self._store = store
        self._inventory = inventory
        self._hosts = hosts
        self._machines = machines
        self._hardware = hardware
        self._rounds = Rounds(store, PACE, self._follow, self._look_in_turn, machines.guard("system check"))
        self._probes = machines.probes
        self._first_readings = FirstReadings(store)
        self._clocks = NodeClocks(store)
        self._changed: set[str] = set()  # their next reading is for the probe
        machines.signs.read_soon = lambda node: self._rounds.within(node, 0.0)
        self._started = time.time()
        self._hurried = float("-inf")
        self._silences = Silences(machines)
        self._examiner = Examiner(store, inventory, machines)
        self.disks = DiskWatch(store, inventory, machines)
        self._asking: Counter[str] = Counter()
        self._requested: set[asyncio.Task[object]] = set()
        self._connected: dict[str, Host] = {}
        self._first_logins: dict[str, str] = {}  # why they failed, on machines that may have no system
        self._bmcs = asyncio.Semaphore(BMCS_AT_ONCE)
        self._gate = asyncio.Semaphore(AT_ONCE)
        self._evaluating = asyncio.Semaphore(EVALUATED_AT_ONCE)
        self.handlers: dict[type, Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]] = {
            wire.LookSystems: self._look_for,
            wire.AskJournal: self._journal_of,
            wire.AskActivity: self._activity,
        }

    async def run(self, heard: Callable[[], bool]) -> None:
        """Check the nodes until cancelled. See `Rounds.run`."""
        self._first_readings.publish()
        try:
            await self._rounds.run(heard)
        finally:
            for reading in self._requested:
                reading.cancel()
            self._probes.close()
            self.disks.close()
            self._machines.restarts.close()

    def _is_wanted(self, node: str) -> bool:
        if not self._runs(node):
            return False
        return self._expects_login(node) or self._may_be_installed(node) or self._may_have_left_installer(node)

    def _may_have_left_installer(self, node: str) -> bool:
        """Whether a node in a rescue may run its system again. Without a console, only a login shows that. The host key
        of its system tells that from the installer."""
        return self._store.states[node].in_rescue and self._machines.has_logged_in(node)

    def _follow(self, node: str) -> bool:
        """At each tick of the rounds: check a node out of turn if it may have changed. Return whether it is wanted."""
        state = self._store.states[node]
        self._machines.restarts.observe(state)
        if self._was_tried(node):
            self._first_readings.mark_read(node)
        if not self._is_wanted(node):
            self._first_readings.mark_skipped(node)
            self._clocks.forget(node)
            self._silences.forget(node)
            self._probes.forget(node)
            self._machines.activity.forget_system(node)
            self._release(node)
            return False
        if self._first_readings.take_urgent(node) and not self._asking[node]:
            self._rounds.hurry(node)
        if self._probes.take_change(node):
            self._changed.add(node)
            self._rounds.hurry(node)
        has_booted = self._has_booted(node, self._started) and self._expects_login(node)
        if self._silences.becomes_suspect(state) or has_booted:
            self._rounds.within(node, 0.0)
        if node in self._connected and not self._connected[node].connected:
            if self._connected.pop(node).vanished:
                self._silences.vanished(node)
            last = self._store.systems.get(node)
            self._rounds.within(node, min(last.at - time.time(), 0.0) + SILENT_AGAIN if last else 0.0)
        if node in self._silences and self._machines.is_away(state):
            self._silences.forget(node)
        self._silences.judge(state)
        return True

    def _release(self, node: str) -> None:
        """Close the connection that was left open after the last check."""
        if (host := self._connected.pop(node, None)) is not None:
            self._disconnect(host)

    def _disconnect(self, host: Host) -> None:
        """Close a connection unless it is in use. An operation shares the connection, and may need it to roll back. A
        reading of SMART shares it, too."""
        state = self._store.states.get(host.node)
        if (state is None or not state.operation) and not self.disks.is_reading(host.node):
            host.disconnect()

    def _may_be_installed(self, name: str) -> bool:
        """Whether a machine is on, and nothing is known of it. Only a login can show whether it has a system."""
        state = self._store.states[name]
        node = self._store.nodes[name]
        is_unknown = state.lifecycle is Lifecycle.ENROLLED and not self._machines.has_services(name)
        is_idle = not state.operation and (state.stage is None or state.stage.outcome == "healthy")
        has_address = bool(node.production_ip or node.provisioning_ip)
        return is_unknown and is_idle and has_address and state.power.value is Power.ON and not state.runs_installer

    def why_unwatched(self, node: str) -> str:
        """Return why a fault of a running node's system would not be noticed, or ""."""
        state = self._store.states[node]
        if not self._runs(node) or state.runs_installer:
            return ""
        system = self._store.systems.get(node)
        if system is not None and self._expects_login(node):
            return system.problem or "; ".join(system.unreadable)
        return self._first_logins.get(node) or "it is not known to have a system; if it has one, give `ssh.address`"

    def why_restarts_unwatched(self, node: str) -> str:
        """Return why a crash of a running node would look like a clean reboot, or ""."""
        if not self._runs(node) or self._store.states[node].runs_installer:
            return ""
        return self._machines.restarts.why_unwatched(node, self._inventory().ignore_sensors.get(node, ()))

    def _has_booted(self, name: str, since: float) -> bool:
        """Return whether a node may run another system than the one that was read last, as after an installation."""
        state, looked = self._store.states[name], self._store.systems.get(name)
        if state.stage is None or state.stage.outcome == "running":
            return False
        now = time.time()
        readings = (since, looked.at if looked else 0.0, state.facts.system.at if state.facts.system else 0.0)
        return unless_future(state.stage.since, now) > max(unless_future(at, now) for at in readings)

    def _runs(self, name: str) -> bool:
        state = self._store.states.get(name)
        if state is None or state.power.value is Power.OFF:
            return False
        expected = self._machines.expectations.of(state)
        if expected is Expected.HELD:  # that may last for days, in which the operation reads no disk
            # A new system's host key may be the very thing that a person is asked about.
            return state.lifecycle not in (Lifecycle.DEPLOYING, Lifecycle.JOINING)
        return not expected.is_changing

    def _expects_login(self, name: str) -> bool:
        """Whether a failed login is worth reporting."""
        state = self._store.states[name]
        if self._machines.services_answer(state):  # an image in memory may serve, and holds no system
            return True
        if state.runs_installer:
            return False
        if state.holds_system or not self._machines.is_away(state):
            return True
        return state.lifecycle is Lifecycle.ENROLLED and self._is_taken_over(name)

    def _is_taken_over(self, name: str) -> bool:
        """Whether the inventory describes a running system as `import` does: by its address, or by its name alone. One
        with services shows that by their answers."""
        inventory, node = self._inventory(), self._store.nodes[name]
        ssh = inventory.ssh_entries.get(name)
        if self._machines.has_services(name):
            return False
        return bool(ssh and ssh.address) or not (node.macs or node.bmc_address or name in inventory.power)

    async def _look_for(self, _: Session, __: int, body: wire.LookSystems) -> wire.ReplyBody:
        unknown = [name for name in body.nodes if name not in self._store.nodes]
        if unknown:
            raise ProblemError("unknown-node", f"the inventory has no node {', '.join(unknown[:5])}")
        if body.in_background:
            unread = [name for name in body.nodes or self._store.nodes if self._is_unread(name)]
            self._rounds.request(unread)
            self._first_readings.request(unread)
        else:
            await self.check_machines(body.nodes, declared=body.declared, running=body.running)
        return wire.Done()

    async def _activity(self, _: Session, __: int, ___: wire.AskActivity) -> wire.ReplyBody:
        return self._machines.activity.of(self._store.nodes)

    def _is_unread(self, node: str) -> bool:
        """Whether a node was never tried, or awaits a reading. A login that has failed keeps its own interval, however
        often a script asks."""
        return not self._was_tried(node) or self._store.states[node].signs.awaits_reading

    def _was_tried(self, node: str) -> bool:
        """Whether this engine has read a node, or has failed to."""
        return node in self._store.systems or node in self._first_logins

    async def check_machines(
        self, nodes: tuple[str, ...] = (), *, declared: bool = False, running: bool = False
    ) -> None:
        """Read the hardware and the system of these nodes now, or of all. See `wire.LookSystems`."""

        async def check(node: str) -> None:
            if node in self._store.states:
                async with self._bmcs:
                    await self._hardware(node)
            self.disks.request(node)
            self._machines.restarts.request(node)
            if nodes and not running:
                await self.look(node, declared=declared)
            elif self._is_wanted(node):
                async with self._gate:
                    await self._uninterrupted(node, self._look_in_turn(node, stay=node in self._connected))
            await self.disks.wait(node)
            await self._machines.restarts.wait(node)

        await asyncio.gather(*map(check, nodes or self._store.nodes))
        self._machines.judge_all()

    async def _journal_of(self, _: Session, __: int, body: wire.AskJournal) -> wire.ReplyBody:
        await self._import_rooms()
        return await journal_of(body, self._inventory(), self._hosts())

    def _services_of(self, node: str) -> tuple[str, ...]:
        inventory = self._inventory()
        known = inventory.nodes.get(node)
        profile = inventory.profiles.get(known.profile) if known is not None else None
        return tuple(profile.services) if profile is not None else ()

    @staticmethod
    async def _import_rooms() -> None:
        await asyncio.to_thread(lambda: [importlib.import_module(name) for name in _ROOMS])  # too long for the loop

    async def look(self, node: str, *, declared: bool = False) -> None:
        """Check a node's system now. `declared`: also evaluate what the flake declares for it."""

        async def read_and_publish() -> None:
            self._publish(await self._read(node, stay=node in self._connected))

        async with self._gate:
            await self._uninterrupted(node, read_and_publish())
        if declared:
            await self._evaluate_declared(node)

    async def _uninterrupted(self, node: str, reading: Coroutine[None, None, object]) -> None:
        """Wait for a reading that continues if the caller gives up. It has stopped the node's change probe, and only
        its end starts that again."""
        task = asyncio.create_task(reading, name=f"requested check of {node}")
        self._requested.add(task)
        task.add_done_callback(self._requested.discard)
        await asyncio.shield(task)

    async def _look_in_turn(self, node: str, *, stay: bool = True) -> bool:
        """Check a node and publish the result. Return whether it was read."""
        look = await self._read(node, stay=stay and len(self._store.nodes) <= CONNECTED_NODES)
        if not self._runs(node):  # it was switched off meanwhile, or an operation has begun
            return False
        if look.system.problem and not self._expects_login(node):
            self._first_logins[node] = look.system.problem
        else:
            self._publish(look)
        return look.examination is not None

    async def _read(self, node: str, *, stay: bool) -> _Look:
        """Read a node's system, and turn a failure into a result. `stay`: leave the connection open."""
        await self._import_rooms()
        from plasmatui.operations.disk_unlock.unattended_unlock import initrd_asks
        from plasmatui.remote.connection_errors import ConnectError, Why, login_defect

        was_connected = node in self._connected and self._connected[node].connected
        try:
            return await self._ask(node, stay=stay)
        except CommandError as error:
            if was_connected and isinstance(error, ConnectError) and error.why in (Why.SILENT, Why.UNREACHABLE):
                self._silences.vanished(node)  # its keepalives would have shown that in a moment
            refused = error.lasting or (isinstance(error, ConnectError) and error.why is Why.DENIED)
            hangs = error.id == "ssh-timeout" and not isinstance(error, ConnectError)
            defect = login_defect(error)
            # The next step says how to repair a refused key.
            message = error.fault if defect is Defect.KEY_REFUSED else error.message
            problem = "it accepts a login, but its programs hang" if hangs else clean_line(message, 300)
            is_closed = isinstance(error, ConnectError) and error.why is Why.REFUSED
            system = NodeSystem(node, time.time(), problem=problem)
            is_in_initrd = node in self._store.nodes and await initrd_asks(node, self._inventory(), self._hosts)
            return _Look(system, refused=refused, is_port_closed=is_closed, is_in_initrd=is_in_initrd, defect=defect)
        except TimeoutError:
            return _Look(NodeSystem(node, time.time(), problem=f"it did not answer within {NODE_LIMIT:.0f} s"))

    def _publish(self, look: _Look) -> None:
        system = look.system
        node = system.node
        if (before := self._store.systems.get(node)) is not None:
            system = msgspec.structs.replace(
                system, declared=before.declared, undeclared=before.undeclared, evaluated=before.evaluated
            )
        if node not in self._store.nodes:  # the inventory was read again
            return
        if not system.problem and not self._store.states[node].runs_installer:
            system = msgspec.structs.replace(system, disks=self.disks.disks(node))
        self._store.node_system(system)
        if look.examination is None:
            self._machines.signs.login_failed(
                node, refuses_connections=look.is_port_closed, is_denied=look.refused, is_in_initrd=look.is_in_initrd
            )
            self._login_failed(system, refused=look.refused, defect=look.defect)
        elif not self._store.states[node].runs_installer:
            recheck = self._examiner.take(node, look.examination)
            if recheck is not None:
                self._rounds.within(node, recheck)
            self._logged_in(node, look.login)
            self._report(system, look.examination)
            self._clocks.compare(node, look.clock, system.at)
        self._machines.judge(node)

    def _logged_in(self, node: str, at: float) -> None:
        was_silent = node in self._silences
        self._silences.logged_in(node, at)
        if was_silent:  # the end of an outage is one message, too
            for other in self._silences.unanswered():
                self._rounds.within(other, 0.0)
        self._machines.logged_in(node)

    def _report(self, system: NodeSystem, examination: Examination) -> None:
        node = system.node
        skipped = examination.storage.skipped
        beyond_limit = f"{skipped} file systems beyond the first {MAX_FILE_SYSTEMS} are not read"
        self._machines.report(node, "file-systems-skipped", (beyond_limit,) if skipped else ())
        for id_, lines in _evidence(system, is_staged=self._machines.expectations.is_staged(node)).items():
            self._machines.report(node, id_, lines)
        # Each question to a dead disk may leave a process behind that nothing can end.
        stays_unreadable = any(
            each.finding == SOURCE_UNREADABLE and each.part.source not in (SENSORS, SMART)
            for each in self._machines.parts(node).faults
        )
        has_fault = system.mirrors or system.file_systems or system.unreached or system.unreadable
        has_failed_unit = self._store.states[node].finding(UNIT_FAILED) is not None
        has_failed_service = bool(failed_services(self._store.states[node]))  # its unit decides the next step
        is_urgent = (has_fault or has_failed_unit or has_failed_service) and not stays_unreadable
        may_be_switching = bool(system.drift) and self._probes.has_changed_recently(node)
        if is_urgent or may_be_switching or other_silence(self._store.states[node]):
            self._rounds.within(node, AGAIN)

    def _login_failed(self, system: NodeSystem, *, refused: bool, defect: Defect | None) -> None:
        state = self._store.states[system.node]
        if self._machines.is_away(state) or not self._runs(state.name):
            return
        if not refused and state.name not in self._silences and time.monotonic() - self._hurried > PACE:
            self._hurried = time.monotonic()  # a dead switch takes many nodes along, and they belong into one message
            for node in self._store.nodes:
                if node != state.name and node not in self._silences:
                    self._rounds.within(node, 0.0)
        self._silences.login_failed(state.name, system.problem, refused=refused, defect=defect)
        self._silences.judge(state)
        if not refused:  # by default, fail2ban bans a host after five refusals in ten minutes
            self._rounds.within(state.name, SILENT_AGAIN)

    async def _ask(self, node: str, *, stay: bool) -> _Look:
        self._probes.stop(node)
        # A change may be the start of a shutdown or a switch, during which a new login can be refused.
        is_reused = node in self._changed and self._connected.pop(node, None) is not None
        self._changed.discard(node)
        self._release(node)  # only a new login shows that logins work
        host = self._hosts().system(node)
        of_others = host.connected and not is_reused and not self.disks.is_reading(node)

        def release() -> None:
            if not of_others and node not in self._connected and not self._asking[node]:
                self._disconnect(host)

        self._asking[node] += 1
        try:
            look = await self._ask_host(node, host, release)
            if stay:
                self._connected[node] = host
                assert look.examination is not None
                self._probes.start(host, look.examination.storage.probe_paths)
            return look
        finally:
            self._asking[node] -= 1
            release()

    async def _ask_host(self, node: str, host: Host, release: Callable[[], None]) -> _Look:
        """Log in and run the commands of one check. `release`: closes the connection, unless it is still needed."""
        async with asyncio.timeout(NODE_LIMIT):
            identity, state = await read_facts(host)
        login = time.monotonic()
        self._store.tell(node, "ssh", FactsSeen(identity, state))
        if self._runs(node) and state.kind is not SystemKind.INSTALLER:
            should_run = self._machines.expectations.of(self._store.states[node]).runs_system
            await self._machines.restarts.logged_in(host, state.boot_id, should_run=should_run)
        inventory = self._inventory()
        voters = (self._store.states.get(name) for name, each in inventory.nodes.items() if each.voter)
        healthy = (each for each in voters if each is not None and each.health is Health.OK)
        serving = {each.name for each in healthy if not self._machines.expectations.of(each).is_out_of_service}
        ports = needed_ports(inventory, node, voters_of(inventory, serving)) if node in inventory.nodes else []
        groups = self._groups_of(node)
        programs = (USAGE_ARGV, probe_argv(ports), _joins_argv(groups), PROBE_ARGV, LLDP_ARGV, DATE_ARGV, *QUESTIONS)
        asked_at = time.time()
        usage, reached, joins, smartctl, neighbours, date, *answers = await ask_apart(host, programs)
        clock = parse_offset(output_of(date), asked_at, time.time())
        with optional_reading(f"the LLDP neighbours of {node}"):
            self._machines.switch_ports.take(node, parse_ports(output_of(neighbours)))
        examination = await self._examiner.examine(node, host, answers, state.boot_id)
        storage = examination.storage
        if state.kind is not SystemKind.INSTALLER and node in self._store.nodes:
            self.disks.logged_in(host, smartctl, hash((state.boot_id, storage.disk_names)), release)
        failed = () if examination.units is None else examination.units.failed
        excused = tuple(unit for unit in failed if is_ignored(unit, inventory.policy.ignore_units))
        shown = tuple(sorted(failed, key=excused.__contains__))[:FAILED_SHOWN]
        ignored = inventory.ignore_sensors.get(node, ())
        faults = [fault for each in storage.readings for fault in each.faults if fault.part.name not in ignored]
        unreadable = [f"{source}: {why}" for source, why in examination.problems.items() if source not in ignored]
        system = NodeSystem(
            node,
            time.time(),
            booted=version_of(state.booted, node),
            active=version_of(state.running, node),
            next=version_of(state.next, node),
            drift=drift_of(state),
            reboot_needed=state.reboot_needed,
            failed=shown,
            excused=tuple(unit for unit in shown if unit in excused),
            mirrors=tuple(fault.text for fault in faults if fault.finding == MIRROR_DEGRADED),
            file_systems=tuple(fault.text for fault in faults if fault.finding != MIRROR_DEGRADED),
            unreadable=tuple(clean_line(line, 400) for line in unreadable),
            unreached=self._unreached(node, reached, ports),
        )
        with optional_reading(f"the join units of {node}"):
            system = msgspec.structs.replace(system, joins=_parse_joins(groups, output_of(joins)))
        with optional_reading(f"the usage of {node}"):
            system = msgspec.structs.replace(system, usage=parse_usage(output_of(usage), storage.disks))
            self._machines.activity.take_system(node, output_of(usage))
        return _Look(system, examination, login=login, clock=clock)

    def _unreached(self, node: str, probe: Completed | None, ports: list[Port]) -> tuple[str, ...]:
        if probe is not None:
            return unreached(parse_probe(output_of(probe), ports))[:FAILED_SHOWN]
        before = self._store.systems.get(node)
        return () if before is None else before.unreached

    async def _evaluate_declared(self, node: str) -> None:
        """Add what the flake declares to the node's last reading, unless that has failed."""
        from plasmatui.engine.health.declared_system import declared_system

        system = self._store.systems.get(node)
        if system is None or system.problem:
            return
        declared = undeclared = ""
        async with self._evaluating:
            try:
                declared = version_of(await declared_system(self._inventory(), node), node)
            except CommandError as error:
                undeclared = clean_line(error.message, 300)
        if (latest := self._store.systems.get(node)) is not None and node in self._store.nodes:
            evaluated = msgspec.structs.replace(latest, declared=declared, undeclared=undeclared, evaluated=time.time())
            self._store.node_system(evaluated)

    def _groups_of(self, node: str) -> list[str]:
        """Return the raft groups that the node joins by a unit at its first boot."""
        from plasmatui.cluster.join import UNITS

        return [group for group in UNITS if group in self._services_of(node)]


def _joins_argv(groups: list[str]) -> tuple[str, ...]:
    from plasmatui.cluster.join import UNITS

    units = [f"--unit={UNITS[group]}" for group in groups]
    return ("journalctl", "--output=json", f"--lines={JOIN_LINES}", "--no-pager", *units) if units else ("true",)


def _parse_joins(groups: list[str], output: str) -> tuple[JoinSeen, ...]:
    from plasmatui.cluster.join import JoinState, progress

    found = [progress(group, output.splitlines()) for group in groups]
    return tuple(
        JoinSeen(each.group, str(JoinState.JOINED if each.bootstrap else each.state), clean_line(each.message, 200))
        for each in found
    )


def version_of(path: str, node: str) -> str:
    """Shorten a system's store path: "25.11.20251115.abc1234 (k3x9q2)". The hash distinguishes systems of the same
    version. Return "" for an invalid path."""
    name = path.rpartition("/")[2]
    digest, _, rest = name.partition("-")
    if not path.startswith("/nix/store/") or not rest:
        return ""
    version = rest.removeprefix("nixos-system-").removeprefix(f"{node}-")
    return clean_line(f"{version} ({digest[:6]})", 80)


def drift_of(state: SystemFacts) -> str:
    """Describe how booted, active and next system differ, "" if they are the same."""
    if state.next not in (state.base, ""):
        if state.booted in (state.running, state.base):
            return "the next boot will start a different system from the one running now"
        return "it is running a system on trial, so the next boot will start a different one"
    if state.reboot_needed:
        return "its system was switched after the boot, and the new kernel or initrd needs a reboot"
    return ""


def _evidence(system: NodeSystem, *, is_staged: bool) -> dict[str, tuple[str, ...]]:
    """Return the evidence for each finding that this reading decides. It is empty where nothing is wrong."""
    versions = f"runs {system.active}, boots next {system.next}, was booted {system.booted}"
    has_drifted = system.drift and system.active != system.next and not is_staged
    evidence = {
        "generation-drift": (system.drift, versions) if has_drifted else (),
        "peer-unreachable": system.unreached,
    }
    if system.usage is not None:
        not_full = tuple(disk for disk in system.usage.disks if disk.free >= FULL_DISK * disk.size)
        evidence["resources-low"] = shortages(msgspec.structs.replace(system.usage, disks=not_full))
    return evidence
