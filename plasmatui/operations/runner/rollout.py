"""Schedules nodes that take turns: wave after wave, until all are done or one fails."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from plasmatui.model.operation import NodeRecord
from plasmatui.model.words import OperationState

Waves = tuple[tuple[str, ...], ...]

RENEWED: Final = 1.0
"""Seconds after which a waiting node reports again what it waits for."""


def waves(
    nodes: Sequence[str],
    voters: Collection[str],
    leaders: Collection[str],
    batch: int,
    *,
    canary: bool = True,
    profiles: Mapping[str, str] | None = None,
) -> Waves:
    """Group nodes into waves: the non-voters in groups of `batch`, then the voters one by one, raft leaders last.
    With `canary`, the first node of each profile has a wave of its own. Within that, keep the order of `nodes`."""
    found: list[list[str]] = []
    tried: set[str] = set()
    room = 0
    for node in (each for each in nodes if each not in voters):
        profile = (profiles or {}).get(node, "")
        alone = canary and profile not in tried
        tried.add(profile)
        if alone or room <= 0:
            found.append([])
            room = 1 if alone else batch
        found[-1].append(node)
        room -= 1
    voting = sorted((node for node in nodes if node in voters), key=lambda node: node in leaders)
    return (*map(tuple, found), *((node,) for node in voting))


@dataclass
class OneAtATime:
    """Lets the nodes of an operation take a step one after the other. `stopped_by` is the node on which the step has
    not helped, or ""."""

    stopped_by: str = ""
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class Turns:
    """The turns of one operation's nodes. A wave starts when all nodes are ready and the waves before it are done.
    If a node does not finish, nothing more starts.

    Args:
        waves: all nodes of the operation; empty if nodes do not take turns.
        regroup: for operations with a canary. It returns the waves without the given nodes, which have ended without
            trying anything, so that other nodes become the canaries.
    """

    def __init__(self, waves: Waves, regroup: Callable[[Collection[str]], Waves] | None = None) -> None:
        self._regroup = regroup
        self._unready = {node for wave in waves for node in wave}
        self._gates = {node: asyncio.Event() for node in self._unready}
        self._near = {node: asyncio.Event() for node in self._unready}  # set when the wave before has its turn
        self._started = asyncio.Event()
        self._withdrawn: set[str] = set()
        self._spared: set[str] = set()
        self._ended: set[str] = set()
        self._untried: set[str] = set()
        self._open: set[str] = set()  # the nodes that have their turn now
        self._stopped = ""
        self._group(waves)

    def _group(self, waves: Waves) -> None:
        self._waves = waves
        self._place = {node: place for place, wave in enumerate(waves) for node in wave}
        self._left = [set(wave) - self._ended for wave in waves]
        self._next = 0
        self._outdated = False

    @property
    def stopped(self) -> str:
        """Return why nothing more starts, or ""."""
        return self._stopped

    def together(self, node: str) -> frozenset[str]:
        """Return the nodes of this node's wave; only itself if nodes do not take turns."""
        return frozenset(self._waves[self._place[node]] if node in self._place else (node,))

    def before(self, node: str) -> tuple[str, ...]:
        """Return the nodes of the waves before this node's, except those that have tried nothing."""
        earlier = (each for wave in self._waves[: self._place.get(node, 0)] for each in wave)
        return tuple(each for each in earlier if each not in self._untried)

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
        """Mark a node as ready: all its steps that disrupt nothing are done."""
        self._unready.discard(node)
        self._advance()

    def withdraw(self, node: str) -> None:
        """Let the others continue if this node ends as cancelled: a person took it out."""
        self._withdrawn.add(node)

    def spare(self, node: str) -> None:
        """Let the others continue however this node ends, and never take it for a canary: nothing was tried on it."""
        self._spared.add(node)

    def ended(self, node: NodeRecord) -> None:
        """Mark a node's part as ended."""
        name = node.node
        if name not in self._place:
            return
        self._ended.add(name)
        for nodes in (self._unready, self._open, self._left[self._place[name]]):
            nodes.discard(name)
        taken_out = node.state is OperationState.CANCELLED and name in self._withdrawn
        if taken_out or name in self._spared or (node.state is OperationState.DONE and not node.disturbed):
            self._untried.add(name)
            self._outdated = True
        elif node.state is not OperationState.DONE and not self._stopped:
            word = "failed" if node.state is OperationState.FAILED else "was cancelled"
            self._stopped = f"not started, because {name} {word}"
            for gate in (self._started, *self._gates.values(), *self._near.values()):
                gate.set()
        self._advance()

    async def turn(self, node: str, say: Callable[[str], None]) -> str:
        """Wait for a node's turn. Return "", or why its turn will never come. `say` is called repeatedly with what
        it waits for, once its wave is the next: a thousand nodes must not each report every node that ends."""
        said = ""
        for event in (self._started, self._near[node]):
            if self._place[node] > 1 and not self._near[node].is_set():
                if said != (said := f"wave {self._place[node] + 1} of {len(self._waves)}"):
                    say(said)
                await event.wait()
        while not (gate := self._gates[node]).is_set():
            say(self.ahead(node))
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RENEWED):
                    await gate.wait()
        return self._stopped

    def _advance(self) -> None:
        """Start the next wave, if all nodes are ready and none has its turn."""
        if self._unready or self._open or self._stopped:
            return
        if self._outdated and self._regroup is not None:
            self._group(self._regroup(self._untried))
        self._started.set()
        while not self._open and self._next < len(self._waves):
            self._open = set(self._left[self._next])
            for node in self._waves[self._next]:
                self._gates[node].set()
            for wave in self._waves[self._next : self._next + 2]:
                for node in wave:
                    self._near[node].set()
            self._next += 1
