"""The next step on the screen: `F` does it, and the key line, the node's pane and the list of problems name it.
`report/next_steps.py` chooses it."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from msgspec.structs import replace

from plasmatui import units
from plasmatui.inventory.ranges import fold
from plasmatui.model.next_step import ByHand, NextStep, Run, Wait
from plasmatui.model.repairs import START_UNITS
from plasmatui.model.retries import can_start_anew
from plasmatui.report.fault_text import shorten_evidence
from plasmatui.report.lines import TextLine, text_line
from plasmatui.report.lost_majority import QUORUM_LOST
from plasmatui.report.merged_steps import merge_steps
from plasmatui.report.next_steps import RESCUE as RESCUE  # released under this module
from plasmatui.report.operation_next_steps import command_step
from plasmatui.report.problems import ListedProblem, ProblemSource
from plasmatui.ui.context import Context

RETRY = "ops retry"
RELEASE = "ops release"


def step_for(context: Context, nodes: Sequence[str]) -> NextStep | None:
    """Return what `F` does for a selection: the step of the node under the cursor, else the one that helps most. A
    command takes all nodes that need the same."""
    if context.store.past is not None:
        return None
    cursor_first = sorted(nodes, key=lambda name: name != context.current)
    steps = list(map(context.situation.next_step, cursor_first))
    has_own_step = context.current in nodes and steps[0] is not None
    return _narrowed(context, _most_helpful(merge_steps(steps), prefers_first=has_own_step), nodes)


def _most_helpful(steps: Sequence[NextStep], *, prefers_first: bool = False) -> NextStep | None:
    """A node that is only waited for does not hold up the others."""
    if prefers_first and steps and not isinstance(steps[0], Wait):
        return steps[0]
    return max(steps, key=_benefit, default=None)


def _narrowed(context: Context, step: NextStep | None, selection: Collection[str]) -> NextStep | None:
    """Return a command without its nodes that are not selected. It keeps them if it has no others, or if it is a retry
    that goes on where its operation has stopped."""
    if isinstance(step, ByHand) and step.then is not None and step.then.name == RETRY:
        return replace(step, then=_narrowed_command(context, step.then, selection))
    return _narrowed_command(context, step, selection) if isinstance(step, Run) else step


def _narrowed_command(context: Context, step: Run, selection: Collection[str]) -> Run:
    selected = tuple(filter(set(selection).__contains__, step.nodes))
    if not selected or selected == step.nodes:
        return step
    if step.name == RETRY:
        record = context.store.operations.get(int(step.options[0]))
        if record is None or not can_start_anew(record):
            return step
    return replace(step, nodes=selected, node_set=fold(selected))


def step_of_problem(context: Context, problem: ListedProblem) -> NextStep | None:
    """Return what `F` does for an entry of the list. A retry leaves out the nodes that have entries of their own."""
    situation = context.situation
    if context.store.past is not None:
        return None
    if problem.source is ProblemSource.FAILED_OPERATION:
        return _narrowed(
            context, next(iter(situation.next_steps(problem.nodes)), None), _with_unstarted(context, problem)
        )
    if problem.operation:
        return situation.step_after_operation(problem.operation)
    if problem.source is not ProblemSource.NODE:
        return None
    if problem.key == QUORUM_LOST:
        return _most_helpful(situation.next_steps(problem.nodes), prefers_first=True)
    step = _most_helpful(merge_steps(situation.next_step(name, problem.finding.id) for name in problem.nodes))
    return _narrowed(context, step, problem.nodes)


def _with_unstarted(context: Context, problem: ListedProblem) -> tuple[str, ...]:
    failures = (each for each in context.store.failed if each.number == problem.operation)
    return (*problem.nodes, *(node for each in failures for node in each.not_begun))


def _benefit(step: NextStep) -> tuple[bool, int]:
    """A command comes before work by hand, and then the step for more nodes. So one machine that has overheated does
    not stand in the way of a rack that has lost its mains."""
    return isinstance(step, Run), 0 if isinstance(step, Wait) else len(step.nodes)


def offered(step: ByHand) -> Run | None:
    """Return the command for afterwards. Its dialog shows what to check first. It has no override of a guard, since
    the dialog asks for that by itself."""
    then = step.then
    if then is None or then.order is None:
        return then
    return replace(then, options=command_step(then.order, "").options)


def label_of(step: NextStep | None, obvious: Collection[str] = ()) -> str:
    """Return what `F` would do in a few words, "" if nothing. `obvious`: nodes that need not be named."""
    if isinstance(step, ByHand):
        return "how to fix it" if (offer := offered(step)) is None else label_of(offer, obvious)
    if not isinstance(step, Run):
        return ""
    if step.name == RETRY:
        return "retry" if set(step.nodes) <= set(obvious) else f"retry {fold(step.nodes)}"
    if step.order == START_UNITS:
        return "start units" if set(step.nodes) <= set(obvious) else f"start units on {fold(step.nodes)}"
    if step.nodes and set(step.nodes) <= set(obvious):
        return " ".join((step.name, *step.options))
    return step.line


def evidence_lines(evidence: Sequence[str], *, cut: bool = False) -> list[TextLine]:
    return [text_line((f"   {line}", ""), hang=5, cut=cut) for line in shorten_evidence(evidence)]


def step_lines(step: NextStep | None, key: str) -> list[TextLine]:
    """Return a step below its fault. `key`: what does it, "" if no key does now."""
    if step is None:
        return []
    lines = advice_lines(step)
    command = step.then if isinstance(step, ByHand) else step
    if key and not isinstance(step, Wait):
        lines.append(text_line((f"   {key}", "bold role-busy"), (f" {label_of(step)}", "bold"), hang=5))
    elif isinstance(command, Run):
        lines.append(text_line((f"   `:{command.line}`", "bold"), hang=5))
    return lines


def advice_lines(step: NextStep) -> list[TextLine]:
    """Return what a step says, apart from its command."""
    if isinstance(step, Run):
        return [*_paragraph((step.why,), ""), *evidence_lines(step.basis.evidence), *_paragraph((step.remedy,), "bold")]
    if isinstance(step, Wait):
        until = f" Wait until {units.clock(step.until, zone=False)} at the latest." if step.until else ""
        return _paragraph((step.why + until,), "bold")
    return [
        *_paragraph((step.fact,), ""),
        *evidence_lines(step.basis.evidence),
        *_paragraph((step.basis.position, *step.notes), ""),
        *_paragraph((step.what, *step.hazards), "bold"),
    ]


def _paragraph(sentences: Sequence[str], style: str) -> list[TextLine]:
    text = " ".join(filter(None, sentences))
    return [text_line((f"   {text}", style), hang=3)] if text else []


def fix_key(context: Context, node: str) -> str:
    """Return the key that does a node's step, "" while only other nodes are marked."""
    return context.keymap.first("nodes.retry") if node in context.targets() else ""
