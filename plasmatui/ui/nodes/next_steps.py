"""What can be done with a node now. The key line offers it, in every view."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from plasmatui.model.words import Health, Lifecycle, Power
from plasmatui.report.conditions import Condition, Work, condition_of
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.remedies import to_fix, way_out

Step = tuple[str, str]
"""The end of an action's id, and a word for it."""
_CANCEL: Final = ("cancel", "cancel")
_POWER, _BOOT, _INSTALL = ("power", "power"), ("boot", "boot"), ("install", "install")
_IN_SERVICE: Final = (("drain", "drain"), ("update", "update"), ("rollback", "roll back"), _POWER, _BOOT)
_STEPS: Final[dict[Condition, tuple[Step, ...]]] = {
    Condition.HELD: (("answer", "answer"), _CANCEL),
    Condition.INSTALLING: (_CANCEL,),
    Condition.QUEUED: (_CANCEL,),
    Condition.WORKING: (_CANCEL,),
    Condition.DRAINED: (("undrain", "undrain"), _POWER, ("update", "update"), ("rollback", "roll back")),
    Condition.LOCKED: (("lock", "unlock"),),
    Condition.READY: (_INSTALL, _BOOT, _POWER),
    Condition.HEALTHY: _IN_SERVICE,
    Condition.WARNING: _IN_SERVICE,
}
_SAMPLE: Final = 50
"""Marked nodes that are looked at."""


def next_steps(context: Context, nodes: Sequence[str], selected: str = "") -> list[Step]:
    """Return what fits these nodes, the most likely first. `selected`: the node under the cursor."""
    steps = [step for name in nodes[:_SAMPLE] for step in _steps(context, name, context.work.get(name))]
    name = to_fix(context, selected, nodes[:_SAMPLE])
    if name and steps[:1] != [_STEPS[Condition.HELD][0]] and (way := way_out(context, name)):
        steps.insert(0, ("retry", way.partition(f" {name}")[0]))
    return list(dict(steps).items())


def _steps(context: Context, name: str, work: Work | None) -> list[Step]:
    state = context.store.state(name)
    condition = condition_of(state, work)
    steps = list(_STEPS.get(condition, (_POWER, _BOOT, _INSTALL)))
    if condition in (Condition.FAILED, Condition.BOOTING) and work is not None and not work.node.state.ended:
        steps = [_CANCEL]
    elif condition is Condition.FAILED and _is_member(context, name):
        steps = [("reprovision", "replace"), *([] if state.power.value is Power.OFF else [_IN_SERVICE[2]]), _POWER]
    return steps


def _is_member(context: Context, name: str) -> bool:
    state = context.store.state(name)
    voter = any(member.node == name for group in context.store.groups for member in group.members)
    return voter or state.lifecycle is Lifecycle.ACTIVE or state.health is not Health.UNKNOWN
