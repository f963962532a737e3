"""Operations as text lines: a title for each, its nodes with problems first, their steps and questions. The selected
node is explained below the list."""

from __future__ import annotations

from dataclasses import dataclass, field

from plasmatui import units
from plasmatui.inventory.nodesets import fold
from plasmatui.model.node import Finding
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.words import OperationState, Severity, Stage
from plasmatui.report import glyphs
from plasmatui.report import operation as report
from plasmatui.report.finding import finding_lines
from plasmatui.report.lines import Part, TextLine, text_line
from plasmatui.report.operation import asks, counts, node_set, order_text, running_step
from plasmatui.ui.context import Context
from plasmatui.ui.operations.jobs import bar_parts, step_parts
from plasmatui.ui.operations.progress import fraction, node_fraction, usual_length, usual_part
from plasmatui.ui.widgets.drawing import fit

_URGENCY = {
    OperationState.HELD: 0,
    OperationState.FAILED: 1,
    OperationState.RUNNING: 2,
    OperationState.WAITING: 3,
    OperationState.PLANNED: 3,
    OperationState.CANCELLED: 4,
    OperationState.DONE: 5,
}
FOLDED = frozenset((OperationState.WAITING, OperationState.CANCELLED, OperationState.DONE, OperationState.FAILED))
"""Several nodes in one of these states share a line."""

NARROW = 100
"""Screen width in columns below which optional words are left out."""


@dataclass
class Opened:
    """Which entries the user expanded or collapsed. By default, nodes are shown for running operations and for the
    newest one if it failed, and steps if there is only one node."""

    newest: int = 0

    operations: set[int] = field(default_factory=set)
    nodes: set[tuple[int, str]] = field(default_factory=set)
    groups: set[tuple[int, str]] = field(default_factory=set)

    def toggle(self, number: int, name: str) -> None:
        """Expand or collapse an operation, a group (its name begins with @) or a node."""
        if not name:
            self.operations ^= {number}
        elif name.startswith("@"):
            self.groups ^= {(number, name)}
        else:
            self.nodes ^= {(number, name)}

    def open(self, record: OperationRecord, name: str) -> None:
        """Expand what contains a node, so that it has its own line."""
        if not self.shows(record):
            self.operations ^= {record.number}
        self.groups |= {(record.number, group_of(node)) for node in record.nodes if node.node == name}

    def shows(self, record: OperationRecord) -> bool:
        """Return whether the nodes of an operation are listed."""
        by_itself = not record.state.ended or (record.number == self.newest and counts(record).failed > 0)
        return by_itself != (record.number in self.operations)

    def shows_steps(self, record: OperationRecord, node: NodeRecord) -> bool:
        """Return whether the steps of a node are listed."""
        return ((record.number, node.node) in self.nodes) != (len(record.nodes) == 1)


def group_of(node: NodeRecord) -> str:
    """Return the name of the group that a node shares a line with: the same state, and the same error."""
    return f"@{node.state} {node.error}" if node.state is OperationState.FAILED else f"@{node.state}"


def key_of(record: OperationRecord, node: str = "") -> str:
    """Return the line key of an operation, or of one of its nodes."""
    return f"{record.number}/{node}"


def parse_key(key: str) -> tuple[int, str]:
    """Return operation number and node of a key: "" for the operation itself, "@done" for nodes that share a line.
    The number is 0 for other keys."""
    number, _, node = key.partition("/")
    return (int(number), node) if number.isdigit() else (0, "")


