"""Compares raft groups and services with the inventory."""

from __future__ import annotations

import asyncio

from plasmatui.checks.context import Context
from plasmatui.checks.result import FAILED, OK, UNKNOWN, WARNING, Found, skipped, together
from plasmatui.model.words import Health

_NO_GROUP = "no profile runs a raft group"

_IAM = "iam"
_USERS_BYTES = 16 * 1024 * 1024


async def voters(context: Context) -> Found:
    names = [node.name for node in context.nodes if node.voter]
    if not names:
        return skipped("no profile has voters")
    fix = "give another node a profile with voter: true, or remove one voter"
    if len(names) % 2 == 0:
        return Found(
            WARNING,
            f"there are {len(names)} voters, which tolerate no more failures than {len(names) - 1}",
            fix,
            tuple(names),
        )
    if len(names) < 3:
        return Found(WARNING, f"there is only {len(names)} voter. If it fails, the cluster fails", fix, tuple(names))
    return Found(OK, f"{len(names)} voters")


async def _groups(context: Context) -> dict[str, object]:
    from plasmatui.cluster.members import read_groups

    return {group.name: group for group in await read_groups(context.cluster())}


def _formed(context: Context) -> str:
    """Return why there is no cluster to check yet, or ""."""
    voting = {node.name for node in context.nodes if node.voter}
    return "" if voting & set(context.running) else "no voter is on"


def _look_at(context: Context, service: str, command: str, where: str) -> str:
    return f"look at {context.inventory.services[service].hint(command)} on {where}"


async def members(context: Context) -> Found:
    from plasmatui.cluster.raft import RaftGroup

    nothing = _formed(context)
    if nothing:
        return skipped(nothing)
    voting = {node.name for node in context.nodes if node.voter}
    found = {}
    for name, group in (await context.once("groups", lambda: _groups(context))).items():
        assert isinstance(group, RaftGroup)
        if not group.readable:
            causes = "; ".join(f"{node}: {cause}" for node, cause in list(group.unknown.items())[:2])
            fix = _look_at(context, name, "systemctl status", "the voters")
            found[name] = Found(UNKNOWN, f"no member answers ({causes})", fix)
            continue
        expected = {node for node in context.cluster().nodes_of(name) if node in voting}
        live = {member.node for member in group.voters}
        strange = [member.id for member in group.voters if not member.node]
        missing = expected - live
        problems = [
            *([f"{', '.join(sorted(missing))} should vote and does not"] if missing else []),
            *([f"{', '.join(strange)} votes but is not in the inventory"] if strange else []),
            *([f"{', '.join(sorted(live - expected - {''}))} votes and should not"] if live - expected - {""} else []),
            *([f"the members disagree on {group.disagreement}"] if group.disagreement else []),
            *(["no leader that a majority agrees on"] if not group.leader else []),
        ]
        fix = _look_at(context, name, "journalctl -u", "the nodes named")
        found[name] = Found(FAILED, "; ".join(problems), fix) if problems else Found(OK)
    return together(found, "{} groups", _NO_GROUP)


async def margin(context: Context) -> Found:
    from plasmatui.cluster.raft import RaftGroup

    nothing = _formed(context)
    if nothing:
        return skipped(nothing)
    found = {}
    for name, group in (await context.once("groups", lambda: _groups(context))).items():
        assert isinstance(group, RaftGroup)
        healthy, count = sum(member.healthy for member in group.voters), len(group.voters)
        needed = count // 2 + 1
        why = ", ".join(
            f"{member.node or member.id} {member.condition}" for member in group.voters if not member.healthy
        )
        fix = f"bring back the voters that are down: {_look_at(context, name, 'journalctl -u', 'them')}"
        if not group.readable:
            found[name] = Found(UNKNOWN, "no member answers", _look_at(context, name, "systemctl status", "the voters"))
        elif healthy < needed:
            found[name] = Found(FAILED, f"it has lost quorum: {healthy} of {count} voters healthy ({why})", fix)
        elif healthy == needed and count > 1:
            found[name] = Found(
                WARNING, f"it will lose quorum if one more voter fails: {healthy} of {count} healthy ({why})", fix
            )
        else:
            found[name] = Found(OK)
    return together(found, "{} groups", _NO_GROUP)


async def health(context: Context) -> Found:
    from plasmatui.cluster.health import HealthChecks
    from plasmatui.workloads.health import health_of

    running = context.running
    if not running:
        return skipped("no node with services is on")
    await context.poll()
    checks = HealthChecks(
        context.cluster(),
        of_cluster=lambda node, name: health_of(node, name, context.states[node].facts.workload(name)),
    )
    cycle = await checks.cycle(running)
    found = {}
    for node, services in cycle.items():
        wrong = [each for each in services if each.askable and each.status is not Health.OK]
        if not services:
            continue
        if not wrong:
            found[node] = Found(OK)
            continue
        state = FAILED if any(each.status is Health.FAILED for each in wrong) else WARNING
        if all(each.status is Health.UNKNOWN for each in wrong):
            state = FAILED if context.was_put_into_service(node) else UNKNOWN
        text = "; ".join(f"{each.service} {each.status.value}: {each.message}" for each in wrong[:3])
        usual = _look_at(context, wrong[0].service, "journalctl -u", node)
        found[node] = Found(state, text, next((each.remedy for each in wrong if each.remedy), usual))
    return together(found, "{} nodes", "no node with services is on")


async def firewall(context: Context) -> Found:
    from plasmatui.flake.firewall import generated_firewall
    from plasmatui.flake.firewall_warnings import lockout_warnings
    from plasmatui.remote.node_firewall import read_sources

    rules = await asyncio.to_thread(generated_firewall, context.inventory)
    if rules is None:
        return skipped("the nodes have no generated firewall")
    sources = await read_sources(context.inventory, rules.services.keys() & context.running, context.hosts().system)
    if not sources:
        return skipped("no node with services has reported this host's address")
    if warnings := await asyncio.to_thread(lockout_warnings, rules, sources):
        return Found(WARNING, " ".join(warnings), "plasmatui help security network isolation")
    return Found(OK, f"the nodes see {', '.join(map(str, sorted(set(sources.values()))))}")


async def iam_login(context: Context) -> Found:
    """Check that IAM answers an authorised request. IAM's `/health` needs no login, so only this shows that its users
    can be read (runbook 6.1)."""
    from plasmatui.cluster.errors import ServiceError

    clients, service = context.cluster(), context.inventory.services.get(_IAM)
    nodes = [node for node in clients.nodes_of(_IAM) if node in context.running]
    if service is None or not nodes:
        return skipped("no node that runs iam is on" if _IAM in context.inventory.services_in_use else "")
    if not (context.inventory.token.given or service.token.given):
        return skipped("the inventory has no cluster.token")

    async def ask(node: str) -> Found:
        try:
            await clients.call("GET", node, _IAM, "/api/users", body_limit=_USERS_BYTES, authorised=True)
        except ServiceError as error:
            return Found(UNKNOWN if error.unreached else FAILED, error.cause, error.remedy)
        return Found(OK)

    return together(dict(zip(nodes, await asyncio.gather(*map(ask, nodes)), strict=True)), "on {} nodes", "")
