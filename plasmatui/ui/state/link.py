"""Connection to the engine: reconnects with back-off and renews all subscriptions."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from typing import overload

from plasmatui.base.background import BackgroundJob, start_supervised
from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.model.operation import OperationRecord, Plan
from plasmatui.paths import UnsafeDirectoryError
from plasmatui.ui.options import Connect, Engine
from plasmatui.ui.state.past import FLEETING, dated
from plasmatui.ui.state.store import Store

FIRST_DELAY = 0.5
LONGEST_DELAY = 15.0
"""Longest time in seconds between two attempts to connect."""

CONNECT_LIMIT = 30.0

ACTIVITY_INTERVAL = 4.0
"""Seconds between two requests for the nodes' readings: half a round of the change probe."""
HEARTBEAT, PATIENCE = 10.0, 15.0
"""Seconds between two questions whether the engine lives, and that it has for the answer. A quiet rack sends nothing by
itself."""

MOST_STARTS = 3
"""Number of crashed engines that a screen replaces by itself."""


class Link:
    """Keeps the connection and updates the store.

    Attributes:
        on_online: called after every (new) connection, when the store holds the snapshot.
        on_console: called with each `ConsoleData`.
        on_logs: called with each `LogLines`.
    """

    def __init__(self, store: Store, connect: Connect) -> None:
        self.store = store
        self.on_online: Callable[[], None] | None = None
        self.on_console: Callable[[wire.ConsoleData], None] | None = None
        self.on_logs: Callable[[wire.LogLines], None] | None = None
        self._connect = connect
        self._engine: Engine | None = None
        self._lost: asyncio.Future[str] | None = None
        self._hurry = asyncio.Event()
        self._start = True
        self._starts_left = MOST_STARTS
        self._not_started = ""

    @property
    def online(self) -> bool:
        return self._engine is not None and self.store.link.online

    def retry(self) -> None:
        """Try again now, and start an engine if none runs."""
        self._start = True
        self._hurry.set()

    async def run(self) -> None:
        """Keep the connection open until cancelled."""
        delay = FIRST_DELAY
        try:
            while True:
                reason = await self._hold()
                if reason is None:
                    delay, reason = FIRST_DELAY, self.store.link.reason
                self.store.offline(reason, self.store.clock() + delay)
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(delay):
                        await self._hurry.wait()
                self._hurry.clear()
                self.store.offline(reason)
                delay = min(delay * 2, LONGEST_DELAY)
        except Exception as error:
            self.store.offline(f"the connection has crashed with {type(error).__name__}")
            raise
        finally:
            await self._drop()

    async def load_operation(self, number: int) -> OperationRecord | None:
        """Put an operation into the store with all its nodes and steps, and return it. None if there is no such one."""
        known = self.store.operations.get(number)
        if known is not None and (not known.partial or (self.store.past is not None and not known.state.ended)):
            return known
        reply = await self.ask(wire.ListOperations(1, number))
        assert isinstance(reply, wire.Operations)
        for record in reply.operations:
            known = self.store.operations.get(number)
            # A change that was sent after the answer is applied before this task runs again. It is whole, and newer.
            if known is None or record.state.ended or (known.partial and not known.state.ended):
                self.store.remember_operation(record)
        return self.store.operations.get(number)

    async def _hold(self) -> str | None:
        """Run one connection to its end. Return None if it was established, else the reason why not."""
        start, self._start = self._start, False
        try:
            async with asyncio.timeout(CONNECT_LIMIT):
                engine = await self._connect(start)
                self._lost = asyncio.get_running_loop().create_future()
                self._attach(engine, self._lost)
                with contextlib.suppress(EngineError):  # the periodic readings remain
                    await engine.ask(wire.LookSystems(in_background=True))  # a new engine would wait a minute
                await self._fetch_activity(engine)
                reply = await engine.ask(wire.Watch(summaries=True))
        except (EngineUnreachableError, EngineError, UnsafeDirectoryError, OSError, TimeoutError) as error:
            await self._drop()
            why = str(error) or "the engine is not responding"
            if start:
                self._not_started = why
            return self._not_started or why  # a missing engine later has the same cause
        self._not_started = ""
        assert isinstance(reply, wire.Snapshot)
        self.store.load(reply)
        if self.on_online is not None:
            self.on_online()
        heartbeat = start_supervised(BackgroundJob("heartbeat"), lambda: self._heartbeat(engine))
        activity = start_supervised(BackgroundJob("readings of the nodes"), lambda: self._follow_activity(engine))
        try:
            reason = await self._lost
        finally:
            heartbeat.cancel()
            activity.cancel()
        if self.store.running and not engine.dismissed and self._starts_left:
            self._starts_left -= 1
            self._start = True  # it crashed: its operations go on only in another engine
        await self._drop()
        self.store.offline(reason)
        return None

    async def _heartbeat(self, engine: Engine) -> None:
        """Notice an engine that hangs. The connection is kept, because the engine may go on."""
        with contextlib.suppress(EngineUnreachableError):
            while True:
                await asyncio.sleep(HEARTBEAT)
                late = asyncio.get_running_loop().call_later(PATIENCE, lambda: self.store.heard(answer=False))
                try:
                    with contextlib.suppress(EngineError):  # a refusal is an answer, too
                        await engine.ask(wire.AskEngine())
                finally:
                    late.cancel()
                self.store.heard(answer=True)

    async def _follow_activity(self, engine: Engine) -> None:
        with contextlib.suppress(EngineUnreachableError):
            while True:
                await asyncio.sleep(ACTIVITY_INTERVAL)
                if self.store.past is None:
                    await self._fetch_activity(engine)

    async def _fetch_activity(self, engine: Engine) -> None:
        with contextlib.suppress(EngineError):  # the readings that we have show their age
            reply = await engine.ask(wire.AskActivity())
            if isinstance(reply, wire.Activities):
                self.store.activity = reply.by_node

    def _attach(self, engine: Engine, lost: asyncio.Future[str]) -> None:
        self._engine = engine
        engine.on_changes = self.store.apply
        engine.on_console = self._console
        engine.on_logs = self._logs

        def gone(reason: str) -> None:
            if not lost.done():
                lost.set_result(reason)

        engine.on_lost = gone
        self.store.greet(engine.welcome)

    def _console(self, data: wire.ConsoleData) -> None:
        if self.on_console is not None:
            self.on_console(data)

    def _logs(self, lines: wire.LogLines) -> None:
        if self.on_logs is not None:
            self.on_logs(lines)

    async def _drop(self) -> None:
        engine, self._engine = self._engine, None
        if engine is not None:
            engine.on_changes = engine.on_console = engine.on_logs = engine.on_lost = None
            await engine.close()

    async def ask(self, body: wire.RequestBody) -> wire.ReplyBody:
        """Send a request to the engine. While the screen shows a past moment, ask for the data of that moment.

        Raises:
            EngineError: the engine reports an error, or the request does not fit the moment that is shown.
            EngineUnreachableError: there is no connection.
        """
        past = self.store.past
        reply = await self._current().ask(dated(body, past))
        if self.store.past is not past and isinstance(body, FLEETING):
            raise EngineError(wire.Problem("past", "another moment is shown now"))
        return reply

    async def plan(self, body: wire.PlanOrder, on_progress: Callable[[str], None]) -> Plan:
        """Ask for a plan. `on_progress` gets what the engine waits for meanwhile. Raises: as `ask`."""
        dated(body, self.store.past)
        return await self._current().plan(body, on_progress)

    @overload
    def stream(self, body: wire.Query) -> AsyncIterator[wire.NodeAnswer]: ...

    @overload
    def stream(self, body: wire.AskChecks) -> AsyncIterator[wire.CheckAnswer]: ...

    @overload
    def stream(self, body: wire.VerifyImage) -> AsyncIterator[wire.ImageProgress | wire.ImageVerified]: ...

    async def stream(self, body: wire.Query | wire.AskChecks | wire.VerifyImage) -> AsyncIterator[wire.ItemBody]:
        """Send a request with several answers: BMC queries, the checklist, an image. Raises: as `ask`."""
        dated(body, self.store.past)
        async for answer in self._current().stream(body):
            yield answer

    def _current(self) -> Engine:
        if self._engine is None:
            raise EngineUnreachableError("the engine is not connected")
        return self._engine
