"""The matrix of the Health view: its columns and cells."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from plasmatui import units
from plasmatui.model.health import ON_PURPOSE, NodeServices, ServiceState, service_of, state_word
from plasmatui.model.judgement import judge
from plasmatui.model.node import NodeState
from plasmatui.model.parts import Verdict
from plasmatui.model.words import Health
from plasmatui.report.conditions import CONDITION_BY_VERDICT, colour_of, sign_of
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.health import (
    GLYPH_BY_ROLE,
    certificate_expiry_and_role,
    clock_skew_and_role,
    glyph_and_role_of,
    service_label,
    short_finding_word,
    system_state_and_role,
)
from plasmatui.report.node_summary import name_cell, role_style
from plasmatui.ui.context import Context
from plasmatui.ui.nodes.columns import NARROWEST_NAME, WIDEST_NAME, natural
from plasmatui.ui.widgets.gridlayout import GAP, GUTTER, Cell, Column

WORD = 12
"""Width in cells of the longest word with its glyph and the brackets of the cursor."""

GLYPH = 3
"""Width in cells of a glyph with the brackets of the cursor."""

HEALTH = 12

ROOMY = 100
"""Screen width in columns from which on the slowest response time and the certificates are shown."""

WIDE = 140
"""Screen width in columns from which on clock, system and last change are shown."""


_WRONG = frozenset(("service-silent", "certificate-expired", "certificate-untrusted"))
"""Findings about a node that should report its state and does not."""


def services_of(nodes: Iterable[NodeServices]) -> tuple[str, ...]:
    """Return all services that run on any node, in the order of the longest profile, followed by those of other
    profiles."""
    longest = sorted(nodes, key=lambda node: (-len(node.services), natural(node.node)))
    return tuple(dict.fromkeys(each.service for node in longest for each in node.services))


def asked_of(nodes: Iterable[NodeServices]) -> frozenset[str]:
    """Return the services that can be asked on any node. The others have no column."""
    return frozenset(each.service for node in nodes for each in node.services if each.askable)


def telling(context: Context, nodes: Iterable[NodeServices]) -> frozenset[str]:
    """Return which columns about the nodes themselves have something to say. The others would be the same in every
    row."""
    store, found = context.store, set()
    for node in nodes:
        told = {
            "certificate": certificate_expiry_and_role(node, store.now()),
            "clock": clock_skew_and_role(node),
            "system": system_state_and_role(store.systems.get(node.node)),
        }
        found |= {name for name, (_, colour) in told.items() if colour != "muted"}
        if len(found) == len(told):
            break
    return frozenset(found)


def urgency(state: NodeState) -> int:
    """Return the sort key of a node: down first, then failed services, silent ones that should answer, degraded or
    in need of a part, unknown, other problems, healthy, out of service on purpose."""
    found = {finding.id for finding in state.findings}
    verdict = judge(state).verdict
    if verdict is Verdict.DOWN:
        return -1
    if verdict is Verdict.NEEDS_PART:
        return 2
    if state.health is Health.FAILED:
        return 0
    if state.health is Health.DEGRADED:
        return 2
    if state.health is Health.OK:
        return 4 if any(map(short_finding_word, found)) else 5
    if found & _WRONG:
        return 1
    return 6 if state_word(state) in ON_PURPOSE else 3


PROBLEM = 4
"""The last sort key that is a problem."""


def columns(services: Sequence[str], width: int, longest: int, told: frozenset[str]) -> list[Column]:
    """Return the grid's columns for this screen width. `told`: see `telling`."""
    name = max(NARROWEST_NAME, min(longest, WIDEST_NAME))
    beside = [Column("slowest", "SLOWEST", 7), Column("certificate", "CERT", 7)] if width >= ROOMY else []
    if width >= WIDE:
        beside += [Column("clock", "CLOCK", 7), Column("system", "SYSTEM", 10), Column("changed", "CHANGED", 8)]
    beside = [column for column in beside if column.key in told or column.key in ("slowest", "changed")]
    used = GUTTER + name + HEALTH + 2 * GAP + sum(column.width + GAP for column in beside)
    each = (width - used) // max(1, len(services)) - GAP
    found = [Column("node", "NODE", name), Column("health", "HEALTH", HEALTH)]
    for service in services:
        found.append(Column(f"service {service}", service.upper(), max(GLYPH, min(each, max(WORD, len(service))))))
    return [*found, *beside]


