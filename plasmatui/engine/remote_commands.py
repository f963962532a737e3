"""Runs a user's command on a set of nodes, over the engine's own SSH connections."""

from __future__ import annotations

import asyncio
import importlib
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from plasmatui.engine.ports import ProblemError, known_nodes
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.marks import MarkRequests
from plasmatui.engine.state.store import AUDIT_TEXT, Store
from plasmatui.model import wire
from plasmatui.model.command import CommandError
from plasmatui.text import clean_line, clean_text, decode

if TYPE_CHECKING:  # asyncssh takes a fifth of a second
    from plasmatui.remote.hosts import Hosts

AT_ONCE: Final = 64
"""The default fanout of clush."""

MAX_OUTPUT: Final = 64 * 1024
"""Bytes of each node's standard output that are kept. `Host.run` keeps as many of its standard error."""

MAX_COMMAND: Final = AUDIT_TEXT - 300
"""Characters of a command. The audit must have all of it, after the node's name."""


class RemoteCommands:
    """Answers `RunCommand`."""

    def __init__(self, store: Store, marks: MarkRequests, hosts: Callable[[], Hosts]) -> None:
        self._store = store
        self._marks = marks
        self._hosts = hosts

    async def run(self, session: Session, number: int, body: wire.RunCommand) -> wire.ReplyBody:
        nodes, turns = known_nodes(body.nodes, self._store.nodes), asyncio.Semaphore(AT_ONCE)
        if len(_as_one_line(body.command)) > MAX_COMMAND:
            raise ProblemError("too-large", f"the command has more than {MAX_COMMAND} characters")
        await self._marks.refresh()
        self._marks.refuse(session, nodes, break_lock=body.break_lock)
        await asyncio.to_thread(importlib.import_module, "plasmatui.remote.hosts")

        async def answer(node: str) -> None:
            async with turns:
                result = await self._run_on(node, session, body)
                await session.outbound.room()
                session.item(number, result)

        async with asyncio.TaskGroup() as group:
            for node in nodes:
                group.create_task(answer(node), name=f"command on {node}")
        return wire.Done()

    async def _run_on(self, node: str, session: Session, body: wire.RunCommand) -> wire.CommandResult:
        text, result = f"ssh {node} {_as_one_line(body.command)}", "ordered"
        if body.break_lock:
            result += " with --break-lock"
        self._store.audit(session.id.user, node, text, result, origin=session.id.origin)
        try:
            host = self._hosts().system(node)
            ran = await host.run(("sh", "-c", body.command), limit=body.timeout, sudo=False, most=MAX_OUTPUT)
        except CommandError as error:
            return wire.CommandResult(node, problem=wire.Problem(error.id, clean_line(error.message)))
        stdout, stderr = (clean_text(decode(each), MAX_OUTPUT, MAX_OUTPUT) for each in (ran.out, ran.err))
        return wire.CommandResult(node, ran.status, stdout, stderr, ran.left_out)


def _as_one_line(command: str) -> str:
    """The audit drops control sequences, which could otherwise hide a part of the command."""
    return command if command.isprintable() else repr(command)
