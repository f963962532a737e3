"""Passes nodes between the operations of one engine. One has a node at any time; those that lent it get it back."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Protocol

from plasmatui.model.operation import NodeRecord, OperationRecord, Order, PowerOrder
from plasmatui.operations.kind_registry import kind_of, order_of
from plasmatui.operations.runner import node_claims
from plasmatui.operations.runner.interfaces import Locks
from plasmatui.operations.runner.node_claims import Access, Claim, Pause


class Operation(Protocol):
    """A running operation."""

    header: OperationRecord
    peers: frozenset[str]

    def row(self, node: str) -> NodeRecord: ...

    def pause(self, node: str) -> Pause: ...

    def lent(self, node: str, borrower: OperationRecord) -> None:
        """Note that another operation has the node now."""

    def got(self, node: str) -> None:
        """Note that this operation has the node now."""

    def wake(self) -> None: ...


class Claimant:
    """An operation that wants nodes."""

    def __init__(self, order: Order, nodes: frozenset[str]) -> None:
        self.power = isinstance(order, PowerOrder)
        self._nodes = nodes
        self._follows: dict[int, bool] = {}

    def follows(self, other: Operation) -> bool:
        """Whether it is for all nodes of another operation, as the next line of a script is."""
        if (number := other.header.number) not in self._follows:
            self._follows[number] = other.peers <= self._nodes
        return self._follows[number]


class Sharing:
    """Tracks which operation holds each node, and lends nodes between operations.

    Args:
        running: the operations by number. A holder that is not among them is one of another version.
    """

    def __init__(self, locks: Locks, running: Mapping[int, Operation]) -> None:
        self._locks = locks
        self._running = running
        self._lenders: dict[str, list[int]] = {}
        self._wanted: set[str] = set()
        self._booted: dict[str, tuple[float, int]] = {}
        self._news = asyncio.Event()

    def holder(self, node: str) -> int:
        return self._locks.holder(node)

    def having(self, node: str) -> list[int]:
        """Return the running operations that have not ended for a node."""
        running = self._running.items()
        return [number for number, each in running if node in each.peers and not each.row(node).state.ended]

    def is_untouched(self, node: str) -> bool:
        """Whether a running operation has the node, and has only prepared it."""
        holder = self._running.get(self._locks.holder(node))
        return holder is not None and not node_claims.is_touched(holder.row(node))

    def claim(self, claimant: Claimant, node: str, now: float = 0.0) -> Claim:
        """Return what an operation may do with a node, without changing anything. See `node_claims.claim`."""
        if not (number := self._locks.holder(node)):
            return Claim()
        if (holder := self._running.get(number)) is None:
            text = (
                f"{node}: operation {number} cannot be continued. To free the node, run `plasmatui ops cancel "
                f"{number}`."
            )
            return Claim(Access.REFUSED, number, text) if claimant.power else node_claims.waiting(node, number)
        pause = holder.pause(node)
        first = kind_of(order_of(holder.header)).prepares or (pause is Pause.PACE and claimant.follows(holder))
        return node_claims.claim(number, holder.row(node), pause, lends=not first, power=claimant.power, now=now)

    def take(self, claimant: Claimant, node: str, taker: Operation, *, cuts_into: int = 0) -> Claim:
        """Give the node to an operation if it may have it. Return a free claim then, or else what stands in the way.

        Args:
            cuts_into: the operation that a person has agreed to cut into.
        """
        if self._locks.holder(node) == taker.header.number:
            return Claim()
        found = self.claim(claimant, node)
        if found.access is Access.FREE or (found.access is Access.CUTS_IN and found.holder == cuts_into):
            self.pass_to(node, taker)
            return Claim()
        self._wanted.add(node)
        return found

    def pass_to(self, node: str, taker: Operation) -> None:
        """Give a node to an operation, whoever has it."""
        number, holder = taker.header.number, self._locks.holder(node)
        self._forget(node, number)
        self._locks.release(node, holder)
        self._locks.take((node,), number)
        if holder:
            self._lenders.setdefault(node, []).append(holder)
            self._running[holder].lent(node, taker.header)

    def release(self, node: str, number: int, booted_until: float = 0.0) -> None:
        """End an operation's part in a node, which returns to the last one that lent it. See
        `node_claims.booted_until`."""
        if booted_until:
            self._booted[node] = booted_until, number
        self._forget(node, number)
        if self._locks.holder(node) == number:
            self._locks.release(node, number)
            lenders = self._lenders.get(node)
            if lenders and (lender := self._running.get(lenders[-1])) is not None:  # none while the engine stops
                self.pass_to(node, lender)
                lender.got(node)
        self._wanted.discard(node)
        self.wake()

    def last_boot(self, node: str) -> tuple[float, int]:
        """Return until when an operation that has ended was last booting the node, and its number; zeros for none."""
        return self._booted.get(node, (0.0, 0))

    def changed(self, node: str) -> None:
        """Note that a node's holder does something else with it."""
        if node in self._wanted:
            self.wake()

    def wake(self) -> None:
        """Let everything that waits for a node check again."""
        news, self._news = self._news, asyncio.Event()
        news.set()
        for each in self._running.values():
            each.wake()

    async def news(self) -> None:
        """Wait for `wake`."""
        await self._news.wait()

    def _forget(self, node: str, number: int) -> None:
        if number in self._lenders.get(node, ()):
            self._lenders[node].remove(number)
            if not self._lenders[node]:
                del self._lenders[node]
