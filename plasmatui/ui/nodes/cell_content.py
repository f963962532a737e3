"""What the cell of a node in the grid says."""

from __future__ import annotations

import textwrap

from rich.cells import cell_len
from textual.geometry import Size

from plasmatui import units
from plasmatui.model.health import RESOURCES_LOW
from plasmatui.model.judgement import judge
from plasmatui.model.words import Health
from plasmatui.report.conditions import (
    BUSY_CONDITIONS,
    IMPAIRED_CONDITIONS,
    URGENT_CONDITIONS,
    Condition,
    sign_of,
    style_of,
)
from plasmatui.report.faults import fault_label, faults_to_show, serials_of
from plasmatui.report.lines import TextPart
from plasmatui.report.node_summary import node_status, silenced_parts_label
from plasmatui.report.system_labels import describe_workloads, raft_role_of
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.activity import Line, shown_activity
from plasmatui.ui.nodes.fault_lines import duty_of
from plasmatui.ui.nodes.tile_readings import Widest, reading_lines, shows_work
from plasmatui.ui.widgets.cell_grid import Face
from plasmatui.ui.widgets.cell_layout import CellLayout
from plasmatui.ui.widgets.drawing import fit

_LOUD = URGENT_CONDITIONS | BUSY_CONDITIONS


def face_of(context: Context, name: str, condition: Condition, layout: CellLayout, widest: Widest) -> Face:
    """Return what a node's cell shows. Readings take only what a fault or an operation leaves free."""
    store, room = context.store, layout.room
    sign = sign_of(condition, context.glyphs)
    style = style_of(condition)
    loud = condition in _LOUD
    if not layout.shape.has_words or name not in store.nodes:
        return Face(sign, f"dim {style}" if condition is Condition.HEALTHY else style, loud)
    state = store.state(name)
    told = node_status(state, context.glyphs, context.clock(), context.work.get(name))
    word = (told.word, told.style)
    faults = judge(state).faults
    if condition in IMPAIRED_CONDITIONS:
        serials = serials_of(faults[:1])
        wrapped = () if serials else _wrapped(word, room)
        return Face(sign, style, loud, duty_of(context, name), word, serials, lines=wrapped)
    if condition is Condition.DOWN and faults:
        age = units.age(context.clock() - faults[0].since)
        indent = "  " if layout.shape.is_card else " "
        return Face(sign, style, loud, age, (f"{indent}{told.word}", f"reverse {style}"))
    if condition is Condition.WARNING and (loaded := _face_under_load(context, name, word, room, widest)):
        return loaded
    if loud or condition in (Condition.QUEUED, Condition.LOCKED):
        return Face(sign, style, loud, told.spent, word, told.detail.text, told.progress)
    node = store.nodes[name]
    role = raft_role_of(node, store.groups)
    if role == "learner" and not node.voter:  # every worker is one
        role = ""
    if silenced := silenced_parts_label(state):
        return Face(sign, style, loud, told.word, (silenced, ""))
    if condition is Condition.ON and state.health is Health.OK:  # its sign says the rest, and a card is narrow
        word = ("health unknown", told.style)
    has_work = shows_work(room, widest) and condition not in (Condition.OFF, Condition.READY)
    runs = describe_workloads(state) if has_work else ""
    # The sign of a healthy node says enough. Any other state keeps its line.
    above = () if condition is Condition.HEALTHY else (_cut(word, room),)
    if readings := _readings_below(above, context, name, runs, room, widest):
        return Face(sign, style, loud, role, lines=(*above, *readings))
    return Face(sign, style, loud, role, word, runs)


def _face_under_load(context: Context, name: str, word: TextPart, room: Size, widest: Widest) -> Face | None:
    """Return the face of a node that is low on resources. Its readings are the evidence, so they stay in sight."""
    state = context.store.state(name)
    if state.finding(RESOURCES_LOW) is None:
        return None
    is_only_fault = all(fault.finding.id == RESOURCES_LOW for fault in faults_to_show(state))
    above = () if room.height == 1 and is_only_fault else (_cut(word, room),)
    runs = describe_workloads(state) if shows_work(room, widest) else ""
    readings = _readings_below(above, context, name, runs, room, widest)
    if not readings:
        return None
    coloured = (tuple((text, style or word[1]) for text, style in line) for line in readings)
    sign, corner = sign_of(Condition.WARNING, context.glyphs), "" if above else word[0]
    return Face(sign, style_of(Condition.WARNING), True, corner, lines=(*above, *coloured))


def _readings_below(
    above: tuple[Line, ...], context: Context, name: str, runs: str, room: Size, widest: Widest
) -> tuple[Line, ...]:
    rest = room.with_height(room.height - len(above))
    return reading_lines(shown_activity(context, name), runs, context.glyphs, rest, widest) if rest.height else ()


def _cut(words: TextPart, room: Size) -> Line:
    text, style = words
    return ((fit(text, room.width), style),)


def _wrapped(words: TextPart, room: Size) -> tuple[Line, ...]:
    """Return words that need several lines of a card and fit into them. Otherwise return nothing."""
    text, style = words
    lines = textwrap.wrap(text, max(1, room.width))
    fits = len(lines) <= room.height and all(cell_len(line) <= room.width for line in lines)
    return tuple(((line, style),) for line in lines) if fits and len(lines) > 1 else ()


def shown_words(context: Context, name: str) -> str:
    """Return what the screen says about a node, for the filter: its state, role, faults and their serial numbers."""
    node, state = context.store.nodes[name], context.store.state(name)
    condition = context.condition(name)
    judgement = judge(state)
    words = [
        condition.label(),
        condition.label(2),
        condition,  # its name in JSON and in `state=`
        node_status(state, context.glyphs, 0.0, context.work.get(name)).word,
        raft_role_of(node, context.store.groups),
        duty_of(context, name),
        describe_workloads(state),
        *node.disks,
        *(identity.model for identity in state.facts.identities),
    ]
    words += ["leader" for group in context.store.groups if group.leader == name]
    for fault in (*faults_to_show(state), *judgement.silenced):
        words += [fault_label(state, (fault,)), serials_of((fault,))]
        if fault.part is not None:
            words += [fault.part.name, fault.part.short_name, fault.part.kind]
    return "\n".join(words)
