"""One BMC of the fleet: keeps its session, polls the power, counts failures, and decides when to retry."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

import msgspec

from plasmatui.bmc.controller import Backoff, BmcError, BmcTarget, Controller
from plasmatui.bmc.retries import relogin_pause, retried
from plasmatui.bmc.wakeup import Alarm
from plasmatui.model.event import BmcChanged, Event, Payload, PowerSeen
from plasmatui.model.findings import FINDINGS
from plasmatui.model.node import BmcState
from plasmatui.model.words import BmcStatus, Power, PowerAction
from plasmatui.text import clean_line
from plasmatui.trace import surprises

log = logging.getLogger(__name__)

REFUSED = frozenset({"bmc-auth", "bmc-login", "bmc-old-tls", "certificate-untrusted"})
"""Errors after which an automatic retry would be harmful (a locked account) or useless. Only a password that has
worked is tried again, rarely."""
_ANSWERS = frozenset({"rejected", "unsupported"})
"""Errors of a BMC that answers but does not support what a login needs."""
BROKEN = REFUSED | {"bmc-unreachable", "bmc-session-limit", "bmc-reset"}
"""Errors that mean that the BMC does not work, whatever the request was. A slow reading does not."""

_EXPECTED = {
    PowerAction.ON: (Power.ON,),
    PowerAction.OFF: (Power.OFF,),
    PowerAction.SOFT: (Power.OFF,),
    PowerAction.CYCLE: (Power.OFF, Power.ON),
    PowerAction.RESET: (Power.OFF, Power.ON),  # if the driver replaces it by these
}

_SMOOTHING = 0.25
_NOTABLE_MS = 20.0


@dataclass(frozen=True)
class FleetOptions:
    """Intervals and limits of the fleet, in seconds.

    Attributes:
        period: between two polls of a BMC, longer in large fleets. The polls of all BMCs are spread over it.
        longest_ipmi: the most that this grows to over IPMI: an idle session would need a keep-alive as well.
        together: polls that are due within so many seconds are made at once: to wake up costs more than a poll.
        rare: between two polls if each starts a program or needs a login, which many BMCs write to their logs.
        fast: between two polls while a caller waits for a power change.
        logons: number of BMCs to log in to at once. slow_logon: a login that takes longer does not count any more: it
            waits for its BMC, and must not hold back others.
        logon_spacing: between two first logins.
        attribution: how long after a power command a power change counts as its effect.
        close_limit: for closing all sessions.
        steady: how long a BMC must have answered before its failures are forgotten. So an unstable BMC is retried
            less and less often, and does not fill the journal.
        booting_pause: longest pause between two logins within `attribution` of a power command. A BMC that shares the
            machine's network port is away while the machine starts, and its console is needed most then.
        busy: how long a poll is repeated while the BMC answers "not now".
    """

    period: float = 5.0
    longest_ipmi: float = 14.5
    together: float = 0.5
    rare: float = 60.0
    fast: float = 0.5
    logons: int = 256
    slow_logon: float = 1.0
    logon_spacing: float = 0.0015
    attribution: float = 300.0
    close_limit: float = 5.0
    steady: float = 60.0
    booting_pause: float = 2.0
    busy: float = 10.0
    backoff: Backoff = field(default_factory=Backoff)


@dataclass(frozen=True)
class Clock:
    """Wall time (Unix seconds) and monotonic seconds."""

    wall: Callable[[], float]
    mono: Callable[[], float]


@dataclass(frozen=True)
class Reading:
    """A power state, and the monotonic time at which the BMC was queried."""

    power: Power
    asked: float


@dataclass(frozen=True)
class _Order:
    by: str
    expected: tuple[Power, ...]
    until: float


def _finding(id_: str) -> str:
    if id_ in FINDINGS:
        return id_
    return "bmc-unusable" if id_ in _ANSWERS else "bmc-unreachable"


class Member:
    """One BMC's state, and the task that keeps it up to date."""

    def __init__(
        self,
        target: BmcTarget,
        controller: Controller,
        emit: Callable[[Event], None],
        options: FleetOptions,
        clock: Clock,
        logons: asyncio.Semaphore,
    ) -> None:
        self.target = target
        self.controller = controller
        self.state = BmcState(since=clock.wall())
        self.reading = Reading(Power.UNKNOWN, 0.0)
        self.waiting_for_power = 0  # number of callers that wait for a change
        self.background: asyncio.Task[object] | None = None  # a reading that gives way to every other call
        self.paused_until = 0.0  # monotonic; no polls and no logins, because its password is being changed
        self._emit_event = emit
        self._options = options
        self._clock = clock
        self._logons = logons
        self._retry_at = 0.0  # monotonic
        self._failures = 0
        self._refusals: int | None = None  # of a password since it last worked; None if it never did
        self._booting_until = 0.0
        self._up_since = 0.0  # monotonic
        self._error: BmcError | None = None
        self._order: _Order | None = None
        self._soon_until = 0.0
        self._latency = 0.0  # milliseconds, smoothed
        self._wake = Alarm()
        self._watchers: set[asyncio.Future[None]] = set()
        self._task: asyncio.Task[None] | None = None
        self._closed = False

    @property
    def node(self) -> str:
        return self.target.node

    @property
    def up(self) -> bool:
        return self.state.status is BmcStatus.UP

    def start(self, delay: float, phase: float) -> None:
        """Start after `delay` seconds. Later polls are made at `phase` within each period."""
        self._task = asyncio.create_task(self._run(delay, phase), name=f"bmc {self.node}")

    async def stop(self) -> None:
        """Stop the task and close the session. Never raises."""
        self._closed = True
        self._notify()
        task, self._task = self._task, None
        if task is not None:
            task.cancel()
            await asyncio.wait({task})
        await self.controller.close()

    # --- the breaker ---------------------------------------------------------------------------------------------

    def obstacle(self) -> BmcError | None:
        """Return why the BMC cannot be used now, or None if a call is worth a try. It is worth a try if the BMC has
        only lost a session, as after its restart: only the polls pause for that."""
        error = self._standing()
        return None if error is None or error.id == "bmc-reset" else error

    def _standing(self) -> BmcError | None:
        if self._error is None or self.up:
            return None
        if self.state.status is BmcStatus.REFUSED:
            return self._error
        return self._error if self._clock.mono() < self._retry_at else None

    def retry(self) -> None:
        """Forget the failures and retry now, even if the BMC refused the login."""
        if not self.up:
            self._error = None
            self._retry_at = 0.0
            self._failures = 0
            self._change(status=BmcStatus.CONNECTING, finding="", message="", retry_at=0.0, failures=0, sessions=False)
        self._wake.set()

    def failed(self, error: BmcError, *, poll: bool = False) -> None:
        """Record that a call, a poll or its login failed. Errors that do not mean that the BMC is broken change
        nothing. An outage counts once."""
        surprises.bmc_failed(self.node, error.message)
        if self._closed or self._standing() is not None or not (poll or error.id in BROKEN):
            return
        now = self._clock.mono()
        if self.up and now - self._up_since >= self._options.steady:
            self._failures = 0
        self._failures += 1
        refused = error.id in REFUSED
        pause = self._pause(error)
        self._error = error
        self._retry_at = math.inf if pause is None else now + pause
        self.reading = Reading(Power.UNKNOWN, self.reading.asked)
        self._change(
            status=BmcStatus.REFUSED if refused else BmcStatus.WAITING,
            finding=_finding(error.id),
            message=clean_line(error.message),
            retry_at=0.0 if pause is None else self._clock.wall() + pause,
            failures=self._failures,
            sessions=False,
        )
        self._wake.set()

    def _pause(self, error: BmcError) -> float | None:
        """Return the seconds until the next attempt after this error, or None if only a user may start one."""
        if error.id == "bmc-auth" and self._refusals is not None:
            self._refusals += 1
            return relogin_pause(self._refusals)
        if error.id in REFUSED:
            return None
        pause = self._options.backoff.pause(self._failures, error.id)
        booting = error.lost and self._clock.mono() < self._booting_until
        return min(pause, self._options.booting_pause) if booting else pause

    def answers(self) -> None:
        """Record that the BMC answered a call after a failure."""
        if not self._closed and not self.up:
            self._is_up(self._latency)

    # --- power ---------------------------------------------------------------------------------------------------

    def ordered(self, action: PowerAction, by: str) -> None:
        """Record that a power command is about to be sent, so that the power changes it causes are attributed to
        `by`."""
        self._booting_until = self._clock.mono() + self._options.attribution
        self._order = _Order(by, _EXPECTED[action], self._booting_until)

    def not_ordered(self) -> None:
        """Record that the power command failed."""
        self._order = None

    def saw(self, power: Power, asked: float) -> None:
        """Record the power state that the BMC reported to a query made at monotonic time `asked`."""
        if asked < self.reading.asked:
            return
        changed = power is not self.reading.power
        self.reading = Reading(power, asked)
        if changed:
            self._emit(PowerSeen(power, by=self._by(power)))
        self._notify()

    def _by(self, power: Power) -> str:
        order = self._order
        if order is None or self._clock.mono() > order.until or power not in order.expected:
            return ""
        if order.expected[-1] is power:
            self._order = None
        return order.by

    def poll_soon(self, seconds: float) -> None:
        """Poll fast for this many seconds."""
        self._soon_until = max(self._soon_until, self._clock.mono() + seconds)
        self._wake.set()

    async def changed(self) -> None:
        """Wait for the next reading, or for a change in whether the BMC works."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._watchers.add(future)
        try:
            await future
        finally:
            self._watchers.discard(future)

    # --- the task ------------------------------------------------------------------------------------------------

    async def _run(self, delay: float, phase: float) -> None:
        await self._sleep(delay)
        while True:
            self._wake.clear()
            await self._round()
            await self._sleep(self._until_next(phase))

    async def _round(self) -> None:
        if self.state.status is BmcStatus.REFUSED and self._clock.mono() >= self._retry_at:
            self._error = None
        if self._standing() is not None or self._clock.mono() < self.paused_until:
            return
        try:
            if self.up or await self._log_on():
                await self._poll()
        except BmcError as error:
            if error.id in BROKEN or error.id == "timeout":
                self.failed(error, poll=True)
            else:
                self._power_unknown(error)
        # A bug in a driver must not end this task: it is logged, and the BMC is tried again later.
        except Exception as error:
            log.exception("%s: BMC driver failed", self.node)
            why = f"{self.node}: internal error in the BMC driver: {type(error).__name__}"
            self.failed(BmcError("timeout", why), poll=True)

    async def _log_on(self) -> bool:
        """Open a session. Return whether that worked."""
        if self.state.status is BmcStatus.UNKNOWN:
            self._change(status=BmcStatus.CONNECTING)
        await self._logons.acquire()
        try:
            with contextlib.ExitStack() as place:
                place.callback(self._logons.release)
                slow = asyncio.get_running_loop().call_later(self._options.slow_logon, place.close)
                place.callback(slow.cancel)
                await self.controller.connect()
        except BmcError as error:
            self.failed(error, poll=True)
            return False
        self._error = None
        return True

    async def _poll(self) -> None:
        asked = 0.0

        def ask() -> Awaitable[Power]:
            nonlocal asked
            asked = self._clock.mono()
            return self.controller.power()

        power = await retried(ask, self._options.busy)
        self._is_up((self._clock.mono() - asked) * 1000)
        self.saw(power, asked)

    def _power_unknown(self, error: BmcError) -> None:
        """Record that the BMC answers but does not report its power."""
        surprises.bmc_failed(self.node, error.message)
        self._is_up(self._latency)
        self._change(message=clean_line(error.message))
        self.saw(Power.UNKNOWN, self._clock.mono())

    def _is_up(self, latency: float) -> None:
        self._error = None
        self._refusals = 0
        if not self.up:
            self._latency = latency
            self._up_since = self._clock.mono()
        self._latency += (latency - self._latency) * _SMOOTHING
        told = self.state.latency_ms
        # Report only large and lasting changes: twice or half, and more than a busy engine adds.
        changed = abs(self._latency - told) > _NOTABLE_MS and not told / 2 < self._latency < told * 2
        self._change(
            status=BmcStatus.UP,
            finding="",
            message="",
            retry_at=0.0,
            failures=0,
            latency_ms=round(self._latency, 1) if changed or not self.up else told,
            sessions=True,
        )

    def _until_next(self, phase: float) -> float | None:
        """Return the seconds until the next poll, or None if only a user can start one."""
        now = self._clock.mono()
        if now < self.paused_until:
            return self._options.period
        if not self.up:
            return None if self._retry_at == math.inf else max(0.0, self._retry_at - now)
        if self.waiting_for_power or now < self._soon_until:
            return self._options.fast
        period = self._options.rare if self.target.dear else self._options.period
        if self.target.driver == "ipmi" and not self.target.dear:
            period = min(period, self._options.longest_ipmi)
        return period - (now - phase) % period

    async def _sleep(self, seconds: float | None) -> None:
        """Sleep; `_wake` ends it early."""
        timer = None if seconds is None else asyncio.get_running_loop().call_later(seconds, self._wake.set)
        try:
            await self._wake.wait()
        finally:
            if timer is not None:
                timer.cancel()

    # --- reporting -----------------------------------------------------------------------------------------------

    def _change(self, **fields: object) -> None:
        state = msgspec.structs.replace(self.state, **fields)
        if state == self.state:
            return
        if state.status is not self.state.status:
            state = msgspec.structs.replace(state, since=self._clock.wall())
        self.state = state
        self._emit(BmcChanged(state))
        self._notify()

    def _emit(self, payload: Payload) -> None:
        if not self._closed:
            self._emit_event(Event(self.node, self.target.driver, payload, self._clock.wall(), self._clock.mono()))

    def _notify(self) -> None:
        for future in self._watchers:
            if not future.done():
                future.set_result(None)
