"""Reads an etcd as a raft group: what each member reports, and what a majority agrees on."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import msgspec

from plasmatui.base.hostnames import host_of_url
from plasmatui.cluster.clients import ClusterClients
from plasmatui.cluster.errors import REJECTED, ServiceError, from_network, sorted_out
from plasmatui.cluster.etcd.client import Body, EtcdClient, EtcdError
from plasmatui.cluster.etcd.encoding import encoded
from plasmatui.cluster.raft import NEVER_STARTED, NOT_IN_INVENTORY, Member, RaftGroup, View, agreed, compared, node_of
from plasmatui.inventory.inventory import Inventory
from plasmatui.model.health import NOTABLE_LAG
from plasmatui.text import clean_line

ASKED_LIMIT: Final = 9
CATCH_UP: Final = 2.0
"""Seconds for a member to catch up with the leader's log position at the first query."""

PACE: Final = 0.2
MAJORITY_LIMIT: Final = 4.0
"""Seconds for a read that needs a majority. During an election it takes one or two."""

_ALARM: Final = re.compile(r"alarm:(\w+)")
ALARMS: Final = {
    "NOSPACE": (
        "its database is full (alarm NOSPACE). It accepts no writes until you compact and defragment it, and disarm "
        "the alarm"
    ),
    "CORRUPT": "the data of a member are corrupt (alarm CORRUPT)",
}


class _StatusForm(msgspec.Struct):
    """The nested fields that are read. An answer of another form costs only the member that gave it."""

    header: dict[str, object] = {}
    errors: list[object] = []


class _MemberForm(msgspec.Struct, rename={"client_urls": "clientURLs", "peer_urls": "peerURLs"}):
    client_urls: list[str] = []
    peer_urls: list[str] = []


class _ListForm(msgspec.Struct):
    members: list[_MemberForm] = []


@dataclass(frozen=True)
class Status:
    """What a member reports about itself and its group.

    Attributes:
        id: of the member; leader: the one that it follows, "" for none.
        index: last entry in the log; applied: last entry in the database.
        alarms: of the whole group. revision: of its data.
        members: as it lists them, by id; a learner lists none.
    """

    node: str
    id: str
    leader: str = ""
    index: int = 0
    applied: int = 0
    learner: bool = False
    alarms: tuple[str, ...] = ()
    database: int = 0
    used: int = 0
    version: str = ""
    revision: int = 0
    members: Mapping[str, Body] = field(default_factory=dict)


async def read_etcd(clients: ClusterClients, name: str) -> RaftGroup:
    """Query the members of an etcd at once, and check that a majority answers. Raises nothing."""
    nodes = clients.nodes_of(name)[:ASKED_LIMIT]
    try:
        etcd = await clients.etcd(name)
    except ServiceError as error:
        return RaftGroup(name, unknown=dict.fromkeys(nodes, error.cause), nodes=frozenset(nodes))
    told = await asyncio.gather(*(read_status(clients, etcd, node, name) for node in nodes), return_exceptions=True)
    found, unknown, down = sorted_out(nodes, told)
    late = await _late(clients, etcd, name, found)
    verified = clients.inventory.services[name].verify_tls is not False
    group = together(clients.inventory, name, found, unknown, late, verified)
    group = compared(replace(group, nodes=frozenset(nodes), down=down), clients.inventory)
    healthy = sum(member.healthy for member in group.voters)
    if not group.leader or healthy * 2 <= len(group.voters):
        return group
    return replace(group, trouble=await _no_majority(etcd))


async def read_status(clients: ClusterClients, etcd: EtcdClient, node: str, name: str) -> Status:
    """Return what one member reports.

    Raises:
        ServiceError
    """
    url = clients.etcd_url(node, name)
    try:
        status = await etcd.call("maintenance/status", endpoint=url)
        # In etcd 3.4, a learner refuses to list members.
        listed = {} if status.get("isLearner") else await etcd.call("cluster/member/list", endpoint=url)
    except EtcdError as error:
        if error.login and error.status in (0, 503, 504) and (why := await _unhealthy(etcd, url)):
            text = f"its /health says: {why}. No details can be read, because a login needs a majority"
            raise ServiceError(REJECTED, node, name, text, down=True) from error
        raise service_error(clients, error, node, name) from error
    try:
        msgspec.convert(status, _StatusForm)
        msgspec.convert(listed, _ListForm)
    except msgspec.ValidationError as error:
        raise ServiceError(REJECTED, node, name, f"its answer is not understood: {error}") from None
    alarms = [match[1] for text in status.get("errors", ()) if (match := _ALARM.search(str(text)))]
    return Status(
        node,
        str(status.get("header", {}).get("member_id", "")),
        _id(status.get("leader")),
        _number(status, "raftIndex"),
        _number(status, "raftAppliedIndex"),
        bool(status.get("isLearner")),
        tuple(dict.fromkeys(alarms)),
        _number(status, "dbSize"),
        _number(status, "dbSizeInUse"),
        clean_line(str(status.get("version", "")), 40),
        _number(status.get("header", {}), "revision"),
        {str(member.get("ID")): member for member in listed.get("members", ())},
    )


async def _unhealthy(etcd: EtcdClient, url: str) -> str:
    """Return why a member calls itself unhealthy, which it says without a login. "" if it does not."""
    try:
        return await etcd.health(url)
    except EtcdError:
        return ""


def _number(body: Body, name: str) -> int:
    text = str(body.get(name, 0))
    return int(text) if text.isdecimal() else 0


def _id(value: object) -> str:
    text = str(value or "")
    return "" if text == "0" else text


