"""Find why a boot stopped: apply rules in the order of causes. The first error is the root cause.

A rule is data: an id of the catalogue, the stage that it is about, and a function. A problem that the boot overcame
gives no finding, so retries, size probes and refused options of good boots are not reported.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache

from plasmatui.knowledge.suspicion import guess, is_accusable, kind_of, message, weight
from plasmatui.model.boot import Evidence, Signal, SignalKind
from plasmatui.model.facts import Identity
from plasmatui.model.findings import FINDINGS
from plasmatui.model.node import Finding
from plasmatui.model.words import Severity, Stage
from plasmatui.watch.boot_file_names import Role
from plasmatui.watch.console.rulebook import Rulebook, shipped_rules
from plasmatui.watch.facts import LOGS, Mark
from plasmatui.watch.servers import Servers
from plasmatui.watch.span import Span
from plasmatui.watch.stages import Reading
from plasmatui.watch.suspects import LAST, NormalLines, ranked

EVIDENCE_KEPT = 6
SUSPECTS_SHOWN = 3
STANDSTILL = "stalled"
"""Finding that is left out if an error explains it."""
UNKNOWN = "cause-unknown"
"""Finding that is left out if any other says why the boot stopped."""
_CONSEQUENCES = frozenset({"kernel-panic", "kernel-panic-rootfs", "emergency-shell"})
"""Findings that are shown as information after the error that caused them."""
NEAR = 40
"""A suspicious line is named as the likely cause of an end if it is at most this many lines away."""
LAST_LINES = 5
"""Lines before a known cause that may belong to it, and before an end that are shown although they report no error."""
_OF_KERNEL = re.compile(r"\[ *\d+\.\d+\] (?!.*\w\[\d+\]: )")
"""A line with the kernel's time and without a process."""
_NOT_STARTED = re.compile(r"could not (?:boot|select)", re.I)
"""iPXE's words for an image that it has, and cannot start (src/hci/commands/image_cmd.c)."""
_K = SignalKind
_ENDS = (_K.PANIC, _K.CONSOLE_WAITS)
PROGRESS = (
    *(_K.PXE_START, _K.PXE_ADDRESS, _K.PXE_LOADED, _K.IPXE_START, _K.IPXE_ADDRESS, _K.IPXE_FETCHED, _K.DISK_LOADER),
    *(_K.KERNEL, _K.INITRD, _K.STAGE2, _K.SYSTEMD, _K.LOGIN, _K.SSH_UP, _K.RECOVERED),
)
"""Signals that show that a boot went on."""


@dataclass(slots=True)
class Hit:
    """The result of a rule. `cause` is a sentence with the facts. Evidence from servers is shown before that from
    the console. `id`: of the finding, if it is not that of the rule. `end`: it says only that the boot stopped, so
    suspicious lines may say more. `named`: the failure that `cause` names already."""

    cause: str
    evidence: list[Signal] = field(default_factory=list)
    remedy: str = ""
    severity: Severity | None = None
    stage: Stage | None = None
    id: str = ""
    end: bool = False
    named: str = ""


@dataclass(slots=True)
class Case:
    """A boot to diagnose.

    Attributes:
        reading: its stages.
        at_end: no more signals will come: a replay, or a long silence.
        count_network_boots: number of boots in a row before this one that started the installer from the network.
        waited: seconds since the last signal of a live boot.
        macs: known MACs of the node.
        restarts: last signal of each boot in a row before this one that broke off while the kernel was running.
        servers: state of the servers and sizes of their files, as their logs show.
        normal: alarming lines that good boots have, too. rules: returns the causes that consoles name.
        last_login: when the node's system was last read over SSH, and what it called itself.
    """

    reading: Reading
    at_end: bool
    count_network_boots: Callable[[], int]
    waited: float = 0.0
    usual: Callable[[str, Stage], float | None] | None = None
    restarts: Callable[[], tuple[Signal, ...]] = tuple
    macs: tuple[str, ...] = ()
    servers: Servers = field(default_factory=Servers)
    normal: NormalLines = field(default_factory=NormalLines)
    rules: Callable[[], Rulebook] = shipped_rules
    last_login: Identity | None = None

    def after(self, *kinds: SignalKind) -> int:
        """Return the order of the last signal of these kinds, -1 if there is none."""
        return max((mark.last_order for mark in self.reading.facts.find(*kinds)), default=-1)

    def suspects(self, *, recent: bool = False) -> list[Signal]:
        """Return the suspicious lines since the last login, the most suspicious first. `recent`: only those after which
        the boot made no progress."""
        if not self.reading.facts.suspects:
            return []
        progress = self.after(*PROGRESS)
        since = progress if recent else self.after(_K.LOGIN)
        return ranked([each for each in self.reading.facts.suspects if each[0] >= since], progress, self.normal)

    def says(self, service: str, *about: str) -> list[Signal]:
        """Return messages of the servers that explain why their answers may not reach this boot."""
        return self.servers.troubles(service, self.reading.facts.begin, *about)


