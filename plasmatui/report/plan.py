"""A plan as text lines: data that would be lost first, then notes, the quorum guard's verdict, and every command."""

from __future__ import annotations

from plasmatui import units
from plasmatui.inventory.ranges import fold
from plasmatui.model.operation import NodePlan, Order, Pace, Plan, Step, UnknownOrder
from plasmatui.model.system import Disk, flake_of
from plasmatui.model.words import Power
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import Part, TextLine, text_line

FEW = 4
"""Nodes up to which a plan names model and serial number of each."""


def pace_text(pace: Pace, order: Order | UnknownOrder) -> str:
    """Describe the pace: `Up to 16 nodes at a time, 2.0s between starts, 4 per rack, network boots 1 Gbit/s
    together`."""
    if not isinstance(order, UnknownOrder) and (turns := order.turns(pace.parallel)):
        return turns
    words = [f"Up to {pace.parallel} nodes at a time" if pace.parallel > 1 else "One node at a time"]
    if pace.stagger:
        words.append(f"{units.duration(pace.stagger)} between starts")
    if pace.per_rack:
        words.append(f"{pace.per_rack} per rack")
    if pace.bandwidth:
        words.append(f"network boots {units.rate(pace.bandwidth)} together")
    return ", ".join(words)


def targets(plan: Plan) -> list[str]:
    """Return the nodes that the plan affects."""
    return [node.node for node in plan.nodes if not node.skipped]


def head(glyph: Glyphs, plan: Plan, *, options: bool = False, alone: bool = False) -> list[TextLine]:
    """Return targets, disks to be wiped, the quorum guard's verdict, and the pace. `options`: add
    the command-line option that overrides the guard, and list every disturbed node. The screen has a key and a list
    for these."""
    names = targets(plan)
    named = " ".join(names) if options and plan.confirm >= 2 else fold(names)
    out = fold([node.node for node in plan.nodes if node.skipped])
    left: list[Part] = [("  left out: ", "role-muted"), (out, "role-warning")] if out else []
    lines = [] if alone else [text_line(("targets: ", "role-muted"), (named or "none", "bold"), *left)]
    if (flake := flake_of(plan.order)) is not None:
        lines.append(text_line(("flake: ", "role-muted"), (str(flake), "bold role-warning" if flake.dirty else "")))
    lines += summary(plan, alone=alone)
    lines += [_disk(glyph, node, disk) for node in plan.nodes for disk in node.disks]
    if plan.locked:
        lines.append(text_line((f"{glyph['error']} {plan.locked}", "bold role-error")))
    if plan.own_locks:
        lines.append(text_line((f"{glyph['warning']} Your own lock: {plan.own_locks}", "bold role-warning")))
    if plan.refused:
        lines.append(
            text_line(
                (
                    f"{glyph['error']} Quorum guard refuses: {plan.refused if options else refusal(plan)}",
                    "bold role-error",
                )
            )
        )
    elif any(step.disruptive for node in plan.nodes for step in node.steps):
        lines.append(text_line((f"{glyph['ok']} Quorum safe", "role-ok")))
    lines += [text_line((f"    {note}", "")) for note in plan.notes if note not in plan.refused]
    return lines if alone or len(names) < 2 else [*lines, text_line((pace_text(plan.pace, plan.order), ""))]


def summary(plan: Plan, *, alone: bool = False) -> list[TextLine]:
    """Return which machines a plan disturbs, what runs on them and what is lost. Nodes that are alike share lines."""
    described = [(node.node, node.summary) for node in plan.nodes if node.summary is not None]
    groups: dict[tuple[tuple[str, str, str], ...], list[str]] = {}
    for name, each in described:
        machine = each.machine if len(described) <= FEW else each.agreement
        idle = "nothing; it is off" if each.power is Power.OFF else "nothing that is known"
        rows = (
            ("Machine", machine, ""),
            ("Running", "; ".join(each.running) or idle, "role-warning" if each.running else ""),
            ("Lost", "; ".join(each.lost), "bold role-error"),
        )
        groups.setdefault(rows, []).append(name)
    lines = []
    for shown, names in groups.items():
        lines += [] if alone or len(described) == 1 else [text_line((f"{fold(names)}:", "bold"))]
        lines += [text_line((f"  {title:<9}", "role-muted"), (text, role)) for title, text, role in shown if text]
    return lines


def refusal(plan: Plan) -> str:
    """Return why the guard refuses a plan, without the option that overrides it."""
    return plan.refused.partition("; --override-quorum")[0]


