"""Repairs a node with the least disruptive action that works.

The actions are to restart its units, reboot, roll back, or boot the last good generation.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import assert_never

import msgspec

from plasmatui.bmc.controller import BmcError
from plasmatui.cluster.request_descriptions import member_list_requests
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.model.command import CommandError
from plasmatui.model.diagnosis import Cause, Installer
from plasmatui.model.failed import NOT_RECOVERED
from plasmatui.model.operation import NodePlan, Order, RecoverOrder
from plasmatui.model.repairs import FOR_LOGIN, TREATMENTS, Repair
from plasmatui.model.step import Effect, Fact, Phase, Step
from plasmatui.model.words import Lifecycle, Power, PowerAction, RebootRule, StepResult, without_node
from plasmatui.operations.disk_unlock.encrypted_boot_wait import DISK_LOCKED_FINDING
from plasmatui.operations.disk_unlock.unattended_unlock import can_unlock
from plasmatui.operations.drain.rolling_steps import (
    TURN_TIMEOUT,
    LeftOutOfServiceError,
    leave_service_steps,
    take_out_for_maintenance,
    was_drained_by_user,
)
from plasmatui.operations.install.provision import with_note
from plasmatui.operations.kind import implements
from plasmatui.operations.members.accept import new_hardware_advice
from plasmatui.operations.power.boot_after_command import remember_current_boot
from plasmatui.operations.power.boot_goals import SystemSshGoal
from plasmatui.operations.power.boot_service_control import tell_boot_service_installed
from plasmatui.operations.power.boot_wait import wait_for_boot
from plasmatui.operations.power.bootdev import with_firmware_mode
from plasmatui.operations.power.panic_loop_wait import wait_for_boot_after_panic
from plasmatui.operations.power.power import restart_from_device
from plasmatui.operations.recover import last_good_generation, provider_rescue
from plasmatui.operations.recover.downgrade_question import (
    DOWNGRADE_RISK_TEXT,
    confirm_downgrade,
    was_started_for_failed_boot,
)
from plasmatui.operations.recover.node_condition import (
    NODE_QUERY_TIMEOUT,
    NodeCondition,
    read_condition,
    why_boot_stopped,
)
from plasmatui.operations.recover.unresponsive_node import (
    MAX_SELF_TEST_SECONDS,
    RESTART_BY_BMC_TIMEOUT,
    Liveness,
    LivenessReading,
    require_restartable,
    restart_by_bmc,
    wait_until_up_or_dead,
)
from plasmatui.operations.recover.wait_for_voters import wait_for_voters
from plasmatui.operations.rollback.rollback import choose_target_once, choose_target_step
from plasmatui.operations.runner.confirmed_down import is_confirmed_down
from plasmatui.operations.runner.errors import NodeCancelledError, NodeFailedError, NotNeededError
from plasmatui.operations.runner.node_in_use import record_systems_with_host_keys
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plans import find_powered_off
from plasmatui.operations.runner.polling import PollLoop
from plasmatui.operations.runner.site_access import SiteAccess
from plasmatui.operations.runner.ssh import system_host
from plasmatui.operations.runner.timeouts import BMC_CALL_TIMEOUT
from plasmatui.operations.update.change_system import change_system, pinned_against_gc, plan_change_steps, plan_pin_step
from plasmatui.operations.update.system_change_types import ChangeMethod, ChangePurpose
from plasmatui.operations.update.trial_reboot import (
    REBOOT_TIMEOUT,
    reboot_by_ssh,
)

SETTLE_SECONDS = 90
"""Seconds for services and raft groups to become healthy after an action: as long as systemd gives a unit to start
(DefaultTimeoutStartSec in systemd-system.conf(5))."""

MAX_UNCHANGED_CHECKS = 5
"""Number of consecutive checks that find the same unit failed before the wait for it ends."""

POLL_INTERVAL = 2.0
DIAGNOSE_TIMEOUT = 120.0
"""Seconds for a diagnosis. On an unreachable rented server, four SSH attempts time out, after 15 s each."""
UNIT_RESTART_TIMEOUT = 300.0

MAX_WAITS_FOR_UNRESPONSIVE_NODE = 2
"""Maximum number of waits for an unresponsive node. If it shows a sign of life during the first wait, it gets the full
time again."""

_REPAIRS_OF_RUNNING_SYSTEM = frozenset((Repair.RESTART, Repair.REBOOT, Repair.ROLLBACK))
_FIRST_STEP_BY_REPAIR = {
    Repair.REBOOT: "wait-others",
    Repair.ROLLBACK: "read-generations",
    Repair.LAST_GOOD: last_good_generation.CHECK_NETBOOT_STEP,
}
_ACTING_STEPS_BY_REPAIR = {Repair.ROLLBACK: ("arm",), Repair.LAST_GOOD: ("power-up", "boot-good")}
"""The steps with which a repair begins to act. Each other repair has one step that is named after it."""

_CHANGE_METHOD = ChangeMethod(
    RebootRule.AUTO,
    True,
    SETTLE_SECONDS,
    confirm_seconds=90,
    purpose=ChangePurpose.RECOVERY_ATTEMPT,
    lifecycle=Lifecycle.ROLLING_BACK,
)


def plan_steps(order: RecoverOrder, node: str, site: SiteAccess) -> tuple[Step, ...]:
    """Return the steps: observe the node, then try each action from the smallest, until the node is healthy."""
    ssh = f"ssh {node} "
    looks = "; ".join(("power; SSH; failed units; GET /health of each", *member_list_requests(site.inventory())))
    diagnose = Step(
        "diagnose", "Check what is wrong with it", looks, DIAGNOSE_TIMEOUT, phase=Phase.PREPARE, leaves=Fact.LASTING
    )
    start_units = (
        Step(
            "restart-units",
            "Start the units that are not running",
            f"{ssh}systemctl restart UNITS (those that do not run)",
            UNIT_RESTART_TIMEOUT,
            precondition="SSH answers, and some units are not running",
            effect=Effect.STARTS_SERVICE,
            phase=Phase.RUN,
            repeatable=True,
            leaves=Fact.LASTING,
        ),
        _result_check_step("see-restart-units", "Check its health", SETTLE_SECONDS),
    )
    if not order.reboots:
        return (diagnose, *start_units)
    on, cycle = (_describe_bmc_call(node, site, action) for action in (PowerAction.ON, PowerAction.CYCLE))
    power_on = (
        Step(
            "power-on",
            "Power it on",
            on,
            BMC_CALL_TIMEOUT,
            precondition="it is off",
            effect=Effect.POWERS_ON,
            phase=Phase.POWER,
            repeatable=True,
            leaves=Fact.LASTING,
        ),
        _result_check_step(
            "see-power-on", "Wait until it is up, and check its health", REBOOT_TIMEOUT + SETTLE_SECONDS
        ),
    )
    unlock = Step(
        "see-unlock",
        "Unlock its encrypted disk, wait until it is up, and check its health",
        "SSH into its initrd, or hooks.unlock",
        REBOOT_TIMEOUT + SETTLE_SECONDS + DIAGNOSE_TIMEOUT,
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
            f"Wait until it has been unreachable for {MAX_SELF_TEST_SECONDS / 60:.0f} minutes, unless its console "
            "shows that it is dead",
            f"{ssh}true",
            MAX_SELF_TEST_SECONDS + DIAGNOSE_TIMEOUT,
            precondition="it is not responding at all",
            phase=Phase.REBOOT,
        ),
        Step(
            "wait-others",
            "Wait until no other running node is being rebooted, and continue only if rebooting helped the others",
            "-",
            TURN_TIMEOUT,
            precondition="its system is running",
            effect=Effect.QUEUES,
        ),
        *leave_service_steps(_CHANGE_METHOD, node, site),
        Step(
            "read-boot",
            "Read its boot id, to recognise the reboot",
            f"{ssh}cat /proc/sys/kernel/random/boot_id",
            DIAGNOSE_TIMEOUT,
            leaves=Fact.FRESH,
        ),
        Step(
            "reboot",
            f"Reboot it through its operating system{by_bmc}",
            ", or ".join(filter(None, (f"{ssh}systemctl reboot", cycle))),
            RESTART_BY_BMC_TIMEOUT,
            precondition="its services are unhealthy, and starting its units has not helped",
            effect=Effect.STOPS_MACHINE,
            phase=Phase.REBOOT,
            needs=(Fact.EMPTY, Fact.FRESH),
            leaves=Fact.LASTING,
        ),
        _result_check_step("see-reboot", "Wait until it is up, and check its health", REBOOT_TIMEOUT + SETTLE_SECONDS),
    )
    previous = (choose_target_step(node), plan_pin_step(node), *plan_change_steps(_CHANGE_METHOD, node, site))
    ids = {step.id for step in own}
    only = "a reboot did not help, and the service has never worked on this generation"
    return (
        *own,
        *(
            msgspec.structs.replace(each, precondition=each.precondition or only)
            for each in previous
            if each.id not in ids
        ),
        _result_check_step("see-rollback", "Check its health", SETTLE_SECONDS),
        *_last_good_steps(node, site),
    )


def _last_good_steps(node: str, site: SiteAccess) -> tuple[Step, ...]:
    if last_good_generation.why_last_good_impossible(node, site):
        return ()
    try:
        return (
            *last_good_generation.last_good_steps(node, site),
            _result_check_step("see-last-good", "Check its health", SETTLE_SECONDS),
        )
    except BmcError:  # nothing can set its boot device
        return ()


def _result_check_step(id_: str, text: str, timeout: float) -> Step:
    return Step(id_, text, "as at first", timeout + DIAGNOSE_TIMEOUT, precondition="that was done")


def _describe_bmc_call(node: str, site: SiteAccess, action: PowerAction) -> str:
    try:
        return site.bmcs.describe_call(node, action)
    except BmcError:
        return ""


async def complete_plans(
    order: RecoverOrder, plans: tuple[NodePlan, ...], site: SiteAccess
) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan what is wrong with the node and what would be tried first. Skip healthy nodes."""
    return order, tuple(await asyncio.gather(*(_complete_node_plan(order, plan, site) for plan in plans)))


