"""Repairs a node with the smallest action that works: restart units, reboot, previous system, last good boot."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from functools import partial
from typing import assert_never

import msgspec

from plasmatui.bmc.controller import BmcError
from plasmatui.cluster.calls import members_calls
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.command import CommandError
from plasmatui.model.diagnosis import Cause, Installer
from plasmatui.model.operation import NodePlan, Order, RecoverOrder, Step
from plasmatui.model.repairs import TREATMENTS, Repair
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import Lifecycle, Power, PowerAction, RebootRule, StepResult, without_node
from plasmatui.operations.disk_unlock.unattended_unlock import can_unlock
from plasmatui.operations.drain.rolling_steps import TURN_LIMIT, LeftOutError, in_maintenance, out_steps, was_drained
from plasmatui.operations.install.provision import with_note
from plasmatui.operations.kind import does
from plasmatui.operations.members.accept import way_back
from plasmatui.operations.power.boot_goals import System
from plasmatui.operations.power.boot_wait import wait_for_boot
from plasmatui.operations.power.bootdev import in_mode
from plasmatui.operations.power.netboot import leave_to_disk
from plasmatui.operations.power.panic_loop import wait_out_restart
from plasmatui.operations.power.power import restart_from
from plasmatui.operations.power.started_boot import remember_boot
from plasmatui.operations.recover import last_good_generation, provider_rescue
from plasmatui.operations.recover.downgrade_question import RISK, confirm_downgrade, is_started_for_failed_boot
from plasmatui.operations.recover.fresh_readings import LOOK_LIMIT, Condition, observe, why_boot_stopped
from plasmatui.operations.recover.unresponsive_node import (
    RESTART_TIMEOUT,
    SILENCE,
    Life,
    Signs,
    require_restartable,
    restart_by_bmc,
    wait_for_life,
)
from plasmatui.operations.recover.wait_for_voters import wait_for_voters
from plasmatui.operations.rollback.rollback import remember_target, target_step
from plasmatui.operations.runner.confirmed_down import is_seen_down
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError, NotNeededError
from plasmatui.operations.runner.node_in_use import note_host_keys
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plans import is_off
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.runner.timeouts import ASK_LIMIT
from plasmatui.operations.update.change_method import Method, Purpose
from plasmatui.operations.update.change_system import change_steps, change_system, pin_step, pinned
from plasmatui.operations.update.trial_reboot import BACK_LIMIT, read_boot_id, reboot, rebooted

SETTLE = 90
"""Seconds for services and raft groups to become healthy after an action: as long as systemd gives a unit to start
(DefaultTimeoutStartSec in systemd-system.conf(5))."""

ENOUGH = 5
"""Number of consecutive checks that find the same unit failed before the wait for it ends."""

PACE = 2.0
DIAGNOSE_LIMIT = 120.0
"""Seconds for a diagnosis. An unreachable rented server lets four SSH attempts of 15 s each run out."""
RESTART_LIMIT = 300.0

QUIET_WAITS = 2
"""How often a node is waited for. One that shows a sign of life during the first wait gets its whole time again."""

_OF_RUNNING_SYSTEM = frozenset((Repair.RESTART, Repair.REBOOT, Repair.ROLLBACK))
_FIRST_STEPS = {
    Repair.REBOOT: "read-boot",
    Repair.ROLLBACK: "read-generations",
    Repair.LAST_GOOD: last_good_generation.FIRST_STEP,
}

_METHOD = Method(RebootRule.AUTO, True, SETTLE, confirm=90, purpose=Purpose.ATTEMPT, lifecycle=Lifecycle.ROLLING_BACK)


def steps(order: RecoverOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: observe the node, then try each action from the smallest, until the node is healthy."""
    ssh = f"ssh {node} "
    looks = "; ".join(("power; SSH; failed units; GET /health of each", *members_calls(site.inventory())))
    diagnose = Step("diagnose", "Check what is wrong with it", looks, DIAGNOSE_LIMIT, phase=Phase.PREPARE)
    start_units = (
        Step(
            "restart-units",
            "Start the units that are not running",
            f"{ssh}systemctl restart UNITS (those that do not run)",
            RESTART_LIMIT,
            precondition="SSH answers, and some units are not running",
            effect=Effect.STARTS_SERVICE,
            phase=Phase.RUN,
            repeatable=True,
        ),
        _see("see-restart-units", "Check its health", SETTLE),
    )
    if not order.reboots:
        return (diagnose, *start_units)
    on, cycle = (_described(node, site, action) for action in (PowerAction.ON, PowerAction.CYCLE))
    power_on = (
        Step(
            "power-on",
            "Power it on",
            on,
            ASK_LIMIT,
            precondition="it is off",
            effect=Effect.POWERS_ON,
            phase=Phase.POWER,
            repeatable=True,
        ),
        _see("see-power-on", "Wait until it is up, and check its health", BACK_LIMIT + SETTLE),
    )
    unlock = Step(
        "see-unlock",
        "Unlock its encrypted disk, wait until it is up, and check its health",
        "SSH into its initrd, or hooks.unlock",
        BACK_LIMIT + SETTLE + DIAGNOSE_LIMIT,
        precondition="it is waiting for the passphrase",
    )
    by_bmc = ", or else by the power button. Cut the power only if the node is dead" if cycle else ""
    own = (
        diagnose,
        *(power_on if on else ()),
        *((unlock,) if can_unlock(site.inventory(), node) else ()),
        *start_units,
        Step(
            "wait-silence",
            f"Wait until it has been unreachable for {SILENCE / 60:.0f} minutes, unless its console shows that it is "
            "dead",
            f"{ssh}true",
            SILENCE + DIAGNOSE_LIMIT,
            precondition="it is not responding at all",
            phase=Phase.REBOOT,
        ),
        Step(
            "wait-others",
            "Wait until no other running node is being rebooted, and continue only if rebooting helped the others",
            "-",
            TURN_LIMIT,
            precondition="its system is running",
            effect=Effect.QUEUES,
        ),
        *out_steps(_METHOD, node, site),
        Step(
            "read-boot",
            "Read its boot id, to recognise the reboot",
            f"{ssh}cat /proc/sys/kernel/random/boot_id",
            DIAGNOSE_LIMIT,
        ),
        Step(
            "reboot",
            f"Reboot it through its operating system{by_bmc}",
            ", or ".join(filter(None, (f"{ssh}systemctl reboot", cycle))),
            RESTART_TIMEOUT,
            precondition="its services are unhealthy, and starting its units has not helped",
            effect=Effect.STOPS_MACHINE,
            phase=Phase.REBOOT,
        ),
        _see("see-reboot", "Wait until it is up, and check its health", BACK_LIMIT + SETTLE),
    )
    previous = (target_step(node), pin_step(node), *change_steps(_METHOD, node, site))
    ids = {step.id for step in own}
    only = "a reboot did not help, and the service has never worked on this generation"
    return (
        *own,
        *(
            msgspec.structs.replace(each, precondition=each.precondition or only)
            for each in previous
            if each.id not in ids
        ),
        _see("see-rollback", "Check its health", SETTLE),
        *_last_good_steps(node, site),
    )


