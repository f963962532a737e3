"""Client for etcd's JSON gateway. https://etcd.io/docs/v3.5/dev-guide/api_grpc_gateway/

Requests and answers use the gateway's JSON: bytes as base64, integers as strings. Fields that are zero, false or empty
are missing in answers.
"""

from __future__ import annotations

import asyncio
import json
import ssl
import time
from base64 import b64decode
from binascii import Error as Base64Error
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any, Final, TypeAlias

import httpx

from plasmatui.base import sent_commands
from plasmatui.base.shared_tasks import result_of
from plasmatui.base.tls import causes, verified
from plasmatui.cluster.certificate import end as certificate_end
from plasmatui.cluster.endpoint import Endpoint, Route
from plasmatui.text import clean_line
from plasmatui.trace import traced

Body: TypeAlias = dict[str, Any]

CONNECT_LIMIT: Final = 1.0
READ_LIMIT: Final = 2.0
WRITE_LIMIT: Final = 8.0
"""Seconds for one member to answer a write. Without a majority, etcd itself gives up after 7 seconds."""
QUIET_LIMIT: Final = 60.0
"""Seconds without a message after which a watch ends."""
TUNNEL_DELAY: Final = 3.0
"""Further seconds for a request through SSH, which may first have to log in."""
POOL_PAUSE: Final = WRITE_LIMIT + 5.0
"""Seconds after which every earlier connection has ended, if none is used again: httpx keeps an idle one for 5."""
BODY_LIMIT: Final = 16 * 1024 * 1024
_READS: Final = frozenset(
    {"kv/range", "cluster/member/list", "maintenance/status", "lease/timetolive", "lease/leases", "auth/authenticate"}
)

_NEXT: Final = (0, 503, 504)
"""HTTP statuses after which the next member is tried: no leader, no majority, or a learner."""

_STALE_TOKEN: Final = ("invalid auth token", "revision of auth store is old", "user name is empty")
"""Errors that a new login ends: the token has expired, or users or roles were changed since it was made."""


class EtcdError(Exception):
    """A request failed.

    Attributes:
        message: the error from etcd or the network, in one clean line.
        endpoint: the last member that was tried.
        status: HTTP status; 0 if no member answered.
        uncertain: a change may have been made anyway, or may still be made.
        login: a member was reached, but the login there failed.
    """

    def __init__(self, message: str, endpoint: str = "", status: int = 0, *, uncertain: bool = False) -> None:
        self.message = clean_line(message)
        self.endpoint = endpoint
        self.status = status
        self.uncertain = uncertain
        self.login = False
        super().__init__(f"{endpoint}: {self.message}" if endpoint else self.message)


