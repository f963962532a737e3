"""Columns of the Nodes grid: text and colour role of a cell, and sort order of a column.

Cells contain clean text and the name of a role's theme variable. The theme defines the colours.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping
from functools import lru_cache
from operator import attrgetter
from typing import Any

import msgspec

from plasmatui.model.health import GroupState
from plasmatui.model.node import Node, NodeState
from plasmatui.model.words import Health, Power
from plasmatui.report import glyphs
from plasmatui.report.conditions import BUSY_CONDITIONS, NodeActivity, sign_of
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.node import describe_boot_override, joined_finding_ids, system_label
from plasmatui.report.node_summary import NodeStatus as NodeStatus
from plasmatui.report.node_summary import (
    bmc_cell,
    coloured_cell,
    health_cell,
    last_event_text,
    lifecycle_cell,
    name_cell,
    node_status,
)
from plasmatui.report.node_summary import role_style as role_style
from plasmatui.report.system_labels import describe_workloads, raft_role_of, revision_of
from plasmatui.text import clean_line
from plasmatui.ui.nodes.activity import Shown, ShownActivity
from plasmatui.ui.widgets.drawing import Align
from plasmatui.ui.widgets.gridlayout import GAP, GUTTER, Cell, Column


class Field(msgspec.Struct, frozen=True):
    """A column.

    Attributes:
        id: saved in the user's choice of columns, so it never changes.
        width: most cells; 0 takes the remaining width.
        least: narrowest screen (in columns) that shows it without `w`.
        cell: returns the cell; None for those that need more than the node (`row_cells`).
        order: returns the sort key. The view sorts STATE and DETAIL by condition, and readings by `activity_order`.
    """

    id: str
    title: str
    width: int
    least: int
    cell: Callable[[Node, NodeState, Glyphs], Cell] | None
    order: Callable[[Node, NodeState], Any]
    align: Align = "left"


@lru_cache(maxsize=16384)
def natural(text: str) -> tuple[tuple[int, str], ...]:
    """Return a sort key that puts node2 before node10."""
    return tuple((int(part), "") if part.isdecimal() else (-1, part) for part in re.split(r"([0-9]+)", text))


def _node(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    return name_cell(state)


def _power(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    """Return on or off. The next column says why it is unknown."""
    name, role = glyphs.POWER_SIGNS[state.power.value]
    return coloured_cell(
        glyph[name] if state.power.value is Power.UNKNOWN else f"{glyph[name]} {state.power.value}", role
    )


def _stage(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    """Return the stage of the last boot, whatever else is known about the node."""
    stage = state.stage
    if stage is None:
        return coloured_cell(glyph["none"], "muted")
    if stage.outcome == "running":
        return coloured_cell(f"{glyph['busy']} {stage.stage.words}", "busy")
    if stage.outcome == "stopped" or stage.state == "failed":
        return coloured_cell(f"{glyph['error']} {stage.stage.words}", "error")
    return coloured_cell(f"{glyph['ok']} {stage.stage.words}", "ok")


def _boot(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    if state.boot_verified is False:
        return coloured_cell(f"{glyph['error']} {describe_boot_override(state)}", "error")
    text = describe_boot_override(state)
    return coloured_cell(text or glyph["none"], "" if text and text != "none" else "muted")


def _console(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    if state.console.pen is not None:
        activity = "open" if state.console.typist is None else "typing"
        return coloured_cell(f"{glyph['write']} {activity}: {clean_line(state.console.pen.user, 20)}", "write")
    name, role = glyphs.CONSOLE_SIGNS[state.console.status]
    return coloured_cell(f"{glyph[name]} {state.console.status}", role)


def _findings(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    worst = glyphs.worst_severity(state)
    if worst is None:
        return coloured_cell(glyph["none"], "muted")
    name, role = glyphs.SEVERITY_SIGNS[worst]
    return coloured_cell(f"{glyph[name]} " + clean_line(joined_finding_ids(state), 240), role)


def _place(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    unit = "" if node.unit is None else f"/{node.unit}"
    return coloured_cell(clean_line(node.rack, 16) + unit or glyph["none"], "" if node.rack else "muted")


def _event(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    return coloured_cell(glyph.to_displayable(last_event_text(state)) or glyph["none"], "muted")


def _number(state: NodeState) -> int:
    return state.facts.system.generation if state.facts.system is not None else 0


def _generation(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    return coloured_cell(str(_number(state) or ""), "muted")


def _work(node: Node, state: NodeState, glyph: Glyphs) -> Cell:
    """A blank after `1 VM` keeps its number above that of `2 VMs`."""
    counts = [each.count for each in state.facts.workloads if each.count]
    return Cell(describe_workloads(state) + (" " if counts[-1:] == [1] else ""))


def _plain(text: str, limit: int = 40) -> Cell:
    return coloured_cell(clean_line(text, limit) or "-", "" if text else "muted")


LEAST_REST = 12
"""Fewest cells of the column that takes the remaining width."""

ASKED = 10_000
"""Value of `least` for columns shown only with `w`: most rows have the same value, or the state column has it too."""


HEALTH_RANK = {Health.OK: 0, Health.UNKNOWN: 1, Health.DEGRADED: 2, Health.FAILED: 3}

COLUMNS: tuple[Field, ...] = (
    Field("node", "NODE", 14, 0, _node, lambda node, state: natural(node.name)),
    Field("power", "POWER", 6, 0, _power, lambda node, state: str(state.power.value)),
    Field("state", "STATE", 24, 0, None, lambda node, state: 0),
    Field("cpu", "CPU", 12, 0, None, lambda node, state: 0, "right"),
    Field("memory", "MEM", 12, 0, None, lambda node, state: 0, "right"),
    Field("temperature", "TEMP", 13, 140, None, lambda node, state: 0, "right"),
    Field("watts", "WATTS", 14, 140, None, lambda node, state: 0, "right"),
    Field("load", "WORK", 18, 70, _work, lambda node, state: natural(describe_workloads(state)), "right"),
    Field("detail", "DETAIL", 0, 0, None, lambda node, state: 0),
    Field("time", "TIME", 18, 0, None, lambda node, state: -state.last_event_at, "right"),
    Field("system", "SYSTEM", 16, 100, None, lambda node, state: revision_of(state)),
    Field("generation", "GEN", 4, 110, _generation, lambda node, state: _number(state), "right"),
    Field("role", "ROLE", 7, 110, None, lambda node, state: not node.voter),
    Field("serial", "SERIAL", 16, 150, lambda node, state, glyph: _plain(state.facts.serial),
           lambda node, state: state.facts.serial),
    Field("bmc", "BMC", 19, ASKED, lambda node, state, glyph: bmc_cell(state, glyph),
           lambda node, state: str(state.bmc.status)),
    Field("stage", "STAGE", 20, ASKED, _stage, lambda node, state: str(state.stage.stage) if state.stage else ""),
    Field("console", "CONSOLE", 14, ASKED, _console, lambda node, state: str(state.console.status)),
    Field("boot", "BOOT", 16, ASKED, _boot, lambda node, state: describe_boot_override(state)),
    Field("lifecycle", "LIFECYCLE", 14, ASKED, lambda node, state, glyph: lifecycle_cell(state, glyph),
           lambda node, state: str(state.lifecycle)),
    Field("health", "HEALTH", 10, ASKED, lambda node, state, glyph: health_cell(state, glyph),
           lambda node, state: -HEALTH_RANK[state.health]),
    Field("findings", "FINDINGS", 24, ASKED, _findings,
           lambda node, state: -glyphs.severity_rank(glyphs.worst_severity(state))),
    Field("place", "RACK", 8, 100, _place, lambda node, state: (natural(node.rack), node.unit or 0)),
    Field("profile", "PROFILE", 14, 150, lambda node, state, glyph: _plain(node.profile),
           lambda node, state: node.profile),
    Field("address", "BMC ADDRESS", 24, 180, lambda node, state, glyph: _plain(node.bmc_address),
           lambda node, state: natural(node.bmc_address)),
    Field("event", "LAST EVENT", 40, ASKED, _event, lambda node, state: -state.last_event_at),
)  # fmt: skip

BY_ID = {field.id: field for field in COLUMNS}

OF_ACTIVITY: dict[str, Callable[[ShownActivity], Shown | None]] = {
    name: attrgetter(name) for name in ("cpu", "memory", "temperature", "watts")
}


def activity_order(column: str, activity: ShownActivity) -> int:
    """Return a sort key that puts the highest reading first, and nodes without one last."""
    reading = OF_ACTIVITY[column](activity)
    return 1 if reading is None else -reading.value


def _activity_cell(reading: Shown | None) -> Cell:
    return Cell("") if reading is None else coloured_cell(str(reading), "muted" if reading.age else "")


ALIKE: dict[str, Callable[[Node], object]] = {"place": lambda node: node.rack, "profile": lambda node: node.profile}
"""Columns that are left out if all nodes have the same value."""


def columns_for(
    width: int, wide: bool, chosen: Collection[str] = (), nodes: Collection[Node] = (), empty: Collection[str] = ()
) -> tuple[Field, ...]:
    """Return the columns for this screen width: the user's choice if there is one, all if `wide`.
    `empty`: columns for which nothing is known."""
    if chosen and not wide:
        return tuple(field for field in COLUMNS if field.id == "node" or field.id in chosen)
    alike = {id_ for id_, value in ALIKE.items() if len(nodes) > 1 and len({value(node) for node in nodes}) == 1}
    return tuple(field for field in COLUMNS if wide or (field.least <= width and field.id not in {*alike, *empty}))


_DISPENSABLE = (
    "address",
    "profile",
    "serial",
    "place",
    "role",
    "generation",
    "watts",
    "temperature",
    "system",
    "load",
    "time",
)
"""The columns that give way to long texts in the others, in this order."""


def without_overflow(fields: tuple[Field, ...], widths: Mapping[str, int], width: int) -> tuple[Field, ...]:
    """Return the columns that fit into `width` with the texts that they have, whose widths are in `widths`."""
    kept = {field.id: _width(field, widths.get(field.id, 0)) + GAP for field in fields}
    for id_ in _DISPENSABLE:
        if GUTTER + sum(kept.values()) - GAP > width:
            kept.pop(id_, None)
    return tuple(field for field in fields if field.id in kept)


NARROWEST_NAME, WIDEST_NAME = 8, 28


def grid_columns(
    fields: tuple[Field, ...], order: str, reverse: bool, glyph: Glyphs, widths: Mapping[str, int]
) -> list[Column]:
    """Return the grid's columns, as wide as their texts, whose widths are in `widths`. An arrow marks the sort
    column."""
    arrow = glyph["down" if reverse else "up"]
    return [
        Column(
            field.id,
            f"{field.title}{arrow}" if field.id == order else field.title,
            _width(field, widths.get(field.id, 0)),
            flex=0 if field.width else 1,
            align=field.align,
        )
        for field in fields
    ]


def _width(field: Field, longest: int) -> int:
    """Return the width of a column: room for its longest text up to `field.width`, and for its title with an arrow."""
    if field.id == "node":
        return max(NARROWEST_NAME, min(longest, WIDEST_NAME))
    return max(len(field.title) + 1, min(longest, field.width)) + 1 if field.width else LEAST_REST


class Cluster(msgspec.Struct, frozen=True):
    """What a row is compared with: the raft groups, and the system that most nodes run."""

    groups: tuple[GroupState, ...] = ()
    revision: str = ""


BAR = 8
"""Width of a progress bar in cells."""


def bar_text(glyph: Glyphs, part: float) -> str:
    """Return a progress bar. It is full only at the end."""
    full = int(BAR * part)
    return f"{glyph['bar'] * full}{glyph['rest'] * (BAR - full)}  "


def row_cells(
    fields: tuple[Field, ...],
    node: Node,
    state: NodeState,
    glyph: Glyphs,
    now: float = 0.0,
    work: NodeActivity | None = None,
    cluster: Cluster = Cluster(),  # noqa: B008 - frozen
    activity: ShownActivity = ShownActivity(),  # noqa: B008 - frozen
) -> dict[str, Cell]:
    """Return the cells of one row, by column. `now`: Unix seconds, for durations. `work`: the operation on the node."""
    told, revision = node_status(state, glyph, now, work), revision_of(state)
    calm = told.word in ("healthy", "on", "off")
    word = "" if told.word == "off" else told.word if calm else f"{sign_of(told.condition, glyph)} {told.word}"
    bar = "" if told.progress is None else bar_text(glyph, told.progress)
    system = system_label(state)
    cells = {
        "state": Cell(word, told.style),
        "detail": Cell(f"{bar}{told.detail.text}", told.detail.style),
        "time": Cell(told.time, told.style if told.condition in BUSY_CONDITIONS else "role-muted"),
        "system": coloured_cell(system, "muted" if system == revision == cluster.revision else "warning"),
        "role": coloured_cell(raft_role_of(node, cluster.groups), "" if node.voter else "muted"),
        **{column: _activity_cell(reading_of(activity)) for column, reading_of in OF_ACTIVITY.items()},
    }
    return {field.id: cells[field.id] if field.cell is None else field.cell(node, state, glyph) for field in fields}
