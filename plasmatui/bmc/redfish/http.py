"""Client for one BMC's Redfish service over HTTPS: session, limits, and errors.

DMTF DSP0266 (Redfish specification): "Session login", "Error responses", "ETags". Each BMC has its own client: httpcore
scans all connections of a pool at every request, so a client shared by 256 BMCs costs 25 times more. The BMC is not
trusted: answers have limits in size and time, compressed ones are refused, and links to other hosts are not followed.
"""

from __future__ import annotations

import asyncio
import base64
import logging
import os
import re
import socket
import ssl
import zlib
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from http.cookiejar import CookieJar, DefaultCookiePolicy
from typing import Final

import httpx

from plasmatui.base import masking
from plasmatui.base.tls import causes
from plasmatui.bmc.controller import BmcError, BmcTarget, InPostError, PasswordChangeError
from plasmatui.bmc.credentials import password_of
from plasmatui.bmc.redfish import parse
from plasmatui.bmc.redfish.sessions import Session, Sessions
from plasmatui.bmc.redfish.tls import TlsContexts, shown_fingerprint, untrusted
from plasmatui.bmc.retries import HTTP_TIMEOUT
from plasmatui.model.command import CommandError
from plasmatui.model.quirks import IN_POST_MESSAGE, PASSWORD_CHANGE_MESSAGES, TEMPORARY_MESSAGES, TEMPORARY_STATUS
from plasmatui.text import clean_line
from plasmatui.trace import surprises, traced
from plasmatui.trace.recording import Record, withheld

PORT: Final = 443
PLAIN_PORT: Final = 80
ROOT: Final = "/redfish/v1/"
SYSTEMS: Final = "/redfish/v1/Systems"
SESSIONS: Final = "/redfish/v1/SessionService/Sessions"

CONNECT_LIMIT: Final = 5.0
"""Seconds for a connection with its handshake."""
DEAD_LIMIT: Final = 10.0
"""Seconds within which a BMC's kernel acknowledges a request, however long the answer takes. This tells a dead BMC
from a slow one."""
KEEP_ALIVE: Final = 600.0
_MOST_REQUESTS: Final = 6
BODY_LIMIT: Final = 4 * 1024 * 1024
"""Maximum bytes of an answer. The longest real ones, event logs in one page, are below 2 MB."""
_HEADER_LIMIT: Final = 4096

# Messages of h11 and httpcore for a closed connection. Their other protocol errors are real ones.
_ENDED: Final = re.compile("Server disconnected|peer closed connection")
_REDIRECTS: Final = frozenset({301, 302, 303, 307, 308})
_NOT_OFFERED: Final = frozenset({404, 405, 501})
# Message ids end with the same word in every registry and version. RAC0218 is from iDRAC.
_LIMIT_IDS: Final = ("SessionLimitExceeded", "CreateLimitReachedForResource", "RAC0218")
_LIMIT_WORDS: Final = ("maximum number of user sessions", "maximum number of sessions", "session limit")
_AUTH_IDS: Final = ("UnauthorizedLoginAttempt", "ResourceAtUriUnauthorized")

Tunnel = Callable[[str, str, int], Awaitable[str]]
"""Takes a jump host, and a host and port behind it. Returns the path of a Unix socket that leads there, or raises
`CommandError`."""

# Its debug log contains response headers, and so session tokens.
logging.getLogger("httpcore").setLevel(logging.INFO)


@dataclass(frozen=True)
class Answer:
    """A response. `body` is {} if there was none; `etag` is "" if there is none that can be sent back."""

    status: int
    body: parse.Json
    headers: Mapping[str, str]

    @property
    def etag(self) -> str:
        return self.header("etag")

    @property
    def match(self) -> str:
        """The ETag for a conditional change of the resource. Some BMCs give it only in the body."""
        return self.etag or _sendable(parse.text(self.body, "@odata.etag", limit=_HEADER_LIMIT))

    def header(self, name: str) -> str:
        """Return a header that can safely be sent back to the BMC, or ""."""
        return _sendable(self.headers.get(name, ""))


def _sendable(value: str) -> str:
    return value if len(value) <= _HEADER_LIMIT and value.isascii() and value.isprintable() else ""