def worded(layout: Sequence[Column]) -> bool:
    """Return whether the service columns are wide enough for words."""
    return all(column.width >= WORD for column in layout if column.key.startswith("service "))


def row_cells(context: Context, node: str, names: Sequence[str], *, words: bool, chosen: str) -> dict[str, Cell]:
    """Return the cells of a node. `chosen`: the selected service, "" in other rows."""
    store, glyph, now = context.store, context.glyphs, context.store.now()
    services, state = store.services[node], store.state(node)
    word = state_word(state)
    name, colour = glyph_and_role_of(state.health, word)
    cells = {
        "node": name_cell(state),
        "health": _health(state, f"{glyph[name]} {word}", colour, glyph),
    }
    for service in names:
        cells[f"service {service}"] = _cell(services.service(service), state, glyph, words, service == chosen)
    latency = max((each.latency_ms for each in services.services), default=0.0)
    since = max((each.since for each in services.services if each.askable), default=0.0)
    cells["slowest"] = Cell(f"{latency:.0f}ms" if latency else glyph["none"], "role-muted")
    cells["certificate"] = _signed(glyph, certificate_expiry_and_role(services, now))
    cells["clock"] = _signed(glyph, clock_skew_and_role(services))
    cells["system"] = _signed(glyph, system_state_and_role(store.systems.get(node)))
    cells["changed"] = Cell(units.age(now - since) if since else glyph["none"], "role-muted")
    return cells


def _health(state: NodeState, text: str, colour: str, glyph: Glyphs) -> Cell:
    """Return the health. After an "ok", add any other problem of the node."""
    beside = list(dict.fromkeys(filter(None, (short_finding_word(finding.id) for finding in state.findings))))
    worst = judge(state).worst
    if worst is not None and worst.verdict in (Verdict.DOWN, Verdict.NEEDS_PART):
        condition = CONDITION_BY_VERDICT[worst.verdict]
        word = "down" if worst.verdict is Verdict.DOWN else short_finding_word(worst.finding.id)
        services = f"{text} " if state.health is Health.OK else ""
        return Cell(f"{services}{sign_of(condition, glyph)} {word}", colour_of(condition))
    if state.health is not Health.OK or not beside:
        return Cell(text, role_style(colour))
    return Cell(f"{text} {glyph['warning']} {beside[0]}", role_style("warning"))


def _signed(glyph: Glyphs, told: tuple[str, str]) -> Cell:
    text, colour = told
    sign = f"{glyph[GLYPH_BY_ROLE[colour]]} " if colour in ("warning", "error") else ""
    return Cell(f"{sign}{text}", role_style(colour))


def _cell(service: ServiceState | None, state: NodeState, glyph: Glyphs, words: bool, chosen: bool) -> Cell:
    word = service_of(service, state)
    name, colour = glyph_and_role_of(service.status if service is not None else Health.UNKNOWN, word)
    if word == "silent" and any(finding.id == "service-silent" for finding in state.findings):
        colour = "error"
    if word == "ok":
        colour = "muted"  # a wall of green would hide the rest
    if service is None:
        text = glyph["none"] if chosen else ""
    else:
        text = glyph[name] if word in ("-", "ok") or not words else f"{glyph[name]} {service_label(word)}"
    if service is not None and service.verified is False:
        text += " !tls" if words else "!"
    return Cell(f"[{text}]" if chosen else text, role_style(colour))