class EtcdClient:
    """Sends requests to the members of one etcd in turn, starting with the last one that answered. Call `close` at
    the end.

    Args:
        endpoints: client URLs, such as `https://10.0.0.1:2379`.
        tls: for `https`; contains the client certificate if etcd requires one. None: the system's CAs.
        login: user and password, if etcd's auth is on. Its client certificates must not have a common name then.
        names: names by endpoint, of which its certificate must contain one; without an entry, the URL's host.
        route_to: chooses the routes to a client URL. Without it, all connections are direct.

    Attributes:
        ends: when the certificate of each endpoint that has answered expires, in Unix seconds.
        nodes: the node of each endpoint, for the trace.
    """

    def __init__(
        self,
        endpoints: Sequence[str],
        *,
        tls: ssl.SSLContext | None = None,
        login: tuple[str, str] | None = None,
        names: Mapping[str, Sequence[str]] | None = None,
        route_to: Callable[[str], Endpoint | None] | None = None,
    ) -> None:
        self._route_to = route_to
        self.endpoints = [endpoint.rstrip("/") for endpoint in endpoints]
        self._login = login
        self._names = {endpoint.rstrip("/"): list(some) for endpoint, some in (names or {}).items()}
        self.ends: dict[str, float] = {}
        self.nodes: dict[str, str] = {}
        self._token = ""
        self._suspect = False
        self._sending: set[asyncio.Task[httpx.Response]] = set()
        secure = any(endpoint.startswith("https") for endpoint in self.endpoints)
        self._verify = tls or (secure and verified())
        self._pools: dict[tuple[str | None, bool], httpx.AsyncClient] = {}

    async def __aenter__(self) -> EtcdClient:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def close(self) -> None:
        for task in self._sending:
            task.cancel()
        await asyncio.gather(*self._sending, return_exceptions=True)
        for pool in list(self._pools.values()):
            await pool.aclose()

    # --- requests ----------------------------------------------------------------------------------------------

    async def call(
        self,
        path: str,
        body: Mapping[str, Any] | None = None,
        *,
        endpoint: str = "",
        changes: bool | None = None,
        repeat: bool = False,
        limit: float | None = None,
    ) -> Body:
        """Send one request below `/v3/`, such as `kv/range`. Of a stream, return the first message.

        Args:
            endpoint: use only this member.
            changes: whether the request may change something; None: decided by the path. A transaction may.
            repeat: the change may be sent to the next member if one does not answer, because making it twice is
                harmless.
            limit: seconds for each member; None: 2 for a read, 8 for a change.

        Raises:
            EtcdError
        """
        changing = path not in _READS if changes is None else changes
        seconds = limit if limit is not None else WRITE_LIMIT if changing else READ_LIMIT
        if changing:
            sent_commands.note(f"POST /v3/{path}")
        last = EtcdError("no endpoint is given")
        for member in [endpoint.rstrip("/")] if endpoint else list(self.endpoints):
            try:
                return await self._ask(member, path, dict(body or {}), seconds)
            except EtcdError as error:
                last = error
                error.uncertain = error.uncertain and changing
                if error.status not in _NEXT:
                    raise
                if member in self.endpoints:
                    self.endpoints.remove(member)
                    self.endpoints.append(member)
                if error.uncertain and not repeat:
                    raise
        raise last

    async def health(self, endpoint: str) -> str:
        """Return why a member is unhealthy according to its own `/health`, or "". A learner reports healthy.

        Raises:
            EtcdError: it does not answer.
        """
        with traced.service(self.nodes.get(endpoint, ""), "etcd", "GET", "/health") as record:
            async with self._exchange("GET", endpoint.rstrip("/") + "/health", None, READ_LIMIT) as answer:
                data = await _read(answer)
            record.answered(answer.status_code, data)
        try:
            found = json.loads(data)
            well, reason = str(found["health"]).lower() == "true", str(found.get("reason", ""))
        except (ValueError, TypeError, KeyError, AttributeError):
            raise EtcdError(f"no answer of etcd: HTTP {answer.status_code}", endpoint, answer.status_code) from None
        return "" if well else clean_line(reason) or "not healthy"

    async def watch(
        self, request: Mapping[str, Any], *, quiet: float = QUIET_LIMIT
    ) -> AsyncGenerator[list[Body], None]:
        """Yield events as they arrive, those of one message together. The first item is empty and means that the
        watch has started.

        The watch ends if the member loses its leader or sends nothing for a long time, and if the requested revision
        was compacted. Then read everything again, and watch from the next revision.

        Args:
            request: `key`, `range_end`, `start_revision` ...

        Raises:
            EtcdError: no member accepts the watch.
        """
        must_lead = {"Grpc-Metadata-hasleader": "true"}  # otherwise a member that was cut off would never end the watch
        async for message in self._messages("watch", {"create_request": dict(request)}, quiet, must_lead):
            if message.get("canceled"):
                return
            yield list(message.get("events", ()))

    async def snapshot(self, endpoint: str = "") -> AsyncGenerator[bytes, None]:
        """Yield a member's database in pieces. The last 32 bytes are the SHA-256 of everything before them.

        Raises:
            EtcdError: also if the stream ends early.
        """
        async for message in self._messages("maintenance/snapshot", {}, QUIET_LIMIT, {}, endpoint, whole=True):
            try:
                yield b64decode(message.get("blob", ""), validate=True)
            except (TypeError, Base64Error):
                raise EtcdError("a snapshot that is not valid base64", endpoint) from None

    # --- one exchange ------------------------------------------------------------------------------------------

    async def _ask(self, member: str, path: str, body: Body, limit: float) -> Body:
        for fresh in (False, True):
            headers = await self._authorised(member, limit, fresh=fresh)
            try:
                return await self._post(member, path, body, limit, headers)
            except EtcdError as error:
                # A simple token holds an index of the log. An etcd that was restored waits for that index for ever.
                self._suspect |= error.uncertain
                stale = error.status == 401 or any(text in error.message for text in _STALE_TOKEN)
                if fresh or not (stale and self._login):
                    raise
        raise AssertionError

    async def _post(self, member: str, path: str, body: Body, limit: float, headers: Mapping[str, str]) -> Body:
        with traced.service(self.nodes.get(member, ""), "etcd", "POST", f"/v3/{path}", body) as record:
            async with self._exchange("POST", f"{member}/v3/{path}", body, limit, headers) as answer:
                data = await _read(answer)
            record.answered(answer.status_code, data)
        return _told(data, answer.status_code, member)

    async def _authorised(self, member: str, limit: float, *, fresh: bool = False) -> dict[str, str]:
        """Return the headers of a request. A suspect token is replaced if possible: without a majority, no login is,
        and the old token still reads a member's status."""
        if self._login is None:
            return {}
        if fresh or self._suspect or not self._token:
            try:
                self._token, self._suspect = await self._log_in(member, self._login, limit), False
            except EtcdError as error:
                error.login = error.uncertain or error.status != 0
                error.uncertain = False  # the request itself was not sent
                if fresh or not self._token or not error.login:
                    raise
        return {"Authorization": self._token}  # "Bearer TOKEN" is refused

    async def _log_in(self, member: str, login: tuple[str, str], limit: float) -> str:
        """Log in at a member, or at another one if it is a learner."""
        body = {"name": login[0], "password": login[1]}
        try:
            return str((await self._post(member, "auth/authenticate", body, limit, {})).get("token", ""))
        except EtcdError as error:
            if "not supported for learner" not in error.message:
                raise
            for other in [each for each in self.endpoints if each != member]:
                with suppress(EtcdError):
                    return str((await self._post(other, "auth/authenticate", body, limit, {})).get("token", ""))
            raise

    @asynccontextmanager
    async def _exchange(
        self, method: str, url: str, body: Body | None, limit: float | None, headers: Mapping[str, str] | None = None
    ) -> AsyncIterator[httpx.Response]:
        """Send a request and return the answer before its body is read. `limit` covers the whole answer; None: the
        reader has its own limit."""
        member = "/".join(url.split("/")[:3])
        endpoint = self._route_to(member) if self._route_to else None
        keep_alive = endpoint is None or time.monotonic() > endpoint.reset_at + POOL_PAUSE

        async def send(route: Route) -> tuple[httpx.Response, float | None]:
            delay = TUNNEL_DELAY if route.tunnel else 0.0
            connect = min(CONNECT_LIMIT, limit or CONNECT_LIMIT)
            timeout = httpx.Timeout((limit or QUIET_LIMIT) + delay, connect=connect + delay)
            pool = self._pool(route.socket, keep_alive=keep_alive)
            routed = httpx.URL(url, host=route.address)
            request = pool.build_request(method, routed, json=body, headers=dict(headers or {}), timeout=timeout)
            async with asyncio.timeout(None if limit is None else limit + delay) as deadline:
                return await self._send_whole(pool, request, member), deadline.when()

        try:
            if endpoint is None:
                answer, end = await send(Route(httpx.URL(url).host))
            else:
                changing = method != "GET" and url.partition("/v3/")[2] not in _READS
                answer, end = await endpoint.send(send, changing=changing)
            async with asyncio.timeout_at(end):
                if (stream := answer.extensions.get("network_stream")) is not None:
                    self.ends[member] = certificate_end(stream.get_extra_info("ssl_object"))
                try:
                    yield answer
                finally:
                    await answer.aclose()
        except (httpx.HTTPError, httpx.InvalidURL, TimeoutError, OSError) as error:
            unsent = isinstance(error, httpx.ConnectError | httpx.ConnectTimeout)
            raise EtcdError(_cause(error, limit), member, uncertain=not unsent) from error

    def _pool(self, tunnel: str | None, *, keep_alive: bool) -> httpx.AsyncClient:
        if (tunnel, keep_alive) not in self._pools:
            limits = httpx.Limits(max_connections=100, max_keepalive_connections=20 if keep_alive else 0)
            transport = httpx.AsyncHTTPTransport(verify=self._verify, trust_env=False, limits=limits, uds=tunnel)
            self._pools[tunnel, keep_alive] = httpx.AsyncClient(trust_env=False, transport=transport)
        return self._pools[tunnel, keep_alive]

    async def _send_whole(self, pool: httpx.AsyncClient, request: httpx.Request, member: str) -> httpx.Response:
        """As `_send`, but a cancel does not stop the request halfway. httpx would leave its new connection open and
        silent, and while one like that exists, etcd does not end on SIGTERM (seen with 3.5.16)."""
        wanted = True

        async def send() -> httpx.Response:
            answer = await self._send(pool, request, member)
            if not wanted:
                await answer.aclose()
            return answer

        def forget(task: asyncio.Task[httpx.Response]) -> None:
            self._sending.discard(task)
            if not task.cancelled():
                task.exception()  # nobody may be left to ask for it

        sending = asyncio.create_task(send(), name=f"request to {member}")
        self._sending.add(sending)
        sending.add_done_callback(forget)
        try:
            return await result_of(sending)
        except asyncio.CancelledError:
            wanted = False
            if sending.done() and not sending.cancelled() and sending.exception() is None:
                await sending.result().aclose()
            raise

    async def _send(self, pool: httpx.AsyncClient, request: httpx.Request, member: str) -> httpx.Response:
        """Send a request and return the answer before its body is read. Check that the member's certificate has one
        of its names."""
        names = self._names.get(member, [])
        for tries in range(len(names), -1, -1):
            if names:
                request.extensions["sni_hostname"] = names[0]
            try:
                return await pool.send(request, stream=True)
            except httpx.ConnectError as error:
                if tries <= 1 or not _other_name(error):
                    raise
                names.append(names.pop(0))
        raise AssertionError

    async def _messages(
        self,
        path: str,
        body: Body,
        quiet: float,
        headers: Mapping[str, str],
        endpoint: str = "",
        *,
        whole: bool = False,
    ) -> AsyncIterator[Body]:
        """Yield the messages of a stream. `whole`: a stream that breaks off is an error."""
        last = EtcdError("no endpoint is given")
        for member in [endpoint.rstrip("/")] if endpoint else list(self.endpoints):
            begun = False
            try:
                all_headers = {**headers, **await self._authorised(member, READ_LIMIT, fresh=True)}
                async with self._exchange("POST", f"{member}/v3/{path}", body, None, all_headers) as answer:
                    if answer.status_code != 200:
                        _told(await _read(answer), answer.status_code, member)
                    lines = answer.aiter_lines()
                    while True:
                        async with asyncio.timeout(quiet):
                            line = await anext(lines, None)
                        if line is None:
                            return
                        if line.strip():
                            yield _told(line.encode(), answer.status_code, member)
                            begun = True
            except EtcdError as error:
                last = error
                if begun and not whole:
                    return
                if begun or error.status not in _NEXT:
                    raise
        raise last


