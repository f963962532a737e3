"""Runs a user's command on a set of nodes, over the engine's own SSH connections."""

from __future__ import annotations

import asyncio
import importlib
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from plasmatui.engine.command_audit import MAX_COMMAND, CommandAudit, as_one_line
from plasmatui.engine.ports import ProblemError, known_nodes
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.marks import MarkRequests
from plasmatui.engine.state.store import Store
from plasmatui.model import wire
from plasmatui.model.command import CommandError, ProgramTimeoutError
from plasmatui.text import clean_line

if TYPE_CHECKING:  # asyncssh takes a fifth of a second
    from plasmatui.remote.hosts import Hosts

AT_ONCE: Final = 64
"""The default fanout of clush."""

MAX_OUTPUT: Final = 64 * 1024
"""Bytes of each node's standard output that are kept. As many of its standard error are kept."""

IN_LOGIN_SHELL: Final = 'test "${SHELL%/bash}" = "$SHELL" || exec "$SHELL" -c "$1"; exec sh -c "$1"'
"""Runs a line as ssh would, if the login shell is bash. Scripts have lines of sh, which fish and zsh would misread."""


class RemoteCommands:
    """Answers `RunCommand` and `CommandInput`."""

    def __init__(self, store: Store, marks: MarkRequests, hosts: Callable[[], Hosts]) -> None:
        self._store = store
        self._marks = marks
        self._hosts = hosts
        self._inputs: dict[asyncio.Future[bytes], Session] = {}

    async def run(self, session: Session, number: int, body: wire.RunCommand) -> wire.ReplyBody:
        piped: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()
        if body.input is not None:
            piped.set_result(body.input)
        self._inputs[piped] = session
        try:
            await self._run_on_all(session, number, body, piped)
        finally:
            del self._inputs[piped]
        return wire.Done()

    async def pass_input(self, session: Session, _: int, body: wire.CommandInput) -> wire.ReplyBody:
        for piped, owner in self._inputs.items():
            if owner is session and not piped.done():
                piped.set_result(body.data)
        return wire.Done()

    async def _run_on_all(
        self, session: Session, number: int, body: wire.RunCommand, piped: asyncio.Future[bytes]
    ) -> None:
        nodes = known_nodes(body.nodes, self._store.nodes)
        if len(as_one_line(body.command)) > MAX_COMMAND:
            raise ProblemError("too-large", f"the command has more than {MAX_COMMAND} characters")
        await self._marks.refresh()
        self._marks.refuse(session, nodes, break_lock=body.break_lock)
        await asyncio.to_thread(importlib.import_module, "plasmatui.remote.hosts")
        turns = asyncio.Semaphore(AT_ONCE)

        async def answer(node: str) -> None:
            async with turns:
                result = await self._run_on(node, session, number, body, piped)
                await session.outbound.room()
                session.item(number, result)

        async with asyncio.TaskGroup() as group:
            for node in nodes:
                group.create_task(answer(node), name=f"command on {node}")

    async def _run_on(
        self, node: str, session: Session, number: int, body: wire.RunCommand, piped: asyncio.Future[bytes]
    ) -> wire.CommandResult:
        from plasmatui.engine.command_output import CommandOutput

        audit = CommandAudit(self._store, session, node, body.command)
        audit.ordered("with --break-lock" if body.break_lock else "")
        output = CommandOutput(node, MAX_OUTPUT, partial(_send_progress, session, number) if body.progress else None)
        argv = ("sh", "-c", IN_LOGIN_SHELL, "sh", body.command)
        try:
            host = self._hosts().system(node)
            ran = await host.stream(argv, output.add, limit=body.timeout, input=piped, sudo=False)
        except CommandError as error:
            problem = _problem(error, node, body)
            audit.failed(problem.message)
            return output.result(problem=problem)
        except asyncio.CancelledError:
            audit.ended(None)
            raise
        finally:
            output.close()
        audit.ended(ran.status)
        return output.result(status=ran.status)


def _send_progress(session: Session, number: int, so_far: wire.CommandResult) -> None:
    if not session.outbound.slow:
        session.item(number, so_far)


def _problem(error: CommandError, node: str, body: wire.RunCommand) -> wire.Problem:
    if isinstance(error, ProgramTimeoutError):
        text = f"{node}: the command did not end within {body.timeout:g} s, so its outcome is unknown; {error.ending}"
        return wire.Problem(error.id, text)
    return wire.Problem(error.id, clean_line(error.message))