async def _late(clients: ClusterClients, etcd: EtcdClient, name: str, found: Sequence[Status]) -> dict[str, int]:
    """Return for each node that does not catch up how many entries it is behind. Only entries that the leader had at
    the first query count, because writes continue meanwhile."""
    wanted = next((each.index for each in found if each.leader == each.id), 0)
    behind = {each.node: wanted - each.applied for each in found if wanted - each.applied > NOTABLE_LAG}
    end = asyncio.get_running_loop().time() + CATCH_UP
    while behind and asyncio.get_running_loop().time() < end:
        await asyncio.sleep(PACE)
        for node in tuple(behind):
            try:
                applied = (await read_status(clients, etcd, node, name)).applied
            except ServiceError:
                continue
            behind[node] = wanted - applied
            if applied >= wanted:
                del behind[node]
    return behind


async def _no_majority(etcd: EtcdClient) -> str:
    """Return why a read that needs a majority fails, or "". Only such a read proves that there is a majority."""
    try:
        async with asyncio.timeout(MAJORITY_LIMIT):
            await etcd.call("kv/range", {"key": encoded("plasmatui"), "keys_only": True}, limit=MAJORITY_LIMIT / 2)
    except (EtcdError, TimeoutError) as error:
        if isinstance(error, EtcdError) and error.status not in (0, 503, 504):
            return ""  # no permission for this key: etcd reports that only after it has asked the majority
        why = error.message if isinstance(error, EtcdError) else f"no answer within {MAJORITY_LIMIT:g} s"
        return f"a quorum read fails: {why}"
    return ""


def together(
    inventory: Inventory,
    name: str,
    found: Sequence[Status],
    unknown: Mapping[str, str],
    late: Mapping[str, int],
    verified: bool = True,
) -> RaftGroup:
    """Combine what the members report into one group. Pure."""
    labels = _labels(found)
    own = {each.id: each for each in found}
    strangers = {each.node for each in found if not any(each.id in other.members for other in found)}
    views = [
        View(
            each.node,
            tuple(_member(inventory, labels, member, own) for member in each.members.values()),
            labels.get(each.leader, each.leader),
            verified,
        )
        for each in found
        if each.members
    ]
    group = agreed(name, views, unknown)
    index = max((each.index for each in found), default=0)
    silent = unknown.keys() - {member.node for member in group.members}
    unplaced = "no node of the inventory identifies itself as this member" if silent else NOT_IN_INVENTORY
    members = tuple(_judged(member, own.get(member.key), late, index, strangers, unplaced) for member in group.members)
    alarms = dict.fromkeys(alarm for each in found for alarm in each.alarms)
    return replace(group, members=members, alarms=tuple(ALARMS.get(alarm, f"alarm {alarm}") for alarm in alarms))


def _labels(found: Sequence[Status]) -> dict[str, str]:
    """Return a label for each member: its name, with its id if it has no name or shares it."""
    names: dict[str, str] = {}
    for id_, member in ((id_, member) for each in found for id_, member in each.members.items()):
        names[id_] = names.get(id_) or clean_line(str(member.get("name", "")), 60)
    return {
        id_: name if name and list(names.values()).count(name) == 1 else f"{name or 'unnamed'} {_hex(id_)}"
        for id_, name in names.items()
    }


def _hex(id_: str) -> str:
    """Return an id as etcdctl prints it."""
    return f"{int(id_):x}" if id_.isdecimal() else clean_line(id_, 20)


def _member(inventory: Inventory, labels: Mapping[str, str], member: Body, own: Mapping[str, Status]) -> Member:
    id_ = str(member.get("ID"))
    url = next(iter([*member.get("clientURLs", ()), *member.get("peerURLs", ())]), "")
    peer = next(iter(member.get("peerURLs", ())), "")
    known = own.get(id_)
    name = str(member.get("name", ""))
    return Member(
        id=labels[id_],
        node=known.node if known is not None else node_of(inventory, "", name, host_of_url(str(peer or url))),
        raft_addr=clean_line(str(peer), 200),
        status="healthy" if name else NEVER_STARTED,
        voter=not member.get("isLearner"),
        key=id_,
    )


def _judged(
    member: Member, own: Status | None, late: Mapping[str, int], index: int, strangers: set[str], unplaced: str
) -> Member:
    """Return a member with the state that it reports. `unplaced`: status of one on no known node."""
    if own is None:  # the others do not report whether it runs
        unasked = "no node of the inventory identifies itself as this member" if member.node else unplaced
        status = member.status if member.status == NEVER_STARTED else unasked
        return replace(member, role="" if member.voter else "learner", status=status)
    status = member.status
    if not own.leader:
        status = "sees no leader"
    elif own.node in late:
        status = f"{late[own.node]} entries behind the leader"
    elif own.node in strangers:
        status = "its group does not list it"
    return replace(
        member,
        answers=True,
        status=status,
        role="learner" if own.learner else "leader" if own.leader == own.id else "follower",
        lag=max(0, index - own.applied),
        database=own.database,
        used=own.used,
        version=own.version,
    )


def service_error(clients: ClusterClients, error: EtcdError, node: str, service: str) -> ServiceError:
    """Convert an etcd error to the error type of the other services."""
    if isinstance(error.__cause__, Exception):
        known = clients.inventory.services[service]
        return from_network(
            error.__cause__,
            node,
            service,
            name=clients.host_name(node),
            port=known.port,
            changing=error.uncertain,
            status=known.hint("systemctl status"),
        )
    remedy = ""
    if error.status in (400, 401, 403):
        remedy = f"Check `username`, `password` and `certificate` of `services.{service}`; only root may list members."
    elif error.status == 404 and "member" not in error.message:
        remedy = "Its JSON gateway may be off: `enable-grpc-gateway: true` in etcd's configuration file."
    return ServiceError(REJECTED, node, service, error.message, remedy, status=error.status, uncertain=error.uncertain)
