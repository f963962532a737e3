"""Keeps the requested serial consoles open, whatever their source. Never takes over another client's console
unasked."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from typing import Final, Protocol

import msgspec

from plasmatui.bmc.controller import Backoff, BmcError, Console
from plasmatui.bmc.fleet import Fleet
from plasmatui.bmc.wakeup import Alarm
from plasmatui.model.event import ConsoleChanged, Event
from plasmatui.model.node import ConsoleState
from plasmatui.model.words import BmcStatus, ConsoleStatus, Power
from plasmatui.text import clean_line

log = logging.getLogger(__name__)

HELD_PAUSE: Final = 15.0
"""Seconds between two checks whether another client has released the console."""
UNAVAILABLE_PAUSE: Final = 60.0
"""Seconds between two checks whether the console has been enabled on the BMC."""
STEADY: Final = 30.0
"""Seconds that a console must stay open before its earlier failures are forgotten."""
CLOSE_LIMIT: Final = 4.0
_OFF: Final = "machine-off"
"""Id of an error that lasts until the machine is switched on. `Line.ready` waits for that."""
_OWN_FINDINGS: Final = frozenset({"sol-in-use", "console-silent"})


class Line(Protocol):
    """The source of one node's serial console. Reopening, recording and sharing are the same for all sources."""

    async def ready(self, waits: Callable[[str], None]) -> None:
        """Return when an attempt to open the console makes sense. `waits` is called with the reason for waiting."""

    async def open(
        self, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None], *, takeover: bool
    ) -> Console:
        """Open the console, as `Controller.open_console` does.

        Raises:
            BmcError: "sol-in-use": another client has it; "unsupported": there is none; "console-silent": another
                problem that the user should see; other ids if a retry may help.
        """


class BmcLine:
    """The console of a node's BMC."""

    def __init__(self, fleet: Fleet, node: str) -> None:
        self._fleet = fleet
        self._node = node

    async def ready(self, waits: Callable[[str], None]) -> None:
        while self._fleet.state(self._node).status is not BmcStatus.UP:
            obstacle = self._fleet.obstacle(self._node)
            waits(obstacle.message if obstacle is not None else "")
            await self._fleet.changed(self._node)

    async def open(
        self, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None], *, takeover: bool
    ) -> Console:
        return await self._fleet.controller(self._node).open_console(on_data, on_down, takeover=takeover)


class PoweredLine:
    """A console that may exist only while its machine is on, such as that of a virtual machine. While the machine is
    off, its absence is not a finding. It is opened as soon as the power is on."""

    def __init__(self, line: Line, fleet: Fleet, node: str) -> None:
        self._line = line
        self._fleet = fleet
        self._node = node
        self._why = ""

    async def ready(self, waits: Callable[[str], None]) -> None:
        await self._line.ready(waits)
        while self._why and self._fleet.power(self._node) is Power.OFF:
            waits(self._why)
            await self._fleet.changed(self._node)
        self._why = ""

    async def open(
        self, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None], *, takeover: bool
    ) -> Console:
        try:
            return await self._line.open(on_data, on_down, takeover=takeover)
        except BmcError as error:
            if error.id != "console-silent" or self._fleet.power(self._node) is not Power.OFF:
                raise
            self._why = f"{error.message} (the machine is off)"
            raise BmcError(_OFF, self._why) from error


class ConsoleKeeper:
    """Keeps consoles open. `line(node)` returns a console's source each time it is opened. `on_data(node, bytes)`
    receives the output, and `emit` receives `ConsoleChanged`."""

    def __init__(
        self,
        line: Callable[[str], Line],
        emit: Callable[[Event], None],
        on_data: Callable[[str, bytes], None],
        *,
        backoff: Backoff | None = None,
        wall: Callable[[], float] = time.time,
    ) -> None:
        self._line = line
        self._emit = emit
        self._on_data = on_data
        self._backoff = backoff or Backoff(longest=30.0)
        self._wall = wall
        self._keepers: dict[str, _Keeper] = {}
        self._ending: set[asyncio.Task[None]] = set()

    def want(self, nodes: frozenset[str]) -> None:
        """Set which consoles should be open from now on. Others are closed."""
        for node in [node for node in self._keepers if node not in nodes]:
            keeper = self._keepers.pop(node)
            task = asyncio.create_task(keeper.stop(), name=f"close console {node}")
            self._ending.add(task)
            task.add_done_callback(self._ending.discard)
        for node in sorted(nodes - self._keepers.keys()):
            self._keepers[node] = _Keeper(node, self._line, self._tell, self._on_data, self._backoff, self._wall)

    def state(self, node: str) -> ConsoleState:
        keeper = self._keepers.get(node)
        return ConsoleState() if keeper is None else keeper.state

    def write(self, node: str, data: bytes) -> None:
        """Queue bytes for the machine.

        Raises:
            BmcError: the console is not open, or its queue is full.
        """
        self._keeper(node).console().write(data)

    def send_break(self, node: str) -> None:
        """Send a serial break. Raises as `write`."""
        self._keeper(node).console().send_break()

    async def reopen(self, node: str, *, takeover: bool) -> None:
        """Close and reopen the console now. `takeover` ends another client's session. Does not wait for the result,
        which is reported as `ConsoleChanged`.

        Raises:
            BmcError: the console is not one of those to keep open.
        """
        self._keeper(node).reopen(takeover)

    def powered_on(self, node: str) -> None:
        """Retry at once a console that is not open: some BMCs have none while the machine is off (pyghmi's)."""
        keeper = self._keepers.get(node)
        if keeper is not None and keeper.state.status in (ConsoleStatus.UNAVAILABLE, ConsoleStatus.WAITING):
            keeper.wake()

    def renew(self, node: str) -> None:
        """Reopen the console because its source has changed, and cancel any attempt in progress."""
        if (keeper := self._keepers.get(node)) is not None:
            keeper.renew()

    async def close(self) -> None:
        """Close all consoles at once, within a time limit."""
        self.want(frozenset())
        if self._ending:
            _, late = await asyncio.wait(set(self._ending), timeout=CLOSE_LIMIT)
            for task in late:
                task.cancel()

    def _keeper(self, node: str) -> _Keeper:
        keeper = self._keepers.get(node)
        if keeper is None:
            raise BmcError("console-silent", f"{node}: its console is not open")
        return keeper

    def _tell(self, node: str, state: ConsoleState) -> None:
        self._emit(Event(node, "sol", ConsoleChanged(state), self._wall(), time.monotonic()))


