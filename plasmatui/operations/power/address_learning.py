"""Learns a node's MAC and address while an operation boots it from the network, and writes them into the inventory.

A NIC is the node's if the machine that asks with it has the UUID of the node's BMC, or if the node's console shows it.
If nothing says so, or the two disagree, a person is asked.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Iterable
from enum import Enum, auto
from ipaddress import IPv4Address
from operator import attrgetter
from typing import Final

from plasmatui.inventory.cards import cards_after_boot
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.text.edit import EditError
from plasmatui.model.facts import Identity
from plasmatui.model.identity import marks_of
from plasmatui.operations.booting_nics import Evidence, Reading
from plasmatui.operations.power import netboot
from plasmatui.operations.runner.errors import LEAVE, STOP, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site
from plasmatui.pxe.builtin.observed import without_sightings
from plasmatui.pxe.builtin.status import Mode, last_status
from plasmatui.pxe.installers.arrivals import Arrival

CONSOLE_WAIT: Final = 8.0
"""Seconds that a console gets to show a NIC's MAC. iPXE prints it before it asks, but BMCs buffer their consoles."""

YES, NO, CONTINUE = "yes", "no", "continue"


class Verdict(Enum):
    """Whose a NIC is, as seen from one node."""

    OURS = auto()
    OTHER = auto()
    UNKNOWN = auto()
    CONTRADICTED = auto()


def whose(evidence: Evidence, node: str) -> Verdict:
    """Return whether a NIC that is not in the inventory belongs to a node."""
    if node in evidence.owners:
        return Verdict.OURS if len(evidence.owners) == 1 else Verdict.CONTRADICTED
    return Verdict.OTHER if evidence.owners else Verdict.UNKNOWN


def evidence_for(arrivals: list[Arrival], site: Site) -> dict[Arrival, Evidence]:
    """Return what BMCs and consoles say about these NICs."""
    by_uuid: dict[str, list[str]] = defaultdict(list)
    by_console: dict[str, list[str]] = defaultdict(list)
    for name in site.inventory().nodes:
        by_uuid[site.identities.marks(name)[0]].append(name)
        shown = site.state(name).facts.identity("console")
        for mac in shown.macs if shown is not None else ():
            by_console[mac].append(name)
    found = {}
    for arrival in arrivals:
        uuid = marks_of(Identity("dhcp", 0.0, arrival.uuid)).get("uuid", "")
        boards = by_uuid[uuid] if uuid and len(by_uuid[uuid]) == 1 else []  # a UUID of several boards proves nothing
        consoles = by_console[arrival.mac]
        facts = [
            *(f"the BMC of {name} reports the UUID of this machine" for name in boards),
            *(f"the console of {name} has shown this MAC" for name in consoles),
        ]
        found[arrival] = Evidence(
            frozenset((*boards, *consoles)), ", ".join(facts) or "no BMC or console confirms which node it is"
        )
    return found


def _is_open(arrival: Arrival, inventory: Inventory) -> bool:
    """Whether a NIC waits, and belongs to no node yet."""
    if not arrival.waits:
        return False
    nodes = inventory.nodes.values()
    return not any(arrival.mac in node.macs for node in nodes)


