"""Read the state of node systems over SSH: running and next system, first-boot units, failed units, usage, and
connections to the voters.

Each check costs a login and a few commands. It therefore runs minutes apart or after a boot, and only on nodes that
are known to be installed. A check that a user requests always runs, and reads the sensors too.
"""

from __future__ import annotations

import asyncio
import importlib
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Final

import msgspec

from plasmatui.checks.reach import needed_ports, parse_probe, probe_argv, unreached, voters_of
from plasmatui.checks.usage import FULL_DISK, USAGE_ARGV, disks_below, parse_usage, shortages
from plasmatui.engine.health.machines import Machines
from plasmatui.engine.health.rounds import Rounds
from plasmatui.engine.ports import ProblemError
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire
from plasmatui.model.command import CommandError
from plasmatui.model.event import FactsSeen
from plasmatui.model.facts import SystemFacts, SystemKind
from plasmatui.model.findings import FINDINGS
from plasmatui.model.health import LOGIN_LOST, JoinSeen, NodeSystem
from plasmatui.model.words import Health, Lifecycle, Power, Severity
from plasmatui.remote.batch import run_batch
from plasmatui.remote.facts import read_facts
from plasmatui.remote.units import FAILED_ARGV, parse_failed
from plasmatui.text import clean_line

if TYPE_CHECKING:  # asyncssh takes a fifth of a second
    from plasmatui.remote.host import Host
    from plasmatui.remote.hosts import Hosts

PACE: Final = 600.0
AGAIN: Final = 60.0
"""Seconds between two automatic checks of a node: normally, and while it is silent or has an error."""

REBOOT: Final = 300.0
SEEN_BOOT: Final = 900.0
"""Seconds without a login that may be a reboot: normally, and while a boot is seen to run."""

BMCS_AT_ONCE: Final = 32
AT_ONCE: Final = 8
EVALUATED_AT_ONCE: Final = 2
"""Flakes evaluated in parallel. Each evaluation takes a core and a gigabyte."""

LIMIT: Final = 20.0
"""Time limit of one command in seconds."""

NODE_LIMIT: Final = 60.0
"""Time limit for one node in seconds, including the login."""

JOIN_LINES: Final = 200
JOURNAL_LINES: Final = 500
JOURNAL_BYTES: Final = 512 * 1024
FAILED_SHOWN: Final = 8
_ROOMS: Final = (
    "plasmatui.remote.hosts",
    "plasmatui.nix.mirrors",
    "plasmatui.cluster.join",
)


