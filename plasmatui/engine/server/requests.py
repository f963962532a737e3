"""Request handlers: one method per request of the wire protocol."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

import msgspec

from plasmatui.engine.boots.boot_watch import WatchHub
from plasmatui.engine.bundle.evidence import Collector
from plasmatui.engine.consoles.consoles import ConsoleHub
from plasmatui.engine.health.checklist_requests import ChecksRequests
from plasmatui.engine.health.ignored_sensors import Silencing
from plasmatui.engine.health.service_monitor import HealthWatch
from plasmatui.engine.health.system_monitor import SystemLooks
from plasmatui.engine.identity.node_files import NodeFiles
from plasmatui.engine.interfaces import ProblemError, known_nodes
from plasmatui.engine.operations.failed_operations import FailedOperations
from plasmatui.engine.operations.incompatible_operations import Withheld
from plasmatui.engine.operations.pending_plans import PendingPlans
from plasmatui.engine.operations.requests import ACTING, OperationRequests
from plasmatui.engine.operations.step_logs import OperationLogs
from plasmatui.engine.process.lost_journal import LostJournal
from plasmatui.engine.pxe import PxeRequests
from plasmatui.engine.remote_commands import RemoteCommands
from plasmatui.engine.server.boot_watch_requests import WatchRequests
from plasmatui.engine.server.session import Session
from plasmatui.engine.shells import ShellRequests
from plasmatui.engine.state.notes_and_locks import MarkRequests
from plasmatui.engine.state.past import PastRequests
from plasmatui.engine.state.store import Store
from plasmatui.engine.trace.recent_exchanges import TraceKeeper
from plasmatui.engine.trace.requests import TraceRequests
from plasmatui.journal.journal import Journal
from plasmatui.model import wire
from plasmatui.model.access import role_of_request
from plasmatui.model.operation import Origin
from plasmatui.model.words import Role
from plasmatui.operations.kind_registry import word_of
from plasmatui.operations.runner.runner import Runner
from plasmatui.text import clean_line
from plasmatui.trace.recording import caused_by, current_cause

MAX_LINES = 10_000
"""Most lines or records in one answer."""

QUERIES = ("power", "bootdev", "sensors", "sel", "inventory", "bios", "firmware", "refresh")

SYSTEM_QUERIES = ("generations",)
"""Queries to systems over SSH."""

_ACTING = (
    *ACTING,
    wire.ConsolePen,
    wire.ConsoleWrite,
    wire.ConsoleBreak,
    wire.ConsoleReopen,
    wire.StopEngine,
    wire.Reload,
    wire.AcknowledgeLoss,
    wire.ActivateImage,
    wire.RollBackImage,
    wire.SilenceParts,
    wire.PutNote,
    wire.LockNodes,
    wire.UnlockNodes,
    wire.CheckReplication,
    wire.AskShell,
    wire.ShellEnded,
    wire.RunCommand,
    wire.CommandInput,
)
"""Requests that are refused to clients started with --read-only."""

_MAY_SHOW_SECRETS = (wire.ConsolePen, wire.AskShell, wire.RunCommand, wire.StartOrder, wire.PutNote)
"""Requests with or after which somebody may type a password that was made since the inventory was read."""

MOST_REFUSALS = 20
"""Most nodes of one refused request that are written to the audit log."""


class Bmcs(Protocol):
    """Queries BMCs."""

    async def query(self, node: str, what: str) -> wire.NodeAnswer:
        """Return one node's answer. An error is in its `problem` field."""


class Systems(Protocol):
    """Queries installers and installed systems."""

    async def query(self, node: str, what: str) -> wire.NodeAnswer:
        """Return one node's answer, like `Bmcs.query`."""


class Control(Protocol):
    """Controls the engine."""

    lost_journal: LostJournal
    files: NodeFiles

    def status(self) -> wire.EngineStatus: ...

    def stop(self, reason: str) -> None:
        """Start the shutdown."""

    def mask_new_secrets(self) -> None: ...

    def attached(self) -> None:
        """Update the list of clients, as after one has opened another view."""

    async def reload(self) -> None:
        """Read the inventory again. If it is invalid, keep the old one and raise `ProblemError` "inventory"."""

    async def refresh(self) -> bool:
        """Call `reload` if the file has changed. Return whether it had."""