async def _complete_node_plan(order: RecoverOrder, plan: NodePlan, site: SiteAccess) -> NodePlan:
    node = plan.node
    now = await read_condition(node, site)
    is_down = now.power is not Power.OFF and not now.evidence.lives and now.cause is not Cause.RESCUE
    if _is_drained_on_purpose(node, site) and not (is_down or now.evidence.default_is_broken):
        return NodePlan(
            node, skipped=f"{node} is out of service on purpose. To bring it back, run `plasmatui undrain {node}`."
        )
    if _seems_blank(node, site, now):
        text = f"{node}: no installed system is known on it, so there is nothing to recover. {_blank_disk_advice(node)}"
        return NodePlan(node, skipped=f"{text} If it has a system, run `plasmatui power on {node}`.")
    if now.cause is None:
        text = f"{node}: it is healthy, so there is nothing to recover."
        if faults := (*now.lasting_faults, *now.unit_faults, *now.unhealthy_services):
            text = f"{node}: its system and services are running. {_describe_lasting_faults(faults)}"
        return NodePlan(node, skipped=" ".join((text, *_out_of_service_notes(node, site))))
    repairs = [each for each in now.repairs if order.reboots or each is Repair.RESTART]
    for line in (*now.lines(), *_suggestion_lines(node, now, repairs)):
        plan = with_note(plan, f"{node}: {line}")
    if not now.accepts_login and not {Repair.POWER_ON, Repair.REBOOT}.isdisjoint(repairs):
        plan = with_note(plan, await _last_good_note(node, site))
    if Repair.LAST_GOOD in repairs and site.state(node).proven_system_fails:
        plan = with_note(plan, f"{node}: this may downgrade it. {DOWNGRADE_RISK_TEXT}")
    return with_note(plan, _new_nic_advice(node, site, now))


