"""HTTPS clients for the services' APIs. All nodes share the TLS contexts, and every request has limits.

Requests go to the node's address, but name and certificate are those of NODE.DOMAIN. So no DNS is needed, which may
itself be down.

No request is sent twice. The services are not trusted: answers have limits in size and time, compressed ones
are refused, redirects are not followed, and texts are cleaned.
"""

from __future__ import annotations

import asyncio
import ssl
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from functools import lru_cache
from pathlib import Path
from typing import Final

import httpx
import msgspec

from plasmatui.base import sent_commands
from plasmatui.base.routing import is_loopback
from plasmatui.cluster.connect_limiter import Connecting
from plasmatui.cluster.endpoint import Endpoint, FindRoute, Route
from plasmatui.cluster.errors import REJECTED, UNTRUSTED, ServiceError, from_network
from plasmatui.cluster.etcd.client import EtcdClient
from plasmatui.cluster.keepalive_connection import Reply
from plasmatui.cluster.service_connections import REQUEST_LIMIT, Held, UnfitError
from plasmatui.cluster.trust import Trust, TrustError
from plasmatui.cluster.untrusted_json import Json, cleaned, mapping, text
from plasmatui.inventory.inventory import Inventory, Service
from plasmatui.inventory.secrets import SecretError
from plasmatui.trace import traced, unexpected_answers

BODY_LIMIT: Final = 64 * 1024
LIST_LIMIT: Final = 4 * 1024 * 1024
"""Maximum bytes of an answer, and of one that may list thousands of entries."""

_STREAM_TIMEOUT: Final = httpx.Timeout(300.0, connect=REQUEST_LIMIT)
"""Seconds of silence: a server writes or loads a whole snapshot before it answers."""


@dataclass(frozen=True)
class Answer:
    """A service's answer.

    Attributes:
        status: HTTP status.
        body: JSON with clean text (see `shapes`); None if there was none.
        verified: False if the inventory disables certificate verification; this must be shown.
        latency: duration of the request in seconds.
        ends: expiry of the certificate in Unix seconds, 0 if unknown.
        skew: seconds that the service's clock is ahead of ours, from its `Date` header, which has whole seconds.
            None without the header; 0 if the difference can be explained by rounding and latency.
        log: where the service's log is read; see `Service.hint`.
    """

    node: str
    service: str
    status: int
    body: Json
    verified: bool
    latency: float
    ends: float = 0.0
    skew: float | None = None
    log: str = "its log"


