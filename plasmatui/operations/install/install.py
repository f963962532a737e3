"""Installs NixOS on a node that runs its installer, with nixos-anywhere, one phase per step."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

import msgspec

from plasmatui.model.command import CommandError
from plasmatui.model.event import LifecycleChanged
from plasmatui.model.operation import InstallOrder, NodeDisks, NodePlan, Order, Step
from plasmatui.model.step import Phase
from plasmatui.model.system import Disk
from plasmatui.model.words import Lifecycle, Stage
from plasmatui.nix.configuration import Configuration
from plasmatui.nix.disks import disks as nix_disks
from plasmatui.nix.flake import Built
from plasmatui.nix.hardware import Hardware, obstacles
from plasmatui.operations.install import network_trial
from plasmatui.operations.install.boot_order import bios_warning, boot_from
from plasmatui.operations.install.confirmed_source import add_hardware, installed_system, record_layout
from plasmatui.operations.install.disk_changes import LayoutDisks, read_layout_disks, why_disks_differ
from plasmatui.operations.install.disks import (
    check_disks,
    check_installer,
    check_other_disks,
    installer_disks,
    read_disks,
)
from plasmatui.operations.install.flake import BUILD_LIMIT, Tools, build, check_steps, find_tools, read_configuration
from plasmatui.operations.install.hardware import Seen, before_build, check_hardware, doubts, look_at, note, take_in
from plasmatui.operations.install.installed_system import system_steps, wait_system
from plasmatui.operations.install.installer_programs import check_programs, kexec_warnings, missing_programs
from plasmatui.operations.install.kexec import RunningSystem, kexec_steps, look_at_running, start_installer
from plasmatui.operations.install.lockout_check import check_reachable, plan_notes
from plasmatui.operations.install.nix_calls import Nix, PlanProgress
from plasmatui.operations.install.nixos_anywhere import Calls, call_steps
from plasmatui.operations.install.prerequisites import Running, check_login, read_secrets, script_text, with_needs
from plasmatui.operations.install.reachable_nic import check_card
from plasmatui.operations.kind import does
from plasmatui.operations.power.netboot import leave_to_disk, without_installers
from plasmatui.operations.power.preflight import check_running_installer
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.firewall_notes import firewall_notes
from plasmatui.operations.runner.flake_regeneration import refresh_flake
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.roles import services_of
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import installer, installer_host
from plasmatui.trace import private

if TYPE_CHECKING:  # it imports cryptography, which is slow
    from plasmatui.nix.extra_files import Source

LOOK_LIMIT = 60.0
"""Seconds for one check of the installer."""
SECRETS_LIMIT = 300.0
"""Seconds for reading the secrets. A command that decrypts them may wait for a person to touch a key."""

_Machine = tuple[Seen, tuple[nix_disks.Disk, ...], frozenset[str]]
"""What an installer shows: the hardware, all disks, and the programs that it lacks."""


def steps(order: InstallOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: check, build, wipe, install, reboot, check the new system."""
    kexec = kexec_steps(node) if order.kexec else ()
    return (
        *prepare_steps(node, site),
        *kexec,
        *install_steps(node, site, kexec=order.kexec),
        *system_steps(node, site),
    )