def _suggestion_lines(node: str, condition: NodeCondition, repairs: list[Repair]) -> tuple[str, ...]:
    """Return the plan's lines that name the first repair to try, and the last resort."""
    if not repairs:
        return (f"nothing can be done: {_manual_advice(node, condition)}",)
    first = f"suggested: {_describe_repair(repairs[0], condition)}"
    return (first, f"as a last resort: {_describe_repair(repairs[-1], condition)}") if repairs[1:] else (first,)


def _seems_blank(node: str, site: SiteAccess, condition: NodeCondition) -> bool:
    """Whether the machine is off, and no installed system was ever seen on it.

    `recover` must not power on such a machine, because it might boot an installer.
    """
    record_systems_with_host_keys((node,), site)
    return condition.power is Power.OFF and not site.state(node).holds_system


def _blank_disk_advice(node: str) -> str:
    return f"If its disks are blank, install it with `plasmatui provision {node}`."


def _describe_lasting_faults(faults: tuple[str, ...]) -> str:
    return f"It has a fault that no restart fixes: {'; '.join(faults)}."


def _is_drained_on_purpose(node: str, site: SiteAccess) -> bool:
    return was_drained_by_user(node, site) or site.state(node).is_draining


async def _last_good_note(node: str, site: SiteAccess) -> str:
    if provider_rescue.is_ssh_only_without_bmc(node, site):
        return f"{node}: if its system does not boot, start the provider's rescue system, and run `recover` again"
    if why := await last_good_generation.why_cannot_netboot(node, site):
        return f"{node}: if its system does not boot, no other generation can be tried: {why}"
    if doubt := await last_good_generation.why_netboot_needs_consent(site):
        return f"{node}: if its system does not boot, you will be asked before it boots from the network. {doubt}"
    return f"{node}: if its system does not boot, {last_good_generation.describe_planned_attempts(node, site)}"


