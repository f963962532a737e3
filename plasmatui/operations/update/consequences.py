"""What a change of system will do to a node: whether it reboots, how it can roll back, which services restart, and what
a reboot or a new SSH port needs from a person."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from plasmatui.model.command import CommandError
from plasmatui.model.consequences import Reboot, SharedDetail, WayBack
from plasmatui.model.operation import NodePlan, UpdateOrder
from plasmatui.model.step import Effect
from plasmatui.model.words import RebootRule
from plasmatui.nix import hidden_networks, unit_changes
from plasmatui.nix.boot_loader import Kind, loses_entry
from plasmatui.operations.runner.plan_contract import Contract
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.update.boot_state import NO_WAY_BACK, BootState, refusal
from plasmatui.operations.update.change_method import Method
from plasmatui.operations.update.generations import LIMIT
from plasmatui.remote.batch import ask_batch
from plasmatui.remote.retrying import ask
from plasmatui.text import clean_line
from plasmatui.trace.surprises import check_skipped
from plasmatui.units import first_few

MAX_NAMED: Final = 8

_PORTS: Final = "services.openssh.ports"
_KEYS, _KEY_NAMES = "deployment.keys.*.destDir", "deployment.keys.*.name"
_LUKS, _KEY_FILES = "boot.initrd.luks.devices.*.device", "boot.initrd.luks.devices.*.keyFile"
_CRYPTTAB, _CLEVIS = "boot.initrd.luks.devices.*.crypttabExtraOpts", "boot.initrd.clevis.enable"
_LIMIT: Final = "boot.loader.systemd-boot.configurationLimit"
_GRUB_LIMIT: Final = "boot.loader.grub.configurationLimit"
_AUTO_UPGRADE: Final = "system.autoUpgrade.enable"

OPTIONS: Final = (
    *(_PORTS, _KEYS, _KEY_NAMES, _LUKS, _KEY_FILES, _CRYPTTAB, _CLEVIS, _LIMIT, _GRUB_LIMIT, _AUTO_UPGRADE),
    *hidden_networks.OPTIONS,
)
"""The options of the new configuration that this module reads."""


def with_consequences(
    plan: NodePlan,
    method: Method,
    state: BootState | None,
    contract: Contract,
    options: Mapping[str, Any] | None = None,
) -> NodePlan:
    """Add to a plan whether the node reboots, and how it can roll back. Skip the node if it must not reboot.

    Args:
        state: None if the new system is not built yet.
    """
    reboots = method.reboots(state.changes if state is not None else None)
    if reboots is Reboot.YES and (problem := contract.own_host(plan.node, (Effect.STOPS_MACHINE,))):
        return NodePlan(plan.node, skipped=f"{plan.node}: {problem.message}", error=problem.id)
    why = state.no_way_back(state.running, entry_limit(options or {})) if state and reboots is Reboot.YES else ""
    if why and not method.may_go_without_way_back:
        return NodePlan(plan.node, skipped=f"{plan.node}: {refusal(why)}", error=NO_WAY_BACK)
    if method.next_boot:
        way_back = WayBack.NOT_NEEDED
    elif reboots is Reboot.NO:
        way_back = WayBack.TIMER
    else:
        way_back = WayBack.UNKNOWN if state is None else WayBack.NONE if why else WayBack.ONE_TIME_BOOT
    consequences = replace(
        plan.consequences,
        reboots=reboots,
        boot_changes=state.changes if state is not None else (),
        way_back=way_back,
        no_way_back=why,
        generation=state.running.number if state is not None else plan.consequences.generation,
    )
    return replace(plan, consequences=consequences)


def entry_limit(options: Mapping[str, Any]) -> int | None:
    """Return systemd-boot's `configurationLimit`, if a configuration has one."""
    return limit if isinstance(limit := options.get(_LIMIT), int) else None


def fallback_warning(state: BootState, options: Mapping[str, Any], keep: int) -> str | None:
    """Return a warning if an update without a reboot drops the booted generation from the boot menu."""
    limit = options.get(_GRUB_LIMIT if state.loader.kind is Kind.GRUB else _LIMIT)
    if not loses_entry(
        state.loader, state.history, state.facts.booted, limit if isinstance(limit, int) else None, keep
    ):
        return None
    return (
        "the generation that it has booted will drop out of its boot menu, so `recover` can no longer fall back to "
        "it. To prove that the new one boots, add --reboot always"
    )