def prepare_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that check flake and secrets, and build."""
    return (
        *check_steps(node, site),
        Step(
            "check-secrets",
            "Check the secrets that are installed on the node",
            private.command(site.inventory().install.command) or "local files",
            SECRETS_LIMIT,
        ),
    )


def overlapped_steps(node: str, site: Site, boot: Iterable[Step]) -> tuple[Step, ...]:
    """Return `prepare_steps` for a machine that goes through the steps of its `boot` while its system is built."""
    check, built, secrets = prepare_steps(node, site)
    begin = Step("begin-build", f"Begin to {built.text[0].lower()}{built.text[1:]}", built.command, LOOK_LIMIT)
    wait = msgspec.structs.replace(built, text="Wait for the build, which started during the boot", phase=Phase.BUILD)
    return (check, secrets, begin, *boot, wait)


def install_steps(node: str, site: Site, *, kexec: bool = False) -> tuple[Step, ...]:
    """Return the steps from the check of the installer to its reboot."""
    return (
        Step(
            "check-installer",
            "Check that the node is running a NixOS installer",
            f"ssh {node} (installer) cat /etc/os-release",
            LOOK_LIMIT,
            proof="it says VARIANT_ID=installer",
            phase=Phase.PREPARE,
        ),
        Step(
            "check-disks",
            "Read the disks, and compare them with the inventory, the flake and the confirmed plan",
            f"ssh {node} (installer) lsblk --json ...",
            LOOK_LIMIT,
        ),
        Step(
            "check-hardware",
            "Write the node's hardware into its configuration, rebuild if needed, and check that the system can boot",
            f"ssh {node} (installer) nixos-generate-config --no-filesystems --show-hardware-config",
            BUILD_LIMIT,
        ),
        *((network_trial.STEP,) if kexec else ()),
        *call_steps(node),
    )


async def look(order: InstallOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Read the disks from every installer, so that a person confirms the real disks and not those named in a file."""
    plans = without_installers(plans, site, "this operation installs NixOS")
    if order.kexec:
        return _confirmed(order, await _look_at_running_systems(plans, site))
    seen: dict[str, _Machine] = {}
    looked = await asyncio.gather(*(_look(plan, site, seen) for plan in plans))

    def hardware(plan: NodePlan, configuration: Configuration) -> tuple[str, ...]:
        found, there, missing = seen[plan.node]
        check_other_disks(plan.node, configuration.layout, there)
        check_card(site.inventory().nodes[plan.node], configuration, found.hardware)
        return (
            *doubts(plan.node, configuration, found, _kernel_names(plan.disks), there),
            *bios_warning(configuration, found.hardware, there),
            *check_programs(plan.node, missing, configuration, uefi=found.hardware.uefi),
        )

    # The run writes the hardware first, without which a system may not evaluate.
    checked = await with_needs(looked, site, boots=False, system=False, doubts=hardware, running=Running.INSTALLER)
    return _confirmed(order, checked)


async def _look_at_running_systems(plans: tuple[NodePlan, ...], site: Site) -> tuple[NodePlan, ...]:
    running_systems: dict[str, RunningSystem] = {}

    def notes(plan: NodePlan, configuration: Configuration) -> tuple[str, ...]:
        running = running_systems[plan.node]
        # Other names than those by id may mean other disks in the installer.
        if all(device.device.startswith(nix_disks.LASTING) for device in configuration.layout.devices):
            check_other_disks(plan.node, configuration.layout, running.disks)
        recorded = site.inventory().firmware.get(plan.node)
        firmware = Hardware(uefi=recorded == "uefi" if recorded else None)
        reasons = obstacles(configuration, firmware, (), running.disks)
        unbootable = [f"it would not boot the new system: {why}" for why in reasons]
        lacking = kexec_warnings(configuration, uefi=firmware.uefi, image=site.inventory().install.kexec)
        return (*plan_notes(plan.node, configuration, running.connection), *unbootable, *lacking)

    looked = await asyncio.gather(*(look_at_running(plan, site, running_systems) for plan in plans))
    return await with_needs(looked, site, boots=False, doubts=notes, running=Running.SYSTEM)


def _confirmed(order: InstallOrder, plans: tuple[NodePlan, ...]) -> tuple[Order, tuple[NodePlan, ...]]:
    disks = tuple(NodeDisks(plan.node, plan.disks) for plan in plans if plan.disks)
    return msgspec.structs.replace(order, disks=disks), plans


async def _look(plan: NodePlan, site: Site, hardware: dict[str, _Machine]) -> NodePlan:
    if plan.skipped:
        return plan
    try:
        disks, better = await installer_disks(plan.node, site)
        host = installer_host(site, plan.node, "plan")
        seen, there = await look_at(plan.node, host, site.inventory()), await read_disks(plan.node, host)
        missing = await missing_programs(host)
    except (CommandError, NodeFailedError) as error:
        return NodePlan(plan.node, skipped=error.message, cause=error.id)
    hardware[plan.node] = seen, there, missing
    hint = note(seen, _kernel_names(disks), site.inventory().nodes[plan.node].macs)
    return NodePlan(plan.node, plan.steps, "", (*plan.notes, *better, hint), disks)


