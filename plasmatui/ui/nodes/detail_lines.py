"""Details of a node as text lines."""

from __future__ import annotations

from plasmatui import units
from plasmatui.model.facts import SystemKind
from plasmatui.model.node import ConsoleState, NodeState
from plasmatui.model.words import BmcStatus, ConsoleStatus, Health, Power
from plasmatui.report import glyphs
from plasmatui.report.conditions import sign_of, style_of
from plasmatui.report.disk_health import disk_line_parts
from plasmatui.report.faults import faults_to_show, finding_title
from plasmatui.report.finding import explain_command_line, finding_lines, with_nodes_in_remedy
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.report.node import describe_boot_override, lifecycle_with_flags
from plasmatui.report.node_summary import node_status
from plasmatui.report.switch_ports import describe_port
from plasmatui.report.system_labels import revision_of
from plasmatui.ui.context import Context
from plasmatui.ui.health import lines as healthlines
from plasmatui.ui.nodes.activity import pane_parts, shown_activity

_SSH_PORT = 22
WAITED = 3
"""Pods or jobs that are named while a node is being emptied."""


def console_text(state: NodeState) -> str:
    """Describe the state of the console."""
    console = state.console
    words = ["connected" if console.status is ConsoleStatus.OPEN else str(console.status)]
    if console.finding:
        words.append(console.finding)
    if console.recording and console.status is ConsoleStatus.OPEN:
        words.append("recording")
    if console.pen is not None:
        words.append(writer_text(console))
    return ", ".join(words)


def writer_text(console: ConsoleState) -> str:
    """Name the user who may type on a console, and say whether they have done so recently."""
    if console.pen is None:
        return ""
    activity = "is attached" if console.typist is None else "is typing"
    return f"{console.pen.user} ({console.pen.terminal}) {activity}"


def console_trouble(state: NodeState) -> str:
    """Describe the state of the console if it is not the usual one: connected and recording."""
    console = state.console
    usual = console.status is ConsoleStatus.OPEN and console.recording and not console.finding and console.pen is None
    return "" if usual else console_text(state)


def console_notice(context: Context, name: str) -> tuple[list[str], bool]:
    """Return the message for a console that shows nothing: the reason, and what to do.

    The second value is whether the message also appears below earlier console output.
    """
    state = context.store.state(name)
    console = state.console
    why = [console.message or state.bmc.message] if console.message or state.bmc.message else []
    if console.status is ConsoleStatus.OPEN:
        if state.power.value is not Power.OFF:
            return ["Connected. No output yet."], False
        since = f" since {units.clock(state.power.since)}" if state.power.since else ""
        by = f", by {state.power.by}" if state.power.by else ""
        keys, work = context.keymap, context.work.get(name)
        if work is not None and not work.node.state.ended:
            return [f"Off{since}{by}", f"Operation {work.number}: {work.order}"], False
        return [f"Off{since}{by}", f"{keys.first('nodes.power')}: power, {keys.first('nodes.boot')}: boot"], False
    if console.status is ConsoleStatus.CONNECTING:
        return ["Opening the console ..."], False
    if console.status is ConsoleStatus.HELD:
        return ["Another BMC client is using this console.", *why, "ctrl+e o: end its session and take over"], True
    if console.status is ConsoleStatus.UNAVAILABLE:
        return ["This machine has no console that can be opened.", *why], True
    retry = console.retry_at or state.bmc.retry_at
    then = f"Retrying in {units.age(retry - context.clock())}." if retry > context.clock() else "Retrying now."
    if state.bmc.status is BmcStatus.REFUSED:
        then = "No automatic retry: press ctrl+r"
    return [f"The console is not open ({console.finding or state.bmc.finding or console.status}).", *why, then], True


def address_of(context: Context, name: str) -> str:
    """Return the address that the screen shows and copies: the one that SSH uses, if the engine has tried to log in."""
    node, system = context.store.nodes[name], context.store.systems.get(name)
    if system is not None and system.ssh_address:
        return system.ssh_address
    return node.production_ip or node.provisioning_ip or node.outside_address


def _unusual_ssh_port(context: Context, name: str) -> str:
    system = context.store.systems.get(name)
    return f"SSH port {system.ssh_port}" if system is not None and system.ssh_port not in (0, _SSH_PORT) else ""