class Learner:
    """Follows the NICs that ask to boot during one boot of a node. `since` is the Unix time of its power command."""

    def __init__(self, work: NodeWork, since: float) -> None:
        self._work = work
        self._site = work.site
        self._since = since
        self._first_seen: dict[str, float] = {}
        self._dismissed: set[str] = set()
        self._handled: set[Arrival] = set()

    async def poll(self) -> bool:
        """Deal with new arrivals. Return whether one still waits for a decision.

        Raises:
            NodeLeftError: a person stopped the node, or cancelled the operation during a question.
        """
        known = self._reading().by_mac
        for arrival in self._of_this_boot(
            sorted((known[mac] for mac in self._macs if mac in known), key=attrgetter("at"))
        ):
            if arrival not in self._handled:
                self._handled.add(arrival)
                await self._write(arrival, "its NIC asked with it")
        undecided, foreign = [], []
        for arrival, evidence in self._open().items():
            verdict = whose(evidence, self._work.node)
            if verdict is Verdict.OURS:
                self._handled.add(arrival)
                await self._write(arrival, evidence.text)
            elif verdict is not Verdict.OTHER:
                undecided.append(arrival)
            elif not any(map(self._site.cards.looks, evidence.owners)):  # otherwise its own node takes it
                foreign.append(arrival.mac)
        await self._dismiss(*foreign)
        await self._decide(undecided)
        return bool(undecided)

    async def _decide(self, undecided: list[Arrival]) -> None:
        """Deal with the NICs that the consoles have had time to show."""
        now = time.monotonic()
        due = [each for each in undecided if now - self._first_seen.setdefault(each.mac, now) >= CONSOLE_WAIT]
        if self._macs:  # the node can move on to the NIC that is known
            await self._dismiss(*(arrival.mac for arrival in due))
        elif due and (evidence := self._open().get(due[0])) is not None:
            await self._ask(due[0], evidence.text)

    @property
    def _macs(self) -> tuple[str, ...]:
        return self._site.inventory().nodes[self._work.node].macs

    def _reading(self) -> Reading:
        return self._site.cards.read(self._work.node, (self._site.latest or self._site.inventory)(), self._read_again)

    def _read_again(self, inventory: Inventory) -> Reading:
        arrivals = netboot.arrivals_of(inventory)
        waiting = [each for each in arrivals if _is_open(each, inventory)]
        return Reading({each.mac: each for each in arrivals}, evidence_for(waiting, self._site) if waiting else {})

    def _of_this_boot(self, arrivals: Iterable[Arrival]) -> list[Arrival]:
        return [each for each in arrivals if each.at >= self._since]

    def _open(self) -> dict[Arrival, Evidence]:
        """Return the NICs that may still turn out to be this node's."""
        waiting = self._reading().open
        return {each: waiting[each] for each in self._of_this_boot(waiting) if each.mac not in self._dismissed}

    async def _dismiss(self, *macs: str) -> None:
        if macs:
            self._dismissed.update(macs)
            await netboot.dismiss(self._work, *macs)

    async def _ask(self, arrival: Arrival, evidence: str) -> None:
        work = self._work
        machine = ", ".join(
            f"{name} {value}" for name, value in (("serial", arrival.serial), ("UUID", arrival.uuid)) if value
        )
        settled = asyncio.create_task(self._withdraw_question(arrival.mac), name=f"question about {arrival.mac}")
        try:
            answer = await work.ask(
                f"{work.node}: a machine with the MAC {arrival.mac} ({machine or 'no serial, no UUID'}) is trying to "
                f"boot, and {evidence}. Is it {work.node}?",
                {YES: "write its MAC into the inventory and boot it", NO: "wait for another"},
            )
            if settled.done():  # the next poll decides by the evidence
                del self._first_seen[arrival.mac]
                return
        finally:
            settled.cancel()
        await (self._write(arrival, "the operator confirmed it") if answer == YES else self._dismiss(arrival.mac))

    async def _withdraw_question(self, mac: str) -> None:
        """End the question when the machine has given up, or evidence has come."""
        async for _ in Polls(1.0):
            waiting = {each.mac: whose(evidence, self._work.node) for each, evidence in self._open().items()}
            needless = waiting.get(mac, Verdict.OTHER) is Verdict.OTHER or Verdict.OURS in waiting.values()
            if needless and self._work.answer(NO):
                self._work.log(f"the question about {mac} no longer needs an answer")
                return

    def _address(self, arrival: Arrival) -> str:
        """Return the address to write, "" for none. One that the inventory has stays, unless a router decides."""
        inventory = without_sightings(self._site.inventory())
        pxe, known = inventory.pxe, inventory.nodes[self._work.node].provisioning_ip
        if arrival.address == known or (known and not _is_beside_router(inventory)):
            return ""
        try:
            address = IPv4Address(arrival.address)
        except ValueError:
            return ""
        if _is_beside_router(inventory) and any(
            each.provisioning_ip == str(address) for each in inventory.nodes.values()
        ):
            return ""  # another node had it before; the engine follows what the boot servers observe
        for name in ("provisioning", *pxe.relayed):
            if (network := inventory.networks.get(name)) is not None and address in network.cidr:
                # A site's own server would give an address of its pool to others, too.
                lent = not pxe.builtin and network.pool is not None and network.pool[0] <= address <= network.pool[1]
                return "" if lent else arrival.address
        return ""

    async def _write(self, arrival: Arrival, why: str) -> None:
        work, before = self._work, self._site.inventory().nodes[self._work.node]
        macs, address = cards_after_boot(self._site.inventory(), work.node, arrival.mac), self._address(arrival)
        if macs == before.macs and not address:
            return
        lines = [f"mac: [{', '.join(map(repr, macs))}]"] if macs != before.macs else []
        lines += [f"provisioning_ip: {address}"] if address else []
        with work.uncancelled():  # or the file would be written, and not read again
            is_written = await work.site.cards.write(
                work.node, arrival.mac, address, work.site.inventory, work.site.amend
            )
        if not is_written:
            await self._write_alone(arrival.mac, address, " and ".join(lines))
        was = ", ".join(filter(None, (*before.macs, before.provisioning_ip))) or "no MAC, no address"
        work.audit(f"learn MAC and address: {why}", before=was, after=", ".join(lines))
        work.log(f"written into the inventory, since {why}: {', '.join(lines)}")

    async def _write_alone(self, mac: str, address: str, lines: str) -> None:
        work = self._work
        while True:
            try:
                with work.uncancelled():
                    await self._site.amend(lambda editor: editor.boots_with(work.node, mac, address))
                return
            except EditError as error:
                question = (
                    f"{work.node}: the inventory cannot be changed: {error}. Give {work.node} these lines by hand: "
                    f"{lines}"
                )
                if await work.ask(question, {CONTINUE: "continue once they are there", **LEAVE}) == STOP:
                    raise NodeLeftError(f"stopped; the inventory still lacks {lines}") from None


def _is_beside_router(inventory: Inventory) -> bool:
    return inventory.pxe.builtin and last_status(inventory.pxe).mode is Mode.PROXY
