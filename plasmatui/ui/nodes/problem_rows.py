"""A problem as one line: its nodes, what is wrong with them, and the key for its next step. The box of problems and
their list both show these lines."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace
from rich.cells import cell_len

from plasmatui import units
from plasmatui.model.next_step import ByHand, Run, Wait
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.report.lost_majority import QUORUM_LOST
from plasmatui.report.problems import ListedProblem, ProblemSource
from plasmatui.ui.context import Context
from plasmatui.ui.lines import shorter, wrapped
from plasmatui.ui.nodes.remedies import label_of, step_for, step_of_problem

_SAMPLE = 8
"""Nodes of a problem from which the words for its step are taken."""
_NAMES = 18
"""Most cells of a node set. A longer one is counted."""
_DETAIL_LEAST = 12
"""Fewest cells to which a detail is cut."""
_FACT_LEAST = 5
"""The same for a fact, which only gives way to its step."""
_DAY = 86400.0
_KEY = "role-busy"
"""Not the style of a button: a click would do the step of the selected node."""


def problem_rows(context: Context, problems: Sequence[ListedProblem], width: int, spare: int = 0) -> list[TextLine]:
    """Return the lines of the box, where the key acts on the selected node.

    What does not fit stands below its problem, as far as the `spare` lines go: first the steps that would cut their
    facts, and then details.
    """
    split: dict[int, list[TextLine]] = {}
    for index, problem in enumerate(problems):
        if spare > 0 and (lines := step_below(context, problem, width)):
            split[index] = lines
            spare -= 1
    rows = []
    for index, problem in enumerate(problems):
        if index in split:
            rows += split[index]
            continue
        steps = _steps(context, problem, _keys_for(context, problem))
        head = _head(context, problem)
        row = _row(head, _detail(context, problem), steps, width)
        below = wrapped(text_line((f"   {problem.detail}", "role-muted"), hang=3), width)
        if problem.detail in row.plain or len(below) > spare:
            rows.append(row)
        else:
            rows += [_row(head, "", steps, width), *below]
            spare -= len(below)
    return rows


def step_below(context: Context, problem: ListedProblem, width: int) -> list[TextLine]:
    """Return a problem with its step on a line of its own, nothing if they fit into one."""
    head, steps = _head(context, problem), _steps(context, problem, _keys_for(context, problem))
    if not steps or _cells(head) + _cells(steps[-1]) <= width:
        return []
    return [text_line(*head, cut=True), text_line((" ", ""), *steps[0], cut=True)]


def list_rows(context: Context, key: str, width: int) -> list[TextLine]:
    """Return the lines of the list, where `key` acts on the problem under the cursor."""
    names = max((cell_len(_subject(problem)) for problem in context.problems), default=0)
    rows = []
    for problem in context.problems:
        sign, subject, fact = _head(context, problem)
        age = units.age(context.clock() - problem.finding.since) if problem.finding.since else ""
        gap = " " * (names - cell_len(_subject(problem)))
        head = [sign, subject, (f"{gap}{age:>4}  ", "role-muted"), fact]
        row = _row(head, problem.detail and f": {problem.detail}", _steps(context, problem, key), width)
        rows.append(replace(row, key=problem.key))
    return rows


def _subject(problem: ListedProblem) -> str:
    is_long = problem.nodes[1:] and len(problem.subject) > _NAMES
    return f"{len(problem.nodes)} nodes" if is_long and problem.key != QUORUM_LOST else problem.subject


def _head(context: Context, problem: ListedProblem) -> list[TextPart]:
    sign, style = problem.sign_and_style(context.glyphs)
    return [(f" {sign} ", style), (f"{_subject(problem)} ", "bold"), (problem.fact, style)]


def _detail(context: Context, problem: ListedProblem) -> str:
    if problem.detail:
        return f": {problem.detail}"
    since = problem.finding.since
    return f"  since {units.clock(since, seconds=False, zone=False)}" if since > context.clock() - _DAY else ""


def _keys_for(context: Context, problem: ListedProblem) -> str:
    """A node's key is for its worst problem, and for that node alone. Everything else needs the list."""
    key = context.keymap.first("nodes.retry")
    first = replace(problem, nodes=problem.nodes[:1])
    own = step_for(context, first.nodes)
    is_nodes_own = label_of(own, problem.nodes) == label_of(step_of_problem(context, first), problem.nodes)
    command = own.then if isinstance(own, ByHand) else own
    skips_nodes = isinstance(command, Run) and set(command.nodes) < set(problem.nodes) and problem.key != QUORUM_LOST
    return key if is_nodes_own and not skips_nodes else f"{context.keymap.first('global.problems')} then F"


def _steps(context: Context, problem: ListedProblem, keys: str) -> list[list[TextPart]]:
    """Return the ways to word a problem's step, the longest first."""
    sample = problem.nodes[:_SAMPLE]
    step = step_of_problem(context, replace(problem, nodes=sample))
    if step is None:
        return []
    if isinstance(step, Wait):
        return [[("  wait", "role-muted")]]
    if problem.source is ProblemSource.HELD_OPERATION:
        return [[(f"  {context.keymap.first('global.answer')}", _KEY), (" answer", "")]]
    short = "help" if isinstance(step, ByHand) else step.name.removeprefix("ops ")
    # The others need something else. A sample of many nodes cannot say which those are.
    is_for_some = sample == problem.nodes and set(step.nodes) < set(sample)
    long = label_of(step, () if is_for_some else problem.nodes)
    if isinstance(step, ByHand) and step.then is not None:  # without its doubt, it must not read as a recommendation
        long, short = f"check and {long}", "check"
    return [[(f"  {keys}", _KEY), (f" {label}", "")] for label in (long, short)]


def _row(head: list[TextPart], detail: str, steps: list[list[TextPart]], width: int) -> TextLine:
    """The step stands at the right end. The detail gives way to it first, and then the end of the fact."""
    step = next((each for each in steps if _cells(head) + _cells(each) <= width), steps[-1] if steps else [])
    if _cells(head[:-1]) + min(_FACT_LEAST, _cells(head[-1:])) + _cells(step) > width:
        step = []
    room = width - _cells(step)
    has_detail = room - _cells(head) >= min(cell_len(detail), _DETAIL_LEAST + 2)
    left = shorter(text_line(*head, (detail if has_detail else "", "role-muted")), room).parts
    return text_line(*left, (" " * (room - _cells(left)), ""), *step, cut=True)


def _cells(parts: Sequence[TextPart]) -> int:
    return sum(cell_len(text) for text, _ in parts)
