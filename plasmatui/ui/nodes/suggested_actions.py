"""What can be done with a node now. The key line offers it, in every view."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from plasmatui.model.facts import SystemKind
from plasmatui.model.next_step import ByHand, NextStep, Run
from plasmatui.model.node import NodeState
from plasmatui.model.operation import (
    DrainOrder,
    InstallOrder,
    ProvisionOrder,
    ReplaceOrder,
    ReprovisionOrder,
    RollbackOrder,
    UndrainOrder,
    UpdateOrder,
)
from plasmatui.model.order import BaseOrder
from plasmatui.model.words import Health, Power
from plasmatui.report.conditions import (
    BROKEN_CONDITIONS,
    IMPAIRED_CONDITIONS,
    URGENT_CONDITIONS,
    Condition,
    NodeActivity,
    condition_of,
)
from plasmatui.report.operation import awaits_answer
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.remedies import label_of, step_for
from plasmatui.ui.nodes.unit_log import failed_units

Step = tuple[str, str]
"""The end of an action's id, and a word for it."""
_CANCEL: Final = ("cancel", "cancel")
_POWER, _BOOT, _INSTALL = ("power", "power"), ("boot", "boot"), ("install", "install")
_REBOOT, _ROLLBACK = ("power", "reboot/power"), ("rollback", "roll back")
_DRAIN: Final = ("drain", "drain")
_UNDRAIN: Final = ("undrain", "undrain")
_SHELL: Final = ("shell", "shell")
_UPDATE: Final = ("update", "update")
_REPLACE: Final = ("reprovision", "replace")
_STEP_BY_ORDER: Final[dict[type[BaseOrder], Step]] = {
    DrainOrder: _DRAIN,
    UndrainOrder: _UNDRAIN,
    UpdateOrder: _UPDATE,
    RollbackOrder: _ROLLBACK,
    ReplaceOrder: _REPLACE,
    ReprovisionOrder: _REPLACE,
}
"""The keys that run one operation. Those for power and boot open a choice."""
_IN_SERVICE: Final = (_DRAIN, _UPDATE, _REBOOT, _ROLLBACK, _BOOT)
_STEPS: Final[dict[Condition, tuple[Step, ...]]] = {
    Condition.HELD: (("answer", "answer"), _CANCEL),
    Condition.DRAINED: (_UNDRAIN, _REBOOT, _UPDATE, _ROLLBACK),
    Condition.LOCKED: (("lock", "unlock"),),
    Condition.READY: (_INSTALL, _SHELL, _BOOT, _POWER),
    Condition.HEALTHY: _IN_SERVICE,
    Condition.WARNING: _IN_SERVICE,
}
_SAMPLE: Final = 50
"""Marked nodes that are looked at."""


def next_steps(context: Context, nodes: Sequence[str]) -> list[Step]:
    """Return what fits these nodes, the most likely first."""
    sample = sorted(nodes, key=lambda name: name != context.current)[:_SAMPLE]
    steps = [step for name in nodes[:_SAMPLE] for step in _steps(context, name, context.work.get(name))]
    fix = step_for(context, sample)
    if (label := label_of(fix, nodes)) and not (steps and steps[0][0] == "answer"):
        covered = _same_as(context, fix, sample)
        steps = [("retry", label), *(step for step in steps if step not in covered)]
    return list(dict(steps).items())


def _same_as(context: Context, fix: NextStep | None, nodes: Sequence[str]) -> tuple[Step, ...]:
    """Return the keys that would run the same operation on these nodes as their next step does."""
    command = fix.then if isinstance(fix, ByHand) else fix
    if not isinstance(command, Run) or command.order is None or set(command.nodes) != set(nodes):
        return ()
    keys = (*_STEP_BY_ORDER.items(), (type(fitting_installation(context, nodes)), _INSTALL))
    return tuple(step for kind, step in keys if type(command.order) is kind)


def _steps(context: Context, name: str, work: NodeActivity | None) -> list[Step]:
    """A wipe is offered only for a machine that holds no system, or that raft has removed."""
    state = context.store.state(name)
    condition = condition_of(state, work)
    is_at_work = work is not None and not work.node.state.ended
    if condition is Condition.HELD and work is not None and not awaits_answer(work.node):
        return [("answer", "release"), _CANCEL]
    if is_at_work or condition in (Condition.WORKING, Condition.LOCKED):
        return [*_STEPS.get(condition, (_CANCEL,))]
    steps = [*_at_rest(state, condition, has_system=_has_system(context, state))]
    if failed_units(state) and condition is not Condition.DOWN:
        steps.insert(0, ("journal", "log"))
    if state.removed_from_raft:
        steps.insert(0, _REPLACE)
    elif _REBOOT in steps and state.needs_reboot and condition not in IMPAIRED_CONDITIONS:
        steps.insert(0, _REBOOT)
    return steps


def _at_rest(state: NodeState, condition: Condition, *, has_system: bool) -> tuple[Step, ...]:
    if state.in_rescue:
        return (_SHELL, _BOOT, _POWER)
    if state.runs_installer and condition not in BROKEN_CONDITIONS:
        return _STEPS[Condition.READY]
    if not has_system:
        return _STEPS[condition] if condition is Condition.DRAINED else (_POWER, _BOOT, _INSTALL)
    drain = _UNDRAIN if state.is_drained else _DRAIN
    if condition is Condition.DOWN or (condition in URGENT_CONDITIONS and state.power.value is Power.OFF):
        return (_POWER, _BOOT, drain)
    if condition is Condition.FAILED:
        return (_SHELL, _ROLLBACK, _POWER, drain, _BOOT)
    if condition is Condition.NEEDS_PART:
        return (drain, _SHELL, ("silence", "known fault"), _REBOOT)
    if condition is Condition.UNWATCHED:
        return (drain, _SHELL, _REBOOT)
    runs_nixos = state.facts.system is not None and state.facts.system.kind is SystemKind.NIXOS
    if condition is Condition.ON and (runs_nixos or state.health is Health.OK):
        return _IN_SERVICE  # only its system or only its services are known
    return _STEPS.get(condition, (_POWER, _BOOT))


def fitting_installation(context: Context, nodes: Sequence[str]) -> BaseOrder:
    """Return the order that installs these nodes, given their state. For nodes in different states it is `provision`,
    whose plan leaves out those that are in use."""
    orders = {_installation(context, name) for name in nodes}
    return orders.pop() if len(orders) == 1 else ProvisionOrder()


def _installation(context: Context, name: str) -> BaseOrder:
    state = context.store.state(name)
    node = context.store.nodes.get(name)
    if node is not None and node.outside_address:  # it cannot boot from our network
        return InstallOrder(kexec=True)
    if state.runs_installer:
        return ReplaceOrder() if state.in_rescue else InstallOrder()
    if not state.holds_system and state.health is Health.UNKNOWN:
        return ProvisionOrder()
    return ReplaceOrder() if state.power.value is Power.OFF else ReprovisionOrder()


def _has_system(context: Context, state: NodeState) -> bool:
    """Until the first login to a node that was found running, only its services and its cluster show its system."""
    is_member = any(member.node == state.name for group in context.store.groups for member in group.members)
    return state.holds_system or is_member or state.health is not Health.UNKNOWN
