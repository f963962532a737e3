"""The tab `status` of a node: what is wrong or going on and what to do, else what it runs."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from plasmatui import units
from plasmatui.model.boot import BootTimeline, StageSpan
from plasmatui.model.event import OF_FINDINGS
from plasmatui.model.judgement import judge
from plasmatui.model.next_step import NextStep
from plasmatui.model.operation import BootOrder, NodeRecord, OperationRecord, StepRecord
from plasmatui.model.words import OperationState, Severity, Stage, StepResult
from plasmatui.report import boot as boot_report
from plasmatui.report import glyphs, phase_table
from plasmatui.report import operation as report
from plasmatui.report.conditions import URGENT_CONDITIONS, condition_of
from plasmatui.report.failure_cause import finding_behind_failed_operation
from plasmatui.report.fault_text import gives_advice
from plasmatui.report.faults import standalone_finding_lines
from plasmatui.report.finding import with_nodes_in_remedy
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.report.operation import operation_title
from plasmatui.report.problems import ListedProblem, ProblemSource, failure_as_finding
from plasmatui.report.slow_steps import describe_if_slow
from plasmatui.ui.context import Context
from plasmatui.ui.lines import whole_where_room, wrapped
from plasmatui.ui.nodes import detail_lines
from plasmatui.ui.nodes.failure_lines import failed_rows, failure_lines
from plasmatui.ui.nodes.fault_lines import aftermath_lines, fault_lines, in_pane, shows_step
from plasmatui.ui.nodes.remedies import advice_lines, fix_key, label_of, step_for, step_lines
from plasmatui.ui.operations.node_lookup import last_work, parts_of

ROOMY = 20
"""Lines from which on each stage of a boot and each step of an operation has its own."""
LOW = 12
"""Lines below which the headlines of all faults come before their evidence."""
EVENTS_LEAST = 4
_BLANK = text_line()


def status_lines(
    context: Context,
    name: str,
    boots: tuple[BootTimeline, ...],
    size: tuple[int, int],
    evidence: bool,
    journal: Sequence[TextLine] = (),
) -> list[TextLine]:
    """`size`: of the pane. `evidence`: show the log lines that prove findings and stages."""
    state, (width, height) = context.store.state(name), size
    short = height < ROOMY and not evidence
    step, key = step_for(context, (name,)), fix_key(context, name)
    way = label_of(step, (name,)) if key else ""
    whole_step, step = step, step and in_pane(context, name, step)
    advice = advice_lines(step) if step is not None else []
    of_boot = {finding.id for finding in boots[0].findings} if boots else set()
    advice[:0] = (line for id_ in sorted(of_boot) for line in aftermath_lines(context, name, id_))
    boot = boot_lines(context, boots, way, width, evidence, short=short, advice=advice, step=step) if boots else []
    found = fault_lines(context, name, without=of_boot, whole=evidence, is_low=height < LOW, journal=journal)
    boot_causes = {finding.cause for finding in boots[0].findings} if boots else set()
    found = [line for line in found if line.plain.strip() not in boot_causes]  # a crash is also the cause of a restart
    last = last_work(context.store, name)
    explained = {
        each.number for each in context.store.failed if finding_behind_failed_operation(state, each) is not None
    }
    of_operations = [each for each in context.problems if each.operation not in (0, *explained) and name in each.nodes]
    failures = [line for each in of_operations for line in _operation_lines(context, each, name, whole_step)]
    if not of_boot and not shows_step(context, name, of_boot):
        failures += step_lines(step, key) if failures or not state.operation else []
    found += failures
    listed = explained | {each.operation for each in of_operations}
    told = last is not None and (last[1].error in of_boot or last[0].number in listed)
    work = part_lines(context, name, short=short, cause=not told) if last is not None else []
    if short and last is not None and isinstance(last[0].order, BootOrder) and boot and not last[1].question:
        work = work[:1]  # its steps only repeat the boot
    if last is not None and last[1].state is OperationState.HELD:
        sections = [work, found, boot, detail_lines.overview(context, name)[1:]]
    elif evidence or (state.stage is not None and state.stage.outcome in ("running", "stopped")):
        sections = [*([boot, found] if of_boot else [found, boot]), work, detail_lines.overview(context, name)[1:]]
    elif last is not None and last[1].state not in (OperationState.DONE, OperationState.CANCELLED):
        rest = detail_lines.overview(context, name)[1:]
        sections = [boot, found, work, rest] if last[1].error in of_boot else [found, work, rest, boot]
    else:
        overview = detail_lines.overview(context, name)
        repeats_fault = (
            condition_of(state, None) in URGENT_CONDITIONS and judge(state).worst is not None and not state.in_rescue
        )
        sections = [found, overview[1:] if repeats_fault else overview, work[:1], boot[:1] if short else boot]
    lines = [line for section in sections if section for line in (_BLANK, *section)][1:]
    if found or of_boot:  # the steps of running work change all the time, and would move what is below them
        lines = whole_where_room(lines, width - 1, height - _rows(lines, width - 1))
    return [*lines, *_last_events(context, name, height - _rows(lines, width - 1) - 3)]


def _rows(lines: list[TextLine], width: int) -> int:
    return sum(len(wrapped(line, width)) for line in lines)


def _operation_lines(context: Context, problem: ListedProblem, name: str, step: NextStep | None) -> list[TextLine]:
    """Return why an operation has failed on this node, or what it waits for. A question stands with its operation."""
    if problem.source is ProblemSource.HELD_OPERATION:
        return []
    rows = [row for row in failed_rows(context, problem) if row.node == name]
    if not rows:
        return standalone_finding_lines(context.glyphs, problem.finding, context.clock())
    where = f"at {problem.subject}; {problem.scope}" if problem.scope else f"on {problem.subject}"
    head = text_line((f" {problem.state} ", "bold role-error"), (where, ""), cut=True)
    return [head, *failure_lines(context, problem, rows, step)]


def _last_events(context: Context, name: str, room: int) -> list[TextLine]:
    """Return the node's newest events, if the pane has `room` for some."""
    own = (each for each in context.store.events if each.node == name and each.kind not in OF_FINDINGS)
    events = list(own)[-room:] if room >= EVENTS_LEAST else []
    lines = [
        text_line((f" {units.clock(each.wall, zone=False)} {each.text}", "role-muted"), cut=True) for each in events
    ]
    return [_BLANK, text_line((" Recent events", "bold")), *lines] if lines else []