async def with_restarts(plan: NodePlan, method: Method, toplevel: str, site: Site) -> NodePlan:
    """Add the services that a live activation restarts, reloads and stops. Raises `CommandError`."""
    if method.next_boot or method.reboot is RebootRule.INSTEAD:
        return replace(plan, consequences=replace(plan.consequences, restarts=()))
    if not (new := await asyncio.to_thread(unit_changes.read_units, toplevel)):
        return plan
    ran = await ask(site.hosts().system(plan.node), unit_changes.RUNNING_ARGV, limit=LIMIT, sudo=False)
    found = unit_changes.unit_changes(ran.out.decode(errors="replace"), new)
    names = {verb: [unit.removesuffix(".service") for unit in units] for verb, units in found.items()}
    details = [SharedDetail((plan.node,), plan.node, f"{verb}s {_some(units)}") for verb, units in names.items()]
    restarts = (*found.get("restart", ()), *found.get("stop", ()))
    return replace(plan.with_shared(details), consequences=replace(plan.consequences, restarts=restarts))


def warnings(
    order: UpdateOrder, options: Mapping[str, Any], reboots: Reboot, ssh_port: int, *, unlocks: bool = False
) -> tuple[str, ...]:
    """Return what a person must know before a node gets this configuration. It is reached on `ssh_port` now. `unlocks`
    means that the engine can open its disk."""
    found = []
    ports = options.get(_PORTS)
    # A forwarded port is not sshd's own, so only a node that is reached on 22 is known to lose its login.
    if isinstance(ports, list) and ports and ssh_port == 22 and not any(port in ports for port in (22, order.ssh_port)):
        found.append(
            f"its sshd moves to port {ports[0]}, so the node would roll back automatically. Add --ssh-port {ports[0]}"
        )
    if options.get(_AUTO_UPGRADE) is True:
        found.append("system.autoUpgrade is on, so the node may later replace this system by itself, without a drain")
    if reboots is not Reboot.NO:
        found += reboot_warnings(options, unlocks=unlocks)
    return tuple(clean_line(text, 300) for text in found)


async def node_warnings(node: str, site: Site, options: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the warnings about a configuration for which the node may have to be asked."""
    return await key_warnings(node, site, options) + await _network_warnings(node, site, options)


async def _network_warnings(node: str, site: Site, options: Mapping[str, Any]) -> tuple[str, ...]:
    links: tuple[hidden_networks.Link, ...] = ()
    if any(each.macs for each in hidden_networks.overlaps(options)):
        with contextlib.suppress(CommandError):  # the warning then names its condition
            ran = await ask(site.hosts().system(node), hidden_networks.LINKS_ARGV, limit=LIMIT, sudo=False)
            links = hidden_networks.parse_links(ran.out)
    return hidden_networks.hidden_warnings(options, links)


async def key_warnings(node: str, site: Site, options: Mapping[str, Any]) -> tuple[str, ...]:
    """Return a warning if the node lacks keys that colmena would have uploaded before the activation."""
    keys, names = _named(options, _KEYS), _named(options, _KEY_NAMES)
    tests = [("test", "-e", f"{directory}/{names.get(key) or key}") for key, directory in keys.items()]
    try:
        found = await ask_batch(site.hosts().system(node), tests, limit=LIMIT) if tests else []
    except CommandError as error:
        check_skipped(node, "whether its deployment.keys exist", error.fault)
        return ()
    missing = clean_line(_some([key for key, ran in zip(keys, found, strict=True) if ran.status]), 200)
    return (f"it lacks deployment.keys ({missing}). Send them with `colmena upload-keys`",) if missing else ()


def reboot_warnings(options: Mapping[str, Any], *, unlocks: bool = False) -> list[str]:
    """Return what a reboot loses or asks for, from options of the configuration."""
    keys, devices, key_files, crypttab = (_named(options, name) for name in (_KEYS, _LUKS, _KEY_FILES, _CRYPTTAB))
    found = []
    if lost := [name for name, directory in keys.items() if str(directory).startswith("/run/")]:
        found.append(
            f"its reboot will lose deployment.keys ({_some(lost)}). Send them again with `colmena upload-keys`"
        )
    asking = [name for name in devices if not key_files.get(name) and "-device=" not in str(crypttab.get(name))]
    if asking and not options.get(_CLEVIS) and not unlocks:
        found.append(f"when it reboots, someone may have to type the passphrase of {_some(asking)}")
    return found


def _named(options: Mapping[str, Any], name: str) -> dict[str, Any]:
    value = options.get(name)
    return value if isinstance(value, dict) else {}


def _some(names: Sequence[str]) -> str:
    return first_few(names, MAX_NAMED)