def overview(context: Context, name: str) -> list[TextLine]:
    """Return a node's state in the first line, then what it is and runs."""
    node, state = context.store.nodes[name], context.store.state(name)
    told = node_status(state, context.glyphs, context.clock(), context.work.get(name))
    place = f"{node.rack}/{node.unit}" if node.rack and node.unit is not None else node.rack
    model = next((each.model for each in state.facts.identities if each.model), "")
    sign: TextPart = (f"{sign_of(told.condition, context.glyphs)} ", style_of(told.condition))
    booting = state.stage is not None and state.stage.outcome != "healthy" and state.health is not Health.OK
    left_out = ("system", "services") if booting else ("system",)
    rows: list[tuple[str, list[TextPart]]] = [
        ("state", [sign, (told.word, told.style), (f"  {told.detail.text}", "role-muted")]),
        *_activity_rows(context, name),
        *_system_rows(context, name),
        *(row for row in healthlines.fact_rows(context, name) if row[0] not in left_out),
        *_known_row("machine", node.profile, place, model, state.facts.serial),
        *_known_row("address", address_of(context, name), _unusual_ssh_port(context, name), *node.macs[:1]),
        *_bmc(context, name, below_faults=True),
        *(("note", [(f"{note.by}: ", "role-muted"), (note.text, "")]) for note in state.notes),
    ]
    return [text_line((f" {title:<11} ", "role-muted"), *parts, hang=13) for title, parts in rows]


def _known_row(title: str, *values: str, separator: str = "  ") -> list[tuple[str, list[TextPart]]]:
    """Return a row with those of the values that are known, or no row if none is."""
    text = separator.join(filter(None, values))
    return [(title, [(text, "")])] if text else []


def _activity_rows(context: Context, name: str) -> list[tuple[str, list[TextPart]]]:
    parts = pane_parts(shown_activity(context, name), context.glyphs)
    return [("activity", parts)] if parts else []


def _system_rows(context: Context, name: str) -> list[tuple[str, list[TextPart]]]:
    state = context.store.state(name)
    system, rows = state.facts.system, list[tuple[str, list[TextPart]]]()
    if system is not None:
        generation = f"  generation {system.generation}" if system.generation else ""
        version = f"  {system.version}" if system.revision else ""
        pending: TextPart = ("  needs a reboot" if state.needs_reboot else "", "role-warning")
        is_up = state.power.value is not Power.OFF and (state.stage is None or state.stage.outcome == "healthy")
        title = "runs" if is_up or system.kind is SystemKind.INSTALLER else "has"
        rows.append((title, [(revision_of(state), "bold"), (generation, ""), (version, "role-muted"), pending]))
    for each in state.facts.workloads:
        odd = each.cordoned or each.ready is False or each.problem
        if not (odd or each.summary or each.count == 0):
            continue
        rows.append(
            (
                each.service,
                [(each.summary or (f"no {each.noun}s" if each.count == 0 else "-"), "role-warning" if odd else "")],
            )
        )
        held = each.work[:WAITED] if each.cordoned else ()
        rows += [("" if index else "waiting for", [(text, "")]) for index, text in enumerate(held)]
    return rows


def _disk_rows(context: Context, name: str) -> list[tuple[str, list[TextPart]]]:
    system = context.store.systems.get(name)
    disks = () if system is None else system.disks
    return [("" if index else "disk health", disk_line_parts(disk)) for index, disk in enumerate(disks)]


def _switch_rows(context: Context, name: str) -> list[tuple[str, list[TextPart]]]:
    rows: list[tuple[str, list[TextPart]]] = []
    for port in context.store.state(name).facts.switch_ports:
        parts: list[TextPart] = [(f"{port.interface}: {describe_port(port)}", "")]
        if port.unheard_since:
            parts.append((f"  not seen since {units.moment(port.unheard_since, context.clock())}", "role-muted"))
        rows.append(("" if rows else "switch", parts))
    return rows


