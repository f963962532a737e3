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
from plasmatui.importing.machine import ImportNotes, ListedMachine, NixosDetails, UnreadableListError
from plasmatui.inventory import values
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import Ssh
from plasmatui.inventory.nodesets import fold
from plasmatui.inventory.text.splice import Value
from plasmatui.model.command import CommandError
from plasmatui.nix import flake
from plasmatui.nix.evaluation import ConfigurationFinder, evaluate, options_nix_function
from plasmatui.nix.flake import ConfigurationLocation
from plasmatui.nix.netboot_images import NETBOOT_PREFIX
from plasmatui.nix.tools import OutputError, find_tool, nix_environment
from plasmatui.remote.connection_opener import ConnectionOpener
from plasmatui.remote.target import SshTarget, TargetRole, split_host
from plasmatui.trace import private

T = TypeVar("T")

_NIXOS_CONFIGURATIONS_ATTRIBUTE, _HIVE_ATTRIBUTE = flake.CONFIGURATION_SETS
_OLD_HIVE_ATTRIBUTE, _DEPLOY_RS_ATTRIBUTE = ("colmena",), ("deploy", "nodes")
_USABLE_NAME_RE: Final = re.compile(r"[\w.@+-]+", re.ASCII)
_HIVE_KEYS_OF_NO_NODE: Final = ("meta", "defaults", "network")
_ESCALATION_OPTION: Final = "privilegeEscalationCommand"
_COLMENA_OPTIONS: Final = tuple(
    f"deployment.{name}"
    for name in ("targetHost", "targetUser", "targetPort", "tags", "sshOptions", "buildOnTarget", _ESCALATION_OPTION)
)
_CLAN_TARGET_OPTION: Final = "clan.core.networking.targetHost"
_CLAN_MACHINES_ATTRIBUTES: Final = (
    ("clan", "inventory", "machines"),
    ("clanInternals", "inventoryClass", "inventory", "machines"),
)
"""A flake need not export the first. Both win over `_CLAN_TARGET_OPTION` (clan-core, `get_host` in
clan_lib/machines/machines.py)."""
_ADDRESS_OPTIONS: Final = (
    "networking.interfaces.*.ipv4.addresses.*.address",
    "systemd.network.networks.*.address",
    "systemd.network.networks.*.addresses.*.Address",
    "systemd.network.networks.*.addresses.*.addressConfig.Address",  # the form before NixOS 24.11
    "systemd.network.networks.*.networkConfig.Address",
)
_SYSTEM_OPTIONS: Final = (
    *("networking.hostName", "networking.domain", "services.openssh.ports", "boot.isContainer"),
    *("system.nixos.variant_id", "disko.devices.disk.*.device", "disko.devices.disk.*.destroy"),
    *(*_COLMENA_OPTIONS, _CLAN_TARGET_OPTION, *_ADDRESS_OPTIONS),
)
_DEPLOY_SETTINGS: Final = ("sshUser", "sshOpts", "remoteBuild", "sudo")
_INVENTORY_KEY_BY_SSH_OPTION: Final = {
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
class _HiveFileNode:
    """A node of a hive outside a flake, which plasmatui cannot build."""

    file: str
    name: str
    attribute: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.file}: {self.name}"


@dataclass
class _FlakeHost:
    """A machine, as far as it is known. `options` are those of its configuration."""

    name: str
    location: ConfigurationLocation | _HiveFileNode
    options: dict[str, Any]
    ssh: dict[str, Any] = field(default_factory=dict)
    builds_on_target: bool = False


def read_flake(reference: str, notes: ImportNotes, progress: Callable[[str], None]) -> list[ListedMachine]:
    """Return the machines of a flake, or of a directory with a `default.nix`.

    Raises:
        UnreadableListError: nix is missing, or the flake as a whole does not evaluate.
    """
    inventory = Inventory(Path("inventory.yaml"), "", "", "", {}, {}, flake=reference)
    try:
        return asyncio.run(_FlakeReader(inventory, notes, progress).read_flake_machines())
    except CommandError as error:
        advice = f"; {_IMPURE_ADVICE}" if _IMPURE_ERROR_RE.search(error.message) else ""
        raise UnreadableListError(f"{reference}: {error.message}{advice}") from None


