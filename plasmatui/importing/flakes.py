"""Read the machines of a flake or a hive by evaluating it with nix: `nixosConfigurations`, colmena, deploy-rs.

Each machine is evaluated by a nix of its own, so one that fails costs only itself. Options: colmena,
src/nix/hive/options.nix; deploy-rs, interface.json.
"""

from __future__ import annotations

import asyncio
import ipaddress
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final, TypeVar

from plasmatui.base.users import user_name
from plasmatui.importing import hives
from plasmatui.importing.machine import Machine, Nixos, Notes, UnreadableError
from plasmatui.inventory import values
from plasmatui.inventory.inventory import Inventory, Ssh
from plasmatui.inventory.nodesets import fold
from plasmatui.inventory.text.splice import Value
from plasmatui.model.command import CommandError
from plasmatui.nix import flake
from plasmatui.nix.evaluation import ConfigurationFinder, evaluate, options_nix_function
from plasmatui.nix.flake import ConfigurationLocation
from plasmatui.nix.netboot_images import NETBOOT_PREFIX
from plasmatui.nix.tools import OutputError, find_tool, nix_environment
from plasmatui.remote.connection_opener import ConnectionOpener
from plasmatui.remote.target import Role, SshTarget, split_host
from plasmatui.trace import private

T = TypeVar("T")

_CONFIGURATIONS, _HIVE = flake.CONFIGURATION_SETS
_OLD_HIVE, _DEPLOY = ("colmena",), ("deploy", "nodes")
_NAME: Final = re.compile(r"[\w.@+-]+", re.ASCII)
_NOT_IN_HIVE: Final = ("meta", "defaults", "network")
_ESCALATION: Final = "privilegeEscalationCommand"
_DEPLOYMENT: Final = tuple(
    f"deployment.{name}"
    for name in ("targetHost", "targetUser", "targetPort", "tags", "sshOptions", "buildOnTarget", _ESCALATION)
)
_CLAN: Final = "clan.core.networking.targetHost"
_CLANS: Final = (("clan", "inventory", "machines"), ("clanInternals", "inventoryClass", "inventory", "machines"))
"""A flake need not export the first. Both win over `_CLAN` (clan-core, `get_host` in clan_lib/machines/machines.py)."""
_ADDRESSES: Final = (
    "networking.interfaces.*.ipv4.addresses.*.address",
    "systemd.network.networks.*.address",
    "systemd.network.networks.*.addresses.*.Address",
    "systemd.network.networks.*.addresses.*.addressConfig.Address",  # the form before NixOS 24.11
    "systemd.network.networks.*.networkConfig.Address",
)
_SYSTEM: Final = (
    *("networking.hostName", "networking.domain", "services.openssh.ports", "boot.isContainer"),
    *("system.nixos.variant_id", "disko.devices.disk.*.device", "disko.devices.disk.*.destroy"),
    *(*_DEPLOYMENT, _CLAN, *_ADDRESSES),
)
_DEPLOY_SETTINGS: Final = ("sshUser", "sshOpts", "remoteBuild", "sudo")
_SSH_OPTIONS: Final = {
    "-p": "port", "-l": "user", "-i": "key", "-J": "jump",
    "port": "port", "user": "user", "identityfile": "key", "proxyjump": "jump",
}  # fmt: skip
_IMPURE_ERROR_RE: Final = re.compile(r"in pure eval|on unlocked flake reference|'current(?:System|Time)' missing")
"""What nix says of a flake that it evaluates only with `--impure`."""
_IMPURE_ADVICE: Final = (
    "it needs --impure: set `policy.nix_options` in an inventory, and import with --into. "
    "See: plasmatui help nixos impure"
)


@dataclass(frozen=True)
class _InFile:
    """A node of a hive outside a flake, which plasmatui cannot build."""

    file: str
    name: str
    attribute: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.file}: {self.name}"


@dataclass
class _Host:
    """A machine, as far as it is known. `options` are those of its configuration."""

    name: str
    at: ConfigurationLocation | _InFile
    options: dict[str, Any]
    ssh: dict[str, Any] = field(default_factory=dict)
    builds_itself: bool = False


