"""A node's faults in words: a short name for its tile, a headline, and the explanation below the headlines."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from plasmatui import units
from plasmatui.model.diagnosis import Evidence, diagnose
from plasmatui.model.health import (
    DISK_FAILING,
    DISK_FULL,
    IN_INSTALLER,
    KEEPS_RESTARTING,
    LOGIN_LOST,
    MIRROR_DEGRADED,
    NODE_DOWN,
    PART_SILENCED,
    POWER_LOST,
    RESTARTED,
    STORAGE_MISSING,
    kind_of,
)
from plasmatui.model.judgement import FRESH, Fault, boot_fault, judge
from plasmatui.model.node import Finding, NodeState
from plasmatui.model.parts import ZFS, ArrayRole, ArrayState, Defect, Part, PartKind, Verdict
from plasmatui.model.repairs import TREATMENTS
from plasmatui.model.why_off import OffReason
from plasmatui.model.words import Severity
from plasmatui.report.conditions import OF_VERDICT, colour_of, sign_of
from plasmatui.report.finding import SHOWN, TO_FIX, gist, page_line
from plasmatui.report.glyphs import SEVERITY, Glyphs
from plasmatui.report.lines import TextLine, text_line
from plasmatui.text import clean_line

_OF_SERVICES: Final = {"service-unhealthy": "unhealthy", "service-silent": "not responding"}
"""Findings whose subjects are services."""
_OF_PARTS: Final = {DISK_FULL: "full", DISK_FAILING: "failing", STORAGE_MISSING: "missing", PART_SILENCED: "silenced"}
_OF_DEFECTS: Final = {
    Defect.KEY_REFUSED: "SSH key refused",
    Defect.HOST_KEY_CHANGED: "SSH host key changed",
    Defect.NO_INPUT_POWER: "has no input power",
    Defect.DISK_GONE: "disk gone",
}
"""The words for each defect. Those for a login stand alone. The others follow the name of their part."""
_OF_ARRAYS: Final = {
    ArrayState.SUSPENDED: "suspended",
    ArrayState.STOPPED: "stopped",
    ArrayState.DATA_DAMAGED: "damaged",
    ArrayState.DISK_ERRORS: "errors",
    ArrayState.REBUILDING: "rebuilding",
}
_WHY_OFF: Final = {
    OffReason.HEAT: "overheated",
    OffReason.POWER_FAULT: "power fault",
    OffReason.OPEN_LID: "off, lid open",
    OffReason.MAINS: "AC lost",
}
"""The most dangerous reason comes first."""
_SPELLED: Final = {
    word.lower(): word for word in ("BMC", "DHCP", "HTTP", "iPXE", "MAC", "NIC", "NixOS", "SOL", "SSH", "TFTP", "TLS")
}
_LONGEST_NAME: Final = 11
"""The longest name of a part that fits on the narrowest tile. Redfish has names such as "Physical Disk 0:1:3"."""


def words_of(finding: str) -> str:
    """Return the title of a finding's id, such as `BMC password refused`. Without one, spell the id as words."""
    kind = kind_of(finding)
    if kind is not None:
        return kind.title
    return " ".join(_SPELLED.get(word, word) for word in finding.split("-"))


def faults_to_show(state: NodeState) -> list[Fault]:
    """Return a node's faults, the worst first, without those that only follow from another one."""
    judgement = judge(state)
    stopped = None if state.bmc.finding or state.may_go_on_to_disk else boot_fault(state)
    effects = _effects(state, is_down=judgement.verdict is Verdict.DOWN, has_stopped=stopped is not None)
    faults = [fault for fault in judgement.faults if fault.finding.id not in effects]
    if stopped is not None and stopped in faults and faults[0].verdict is not judgement.verdict:
        # It stands for the outage that it has caused.
        faults.remove(stopped)
        faults.insert(0, replace(stopped, verdict=judgement.verdict))
    if judgement.verdict is not Verdict.DOWN and state.finding("service-silent"):
        # An unreachable voter is the cause of a lost majority, and must not look like the one that still runs.
        faults.sort(key=lambda fault: fault.finding.id == "quorum-lost")
    return _without_units_of_services(state, faults)


def _effects(state: NodeState, *, is_down: bool, has_stopped: bool) -> set[str]:
    """Return the ids of the findings that another fault of the node explains."""
    effects: set[str] = set()
    if is_down or state.finding(KEEPS_RESTARTING):
        effects |= {"service-silent", RESTARTED}
    if has_stopped or any(map(state.finding, (NODE_DOWN, POWER_LOST, IN_INSTALLER))):
        effects |= {LOGIN_LOST, RESTARTED, *_OF_SERVICES}
    if has_stopped:
        effects.add(NODE_DOWN)
    if state.finding(NODE_DOWN) and state.bmc.finding == "bmc-unreachable":
        effects |= {state.bmc.finding, state.console.finding}
    return effects