def read_hive(path: Path, name: str, notes: ImportNotes, progress: Callable[[str], None]) -> list[ListedMachine]:
    """Return the machines of a file with a colmena hive. `name`: of the file, for messages.

    Raises:
        UnreadableListError: nix is missing, or the file does not evaluate to a hive.
    """
    reader = _FlakeReader(Inventory(Path("inventory.yaml"), "", "", "", {}, {}), notes, progress)
    try:
        return asyncio.run(
            reader.read_hive_machines(ConfigurationLocation(str(path.absolute()), (), is_file=True), name)
        )
    except (CommandError, OutputError) as error:
        raise UnreadableListError(f"{name}: {_describe_error(error)}") from None


def _describe_error(error: CommandError | OutputError) -> str:
    return error.message.removeprefix("the flake: ") if isinstance(error, CommandError) else str(error)


class _FlakeReader:
    def __init__(self, inventory: Inventory, notes: ImportNotes, progress: Callable[[str], None]) -> None:
        self._inventory = inventory
        self._notes = notes
        self._report_progress = progress
        self._flake_reference = flake.flake_reference(inventory) if inventory.flake else ""
        self._default_nix_file = flake.default_nix_file(inventory)
        self._nix_options = private.register_private_nix_options(notes.nix_options)

    async def read_flake_machines(self) -> list[ListedMachine]:
        names = await self._list_names_by_output()
        # What colmena deploys is the hive's node, whatever else has its name.
        places = {
            name: self._location_of(*holder, name)
            for holder in (_NIXOS_CONFIGURATIONS_ATTRIBUTE, _HIVE_ATTRIBUTE)
            for name in names[holder]
        }
        clan = await self._read_clan_targets(
            next((holder for holder in _CLAN_MACHINES_ATTRIBUTES if names[holder]), ())
        )
        read = await asyncio.gather(
            *(self._read_host(name, location, _as_string(clan.get(name))) for name, location in places.items())
        )
        hosts = {host.name: host for host in read if host is not None}
        failed = places.keys() - hosts.keys()
        old = [
            name
            for name in (() if names[_HIVE_ATTRIBUTE] else names[_OLD_HIVE_ATTRIBUTE])
            if name not in (*_HIVE_KEYS_OF_NO_NODE, *failed)
        ]
        unbuilt = {
            name: _FlakeHost(name, self._location_of(*_HIVE_ATTRIBUTE, name), {}) for name in old if name not in hosts
        }
        hosts |= unbuilt
        await self._apply_hive(
            [hosts[name] for name in old],
            self._location_of(*_OLD_HIVE_ATTRIBUTE),
            str(self._location_of(*_OLD_HIVE_ATTRIBUTE)),
        )
        if unbuilt:
            advice = "add the output `colmenaHive = colmena.lib.makeHive self.outputs.colmena;`"
            self._notes.add_question(
                str(self._location_of(*_OLD_HIVE_ATTRIBUTE)), f"so far only colmena can build {fold(unbuilt)}; {advice}"
            )
        await asyncio.gather(
            *(self._apply_deploy_rs_settings(name, hosts) for name in names[_DEPLOY_RS_ATTRIBUTE] if name not in failed)
        )
        opener = ConnectionOpener(Ssh())
        return [await self._to_machine(host, opener) for host in hosts.values() if await self._is_node(host, opener)]

    async def read_hive_machines(self, location: ConfigurationLocation, file: str) -> list[ListedMachine]:
        self._report_progress(f"evaluating {file}")
        names = flake.parse_names(await self._evaluate(location, hives.NODE_NAMES_FUNCTION))
        if not names:
            raise CommandError("command-failed", "it is no colmena hive with nodes; for a flake, name its directory")
        self._notes.add_remark(f"{file}: evaluated by nix as a colmena hive")
        self._notes.add_remark(
            f"{file}: updates need a flake; if the hive belongs to one, import the flake's directory"
        )
        hosts = [_FlakeHost(name, _HiveFileNode(file, name), {}) for name in self._filter_usable_names(names, file)]
        await self._apply_hive(hosts, location, file)
        opener = ConnectionOpener(Ssh())
        return [await self._to_machine(host, opener) for host in hosts]

    def _filter_usable_names(self, names: tuple[str, ...], place: str) -> tuple[str, ...]:
        for name in (name for name in names if not _USABLE_NAME_RE.fullmatch(name)):
            self._notes.add_question(place, f"{name[:80]!a} is skipped: an inventory cannot hold this name")
        return tuple(filter(_USABLE_NAME_RE.fullmatch, names))

    async def _list_names_by_output(self) -> dict[tuple[str, ...], tuple[str, ...]]:
        """Return the names in each output that may have machines."""
        self._report_progress(f"evaluating {self._flake_reference}")
        finder = ConfigurationFinder(str(find_tool("nix", self._inventory)), nix_environment(self._inventory))
        holders = (
            _NIXOS_CONFIGURATIONS_ATTRIBUTE,
            _HIVE_ATTRIBUTE,
            _OLD_HIVE_ATTRIBUTE,
            _DEPLOY_RS_ATTRIBUTE,
            *_CLAN_MACHINES_ATTRIBUTES,
        )
        names = {each: await finder.list_names(self._with_nix_options(self._location_of(*each))) for each in holders}
        if not any(names.values()):
            found = next(iter(finder.errors.values()), "it has no nixosConfigurations, colmenaHive or deploy.nodes")
            raise CommandError("command-failed", found)
        for location, error in finder.errors.items():
            self._note_skipped(self._location_of(*location.attribute), error)
        listed = (f"{len(found)} in {'.'.join(holder)}" for holder, found in names.items() if found)
        self._notes.add_remark(f"{self._flake_reference}: evaluated by nix: {', '.join(listed)}")
        return {holder: self._filter_usable_names(found, self._flake_reference) for holder, found in names.items()}

    def _location_of(self, *attribute: str) -> ConfigurationLocation:
        return ConfigurationLocation(
            self._default_nix_file or self._flake_reference, attribute, bool(self._default_nix_file)
        )

    def _with_nix_options(self, location: ConfigurationLocation) -> ConfigurationLocation:
        """Add the user's options for nix. Locations in notes go without them, since they may be secret."""
        return replace(location, nix_options=self._nix_options)

    async def _evaluate(self, location: ConfigurationLocation, function: str) -> bytes:
        location = self._with_nix_options(location)
        return await evaluate(
            self._inventory,
            location,
            lambda nix, location: flake.eval_apply_argv(nix, location, function, below=""),
            self._report_progress,
        )

    async def _evaluate_options(
        self, location: ConfigurationLocation, options: tuple[str, ...], select: str
    ) -> dict[str, Any]:
        """Evaluate `options` with nix, in the attribute set that the Nix function `select` returns for `location`.

        Raises CommandError, OutputError.
        """
        # `seq`: a value that throws is an error, not one without options.
        function = f"value: let set = {select} value; in builtins.seq set (({options_nix_function(options)}) set)"
        return flake.decode_json(await self._evaluate(location, function), dict[str, Any], "options of a configuration")

    async def _evaluate_options_or_skip(
        self, location: ConfigurationLocation, options: tuple[str, ...], select: str
    ) -> dict[str, Any] | None:
        """Evaluate options like `_evaluate_options`, but add a note and return None if nix fails."""
        try:
            return await self._evaluate_options(location, options, select)
        except (CommandError, OutputError) as error:
            self._note_skipped(location, _describe_error(error))
        return None

    def _note_skipped(self, location: ConfigurationLocation, error: str) -> None:
        self._notes.add_question(str(location), f"it does not evaluate, and is skipped: {error}")
        if _IMPURE_ERROR_RE.search(error):
            self._notes.add_question(self._flake_reference, _IMPURE_ADVICE)

    async def _read_clan_targets(self, holder: tuple[str, ...]) -> dict[str, Any]:
        option = "*.deploy.targetHost"
        found = (
            await self._evaluate_options_or_skip(self._location_of(*holder), (option,), "(machines: machines)")
            if holder
            else None
        )
        return dict(found[option]) if found else {}

    async def _is_node(self, host: _FlakeHost, opener: ConnectionOpener) -> bool:
        """Whether a host of the flake is imported as a node. Containers without an address are not.

        A container is a node if a tool deploys to it, or ssh knows it. Any other is updated with its host.
        """
        is_container = host.options.get("boot.isContainer") is True
        if is_container and not host.ssh.get("address") and not await _is_known_to_ssh(host.name, opener):
            self._notes.skip_non_machine(host.name, str(host.location), "it is a container without an address")
            return False
        return True

    async def _read_host(self, name: str, location: ConfigurationLocation, clan_target: str) -> _FlakeHost | None:
        if name.startswith(NETBOOT_PREFIX):
            self._notes.skip_non_machine(name, str(location), "it is a netboot image")
            return None
        options = await self._evaluate_options_or_skip(location, _SYSTEM_OPTIONS, "(system: system.config)")
        if options is None:
            return None
        if options["system.nixos.variant_id"] == "installer":
            self._notes.skip_non_machine(name, str(location), "it is an installer")
            return None
        host = _FlakeHost(name, location, options)
        if clan := clan_target or _as_string(options[_CLAN_TARGET_OPTION]):
            user, address, port = split_host(clan.partition("?")[0], "root")
            host.ssh = {"address": address, "user": user, "port": port}
        self._apply_colmena_options(host, options)
        return host

    def _apply_colmena_options(self, host: _FlakeHost, options: Mapping[str, Any]) -> None:
        names = {"address": "Host", "user": "User", "port": "Port"}
        found = {key: options[f"deployment.target{name}"] for key, name in names.items()}
        host.ssh |= {key: value for key, value in found.items() if isinstance(value, str | int)}
        host.ssh |= self._parse_ssh_arguments(host, _strings_in(options["deployment.sshOptions"]))
        host.ssh |= _sudo_setting_for(_strings_in(options[f"deployment.{_ESCALATION_OPTION}"]))
        host.builds_on_target |= options["deployment.buildOnTarget"] is True
        host.options["deployment.tags"] = options["deployment.tags"]

    async def _apply_hive(self, hosts: list[_FlakeHost], location: ConfigurationLocation, place: str) -> None:
        """Add what a hive says about hosts. Hosts whose address stays unknown are named once for each reason."""
        unknown: dict[str, list[str]] = {}
        for host, why in zip(
            hosts, await asyncio.gather(*(self._apply_hive_node(host, location) for host in hosts)), strict=True
        ):
            if why:
                unknown.setdefault(why, []).append(host.name)
        for why, names in unknown.items():
            self._notes.add_remark(
                f"{place}: {fold(names)}: only what needs no nixpkgs is taken, and no address: {why}"
            )

    async def _apply_hive_node(self, host: _FlakeHost, location: ConfigurationLocation) -> str:
        """Add a host's settings from a colmena hive, and its configuration if that is not known yet.

        Return why its address is not known, or "".
        """
        ways = hives.deployment_readers_without_nixpkgs(host.name)
        options: dict[str, Any] = dict.fromkeys(_SYSTEM_OPTIONS)
        why = ""
        for select in ways if host.options else (hives.node_config_function(host.name), *ways):
            try:
                options = await self._evaluate_options(location, _SYSTEM_OPTIONS, select)
                break
            except (CommandError, OutputError) as error:
                why = why or _describe_error(error)
        host.options = host.options or options
        self._apply_colmena_options(host, options)
        # These are colmena's defaults. The part that did not evaluate may name another address.
        host.ssh = {"user": "root"} | ({} if why else {"address": host.name}) | host.ssh
        return "" if "address" in host.ssh else why

    async def _apply_deploy_rs_settings(self, name: str, hosts: Mapping[str, _FlakeHost]) -> None:
        """Add what deploy-rs knows. A profile's settings win over its node's, and those over the common ones."""
        location = self._location_of(*_DEPLOY_RS_ATTRIBUTE, name)
        levels = ("", "node.", "node.profiles.system.")
        wanted = ("node.hostname", *(f"{level}{setting}" for level in levels for setting in _DEPLOY_SETTINGS))
        # Naming the profile's package evaluates a whole system, so it is asked for only if the name says nothing.
        package = "node.profiles.system.path"
        select = f'(deploy: deploy // {{ node = deploy.nodes."{name}"; }})'
        found = await self._evaluate_options_or_skip(
            self._location_of(_DEPLOY_RS_ATTRIBUTE[0]), wanted if name in hosts else (*wanted, package), select
        )
        if found is None:
            return
        host = hosts.get(name) or _find_host_of_profile(_as_string(found[package]), hosts)
        if host is None:
            self._notes.add_remark(
                f"{location}: skipped: its profile `system` is none of the flake's NixOS configurations"
            )
            return
        users = [user for level in levels if (user := _as_string(found[f"{level}sshUser"]))]
        host.ssh |= {"address": _as_string(found["node.hostname"]), "user": users[-1] if users else user_name()}
        for level in levels:
            host.ssh |= self._parse_ssh_arguments(host, _strings_in(found[f"{level}sshOpts"]))
            if command := _as_string(found[f"{level}sudo"]):  # deploy-rs adds the user to it
                host.ssh |= _sudo_setting_for([*command.split(), "root"])
            host.builds_on_target |= found[f"{level}remoteBuild"] is True

    def _parse_ssh_arguments(self, host: _FlakeHost, arguments: list[str]) -> dict[str, str]:
        """Return the keys of a node's `ssh` for arguments of ssh(1)."""
        found, others = {}, []
        words = iter(" ".join(arguments).split())
        for word in words:
            name, value = (
                word[:2],
                word[2:] or (next(words, "") if word in ("-o", *_INVENTORY_KEY_BY_SSH_OPTION) else ""),
            )
            if name == "-o":
                name, _, value = value.partition("=")
                name, value = name.lower(), value or next(words, "")
            if name in _INVENTORY_KEY_BY_SSH_OPTION and value:
                found[_INVENTORY_KEY_BY_SSH_OPTION[name]] = value
            else:
                others.append(name)
        if others:
            self._notes.add_remark(
                f"{host.location}: options of ssh are ignored: {', '.join(others)}; ~/.ssh/config is read"
            )
        return found

    async def _to_machine(self, host: _FlakeHost, opener: ConnectionOpener) -> ListedMachine:
        ssh, options = dict(host.ssh), host.options
        if ssh.get("address", host.name) == host.name:
            ssh.pop("address", None)
            if not await _is_known_to_ssh(host.name, opener):
                ssh = self._guess_ssh_address(host) | {key: value for key, value in ssh.items() if value}
            elif not values.NAME.fullmatch(host.name):  # the node gets another name
                ssh["address"] = host.name
        checked = dict(self._valid_ssh_settings(host, ssh))
        address = str(checked.get("address", ""))
        is_unique_address = (
            _is_ipv4(address) and "port" not in checked and "jump" not in checked
        )  # else others may have it, too
        if is_unique_address:
            del checked["address"]
        if host.builds_on_target:
            self._notes.add_remark(
                f"{host.location}: to build on the node itself, give it a profile with `build: node`"
            )
        devices, wiped = (options[f"disko.devices.disk.*.{name}"] for name in ("device", "destroy"))
        disks = [devices[name] for name in devices if wiped[name] is not False] if isinstance(devices, dict) else []
        nixos = NixosDetails(
            self._flake_reference,
            host.location.attribute,
            checked,
            tuple(self._parse_valid_values(host, "tag", values.label, _strings_in(options["deployment.tags"]))),
            tuple(self._parse_valid_values(host, "disk", values.disk, _strings_in(disks))),
        )
        return ListedMachine(
            host.name, str(host.location), production_ip=address if is_unique_address else "", nixos=nixos
        )

    def _guess_ssh_address(self, host: _FlakeHost) -> dict[str, Any]:
        """Return the address and port that a configuration gives itself, for a host that ssh does not know by name."""
        options = host.options
        static = {text.partition("/")[0] for option in _ADDRESS_OPTIONS for text in _strings_in(options[option])}
        addresses = [each for each in static if _is_ipv4(each) and not ipaddress.ip_address(each).is_loopback]
        name, domain = _as_string(options["networking.hostName"]), _as_string(options["networking.domain"])
        if "." in host.name or "address" in host.ssh:
            address = host.name
        else:
            address = f"{name}.{domain}" if name and domain else addresses[0] if len(addresses) == 1 else ""
        if not address:
            self._notes.add_remark(
                f"{host.location}: no address is known: make `ssh {host.name}` work, or add `ssh.address`"
            )
        ports = options["services.openssh.ports"]
        return {"address": address, "port": ports[0] if isinstance(ports, list) and ports and 22 not in ports else None}

    def _valid_ssh_settings(self, host: _FlakeHost, ssh: Mapping[str, Any]) -> Iterator[tuple[str, Value]]:
        readers: dict[str, Callable[[str], Value]] = {
            "address": lambda text: values.bmc_address(text)[0],
            "port": lambda text: values.bmc_address(f"host:{text}")[1] or 22,
            "user": values.label,
            "key": _require_printable,
            "sudo": _require_printable,
            "jump": lambda text: ",".join(map(values.ssh_host, text.split(","))),
        }
        for key, read in readers.items():
            for value in self._parse_valid_values(host, f"ssh.{key}", read, [str(ssh[key])] if ssh.get(key) else []):
                if (key, value) != ("port", 22):
                    yield key, value

    def _parse_valid_values(
        self, host: _FlakeHost, what: str, read: Callable[[str], T], texts: list[str]
    ) -> Iterator[T]:
        for text in dict.fromkeys(texts):
            try:
                yield read(text)
            except ValueError as error:
                self._notes.add_question(
                    str(host.location), f"found the {what} {text[:80]!a}, expected {error}: it is skipped"
                )