async def _read(answer: httpx.Response) -> bytes:
    data = bytearray()
    async for chunk in answer.aiter_bytes():
        data += chunk
        if len(data) > BODY_LIMIT:
            raise httpx.DecodingError(f"the answer is longer than {BODY_LIMIT // 1024**2} MiB")
    return bytes(data)


def _told(data: bytes, status: int, member: str) -> Body:
    """Return an answer's message, or raise the error that it contains."""
    line = data.split(b"\n", 1)[0]
    try:
        found = json.loads(line)
        if not isinstance(found, dict):
            raise ValueError
    except ValueError:
        told = line.decode(errors="replace") if status >= 400 else "an answer that is not valid JSON"
        raise EtcdError(told or f"HTTP {status}", member, status) from None
    if status != 200 or "error" in found:
        error = found["error"] if isinstance(found.get("error"), dict) else found
        message = str(error.get("message") or error.get("error") or f"HTTP {status}")
        # A failed stream has status 200; its message contains the HTTP status, or only the gRPC status.
        code = error.get("http_code") or (status if status != 200 else 503)
        raise EtcdError(message, member, int(code), uncertain=int(code) in _NEXT)
    result = found.get("result", found)
    return result if isinstance(result, dict) else {}


def _other_name(error: Exception) -> bool:
    """Whether a certificate was refused because it was issued for another name."""
    return any(
        isinstance(cause, ssl.SSLCertVerificationError) and cause.verify_code in (62, 64) for cause in causes(error)
    )


def _cause(error: Exception, limit: float | None) -> str:
    if isinstance(error, httpx.ConnectTimeout):
        return "no connection within a second"
    if isinstance(error, TimeoutError | httpx.TimeoutException):
        return f"no answer within {limit:g} s" if limit else "no answer"
    return str(error) or "it ended the connection without an answer"


# --- the gateway's forms --------------------------------------------------------------------------------------
