"""`plasmatui health`: state of the cluster's services by node, and of its raft groups."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import click

from plasmatui import units
from plasmatui.cli.completion import complete_set
from plasmatui.cli.engine_link import Watcher, engine, expect, run_async
from plasmatui.cli.failure import DONE, FAILED, SOME_FAILED
from plasmatui.cli.output import LiveLine, coloured, json_error, note, print_json, result, table
from plasmatui.cli.sets import ALL, fold, pick, plain_names
from plasmatui.cli.settings import Settings
from plasmatui.cli.show.next_steps import print_problems, with_next_steps
from plasmatui.cli.show.systems import judgement_json, listed_findings, node_json, node_troubles, replication_json
from plasmatui.cli.show.workloads import cluster_lines, cordon_lines, workloads_json
from plasmatui.model import wire
from plasmatui.model.evidence import OF_SERVICES
from plasmatui.model.health import (
    CLOCK_SKEW,
    MISSED_UPDATE,
    ON_PURPOSE,
    POWER_LOST,
    GroupState,
    NodeServices,
    NodeSystem,
    Replication,
    ServiceState,
    health_of,
    is_excused,
    service_of,
    state_word,
)
from plasmatui.model.judgement import describe, judge
from plasmatui.model.messages import group_messages
from plasmatui.model.node import Finding, NodeState
from plasmatui.model.parts import Verdict
from plasmatui.model.words import Health, Power
from plasmatui.report import health as report
from plasmatui.report.glyphs import PLAIN_GLYPHS

if TYPE_CHECKING:
    from plasmatui.client import EngineClient

LOOK_LIMIT = 30.0
"""Time limit in seconds for checking all services. Dead nodes time out earlier."""

SYSTEMS_LIMIT = 300.0
"""Time limit in seconds for checking all systems over SSH, of which only a few run in parallel."""

DECLARED_LIMIT = 600.0
"""Time limit in seconds per node for evaluating what the flake declares."""

NO_SYSTEM = "No system could be checked, because no node of the set is both on and installed."
LOST = "it is off, and no operation switched it off"
_VERDICT_WORDS = {Verdict.DOWN: "down", Verdict.NEEDS_PART: "needs-part"}
_OUT = 4
"""States of machines that are out of service on purpose. They are no problem of the cluster."""


@click.command()
@click.argument("node_set", metavar="[SET]", default=ALL, shell_complete=complete_set)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.option("--watch", is_flag=True, help="Refresh on every change, until you press ctrl-c.")
@click.option(
    "--systems",
    is_flag=True,
    help="Also read each node's sensors and its system. Every finding then counts towards the exit code.",
)
@click.option(
    "--declared",
    is_flag=True,
    help="Like --systems, and also compare each system with the flake. This evaluates each node.",
)
@click.option(
    "--replication",
    is_flag=True,
    help="Also test replication: write a value at each leader, and read it from the other members.",
)
@click.pass_obj
def health(
    settings: Settings, node_set: str, as_json: bool, watch: bool, systems: bool, declared: bool, replication: bool
) -> int:
    """Show the health of the cluster's services, and of its machines.

    A site without services is always checked as with --systems.
    SET defaults to @all. Exit code 0: all is ok; 1: something failed; 3: something is degraded or unknown,
    or a node that SET names is off.
    """
    if as_json and watch:
        raise click.UsageError("--json and --watch cannot be used together")
    return run_async(_health(settings, node_set, _Wanted(as_json, watch, systems or declared, declared, replication)))


@dataclass(frozen=True)
class _Wanted:
    """The options."""

    as_json: bool
    watch: bool
    systems: bool
    declared: bool
    replication: bool


@dataclass(frozen=True)
class _Problem:
    """Why a machine does not count as ok. `id`: of a finding, or "unknown"."""

    health: Health
    id: str
    text: str


class _Seen(Watcher):
    """State of nodes, services and groups from the engine."""

    def __init__(self, client: EngineClient) -> None:
        super().__init__(client)
        self.services: dict[str, NodeServices] = {}
        self.systems: dict[str, NodeSystem] = {}
        self.replications: tuple[Replication, ...] = ()
        self.written = 0.0
        self.named: frozenset[str] = frozenset()
        self.whole = False  # whether the machines count, and not only their services
        self.timed_out = False
        self.on_events = self._take

    def findings(self, name: str) -> tuple[Finding, ...]:
        """Return the findings that count for a node's result."""
        state = self.states[name]
        if not self.whole:
            return ()
        # The node works, so these are only shown. A wrong clock counts where services depend on it, and report it.
        is_clock_counted = name in self.services and self.services[name].has_clock_skew
        only_shown = (MISSED_UPDATE,) if is_clock_counted else (MISSED_UPDATE, CLOCK_SKEW)
        findings = (each for each in judge(state).findings if each.id not in only_shown)
        return tuple(each for each in findings if each.id != state.console.finding or each.id == state.bmc.finding)

    def problem(self, name: str) -> _Problem | None:
        """Return a machine's worst finding, or else why it could not be read for this command."""
        findings = self.findings(name)
        if findings:
            return _Problem(health_of(findings), findings[0].id, describe(findings[0], time.time()))
        state = self.states[name]
        if not self.whole or self.excuses(state):
            return None
        if state.power.value is Power.OFF:
            return _Problem(Health.UNKNOWN, "unknown", "it is off")
        system = self.systems.get(name)
        if system is None or state.runs_installer or not (system.problem or system.unreadable):
            return None
        return _Problem(Health.UNKNOWN, "unknown", system.problem or "; ".join(system.unreadable))

    def excuses(self, state: NodeState) -> bool:
        """Whether a node counts as ok whatever its health. One that was asked for by name must not be off."""
        return is_excused(state) and not (state.name in self.named and state.power.value is Power.OFF)

    async def look(self, names: tuple[str, ...], wanted: _Wanted) -> None:
        """Make the engine check these nodes, then return the state."""
        import asyncio

        await self.begin()
        live = LiveLine()
        live.show(f"querying the services of {len(names)} nodes")
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LOOK_LIMIT):
                expect(await self.client.ask(wire.LookHealth(names)), wire.Done)
        snapshot = expect(await self.client.ask(wire.Watch(summaries=True)), wire.Snapshot)
        self.whole = wanted.systems or not any(each.services for each in snapshot.services)
        if self.whole:
            await self._look_at_systems(live, names, declared=wanted.declared)
        if wanted.replication:
            live.show("writing to the raft groups")
            self.replications = expect(await self.client.ask(wire.CheckReplication()), wire.Replications).groups
            self.written = time.time()
        live.clear()
        snapshot = expect(await self.client.ask(wire.Watch(summaries=True)), wire.Snapshot)
        self.states.update((state.name, state) for state in snapshot.states)
        self.services = {each.node: each for each in snapshot.services}
        self.groups = snapshot.groups
        self.systems = {each.node: each for each in snapshot.systems}

    async def _look_at_systems(self, live: LiveLine, names: tuple[str, ...], *, declared: bool) -> None:
        """Check the systems of these nodes. `declared`: also evaluate what the flake declares for them."""
        import asyncio

        live.show("querying the nodes' systems over SSH" + (", and the flake" if declared else ""))
        try:
            async with asyncio.timeout(SYSTEMS_LIMIT + (DECLARED_LIMIT * len(names) if declared else 0)):
                expect(
                    await self.client.ask(wire.LookSystems(names, declared=declared, running=not declared)), wire.Done
                )
        except TimeoutError:
            self.timed_out = True
            note("Some nodes were not checked in time.")

    def _take(self, changes: wire.Changes) -> None:
        self.services.update((each.node, each) for each in changes.services)


