"""Shows the next steps below a command's result, and in its JSON."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any, Final

from plasmatui.cli.hints import pasteable
from plasmatui.cli.output import clean, note
from plasmatui.cli.sets import fold
from plasmatui.model.next_step import ByHand, NextStep, Run, Wait
from plasmatui.model.node import Finding
from plasmatui.report.failure_cause import describe_failures_from_finding, describe_present_position, without_told_facts
from plasmatui.report.fault_text import build_fault_text, fact_with_evidence, without_shown_facts
from plasmatui.report.faults import faults_to_show
from plasmatui.report.lost_majority import QUORUM_LOST, list_site_problems
from plasmatui.report.next_step_text import command_line_of, describe_next_step, next_step_json
from plasmatui.report.next_steps import NextStepAdvisor
from plasmatui.report.problems import ListedProblem, ProblemSource

MOST_SHOWN: Final = 8


def print_next_steps(
    situation: NextStepAdvisor, nodes: Iterable[str], findings: Collection[str] = (), operations: Collection[int] = ()
) -> None:
    """They go to standard error, so that a script which reads the result gets no new lines."""
    _print(next_step_lines(situation, nodes, findings, operations))


def next_step_lines(
    situation: NextStepAdvisor, nodes: Iterable[str], findings: Collection[str] = (), operations: Collection[int] = ()
) -> list[str]:
    """Return the steps for `nodes`, without the `findings` and `operations` that the command has already explained."""
    steps = situation.next_steps(nodes)
    lines = []
    for step in steps:
        rest = without_shown_facts(step, findings, operations)
        needs_subject = rest is not step and len(steps) > 1
        subject = f"{fold(step.nodes)}: " if needs_subject and not isinstance(step, Wait) else ""
        lines.append(subject + describe_next_step(rest))
    return _first_with_label(lines)


def print_problems(situation: NextStepAdvisor, nodes: Iterable[str], quoted: Collection[str] = ()) -> None:
    """As `print_next_steps`, each with the worst problem of its nodes, and in the order of the screen's list.
    `quoted`: the ids of the findings whose evidence the command has already printed."""
    waiting = dict.fromkeys(nodes)
    running = situation.running_operations.values()
    lines = []
    for problem in list_site_problems(
        situation.state_by_node, situation.raft_groups, running, situation.failed_operations, (), situation.now
    ):
        own = [name for name in problem.nodes if name in waiting]
        lines += [_line(situation, problem, own, step, quoted) for step in situation.next_steps(own)]
        for name in own:
            del waiting[name]
    _print(_first_with_label([*lines, *map(describe_next_step, situation.next_steps(waiting))]))


def _line(
    situation: NextStepAdvisor, problem: ListedProblem, nodes: list[str], step: NextStep, quoted: Collection[str]
) -> str:
    subject = problem.subject
    stopped: list[str] = []
    evidence: tuple[str, ...] = (problem.detail,) if problem.detail else ()
    if problem.source is ProblemSource.NODE and problem.key != QUORUM_LOST:
        concerned = () if isinstance(step, Wait) else step.nodes
        nodes = [name for name in nodes if name in concerned] or nodes
        subject = fold(nodes)
        state = situation.state_by_node[nodes[0]]
        faults = [each for each in faults_to_show(state) if each.finding.id == problem.finding.id]
        if faults and len(nodes) == 1:
            evidence = build_fault_text(state, faults, situation.now).details
        if len(nodes) == 1:
            stopped = describe_failures_from_finding(state, situation.failed_operations, problem.finding.id)
    # Only the line of a single node says what has become of its operations.
    failed = situation.failed_operations if len(nodes) == 1 else ()
    rest = without_told_facts(step, situation.state_by_node[nodes[0]], failed, (problem.finding.id,), problem.operation)
    if problem.operation and not isinstance(step, Wait):
        concerned = tuple(name for name in nodes if name in step.nodes) or tuple(nodes)
        stopped = _positions(situation, problem.operation, concerned)
        if problem.source is ProblemSource.FAILED_OPERATION and isinstance(step, ByHand):
            subject = fold(concerned)  # its other nodes may have failed for another cause
    is_quoted_by_step = isinstance(step, ByHand) and step.basis.operation == problem.operation
    if isinstance(step, ByHand) and is_quoted_by_step and rest is not step and (problem.operation or not evidence):
        evidence = step.basis.evidence or evidence
    if problem.source is ProblemSource.NODE and problem.finding.id in quoted:
        evidence = ()
    return " ".join((fact_with_evidence(f"{subject}: {problem.fact}.", evidence), *stopped, describe_next_step(rest)))


def _positions(situation: NextStepAdvisor, number: int, nodes: Collection[str]) -> list[str]:
    """Return where a failed operation has left `nodes`, if that is the same for all of them."""
    rows = (row for each in situation.failed_operations if each.number == number for row in each.nodes)
    own = (row for row in rows if row.node in nodes)
    texts = {describe_present_position(row, situation.state_by_node[row.node]) for row in own}
    return list(filter(None, texts)) if len(texts) == 1 else []


def _first_with_label(steps: list[str]) -> list[str]:
    lines = [f"Next: {clean(step)}" for step in steps[:MOST_SHOWN]]
    if len(steps) > MOST_SHOWN:
        lines.append(f"{MOST_SHOWN} of {len(steps)} steps are shown. `plasmatui nodes --json` lists all.")
    return lines


def _print(lines: list[str]) -> None:
    for line in lines:
        note(line)


def remedy_with_step(situation: NextStepAdvisor, node: str, finding: Finding) -> str:
    """Programs that pass a finding's `remedy` on to a person rely on it to name the command that helps."""
    step = situation.next_step(node, finding.id)
    if not isinstance(step, Run):
        return finding.remedy
    return f"{finding.remedy} Next: run `{pasteable(command_line_of(step))}`."


def with_next_steps(document: dict[str, Any], situation: NextStepAdvisor) -> dict[str, Any]:
    """Add `next_step` to each entry of `nodes`, and `next_steps` for all of them together."""
    nodes = {
        name: {**entry, "next_step": next_step_json(situation.next_step(name), pasteable)}
        for name, entry in document["nodes"].items()
    }
    steps = [next_step_json(step, pasteable) for step in situation.next_steps(nodes)]
    return {**document, "nodes": nodes, "next_steps": steps}
