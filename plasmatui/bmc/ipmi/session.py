"""One RMCP+ session with a BMC: commands, their repetition, serial console, and the end (IPMI 2.0, section 6.12)."""

from __future__ import annotations

import asyncio
import logging
import math
import random
import struct
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from plasmatui.bmc.ipmi import packets
from plasmatui.bmc.ipmi.handshake import Logon
from plasmatui.bmc.ipmi.packets import Answer
from plasmatui.bmc.ipmi.rmcp import APP, BUSY, CHASSIS, INVALID_COMMAND, USER, LogonError, Reply, SessionLostError
from plasmatui.bmc.ipmi.sockets import Sockaddr, channels
from plasmatui.model.quirks import TEMPORARY_CODES, TIMED_OUT_CODE

log = logging.getLogger(__name__)

SILENCE_LIMIT = 3.3
"""Seconds without any answer after which a BMC counts as unreachable."""
LOGON_LIMIT = 30.0
"""Seconds for a complete login to a BMC that answers slowly (RAKP on a small processor) or over a lossy network."""
CLOSE_LIMIT = 1.0

DEVICE_ID, _SET_PRIVILEGE, CLOSE_SESSION, SESSION_INFO = 0x01, 0x3B, 0x3C, 0x3D
_CHASSIS_STATUS: Final = 0x01
_FOR_EVERY_USER: Final = frozenset({(CHASSIS, _CHASSIS_STATUS), (APP, SESSION_INFO), (APP, DEVICE_ID)})
"""Commands that need no more than the level with which each session begins. Reading the power is one of them."""
_LATE_PACKETS: Final = 16
"""How far behind the newest packet an answer may be: networks change the order (section 6.12.13)."""

_FIRST_WAIT, _RAKP_WAIT, _WAIT_GROWTH = 0.5, 1.5, 1.4
"""Seconds until the first repetition (at random up to twice as long), the same for RAKP, which takes a small BMC a
second, and the factor for each further one."""
_PROBE_WAIT: Final = 0.35
"""Seconds between two tests whether a power command was lost."""
_SPARE: Final = 1.5
"""Factor for the wait during the login, relative to the BMC's last response time. A BMC that needs seconds per
answer would otherwise get a new request before it can reply, and each request invalidates the one before."""


@dataclass(slots=True)
class _Request:
    """The command that waits for its answer."""

    netfn: int
    command: int
    number: int
    message: bytes
    answer: asyncio.Future[Reply]
    until: float
    repeat_until: float
    bridged: bool
    again: bool = False
    probe: int | None = None  # number of the harmless command that tests whether this one was lost


