"""Slurm, through `scontrol` and `squeue`. A drain lets the jobs run to their end.

Their text is read, because the JSON of both needs a plugin that sites seldom have, and changes with each release.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from plasmatui.inventory.inventory import Inventory, Service
from plasmatui.inventory.ranges import expand
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import Step
from plasmatui.text import clean_line, decode
from plasmatui.workloads.programs import Programs
from plasmatui.workloads.workload import (
    US,
    Blocker,
    Listing,
    Members,
    Reading,
    Unreadable,
    cluster_steps,
    known,
    shown_work,
    some,
)

if TYPE_CHECKING:
    from plasmatui.remote.hosts import Hosts

_NODES: Final = ("scontrol", "--all", "show", "nodes")
_ON_NODES: Final = "running,completing,configuring,suspended,stopped,signaling,resizing,stage_out"
_JOBS: Final = ("squeue", "--all", "--noheader", f"--states={_ON_NODES}", "--format=%i|%u|%T|%e|%N")

_FIELD: Final = re.compile(r"(?<!\S)(NodeName|NodeAddr|NodeHostName|State|SlurmdStartTime)=(\S+)")
_REASON: Final = re.compile(r"^ +Reason=(.*?)(?: \[([^@\[\]]*)@[^\[\]]*\])?$", re.MULTILINE)
_HOSTS: Final = re.compile(r"(?:[^,\[]|\[[^\]]*\])+")
_ISO: Final = re.compile(r"(?<=[0-9])T")  # SLURM_TIME_FORMAT gives other forms: "Tomorr 12:00"
_NO_END: Final = ("NONE", "Unknown", "N/A")

_STATES: Final = frozenset(
    {"IDLE", "ALLOCATED", "MIXED", "DOWN", "UNKNOWN", "ERROR", "FUTURE", "MAINT", "RESERVED", "REBOOT"}
)
"""Releases up to 20.11 print the last three in place of IDLE."""

_BUSY: Final = frozenset({"ALLOCATED", "MIXED", "COMPLETING"})
_OWN_REASONS: Final = ("Not responding", "Node unexpectedly rebooted")
"""What slurmctld writes itself. It may return such a node to service by itself, too (ReturnToService)."""

_PINGS: Final = 10
"""Seconds to wait after a RESUME. slurmctld calls the node not responding until it has pinged it, which is no fault."""


@dataclass(frozen=True)
class _Node:
    """A node of `scontrol show nodes`. `flags`: its state and the flags of it. `started`: when slurmd did."""

    name: str
    state: str
    flags: frozenset[str]
    reason: str
    cause: str
    """The reason without what slurmctld appends to it, such as " : reboot issued"."""
    user: str
    started: str

    @property
    def responds(self) -> bool:
        return self.flags.isdisjoint({"NOT_RESPONDING", "UNKNOWN", "FUTURE"})

    @property
    def cordoned(self) -> bool:
        by_hand = "DOWN" in self.flags and self.cause not in _OWN_REASONS
        return by_hand or not self.flags.isdisjoint({"DRAIN", "FAIL"})

    @property
    def ours(self) -> bool:
        return self.cordoned and self.cause == US

    @property
    def ready(self) -> bool:
        """A cordoned node is DOWN after its reboot until it is resumed. That is no fault of it."""
        return self.responds and "INVALID_REG" not in self.flags and (self.cordoned or "DOWN" not in self.flags)


@dataclass(frozen=True)
class _Jobs:
    """The state and a description of each job, the last to end first. `by_prefix`: jobs whose list of nodes is not
    understood. They count for every node whose name begins alike."""

    by_node: dict[str, list[tuple[str, str]]]
    by_prefix: list[tuple[str, str, str]]

    def on(self, name: str) -> list[tuple[str, str]]:
        doubtful = [(state, text) for prefix, state, text in self.by_prefix if name.startswith(prefix)]
        return self.by_node.get(name, []) + doubtful


class Slurm:
    """See the module and `Workload`."""

    def __init__(self, inventory: Inventory, service: Service, hosts: Callable[[], Hosts]) -> None:
        self.name = service.name
        self.kind = service.kind
        self.members = Members(inventory, service)
        self._service = service
        login = (
            "Slurm's commands need slurm.conf, a running munged, and a user who is a Slurm administrator. List a "
            f"node that has these in `services.{self.name}.ssh`."
        )
        self._programs = Programs(inventory, service, hosts, login)
        self._nodes = Reading(self._read_nodes)
        self._jobs = Reading(self._read_jobs)

    def steps(self, node: str) -> tuple[Step, Step]:
        text = f"Drain it in {self.name} and wait for its jobs to finish"
        out = (text, self._programs.shown(*_drain(node)), "no job is running on it")
        return cluster_steps(self._service, out, self._programs.shown(*_resume(node)))

    async def status(self, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        listing = await self._nodes()
        jobs, now = await self._jobs(), time.time()
        return {
            node: self._facts(found, jobs.on(found.name), now)
            if (found := listing.found.get(node))
            else self.members.missing(node, listing, now)
            for node in (self.members.nodes if nodes is None else nodes)
        }

    async def blockers(self, nodes: frozenset[str], out: frozenset[str], *, abrupt: bool) -> tuple[Blocker, ...]:
        """Refuse to kill jobs. All nodes may be drained together: jobs then wait in the queue."""
        found = {node: known(facts) for node, facts in (await self.status(sorted(nodes))).items()}
        return tuple(
            Blocker(f"{node} is running {some(facts.work, 1)}; a drain will wait for its jobs", lasting=True)
            for node, facts in found.items()
            if abrupt and facts.ready and facts.count
        )

    async def cordon(self, node: str) -> tuple[str, ...]:
        found = await self._member(node)
        if found is None or found.cordoned:  # a node has one reason: ours would erase somebody's
            return ()
        await self._programs.output(*_drain(found.name))
        return (f"{self.name}: set to DRAIN",)

    async def uncordon(self, node: str) -> tuple[str, ...]:
        found = await self._member(node)
        if found is None or not found.ours:
            return ()
        await self._programs.output(*_resume(found.name))
        for _ in range(_PINGS if found.responds else 0):
            if (now := (await self._read_nodes()).found.get(node)) is None or now.responds:
                break
            await asyncio.sleep(1.0)
        return (f"{self.name}: resumed",)

    async def _member(self, node: str) -> _Node | None:
        listing = await self._nodes()
        if node not in listing.found:
            known(self.members.missing(node, listing, 0.0))
        return listing.found.get(node)

    def _facts(self, node: _Node, jobs: list[tuple[str, str]], now: float) -> WorkloadFacts:
        # A job stays COMPLETING for as long as its node does not respond.
        work = [text for state, text in jobs if node.responds or state != "COMPLETING"]
        if not jobs and node.responds and node.flags & _BUSY:
            work = ["a job that squeue does not show to this user"]
        by = (US if node.ours else node.user or "somebody") if node.cordoned else ""
        return WorkloadFacts(
            self.name,
            now,
            self.kind,
            ready=node.ready,
            status=clean_line(node.state.lower(), 80),
            cordoned_by=clean_line(by, 80),
            reason="" if node.ours else clean_line(node.reason, 200),
            ours=node.ours,
            count=len(work),
            noun="job",
            work=shown_work(work),
            boot=clean_line(node.started, 80),
        )

    async def _read_nodes(self) -> Listing[_Node]:
        text = decode(await self._programs.output(*_NODES))
        records = re.split(r"^(?=NodeName=\S)", text, flags=re.MULTILINE)[1:]
        if not records:
            raise self._programs.not_understood(_NODES, text.strip() or "it is empty")
        return self.members.match(map(_parse_node, records))

    async def _read_jobs(self) -> _Jobs:
        jobs, rows = _Jobs(defaultdict(list), []), []
        for line in decode(await self._programs.output(*_JOBS)).splitlines():
            if len(row := line.strip().split("|")) != 5:  # nothing says on which nodes it runs
                raise self._programs.not_understood(_JOBS, line)
            rows.append(row)
        for job, user, state, end, hosts in sorted(rows, key=lambda row: (row[3], row), reverse=True):
            until = "without a time limit" if end in _NO_END else f"until {_ISO.sub(' ', end)}"
            text = f"job {job} of {user} {until if state == 'RUNNING' else f'({state.lower()})'}"
            for pattern in _HOSTS.findall(hosts):
                try:
                    for name in expand(pattern):
                        jobs.by_node[name].append((state, text))
                except ValueError:
                    jobs.by_prefix.append((pattern.partition("[")[0], state, f"{text}, which may run on it"))
        return jobs


def _parse_node(record: str) -> tuple[str, tuple[str, str], _Node | Unreadable]:
    """Return the name, the other names and the description of a node."""
    fields = dict(reversed(_FIELD.findall(record)))  # the first counts: reasons and comments come later
    name, state = fields["NodeName"], fields.get("State", "")
    aliases = fields.get("NodeHostName", ""), fields.get("NodeAddr", "")
    flags = re.findall(r"[A-Z_]+", state) + ["NOT_RESPONDING"] * ("*" in state)  # a star until 21.08
    if not flags or flags[0] not in _STATES:
        return name, aliases, Unreadable(f"State={state}")
    reason, user = found.groups("") if (found := _REASON.search(record)) else ("", "")
    cause = reason.partition(" : ")[0]
    return name, aliases, _Node(name, state, frozenset(flags), reason, cause, user, fields.get("SlurmdStartTime", ""))


def _drain(node: str) -> tuple[str, ...]:
    return ("scontrol", "update", f"NodeName={node}", "State=DRAIN", f"Reason={US}")


def _resume(node: str) -> tuple[str, ...]:
    return ("scontrol", "update", f"NodeName={node}", "State=RESUME")
