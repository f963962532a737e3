"""The result of a check, and how the results of many nodes are combined."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from plasmatui.inventory.ranges import fold
from plasmatui.model.checks import CheckState
from plasmatui.model.messages import group_messages
from plasmatui.model.words import without_node
from plasmatui.text import clean_line

OK, WARNING, FAILED = CheckState.OK, CheckState.WARNING, CheckState.FAILED
UNKNOWN, SKIPPED = CheckState.UNKNOWN, CheckState.SKIPPED

_ORDER: Final = (FAILED, UNKNOWN, WARNING, OK, SKIPPED)
_MOST: Final = 6
"""Maximum number of different findings that one line lists."""
_LONGEST: Final = 800


@dataclass(frozen=True)
class Found:
    """The result of a check, with the fields of `model.checks.CheckAnswer`. `nodes` may also list other subjects."""

    state: CheckState
    reason: str = ""
    fix: str = ""
    nodes: tuple[str, ...] = ()


def skipped(why: str) -> Found:
    """Return the result of a check that has nothing to check."""
    return Found(SKIPPED, why)


def together(found: Mapping[str, Found], well: str, nothing: str) -> Found:
    """Combine the findings of several subjects (nodes, files). The worst one counts, and equal ones are listed once.

    Args:
        found: findings by subject. Reasons that differ only in the name of their subject are combined.
        well: message if all are ok, with `{}` for their number.
        nothing: why there is nothing to check, if there is no subject or all were skipped.
    """
    looked = {name: each for name, each in found.items() if each.state is not SKIPPED}
    if not looked:
        reasons = dict.fromkeys(each.reason for each in found.values() if each.reason)
        return skipped("; ".join(list(reasons)[:3]) or nothing)
    wrong = {
        name: replace(each, reason=without_node(each.reason, name))
        for name, each in looked.items()
        if each.state is not OK
    }
    if not wrong:
        return Found(OK, well.format(len(looked)))
    groups = [
        group
        for state in _ORDER
        for group in group_messages((name, each.reason) for name, each in wrong.items() if each.state is state)
    ]
    parts = [f"{fold(group.nodes)}: {group.text}" for group in groups]
    more = f"; and {len(parts) - _MOST} more" if len(parts) > _MOST else ""
    first = groups[0].nodes[0]
    fix = wrong[first].fix or next((each.fix for each in wrong.values() if each.fix), "")
    return Found(wrong[first].state, clean_line("; ".join(parts[:_MOST]) + more, _LONGEST), fix, tuple(wrong))
