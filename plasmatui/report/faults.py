"""A node's faults in words: a short name for its tile, a headline, and the explanation below the headlines."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from plasmatui import units
from plasmatui.model.health import (
    DISK_FAILING,
    DISK_FULL,
    LOGIN_LOST,
    MIRROR_DEGRADED,
    NODE_DOWN,
    PART_SILENCED,
    POWER_LOST,
    STORAGE_MISSING,
    kind_of,
)
from plasmatui.model.judgement import FRESH, Fault, judge
from plasmatui.model.node import Finding, NodeState
from plasmatui.model.parts import Part, PartKind, Verdict
from plasmatui.report.conditions import OF_VERDICT, colour_of, sign_of
from plasmatui.report.finding import SHOWN, TO_FIX, gist, page_line
from plasmatui.report.glyphs import SEVERITY, Glyphs
from plasmatui.report.lines import TextLine, text_line
from plasmatui.text import clean_line

_OF_SERVICES: Final = {"service-unhealthy": "unhealthy", "service-silent": "silent"}
"""Findings whose subjects are services."""
_OF_PARTS: Final = {DISK_FULL: "full", DISK_FAILING: "failing", STORAGE_MISSING: "missing", PART_SILENCED: "silenced"}
_SPELLED: Final = {
    word.lower(): word for word in ("BMC", "DHCP", "HTTP", "iPXE", "MAC", "NIC", "NixOS", "SOL", "SSH", "TFTP", "TLS")
}
_LONGEST_NAME: Final = 11
"""Of a part on the narrowest tile. Redfish has names such as "Physical Disk 0:1:3"."""


def words_of(finding: str) -> str:
    """Return the id of a finding as words: `no DHCP answer`."""
    return " ".join(_SPELLED.get(word, word) for word in finding.split("-"))


def faults_to_show(state: NodeState) -> list[Fault]:
    """Return a node's faults, the worst first. A machine that is down has that one fault, and not another for each
    thing of it that is silent."""
    judgement = judge(state)
    if judgement.verdict is not Verdict.DOWN and state.finding("service-silent"):
        # A silent voter is the cause of a lost majority, and must not look like the one that still runs.
        return sorted(judgement.faults, key=lambda fault: fault.finding.id == "quorum-lost")
    if judgement.verdict is not Verdict.DOWN:
        return list(judgement.faults)
    implied = {"service-silent"}
    if state.finding(NODE_DOWN) or state.finding(POWER_LOST):
        implied.add(LOGIN_LOST)
    if state.finding(NODE_DOWN) and state.bmc.finding == "bmc-unreachable":
        implied |= {state.bmc.finding, state.console.finding}
    return [fault for fault in judgement.faults if fault.finding.id not in implied]


def remarks_of(state: NodeState) -> list[Finding]:
    """Return the findings that are neither faults nor silenced ones."""
    judged = {PART_SILENCED, *(finding.id for finding in judge(state).findings)}
    return [finding for finding in state.findings if finding.id not in judged]


def by_finding(faults: Sequence[Fault]) -> list[list[Fault]]:
    """Group faults by their finding, and keep their order."""
    groups: dict[str, list[Fault]] = {}
    for fault in faults:
        groups.setdefault(fault.finding.id, []).append(fault)
    return list(groups.values())


def _named_part(fault: Fault) -> Part | None:
    """Return the part that needs repair or is silenced. Version 0.7.0 has stored some faults without one."""
    is_about_part = fault.verdict is Verdict.NEEDS_PART or fault.finding.id == PART_SILENCED
    return fault.part if is_about_part and fault.part is not None and fault.part.short_name else None


def _parts_of(faults: Sequence[Fault]) -> list[Part]:
    """Return each part once. A dead disk stands for all its partitions, and for the arrays that miss it."""
    parts = [part for part in map(_named_part, faults) if part is not None]
    arrays = {part.group for part in parts}
    distinct: dict[tuple[str, str], Part] = {}
    for part in parts:
        if part.kind is not PartKind.ARRAY or part.name not in arrays:
            distinct.setdefault((part.short_name, part.serial), part)
    return list(distinct.values())


def serials_of(faults: Sequence[Fault]) -> str:
    """Return the serial numbers of the parts, "" if none is known."""
    return ", ".join(part.serial for part in _parts_of(faults) if part.serial)


def fault_words(state: NodeState, faults: Sequence[Fault]) -> str:
    """Name the first of these faults in a few words, and count further parts: `down`, `PSU2 fault +1`."""
    finding = faults[0].finding
    if finding.id == NODE_DOWN:
        return "down"
    if _named_part(faults[0]) is not None:
        part, *others = _parts_of(faults)
        name = part.short_name if len(part.short_name) <= _LONGEST_NAME else words_of(part.kind)
        more = f" +{len(others)}" if others else ""
        return f"{clean_line(name)} {_state_of(part, faults)}{more}"
    if finding.id in _OF_SERVICES and finding.subjects:
        return _service_words(state, finding)
    parts = (each.part for each in faults if each.finding.id == finding.id)
    if of_units := [part for part in parts if part and part.kind is PartKind.UNIT]:
        how = "restarts" if of_units[0].only_restarts else "failed"
        more = f" +{len(of_units) - 1}" if of_units[1:] else ""
        return f"{clean_line(of_units[0].name, 60)} {how}{more}"
    return words_of(finding.id)


def _state_of(part: Part, faults: Sequence[Fault]) -> str:
    id_ = next(each.finding.id for each in faults if each.part == part)
    if id_ == MIRROR_DEGRADED and part.kind is PartKind.DISK:  # it has dropped out, or has errors
        return "mirror fault"
    return _OF_PARTS.get(id_, "fault")


def _service_words(state: NodeState, finding: Finding) -> str:
    how = _OF_SERVICES[finding.id]
    if len(finding.subjects) > 1:
        return f"{len(finding.subjects)} services {how}"
    service = clean_line(finding.subjects[0].name, 40)
    facts = state.facts.workload(service)
    if facts is not None and facts.ready is False:
        return f"{service} not ready"
    return f"{service} {how}"


def own_detail(fault: Fault) -> str:
    """Return what `fault_words` leaves out of this very fault, "" if there is only the definition of its kind."""
    finding, part = fault.finding, fault.part
    if part is not None:
        reading = "" if part.kind is PartKind.UNIT else "; ".join(fault.evidence)
        if serials_of((fault,)):  # the fact has named the part, and its model or path would push the reading out
            reading = re.sub(rf" \([^()]*{re.escape(part.serial)}[^()]*\)", "", reading)
        subject, _, rest = reading.partition(": ")
        return rest if rest and subject.startswith((part.name, part.short_name)) else reading
    kind = kind_of(finding.id)
    if kind is None or kind.cause != finding.cause:
        return finding.cause
    if not fault.evidence or fault.verdict is Verdict.DOWN:
        return ""
    return gist(fault.evidence[0])[1] if fault.verdict is Verdict.FAILED else fault.evidence[0]


def fault_detail(fault: Fault, now: float) -> str:
    """Return one line about a fault. It begins with a serial number, because its end may be cut off."""
    if fault.read is not None:
        serial = serials_of((fault,))
        return f"{serial}: {fault.describe(now)}" if serial else fault.describe(now)
    if fault.finding.id in _OF_SERVICES and fault.finding.evidence:
        return "; ".join(fault.finding.evidence)
    return fault.finding.cause


def headlines(glyph: Glyphs, state: NodeState, faults: Sequence[Fault], now: float) -> list[TextLine]:
    """Return a line for each part of one finding, or one for the finding: what, its serial number, and since when."""
    first = faults[0]
    is_silenced = first.finding.id == PART_SILENCED
    condition = OF_VERDICT[first.verdict]
    sign = glyph["none"] if is_silenced else sign_of(condition, glyph)
    style = "" if is_silenced else f"bold {colour_of(condition)}"

    def headline(title: str, serial: str, since: float) -> TextLine:
        parts = [(f" {sign} {title}  ", style)]
        if serial:
            parts += [("serial ", ""), (f"{serial}  ", "bold")]
        if since:
            parts.append((f"for {units.age(now - since)}, since {units.moment(since, now)}", ""))
        return text_line(*parts, hang=3)

    suffix = " (silenced)" if is_silenced else ""
    lines = [headline(_title(part) + suffix, part.serial, part.since or first.since) for part in _parts_of(faults)]
    return lines or [headline(fault_words(state, faults), "", first.since)]


def _title(part: Part) -> str:
    kind = words_of(part.kind)
    return part.short_name if kind in part.short_name.lower() else f"{kind} {part.short_name}"


def explanation(glyph: Glyphs, finding: Finding, now: float, *, whole: bool = False) -> list[TextLine]:
    """Return what stands below a headline: what was read, what that means, and what to do."""
    cause = text_line((f"   {finding.cause}", ""), hang=3)
    return [*_readings(glyph, finding, now, whole=whole), cause, *_advice(finding, whole=whole)]


def explained(
    glyph: Glyphs, finding: Finding, now: float, *, whole: bool = False, look: tuple[str, str] | None = None
) -> list[TextLine]:
    """Return a finding that has no headline, such as that of a boot, with its cause first.

    `whole`: with all of the evidence, and a link to the manual. `look`: sign and style, if not the severity's."""
    name, role = SEVERITY[finding.severity]
    sign, style = look or (glyph[name], f"role-{role}")
    cause = text_line((f" {sign} {finding.cause}", f"bold {style}"), hang=3)
    return [cause, *_readings(glyph, finding, now, whole=whole), *_advice(finding, whole=whole)]


