"""The IPMI 2.0 driver: one session per BMC carries commands and the serial console."""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import math
import socket
import time
from collections.abc import AsyncIterator, Callable
from typing import Final

from plasmatui.bmc.controller import BmcError, BmcTarget, Console
from plasmatui.bmc.ipmi.handshake import Logon
from plasmatui.bmc.ipmi.keepalive import KeepAlive
from plasmatui.bmc.ipmi.requests import PORT, IpmiRequests
from plasmatui.bmc.ipmi.rmcp import (
    APP,
    LogonError,
    Reply,
    SessionLostError,
)
from plasmatui.bmc.ipmi.session import DEVICE_ID, Session, log_on
from plasmatui.bmc.ipmi.sockets import Sockaddr
from plasmatui.bmc.ipmi.sol import SolConsole
from plasmatui.bmc.ipmi.stale_session import Leftover
from plasmatui.model.quirks import OPEN_SESSION_LEVEL
from plasmatui.trace import traced
from plasmatui.trace.recording import Record

COMMAND_LIMIT: Final = 6.0
"""Seconds for one command with its retransmissions, unless the inventory sets `timeout`. A timeout is not final: the
session is kept, and `retries.py` decides what is sent again."""
SESSION_TIMEOUT: Final = 63.0
"""Seconds without a packet after which a BMC has ended a session (IPMI 2.0, section 6.12.15: 60 s, give or take 3).
Until then it may only be away: a BMC that shares the machine's network port loses its link at each reset."""
PROBE_LIMIT: Final = 2.5
"""Seconds that an unresponsive session gets to answer once a new login has shown that the BMC is there."""
LOOKUP_LIMIT: Final = 5.0
CLOSE_LIMIT: Final = 3.0
ADDRESSES_TRIED: Final = 2
_SECOND_OPINION: Final = "; if other IPMI tools work with it, try driver: pyghmi"


