"""The state that all booting nodes share while their NICs are learned, so that the cost for each node does not grow
with their number: one reading of the NICs that ask to boot, one decision on whose they are, and one edit for all NICs
that are known by then."""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import math
import time
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.text.splice import EditError, Value
from plasmatui.pxe.installers.arrivals import Arrival

if TYPE_CHECKING:
    from plasmatui.inventory.text.edit import Editor

MAX_AGE: Final = 0.5
"""Seconds for which one reading of the arrivals serves all nodes."""
ACTIVE: Final = 5.0
"""Seconds after its last poll for which a node counts as still looking for its NIC."""
PAUSE_PER_NODE: Final = 0.05
MAX_PAUSE: Final = 8.0
"""Seconds between two edits. Each takes time in proportion to the inventory, and so does the pause after it."""

_Amend = Callable[[Callable[["Editor"], None]], Awaitable[object]]


@dataclass(frozen=True)
class Evidence:
    """The nodes whose BMC or console says that a NIC is theirs, and a description of that."""

    owners: frozenset[str]
    text: str


@dataclass(frozen=True)
class Reading:
    """The arrivals at one time.

    Attributes:
        by_mac: all of them.
        open: those that wait and belong to no node yet, with the evidence.
    """

    by_mac: Mapping[str, Arrival] = field(default_factory=dict)
    open: Mapping[Arrival, Evidence] = field(default_factory=dict)


@dataclass
class _Card:
    mac: str
    address: str
    written: bool = False


class Cards:
    """Shares the readings of booting NICs among nodes, and batches their inventory edits. An engine has one."""

    def __init__(self) -> None:
        self._reading = Reading()
        self._read_at = self._edited_at = -math.inf
        self._read_with: Inventory | None = None
        self._polled: dict[str, float] = {}
        self._unwritten: dict[str, _Card] = {}
        self._writing: set[str] = set()
        self._lock = asyncio.Lock()

    def read(self, node: str, inventory: Inventory, read_again: Callable[[Inventory], Reading]) -> Reading:
        """Return the arrivals for a node that looks for its NIC."""
        now = self._polled[node] = time.monotonic()
        if now - self._read_at >= MAX_AGE or inventory is not self._read_with:
            self._reading = read_again(inventory)
            self._read_at, self._read_with = now, inventory
        return self._reading

    def looks(self, node: str) -> bool:
        """Whether an operation is booting a node now, and so takes care of its NIC."""
        return node in self._writing or time.monotonic() - self._polled.get(node, -math.inf) < ACTIVE

    async def write(self, node: str, mac: str, address: str, inventory: Callable[[], Inventory], amend: _Amend) -> bool:
        """Write a NIC into the inventory, in one edit with those that other nodes bring meanwhile.

        Return False if the edit failed. Any of its nodes may be the cause.
        """
        card = self._unwritten[node] = _Card(mac, address)
        self._writing.add(node)
        try:
            async with self._lock:
                if self._unwritten.get(node) is card:
                    await self._write_all(inventory, amend)
        finally:
            self._unwritten.pop(node, None)
            self._writing.discard(node)
            self._polled[node] = time.monotonic()
        return card.written

    async def _write_all(self, inventory: Callable[[], Inventory], amend: _Amend) -> None:
        pause = min(MAX_PAUSE, PAUSE_PER_NODE * len(inventory().nodes))
        await asyncio.sleep(max(0.0, self._edited_at + pause - time.monotonic()))
        cards, self._unwritten = self._unwritten, {}
        before = inventory()
        with contextlib.suppress(EditError):
            await amend(lambda editor: _edit(editor, before, cards))
            for card in cards.values():
                card.written = True
        self._edited_at = time.monotonic()


def _edit(editor: Editor, inventory: Inventory, cards: Mapping[str, _Card]) -> None:
    """Fill all blank nodes in one step, because the editor loads the whole inventory after each."""
    blank: dict[str, dict[str, Value]] = {}
    for name, card in cards.items():
        node = inventory.nodes[name]
        if len(cards) > 1 and name in editor.nodes and not node.macs and not (card.address and node.provisioning_ip):
            blank[name] = {key: value for key, value in (("mac", card.mac), ("provisioning_ip", card.address)) if value}
        else:
            editor.boots_with(name, card.mac, card.address)
    if blank:
        editor.fill_nodes(blank)


def __getattr__(name: str) -> object:
    """Keep the old paths of two names whose modules import this one."""
    if name not in ("Site", "evidence_for"):
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(importlib.import_module("plasmatui.operations.power.address_learning"), name)