class Session:
    """A session, created by `log_on`. It supports one `exchange` at a time; the owner must ensure this with a lock.

    Attributes:
        id: the BMC's number for this session.
        privilege: the level that it has now. It is raised before the first command that needs more.
        heard_at: time of the BMC's last packet; 0 if there was none.
        answered_at: time of its last answer to a command or to the login.
        sol_handler: receives the payloads of the serial console.
    """

    def __init__(self, family: int, peer: Sockaddr, logon: Logon, timeout: float = 0.0) -> None:
        self._loop = asyncio.get_running_loop()
        self._logon = logon
        self._silence_limit = timeout or SILENCE_LIMIT
        self._slow_limit = max(LOGON_LIMIT, 3 * timeout)
        self.id = 0
        self.privilege = USER
        self.heard_at = self.answered_at = 0.0
        self.sol_handler: Callable[[bytes], None] | None = None
        self._up = self._ended = False
        self._opened: asyncio.Future[None] = self._loop.create_future()
        self._request: _Request | None = None
        self._number = 0
        self._sent = 0  # sequence number of the last packet
        self._received: int | None = None  # the same of the BMC's newest one
        self._send_error: OSError | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._due = 0.0
        self._wait = _first_wait()
        self._began = self._asked_at = self._loop.time()
        self._peer = peer
        self._channels = channels()
        self._channel = self._channels.join(self, family, peer)
        self.local_port = self._channel.port
        self._send_logon(logon.open())

    # --- for the owner -------------------------------------------------------------------------------------------

    @property
    def up(self) -> bool:
        return self._up

    @property
    def suite(self) -> int:
        return self._logon.suite

    async def wait_logon(self) -> None:
        """Wait until the session is open.

        Raises:
            LogonError: the login failed; the session is dropped.
        """
        try:
            await self._opened
        except BaseException:
            self.drop("logon failed")
            raise

    async def exchange(
        self,
        netfn: int,
        command: int,
        data: bytes = b"",
        *,
        limit: float,
        lun: int = 0,
        bridge: dict[str, int] | None = None,
        repeat: float = math.inf,
    ) -> Reply:
        """Send a command and wait for its answer. With `repeat`, it is retransmitted for at most so many seconds,
        and only once a later command has been answered: a BMC that is merely slow would carry out every copy.

        Raises:
            TimeoutError: no answer within `limit` seconds.
            SessionLostError: the session has ended.
        """
        if (netfn, command) not in _FOR_EVERY_USER and not await self.raise_privilege(limit):
            return Reply(BUSY, b"")
        reply = await self._ask(netfn, command, data, limit, lun, bridge, repeat)
        if reply.code and self.privilege < self._logon.privilege:  # this BMC may want more
            if not await self.raise_privilege(limit):
                return Reply(BUSY, b"")
            reply = await self._ask(netfn, command, data, limit, lun, bridge, repeat)
        return reply

    async def raise_privilege(self, limit: float) -> bool:
        """Set the level that was asked for in the login, or the highest one below that the BMC grants. Return False if
        the BMC is busy, which says nothing about the level."""
        wanted = self._logon.privilege
        while self.privilege < wanted:
            reply = await self._ask(APP, _SET_PRIVILEGE, bytes([wanted]), limit)
            if reply.code == 0:
                self.privilege = wanted
            elif reply.code in TEMPORARY_CODES or reply.code == TIMED_OUT_CODE:
                return False
            else:
                # Most return 0x80 or 0x81 for a level that is too high, some another code. A BMC without this
                # command leaves the session at its first level.
                wanted = USER if reply.code in INVALID_COMMAND else wanted - 1
        self._logon.privilege = wanted
        return True

    def send_sol(self, payload: bytes, *, encrypted: bool = True) -> None:
        """Send one SOL payload at once, without waiting for a running command and without retransmission."""
        if self._up:
            self._send(packets.SOL, payload, encrypted=encrypted)

    def interrupt(self) -> None:
        """Raise `SessionLostError` in a running `exchange`. The session stays open."""
        self._fail(SessionLostError("the session is being closed"))

    async def close(self) -> bool:
        """Log out, to free the session's slot on the BMC. Return whether the BMC answered. Raises only cancellation."""
        try:
            if self._up:
                await self._ask(APP, CLOSE_SESSION, struct.pack("<I", self.id), CLOSE_LIMIT)
                return True
        except (TimeoutError, SessionLostError):
            log.debug("session with %s ended without an answer", self._peer[0])
        finally:
            self.drop("closed")
        return False

    def drop(self, why: str) -> None:
        """End the session without telling the BMC, because it is lost or the login failed."""
        if self._ended:
            return
        self._ended, self._up = True, False
        self.sol_handler = None
        if self._timer is not None:
            self._timer.cancel()
        self._channels.leave(self._channel, self, self._peer)
        self._fail(SessionLostError(why))
        if not self._opened.done():
            self._opened.set_exception(LogonError("bmc-unreachable", why))
        if not self._opened.cancelled():
            self._opened.exception()  # marks it as retrieved: its caller may be gone

    # --- login ---------------------------------------------------------------------------------------------------

    def _send_logon(self, packet: bytes) -> None:
        self._transmit(packet)
        self._wake_after(self._wait, self._logon_limit)

    @property
    def _logon_limit(self) -> float:
        return self._began + (self._slow_limit if self.heard_at else self._silence_limit)

    def _answer_to_logon(self, data: bytes) -> None:
        found = packets.read_plain(data)
        if found is None or self._opened.done():
            return
        self.heard_at = now = self._loop.time()
        self._wait = max(self._wait, (now - self._asked_at) * _SPARE)
        try:
            packet = self._logon.answer(*found)
        except LogonError as error:
            self._opened.set_exception(error)
            return
        if self._logon.seal is not None:
            self.id, self._up, self.answered_at = self._logon.bmc_id, True, now
            self._opened.set_result(None)
        elif packet is not None:
            if not self._logon.opening:
                self._wait = max(self._wait, _RAKP_WAIT)
            self._asked_at = now
            self._send_logon(packet)

    def _repeat_logon(self) -> None:
        if self._loop.time() >= self._logon_limit:
            self._opened.set_exception(self._no_answer())
            return
        self._wait *= _WAIT_GROWTH
        if not self._logon.opening:
            self._asked_at = self._loop.time()  # else it is unknown which request is answered: count from the first
        self._send_logon(self._logon.again(bool(self.heard_at)))

    def _no_answer(self) -> LogonError:
        if self._send_error is not None:
            return LogonError("bmc-unreachable", f"cannot be reached: {self._send_error.strerror}")
        if self.heard_at:
            ignored = f". plasmatui offered the cipher suites {self._logon.suites}. The BMC may speak IPMI 1.5 only"
            why = ignored if self._logon.opening else ""
            slow = f"began the logon, which timed out after {self._slow_limit:g} s"
            return LogonError("bmc-unreachable", f"{slow}{why}", unclear=True)
        return LogonError("bmc-unreachable", f"no answer within {self._silence_limit:g} s")

    # --- packets -------------------------------------------------------------------------------------------------

    def packet_received(self, data: bytes) -> None:
        """Process a packet from this BMC's address, which may be forged."""
        if not self._up:
            self._answer_to_logon(data)
            return
        assert self._logon.seal is not None
        found = self._logon.seal.unpack(data)
        if found is None:
            return
        kind, sequence, payload = found
        behind = 0 if self._received is None else (self._received - sequence) & 0xFFFFFFFF
        if behind > 0x7FFFFFFF or self._received is None:
            self._received = sequence
        elif behind > (_LATE_PACKETS if kind == packets.MESSAGE else 0):
            return
        self.heard_at = self._loop.time()
        if kind == packets.SOL and self.sol_handler is not None:
            self.sol_handler(payload)
        elif kind == packets.MESSAGE and (answer := packets.read_answer(payload)) is not None:
            self.answered_at = self.heard_at
            self._answered(answer)

    def _answered(self, answer: Answer) -> None:
        request = self._request
        if request is None or request.answer.done():
            return
        if request.probe is not None and answer.fits(APP, DEVICE_ID, request.probe):
            request.probe = None
            self._resend(request)
            return
        if request.bridged and answer.number == request.number and answer.passed_on is not None:
            if answer.passed_on:
                return  # the receiver's own answer follows
        elif not answer.fits(request.netfn, request.command, request.number):
            return
        request.answer.set_result(Reply(answer.code, answer.data, request.again))

    async def _ask(
        self,
        netfn: int,
        command: int,
        data: bytes,
        limit: float,
        lun: int = 0,
        bridge: dict[str, int] | None = None,
        repeat: float = math.inf,
    ) -> Reply:
        if not self._up:
            raise SessionLostError("the session has ended")
        # A late answer to an earlier command must not be mistaken for the answer to this one.
        self._number = (self._number + 1) & 0x3F
        message = packets.request(netfn, command, self._number, data, lun=lun, bridge=bridge)
        now, answer = self._loop.time(), self._loop.create_future()
        request = _Request(
            netfn, command, self._number, message, answer, now + limit, now + repeat, bridged=bool(bridge)
        )
        self._request, self._wait = request, _first_wait() if repeat == math.inf else _PROBE_WAIT
        self._send(packets.MESSAGE, message)
        self._wake_after(self._wait, request.until)
        try:
            return await request.answer
        finally:
            self._request = None
            if self._timer is not None:  # it would wake the engine for nothing
                self._timer.cancel()
                self._timer = None

    def _repeat(self, request: _Request) -> None:
        now = self._loop.time()
        if now >= request.until:
            self._fail(TimeoutError())
            return
        if request.repeat_until == math.inf:
            self._resend(request)
            self._wait *= _WAIT_GROWTH
        elif now < request.repeat_until:
            request.probe = self._number = (self._number + 1) & 0x3F
            self._send(packets.MESSAGE, packets.request(APP, DEVICE_ID, request.probe, b""))
        else:
            self._wait = math.inf
        self._wake_after(self._wait, request.until)

    def _resend(self, request: _Request) -> None:
        if self._loop.time() < request.repeat_until:
            request.again = True
            self._send(packets.MESSAGE, request.message)

    def _fail(self, error: Exception) -> None:
        if self._request is not None and not self._request.answer.done():
            self._request.answer.set_exception(error)

    def _send(self, kind: int, payload: bytes, *, encrypted: bool = True) -> None:
        assert self._logon.seal is not None
        self._sent = self._sent % 0xFFFFFFFF + 1
        self._transmit(self._logon.seal.pack(kind, self._sent, payload, encrypted=encrypted))

    def _transmit(self, packet: bytes) -> None:
        self._send_error = self._channel.send(packet, self._peer)

    # --- the timer -----------------------------------------------------------------------------------------------

    def _wake_after(self, seconds: float, latest: float) -> None:
        """Act if there is no answer in `seconds`, or at the time `latest`. There is one timer, which is started again
        when it fires too early."""
        self._due = min(self._loop.time() + seconds, latest)
        if self._timer is not None and self._timer.when() > self._due:
            self._timer.cancel()
            self._timer = None
        if self._timer is None:
            self._timer = self._loop.call_at(self._due, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        if self._up and self._request is None:
            return
        if self._loop.time() < self._due:
            self._timer = self._loop.call_at(self._due, self._on_timer)
        elif self._request is not None:
            self._repeat(self._request)
        elif not self._opened.done():
            self._repeat_logon()


async def log_on(family: int, peer: Sockaddr, logon: Logon, timeout: float = 0.0) -> Session:
    """Open a session with the BMC at `peer`. `timeout`: seconds for one answer, if not the usual ones.

    Raises:
        LogonError: "bmc-auth", "bmc-session-limit", "bmc-unreachable" or "unsupported".
    """
    session = Session(family, peer, logon, timeout)
    await session.wait_logon()
    return session


def _first_wait() -> float:
    return _FIRST_WAIT * (1 + random.random())  # noqa: S311 - spreads repetitions
