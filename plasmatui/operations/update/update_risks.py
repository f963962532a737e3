"""Keeps an update from deploying an older system, or one that the node has rejected, unless a person wants that."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from plasmatui.model.nixos_version import NixosVersion, downgrade_warning, parse_version
from plasmatui.model.operation import NodePlan, UpdateOrder
from plasmatui.model.orders.update import UpdateRisk
from plasmatui.model.system import Mark
from plasmatui.operations.runner.errors import ANSWER_CONTINUE, ANSWER_STOP, STOP_CHOICE, NodeFailedError, as_sentence
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import SiteAccess
from plasmatui.operations.update.boot_state import BootState
from plasmatui.operations.update.known_generations import load_known_generations

REJECTED_BEFORE_TEXT: Final = "this same system has failed here before, and was rejected"


def running_version(node: str, site: SiteAccess) -> NixosVersion | None:
    system = site.state(node).facts.system
    return None if system is None else parse_version(system.version)


def with_risks_shown(order: UpdateOrder, plans: Sequence[NodePlan]) -> UpdateOrder:
    """Return the order with the risks that its plan names. Confirming the plan accepts only those."""
    return replace(
        order,
        downgraded=tuple(plan.node for plan in plans if plan.consequences.downgrade),
        rejected=tuple(plan.node for plan in plans if plan.consequences.was_rejected),
    )


async def require_risks_accepted(work: NodeWork, order: UpdateOrder, system: str, state: BootState | None) -> None:
    """Skip the node if its new `system` has a risk that nobody has accepted. The other nodes continue.

    Without `state`, the engine's own record of the node is used.

    Raises:
        NodeFailedError: "refused".
    """
    risks = _find_risks(work, system, state)
    shown = {UpdateRisk.DOWNGRADE: order.downgraded, UpdateRisk.REJECTED: order.rejected}
    unaccepted = [
        risk
        for risk in risks
        if not work.is_check_overridden(risk) and (work.unattended or work.node not in shown[risk])
    ]
    if not unaccepted:
        return
    text = f"{work.node}: {'; '.join(risks[risk] for risk in unaccepted)}"
    if not work.unattended:
        answers = {ANSWER_CONTINUE: "deploy it anyway", **STOP_CHOICE}
        if await work.ask_operator(as_sentence(text), answers, undisturbed=True) != ANSWER_STOP:
            return
    work.update_record(wave=0)
    work.turns.mark_exempt(work.node)
    options = " ".join(f"--override {risk}" for risk in unaccepted)
    raise NodeFailedError("refused", text, remedy=f"Correct the flake, or add `{options}` to deploy it anyway.")


def _find_risks(work: NodeWork, system: str, state: BootState | None) -> dict[UpdateRisk, str]:
    if state is None:
        old = running_version(work.node, work.site)
        mark = load_known_generations(work.node, work.site.memory).marks.get(system)
    else:
        old, mark = parse_version(state.facts.version), state.new_system_mark
    risks = {}
    if mark is Mark.REJECTED:
        risks[UpdateRisk.REJECTED] = REJECTED_BEFORE_TEXT
    if downgrade_warning(old, new := parse_version(system)):
        risks[UpdateRisk.DOWNGRADE] = f"its new system is a downgrade, from NixOS {old} to {new}"
    return risks