class _Keeper:
    """Keeps one console open."""

    def __init__(
        self,
        node: str,
        line: Callable[[str], Line],
        tell: Callable[[str, ConsoleState], None],
        on_data: Callable[[str, bytes], None],
        backoff: Backoff,
        wall: Callable[[], float],
    ) -> None:
        self.state = ConsoleState(since=wall())
        self._node = node
        self._line = line
        self._tell = tell
        self._on_data = on_data
        self._backoff = backoff
        self._wall = wall
        self._console: Console | None = None
        self._takeover = False
        self._failures = 0
        self._asked = Alarm()
        self._ended: asyncio.Future[BmcError | None] | None = None
        self._task = asyncio.create_task(self._run(), name=f"console {node}")

    def console(self) -> Console:
        if self._console is None or self.state.status is not ConsoleStatus.OPEN:
            why = self.state.message or f"it is {self.state.status}"
            raise BmcError(self.state.finding or "console-silent", f"{self._node}: the console is not open: {why}")
        return self._console

    def reopen(self, takeover: bool) -> None:
        self._takeover = takeover
        self._asked.set()
        if self._ended is not None and not self._ended.done():
            self._ended.set_result(None)

    def wake(self) -> None:
        self._asked.set()

    def renew(self) -> None:
        self._task = asyncio.create_task(self._begin_anew(self._task), name=self._task.get_name())

    async def _begin_anew(self, former: asyncio.Task[None]) -> None:
        former.cancel()
        await asyncio.wait({former})
        await self._close()  # first, because many consoles accept only one client
        self._failures = 0
        await self._run()

    async def stop(self) -> None:
        self._task.cancel()
        await asyncio.wait({self._task})
        await self._close()
        self._change(ConsoleStatus.CLOSED)

    async def _run(self) -> None:
        while True:
            self._asked.clear()
            try:
                pause = await self._hold()
            except BmcError as error:
                pause = self._explain(error)
            # A bug in a driver must not end this task.
            except Exception as error:
                log.exception("%s: console driver failed", self._node)
                why = f"{self._node}: internal error in the console driver: {type(error).__name__}"
                pause = self._explain(BmcError("console-silent", why))
            await self._rest(pause)

    async def _hold(self) -> float:
        """Open the console and wait until it ends. Return the seconds until the next attempt."""
        line = self._line(self._node)
        await line.ready(lambda why: self._change(ConsoleStatus.WAITING, message=why))
        # Keep the finding during a new attempt, so that it does not disappear and return each time.
        if not self.state.finding or self._takeover:
            self._change(ConsoleStatus.CONNECTING)
        takeover, self._takeover = self._takeover, False
        ended: asyncio.Future[BmcError | None] = asyncio.get_running_loop().create_future()

        def down(id: str, message: str) -> None:  # noqa: A002
            if not ended.done():
                ended.set_result(BmcError(id, message))

        self._console = await line.open(self._data, down, takeover=takeover)
        self._ended = ended
        self._change(ConsoleStatus.OPEN, message=self._console.note)
        opened = time.monotonic()
        try:
            error = await ended
        finally:
            self._ended = None
        if time.monotonic() - opened > STEADY:
            self._failures = 0
        await self._close()
        return 0.0 if error is None else self._explain(error)

    def _explain(self, error: BmcError) -> float:
        """Report why the console is not open. Return the seconds until the next attempt."""
        finding = error.id if error.id in _OWN_FINDINGS else ""
        if error.id == "sol-in-use":
            self._change(ConsoleStatus.HELD, finding, error.message, HELD_PAUSE)
            return HELD_PAUSE
        if error.id == "unsupported":
            self._change(ConsoleStatus.UNAVAILABLE, "console-silent", error.message, UNAVAILABLE_PAUSE)
            return UNAVAILABLE_PAUSE
        if error.id == _OFF:
            self._change(ConsoleStatus.WAITING, message=error.message)
            return 0.0
        self._failures += 1
        pause = self._backoff.pause(self._failures)
        self._change(ConsoleStatus.WAITING, finding, error.message, pause)
        return pause

    async def _rest(self, pause: float) -> None:
        """Pause, but return early if a user asks for the console."""
        try:
            async with asyncio.timeout(pause):
                await self._asked.wait()
        except TimeoutError:
            return
        self._failures = 0

    async def _close(self) -> None:
        console, self._console = self._console, None
        if console is not None:
            await console.close()

    def _data(self, data: bytes) -> None:
        self._on_data(self._node, data)

    def _change(self, status: ConsoleStatus, finding: str = "", message: str = "", pause: float = 0.0) -> None:
        state = ConsoleState(
            status=status,
            since=self.state.since,
            finding=finding,
            message=clean_line(message),
            retry_at=self._wall() + pause if pause else 0.0,
        )
        if status is not self.state.status:
            state = msgspec.structs.replace(state, since=self._wall())
        if state != self.state:
            self.state = state
            self._tell(self._node, state)