def _kernel_names(disks: Iterable[Disk | nix_disks.Disk]) -> tuple[str, ...]:
    return tuple(disk.path.rpartition("/")[2] for disk in disks)


@dataclass(frozen=True)
class Prepared:
    """What an installation needs. Read and built again after the engine restarts."""

    tools: Tools
    configuration: Configuration
    built: Built
    source: Source


@does(InstallOrder, steps, bmc=False, look=look, preflight=check_running_installer, verb="wipe", vacant=True)
async def install(work: NodeWork, order: InstallOrder) -> None:
    """Install the node."""
    confirmed = next((each.disks for each in order.disks if each.node == work.node), None)
    if confirmed is None:
        raise NodeFailedError("refused", f"{work.node}: its disks were not confirmed. Run `plasmatui install` again.")
    prepared = await prepare(work, boots=False, kexec=order.kexec)
    if order.kexec:
        await start_installer(work, prepared.tools, prepared.built, prepared.configuration)
    toplevel = await install_prepared(work, prepared, confirmed)
    await wait_system(work, toplevel)
    work.update(after="installed")
    if services_of(work.node, work.site):
        work.tell(LifecycleChanged(Lifecycle.JOINING))
    else:  # it has nothing to join
        work.site.boots.stage(work.node, Stage.HEALTHY, "done", "in service")
        work.tell(LifecycleChanged(Lifecycle.ACTIVE))


async def prepare(work: NodeWork, *, boots: bool = True, kexec: bool = False) -> Prepared:
    """Run everything that can fail before a machine is changed: programs, flake, build, secrets.

    Args:
        boots: the node has yet to boot its installer. kexec: its running system has yet to start it.
    """
    tools = await find_tools(work)
    configuration = await work.look("check-flake", lambda: _configuration(work, boots=boots, kexec=kexec))
    built = await work.look("build", lambda: build(Nix.of(work), configuration))
    source = await work.look("check-secrets", lambda: _secrets(work, configuration, built.script))
    return Prepared(tools, configuration, built, source)


async def prepare_during(work: NodeWork, boot: Callable[[], Awaitable[None]]) -> Prepared:
    """Run the steps of `overlapped_steps`. The build ends with the node's part, or with the engine."""
    tools = await find_tools(work)
    configuration = await work.look("check-flake", lambda: _configuration(work, boots=True, kexec=False))
    source = await work.look("check-secrets", lambda: _secrets(work, configuration, ""))

    def show(text: str) -> None:
        if work.record.steps[-1].id == "build":
            work.progress(text)

    async def built() -> Prepared:
        with work.unlimited():  # it may be in a queue, and each call of nix has a timeout of its own
            result = await building
        keys = configuration.disk_keys(await asyncio.to_thread(script_text, result.script))
        whole = source if keys == configuration.disk_keys() else await _secrets(work, configuration, result.script)
        return Prepared(tools, configuration, result, whole)

    await work.look("begin-build", lambda: asyncio.sleep(0))
    beside = dataclasses.replace(work.site, progress=show, output=partial(work.log, own=False))
    nix = Nix(work.node, work.site, PlanProgress(beside), work.flake, roots=work.roots)
    building = asyncio.create_task(build(nix, configuration))
    try:
        await boot()
        return await work.look("build", built)
    finally:
        building.cancel()
        await asyncio.gather(building, return_exceptions=True)