SHORTEST_AXIS, LONGEST_AXIS = 20, 60
"""Fewest and most cells of the time axis."""

BESIDE = 53
"""Cells of a line beside the time axis."""

_PHASES = {
    **dict.fromkeys((Stage.OVERRIDE_SET, Stage.POWERING_ON, Stage.FIRMWARE), "firmware"),
    Stage.DHCP_LOADER: "DHCP",
    Stage.TFTP_LOADER: "TFTP",
    **dict.fromkeys((Stage.DHCP_IPXE, Stage.IPXE_SCRIPT), "iPXE"),
    Stage.HTTP_KERNEL: "kernel",
    Stage.HTTP_INITRD: "initrd",
    **dict.fromkeys((Stage.KERNEL_START, Stage.INITRD_START), "start"),
    **dict.fromkeys((Stage.INSTALLER_UP, Stage.SSH_READY, Stage.FACTS, Stage.KEXEC), "installer"),
    **dict.fromkeys((Stage.DISKO, Stage.CLOSURE_COPY, Stage.EXTRA_FILES, Stage.BOOTLOADER), "install"),
    **dict.fromkeys((Stage.REBOOT, Stage.DISK_BOOT, Stage.FIRST_BOOT), "disk"),
    **dict.fromkeys((Stage.SERVICES_UP, Stage.JOINING, Stage.VOTER, Stage.HEALTHY), "services"),
}
_SIGNS = {"done": ("ok", "ok"), "running": ("busy", "busy"), "failed": ("error", "error")}