class RefusedError(BmcError):
    """The BMC answered with an error: the HTTP `status`, the `ids` of its messages, and their text as `reason`."""

    def __init__(
        self,
        id: str,  # noqa: A002 - as BmcError
        message: str,
        status: int,
        ids: tuple[str, ...],
        reason: str = "",
    ) -> None:
        super().__init__(id, message)
        self.status = status
        self.ids = ids
        self.reason = reason

    def has(self, *words: str) -> bool:
        """Whether one of its messages has an id that ends in one of these suffixes."""
        return any(each.endswith(words) for each in self.ids)


class _DroppedError(Exception):
    def __init__(self) -> None:
        super().__init__("the connection closed before the answer was complete")


class _Login(dict[str, object]):
    """The body of the request that opens a session."""


class RedfishHttp:
    """A session with one Redfish service. Not safe for concurrent calls: the controller runs them one after the
    other.

    Attributes:
        unread: why resources that the BMC links to could not be read. `resources.py` adds to it, the controller empties
            it.
    """

    def __init__(
        self, target: BmcTarget, tls: TlsContexts, sessions: Sessions | None = None, tunnel: Tunnel | None = None
    ) -> None:
        self._tunnel = tunnel
        self._socket = ""  # of the tunnel, if the BMC is behind a jump host
        self.host = f"[{target.address}]" if ":" in target.address else target.address
        self.scheme, port = ("https", PORT) if target.tls else ("http", PLAIN_PORT)
        self.port = port if target.port is None else target.port
        self.where = f"{target.node}: BMC {self.host}:{self.port}"
        self.root: parse.Json = {}
        self.unread: dict[str, str] = {}
        self._timeout = target.timeout or HTTP_TIMEOUT
        self._connect_timeout = max(CONNECT_LIMIT, target.timeout / 4)
        self._target = target
        self._tls = tls
        self._client: httpx.AsyncClient | None = None
        self._auth: dict[str, str] = {}
        self._sessions = sessions or Sessions()
        self._session: Session | None = None
        self._answered = False

    @property
    def logged_on(self) -> bool:
        return bool(self._auth)

    async def get(self, path: str) -> Answer:
        """Read a resource.

        Raises:
            BmcError: see `call`.
        """
        return await self.call("GET", path)

    async def call(
        self, method: str, path: str, body: Mapping[str, object] | None = None, headers: Mapping[str, str] | None = None
    ) -> Answer:
        """Send one authenticated request. Log in first if there is no session, and again if it has expired.

        Raises:
            RefusedError: the BMC answered with an error ("unsupported" for 404, 405 and 501, "rejected" for most).
            BmcError: "bmc-unreachable", "bmc-reset", "bmc-auth", "bmc-session-limit", "certificate-untrusted",
                "rejected" if the answer is not Redfish.
        """
        fresh = not self._auth and await self.log_on()
        answer = await self._request(method, path, body, {**self._auth, **(headers or {})})
        if answer.status == 401 and "X-Auth-Token" in self._auth and not fresh:
            self._forget()
            await self.log_on()
            answer = await self._request(method, path, body, {**self._auth, **(headers or {})})
        if answer.status == 401:
            self._forget()
        if answer.status >= 400:
            raise self._refused(answer, f"{method} {clean_line(path, 120)}")
        return answer

    async def log_on(self) -> bool:
        """Open a session, or join that of another machine with this BMC. If the service has no sessions, or they
        are broken, send HTTP Basic authentication with every request. Return whether the login is new.

        Raises:
            BmcError: as `call`.
        """
        password = await password_of(self._target, self.where)
        async with self._sessions.login(self._target, password, self.where):
            return await self._log_on(self._target.username, password)

    async def _log_on(self, username: str, password: str) -> bool:
        root = await self._request("GET", ROOT, None, {})
        if root.status in _NOT_OFFERED:
            raise BmcError("rejected", f"{self.where}: there is no Redfish service ({ROOT} answers {root.status})")
        readable = root.status < 400
        self.root = root.body if readable else {}
        self._session = self._sessions.join(self._target)
        if self._session is not None:
            self._auth = {"X-Auth-Token": self._session.token}
            return False
        sessions = parse.link(self.root, "Links", "Sessions")
        service = parse.link(self.root, "SessionService")
        if service and not sessions:
            sessions = f"{service.rstrip('/')}/Sessions"
        session_error: BmcError | None = None
        if sessions or not readable:
            login = _Login(UserName=username, Password=password)
            answer = await self._request("POST", sessions or SESSIONS, login, {})
            if self._accept(answer):
                return True
            # A service that accepts the login but returns no token (DMTF's mock-up) needs the password each time.
            # One that wants Basic authentication even for its root gives 401 before it has looked at this request.
            if answer.status >= 400 and answer.status not in _NOT_OFFERED and (readable or answer.status != 401):
                session_error = self._login_error(answer)
                if not _are_sessions_broken(answer, session_error):
                    raise session_error
        auth = _basic(username, password)
        systems = parse.link(self.root, "Systems") or SYSTEMS
        answer = await self._request("GET", systems, None, auth)
        if answer.status >= 400:
            error = self._login_error(answer)
            if session_error is None:
                raise error
            if error.id != "bmc-auth":
                raise session_error
            # It counts as a refused password, so that retries cannot lock the account.
            also = session_error.message.removeprefix(f"{self.where}: ")
            raise type(error)(
                error.id, f"{error.message.removesuffix('.')}. Its session service has failed, too: {also}"
            )
        self._auth = auth
        return True

    async def go_without_session(self) -> None:
        """Send the password with each request, to a BMC that opens no session."""
        self._auth = _basic(self._target.username, await password_of(self._target, self.where))

    async def close(self) -> None:
        """Close the session on the BMC, and the connection. Never raises, and takes a few seconds at most."""
        client, session, auth = self._client, self._session, self._auth
        self._client = None
        last = self._forget(expired=False)
        if client is None:
            return
        try:
            async with asyncio.timeout(CONNECT_LIMIT):
                if session and session.path and last:
                    with withheld("logout"):  # the path may contain the token
                        await self._exchange(client, "DELETE", session.path, None, auth)
        except (BmcError, _DroppedError, TimeoutError):
            pass  # the BMC is down or slow: it ends the idle session itself later
        finally:
            await client.aclose()

    # --- one request -------------------------------------------------------------------------------------------

    async def _request(
        self, method: str, path: str, body: Mapping[str, object] | None, headers: Mapping[str, str]
    ) -> Answer:
        """Send one request, and follow redirects on the same host. A read is repeated once if its connection
        closes."""
        client = await self._open()
        for _ in range(_MOST_REQUESTS):
            try:
                answer = await self._exchange(client, method, path, body, headers)
            except _DroppedError:
                if method != "GET" or not self._answered:
                    raise self._dropped(method, path) from None
                try:
                    answer = await self._exchange(client, method, path, body, headers)
                except (_DroppedError, BmcError) as error:
                    if isinstance(error, BmcError) and error.id != "bmc-unreachable":
                        raise
                    raise self._dropped(method, path) from None
            if answer.status == 406 and client.headers["Accept-Encoding"] == "identity":
                client.headers["Accept-Encoding"] = "gzip"  # iLO 5 has resources that it gives only so
                continue
            if answer.status not in _REDIRECTS:
                return answer
            path = self._redirected(answer, method, path)
        raise BmcError("rejected", f"{self.where}: {method} {clean_line(path, 120)}: redirected in a circle")

    async def _open(self) -> httpx.AsyncClient:
        if self._target.jump and self._tunnel is not None:
            try:
                self._socket = await self._tunnel(self._target.jump, self._target.address, self.port)
            except CommandError as error:
                raise BmcError("bmc-unreachable", f"{self.where}: its jump host fails: {error.message}") from error
        if self._client is None:
            context = await self._tls.get(self._target.verify_tls, self.where, old=self._target.tls == "legacy")
            transport = httpx.AsyncHTTPTransport(
                verify=context,
                uds=self._socket or None,
                limits=httpx.Limits(max_connections=1, max_keepalive_connections=1, keepalive_expiry=KEEP_ALIVE),
                socket_options=[(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(DEAD_LIMIT * 1000))]
                if hasattr(socket, "TCP_USER_TIMEOUT") and not self._socket
                else [],
            )
            self._client = httpx.AsyncClient(
                transport=transport,
                trust_env=False,
                follow_redirects=False,
                timeout=httpx.Timeout(None, connect=self._connect_timeout),
                headers={"Accept": "application/json", "Accept-Encoding": "identity", "OData-Version": "4.0"},
                cookies=CookieJar(DefaultCookiePolicy(allowed_domains=[])),
            )
            self._answered = False
        return self._client

    async def _exchange(
        self,
        client: httpx.AsyncClient,
        method: str,
        path: str,
        body: Mapping[str, object] | None,
        headers: Mapping[str, str],
    ) -> Answer:
        if isinstance(body, _Login):
            record = traced.redfish_login(self._target.node, path, self._target.username)
        else:
            record = traced.redfish(self._target.node, method, path, body)
        record.request_headers = traced.headers(headers)
        with record:
            return await self._send(client, method, path, body, headers, record)

    async def _send(
        self,
        client: httpx.AsyncClient,
        method: str,
        path: str,
        body: Mapping[str, object] | None,
        headers: Mapping[str, str],
        record: Record,
    ) -> Answer:
        what = f"{self.where}: {method} {clean_line(path, 120)}"
        try:
            async with asyncio.timeout(self._timeout):
                url = f"{self.scheme}://{self.host}:{self.port}{path}"
                async with client.stream(method, url, json=body, headers=dict(headers)) as response:
                    data = await self._read(response, what, record)
        except TimeoutError:
            slow = f"{what}: timed out after {self._timeout:g} s; a slow BMC needs a longer `timeout`"
            raise BmcError("bmc-unreachable", slow) from None
        except (httpx.HTTPError, httpx.InvalidURL, OSError, UnicodeError) as error:
            found = self._network_error(error, what)
            if any(isinstance(cause, ssl.SSLCertVerificationError) for cause in causes(error)):
                shown = await self._shown()
                found = BmcError("certificate-untrusted", f"{found}{f' (it shows {shown})' if shown else ''}")
            elif self._may_be_old(error) and await self._shown():
                found = BmcError(
                    "bmc-old-tls",
                    f"{self.where}: its TLS is too old ({_reason(error)}): use driver ipmi, or tls: legacy",
                )
            raise found from error
        self._answered = True
        answer = Answer(response.status_code, {}, response.headers)
        if not data or response.status_code in (204, 304):
            return answer
        try:
            decoded = parse.decode(data)
        except (ValueError, RecursionError) as error:
            if response.status_code >= 300 or method != "GET":  # the status is enough
                return answer
            raise self._not_understood(
                f"{what}: the answer is not valid JSON ({error}): {surprises.excerpt(data)}"
            ) from error
        return Answer(response.status_code, parse.part(decoded), response.headers)

    async def _shown(self) -> str:
        return await shown_fingerprint(self._target.address, self.port, CONNECT_LIMIT, self._socket)

    async def _read(self, response: httpx.Response, what: str, record: Record) -> bytes:
        """Return the body. Whatever has arrived is recorded, even if it is incomplete."""
        data = bytearray()
        record.is_cut = True
        try:
            record.is_cut = not await self._read_into(data, response, what)
        finally:
            record.answered(response.status_code, bytes(data))
            if record.keeps_output:
                record.headers = traced.headers(response.headers)
        return bytes(data)

    async def _read_into(self, data: bytearray, response: httpx.Response, what: str) -> bool:
        """Read the body into `data`. Return whether it is complete."""
        encoding = response.headers.get("content-encoding", "identity").lower()
        if encoding not in ("identity", "gzip"):
            raise self._not_understood(f"{what}: the answer is compressed with {clean_line(encoding, 40)}")
        unpacker = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16) if encoding == "gzip" else None
        try:
            async for chunk in response.aiter_raw():
                data += unpacker.decompress(chunk, BODY_LIMIT + 1 - len(data)) if unpacker else chunk
                if len(data) > BODY_LIMIT:
                    raise BmcError("rejected", f"{what}: the answer is longer than {BODY_LIMIT // 1024**2} MB")
        except zlib.error as error:
            raise self._not_understood(f"{what}: the answer is damaged: {error}") from None
        except (httpx.RemoteProtocolError, httpx.NetworkError):
            # The status of an error is enough. iDRAC 8 cuts off its answer to an expired token (check_redfish 90).
            if response.status_code < 400:
                raise
            return False
        return True

    # --- what went wrong ---------------------------------------------------------------------------------------

    def tolerate(self, path: str, problem: str) -> None:
        """Report that a part of the resource which was just read is not understood."""
        message = self._not_understood(f"{self.where}: GET {clean_line(path, 120)}: {problem}").message
        surprises.tolerated(self._target.node, f"GET {path}", message)

    def _not_understood(self, message: str) -> BmcError:
        return BmcError("rejected", f"{message}. Try `driver: ipmi`. {surprises.how_to_report(self._target.node)}")

    def _network_error(self, error: BaseException, what: str) -> BmcError | _DroppedError:
        """Return the error for a request that failed in the network, from the exception or the system error behind
        it."""
        for cause in causes(error):
            if reason := untrusted(cause):
                return BmcError("certificate-untrusted", f"{self.where}: {reason}")
            if isinstance(cause, ssl.SSLError) and isinstance(error, httpx.ConnectError | ssl.SSLError):
                reason = clean_line(cause.reason or cause.strerror or "handshake ended", 80)
                return BmcError("bmc-unreachable", f"{what}: TLS fails: {reason}")
        if isinstance(error, httpx.ConnectTimeout):
            return BmcError("bmc-unreachable", f"{self.where}: no connection within {self._connect_timeout:.0f} s")
        if isinstance(error, httpx.TimeoutException):
            return BmcError("bmc-unreachable", f"{what}: no answer within {DEAD_LIMIT:.0f} s")
        if isinstance(error, httpx.ConnectError | OSError | UnicodeError | httpx.InvalidURL):
            return BmcError("bmc-unreachable", f"{self.where}: no connection: {_reason(error)}")
        ended = isinstance(error, httpx.RemoteProtocolError) and _ENDED.search(str(error))
        if ended or isinstance(error, httpx.NetworkError):
            return _DroppedError()
        return self._not_understood(f"{what}: the answer is not valid HTTP: {clean_line(str(error), 120)}")

    def _may_be_old(self, error: BaseException) -> bool:
        """Whether a handshake failed that may succeed with `tls: legacy`. Some old servers just close the
        connection."""
        if self._target.tls == "legacy" or self.scheme != "https" or not isinstance(error, httpx.ConnectError):
            return False
        failed = causes(error)
        return not any(map(untrusted, failed)) and any(
            isinstance(cause, ssl.SSLError | ConnectionResetError) for cause in failed
        )

    def _dropped(self, method: str, path: str) -> BmcError:
        if not self._answered:
            return BmcError("bmc-unreachable", f"{self.where}: it closes the connection without an answer")
        unknown = "" if method == "GET" else "; whether it took effect is unknown"
        return BmcError(
            "bmc-reset", f"{self.where}: the connection dropped during {method} {clean_line(path, 120)}{unknown}"
        )

    def _redirected(self, answer: Answer, method: str, path: str) -> str:
        """Return the new path. Changes are sent on only if nothing but the last slash differs, as on iLOs."""
        place = answer.header("location")
        try:
            url = httpx.URL(f"{self.scheme}://{self.host}:{self.port}/").join(place)
        except (httpx.InvalidURL, ValueError):
            place = ""
        here = (self.scheme, self.host.strip("[]"), self.port)
        port = url.port or (PORT if url.scheme == "https" else PLAIN_PORT)
        same = answer.status in (307, 308) and url.path.rstrip("/") == path.rstrip("/")
        if not (method == "GET" or same) or not place or (url.scheme, url.host, port) != here:
            raise BmcError("rejected", f"{self.where}: it redirects to {clean_line(place, 120) or 'nowhere'}")
        return url.raw_path.decode()

    def _refused(self, answer: Answer, what: str) -> BmcError:
        ids, told = parse.extended_info(answer.body)
        message = f"{self.where}: {what}: HTTP {answer.status}{f': {told}' if told else ''}"
        if answer.status == 401:
            return BmcError("bmc-auth", message)
        words = {one.rpartition(".")[2] for one in ids}
        if IN_POST_MESSAGE in words:
            advice = "the machine is in its power-on self-test; wait for it to finish, or switch the machine off"
            return InPostError("rejected", f"{message} ({advice})")
        id_ = "unsupported" if answer.status in _NOT_OFFERED else "rejected"
        if answer.status == 503:
            id_, message = "bmc-unreachable", f"{message} (starting or overloaded)"
        error = RefusedError(id_, message, answer.status, ids, told)
        # sushy repeats a read after any error of the server (note get-retry).
        failed_read = answer.status in (500, 502, 504) and what.startswith("GET ")
        error.temporary = failed_read or answer.status in TEMPORARY_STATUS or not words.isdisjoint(TEMPORARY_MESSAGES)
        error.retry_after = _retry_after(answer)
        return error

    # --- session -----------------------------------------------------------------------------------------------

    def _accept(self, answer: Answer) -> bool:
        token = answer.header("x-auth-token")
        if answer.status not in (200, 201, 202) or not token:
            return False
        self._auth = {"X-Auth-Token": token}
        self._session = Session(token, parse.local(answer.header("location")) or parse.link(answer.body))
        self._sessions.add(self._target, self._session)
        return True

    def _login_error(self, answer: Answer) -> BmcError:
        ids, told = parse.extended_info(answer.body)
        text = f": {told}" if told else ""
        if any(one.endswith(_LIMIT_IDS) for one in ids) or any(words in told.lower() for words in _LIMIT_WORDS):
            return BmcError(
                "bmc-session-limit", f"{self.where}: it has no free session. Close the sessions of other tools{text}"
            )
        if any(one.endswith(PASSWORD_CHANGE_MESSAGES) for one in ids):
            cure = f"it demands a new password. Run `plasmatui set-bmc-password {self._target.node}`"
            return PasswordChangeError("bmc-auth", f"{self.where}: {cure}{text}")
        # Supermicro's X10 boards refuse all of Redfish without a licence, whatever the password.
        unlicensed = answer.status == 403 and "licen" in f"{ids} {told}".lower()
        if (answer.status in (401, 403) and not unlicensed) or any(one.endswith(_AUTH_IDS) for one in ids):
            user = clean_line(self._target.username, 40)
            reason = f' ("{told}")' if told else ""  # after a colon, the trace would mask it as a password
            return BmcError("bmc-auth", f"{self.where}: it refuses user {user} or the password{reason}")
        return self._refused(answer, "login")

    def _forget(self, *, expired: bool = True) -> bool:
        """Forget the session. Return whether no other machine uses it."""
        session, self._session, self._auth = self._session, None, {}
        return session is not None and self._sessions.leave(self._target, session, expired=expired)


