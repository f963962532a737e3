"""Turns what monitoring knows of a node into the evidence for its diagnosis."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from plasmatui.model.diagnosis import Boot, Evidence, Installer
from plasmatui.model.health import (
    DISK_FULL,
    FILE_SYSTEM_FAILED,
    KEEPS_RESTARTING,
    LOGIN_LOST,
    LOGIN_REFUSED,
    NODE_DOWN,
    POWER_LOST,
    STORAGE_MISSING,
    UNIT_FAILED,
    GroupState,
)
from plasmatui.model.node import NodeState
from plasmatui.model.words import BmcStatus, Power, Severity, Stage

BOOT: Final = 900.0
"""Seconds for which a boot that shows no error is waited for. Monitoring gives it as long."""

NETWORK_ATTEMPT: Final = 360.0
"""Seconds for which firmware may try the network before its disk: PXE and HTTP, over IPv4 and IPv6, take a minute
each."""

RESET_AFTER_PANIC: Final = 40.0
"""Seconds for which a kernel that has panicked may restart by itself. `panic=10` and `panic=30` are usual."""

OF_QUORUM: Final = ("quorum-lost", "quorum-at-risk")
OF_SERVICES: Final = ("service-silent", "service-unhealthy")
OF_LOST_STORAGE: Final = (STORAGE_MISSING, FILE_SYSTEM_FAILED)


def end_of_wait(since: float, seconds: float, now: float) -> float:
    """Return the Unix seconds at which a wait ends, or 0 if it is over. A start far in the future was stamped before
    the clock was set back, and is long ago."""
    return min(since, now) + seconds if abs(now - since) < seconds else 0.0


def unless_future(stamp: float, now: float) -> float:
    """Return a time in Unix seconds, or 0 if it was stamped before the clock was set back."""
    return stamp if stamp <= now else 0.0


def end_of_boot(state: NodeState, now: float) -> float:
    """Return until when a node's boot may still go on by itself, or 0."""
    stage = state.stage
    if stage is None or state.power.value is Power.OFF or state.bmc.finding:
        return 0.0
    if stage.outcome == "running":
        return end_of_wait(stage.begin, BOOT, now)
    if stage.outcome != "stopped" or not state.holds_system:
        return 0.0
    panic = state.finding("kernel-panic")
    restart = BOOT if stage.resets_itself else RESET_AFTER_PANIC
    after_panic = 0.0 if panic is None else end_of_wait(panic.since, restart, now)
    after_network = end_of_wait(stage.since, NETWORK_ATTEMPT, now) if state.may_go_on_to_disk else 0.0
    return max(after_panic, after_network)


def restarts_after_crash(state: NodeState, now: float) -> bool:
    """Whether a node whose console ends with a panic may be in its self-test, which can be silent for minutes."""
    return state.stage is not None and state.stage.resets_itself and bool(end_of_boot(state, now))


def failed_services(state: NodeState) -> set[str]:
    """Return the names of the services and workloads that do not work. One that is only degraded still does."""
    errors = (each for each in state.findings if each.id in OF_SERVICES and each.severity is Severity.ERROR)
    return {name for each in errors for name in [part.name for part in each.subjects] or [""]}


def failed_workloads(state: NodeState) -> set[str]:
    """Return the clusters, such as Kubernetes, that say that the node does not work."""
    return failed_services(state) & {each.service for each in state.facts.workloads if each.kind != "plasmavmc"}


def is_cordoned(state: NodeState) -> bool:
    return state.is_drained or state.is_draining or "cordoned" in state.flags


def may_vote(state: NodeState, groups: Sequence[GroupState]) -> bool:
    """Whether nothing of its own keeps a voter from voting. Without a leader, a group calls none of them healthy."""
    seats = [(group, each) for group in groups for each in group.members if each.node == state.name]
    if seats and all(group.leader for group, _ in seats):
        return all(member.healthy or not member.voter for _, member in seats)
    return _accepts_login(state) and not state.is_drained and state.finding("service-silent") is None


def evidence_of(state: NodeState, groups: Sequence[GroupState], now: float, *, is_rented: bool = False) -> Evidence:
    """Return the evidence of monitoring's last readings. `recover` asks the node itself, and puts that on top."""
    has_bmc = state.bmc.status is not BmcStatus.NONE and not state.bmc.finding
    was_off = has_bmc and state.power.value is Power.UNKNOWN and state.finding(POWER_LOST) is not None
    led_groups = (group for group in groups if group.leader)
    votes = any(member.node == state.name and member.healthy for group in led_groups for member in group.members)
    login = state.finding(LOGIN_LOST)
    is_denied = login is not None and any(part.level == LOGIN_REFUSED for part in login.subjects)
    workloads = failed_workloads(state)
    return Evidence(
        expected=state.expected,
        signs=replace(state.signs, answers=True) if is_denied else state.signs,
        holds_system=state.holds_system,
        is_rented=is_rented,
        has_bmc=has_bmc,
        is_off=state.power.value is Power.OFF or was_off,
        boot=_boot(state, now),
        installer=_installer(state, now),
        console_is_in_use=state.console.pen is not None,
        may_write_firmware=state.may_write_firmware,
        keeps_restarting=state.finding(KEEPS_RESTARTING) is not None,
        waits_for_passphrase=state.signs.passphrase is not None,
        accepts_login=_accepts_login(state),
        is_vouched_for=votes or any(each.ready and each.kind != "plasmavmc" for each in state.facts.workloads),
        has_lost_storage=any(map(state.finding, OF_LOST_STORAGE)),
        has_full_disk=state.finding(DISK_FULL) is not None,
        was_removed_from_raft=state.removed_from_raft,
        lacks_voters=state.finding("quorum-lost") is not None and may_vote(state, groups),
        is_draining=state.is_draining,
        is_left_cordoned=is_cordoned(state) and not (state.is_drained or state.is_draining),
        has_failed_service=bool(failed_services(state) - workloads),
        has_failed_workload=bool(workloads),
        has_failed_unit=state.finding(UNIT_FAILED) is not None,
    )


def _accepts_login(state: NodeState) -> bool:
    has_stopped = state.stage is not None and state.stage.outcome == "stopped"
    is_lost = state.signs.is_silent or any(map(state.finding, (LOGIN_LOST, NODE_DOWN)))
    return not (state.power.value is Power.OFF or state.runs_installer or has_stopped or is_lost)


def _boot(state: NodeState, now: float) -> Boot:
    if end_of_boot(state, now):
        return Boot.RUNNING
    outcome = state.stage.outcome if state.stage is not None else ""
    return {"stopped": Boot.STOPPED, "running": Boot.OVERDUE}.get(outcome, Boot.DONE)


def _installer(state: NodeState, now: float) -> Installer:
    if state.in_rescue:
        return Installer.SEEN
    is_loading = state.stage is not None and state.stage.stage is Stage.INSTALLER_UP
    return Installer.LOADED if is_loading and _boot(state, now) is Boot.OVERDUE else Installer.NONE