async def _health(settings: Settings, node_set: str, wanted: _Wanted) -> int:
    async with engine(settings, read_only=not wanted.replication) as client:
        names = pick(node_set, client.welcome.nodes)
        seen = _Seen(client)
        seen.named = frozenset(plain_names(node_set))
        await seen.look(names, wanted)
        if wanted.as_json:
            situation = await seen.checked_situation()
            print_json(with_next_steps(_json(seen, names, wanted), situation))
            return _code(seen, names)
        shown = _text(seen, names)
        result(shown)
        if seen.whole:
            asked = [seen.systems[name] for name in names if name in seen.systems]
            result(f"\n{coloured(report.system_status_lines(PLAIN_GLYPHS, asked)) or NO_SYSTEM}")
        if wanted.replication and not seen.replications:
            result("\nNo profile runs a raft group, so replication cannot be tested.")
        listed = {each.id for name in names for each in listed_findings(seen.states[name], seen.findings(name))}
        print_problems(await seen.checked_situation(), names, quoted=listed.union(OF_SERVICES))
        has_fault = any(health_of(judge(seen.states[name]).findings) is Health.FAILED for name in names)
        if has_fault and not seen.whole and _code(seen, names) == DONE:
            note("The exit code covers only services and quorum. Add --systems to include the faults above.")
        if wanted.watch:
            await _watch(seen, names, shown)
        return _code(seen, names)


