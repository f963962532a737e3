"""Run the online checklist and read the services' certificates, for clients."""

from __future__ import annotations

import asyncio
import contextlib
import importlib
from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, Any

from plasmatui.engine.health.connections import Systems
from plasmatui.engine.identity.identity_reader import Survey
from plasmatui.engine.interfaces import ProblemError
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire
from plasmatui.model.words import BmcStatus, Power
from plasmatui.paths import EnginePaths

if TYPE_CHECKING:
    from plasmatui.checks.context import Context


_ROOMS = (
    "plasmatui.checks.checklist",
    "plasmatui.checks.http_client",
    "plasmatui.cluster.clients",
    "plasmatui.remote.hosts",
)

FIRST_POWER_TIMEOUT = 10.0
"""Seconds to wait for BMCs that were never asked: the command may just have started the engine."""


def import_rooms() -> None:
    """Import the packages that the checks need. Call it in a thread, and only when they are needed: it takes half a
    second."""
    for name in _ROOMS:
        importlib.import_module(name)


class ChecksRequests:
    """Answers `AskChecks` and `AskCertificates`.

    Args:
        query: queries a node's BMC.
        journal: returns why the journal cannot be written, "" if it can.
        poll: asks Kubernetes, Slurm and Ceph.
    """

    def __init__(
        self,
        store: Store,
        query: Callable[[str, str], Awaitable[wire.NodeAnswer]],
        systems: Systems,
        inventory: Callable[[], Inventory],
        paths: EnginePaths,
        journal: Callable[[], str],
        survey: Survey,
        poll: Callable[[], Awaitable[None]],
        check_machines: Callable[[], Awaitable[None]],
        watches: Mapping[str, Callable[[str], str]],
    ) -> None:
        self._watches = watches
        self._check_machines = check_machines
        self._poll = poll
        self._store = store
        self._query = query
        self._systems = systems
        self._inventory = inventory
        self._paths = paths
        self._journal = journal
        self._survey = survey
        self.handlers: dict[type, Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]] = {
            wire.AskChecks: self._checks,
            wire.AskCertificates: self._certificates,
        }

    async def _checks(self, session: Session, number: int, body: wire.AskChecks) -> wire.ReplyBody:
        await asyncio.to_thread(import_rooms)
        from plasmatui.checks.checklist import WORK, run

        unknown = [name for name in body.only if name not in WORK]
        if unknown:
            raise ProblemError("unsupported", f"there is no check {unknown[0]!r}; there are {', '.join(WORK)}")

        async def tell(answer: wire.CheckAnswer) -> None:
            await session.outbound.room()
            session.item(number, answer)

        if body.loads:
            self._store.audit(session.id.user, "", f"check --online --only {' --only '.join(body.only)}")
        await self._first_power()
        await run(self.context(), body.only, tell)
        return wire.Done()

    async def _certificates(self, _: Session, __: int, body: wire.AskCertificates) -> wire.ReplyBody:
        await asyncio.to_thread(import_rooms)
        from plasmatui.checks.certificates import live

        await self._first_power()
        context = self.context()
        try:
            known = context.inventory.nodes
            off = {name for name, state in self._store.states.items() if state.power.value is Power.OFF}
            nodes = tuple(name for name in body.nodes or context.running if name in known and name not in off)
            return wire.Certificates(await live(context, nodes))
        finally:
            await context.close()

    async def _first_power(self) -> None:
        """Read the power of nodes whose BMC has not answered yet. Checks skip nodes that are not known to run."""
        unasked = [
            name
            for name, state in self._store.states.items()
            if state.power.value is Power.UNKNOWN and state.bmc.status in (BmcStatus.UNKNOWN, BmcStatus.CONNECTING)
        ]
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(FIRST_POWER_TIMEOUT):
                await asyncio.gather(*(self._query(name, "power") for name in unasked))

    def context(self) -> Context:
        """Return the context for a run of checks. The caller closes it."""
        from plasmatui.checks.context import Context

        return Context(
            inventory=self._inventory(),
            states=self._store.states,
            query=self._query,
            hosts=lambda: self._systems.hosts,
            cluster=lambda: self._systems.cluster,
            sources=self._store.sources,
            journal=self._journal(),
            state=self._paths.state,
            identities=self._survey.verdicts,
            poll=self._poll,
            check_machines=self._check_machines,
            watches=self._watches,
        )
