"""Read the state of node systems over SSH: running and next system, first-boot units, failed units, usage, and
connections to the voters.

Each check costs a login and a few commands. It therefore runs only while a client is connected, minutes apart or after
a boot, on few nodes at once, and only on nodes whose services answer or that we installed. A check that a user requests
always runs.
"""

from __future__ import annotations

import asyncio
import importlib
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import TYPE_CHECKING, Any, Final

import msgspec

from plasmatui.checks.reach import needed_ports, parse_probe, probe_argv, unreached, voters_of
from plasmatui.checks.usage import USAGE_ARGV, parse_usage, shortages
from plasmatui.engine.health.raised import Raised
from plasmatui.engine.ports import ProblemError
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire
from plasmatui.model.command import CommandError
from plasmatui.model.event import FactsSeen
from plasmatui.model.facts import SystemFacts
from plasmatui.model.findings import FINDINGS
from plasmatui.model.health import JoinSeen, NodeSystem
from plasmatui.model.node import Finding
from plasmatui.model.words import Health, Lifecycle, Power
from plasmatui.remote.batch import run_batch
from plasmatui.remote.facts import read_facts
from plasmatui.remote.units import FAILED_ARGV, parse_failed
from plasmatui.text import clean_line

if TYPE_CHECKING:  # asyncssh takes a fifth of a second
    from plasmatui.remote.host import Host
    from plasmatui.remote.hosts import Hosts

FIRST: Final = 60.0
PACE: Final = 600.0
"""Seconds until the first automatic check, and between two."""

AFTER_BOOT: Final = 10.0
"""Seconds between two searches for nodes that have booted since their system was read."""

SPACING: Final = 0.5
"""Average seconds between two nodes of an automatic check. A login and its commands take 10 to 20 ms of CPU: those of
1000 nodes at once would delay the engine for many seconds."""

TOGETHER: Final = 4
"""Nodes of an automatic check that are asked at once. Their answers wake the engine less often than one by one."""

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
TOLD: Final = ("generation-drift", "mirror-degraded", "resources-low", "peer-unreachable")
_ROOMS: Final = (
    "plasmatui.remote.hosts",
    "plasmatui.nix.mirrors",
    "plasmatui.cluster.join",
)


class SystemLooks:
    """See the module.

    Args:
        hosts: SSH to the nodes. attached: whether clients are connected.
    """

    def __init__(
        self,
        store: Store,
        inventory: Callable[[], Inventory],
        hosts: Callable[[], Hosts],
        attached: Callable[[], bool],
    ) -> None:
        self._store = store
        self._inventory = inventory
        self._hosts = hosts
        self._attached = attached
        self._raised = Raised(store, "systems")
        self._gate = asyncio.Semaphore(AT_ONCE)
        self._evaluating = asyncio.Semaphore(EVALUATED_AT_ONCE)
        self.handlers: dict[type, Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]] = {
            wire.LookSystems: self._look_for,
            wire.AskJournal: self._journal_of,
        }

    async def run(self) -> None:
        """Check until cancelled. An unexpected error ends one check, not the loop."""
        started, due = time.time(), time.monotonic() + FIRST
        while True:
            await asyncio.sleep(min(AFTER_BOOT, max(0.0, due - time.monotonic())))
            everybody = time.monotonic() >= due
            if everybody:
                due = time.monotonic() + (PACE if self._attached() else FIRST)
            if not self._attached():
                continue
            try:
                nodes = [name for name in self.installed() if everybody or self._has_booted(name, started)]
                if nodes:
                    await self.look(nodes, spacing=SPACING)
            except Exception as error:  # noqa: BLE001 - the boundary of a supervised task
                context = {"message": "the periodic check of the nodes' systems", "exception": error}
                asyncio.get_running_loop().call_exception_handler(context)

    def installed(self) -> tuple[str, ...]:
        """Return the nodes that are on and have a system that should accept our login."""
        return tuple(name for name in self._store.states if self._runs(name) and self._is_installed(name))

    def _has_booted(self, name: str, since: float) -> bool:
        """Return whether a node may run another system than the one that was read last, as after an installation."""
        state, looked = self._store.states[name], self._store.systems.get(name)
        read = max(since, looked.at if looked else 0.0, state.facts.system.at if state.facts.system else 0.0)
        return state.stage is not None and state.stage.outcome != "running" and state.stage.since > read

    def retarget(self) -> None:
        """Switch to a new inventory."""
        self._raised.forget()

    def _runs(self, name: str) -> bool:
        state = self._store.states.get(name)
        return state is not None and state.power.value is not Power.OFF and not state.operation

    def _is_installed(self, name: str) -> bool:
        services = self._store.services.get(name)
        answers = services is not None and any(each.status is not Health.UNKNOWN for each in services.services)
        return answers or self._store.states[name].lifecycle is Lifecycle.ACTIVE

    async def _look_for(self, _: Session, __: int, body: wire.LookSystems) -> wire.ReplyBody:
        unknown = [name for name in body.nodes if name not in self._store.nodes]
        if unknown:
            raise ProblemError("unknown-node", f"the inventory has no node {', '.join(unknown[:5])}")
        await self.look(body.nodes or self.installed(), declared=body.declared)
        return wire.Done()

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

    async def look(self, nodes: Iterable[str], *, declared: bool = False, spacing: float = 0.0) -> None:
        """Check these nodes now. `declared`: also evaluate what the flake declares for them. `spacing`: seconds from
        one node to the next."""
        await self._import_rooms()
        async with asyncio.TaskGroup() as tasks:
            for place, node in enumerate(nodes):
                if spacing and place:
                    if place % TOGETHER == 0:
                        await asyncio.sleep(spacing * TOGETHER)
                    if not self._runs(node):  # it was switched off meanwhile, or an operation works on it
                        continue
                tasks.create_task(self._look_at(node, declared), name=f"look at {node}")

    async def _look_at(self, node: str, declared: bool) -> None:
        async with self._gate:
            try:
                async with asyncio.timeout(NODE_LIMIT):
                    system = await self._ask(node)
            except CommandError as error:
                system = NodeSystem(node, time.time(), problem=clean_line(error.message, 300))
            except TimeoutError:
                system = NodeSystem(node, time.time(), problem=f"it did not answer within {NODE_LIMIT:.0f} s")
        if declared and not system.problem:
            system = await self._with_declared(system)
        elif (before := self._store.systems.get(node)) is not None:
            system = msgspec.structs.replace(
                system, declared=before.declared, undeclared=before.undeclared, evaluated=before.evaluated
            )
        if node not in self._store.nodes:  # the inventory was read again
            return
        self._store.node_system(system)
        if not system.problem:
            self._raised.settle(node, TOLD, _findings(system))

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


def _findings(system: NodeSystem) -> dict[str, Finding]:
    evidence: dict[str, tuple[str, ...]] = {}
    if system.drift and system.active != system.next:
        told = f"runs {system.active}, boots next {system.next}, was booted {system.booted}"
        evidence["generation-drift"] = (system.drift, told)
    if system.mirrors:
        evidence["mirror-degraded"] = system.mirrors
    if system.usage is not None and (short := shortages(system.usage)):
        evidence["resources-low"] = short
    if system.unreached:
        evidence["peer-unreachable"] = system.unreached
    kinds = [(FINDINGS[id_], lines) for id_, lines in evidence.items()]
    return {
        kind.id: Finding(kind.id, kind.severity, kind.cause, kind.remedy, system.at, lines) for kind, lines in kinds
    }