@dataclass(slots=True, frozen=True, eq=False)
class Rule:
    """A rule for the finding `id`. `ask` returns the facts if the finding holds; `stage` is where it stops a boot.
    The rule is skipped unless the boot shows one of the kinds in `needs`; empty: never skipped."""

    id: str
    stage: Stage
    ask: Callable[[Case], Hit | None]
    needs: tuple[SignalKind, ...] = ()


def diagnose(case: Case, rules: tuple[Rule, ...]) -> tuple[Finding, ...]:
    """Return the findings of a boot: warnings, one root cause, and as information the panic that it led to."""
    findings: list[Finding] = []
    root = explained = False
    for rule in _to_ask(rules, case.reading.facts.kinds()):
        if (root and rule.id == STANDSTILL) or (explained and rule.id == UNKNOWN):
            continue
        hit = rule.ask(case)
        if hit is None:
            continue
        id_ = hit.id or rule.id
        hit.remedy = hit.remedy or FINDINGS[id_].remedy
        severity = hit.severity or FINDINGS[id_].severity
        evidence = witnesses(hit.evidence)
        since = next((s.wall for s in hit.evidence if s.wall is not None), 0.0)
        if severity is Severity.ERROR and root:
            if id_ not in _CONSEQUENCES or any(finding.id == id_ for finding in findings):
                continue
            severity = Severity.INFO
            hit.cause = f"{hit.cause.rstrip('.')}. This follows from the finding before."
        elif severity is Severity.ERROR or hit.id or id_ in (STANDSTILL, UNKNOWN):
            evidence = evidence if explained and severity is not Severity.ERROR else _with_suspects(case, hit, evidence)
            explained = True
        if severity is Severity.ERROR:
            root = True
            _mark_failed(case.reading, hit.stage or rule.stage, evidence)
        findings.append(
            Finding(
                id=id_,
                severity=severity,
                cause=hit.cause,
                remedy=hit.remedy,
                since=since,
                evidence=tuple(place(s.evidence) for s in _in_order(evidence)),
            )
        )
    return tuple(findings)


def _with_suspects(case: Case, hit: Hit, evidence: list[Signal]) -> list[Signal]:
    """Return the evidence together with the most suspicious other lines. If the hit is only an end, its cause names
    the likeliest as a guess."""
    shown = {signal.evidence.text for signal in evidence}
    suspects = [line for line in case.suspects(recent=not hit.end) if line.evidence.text not in shown]
    if not hit.end:
        numbers = [signal.evidence.line for signal in evidence if signal.kind not in LOGS]
        more = [
            line for line in suspects if is_accused(line) and line.evidence.line >= min(numbers, default=0) - LAST_LINES
        ]
        return [*evidence, *more[:SUSPECTS_SHOWN]][:EVIDENCE_KEPT]
    file, end = max(((signal.evidence.file, signal.evidence.line) for signal in evidence), default=("", 0))
    # What comes after a panic or prompt is its own output. A boot that only stalls has no such line.
    ended = any(signal.kind in _ENDS for signal in evidence)
    before = [line for line in suspects if line.evidence.file != file or _leads_to(line, end, ended=ended)]
    near = [line for line in before[:2] if is_accused(line) and 0 < end - line.evidence.line <= NEAR]
    _add_guess(hit, near[0].evidence.text if near else "")
    chosen = [*before[:1], *evidence, *before[1:SUSPECTS_SHOWN]]
    last = [line for line in before if line.code == LAST and line not in chosen][-1:]
    return [*chosen[: EVIDENCE_KEPT - len(last)], *last]


def _leads_to(line: Signal, end: int, *, ended: bool) -> bool:
    """Whether a suspicious line belongs to the end on line `end`. Drivers print all the time, so an ordinary line of
    the kernel explains nothing, unless the console fell silent after it."""
    distance = end - line.evidence.line
    if distance < 0:
        return not ended
    text = line.evidence.text
    return is_accused(line) or (distance <= LAST_LINES and not (_OF_KERNEL.match(text) and not weight(text.encode())))


def _add_guess(hit: Hit, line: str) -> None:
    """Add a guess to an end: from the line that led to it, or else from the failure that it names itself."""
    own = kind_of(hit.named)
    if own is not None and kind_of(line) is None:
        sentence, check = f"{own.cause} (a guess).", own.remedy
    elif line:
        sentence, check = guess(line)
    else:
        return
    hit.cause, hit.remedy = f"{hit.cause.rstrip('.!')}. {sentence}", f"{check} {hit.remedy}".strip()


