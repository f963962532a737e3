"""The one-line bars around every view: cluster state, running operations, keys."""

from __future__ import annotations

from collections.abc import Sequence

from rich.cells import cell_len

from plasmatui import units
from plasmatui.model.health import GroupState
from plasmatui.model.words import Role
from plasmatui.report.conditions import BROKEN_CONDITIONS, Condition, sign_of
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextPart
from plasmatui.report.problems import ProblemSource
from plasmatui.text import clean_line
from plasmatui.ui.commands.action import Action
from plasmatui.ui.commands.actions import ACTIONS, BY_ID, PREFIX, TYPING
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.suggested_actions import next_steps
from plasmatui.ui.nodes.summary import count_label, count_parts
from plasmatui.ui.operations.running_bar import held_chip

WIDE = 100
"""Columns from which on optional words are shown."""
ROOM_FOR_ALL = 55
"""Cells from which on a failed operation is named beside the counts of an outage."""
NAME: TextPart = (" plasmatui ", "bold role-busy")
CONNECTED: TextPart = (" connected ", "role-muted")


def status_parts(context: Context, fresh: int, width: int) -> tuple[list[TextPart], list[TextPart]]:
    """Return the top line: cluster, environment, quorum, counts; connection and clock at the right. Only what is
    unusual has a colour."""
    store = context.store
    welcome = store.welcome
    left: list[TextPart] = [NAME] if width >= WIDE else [(" ", "")]
    if welcome is not None:
        left.append((f"{clean_line(welcome.cluster, 32)} ", "bold"))
        if welcome.environment:
            careful = welcome.environment.lower().startswith("prod")
            left.append((f"({clean_line(welcome.environment, 16)}) ", "bold role-warning" if careful else "role-muted"))
    if context.read_only:
        left.append((" READ-ONLY ", "reverse role-warning"))
    if context.role is not Role.ADMIN:
        left.append((f" {context.role} ", "reverse role-busy"))
    if width >= WIDE:
        left.append((f" {len(store.nodes)} node{'s' * (len(store.nodes) != 1)} ", ""))
    left += quorum_parts(context.glyphs, store.groups)
    right: list[TextPart] = held_chip(context, wide=width >= WIDE)
    if others := len(store.others):
        right.append((f" {others + 1} users ", "role-busy"))
    if context.frozen:
        right.append((f" FROZEN +{fresh} ", "reverse role-warning"))
    if store.link.online and not store.link.silent:
        right.append(CONNECTED)
    elif store.link.seen:  # else nothing is shown that could be outdated
        right.append((f" STALE {units.age(store.clock() - store.link.seen)} ", "reverse role-error"))
    right.append((f" {units.clock(context.clock(), seconds=False)} ", ""))
    # The counts take the room of these two before they lose a word.
    spare = [part for part in (CONNECTED, NAME) if part in (*left, *right)]
    counts = problem_parts(context, width - _length(*left, *right) + _length(*spare) - (NAME in spare))
    if _length(*left, *counts, *right) > width:
        right = [part for part in right if part is not CONNECTED]
    if _length(*left, *counts, *right) > width:
        left[0] = (" ", "")
    return [*left, *counts], right


def _length(*parts: TextPart) -> int:
    return sum(cell_len(text) for text, _ in parts)


def problem_parts(context: Context, room: int) -> list[TextPart]:
    """Count the nodes by their condition, the worst first. No other place of the screen does. Before that, name the
    newest failed operation, and count the engine's notices. Quorum and holds have their own places."""
    glyph = context.glyphs
    conditions = +context.tally.counts
    others: list[TextPart] = []
    failed = next((each for each in context.problems if each.source is ProblemSource.FAILED_OPERATION), None)
    has_outage = not BROKEN_CONDITIONS.isdisjoint(conditions)
    if failed is not None and (room >= ROOM_FOR_ALL or not has_outage):
        others.append((f"  {glyph['error']} {failed.state}", "bold role-error"))
    if notices := len(context.store.notices):
        others.append((f"  {glyph['warning']} {notices} notice{'s' * (notices > 1)}", "bold role-warning"))
    counts = count_parts(glyph, context.tally, room - _length(*others))
    return [*others, *counts]


