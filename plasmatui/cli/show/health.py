"""`plasmatui health`: state of the cluster's services by node, and of its raft groups."""

from __future__ import annotations

import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import click

from plasmatui import units
from plasmatui.cli.completion import complete_node_set
from plasmatui.cli.engine_link import EngineStateWatcher, engine_connection, expect_reply, run_async
from plasmatui.cli.failure import EXIT_FAILED, EXIT_OK, EXIT_SOME_FAILED
from plasmatui.cli.node_sets import ALL_NODES, expand_plain_names, fold, select_nodes
from plasmatui.cli.output import LiveLine, colour_lines, format_table, json_error, print_json, print_note, print_result
from plasmatui.cli.settings import Settings
from plasmatui.cli.show.health_sections import (
    judgement_json,
    listed_findings,
    node_problem_lines,
    node_system_json,
    replication_json,
)
from plasmatui.cli.show.next_steps import print_problems, with_next_steps_json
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

SERVICES_CHECK_TIMEOUT = 30.0
"""Time limit in seconds for checking all services. Dead nodes time out earlier."""

SYSTEMS_CHECK_TIMEOUT = 300.0
"""Time limit in seconds for checking all systems over SSH, of which only a few run in parallel."""

FLAKE_EVALUATION_TIMEOUT = 600.0
"""Time limit in seconds per node for evaluating what the flake declares."""

NO_SYSTEM_MESSAGE = "No system could be checked, because no node of the set is both on and installed."
POWER_LOST_MESSAGE = "it is off, and no operation switched it off"
_WORD_BY_VERDICT = {Verdict.DOWN: "down", Verdict.NEEDS_PART: "needs-part"}
_OUT_OF_SERVICE_SORT_KEY = 4
"""Place in the table of the machines that are out of service on purpose."""


@click.command()
@click.argument("node_set", metavar="[SET]", default=ALL_NODES, shell_complete=complete_node_set)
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
    return run_async(
        _show_health(settings, node_set, _HealthOptions(as_json, watch, systems or declared, declared, replication))
    )


@dataclass(frozen=True)
class _HealthOptions:
    """The options of `plasmatui health`."""

    as_json: bool
    watch: bool
    checks_systems: bool
    compares_with_flake: bool
    tests_replication: bool


@dataclass(frozen=True)
class _MachineProblem:
    """Why a machine does not count as ok. `id`: of a finding, or "unknown"."""

    health: Health
    id: str
    text: str


class _HealthWatcher(EngineStateWatcher):
    """State of nodes, services and groups from the engine."""

    def __init__(self, client: EngineClient) -> None:
        super().__init__(client)
        self.services: dict[str, NodeServices] = {}
        self.systems: dict[str, NodeSystem] = {}
        self.replications: tuple[Replication, ...] = ()
        self.replication_tested_at = 0.0
        self.explicitly_named_nodes: frozenset[str] = frozenset()
        self.counts_machines = False  # whether the machines count, and not only their services
        self.has_timed_out = False
        self.on_events = self._on_changes

    def counted_findings(self, name: str) -> tuple[Finding, ...]:
        """Return the findings that count for a node's result."""
        state = self.states[name]
        if not self.counts_machines:
            return ()
        # The node works, so these are only shown. A wrong clock counts where services depend on it, and report it.
        is_clock_counted = name in self.services and self.services[name].has_clock_skew
        only_shown = (MISSED_UPDATE,) if is_clock_counted else (MISSED_UPDATE, CLOCK_SKEW)
        findings = (each for each in judge(state).findings if each.id not in only_shown)
        return tuple(each for each in findings if each.id != state.console.finding or each.id == state.bmc.finding)

    def machine_problem(self, name: str) -> _MachineProblem | None:
        """Return a machine's worst finding, or else why it could not be read for this command."""
        findings = self.counted_findings(name)
        if findings:
            return _MachineProblem(health_of(findings), findings[0].id, describe(findings[0], time.time()))
        state = self.states[name]
        if not self.counts_machines or self.is_node_excused(state):
            return None
        if state.power.value is Power.OFF:
            return _MachineProblem(Health.UNKNOWN, "unknown", "it is off")
        system = self.systems.get(name)
        if system is None or state.runs_installer or not (system.problem or system.unreadable):
            return None
        return _MachineProblem(Health.UNKNOWN, "unknown", system.problem or "; ".join(system.unreadable))

    def is_node_excused(self, state: NodeState) -> bool:
        """Whether a node counts as ok whatever its health. One that was asked for by name must not be off."""
        return is_excused(state) and not (state.name in self.explicitly_named_nodes and state.power.value is Power.OFF)

    async def run_checks(self, names: tuple[str, ...], options: _HealthOptions) -> None:
        """Have the engine check these nodes, and store the results."""
        import asyncio

        await self.start()
        live = LiveLine()
        live.show(f"querying the services of {len(names)} nodes")
        try:
            async with asyncio.timeout(SERVICES_CHECK_TIMEOUT):
                expect_reply(await self.client.ask(wire.LookHealth(names)), wire.Done)
        except TimeoutError:
            self.has_timed_out = True
            print_note("Some services were not checked in time. Their results may be old.")
        snapshot = expect_reply(await self.client.ask(wire.Watch(summaries=True)), wire.Snapshot)
        self.counts_machines = options.checks_systems or not any(each.services for each in snapshot.services)
        if self.counts_machines:
            await self._check_systems(live, names, declared=options.compares_with_flake)
        if options.tests_replication:
            live.show("writing to the raft groups")
            self.replications = expect_reply(await self.client.ask(wire.CheckReplication()), wire.Replications).groups
            self.replication_tested_at = time.time()
        live.clear()
        snapshot = expect_reply(await self.client.ask(wire.Watch(summaries=True)), wire.Snapshot)
        self.states.update((state.name, state) for state in snapshot.states)
        self.services = {each.node: each for each in snapshot.services}
        self.groups = snapshot.groups
        self.systems = {each.node: each for each in snapshot.systems}

    async def _check_systems(self, live: LiveLine, names: tuple[str, ...], *, declared: bool) -> None:
        """Check the systems of these nodes. `declared`: also evaluate what the flake declares for them."""
        import asyncio

        live.show("querying the nodes' systems over SSH" + (", and the flake" if declared else ""))
        try:
            async with asyncio.timeout(
                SYSTEMS_CHECK_TIMEOUT + (FLAKE_EVALUATION_TIMEOUT * len(names) if declared else 0)
            ):
                expect_reply(
                    await self.client.ask(wire.LookSystems(names, declared=declared, running=not declared)), wire.Done
                )
        except TimeoutError:
            self.has_timed_out = True
            print_note("Some nodes were not checked in time.")

    def _on_changes(self, changes: wire.Changes) -> None:
        self.services.update((each.node, each) for each in changes.services)
        self.systems.update((each.node, each) for each in changes.systems)