class ClusterClients:
    """Clients for the services of all nodes in an inventory. Call `close` at the end.

    Args:
        find_route: is asked when a service cannot be reached at its node's address.
    """

    def __init__(self, inventory: Inventory, find_route: FindRoute | None = None) -> None:
        self.inventory = inventory
        self._find_route = find_route
        self._endpoints: dict[tuple[str, str, int], Endpoint] = {}
        self._trust = Trust(inventory.ca)
        self._held: dict[tuple[str, str, Route], Held] = {}
        self._connecting = Connecting()
        self._etcd: dict[str, tuple[object, EtcdClient]] = {}
        self._replaced: list[EtcdClient] = []

    # --- nodes and services ------------------------------------------------------------------------------------

    def services_of(self, node: str) -> tuple[Service, ...]:
        """Return the services that the node's profile runs, in the profile's order."""
        known = self.inventory.nodes.get(node)
        profile = self.inventory.profiles.get(known.profile) if known is not None else None
        names = profile.services if profile is not None else ()
        return tuple(self.inventory.services[name] for name in names if name in self.inventory.services)

    def nodes_of(self, service: str) -> tuple[str, ...]:
        """Return the nodes whose profile runs the service: voters first, then in the inventory's order."""
        profiles = {name for name, profile in self.inventory.profiles.items() if service in profile.services}
        found = [node for node in self.inventory.nodes.values() if node.profile in profiles]
        return tuple(node.name for node in sorted(found, key=lambda node: not node.voter))

    def host_name(self, node: str) -> str:
        """Return NODE.DOMAIN, the name in the node's certificate."""
        return f"{node}.{self.inventory.domain}" if self.inventory.domain else node

    def address(self, node: str) -> str:
        """Return where requests to the node are sent first: its IP address, or else its name."""
        known = self.inventory.nodes.get(node)
        return (known and (known.production_ip or known.provisioning_ip)) or self.host_name(node)

    def endpoint(self, node: str, service: str, port: int) -> Endpoint:
        key = (node, service, port)
        if key not in self._endpoints:
            address = self.address(node)
            find = None if is_loopback(address) else self._find_route  # no other host can reach that address
            self._endpoints[key] = Endpoint(node, service, address, port, find)
        return self._endpoints[key]

    # --- requests ----------------------------------------------------------------------------------------------

    async def get(self, node: str, service: str, path: str, *, body_limit: int = BODY_LIMIT) -> Answer:
        """Send a GET request. See `call`."""
        return await self.call("GET", node, service, path, body_limit=body_limit)

    async def call(
        self,
        method: str,
        node: str,
        service: str,
        path: str,
        body: Mapping[str, object] | None = None,
        *,
        limit: float = REQUEST_LIMIT,
        body_limit: int = BODY_LIMIT,
        authorised: bool = False,
    ) -> Answer:
        """Send a request to the service's API that must succeed (2xx).

        Raises:
            ServiceError: as `ask`, and "rejected" for any other HTTP status, with the service's message.
        """
        answer = await self.ask(
            method, node, service, path, body, limit=limit, body_limit=body_limit, authorised=authorised
        )
        if not 200 <= answer.status < 300:
            raise refusal(answer, f"{method} {path}")
        return answer

    async def ask(
        self,
        method: str,
        node: str,
        service: str,
        path: str,
        body: Mapping[str, object] | None = None,
        *,
        port: int | None = None,
        limit: float = REQUEST_LIMIT,
        body_limit: int = BODY_LIMIT,
        authorised: bool = False,
    ) -> Answer:
        """Send a request and return the answer, whatever its status. `port`: instead of the API's. `authorised`: send
        the cluster's token. If the inventory has a token for this service, that one is always sent instead.

        Raises:
            ServiceError: "service-silent", "certificate-expired", "certificate-untrusted"; "rejected": the inventory
                has no such service, there is no token, or the answer is too long or not JSON.
        """
        known = self.inventory.services.get(service)
        if known is None:
            raise ServiceError(REJECTED, node, service, "the inventory has no such service")
        token = await self._token(node, known) if authorised or known.token.given else ""
        trust, context = self._trust, await self._context(node, known)
        endpoint = self.endpoint(node, service, port or known.port)
        plain = method == "GET" and body is None and not token

        async def send(route: Route) -> tuple[Reply, float]:
            held = await self._open(node, known, route, context)
            held.busy += 1
            begin = time.monotonic()
            try:
                async with asyncio.timeout(limit):
                    reply = await held.read(endpoint.port, path, body_limit) if plain else None
                    if reply is None:
                        reply = await held.send(method, endpoint.port, path, body, token, body_limit)
            except UnfitError as unfit:
                if known.kind != "http":
                    raise
                reply = unfit.head  # its status is enough
            finally:
                await held.release()
            return reply, time.monotonic() - begin

        if method != "GET":
            sent_commands.note(f"{method} {path} to {service} on {node}")
        with traced.service(node, service, method, path, body, is_private=known.kind == "http") as record:
            try:
                reply, latency = await endpoint.send(send, changing=method != "GET")
            except UnfitError as unfit:
                raise ServiceError(REJECTED, node, service, str(unfit), uncertain=method != "GET") from None
            except (httpx.HTTPError, httpx.InvalidURL, OSError, UnicodeError) as error:
                told = from_network(
                    error,
                    node,
                    service,
                    name=self.host_name(node),
                    port=port or known.port,
                    changing=method != "GET",
                    status=known.hint("systemctl status"),
                )
                if told.id == UNTRUSTED:
                    await trust.refresh(known.verify_tls)
                raise told from error
            record.answered(reply.status, reply.body)
        decoded = _decoded(reply.body, node, service, reply.status, strict=method == "GET" and known.kind != "http")
        return Answer(
            node,
            service,
            reply.status,
            decoded,
            known.verify_tls is not False,
            latency,
            reply.ends,
            clock_skew(reply.date, time.time(), latency),
            known.hint("journalctl -u"),
        )

    @asynccontextmanager
    async def stream(
        self,
        method: str,
        node: str,
        service: str,
        path: str,
        *,
        content: AsyncIterator[bytes] | None = None,
        token: str | None = None,
    ) -> AsyncIterator[AsyncIterator[bytes]]:
        """Same as `call`, for bodies of any size, over a connection of its own. `token`: instead of the service's."""
        known = self.inventory.services[service]
        token = await self._token(node, known) if token is None and known.token.given else token
        context, name = await self._context(node, known), self.host_name(node)
        route = await self.endpoint(node, service, known.port).find_route()
        transport = httpx.AsyncHTTPTransport(verify=context, trust_env=False, uds=route.socket)
        headers = {"Accept-Encoding": "identity"} | ({"Authorization": f"Bearer {token}"} if token else {})
        url = httpx.URL(self.etcd_url(node, service) + path, host=route.address)
        sent_commands.note(f"{method} {path} to {service} on {node}")
        with traced.service(node, service, method, path, is_private=True) as record:
            try:
                async with (
                    httpx.AsyncClient(transport=transport, trust_env=False, timeout=_STREAM_TIMEOUT) as http,
                    http.stream(
                        method, url, content=content, headers=headers, extensions={"sni_hostname": name}
                    ) as reply,
                ):
                    record.answered(reply.status_code)
                    if not reply.is_success:
                        body = cleaned(
                            {"message": (await anext(reply.aiter_raw(), b""))[:200].decode(errors="replace")}
                        )
                        raise refusal(Answer(node, service, reply.status_code, body, True, 0.0), f"{method} {path}")
                    yield reply.aiter_raw()
            except httpx.HTTPError as error:
                status = known.hint("systemctl status")
                raise from_network(
                    error, node, service, name=name, port=known.port, changing=method != "GET", status=status
                ) from error

    async def _context(self, node: str, service: Service) -> ssl.SSLContext:
        try:
            return await self._trust.for_client(service.verify_tls, service.certificate, service.key)
        except TrustError as error:
            remedy = "Correct `cluster.ca` or the service's `verify_tls` in the inventory."
            raise ServiceError(UNTRUSTED, node, service.name, f"the CA cannot be used: {error}", remedy) from None

    async def _open(self, node: str, service: Service, route: Route, context: ssl.SSLContext) -> Held:
        """Return the connections to a service. They are replaced if the CA's file or the trust settings changed."""
        key = (node, service.name, route)
        held = self._held.get(key)
        if held is not None and held.context is context and held.tls is service.tls and time.monotonic() < held.until:
            return held
        fresh = Held(
            route.address, self.host_name(node), self._trust, context, self._connecting, service.tls, route.socket
        )
        self._held[key] = fresh
        if held is not None:
            await held.retire()
        return fresh

    async def _token(self, node: str, service: Service) -> str:
        own = service.token.given
        try:
            return await asyncio.to_thread((service.token if own else self.inventory.token).reveal)
        except SecretError as error:
            key = f"services.{service.name}.token" if own else "cluster.token"
            remedy = f"Give `{key}` in the inventory, and make it available to the engine."
            raise ServiceError(REJECTED, node, service.name, f"no token: {error}", remedy) from None

    async def etcd(self, service: str) -> EtcdClient:
        """Return the client of a service of the kind `etcd`. Its members are the nodes that run it.

        Raises:
            ServiceError: the inventory's CA, certificate or password cannot be used.
        """
        known = self.inventory.services[service]
        nodes = self.nodes_of(service)
        held = self._etcd.get(service)
        key = (known, self.inventory.ca, nodes, tuple(map(self.address, nodes)), _written(known.certificate, known.key))
        if held is not None and held[0] == key:
            return held[1]
        try:
            context = None
            if known.tls and known.certificate:
                context = await self._trust.with_certificate(known.verify_tls, known.certificate, known.key)
            elif known.tls:
                context = await self._trust.get(known.verify_tls)
            login = None
            if known.username:
                login = known.username, await asyncio.to_thread(known.password.reveal)
        except (TrustError, SecretError) as error:
            raise ServiceError(UNTRUSTED, "", service, f"services.{service}: {error}") from None
        names = {self.etcd_url(node, service): (self.host_name(node), self.address(node)) for node in nodes}
        members = {self.etcd_url(node, service): node for node in nodes}

        def route_to(url: str) -> Endpoint | None:
            return self.endpoint(members[url], service, known.port) if url in members else None

        client = EtcdClient(
            tuple(names), tls=context, login=login, names=names if known.tls else None, route_to=route_to
        )
        client.nodes = members
        if held is not None:
            self._replaced.append(held[1])  # a request may still be waiting for its answer
        self._etcd[service] = key, client
        return client

    def etcd_url(self, node: str, service: str) -> str:
        """Return the client URL of a member."""
        known, address = self.inventory.services[service], self.address(node)
        host = f"[{address}]" if ":" in address else address
        return f"{'https' if known.tls else 'http'}://{host}:{known.port}"

    # --- upkeep ------------------------------------------------------------------------------------------------

    async def retarget(self, inventory: Inventory) -> None:
        """Use a changed inventory. Close connections to nodes that were removed, moved, or have other trust
        settings.

        Running requests are not affected.
        """
        before, self.inventory = self.inventory, inventory
        if (inventory.ca, inventory.domain) != (before.ca, before.domain):
            self._trust = Trust(inventory.ca)
        moved = set()
        for place, endpoint in list(self._endpoints.items()):
            node = endpoint.node
            has_same_ssh = before.ssh == inventory.ssh and before.ssh_entries.get(node) == inventory.ssh_entries.get(
                node
            )
            keeps_route = has_same_ssh or endpoint.route == Route(endpoint.address)
            if node not in inventory.nodes or endpoint.address != self.address(node) or not keeps_route:
                self._endpoints.pop(place).cancel_search()
                moved.add(node)
        for key, held in list(self._held.items()):
            if key[0] in moved or held.trust is not self._trust:
                del self._held[key]
                await held.retire()

    def renew(self) -> None:
        """Open a new connection for the next request to each service."""
        for held in self._held.values():
            held.until = 0.0

    def reconnect(self, node: str) -> None:
        """Reach a node's services as a new client would. A firewall lets established connections pass, so those would
        hide a port that an update has closed."""
        for endpoint in self._endpoints.values():
            if endpoint.node == node:
                endpoint.reset()
        for (owner, _, _), held in self._held.items():
            if owner == node:
                held.until = 0.0

    async def close(self) -> None:
        """Close every connection."""
        for endpoint in self._endpoints.values():
            endpoint.cancel_search()
        known, self._held = list(self._held.values()), {}
        for held in known:
            await held.close()
        clients = [*self._replaced, *(client for _, client in self._etcd.values())]
        self._etcd, self._replaced = {}, []
        for client in clients:
            await client.close()