def _new_nic_advice(node: str, site: SiteAccess, condition: NodeCondition) -> str:
    """Return advice on how to bring back an unreachable node whose NIC may have been replaced, or "".

    The advice is given for any dead network, because a replaced NIC cannot be told from other causes remotely.
    """
    has_dead_network = condition.cause in (Cause.SILENT, Cause.NEVER_SEEN, Cause.OUT_OF_REACH, Cause.BOOTING)
    has_dead_network |= condition.evidence.is_off
    has_dead_network |= condition.cause is Cause.LOGIN and not condition.evidence.signs.answers
    needs_console = provider_rescue.is_ssh_only_without_bmc(node, site)
    return new_hardware_advice(node, site) if has_dead_network and not needs_console else ""


def _out_of_service_notes(node: str, site: SiteAccess) -> tuple[str, ...]:
    if _is_drained_on_purpose(node, site):
        return (f"It is still drained. To bring it back, run `plasmatui undrain {node}`.",)
    left = f"A failed operation has left it out of service. Run `plasmatui undrain {node}`."
    return (left,) if node in site.cordoned_nodes() else ()


def _describe_repair(repair: Repair, condition: NodeCondition) -> str:
    """Return a phrase that describes `repair` for the user, such as "powering it on"."""
    if condition.cause is Cause.BROKEN_DEFAULT:
        return "making the running generation its default"
    if condition.cause is Cause.HOSTERS_RESCUE:
        return "a boot of its last good generation, once you have confirmed the host key of the rescue system"
    return {
        Repair.POWER_ON: "powering it on",
        Repair.UNLOCK: "entering its disk's passphrase, from the secrets or on its console",
        Repair.RESTART: "starting its units",
        Repair.REBOOT: "a drain and a reboot" if condition.accepts_login else "a boot",
        Repair.ROLLBACK: "a rollback to its previous generation",
        Repair.LAST_GOOD: "a boot of its last good generation",
    }[repair]


def _describe_cause(node: str, condition: NodeCondition) -> str:
    if condition.cause is None:
        return "; ".join(condition.raft_problems)  # as during an election
    if condition.cause is Cause.UNIT and condition.down_units:
        return f"Units that are not running: {', '.join(condition.down_units)}."
    return TREATMENTS[condition.cause].fact.replace("NODE", node)


def _work_by_hand(node: str, condition: NodeCondition) -> str:
    if condition.cause is Cause.LOGIN and condition.login_defect is not None:
        return FOR_LOGIN[condition.login_defect]
    return "" if condition.cause is None else TREATMENTS[condition.cause].by_hand.replace("NODE", node)


def _manual_advice(node: str, condition: NodeCondition) -> str:
    """Describe the fault that automatic repair cannot fix, and how to fix it by hand."""
    return f"{_describe_cause(node, condition)} {_work_by_hand(node, condition)}".rstrip(". ")


@implements(
    RecoverOrder,
    plan_steps,
    needs_bmc=False,
    complete_plans=complete_plans,
    revives_node=True,
    chooses_own_steps=True,
    promises=(),
    is_repair=True,
)
async def recover(work: NodeWork, order: RecoverOrder) -> None:
    """Repair the node.

    Raises:
        NodeFailedError: "not-recovered".
    """
    done_earlier = work.history.was_done_earlier
    is_rebooting = work.history.was_started_earlier("reboot") and done_earlier("read-boot")
    # A node that is down is slow to diagnose, and the next one must not take its turn meanwhile.
    async with work.one_at_a_time.lock if is_rebooting and not done_earlier("see-reboot") else contextlib.nullcontext():
        await _diagnose_and_repair(work, order)


