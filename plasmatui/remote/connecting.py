"""Opens SSH connections: resolves targets, limits parallel handshakes, goes through jump hosts, and checks host keys
by the caller's policy."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import Any, Final

import asyncssh
from asyncssh.encryption import get_encryption_algs
from asyncssh.kex import get_kex_algs
from asyncssh.mac import get_mac_algs

from plasmatui.inventory.catalogue import DEFAULT_SSH_PORT
from plasmatui.inventory.inventory import Ssh
from plasmatui.model.command import CommandError
from plasmatui.paths import agents
from plasmatui.remote import host_key_settings, login_keys
from plasmatui.remote.channel import CLOSE_LIMIT
from plasmatui.remote.connection_errors import AgentGoneError, ConnectError, Why, behind_proxy, explained
from plasmatui.remote.console_fingerprints import Fingerprint
from plasmatui.remote.host_key_check import Judge, is_about_host_key
from plasmatui.remote.host_key_policy import Strict, Trust
from plasmatui.remote.installed_keys import HostKeyFile
from plasmatui.remote.jump_hosts import Jump, Jumps, SshCall
from plasmatui.remote.known_hosts import KnownHosts, default_known_hosts
from plasmatui.remote.resolver import Resolver
from plasmatui.remote.ssh_config import SshConfig
from plasmatui.remote.target import NoAddressError, Role, Target
from plasmatui.remote.transport import ProxyError, Transport, by_program, by_tcp

CONNECT_LIMIT: Final = 15.0
"""Seconds to establish a connection, without the time in the queue."""
KEEPALIVE: Final = 15.0
"""Seconds between two keepalive messages. A host that misses three counts as lost."""
AT_ONCE: Final = 16
"""Maximum number of handshakes at the same time. More would block the event loop and not be faster."""
THROUGH_JUMP: Final = 32
"""Maximum number of connections that are opened through a jump host at the same time. It is higher than `AT_ONCE`,
because hosts that do not answer count as well, until they time out."""
COMPARISONS: Final = 4
"""Failed logins in a minute that are tried again with ssh. Each may be one more failure in the server's eyes."""
COMPARISON_AGE: Final = 300.0
"""Seconds for which the result of such a login is kept."""

_DIFFERENCES: Final = (
    "plasmatui logs in only with key files and the agent, not by GSSAPI, PKCS#11 or a master connection"
)


@dataclass(frozen=True)
class Route:
    """How a host was reached. `host_key`: the accepted one (`TYPE BASE64`). `jump`: the last jump host."""

    target: Target
    host_key: str
    jump: Jump | None


@dataclass(frozen=True)
class Opened:
    """A connection after its login."""

    connection: asyncssh.SSHClientConnection
    route: Route
    judge: Judge


