"""The faults of the selected node, at the top of its tab `status`."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from plasmatui.inventory.ranges import fold
from plasmatui.model.evidence import OF_QUORUM
from plasmatui.model.health import POWER_LOST
from plasmatui.model.judgement import Fault, judge
from plasmatui.model.next_step import ByHand, NextStep, Run
from plasmatui.model.node import NodeState
from plasmatui.model.parts import PartKind, Verdict
from plasmatui.model.why_off import OffReason
from plasmatui.model.words import Health, Power
from plasmatui.report.failure_cause import describe_failures_from_finding
from plasmatui.report.fault_text import build_fault_text, gives_advice, without_shown_facts
from plasmatui.report.faults import (
    explanation_lines,
    fault_headlines,
    faults_to_show,
    group_by_finding,
    non_fault_findings,
    standalone_finding_lines,
    to_fix_line,
)
from plasmatui.report.finding import with_nodes_in_remedy
from plasmatui.report.lines import TextLine, text_line
from plasmatui.report.lost_majority import QUORUM_LOSS_SYMPTOMS, QUORUM_LOST, voter_lines
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.remedies import advice_lines, evidence_lines, fix_key, step_for, step_lines

_SENTENCES = {
    "off": "The machine is off.",
    "drained": "The node is drained.",
    "in service": "The node is still serving.",
    "running": "The machine is still running.",
}


def duty_of(context: Context, name: str) -> str:
    """Return what a node does that needs a part or is partly monitored: "in service", "running", "drained" or "off".
    Return "" if that is not known, and for all other nodes."""
    state = context.store.state(name)
    verdict = judge(state).verdict
    if verdict not in (Verdict.NEEDS_PART, Verdict.UNWATCHED) or state.operation or state.runs_installer:
        return ""
    if state.power.value is Power.OFF:
        return "off"
    if state.is_drained:
        return "drained"
    known = context.store.services.get(name)
    if known is not None and any(each.status is Health.OK for each in known.services):
        return "in service"
    return "running" if state.power.value is Power.ON and verdict is Verdict.NEEDS_PART else ""


def fault_lines(
    context: Context,
    name: str,
    *,
    without: Collection[str] = (),
    whole: bool = False,
    is_low: bool = False,
    journal: Sequence[TextLine] = (),
) -> list[TextLine]:
    """Return each fault with its evidence and its step.

    Args:
        without: the ids of the boot's findings, which are shown elsewhere along with the node's step.
        whole: add the catalogue's definition and remedy, and all evidence.
        is_low: put all headlines first, so that the pane cuts off no part and no serial number.
        journal: the last log lines of the failed units.
    """
    state, glyph, now = context.store.state(name), context.glyphs, context.clock()
    own_step = step_for(context, (name,))
    shown_steps = [own_step] if without else []

    def step_once(step: NextStep | None) -> list[TextLine]:
        if step is None or step in shown_steps:
            return []
        shown_steps.append(step)
        rest = in_pane(context, name, step)
        return step_lines(rest, fix_key(context, name)) if step == own_step else advice_lines(rest)

    majority = next((each for each in context.problems[:1] if each.key == QUORUM_LOST and name in each.nodes), None)
    if majority is not None and not whole:
        without = {*without, *QUORUM_LOSS_SYMPTOMS}
    groups = group_by_finding([fault for fault in faults_to_show(state) if fault.finding.id not in without])
    of_journal = next((faults for faults in reversed(groups) if _is_of_units(faults[0])), None)
    blocks: list[tuple[list[TextLine], list[TextLine]]] = []
    for faults in groups:
        finding = with_nodes_in_remedy(faults[0].finding, name)
        step = context.situation.next_step(name, finding.id) if own_step is not None else None
        body = explanation_lines(glyph, finding, now, whole=True) if whole else detail_lines(state, faults, now, step)
        if faults is of_journal:
            body += journal
        body += aftermath_lines(context, name, finding.id)
        if not blocks and (duty := duty_of(context, name)):
            body.append(text_line((f"   {_SENTENCES[duty]}", "")))
        is_step_of_voters_fault = finding.id in OF_QUORUM and _is_only_for(name, step)
        if majority is None and not is_step_of_voters_fault:
            body += step_once(step)
        blocks.append((fault_headlines(glyph, state, faults, now), body))
    if majority is not None and not whole:
        head = text_line((f" {glyph['error']} {majority.state}  ", "bold role-error"), (majority.subject, ""))
        blocks.append(([head, *voter_lines(majority, context.store.states), *step_once(own_step)], []))
    elif groups:
        blocks.append(([], step_once(own_step)))
    for faults in group_by_finding(judge(state).silenced):
        body = explanation_lines(glyph, with_nodes_in_remedy(faults[0].finding, name), now, whole=True) if whole else []
        blocks.append((fault_headlines(glyph, state, faults, now), body))
    if is_low:
        lines = [line for head, _ in blocks for line in head] + [line for _, body in blocks for line in body]
    else:
        lines = [line for head, body in blocks for line in (*head, *body)]
    for finding in non_fault_findings(state):
        if finding.id not in without:
            lines += standalone_finding_lines(glyph, with_nodes_in_remedy(finding, name), now, whole=whole)
    return lines


def _is_only_for(name: str, step: NextStep | None) -> bool:
    return isinstance(step, ByHand | Run) and step.nodes == (name,)


def _is_of_units(fault: Fault) -> bool:
    return fault.part is not None and fault.part.kind in (PartKind.UNIT, PartKind.SERVICE)


def in_pane(context: Context, name: str, step: NextStep) -> NextStep:
    """Return a step without what the node's pane shows anyway."""
    if isinstance(step, Run) and name not in step.nodes:  # that of a missing voter, which has its own line
        return without_shown_facts(step, (step.basis.finding,))
    if isinstance(step, ByHand) and name not in step.nodes:
        return step
    rows = {each.number: row for each in context.store.failed if (row := each.row_of(name)) is not None}
    findings = (
        *(each.id for each in context.store.state(name).findings),
        *(row.machine_fault for row in rows.values()),
    )
    return without_shown_facts(step, findings, rows)


