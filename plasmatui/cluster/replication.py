"""Checks that the raft groups replicate: writes at one member and reads at the others.

Chainfire has no documented way to delete a key, so there is only one, which each check overwrites; in etcd and Consul,
too. In FlareDB, each check adds one point to a metric that only plasmatui uses.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final

from plasmatui.cluster.clients import Answer, ClusterClients, refusal
from plasmatui.cluster.errors import ServiceError
from plasmatui.cluster.etcd.client import Body, EtcdError
from plasmatui.cluster.etcd.encoding import encoded
from plasmatui.cluster.etcd.group import service_error
from plasmatui.cluster.members import read_group
from plasmatui.cluster.raft import RaftGroup
from plasmatui.cluster.untrusted_json import mapping, number, records, text
from plasmatui.model.health import ReplicaSeen, Replication

KEY: Final = "plasmatui-replication-check"
METRIC: Final = "plasmatui_replication_check"
LIMIT: Final = 5.0
"""Seconds for a member to receive the written value."""
PACE: Final = 0.1
"""Seconds between two reads."""


@dataclass(frozen=True)
class _Value:
    """A new value for a group. `key`: in words. `write` and `has` take the node to ask."""

    key: str
    write: Callable[[str], Awaitable[object]]
    has: Callable[[str], Awaitable[bool]]


@dataclass(frozen=True)
class Speed:
    """`writes` took `seconds`, and one `read` after them took that many seconds."""

    writes: int = 0
    seconds: float = 0.0
    read: float = 0.0
    problem: str = ""


async def check_replication(clients: ClusterClients) -> tuple[Replication, ...]:
    """Check every raft group that a profile of the inventory runs. Raises nothing: errors are in the result."""
    names = [name for name in clients.inventory.raft_services if clients.nodes_of(name)]
    return tuple(await asyncio.gather(*(_check(clients, name) for name in names)))


async def measure(clients: ClusterClients, name: str, writes: int, timeout: float) -> Speed:
    """Write the value at the leader again and again, one write after the other, then read it. Raises nothing."""
    group = await read_group(clients, name)
    if not group.leader_node:
        return Speed(problem="it has no leader on a node of the inventory")
    value, done, begin = _value(clients, name), 0, time.monotonic()
    try:
        while done < writes and time.monotonic() - begin < timeout:
            await value.write(group.leader_node)
            done += 1
        written = time.monotonic()
        await value.has(group.leader_node)
    except ServiceError as error:
        return Speed(problem=_refused(clients, error))
    return Speed(done, written - begin, time.monotonic() - written)


async def _check(clients: ClusterClients, name: str) -> Replication:
    group = await read_group(clients, name)
    if not group.readable:
        causes = "; ".join(f"{node}: {cause}" for node, cause in list(group.unknown.items())[:2])
        return Replication(name, problem=f"its members cannot be read: {causes or 'there is nobody to ask'}")
    return await _written(clients, group, _value(clients, name))


def _value(clients: ClusterClients, name: str) -> _Value:
    kind = clients.inventory.services[name].kind
    if kind == "etcd":
        return _etcd_key(clients, name)
    if name == "flaredb":
        return _flaredb_point(clients, name)
    return _key(clients, name, "?raw&stale" if kind == "consul" else "")


def _etcd_key(clients: ClusterClients, name: str) -> _Value:
    key, value = encoded(KEY), encoded(secrets.token_hex(8))

    async def ask(node: str, path: str, body: Body) -> Body:
        etcd = await clients.etcd(name)
        try:
            return await etcd.call(path, body, endpoint=clients.etcd_url(node, name))
        except EtcdError as error:
            raise service_error(clients, error, node, name) from error

    async def has(node: str) -> bool:
        found = await ask(node, "kv/range", {"key": key, "serializable": True})  # from the member's own database
        return any(kv.get("value") == value for kv in found.get("kvs", ()))

    return _Value(f"key {KEY}", lambda node: ask(node, "kv/put", {"key": key, "value": value}), has)


def _key(clients: ClusterClients, name: str, query: str) -> _Value:
    """For Chainfire or Consul. `query`: makes a member answer from its own data."""
    value = f"{int(time.time())} {secrets.token_hex(8)}"

    async def has(node: str) -> bool:
        answer = await clients.ask("GET", node, name, f"/v1/kv/{KEY}{query}")
        if answer.status == 404:
            return False
        return text(mapping(_well(answer, "GET").body), "value") == value

    return _Value(f"key {KEY}", lambda node: clients.call("PUT", node, name, f"/v1/kv/{KEY}", {"value": value}), has)


def _flaredb_point(clients: ClusterClients, name: str) -> _Value:
    value = secrets.randbelow(1 << 40) + 1
    point = {"metric": METRIC, "value": value, "timestamp": int(time.time())}

    async def has(node: str) -> bool:
        answer = await clients.ask("POST", node, name, "/v1/query", {"query": METRIC, "time": "now"})
        found = records(_well(answer, "POST").body, "result", "results", "data", "points") or ()
        return any(number(record, "value") == value for record in found)

    return _Value(f"a point of metric {METRIC}", lambda node: clients.call("POST", node, name, "/v1/write", point), has)


def _refused(clients: ClusterClients, error: ServiceError) -> str:
    acl = error.status == 403 and clients.inventory.services[error.service].kind == "consul"
    needs = f'; its token needs key "{KEY}" {{ policy = "write" }}' if acl else ""
    return f"{error.node} did not accept the write: {error.cause}{needs}"


def _well(answer: Answer, method: str) -> Answer:
    """Return the answer if it is successful. Raises ServiceError."""
    if not 200 <= answer.status < 300:
        raise refusal(answer, method)
    return answer


async def _written(clients: ClusterClients, group: RaftGroup, value: _Value) -> Replication:
    """Write at the leader, or else at the first member that answers. Read at every other member with an API. A
    member without a vote may be on a node that does not run the service."""
    writer, runs = group.leader_node or group.asked[0], clients.nodes_of(group.name)
    try:
        await value.write(writer)
    except ServiceError as error:
        return Replication(group.name, value.key, writer, _refused(clients, error))
    others = [member for member in group.members if member.node != writer]
    replicas = await asyncio.gather(*(_read(each.node, value.has) for each in others if each.node in runs))
    strange = [
        ReplicaSeen(each.node or each.id, False, problem="the inventory does not list this service on that node")
        for each in others
        if each.voter and each.node not in runs
    ]
    return Replication(group.name, value.key, writer, "", (*replicas, *strange))


async def _read(node: str, has: Callable[[str], Awaitable[bool]]) -> ReplicaSeen:
    """Read at a member until it has the value."""
    begin = time.monotonic()
    problem = f"it does not have the value after {LIMIT:.0f} s"
    try:
        async with asyncio.timeout(LIMIT):
            while True:
                try:
                    if await has(node):
                        return ReplicaSeen(node, True, round(time.monotonic() - begin, 3))
                except ServiceError as error:
                    if error.unreached:
                        return ReplicaSeen(node, False, problem=error.cause)
                    problem = error.cause
                await asyncio.sleep(PACE)
    except TimeoutError:
        return ReplicaSeen(node, False, problem=problem)
