"""Brings back a node that no longer boots: starts other generations once each, and keeps the first that is healthy.

The choice is made from the network installer. Typing into the boot menu would need no boot server, but the menu may be
hidden or on another port, and a key that serial over LAN drops would choose another entry. On a rented server,
the provider's rescue system takes the installer's place.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

import msgspec

from plasmatui import units
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.boot import OTHER_SYSTEM
from plasmatui.model.command import CommandError
from plasmatui.model.operation import BootOrder, NodePlan, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.system import Mark
from plasmatui.model.words import PowerAction, Stage, StepResult, without_node
from plasmatui.nix import system_history, trials
from plasmatui.nix.boot_loader import Loader
from plasmatui.nix.fallback_entries import fallback_entries, system_of_entry
from plasmatui.operations.disk_unlock.passphrase import DISK_LOCKED
from plasmatui.operations.health_gate.gate import gate_step, wait_healthy
from plasmatui.operations.health_gate.judged_system import Subject, require_subject
from plasmatui.operations.health_gate.verdict import NodeHealth
from plasmatui.operations.install.disks import check_installer
from plasmatui.operations.power.boot import installer_device, power_steps, to_installer, watch_steps
from plasmatui.operations.power.boot_goals import TO_NETWORK, System
from plasmatui.operations.power.boot_wait import POWER_CUT, wait_for_boot
from plasmatui.operations.power.bootdev import READ_OVERRIDE, in_mode
from plasmatui.operations.power.netboot import leave_to_disk
from plasmatui.operations.power.power import restart, restart_from
from plasmatui.operations.recover import provider_rescue
from plasmatui.operations.recover.boot_menus import TIMEOUT, Menu, read_menus, select_once
from plasmatui.operations.recover.fresh_readings import why_boot_stopped
from plasmatui.operations.recover.wait_for_voters import wait_for_voters
from plasmatui.operations.runner.errors import LEAVE, STOP, NodeFailedError, NodeLeftError, NotNeededError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import installer, system
from plasmatui.operations.runner.timeouts import ASK_LIMIT, CYCLE_LIMIT
from plasmatui.operations.update.boot_entries import force_default
from plasmatui.operations.update.change_method import NO_HELP, Target
from plasmatui.operations.update.generation_marks import (
    forget_attempts,
    known_marks,
    note_attempt,
    note_broken_default,
    note_history,
)
from plasmatui.operations.update.generations import LIMIT, mark, observe_nixos, read_history
from plasmatui.operations.update.trial_reboot import BACK_LIMIT

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

FIRST_STEP: Final = "check-netboot"

BOOT: Final = "boot"
"""Answer that allows a network boot from a boot server that we do not know."""

SETTLE: Final = 300
"""Seconds that the generation gets to become healthy, as in an update."""

SOAK: Final = 15
"""Seconds that the generation must stay healthy. It has run before, so it needs less than a canary."""

MAX_ATTEMPTS: Final = 3
"""Generations that one operation tries. Each costs two self-tests."""

BY_HAND: Final = "You can choose a generation in the boot menu on its console, or repair its system in a rescue."

_INSTALLER: Final = installer_device(None, "")

_NOT_ITS_FAULT: Final = (DISK_LOCKED, TO_NETWORK, POWER_CUT, OTHER_SYSTEM)
"""Errors of a boot that say nothing about the chosen generation."""


class Choice(msgspec.Struct, frozen=True):
    """The generation that is tried.

    Attributes:
        broken: the system that is the boot loader's default.
        has_booted: the node is known to have booted it before.
        others: number of the generations that are left to try after it.
    """

    number: int
    entry_id: str
    system: str
    broken: str
    profile: str = ""
    has_booted: bool = False
    others: int = 0

    @property
    def toplevel(self) -> str:
        """Its store path, or "" if the boot menu does not show it."""
        return "" if self.system == self.entry_id else self.system

    def __str__(self) -> str:
        if not self.number:
            return "the system of a deleted generation"
        if self.profile:
            return f"generation {self.number} of the profile {self.profile}"
        return f"generation {self.number}"


class Attempt(msgspec.Struct, frozen=True):
    """One boot of the installer and of a generation.

    Attributes:
        failed: the generations that did not boot in the earlier attempts of this operation.
        is_allowed: a person has allowed the network boot.
    """

    failed: tuple[Choice, ...] = ()
    is_allowed: bool = False


class Booted(msgspec.Struct, frozen=True):
    """The boot of the chosen generation. `system` is the generation's; `subject` may be a specialisation of it.
    `is_missing`: the system profile does not have it, since it was deleted or belongs to another profile."""

    system: str
    subject: Subject
    is_missing: bool = False


def outlook(node: str, site: Site) -> str:
    """Return for a plan which generations would be tried."""
    known = known_marks(node, site.memory)
    default = _expected_default(node, site)
    failed = {system for system, each in known.marks.items() if each in (Mark.REJECTED, Mark.UNTRIED)}
    booted = [boot for system, boot in known.booted.items() if system not in {default, *known.tried, *failed}]
    first = "None of them is known to have booted, so the newest comes first"
    if booted:
        name = f"generation {booted[-1].number}" if booted[-1].number else "the generation"
        first = f"The first is {name}, which is known to boot and is {units.age(time.time() - booted[-1].created)} old"
    return (
        f"the installer will select its last good generation for one boot, and try up to {MAX_ATTEMPTS} in all. "
        f"{first}. A healthy one will be kept. Nothing will be formatted"
    )


def _expected_default(node: str, site: Site) -> str:
    """Return the system that the node was last known to boot next, or ""."""
    facts = site.state(node).facts.system
    if facts is not None and facts.next:
        return facts.next
    return known_marks(node, site.memory).broken


def why_impossible(node: str, site: Site) -> str:
    """Return why the inventory gives the node no way into our installer, or ""."""
    inventory = site.inventory()
    if inventory.installer_of(node) is not None:
        return "its profile installs a system other than NixOS"  # its network boot would wipe it
    if provider_rescue.applies_to(node, site):
        return ""
    if node not in inventory.bmcs and node not in inventory.power:
        return "it has no BMC"
    if not inventory.pxe.server:
        return "the inventory names no boot server"
    return ""


async def netboot_obstacle(node: str, site: Site) -> str:
    """Return why the node cannot boot our installer now, or "". Asks the boot servers."""
    from plasmatui.operations.power.netboot_check import bootable

    if why := why_impossible(node, site):
        return why
    (plan,), _ = await bootable(BootOrder(), (NodePlan(node),), site.inventory(), boots=True)
    return without_node(plan.skipped, node)


async def netboot_doubt(site: Site) -> str:
    """Return why a person must allow the network boot, or "". `recover` is expected to keep the node's data."""
    from plasmatui.operations.power.netboot_check import starts_nixos_installer

    inventory = site.inventory()
    if await starts_nixos_installer(inventory):
        return ""
    return (
        f"This host cannot see that the boot server {inventory.pxe.server} starts NixOS's installer. If it starts an "
        "unattended installation, a network boot wipes the node"
    )