def read_flake(reference: str, notes: Notes, progress: Callable[[str], None]) -> list[Machine]:
    """Return the machines of a flake, or of a directory with a `default.nix`.

    Raises:
        UnreadableError: nix is missing, or the flake as a whole does not evaluate.
    """
    inventory = Inventory(Path("inventory.yaml"), "", "", "", {}, {}, flake=reference)
    try:
        return asyncio.run(_Reader(inventory, notes, progress).machines())
    except CommandError as error:
        advice = f"; {_IMPURE_ADVICE}" if _IMPURE_ERROR_RE.search(error.message) else ""
        raise UnreadableError(f"{reference}: {error.message}{advice}") from None


def read_hive(path: Path, name: str, notes: Notes, progress: Callable[[str], None]) -> list[Machine]:
    """Return the machines of a file with a colmena hive. `name`: of the file, for messages.

    Raises:
        UnreadableError: nix is missing, or the file does not evaluate to a hive.
    """
    reader = _Reader(Inventory(Path("inventory.yaml"), "", "", "", {}, {}), notes, progress)
    try:
        return asyncio.run(reader.machines_of_hive(ConfigurationLocation(str(path.absolute()), (), is_file=True), name))
    except (CommandError, OutputError) as error:
        raise UnreadableError(f"{name}: {_reason(error)}") from None


def _reason(error: CommandError | OutputError) -> str:
    return error.message.removeprefix("the flake: ") if isinstance(error, CommandError) else str(error)