def inventory_changes(plan: Plan) -> list[TextLine]:
    """Return the changes of the inventory file, empty if there are none."""
    roles = {"+": "role-ok", "-": "role-error"}
    diff = [line for node in plan.nodes for line in node.diff.splitlines()]
    shown = [text_line((f"    {line}", roles.get(line[:1], "role-muted"))) for line in diff]
    return [text_line(("Change of the inventory file:", "bold")), *shown] if shown else []


def _disk(glyph: Glyphs, node: NodePlan, disk: Disk) -> TextLine:
    """Describe a disk so that a person can recognise it: model, size, serial number, and current content."""
    start: list[Part] = [(f"  {glyph['warning']} WIPES ", "bold role-error"), (f"{node.node:<12} ", "bold")]
    if not disk.model and not disk.serial:
        return text_line(*start, ("model and serial not read yet  ", "role-warning"), (disk.name, "bold"))
    return text_line(
        *start,
        (f"{disk.model or 'model unknown'}  ", "bold"),
        (f"{units.size(disk.size) if disk.size else 'size unknown'}  ", "bold"),
        (f"now: {disk.contents or 'empty'}  ", "role-warning"),
        (f"serial {disk.serial or 'unknown'}  ", "bold"),
        (disk.name, ""),
    )


ALIKE = 4
"""Lines of steps of a node from which on the same steps of several nodes are listed once."""


def alike(plan: Plan) -> dict[tuple[str, ...], NodePlan]:
    """Return groups of nodes with the same steps, and the first node of each. Empty if listing them all is short."""
    taking = [node for node in plan.nodes if not node.skipped]
    groups: dict[object, list[NodePlan]] = {}
    for node in taking:
        notes = tuple(_without_name(node, note) for note in node.notes)
        groups.setdefault((notes, tuple(_short(step) for step in node.steps)), []).append(node)
    if len(groups) == len(taking) or max(len(node.steps) for node in taking) * 2 < ALIKE:
        return {}
    return {tuple(node.node for node in nodes): nodes[0] for nodes in groups.values()}


def steps(node: NodePlan, *, whole: bool = False) -> list[TextLine]:
    """Return notes on a node, then its steps with the exact commands. `whole`: add the condition and the
    verification of each."""
    lines = [text_line((f"    {_without_name(node, note)}", "role-warning")) for note in node.notes]
    lines += [text_line((f"    {_without_name(node, detail)}", "")) for detail in node.details]
    case = ""
    for number, step in enumerate(node.steps, 1):
        before, case = case, step.case or ""
        if case != before:
            lines.append(text_line((f"    Only if {case}:" if case else "    In any case:", "bold")))
        limit = [(f"  (limit {units.duration(step.limit)})", "role-muted")] if whole else []
        lines.append(text_line((f"    {number:>2} {step.text}", ""), *_marks(step), *limit))
        if step.command.strip("-"):
            lines.append(text_line((f"       {step.command}", "role-muted")))
        if whole and step.precondition:
            lines.append(text_line((f"         only if: {step.precondition}", "role-muted")))
        if whole and step.proof:
            lines.append(text_line((f"         done when: {step.proof}", "role-muted")))
    return lines


def short_steps(plan: Plan) -> list[TextLine]:
    """Return the steps without commands, listed once for all nodes with the same steps."""
    alike: dict[tuple[tuple[Part, ...], ...], list[str]] = {}
    notes: dict[str, None] = {}
    for node in plan.nodes:
        if not node.skipped:
            alike.setdefault(tuple(_short(step) for step in node.steps), []).append(node.node)
            notes |= dict.fromkeys(_without_name(node, note) for note in node.notes)
    lines = []
    for parts, names in alike.items():
        lines.append(text_line((f"{fold(names)}:", "bold")))
        lines += [text_line((f"    {number:>2} ", ""), *step) for number, step in enumerate(parts, 1)]
    return [*lines, *(text_line((f"    {note}", "role-warning")) for note in notes)]


def _short(step: Step) -> tuple[Part, ...]:
    case = step.case
    return ((step.text, ""), *_marks(step), *([(f"  only if {case}", "role-muted")] if case else []))


def skipped(node: NodePlan) -> str:
    """Return why a node is skipped."""
    return f"left out: {_without_name(node, node.skipped)}"


def _marks(step: Step) -> list[Part]:
    if step.destroys:
        return [("  DESTROYS DATA", "bold role-error")]
    return [("  disruptive", "role-warning")] if step.disruptive else []


def _without_name(node: NodePlan, text: str) -> str:
    return text.removeprefix(f"{node.node}: ")