def boot_lines(
    context: Context,
    boots: tuple[BootTimeline, ...],
    way: str,
    width: int,
    whole: bool,
    *,
    short: bool = False,
    advice: Sequence[TextLine] = (),
    step: NextStep | None = None,
) -> list[TextLine]:
    """Return why the newest boot stopped, its stages on a time axis, then older boots.

    `way`: what the retry key does about a finding. `whole`: show the log lines that prove it all.
    `short`: all stages in one line. `advice`: the lines of `step`, the next step for its findings."""
    if not boots:
        return [text_line((" No boot seen yet.", "role-muted"))]
    (newest, *older), glyph, first = boots, context.glyphs, context.keymap.first
    keys: list[TextPart] = [(f"  {first('node.evidence')}", "bold role-busy"), (" less" if whole else " evidence", "")]
    if way and newest.findings:
        keys = [(f"  {first('nodes.retry')}", "bold role-busy"), (f" {way}", ""), *keys]
    head = boot_report.boot_headline(newest, why=not newest.findings, words=True)
    lines = [text_line(*((head[0], head[2]) if short else head[:3]), *keys)]  # the stages say how far it came
    named = (with_nodes_in_remedy(finding, newest.node) for finding in newest.findings)
    found = []
    for finding in named:
        is_cause = finding.severity is Severity.ERROR or bool(aftermath_lines(context, newest.node, finding.id))
        has_step = is_cause and gives_advice(step)
        found += standalone_finding_lines(glyph, finding, context.clock(), whole=whole, with_remedy=not has_step)
    if found:
        found = [*(found if whole else dict.fromkeys(found)), *advice]  # findings may share a line of evidence
    if short:
        return [*lines, *found[:2], stage_strip(glyph, context.clock(), newest), *found[2:]]
    lines += found
    if whole:
        lines += boot_report.stage_lines(glyph, context.clock(), newest, evidence=True)
    else:
        lines += stage_chart(glyph, context.clock(), newest, min(LONGEST_AXIS, max(SHORTEST_AXIS, width - BESIDE)))
    if older:
        lines += [text_line(("", "")), text_line((" Earlier boots", "bold"))]
    return lines + [text_line(*boot_report.boot_headline(each, words=True)) for each in older]


def stage_strip(glyph: Glyphs, now: float, boot: BootTimeline) -> TextLine:
    """Return the stages in one line, related ones together."""
    phases: dict[str, list[StageSpan]] = {}
    for span in boot.stages:
        phases.setdefault(_PHASES.get(span.stage, str(span.stage)), []).append(span)
    parts: list[TextPart] = [(" ", "")]
    for name, spans in phases.items():
        state = next((span.state for span in spans if span.state != "done"), "done")
        sign, role = _SIGNS.get(state, ("unknown", "unknown"))
        seconds = sum(_end(span, now) - span.begin for span in spans if span.begin is not None)
        time = f" {units.age(seconds)}" if seconds >= 1 and state != "failed" else ""
        parts.append((f"{glyph[sign]} {name}{time}  ", "role-muted" if state == "done" else f"bold role-{role}"))
    return text_line(*parts, hang=1)


def stage_chart(glyph: Glyphs, now: float, boot: BootTimeline, cells: int) -> list[TextLine]:
    """Return a line for each stage, with a bar for the time that it took."""
    spans = [span for span in boot.stages if span.begin is not None]
    if not spans:
        return boot_report.stage_lines(glyph, now, boot, evidence=False)
    begin = min(span.begin or 0.0 for span in spans)
    end = max(_end(span, now) for span in spans)
    scale = cells / max(1.0, end - begin)
    return [text_line(*_stage(glyph, now, span, begin, scale, cells)) for span in boot.stages]


def _end(span: StageSpan, now: float) -> float:
    return span.end if span.end is not None else now if span.state == "running" else span.begin or 0.0


def _stage(glyph: Glyphs, now: float, span: StageSpan, begin: float, scale: float, cells: int) -> list[TextPart]:
    sign, role = _SIGNS.get(span.state, ("unknown", "unknown"))
    seconds = _end(span, now) - span.begin if span.begin is not None else None
    time = span.state if span.state == "failed" else "" if seconds is None else units.duration(seconds)
    late = describe_if_slow(seconds, span.usual)
    parts: list[TextPart] = [
        (f" {glyph[sign]} ", f"role-{role}"),
        (f"{span.stage.words:<18} ", "bold" if span.state != "done" else ""),
        (f"{time:>7}  ", "role-error" if span.state == "failed" else ""),
    ]
    start = 0 if span.begin is None else min(cells - 1, int((span.begin - begin) * scale))
    length = 0 if seconds is None else min(cells - start, max(1, round(seconds * scale)))
    bar = glyph["bar"] * length
    parts += [
        (" " * start, ""),
        (bar, f"role-{'warning' if late else 'muted' if span.state == 'done' else role}"),
        (" " * (cells - start - length), ""),
    ]
    return [*parts, *boot_report.stage_note_parts(span, late)]


