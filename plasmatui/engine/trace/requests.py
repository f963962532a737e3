"""Serves `-v`: pushes to a client the exchanges that it causes, and those behind the failures that it is told of."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Final

from msgspec.structs import replace

from plasmatui.engine.server.session import Session
from plasmatui.engine.state.store import Store
from plasmatui.engine.trace.masking import exchange_of
from plasmatui.engine.trace.recent_exchanges import TraceKeeper
from plasmatui.model import wire
from plasmatui.model.checks import AskChecks
from plasmatui.model.exchange import AskTrace, Exchanges, FollowTrace
from plasmatui.trace import recording
from plasmatui.trace.recording import MONITORING, Cause, Keep, Record

_DONE_BY_MONITORING: Final = (wire.LookHealth, wire.LookSystems)
"""These requests only start a round of monitoring, and wait for it."""

_ABOUT_ALL_PARTS: Final = (*_DONE_BY_MONITORING, AskChecks)
_ABOUT_BMCS: Final = (*_ABOUT_ALL_PARTS, wire.Query, wire.PlanOrder, wire.ConsoleOpen)
"""The answers to these requests repeat a failure that the engine remembers, instead of trying again."""

_TO_BMC: Final = frozenset({"ipmi", "redfish"})
_TO_POWER_PROGRAM: Final = frozenset({"local"})
_TO_SYSTEM: Final = frozenset({"ssh"})


def _nodes_named(body: wire.RequestBody) -> tuple[str, ...]:
    return (body.node,) if isinstance(body, wire.ConsoleOpen) else getattr(body, "nodes", ())


class _Follower:
    def __init__(self, session: Session) -> None:
        self.operations: set[int] = set()
        self.awaited_rounds = 0
        self._session = session
        self._is_skipping = False
        self._shown: set[tuple[str, str]] = set()  # nodes and protocols

    def __call__(self, record: Record) -> None:
        if self._has_caused(record.cause):
            self._send(record, is_earlier=False)

    def show_earlier(self, records: list[Record]) -> None:
        """Send the exchanges of a failed attempt, unless the client has seen this or a later one."""
        if not any((each.node, each.protocol) in self._shown for each in records):
            for record in records:
                self._send(record, is_earlier=True)

    def _send(self, record: Record, *, is_earlier: bool) -> None:
        self._shown.add((record.node, record.protocol))
        outbound = self._session.outbound
        was_skipping, self._is_skipping = self._is_skipping, outbound.full
        if self._is_skipping:
            if was_skipping:
                return
            notice = "(exchanges are skipped here, because the output is read too slowly)"
            record = Record("local", "", notice, Keep.ALL, begin=record.end, end=record.end)
        outbound.message(wire.encode(replace(exchange_of(record), is_earlier=is_earlier)))

    def _has_caused(self, cause: Cause) -> bool:
        if cause is MONITORING:
            return self.awaited_rounds > 0
        return cause.client == self._session.id.number or cause.operation in self.operations


class TraceRequests:
    def __init__(self, keeper: TraceKeeper, store: Store) -> None:
        self._store = store
        self._keeper = keeper
        self._followers: dict[int, _Follower] = {}
        self.handlers: dict[type, Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]] = {
            FollowTrace: self._follow,
            AskTrace: self._of_failed_steps,
        }

    async def attributed(
        self, session: Session, body: wire.RequestBody, answer: Awaitable[wire.ReplyBody]
    ) -> wire.ReplyBody:
        """Await the answer to any request, and attribute its exchanges to the client."""
        with recording.caused_by(Cause(client=session.id.number)):
            follower = self._followers.get(session.id.number)
            if follower is None:
                return await answer
            rounds = int(isinstance(body, _DONE_BY_MONITORING))
            follower.awaited_rounds += rounds
            try:
                reply = await answer
            finally:
                follower.awaited_rounds -= rounds
                self._explain_failures(follower, body)
        if isinstance(reply, wire.OperationReply):
            follower.operations.add(reply.operation.number)
        elif isinstance(body, wire.ListOperations) and body.number:
            follower.operations.add(body.number)
        return reply

    def _explain_failures(self, follower: _Follower, body: wire.RequestBody) -> None:
        """Send the exchanges behind the failures that an answer repeats. No request is sent for this: another login
        with a refused password could lock the account."""
        if not isinstance(body, _ABOUT_BMCS):
            return
        states = self._store.states
        for node in filter(states.__contains__, _nodes_named(body) or states):
            if states[node].bmc.finding:
                follower.show_earlier(self._keeper.last_attempt(node, _TO_BMC))
                follower.show_earlier(self._last_if_failed(node, _TO_POWER_PROGRAM))
            if isinstance(body, _ABOUT_ALL_PARTS):
                follower.show_earlier([each for each in self._last_if_failed(node, _TO_SYSTEM) if each.problem])

    def _last_if_failed(self, node: str, protocols: frozenset[str]) -> list[Record]:
        last = self._keeper.last_attempt(node, protocols)[-1:]
        return [each for each in last if each.problem or each.has_error_status]

    def left(self, session: Session) -> None:
        if (follower := self._followers.pop(session.id.number, None)) is not None:
            recording.unsubscribe(follower)

    async def _follow(self, session: Session, _: int, __: FollowTrace) -> wire.ReplyBody:
        recording.subscribe(self._followers.setdefault(session.id.number, _Follower(session)))
        return wire.Done()

    async def _of_failed_steps(self, _: Session, __: int, body: AskTrace) -> wire.ReplyBody:
        return Exchanges(await self._keeper.of_failed_steps(body.number))