def _in_order(evidence: list[Signal]) -> list[Signal]:
    """Return the lines of servers as they are, then those of the console in the order in which it printed them."""
    shown = [signal for signal in evidence if signal.kind not in LOGS]
    files = [signal.evidence.file for signal in shown]
    shown.sort(key=lambda signal: (files.index(signal.evidence.file), signal.evidence.line))
    return [*(signal for signal in evidence if signal.kind in LOGS), *shown]


def is_accused(line: Signal) -> bool:
    """Whether a suspicious line may be named as a cause."""
    return is_accusable(line.evidence.text, line.status or 0)


def said(signal: Signal) -> str:
    """Return a line without its time and program, with a full stop, to end a sentence."""
    return message(signal.evidence.text).rstrip(".:!? ") + "."


@lru_cache(256)
def _to_ask(rules: tuple[Rule, ...], kinds: frozenset[SignalKind]) -> tuple[Rule, ...]:
    """Return the rules that can apply to a boot with these kinds of signals."""
    return tuple(rule for rule in rules if not rule.needs or not kinds.isdisjoint(rule.needs))


def witnesses(signals: list[Signal]) -> list[Signal]:
    """Return each line of evidence once, lines of servers before those of the console."""
    by_line: dict[tuple[str, int], Signal] = {}
    for signal in signals:
        key = (signal.evidence.file, signal.evidence.line)
        other = by_line.get(key)
        if other is None or len(signal.evidence.text) > len(other.evidence.text):
            by_line[key] = signal
    unique = sorted(by_line.values(), key=lambda signal: signal.kind not in LOGS)
    return unique[:EVIDENCE_KEPT]


def place(evidence: Evidence) -> str:
    """Format evidence as one line: `file:line: text`."""
    return f"{evidence.file}:{evidence.line}: {evidence.text}"


def open_marks(case: Case, stage: Stage, *kinds: SignalKind) -> list[Mark]:
    """Return the marks of these kinds that the boot has not overcome at `stage`."""
    return [m for m in case.reading.facts.find(*kinds) if not case.reading.overcome(m, stage)]


def _fetches_before(case: Case, mark: Mark) -> list[Mark]:
    """Return iPXE's lines about downloads before a mark, the latest last."""
    before = mark.last_order
    marks = [
        m for m in case.reading.facts.find(_K.IPXE_FETCH, _K.IPXE_FETCHED) if m.first_order <= before and m.first.file
    ]
    return sorted(marks, key=lambda m: m.last_order if m.last_order <= before else m.first_order)


def last_file(case: Case, mark: Mark) -> str:
    """Return the file that an iPXE error names, else the one that iPXE fetched last. That shows how far the boot had
    come, and what iPXE tried to start. It does not show that anything was wrong with the download."""
    return mark.first.file or next((m.first.file for m in reversed(_fetches_before(case, mark))), "")


def file_of(case: Case, mark: Mark) -> str:
    """Return the file whose download an iPXE error is about: the one that it names, or one that had not ended yet."""
    if mark.first.file:
        return mark.first.file
    last = next(reversed(_fetches_before(case, mark)), None)
    if last is None or last.kind is _K.IPXE_FETCHED:
        return ""
    errors = case.reading.facts.find(_K.IPXE_ERROR)
    ended = any(m is not mark and last.first_order < m.first_order < mark.first_order for m in errors)
    return "" if ended else last.first.file


def ipxe_errors(case: Case) -> list[Mark]:
    """Return iPXE's errors up to the first one that ended the boot: kernel or initrd did not come, or did not start.
    What a script or a menu tries after that is no cause."""
    facts, role = case.reading.facts, case.reading.role
    errors = facts.find(_K.IPXE_ERROR)
    images = (Role.KERNEL, Role.INITRD)
    loaded = max((m.last_order for m in facts.find(_K.IPXE_FETCHED) if role(m.first.file) in images), default=-1)
    for mark in errors:
        not_started = loaded >= 0 and _NOT_STARTED.search(mark.first.evidence.text)
        if mark.first_order > loaded and (not_started or role(file_of(case, mark)) in images):
            return [each for each in errors if each.first_order <= mark.first_order]
    return list(errors)


def _mark_failed(reading: Reading, stage: Stage, evidence: list[Signal]) -> None:
    """Mark the stage that stopped the boot as failed, unless it had succeeded before (a first script, a complete
    kernel). A system that died before it was up failed in the stage that it had not finished."""
    spans = reading.spans
    if stage in (Stage.INITRD_START, Stage.FIRST_BOOT) and evidence:
        if stage is Stage.INITRD_START and stage in spans and spans[stage].done:
            stage = Stage.INSTALLER_UP
        if stage not in spans and (reading.network or stage is not Stage.INSTALLER_UP):
            spans[stage] = Span(stage, tries=1)
            spans[stage].see(evidence[-1], reading.facts.order)
    if stage in spans and not spans[stage].done:
        spans[stage].failed = True