class _Reader:
    def __init__(self, inventory: Inventory, notes: Notes, progress: Callable[[str], None]) -> None:
        self._inventory = inventory
        self._notes = notes
        self._progress = progress
        self._source = flake.flake_reference(inventory) if inventory.flake else ""
        self._file = flake.default_nix_file(inventory)
        self._nix_options = private.nix_options(notes.nix_options)

    async def machines(self) -> list[Machine]:
        names = await self._names()
        # What colmena deploys is the hive's node, whatever else has its name.
        places = {name: self._at(*holder, name) for holder in (_CONFIGURATIONS, _HIVE) for name in names[holder]}
        clan = await self._clan_targets(next((holder for holder in _CLANS if names[holder]), ()))
        read = await asyncio.gather(*(self._host(name, at, _text(clan.get(name))) for name, at in places.items()))
        hosts = {host.name: host for host in read if host is not None}
        failed = places.keys() - hosts.keys()
        old = [name for name in (() if names[_HIVE] else names[_OLD_HIVE]) if name not in (*_NOT_IN_HIVE, *failed)]
        unbuilt = {name: _Host(name, self._at(*_HIVE, name), {}) for name in old if name not in hosts}
        hosts |= unbuilt
        await self._add_hive([hosts[name] for name in old], self._at(*_OLD_HIVE), str(self._at(*_OLD_HIVE)))
        if unbuilt:
            advice = "add the output `colmenaHive = colmena.lib.makeHive self.outputs.colmena;`"
            self._notes.ask(str(self._at(*_OLD_HIVE)), f"so far only colmena can build {fold(unbuilt)}; {advice}")
        await asyncio.gather(*(self._add_deploy(name, hosts) for name in names[_DEPLOY] if name not in failed))
        opener = ConnectionOpener(Ssh())
        return [await self._machine(host, opener) for host in hosts.values() if await self._is_node(host, opener)]

    async def machines_of_hive(self, at: ConfigurationLocation, file: str) -> list[Machine]:
        self._progress(f"evaluating {file}")
        names = flake.parse_names(await self._evaluate(at, hives.NAMES))
        if not names:
            raise CommandError("command-failed", "it is no colmena hive with nodes; for a flake, name its directory")
        self._notes.took(f"{file}: evaluated by nix as a colmena hive")
        self._notes.took(f"{file}: updates need a flake; if the hive belongs to one, import the flake's directory")
        hosts = [_Host(name, _InFile(file, name), {}) for name in self._usable(names, file)]
        await self._add_hive(hosts, at, file)
        opener = ConnectionOpener(Ssh())
        return [await self._machine(host, opener) for host in hosts]

    def _usable(self, names: tuple[str, ...], place: str) -> tuple[str, ...]:
        for name in (name for name in names if not _NAME.fullmatch(name)):
            self._notes.ask(place, f"{name[:80]!a} is skipped: an inventory cannot hold this name")
        return tuple(filter(_NAME.fullmatch, names))

    async def _names(self) -> dict[tuple[str, ...], tuple[str, ...]]:
        """Return the names in each output that may have machines."""
        self._progress(f"evaluating {self._source}")
        finder = ConfigurationFinder(str(find_tool("nix", self._inventory)), nix_environment(self._inventory))
        holders = (_CONFIGURATIONS, _HIVE, _OLD_HIVE, _DEPLOY, *_CLANS)
        names = {each: await finder.list_names(self._with_options(self._at(*each))) for each in holders}
        if not any(names.values()):
            found = next(iter(finder.errors.values()), "it has no nixosConfigurations, colmenaHive or deploy.nodes")
            raise CommandError("command-failed", found)
        for at, error in finder.errors.items():
            self._note_skipped(self._at(*at.attribute), error)
        listed = (f"{len(found)} in {'.'.join(holder)}" for holder, found in names.items() if found)
        self._notes.took(f"{self._source}: evaluated by nix: {', '.join(listed)}")
        return {holder: self._usable(found, self._source) for holder, found in names.items()}

    def _at(self, *attribute: str) -> ConfigurationLocation:
        return ConfigurationLocation(self._file or self._source, attribute, bool(self._file))

    def _with_options(self, at: ConfigurationLocation) -> ConfigurationLocation:
        """Add the user's options for nix. Locations in notes go without them, since they may be secret."""
        return replace(at, nix_options=self._nix_options)

    async def _evaluate(self, at: ConfigurationLocation, function: str) -> bytes:
        at = self._with_options(at)
        return await evaluate(
            self._inventory, at, lambda nix, at: flake.eval_apply_argv(nix, at, function, below=""), self._progress
        )

    async def _options(self, at: ConfigurationLocation, options: tuple[str, ...], select: str) -> dict[str, Any]:
        """Return attributes of what the Nix function `select` makes of a value. Raises CommandError, OutputError."""
        # `seq`: a value that throws is an error, not one without options.
        function = f"value: let set = {select} value; in builtins.seq set (({options_nix_function(options)}) set)"
        return flake.decode_json(await self._evaluate(at, function), dict[str, Any], "options of a configuration")

    async def _read(self, at: ConfigurationLocation, options: tuple[str, ...], select: str) -> dict[str, Any] | None:
        """As `_options`. None, with a note, if nix fails."""
        try:
            return await self._options(at, options, select)
        except (CommandError, OutputError) as error:
            self._note_skipped(at, _reason(error))
        return None

    def _note_skipped(self, at: ConfigurationLocation, error: str) -> None:
        self._notes.ask(str(at), f"it does not evaluate, and is skipped: {error}")
        if _IMPURE_ERROR_RE.search(error):
            self._notes.ask(self._source, _IMPURE_ADVICE)

    async def _clan_targets(self, holder: tuple[str, ...]) -> dict[str, Any]:
        option = "*.deploy.targetHost"
        found = await self._read(self._at(*holder), (option,), "(machines: machines)") if holder else None
        return dict(found[option]) if found else {}

    async def _is_node(self, host: _Host, opener: ConnectionOpener) -> bool:
        """A container is a node if a tool deploys to it, or ssh knows it. Any other is updated with its host."""
        is_container = host.options.get("boot.isContainer") is True
        if is_container and not host.ssh.get("address") and not await _is_known_to_ssh(host.name, opener):
            self._notes.set_aside(host.name, str(host.at), "it is a container without an address")
            return False
        return True

    async def _host(self, name: str, at: ConfigurationLocation, clan_target: str) -> _Host | None:
        if name.startswith(NETBOOT_PREFIX):
            self._notes.set_aside(name, str(at), "it is a netboot image")
            return None
        options = await self._read(at, _SYSTEM, "(system: system.config)")
        if options is None:
            return None
        if options["system.nixos.variant_id"] == "installer":
            self._notes.set_aside(name, str(at), "it is an installer")
            return None
        host = _Host(name, at, options)
        if clan := clan_target or _text(options[_CLAN]):
            user, address, port = split_host(clan.partition("?")[0], "root")
            host.ssh = {"address": address, "user": user, "port": port}
        self._add_deployment(host, options)
        return host

    def _add_deployment(self, host: _Host, options: Mapping[str, Any]) -> None:
        names = {"address": "Host", "user": "User", "port": "Port"}
        found = {key: options[f"deployment.target{name}"] for key, name in names.items()}
        host.ssh |= {key: value for key, value in found.items() if isinstance(value, str | int)}
        host.ssh |= self._ssh_options(host, _texts(options["deployment.sshOptions"]))
        host.ssh |= _sudo(_texts(options[f"deployment.{_ESCALATION}"]))
        host.builds_itself |= options["deployment.buildOnTarget"] is True
        host.options["deployment.tags"] = options["deployment.tags"]

    async def _add_hive(self, hosts: list[_Host], at: ConfigurationLocation, place: str) -> None:
        """Add what a hive says about hosts. Hosts whose address stays unknown are named once for each reason."""
        unknown: dict[str, list[str]] = {}
        for host, why in zip(hosts, await asyncio.gather(*(self._add_node(host, at) for host in hosts)), strict=True):
            if why:
                unknown.setdefault(why, []).append(host.name)
        for why, names in unknown.items():
            self._notes.took(f"{place}: {fold(names)}: only what needs no nixpkgs is taken, and no address: {why}")

    async def _add_node(self, host: _Host, at: ConfigurationLocation) -> str:
        """Add a host's node of a hive, with its configuration if that is not known yet. Return why its address is
        not known, or ""."""
        ways = hives.without_nixpkgs(host.name)
        options: dict[str, Any] = dict.fromkeys(_SYSTEM)
        why = ""
        for select in ways if host.options else (hives.as_system(host.name), *ways):
            try:
                options = await self._options(at, _SYSTEM, select)
                break
            except (CommandError, OutputError) as error:
                why = why or _reason(error)
        host.options = host.options or options
        self._add_deployment(host, options)
        # These are colmena's defaults. The part that did not evaluate may name another address.
        host.ssh = {"user": "root"} | ({} if why else {"address": host.name}) | host.ssh
        return "" if "address" in host.ssh else why

    async def _add_deploy(self, name: str, hosts: Mapping[str, _Host]) -> None:
        """Add what deploy-rs knows. A profile's settings win over its node's, and those over the common ones."""
        at = self._at(*_DEPLOY, name)
        levels = ("", "node.", "node.profiles.system.")
        wanted = ("node.hostname", *(f"{level}{setting}" for level in levels for setting in _DEPLOY_SETTINGS))
        # Naming the profile's package evaluates a whole system, so it is asked for only if the name says nothing.
        package = "node.profiles.system.path"
        select = f'(deploy: deploy // {{ node = deploy.nodes."{name}"; }})'
        found = await self._read(self._at(_DEPLOY[0]), wanted if name in hosts else (*wanted, package), select)
        if found is None:
            return
        host = hosts.get(name) or _built_from(_text(found[package]), hosts)
        if host is None:
            self._notes.took(f"{at}: skipped: its profile `system` is none of the flake's NixOS configurations")
            return
        users = [user for level in levels if (user := _text(found[f"{level}sshUser"]))]
        host.ssh |= {"address": _text(found["node.hostname"]), "user": users[-1] if users else user_name()}
        for level in levels:
            host.ssh |= self._ssh_options(host, _texts(found[f"{level}sshOpts"]))
            if command := _text(found[f"{level}sudo"]):  # deploy-rs adds the user to it
                host.ssh |= _sudo([*command.split(), "root"])
            host.builds_itself |= found[f"{level}remoteBuild"] is True

    def _ssh_options(self, host: _Host, arguments: list[str]) -> dict[str, str]:
        """Return the keys of a node's `ssh` for arguments of ssh(1)."""
        found, others = {}, []
        words = iter(" ".join(arguments).split())
        for word in words:
            name, value = word[:2], word[2:] or (next(words, "") if word in ("-o", *_SSH_OPTIONS) else "")
            if name == "-o":
                name, _, value = value.partition("=")
                name, value = name.lower(), value or next(words, "")
            if name in _SSH_OPTIONS and value:
                found[_SSH_OPTIONS[name]] = value
            else:
                others.append(name)
        if others:
            self._notes.took(f"{host.at}: options of ssh are ignored: {', '.join(others)}; ~/.ssh/config is read")
        return found

    async def _machine(self, host: _Host, opener: ConnectionOpener) -> Machine:
        ssh, options = dict(host.ssh), host.options
        if ssh.get("address", host.name) == host.name:
            ssh.pop("address", None)
            if not await _is_known_to_ssh(host.name, opener):
                ssh = self._guessed(host) | {key: value for key, value in ssh.items() if value}
            elif not values.NAME.fullmatch(host.name):  # the node gets another name
                ssh["address"] = host.name
        checked = dict(self._checked(host, ssh))
        address = str(checked.get("address", ""))
        own = _is_ipv4(address) and "port" not in checked and "jump" not in checked  # else others may have it, too
        if own:
            del checked["address"]
        if host.builds_itself:
            self._notes.took(f"{host.at}: to build on the node itself, give it a profile with `build: node`")
        devices, wiped = (options[f"disko.devices.disk.*.{name}"] for name in ("device", "destroy"))
        disks = [devices[name] for name in devices if wiped[name] is not False] if isinstance(devices, dict) else []
        nixos = Nixos(
            self._source,
            host.at.attribute,
            checked,
            tuple(self._valid(host, "tag", values.label, _texts(options["deployment.tags"]))),
            tuple(self._valid(host, "disk", values.disk, _texts(disks))),
        )
        return Machine(host.name, str(host.at), production_ip=address if own else "", nixos=nixos)

    def _guessed(self, host: _Host) -> dict[str, Any]:
        """Return the address and port that a configuration gives itself, for a host that ssh does not know by name."""
        options = host.options
        static = {text.partition("/")[0] for option in _ADDRESSES for text in _texts(options[option])}
        addresses = [each for each in static if _is_ipv4(each) and not ipaddress.ip_address(each).is_loopback]
        name, domain = _text(options["networking.hostName"]), _text(options["networking.domain"])
        if "." in host.name or "address" in host.ssh:
            address = host.name
        else:
            address = f"{name}.{domain}" if name and domain else addresses[0] if len(addresses) == 1 else ""
        if not address:
            self._notes.took(f"{host.at}: no address is known: make `ssh {host.name}` work, or add `ssh.address`")
        ports = options["services.openssh.ports"]
        return {"address": address, "port": ports[0] if isinstance(ports, list) and ports and 22 not in ports else None}

    def _checked(self, host: _Host, ssh: Mapping[str, Any]) -> Iterator[tuple[str, Value]]:
        readers: dict[str, Callable[[str], Value]] = {
            "address": lambda text: values.bmc_address(text)[0],
            "port": lambda text: values.bmc_address(f"host:{text}")[1] or 22,
            "user": values.label,
            "key": _printable,
            "sudo": _printable,
            "jump": lambda text: ",".join(map(values.ssh_host, text.split(","))),
        }
        for key, read in readers.items():
            for value in self._valid(host, f"ssh.{key}", read, [str(ssh[key])] if ssh.get(key) else []):
                if (key, value) != ("port", 22):
                    yield key, value

    def _valid(self, host: _Host, what: str, read: Callable[[str], T], texts: list[str]) -> Iterator[T]:
        for text in dict.fromkeys(texts):
            try:
                yield read(text)
            except ValueError as error:
                self._notes.ask(str(host.at), f"found the {what} {text[:80]!a}, expected {error}: it is skipped")