def detail_lines(state: NodeState, faults: Sequence[Fault], now: float, step: NextStep | None) -> list[TextLine]:
    """Return what stands between the headline of a finding and its `step`."""
    text = build_fault_text(state, faults, now)
    lines = [text_line((f"   {text.cause}", ""), hang=3)] if text.cause else []
    lines += evidence_lines(text.evidence, cut=faults[0].part is None)
    if text.remedy and not gives_advice(step):
        lines.append(to_fix_line(text.remedy.replace("NODE", state.name)))
    return lines


def aftermath_lines(context: Context, name: str, finding: str) -> list[TextLine]:
    """Return what became of the operations that a node's finding has made fail."""
    texts = describe_failures_from_finding(context.store.state(name), context.store.failed, finding)
    return [text_line((f"   {text}", ""), hang=3) for text in texts]


def dialog_lines(context: Context, step: ByHand | Run) -> tuple[TextLine, ...]:
    """Return the fault for the dialog of a step's command. The plan adds its own warnings, and the dialog of a retry
    says why the operation has failed."""
    command = step.then if isinstance(step, ByHand) else step
    fact = step.fact if isinstance(step, ByHand) else step.why
    evidence = step.basis.evidence
    if command is not None and command.retry_of and command.retry_of == step.basis.operation:
        fact, evidence = "", ()
    elif step.basis.finding:
        state = context.store.state(step.nodes[0])
        if faults := [each for each in judge(state).faults if each.finding.id == step.basis.finding]:
            text = build_fault_text(state, faults, context.clock())
            fact = f"{fold(step.nodes)}: {text.fact}" if step.basis.is_same_fact else fact
            evidence = evidence if evidence and len(step.nodes) > 1 else text.details
    lines = [text_line((fact, "bold role-error"), hang=2)] if fact else []
    lines += evidence_lines(evidence)
    if step.basis.position:
        lines.append(text_line((f"   {step.basis.position}", ""), hang=3))
    if len(step.nodes) == 1 and not (command is not None and command.retry_of):
        lines += aftermath_lines(context, step.nodes[0], step.basis.finding)
    if advice := " ".join((*step.notes, step.what)).strip() if isinstance(step, ByHand) else step.remedy:
        lines.append(text_line((advice, "bold role-warning"), hang=2))
    return tuple(lines)


def off_reasons_shown_by(context: Context, step: ByHand) -> frozenset[OffReason]:
    """Return the reasons for a machine being off that `dialog_lines` shows as its fault."""
    if step.basis.finding != POWER_LOST or not step.basis.is_same_fact:
        return frozenset()
    why_off = context.store.state(step.nodes[0]).why_off
    return frozenset() if why_off is None else frozenset(why_off.reasons)


def shows_step(context: Context, name: str, without: Collection[str]) -> bool:
    """Whether `fault_lines` has the node's next step."""
    return any(fault.finding.id not in without for fault in faults_to_show(context.store.state(name)))
