"""Load balancer: sets a node's backend to "drain" or "active" on every FiberLB.

The documents describe `POST /api/backend/NODE` on one node, and do not say that instances share the change. So every
instance gets the request, and its state is read back if it offers a way to do so.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final, Literal
from urllib.parse import quote

from plasmatui.cluster.clients import ClusterClients
from plasmatui.cluster.errors import ServiceError
from plasmatui.cluster.raft import node_of
from plasmatui.cluster.untrusted_json import mapping, records, text

SERVICE: Final = "fiberlb"
Wanted = Literal["drain", "active"]
_SAME: Final = {
    "drain": frozenset({"drain", "draining", "drained"}),
    "active": frozenset({"active", "healthy", "up", "enabled"}),
}
_NO_BACKEND: Final = 404


@dataclass(frozen=True)
class BackendChange:
    """Result of the change on one FiberLB.

    Attributes:
        instance: the node that it runs on.
        accepted: it accepted the change, or has no such backend and so sends it no traffic.
        confirmed: state read back: True: as wanted; False: different; None: it cannot be read.
        uncertain: no answer came, but the change may have taken effect.
        has_backend: it knows the node.
    """

    instance: str
    backend: str
    wanted: str
    accepted: bool
    confirmed: bool | None
    message: str
    uncertain: bool = False
    has_backend: bool = True
    verified: bool = True

    @property
    def done(self) -> bool:
        return self.accepted and self.confirmed is not False


async def set_backend(clients: ClusterClients, backend: str, wanted: Wanted) -> tuple[BackendChange, ...]:
    """Set a node's state on every FiberLB at once. Raises nothing: each instance's answer is in the result."""
    instances = clients.nodes_of(SERVICE)
    return tuple(await asyncio.gather(*(_set_one(clients, instance, backend, wanted) for instance in instances)))


async def read_backend(clients: ClusterClients, instance: str, backend: str) -> str | None:
    """Return a node's state on an instance, or None if the instance does not report it."""
    for path in ("/api/backends", f"/api/backend/{quote(backend, safe='')}"):
        try:
            answer = await clients.get(instance, SERVICE, path)
        except ServiceError:
            continue
        found = records(answer.body, "backends", "items")
        if found is None:
            return text(mapping(answer.body), "status", "state") or None
        for record in found:
            if node_of(clients.inventory, text(record, "id", "name", "node"), text(record, "node")) == backend:
                return text(record, "status", "state") or None
    return None


async def _set_one(clients: ClusterClients, instance: str, backend: str, wanted: Wanted) -> BackendChange:
    path = f"/api/backend/{quote(backend, safe='')}"
    try:
        answer = await clients.call("POST", instance, SERVICE, path, {"status": wanted})
    except ServiceError as error:
        if error.status == _NO_BACKEND:
            told = f"FiberLB on {instance} knows no backend {backend}"
            return BackendChange(instance, backend, wanted, True, None, told, has_backend=False)
        told = f"FiberLB on {instance}: {error.cause}"
        return BackendChange(instance, backend, wanted, False, None, told, uncertain=error.uncertain)
    state = await read_backend(clients, instance, backend)
    if state is None:
        told, confirmed = f"FiberLB on {instance} accepted the state {wanted}, but the state cannot be read back", None
    else:
        confirmed = state.lower() in _SAME[wanted]
        told = f"FiberLB on {instance}: {backend} is {state}"
    return BackendChange(instance, backend, wanted, True, confirmed, told, verified=answer.verified)
