"""Print operations as text or JSON: the result of each node, and every step."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable, Collection
from typing import Any

from plasmatui import units
from plasmatui.cli.failure import REFUSED, code_of_results
from plasmatui.cli.output import clean, collated, coloured, json_error, note, print_json, result
from plasmatui.cli.show.next_steps import next_step_lines, with_next_steps
from plasmatui.inventory.ranges import fold
from plasmatui.model.failed import UNEXPECTED_RESET_ERROR
from plasmatui.model.hazards import is_skip_for_lost_storage
from plasmatui.model.messages import group_messages
from plasmatui.model.node import NodeState
from plasmatui.model.operation import NodeRecord, OperationRecord, Plan, StepRecord
from plasmatui.model.order import traits_of
from plasmatui.model.retries import failed_nodes
from plasmatui.model.system import flake_of
from plasmatui.model.words import OperationState, without_node
from plasmatui.report import operation as report
from plasmatui.report import phase_table
from plasmatui.report.failure_cause import remedy_beside_step
from plasmatui.report.finding import short_evidence
from plasmatui.report.glyphs import PLAIN_GLYPHS
from plasmatui.report.lines import TextLine, text_line
from plasmatui.report.next_steps import NextStepAdvisor
from plasmatui.report.plan_steps import describe_pace

SKIPPED = "skipped"
"""Error of a node that the plan left out for a reason without an id."""

REFUSALS = ("refused", "identity-mismatch")
"""Errors of nodes that a guard kept from being changed."""

PIPELINE_ROWS, PIPELINE_WIDTH = 20, 120
"""Rows from which on equal nodes share one, and the columns that the pipeline may take."""

MAX_EVIDENCE_LINES = 10
"""Lines of evidence below a command's result. `ops show` has all."""

NodeJson = Callable[[NodeRecord, "NodeState | None"], dict[str, Any]]
"""Returns what a command adds to a node's JSON output, from its record and current state."""


def print_outcome(
    record: OperationRecord,
    plan: Plan | None,
    situation: NextStepAdvisor,
    node_json: NodeJson,
    as_json: bool,
) -> int:
    """Print the outcome of every node and return the exit code."""
    records = {node.node: node for node in record.nodes}
    for skipped in plan.nodes if plan is not None else ():
        # A BMC that the plan found dead may be tried again at the start. The engine then only knows "skipped".
        known = records.get(skipped.node)
        if skipped.skipped and (known is None or (skipped.error and known.error == "refused")):
            records[skipped.node] = NodeRecord(
                skipped.node, OperationState.FAILED, error=skipped.error or SKIPPED, message=skipped.skipped
            )
    failed = sum(node.state is not OperationState.DONE for node in records.values())
    traits = traits_of(record.order)
    without_storage = {
        name
        for name, node in records.items()
        if is_skip_for_lost_storage(traits, node.error, is_disturbed=node.disturbed)
    }
    for warning in flake.warnings if (flake := flake_of(record.order)) else ():
        note(f"plasmatui: {clean(warning)}")
    if as_json:
        nodes = {
            name: {
                "ok": node.state is OperationState.DONE,
                **node_json(node, situation.state_by_node.get(name)),
                "error": error_json(node),
            }
            for name, node in records.items()
        }
        print_json(with_next_steps({"operation": record.number, "nodes": nodes}, situation))
    else:
        if any(node.phases[1:] for node in record.nodes):
            note(coloured(phase_lines(record)))
        result(collated({name: describe(node) for name, node in records.items()}))
        if failed:
            _print_evidence(records.values())
            many = f"{_missed(records.values(), without_storage)}; details" if len(records) > 1 else "details"
            details = f"{many}: plasmatui ops show {record.number}"
            steps = _step_lines(record.number, records.values(), situation)
            for line in (*_remedy_lines(record, situation), details, *steps):
                note(line)
    if failed == len(records) and all(
        node.error in REFUSALS or name in without_storage for name, node in records.items()
    ):
        return REFUSED
    return code_of_results(failed, len(records))


def _print_evidence(nodes: Collection[NodeRecord]) -> None:
    failed = (node for node in nodes if node.state is OperationState.FAILED)
    lines = ((node.node, line) for node in failed for line in _evidence_to_print(node))
    for group in group_messages(lines, addresses=True)[:MAX_EVIDENCE_LINES]:
        note(f"{fold(group.nodes)}: {clean(group.text)}")


def _evidence_to_print(node: NodeRecord) -> tuple[str, ...]:
    """A machine's last words may stand anywhere in what its console has shown."""
    evidence = report.further_evidence(node)
    return evidence if node.machine_fault or node.error == UNEXPECTED_RESET_ERROR else short_evidence(evidence)