def clock_skew(date: str, now: float, latency: float) -> float | None:
    """Return how many seconds another clock is ahead, by the `Date` of an answer (RFC 9110, section 6.6.1) received
    at `now`.

    The header has whole seconds and was written at some time during the request. Differences within that range count as
    0.
    """
    told = _unix_seconds(date)
    if told is None:
        return None
    skew, doubt = told + 0.5 - (now - latency / 2), 0.5 + latency / 2
    return round(skew, 1) if abs(skew) > doubt else 0.0


@lru_cache(maxsize=64)  # hundreds of services answer in the same second
def _unix_seconds(date: str) -> float | None:
    try:
        return parsedate_to_datetime(date).timestamp()
    except (ValueError, TypeError, OverflowError, IndexError):
        return None


def _written(*files: str) -> tuple[int, ...]:
    """Return when the files were last modified."""
    return tuple(Path(file).stat().st_mtime_ns if file and Path(file).exists() else 0 for file in files)


def _decoded(data: bytes, node: str, service: str, status: int, *, strict: bool) -> Json:
    if not data:
        return None
    try:
        found: object = msgspec.json.decode(data)
    except (msgspec.DecodeError, UnicodeError, RecursionError, ValueError) as error:
        if status >= 400 or not strict:  # the status is enough
            return None
        origin = unexpected_answers.not_understood(data, str(error), quote=True)
        told = f"HTTP {status}, but the answer is not valid JSON ({error}){origin}"
        remedy = (
            f"Another program may be listening at that port. Check the port in `services.{service}` of the inventory."
        )
        raise ServiceError(REJECTED, node, service, told, remedy, status=status) from None
    return cleaned(found)


def refusal(answer: Answer, what: str) -> ServiceError:
    """Return the error for an unsuccessful answer; `what` was requested."""
    said = text(mapping(answer.body), "message", "error", "detail", "reason")
    told = f"{what}: HTTP {answer.status}{f': {said}' if said else ''}"
    remedy = ""
    if answer.status in (401, 403):
        remedy = (
            f"The service requires a login. Check `cluster.token` or `services.{answer.service}.token` in the "
            "inventory."
        )
    elif answer.status in (404, 405, 501):
        remedy = (
            f"The service does not know this request. Check the port of `services.{answer.service}` in the inventory."
        )
    elif answer.status >= 500:
        remedy = f"Look at {answer.log} on {answer.node}."
    uncertain = answer.status >= 500 and not what.startswith("GET")
    return ServiceError(REJECTED, answer.node, answer.service, told, remedy, status=answer.status, uncertain=uncertain)