async def _diagnose_and_repair(work: NodeWork, order: RecoverOrder) -> None:
    was_down = bool(work.saved_step_value("diagnose", bool))  # as an earlier engine has found it
    is_resumed = work.history.was_done_earlier("diagnose")
    now = await work.run_read_step("diagnose", lambda: _read_condition_after_panic(work))
    may_downgrade = not is_resumed and was_started_for_failed_boot(work, now)
    was_down = was_down or not now.accepts_login
    work.save_step_value("diagnose", was_down)
    _log_condition(work, now)
    was_serving = now.is_serving
    tried: set[Repair] = set()
    words: dict[Repair, str] = {}  # of the repairs that ran; what one does depends on the condition before it
    for repair in (each for each in Repair if work.is_planned(f"see-{each}")):
        if work.history.was_done_earlier(f"see-{repair}") and not work.history.was_started_earlier(f"see-{repair}"):
            _skip_repair(work, repair, "it would not help")
        elif work.history.was_done_earlier(f"see-{repair}"):
            tried.add(repair)
            words[repair] = repair
        elif _next_repair(now, tried, was_down=was_down) is repair or _was_repair_interrupted(work, repair):
            description = _describe_repair(repair, now)
            now = await _try_repair(work, order, repair, now, tried, may_downgrade=may_downgrade)
            if repair in tried and _has_acted(work, repair):
                words[repair] = description
        else:
            _skip_repair(work, repair, "it is healthy" if now.is_fully_working else "it would not help")
    done = ", ".join(words)
    # Once it does its work again, a failed unit beside that does not make the repair a failure.
    is_back = not was_serving and not now.evidence.default_is_broken
    if now.is_serving and (now.cause is None or is_back):
        _record_success(work, now, done)
        return
    repairs = ", then ".join(words.values())
    if was_down and now.accepts_login and not now.is_serving:
        outcome = f"{work.node} is up again after {repairs or 'the check'}, but not healthy."
    else:
        outcome = f"{work.node} is still unhealthy after {repairs}." if repairs else ""
    reason, remedy = _why_not_recovered(work, order, now, _next_repair(now, tried, was_down=was_down))
    raise NodeFailedError(NOT_RECOVERED, f"{outcome} {reason}".lstrip(), now.lines(), remedy)


def _has_acted(work: NodeWork, repair: Repair) -> bool:
    """Whether the repair that was just tried did anything.

    A node may come up before its reboot, or have no generation to roll back to.
    """
    if repair is Repair.ROLLBACK:
        choice = work.history.last_record("read-generations")
        return choice is None or choice.result is not StepResult.FAILED
    return repair is not Repair.REBOOT or bool(work.history.started_at("reboot"))


async def _read_condition_after_panic(work: NodeWork, *, needs_stopped_boot: bool = False) -> NodeCondition:
    """Read the node's condition.

    If it is restarting after a kernel panic, wait for that boot to end and read again, because a reading taken during
    the self-test would suggest no repair.
    """
    now = await read_condition(work.node, work.site)
    may_be_restarting = now.cause is Cause.BUSY or (needs_stopped_boot and now.cause is Cause.BOOTING)
    if may_be_restarting and await wait_for_boot_after_panic(work):
        return await read_condition(work.node, work.site)
    return now


def _next_repair(condition: NodeCondition, tried: set[Repair], *, was_down: bool) -> Repair | None:
    """Return the repair to try next, or None.

    A node that `was_down` and now accepts logins is not restarted or rolled back, because its services may only be slow
    to start.
    """
    return condition.next_untried_repair(
        tried | _REPAIRS_OF_RUNNING_SYSTEM if was_down and condition.accepts_login else tried
    )


def _why_not_recovered(
    work: NodeWork, order: RecoverOrder, condition: NodeCondition, untried: Repair | None
) -> tuple[str, str]:
    """Return why the node is still unhealthy, and what a person can do about it."""
    node = work.node
    if untried is Repair.LAST_GOOD and order.reboots and not work.is_planned("see-last-good"):
        why = last_good_generation.why_last_good_impossible(node, work.site) or "its boot device cannot be set"
        text = f"It does not boot, and no other generation can be tried, because {why}."
        return text, last_good_generation.MANUAL_RECOVERY_ADVICE
    reason, advice = _describe_cause(node, condition), [_work_by_hand(node, condition)]
    if untried is not None and order.reboots:  # its step came before the one that led to it, or has no means
        reason, advice = f"This operation has not tried {_describe_repair(untried, condition)}.", []
    elif condition.has_worked_on_system and work.history.started_at("read-boot"):
        reason += " It has worked on this generation, so an older one was not activated on its data."
    advice.append(_new_nic_advice(node, work.site, condition))
    if not work.site.state(node).holds_system:
        reason += " No installed system is known on it."
        advice.append(_blank_disk_advice(node))
    return f"{condition.why_off} {reason}".lstrip(), " ".join(filter(None, advice))