def _remedy_lines(record: OperationRecord, situation: NextStepAdvisor) -> list[str]:
    """Return the remedies that no next step will have."""

    def remedy_of(node: NodeRecord) -> str:
        state = situation.state_by_node.get(node.node) or NodeState(node.node)
        return remedy_beside_step(state, node, record.number, record.end, situation.next_step(node.node))

    remedies = {node.node: remedy_of(node) for node in record.nodes if node.state is OperationState.FAILED}
    groups = group_messages((name, remedy) for name, remedy in remedies.items() if remedy)
    return [f"to fix {fold(group.nodes)}: {clean(group.text)}" for group in groups]


def _step_lines(number: int, nodes: Collection[NodeRecord], situation: NextStepAdvisor) -> list[str]:
    """The steps do not repeat why the nodes have failed, or where they stand."""
    missed = [node.node for node in nodes if node.state is not OperationState.DONE]
    shown = {id_ for node in nodes if node.state is OperationState.FAILED for id_ in (node.error, node.machine_fault)}
    return next_step_lines(situation, missed, shown, (number,))


def _who(record: OperationRecord) -> str:
    return f"{record.origin.login} as {record.by}" if record.origin.login else record.by


def _missed(nodes: Collection[NodeRecord], without_storage: Collection[str]) -> str:
    """Return how many nodes are not done, by reason: `1 of 8 nodes failed, 3 cancelled, 1 left out`."""
    missed = [node for node in nodes if node.state is not OperationState.DONE]
    left_out = sum(node.error == SKIPPED or node.node in without_storage for node in missed)
    cancelled = sum(node.state is OperationState.CANCELLED for node in missed)
    counts = {"failed": len(missed) - cancelled - left_out, "cancelled": cancelled, "skipped": left_out}
    (word, count), *others = [(word, count) for word, count in counts.items() if count]
    return ", ".join((f"{count} of {len(nodes)} nodes {word}", *(f"{count} {word}" for word, count in others)))


def outcome_json(record: NodeRecord, state: NodeState | None) -> dict[str, Any]:
    """Return a node's part of an operation on its system, besides `ok` and `error`."""
    return {
        **part_json(record),
        "lifecycle": state.lifecycle if state is not None else None,
        "flags": list(state.flags) if state is not None else [],
    }


def part_json(record: NodeRecord) -> dict[str, Any]:
    """Return the fields of a node's record besides `ok` and `error`."""
    return {
        "state": record.state,
        "before": record.before,
        "after": record.after,
        "message": record.message,
        "position": report.position_at_failure(record) or None,
        "evidence": list(record.evidence),
        "remedy": record.remedy or None,
        "question": record.whole_question or None,
        "answers": list(record.answers),
    }


def error_json(node: NodeRecord) -> dict[str, str] | None:
    """Return why a node is not done, None if it is done or nothing has failed yet."""
    if node.state is OperationState.DONE:
        return None
    if not node.state.ended:
        return json_error(node.error, node.message)
    return json_error(node.error or str(node.state), node.message or f"{node.node}: {node.state}")


def describe(node: NodeRecord) -> str:
    """Describe a node's result: `off -> on`, or the error."""
    result = "".join(text for text, _ in report.outcome_parts(PLAIN_GLYPHS, node))
    if node.state is OperationState.DONE:
        return result or "done"
    if node.error == SKIPPED:
        return f"skipped: {without_node(clean(node.message), node.node)}"
    state = report.displayed_state(node)
    return f"{state}: {result}" if result else str(state)


def operation_json(record: OperationRecord, *, steps: bool = False) -> dict[str, Any]:
    """Return an operation for `--json`. With `steps`, include each node's steps with their exact commands."""
    nodes: dict[str, Any] = {}
    for node in record.nodes:
        nodes[node.node] = {
            "ok": node.state is OperationState.DONE,
            **part_json(node),
            "planned": node.planned or None,
            "error": error_json(node),
        }
        if steps:
            nodes[node.node]["steps"] = [_step_json(step) for step in node.steps]
    return {
        "number": record.number,
        "state": record.state,
        "by": record.by,
        "login": record.origin.login or None,
        "cli": record.cli,
        "begin": record.begin,
        "end": record.end or None,
        "held": record.held or None,
        "override": record.override,
        "overridden": list(record.overridden),
        "flake": flake_json(record.order),
        "retry_of": record.retry_of or None,
        "program": record.program,
        "unknown": record.unknown or None,
        "nodes": nodes,
    }