BEFORE = 5
"""Number of earlier operations listed."""


def part_lines(context: Context, name: str, *, short: bool = False, cause: bool = True) -> list[TextLine]:
    """Return the node's part in its current or last operation, and a line for each earlier one.

    `short`: only the last step. `cause`: explain a failure."""
    chosen = last_work(context.store, name)
    if chosen is None:
        return [text_line((" No operations on this node yet.", "role-muted"))]
    record, node = chosen
    lines = [text_line(*_head(context, record, node), cut=True)]
    if record.held and not record.state.ended:
        lines.append(text_line((f"   held: {record.held}", "bold role-warning")))
    if node.question:
        lines.append(text_line((f"   question: {report.question_text(node)}", "bold role-warning")))
        key = context.keymap.first("global.answer")
        lines.append(text_line((f"   {key}", "bold role-busy"), (f" answer: {', '.join(node.answers)}", "bold")))
    if node.state is OperationState.FAILED and node.error:
        if cause:
            failure = failure_as_finding((node,), record.number, record.end)
            lines += standalone_finding_lines(context.glyphs, failure, context.clock())
            position = report.position_at_failure(node)
            lines += [text_line((f"   {position}", ""), hang=3)] if position else []
    elif told := report.outcome_parts(context.glyphs, node):
        lines.append(text_line(("   ", ""), *told))
    once = tuple(replace(step, message="") if _repeats_failure(step, node) else step for step in node.steps)
    if node.phases[1:]:
        lines.append(
            text_line(("   ", ""), *phase_table.node_phases_line_parts(context.glyphs, node, context.clock()), hang=3)
        )
    if short:
        return lines + [line for step in once[-1:] for line in _step_lines(context, step)]
    lines += report.step_record_lines(context.glyphs, context.clock(), replace(node, steps=once), 3, short=True)
    earlier = [part for part in parts_of(context.store, name) if part[0].number != record.number]
    if earlier:
        lines += [text_line(("", "")), text_line((" Earlier operations", "bold"))]
        lines += [text_line(*_head(context, *part)) for part in earlier[:BEFORE]]
    return lines


def _repeats_failure(step: StepRecord, node: NodeRecord) -> bool:
    """After a fault of the machine, the error of any step is only a symptom of it."""
    is_symptom = bool(node.machine_fault) and step.result is StepResult.FAILED
    return is_symptom or step.message in node.message


def _step_lines(context: Context, step: StepRecord) -> list[TextLine]:
    """Return a step in one line, and below it what it does or waits for."""
    sign, role = glyphs.STEP_SIGNS[step.result] if step.result else ("busy", "busy")
    head = text_line((f"   {context.glyphs[sign]} ", f"role-{role}"), (step.text, ""), cut=True)
    doing = step.message if step.result else report.step_activity(step)
    return [head, text_line((f"     {doing}", "bold"), hang=5)] if doing and doing != step.value else [head]


def _head(context: Context, record: OperationRecord, node: NodeRecord) -> list[TextPart]:
    state = report.displayed_state(node)
    sign, role = glyphs.OPERATION_SIGNS[state]
    length = units.duration((record.end or context.clock()) - record.begin)
    whole = str(record.state) if record.state.ended else "running"
    return [
        (f" operation {record.number} ", "bold"),
        (f"{operation_title(record)}  ", ""),
        (f"{whole}; this node: " * (node.state.ended and node.state is not record.state), ""),
        (f"{context.glyphs[sign]} {state}", f"bold role-{role}"),
        (f"  {length}, by {record.by} at {units.moment(record.begin, context.clock())}", "role-muted"),
    ]
