"""Provisions a new or retired machine as a healthy cluster member: boot, install, first boot, join. Also
reprovisions nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence

import msgspec

from plasmatui.inventory.inventory import CLUSTER_KINDS
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.operation import DrainOrder, NodePlan, Order, ProvisionOrder, ReprovisionOrder, Step
from plasmatui.model.step import Effect
from plasmatui.model.system import Disk
from plasmatui.nix.disks.disks import LASTING
from plasmatui.operations.custom_commands import installed_steps, run_installed
from plasmatui.operations.drain.drain import drain_steps, take_out, with_vms
from plasmatui.operations.drain.restart_services import out_or_running
from plasmatui.operations.drain.workloads import put_back, uncordon_steps
from plasmatui.operations.install import install, unattended
from plasmatui.operations.install.bootstrap_or_join import join_note
from plasmatui.operations.install.disks import about_names, running_disks
from plasmatui.operations.install.hardware import running_hardware
from plasmatui.operations.install.installed_system import system_steps, wait_system
from plasmatui.operations.install.intact_system import intact_until_wiped
from plasmatui.operations.install.joining import groups_of, join_steps, see_join
from plasmatui.operations.install.prerequisites import Running, with_needs
from plasmatui.operations.kind import does
from plasmatui.operations.members.raft_removal import leave_groups, leave_steps
from plasmatui.operations.power.boot import installer_device, power_steps, to_installer, watch_steps
from plasmatui.operations.power.netboot import without_installers
from plasmatui.operations.power.preflight import check_network_boot
from plasmatui.operations.runner.interfaces import Absence
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plans import is_off
from plasmatui.operations.runner.site_access import Site

Prepared = install.Prepared | unattended.Filled


def prepare_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that can fail without the machine: the build of NixOS, or the answers of another installer."""
    installer = site.inventory().installer_of(node)
    return install.prepare_steps(node, site) if installer is None else unattended.check_steps(installer)


async def prepare(work: NodeWork) -> Prepared:
    """Run the steps of `prepare_steps`."""
    if work.site.inventory().installer_of(work.node) is None:
        return await install.prepare(work)
    return await unattended.prepare(work)