def _steps_to_installer(node: str, site: Site) -> tuple[Step, ...]:
    if provider_rescue.applies_to(node, site):
        first = Step(FIRST_STEP, "Continue from the provider's rescue system", "-", 2 * LIMIT, phase=Phase.BOOT)
        return (first, *provider_rescue.steps(node))
    boot = (*power_steps(_INSTALLER, node, site), *watch_steps(node))
    return (
        Step(FIRST_STEP, "Check that it can boot the installer", "the boot servers", 2 * LIMIT, phase=Phase.BOOT),
        *(msgspec.structs.replace(step, id=READ_OVERRIDE) if step.id == "read-boot" else step for step in boot),
        Step(
            "check-installer",
            "Check that it is running the installer",
            f"ssh {node} (installer) cat /etc/os-release",
            LIMIT,
        ),
    )


def _installer_steps(node: str, site: Site) -> tuple[Step, ...]:
    return (
        *_steps_to_installer(node, site),
        Step(
            "choose-good",
            f"Read its boot menu, and choose a generation. Up to {MAX_ATTEMPTS} are tried",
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
    is_rented = provider_rescue.applies_to(node, site)
    steps = (
        *_installer_steps(node, site),
        Step(
            "boot-good",
            "Boot it from its disk",
            f"ssh {node} (rescue) reboot" if is_rented else site.machines.describe(node, PowerAction.CYCLE),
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
        NodeFailedError, NodeLeftError: with the reason, and where the node stands.
    """
    work.update(before="does not boot")
    attempt = Attempt()
    if work.history.was_begun(FIRST_STEP):  # the steps of earlier attempts have the same ids
        work.history.forget_before(work.history.begun(FIRST_STEP))
        attempt = work.recall(FIRST_STEP, Attempt) or attempt
    with _explained(work):
        while (following := await _boot_next(work, attempt)) is not None:
            attempt = following
            work.history.forget_before(time.time())
        choice = work.recall("choose-good", Choice)
        assert choice is not None
        await _judge_and_keep(work, choice)


async def keep_running(work: NodeWork) -> None:
    """Finish what an earlier operation has begun: the node runs another generation than its broken default.

    Raises: as `boot_last_good`.
    """

    async def running() -> Choice:
        facts = await observe_nixos(work.node, work.site)
        entry = system_history.entry_of(await read_history(system(work)), facts.base)
        broken = known_marks(work.node, work.site.memory).broken
        if entry is None:
            return Choice(0, "", facts.booted, broken)
        return Choice(entry.number, "", facts.booted, broken, entry.profile)

    work.update(before="its default does not boot")
    with _explained(work):
        await _judge_and_keep(work, await work.remember("choose-good", running, Choice))


async def _boot_next(work: NodeWork, attempt: Attempt) -> Attempt | None:
    """Boot the most promising generation. Return None if it is up, and the next attempt if its boot has stopped."""
    choice = await _select(work, attempt)
    await work.act("boot-good", lambda: _boot_from_disk(work), seen=lambda: _has_left_installer(work))
    try:
        await work.look("wait-good", lambda: wait_for_boot(work, System(toplevel=choice.toplevel), "boot-good"))
    except NodeFailedError as error:
        attempt = work.recall(FIRST_STEP, Attempt) or attempt
        failed = (*attempt.failed, choice)
        # If it is merely unreachable it may be running, so it is not restarted again.
        has_stopped = error.id not in _NOT_ITS_FAULT and bool(why_boot_stopped(work.node, work.site))
        if not has_stopped or not choice.others or len(failed) >= MAX_ATTEMPTS:
            raise
        _note_failure(work)
        work.amend(StepResult.SKIPPED, f"{choice} does not boot, so the next generation is tried")
        work.log(error.message)
        return Attempt(failed, attempt.is_allowed)
    return None


async def _judge_and_keep(work: NodeWork, choice: Choice) -> None:
    booted = await work.remember("check-good", lambda: _check(work, choice), Booted)
    await work.look("judge-good", lambda: _judge(work, booted.subject))
    await work.act("keep-good", lambda: _keep(work, choice, booted))


@contextlib.contextmanager
def _explained(work: NodeWork) -> Iterator[None]:
    """Add to an error where the node stands, and remember a generation that has failed."""
    try:
        yield
    except NotNeededError:
        raise
    except NodeFailedError as error:
        may_boot = error.id in _NOT_ITS_FAULT or work.history.last("wait-good") is None
        if not may_boot:
            _note_failure(work)
        text = f"{error.message.removesuffix('.')}. {_position(work, may_boot=may_boot)}"
        id_ = error.id if error.id in ("refused", "identity-mismatch", DISK_LOCKED) else NO_HELP
        raise NodeFailedError(id_, text, error.evidence, error.remedy) from None
    except NodeLeftError as error:
        raise NodeLeftError(f"{error}. {_position(work, may_boot=True)}") from None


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
    booted = work.recall("check-good", Booted)
    sentences = [f"It is running {choice}, which is now its default."]
    if booted is not None and booted.is_missing:
        sentences.append("The system profile did not have it, so it was added as the newest generation.")
    sentences.append(work.record.message)
    if choice.broken in known_marks(work.node, work.site.memory).booted:
        warning = "Warning: it was downgraded from a generation that had worked."
        sentences = [warning, *sentences, "Check its disks, and that its services still understand their data."]
    else:
        sentences.append("Fix its configuration before the next update.")
    return " ".join(filter(None, sentences))


def _position(work: NodeWork, *, may_boot: bool) -> str:
    """Return where the node stands. `may_boot`: the chosen generation was not seen to fail."""
    choice = work.recall("choose-good", Choice)

    def has_reached(step: str) -> bool:
        return work.history.last(step) is not None

    if has_reached("judge-good"):
        return f"It has booted {choice} just this once. Its default still does not boot."
    if has_reached("check-good"):
        return "Its default is unchanged, and still does not boot."
    if has_reached("boot-good") and may_boot:
        return f"For one boot from its disk, {choice} was selected. Its default is unchanged."
    attempt = work.recall(FIRST_STEP, Attempt) or Attempt()
    if choice is not None and has_reached("wait-good"):
        return _after_failed_boots((*attempt.failed, choice))
    if _is_rented(work):
        return "No other generation was tried, and its data is untouched."
    if has_reached("check-installer"):
        return f"Its data is untouched, and it stays in the installer. {BY_HAND}"
    tried = "No further" if attempt.failed else "No other"
    return f"{tried} generation was tried, and its data is untouched. {BY_HAND}"


def _after_failed_boots(failed: tuple[Choice, ...]) -> str:
    sentences = [f"So {failed[-1]} does not boot either."]
    if earlier := failed[:-1]:
        sentences.append(f"Before it, {' and '.join(map(str, earlier))} failed.")
    if proven := [choice for choice in failed if choice.has_booted]:
        sentences.append(f"The node has booted {proven[0]} before, so suspect its disks and file systems.")
    if failed[-1].others:
        sentences.append(f"Generations that are left for another `recover`: {failed[-1].others}.")
    else:
        sentences.append("No generation can help, so its system needs a rescue.")
    return " ".join(sentences)


async def _select(work: NodeWork, attempt: Attempt) -> Choice:
    """Boot the installer, and select a generation there."""
    earlier = work.recall("choose-good", Choice)
    if earlier is not None and work.history.was_done("select-good"):
        for step in _installer_steps(work.node, work.site):
            work.done_before(step.id)
        return earlier
    if _is_rented(work):
        await work.look(FIRST_STEP, lambda: asyncio.sleep(0))
        await provider_rescue.enter(work)
    else:
        is_allowed = await work.look(FIRST_STEP, lambda: _require_netboot(work, is_allowed=attempt.is_allowed))
        work.keep(FIRST_STEP, Attempt(attempt.failed, is_allowed))
        await to_installer(work, _INSTALLER)
        await work.look("check-installer", lambda: check_installer(work))
        work.check_identity()
    menus: list[Menu] = []

    async def read_once() -> list[Menu]:
        if not menus:
            menus.extend(await _read_menus(work))
        return menus

    async def choose() -> Choice:
        return _choose(work, (await read_once())[0].loader, attempt)

    async def select() -> None:
        await select_once(_helper(work), await read_once(), choice.entry_id)

    choice = await work.remember("choose-good", choose, Choice)
    await work.act("select-good", select)
    return choice


def _is_rented(work: NodeWork) -> bool:
    return work.is_planned("trust-rescue")


def _helper(work: NodeWork) -> Host:
    """Return the system in memory from which the disks are read."""
    return provider_rescue.host_of(work) if _is_rented(work) else installer(work)


async def _read_menus(work: NodeWork) -> list[Menu]:
    known = known_marks(work.node, work.site.memory)
    disks = work.site.inventory().nodes[work.node].disks
    expected = _expected_default(work.node, work.site)
    return await read_menus(_helper(work), disks, {*known.marks, *known.booted}, expected)


def _choose(work: NodeWork, loader: Loader, attempt: Attempt) -> Choice:
    node, memory = work.node, work.site.memory
    known = known_marks(node, memory)
    entries = fallback_entries(loader, known.marks, tuple(known.booted))
    untried = [entry for entry in entries if system_of_entry(entry) not in known.tried]
    if not untried and not attempt.failed:  # what stopped all of them may have been repaired since
        forget_attempts(node, memory)
        untried = entries
    if not untried or loader.default is None:
        text = f"{node}: its boot menu has no earlier generation that has not failed already. No generation can help"
        raise NodeFailedError(NO_HELP, text)
    entry, broken = untried[0], system_of_entry(loader.default)
    note_broken_default(node, memory, broken)
    chosen = system_of_entry(entry)
    return Choice(entry.number, entry.id, chosen, broken, entry.profile, chosen in known.booted, len(untried) - 1)


async def _require_netboot(work: NodeWork, *, is_allowed: bool) -> bool:
    """Check that the node can and may boot from the network. Return whether a person has allowed the network boot, now
    or for an earlier attempt."""
    if why := await netboot_obstacle(work.node, work.site):
        raise NodeFailedError(NO_HELP, f"{work.node} does not boot, and cannot start the installer either: {why}")
    doubt = await netboot_doubt(work.site)
    if not doubt or is_allowed:
        return is_allowed
    text = f"{work.node} does not boot, and another generation can only be selected from the installer. {doubt}"
    if work.unattended:
        raise NodeFailedError(NO_HELP, f"{text}. To decide that yourself, run `recover` without --yes")
    answers = {BOOT: "boot it from the network, which I know to be harmless", **LEAVE}
    if await work.ask(text, answers, destroying=(BOOT,), undisturbed=True) == STOP:
        raise NodeLeftError("stopped before the network boot")
    return True


async def _boot_from_disk(work: NodeWork) -> None:
    """Restart the node into its own boot loader. The firmware's own boot order leads to the node's boot loader, while
    the override "disk" may mean another disk. So that is set only on a BMC that would start the installer again."""
    if _is_rented(work):
        await provider_rescue.reboot(work)
        return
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
        await _helper(work).boot_id()
    except CommandError:
        return True
    return False


async def _check(work: NodeWork, choice: Choice) -> Booted:
    facts = await observe_nixos(work.node, work.site)
    work.site.boots.stage(work.node, Stage.DISK_BOOT, "done", "its system answers on SSH")
    generations = await read_history(system(work))
    note_history(work.node, work.site.memory, generations)
    entry = system_history.entry_of(generations, facts.base, choice.number)
    if choice.toplevel:
        is_chosen = choice.toplevel in (facts.booted, facts.base)
    else:
        is_chosen = entry is not None and (entry.profile, entry.number) == (choice.profile, choice.number)
    if not is_chosen:
        raise NodeFailedError(NO_HELP, f"{work.node} is up, but is running {entry or facts.base} instead of {choice}")
    # An engine on another host may have set the mark, or an earlier version.
    if entry is not None and entry.mark in (Mark.REJECTED, Mark.UNTRIED):
        raise NodeFailedError(NO_HELP, f"{work.node} is up with {choice}, but that has failed in an earlier update")
    is_missing = entry is None or bool(entry.profile) or entry.number != choice.number
    return Booted(facts.base, Subject.of(facts), is_missing)


async def _judge(work: NodeWork, subject: Subject) -> None:
    """Wait until the node is healthy. Nothing is known of its health before, so every service and the site's own checks
    must pass.

    Another unit that fails is no reason to keep a default that does not boot. Monitoring reports that unit.
    """
    await wait_for_voters(work)
    expected = NodeHealth(checks=("passed",), ignored=("*",))
    work.log(await wait_healthy(work, subject, expected, SETTLE, SOAK))


async def _keep(work: NodeWork, choice: Choice, booted: Booted) -> None:
    await require_subject(work, booted.subject)
    known = known_marks(work.node, work.site.memory)
    target = Target(booted.system, 0 if booted.is_missing else choice.number)
    await force_default(work, target, booted.subject.system)
    failed = {path: Mark.REJECTED for path in (choice.broken, *known.unbootable) if path in known.marks}
    await mark(work, {**failed, booted.system: Mark.GOOD})
    note_broken_default(work.node, work.site.memory, "")
