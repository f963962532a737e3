"""What is shown where no rule has anything to say: a boot without a known cause, a server without a machine."""

from __future__ import annotations

from plasmatui.knowledge.suspicion import ERROR, FATAL, OTHERWISE, guess
from plasmatui.model.boot import BootTimeline, Signal, SignalKind
from plasmatui.model.findings import FINDINGS
from plasmatui.model.node import Finding
from plasmatui.model.words import Severity, Stage
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.diagnosis import SUSPECTS_SHOWN, UNKNOWN, Case, Hit, Rule, is_accused, place, said
from plasmatui.watch.rules.no_dhcp_answer import TROUBLES
from plasmatui.watch.servers import Servers
from plasmatui.watch.suspects import LAST

K = SignalKind
COMPLAINTS = 5
LAST_WORDS = 20
"""An error at most this many lines before the end of a log belongs to its last words."""


def _unknown(case: Case) -> Hit | None:
    """Show the most suspicious lines. That a log ends does not prove that the machine stopped, so it is a warning only
    if its last words are alarming, and else a note."""
    facts = case.reading.facts
    if not facts.suspects or not (case.at_end or facts.ended) or case.reading.restarting or _is_up(case):
        return None
    suspects = case.suspects()
    end = max(line.evidence.line for _, line in facts.suspects)
    orderly = facts.has(K.REBOOT, K.POWER_OFF) and facts.has(K.STAGE2, K.SYSTEMD)  # as an installer ends
    last_words = [
        line
        for line in (() if orderly else case.suspects(recent=True))
        if is_accused(line) and (line.status == FATAL or end - line.evidence.line <= LAST_WORDS)
    ]
    if not last_words:
        alarming = any((line.status or 0) >= ERROR for line in suspects)
        silent = not facts.has(K.LOGIN) and any(line.code == LAST or not facts.order for line in suspects)
        if facts.ended or not (alarming or silent):
            return None
    last = [line for line in suspects if line.code == LAST][-1:]
    cause = "The boot ended before a system was up" if facts.ended else "The log ends here"
    lines = [*last_words[:1], *suspects[:SUSPECTS_SHOWN], *last]
    remedy = FINDINGS[UNKNOWN].remedy
    if last_words:
        sentence, check = guess(last_words[0].evidence.text)
        remedy = f"{check} {OTHERWISE}" if check else remedy
        return Hit(f"{cause}, and no rule knows why. {sentence}", lines, remedy, Severity.WARNING)
    recent = case.suspects(recent=True)
    if facts.ended or not recent:
        return Hit(f"{cause}; the cause is unknown.", lines, severity=Severity.INFO)
    final = max(recent, key=lambda line: line.evidence.line)
    cause = f"{cause}; the cause is unknown. Its last words: {said(final)}"
    return Hit(cause, [*lines, final], f"{_if_hung(case, final)} {remedy}", Severity.INFO)


def _if_hung(case: Case, last: Signal) -> str:
    """Return what to check if the program that wrote the last line hangs."""
    facts = case.reading.facts
    if facts.has(K.INITRD, K.STAGE2, K.SYSTEMD):
        return remedies.HUNG_SYSTEM
    if facts.has(K.KERNEL) or last.evidence.text.startswith("["):
        return remedies.HUNG_KERNEL
    return remedies.HUNG_LOADER if facts.order else remedies.HUNG


def _is_up(case: Case) -> bool:
    """Whether the boot came to its end. A prompt alone is no boot: it may begin a pasted session."""
    facts = case.reading.facts
    pasted = facts.kinds() <= {K.LOGIN, K.TROUBLE, K.UNIT_FAILED} and case.at_end and facts.number == 1
    return facts.has(K.LOGIN, K.SSH_UP, K.BOOT_ID, K.HOST_KEY, K.STAGE_DONE) and not pasted


UNKNOWN_RULE = Rule(UNKNOWN, Stage.FIRMWARE, _unknown)


def servers_alone(name: str, servers: Servers) -> BootTimeline | None:
    """Return what the servers report about themselves, under the name of their log. None if they report nothing."""
    findings = []
    for line in servers.complaints()[:COMPLAINTS]:
        down = line.kind is K.SERVER_DOWN
        severity, remedy = (Severity.ERROR, remedies.SERVER_DOWN) if down else (Severity.WARNING, TROUBLES[line.server])
        cause = f"The server {'is not running' if down else 'reports'}: {line.text}."
        findings.append(Finding("server-trouble", severity, cause, remedy, line.wall or 0.0, (place(line.evidence),)))
    if not findings:
        return None
    outcome = "stopped" if findings[0].severity is Severity.ERROR else "running"
    return BootTimeline(name, 1, None, None, outcome, (), tuple(findings))
