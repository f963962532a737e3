"""Reads who answers at a node's BMC and at its address. See `operations.runner.interfaces.Identities`.

Readings run in tasks of their own. A caller waits briefly for a source that may be dead, and to the end for one that
shows life: a slow answer is not an unknown one. What arrives later still counts: at the start, at the node's turn, and
for the finding.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import math
import time
from collections.abc import Callable, Collection, Coroutine
from typing import TYPE_CHECKING, Any, Final

from msgspec.structs import replace

from plasmatui.bmc.controller import BmcError
from plasmatui.engine.health.connections import Systems
from plasmatui.engine.identity.known_machines import KnownMachines
from plasmatui.engine.state.store import Store
from plasmatui.model import identity
from plasmatui.model.command import CommandError
from plasmatui.model.event import FactsSeen
from plasmatui.model.identity import Contradiction
from plasmatui.model.words import Health, Power
from plasmatui.operations.runner.interfaces import Depth, Machines
from plasmatui.operations.runner.node_in_use import answering
from plasmatui.remote.facts import read_facts
from plasmatui.trace.surprises import check_skipped

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

FEW: Final = 32
"""Nodes up to which an operation on BMCs logs in to their systems, and waits for the BMCs while it is planned. A larger
one logs in only to the voters."""

OTHERS: Final = 64
"""Most nodes that are asked whether an unconfirmed BMC is theirs."""

AT_ONCE: Final = 32

GLANCE: Final = 0.5
"""Seconds to wait for a system that is probably dead. A login in a local network takes a fifth of that."""

PATIENCE: Final = 5.0
"""Seconds to wait for a BMC, or for a system that should answer."""

SLOW: Final = 30.0
"""Seconds to wait for a source that is alive but slow. A login takes 25 s where sshd or PAM wait for a dead DNS server
or logind."""

FRESH: Final = 5.0
"""Seconds during which a system that answered is not asked again."""

SILENT: Final = 60.0
"""Seconds during which a system that did not answer is not asked again, so that an operation waits only once for it."""

RARELY: Final = 300.0
"""Seconds during which no system is asked again, where an operation does not use SSH itself."""

CHECK_LIMIT: Final = 60.0
"""Seconds for reading a whole rack for `check --online`."""

INTERVAL: Final = 5.0
"""Seconds between two searches for nodes whose services answer while they are off."""

LAG: Final = 30.0
"""Seconds after a power-off during which the last check of a node's services may still be from before it."""

_BMC_CHECK = "which machine the BMC belongs to"


