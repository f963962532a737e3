"""SSH hosts for the nodes of an inventory: one `Host` per system, shared by the whole engine."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from plasmatui.inventory.inventory import Inventory
from plasmatui.model.command import CommandError
from plasmatui.remote.connecting import CONNECT_LIMIT, Opener
from plasmatui.remote.connection_errors import ConnectError, Why
from plasmatui.remote.console_fingerprints import Fingerprint, fingerprint_of
from plasmatui.remote.host import Host
from plasmatui.remote.host_key_policy import AcceptNew, Pinned, Strict, Trust
from plasmatui.remote.installed_keys import HostKeyFile
from plasmatui.remote.jump_hosts import Jump
from plasmatui.remote.target import Role, Target, host_target, kexec_target, target_of

_KEXEC = "kexec"
"""Stands in place of a role for the installer at the address of the system."""


class Hosts:
    """Hosts by node and role. Connections to a node's installer and to its installed system are never mixed.

    Args:
        keys_file: the engine's own host-key file.
        known_hosts: the system's host-key files; None for the default ones.
        offers: the directory in which clients offer their SSH agents.
        runs_installer: whether a node is known to run an installer, which explains another host key.
    """

    def __init__(
        self,
        inventory: Inventory,
        keys_file: Path | HostKeyFile,
        *,
        known_hosts: Sequence[Path] | None = None,
        connect_limit: float = CONNECT_LIMIT,
        offers: Path | None = None,
        runs_installer: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self.keys = keys_file if isinstance(keys_file, HostKeyFile) else HostKeyFile(keys_file)
        self._inventory = inventory
        self._opener = Opener(
            inventory.ssh,
            self.keys,
            known_hosts=known_hosts,
            connect_limit=connect_limit,
            offers=offers,
            runs_installer=runs_installer,
        )
        self._hosts: dict[tuple[str, str], Host] = {}

    def installer(self, node: str, trust: Trust) -> Host:
        """Return the installer that a node runs now. The same trust returns the same host. A new trust, as at the
        next boot, returns a new host, and the old one opens no more connections.

        Raises:
            CommandError: id "ssh-refused": the node or its address is unknown, or `AcceptNew` is not allowed.
        """
        if isinstance(trust, AcceptNew) and self._inventory.ssh.host_keys != "accept-new":
            raise CommandError(
                "ssh-refused",
                f"{node}: the installer's host key was not seen on its serial console, so it cannot be verified. Boot "
                "an image that prints its fingerprint there, or turn this check off with `ssh: "
                f"{{host_keys: accept-new}}`",
                lasting=True,
            )
        return self._host(node, Role.INSTALLER, trust)

    def kexec_installer(self, node: str, host_key: str) -> Host:
        """Return the installer that kexec has started on a node, and that has the host key of the old system.

        Raises:
            CommandError: id "ssh-refused": the node is unknown.
        """
        return self._host(node, _KEXEC, Pinned(frozenset((fingerprint_of(host_key),))))

    def rescue(self, node: str, fingerprint: str) -> Host:
        """Return the hoster's rescue system, whose host key a person has confirmed. Like an installer after kexec, it
        has only root, at the address of the system. Raises as `kexec_installer`."""
        return self._host(node, _KEXEC, Pinned(frozenset((Fingerprint(fingerprint),))))

    async def offered_by_rescue(self, node: str) -> Fingerprint:
        """Return the host key that a rescue system presents now, as `offered` does for other systems."""
        return await self._opener.offered(await self._opener.resolve(kexec_target(self._inventory, node)))

    def initrd(self, node: str, host_key: str, port: int) -> Host:
        """Return the initrd of a node's system over a separate connection. Only `host_key` is trusted there, whatever
        the host-key files say. The caller must close it (`shut`).

        Raises:
            CommandError: id "ssh-refused": the node is unknown.
        """
        system = target_of(self._inventory, node, Role.SYSTEM)
        target = replace(system, user="root", sudo=False, port=port, unset=system.unset - {"user", "port"})
        return Host(target, Pinned(frozenset((fingerprint_of(host_key),))), self._opener)

    async def offered(self, node: str, role: Role) -> Fingerprint:
        """Return the host key that a node presents now. It is not trusted yet: a person must compare it.

        Raises:
            CommandError: "ssh-refused": the node or its address is unknown, or nothing answers.
        """
        return await self._opener.offered(await self.target(node, role))

    async def target(self, node: str, role: Role) -> Target:
        """Return how a system is reached, with the settings of ssh.

        Raises:
            CommandError: id "ssh-refused": the node or its address is unknown.
        """
        return await self._opener.resolve(target_of(self._inventory, node, role))

    async def jump(self, via: Target) -> Jump:
        """Log in to the jump host of what `target` returned. Raises CommandError."""
        return await self._opener.jump(via)

    def knows(self, target: Target) -> bool:
        """Whether a host key is known for what `target` returned. Raises CommandError if a file cannot be read."""
        return self._opener.knows(target)

    async def needs_agent(self, node: str) -> bool:
        """Whether logins to a node's system end with the SSH agent of the user's login."""
        try:
            return self._opener.needs_agent(await self.target(node, Role.SYSTEM))
        except CommandError:
            return False

    def system(self, node: str) -> Host:
        """Return the system installed on a node. Its host key must be known.

        Raises:
            CommandError: id "ssh-refused": the node or its address is unknown.
        """
        return self._host(node, Role.SYSTEM, Strict())

    def by_key(self, node: str, key: str) -> Host:
        """Return the installed system over a separate connection that uses only the given private key. The caller
        must close it (`shut`).

        Args:
            key: file of the private key.

        Raises:
            CommandError: id "ssh-refused": the node or its address is unknown.
        """
        return Host(replace(target_of(self._inventory, node, Role.SYSTEM), only_key=key), Strict(), self._opener)

    async def lets_in(self, host: str, key: str) -> bool:
        """Whether a host that is not a node (`[user@]host[:port]`: a jump host, a log host) accepts a private key.

        Raises:
            CommandError: it cannot be reached.
        """
        ssh = self._inventory.ssh
        target = replace(host_target(host, ssh.user, ssh.key, usual_user=host == ssh.jump), only_key=key)
        try:
            opened = await self._opener.open(await self._opener.resolve(target), Strict(), "")
        except CommandError as error:
            if isinstance(error, ConnectError) and error.why is Why.DENIED:
                return False
            raise
        opened.connection.close()
        return True

    def retarget(self, inventory: Inventory) -> None:
        """Use another inventory from now on. Running programs continue, and unchanged hosts keep their connections."""
        self._inventory = inventory
        self._opener.log_in_by(inventory.ssh)
        for (node, role), host in list(self._hosts.items()):
            try:
                host.move(self._declared(node, role))
            except CommandError as error:
                host.leave(error.message)
                del self._hosts[node, role]

    async def close(self) -> None:
        """Close every connection."""
        hosts = list(self._hosts.values())
        self._hosts.clear()
        await asyncio.gather(*(host.shut("the engine ends") for host in hosts))
        await self._opener.close()

    def _declared(self, node: str, role: str) -> Target:
        return kexec_target(self._inventory, node) if role == _KEXEC else target_of(self._inventory, node, Role(role))

    def _host(self, node: str, role: str, trust: Trust) -> Host:
        target = self._declared(node, role)
        self._opener.adopt_agent()  # for builds, too: they may fetch inputs and use builders over SSH
        known = self._hosts.get((node, role))
        if known is not None and known.trust == trust:
            return known
        if known is not None:
            known.leave("the node was booted again since")
        host = self._hosts[node, role] = Host(target, trust, self._opener)
        return host
