"""The interface of a workload, and what its implementations share."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Awaitable, Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, Final, Generic, Protocol, TypeVar

from plasmatui.base.hostnames import canonical_host, short_host_name
from plasmatui.inventory.inventory import Inventory, Service
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.text import clean_line
from plasmatui.units import first_few

T = TypeVar("T")

US: Final = "plasmatui"
"""How we sign a cordon."""

UNREADABLE: Final = "workload-unreadable"

SHOWN: Final = 5
"""Number of items of work that the facts name."""

MARGIN: Final = 60.0
"""Seconds of a step's time limit that are left for its last round, so that a timeout can say what it waited for."""

RETURN_TIMEOUT: Final = 900.0
"""Seconds for a node to be ready again and be put back. An OSD of a large disk takes minutes to start."""


class WorkloadError(Exception):
    """A workload cannot be asked, refuses a change, or gave an answer that is not understood.

    Attributes:
        id: of a finding or step error.
        lasting: another try fails, too, until a person has fixed the cause.
    """

    def __init__(
        self,
        message: str,
        remedy: str = "",
        *,
        id: str = UNREADABLE,  # noqa: A002 - a finding's id
        lasting: bool = False,
        evidence: tuple[str, ...] = (),
    ) -> None:
        self.message = clean_line(message, 500)
        super().__init__(self.message)
        self.id = id
        self.remedy = remedy
        self.lasting = lasting
        self.evidence = evidence


@dataclass(frozen=True)
class Blocker:
    """Why nodes may not be out. `lasting`: waiting does not end it; a person has to act."""

    text: str
    lasting: bool = False