async def _show_health(settings: Settings, node_set: str, options: _HealthOptions) -> int:
    async with engine_connection(settings, read_only=not options.tests_replication) as client:
        names = select_nodes(node_set, client.welcome.nodes)
        watcher = _HealthWatcher(client)
        watcher.explicitly_named_nodes = frozenset(expand_plain_names(node_set))
        await watcher.run_checks(names, options)
        if options.as_json:
            advisor = await watcher.checked_next_step_advisor()
            print_json(with_next_steps_json(_health_json(watcher, names, options), advisor))
            return _exit_code(watcher, names)
        shown = _health_text(watcher, names)
        print_result(shown)
        if watcher.counts_machines:
            systems = [watcher.systems[name] for name in names if name in watcher.systems]
            print_result(f"\n{colour_lines(report.system_status_lines(PLAIN_GLYPHS, systems)) or NO_SYSTEM_MESSAGE}")
        if options.tests_replication and not watcher.replications:
            print_result("\nNo profile runs a raft group, so replication cannot be tested.")
        listed = {
            each.id for name in names for each in listed_findings(watcher.states[name], watcher.counted_findings(name))
        }
        print_problems(await watcher.checked_next_step_advisor(), names, quoted_findings=listed.union(OF_SERVICES))
        has_fault = any(health_of(judge(watcher.states[name]).findings) is Health.FAILED for name in names)
        if has_fault and not watcher.counts_machines and _exit_code(watcher, names) == EXIT_OK:
            print_note("The exit code covers only services and quorum. Add --systems to include the faults above.")
        if options.watch:
            await _watch_health(watcher, names, shown)
        return _exit_code(watcher, names)


async def _watch_health(watcher: _HealthWatcher, names: tuple[str, ...], shown: str) -> None:
    print_note("watching; press ctrl-c to stop")
    while True:
        await watcher.wait_for_change()
        text = _health_text(watcher, names)
        if text != shown:
            shown = text
            print_result(f"\n{units.time_or_date(time.time())}\n{text}")


def _nodes_with_services(watcher: _HealthWatcher, names: Iterable[str]) -> list[NodeServices]:
    """Return the nodes of the set that run services."""
    return [watcher.services[name] for name in names if name in watcher.services and watcher.services[name].services]


def _exit_code(watcher: _HealthWatcher, names: Sequence[str]) -> int:
    """Return the exit code. Nodes that were switched off, are drained or are being changed are no failure."""
    nodes = [watcher.states[each.node] for each in _nodes_with_services(watcher, names)]
    states = [Health.OK if watcher.is_node_excused(state) else state.health for state in nodes]
    states += [group.health for group in watcher.groups]
    states += [Health.OK if each.ok else Health.FAILED for each in watcher.replications]
    if watcher.has_timed_out:
        states.append(Health.UNKNOWN)
    if watcher.counts_machines:
        states.append(Health.OK)  # a site may have no services
        states += [problem.health for problem in map(watcher.machine_problem, names) if problem is not None]
    if Health.FAILED in states:
        return EXIT_FAILED
    return EXIT_OK if states and all(each is Health.OK for each in states) else EXIT_SOME_FAILED