def _are_sessions_broken(answer: Answer, error: BmcError) -> bool:
    """Whether a login has failed for a reason other than the password or a busy BMC. After 401 or 403, Basic
    authentication would double the tries of a wrong password."""
    return answer.status not in (401, 403) and isinstance(error, RefusedError) and not error.temporary


def _basic(username: str, password: str) -> dict[str, str]:
    encoded = base64.b64encode(f"{username}:{password}".encode()).decode()
    masking.add(encoded)  # a refusal may quote the header
    return {"Authorization": f"Basic {encoded}"}


def _retry_after(answer: Answer) -> float:
    """Return the seconds to wait, or 0.0 if the BMC gives none."""
    text = answer.header("retry-after")
    return float(text) if text.isdigit() and len(text) < 6 else 0.0


def _reason(error: BaseException) -> str:
    """Return the system's error text ("Connection refused") instead of the library's ("All connection attempts
    failed")."""
    for cause in reversed(causes(error)):
        if isinstance(cause, ssl.SSLError) and cause.reason:
            return clean_line(cause.reason, 80)
        if isinstance(cause, OSError) and cause.errno and cause.errno > 0:
            return os.strerror(cause.errno)
        if isinstance(cause, socket.gaierror):
            return f"its name does not resolve: {clean_line(str(cause.strerror), 120)}"
    return clean_line(str(error) or type(error).__name__, 120)
