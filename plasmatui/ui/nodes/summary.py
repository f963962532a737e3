"""The whole rack in a few lines: counts by condition for the top line, and its health and problems beside the grid."""

from __future__ import annotations

from msgspec.structs import replace
from rich.cells import cell_len

from plasmatui.model.facts import WorkloadFacts, total_load
from plasmatui.model.health import GroupState
from plasmatui.model.words import Health
from plasmatui.report import glyphs
from plasmatui.report.conditions import URGENT_CONDITIONS, Condition, sign_of, style_of
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.report.lost_majority import QUORUM_LOST, voter_lines
from plasmatui.report.node_summary import silenced_parts_label
from plasmatui.report.problems import ListedProblem
from plasmatui.report.system_labels import most_common
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.problem_rows import problem_rows, step_below
from plasmatui.ui.nodes.remedies import step_for, step_lines, step_of_problem
from plasmatui.ui.state.tally import Tally

_NAME = 11
"""Width of the first column beside the grid."""
_REVISIONS = 3
_PROBLEMS_LEAST = 4
"""Lines that problems get before any other row."""


def count_label(tally: Tally, condition: Condition) -> str:
    """Return the number of nodes in a condition, with its words. A full file system needs space, and not a part."""
    count = tally.counts[condition]
    label = condition.label(count)
    if condition is Condition.NEEDS_PART and tally.out_of_space:
        label = "out of space" if len(tally.out_of_space) == count else f"{label} or space"
    return f"{count} {label}"


def count_parts(glyph: Glyphs, tally: Tally, room: int) -> list[TextPart]:
    """Return the number of nodes in each condition. If they do not fit, the calm ones lose their words first."""
    present = [each for each in Condition if tally.counts[each]]
    parts: list[TextPart] = []
    for worded in range(len(present), -1, -1):
        parts = []
        for index, each in enumerate(present):
            text = count_label(tally, each) if index < worded else str(tally.counts[each])
            style = style_of(each) if each in URGENT_CONDITIONS else ""
            parts += [(f"  {sign_of(each, glyph)} ", style_of(each)), (text, style)]
        if sum(cell_len(text) for text, _ in parts) <= room:
            break
    return parts


def health_lines(context: Context, width: int, height: int) -> list[TextLine]:
    """Return raft groups, services, workloads and systems. If they do not fit, those that are well go first."""
    lines = [_group(context.glyphs, group, width) for group in context.store.groups]
    lines += [*_services(context), *workload_lines(context, width)]
    lines += _systems(context, width, height - len(lines))
    while len(lines) > height:
        well = [line for line in lines if line.parts[0][1] == "role-ok"]
        lines.remove((well or lines)[-1])
    return lines


def problem_lines(context: Context, width: int, height: int, *, wraps: bool = True) -> list[TextLine]:
    """Return a line for each problem, the worst first. Those that do not fit are counted. `wraps`: details may take the
    lines that are left."""
    problems, lines = context.problems, list[TextLine]()
    if not problems:
        return [*_all_is_well(context), *_silenced(context)][:height]
    if problems[0].key == QUORUM_LOST:
        entry = _majority_lines(context, problems[0])
        if len(entry) + len(problems[1:2]) <= height:
            lines, problems = entry, problems[1:]
    elif height > 2 and (below := step_below(context, problems[0], width)):
        lines, problems = below, problems[1:]
    room = height - len(lines)
    if len(problems) <= room:
        silenced = _silenced(context)
        spare = room - len(problems) - len(silenced) if wraps else 0
        return [*lines, *problem_rows(context, problems, width, spare), *silenced][:height]
    shown = problems[: room - 1]
    rest = f" {len(problems) - len(shown)}{' more' if lines or shown else ''} problems"
    key: TextPart = (f" {context.keymap.first('global.problems')}", "bold role-busy")
    return [*lines, *problem_rows(context, shown, width), text_line(key, (rest, ""))]


def _all_is_well(context: Context) -> list[TextLine]:
    if any(group.health is not Health.OK and not group.at_risk for group in context.store.groups):
        return []
    if unread := unread_words(context):
        return [text_line((f" {unread}", "role-muted"))]
    return [text_line((f" {context.glyphs['ok']} ", "role-ok"), ("no problems", "role-muted"))]


def unread_words(context: Context) -> str:
    """Return what an empty list of problems says while the engine has not read every node, or ""."""
    count = sum(name in context.store.nodes for name in context.store.look.unread)
    if not count:
        return ""
    nodes = "1 node" if count == 1 else f"{count} nodes"
    return f"{context.glyphs['busy']} checking {nodes}"


def _majority_lines(context: Context, majority: ListedProblem) -> list[TextLine]:
    step = step_of_problem(context, majority)
    keys = context.keymap.first("nodes.retry")
    if step != step_for(context, (context.first_target(),)):  # the list of problems has it for any selection
        keys = f"{context.keymap.first('global.problems')} F"
    advice = [replace(line, cut=True) for line in step_lines(step, keys)[-1:]]
    sign, style = majority.sign_and_style(context.glyphs)
    headline = text_line((f" {sign} {majority.state}  ", f"bold {style}"), (majority.subject, ""), cut=True)
    return [headline, *voter_lines(majority, context.store.states), *advice]