async def _is_known_to_ssh(name: str, opener: ConnectionOpener) -> bool:
    """Whether `ssh NAME` is in use, so that the engine needs no address."""
    try:
        await opener.resolve(
            SshTarget(name, Role.SYSTEM, name, 22, "root", defaulted_fields=frozenset(("address", "port", "user")))
        )
    except CommandError:
        return False
    return True


def _built_from(package: str, hosts: Mapping[str, _Host]) -> _Host | None:
    """Return the host for the name of a profile of deploy-rs: `activatable-nixos-system-HOSTNAME-VERSION`."""
    system = re.search(r"nixos-system-(.+?)-[0-9]{2}\.[0-9]{2}", package)
    found = [host for host in hosts.values() if system and host.options["networking.hostName"] == system[1]]
    return found[0] if len(found) == 1 else None


def _text(value: object) -> str:
    return value if isinstance(value, str) else ""


def _sudo(command: list[str]) -> dict[str, str]:
    """Return the key `sudo` of a node's `ssh` for another tool's command. We know the options of sudo and doas."""
    name = command[0].rpartition("/")[2] if command else ""
    return {"sudo": "" if name == "sudo" else name if name == "doas" else " ".join(command)} if command else {}


def _texts(value: object) -> list[str]:
    """Return all texts in a value of any shape."""
    if isinstance(value, list | dict):
        return [text for each in (value.values() if isinstance(value, dict) else value) for text in _texts(each)]
    return [value] if isinstance(value, str) else []


def _printable(text: str) -> str:
    if not text.isprintable():
        raise ValueError("one line of printable text")
    return text


def _is_ipv4(text: str) -> bool:
    try:
        ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return True
