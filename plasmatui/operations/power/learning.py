"""Learns a node's MAC and address while an order boots it from the network, and writes them into the inventory.

A card is the node's if the machine that asks with it has the UUID of the node's BMC, or if the node's console shows it.
If nothing says so, or the two disagree, a person is asked.
"""

from __future__ import annotations

import asyncio
import time
from enum import Enum, auto
from ipaddress import IPv4Address
from typing import Final

from plasmatui.inventory.cards import cards_after_boot
from plasmatui.inventory.text.edit import EditError
from plasmatui.model.facts import Identity
from plasmatui.model.identity import marks_of
from plasmatui.operations.power import netboot
from plasmatui.operations.runner.endings import STOP, NodeLeftError
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.work import NodeWork
from plasmatui.pxe.builtin.status import Mode, last_status
from plasmatui.pxe.installers.arrivals import Arrival

CONSOLE_WAIT: Final = 8.0
"""Seconds that a console gets to show a card. iPXE prints it before it asks, but BMCs buffer their consoles."""

YES, NO, CONTINUE = "yes", "no", "continue"


class Verdict(Enum):
    """Whose a card is, as seen from one node."""

    OURS = auto()
    OTHER = auto()
    UNKNOWN = auto()
    CONTRADICTED = auto()


def whose(arrival: Arrival, node: str, site: Site) -> tuple[Verdict, str]:
    """Return whether a card that is not in the inventory belongs to a node, and the evidence in words."""
    nodes = site.inventory().nodes
    uuid = marks_of(Identity("dhcp", 0.0, arrival.uuid)).get("uuid", "")
    by_uuid = [name for name in nodes if uuid and site.identities.marks(name)[0] == uuid]
    by_uuid = by_uuid if len(by_uuid) == 1 else []  # a UUID that several boards have proves nothing
    by_console = [name for name in nodes if arrival.mac in _console_macs(name, site)]
    evidence = [
        *(f"the BMC of {name} has its UUID" for name in by_uuid),
        *(f"the console of {name} has shown it" for name in by_console),
    ]
    owners = {*by_uuid, *by_console}
    if node in owners:
        return Verdict.OURS if len(owners) == 1 else Verdict.CONTRADICTED, ", ".join(evidence)
    return Verdict.OTHER if owners else Verdict.UNKNOWN, ", ".join(evidence) or "no BMC or console confirms it"


def _console_macs(node: str, site: Site) -> tuple[str, ...]:
    shown = site.state(node).facts.identity("console")
    return shown.macs if shown is not None else ()


class Learner:
    """Follows the arrivals for one boot. `since`: Unix seconds of its power order."""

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
        undecided = []
        for arrival in self._arrivals():
            if arrival.mac in self._macs:
                if arrival not in self._handled:
                    self._handled.add(arrival)
                    await self._write(arrival, "its card asked with it")
            elif self._is_open(arrival):
                verdict, evidence = whose(arrival, self._work.node, self._site)
                if verdict is Verdict.OURS:
                    await self._write(arrival, evidence)
                elif verdict is Verdict.OTHER:
                    await self._dismiss(arrival)
                else:
                    undecided.append((arrival, evidence))
        now = time.monotonic()
        for arrival, evidence in undecided:
            if now - self._first_seen.setdefault(arrival.mac, now) < CONSOLE_WAIT or not self._is_open(arrival):
                continue
            if self._macs:  # the node can go on to the card that is known
                await self._dismiss(arrival)
            else:
                await self._ask(arrival, evidence)
        return bool(undecided)

    @property
    def _macs(self) -> tuple[str, ...]:
        return self._site.inventory().nodes[self._work.node].macs

    def _arrivals(self) -> list[Arrival]:
        arrivals = netboot.arrivals_of(self._site.inventory())
        return [each for each in arrivals if each.at >= self._since]

    def _is_open(self, arrival: Arrival) -> bool:
        """Whether a card waits, and belongs to no node yet."""
        if not arrival.waits or arrival.mac in self._dismissed:
            return False
        nodes = (self._site.latest or self._site.inventory)().nodes.values()
        return not any(arrival.mac in node.macs for node in nodes)

    async def _dismiss(self, arrival: Arrival) -> None:
        self._dismissed.add(arrival.mac)
        await netboot.dismiss(self._work, arrival.mac)

    async def _ask(self, arrival: Arrival, evidence: str) -> None:
        work = self._work
        machine = ", ".join(
            f"{name} {value}" for name, value in (("serial", arrival.serial), ("UUID", arrival.uuid)) if value
        )
        settled = asyncio.create_task(self._withdraw_question(arrival.mac), name=f"question about {arrival.mac}")
        try:
            answer = await work.ask(
                f"{work.node}: a machine with the MAC {arrival.mac} ({machine or 'no serial, no UUID'}) asks to boot, "
                f"and {evidence}. Is it {work.node}? Answer {YES} to write its MAC into the inventory and boot it, "
                f"{NO} to wait for another",
                (YES, NO),
            )
            if settled.done():  # the next poll decides by the evidence
                del self._first_seen[arrival.mac]
                return
        finally:
            settled.cancel()
        await (self._write(arrival, "a person confirmed it") if answer == YES else self._dismiss(arrival))

    async def _withdraw_question(self, mac: str) -> None:
        """End the question when the machine has given up, or evidence has come."""
        async for _ in Polls(1.0):
            waiting = {
                each.mac: whose(each, self._work.node, self._site)[0]
                for each in self._arrivals()
                if self._is_open(each)
            }
            needless = waiting.get(mac, Verdict.OTHER) is Verdict.OTHER or Verdict.OURS in waiting.values()
            if needless and self._work.answer(NO):
                self._work.log(f"the question about {mac} is needless now")
                return

    def _address(self, arrival: Arrival) -> str:
        """Return the address to write, "" for none. One that the inventory has stays, unless a router decides."""
        inventory = self._site.inventory()
        pxe, known = inventory.pxe, inventory.nodes[self._work.node].provisioning_ip
        if arrival.address == known or (known and not (pxe.builtin and last_status(pxe).mode is Mode.PROXY)):
            return ""
        try:
            address = IPv4Address(arrival.address)
        except ValueError:
            return ""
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
        while True:
            try:
                with work.uncancelled():  # or the file would be written, and not read again
                    await self._site.amend(lambda editor: editor.boots_with(work.node, arrival.mac, address))
                break
            except EditError as error:
                question = (
                    f"{work.node}: the inventory cannot be changed: {error}. Give {work.node} these lines by hand: "
                    f"{' and '.join(lines)}. Then answer {CONTINUE}; or {STOP} to leave the node as it is"
                )
                if await work.ask(question, (CONTINUE, STOP)) == STOP:
                    raise NodeLeftError(f"stopped; the inventory still lacks {' and '.join(lines)}") from None
        was = ", ".join(filter(None, (*before.macs, before.provisioning_ip))) or "no MAC, no address"
        work.audit(f"learn MAC and address: {why}", before=was, after=", ".join(lines))
        work.log(f"written into the inventory, since {why}: {', '.join(lines)}")