def summary_lines(context: Context, width: int, height: int) -> list[TextLine]:
    """Return health and problems for one small box. The health makes room for the first problems."""
    most = min(_PROBLEMS_LEAST, height)
    if context.problems and context.problems[0].key == QUORUM_LOST:  # it says more than the rows of its groups
        most = height
    wanted = len(problem_lines(context, width, most, wraps=False)) if context.problems else len(_all_is_well(context))
    lines = health_lines(context, width, height - wanted)
    return lines + problem_lines(context, width, max(1, height - len(lines)))


def _silenced(context: Context) -> list[TextLine]:
    """Return a line that reminds of the silenced faults, if there are any."""
    states = [context.store.state(name) for name in context.tally.silenced]
    if not states:
        return []
    text = (
        f"{states[0].name} {silenced_parts_label(states[0])}"
        if len(states) == 1
        else f"silenced on {len(states)} nodes"
    )
    return [text_line((f" {context.glyphs['none']} {text}", "role-muted"), cut=True)]


def _systems(context: Context, width: int, room: int) -> list[TextLine]:
    """Return lines that cover every system: one for each revision, or one for all if there is no `room` for that."""
    glyph = context.glyphs
    found = most_common(context.tally.revisions)
    if not found:
        return []
    unknown, foreign = len(context.tally.unread), len(context.tally.foreign)
    total = unknown + foreign + sum(count for _, count in found)
    others = total - unknown - sum(count for _, count in found[:_REVISIONS])
    rows = [
        *found[:_REVISIONS],
        *((word, count) for word, count in (("others", others), ("unknown", unknown)) if count),
    ]
    sign: TextPart = (glyph["busy"], "role-warning")
    if not found[1:] and not others:
        sign = (glyph["unknown"], "role-unknown") if unknown else (glyph["ok"], "role-ok")
    if len(rows) > max(1, room):
        text = f"{len(found)} revisions" if found[1:] else f"{found[0][0]} {found[0][1]}/{total}"
        return [_row(sign, "system", (text, sign[1]))]
    lines = []
    for index, (revision, count) in enumerate(rows):
        style = "" if not index else "role-warning" if index < len(found) else "role-muted"
        choices = (f" on {count} node{'s' * (count != 1)}", f" {count}/{total}")
        where = next((each for each in choices if _NAME + 3 + cell_len(revision + each) <= width), "")
        parts: list[TextPart] = [(revision, style), (where, "role-muted")]
        lines.append(_row((" ", ""), "", *parts) if index else _row(sign, "system", *parts))
    return lines


def _row(sign: TextPart, name: str, *parts: TextPart) -> TextLine:
    return text_line((f" {sign[0]} ", sign[1]), (f"{name:<{_NAME - 1}} ", ""), *parts, cut=True)


def _group(glyph: Glyphs, group: GroupState, width: int) -> TextLine:
    name, role = glyphs.HEALTH_SIGNS[group.health]
    sign: TextPart = (glyph[name], f"role-{role}")
    if not group.readable:
        return _row(sign, group.name, ("no answer", sign[1]))
    counts: TextPart = (f"{group.healthy}/{group.voters} ", "" if group.health is Health.OK else f"bold role-{role}")
    if not group.leader:
        return _row(sign, group.name, counts, ("no leader", "role-warning"))
    leads = " leads" if width >= _NAME + 13 + cell_len(group.leader) else ""
    return _row(sign, group.name, counts, (f"{group.leader}{leads}", "role-muted"))


def _services(context: Context) -> list[TextLine]:
    counts = +context.tally.services
    if not counts:
        return []
    well, total = counts[Health.OK], counts.total()
    if well == total:
        return [_row((context.glyphs["ok"], "role-ok"), "services", (f"{well} ok", "role-muted"))]
    name, role = glyphs.HEALTH_SIGNS[Health.FAILED if counts[Health.FAILED] else Health.DEGRADED]
    return [_row((context.glyphs[name], f"role-{role}"), "services", (f"{well} of {total} ok", f"role-{role}"))]


def workload_lines(context: Context, width: int) -> list[TextLine]:
    """Return a line for each cluster that puts work on the nodes."""
    clusters: dict[str, list[WorkloadFacts]] = {}
    for workloads in context.tally.workloads.values():
        for each in workloads:
            clusters.setdefault(each.service, []).append(each)
    lines = []
    for name, nodes in sorted(clusters.items()):
        ready = sum(bool(each.ready) and not each.cordoned for each in nodes)
        sign, role = ("ok", "role-ok") if ready == len(nodes) else ("warning", "role-warning")
        load = total_load(nodes)
        counts: TextPart = (f"{ready}/{len(nodes)} ", "" if ready == len(nodes) else role)
        load = load if load and _NAME + 3 + len(counts[0] + load) <= width else "ready"
        lines.append(_row((context.glyphs[sign], role), name, counts, (load, "role-muted")))
    return lines
