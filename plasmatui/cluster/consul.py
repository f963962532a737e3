"""Reads Consul's servers as a raft group. https://developer.hashicorp.com/consul/api-docs/operator

Each server reports members and leader from its own copy. The members' health comes from the leader's autopilot, and any
server can pass it on.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from plasmatui.cluster.clients import ClusterClients, refusal
from plasmatui.cluster.errors import REJECTED, ServiceError, sorted_out
from plasmatui.cluster.raft import Member, RaftGroup, View, agreed, compared, node_of
from plasmatui.cluster.untrusted_json import Json, flag, records, text

LEADER: Final = "/v1/status/leader"
CONFIGURATION: Final = "/v1/operator/raft/configuration?stale"
HEALTH: Final = "/v1/operator/autopilot/health"
ASKED_LIMIT: Final = 9


async def read_consul(clients: ClusterClients, name: str) -> RaftGroup:
    """Query all servers at once and combine their answers. Raises nothing."""
    nodes = clients.nodes_of(name)[:ASKED_LIMIT]
    told = await asyncio.gather(*(_read_server(clients, node, name) for node in nodes), return_exceptions=True)
    answers, unknown, down = sorted_out(nodes, told)
    health = {key: status for _, each in answers for key, status in each.items()}
    group = agreed(name, [view for view, _ in answers], unknown)
    # The autopilot takes seconds to miss a server. One that cannot pass our question on is cut off now.
    cut_off = {node for node, each in zip(nodes, told, strict=True) if isinstance(each, tuple) and not each[1]}

    def status(member: Member) -> str:
        reported = health.get(member.key, "its health is not reported")
        return (
            "not healthy, because it cannot reach the leader"
            if reported == "healthy" and member.node in cut_off
            else reported
        )

    members = tuple(replace(member, status=status(member)) for member in group.members)
    settling = sum(bool(member.answers) for member in group.voters) * 2 > len(group.voters)
    group = replace(group, members=members, nodes=frozenset(nodes), down=down, shrinks=True, settling=settling)
    return compared(group, clients.inventory)


async def _read_server(clients: ClusterClients, node: str, name: str) -> tuple[View, Mapping[str, str]]:
    """Return the group as one server lists it, and the members' health as the leader reports it, by member id.

    Raises:
        ServiceError: it does not answer, or its token has no permission for this.
    """
    leader = await clients.get(node, name, LEADER)
    address = leader.body if isinstance(leader.body, str) else ""
    try:
        listed = await clients.get(node, name, CONFIGURATION)
    except ServiceError as error:
        if address:
            raise
        # Without a leader it cannot check a token that it has not used lately.
        raise ServiceError(REJECTED, node, name, "it knows no leader", down=True) from error
    servers = records(listed.body, "Servers")
    if servers is None:
        raise ServiceError(REJECTED, node, name, f"its answer to {CONFIGURATION} lists no servers")
    members = tuple(
        Member(
            id=text(server, "Node", "ID"),
            node=node_of(clients.inventory, "", text(server, "Node"), text(server, "Address")),
            raft_addr=text(server, "Address"),
            status="healthy",
            role="leader" if address and text(server, "Address") == address else "follower",
            voter=flag(server, "Voter") is not False,
            key=text(server, "ID"),
        )
        for server in servers
    )
    leads = next((member.id for member in members if member.role == "leader"), "")
    return View(node, members, leads, listed.verified), await _health(clients, node, name) if address else {}


async def _health(clients: ClusterClients, node: str, name: str) -> dict[str, str]:
    """Return the members' health. Status 429 means that a server is unhealthy, and has the same body. Any other
    error means that no health is available: a server passes the request on, and waits long for a dead leader."""
    try:
        answer = await clients.ask("GET", node, name, HEALTH)
    except ServiceError:
        return {}
    if answer.status not in (200, 429):
        if answer.status == 403:
            raise refusal(answer, f"GET {HEALTH}")
        return {}
    found = records(answer.body, "Servers") or []
    return {text(server, "ID"): _condition(server) for server in found}


def _condition(server: Mapping[str, Json]) -> str:
    if flag(server, "Healthy"):
        return "healthy"
    serf, contact = text(server, "SerfStatus"), text(server, "LastContact")
    known = contact and not contact.startswith("-")  # "-1ns": its statistics could not be read
    return f"not healthy: {serf or 'unknown'}" + (f", last contact {contact} ago" if known else "")