def counted_condition(context: Context, text: str) -> Condition | None:
    """Return the condition whose sign or count in the top line is this text."""
    for each in +context.tally.counts:
        if text in (sign_of(each, context.glyphs), count_label(context.tally, each)):
            return each
    return None


def selection_parts(context: Context, *, shows_cursor: bool) -> list[TextPart]:
    """Return which nodes the keys act on, unless the view shows that."""
    if context.marks:
        hidden = f" ({len(context.hidden)} hidden)" if context.hidden else ""
        return [(f"  {len(context.marks)} marked{hidden}", "bold role-mark")]
    if shows_cursor or not context.current:
        return []
    return [(f"  {context.glyphs['closed']} {context.current}", "bold")]


def quorum_parts(glyph: Glyphs, groups: Sequence[GroupState]) -> list[TextPart]:
    """Return the margin of the raft group that has the least, whatever the reason is that voters are missing."""
    if not groups:
        return []
    known = [group for group in groups if group.readable and group.voters]
    worst = min(known, key=lambda group: (not group.lost, not group.at_risk, group.margin), default=None)
    counts = f"{worst.healthy}/{worst.voters}" if worst is not None else ""
    if worst is not None and worst.lost:
        return [(" ", ""), (f" {glyph['error']} quorum lost {counts} ", "bold reverse role-error")]
    if worst is not None and worst.at_risk:
        return [(f" {glyph['warning']} quorum {counts}, none to spare", "bold role-warning")]
    if worst is None or len(known) < len(groups):
        return [(f" {glyph['unknown']} quorum unknown", "role-unknown")]
    spare = f", {worst.margin} to spare" if worst.voters > 1 else ""
    return [(f" quorum {counts}{spare}", "" if worst.healthy == worst.voters else "role-warning")]


def banner_parts(context: Context, width: int) -> tuple[list[TextPart], list[TextPart]]:
    """Return why the engine is unreachable and the keys that help. If it is reachable, return the past moment that
    is shown, if any. A long reason is cut; one of the keys shows all of it."""
    link = context.store.link
    if link.silent:
        return [
            (f" {context.glyphs['error']} The engine is not responding. This data may be stale.", "bold role-error")
        ], []
    if link.online:
        return past_parts(context, width)
    if link.starting:
        return [(" Starting the engine ...", "role-busy")], []
    wait = max(0, int(link.retry_at - context.store.clock() + 0.999)) if link.retry_at else 0
    wide = width >= WIDE
    then = f"{'next ' if wide else ''}try in {wait}s" if wait else "trying now"
    return (
        [(f" {context.glyphs['error']} engine not connected, {then} ", "bold role-error"), (link.reason, "role-error")],
        _keys(context, ("global.refresh", "retry"), ("global.problems", "all problems" if wide else "problems")),
    )


def _keys(context: Context, *named: tuple[str, str]) -> list[TextPart]:
    """Return the keys of actions, each with a word. They are buttons for the mouse."""
    return [
        part
        for action, word in named
        for part in ((f" {context.keymap.first(action)}", "bold role-busy"), (f" {word} " if word else "", ""))
    ]


def past_parts(context: Context, width: int) -> tuple[list[TextPart], list[TextPart]]:
    """Return the past moment shown, its age, and the keys to leave it. Empty in the present."""
    past = context.store.past
    if past is None:
        return [], []
    ago = context.store.clock() - past.at
    left: list[TextPart] = [
        (f" AT {units.moment(past.at, context.store.clock())} ", "reverse role-warning"),
        (f" {units.age(ago)} ago ", "bold role-warning"),
    ]
    if past.silent:
        left.append((f" engine was off; data until {units.moment(past.silent, past.at)} ", "role-error"))
    keys = _keys(context, ("global.earlier", ""), ("global.later", "a minute"))
    if width >= WIDE:
        keys += _keys(context, ("global.event_before", ""), ("global.event_after", "an event"))
    return left, [*keys, (" :now", "bold role-busy"), (" ", "")]


