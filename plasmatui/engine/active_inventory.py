"""The inventory that the engine uses. It is read again on request and before a plan, and applied node by node as
operations end."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

from plasmatui.base.cards import read_card
from plasmatui.engine.interfaces import ProblemError
from plasmatui.engine.operations.frozen_entries import OrderedNodes
from plasmatui.engine.router_addresses import RouterAddresses, with_router_addresses
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory, InventoryError
from plasmatui.inventory.loader import load
from plasmatui.model.event import BmcChanged
from plasmatui.model.node import BmcState
from plasmatui.model.words import BmcStatus
from plasmatui.pxe.builtin.observed import without_sightings

log = logging.getLogger(__name__)


class UsedInventory:
    """Holds the inventory in use, reloads it, and applies the changes to the engine.

    Args:
        path: returns the file, which is another one after a link to it has moved. Blocks.
        ordered: keeps the entries of nodes that operations work on.
        apply: called with a changed inventory; makes all parts of the engine use it.
        retry: retries the login to a node's BMC.

    Attributes:
        current: the inventory in use. latest: as it was read last, also for nodes that operations work on.
        reading: held while an inventory is read and applied.
    """

    def __init__(
        self,
        path: Callable[[], Path],
        inventory: Inventory,
        store: Store,
        ordered: OrderedNodes,
        apply: Callable[[Inventory], Awaitable[None]],
        retry: Callable[[str], None] = lambda _: None,
    ) -> None:
        self.current = self.latest = inventory
        self._path = path
        self._version = self._version_now()
        self._invalid: tuple[object, str] | None = None  # a version of the file, and its errors
        self._shared = inventory.policy.shared
        self._store = store
        self._ordered = ordered
        self._apply = apply
        self._retry = retry
        self.reading = asyncio.Lock()
        self._router = RouterAddresses(store)

    async def reload(self, changed: frozenset[str] = frozenset()) -> None:
        """Read the inventory again. If it is invalid, keep the old one and raise `ProblemError` "inventory".

        Args:
            changed: nodes that an operation has just changed itself. Changes of other busy nodes wait. Without any, a
                user has asked, who may have corrected a password in its file: refused logins are tried again.
        """
        async with self.reading:
            states = self._store.states
            refused = [] if changed else [node for node, state in states.items() if state.bmc.finding == "bmc-auth"]
            await self._read("the old inventory stays in use", changed)
            for node in sorted(set(refused).intersection(self.current.with_power)):
                self._retry(node)

    async def refresh(self) -> bool:
        """Read the inventory again if the file has changed. Return whether it had. Raises the same error as
        `reload`."""
        if self._version_now() == self._version:
            return False
        return await asyncio.shield(self._refresh())  # a cancelled plan or node must not leave it half applied

    async def _refresh(self) -> bool:
        async with self.reading:
            version = self._version_now()
            if version == self._version:
                return True
            if self._invalid is not None and self._invalid[0] == version:
                raise ProblemError("inventory", self._invalid[1])
            try:
                await self._read("the inventory was changed and is not valid, so nothing is planned or started")
            except ProblemError as error:
                self._invalid = version, str(error)
                raise
            return True

    def _version_now(self) -> tuple[object, ...]:
        """Return what the inventory is made of: the file, and the NIC of the built-in servers."""
        card = read_card(self.latest.pxe.interface) if self.latest.pxe.builtin else None
        return *_version_of(self._path()), card and (card.address, card.gateway)

    async def refresh_if_valid(self) -> None:
        """Call `refresh` and ignore errors, so that a half-written file does not stop running operations."""
        with contextlib.suppress(ProblemError):
            await self.refresh()

    async def _read(self, otherwise: str, changed: frozenset[str] = frozenset()) -> None:
        version = self._version_now()
        try:
            self.latest = await asyncio.to_thread(load, self._path())
        except (InventoryError, OSError) as error:
            raise ProblemError("inventory", f"{otherwise}:\n{error}") from None
        await self._use(changed)
        self._version = version
        self._store.note("inventory reloaded")

    async def reload_and_say(self) -> bool:
        """Call `reload`. Errors go to the log and to the clients. Return whether it was read."""
        try:
            await self.reload()
        except ProblemError as error:
            log.error("%s", error)
            first, *errors = str(error).splitlines()
            self._store.note(f"{first} {'; '.join(errors)}")
            return False
        return True

    @property
    def waits(self) -> bool:
        """Return whether changes of a node still wait although its operation has ended."""
        return self._ordered.over

    async def release(self) -> None:
        """Apply the changes of nodes whose operations have ended."""
        async with self.reading:
            if self.waits:
                await self._use()

    def has_new_addresses(self) -> bool:
        """Whether the boot servers have seen a router give out an address since the last call."""
        return self._router.have_changed(self.latest)

    async def follow_addresses(self) -> None:
        """Use the addresses that a router has given out, even for nodes that operations work on."""
        async with self.reading:
            if with_router_addresses(self.current).nodes != self.current.nodes:
                await self._use()

    def say(self) -> None:
        """Publish the inventory's warnings, which nodes have no BMC, and which have another address."""
        self._router.report(self.current)
        changed = self.current.policy.shared != self._shared
        text = (
            "policy.shared has changed. To make the engine use it, run `plasmatui engine stop`; the next command "
            "starts a new engine"
        )
        self._store.notice("policy.shared", text if changed else "")
        for key in [key for key in self._store.notices if key.startswith("inventory ")]:
            self._store.notice(key, "")
        for place, warning in enumerate(self.current.warnings):
            self._store.notice(f"inventory {place}", str(warning))
        for node in self.current.nodes.keys() - set(self.current.with_power):
            self._store.tell(node, "engine", BmcChanged(BmcState(BmcStatus.NONE, time.time())))

    async def _use(self, changed: frozenset[str] = frozenset()) -> None:
        """Apply the inventory that was read last."""
        read = without_sightings(self.latest)
        kept = self._ordered.keep(read, without_sightings(self.current), changed)
        self.current = with_router_addresses(kept)
        self.latest = self.current if kept is read else with_router_addresses(read)
        self._store.replace_nodes(self.current.nodes.values())
        self.say()
        await self._apply(self.current)


def _version_of(path: Path) -> tuple[int, ...]:
    """Return what changes when the file is written or replaced, or a link to it is moved; () if it is missing."""
    try:
        stat = path.stat()
    except OSError:
        return ()
    return stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns
