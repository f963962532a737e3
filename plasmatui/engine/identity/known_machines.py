"""Keeps the evidence for `model.identity` up to date, remembers what was accepted, and raises the finding."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.base.cards import hardware_macs
from plasmatui.engine.health.raised_findings import Raised
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory, SshEntry
from plasmatui.journal.memory import Memory
from plasmatui.model import identity
from plasmatui.model.boot import Signal
from plasmatui.model.event import FactsSeen
from plasmatui.model.facts import Identity
from plasmatui.model.findings import FINDINGS
from plasmatui.model.identity import FINDING, Accepted, Contradiction, Evidence, Rack
from plasmatui.model.node import Finding
from plasmatui.model.words import Power

ACCEPTED: Final = "identity:"
"""Journal key prefix, before a node's name."""

BATCH: Final = 0.5
"""Seconds during which new evidence is collected before the findings are updated."""

OLD_SIGNAL: Final = 300.0
"""Seconds after which a log line says nothing about today's hardware."""

MAX_MACS: Final = 16

_decode = msgspec.msgpack.Decoder(Accepted).decode


def this_machine() -> Identity:
    """Return what the engine can read of its own host. Only root may read the UUID."""
    uuid = ""
    with contextlib.suppress(OSError):
        uuid = Path("/sys/class/dmi/id/product_uuid").read_text().strip()
    return Identity("local", 0.0, uuid, macs=hardware_macs())