async def install_prepared(work: NodeWork, prepared: Prepared, confirmed: tuple[Disk, ...]) -> str:
    """Run the steps from the check of the installer to its reboot. Return the installed system.

    Args:
        confirmed: the disks that a person confirmed. If only names are known, a name that may change needs an
            answer.
    """
    unchanged_disks: contextlib.AbstractContextManager[None] = contextlib.nullcontext()
    if work.history.was_begun("reboot"):
        for id_ in ("check-installer", "check-disks", "check-hardware"):
            work.done_before(id_)
        disks: tuple[nix_disks.Disk, ...] = ()
    else:
        wiped = work.history.was_done("disko")
        if wiped or not work.site.state(work.node).holds_system:  # a system counts until its wipe begins
            work.tell(LifecycleChanged(Lifecycle.DEPLOYING))
        await work.look("check-installer", lambda: _check_installer(work))
        layout = prepared.configuration.layout

        async def check() -> tuple[LayoutDisks, tuple[nix_disks.Disk, ...]]:
            return await read_layout_disks(work, layout), await check_disks(work, layout, confirmed, wiped=wiped)

        checked, disks = await work.look("check-disks", check)
        unchanged_disks = work.provided(lambda: why_disks_differ(work, layout, checked), has_waited=True)
        work.log("disks: " + "; ".join(disk.title for disk in disks))
        prepared = await _fit(work, prepared, disks)
    await network_trial.try_network(work, prepared.configuration)
    calls = Calls(work, prepared.tools, prepared.built, prepared.source)
    with unchanged_disks:
        await calls.wipe(prepared.configuration.layout, disks)
    await record_layout(work)
    await calls.mount()
    await calls.install()
    system = installed_system(work, prepared.built.toplevel)
    await boot_from(work, [disk.path for disk in disks], prepared.configuration)
    network_trial.add_warning(work)
    await leave_to_disk(work)
    await calls.reboot()
    return system


async def _check_installer(work: NodeWork) -> None:
    await network_trial.end_interrupted_trial(work)
    await check_installer(work)


async def _fit(work: NodeWork, prepared: Prepared, disks: tuple[nix_disks.Disk, ...]) -> Prepared:
    """Write the machine's hardware, and what was learned from its boot, into the configuration. Check the result, and
    build again if it has changed."""
    without = work.history.was_begun("install") and not work.history.was_begun("check-hardware")  # begun by 0.1.0
    if work.history.was_done("install") or without:
        work.done_before("check-hardware")
        return prepared

    async def fit() -> Prepared:
        inventory = work.site.inventory()
        seen = await look_at(work.node, installer(work), inventory)
        work.log(note(seen, _kernel_names(disks), inventory.nodes[work.node].macs))
        written = await take_in(work, seen)
        _, generated = await refresh_flake(work.site, wiping=[work.node])
        if generated:
            work.log(generated)
        changed = await add_hardware(work, written=written or bool(generated))
        configuration = await read_configuration(Nix.of(work)) if changed else prepared.configuration
        await check_hardware(work, configuration, _kernel_names(disks), seen, disks)
        if not work.history.was_begun("disko"):
            missing = await missing_programs(installer(work))
            for warning in check_programs(work.node, missing, configuration, uefi=seen.hardware.uefi):
                work.log(f"Warning: {warning}.")
            for warning in await firewall_notes(work.site, [work.node], [work.node], lambda _: installer(work)):
                work.log(f"Warning: {warning}")
        is_checked = work.is_planned("check-running") or work.history.was_begun("disko")
        if inventory.is_ssh_only(work.node) and not is_checked:
            await check_reachable(work, installer(work), configuration, has_trial=False)
        built = await build(Nix.of(work), configuration) if changed else prepared.built
        return dataclasses.replace(prepared, configuration=configuration, built=built)

    return await work.look("check-hardware", fit)


async def _configuration(work: NodeWork, *, boots: bool, kexec: bool) -> Configuration:
    boots = boots and not work.history.was_done("wait-ssh")
    if not boots and not kexec and not work.history.was_begun("disko"):
        await before_build(work)
    await add_hardware(work, written=False)  # from above, or from before a restart of the engine
    found = await read_configuration(Nix.of(work))
    await check_login(work.node, work.site, found, boots=boots)
    return found


async def _secrets(work: NodeWork, configuration: Configuration, script: str) -> Source:
    """Return the node's secrets, with an SSH host key, so that the new system can be verified at its first boot."""
    from plasmatui.nix.extra_files import SecretsError, with_host_key

    source = await read_secrets(work.node, work.site, configuration, script)
    try:
        source = await asyncio.to_thread(with_host_key, source, configuration.places)
    except SecretsError as error:
        raise NodeFailedError("secrets", f"{work.node}: {'; '.join(error.problems)}", error.problems) from error
    for entry in source.manifest:
        work.log(f"includes {entry}")
    return source