def operation_lines(context: Context, opened: Opened, width: int) -> list[TextLine]:
    """Return all operations: running ones, then the others, newest first."""
    lines: list[TextLine] = []
    records = context.store.operations.values()
    widths = (
        min(width // 5, max((len(order_text(record)) for record in records), default=0)),
        min(width // 5, max((len(node_set(record)) for record in records), default=0)),
    )
    opened.newest = max(context.store.operations, default=0)
    for record in sorted(context.store.operations.values(), key=lambda each: (each.state.ended, -each.number)):
        lines.append(_head(context, record, opened.shows(record), width, widths))
        if not record.state.ended and record.held:
            way_on = f"{context.keymap.first('operations.hold')}: continue"
            if record.unknown:
                way_on = f"{context.keymap.first('operations.cancel')}: release its nodes"
            why = record.held if record.held.startswith("held") else f"held: {record.held}"
            lines.append(_indented(4, f"{why}  ({way_on})", "bold role-warning"))
        if opened.shows(record):
            lines += _nodes(context, record, opened, width)
    if lines:
        return lines
    return [text_line((" No operations yet", "bold")), *_first_orders(context)]


def _first_orders(context: Context) -> list[TextLine]:
    """Return the keys that begin an operation."""
    keys = context.keymap
    orders = (
        ("nodes.boot", "boot nodes from the network"),
        ("nodes.install", "install them"),
        ("nodes.power", "switch their power"),
        ("nodes.all", "everything else"),
    )
    lines = [text_line((f"   {keys.first(action):<3}", "bold role-write"), (text, "")) for action, text in orders]
    where = keys.first("global.nodes")
    return [text_line((f" Choose nodes in view {where}, then press", "role-muted")), *lines]


def _head(context: Context, record: OperationRecord, is_open: bool, width: int, widths: tuple[int, int]) -> TextLine:
    """`widths`: of the columns of order and nodes."""
    sign, role = glyphs.OPERATION[_state(record)]
    found, now = counts(record), context.clock()
    names = node_set(record)
    parts: list[Part] = [
        (f" {context.glyphs['down' if is_open else 'closed']} {record.number:>4} ", "bold"),
        (f"{context.glyphs[sign]} {_state(record):<9} ", f"bold role-{role}"),
        (f"{order_text(record):<{widths[0]}} ", "bold"),
        (f"{fit(names, widths[1])}  ", ""),
    ]
    parts.append((f"{units.duration((record.end or now) - record.begin):>6}  ", ""))
    if width >= NARROW:
        parts.append((f"{units.clock(record.begin)}  {record.by:<8} ", "role-muted"))
    if not record.state.ended:
        parts += bar_parts(context, fraction(context.store, record, now), bar=width >= NARROW)
    parts.append((f"{found.done}/{found.total} done", ""))
    for count, word, name in (
        (found.failed, "failed", "error"),
        (found.held, "held", "warning"),
        (found.cancelled, "cancelled", "muted"),
    ):
        if count:
            parts.append((f" {count} {word}", f"role-{name}"))
    usual = usual_length(context.store, record)
    if usual:
        parts.append((f"  usual {units.duration(usual)}", "role-muted"))
    if record.override:
        parts.append(("  guard overridden", "role-warning"))
    return text_line(*parts, key=key_of(record))


def _state(record: OperationRecord) -> OperationState:
    held = not record.state.ended and (record.held or any(asks(node) for node in record.nodes))
    return OperationState.HELD if held else record.state


def _nodes(context: Context, record: OperationRecord, opened: Opened, width: int) -> list[TextLine]:
    """Return the nodes, those with problems first. Equal ones share a line."""
    found: list[tuple[int, list[TextLine]]] = []
    folded: dict[tuple[str, str], list[NodeRecord]] = {}
    for node in record.nodes:
        apart = opened.shows_steps(record, node) or (record.number, group_of(node)) in opened.groups
        if node.state in FOLDED and not apart:
            told = report.reason(node).replace(node.node, "NODE") or report.change(context.glyphs, node)
            folded.setdefault((group_of(node), told), []).append(node)
        else:
            lines = _node(context, record, node, opened.shows_steps(record, node), width)
            found.append((_URGENCY[node.state], lines))
    for (group, told), nodes in folded.items():
        state, error = nodes[0].state, nodes[0].error
        if len(nodes) == 1:
            found.append((_URGENCY[state], _node(context, record, nodes[0], False, width)))
            continue
        sign, role = glyphs.OPERATION[state]
        parts = [
            (f"      {context.glyphs[sign]} {state:<9} ", f"role-{role}"),
            (f"{fold([node.node for node in nodes])}", "bold"),
            (f"  {len(nodes)} nodes  ", "role-muted"),
            (f"{error}: " if error and error != state else "", "bold role-error"),
            (told, ""),
        ]
        found.append((_URGENCY[state], [text_line(*parts, key=key_of(record, group), cut=True)]))
    return [line for _, lines in sorted(found, key=lambda each: each[0]) for line in lines]


def _node(context: Context, record: OperationRecord, node: NodeRecord, is_open: bool, width: int) -> list[TextLine]:
    sign, role = glyphs.OPERATION[node.state]
    parts: list[Part] = [
        (f"      {context.glyphs[sign]} {node.state:<9} ", f"role-{role}"),
        (f"{node.node:<12} ", "bold"),
    ]
    if node.state is OperationState.RUNNING:
        part = node_fraction(node, context.clock(), usual_part(context.store, record))
        parts += [*bar_parts(context, part), *step_parts(context, node)]
        if (
            not is_open
            and (step := running_step(node)) is not None
            and step.progress
            and not step.progress.startswith(tuple(Stage))
        ):
            parts.append((f"  {report.activity(step)}", "role-muted"))
    elif node.state is OperationState.FAILED:
        parts += [(f"{node.error or 'failed'}: ", "bold role-error"), (report.reason(node), "")]
    else:
        parts += report.outcome(context.glyphs, node)
    lines = [text_line(*parts, key=key_of(record, node.node), cut=True)]
    if node.question:
        lines.append(_indented(8, report.question(node), "bold role-warning"))
        key = context.keymap.first("operations.answer")
        lines.append(_indented(8, f"{key}: answer ({', '.join(node.answers)})", "role-busy"))
    if is_open:
        lines += report.steps(context.glyphs, context.clock(), node, 8, short=width < NARROW)
    return lines


def about_lines(context: Context, record: OperationRecord, node: NodeRecord, *, brief: bool = False) -> list[TextLine]:
    """Explain the selected node: why it failed, what to do and the log lines that show it, or what it does now.
    `brief`: its steps follow, so the running one is left out."""
    glyph = context.glyphs
    sign, role = glyphs.OPERATION[node.state]
    title: list[Part] = [(f" {glyph[sign]} {node.node}", f"bold role-{role}"), (f"  {node.state}", f"role-{role}")]
    if node.state is OperationState.FAILED:
        remedy = report.remedy(record, node)
        evidence = tuple(line for line in node.evidence if line not in node.message)
        found = Finding(node.error or "failed", Severity.ERROR, report.reason(node), remedy, record.begin, evidence)
        return [text_line((f" {node.node}", "bold")), *finding_lines(glyph, found)]
    if node.question:
        return [text_line(*title), _indented(3, report.question(node), "")]
    step = running_step(node)
    if step is None or brief:
        return [text_line(*title, ("  ", ""), *report.outcome(glyph, node))]
    lines = [text_line(*title, (f"  {step.text}", "bold"), (f"  {report.doing(step)}", ""))]
    return [*lines, _indented(3, step.command, "role-muted")] if step.command.strip("-") else lines


def _indented(indent: int, text: str, style: str) -> TextLine:
    return text_line((f"{' ' * indent}{text}", style))
