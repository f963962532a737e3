"""Build the ssh command line for a shell on a node, with the known host key of its system."""

from __future__ import annotations

import asyncio
import importlib
import os
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from plasmatui.engine.command_audit import CommandAudit
from plasmatui.engine.interfaces import ProblemError, known_nodes
from plasmatui.engine.server.session import Session
from plasmatui.engine.state.notes_and_locks import MarkRequests
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire
from plasmatui.model.command import CommandError
from plasmatui.text import clean_line

if TYPE_CHECKING:  # asyncssh takes a fifth of a second
    from plasmatui.remote.hosts import Hosts
    from plasmatui.remote.target import Target


class ShellRequests:
    """Answers `AskShell`. `fingerprints` returns the host keys that a node printed on its console in this boot."""

    def __init__(
        self,
        store: Store,
        inventory: Callable[[], Inventory],
        hosts: Callable[[], Hosts],
        fingerprints: Callable[[str], frozenset[str]],
        marks: MarkRequests | None = None,
    ) -> None:
        self._marks = marks
        self._store = store
        self._inventory = inventory
        self._hosts = hosts
        self._fingerprints = fingerprints
        self.handlers: dict[type, Callable[[Session, int, Any], Awaitable[wire.ReplyBody]]] = {
            wire.AskShell: self._ask,
            wire.ShellEnded: self._ended,
        }

    async def _ask(self, session: Session, _: int, body: wire.AskShell) -> wire.ReplyBody:
        if body.node not in self._store.nodes:
            raise ProblemError("unknown-node", f"the inventory has no node {clean_line(body.node, 64)}")
        installer = self._store.states[body.node].booted_installer
        await asyncio.to_thread(importlib.import_module, "plasmatui.remote.hosts")
        guest = session.id.origin.uid not in (-1, 0, os.getuid())
        try:
            argv = await (self._installer(body.node, guest) if installer else self._system(body.node, guest))
        except CommandError as error:
            raise ProblemError(error.id, clean_line(error.message)) from error
        locked = await self._foreign_lock(session, body.node)
        remark = f"although {locked}" if locked else ""
        if body.command:
            CommandAudit(self._store, session, body.node, body.command).ordered(remark)
        else:
            what = f"ssh {argv[-1]}{' (installer)' if installer else ''}"
            result = f"asked for a shell {remark}".rstrip()
            self._store.audit(session.id.user, body.node, what, result, origin=session.id.origin)
        return wire.Shell(argv, installer, locked)

    async def _foreign_lock(self, session: Session, node: str) -> str:
        if self._marks is None:
            return ""
        await self._marks.refresh()
        return self._marks.against((node,), session.id.origin)

    async def _ended(self, session: Session, _: int, body: wire.ShellEnded) -> wire.ReplyBody:
        (node,) = known_nodes((body.node,), self._store.nodes)
        CommandAudit(self._store, session, node, body.command).ended(body.status)
        return wire.Done()

    def _command(
        self, target: Target, guest: bool, known: tuple[str, ...], *, site: str = "", accept: bool = False
    ) -> tuple[str, ...]:
        """Return the command line. `guest`: another Unix user, who can read neither our key nor our host keys, and
        logs in with a key of their own."""
        from plasmatui.remote.ssh_command import ssh_command
        from plasmatui.remote.target import target_of

        inventory = self._inventory()
        if guest:  # and has settings of their own
            declared = target_of(inventory, target.node, target.role)
            return ssh_command(replace(declared, key=""), site=site, accept=accept, inline=known)
        keys = self._hosts().keys.path if known else None
        return ssh_command(target, keys=keys, site=site, accept=accept, config=inventory.ssh.config)

    async def _system(self, node: str, guest: bool) -> tuple[str, ...]:
        from plasmatui.remote.target import Role

        inventory = self._inventory()
        target = await self._hosts().target(node, Role.SYSTEM)
        await self._hosts().keys.store(to_site=False)  # ssh reads the engine's file; the site's may have changed
        return self._command(target, guest, self._hosts().keys.keys(target.known_as), site=inventory.ssh.known_hosts)

    async def _installer(self, node: str, guest: bool) -> tuple[str, ...]:
        """Connect first and pass ssh(1) the host key with the right fingerprint, because ssh does not accept
        fingerprints."""
        from plasmatui.remote.console_fingerprints import Fingerprint
        from plasmatui.remote.host_key_policy import Pinned
        from plasmatui.remote.target import Role

        inventory, hosts = self._inventory(), self._hosts()
        target = await self._hosts().target(node, Role.INSTALLER)
        seen = self._fingerprints(node)
        if not seen:
            return self._command(target, guest, (), accept=inventory.ssh.host_keys == "accept-new")
        host = hosts.installer(node, Pinned(frozenset(Fingerprint(each) for each in seen)))
        await host.boot_id()
        await hosts.keys.replace(target.known_as, [host.host_key])
        return self._command(target, guest, hosts.keys.keys(target.known_as))