class IpmiController(IpmiRequests):
    """A `Controller` over RMCP+. Also usable alone: a Redfish driver may use one for the serial console."""

    def __init__(self, target: BmcTarget) -> None:
        super().__init__(target)
        self._lock = asyncio.Lock()
        self._session: Session | None = None
        self._silent_at = 0.0  # when a command of this session last timed out
        self._keep_alive: KeepAlive | None = None
        self._console: SolConsole | None = None
        self._leftover = Leftover()
        self._failed: BmcError | None = None
        self._failed_at = 0.0
        self._closings = 0
        self._open_with_level = OPEN_SESSION_LEVEL.applies(target.quirks)

    # --- session -------------------------------------------------------------------------------------------------

    @property
    def session(self) -> Session | None:
        """The open session, if any."""
        return self._session if self._session is not None and self._session.up else None

    @property
    def _privilege(self) -> int:
        return self._session.privilege if self._session is not None else self._level

    async def connect(self) -> None:
        async with self._turn():
            await self._ensure()

    async def command(
        self,
        netfn: int,
        command: int,
        data: bytes = b"",
        *,
        limit: float | None = None,
        lun: int = 0,
        bridge: dict[str, int] | None = None,
        repeat: float = math.inf,
    ) -> Reply:
        """Send one IPMI command and return its answer, whatever the completion code. Open a session if there is
        none. Without an answer, the command is sent again for at most `repeat` seconds.

        Raises:
            BmcError: the BMC cannot be reached, refuses the login, or lost the session ("bmc-reset": it is open again,
                and it is unknown whether the command took effect).
        """
        limit = limit or self.target.timeout or COMMAND_LIMIT
        async with self._turn():
            session = await self._ensure()
            with traced.ipmi(self.target.node, netfn, command, data) as record:
                try:
                    reply = await session.exchange(
                        netfn, command, data, limit=limit, lun=lun, bridge=bridge, repeat=repeat
                    )
                except SessionLostError as error:
                    raise self.error("bmc-reset", f"session lost: {error}") from error
                except TimeoutError:
                    raise await self._silent(session, limit) from None
                record.answered(reply.code, reply.data)
            return reply

    @contextlib.asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Let one caller at a time in. If the BMC fails or the controller is closed during the wait, raise that
        error."""
        asked, closings = time.monotonic(), self._closings
        async with self._lock:
            if self._closings != closings:
                raise self._closing()
            if self._failed is not None and self._failed_at > asked:
                raise self._failed
            yield

    def _closing(self) -> BmcError:
        return self.error("bmc-unreachable", "was not asked, because its session is being closed")

    async def close(self) -> None:
        self._closings += 1
        if self._keep_alive is not None:
            self._keep_alive.stop()
        console, self._console = self._console, None
        if console is not None:
            await console.end("bmc-reset", self.error("", "closed: the session is ended").message)
        if self._session is not None:
            self._session.interrupt()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(CLOSE_LIMIT), self._lock:
                session, self._session = self._session, None
                if session is not None and not await session.close():
                    self._leftover.remember(session)

    async def _ensure(self) -> Session:
        """Return a session that works. One that has stopped answering is kept, with its console, until a new login
        works and it still does not answer."""
        old = self.session
        if old is not None and old.heard_at > self._silent_at:
            return old
        if old is None or asyncio.get_running_loop().time() > old.answered_at + SESSION_TIMEOUT:
            self._lost("the session was lost")
            old = None
        try:
            with traced.login("ipmi", self.target.node) as record:
                session = await self._log_on(record)
        except BmcError as error:
            if old is not None and error.id != "bmc-unreachable":  # the BMC is there, perhaps without a free session
                if await _answers(old):
                    return old
                self._lost("the session was lost")
            self._failed, self._failed_at = error, time.monotonic()
            raise
        try:
            alive = old is not None and await _answers(old)
        except asyncio.CancelledError:
            session.drop("cancelled")
            raise
        if old is not None and alive:
            await session.close()
            return old
        self._lost("the session was lost")
        self._session = session
        self._keep_alive = KeepAlive(session, lambda: self.command(APP, DEVICE_ID), self.target.node)
        await self._leftover.end(session)
        return session

    async def _log_on(self, record: Record) -> Session:
        user, password, kg = await self._credentials()
        suites = (17, 3) if self.target.cipher_suite is None else (self.target.cipher_suite,)
        failed: LogonError | None = None
        closings = self._closings
        for family, peer in await self._resolve():
            logon = Logon(user, password, suites, self._level, kg, open_with_level=self._open_with_level)
            try:
                session = await log_on(family, peer, logon, self.target.timeout)
            except LogonError as error:
                failed = error
                if error.id != "bmc-unreachable":
                    break
                continue
            finally:
                record.stages += tuple(logon.stages)
            if self._closings != closings:
                await session.close()
                raise self._closing()
            self._open_with_level = logon.open_with_level
            return session
        assert failed is not None
        raise self.error(failed.id, f"{failed}{_SECOND_OPINION if failed.unclear else ''}") from failed

    async def _silent(self, silent: Session, limit: float) -> BmcError:
        """Return why a command got no answer. A new login shows whether the session was lost or the BMC is dead."""
        self._silent_at = asyncio.get_running_loop().time()
        try:
            session = await self._ensure()
            with contextlib.suppress(TimeoutError, SessionLostError):
                await session.raise_privilege(limit)  # in case it answers nothing at the level of a new session
        except BmcError as error:
            return error
        how = "it answers again" if session is silent else "the session was lost, and has been opened again"
        return self.error("bmc-reset", f"did not answer for {limit:g} s: {how}")

    def _lost(self, why: str) -> None:
        session, self._session = self._session, None
        if session is not None:
            session.drop(why)
            self._leftover.remember(session)
        console, self._console = self._console, None
        if console is not None:
            console.down("bmc-reset", self.error("bmc-reset", why).message)

    async def _resolve(self) -> list[tuple[int, Sockaddr]]:
        """Return the BMC's addresses. Numeric ones need no name lookup."""
        address, port = self.target.address, self.target.port or PORT
        try:
            numeric = ipaddress.ip_address(address)
        except ValueError:
            return await self._look_up(address, port)
        if numeric.version == 4:
            return [(socket.AF_INET, (str(numeric), port))]
        try:
            # Needed for the scope in fe80::1%eth0; sends no DNS query.
            found = socket.getaddrinfo(address, port, type=socket.SOCK_DGRAM, flags=socket.AI_NUMERICHOST)
        except OSError as error:
            raise self.error("bmc-unreachable", f"is not a usable address: {error.strerror or error}") from error
        return [(found[0][0], found[0][4])]

    async def _look_up(self, name: str, port: int) -> list[tuple[int, Sockaddr]]:
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(LOOKUP_LIMIT):
                found = await loop.getaddrinfo(name, port, type=socket.SOCK_DGRAM)
        except TimeoutError:
            raise self.error(
                "bmc-unreachable", f"is not found: no name server answered in {LOOKUP_LIMIT:g} s"
            ) from None
        except OSError as error:
            raise self.error("bmc-unreachable", f"is not found: {error.strerror or error}") from error
        return [(family, peer) for family, _, _, _, peer in found[:ADDRESSES_TRIED]]

    async def open_console(
        self, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None], *, takeover: bool
    ) -> Console:
        if self._console is not None:
            await self._console.close()
        console = SolConsole(self, on_data, on_down)
        await console.open(takeover=takeover)
        self._console = console
        return console


async def _answers(session: Session) -> bool:
    try:
        await session.exchange(APP, DEVICE_ID, limit=PROBE_LIMIT)
    except (TimeoutError, SessionLostError):
        return False
    return True
