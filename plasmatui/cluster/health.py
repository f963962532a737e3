"""Reads the health that each service on each node reports. No answer means unknown, never ok.

A dead node must not delay the others: services that could not be reached the last time have a separate connection
limit.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from typing import Final

from plasmatui.cluster.clients import Answer, ClusterClients
from plasmatui.cluster.errors import REJECTED, SILENT, ServiceError
from plasmatui.cluster.recheck import StoodStill, ask_until_sure
from plasmatui.cluster.service_health import ServiceHealth
from plasmatui.cluster.untrusted_json import flat, mapping, text
from plasmatui.inventory.catalogue import WORKLOADS
from plasmatui.inventory.inventory import CLUSTER_KINDS, Service
from plasmatui.model.words import Health

AT_ONCE: Final = 32
"""Maximum number of requests at once. More would only delay the event loop."""
AT_ONCE_SILENT: Final = 256
"""Same as `AT_ONCE`, for nodes that could not be reached; their requests only wait."""
DNS_LIMIT: Final = 3.0
DNS_SERVICE: Final = "flashdns"

_WORDS: Final = {
    **dict.fromkeys(("healthy", "ok", "up", "running", "pass", "passing", "active"), Health.OK),
    **dict.fromkeys(("degraded", "warning", "warn", "starting", "draining", "maintenance"), Health.DEGRADED),
    **dict.fromkeys(("unhealthy", "failed", "fail", "error", "down", "critical", "stopped", "false"), Health.FAILED),
}
# Fields that a service reports besides its status, with their normal values.
_SOUND: Final[Mapping[str, frozenset[str]]] = {
    "raft": frozenset({"leader", "follower", "learner"}),
    "chainfire": frozenset({"connected"}),
    "database": frozenset({"connected"}),
}
_WORSE: Final = {Health.UNKNOWN: 0, Health.OK: 1, Health.DEGRADED: 2, Health.FAILED: 3}


def node_health(found: Iterable[ServiceHealth]) -> Health:
    """Return a node's health from that of its services. Failed or degraded if one of them is, or if only some
    answer. Unknown if none answers or there is none to query."""
    said = [each.status for each in found if each.askable]
    told = [status for status in said if status is not Health.UNKNOWN]
    if not told:
        return Health.UNKNOWN
    worst = max(told, key=_WORSE.__getitem__)
    return Health.DEGRADED if worst is Health.OK and len(told) < len(said) else worst


class HealthChecks:
    """Checks services, and remembers since when each has its status.

    Args:
        now: the clock, in Unix seconds.
        of_cluster: returns the health of a node's service of `CLUSTER_KINDS`, which is asked as a whole elsewhere.
        stood_still: see `asking_again`.
    """

    def __init__(
        self,
        clients: ClusterClients,
        now: Callable[[], float] = time.time,
        of_cluster: Callable[[str, str], ServiceHealth] | None = None,
        stood_still: StoodStill = lambda _: 0.0,
    ) -> None:
        self._stood_still = stood_still
        self._of_cluster = of_cluster
        self._clients = clients
        self._now = now
        self._last: dict[tuple[str, str], tuple[Health, float]] = {}  # status, and since when
        self._gate = asyncio.Semaphore(AT_ONCE)
        self._silent_gate = asyncio.Semaphore(AT_ONCE_SILENT)
        self._silent: set[str] = set()
        self._late: set[tuple[str, str]] = set()  # services that were late twice, and have not answered since

    async def cycle(
        self, nodes: Collection[str] | None = None, on_health: Callable[[ServiceHealth], None] | None = None
    ) -> dict[str, tuple[ServiceHealth, ...]]:
        """Check every service of the nodes (of all nodes if None). Each result is also passed to `on_health`
        immediately."""
        inventory = self._clients.inventory
        wanted = list(inventory.nodes) if nodes is None else [node for node in nodes if node in inventory.nodes]
        self.forget(inventory.nodes.keys())
        results = await asyncio.gather(*(self.node(node, on_health) for node in wanted))
        return dict(zip(wanted, results, strict=True))

    async def check(self, node: str, service: str) -> ServiceHealth:
        """Check one service now. Raises nothing: errors are in the result."""
        known = self._clients.inventory.services.get(service)
        if known is None:
            return ServiceHealth(node, service, message="the inventory has no such service", askable=False)
        return await self._gated(node, known, None)

    def forget(self, known: Collection[str]) -> None:
        """Forget all nodes except these."""
        for key in [key for key in self._last if key[0] not in known]:
            del self._last[key]
            self._late.discard(key)
        self._silent.intersection_update(known)

    async def node(
        self, node: str, on_health: Callable[[ServiceHealth], None] | None = None
    ) -> tuple[ServiceHealth, ...]:
        """Check every service of a node. The first one shows whether the node answers; then the others are queried in
        parallel. If the node could not be reached the last time, all are queried in parallel, since each request only
        waits."""
        services = self._clients.services_of(node)
        ordered = sorted(services, key=lambda service: service.health_port is None)
        if not ordered:
            return ()
        first = [] if node in self._silent else [await self._gated(node, ordered[0], on_health)]
        if first and first[0].late and node in self._silent:  # the node was not reached twice, so once more is enough
            self._late.update((node, service.name) for service in ordered)
        rest = await asyncio.gather(*(self._gated(node, service, on_health) for service in ordered[len(first) :]))
        found = {each.service: each for each in (*first, *rest)}
        return tuple(found[service.name] for service in services)

    async def _gated(
        self, node: str, service: Service, on_health: Callable[[ServiceHealth], None] | None
    ) -> ServiceHealth:
        key = node, service.name

        async def ask() -> ServiceHealth:
            async with self._silent_gate if node in self._silent else self._gate:
                return await self._look(node, service)

        seen = await ask_until_sure(ask, lambda each: each.late and key not in self._late, self._stood_still)
        if seen is None:
            seen = ServiceHealth(
                node, service.name, message="unknown, because this host was suspended or paused during the check"
            )
        elif seen.late:
            self._late.add(key)
        else:
            self._late.discard(key)
        at = self._now()
        status, since = self._last.get((node, service.name), (None, at))
        if status is not seen.status:
            since = at
        seen = replace(seen, since=since, at=at)
        self._last[node, service.name] = seen.status, since
        if on_health is not None:
            on_health(seen)
        return seen

    async def _look(self, node: str, service: Service) -> ServiceHealth:
        if service.kind in CLUSTER_KINDS and self._of_cluster is not None:
            return self._of_cluster(node, service.name)
        if service.health_port is None:
            return ServiceHealth(node, service.name, message=unaskable(service), askable=False)
        if service.name == DNS_SERVICE:
            seen, answer = await asyncio.gather(self._ask(node, service), self._dns(node, service))
            if answer is None:
                return replace(with_dns(seen, f"DNS at UDP port {service.port} does not answer"), late=True)
            return with_dns(seen, answer)
        return await self._ask(node, service)

    async def _ask(self, node: str, service: Service) -> ServiceHealth:
        try:
            if service.kind == "etcd":
                from plasmatui.cluster.etcd.health import look

                seen = await look(self._clients, node, service)
            else:
                answer = await self._clients.ask("GET", node, service.name, service.health, port=service.health_port)
                seen = said(answer, by_status=service.kind in ("http", "consul"))
                if service.kind == "consul" and answer.status == 200 and not answer.body:
                    seen = replace(seen, status=Health.FAILED, message="it knows no leader")
        except ServiceError as error:
            if error.unreached:
                self._silent.add(node)
            elif error.id != SILENT:
                self._silent.discard(node)
            finding = "" if error.id == REJECTED else error.id
            late = error.id == SILENT and not error.down
            return ServiceHealth(
                node, service.name, message=error.cause, finding=finding, remedy=error.remedy, late=late
            )
        self._silent.discard(node)
        return seen

    async def _dns(self, node: str, service: Service) -> str | None:
        """Return what is wrong with the DNS answer for the cluster's domain, "" if it has an address, and None if no
        answer came."""
        from plasmatui.cluster import dns  # dnspython is a twentieth of an engine's start, and few sites need it

        name = self._clients.inventory.domain or self._clients.host_name(node)
        route = self._clients.endpoint(node, service.name, service.health_port or service.port).route
        try:
            answer = await dns.ask(route.address, service.port, name, limit=DNS_LIMIT)
        except TimeoutError:
            return None
        except (OSError, ValueError) as error:
            told = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
            return f"DNS at UDP port {service.port} cannot be asked: {told}"
        if answer.code != "NOERROR" or not answer.values:
            return f"DNS answers {answer.code} without an address for {name}"
        return ""


def unaskable(service: Service) -> str:
    """Return why the health of a service without a health port is unknown."""
    if service.kind in WORKLOADS:
        return "checked with the cluster's own programs"
    if service.name == "k8shost":
        return "to check it with `kubectl get nodes`, add `services: {k8shost: {kind: kubernetes}}` to the inventory"
    return "no health address is known. Set `health_port` under `services` in the inventory"


def said(answer: Answer, *, by_status: bool = False) -> ServiceHealth:
    """Return the health in an answer of `/health`. It is ok only with an HTTP status below 300. `by_status`: such a
    status is enough if the answer does not say more."""
    record = mapping(answer.body)
    word = text(record, "status", "health", "state")
    status = _WORDS.get(word.lower(), Health.OK if by_status else Health.UNKNOWN)
    details = flat(record)
    if answer.status >= 500:
        status = Health.DEGRADED if status is Health.DEGRADED else Health.FAILED
    elif answer.status >= 300:
        status = Health.UNKNOWN
    unsound = [
        f"{key} {details[key]}" for key, sound in _SOUND.items() if key in details and details[key].lower() not in sound
    ]
    if unsound and status is Health.OK:
        status = Health.DEGRADED
    return ServiceHealth(
        answer.node,
        answer.service,
        status,
        message=_message(answer, word, details, status, unsound),
        latency=answer.latency,
        details=details,
        verified=answer.verified,
        ends=answer.ends,
        skew=answer.skew,
    )


def _message(answer: Answer, word: str, details: Mapping[str, str], status: Health, unsound: list[str]) -> str:
    parts = [word] if word else []
    if answer.status >= 300:
        parts.append(f"HTTP {answer.status}")
    if not word and status is Health.OK:
        parts.append(f"HTTP {answer.status}")
    elif not word:
        parts.append(
            "its answer gives no status" if isinstance(answer.body, dict) else "its answer is not a JSON object"
        )
    elif status is Health.UNKNOWN and answer.status < 300:
        parts[0] = f"it says {word}, which is not a known status"
    parts += unsound or [f"{key} {value}" for key, value in details.items() if key not in _STATUS][:4]
    return ", ".join(parts)[:200]


_STATUS: Final = ("status", "health", "state")


def with_dns(seen: ServiceHealth, trouble: str) -> ServiceHealth:
    """Return the health of a DNS server: it must report healthy and also answer queries."""
    if not trouble:
        return seen
    status = Health.DEGRADED if seen.status is Health.OK else seen.status
    return replace(seen, status=status, message=f"{trouble}; {seen.message}" if seen.message else trouble)