class Survey:
    """Asks BMCs and systems which machine they are, and passes the answers on to `KnownMachines`."""

    def __init__(self, store: Store, known: KnownMachines, machines: Machines, systems: Systems) -> None:
        self._store = store
        self._known = known
        self._machines = machines
        self._systems = systems
        self._gate = asyncio.Semaphore(AT_ONCE)
        self._tasks: dict[tuple[str, str], asyncio.Task[None]] = {}
        self._sessions: dict[str, tuple[object, ...]] = {}  # in which session each BMC was read
        self._logins: dict[str, tuple[str, float, bool]] = {}  # route, monotonic time, whether it answered
        self._unanswered: dict[str, tuple[object, ...]] = {}  # in which session a BMC let a reading time out
        self._connecting: dict[str, Host] = {}  # an old connection may lead to a machine that has died since
        self._read_at: dict[str, float] = {}  # monotonic time when each BMC last said which machine it has
        self._voters_due = 0.0
        self._was_on: set[str] = set()

    # --- for operations -------------------------------------------------------------------------------------------

    async def survey(self, nodes: Collection[str], depth: Depth, among: int) -> None:
        nodes = [node for node in nodes if node in self._store.nodes]
        if among > FEW and depth in (Depth.GLANCE, Depth.BMC) and len(nodes) > 1:  # each BMC is read at its turn
            await _within(None, self._ask_voters(depth))
            return
        readings = (False, True) if depth is Depth.FULL and among <= FEW else (False,)  # the UUID must not wait
        bmcs = [task for node in nodes for full in readings if (task := self._ask_bmc(node, full=full))]
        for_bmc = SLOW if len(nodes) == 1 and depth is not Depth.SSH else PATIENCE  # one slow BMC delays no other node
        if among > FEW and depth in (Depth.GLANCE, Depth.BMC):
            await _within(None, self._ask_voters(depth))
            await _within(for_bmc, bmcs)
            return
        if depth in (Depth.SSH, Depth.FULL):
            await asyncio.gather(_within(for_bmc, bmcs), self._ask_systems(nodes, depth, own=True))
        else:  # without the BMC's answer there would be nothing to compare
            await _within(for_bmc, bmcs)
            await self._ask_systems([node for node in nodes if self._in_doubt(node)], depth, own=False)
        if depth is not Depth.SSH and (doubtful := [node for node in nodes if self._may_be_another(node)]):
            await self._find_owners(doubtful, set(nodes), depth)

    async def reread_bmc(self, node: str, since: float) -> None:
        evidence = self._known.rack.nodes.get(node)
        for _ in range(2):  # one lost answer may be chance
            if evidence is None or not evidence.marks["bmc"] or self._machines.unusable(node) is not None:
                return
            if self._read_at.get(node, -math.inf) >= since and (node, "bmc False") not in self._tasks:
                return
            task = self._spawn(node, "bmc False", lambda: self._read_bmc(node, full=False))
            await _within(SLOW, [task])
            if not task.done():
                check_skipped(node, _BMC_CHECK, f"no answer within {SLOW:g} s")
                return

    def _ask_voters(self, depth: Depth) -> list[asyncio.Task[None]]:
        """Confirm the voters for an operation that is too large for logging in everywhere: they are few, and none of
        its BMCs may be theirs. All its nodes wait for one task."""

        async def ask() -> None:
            voters = [
                name for name, node in self._store.nodes.items() if node.voter and not self._known.confirmed(name)
            ][:FEW]
            bmcs = [task for node in voters if (task := self._ask_bmc(node))]
            await self._ask_systems(voters, depth, own=False)
            await _within(PATIENCE, bmcs)

        if ("", "voters") not in self._tasks and time.monotonic() < self._voters_due:
            return []
        self._voters_due = time.monotonic() + FRESH
        return [self._spawn("", "voters", ask)]

    async def _find_owners(self, doubtful: list[str], asked: set[str], depth: Depth) -> None:
        """Ask other nodes whether the running machines behind these nodes' BMCs are theirs."""
        silent = [node for node in doubtful if not self._answered(node)]
        for node in doubtful:
            self._known.silent_while_on(node, silent=node in silent and not self._serves(node))
        if depth is Depth.GLANCE and not silent:
            depth = Depth.BMC  # their systems answer, so this is no emergency
        others = self._candidates(asked, only_off=depth is Depth.GLANCE)
        for node in others:
            self._ask_bmc(node)
        await self._ask_systems(others, depth, own=False, wait_for_off=depth is not Depth.GLANCE)
        rack = self._known.rack
        values = (value for node in doubtful if node in rack.nodes for value in rack.nodes[node].marks["bmc"].values())
        owners = {owner.node.name for value in values if (owner := rack.only("ssh", value)) is not None}
        await _within(SLOW, [task for node in owners if (task := self._ask_bmc(node))])

    def contradictions(self, node: str, system: str = "") -> tuple[Contradiction, ...]:
        return self._known.verdict(node, system)

    def is_own_host(self, node: str) -> bool:
        rack = self._known.rack
        return node in rack.nodes and identity.is_own_host(rack.nodes[node], rack, self._known.here)

    def describe(self, node: str) -> tuple[str, str]:
        return identity.machine_and_proof(node, self._known.rack) if node in self._store.nodes else ("", "")

    def marks(self, node: str) -> tuple[str, str]:
        evidence = self._known.rack.nodes.get(node)
        marks = evidence.marks if evidence is not None else {}
        return marks.get("bmc", {}).get("uuid", ""), marks.get("ssh", {}).get("uuid", "")

    def protocol(self, node: str) -> str:
        evidence = self._known.rack.nodes.get(node)
        return evidence.protocol if evidence is not None else ""

    def wiped(self, node: str, *, replaced: bool) -> None:
        self._known.forget(node, ("ssh", "dhcp", "bmc") if replaced else ("ssh",))
        self._logins.pop(node, None)
        if replaced:
            self._sessions.pop(node, None)

    async def accept(self, node: str) -> None:
        before = self._known.rack.nodes[node].accepted
        self._known.forget(node, ("bmc", "console", "ssh", "installer", "dhcp"))
        await self.read_all((node,))
        self._known.accept(node, before)

    # --- for the engine -------------------------------------------------------------------------------------------

    async def read_all(self, nodes: Collection[str]) -> None:
        """Ask the BMCs and systems of these nodes now, and wait for all of them."""
        for node in nodes:
            self._sessions.pop(node, None)
        tasks = (task for node in nodes for task in (self._ask_bmc(node), self._ask_system(node)))
        await _within(None, [task for task in tasks if task is not None])

    async def verdicts(self) -> dict[str, tuple[Contradiction, ...] | None]:
        """Read all nodes, and return the contradictions of each. None: there is none, but nothing confirms it."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CHECK_LIMIT):
                await self.read_all(tuple(self._store.nodes))
        found = {node: self._known.verdict(node) for node in self._store.nodes}
        return {node: each if each or self._known.confirmed(node) else None for node, each in found.items()}

    def on_facts(self, node: str) -> None:
        """Use new facts. What a system says is compared with its BMC, whoever asked the system."""
        self._known.update(node)
        if (reading := self._store.states[node].facts.identity("ssh")) is not None and reading.at:
            self._ask_bmc(node)

    async def run(self) -> None:
        """Check nodes whose services seem to answer while they are off, until cancelled."""
        try:
            while True:
                await asyncio.sleep(INTERVAL)
                states = self._store.states
                self._was_on.update(name for name, state in states.items() if state.power.value is Power.ON)
                recent = time.time() - LAG
                suspects = (
                    name
                    for name in self._store.services
                    if self._is_off(name)
                    and self._serves(name)
                    and (name not in self._was_on or states[name].power.since < recent)
                )
                for node in (*suspects, *self._known.alive_and_off):
                    if self._is_due(node, SILENT, SILENT) or not self._is_off(node):
                        self._ask_system(node)
                if self._known.alive_and_off:  # one of the other BMCs is theirs
                    for node in states:
                        self._ask_bmc(node)
        finally:
            self._known.close()
            for task in self._tasks.values():
                task.cancel()
            await asyncio.gather(*self._tasks.values(), return_exceptions=True)

    # --- whom to ask ----------------------------------------------------------------------------------------------

    def _in_doubt(self, node: str) -> bool:
        """Whether the node's system could say something new about its BMC. About one that has no UUID, such as a PDU's
        outlet, it only tells whether it runs."""
        if self._is_off(node) and self._serves(node):
            return True
        evidence = self._known.rack.nodes.get(node)
        if evidence is None or self._known.confirmed(node):
            return False
        return bool(
            evidence.marks["bmc"] or (evidence.routes["ssh"] and not (self._is_off(node) or self._serves(node)))
        )

    def _may_be_another(self, node: str) -> bool:
        """Whether the node's BMC may belong to a running machine that is another node."""
        if self._is_off(node) or not self._in_doubt(node):
            return False
        marks = self._known.rack.nodes[node].marks
        return not self._answered(node) or bool(marks["bmc"] and marks["ssh"])  # without root, no system tells

    def _candidates(self, asked: set[str], *, only_off: bool) -> list[str]:
        """Return the nodes whose systems were never read or should be off, the most suspect and the most valuable
        first. `only_off`: skip those that are known to be on."""
        states, nodes = self._store.states, self._store.nodes
        found = (
            node
            for node, evidence in self._known.rack.nodes.items()
            if node not in asked and evidence.routes["ssh"] and not states[node].operation
            if states[node].power.value is not Power.ON or not (only_off or evidence.reading("ssh"))
        )
        return sorted(found, key=lambda node: (not self._serves(node), not nodes[node].voter))[:OTHERS]

    def _answered(self, node: str) -> bool:
        """Whether the node's system or its installer has answered at its address."""
        route, _, answered = self._logins.get(node, ("", 0.0, False))
        return (answered and route == self._route(node)) or self._store.states[node].booted_installer

    def _is_off(self, node: str) -> bool:
        state = self._store.states.get(node)
        return state is not None and state.power.value is Power.OFF

    def _serves(self, node: str) -> bool:
        """Whether a service of the node answered when it was last checked."""
        known = self._store.services.get(node)
        return known is not None and any(each.status is not Health.UNKNOWN for each in known.services)

    def _is_due(self, node: str, after_answer: float, after_silence: float) -> bool:
        route, at, answered = self._logins.get(node, ("", 0.0, False))
        return route != self._route(node) or time.monotonic() - at >= (after_answer if answered else after_silence)

    def _route(self, node: str, source: str = "ssh") -> str:
        evidence = self._known.rack.nodes.get(node)
        return evidence.routes[source] if evidence is not None else ""

    # --- asking ---------------------------------------------------------------------------------------------------

    async def _ask_systems(self, nodes: list[str], depth: Depth, *, own: bool, wait_for_off: bool = False) -> None:
        """Ask the systems that are due. `own`: the operation depends on them, so an older answer does not count."""

        def is_due(node: str) -> bool:
            if depth is not Depth.GLANCE and self._serves(node) and not self._logins.get(node, (False,))[-1]:
                return self._is_due(node, FRESH, FRESH)  # it runs, and has yet to identify itself
            return self._is_due(node, *((FRESH, SILENT) if own else (RARELY, RARELY)))

        def should_answer(node: str) -> bool:
            return self._serves(node) or (depth is not Depth.GLANCE and (wait_for_off or not self._is_off(node)))

        due = (node for node in nodes if is_due(node) and ((node, "ssh") not in self._tasks or own))
        tasks = {node: task for node in due if (task := self._ask_system(node, keep=own))}
        if tasks:
            await _load_ssh()  # that is our own time, and says nothing about the node
            await _within(GLANCE, list(tasks.values()))
            await _within(PATIENCE, [task for node, task in tasks.items() if should_answer(node)])
        for node in filter(self._shows_life, nodes):
            # A machine that greets and never lets anybody in is the very one that people want to switch off.
            limit = PATIENCE if depth is Depth.GLANCE and not self._is_off(node) else SLOW
            await _within(max(0.0, self._logins[node][1] + limit - time.monotonic()), [self._tasks[node, "ssh"]])

    def _shows_life(self, node: str) -> bool:
        """Whether a system that is being read is worth waiting for. Services that answer beside an unresponsive sshd
        are worth it only if they should be off."""
        if (node, "ssh") not in self._tasks or node not in self._logins:
            return False
        host = self._connecting.get(node)
        return (host is not None and host.alive) or (self._is_off(node) and self._serves(node))

    def _ask_system(self, node: str, *, keep: bool = False) -> asyncio.Task[None] | None:
        """Start reading a node's system, if there is anything to ask. `keep`: leave the connection open for the
        operation."""
        if not (self._route(node) or self._serves(node) or node in self._known.alive_and_off):
            return None
        return self._spawn(node, "ssh", lambda: self._read_system(node, keep=keep))

    async def _read_system(self, node: str, *, keep: bool) -> None:
        route = self._route(node)
        self._logins[node] = route, time.monotonic(), False
        async with self._gate:
            await _load_ssh()
            before = self._store.states[node].power
            off = before.value is not Power.ON  # a new engine may not know the power yet
            answered = await self._log_in(node, route, keep=keep)
            self._logins[node] = route, time.monotonic(), answered
            alive = "SSH answers" if answered else ""
            if off and not alive and self._serves(node):
                alive = "its services answer" if await answering(self._systems.cluster, node) else ""
        still_off = bool(alive) and off and await self._power(node) is Power.OFF
        if node in self._store.nodes and route == self._route(node):
            same = before.value is Power.UNKNOWN or self._store.states[node].power == before
            self._known.alive_while_off(node, alive if still_off and same else "")
            if alive:
                self._known.silent_while_on(node, silent=False)

    async def _log_in(self, node: str, route: str, *, keep: bool) -> bool:
        try:
            host = self._systems.hosts.system(node)
            if not host.connected:
                self._connecting[node] = host
            keep = keep or host.connected
            try:
                seen = FactsSeen(*await read_facts(host))
            finally:
                self._connecting.pop(node, None)
                if not keep:
                    host.disconnect()
        except CommandError as error:
            if not self._is_off(node):
                check_skipped(node, "which machine answers on SSH", error.fault)
            return False
        if route == self._route(node):
            self._store.tell(node, "ssh", seen)
        return True

    async def _power(self, node: str) -> Power:
        try:
            return await self._machines.controller(node).power()
        except BmcError:
            return Power.UNKNOWN

    def _ask_bmc(self, node: str, *, full: bool = False) -> asyncio.Task[None] | None:
        """Read a BMC once in each session, and again while it is in doubt. `full`: also serial number and model, which
        take IPMI some more requests."""
        if (running := self._tasks.get((node, f"bmc {full}"))) is not None:
            return running
        session = self._session(node)
        done = self._sessions.get(node) in ((*session, True), (*session, full))
        if done and time.monotonic() - self._read_at.get(node, math.inf) >= FRESH:
            done = not any(each.is_about_bmc for each in self._known.contradictions(node))  # it may have moved back
        if done or not session[0] or self._machines.unusable(node) is not None:
            return None
        return self._spawn(node, f"bmc {full}", lambda: self._read_bmc(node, full=full))

    def _session(self, node: str) -> tuple[str, float]:
        state = self._store.states.get(node)
        return self._route(node, "bmc"), state.bmc.since if state is not None else 0.0

    async def _read_bmc(self, node: str, *, full: bool) -> None:
        """Read a BMC's identity. If the BMC reports what another node's did, ask that one again: the two may have
        changed addresses."""
        before = self.marks(node)[0]
        await self._read_one_bmc(node, full=full)
        uuid = self.marks(node)[0]
        if uuid != before and self._known.rack.count("bmc", uuid) == 2:
            other = next(each.node.name for each in self._known.rack.all("bmc", uuid) if each.node.name != node)
            if self._machines.unusable(other) is None:
                await self._read_one_bmc(other, full=False)

    async def _read_one_bmc(self, node: str, *, full: bool) -> None:
        route = self._route(node, "bmc")
        try:
            reading = await self._machines.controller(node).identity(full=full)
        except BmcError as error:
            check_skipped(node, _BMC_CHECK, error.message)
            session, lost = (*self._session(node), full), error.id in ("timeout", "bmc-reset")
            if error.id in ("unsupported", "rejected") or (lost and self._unanswered.get(node) == session):
                self._sessions[node] = session  # it is there, and does not identify its machine
            elif lost:  # once may be chance
                self._unanswered[node] = session
            return
        if route != self._route(node, "bmc"):
            return
        self._read_at[node] = time.monotonic()
        if full or self._sessions.get(node) != (*self._session(node), True):
            self._sessions[node] = (*self._session(node), full)
        before = self._known.rack.nodes[node].reading("bmc")
        if before is not None and before.uuid == reading.uuid:
            reading = replace(reading, serial=reading.serial or before.serial, model=reading.model or before.model)
        elif before is not None and not full and before.protocol == reading.protocol:
            self._sessions[node] = (*self._session(node), False)  # another machine has another serial number
        known = self._store.states[node].facts.identity("bmc")
        if known is None or replace(known, at=reading.at) != reading:
            self._store.tell(node, "bmc", FactsSeen(reading))

    def _spawn(self, node: str, source: str, read: Callable[[], Coroutine[Any, Any, None]]) -> asyncio.Task[None]:
        """Return the task that reads a source; the one that does already, if there is one."""
        key = node, source
        if key not in self._tasks:
            self._tasks[key] = asyncio.create_task(self._run(key, read), name=f"identity of {node}")
        return self._tasks[key]

    async def _run(self, key: tuple[str, str], read: Callable[[], Coroutine[Any, Any, None]]) -> None:
        try:
            await read()
        except KeyError:
            if key[0] in self._store.nodes:  # otherwise it was removed from the inventory meanwhile
                raise
        finally:
            del self._tasks[key]


async def _load_ssh() -> None:
    await asyncio.to_thread(importlib.import_module, "plasmatui.remote.hosts")  # too long for the loop


async def _within(seconds: float | None, tasks: list[asyncio.Task[None]]) -> None:
    """Wait for tasks, at most so long. They continue afterwards."""
    if seconds != 0.0 and (running := [task for task in tasks if not task.done()]):
        await asyncio.wait(running, timeout=seconds)