async def _watch(seen: _Seen, names: tuple[str, ...], shown: str) -> None:
    note("watching; press ctrl-c to stop")
    while True:
        await seen.wait()
        text = _text(seen, names)
        if text != shown:
            shown = text
            result(f"\n{units.moment(time.time())}\n{text}")


def _of(seen: _Seen, names: Iterable[str]) -> list[NodeServices]:
    """Return the nodes of the set that run services."""
    return [seen.services[name] for name in names if name in seen.services and seen.services[name].services]


def _code(seen: _Seen, names: Sequence[str]) -> int:
    """Return the exit code. Nodes that were switched off, are drained or are being changed are no failure."""
    nodes = [seen.states[each.node] for each in _of(seen, names)]
    states = [Health.OK if seen.excuses(state) else state.health for state in nodes]
    states += [group.health for group in seen.groups]
    states += [Health.OK if each.ok else Health.FAILED for each in seen.replications]
    if seen.whole:
        states.append(Health.UNKNOWN if seen.timed_out else Health.OK)
        states += [problem.health for problem in map(seen.problem, names) if problem is not None]
    if Health.FAILED in states:
        return FAILED
    return DONE if states and all(each is Health.OK for each in states) else SOME_FAILED


# --- for people ------------------------------------------------------------


def _text(seen: _Seen, names: tuple[str, ...]) -> str:
    nodes = [seen.services.get(name) or NodeServices(name) for name in names]
    parts = [_matrix(seen, nodes)]
    odd = [line for each in nodes for line in _troubles(each, seen.states[each.node], seen.findings(each.node))]
    if odd:
        parts.append(_folded(odd))
    if clusters := cluster_lines(seen.states[each.node] for each in nodes):
        parts.append("\n".join(clusters))
    if seen.groups:
        found = {each.group: (seen.written, each) for each in seen.replications}
        parts.append(coloured(report.raft_group_lines(PLAIN_GLYPHS, seen.groups, found)))
    return "\n\n".join(parts)


def _matrix(seen: _Seen, nodes: Sequence[NodeServices]) -> str:
    """Return a table of nodes and services. Nodes with equal results share a row; problems come first."""
    services = list(dict.fromkeys(each.service for node in nodes for each in node.services))
    alike: dict[tuple[str, ...], list[str]] = {}
    urgency: dict[tuple[str, ...], int] = {}
    for node in nodes:
        state = seen.states[node.node]
        word, health = state_word(state), state.health
        if word in (Health.OK, Health.UNKNOWN) and (problem := seen.problem(node.node)) is not None:
            word = health = problem.health
        if word == Health.OK and judge(state).verdict is Verdict.FAILED:
            word = health = Health.FAILED
        if word not in ON_PURPOSE:
            word = _VERDICT_WORDS.get(judge(state).verdict, word)
        cells = (word, *(_word(node.service(name), state) for name in services))
        alike.setdefault(cells, []).append(node.node)
        urgency[cells] = _OUT if cells[0] in ON_PURPOSE else report.SORT_KEY_BY_HEALTH[health]
    rows = sorted(alike.items(), key=lambda row: urgency[row[0]])
    header = ("NODE", "HEALTH", *(name.upper() for name in services))
    return table(header, [(fold(names), *cells) for cells, names in rows])


