"""The steps of a node, each followed by what it printed: of one phase in view 4, and in a tile of view 1."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence

from plasmatui import units
from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model.boot import LogLine
from plasmatui.model.operation import NodeRecord, StepRecord
from plasmatui.model.step import Effect, Phase, PhaseState
from plasmatui.model.words import StepResult
from plasmatui.report import glyphs
from plasmatui.report import operation as report
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.ui.context import context_of
from plasmatui.ui.lines import LinesPane, shorter, wrapped
from plasmatui.ui.screens.toasts_and_workers import spawn
from plasmatui.ui.state.step_log import OperationLog

PERIOD = 1.0
"""Seconds between two checks for new lines."""
KEPT = 100
"""Lines in memory of each step; the whole log has the others."""
ROUNDING = 0.001
"""Seconds by which the time of a line may lie before that of its step."""
TIMED = 100
"""Width from which on lines begin with their time."""

_ROLES = {"error": "role-error", "warning": "role-warning"}


class StepOutput(LinesPane, can_focus=False):
    """It reads the log only between `show` and `close`."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self._source: OperationLog | None = None
        self._phase: Phase | None = None
        self._log: list[LogLine] = []
        self._reading: OperationLog | None = None
        self._read_for: NodeRecord | None = None

    def on_mount(self) -> None:
        self.set_interval(PERIOD, self._tick, name="step-output")

    def on_resize(self) -> None:
        self._redraw()

    def show(self, number: int, node: str, phase: Phase | None = None) -> None:
        """Show the steps of this phase, or all."""
        context, source = context_of(self), self._source
        same = source is not None and (source.number, source.node, source.at) == (number, node, context.store.at)
        if not same:
            self._source, self._log = OperationLog(context.link, number, node), []
        if not same or phase is not self._phase:
            self._phase, self._read_for = phase, None
            self._tick()
        self._redraw()

    def close(self) -> None:
        self._source, self._log = None, []
        self.set_lines(())

    def _node(self) -> NodeRecord | None:
        source = self._source
        record = context_of(self).store.operations.get(source.number) if source is not None else None
        return next((each for each in record.nodes if each.node == source.node), None) if source and record else None

    def _tick(self) -> None:
        context, source, node = context_of(self), self._source, self._node()
        if source is None or node is None or context.frozen or (node.state.ended and node is self._read_for):
            return
        if self._reading is not source and context.store.link.online:
            self._reading = source
            spawn(self, self._read(source, node), f"output {source.number} {source.node}")

    async def _read(self, source: OperationLog, node: NodeRecord) -> None:
        begin = next((step.begin for step in node.steps if step.phase is self._phase), None)
        try:
            new = await (source.newer() if source.end else source.tail())
            log = [*self._log, *new] if source is self._source else []
            while begin is not None and source.start and source is self._source and log and log[0].wall > begin:
                log[:0] = await source.older()
        except (EngineError, EngineUnreachableError):
            return  # the next check asks again
        finally:
            if self._reading is source:
                self._reading = None
        if source is self._source:
            self._log = [line for lines in _by_step(node.steps, log) for line in lines[-KEPT:]]
            self._read_for = None if new else node
            self._redraw()

    def _redraw(self) -> None:
        context, node = context_of(self), self._node()
        if node is not None:
            size = (self.size.width, self.size.height)
            self.set_lines(output_lines(context.glyphs, context.clock(), node, self._phase, self._log, size))


def _by_step(steps: Sequence[StepRecord], log: Sequence[LogLine]) -> list[list[LogLine]]:
    """Return the lines before the first step, and those of each."""
    begins = [step.begin - ROUNDING for step in steps]
    found: list[list[LogLine]] = [[] for _ in range(len(steps) + 1)]
    for line in log:
        found[bisect_right(begins, line.wall)].append(line)
    return found


def output_lines(
    glyph: Glyphs, now: float, node: NodeRecord, phase: Phase | None, log: Sequence[LogLine], size: tuple[int, int]
) -> list[TextLine]:
    """Return what fits into `size`. A step that runs or has failed gets its last lines first, then come the other
    steps, of which the quick ones go first, and then their lines."""
    width, height = size
    before, *printed = _by_step(node.steps, log)
    chosen = [index for index, step in enumerate(node.steps) if phase in (None, step.phase)]
    if not chosen:
        return [text_line((f" {_why_no_step(node, phase)}", "role-muted"))]
    doing = _doing(node.steps[chosen[-1]], width)[: max(0, height - 1)]
    height -= len(doing)
    open_ = [index for index in chosen if node.steps[index].result not in (StepResult.DONE, StepResult.SKIPPED)]
    room = height - min(height - 1 - height // 5, sum(len(printed[index]) for index in open_))
    by_worth = sorted(chosen, key=lambda index: (index in open_, _took_time(node.steps[index]), index))
    chosen = sorted(by_worth[-max(1, room) :])
    room = height - len(chosen)
    shown: dict[int, list[LogLine]] = {}
    for index in sorted(chosen, key=lambda index: (index not in open_, -index)):
        over = (
            index not in open_
            and node.steps[index].effect is Effect.LOOKS
            and report.is_visible_on_console(node.steps[index])
        )
        shown[index] = printed[index][-room:] if room > 0 and not over else []  # refused tries of a wait that is over
        room -= len(shown[index])
    lines = [_printed(line, width, past=True) for line in (before[-room:] if room > 0 and phase is None else ())]
    for index in chosen:
        lines.append(_step(glyph, now, node, node.steps[index], width))
        lines += [_printed(line, width, past=index not in open_) for line in shown[index]]
    return [shorter(line, max(2, width)) for line in (*lines, *doing)]


def _doing(step: StepRecord, width: int) -> list[TextLine]:
    """Return what a running step does or waits for. It stands last, where new lines do not push it away."""
    text = report.step_progress_text(step) if step.result is None else ""
    return wrapped(text_line((f"   {text}", "role-busy"), hang=3), width) if text else []


def _took_time(step: StepRecord) -> bool:
    return step.end - step.begin >= 1


def _why_no_step(node: NodeRecord, phase: Phase | None) -> str:
    found = next((each for each in node.phases if each.phase is phase), None)
    if node.omitted:
        return "Reading its steps ..."
    if node.state.ended or (found is not None and found.state is PhaseState.SKIPPED):
        return "No step was run."
    return f"Not started yet{f'; it usually takes {units.duration(found.usual)}' if found and found.usual else ''}."


def _time(wall: float, width: int) -> TextPart:
    return (f" {units.clock(wall)} " if width >= TIMED else " ", "role-muted")


def _step(glyph: Glyphs, now: float, node: NodeRecord, step: StepRecord, width: int) -> TextLine:
    sign, role = glyphs.STEP_SIGNS[step.result] if step.result else glyphs.PHASE_SIGNS[PhaseState.RUNNING]
    result = step.message if step.message not in (step.value, node.message) else ""
    return text_line(
        _time(step.begin, width),
        (f"{glyph[sign]} ", f"role-{role}"),
        (f"{step.text}  ", "" if step.result in (StepResult.DONE, StepResult.SKIPPED) else "bold"),
        *report.step_time_parts(now, step),
        (f"  {report.without_store_paths(result)}", "role-muted"),
    )


def _printed(line: LogLine, width: int, *, past: bool) -> TextLine:
    style = "role-muted" if past else _ROLES.get(line.severity, "")
    return text_line(_time(line.wall, width), (f"  {report.without_store_paths(line.text)}", style))
