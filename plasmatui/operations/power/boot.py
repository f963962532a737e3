"""Boots a node: sets and verifies the boot override, switches power, and watches the stages until installer or
login."""

from __future__ import annotations

import asyncio
import time
from functools import partial
from typing import TYPE_CHECKING

import msgspec

from plasmatui.inventory.machines import BootWay
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.boot import BootTimeline
from plasmatui.model.command import CommandError
from plasmatui.model.operation import BootOrder, NodePlan, Order, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import ConsoleStatus, Power, PowerAction, Stage, StepResult, without_node
from plasmatui.operations.kind import does
from plasmatui.operations.power import chosen_image, netboot, virtual_cd
from plasmatui.operations.power.address_learning import Learner
from plasmatui.operations.power.boot_goals import PROBE as PROBE  # released under this module
from plasmatui.operations.power.boot_goals import WRONG_BOOT, FromNetwork, Installer, LoginPrompt
from plasmatui.operations.power.boot_goals import iso_still_tries as iso_still_tries  # released under this module
from plasmatui.operations.power.boot_wait import PRESS, failure_of, is_by_hand, wait_for_boot
from plasmatui.operations.power.boot_wait import why_stopped as why_stopped  # released under this module
from plasmatui.operations.power.bootdev import IN_POST, KEPT, in_mode, override, override_steps
from plasmatui.operations.power.iso_check import ready_iso
from plasmatui.operations.power.power import restart, restart_from, wait_on, wait_on_step
from plasmatui.operations.power.preflight import check_network_boot
from plasmatui.operations.power.serial_port import learn_serial_port
from plasmatui.operations.power.stalled_boot import DHCP_GRACE as DHCP_GRACE  # released under this module
from plasmatui.operations.power.stalled_boot import GRACE as GRACE  # released under this module
from plasmatui.operations.power.stalled_boot import LOOP_LIMIT as LOOP_LIMIT  # released under this module
from plasmatui.operations.power.stalled_boot import SETTLED as SETTLED  # released under this module
from plasmatui.operations.power.stalled_boot import Standstill as Standstill  # released under this module
from plasmatui.operations.power.started_boot import boot_after, remember_boot
from plasmatui.operations.runner.errors import LEAVE, STOP, NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import installer
from plasmatui.operations.runner.timeouts import ASK_LIMIT, CYCLE_LIMIT
from plasmatui.pxe.iso.location import has_virtual_cd, iso_path

if TYPE_CHECKING:
    from plasmatui.remote.console_fingerprints import Fingerprint
    from plasmatui.remote.waiting import Try

BOOT_LIMIT = 1800.0
"""Seconds from power-on to the installer or login prompt: memory tests and DHCP timeouts can take minutes."""

SSH_LIMIT = 240.0
"""Seconds from the installer's first message to SSH. sshd may wait for systemd-networkd-wait-online, which takes up to
120 s."""

KEY_WAIT = 25.0
"""Seconds that the console gets to show the host key before a person is asked."""

CONSOLE_TIMEOUT = 180.0
"""Seconds for a lost console to come back: two minutes of an unresponsive BMC, and the pause before our next
attempt."""

TRUST = "trust"
"""Answer that accepts a host key which the console did not show."""

SIGN = 20.0
"""Seconds within which a machine that was switched on prints to its console, or its BMC reports power on."""


