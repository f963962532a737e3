"""The retry key: retry what failed on a node, or run the command of a finding's remedy."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from plasmatui.model.health import LOGIN_LOST, NODE_DOWN, machine_findings
from plasmatui.model.judgement import judge
from plasmatui.model.node import Finding
from plasmatui.model.words import Health, Lifecycle, OperationState
from plasmatui.report.problems import Source
from plasmatui.ui.context import Context
from plasmatui.ui.operations.progress import last_work

_VAIN = (OperationState.FAILED, OperationState.CANCELLED)


def command_of(finding: Finding, node: str) -> str:
    """Return the command that a finding declares, for this node; "" if it has none."""
    from plasmatui.model.findings import FINDINGS  # a screen without findings need not read the catalogue

    kind = FINDINGS.get(finding.id)
    return kind.command.replace("NODE", shlex.quote(node)) if kind is not None else ""


def worst_of(context: Context, node: str) -> Finding | None:
    """Return the most severe finding of a node."""
    state = context.store.state(node)
    return next(iter(judge(state).findings or state.findings), None)


def failed_work(context: Context, node: str) -> int:
    """Return the number of the node's last operation if it failed there, else 0."""
    last = last_work(context.store, node)
    return last[0].number if last is not None and last[1].state in _VAIN else 0


def needs_recovery(context: Context, node: str) -> bool:
    """Return whether a member of the cluster is unwell, though nobody has taken it out of service."""
    state = context.store.state(node)
    missing = any(each.node == node and not each.healthy for group in context.store.groups for each in group.members)
    # No restart mends a disk or a fan.
    curable = not machine_findings(state) or any(map(state.finding, ("service-unhealthy", LOGIN_LOST, NODE_DOWN)))
    unwell = missing or (curable and state.health in (Health.FAILED, Health.DEGRADED))
    return unwell and not state.operation and state.lifecycle is not Lifecycle.DRAINED


def way_out(context: Context, node: str) -> str:
    """Describe what the retry key would do, "" if nothing."""
    state = context.store.state(node)
    if context.store.past is not None:
        return ""
    if failed_work(context, node) and (state.findings or state.health is not Health.OK):
        return "retry"
    worst = worst_of(context, node)
    if worst is not None and (command := command_of(worst, node)):
        return command
    if worst is not None and state.stage is not None and state.stage.outcome == "stopped":
        return "boot it again"
    return "recover" if needs_recovery(context, node) else ""


def failed_operation_to_retry(context: Context, node: str) -> int:
    """Return the operation from the list of problems that the retry key is for: one that failed on this node, else the
    newest. Return 0 if something else is wrong with the node."""
    failed = [each for each in context.problems if each.source is Source.FAILED]
    if not failed or (node in context.store.nodes and way_out(context, node)):
        return 0
    return next((each for each in failed if node in each.nodes), failed[0]).operation


def to_fix(context: Context, selected: str, targets: Sequence[str]) -> str:
    """Return the one node that the retry key is for: the selected one if something is wrong with it, also while
    others are marked. "" if there is none."""
    if selected in context.store.nodes and way_out(context, selected):
        return selected
    unwell = (name for name in targets if context.store.state(name).findings and way_out(context, name))
    return next(unwell, targets[0] if targets else "")