def details(context: Context, name: str) -> list[TextLine]:
    """Return all details of a node: inventory, power, BMC with its circuit breaker, console, findings with cause and
    remedy."""
    node, state, now = context.store.nodes[name], context.store.state(name), context.clock()
    glyph = context.glyphs
    addresses = {"provisioning": node.provisioning_ip, "production": node.production_ip}
    if address_of(context, name) not in addresses.values():
        addresses["SSH"] = address_of(context, name)
    rows: list[tuple[str, list[TextPart]]] = [
        *_known_row("profile", node.profile, "voter" if node.voter else "", separator=" "),
        *_known_row("MAC", *node.macs, separator=", "),
        *_known_row("addresses", *(f"{kind} {address}" for kind, address in addresses.items() if address)),
        *_switch_rows(context, name),
        *_known_row("disks", *node.disks, separator=", "),
        *_disk_rows(context, name),
        *_known_row("rack", node.rack, "" if node.unit is None else f"unit {node.unit}", separator=" "),
        *_known_row("tags", *node.tags, separator=", "),
    ]
    power_glyph, power_role = glyphs.POWER_SIGNS[state.power.value]
    by = f", by {state.power.by}" if state.power.by else ""
    said = f"  since {units.age(now - state.power.since)}, {state.power.source}{by}" if state.power.since else ""
    rows.append(("power", [(f"{glyph[power_glyph]} {state.power.value}", f"role-{power_role}"), (said, "role-muted")]))
    rows += _bmc(context, name) or _known_row("BMC", "none")
    verified = {True: "read back", False: "reverted", None: "unverified"}[state.boot_verified]
    boot = f"{describe_boot_override(state)} ({verified})" if state.boot else "not read yet"
    rows.append(("boot device", [(boot, "role-error" if state.boot_verified is False else "")]))
    rows.append(("console", [(console_text(state), ""), (f"  {state.console.message}", "role-muted")]))
    rows.append(("identify", [("light on" if state.identify else "light off", "")]))
    rows.append(("lifecycle", [(f"{lifecycle_with_flags(state)}  health {state.health}", "")]))
    if state.lock is not None:
        until = f" until {units.dated(state.lock.until)}" if state.lock.until else ""
        rows.append(("locked", [(f"by {state.lock.by}: {state.lock.reason}", "bold role-warning"),
                                (f"  since {units.age(now - state.lock.since)}{until}", "role-muted")]))  # fmt: skip
    for note in state.notes:
        rows.append(("note", [(f"{units.dated(note.wall)} {note.by}: ", "role-muted"), (note.text, "")]))
    for each in state.facts.identities:
        known = "  ".join(filter(None, (each.hostname, each.model, each.serial, each.uuid, *each.macs)))
        rows.append(
            (f"{finding_title(each.source)} says", [(known, ""), (f"  {units.moment(each.at, now)}", "role-muted")])
        )
    rows += _system_rows(context, name)
    rows += healthlines.fact_rows(context, name)
    if state.operation:
        rows.append(("operation", [(f"{glyph['busy']} {state.operation} holds this node", "role-busy")]))
    lines = [text_line((f" {title:<12} ", "role-muted"), *parts, hang=14) for title, parts in rows]
    for finding in state.findings:
        lines += [
            text_line(("", "")),
            *finding_lines(glyph, with_nodes_in_remedy(finding, name)),
            explain_command_line(finding.id),
        ]
    return lines


def _bmc(context: Context, name: str, *, below_faults: bool = False) -> list[tuple[str, list[TextPart]]]:
    node, bmc, now = context.store.nodes[name], context.store.state(name).bmc, context.clock()
    if not node.bmc_driver and not node.bmc_address:
        return []
    glyph, role = glyphs.BMC_SIGNS[bmc.status]
    parts: list[TextPart] = [(f"{context.glyphs[glyph]} {bmc.status}", f"role-{role}")]
    if bmc.finding:
        parts.append((f" {bmc.finding}", f"role-{role}"))
    if bmc.latency_ms:
        parts.append((f"  {bmc.latency_ms:.0f} ms", "role-muted"))
    rows = [("BMC", [(" ".join(filter(None, (node.bmc_driver, node.bmc_address))) + "  ", ""), *parts])]
    shown = faults_to_show(context.store.state(name)) if below_faults else ()
    if bmc.message and all(each.finding.id != bmc.finding for each in shown):
        rows.append(("", [(bmc.message, "")]))
    if bmc.failures:
        tries = f"{bmc.failures} attempts failed in a row"
        if bmc.retry_at:
            tries += f"; retrying in {units.age(bmc.retry_at - now)}"
        elif bmc.status is BmcStatus.REFUSED:
            tries += "; no automatic retry: press ctrl+r"
        rows.append(("", [(tries, "role-warning")]))
    return rows
