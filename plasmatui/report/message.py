"""The text that the hook `notify` gets.

No line begins with text from outside, because some versions of `mail` run a line that begins with a tilde.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from typing import Final, NamedTuple

from plasmatui import units
from plasmatui.inventory.ranges import fold
from plasmatui.model.health import kind_of
from plasmatui.model.judgement import Fault
from plasmatui.model.messages import group_messages
from plasmatui.model.next_step import NextStep
from plasmatui.model.node import NodeState
from plasmatui.report.advice import step_text
from plasmatui.report.faults import fault_words, serials_of
from plasmatui.report.next_steps import Situation, merged
from plasmatui.report.problems import urgency
from plasmatui.text import clean_line

MAX_EVIDENCE: Final = 10
MAX_STEPS: Final = 3
MAX_LINE: Final = 900
"""Bytes. A line of a mail has at most 998 (RFC 5322, section 2.1.1)."""


class Subject(NamedTuple):
    """What a message is about. `id`: of a finding, or the state of an `operation`."""

    node: str
    id: str
    part: str = ""
    operation: int = 0


class Ending(Enum):
    """Why a fault is no longer reported: the first word of its paragraph, and an explanation."""

    RESOLVED = ("RESOLVED", "")
    SILENCED = ("SILENCED", "It is not repaired. The node's `ignore_sensors` names it.")
    PART_REMOVED = ("REMOVED", "It was not seen to be well again. It is no longer there, or no longer monitored.")
    NODE_REMOVED = ("REMOVED", "The node is no longer in the inventory.")
    OUT_OF_SERVICE = ("CLOSED", "It was not seen to be well again. The node is now off, or out of service.")
    OVER = ("", "")
    """The end of an event, or of a problem with an operation that a person has dealt with. It needs no message."""


def message(cluster: str, now: float, lines: Iterable[str]) -> bytes:
    """Return a whole message, without secrets and control characters."""
    every = (f"plasmatui, cluster {cluster}, {units.dated(now)}", *lines, "")
    return "".join(f"{_wrapped(clean_line(line, 4000, own=True))}\n" for line in every).encode()


def _wrapped(line: str) -> str:
    if len(line.encode()) <= MAX_LINE:
        return line
    width = MAX_LINE if line.isascii() else MAX_LINE // 4
    return textwrap.fill(line, width, subsequent_indent="    ", break_on_hyphens=False)


def problem_lines(faults: Mapping[Subject, Fault], now: float, situation: Situation | None = None) -> Iterator[str]:
    """Yield a paragraph for each kind of fault, the worst first. With a `situation`, each has its next step."""
    alike: dict[tuple[tuple[bool, int, int], str, int, str], list[Subject]] = {}
    for subject, fault in faults.items():
        alike.setdefault(
            (urgency(fault.finding, fault.verdict), subject.id, subject.operation, fault.finding.remedy), []
        ).append(subject)
    for (_, id_, operation, remedy), subjects in sorted(alike.items()):
        nodes = fold({subject.node for subject in subjects if subject.node})
        title = f"operation {operation} {id_}" if operation else id_
        yield ""
        yield f"PROBLEM {nodes or 'cluster'}: {title}"
        yield from _facts({subject: faults[subject] for subject in subjects})
        lines = dict.fromkeys((each.node, line) for each in subjects for line in _evidence(faults[each], now))
        groups = group_messages(lines, addresses=True)
        for group in groups[:MAX_EVIDENCE]:
            yield f"  {fold(group.nodes)}: {group.text}"
        if len(groups) > MAX_EVIDENCE:
            yield f"  And {len(groups) - MAX_EVIDENCE} more."
        yield f"  {remedy.replace('NODE', nodes)}"
        if situation is not None:
            yield from (f"  Next: {step_text(step)}" for step in _next_steps(subjects, situation)[:MAX_STEPS])
        yield f"  More: `plasmatui ops show {operation}`" if operation else f"  More: `plasmatui explain {id_}`"


def _facts(faults: Mapping[Subject, Fault]) -> Iterator[str]:
    """Yield what is wrong in the words of the screen's list, and a cause that is more than a definition."""
    subject, first = next(iter(faults.items()))
    if not subject.operation:
        by_node: dict[str, list[Fault]] = {}
        for each, fault in faults.items():
            by_node.setdefault(each.node, []).append(fault)
        facts = (
            (node, f"{fault_words(NodeState(node), own)} {serials_of(own)}".rstrip()) for node, own in by_node.items()
        )
        yield from (f"  {fold(group.nodes)}: {group.text}" for group in group_messages(facts)[:MAX_EVIDENCE])
    kind = kind_of(first.finding.id)
    if subject.operation or kind is None or kind.cause != first.finding.cause:
        yield f"  {first.finding.cause}"


def _next_steps(subjects: list[Subject], situation: Situation) -> list[NextStep]:
    if subjects[0].operation:
        return merged((situation.step_after(subjects[0].operation),))
    nodes = dict.fromkeys(subject.node for subject in subjects)
    return merged(situation.next_step(node, subjects[0].id) for node in nodes)


def _evidence(fault: Fault, now: float) -> tuple[str, ...]:
    return fault.evidence if fault.part is None else (fault.describe(now),)


def ending_lines(endings: Mapping[Subject, Ending], restarts: Mapping[Subject, Fault]) -> Iterator[str]:
    """Yield a paragraph for each fault that has ended. `restarts`: the unclean restart of each outage that had one."""
    alike: dict[tuple[str, str, tuple[str, str]], set[str]] = {}
    for subject, ending in endings.items():
        if ending is not Ending.OVER:
            alike.setdefault((subject.id, subject.part, ending.value), set()).add(subject.node)
    for (id_, part, (word, explanation)), nodes in sorted(alike.items()):
        yield ""
        yield f"{word} {fold(nodes)}: {id_} {part}".rstrip()
        if explanation:
            yield f"  {explanation}"
        yield from _restart_lines(
            {outage.node: fault for outage, fault in restarts.items() if outage.id == id_ and outage.node in nodes}
        )


def _restart_lines(restarts: Mapping[str, Fault]) -> Iterator[str]:
    if not restarts:
        return
    yield f"  {fold(restarts)} restarted without a shutdown."
    lines = ((node, line) for node, fault in restarts.items() for line in fault.evidence)
    for group in group_messages(lines)[:MAX_EVIDENCE]:
        yield f"  {fold(group.nodes)}: {group.text}"
    yield "  More: `plasmatui explain restarted`"