def _word(service: ServiceState | None, state: NodeState) -> str:
    unverified = service is not None and service.verified is False
    return service_of(service, state) + (" !tls" if unverified else "")


def _troubles(node: NodeServices, state: NodeState, counted: Sequence[Finding]) -> list[tuple[str, str]]:
    """Return the problems as (node, line)."""
    word, of_services = state_word(state), {"service-unhealthy", *(each.finding for each in node.services)}
    lines = node_troubles(state, [each for each in counted if each.id not in of_services])
    if word == "drained":
        lines.append((node.node, f"drained. `plasmatui undrain {node.node}` brings it back"))
    if word in ON_PURPOSE or word == "down":
        return lines
    lines += cordon_lines(state)
    if word == "not booted":
        lines.append((node.node, f"{report.describe_stopped_boot(state)} -> plasmatui timeline {node.node}"))
    for each in node.services:
        if each.askable and each.status is not Health.OK and service_of(each, state) != "-":
            remedy = f" -> {each.remedy}" if each.remedy else ""
            lines.append((node.node, f"{each.service}: {each.message}{remedy}"))
    return lines


def _folded(lines: Sequence[tuple[str, str]]) -> str:
    """Merge lines that differ only in the node's name."""
    return "\n".join(f"{fold(group.nodes)}: {group.text}" for group in group_messages(lines))


# --- for programs ------------------------------------------------------------


def _json(seen: _Seen, names: tuple[str, ...], wanted: _Wanted) -> dict[str, Any]:
    nodes = {name: _node_json(seen, name) for name in names}
    found: dict[str, Any] = {"nodes": nodes, "groups": {group.name: _group_json(group) for group in seen.groups}}
    return found | {"replication": replication_json(seen.replications)} if wanted.replication else found


def _node_json(seen: _Seen, name: str) -> dict[str, Any]:
    state, services, system = seen.states[name], seen.services.get(name), seen.systems.get(name)
    known = services.services if services is not None else ()
    odd = next((each for each in known if each.askable and each.status is not Health.OK), None)
    ok = state.health is Health.OK or not known or seen.excuses(state)
    error = None
    if not ok:
        id_ = odd.finding if odd is not None and odd.finding else "service-unhealthy"
        if state.health is Health.UNKNOWN and (odd is None or not odd.finding):
            id_ = "unknown"
        where = (
            f"{odd.service}: {odd.message}" if odd is not None else "none of its services can be checked from this host"
        )
        if state_word(state) == "down":
            id_, where = POWER_LOST, LOST
        elif state.power.value is Power.OFF:
            where = "it is off"
        error = json_error(id_, f"{state.name}: {where}")
    elif (problem := seen.problem(name)) is not None:
        error = json_error(problem.id, f"{name}: {problem.text}")
    return {
        "ok": error is None,
        "findings": [{"id": each.id, "severity": each.severity, "evidence": each.evidence} for each in state.findings],
        "health": state.health,
        "power": state.power.value,
        "lifecycle": state.lifecycle,
        **judgement_json(state),
        **node_json(services, system),
        "workloads": workloads_json(state),
        "services": {
            each.service: {
                "status": each.status,
                "message": each.message,
                "since": each.since or None,
                "latency_ms": each.latency_ms or None,
                "verified": each.verified,
                "finding": each.finding or None,
                "askable": each.askable,
                "certificate_ends": each.ends or None,
            }
            for each in known
        },
        "error": error,
    }


def _group_json(group: GroupState) -> dict[str, Any]:
    return {
        "ok": group.health is Health.OK,
        "health": group.health,
        "readable": group.readable,
        "leader": group.leader or None,
        "healthy": group.healthy,
        "voters": group.voters,
        "needed": group.needed,
        "margin": group.margin if group.readable and group.voters else None,
        "since": group.since or None,
        "verified": group.verified,
        "message": group.message,
        "fault": group.fault or None,
        "members": [
            {
                "id": each.id,
                "node": each.node or None,
                "role": each.role,
                "voter": each.voter,
                "healthy": each.healthy,
                "condition": each.condition,
                "lag": each.lag,
                "database_bytes": each.database,
                "database_used_bytes": each.used,
                "version": each.version or None,
            }
            for each in group.members
        ],
    }
