"""Schedules nodes that take turns: wave after wave, until all are done or one fails."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Sequence
from itertools import islice
from typing import Final

from plasmatui.model.operation import NodeRecord
from plasmatui.model.words import OperationState

Waves = tuple[tuple[str, ...], ...]

RENEWED: Final = 1.0
"""Seconds after which a waiting node reports again what it waits for."""


def waves(
    nodes: Sequence[str], voters: Collection[str], leaders: Collection[str], batch: int, *, canary: bool = True
) -> Waves:
    """Group nodes into waves: first one non-voter alone if there is a `canary`, then the other non-voters in
    groups of `batch`, then the voters one by one, raft leaders last. Within that, keep the order of `nodes`."""
    workers = [node for node in nodes if node not in voters]
    voting = sorted((node for node in nodes if node in voters), key=lambda node: node in leaders)
    first, rest = (workers[:1], workers[1:]) if canary else ([], workers)
    size = max(1, batch)
    batches = [tuple(rest[begin : begin + size]) for begin in range(0, len(rest), size)]
    return (*(tuple(first),) * bool(first), *batches, *((node,) for node in voting))


class Turns:
    """The turns of one operation's nodes. A wave starts when all nodes are ready and the waves before it are done.
    If a node does not finish, nothing more starts.

    Args:
        waves: all nodes of the operation; empty if nodes do not take turns.
    """

    def __init__(self, waves: Waves) -> None:
        self._waves = waves
        self._place = {node: place for place, wave in enumerate(waves) for node in wave}
        self._unready = set(self._place)
        self._left = [set(wave) for wave in waves]
        self._gates = [asyncio.Event() for _ in waves]
        self._near = [asyncio.Event() for _ in waves]  # set when the wave before has its turn
        self._withdrawn: set[str] = set()
        self._spared: set[str] = set()
        self._stopped = ""
        self._current = 0

    @property
    def stopped(self) -> str:
        """Return why nothing more starts, or ""."""
        return self._stopped

    def together(self, node: str) -> frozenset[str]:
        """Return the nodes of this node's wave; only itself if nodes do not take turns."""
        return frozenset(self._waves[self._place[node]] if node in self._place else (node,))

    def before(self, node: str) -> tuple[str, ...]:
        """Return the nodes that take part in the waves before this node's."""
        earlier = (each for wave in self._waves[: self._place.get(node, 0)] for each in wave)
        return tuple(each for each in earlier if each not in self._spared and each not in self._withdrawn)

    def is_last(self, node: str) -> bool:
        """Whether no wave comes after this node's."""
        return self._place.get(node, len(self._waves)) >= len(self._waves) - 1

    def ahead(self, node: str) -> str:
        """Return what a node waits for, in words for the user."""
        place = self._place[node]
        if self._unready:
            return f"{len(self._unready)} {'node is' if len(self._unready) == 1 else 'nodes are'} not ready yet"
        left = sum(map(len, self._left[:place]))
        return f"wave {place + 1} of {len(self._waves)}, {left} node{'' if left == 1 else 's'} ahead"

    def ready(self, node: str) -> None:
        """Mark a node as ready: all its steps that disturb nothing are done."""
        self._unready.discard(node)
        self._advance()

    def withdraw(self, node: str) -> None:
        """Let the others go on if this node ends as cancelled: a person took it out."""
        self._withdrawn.add(node)

    def spare(self, node: str) -> None:
        """Let the others go on although this node fails: nothing was tried on it."""
        self._spared.add(node)

    def ended(self, node: NodeRecord) -> None:
        """Mark a node's part as ended."""
        if node.node not in self._place:
            return
        self._unready.discard(node.node)
        self._left[self._place[node.node]].discard(node.node)
        if (node.state is OperationState.CANCELLED and node.node in self._withdrawn) or node.node in self._spared:
            self._replace_canary(node.node)
        elif node.state is not OperationState.DONE and not self._stopped:
            word = "failed" if node.state is OperationState.FAILED else "was cancelled"
            self._stopped = f"not begun, since {node.node} {word}"
            for gate in (*self._gates, *self._near):
                gate.set()
        self._advance()

    async def turn(self, node: str, say: Callable[[str], None]) -> str:
        """Wait for a node's turn. Return "", or why its turn will never come. `say` is called repeatedly with what
        it waits for, once its wave is the next: a thousand nodes must not each report every node that ends."""
        if (index := self._place[node]) > 1 and not self._near[index].is_set():
            say(f"wave {index + 1} of {len(self._waves)}")
            await self._near[index].wait()
        while not (gate := self._gates[self._place[node]]).is_set():
            say(self.ahead(node))
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RENEWED):
                    await gate.wait()
        return self._stopped

    def _replace_canary(self, node: str) -> None:
        """If the node was the first wave, move the next node there, so that no whole batch goes first."""
        waiting = (each for wave, left in zip(self._waves, self._left, strict=True) for each in wave if each in left)
        if self._waves[0] == (node,) and (canary := next(waiting, None)) is not None:
            self._left[self._place[canary]].discard(canary)
            self._left[0].add(canary)
            self._near[self._place[canary]].set()
            self._place[canary] = self._current = 0
            self._waves = ((canary,), *(tuple(each for each in wave if each != canary) for wave in self._waves[1:]))

    def _advance(self) -> None:
        if self._unready:
            return
        for index, left in enumerate(islice(self._left, self._current, None), self._current):
            self._current = index
            self._gates[index].set()
            for near in self._near[index : index + 2]:
                near.set()
            if left:
                return