class RequestHandler:
    """Answers the requests of all clients."""

    def __init__(
        self,
        *,
        store: Store,
        bmcs: Bmcs,
        runner: Runner,
        withheld: Withheld,
        consoles: ConsoleHub,
        journal: Journal,
        watch: WatchHub,
        control: Control,
        logs: OperationLogs,
        trace: TraceKeeper,
        systems: Systems,
        cluster: Callable[[], str],
        checks: ChecksRequests,
        pxe: PxeRequests,
        past: PastRequests,
        health: HealthWatch,
        marks: MarkRequests,
        looks: SystemLooks,
        shells: ShellRequests,
        commands: RemoteCommands,
        pending: PendingPlans,
        failed: FailedOperations,
        silencing: Silencing,
    ) -> None:
        self._store = store
        self._bmcs = bmcs
        self._runner = runner
        self._consoles = consoles
        self._journal = journal
        self._control = control
        self._systems = systems
        self._marks = marks
        self._trace = TraceRequests(trace, store)
        self._watch_requests = WatchRequests(
            store, watch, journal, Collector(watch, consoles, store, journal, logs, trace, bmcs.query), control
        )
        self._operation_requests = OperationRequests(
            store,
            runner,
            withheld,
            journal,
            logs,
            marks,
            cluster,
            control.refresh,
            pending,
            failed,
            control.files,
            health.machines.missed_updates.note_skipped,
        )
        self._handlers: dict[type, Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]] = {
            wire.Watch: self._watch,
            wire.Query: self._query,
            wire.ListEvents: self._events,
            wire.ListAudit: self._audit,
            wire.ConsoleOpen: self._console_open,
            wire.ConsoleClose: self._console_close,
            wire.ConsoleHistory: self._console_history,
            wire.ConsolePen: self._console_typing,
            wire.ConsoleWrite: self._console_write,
            wire.ConsoleBreak: self._console_break,
            wire.ConsoleReopen: self._console_reopen,
            wire.AskEngine: self._engine,
            wire.StopEngine: self._stop,
            wire.Reload: self._reload,
            wire.RefreshInventory: self._refresh,
            wire.AcknowledgeLoss: self._acknowledge,
            wire.Here: self._here,
            wire.RunCommand: commands.run,
            wire.CommandInput: commands.pass_input,
            wire.SilenceParts: silencing.answer,
            **marks.handlers,
            **self._trace.handlers,
            **self._operation_requests.handlers,
            **checks.handlers,
            **pxe.handlers,
            **past.handlers,
            **health.handlers,
            **looks.handlers,
            **shells.handlers,
            **self._watch_requests.handlers,
        }

    async def answer(self, session: Session, number: int, body: wire.RequestBody) -> wire.ReplyBody:
        """Implements `session.Handler`."""
        self._check_role(session, body)
        if session.read_only and isinstance(body, _ACTING):
            raise ProblemError("read-only", "this client was started with --read-only, so it cannot change anything")
        if isinstance(body, _MAY_SHOW_SECRETS):
            self._control.mask_new_secrets()
        return await self._trace.attributed(session, body, self._handlers[type(body)](session, number, body))

    def _check_role(self, session: Session, body: wire.RequestBody) -> None:
        needed = role_of_request(body)
        if session.role.covers(needed):
            return
        what = asked_words(body)
        for node in (getattr(body, "nodes", ()) or (getattr(body, "node", ""),))[:MOST_REFUSALS]:
            self._store.audit(
                session.id.user,
                clean_line(node, 64),
                what,
                f"refused: needs the role {needed}",
                origin=session.id.origin,
            )
        raise ProblemError("role", f"{what}: needs the role {needed}, and {session.id.user} is {session.role} here")

    def left(self, session: Session) -> None:
        """Implements `session.Handler`. Operations that have begun continue. The client's consoles and write
        permissions are released."""
        self._consoles.leave_all(session.id.number)
        self._watch_requests.left(session)
        self._trace.left(session)
        self._operation_requests.left(session)

    # --- state ----------------------------------------------------------------------------------------------------

    async def _watch(self, session: Session, _: int, body: wire.Watch) -> wire.ReplyBody:
        ended = None if body.summaries else await self._operation_requests.ended()
        self._store.flush()
        if session.unsubscribe is None:
            session.unsubscribe = self._store.subscribe(session.outbound.changes)
        return self._store.snapshot(ended)

    async def _query(self, session: Session, number: int, body: wire.Query) -> wire.ReplyBody:
        if body.what not in (*QUERIES, *SYSTEM_QUERIES):
            known = ", ".join((*QUERIES, *SYSTEM_QUERIES))
            raise ProblemError("unsupported", f"{body.what!r} cannot be asked; known are {known}")
        # A refresh also retries BMCs that refused the login, which may lock the account. Viewers may not do this.
        looks = session.read_only or session.role is Role.VIEWER
        what = "power" if body.what == "refresh" and looks else body.what

        asked = self._systems if what in SYSTEM_QUERIES else self._bmcs

        async def one(node: str) -> None:
            with caused_by(current_cause()) as scope:
                answer = await asked.query(node, what)
            await session.outbound.room()
            session.item(number, msgspec.structs.replace(answer, warning=scope.warning))

        nodes = self._known(body.nodes)
        async with asyncio.TaskGroup() as group:
            for node in nodes:
                group.create_task(one(node), name=f"query {what} {node}")
        return wire.Done()

    async def _events(self, _: Session, __: int, body: wire.ListEvents) -> wire.ReplyBody:
        return wire.Events(await self._journal.events(body.node, body.before, _bounded(body.limit)))

    async def _audit(self, _: Session, __: int, body: wire.ListAudit) -> wire.ReplyBody:
        # Nodes that are no longer in the inventory still have audit entries.
        limit = _bounded(body.limit)
        return wire.Audit(await self._journal.audit(limit, body.nodes, body.since, body.user, body.until))

    # --- consoles -------------------------------------------------------------------------------------------------

    async def _console_open(self, session: Session, _: int, body: wire.ConsoleOpen) -> wire.ReplyBody:
        self._known((body.node,))
        return await self._consoles.read(body.node, session.id.number, session.outbound.console, body.history)

    async def _console_close(self, session: Session, _: int, body: wire.ConsoleClose) -> wire.ReplyBody:
        self._consoles.leave(body.node, session.id.number)
        return wire.Done()

    async def _console_history(self, _: Session, __: int, body: wire.ConsoleHistory) -> wire.ReplyBody:
        self._known((body.node,))
        return wire.ConsoleChunk(*await self._consoles.history(body.node, body.offset, body.length))

    async def _console_typing(self, session: Session, _: int, body: wire.ConsolePen) -> wire.ReplyBody:
        self._known((body.node,))
        if body.take:
            await self._marks.refresh()
            self._marks.refuse(session, (body.node,))
            return wire.ConsoleReply(self._consoles.start_typing(body.node, session.id, steal=body.steal))
        return wire.ConsoleReply(self._consoles.stop_typing(body.node, session.id.number))

    async def _console_write(self, session: Session, _: int, body: wire.ConsoleWrite) -> wire.ReplyBody:
        self._consoles.write(body.node, session.id.number, body.data)
        return wire.Done()

    async def _console_break(self, session: Session, _: int, body: wire.ConsoleBreak) -> wire.ReplyBody:
        self._consoles.send_break(body.node, session.id)
        return wire.Done()

    async def _console_reopen(self, session: Session, _: int, body: wire.ConsoleReopen) -> wire.ReplyBody:
        self._known((body.node,))
        self._marks.refuse(session, (body.node,))
        return wire.ConsoleReply(await self._consoles.reopen(body.node, session.id, takeover=body.takeover))

    # --- engine ---------------------------------------------------------------------------------------------------

    async def _engine(self, _: Session, __: int, ___: wire.AskEngine) -> wire.ReplyBody:
        return self._control.status()

    async def _stop(self, session: Session, _: int, body: wire.StopEngine) -> wire.ReplyBody:
        if refused := self.end(session.id.user, session.id.origin, force=body.force):
            raise ProblemError("busy", refused)
        return wire.Done()

    def end(self, user: str, origin: Origin, *, force: bool) -> str:
        running = self._runner.running
        if running and not force:
            numbers = ", ".join(map(str, running))
            return f"operation {numbers} is running. Wait for it to finish, or add --force to stop the engine anyway"
        self._store.audit(user, "", "stop the engine", "begun", origin=origin)
        self._control.stop(f"{user} stopped it")
        return ""

    async def _reload(self, session: Session, _: int, __: wire.Reload) -> wire.ReplyBody:
        self._store.audit(session.id.user, "", "read the inventory again", "begun", origin=session.id.origin)
        await self._control.reload()
        files = self._control.files
        moved = await files.move()
        await files.save_host_keys()
        warnings = await files.warnings(self._store.nodes)
        return msgspec.structs.replace(self._store.snapshot(), files=(*moved, *warnings))

    async def _refresh(self, _: Session, __: int, ___: wire.RefreshInventory) -> wire.ReplyBody:
        return self._store.snapshot() if await self._control.refresh() else wire.Done()

    async def _acknowledge(self, session: Session, _: int, __: wire.AcknowledgeLoss) -> wire.ReplyBody:
        try:
            notice = self._control.lost_journal.acknowledge()
        except OSError as error:
            raise ProblemError("refused", f"the notice cannot be removed: {error}") from None
        if notice:
            self._store.audit(session.id.user, "", "acknowledge the lost journal", "done", origin=session.id.origin)
        return wire.Done((notice,) if notice else ())

    async def _here(self, session: Session, _: int, body: wire.Here) -> wire.ReplyBody:
        session.place = clean_line(body.place, 64)
        self._control.attached()
        return wire.Done()

    def _known(self, nodes: tuple[str, ...]) -> tuple[str, ...]:
        return known_nodes(nodes, self._store.nodes)


def asked_words(body: wire.RequestBody) -> str:
    """Describe a request in words, without possible secrets."""
    word = str(body.__struct_config__.tag)
    if isinstance(body, wire.StartOrder):
        override = " --override-quorum" if body.override_quorum else ""
        override += "".join(f" --override {name}" for name in body.override)
        return f"start {word_of(body.order)}{override}{' --break-lock' if body.break_lock else ''}"
    number = getattr(body, "number", 0)
    return f"{word} {number}" if number else word


def _bounded(limit: int) -> int:
    return max(1, min(limit, MAX_LINES))
