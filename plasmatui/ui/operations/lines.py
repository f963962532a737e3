"""Operations as text lines: a title for each, and below it its pipeline. What is selected is explained below the
list."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from plasmatui import units
from plasmatui.model.next_step import Run
from plasmatui.model.node import Finding
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.step import Phase
from plasmatui.model.words import OperationState, Severity
from plasmatui.report import glyphs, phase_table
from plasmatui.report import operation as report
from plasmatui.report.failure_cause import describe_present_position, remedy_beside_step
from plasmatui.report.fault_text import without_shown_facts
from plasmatui.report.faults import standalone_finding_lines, to_fix_line
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.report.operation import count_nodes_by_state, is_held, operation_title
from plasmatui.report.phase_table import PhaseTableRow
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.remedies import RETRY, advice_lines, step_for, step_lines
from plasmatui.ui.operations.running_bar import bar_parts
from plasmatui.ui.widgets.drawing import fit

NARROW = 100
"""Screen width in columns below which optional words are left out."""
LOG_LINES = 10
"""Lines of evidence below a failure, such as the end of a failed unit's journal."""
FEWEST_ROWS = 3
"""Rows that an operation may have before its nodes share any."""


@dataclass
class Opened:
    """Which entries the user expanded or collapsed. By default, running operations and the newest one are open."""

    newest: int = 0
    operations: dict[int, bool] = field(default_factory=dict)
    groups: dict[int, set[str]] = field(default_factory=dict)

    def set_open(self, record: OperationRecord, on: bool) -> None:
        """Expand or collapse an operation, whose nodes then share rows again. The store keeps only a few ended
        operations whole, so expanding one collapses those that were expanded before."""
        self.operations = {number: kept for number, kept in self.operations.items() if not (on and kept)}
        self.operations[record.number] = on
        self.groups.pop(record.number, None)

    def unfold(self, number: int, row: PhaseTableRow) -> None:
        """Give each node of a row its own."""
        self.groups.setdefault(number, set()).add(row.group)

    def shows(self, record: OperationRecord) -> bool:
        """Return whether the nodes of an operation are listed."""
        return self.operations.get(record.number, not record.state.ended or record.number == self.newest)

    def rows(self, operations: Mapping[int, OperationRecord], room: int) -> dict[int, list[PhaseTableRow]]:
        """Return the rows of the open operations, which share `room` lines."""
        self.newest = max(operations, default=0)
        shown = [record for record in operations.values() if self.shows(record)]
        each = max(FEWEST_ROWS, room // max(1, len(shown)) - 2)
        return {
            record.number: phase_table.group_into_rows(record.nodes, each, self.groups.get(record.number, ()))
            for record in shown
        }


def key_of(record: OperationRecord, row: PhaseTableRow | None = None) -> str:
    """Return the line key of an operation, or of one of its rows."""
    return f"{record.number}/{'' if row is None else '@' * (len(row.nodes) > 1) + row.nodes[0].node}"


def parse_key(key: str) -> tuple[int, str]:
    """Return operation number and node of a key: "" for the operation itself, "@node01" for nodes that share a line.
    The number is 0 for other keys."""
    number, _, node = key.partition("/")
    return (int(number), node) if number.isdecimal() else (0, "")


def operation_lines(
    context: Context,
    rows: Mapping[int, Sequence[PhaseTableRow]],
    chosen: tuple[PhaseTableRow, Phase | None] | None,
    width: int,
) -> list[TextLine]:
    """Return all operations: running ones, then the others, newest first. `chosen`: the cell to mark."""
    records = sorted(context.store.operations.values(), key=lambda each: (each.state.ended, -each.number))
    names = {each.number: report.node_set_of(each) for each in records}
    widths = (
        min(width // 5, max((len(operation_title(record)) for record in records), default=0)),
        min(width // 5, max(map(len, names.values()), default=0)),
    )
    lines: list[TextLine] = []
    for record in records:
        order, nodes = operation_title(record), fit(names[record.number], widths[1])
        what = (f"{order:<{widths[0]}} ", "bold"), (f"{nodes} ", "")
        if width < NARROW and not record.state.ended:  # the time left needs the room
            what = (f"{order} ", "bold"), (f"{nodes.rstrip()}  ", "")
        lines.append(_head(context, record, what, record.number in rows, width))
        if not record.state.ended and record.held:
            way_on = f"{context.keymap.first('operations.hold')}: release"
            if record.unknown:
                way_on = f"{context.keymap.first('operations.cancel')}: cancel it, to free its nodes"
            lines.append(text_line((f"   {record.held}  ({way_on})", "bold role-warning")))
        if record.number in rows:
            lines += _pipeline(context, record, rows[record.number], chosen, width)
    return lines or [text_line((" No operations yet", "bold")), *_first_orders(context)]


def _pipeline(
    context: Context,
    record: OperationRecord,
    rows: Sequence[PhaseTableRow],
    chosen: tuple[PhaseTableRow, Phase | None] | None,
    width: int,
) -> list[TextLine]:
    return phase_table.phase_table_lines(
        context.glyphs,
        record,
        rows,
        context.clock(),
        width - 1,
        key=lambda row: key_of(record, row),
        chosen=chosen,
        indent=3,
    )


def _first_orders(context: Context) -> list[TextLine]:
    """Return the keys that begin an operation."""
    keys = context.keymap
    orders = (
        ("nodes.boot", "boot nodes from the network"),
        ("nodes.install", "install them"),
        ("nodes.power", "control their power"),
        ("nodes.all", "everything else"),
    )
    lines = [text_line((f"   {keys.first(action):<3}", "bold role-write"), (text, "")) for action, text in orders]
    where = keys.first("global.nodes")
    return [text_line((f" Select nodes in view {where}, then press", "role-muted")), *lines]


def _head(context: Context, record: OperationRecord, what: Sequence[TextPart], is_open: bool, width: int) -> TextLine:
    state = OperationState.HELD if is_held(record) else record.state
    sign, role = glyphs.OPERATION_SIGNS[state]
    found, now, wide = count_nodes_by_state(record), context.clock(), width >= NARROW
    parts: list[TextPart] = [
        (f" {context.glyphs['down' if is_open else 'closed']} {record.number:>{3 if wide else 2}} ", "bold"),
        (f"{context.glyphs[sign]} {f'{state:<9} ' if wide else ''}", f"bold role-{role}"),
        *what,
        (f"{units.duration((record.end or now) - record.begin):>6}  " if wide or record.end else "", ""),
        (f"{units.clock(record.begin)}  {record.by:<8} " if width >= NARROW * 3 // 2 else "", "role-muted"),
        (f"{found.done}/{found.total} done", ""),
    ]
    for count, word, name in (
        (found.failed, "failed", "error"),
        (found.held, "held", "warning"),
        (found.cancelled, "cancelled", "muted"),
    ):
        if count:
            parts.append((f" {count} {word}", f"role-{name}"))
    if not record.state.ended:
        part, left = phase_table.progress_and_time_left(record, now)
        parts += [(" ", ""), *(bar_parts(context, part) if wide else ()), (left, "")]
    elif NARROW <= width < NARROW * 3 // 2:
        parts.append((f"  by {record.by} at {units.moment(record.begin, now)}", "role-muted"))
    if record.override or record.overridden:
        parts.append(("  guard overridden", "role-warning"))
    return text_line(*parts, key=key_of(record), cut=True)


def about_lines(context: Context, record: OperationRecord, node: NodeRecord) -> list[TextLine]:
    """Explain a node that needs the user: why it failed, what to do and the lines that show it, or what it asks."""
    if node.state is OperationState.FAILED:
        return _failure_lines(context, record, node)
    if node.question:
        key = context.keymap.first("operations.answer")
        return [
            text_line((f" {context.glyphs['warning']} {report.question_text(node)}", "bold role-warning"), hang=3),
            text_line((f"   {key}", "bold role-write"), (f" answer: {', '.join(node.answers)}", "")),
        ]
    outcome = report.outcome_parts(context.glyphs, node)
    return [text_line((" ", ""), *outcome, hang=3)] if outcome else []


def _failure_lines(context: Context, record: OperationRecord, node: NodeRecord) -> list[TextLine]:
    """An open failure has its next step, unless that is the retry which the key line offers."""
    state = context.store.state(node.node)
    is_open = any(each.number == record.number and each.row_of(node.node) for each in context.store.failed)
    step = step_for(context, (node.node,)) if is_open else None
    found = Finding(node.error or "failed", Severity.ERROR, report.failure_reason(node), "", record.begin)
    lines = standalone_finding_lines(context.glyphs, found, context.clock())
    if position := describe_present_position(node, state) if is_open else report.position_at_failure(node):
        lines.append(text_line((f"   {position}", ""), hang=3))
    if step is not None:
        rest = without_shown_facts(step, (node.error,), (record.number,))
        lines += advice_lines(rest) if isinstance(step, Run) and step.name == RETRY else step_lines(rest, key="")
    separator = f"   {context.glyphs['sep']} "
    evidence = report.further_evidence(node)[-LOG_LINES:]
    lines += (text_line((separator, "role-muted"), (line, ""), cut=True) for line in evidence)
    remedy = remedy_beside_step(state, node, record.number, record.end, step)
    return [*lines, to_fix_line(remedy)] if remedy else lines