def _record_success(work: NodeWork, condition: NodeCondition, done: str) -> None:
    state = "well"
    remarks = [last_good_generation.describe_outcome(work), *_out_of_service_notes(work.node, work.site)]
    failed_units = (f"units that are not running: {', '.join(condition.down_units)}",) if condition.down_units else ()
    if faults := (*condition.lasting_faults, *failed_units, *condition.unhealthy_services):
        state = "running"
        remarks.append(_describe_lasting_faults(faults))
    work.update_record(after=f"{state} after: {done}" if done else state, message=" ".join(filter(None, remarks)))


def _was_repair_interrupted(work: NodeWork, repair: Repair) -> bool:
    """Whether the previous engine started `repair`, but stopped before it saw the result."""
    first = _FIRST_STEP_BY_REPAIR.get(repair, str(repair))
    return work.history.was_started_earlier(first) or (
        repair is not Repair.ROLLBACK and work.history.was_started_earlier(repair)
    )


async def _try_repair(
    work: NodeWork,
    order: RecoverOrder,
    repair: Repair,
    condition: NodeCondition,
    tried: set[Repair],
    *,
    may_downgrade: bool,
) -> NodeCondition:
    """Run `repair` and add it to `tried`, unless a new reading shows that it is no longer needed.

    Return the node's condition afterwards.
    """
    latest = condition

    async def why_not() -> str:
        nonlocal latest
        latest = await _read_condition_after_panic(work, needs_stopped_boot=repair is Repair.LAST_GOOD)
        is_same = latest.next_untried_repair(tried) is repair and latest.accepts_login == condition.accepts_login
        if is_same and (repair is not Repair.REBOOT or latest.accepts_login or await _may_restart(work)):
            return ""
        return "it is healthy again" if latest.cause is None else _describe_cause(work.node, latest).rstrip(".")

    is_resumed = _was_repair_interrupted(work, repair)
    # Once a repair has acted, the node's condition is the repair's own doing.
    has_acted = any(map(work.history.was_started_earlier, _ACTING_STEPS_BY_REPAIR.get(repair, (repair,))))
    try:
        with contextlib.nullcontext() if has_acted else work.require_precondition(why_not):
            if repair is Repair.LAST_GOOD and not may_downgrade and not is_resumed:
                await confirm_downgrade(work, condition)
            after = await _run_repair(work, order, repair, condition, lambda: latest)
    except NotNeededError as error:
        if repair is Repair.LAST_GOOD:  # its later restarts have a precondition of their own
            latest = await read_condition(work.node, work.site)
        _skip_repair(work, repair, without_node(error.message, work.node))
        _log_condition(work, latest)
        return latest
    tried.add(repair)
    return after


async def _may_restart(work: NodeWork) -> bool:
    """Whether a node that accepts no login may be restarted.

    It may if it is confirmed to be down, or has shown no sign of life for as long as a self-test can take.
    """
    if await is_confirmed_down(work.node, work.site):
        return True
    return work.site.monitoring.seconds_without_sign_of_life(work.node) >= MAX_SELF_TEST_SECONDS


async def _run_repair(
    work: NodeWork, order: RecoverOrder, repair: Repair, condition: NodeCondition, latest: Callable[[], NodeCondition]
) -> NodeCondition:
    """Run one action, then observe the node again. `latest` returns the reading that follows any wait for it."""
    match repair:
        case Repair.POWER_ON:
            await work.run_change_step("power-on", lambda: _power_on(work))
        case Repair.UNLOCK:
            pass  # the wait for its boot does that
        case Repair.RESTART:
            units = _units_to_start(order, condition)
            await work.run_change_step(
                "restart-units",
                lambda: _restart_units(work, tuple(each for each in units if each in latest().down_units)),
            )
        case Repair.REBOOT:
            return await _reboot_gently(work, condition)
        case Repair.ROLLBACK:
            await _try_previous_generation(work)
        case Repair.LAST_GOOD if condition.cause is Cause.BROKEN_DEFAULT and not _was_repair_interrupted(work, repair):
            await last_good_generation.keep_running_generation(work)
        case Repair.LAST_GOOD:
            await last_good_generation.boot_last_good(work)
        case _:
            assert_never(repair)
    return await _check_repair_result(work, repair, "" if repair in (Repair.POWER_ON, Repair.UNLOCK) else None)