def steps(order: BootOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: set the override, switch power, watch the boot."""
    last = watch_steps(node) if not order.disk else (_watch_step("wait-login", "login prompt"),)
    check = (chosen_image.check_step(node),) if order.netboot else ()
    return (*power_steps(_device(order), node, site), *last, *check)


def _device(order: BootOrder) -> BootDevice:
    return BootDevice(Device.DISK, uefi=order.uefi) if order.disk else installer_device(order.uefi, order.image)


def installer_device(uefi: bool | None, image: str) -> BootDevice:
    """Return what the installer boots from: the network, or an image that the BMC presents as a CD."""
    return BootDevice(Device.CD, uefi=uefi, image=image) if image else BootDevice(Device.PXE, uefi=uefi)


def _by_its_way(boot: BootDevice, node: str, site: Site) -> BootDevice:
    """Return the device from which a node starts iPXE in place of the network. Its ISO is named by the path alone,
    since the address for its BMC is looked up only when it is needed."""
    inventory = site.inventory()
    if boot.device is not Device.PXE or node not in inventory.nodes or inventory.boot_way(node) is not BootWay.CD:
        return boot
    image = iso_path(node) if has_virtual_cd(inventory, node) else None
    return msgspec.structs.replace(boot, device=Device.CD, image=image)


def power_steps(boot: BootDevice, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that set the override and switch the machine on, or off and on."""
    boot = _by_its_way(boot, node, site)
    if is_by_hand(node, site):
        text = f"Ask you to press its power button, and to let it boot from {boot.device}"
        step = Step(
            "power-up",
            text,
            "by hand",
            ASK_LIMIT,
            delayed=True,
            effect=Effect.STOPS_MACHINE,
            phase=Phase.BOOT,
            repeatable=True,
        )
        return (step,)
    describe = site.machines.describe
    return (
        *override_steps(boot, node, site),
        Step("read-power", "Read the power state", describe(node, "power"), ASK_LIMIT),
        Step(
            "power-up",
            "Power it on, or power-cycle it if it is already on",
            f"{describe(node, PowerAction.ON)}, or {describe(node, PowerAction.CYCLE)}",
            CYCLE_LIMIT,
            delayed=True,
            precondition="the BMC reports the boot device as set, or cannot report it",
            proof="a new boot has started",
            effect=Effect.STOPS_MACHINE,
        ),
        wait_on_step(describe(node, "power")),
    )


def watch_steps(node: str) -> tuple[Step, ...]:
    """Return the steps that watch the boot until the installer answers."""
    return (
        _watch_step("wait-installer", "installer", retries=1),
        Step(
            "wait-ssh", "Wait until the installer answers on SSH", f"ssh {node} (installer) true", SSH_LIMIT, retries=1
        ),
    )


def _watch_step(id_: str, goal: str, retries: int = 0) -> Step:
    text = f"Wait until the {goal} is up"
    return Step(id_, text, "boot watch", BOOT_LIMIT, retries=retries)


async def look(order: BootOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Skip nodes that have nothing harmless to boot from the network."""
    if order.netboot:
        return await chosen_image.planned(order, plans, site.inventory())
    return order, plans if order.disk or order.image else netboot.without_installers(plans, site, "that wipes at once")


@does(
    BootOrder,
    steps,
    powers=True,
    downloads=True,
    preflight=check_network_boot,
    look=look,
    by_hand=is_by_hand,
    varies=lambda order: {"revives": order.disk},
)
async def boot(work: NodeWork, order: BootOrder) -> None:
    """Boot the node and watch it come up."""
    if order.disk:
        await power_up(work, _device(order))
        await work.look("wait-login", lambda: wait_for_boot(work, LoginPrompt(), "power-up"))
        work.update(after="login prompt")
    elif order.netboot:
        init = await chosen_image.expected_init(work, order.netboot)
        await to_installer(work, _device(order))
        await work.look("check-image", lambda: chosen_image.check_running(work, order.netboot, init))
        work.update(after=order.netboot)
    else:
        await to_installer(work, _device(order))
        work.update(after="installer")


async def power_up(work: NodeWork, boot_device: BootDevice) -> None:
    """Run the steps of `power_steps`."""
    again = work.history.was_begun("power-up")
    if not again:
        await work.before_preparing("power-up")
        await work.check_plan()  # a build may have taken hours, and these steps prepare the next boot
    boot_device = _by_its_way(boot_device, work.node, work.site)
    own_iso = boot_device.image == iso_path(work.node)
    if boot_device.device is not Device.DISK and (work.netboot or not work.site.inventory().installer_of(work.node)):
        await netboot.offer_installer(work, 2 * BOOT_LIMIT)
    if is_by_hand(work.node, work.site):
        await work.act("power-up", lambda: _ask_for_power(work))
        return

    async def ready() -> BootDevice:
        if not own_iso:
            return boot_device
        url = await ready_iso(work.site.inventory(), work.node)
        virtual_cd.will_insert(work, url)
        return msgspec.structs.replace(boot_device, image=url)

    told = ""
    if again:  # the earlier boot has used up the override
        for id_ in ("read-boot", "set-boot", "verify-boot"):
            work.done_before(id_)
    else:
        if own_iso:
            work.history.forget("set-boot")  # an earlier engine may have ejected the ISO again
        told = await override(work, await ready(), lambda **_: None, restarts=True)
        if told == KEPT and own_iso:
            told = ""  # the override is cleared when the ISO is ejected
        if told:
            work.log(told)
        if told == KEPT:
            work.update(message=told)
    before = await work.look("read-power", lambda: work.controller().power())
    if not work.record.before:
        work.update(before=str(before))

    async def order() -> None:
        if again or told == IN_POST:
            await restart_from(work, before, in_mode(await ready(), work.node, work.site))
        else:
            await restart(work, before)

    await work.act("power-up", order, seen=lambda: _booted(work))
    limit = work.limit("wait-on")
    if not await wait_on(work, has_booted=lambda: _current(work) is not None):
        raise NodeFailedError(
            "timeout",
            f"{work.node}: the BMC accepted the command, but did not report on within {limit:g} s. Check its event log "
            f"with `plasmatui sel {work.node}`.",
        )


async def _ask_for_power(work: NodeWork) -> None:
    remember_boot(work)
    work.site.boots.cycled(work.node, "the operator was asked to start it")
    work.log(f"{work.node}: {PRESS}")


async def to_installer(work: NodeWork, boot_device: BootDevice) -> None:
    """Run the steps of `power_steps` and `watch_steps`."""
    while True:
        await power_up(work, boot_device)
        learner = Learner(work, work.history.begun("power-up"))
        if not await wait_for_network_boot(work, "wait-installer", Installer(learner)):
            continue
        await virtual_cd.eject(work)  # a console without output has not shown the kernel
        if await work.look("wait-ssh", partial(_ssh, work, learner)):
            break
        work.amend(StepResult.SKIPPED, "its host key was not seen on the console, so the node will be booted again")
    await netboot.end_offer(work)
    await learn_serial_port(work)
    work.site.boots.stage(work.node, Stage.SSH_READY, "done", "the installer answers on SSH")


async def wait_for_network_boot(work: NodeWork, step: str, goal: FromNetwork) -> bool:
    """Run a step that waits for the boot of `power_up`. Return False if the machine is to be booted again, because
    iPXE got no address. iPXE gives up after about 15 s, and a switch port may block for longer."""
    try:
        await work.look(step, lambda: wait_for_boot(work, goal, "power-up"))
    except NodeFailedError as error:
        boot = _current(work)
        stages = () if boot is None else boot.stages
        lacks_address = any(span.stage is Stage.DHCP_IPXE and span.state != "done" for span in stages)
        may_pass = lacks_address and error.id in ("no-dhcp-answer", WRONG_BOOT)
        fault = "iPXE got no address, as when a switch port blocks after its link has come up"
        if not may_pass or is_by_hand(work.node, work.site) or not work.retry(step, fault):
            raise
        work.amend(StepResult.SKIPPED, "iPXE got no address, so the node will be booted again")
        return False
    return True


def _current(work: NodeWork) -> BootTimeline | None:
    """Return the boot that follows our power command, or None if it has not started yet."""
    return boot_after(work, "power-up")


async def _booted(work: NodeWork) -> bool | None:
    """Whether an interrupted power command took effect. A boot that began after it shows that it did. A machine that is
    off, or whose override is still set, did not boot."""
    async for _ in Polls(0.5, SIGN):
        if _current(work) is not None:
            return True
    controller = work.controller()
    if await controller.power() is Power.OFF:
        return False
    left = await controller.boot_device()
    return None if left is None or left.persistent or left.device is Device.NONE else False


async def _ssh(work: NodeWork, learner: Learner) -> bool:
    """Wait until the installer answers with a trusted host key. Return False if that takes another boot."""
    begin = time.monotonic()
    end = begin + work.limit("wait-ssh") * 0.9
    while True:
        await learner.poll()
        keyless = _key_may_come(work)
        try:
            await _wait_up(work, learner, max(1.0, end - time.monotonic()))
            return True
        except CommandError as error:
            work.progress(f"SSH: {error.message}")
            late = time.monotonic() >= end
            if keyless and time.monotonic() >= begin + KEY_WAIT:
                if work.former_boot is None and not work.history.was_begun("check-installer"):
                    # An earlier engine began this boot, and nothing was done in the installer yet.
                    work.log("its host key was printed while no engine was running, so the node will be booted again")
                    return False
                try:
                    if await _may_show_key_in_next_boot(work):
                        return False
                    await _vouch(work)
                except CommandError as unanswered:  # sshd has not started, so there is no key to ask about yet
                    if late:
                        raise _elsewhere(work) or _without_network(work) or unanswered from None
                else:
                    end = time.monotonic() + KEY_WAIT  # the answer may have come after the old end
            elif late or (error.lasting and not keyless):
                raise _elsewhere(work) or (None if error.lasting else _without_network(work)) or error from None
        await work.site.boots.news(work.node, 1.0)


async def _may_show_key_in_next_boot(work: NodeWork) -> bool:
    """Whether the node is booted again because its console has missed the host key, which is printed only once. A BMC
    that shares the host's port loses its console while Linux loads the NIC's driver.

    Raises:
        CommandError: sshd has not started, so the key is still to come.
    """
    from plasmatui.remote.target import Role

    await work.site.hosts().offered(work.node, Role.INSTALLER)
    if is_by_hand(work.node, work.site) or work.history.was_begun("check-installer"):
        return False
    with work.unlimited():
        async for _ in Polls(1.0, CONSOLE_TIMEOUT):
            status = work.site.state(work.node).console.status
            if status not in (ConsoleStatus.WAITING, ConsoleStatus.CONNECTING):
                break
            work.progress("waiting for its console, which has to show the installer's host key")
    if status is not ConsoleStatus.OPEN or not _key_may_come(work):
        return False
    return work.retry("wait-ssh", "The console showed no host key in this boot")


async def _wait_up(work: NodeWork, learner: Learner, timeout: float) -> None:
    """Wait for SSH, and keep learning: the host follows the node's address in the inventory."""

    def report(attempt: Try) -> None:
        elsewhere = _elsewhere(work)
        work.progress(f"SSH: {attempt.reason}" if elsewhere is None else without_node(elsewhere.message, work.node))

    waiting = asyncio.create_task(installer(work).wait_up(timeout, on_try=report), name=f"SSH of {work.node}")
    try:
        while not (await asyncio.wait((waiting,), timeout=1.0))[0]:
            await learner.poll()
        waiting.result()
    finally:
        waiting.cancel()
        await asyncio.gather(waiting, return_exceptions=True)


async def _vouch(work: NodeWork) -> None:
    """Ask a person to confirm the host key, because the console showed no fingerprint in this boot: nobody was
    reading it, or the image prints none. A fingerprint that arrives late, from a slow BMC, answers the question too.

    Raises:
        NodeLeftError: the person rejects the key.
    """
    from plasmatui.remote.target import Role

    shown = await work.site.hosts().offered(work.node, Role.INSTALLER)
    seen = asyncio.create_task(_answer_when_seen(work, shown.sha256), name=f"host key of {work.node}")
    try:
        answer = await _ask(work, shown)
    finally:
        seen.cancel()
        await asyncio.gather(seen, return_exceptions=True)
    if answer == STOP:
        raise NodeLeftError("stopped, because the operator rejected its host key")
    if shown.sha256 not in work.site.boots.fingerprints(work.node):
        text = f"{shown.sha256}, trusted by the operator in operation {work.number}"
        work.site.boots.vouch(work.node, shown.sha256, text)
    while shown.sha256 not in work.site.boots.fingerprints(work.node):
        await work.site.boots.news(work.node, 0.5)


async def _ask(work: NodeWork, shown: Fingerprint) -> str:
    return await work.ask(
        f"{work.node}: its console showed no host key in this boot. If its output stopped when the kernel started, "
        f"the node may need another `serial_port` in the inventory. The installer that answers shows {shown.sha256} "
        f"({shown.algorithm}): compare it on the node's console with: ssh-keygen -lf "
        "/etc/ssh/ssh_host_ed25519_key.pub. For machines without a console, `ssh: {host_keys: accept-new}` in the "
        "inventory trusts installers without this question",
        {TRUST: "trust it for this boot", **LEAVE},
    )


async def _answer_when_seen(work: NodeWork, fingerprint: str) -> None:
    while fingerprint not in work.site.boots.fingerprints(work.node) or not work.answer(TRUST):
        await work.site.boots.news(work.node, 1.0)
    work.log(f"the console showed {fingerprint} meanwhile")


def _key_may_come(work: NodeWork) -> bool:
    """Whether the login waits for a fingerprint that the console may still print."""
    return work.site.inventory().ssh.host_keys != "accept-new" and not work.site.boots.fingerprints(work.node)


def _without_network(work: NodeWork) -> NodeFailedError | None:
    """Return the failure if the node's console shows why its installer has no network."""
    boot = _current(work)
    found = next((each for each in (boot.findings if boot else ()) if each.id == "installer-no-network"), None)
    if found is None:
        return None
    return failure_of(work.node, found)


def _elsewhere(work: NodeWork) -> NodeFailedError | None:
    """Return the failure if the node booted with another address than the one at which SSH looks for it."""
    inventory, seen = work.site.inventory(), work.site.boots.address(work.node)
    own, expected = inventory.ssh_entries.get(work.node), inventory.nodes[work.node].provisioning_ip
    if seen in ("", expected) or (own is not None and own.address) or (expected and inventory.pxe.builtin):
        return None
    cure = "give it a provisioning_ip in the inventory, and reserve that on the DHCP server"
    if expected:
        cure = f"reserve {expected} for its MAC on the DHCP server, or write {seen} as its provisioning_ip"
    text = (
        f"{work.node}: its installer is up, but booted with the address {seen}{expected and f' instead of {expected}'}"
    )
    return NodeFailedError("ssh-refused", f"{text}: {cure}")