class KnownMachines:
    """The evidence about which machine each node is. An engine that never learns an identity builds nothing."""

    def __init__(self, store: Store, inventory: Callable[[], Inventory], memory: Memory) -> None:
        self._store = store
        self._inventory = inventory
        self._memory = memory
        self._raised = Raised(store, "identity")
        self.here = this_machine()
        self._rack: Rack | None = None
        self._alive: dict[str, tuple[str, float]] = {}  # what answered, and since when the BMC has said off
        self._silent: dict[str, float] = {}  # nothing answered, and since when the BMC has said on
        self._moving = False  # readings of old addresses are being dropped, and nothing may be learned from them
        self._reported: set[str] = set()  # the nodes that have the finding
        self._timer: asyncio.TimerHandle | None = None

    @property
    def rack(self) -> Rack:
        if self._rack is None:
            self._rack = Rack()
            for node in self._store.nodes:
                self._rack.put(self._evidence(node))
        return self._rack

    def contradictions(self, node: str, system: str = "") -> tuple[Contradiction, ...]:
        """See `identity.contradictions`."""
        if node in self._silent and self._silent[node] != self._since(node, Power.ON):
            self.silent_while_on(node, silent=False)
        for each in tuple(self._alive) if node in self._silent else (node,):
            if each in self._alive and self._alive[each][1] != self._since(each, Power.OFF):
                self.alive_while_off(each, "")
        return identity.contradictions(node, self.rack, system)

    def verdict(self, node: str, system: str = "") -> tuple[Contradiction, ...]:
        """Return `contradictions` and update the node's finding, for an answer that leaves the engine. The node's
        finding does not wait for its batch, so a script that was refused finds it with its next command."""
        found = self.contradictions(node, system)
        if (found or node in self._reported) and node in self._store.nodes:
            self._settle(node)
        return found

    def confirmed(self, node: str) -> bool:
        """Whether a second source reports the same machine as the node's BMC."""
        return bool(identity.agreeing(self.rack.nodes[node], self.rack))

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    # --- new evidence ---------------------------------------------------------------------------------------------

    def update(self, node: str) -> None:
        """Use the node's current facts. Remember them if nothing contradicts them."""
        if self._moving:
            return
        self.rack.put(self._evidence(node))
        if not self.contradictions(node):
            self._keep(node, identity.learned(self.rack.nodes[node], self.rack))
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(BATCH, self._report)

    def on_signal(self, node: str, signal: Signal, heard: float) -> None:
        """Take a MAC from the node's console, or the UUID that its NIC sends to the servers."""
        if not (signal.mac if signal.node else signal.uuid) or node not in self._store.nodes:
            return
        source = "console" if signal.node else "dhcp"
        if (signal.wall or heard) < time.time() - OLD_SIGNAL:
            return
        before = self._store.states[node].facts.identity(source) or Identity(source, 0.0)
        if signal.node and signal.mac not in before.macs and len(before.macs) < MAX_MACS:
            self._tell(node, Identity(source, heard, macs=(*before.macs, signal.mac)))
        elif not signal.node and signal.mac in self._store.nodes[node].macs and signal.uuid.lower() != before.uuid:
            self._tell(node, Identity(source, heard, signal.uuid.lower(), macs=(signal.mac,)))

    def alive_while_off(self, node: str, what: str) -> None:
        """Record what answered at the node's address while its BMC said off; "" if nothing does."""
        before = self._alive.pop(node, None)
        if what:
            self._alive[node] = what, self._since(node, Power.OFF)
        if before != self._alive.get(node):
            self.update(node)

    def silent_while_on(self, node: str, *, silent: bool) -> None:
        """Record whether the node's address gave no answer while its BMC said on."""
        before = self._silent.pop(node, None)
        if silent and (since := self._since(node, Power.ON)) >= 0:
            self._silent[node] = since
        if before != self._silent.get(node):
            self.update(node)

    @property
    def alive_and_off(self) -> tuple[str, ...]:
        return tuple(self._alive)

    def retarget(self) -> None:
        """Switch to a new inventory. What was read at an address that a node no longer has is not about that node."""
        self._raised.forget()
        if self._rack is None:
            return
        before = self._rack.nodes
        moved = {
            node: [source for source, route in self._routes(node).items() if before[node].routes[source] != route]
            for node in self._store.nodes.keys() & before.keys()
        }
        self._alive = {node: each for node, each in self._alive.items() if node in moved and not moved[node]}
        self._silent = {node: each for node, each in self._silent.items() if node in moved and not moved[node]}
        self._moving = True
        for node, sources in moved.items():
            self._blank(node, sources)
        self._moving, self._rack = False, None
        self._report()

    # --- decisions of people and operations -----------------------------------------------------------------------

    def forget(self, node: str, sources: tuple[str, ...]) -> None:
        """Drop what these sources said and what was accepted from them."""
        accepted = self.rack.nodes[node].accepted
        kept = tuple(each for each in accepted.identities if each.source not in sources)
        self._memory.put(ACCEPTED + node, msgspec.msgpack.encode(Accepted(kept, accepted.routes)))
        self._moving = True  # or the second source would be learned again while the first is dropped
        self._blank(node, sources)
        self._moving = False
        self.update(node)

    def accept(self, node: str, before: Accepted) -> None:
        """Take the node to be the machine that is seen now, unless that is proven to be another node's. Then return to
        what was accepted `before`."""
        if any(each.proven for each in self.contradictions(node)):
            self._keep(node, before)
            return
        learned = identity.learned(self.rack.nodes[node], self.rack)
        self._keep(node, msgspec.structs.replace(learned, waived=()))
        self._keep(node, msgspec.structs.replace(learned, waived=identity.waivers(node, self.rack)))
        self._report()

    # --- inside ---------------------------------------------------------------------------------------------------

    def _evidence(self, node: str) -> Evidence:
        accepted = self._memory.read_one(ACCEPTED + node, _decode, Accepted()) or Accepted()
        alive = self._alive.get(node, ("",))[0]
        facts, routes = self._store.states[node].facts, self._routes(node)
        return Evidence(self._store.nodes[node], facts, accepted, routes, alive, node in self._silent)

    def _routes(self, name: str) -> dict[str, str]:
        inventory, node = self._inventory(), self._store.nodes[name]
        ssh, entry = inventory.ssh_entries.get(name) or SshEntry(), inventory.bmcs.get(name)
        port = f":{ssh.port}" if ssh.port else ""
        bmc = f"{node.bmc_address} system {entry.system}" if entry and entry.system else node.bmc_address
        # An address that a router has changed is no correction by a person: the same machine must answer there.
        written = inventory.moved.get(name, node.provisioning_ip)
        system = ssh.address or node.production_ip or written
        return {
            "bmc": bmc,
            "console": f"{bmc} {inventory.consoles.get(name)}",
            "ssh": system and system + port,
            "installer": (ssh.address or written) + port,
            "dhcp": " ".join(node.macs),
        }

    def _keep(self, node: str, accepted: Accepted) -> None:
        evidence = self.rack.nodes[node]
        if accepted != evidence.accepted:
            self._memory.put(ACCEPTED + node, msgspec.msgpack.encode(accepted))
            self.rack.put(dataclasses.replace(evidence, accepted=accepted))

    def _blank(self, node: str, sources: tuple[str, ...] | list[str]) -> None:
        for source in sources:
            if self._store.states[node].facts.identity(source) is not None:
                self._tell(node, Identity(source, 0.0))

    def _tell(self, node: str, reading: Identity) -> None:
        self._store.tell(node, reading.source, FactsSeen(reading))

    def _since(self, node: str, value: Power) -> float:
        """Return since when the node's power has this value, -1 if it has another."""
        power = self._store.states[node].power
        return power.since if power.value is value else -1.0

    def _report(self) -> None:
        self.close()
        self._timer = None
        due, self._reported = self.rack.take_affected() | self._reported | self._alive.keys(), set()
        for node in sorted(due & self._store.nodes.keys()):
            self._settle(node)

    def _settle(self, node: str) -> None:
        kind, now = FINDINGS[FINDING], time.time()
        lines = tuple(each.text for each in self.contradictions(node))
        if lines:
            self._reported.add(node)
        found = {FINDING: Finding(kind.id, kind.severity, kind.cause, kind.remedy, now, lines)} if lines else {}
        self._raised.settle(node, (FINDING,), found)