class Opener:
    """Opens connections for the whole engine.

    Args:
        host_keys: the engine's own host-key file. offers: the directory in which clients offer their SSH agents.

    Attributes:
        greeting: nodes whose sshd has answered, while the login is under way.
    """

    def __init__(
        self,
        ssh: Ssh,
        host_keys: HostKeyFile | None = None,
        *,
        known_hosts: Sequence[Path] | None = None,
        connect_limit: float = CONNECT_LIMIT,
        offers: Path | None = None,
        runs_installer: Callable[[str], bool] = lambda _: False,
    ) -> None:
        self._host_keys = host_keys
        self._ssh = ssh
        self._files = known_hosts
        self._offers = offers
        self._runs_installer = runs_installer
        self._limit = connect_limit
        self._resolver = Resolver(SshConfig(ssh.config))
        self._known_hosts: dict[tuple[Path, ...], KnownHosts] = {}
        self._shared: dict[Target, Opened] = {}
        self._sharing: dict[Target, asyncio.Lock] = {}
        self._turns = asyncio.Semaphore(AT_ONCE)
        self._jump_turns = asyncio.Semaphore(THROUGH_JUMP)
        self._jumps = Jumps(self._call, connect_limit)
        self._comparing = asyncio.Lock()
        self._compared: dict[Target, tuple[float, bool]] = {}
        self._comparisons: deque[float] = deque(maxlen=COMPARISONS)
        self.greeting: set[str] = set()

    async def resolve(self, target: Target) -> Target:
        """Return the target completed from the settings of ssh. The other methods take only such targets.

        Raises:
            CommandError: id "ssh-refused": a node has no address, and nothing shows that `ssh NODE` is in use.
        """
        found = await self._resolver.resolve(target)
        nameless = "address" in target.unset and target.role is not Role.OTHER
        if nameless and not await self._resolver.is_named(target) and not self.knows(found):
            raise NoAddressError(target.node, target.role, found.settings.problem)
        return found

    async def open(self, target: Target, trust: Trust, remembered: str) -> Opened:
        """Connect and log in. `remembered`: the key that `AcceptNew` accepted earlier, "" for none.

        Raises:
            ConnectError: ids "ssh-refused", "ssh-hostkey-changed".
            CommandError: id "ssh-refused": a host-key file cannot be read.
        """
        try:
            return await self._open(target, trust, remembered)
        except ConnectError as error:
            if target.settings.problem:
                note = f"the settings of ssh were not used: {target.settings.problem}"
            elif await self._ssh_gets_in(target, error):
                note = f"`ssh {target.name}` can log in, but plasmatui cannot: {_DIFFERENCES}"
            else:
                raise
            raise ConnectError(error.id, f"{error.message} ({note})", error.why, lasting=error.lasting) from error

    async def jump(self, target: Target) -> Jump:
        """Log in to a jump host, unless a master connection to it is open. Raises `ConnectError`."""
        self.adopt_agent()
        return await self._jumps.open(target)

    async def shared(self, target: Target) -> Opened:
        """Return the one connection to a host that is not a node, whose host key must be known. Raises as `open`."""
        async with self._sharing.setdefault(target, asyncio.Lock()):
            if target not in self._shared or self._shared[target].connection.is_closed():
                self._shared[target] = await self.open(target, Strict(), "")
            return self._shared[target]

    async def offered(self, target: Target) -> Fingerprint:
        """Return the fingerprint of the host key at an address. It is not trusted yet: a person must compare it.

        Raises:
            CommandError: "ssh-refused": nothing answers.
        """
        key = await self._host_key(target)
        return Fingerprint(key.get_fingerprint("sha256"), key.get_algorithm())

    def knows(self, target: Target) -> bool:
        """Whether a host key or an authority is known for a target. Raises CommandError if a file cannot be read."""
        return bool(target.settings.rules.command) or any(self._judge(target, Strict(), "", "").known[:2])

    def adopt_agent(self) -> None:
        """Take the user's new SSH agent if ours has ended."""
        if self._offers is not None:
            agents.adopt(self._offers)

    def needs_agent(self, target: Target) -> bool:
        """Whether only the agent of a user's login has keys for a target: it has no key file that can be read."""
        self.adopt_agent()
        return (
            not target.settings.agent
            and agents.answers(login_keys.agent_of(target))
            and not login_keys.has_key_file(target)
        )

    async def close(self) -> None:
        """Close the shared connections."""
        connections = [opened.connection for opened in self._shared.values()]
        self._shared.clear()
        for connection in connections:
            connection.close()
        if waits := [asyncio.create_task(each.wait_closed(), name="close ssh connection") for each in connections]:
            for task in (await asyncio.wait(waits, timeout=CLOSE_LIMIT))[1]:
                task.cancel()
        await self._jumps.close()

    def log_in_by(self, ssh: Ssh) -> None:
        """Use other settings and host-key files from now on. Running programs continue."""
        if ssh.config != self._ssh.config:
            self._resolver = Resolver(SshConfig(ssh.config))
        self._ssh = ssh

    async def _open(self, target: Target, trust: Trust, remembered: str) -> Opened:
        self.adopt_agent()
        login_keys.check_own_key(target)  # even if the host is down
        more = None
        if target.settings.rules.command and isinstance(trust, Strict):
            key = await self._host_key(target) if host_key_settings.asks_about_key(target) else None
            more = await host_key_settings.from_command(target, key)
        transport, jump = await self._reach(target)
        self.greeting.add(target.node)
        try:
            async with self._turns:
                judge = self._judge(target, trust, remembered, transport.peer, more)
                connection, key = await self._log_in(target, judge, transport)
        except BaseException:
            transport.close()
            raise
        finally:
            self.greeting.discard(target.node)
        return Opened(connection, Route(target, " ".join(key.export_public_key().decode().split()[:2]), jump), judge)

    async def _reach(self, target: Target) -> tuple[Transport, Jump | None]:
        try:
            if target.via is not None:
                return await self._through(target, target.via)
            if target.settings.command:
                async with self._jump_turns, asyncio.timeout(self._limit):
                    return await by_program(target.settings.command), None
            async with asyncio.timeout(self._limit):
                return await by_tcp(target.address, target.port), None
        except ProxyError as error:
            raise behind_proxy(str(target), str(error)) from error
        except (OSError, TimeoutError) as error:
            raise explained(error, str(target), "", self._limit) from error

    async def _through(self, target: Target, via: Target, *, again: bool = True) -> tuple[Transport, Jump]:
        try:
            jump = await self.jump(via)
        except AgentGoneError:
            raise
        except ConnectError as error:
            raise ConnectError(error.id, f"{target}: {error.message}", Why.JUMP, lasting=error.lasting) from error
        try:
            async with self._jump_turns, asyncio.timeout(self._limit):
                return await by_program(jump.command(target.address, target.port)), jump
        except ProxyError as error:
            failure = behind_proxy(str(target), str(error))
        if failure.why is not Why.DROPPED:
            raise behind_proxy(str(target), f"open failed: {reason}") if (reason := jump.last_failure()) else failure
        if not again:
            raise failure
        return await self._through(target, via, again=False)  # the master connection may just have broken

    async def _host_key(self, target: Target) -> asyncssh.SSHKey:
        transport, _ = await self._reach(target)
        try:
            async with asyncio.timeout(self._limit):
                key = await asyncssh.get_server_host_key(target.address, target.port, config=None, sock=transport.sock)
        except (asyncssh.Error, OSError, TimeoutError) as error:
            raise explained(error, str(target), "", self._limit) from error
        finally:
            transport.close()
        if key is None:
            raise CommandError("ssh-refused", f"ssh to {target}: it shows no host key")
        return key

    async def _log_in(
        self, target: Target, judge: Judge, transport: Transport
    ) -> tuple[asyncssh.SSHClientConnection, asyncssh.SSHKey]:
        judge.on_lost = transport.end_program
        options = _algorithms(target, judge)
        try:
            async with asyncio.timeout(self._limit), login_keys.keys_of(target) as keys:
                connection = await asyncssh.connect(
                    target.address,
                    target.port,
                    sock=transport.sock,
                    config=None,  # the target has all that ssh's settings say
                    client_factory=lambda: judge,
                    username=target.user,
                    client_keys=keys or None,
                    agent_path=None,
                    known_hosts=judge.known,
                    host_key_alias=judge.name,
                    x509_trusted_certs=None,
                    preferred_auth="publickey",
                    keepalive_interval=KEEPALIVE,
                    keepalive_count_max=3,
                    **options,
                )
        except (asyncssh.Error, OSError, TimeoutError, ValueError) as error:
            if is_about_host_key(error):
                raise judge.refusal() from error
            ended = isinstance(error, ConnectionError | asyncssh.ConnectionLost | asyncssh.KeyExchangeFailed)
            if ended and judge.may_lack_algorithm:
                text = "sshd ended the connection; it may have no key of a type that HostKeyAlgorithms allows"
                raise ConnectError("ssh-refused", f"ssh to {target}: {text}", Why.DROPPED) from error
            agent = login_keys.agent_of(target)
            if isinstance(error, asyncssh.PermissionDenied) and agent and not target.key and not agents.answers(agent):
                raise AgentGoneError(str(target), agent) from error
            raise explained(error, str(target), login_keys.describe(target), self._limit) from error
        try:
            return connection, judge.accepted(connection)
        except ConnectError:
            connection.abort()
            raise

    async def _ssh_gets_in(self, target: Target, error: ConnectError) -> bool:
        """Whether ssh logs in where we did not. Asked seldom, and only where the two may differ."""
        if (
            error.why not in (Why.DENIED, Why.UNKNOWN_KEY, Why.PROTOCOL)
            or isinstance(error, AgentGoneError)
            or target.role is Role.INSTALLER
            or target.only_key
            or not target.settings.user  # ssh was not asked for its settings, because there are none
        ):
            return False
        async with self._comparing:
            now = asyncio.get_running_loop().time()
            self._compared = {each: seen for each, seen in self._compared.items() if now - seen[0] < COMPARISON_AGE}
            busy = len(self._comparisons) == COMPARISONS and now - self._comparisons[0] < 60
            if target not in self._compared and not busy:
                self._comparisons.append(now)
                works = False
                with contextlib.suppress(OSError, TimeoutError, ConnectError):
                    proxy = (await self.jump(target.via)).command(target.address, target.port) if target.via else ""
                    works = await self._call(target, proxy).succeeds(command=("true",), seconds=self._limit)
                self._compared[target] = now, works
            return self._compared.get(target, (now, False))[1]

    def _call(self, target: Target, proxy: str) -> SshCall:
        return SshCall.to(target, self._resolver.config.file_arguments(), self._files_of(target), proxy)

    def _files_of(self, target: Target) -> tuple[Path, ...]:
        usual = default_known_hosts(self._ssh) if self._files is None else self._files
        return (*usual, *map(Path, target.settings.known_hosts))

    def _judge(
        self, target: Target, trust: Trust, remembered: str, peer: str, more: asyncssh.SSHKnownHosts | None = None
    ) -> Judge:
        if not isinstance(trust, Strict):
            return Judge(target, trust, (asyncssh.import_public_key(remembered),) if remembered else ())
        installed = self._host_keys.keys(target.known_as) if self._host_keys and target.role is not Role.OTHER else ()
        files = self._files_of(target)
        sources = (self._known_hosts.setdefault(files, KnownHosts(files)).read(), *([more] if more else ()))
        port = None if target.port == DEFAULT_SSH_PORT else target.port

        def match(name: str, ip: str, at: int | None) -> list[list[Any]]:
            found = (source.match(name, ip, at) for source in sources)
            return [[each for part in parts for each in part] for parts in zip(*found, strict=True)]

        # The name that ssh looks up comes first. A site's file may list the node as the inventory names it instead.
        names = {target.settings.alias: None, target.address: port, target.name: port}
        matches = [(name, match(name, peer * (name == target.address), at)) for name, at in names.items() if name]
        name, system = next((each for each in matches if any(each[1][:3])), matches[0])
        # For systems that we installed, the engine's file is right: another file may still have the old key.
        judge = Judge(target, trust, [asyncssh.import_public_key(key) for key in installed] or system[0], system[1:])
        judge.name = name.lower()
        judge.in_installer = target.role is Role.SYSTEM and self._runs_installer(target.node)
        # ssh does not check a loopback address either: there it may be a tunnel to any host.
        if target.settings.rules.check_ip and peer and not installed and not ip_address(peer).is_loopback:
            judge.keys_of_ip = match(peer, "", port)[0]
        return judge


def _algorithms(target: Target, judge: Judge) -> dict[str, Any]:
    """Return the options of asyncssh that keep to the algorithms which ssh's settings allow."""
    settings, options = target.settings, {}
    for option, keyword, allowed, supported in (
        ("kex_algs", "KexAlgorithms", settings.key_exchanges, get_kex_algs()),
        ("encryption_algs", "Ciphers", settings.ciphers, get_encryption_algs()),
        ("mac_algs", "MACs", settings.macs, get_mac_algs()),
    ):
        if allowed:
            options[option] = keyword, [name for name in allowed if name.encode() in supported]
    options["server_host_key_algs"] = "HostKeyAlgorithms", judge.algorithms
    for keyword, names in options.values():
        if not names:
            text = f"ssh to {target}: plasmatui has none of the algorithms that {keyword} allows"
            raise ConnectError("ssh-refused", text, Why.PROTOCOL, lasting=True)
    return {option: names for option, (_, names) in options.items()}


async def is_gone(connection: asyncssh.SSHClientConnection) -> bool:
    """Whether a connection is broken after an error. asyncssh reports it one turn of the event loop later."""
    await asyncio.sleep(0)
    return connection.is_closed()