async def _is_known_to_ssh(name: str, opener: ConnectionOpener) -> bool:
    """Whether ssh can resolve a host by its name alone (`ssh NAME`), so that the engine needs no address."""
    try:
        await opener.resolve(
            SshTarget(
                name, TargetRole.SYSTEM, name, 22, "root", defaulted_fields=frozenset(("address", "port", "user"))
            )
        )
    except CommandError:
        return False
    return True


def _find_host_of_profile(package: str, hosts: Mapping[str, _FlakeHost]) -> _FlakeHost | None:
    """Return the host for the name of a profile of deploy-rs: `activatable-nixos-system-HOSTNAME-VERSION`."""
    system = re.search(r"nixos-system-(.+?)-[0-9]{2}\.[0-9]{2}", package)
    found = [host for host in hosts.values() if system and host.options["networking.hostName"] == system[1]]
    return found[0] if len(found) == 1 else None


def _as_string(value: object) -> str:
    return value if isinstance(value, str) else ""


def _sudo_setting_for(command: list[str]) -> dict[str, str]:
    """Return the key `sudo` of a node's `ssh` for another tool's command. We know the options of sudo and doas."""
    name = command[0].rpartition("/")[2] if command else ""
    return {"sudo": "" if name == "sudo" else name if name == "doas" else " ".join(command)} if command else {}


def _strings_in(value: object) -> list[str]:
    """Return all texts in a value of any shape."""
    if isinstance(value, list | dict):
        return [text for each in (value.values() if isinstance(value, dict) else value) for text in _strings_in(each)]
    return [value] if isinstance(value, str) else []


def _require_printable(text: str) -> str:
    if not text.isprintable():
        raise ValueError("one line of printable text")
    return text


def _is_ipv4(text: str) -> bool:
    try:
        ipaddress.IPv4Address(text)
    except ValueError:
        return False
    return True