def provision_steps(order: ProvisionOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: evaluate, boot while the system is built, install, check the system, watch it join."""
    if site.inventory().installer_of(node) is not None:
        return (*prepare_steps(node, site), *machine_steps(order, node, site))
    boot = _boot_steps(order, node, site)
    return (*install.overlapped_steps(node, site, boot), *machine_steps(order, node, site)[len(boot) :])


def _boot_steps(order: ProvisionOrder, node: str, site: Site) -> tuple[Step, ...]:
    return (*power_steps(installer_device(order.uefi, order.image), node, site), *watch_steps(node))


def machine_steps(order: ProvisionOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that change the machine, from its boot on."""
    if (installer := site.inventory().installer_of(node)) is not None:
        steps = unattended.machine_steps(installer, order.uefi, node, site)
    else:
        steps = (*_boot_steps(order, node, site), *install.install_steps(node, site), *system_steps(node, site))
    return (*steps, *join_steps(node, site), *installed_steps(node, site))


def reprovision_steps(order: ReprovisionOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: build, drain, leave the groups, provision, return to service."""
    return (
        *prepare_steps(node, site),
        *drain_steps(DrainOrder(), node, site),
        *leave_steps(node, site),
        *machine_steps(ProvisionOrder(order.uefi), node, site),
        *uncordon_steps(node, site),
    )


async def look(order: ProvisionOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add the disks to each plan as the inventory names them: a machine that is off cannot be queried."""
    if order.image:
        plans = without_installers(plans, site, "--image cannot pass an answer file to it")
    return order, await installable(plans, site)


async def installable(plans: Iterable[NodePlan], site: Site) -> tuple[NodePlan, ...]:
    """Return the plans with the disks that would be wiped. Skip nodes that cannot be installed."""
    return await _checked([with_disks(plan, _named(plan.node, site), site) for plan in plans], site)


async def _checked(plans: Sequence[NodePlan], site: Site, running: Running | None = None) -> tuple[NodePlan, ...]:
    others = [plan for plan in plans if not plan.skipped and site.inventory().installer_of(plan.node)]
    found = {plan.node: await unattended.with_answers(plan, site) for plan in others}
    nixos = await with_needs((plan for plan in plans if plan.node not in found), site, boots=True, running=running)
    found |= {plan.node: _with_question(plan) for plan in nixos}
    return tuple(found[plan.node] for plan in plans)


def _with_question(plan: NodePlan) -> NodePlan:
    """Return the plan with the question about its disks. If no disk has a stable name, a person is asked before the
    wipe. Otherwise the layout may keep the others."""
    names = [disk.name for disk in plan.disks]
    lasting = any(name.startswith(LASTING) for name in names)
    return plan if lasting or plan.asks else msgspec.structs.replace(plan, asks=about_names(names))


def _moves_vms(step: Step, site: Site) -> bool:
    service = site.inventory().services.get(step.service)
    return step.effect is Effect.MOVES_WORK and service is not None and service.kind not in CLUSTER_KINDS


async def look_again(
    order: ReprovisionOrder, plans: tuple[NodePlan, ...], site: Site
) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan the disks and hardware that its running system reports, and where its VMs would move."""
    off = await is_off([plan.node for plan in plans if any(_moves_vms(step, site) for step in plan.steps)], site)
    plans = await with_vms(plans, site)
    disks = await asyncio.gather(*(running_disks(plan.node, site) for plan in plans))
    plans = await _checked([with_disks(*each, site) for each in zip(plans, disks, strict=True)], site, Running.SYSTEM)
    plans = tuple(await asyncio.gather(*(_with_hardware(plan, site) for plan in plans)))
    notes = await asyncio.gather(*(join_note(plan.node, site) for plan in plans))
    return order, tuple(
        _not_drainable(plan.node) if plan.node in off else plan if plan.skipped else with_note(plan, note)
        for plan, note in zip(plans, notes, strict=True)
    )


def _not_drainable(node: str) -> NodePlan:
    ways = f"Run `plasmatui power on {node}` first, or use `plasmatui replace {node}`, which does not drain."
    return NodePlan(node, skipped=f"{node}: it is off, so its VMs cannot be moved. {ways}")


async def _with_hardware(plan: NodePlan, site: Site) -> NodePlan:
    if plan.skipped or site.inventory().installer_of(plan.node):
        return plan
    return with_note(plan, await running_hardware(plan.node, site, plan.disks))


def with_disks(plan: NodePlan, disks: tuple[Disk, ...], site: Site) -> NodePlan:
    """Return the plan with the disks that would be wiped. Skip the node if the inventory names none."""
    if plan.skipped:
        return plan
    if not disks:
        return NodePlan(
            plan.node, skipped=f"{plan.node}: the inventory names no disk for it. Add `disks: [...]` to the node."
        )
    note = (
        "model, size and serial will be read in the installer, and compared with the layout, before anything is wiped"
    )
    notes = () if site.inventory().installer_of(plan.node) else (note,)
    return NodePlan(plan.node, plan.steps, "", (*plan.notes, *notes), disks)


def with_note(plan: NodePlan, note: str) -> NodePlan:
    """Return the plan with one more note; "" adds nothing."""
    return msgspec.structs.replace(plan, notes=(*plan.notes, note)) if note else plan


def _named(node: str, site: Site) -> tuple[Disk, ...]:
    return tuple(Disk(name) for name in site.inventory().nodes[node].disks)


@does(
    ProvisionOrder,
    provision_steps,
    powers=True,
    downloads=True,
    preflight=check_network_boot,
    look=look,
    verb="wipe",
    vacant=True,
)
async def provision(work: NodeWork, order: ProvisionOrder) -> None:
    """Provision the node and let it join the cluster. It is vacant, so its boot need not wait for the build."""
    nixos = work.site.inventory().installer_of(work.node) is None
    await provision_machine(work, order, None if nixos else await prepare(work))


async def provision_machine(work: NodeWork, order: ProvisionOrder, prepared: Prepared | None) -> None:
    """Run the steps of `machine_steps`. If NixOS is not `prepared`, that happens during the boot."""
    if isinstance(prepared, unattended.Filled):
        await unattended.install(work, prepared, order.uefi)
    else:
        if prepared is not None:
            await _boot(work, order)
        prepared = prepared or await install.prepare_during(work, lambda: _boot(work, order))
        await wait_system(work, await install.install_prepared(work, prepared, _named(work.node, work.site)))
    await see_join(work)
    await run_installed(work)
    work.update(after="voter" if groups_of(work.node, work.site) else "active")


async def _boot(work: NodeWork, order: ProvisionOrder) -> None:
    if work.history.was_begun("reboot"):
        for step in (*power_steps(BootDevice(Device.PXE), work.node, work.site), *watch_steps(work.node)):
            work.done_before(step.id)
    else:
        await to_installer(work, installer_device(order.uefi, order.image))


@does(
    ReprovisionOrder,
    reprovision_steps,
    powers=True,
    downloads=True,
    preflight=check_network_boot,
    look=look_again,
    verb="wipe",
    absence=Absence.REJOINS,
)
async def reprovision(work: NodeWork, order: ReprovisionOrder) -> None:
    """Remove the node from the cluster and install it as a new member. Everything that can fail without the machine
    comes first."""
    prepared = await prepare(work)
    await work.check_records()
    with intact_until_wiped(work):
        async with out_or_running(work):
            await take_out(work)
            await leave_groups(work)
        await provision_machine(work, ProvisionOrder(order.uefi), prepared)
    await put_back(work)