VIEWS = {"nodes": "Nodes", "consoles": "Consoles", "logs": "Logs", "operations": "Operations", "health": "Health",
         "boot": "PXE"}  # fmt: skip
"""Views with a digit key, and their names in the second line."""


def view_parts(context: Context, shown: str, room: int) -> list[TextPart]:
    """Return the views with their keys, and mark the current one. If space is limited, name only that one."""
    parts = _views(context, shown, VIEWS)
    if sum(len(text) for text, _ in parts) > room:
        parts = _views(context, shown, {name: word if name == shown else "" for name, word in VIEWS.items()})
    return parts


def _views(context: Context, shown: str, words: dict[str, str]) -> list[TextPart]:
    parts: list[TextPart] = []
    for name, word in words.items():
        key = context.keymap.first(f"global.{name}")
        if name == shown:
            parts.append((f" {key} {word} ", "bold reverse"))
        else:
            parts += [(f" {key}", "bold role-busy"), (f" {word} " if word else " ", "role-muted")]
    return parts


LATER = ("shell", "open")
"""Words of the footer that are left out first."""
STEPS = 4
"""Most keys for the selected nodes that come before those of the view."""


def key_parts(
    context: Context,
    scope: str,
    width: int,
    idle: frozenset[str] = frozenset(),
    nodes: Sequence[str] = (),
) -> list[TextPart]:
    """Return the footer: what fits these `nodes` now, the keys of the scope as far as there is room, then the global
    ones. Unavailable ones are dim, `idle` actions are left out. While the user types on a console: the keys after the
    prefix, and the key that lists them all."""
    parts: list[TextPart] = []
    last = _keys_of(context, "global")
    steps = _steps(context, scope, nodes)
    entries = [*steps, *(entry for entry in _keys_of(context, scope, idle) if entry not in steps)]
    if scope == "writing":
        parts = [(f" {TYPING} ", "reverse role-write"), (f" {PREFIX}, then ", "bold role-write")]
        *entries, help_entry = _keys_of(context, scope)
        last = [help_entry]
    room = width - sum(len(text) for entry in [parts, *last] for text, _ in entry)
    first = STEPS if scope in ("nodes", "node") else 1
    fits = set()
    for place in sorted(
        range(len(entries)), key=lambda at: first <= at if at < len(steps) else entries[at][1][0].strip() in LATER
    ):
        size = sum(len(text) for text, _ in entries[place])
        if size <= room:
            room -= size
            fits.add(place)
    parts += [part for place, entry in enumerate(entries) if place in fits for part in entry]
    return [*parts, *(part for entry in last for part in entry)]


def _steps(context: Context, scope: str, nodes: Sequence[str]) -> list[list[TextPart]]:
    """Return the keys for what can be done with these nodes. The view of operations has its own."""
    if not nodes or scope == "operations" or f"{scope}.all" not in BY_ID:
        return []
    steps = [
        (BY_ID.get(f"{scope}.{name}") or BY_ID.get(f"global.{name}"), word) for name, word in next_steps(context, nodes)
    ]
    return [_entry(context, action, word) for action, word in steps if action and context.keymap.first(action.id)]


def _keys_of(context: Context, scope: str, idle: frozenset[str] = frozenset()) -> list[list[TextPart]]:
    shown = (each for each in ACTIONS if each.footer and each.scope == scope and not each.call.startswith("act("))
    return [
        _entry(context, each, each.footer) for each in shown if context.keymap.first(each.id) and each.id not in idle
    ]


def _entry(context: Context, action: Action, word: str) -> list[TextPart]:
    off = "dim role-muted" if context.disabled(action) else ""
    style = off or ("bold role-write" if action.acts else "bold role-busy")
    return [(f" {context.keymap.first(action.id)}", style), (f" {word} ", off)]
