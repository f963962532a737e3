"""Brings back a node that no longer boots: starts its last good generation once, checks it, and keeps it.

The choice is made from the network installer. Typing into the boot menu would need no boot server, but the menu may be
hidden or on another port, and a key that serial over LAN drops would choose another entry.
"""

from __future__ import annotations

from typing import Final

import msgspec

from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.command import CommandError
from plasmatui.model.operation import BootOrder, NodePlan, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.system import Mark
from plasmatui.model.words import PowerAction, Stage, without_node
from plasmatui.nix import history, trials
from plasmatui.nix.fallback import last_good_entry, system_of_entry
from plasmatui.operations.install.disks import check_installer
from plasmatui.operations.members.boot_menus import TIMEOUT, Menu, read_menus, select_once
from plasmatui.operations.members.gate import gate_step, wait_healthy
from plasmatui.operations.members.passphrase import DISK_LOCKED
from plasmatui.operations.members.subject import Subject, require_subject
from plasmatui.operations.members.verdict import NodeHealth
from plasmatui.operations.power.boot import installer_device, power_steps, to_installer, watch_steps
from plasmatui.operations.power.boot_goals import TO_NETWORK, System
from plasmatui.operations.power.boot_wait import POWER_CUT, wait_for_boot
from plasmatui.operations.power.bootdev import READ_OVERRIDE, in_mode
from plasmatui.operations.power.netboot import leave_to_disk
from plasmatui.operations.power.power import restart, restart_from
from plasmatui.operations.runner.endings import LEAVE, STOP, NodeFailedError, NodeLeftError
from plasmatui.operations.runner.limits import ASK_LIMIT, CYCLE_LIMIT
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.ssh import installer, system
from plasmatui.operations.runner.work import NodeWork
from plasmatui.operations.update.boot_entries import make_default
from plasmatui.operations.update.generations import LIMIT, mark, observe_nixos, read_history
from plasmatui.operations.update.known_marks import known_marks, note_attempt, note_history
from plasmatui.operations.update.method import NO_HELP, Target
from plasmatui.operations.update.reboots import BACK_LIMIT

FIRST_STEP: Final = "check-netboot"

BOOT: Final = "boot"
"""Answer that allows a network boot from a boot server that we do not know."""

SETTLE: Final = 300
"""Seconds that the generation gets to become healthy, as in an update."""

SOAK: Final = 15
"""Seconds that it must stay so. It has run before, so it needs less than a canary."""

_INSTALLER: Final = installer_device(None, "")


class Choice(msgspec.Struct, frozen=True):
    """The generation that is tried, and the `broken` system that is the boot loader's default."""

    number: int
    entry_id: str
    system: str
    broken: str

    @property
    def toplevel(self) -> str:
        """Its store path, or "" if the boot menu does not show it."""
        return "" if self.system == self.entry_id else self.system

    def __str__(self) -> str:
        return f"generation {self.number}"


class Booted(msgspec.Struct, frozen=True):
    """The boot of the chosen generation. `system` is the generation's; `subject` may be a specialisation of it."""

    system: str
    subject: Subject


def by_hand(node: str) -> str:
    """Return the ways on for a node that does not boot. None of them loses data."""
    return (
        f"restart it and choose an older generation in its boot menu on `plasmatui console {node}`, or repair its "
        f"system from a rescue with `plasmatui boot {node}` (see `plasmatui help repair`)"
    )


def why_impossible(node: str, site: Site) -> str:
    """Return why the inventory gives the node no way into our installer, or ""."""
    inventory = site.inventory()
    if inventory.installer_of(node) is not None:
        return "its profile installs another system than NixOS"  # its network boot would wipe it
    if node not in inventory.bmcs and node not in inventory.power:
        return "it has no BMC"
    if not inventory.pxe.server:
        return "the inventory names no boot server"
    return ""


async def netboot_obstacle(node: str, site: Site) -> str:
    """Return why the node cannot boot our installer now, or "". Asks the boot servers."""
    from plasmatui.operations.power.boot_check import bootable

    if why := why_impossible(node, site):
        return why
    (plan,), _ = await bootable(BootOrder(), (NodePlan(node),), site.inventory(), boots=True)
    return without_node(plan.skipped, node)


async def netboot_doubt(site: Site) -> str:
    """Return why a person must allow the network boot, or "". `recover` is ordered to keep the node's data."""
    from plasmatui.operations.power.boot_check import starts_nixos_installer

    inventory = site.inventory()
    if await starts_nixos_installer(inventory):
        return ""
    return (
        f"This host cannot see that the boot server {inventory.pxe.server} starts NixOS's installer. If it starts an "
        "unattended installation, a network boot wipes the node"
    )


