"""One port of a service on a node, and the route on which this host reaches it.

Requests go directly to the node's address. Only when no connection comes about is another route looked for.
"""

from __future__ import annotations

import asyncio
import logging
import math
import ssl
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from ipaddress import IPv4Address
from typing import Final, Protocol, TypeVar

import httpx

from plasmatui.base.routing import source_towards
from plasmatui.base.tls import causes

log = logging.getLogger(__name__)

T = TypeVar("T")

SEARCH_WAIT: Final = 6.0
"""Seconds that requests wait for the first search of a route. Later searches delay no request."""
RETRY_INTERVAL: Final = 5.0
"""Seconds between searches while requests fail."""
TUNNEL_INTERVAL: Final = 60.0
"""Seconds between the searches that show whether a tunnel is still needed."""

_NOT_CONNECTED: Final = (httpx.ConnectError, httpx.ConnectTimeout)


class Tunnel(Protocol):
    """A Unix socket that leads to a port. `last_error`: why a connection to that port has last failed."""

    socket_path: str
    last_error: OSError | None


@dataclass(frozen=True)
class Route:
    address: str
    tunnel: Tunnel | None = None

    @property
    def socket(self) -> str | None:
        return self.tunnel.socket_path if self.tunnel else None


FindRoute = Callable[["Endpoint"], Awaitable[Route]]


class Endpoint:
    """Chooses the route of each request.

    Attributes:
        address: that of the first route.
        reset_at: the time of the last `reset`, on the monotonic clock.
    """

    def __init__(self, node: str, service: str, address: str, port: int, find: FindRoute | None) -> None:
        self.node = node
        self.service = service
        self.address = address
        self.port = port
        self.route = Route(address)
        self.reset_at = -math.inf
        self._find = find
        self._search: asyncio.Task[None] | None = None
        self._searched_at = -math.inf
        self._wait_until: float | None = None
        self._working: Route | None = None
        self._direct_path: tuple[str, IPv4Address | None] | None = None

    @property
    def has_answered_directly(self) -> bool:
        """Whether it has answered without a tunnel, and this host has had the same address since."""
        return self._direct_path == self._present_path()

    async def send(self, request: Callable[[Route], Awaitable[T]], *, changing: bool = False) -> T:
        """Call `request` with the route. It is repeated only on another route, and only if it got no connection."""
        route = self.route
        if route.tunnel is not None:
            self._start_search(TUNNEL_INTERVAL)
        try:
            return await self._attempt(request, route, changing=changing)
        except (httpx.TransportError, OSError) as error:
            self._working = None
            if route.tunnel is not None:
                self._start_search(RETRY_INTERVAL)
                raise
            if not isinstance(error, _NOT_CONNECTED) or any(isinstance(each, ssl.SSLError) for each in causes(error)):
                raise
            if await self.find_route() == route:
                raise
        return await self._attempt(request, self.route, changing=changing)

    async def find_route(self) -> Route:
        """Return the route, after a search unless it is known to work."""
        if self._working == self.route:
            return self.route
        self._start_search(RETRY_INTERVAL)
        if self._search is not None and not self._search.done() and not self.has_answered_directly:
            if self._wait_until is None:
                self._wait_until = time.monotonic() + SEARCH_WAIT
            await asyncio.wait([self._search], timeout=max(0.0, self._wait_until - time.monotonic()))
        return self.route

    def reset(self) -> None:
        """Give up any tunnel, because the node may have another firewall now."""
        self.cancel_search()
        self.route = Route(self.route.address)
        self.reset_at = time.monotonic()
        self._searched_at = -math.inf
        self._wait_until = None

    def cancel_search(self) -> None:
        if self._search is not None:
            self._search.cancel()
            self._search = None

    def _present_path(self) -> tuple[str, IPv4Address | None]:
        return self.route.address, source_towards(self.route.address)

    async def _attempt(self, request: Callable[[Route], Awaitable[T]], route: Route, *, changing: bool) -> T:
        earlier_failure = route.tunnel.last_error if route.tunnel else None
        try:
            answer = await request(route)
        except (httpx.TransportError, OSError) as error:
            # A tunnel accepts every connection, and closes it if the port cannot be reached. Its failure may be that
            # of another connection, so it does not prove that a change was never sent.
            failure = route.tunnel.last_error if route.tunnel else None
            may_have_changed = changing and not isinstance(error, _NOT_CONNECTED)
            if failure is earlier_failure or may_have_changed:
                raise
            raise httpx.ConnectError(str(failure)) from failure
        if route == self.route and route != self._working:
            self._working = route
            self._wait_until = None
            if route.tunnel is None:
                self.cancel_search()
                self._direct_path = self._present_path()
        return answer

    def _start_search(self, interval: float) -> None:
        is_running = self._search is not None and not self._search.done()
        if self._find is not None and not is_running and time.monotonic() >= self._searched_at + interval:
            name = f"find a route to {self.service} on {self.node}"
            self._search = asyncio.create_task(self._update_route(self._find), name=name)

    async def _update_route(self, find: FindRoute) -> None:
        try:
            self.route = await find(self)
        except Exception:  # the requests go on, and report the service as unreachable
            log.exception("the search for a route to %s on %s has failed", self.service, self.node)
            self.route = Route(self.address)
        self._searched_at = time.monotonic()