def _units_to_start(order: RecoverOrder, condition: NodeCondition) -> tuple[str, ...]:
    """Return the units to start.

    With `--no-reboot`, only the units of failed services are started if there are any, so that no unrelated failed job
    runs again.
    """
    return condition.down_units if order.reboots else condition.evidence.units_down.of_services or condition.down_units


async def _check_repair_result(work: NodeWork, repair: Repair, previous_boot: str | None) -> NodeCondition:
    found = await work.run_read_step(f"see-{repair}", partial(_wait_until_settled, work, repair, previous_boot))
    _log_condition(work, found)
    return found


async def _power_on(work: NodeWork) -> None:
    remember_current_boot(work)
    await work.controller().request_power_action(PowerAction.ON)


async def _reboot_gently(work: NodeWork, condition: NodeCondition) -> NodeCondition:
    """Reboot the node in the gentlest way that works."""
    resumed = work.history.was_started_earlier("reboot")
    if condition.evidence.installer is Installer.SEEN and not resumed:
        await work.run_change_step("reboot", lambda: _leave_installer(work))
        return await _check_repair_result(work, Repair.REBOOT, "")
    is_by_bmc = not work.history.was_done_earlier("read-boot") if resumed else not condition.accepts_login
    if is_by_bmc:
        if not resumed:
            signs = await _wait_out_self_test(work)
            if signs.liveness in (Liveness.ACCEPTS_LOGIN, Liveness.RUNS_WITHOUT_SSH):  # it was only booting
                work.skip_step("reboot", "it has come up by itself")
                return await _check_repair_result(work, Repair.REBOOT, None)
            require_restartable(work, signs)
            await work.run_change_step("reboot", lambda: restart_by_bmc(work, signs))
        return await _check_repair_result(work, Repair.REBOOT, "")
    async with (
        _one_node_at_a_time(work, is_resumed=resumed),
        take_out_for_maintenance(work, _CHANGE_METHOD, requires_drain=False, asks_if_drain_fails=True),
    ):
        boot = await reboot_by_ssh(work)
        work.one_at_a_time.stopped_by = work.node  # until it is seen to have helped
        condition = await _check_repair_result(work, Repair.REBOOT, boot)
        if condition.is_serving or condition.cause is Cause.OTHER_VOTERS:
            work.one_at_a_time.stopped_by = ""
    work.uncommit()
    return condition


@contextlib.asynccontextmanager
async def _one_node_at_a_time(work: NodeWork, *, is_resumed: bool) -> AsyncIterator[None]:
    """Hold a lock so that running nodes are rebooted one at a time.

    Refuse further reboots once one has not helped, because the nodes then probably share a cause. A node whose
    reboot `is_resumed` has the lock already.

    Raises:
        NodeFailedError: "not-recovered": it has not helped another node.
    """
    shared = work.one_at_a_time
    async with contextlib.AsyncExitStack() as turn:
        if not is_resumed:
            await work.run_read_step("wait-others", lambda: turn.enter_async_context(shared.lock))
        if shared.stopped_by and not is_resumed:
            text = f"{work.node} was not rebooted, because that has not helped {shared.stopped_by}"
            raise NodeFailedError(NOT_RECOVERED, text, remedy="Look for a common cause.")
        yield


async def _leave_installer(work: NodeWork) -> None:
    await tell_boot_service_installed(work)
    disk = with_firmware_mode(BootDevice(Device.DISK), work.node, work.site)
    await restart_from_device(work, await work.controller().power(), disk)


