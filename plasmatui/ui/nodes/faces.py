"""What the cell of a node in the grid says."""

from __future__ import annotations

import textwrap

from rich.cells import cell_len
from textual.geometry import NULL_SIZE, Size

from plasmatui import units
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
from plasmatui.ui.nodes.activity import shown_activity, tile_lines
from plasmatui.ui.nodes.fault_lines import duty_of
from plasmatui.ui.widgets.cell_grid import Face

_LOUD = URGENT_CONDITIONS | BUSY_CONDITIONS


def face_of(context: Context, name: str, condition: Condition, *, card: bool, room: Size = NULL_SIZE) -> Face:
    """Only a `card` has words. `room`: below its title. Readings take only what a fault or an operation leaves free."""
    store = context.store
    sign = sign_of(condition, context.glyphs)
    style = style_of(condition)
    loud = condition in _LOUD
    if not card or name not in store.nodes:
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
        return Face(sign, style, loud, age, (f"  {told.word}", f"reverse {style}"))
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
    runs = "" if condition in (Condition.OFF, Condition.READY) else describe_workloads(state)
    # The sign of a healthy node says enough. Any other state keeps its line.
    lines = room.height if condition is Condition.HEALTHY else room.height - 1
    readings = tile_lines(shown_activity(context, name), context.glyphs, room.width, lines, runs) if lines > 0 else ()
    if not readings:
        return Face(sign, style, loud, role, word, runs)
    return Face(sign, style, loud, role, lines=readings if condition is Condition.HEALTHY else ((word,), *readings))


def _wrapped(words: TextPart, room: Size) -> tuple[tuple[TextPart, ...], ...]:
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