# --- for people ------------------------------------------------------------


def _health_text(watcher: _HealthWatcher, names: tuple[str, ...]) -> str:
    nodes = [watcher.services.get(name) or NodeServices(name) for name in names]
    parts = [_service_table(watcher, nodes)]
    problems = [
        line
        for each in nodes
        for line in _problem_lines(each, watcher.states[each.node], watcher.counted_findings(each.node))
    ]
    if problems:
        parts.append(_merge_equal_lines(problems))
    if clusters := cluster_lines(watcher.states[each.node] for each in nodes):
        parts.append("\n".join(clusters))
    if watcher.groups:
        replication_by_group = {each.group: (watcher.replication_tested_at, each) for each in watcher.replications}
        parts.append(colour_lines(report.raft_group_lines(PLAIN_GLYPHS, watcher.groups, replication_by_group)))
    return "\n\n".join(parts)


def _service_table(watcher: _HealthWatcher, nodes: Sequence[NodeServices]) -> str:
    """Return a table of nodes and services. Nodes with equal results share a row; problems come first."""
    services = list(dict.fromkeys(each.service for node in nodes for each in node.services))
    nodes_by_cells: dict[tuple[str, ...], list[str]] = {}
    sort_key_by_cells: dict[tuple[str, ...], int] = {}
    for node in nodes:
        state = watcher.states[node.node]
        word, health = state_word(state), state.health
        if word in (Health.OK, Health.UNKNOWN) and (problem := watcher.machine_problem(node.node)) is not None:
            word = health = problem.health
        if word == Health.OK and judge(state).verdict is Verdict.FAILED:
            word = health = Health.FAILED
        if word not in ON_PURPOSE:
            word = _WORD_BY_VERDICT.get(judge(state).verdict, word)
        cells = (word, *(_service_cell(node.service(name), state) for name in services))
        nodes_by_cells.setdefault(cells, []).append(node.node)
        sort_key_by_cells[cells] = (
            _OUT_OF_SERVICE_SORT_KEY if cells[0] in ON_PURPOSE else report.SORT_KEY_BY_HEALTH[health]
        )
    rows = sorted(nodes_by_cells.items(), key=lambda row: sort_key_by_cells[row[0]])
    header = ("NODE", "HEALTH", *(name.upper() for name in services))
    return format_table(header, [(fold(names), *cells) for cells, names in rows])


def _service_cell(service: ServiceState | None, state: NodeState) -> str:
    unverified = service is not None and service.verified is False
    return service_of(service, state) + (" !tls" if unverified else "")


def _problem_lines(node: NodeServices, state: NodeState, counted: Sequence[Finding]) -> list[tuple[str, str]]:
    """Return the problems as (node, line)."""
    word, of_services = state_word(state), {"service-unhealthy", *(each.finding for each in node.services)}
    lines = node_problem_lines(state, [each for each in counted if each.id not in of_services])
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


def _merge_equal_lines(lines: Sequence[tuple[str, str]]) -> str:
    """Merge lines that differ only in the node's name."""
    return "\n".join(f"{fold(group.nodes)}: {group.text}" for group in group_messages(lines))


# --- for programs ------------------------------------------------------------


def _health_json(watcher: _HealthWatcher, names: tuple[str, ...], options: _HealthOptions) -> dict[str, Any]:
    nodes = {name: _node_json(watcher, name) for name in names}
    document: dict[str, Any] = {"nodes": nodes, "groups": {group.name: _group_json(group) for group in watcher.groups}}
    return document | {"replication": replication_json(watcher.replications)} if options.tests_replication else document


def _node_json(watcher: _HealthWatcher, name: str) -> dict[str, Any]:
    state, services, system = watcher.states[name], watcher.services.get(name), watcher.systems.get(name)
    service_states = services.services if services is not None else ()
    unhealthy = next((each for each in service_states if each.askable and each.status is not Health.OK), None)
    ok = state.health is Health.OK or not service_states or watcher.is_node_excused(state)
    error = None
    if not ok:
        id_ = unhealthy.finding if unhealthy is not None and unhealthy.finding else "service-unhealthy"
        if state.health is Health.UNKNOWN and (unhealthy is None or not unhealthy.finding):
            id_ = "unknown"
        message = (
            f"{unhealthy.service}: {unhealthy.message}"
            if unhealthy is not None
            else "none of its services can be checked from this host"
        )
        if state_word(state) == "down":
            id_, message = POWER_LOST, POWER_LOST_MESSAGE
        elif state.power.value is Power.OFF:
            message = "it is off"
        error = json_error(id_, f"{state.name}: {message}")
    elif (problem := watcher.machine_problem(name)) is not None:
        error = json_error(problem.id, f"{name}: {problem.text}")
    return {
        "ok": error is None,
        "findings": [{"id": each.id, "severity": each.severity, "evidence": each.evidence} for each in state.findings],
        "health": state.health,
        "power": state.power.value,
        "lifecycle": state.lifecycle,
        **judgement_json(state),
        **node_system_json(services, system),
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
            for each in service_states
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