def _readings(glyph: Glyphs, finding: Finding, now: float, *, whole: bool) -> list[TextLine]:
    """Return the evidence that is never cut: that of parts and services, and on request that from logs."""
    if not whole and not finding.subjects:
        return []
    evidence = list(finding.evidence)
    if not whole and len(evidence) > SHOWN + 1:
        evidence[SHOWN:] = [f"and {len(evidence) - SHOWN} more"]
    read = min((part.read for part in finding.subjects if part.read), default=now)
    if now - read > FRESH:
        evidence.append(f"This was last read {units.age(now - read)} ago.")
    return [text_line((f"   {glyph['sep']} ", "role-muted"), (line, ""), hang=5) for line in evidence]


def _advice(finding: Finding, *, whole: bool) -> list[TextLine]:
    """Return the remedy with the id that `explain` takes, and the gist of the log lines that `_readings` omits."""
    remedy = text_line(
        (f"   {TO_FIX}: ", "role-busy"), (finding.remedy, ""), (f" ({finding.id})", "role-muted"), hang=3
    )
    lines = [remedy] if finding.remedy else []
    if whole:
        lines.append(page_line(finding.id))
    elif not finding.subjects:
        gists = dict.fromkeys(": ".join(filter(None, gist(line))) for line in finding.evidence[:SHOWN])
        lines += [text_line((f"   {' '.join(text.split())}", "role-muted"), hang=5, cut=True) for text in gists]
    return lines
