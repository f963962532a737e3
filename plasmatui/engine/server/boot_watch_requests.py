"""Handle the requests about logs, boots, bundles and unknown machines."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any, Protocol

from plasmatui.engine.boots.boot_watch import WatchHub
from plasmatui.engine.boots.log_lines import shown, store_filter
from plasmatui.engine.boots.old_logs import read_old
from plasmatui.engine.bundle.bundles import pack_bundle, write_bundle
from plasmatui.engine.bundle.evidence import BEFORE, Collector
from plasmatui.engine.bundle.redact import Redactor
from plasmatui.engine.interfaces import ProblemError
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.store import Store
from plasmatui.inventory.text.edit import EditError, Editor
from plasmatui.journal.journal import Journal
from plasmatui.model import wire
from plasmatui.watch.lines.store import Order

MAX_PAGE = 2000

MAX_BOOTS = 100

MAX_HITS = 100_000

RULER = 128
"""Number of parts of the stored log for the marks beside it."""

Handler = Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]


class Reloads(Protocol):
    """Reads the inventory again."""

    async def reload(self) -> None:
        """Read the inventory again. Raises `ProblemError` "inventory" if it is invalid."""


class WatchRequests:
    """Answers the requests of boot watch. A lock ensures that two edits of the inventory do not overlap."""

    def __init__(self, store: Store, hub: WatchHub, journal: Journal, evidence: Collector, control: Reloads) -> None:
        self._journal = journal
        self._evidence = evidence
        self._store = store
        self._hub = hub
        self._control = control
        self._enrolling = asyncio.Lock()
        self.handlers: dict[type, Handler] = {
            wire.AskTimeline: self._timeline,
            wire.ListLogs: self._logs,
            wire.ListOldLogs: self._old_logs,
            wire.FollowLogs: self._follow,
            wire.SearchLogs: self._search,
            wire.MakeBundle: self._bundle,
            wire.EnrolNode: self._enrol,
        }

    async def _timeline(self, _: Session, __: int, body: wire.AskTimeline) -> wire.ReplyBody:
        if body.node not in self._store.nodes:
            raise ProblemError("unknown-node", f"the inventory has no node {body.node}")
        return wire.Timelines(await self._hub.boots.timelines(body.node, max(1, min(body.limit, MAX_BOOTS))))

    async def _logs(self, _: Session, __: int, body: wire.ListLogs) -> wire.ReplyBody:
        lines, wanted = self._hub.lines, store_filter(body.filter)
        limit = max(1, min(body.limit, MAX_PAGE))
        if body.forward:
            found = await lines.after(body.seq, limit + 1, wanted, Order.TIME)
            page = found[:limit]
        elif body.seq:
            found = await lines.before(body.seq, limit + 1, wanted, Order.TIME)
            page = found[-limit:]
        else:
            found = await lines.tail(limit + 1, wanted, Order.TIME)
            page = found[-limit:]
        told = tuple(shown(line, self._hub.kind_of(line.source)) for line in page)
        return wire.LogPage(told, len(found) > limit, lines.ruler(RULER))

    async def _old_logs(self, _: Session, __: int, body: wire.ListOldLogs) -> wire.ReplyBody:
        return wire.OldLogs(*await read_old(self._hub.logs.feeds, self._hub.lines, body.filter, body.limit))

    async def _search(self, _: Session, __: int, body: wire.SearchLogs) -> wire.ReplyBody:
        lines, wanted = self._hub.lines, store_filter(body.filter, body.pattern)
        limit = max(1, min(body.limit, MAX_HITS))
        found = await lines.after(0, limit, wanted, Order.TIME)
        total = len(found) if len(found) < limit else (await lines.count(wanted)).total
        return wire.LogHits(tuple(line.seq for line in found), tuple(line.wall for line in found), total)

    async def _follow(self, session: Session, _: int, body: wire.FollowLogs) -> wire.ReplyBody:
        if body.filter is None:
            self._hub.followers.leave(session.id.number)
        else:
            self._hub.followers.follow(session.id.number, session.outbound, store_filter(body.filter))
        return wire.Done()

    def left(self, session: Session) -> None:
        """Stop pushing log lines to a disconnected client."""
        self._hub.followers.leave(session.id.number)

    async def _bundle(self, session: Session, _: int, body: wire.MakeBundle) -> wire.ReplyBody:
        names, since = body.nodes, body.since
        if body.operation:
            record = next(iter(await self._journal.operations(1, body.operation)), None)
            if record is None:
                raise ProblemError("no-such-operation", f"there is no operation {body.operation}")
            names = names or tuple(each.node for each in record.nodes if each.node in self._store.nodes)
            since = since or record.begin - BEFORE
        unknown = [node for node in names if node not in self._store.nodes]
        if unknown or not names:
            raise ProblemError("unknown-node", f"the inventory has no node {', '.join(unknown[:5])}")
        directory = Path(body.directory)
        if not directory.is_absolute():
            raise ProblemError("refused", f"{body.directory}: give an absolute path")
        nodes = tuple(dict.fromkeys(names))
        content = await self._evidence.collect(nodes, since)
        try:
            redactor = await asyncio.to_thread(Redactor, self._hub.inventory)
            if body.remote or (body.can_unpack and session.peer.uid != os.getuid()):
                files, packed = await asyncio.to_thread(pack_bundle, content, redactor)
            else:
                files, packed = await asyncio.to_thread(write_bundle, directory, content, redactor), ()
        except OSError as error:
            raise ProblemError("refused", f"no bundle in {directory}: {error.strerror or error}") from None
        if sum(map(len, packed)) > wire.MAX_FRAME * 0.9:
            raise ProblemError(
                "refused", "the bundle is too large to be sent. Name fewer nodes, or give a later --since"
            )
        text = f"incident bundle of {', '.join(nodes)} in {directory}"
        self._store.audit(session.id.user, "", text, "done", origin=session.id.origin)
        return wire.BundleReply(str(directory), files, nodes, tuple(map(redactor.text, content.left_out)), packed)

    async def _enrol(self, session: Session, _: int, body: wire.EnrolNode) -> wire.ReplyBody:
        if session.read_only and body.apply:
            raise ProblemError("read-only", "this client was started with --read-only, so it cannot change anything")
        values: dict[str, Any] = {"mac": body.mac}
        for key in ("profile", "bmc", "provisioning_ip"):
            if getattr(body, key):
                values[key] = getattr(body, key)
        async with self._enrolling:
            try:
                editor = await asyncio.to_thread(Editor, self._hub.inventory.path)
                known = body.name in editor.nodes
                await asyncio.to_thread(_fill if known else Editor.add_node, editor, body.name, values)
                edit = editor.edit()
                if body.apply and edit.before != edit.after:
                    await asyncio.to_thread(edit.apply)
            except EditError as error:
                raise ProblemError("inventory", str(error)) from None
            if body.apply and edit.before != edit.after:
                self._store.audit(
                    session.id.user,
                    body.name,
                    f"enrol with MAC {body.mac}",
                    "done",
                    origin=session.id.origin,
                    before="without this MAC" if known else "not in the inventory",
                    after=" / ".join(line for line in edit.diff().splitlines() if line.startswith("+ "))[:500],
                )
                await self._control.reload()
        return wire.EnrolReply(edit.diff(), body.apply)


def _fill(editor: Editor, name: str, values: dict[str, Any]) -> None:
    """Give a node of the inventory another NIC, and the other values."""
    editor.add_card(name, values["mac"], values.get("provisioning_ip", ""))
    if "profile" in values:
        editor.set_field(name, "profile", values["profile"])
    if "bmc" in values:
        editor.set_bmc_address(name, values["bmc"])