class SystemLooks:
    """See the module.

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
        self._rounds = Rounds(store, PACE, self._is_wanted, self._look_in_turn)
        self._started = time.time()
        self._hurried = float("-inf")
        self._silent_since: dict[str, float] = {}
        self._bmcs = asyncio.Semaphore(BMCS_AT_ONCE)
        self._gate = asyncio.Semaphore(AT_ONCE)
        self._evaluating = asyncio.Semaphore(EVALUATED_AT_ONCE)
        self.handlers: dict[type, Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]] = {
            wire.LookSystems: self._look_for,
            wire.AskJournal: self._journal_of,
        }

    async def run(self, heard: Callable[[], bool]) -> None:
        """See `Rounds.run`."""
        await self._rounds.run(heard)

    def _is_wanted(self, node: str) -> bool:
        if not (self._runs(node) and self._is_installed(node)):
            self._silent_since.pop(node, None)
            return False
        if self._has_booted(node, self._started):
            self._rounds.within(node, 0.0)
        return True

    def _has_booted(self, name: str, since: float) -> bool:
        """Return whether a node may run another system than the one that was read last, as after an installation."""
        state, looked = self._store.states[name], self._store.systems.get(name)
        read = max(since, looked.at if looked else 0.0, state.facts.system.at if state.facts.system else 0.0)
        return state.stage is not None and state.stage.outcome != "running" and state.stage.since > read

    def _runs(self, name: str) -> bool:
        state = self._store.states.get(name)
        return state is not None and state.power.value is not Power.OFF and not state.operation

    def _is_installed(self, name: str) -> bool:
        services = self._store.services.get(name)
        answers = services is not None and any(each.status is not Health.UNKNOWN for each in services.services)
        state = self._store.states[name]
        if answers or state.runs_installer:
            return answers
        seen = state.facts.system is not None and state.facts.system.kind is not SystemKind.INSTALLER
        seen = seen or (state.lifecycle is Lifecycle.ENROLLED and self._is_taken_over(name))
        return seen or state.lifecycle is Lifecycle.DRAINED or self._machines.should_run(state)

    def _is_taken_over(self, name: str) -> bool:
        """Whether the inventory describes a running system as `import` does: by its address, or by its name alone. One
        with services shows that by their answers."""
        inventory, node = self._inventory(), self._store.nodes[name]
        ssh, profile = inventory.ssh_entries.get(name), inventory.profiles.get(node.profile)
        if profile is not None and profile.services:
            return False
        return bool(ssh and ssh.address) or not (node.macs or node.bmc_address or name in inventory.power)

    async def _look_for(self, _: Session, __: int, body: wire.LookSystems) -> wire.ReplyBody:
        unknown = [name for name in body.nodes if name not in self._store.nodes]
        if unknown:
            raise ProblemError("unknown-node", f"the inventory has no node {', '.join(unknown[:5])}")
        await self.check_machines(body.nodes, declared=body.declared)
        return wire.Done()

    async def check_machines(self, nodes: tuple[str, ...] = (), *, declared: bool = False) -> None:
        """Read the hardware and the system of these nodes now, or of all."""

        async def check(node: str) -> None:
            if node in self._store.states and not self._store.states[node].operation:
                async with self._bmcs:
                    await self._hardware(node)
            if nodes or self._is_wanted(node):
                await self.look(node, declared=declared)

        await asyncio.gather(*map(check, nodes or self._store.nodes))
        self._machines.judge_all()

    async def _journal_of(self, _: Session, __: int, body: wire.AskJournal) -> wire.ReplyBody:
        await self._import_rooms()
        from plasmatui.cluster.join import UNITS

        services = self._services_of(body.node)
        if body.service not in services:
            known = ", ".join(services) or "none"
            raise ProblemError("unsupported", f"{body.node} runs no service {body.service!r}; its services: {known}")
        known_service = self._inventory().services.get(body.service)
        own = known_service.unit_name if known_service is not None else f"{body.service}.service"
        units = (own, *((UNITS[body.service],) if body.service in UNITS else ()))
        argv = ("journalctl", "--output=short-iso", f"--lines={JOURNAL_LINES}", "--no-pager",
                *(f"--unit={unit}" for unit in units))  # fmt: skip
        try:
            ran = await self._hosts().system(body.node).run(argv, limit=LIMIT, most=JOURNAL_BYTES)
        except CommandError as error:
            raise ProblemError(error.id, clean_line(error.message)) from error
        lines = ran.out.decode(errors="replace").splitlines()
        return wire.Journal(units, tuple(clean_line(line, 1000) for line in lines))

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
        async with self._gate:
            system, refused = await self._read(node)
        await self._publish(system, refused=refused, declared=declared)

    async def _look_in_turn(self, node: str) -> None:
        system, refused = await self._read(node)
        if self._runs(node):  # else it was switched off meanwhile, or an operation has begun
            await self._publish(system, refused=refused, declared=False)

    async def _read(self, node: str) -> tuple[NodeSystem, bool]:
        """Return what a node says, and whether it has refused us, as opposed to being silent."""
        await self._import_rooms()
        from plasmatui.remote.failures import ConnectError, Why

        try:
            async with asyncio.timeout(NODE_LIMIT):
                return await self._ask(node), False
        except CommandError as error:
            refused = error.lasting or (isinstance(error, ConnectError) and error.why is Why.DENIED)
            return NodeSystem(node, time.time(), problem=clean_line(error.message, 300)), refused
        except TimeoutError:
            return NodeSystem(node, time.time(), problem=f"it did not answer within {NODE_LIMIT:.0f} s"), False

    async def _publish(self, system: NodeSystem, *, refused: bool, declared: bool) -> None:
        node = system.node
        if declared and not system.problem:
            system = await self._with_declared(system)
        elif (before := self._store.systems.get(node)) is not None:
            system = msgspec.structs.replace(
                system, declared=before.declared, undeclared=before.undeclared, evaluated=before.evaluated
            )
        if node not in self._store.nodes:  # the inventory was read again
            return
        self._store.node_system(system)
        if system.problem:
            self._login_failed(system, refused=refused)
        elif not self._store.states[node].runs_installer:
            self._silent_since.pop(node, None)
            self._machines.logged_in(node)
            for id_, lines in _evidence(system).items():
                self._machines.report(node, id_, lines)
                if lines and FINDINGS[id_].severity is Severity.ERROR:
                    self._rounds.within(node, AGAIN)
        self._machines.judge(node)

    def _login_failed(self, system: NodeSystem, *, refused: bool) -> None:
        state, now = self._store.states[system.node], time.monotonic()
        if not self._machines.should_run(state) or not self._runs(state.name):
            return
        boots = state.stage is not None and state.stage.outcome == "running"
        if state.name not in self._silent_since and not boots and now - self._hurried > PACE:
            self._hurried = now  # a dead switch takes many nodes along, and they belong into one message
            for node in self._store.nodes.keys() - {state.name}:
                self._rounds.within(node, 0.0)
        silent_for = now - self._silent_since.setdefault(state.name, now)
        if silent_for >= (SEEN_BOOT if boots else 0.0 if refused else REBOOT):
            self._machines.report(state.name, LOGIN_LOST, (system.problem,))
        if not refused:  # by default, fail2ban bans a host after five refusals in ten minutes
            self._rounds.within(state.name, AGAIN)

    async def _ask(self, node: str) -> NodeSystem:
        host = self._hosts().system(node)
        kept = host.connected
        try:
            return await self._ask_host(node, host)
        finally:
            if not kept:  # until the next check, an open connection would cost more than a login
                host.disconnect()

    async def _ask_host(self, node: str, host: Host) -> NodeSystem:
        from plasmatui.nix.mirrors import MIRRORS_ARGV, parse_mirrors

        identity, state = await read_facts(host)
        self._store.tell(node, "ssh", FactsSeen(identity, state))
        inventory = self._inventory()
        voters = (self._store.states.get(name) for name, each in inventory.nodes.items() if each.voter)
        serving = {each.name for each in voters if each is not None and each.health is Health.OK and not each.operation}
        ports = needed_ports(inventory, node, voters_of(inventory, serving)) if node in inventory.nodes else []
        programs = (FAILED_ARGV, MIRRORS_ARGV, USAGE_ARGV, probe_argv(ports))
        joins, (failed, mirrors, usage, reached) = await asyncio.gather(
            self._joins(node, host), run_batch(host, programs, limit=2 * LIMIT)
        )
        return NodeSystem(
            node,
            time.time(),
            booted=version_of(state.booted, node),
            active=version_of(state.running, node),
            next=version_of(state.next, node),
            drift=drift_of(state),
            reboot_needed=state.reboot_needed,
            joins=joins,
            failed=parse_failed(failed.out)[:FAILED_SHOWN] if failed.status == 0 else (),
            mirrors=tuple(str(disk) for disk in parse_mirrors(mirrors.out.decode(errors="replace"))),
            usage=parse_usage(usage.out.decode(errors="replace")),
            unreached=unreached(parse_probe(reached.out.decode(errors="replace"), ports))[:FAILED_SHOWN],
        )

    async def _with_declared(self, system: NodeSystem) -> NodeSystem:
        from plasmatui.engine.health.declared import declared_system

        async with self._evaluating:
            try:
                path = await declared_system(self._inventory(), system.node)
            except CommandError as error:
                return msgspec.structs.replace(system, undeclared=clean_line(error.message, 300), evaluated=time.time())
        return msgspec.structs.replace(system, declared=version_of(path, system.node), evaluated=time.time())

    async def _joins(self, node: str, host: Host) -> tuple[JoinSeen, ...]:
        """Return the first-boot units of the raft groups that the node's profile runs."""
        from plasmatui.cluster.join import UNITS, JoinState, progress

        groups = [group for group in UNITS if group in self._services_of(node)]
        if not groups:
            return ()
        units = [f"--unit={UNITS[group]}" for group in groups]
        argv = ("journalctl", "--output=json", f"--lines={JOIN_LINES}", "--no-pager", *units)
        ran = await host.run(argv, limit=LIMIT)
        lines = ran.out.decode(errors="replace").splitlines()
        found = [progress(group, lines) for group in groups]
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
            return "the next boot starts a different system from the one that runs now"
        return "it runs a system on trial, so the next boot starts a different one"
    if state.reboot_needed:
        return "its system was switched after the boot, and the new kernel or initrd needs a reboot"
    return ""


def _evidence(system: NodeSystem) -> dict[str, tuple[str, ...]]:
    """Return the evidence for each finding that this reading decides. It is empty where all is well."""
    versions = f"runs {system.active}, boots next {system.next}, was booted {system.booted}"
    evidence = {
        LOGIN_LOST: (),
        "generation-drift": (system.drift, versions) if system.drift and system.active != system.next else (),
        "mirror-degraded": system.mirrors,
        "peer-unreachable": system.unreached,
    }
    if system.usage is not None:
        evidence["disk-full"] = full = disks_below(system.usage, FULL_DISK)
        evidence["resources-low"] = tuple(line for line in shortages(system.usage) if line not in full)
    return evidence