def _last_good_steps(node: str, site: Site) -> tuple[Step, ...]:
    if last_good_generation.why_impossible(node, site):
        return ()
    try:
        return (*last_good_generation.last_good_steps(node, site), _see("see-last-good", "Check its health", SETTLE))
    except BmcError:  # nothing can set its boot device
        return ()


def _see(id_: str, text: str, limit: float) -> Step:
    return Step(id_, text, "as at first", limit + DIAGNOSE_LIMIT, precondition="that was done")


def _described(node: str, site: Site, action: PowerAction) -> str:
    try:
        return site.machines.describe(node, action)
    except BmcError:
        return ""


async def look(order: RecoverOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan what is wrong with the node and what would be tried first. Skip healthy nodes."""
    return order, tuple(await asyncio.gather(*(_look(order, plan, site) for plan in plans)))


async def _look(order: RecoverOrder, plan: NodePlan, site: Site) -> NodePlan:
    node = plan.node
    now = await observe(node, site)
    is_down = now.power is not Power.OFF and not now.evidence.lives and now.cause is not Cause.RESCUE
    if _is_out_on_purpose(node, site) and not (is_down or now.evidence.default_is_broken):
        return NodePlan(
            node, skipped=f"{node} is out of service on purpose. To bring it back, run `plasmatui undrain {node}`."
        )
    if _seems_blank(node, site, now):
        text = f"{node}: no installed system is known on it, so there is nothing to recover. {_if_blank(node)}"
        return NodePlan(node, skipped=f"{text} If it has a system, run `plasmatui power on {node}`.")
    if now.cause is None:
        text = f"{node}: it is healthy, so there is nothing to recover."
        if faults := (*now.faults, *now.unit_faults, *now.ill):
            text = f"{node}: its system and services are running. {_beyond_restarts(faults)}"
        return NodePlan(node, skipped=" ".join((text, *_left_out(node, site))))
    repairs = [each for each in now.repairs if order.reboots or each is Repair.RESTART]
    for line in (*now.lines(), *_outlook(node, now, repairs)):
        plan = with_note(plan, f"{node}: {line}")
    if not now.accepts_login and not {Repair.POWER_ON, Repair.REBOOT}.isdisjoint(repairs):
        plan = with_note(plan, await _about_last_good(node, site))
    if Repair.LAST_GOOD in repairs and site.state(node).proven_system_fails:
        plan = with_note(plan, f"{node}: this may downgrade it. {RISK}")
    return with_note(plan, _new_hardware(node, site, now))


def _outlook(node: str, now: Condition, repairs: list[Repair]) -> tuple[str, ...]:
    """Return the lines that name the first action, and the largest one that may follow."""
    if not repairs:
        return (f"nothing can be done: {_by_hand(node, now)}",)
    first = f"suggested: {_describe(repairs[0], now)}"
    return (first, f"as a last resort: {_describe(repairs[-1], now)}") if repairs[1:] else (first,)


def _seems_blank(node: str, site: Site, now: Condition) -> bool:
    """Whether a machine is off, and nothing has ever shown a system on it. Switched on, it might boot an installer."""
    note_host_keys((node,), site)
    return now.power is Power.OFF and not site.state(node).holds_system


def _if_blank(node: str) -> str:
    return f"If its disks are blank, install it with `plasmatui provision {node}`."


def _beyond_restarts(faults: tuple[str, ...]) -> str:
    return f"It has a fault that no restart fixes: {'; '.join(faults)}."


def _is_out_on_purpose(node: str, site: Site) -> bool:
    return was_drained(node, site) or site.state(node).is_draining


async def _about_last_good(node: str, site: Site) -> str:
    if provider_rescue.applies_to(node, site):
        return f"{node}: if its system does not boot, start the provider's rescue system, and run `recover` again"
    if why := await last_good_generation.netboot_obstacle(node, site):
        return f"{node}: if its system does not boot, no other generation can be tried: {why}"
    if doubt := await last_good_generation.netboot_doubt(site):
        return f"{node}: if its system does not boot, you will be asked before it boots from the network. {doubt}"
    return f"{node}: if its system does not boot, {last_good_generation.outlook(node, site)}"


def _new_hardware(node: str, site: Site, now: Condition) -> str:
    """Return how to bring back an unreachable node that may have new hardware, or "". From outside, a new NIC looks
    like any other dead network."""
    has_dead_network = now.cause in (Cause.SILENT, Cause.NEVER_SEEN, Cause.OUT_OF_REACH, Cause.BOOTING)
    has_dead_network |= now.evidence.is_off
    has_dead_network |= now.cause is Cause.LOGIN and not now.evidence.signs.answers
    needs_console = provider_rescue.applies_to(node, site)
    return way_back(node, site) if has_dead_network and not needs_console else ""


def _left_out(node: str, site: Site) -> tuple[str, ...]:
    if _is_out_on_purpose(node, site):
        return (f"It is still drained. To bring it back, run `plasmatui undrain {node}`.",)
    left = f"A failed operation has left it out of service. Run `plasmatui undrain {node}`."
    return (left,) if node in site.cordoned() else ()


def _describe(repair: Repair, now: Condition) -> str:
    """Return the action that `recover` takes."""
    if now.cause is Cause.BROKEN_DEFAULT:
        return "making the running generation its default"
    if now.cause is Cause.HOSTERS_RESCUE:
        return "a boot of its last good generation, once you have confirmed the host key of the rescue system"
    return {
        Repair.POWER_ON: "powering it on",
        Repair.UNLOCK: "entering its disk's passphrase, from the secrets or on its console",
        Repair.RESTART: "starting its units",
        Repair.REBOOT: "a drain and a reboot" if now.accepts_login else "a boot",
        Repair.ROLLBACK: "a rollback to its previous generation",
        Repair.LAST_GOOD: "a boot of its last good generation",
    }[repair]


def _by_hand(node: str, now: Condition) -> str:
    """Return the cause for which no repair is left, and what a person can do."""
    if now.cause is None:
        return "; ".join(now.missed)  # as during an election
    treatment = TREATMENTS[now.cause]
    fact = treatment.fact
    if now.cause is Cause.UNIT and now.units:
        fact = f"Units that are not running: {', '.join(now.units)}."
    return f"{fact} {treatment.by_hand}".replace("NODE", node).rstrip(". ")


@does(RecoverOrder, steps, bmc=False, look=look, revives=True, decides=True)
async def recover(work: NodeWork, order: RecoverOrder) -> None:
    """Repair the node.

    Raises:
        NodeFailedError: "not-recovered", with what is wrong and what to do next.
    """
    was_down = bool(work.recall("diagnose", bool))  # as an earlier engine has found it
    is_resumed = work.history.was_done("diagnose")
    now = await work.look("diagnose", lambda: _observe_past_restart(work))
    may_downgrade = not is_resumed and is_started_for_failed_boot(work, now)
    was_down = was_down or not now.accepts_login
    work.keep("diagnose", was_down)
    _tell(work, now)
    was_serving = now.serves
    tried: set[Repair] = set()
    for repair in (each for each in Repair if work.is_planned(f"see-{each}")):
        if work.history.was_done(f"see-{repair}") and not work.history.was_begun(f"see-{repair}"):
            _skip(work, repair, "it would not help")
        elif work.history.was_done(f"see-{repair}"):
            tried.add(repair)
            work.done_before(f"see-{repair}")
        elif _next_repair(now, tried, was_down=was_down) is repair or _halfway(work, repair):
            now = await _tried(work, order, repair, now, tried, may_downgrade=may_downgrade)
        else:
            _skip(work, repair, "it is healthy" if now.works else "it would not help")
    done = ", ".join(each for each in Repair if each in tried)
    # Once it does its work again, a failed unit beside that does not make the repair a failure.
    is_back = not was_serving and not now.evidence.default_is_broken
    if now.serves and (now.cause is None or is_back):
        _succeed(work, now, done)
        return
    reason = _why_not_recovered(work, order, now, _next_repair(now, tried, was_down=was_down))
    if was_down and now.accepts_login and not now.serves:
        text = f"{work.node} is up again after {done or 'the check'}, and will not be restarted again. {reason}"
    else:
        text = f"{work.node} is still unhealthy after {done or 'the check'}. {reason}"
    raise NodeFailedError("not-recovered", text, now.lines())


async def _observe_past_restart(work: NodeWork, *, needs_stopped_boot: bool = False) -> Condition:
    """Observe the node, but not in the self-test between two panics, where no repair would seem to apply."""
    now = await observe(work.node, work.site)
    may_be_restarting = now.cause is Cause.BUSY or (needs_stopped_boot and now.cause is Cause.BOOTING)
    if may_be_restarting and await wait_out_restart(work):
        return await observe(work.node, work.site)
    return now


def _next_repair(now: Condition, tried: set[Repair], *, was_down: bool) -> Repair | None:
    """Return the repair to try next, or None. A repair of power or boot ends when the system runs. Its services may
    only be slow."""
    return now.untried_repair(tried | _OF_RUNNING_SYSTEM if was_down and now.accepts_login else tried)


def _why_not_recovered(work: NodeWork, order: RecoverOrder, now: Condition, untried: Repair | None) -> str:
    text = _by_hand(work.node, now)
    if untried is Repair.LAST_GOOD and order.reboots and not work.is_planned("see-last-good"):
        why = last_good_generation.why_impossible(work.node, work.site) or "its boot device cannot be set"
        return f"It does not boot, and no other generation can be tried, because {why}. {last_good_generation.BY_HAND}"
    if untried is not None and order.reboots:  # its step came before the one that led to it, or has no means
        text = f"This operation has not tried {_describe(untried, now)}"
    elif now.has_worked and work.history.begun("read-boot"):
        text += ". It has worked on this generation, so an older one was not activated on its data"
    if way := _new_hardware(work.node, work.site, now):
        text += f". {way}"
    if not work.site.state(work.node).holds_system:
        text = f"{text.removesuffix('.')}. No installed system is known on it. {_if_blank(work.node)}"
    return f"{now.why_off} {text}".lstrip()


def _succeed(work: NodeWork, now: Condition, done: str) -> None:
    state = "well"
    remarks = [last_good_generation.outcome(work), *_left_out(work.node, work.site)]
    failed_units = (f"units that are not running: {', '.join(now.units)}",) if now.units else ()
    if faults := (*now.faults, *failed_units, *now.ill):
        state = "running"
        remarks.append(_beyond_restarts(faults))
    work.update(after=f"{state} after: {done}" if done else state, message=" ".join(filter(None, remarks)))


def _halfway(work: NodeWork, repair: Repair) -> bool:
    """Whether the previous engine started this action but did not see its result."""
    first = _FIRST_STEPS.get(repair, str(repair))
    return work.history.was_begun(first) or (repair is not Repair.ROLLBACK and work.history.was_begun(repair))


async def _tried(
    work: NodeWork, order: RecoverOrder, repair: Repair, now: Condition, tried: set[Repair], *, may_downgrade: bool
) -> Condition:
    """Run one repair unless its reason goes away first, and add it to `tried`. Return the node's condition then."""
    latest = now

    async def why_not() -> str:
        nonlocal latest
        latest = await _observe_past_restart(work, needs_stopped_boot=repair is Repair.LAST_GOOD)
        is_same = latest.untried_repair(tried) is repair and latest.accepts_login == now.accepts_login
        if is_same and (repair is not Repair.REBOOT or latest.accepts_login or await _may_restart(work)):
            return ""
        return "it is healthy again" if latest.cause is None else _by_hand(work.node, latest)

    try:
        with contextlib.nullcontext() if _halfway(work, repair) else work.provided(why_not):
            if repair is Repair.LAST_GOOD and not may_downgrade and not _halfway(work, repair):
                await confirm_downgrade(work, now)
            after = await _repaired(work, order, repair, now)
    except NotNeededError as error:
        _skip(work, repair, without_node(error.message, work.node))
        _tell(work, latest)
        return latest
    tried.add(repair)
    return after


async def _may_restart(work: NodeWork) -> bool:
    """Whether a node without a login is confirmed to be down, or has alone shown no sign of life for as long as a
    self-test takes."""
    if await is_seen_down(work.node, work.site):
        return True
    return work.site.monitoring.quiet_for(work.node) >= SILENCE


async def _repaired(work: NodeWork, order: RecoverOrder, repair: Repair, now: Condition) -> Condition:
    """Run one action, then observe the node again."""
    match repair:
        case Repair.POWER_ON:
            await work.act("power-on", lambda: _power_on(work))
        case Repair.UNLOCK:
            pass  # the wait for its boot does that
        case Repair.RESTART:
            await work.act("restart-units", lambda: _restart(work, _units_to_start(order, now)))
        case Repair.REBOOT:
            return await _reboot(work, now)
        case Repair.ROLLBACK:
            await _try_previous(work)
        case Repair.LAST_GOOD if now.cause is Cause.BROKEN_DEFAULT and not _halfway(work, repair):
            await last_good_generation.keep_running(work)
        case Repair.LAST_GOOD:
            await last_good_generation.boot_last_good(work)
        case _:
            assert_never(repair)
    return await _see_result(work, repair, "" if repair in (Repair.POWER_ON, Repair.UNLOCK) else None)


def _units_to_start(order: RecoverOrder, now: Condition) -> tuple[str, ...]:
    """Return the units to start. Like the step for a failed service, `--no-reboot` repeats no job that has failed
    beside that service."""
    return now.units if order.reboots else now.evidence.units_down.of_services or now.units


async def _see_result(work: NodeWork, repair: Repair, former_boot: str | None) -> Condition:
    found = await work.look(f"see-{repair}", partial(_settled, work, repair, former_boot))
    _tell(work, found)
    return found


async def _power_on(work: NodeWork) -> None:
    remember_boot(work)
    await work.controller().order_power(PowerAction.ON)


async def _reboot(work: NodeWork, now: Condition) -> Condition:
    """Reboot the node in the gentlest way that works."""
    resumed = work.history.was_begun("reboot")
    if now.evidence.installer is Installer.SEEN and not resumed:
        await work.act("reboot", lambda: _leave_installer(work))
        return await _see_result(work, Repair.REBOOT, "")
    is_by_bmc = not work.history.was_done("read-boot") if resumed else not now.accepts_login
    if is_by_bmc:
        if not resumed:
            signs = await _wait_out_silence(work)
            if signs.life in (Life.ANSWERS, Life.RUNS):  # it was only booting
                work.skip("reboot", "it has come up by itself")
                return await _see_result(work, Repair.REBOOT, None)
            require_restartable(work, signs)
            await work.act("reboot", lambda: restart_by_bmc(work, signs))
        return await _see_result(work, Repair.REBOOT, "")
    async with _alone(work, is_resumed=resumed), in_maintenance(work, _METHOD, insist=False, asks=True):
        boot = await work.remember("read-boot", lambda: read_boot_id(work), str)
        await work.act("reboot", lambda: reboot(work, boot), seen=lambda: rebooted(work, boot))
        work.one_at_a_time.stopped_by = work.node  # until it is seen to have helped
        now = await _see_result(work, Repair.REBOOT, boot)
        if now.serves or now.cause is Cause.OTHER_VOTERS:
            work.one_at_a_time.stopped_by = ""
    work.uncommit()
    return now


@contextlib.asynccontextmanager
async def _alone(work: NodeWork, *, is_resumed: bool) -> AsyncIterator[None]:
    """Reboot running nodes one at a time. If that does not help one, their cause is likely one that they share.

    Raises:
        NodeFailedError: "not-recovered": it has not helped another node.
    """
    shared = work.one_at_a_time
    async with contextlib.AsyncExitStack() as turn:
        await work.look("wait-others", lambda: turn.enter_async_context(shared.lock))
        if shared.stopped_by and not is_resumed:
            text = f"{work.node} was not rebooted, because that has not helped {shared.stopped_by}"
            raise NodeFailedError("not-recovered", f"{text}. Look for a common cause.")
        yield


async def _leave_installer(work: NodeWork) -> None:
    await leave_to_disk(work)
    disk = in_mode(BootDevice(Device.DISK), work.node, work.site)
    await restart_from(work, await work.controller().power(), disk)


async def _wait_out_silence(work: NodeWork) -> Signs:
    """Wait until the node answers, is dead, or has shown no sign of life for long enough. If a person restarts it
    meanwhile, its new self-test gets the whole time again.

    Raises:
        NodeFailedError: "not-recovered": a person has switched it off.
    """
    waits = 0
    while True:
        interruptions, waits = work.interruptions, waits + 1
        silence = SILENCE - work.site.monitoring.quiet_for(work.node)
        signs = await work.look("wait-silence", partial(wait_for_life, work, 0.0, silence))
        await work.check_plan()  # waits for the end of a power command that has cut in
        if work.interruptions == interruptions:
            has_given_sign = signs.life is Life.SILENT and work.site.monitoring.quiet_for(work.node) < SILENCE
            if not has_given_sign or waits >= QUIET_WAITS:
                return signs
            work.amend(StepResult.SKIPPED, "it showed a sign of life, so the wait starts over")
            continue
        if await is_off((work.node,), work.site):
            text = (
                f"{work.node} was powered off by another operation, so it stays off. To power it on, run `plasmatui "
                f"power on {work.node}`."
            )
            raise NodeFailedError("not-recovered", text)
        waits = 0


async def _try_previous(work: NodeWork) -> None:
    """Change to the previous system. It is undone if it does not help, which the next check shows."""
    try:
        target, _ = await remember_target(work)
        # The reboot before has used some of the same steps.
        work.history.forget_before(work.history.begun("read-generations"))
        async with pinned(work, target):
            await change_system(work, _METHOD, target)
    except NodeFailedError as error:
        if error.id == "refused" or isinstance(error, LeftOutError):
            raise
        work.log(error.message)
    work.uncommit()


async def _restart(work: NodeWork, units: tuple[str, ...]) -> None:
    """Start units that do not run. If one cannot be started, the next check shows it."""
    if not units:
        return
    host = system(work)
    await host.run(("systemctl", "reset-failed", *units), limit=LOOK_LIMIT)
    for unit in units:
        ran = await host.run(("systemctl", "restart", unit), limit=120.0)
        output = ran.err.decode(errors="replace").strip().splitlines()
        work.log(f"systemctl restart {unit}: {output[0] if ran.status and output else 'done'}")


async def _settled(work: NodeWork, repair: Repair, former_boot: str | None) -> Condition:
    """Wait until the node is healthy or nothing changes any more. If the step booted it, first wait for another boot
    than `former_boot`."""
    if former_boot is not None:
        try:
            await wait_for_boot(work, System(other_than=former_boot), repair)
        except (NodeFailedError, CommandError) as error:
            work.log(error.message)
            return await observe(work.node, work.site, stopped_boot=why_boot_stopped(work.node, work.site))
    await wait_for_voters(work)
    same, before = 0, Condition()
    async for poll in Polls(PACE, SETTLE):
        now = await observe(work.node, work.site, with_storage=False)
        same = same + 1 if now.units and now.units == before.units else 0
        if now.works or same >= ENOUGH or poll.last:
            break
        if work.left:
            raise NodeLeftError(f"{work.left}; {now.lines()[-1]}")
        before = now
        work.progress("; ".join((*now.ill, *now.missed)[:2]) or now.ssh)
    return now if now.works else await observe(work.node, work.site)


def _tell(work: NodeWork, now: Condition) -> None:
    for line in now.lines():
        work.log(line)


def _skip(work: NodeWork, repair: Repair, why: str) -> None:
    for id_ in ("read-generations" if repair is Repair.ROLLBACK else str(repair), f"see-{repair}"):
        if work.is_planned(id_):
            work.skip(id_, why)
