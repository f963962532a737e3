"""The next right thing for a node's fault. The key `F` does it, and the key line and the node's pane name it."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from plasmatui.model.findingkind import Recipe
from plasmatui.model.health import LOGIN_LOST, NODE_DOWN, kind_of, machine_findings
from plasmatui.model.judgement import Fault, judge
from plasmatui.model.node import Finding, NodeState
from plasmatui.model.operation import BootOrder, OperationRecord, RecoverOrder
from plasmatui.model.order import BaseOrder
from plasmatui.model.orders import ORDERS
from plasmatui.model.parts import Verdict
from plasmatui.model.words import BmcStatus, Health, OperationState
from plasmatui.report.problems import Source
from plasmatui.ui.context import Context
from plasmatui.ui.operations.progress import at_work, last_work

RESCUE: Final = Recipe("repair", "Rescue a system")

AFTERMATH: Final = 600.0
"""Seconds after a failed operation in which a new fault counts as its effect. A lost login takes 5 minutes to show."""

_VAIN: Final = (OperationState.FAILED, OperationState.CANCELLED)


class Retry(Struct, frozen=True):
    """Try an operation again. `when_failed`: it still waits for a boot that has stopped."""

    record: OperationRecord
    when_failed: bool = False
    label: str = "retry"


class Command(Struct, frozen=True):
    """Run the command of a finding. Its label is its line."""

    label: str


class Act(Struct, frozen=True):
    """Open the dialog of an order."""

    id: str
    label: str


class Read(Struct, frozen=True):
    """Open the manual."""

    recipe: Recipe
    label: str = "how to fix it"


Remedy = Retry | Command | Act | Read
_RECOVER: Final = Act("recover", "recover")


def remedy_of(context: Context, node: str) -> Remedy | None:
    """Return what helps a node now, None if nothing is wrong. It never proposes a wipe that nobody has ordered."""
    if context.store.past is not None or node not in context.store.nodes:
        return None
    state = context.store.state(node)
    worst = judge(state).worst
    has_stopped = state.stage is not None and state.stage.outcome == "stopped"
    failed = _failed_work(context, node)

    if failed is not None and _helps_to_retry(failed, state, worst, has_stopped=has_stopped):
        return Retry(failed)
    if has_stopped and (work := at_work(context.store).get(node)):
        # A recovery expects boots to fail, and goes on by itself.
        is_retried = not state.holds_system or _wants_installer(work[0])
        return Retry(work[0], when_failed=True, label="boot it again") if is_retried else _reading(worst)
    if state.in_rescue and not state.operation:
        return Read(RESCUE, "rescue steps")
    if worst is not None and (command := command_of(worst.finding, node)):
        return Command(command)
    if has_stopped and state.findings and not state.holds_system:
        return Act("boot", "boot it again")
    has_failed_to_boot = has_stopped and worst is not None and worst.verdict in (Verdict.DOWN, Verdict.FAILED)
    if (has_failed_to_boot or _is_unwell_member(context, state)) and not _is_out_of_reach(state):
        return _RECOVER
    return _reading(worst)


def remedy_of_finding(context: Context, finding: Finding, node: str) -> Remedy | None:
    """Return what helps against one of a node's findings, which need not be its worst."""
    worst = judge(context.store.state(node)).worst
    if worst is not None and worst.finding.id == finding.id:
        return remedy_of(context, node)
    command = command_of(finding, node)
    return Command(command) if command else _recipe_of(finding)


def way_out(context: Context, node: str) -> str:
    """Describe what the key would do, "" if nothing."""
    remedy = remedy_of(context, node)
    return "" if remedy is None else remedy.label


def command_of(finding: Finding, node: str) -> str:
    """Return the command that a finding declares, for this node; "" if it has none."""
    kind = kind_of(finding.id)
    return kind.command.replace("NODE", shlex.quote(node)) if kind is not None else ""


def operation_to_retry(context: Context, node: str) -> int:
    """Return the operation that the key would retry, else 0. On a node that is well, that is one from the list of
    problems: one that has failed there, else the newest."""
    remedy = remedy_of(context, node)
    if remedy is not None:
        return remedy.record.number if isinstance(remedy, Retry) else 0
    listed = [each for each in context.problems if each.source is Source.FAILED]
    if listed:
        return next((each for each in listed if node in each.nodes), listed[0]).operation
    failed = _failed_work(context, node)
    return 0 if failed is None else failed.number


def to_fix(context: Context, selected: str, targets: Sequence[str]) -> str:
    """Return the one node that the key is for: the selected one if something is wrong with it, also while
    others are marked. "" if there is none."""
    if way_out(context, selected):
        return selected
    unwell = (name for name in targets if context.store.state(name).findings and way_out(context, name))
    return next(unwell, targets[0] if targets else "")


def _reading(fault: Fault | None) -> Read | None:
    return None if fault is None else _recipe_of(fault.finding)


def _recipe_of(finding: Finding) -> Read | None:
    kind = kind_of(finding.id)
    worst_part = next(iter(finding.subjects), None)
    return None if kind is None else Read(kind.recipe_for(worst_part))


def _failed_work(context: Context, node: str) -> OperationRecord | None:
    """Return the node's last operation if it has failed there, or was cancelled."""
    last = last_work(context.store, node)
    return last[0] if last is not None and last[1].state in _VAIN else None


def _helps_to_retry(failed: OperationRecord, state: NodeState, worst: Fault | None, *, has_stopped: bool) -> bool:
    if not state.findings and state.health is Health.OK:
        return False
    if state.holds_system and worst is not None:
        is_new_fault = bool(failed.end) and worst.since > failed.end + AFTERMATH
        if is_new_fault or worst.verdict is Verdict.NEEDS_PART:
            return False
    if state.in_rescue:
        return _wants_installer(failed) and not isinstance(failed.order, BootOrder)
    if has_stopped and state.holds_system:  # the same boot would fail again, but each recovery goes further back
        return _wants_installer(failed) or isinstance(failed.order, RecoverOrder)
    return True


def _wants_installer(record: OperationRecord) -> bool:
    """Whether an operation is not meant to boot the system that the node holds."""
    order = record.order
    if isinstance(order, BootOrder):
        return not order.disk
    return isinstance(order, BaseOrder) and ORDERS[type(order)].act.id in ("install", "reprovision")


def _is_unwell_member(context: Context, state: NodeState) -> bool:
    """Whether a node does not do its work, though nobody has taken it out of service."""
    if state.operation or state.is_drained:
        return False
    members = (member for group in context.store.groups for member in group.members)
    if any(member.node == state.name and not member.healthy for member in members):
        return True
    if judge(state).verdict is Verdict.DOWN or any(map(state.finding, ("service-silent", "service-unhealthy"))):
        return True
    # No restart mends a disk or a fan.
    return not machine_findings(state) and state.health in (Health.FAILED, Health.DEGRADED)


def _is_out_of_reach(state: NodeState) -> bool:
    """Whether no order can touch it, because neither its system nor a BMC answers."""
    is_silent = any(map(state.finding, (NODE_DOWN, LOGIN_LOST)))
    return is_silent and (bool(state.bmc.finding) or state.bmc.status is BmcStatus.NONE)
