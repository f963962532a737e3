"""Findings from causes that a console names: of firmware, hardware, kernel, initial RAM disk or installer. The causes
are in the entries of `knowledge/findings`."""

from __future__ import annotations

from datetime import datetime
from functools import partial

from plasmatui.knowledge.suspicion import kind_of
from plasmatui.model.boot import SignalKind
from plasmatui.model.words import Severity, Stage
from plasmatui.watch.console.phases import RUNS
from plasmatui.watch.facts import Mark
from plasmatui.watch.rules.diagnosis import PROGRESS, Case, Hit, Rule, said

K = SignalKind
AGAIN = 10
LASTING = 30.0
"""A system that repeats an error `AGAIN` times, or for this many seconds, counts as failed even if it keeps trying."""
SILENT = 60.0
"""Seconds without a sign of the boot after which its last error is shown as a warning."""
FAR = 400
"""Most lines between an error of the kernel and the panic that it explains, if the boot went on in between. An oops
with its traces is a few hundred lines long."""
ANSWERS = "answers"
"""Code of trouble: an installer did not get the configuration that answers its questions."""
_BELOW = ("firmware", "bmc")
"""Who reports trouble that no network boot or system is to blame for."""


def _open(case: Case, *, below: bool) -> list[Mark]:
    """Return the problems that were not solved, the likeliest cause first."""
    causes = case.rules().causes
    marks = [
        mark
        for mark in case.reading.facts.find(K.TROUBLE)
        if (cause := causes.get(mark.first.code)) is not None
        and not cause.written.hint
        and (cause.written.by in _BELOW) is below
        and (cause.written.fatal or not _is_overcome(case, mark, cause.written.by))
    ]
    return sorted(marks, key=lambda mark: causes[mark.first.code].written.rank)


def _is_overcome(case: Case, mark: Mark, by: str) -> bool:
    facts = case.reading.facts
    if mark.first.code == ANSWERS:
        return any(m.first.code == ANSWERS for m in facts.find(K.RECOVERED))
    if by == "firmware":
        return mark.last_order < case.after(*PROGRESS)
    if by == "bmc":
        return facts.has(K.LOGIN, K.SSH_UP) and not facts.has(K.PANIC)
    if mark.last_order < case.after(K.LOGIN, K.SSH_UP, K.RECOVERED):
        return True
    if by != "kernel":
        return False
    ends = [end.first.evidence.line - mark.last.evidence.line for end in facts.find(K.PANIC, K.EMERGENCY)]
    prompted = any(login.first.text != RUNS for login in facts.find(K.LOGIN))
    went_on = prompted or mark.last_order < case.after(K.STAGE2, K.SYSTEMD)
    return mark.last in case.normal or (went_on and not any(distance <= FAR for distance in ends))


def _lasts(mark: Mark) -> bool:
    """Whether an error is repeated. A single one is normal: even in good boots a first try may come before the
    network is up."""
    first, last = mark.first.wall, mark.last.wall
    return mark.count >= AGAIN or (first is not None and last is not None and last - first > LASTING)


def _severity(case: Case, mark: Mark) -> Severity | None:
    """Return how sure it is that the boot stopped at this problem. None: it may well go on, or did."""
    cause = case.rules().causes[mark.first.code].written
    # The reason often comes after the line that reports the stop.
    if cause.fatal or case.after(K.EMERGENCY, K.PANIC) > case.after(K.LOGIN, K.SSH_UP, K.RECOVERED):
        return Severity.ERROR
    if cause.by == "bmc":
        return Severity.WARNING
    if mark.first.code != ANSWERS and mark.last_order < case.after(K.STAGE2, K.SYSTEMD, K.REBOOT):
        return None
    if case.at_end:
        waits = cause.by == "firmware" and case.after(K.CONSOLE_WAITS) > mark.last_order
        return Severity.ERROR if waits or mark.count > 1 else Severity.WARNING
    # An error ends operations, and drivers and firmware repeat themselves in boots that come up.
    if _lasts(mark) and (cause.essential or cause.by in ("system", "installer")):
        return Severity.ERROR
    return Severity.WARNING if _lasts(mark) or case.waited > SILENT else None


def trouble(case: Case, *, below: bool = False) -> Hit | None:
    """Find why a system is stuck. `below`: why the machine is, before any system."""
    marks = _open(case, below=below)
    severity = _severity(case, marks[0]) if marks else None
    if severity is None:
        return None
    mark = marks[0]
    cause = case.rules().causes[mark.first.code]
    entry, written = cause.entry, cause.written
    # A crash is followed by others, while a system tries again and gives its best reason last.
    main, other = (mark.first, mark.last) if written.by in ("kernel", *_BELOW) else (mark.last, mark.first)
    template = written.cause or f"{entry.cause.rstrip('.')}: {{line}}"
    text = _clock(mark) if mark.first.code == "clock" else template.replace("{line}", said(main))
    ends = [m.first for m in case.reading.facts.find(K.EMERGENCY, *((K.CONSOLE_WAITS,) if below else ()))][:1]
    again = [other] if mark.first_order > case.after(K.RECOVERED) else []
    lines = [main, *again, *(m.last for m in sorted(marks[1:], key=lambda m: -m.last_order)[:2]), *ends]
    stage = Stage.FIRMWARE if below else Stage.FIRST_BOOT if case.reading.disk else Stage.INITRD_START
    if entry.severity is not Severity.ERROR and not written.essential:
        severity = entry.severity
    vague = written.vague and ((kind := kind_of(main.evidence.text)) is None or not kind.reason)
    return Hit(text, lines, written.remedy or entry.remedy, severity, stage, entry.id, end=vague)


def _clock(mark: Mark) -> str:
    """Describe how far the machine's clock is behind, if the line shows it."""
    cause = "The machine's clock is {}behind: so the server's certificate is not valid yet."
    try:
        now, begin = map(datetime.fromisoformat, (mark.last.host, mark.last.server))  # the groups of its pattern
        hours = (begin - now).total_seconds() / 3600
    except (ValueError, TypeError):
        return cause.format("")
    return cause.format(f"{hours:.1f} hours " if hours < 48 else f"{hours / 24:.0f} days ")


HARDWARE_RULE = Rule("hardware-fault", Stage.FIRMWARE, partial(trouble, below=True), (K.TROUBLE,))
SYSTEM_RULE = Rule("emergency-shell", Stage.INITRD_START, trouble, (K.TROUBLE,))
"""Both give the finding of the cause that they find."""