def _without_units_of_services(state: NodeState, faults: list[Fault]) -> list[Fault]:
    """Return the faults without the failed units of services that are down. A service that is down and its failed unit
    are one fault, even if the unit was noticed first."""
    if not any(each.finding.id in _OF_SERVICES and each.verdict is Verdict.FAILED for each in faults):
        return faults
    names = state.units_down.of_services
    return [each for each in faults if not (each.part and each.part.kind is PartKind.UNIT and each.part.name in names)]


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


def parts_of(faults: Sequence[Fault]) -> list[Part]:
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
    return ", ".join(part.serial for part in parts_of(faults) if part.serial)


def are_crashed_checks(faults: Sequence[Fault]) -> bool:
    """Whether these faults are bugs in our monitoring, and say nothing about the machine."""
    return all(each.part is not None and each.part.is_check for each in faults)


def fits_on_tile(part: Part) -> bool:
    """Whether `fault_words` calls a part by its name, and not only by its kind."""
    return len(part.short_name) <= _LONGEST_NAME


def fault_words(state: NodeState, faults: Sequence[Fault]) -> str:
    """Name the first of these faults in a few words, and count further parts: `down`, `PSU2 fault +1`."""
    finding = faults[0].finding
    if finding.id in (NODE_DOWN, LOGIN_LOST):
        return _cause_of_silence(state, faults[0]) or words_of(finding.id)
    if finding.operation:
        return f"{words_of(finding.id)} {finding.operation}"
    if finding.id == POWER_LOST:
        reasons = state.why_off.reasons if state.why_off is not None else ()
        return next((words for reason, words in _WHY_OFF.items() if reason in reasons), words_of(POWER_LOST))
    if are_crashed_checks(faults[:1]):
        return "monitoring failed"
    if _named_part(faults[0]) is not None:
        part, *others = parts_of(faults)
        kind = "PSU" if part.kind is PartKind.SUPPLY else _kind_of(part)
        name = part.short_name if fits_on_tile(part) else kind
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


def _cause_of_silence(state: NodeState, fault: Fault) -> str:
    """Return the title of what keeps a node from accepting a login, or "" if nothing shows a cause."""
    signs = state.signs
    cause = diagnose(Evidence(signs=signs, accepts_login=False, waits_for_passphrase=signs.passphrase is not None))
    if cause is not None and (title := TREATMENTS[cause].title):
        return title
    defect = None if fault.part is None else fault.part.defect
    return "" if defect is None else _OF_DEFECTS[defect]


def _state_of(part: Part, faults: Sequence[Fault]) -> str:
    id_ = next(each.finding.id for each in faults if each.part == part)
    if part.defect is not None and id_ != PART_SILENCED:
        return _OF_DEFECTS[part.defect]
    if part.array is not None and part.array.state in _OF_ARRAYS:
        return _OF_ARRAYS[part.array.state]
    is_of_mirror = part.array is None or part.array.role is ArrayRole.SYSTEM_MIRROR
    if id_ == MIRROR_DEGRADED and part.kind is PartKind.DISK and is_of_mirror and fits_on_tile(part):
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
    lines = [headline(_title(part) + suffix, part.serial, part.since or first.since) for part in parts_of(faults)]
    return lines or [headline(fault_words(state, faults), "", first.since)]


def _kind_of(part: Part) -> str:
    kind = part.kind.replace("-", " ")
    if part.kind is PartKind.ARRAY and part.source == ZFS:  # also one that is not imported, and so has no state
        return "pool"
    if part.array is None or part.kind is PartKind.DISK:
        return kind
    is_pool = part.array.role is ArrayRole.ZFS_POOL or part.array.state is ArrayState.FULL
    return "pool" if is_pool else kind


def _title(part: Part) -> str:
    if part.array is not None and part.kind is PartKind.DISK and not fits_on_tile(part):  # the evidence has its path
        return f"disk of {part.array.name}"
    kind = _kind_of(part)
    if kind in part.short_name.lower():
        return part.short_name
    return f"{'power supply' if part.kind is PartKind.SUPPLY else kind} {part.short_name}"


def explanation(glyph: Glyphs, finding: Finding, now: float, *, whole: bool = False) -> list[TextLine]:
    """Return the lines below a headline: what was read, what that means, and what to do."""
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


def _is_consequence(finding: Finding) -> bool:
    """Whether a boot's error only follows from another one. The diagnosis then reports it as information."""
    kind = kind_of(finding.id)
    return finding.severity is Severity.INFO and kind is not None and kind.severity is Severity.ERROR


def _advice(finding: Finding, *, whole: bool) -> list[TextLine]:
    """Return the remedy with the id that `explain` takes, and the gist of the log lines that `_readings` omits."""
    remedy = text_line(
        (f"   {TO_FIX}: ", "role-busy"), (finding.remedy, ""), (f" ({finding.id})", "role-muted"), hang=3
    )
    lines = [remedy] if finding.remedy and (whole or not _is_consequence(finding)) else []
    if whole:
        lines.append(page_line(finding.id))
    elif not finding.subjects:
        gists = dict.fromkeys(": ".join(filter(None, gist(line))) for line in finding.evidence[:SHOWN])
        lines += [text_line((f"   {' '.join(text.split())}", "role-muted"), hang=5, cut=True) for text in gists]
    return lines
