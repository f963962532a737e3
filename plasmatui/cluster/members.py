"""Reads the members and leader of a raft group from its members."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final
from urllib.parse import quote

from plasmatui.cluster.clients import LIST_LIMIT, Answer, ClusterClients, refusal
from plasmatui.cluster.errors import REJECTED, SILENT, ServiceError, sorted_out
from plasmatui.cluster.raft import Member, RaftGroup, View, agreed, node_of
from plasmatui.cluster.untrusted_json import Json, flag, mapping, records, text, usable_id
from plasmatui.inventory.inventory import Inventory

ASKED_LIMIT: Final = 9
"""Maximum number of members to query. Raft groups are smaller, and more answers would change nothing."""
_NO_VOTE: Final = frozenset({"learner", "observer", "non-voter", "nonvoter", "witness", "standby"})


async def read_groups(clients: ClusterClients) -> tuple[RaftGroup, ...]:
    """Read every raft group that a profile of the inventory runs, all at once. Raises nothing."""
    names = [name for name in clients.inventory.raft_services if clients.nodes_of(name)]
    return tuple(await asyncio.gather(*(read_group(clients, name) for name in names)))


async def read_group(clients: ClusterClients, name: str) -> RaftGroup:
    """Query several members of a group at once and combine their answers. Raises nothing."""
    if clients.inventory.services[name].kind == "etcd":
        from plasmatui.cluster.etcd.group import read_etcd

        return await read_etcd(clients, name)
    if clients.inventory.services[name].kind == "consul":
        from plasmatui.cluster.consul import read_consul

        return await read_consul(clients, name)
    return await _read_chainfire(clients, name)


def is_in_doubt(group: RaftGroup, before: RaftGroup | None) -> bool:
    """Whether a group looks worse than before in a way that one late answer can explain."""
    if before is None:
        return bool(group.unknown.keys() - group.down or group.trouble)
    lost = {each.node for each in before.members if each.healthy} - {
        each.node for each in group.members if each.healthy
    }
    return bool(lost - group.down or (group.trouble and not before.trouble))


async def _read_chainfire(clients: ClusterClients, name: str) -> RaftGroup:
    nodes = clients.nodes_of(name)[:ASKED_LIMIT]
    told = await asyncio.gather(*(read_view(clients, node, name) for node in nodes), return_exceptions=True)
    views, unknown, down = sorted_out(nodes, told)
    return replace(agreed(name, views, unknown), nodes=frozenset(clients.nodes_of(name)), down=down)


async def read_view(clients: ClusterClients, node: str, name: str) -> View:
    """Return the group as one member reports it.

    Raises:
        ServiceError: it does not answer, or its answer lists no members.
    """
    answer = await clients.get(node, name, "/admin/cluster/members", body_limit=LIST_LIMIT)
    found = parse_members(answer.body, clients.inventory)
    if found is None:
        raise ServiceError(REJECTED, node, name, "its answer to /admin/cluster/members lists no members")
    leader = await _told_leader(clients, node, name)  # not at the same time: that would need a second connection
    leads = next((member.id for member in found if member.role.lower() == "leader"), "")
    return View(node, found, leader or leads, answer.verified)


async def _told_leader(clients: ClusterClients, node: str, name: str) -> str:
    """Read `GET /admin/cluster/leader`. Its format is undocumented, but the members' roles also show the leader."""
    try:
        body = (await clients.get(node, name, "/admin/cluster/leader")).body
    except ServiceError:
        return ""
    return parse_leader(body)


def parse_leader(body: Json) -> str:
    """Return the leader's id from any known format, or "" if there is none."""
    if isinstance(body, str):
        return body
    record = mapping(body)
    inner = mapping(record.get("leader"))
    return text(inner, "id", "node_id", "name") or text(record, "leader", "leader_id", "id", "node_id")


def parse_members(body: Json, inventory: Inventory) -> tuple[Member, ...] | None:
    """Return the members in an answer of `/admin/cluster/members`, or None if it lists none. Members without an id
    are kept."""
    found = records(body, "members")
    if found is None:
        return None
    members: dict[str, Member] = {}
    for number, record in enumerate(found):
        name, address = text(record, "name", "node", "node_id"), text(record, "raft_addr", "peer_addr", "address")
        id_ = text(record, "id", "member_id") or name or address or f"#{number + 1}"
        role = text(record, "role", "raft")
        votes = flag(record, "voter", "voting")
        if votes is None:
            learns = flag(record, "learner", "is_learner") or role.lower() in _NO_VOTE
            votes = not learns
        members[id_] = Member(
            id=id_,
            node=node_of(inventory, id_, name, address),
            raft_addr=address,
            status=text(record, "status", "state", "health"),
            role=role,
            voter=votes,
        )
    return tuple(members.values())


async def remove_member(clients: ClusterClients, group: RaftGroup, id: str) -> str:  # noqa: A002
    """Remove a member by its id, through the leader. Status 404 (already removed) is a success; read the group
    afterwards.

    Returns:
        The node that accepted the request.

    Raises:
        ServiceError: no node accepted it; `uncertain` if it may have taken effect.
        ValueError: the id cannot be sent back unchanged.
    """
    if clients.inventory.services[group.name].kind == "etcd":
        from plasmatui.cluster.etcd.membership import remove

        return await remove(clients, group, next(member for member in group.members if member.id == id))
    if not usable_id(id):
        raise ValueError(f"{group.name}: the member id {id!r} has characters that are not allowed in a URL")
    gone = (404, 410)
    leaver = next((member.node for member in group.members if member.id == id), "")
    path = f"/admin/member/{quote(id, safe='')}"
    if clients.inventory.services[group.name].kind == "consul":
        key = next((member.key for member in group.members if member.id == id), id)
        path = f"/v1/operator/raft/peer?id={quote(key, safe='')}"
    return (await _change(clients, group, "DELETE", path, None, gone, leaver)).node


async def _change(
    clients: ClusterClients,
    group: RaftGroup,
    method: str,
    path: str,
    body: Mapping[str, str] | None,
    already: Iterable[int],
    leaver: str = "",
) -> Answer:
    """Send a change to the leader, then to the others, but only if it is certain that the one before did nothing."""
    others = [node for node in group.asked if node != group.leader_node]
    order = [group.leader_node] if group.leader_node else []
    order += sorted(others, key=lambda node: node == leaver)  # the member to remove is asked last
    failure = ServiceError(
        SILENT, "the cluster", group.name, "none of the members that could change the membership answers"
    )
    for node in order:
        try:
            answer = await clients.ask(method, node, group.name, path, body)
            if 200 <= answer.status < 300 or answer.status in already:
                return answer
            raise refusal(answer, f"{method} {path}")
        except ServiceError as error:
            failure = error
            if error.uncertain or (error.id == REJECTED and error.status not in _NOT_LEADER):
                break
    raise failure


_NOT_LEADER: Final = frozenset({307, 308, 421})
"""HTTP statuses that refer to another member; nothing was changed."""
