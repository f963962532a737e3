"""The first page of an operation's dialog: why, what will happen, and what is at risk. All else is behind a key."""

from __future__ import annotations

from msgspec.structs import replace

from plasmatui.model.operation import NodePlan, Plan, RecoverOrder
from plasmatui.model.order import traits_of
from plasmatui.model.why_off import OffReason
from plasmatui.model.words import without_node
from plasmatui.report import plan_details
from plasmatui.report.conditions import URGENT_CONDITIONS
from plasmatui.report.lines import TextLine, text_line
from plasmatui.report.node_summary import node_status
from plasmatui.report.plan_summary import plan_summary_lines
from plasmatui.ui.context import Context


def summary_page(context: Context, plan: Plan, details_key: str) -> list[TextLine]:
    plan = replace(plan, nodes=tuple(_without_shown_warning(node, context.shown_off_reasons) for node in plan.nodes))
    has_many_notes = traits_of(plan.order).has_many_notes
    lines = plan_summary_lines(context.glyphs, plan, node_notes=not has_many_notes)
    taking = [node for node in plan.nodes if not node.skipped]
    if isinstance(plan.order, RecoverOrder) and taking:
        method = "Nothing will be rebooted."
        if plan.order.reboots:
            method = "It will try the gentlest repair first, and may go as far as a rollback. Nothing will be erased."
        why = [] if context.fault else _why_recover(context, plan)
        lines[1:1] = [*why, text_line((method, ""), hang=2)]
    if has_many_notes:
        hazards = [(node.node, text) for node in taking for text in node.hazards]
        lines += (
            text_line(*row, hang=2) for row in plan_details.rows_by_similar_text(hazards, "role-warning", len(taking))
        )
    notes = {without_node(note, node.node) for node in taking for note in node.notes if note not in node.hazards}
    if has_many_notes and notes:
        count = "1 note" if len(notes) == 1 else f"{len(notes)} notes"
        lines.append(text_line((details_key, "bold role-busy"), (f" shows {count}.", "role-warning")))
    return lines


def _without_shown_warning(node: NodePlan, shown: frozenset[OffReason]) -> NodePlan:
    """The warning stays if the plan has found a reason that the dialog does not show yet."""
    warning = node.unsafe_start
    if warning is None or not shown.issuperset(warning.reasons):
        return node
    return replace(node, notes=tuple(note for note in node.notes if note != warning.note))


def _why_recover(context: Context, plan: Plan) -> list[TextLine]:
    faults = []
    for node in plan.nodes:
        told = node_status(context.store.state(node.node), context.glyphs, context.clock())
        if told.condition in URGENT_CONDITIONS and not node.skipped:
            faults.append((node.node, f"{told.word} {told.time}".rstrip()))
    return [
        text_line(("Why: ", ""), *row, hang=2)
        for row in plan_details.rows_by_similar_text(faults, "role-error", len(plan.nodes))
    ]


def refusal_sentence(plan: Plan) -> str:
    """Return why a guard refuses the plan. The details have the rest."""
    if not plan.verdict.refused:
        return plan.refused
    refusal = plan.verdict.refused[min(plan.verdict.refused)]
    return refusal.summary or refusal.reason