async def _wait_out_self_test(work: NodeWork) -> LivenessReading:
    """Wait until the node answers, is dead, or has shown no sign of life for long enough.

    If a person restarts it meanwhile, its new self-test gets the whole time again.

    Raises:
        NodeFailedError: "not-recovered": a person has switched it off.
    """
    waits = 0
    while True:
        interruptions, waits = work.times_lent, waits + 1
        silence = MAX_SELF_TEST_SECONDS - work.site.monitoring.seconds_without_sign_of_life(work.node)
        signs = await work.run_read_step("wait-silence", partial(wait_until_up_or_dead, work, 0.0, silence))
        await work.recheck_plan()  # waits for the end of a power command that has cut in
        if work.times_lent == interruptions:
            has_given_sign = (
                signs.liveness is Liveness.UNRESPONSIVE
                and work.site.monitoring.seconds_without_sign_of_life(work.node) < MAX_SELF_TEST_SECONDS
            )
            if not has_given_sign or waits >= MAX_WAITS_FOR_UNRESPONSIVE_NODE:
                return signs
            work.correct_last_step(StepResult.SKIPPED, "it showed a sign of life, so the wait starts over")
            continue
        if await find_powered_off((work.node,), work.site):
            remedy = f"To power it on, run `plasmatui power on {work.node}`."
            raise NodeFailedError(NOT_RECOVERED, f"{work.node} was powered off by another operation", remedy=remedy)
        waits = 0


async def _try_previous_generation(work: NodeWork) -> None:
    """Switch the node to its previous generation.

    The switch is undone if it does not help; the caller's next check shows the result.
    """
    try:
        target, _ = await choose_target_once(work)
        # The reboot before has used some of the same steps.
        work.history.forget_before(work.history.started_at("read-generations"))
        async with pinned_against_gc(work, target):
            await change_system(work, _CHANGE_METHOD, target)
    except NodeFailedError as error:
        if error.id == "refused" or isinstance(error, LeftOutOfServiceError):
            raise
        work.log(error.message)
    work.uncommit()


async def _restart_units(work: NodeWork, units: tuple[str, ...]) -> None:
    """Restart `units`. A unit that fails to start is only logged, since the next health check finds it."""
    if not units:
        return
    host = system_host(work)
    await host.run(("systemctl", "reset-failed", *units), timeout=NODE_QUERY_TIMEOUT)
    # One call queues all jobs before it waits, so a slow unit cannot leave the others reset and never started.
    ran = await host.run(("systemctl", "restart", *units), timeout=UNIT_RESTART_TIMEOUT - 2 * NODE_QUERY_TIMEOUT)
    output = ran.err.decode(errors="replace").strip().splitlines()
    work.log(f"systemctl restart {' '.join(units)}: {' '.join(output) if ran.status and output else 'done'}")


async def _wait_until_settled(work: NodeWork, repair: Repair, previous_boot: str | None) -> NodeCondition:
    """Wait until the node is healthy or its condition stops changing, and return that condition.

    Unless `previous_boot` is None, first wait for a boot with a different id.
    """
    if previous_boot is not None:
        try:
            await wait_for_boot(work, SystemSshGoal(previous_boot_id=previous_boot), repair)
        except (NodeFailedError, CommandError) as error:
            if error.id == DISK_LOCKED_FINDING:  # a person has chosen to leave it at its prompt
                raise LeftOutOfServiceError(error.id, error.message, remedy=error.remedy) from None
            work.log(error.message)
            return await read_condition(work.node, work.site, stopped_boot=why_boot_stopped(work.node, work.site))
    await wait_for_voters(work)
    same, before = 0, NodeCondition()
    async for poll in PollLoop(POLL_INTERVAL, SETTLE_SECONDS):
        now = await read_condition(work.node, work.site, with_storage=False)
        # Unless its own unit has failed, a service may still come up. A unit whose start is queued reads as stopped.
        is_final = now.is_serving or bool(now.evidence.units_down.failed)
        same = same + 1 if is_final and now.down_units == before.down_units else 0
        if now.is_fully_working or same >= MAX_UNCHANGED_CHECKS or poll.is_last:
            break
        if work.cancel_reason_in_effect:
            raise NodeCancelledError(f"{work.cancel_reason_in_effect}; {now.lines()[-1]}")
        before = now
        work.show_progress("; ".join((*now.unhealthy_services, *now.raft_problems)[:2]) or now.ssh_problem)
    return now if now.is_fully_working else await read_condition(work.node, work.site)


def _log_condition(work: NodeWork, condition: NodeCondition) -> None:
    for line in condition.lines():
        work.log(line)


def _skip_repair(work: NodeWork, repair: Repair, why: str) -> None:
    for id_ in ("read-generations" if repair is Repair.ROLLBACK else str(repair), f"see-{repair}"):
        if work.is_planned(id_):
            work.skip_step(id_, why)