def _installer_steps(node: str, site: Site) -> tuple[Step, ...]:
    boot = (*power_steps(_INSTALLER, node, site), *watch_steps(node))
    return (
        Step(FIRST_STEP, "Check that it can boot the installer", "the boot servers", 2 * LIMIT, phase=Phase.BOOT),
        *(msgspec.structs.replace(step, id=READ_OVERRIDE) if step.id == "read-boot" else step for step in boot),
        Step(
            "check-installer", "Check that it runs the installer", f"ssh {node} (installer) cat /etc/os-release", LIMIT
        ),
        Step(
            "choose-good",
            "Read its boot menu, and choose the last good generation that was not tried yet",
            f"ssh {node} (installer) mount -o ro PARTITION /boot",
            4 * TIMEOUT,
        ),
        Step(
            "select-good",
            "Select that generation for one boot. Nothing is formatted",
            f"ssh {node} (installer) write LoaderEntryOneShot (GRUB: next_entry)",
            4 * TIMEOUT,
            effect=Effect.HARMLESS,
            repeatable=True,
        ),
    )


def last_good_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps of `boot_last_good`."""
    steps = (
        *_installer_steps(node, site),
        Step(
            "boot-good",
            "Boot it from its disk",
            site.machines.describe(node, PowerAction.CYCLE),
            2 * ASK_LIMIT + CYCLE_LIMIT,
            delayed=True,
            proof="the installer no longer answers",
            effect=Effect.STOPS_MACHINE,
            phase=Phase.REBOOT,
            guarded=False,  # an installer is no member of anything
        ),
        Step("wait-good", "Watch the boot until it answers on SSH", f"ssh {node} true", BACK_LIMIT),
        Step(
            "check-good", "Check that it booted that generation", f"ssh {node} realpath /run/booted-system", 2 * LIMIT
        ),
        gate_step("judge-good", site, SETTLE, SOAK),
        Step(
            "keep-good",
            "Make that generation the default, and mark the system that did not boot as rejected",
            f"ssh {node} TOPLEVEL/bin/switch-to-configuration boot",
            3.0 * trials.TRIAL_LIMIT,
            proof="the boot loader reports it as its default",
            effect=Effect.HARMLESS,
            repeatable=True,
        ),
    )
    return tuple(msgspec.structs.replace(step, precondition="its system does not boot") for step in steps)


async def boot_last_good(work: NodeWork) -> None:
    """Run the steps of `last_good_steps`.

    Raises:
        NodeFailedError, NodeLeftError: with the reason, where the node stands, and the way on.
    """
    work.update(before="does not boot")
    try:
        choice = await _select(work)
        await work.act("boot-good", lambda: _boot_from_disk(work), seen=lambda: _has_left_installer(work))
        await work.look("wait-good", lambda: wait_for_boot(work, System(toplevel=choice.toplevel), "boot-good"))
        booted = await work.remember("check-good", lambda: _check(work, choice), Booted)
        await work.look("judge-good", lambda: _judge(work, booted.subject))
        await work.act("keep-good", lambda: _keep(work, choice, booted))
    except NodeFailedError as error:
        may_boot = error.id in (DISK_LOCKED, TO_NETWORK, POWER_CUT) or work.history.last("wait-good") is None
        if not may_boot:
            _note_failure(work)
        text = f"{error.message.removesuffix('.')}. {_way_on(work, may_boot=may_boot)}"
        id_ = error.id if error.id in ("refused", "identity-mismatch", DISK_LOCKED) else NO_HELP
        raise NodeFailedError(id_, text, error.evidence, error.remedy) from None
    except NodeLeftError as error:
        raise NodeLeftError(f"{error}. {_way_on(work, may_boot=True)}") from None


def _note_failure(work: NodeWork) -> None:
    choice = work.recall("choose-good", Choice)
    boot = work.site.boots.current(work.node)
    if choice is not None:
        note_attempt(work.node, work.site.memory, choice.system, is_unbootable=boot is not None and boot.dead_end)


def outcome(work: NodeWork) -> str:
    """Return what a node that was brought back runs, or "" if it needed no other generation."""
    choice = work.recall("choose-good", Choice)
    if choice is None:
        return ""
    return f"It runs {choice}, which is now its default. Mend its configuration before the next update."


def _way_on(work: NodeWork, *, may_boot: bool) -> str:
    """Return where the node stands, and what to do. `may_boot`: the chosen generation was not seen to fail."""
    node = work.node
    choice = work.recall("choose-good", Choice)

    def has_reached(step: str) -> bool:
        return work.history.last(step) is not None

    keep = f"`plasmatui rollback {node}` keeps it"
    if has_reached("judge-good"):
        return f"It has booted {choice} for this once. If that will do, {keep}."
    if has_reached("check-good"):
        return f"Its default is unchanged. Choose one with `plasmatui generations {node}` and `rollback --to`."
    if has_reached("boot-good") and may_boot:
        return f"For one boot from its disk, {choice} was selected. When that runs, {keep}."
    if has_reached("wait-good"):
        again = f"Run `plasmatui recover {node}` again to try the one before"
        return f"So {choice} does not boot either. {again}. Or {by_hand(node)}."
    if has_reached("check-installer"):
        return (
            f"Its data is untouched, and it stays in the installer for a rescue: `plasmatui ssh {node}`. For its boot "
            f"menu, open `plasmatui console {node}` and run `plasmatui boot {node} --disk`."
        )
    return f"No other generation was tried, and its data is untouched. You can {by_hand(node)}."


async def _select(work: NodeWork) -> Choice:
    """Boot the installer, and select a generation there."""
    earlier = work.recall("choose-good", Choice)
    if earlier is not None and work.history.was_done("select-good"):
        for step in _installer_steps(work.node, work.site):
            work.done_before(step.id)
        return earlier
    await work.look(FIRST_STEP, lambda: _require_netboot(work))
    await to_installer(work, _INSTALLER)
    await work.look("check-installer", lambda: check_installer(work))
    work.check_identity()
    known = known_marks(work.node, work.site.memory)
    menus: list[Menu] = []

    async def read_once() -> list[Menu]:
        if not menus:
            disks = work.site.inventory().nodes[work.node].disks
            menus.extend(await read_menus(installer(work), disks, known.marks))
        return menus

    async def choose() -> Choice:
        loader = (await read_once())[0].loader
        entry = last_good_entry(loader, known.marks, known.tried)
        if entry is None or loader.default is None:
            text = f"{work.node}: its boot menu has no earlier generation that has not failed already"
            raise NodeFailedError(NO_HELP, text)
        return Choice(entry.number, entry.id, system_of_entry(entry), system_of_entry(loader.default))

    async def select() -> None:
        await select_once(installer(work), await read_once(), choice.entry_id)

    choice = await work.remember("choose-good", choose, Choice)
    await work.act("select-good", select)
    return choice


async def _require_netboot(work: NodeWork) -> None:
    if why := await netboot_obstacle(work.node, work.site):
        raise NodeFailedError(NO_HELP, f"{work.node} does not boot, and cannot start the installer either: {why}")
    doubt = await netboot_doubt(work.site)
    if not doubt:
        return
    text = f"{work.node} does not boot, and another generation can only be selected from the installer. {doubt}"
    if work.unattended:
        raise NodeFailedError(NO_HELP, f"{text}. To decide that yourself, run `recover` without --yes")
    answers = {BOOT: "boot it from the network, which I know to be harmless", **LEAVE}
    if await work.ask(text, answers, destroying=(BOOT,), undisturbed=True) == STOP:
        raise NodeLeftError("stopped before the network boot")


async def _boot_from_disk(work: NodeWork) -> None:
    """The firmware's own order leads to the node's boot loader, while the override "disk" may mean another disk. So
    that is set only on a BMC that would start the installer again."""
    await leave_to_disk(work)
    controller = work.controller()
    power = await controller.power()
    override = await controller.boot_device()
    if override is not None and override.device in (Device.PXE, Device.CD):
        await restart_from(work, power, in_mode(BootDevice(Device.DISK), work.node, work.site))
    else:
        await restart(work, power)


async def _has_left_installer(work: NodeWork) -> bool:
    try:
        await installer(work).boot_id()
    except CommandError:
        return True
    return False


async def _check(work: NodeWork, choice: Choice) -> Booted:
    facts = await observe_nixos(work.node, work.site)
    work.site.boots.stage(work.node, Stage.DISK_BOOT, "done", "its system answers on SSH")
    generations = await read_history(system(work))
    note_history(work.node, work.site.memory, generations)
    entry = history.entry_of(generations, facts.base, choice.number)
    if entry is None or entry.profile or entry.number != choice.number:
        raise NodeFailedError(NO_HELP, f"{work.node} is up, but runs {entry or facts.base} instead of {choice}")
    if entry.mark in (Mark.REJECTED, Mark.UNTRIED):  # by an engine on another host, or by an earlier version
        raise NodeFailedError(NO_HELP, f"{work.node} is up with {choice}, but that has failed in an earlier update")
    return Booted(entry.system, Subject.of(facts))


async def _judge(work: NodeWork, subject: Subject) -> None:
    """Nothing is known of its health before, so every service and the site's own checks must pass."""
    expected = NodeHealth(checks=("passed",), ignored=work.site.inventory().policy.ignore_units)
    work.log(await wait_healthy(work, subject, expected, SETTLE, SOAK))


async def _keep(work: NodeWork, choice: Choice, booted: Booted) -> None:
    await require_subject(work, booted.subject)
    await make_default(work, Target(booted.system, choice.number), booted.subject.system)
    known = known_marks(work.node, work.site.memory)
    failed = {path: Mark.REJECTED for path in (choice.broken, *known.unbootable) if path in known.marks}
    await mark(work, {**failed, booted.system: Mark.GOOD})