class Workload(Protocol):
    """One cluster that puts work on nodes. Every coroutine raises `WorkloadError`."""

    @property
    def name(self) -> str:
        """The service's name in the inventory."""

    def steps(self, node: str) -> tuple[Step | None, Step | None]:
        """Return the steps that take the node out and bring it back. Contacts nothing."""

    async def status(self, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        """Return the facts of these nodes, with all their work. A node is missing if nothing can be observed.

        None asks for the whole cluster with a fixed number of calls; the work may then be left uncounted.
        """

    async def blockers(self, nodes: frozenset[str], out: frozenset[str], *, abrupt: bool) -> tuple[Blocker, ...]:
        """Return why `nodes` may not be out together with those that are `out` already.

        Args:
            abrupt: they go as they are now, without a drain.
        """

    async def cordon(self, node: str) -> tuple[str, ...]:
        """Keep new work off the node and begin to move the old, without waiting for it. Call it again until the node is
        empty. Returns what it did, for the log."""

    async def uncordon(self, node: str) -> tuple[str, ...]:
        """Undo our own cordon, and nobody else's. May be repeated. Returns what it did, for the log."""


@dataclass
class _Snapshot:
    """The answers of one `snapshot`. None after its end, because tasks that were started in it still have it."""

    answers: dict[Hashable, Any] | None


_SNAPSHOT: Final[ContextVar[_Snapshot | None]] = ContextVar("snapshot", default=None)


@contextlib.contextmanager
def snapshot() -> Iterator[None]:
    """Within the block, read each thing of a cluster once: a call takes up to a third of a second of CPU. What is
    read after a change within it is stale."""
    taken = _Snapshot({})
    token = _SNAPSHOT.set(taken)
    try:
        yield
    finally:
        taken.answers = None
        _SNAPSHOT.reset(token)


async def once(key: Hashable, read: Callable[[], Awaitable[T]]) -> T:
    """Read something, unless the current `snapshot` has it under this key."""
    taken = _SNAPSHOT.get()
    answers = taken.answers if taken is not None and taken.answers is not None else {}
    if key not in answers:
        answers[key] = await read()
    found: T = answers[key]
    return found


class Reading(Generic[T]):
    """Lets callers that wait at the same time share one call. Each gets an answer that was asked for after its own
    call, or its `snapshot`, began."""

    def __init__(self, read: Callable[[], Awaitable[T]]) -> None:
        self._read = read
        self._lock = asyncio.Lock()
        self._begun = 0
        self._last: tuple[int, T | WorkloadError] | None = None

    async def __call__(self) -> T:
        return await once(self, self._shared)

    async def _shared(self) -> T:
        before = self._begun
        async with self._lock:
            if self._last is None or self._last[0] <= before:
                await asyncio.sleep(0)  # those that were started together with this caller join it
                self._begun += 1
                try:
                    self._last = self._begun, await self._read()
                except WorkloadError as error:
                    self._last = self._begun, error
            found = self._last[1]
        if isinstance(found, WorkloadError):
            raise found
        return found


@dataclass(frozen=True)
class Unreadable:
    """Stands for a member whose description is not understood."""

    why: str


@dataclass(frozen=True)
class Listing(Generic[T]):
    """The members of a cluster.

    Attributes:
        found: by node.
        unreadable: by node. Nothing is known of these, so they are neither safe to stop nor a place for work.
        strangers: those that the inventory does not have, by their own name.
    """

    found: dict[str, T]
    unreadable: dict[str, Unreadable]
    strangers: dict[str, T | Unreadable]


class Members:
    """Finds the nodes of a service among the names that its cluster uses: `node01`, `node01.example.com`, or any name
    with one of the node's addresses."""

    def __init__(self, inventory: Inventory, service: Service) -> None:
        profiles = {name for name, profile in inventory.profiles.items() if service.name in profile.services}
        self.nodes = tuple(name for name, node in inventory.nodes.items() if node.profile in profiles)
        self._service = service
        self._own = frozenset(self.nodes)
        self._names = {canonical_host(name): name for name in inventory.nodes}
        self._addresses = {
            address: name
            for name, node in inventory.nodes.items()
            for address in (node.provisioning_ip, node.production_ip)
            if address
        }

    def __contains__(self, node: str) -> bool:
        return node in self._own

    def node_of(self, name: str, aliases: Iterable[str] = ()) -> str:
        """Return the inventory's name of a member, "" if it has none. `aliases`: its addresses and other names."""
        for each in map(canonical_host, itertools.chain((name,), aliases)):
            if found := self._names.get(each) or self._names.get(short_host_name(each)) or self._addresses.get(each):
                return found
        return ""

    def match(self, listed: Iterable[tuple[str, Iterable[str], T | Unreadable]]) -> Listing[T]:
        """Sort members, given with name and aliases."""
        listing: Listing[T] = Listing({}, {}, {})
        for name, aliases, member in listed:
            node = self.node_of(name, aliases)
            if not node:
                listing.strangers[name] = member
            elif node in listing.found or node in listing.unreadable:
                listing.found.pop(node, None)
                listing.unreadable[node] = Unreadable(f"two members seem to be this node, one of them {name}")
            elif isinstance(member, Unreadable):
                listing.unreadable[node] = member
            else:
                listing.found[node] = member
        return listing

    def missing(self, node: str, listing: Listing[T], now: float) -> WorkloadFacts:
        """Return the facts of a node that is not among those `found`."""
        if node in listing.unreadable:
            return self.unreadable(node, listing.unreadable[node], now)
        return self.unlisted(node, listing.strangers, now)

    def unreadable(self, node: str, member: Unreadable, now: float) -> WorkloadFacts:
        """Return the facts of a node whose description is not understood."""
        name = self._service.name
        problem = clean_line(f"{name}: what it reports of {node} is not understood: {member.why}", 300)
        return WorkloadFacts(name, now, self._service.kind, problem=problem, remedy=f"Check the node in {name}.")

    def unlisted(self, node: str, strangers: Collection[str], now: float) -> WorkloadFacts:
        """Return the facts of a node that the cluster does not list. It is empty only if it cannot be one of the
        members that the inventory does not know."""
        name, kind = self._service.name, self._service.kind
        if not strangers:
            return WorkloadFacts(name, now, kind, ready=False, status="not a member", count=0)
        problem = f"{name} does not list {node}. It lists {some(strangers)}, which the inventory does not have"
        remedy = f"Give the node the name or the address that {name} has for it, or take {name} out of its profile."
        return WorkloadFacts(name, now, kind, problem=clean_line(problem, 300), remedy=remedy)


def known(facts: WorkloadFacts) -> WorkloadFacts:
    """Return the facts. Raises `WorkloadError` if they say that nothing is known."""
    if facts.problem:
        raise WorkloadError(facts.problem, facts.remedy, lasting=True)
    return facts


def shown_work(items: Sequence[str]) -> tuple[str, ...]:
    """Return the first items of work as clean text."""
    return tuple(clean_line(item, 200) for item in items[:SHOWN])


some = first_few  # released under this name


def cluster_steps(service: Service, out: tuple[str, str, str], back: str) -> tuple[Step, Step]:
    """Return the steps of a cluster. `out`: text, command and proof of the drain. `back`: the command back."""
    name, (text, command, proof) = service.name, out
    return (
        Step(
            f"drain-{name}",
            text,
            command,
            service.workload.timeout + MARGIN,
            proof=proof,
            effect=Effect.MOVES_WORK,
            service=name,
            phase=Phase.DRAIN,
            repeatable=True,
        ),
        Step(
            f"undrain-{name}",
            f"Put it back into service in {name}, if it was plasmatui that took it out",
            back,
            RETURN_TIMEOUT,
            effect=Effect.HARMLESS,
            service=name,
            phase=Phase.UNDRAIN,
            repeatable=True,
        ),
    )