def flake_json(order: object) -> dict[str, Any] | None:
    """Return the flake that an order builds from, None if it builds nothing."""
    if (flake := flake_of(order)) is None:
        return None
    return {"reference": flake.reference, "revision": flake.revision or None, "dirty": flake.dirty}


def _step_json(step: StepRecord) -> dict[str, Any]:
    return {
        "id": step.id,
        "text": step.text,
        "command": step.command,
        "begin": step.begin,
        "end": step.end or None,
        "usual": step.usual or None,
        "result": step.result,
        "message": step.message,
        "progress": step.progress,
        "percent": step.percent,
    }


def print_operation(record: OperationRecord, situation: NextStepAdvisor | None) -> None:
    """Print an operation in full. While its failure is an open problem, the next steps replace its remedies."""
    is_open = situation is not None and any(each.number == record.number for each in situation.failed_operations)
    result(coloured(operation_lines(record, with_remedies=not is_open)))
    if situation is not None and is_open:
        for line in (*_remedy_lines(record, situation), *_step_lines(record.number, record.nodes, situation)):
            result(line)


def operation_lines(record: OperationRecord, *, with_remedies: bool = True) -> list[TextLine]:
    """Return an operation with every step of every node, and its questions to the user."""
    now = time.time()
    failed = code_of_results(sum(n.state is not OperationState.DONE for n in record.nodes), len(record.nodes))
    took = units.duration((record.end or now) - record.begin)
    left = "" if record.end else phase_table.progress_and_time_left(record, now)[1]
    shown = [
        f"operation {record.number}: {record.state}{', not all nodes done' if failed and record.end else ''}",
        f"command: {record.cli}",
        f"started {units.moment(record.begin)} by {_who(record)}, {'took' if record.end else 'for'} {took}",
        *filter(None, (left, describe_pace(record.pace, record.order))),
    ]
    if (flake := flake_of(record.order)) is not None:
        shown += [f"flake: {flake}", *flake.warnings]
    if record.retry_of:
        shown.append(f"retry of operation {record.retry_of}")
    if record.override:
        shown.append("the quorum guard was overridden")
    if record.overridden:
        shown.append(f"skipped checks: {', '.join(record.overridden)}")
    if record.unknown and record.end:
        shown.append(f"started by plasmatui {record.program}; this version cannot read all of it: {record.unknown}")
    lines = [text_line((text, "")) for text in shown]
    lines += [text_line((line, "")) for text in held_words(record) for line in f"HELD: {text}".splitlines()]
    if phases := phase_lines(record):
        lines += [text_line(), *phases, text_line()]
    for node in record.nodes:
        lines.append(text_line((f"{node.node}: {describe(node)}", "")))
        lines += [
            *report.step_record_lines(PLAIN_GLYPHS, now, node, 2),
            *report.further_evidence_lines(PLAIN_GLYPHS, node, 2),
            *(report.node_remedy_lines(PLAIN_GLYPHS, record, node, 2) if with_remedies else ()),
        ]
    # This record may be old, and what helps follows from where the nodes are now.
    if with_remedies and record.end and (left_over := fold(node.node for node in failed_nodes(record))):
        lines.append(text_line((f"for the next step, see: plasmatui nodes {shlex.quote(left_over)}", "")))
    return lines


def phase_lines(record: OperationRecord) -> list[TextLine]:
    """Return the pipeline of the screen's Operations view, empty if the operation's phases are not known."""
    if not any(node.phases for node in record.nodes):
        return []
    rows = phase_table.group_into_rows(record.nodes, PIPELINE_ROWS)
    return phase_table.phase_table_lines(PLAIN_GLYPHS, record, rows, time.time(), PIPELINE_WIDTH, notes=False)


def holds(record: OperationRecord) -> dict[str, str]:
    """Return why an operation waits for a person, with the commands that let it go on. A node's question stands under
    the node's name, and the hold of the whole operation under ""."""
    if record.state.ended:
        return {}
    release = f"plasmatui ops release {record.number}"
    texts = {}
    if record.held:
        way_on = "" if record.unknown or release in record.held else f". To resume it, run `{release}`"
        texts[""] = f"operation {record.number}: {clean(record.held)}{way_on}"
    for node in record.nodes:
        if node.state is OperationState.HELD and node.answers:
            answers = [f"  {release} {node.node} {clean(answer)}" for answer in node.answers]
            texts[node.node] = "\n".join((_about(node, node.whole_question), *answers))
    return texts


def held_words(record: OperationRecord) -> list[str]:
    """Return the texts of `holds`."""
    return list(holds(record).values())


def _about(node: NodeRecord, text: str) -> str:
    """Return `text` with its node's name in front, but not twice."""
    return f"{node.node}: {without_node(clean(text), node.node)}"
