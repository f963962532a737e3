"""Serves `-v`: pushes to a client the exchanges that it causes."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Final

from plasmatui.engine.server.session import Session
from plasmatui.engine.trace.keeper import TraceKeeper
from plasmatui.engine.trace.masked import exchange_of
from plasmatui.model import wire
from plasmatui.model.exchange import AskTrace, Exchanges, FollowTrace
from plasmatui.trace import recording
from plasmatui.trace.recording import MONITORING, Cause, Keep, Record

_DONE_BY_MONITORING: Final = (wire.LookHealth, wire.LookSystems)
"""These requests only start a round of monitoring, and wait for it."""


class _Follower:
    def __init__(self, session: Session) -> None:
        self.operations: set[int] = set()
        self.awaited_rounds = 0
        self._session = session
        self._is_skipping = False

    def __call__(self, record: Record) -> None:
        if not self._has_caused(record.cause):
            return
        outbound = self._session.outbound
        was_skipping, self._is_skipping = self._is_skipping, outbound.full
        if self._is_skipping:
            if was_skipping:
                return
            notice = "(exchanges are skipped here, because the output is read too slowly)"
            record = Record("local", "", notice, Keep.ALL, begin=record.end, end=record.end)
        outbound.message(wire.encode(exchange_of(record)))

    def _has_caused(self, cause: Cause) -> bool:
        if cause is MONITORING:
            return self.awaited_rounds > 0
        return cause.client == self._session.id.number or cause.operation in self.operations


class TraceRequests:
    def __init__(self, keeper: TraceKeeper) -> None:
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
        if isinstance(reply, wire.OperationReply):
            follower.operations.add(reply.operation.number)
        elif isinstance(body, wire.ListOperations) and body.number:
            follower.operations.add(body.number)
        return reply

    def left(self, session: Session) -> None:
        if (follower := self._followers.pop(session.id.number, None)) is not None:
            recording.unsubscribe(follower)

    async def _follow(self, session: Session, _: int, __: FollowTrace) -> wire.ReplyBody:
        recording.subscribe(self._followers.setdefault(session.id.number, _Follower(session)))
        return wire.Done()

    async def _of_failed_steps(self, _: Session, __: int, body: AskTrace) -> wire.ReplyBody:
        return Exchanges(await self._keeper.of_failed_steps(body.number))
