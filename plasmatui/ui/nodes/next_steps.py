"""What can be done with a node now. The key line offers it, in every view."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from plasmatui.model.facts import SystemKind
from plasmatui.model.judgement import judge
from plasmatui.model.operation import InstallOrder, ProvisionOrder, ReplaceOrder, ReprovisionOrder
from plasmatui.model.order import BaseOrder
from plasmatui.model.parts import Verdict
from plasmatui.model.words import Health, Lifecycle, Power
from plasmatui.report.conditions import Condition, Work, condition_of
from plasmatui.report.operation import asks
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.remedies import to_fix, way_out

Step = tuple[str, str]
"""The end of an action's id, and a word for it."""
_CANCEL: Final = ("cancel", "cancel")
_POWER, _BOOT, _INSTALL = ("power", "power"), ("boot", "boot"), ("install", "install")
_REBOOT, _ROLLBACK = ("power", "reboot/power"), ("rollback", "roll back")
_IN_SERVICE: Final = (("drain", "drain"), ("update", "update"), _REBOOT, _ROLLBACK, _BOOT)
_STEPS: Final[dict[Condition, tuple[Step, ...]]] = {
    Condition.HELD: (("answer", "answer"), _CANCEL),
    Condition.INSTALLING: (_CANCEL,),
    Condition.QUEUED: (_CANCEL,),
    Condition.WORKING: (_CANCEL,),
    Condition.DRAINED: (("undrain", "undrain"), _REBOOT, ("update", "update"), _ROLLBACK),
    Condition.LOCKED: (("lock", "unlock"),),
    Condition.READY: (_INSTALL, ("shell", "shell"), _BOOT, _POWER),
    Condition.HEALTHY: _IN_SERVICE,
    Condition.WARNING: _IN_SERVICE,
}
_SAMPLE: Final = 50
"""Marked nodes that are looked at."""


def next_steps(context: Context, nodes: Sequence[str], selected: str = "") -> list[Step]:
    """Return what fits these nodes, the most likely first. `selected`: the node under the cursor."""
    steps = [step for name in nodes[:_SAMPLE] for step in _steps(context, name, context.work.get(name))]
    name = to_fix(context, selected, nodes[:_SAMPLE])
    if name and not (steps and steps[0][0] == "answer") and (way := way_out(context, name)):
        steps.insert(0, ("retry", way.partition(f" {name}")[0]))
    return list(dict(steps).items())


def _steps(context: Context, name: str, work: Work | None) -> list[Step]:
    state = context.store.state(name)
    condition = condition_of(state, work)
    steps = list(_STEPS.get(condition, (_POWER, _BOOT, _INSTALL)))
    if condition in (Condition.FAILED, Condition.BOOTING) and work is not None and not work.node.state.ended:
        steps = [_CANCEL]
    elif state.in_rescue and not state.operation:
        steps = [("shell", "shell"), _BOOT, _POWER]
    elif condition is Condition.FAILED and judge(state).verdict is Verdict.NEEDS_PART and state.holds_system:
        steps = [*_STEPS[Condition.DRAINED if state.is_drained else Condition.HEALTHY]]
    elif condition is Condition.FAILED and _is_member(context, name):
        steps = [("reprovision", "replace"), *([] if state.power.value is Power.OFF else [_ROLLBACK]), _POWER]
    elif condition is Condition.HELD and work is not None and not asks(work.node):
        steps = [("answer", "release"), _CANCEL]
    elif condition is Condition.WARNING and state.runs_installer:
        steps = [*_STEPS[Condition.READY]]
    elif _REBOOT in steps and state.needs_reboot:
        steps.insert(0, _REBOOT)
    elif condition is Condition.ON and state.facts.system is not None and state.facts.system.kind is SystemKind.NIXOS:
        steps = [*_IN_SERVICE]  # it runs NixOS, and has no services whose health is known
    return steps


def fitting_installation(context: Context, nodes: Sequence[str]) -> BaseOrder:
    """Return the order that installs these nodes, given their state. For nodes in different states it is `provision`,
    whose plan leaves out those that are in use."""
    orders = {_installation(context, name) for name in nodes}
    return orders.pop() if len(orders) == 1 else ProvisionOrder()


def _installation(context: Context, name: str) -> BaseOrder:
    state = context.store.state(name)
    if state.runs_installer:
        return ReplaceOrder() if state.in_rescue else InstallOrder()
    if not state.holds_system and state.health is Health.UNKNOWN:
        return ProvisionOrder()
    return ReplaceOrder() if state.power.value is Power.OFF else ReprovisionOrder()


def _is_member(context: Context, name: str) -> bool:
    state = context.store.state(name)
    voter = any(member.node == name for group in context.store.groups for member in group.members)
    return voter or state.lifecycle is Lifecycle.ACTIVE or state.health is not Health.UNKNOWN
