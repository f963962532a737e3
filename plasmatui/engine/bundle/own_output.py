"""Keeps the output of the user's own commands out of a bundle. They may print a secret that masking does not know."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from plasmatui.model.event import EventLine
from plasmatui.model.operation import NodeRecord, OperationRecord, RebootOrder, StepRecord
from plasmatui.model.orders.own import OwnOrder
from plasmatui.model.step import Phase
from plasmatui.model.words import StepResult
from plasmatui.workloads.hooks import STEP_PREFIX

WITHHELD: Final = "your own command or hook did not succeed, and a bundle does not include its output"


def own_steps(record: OperationRecord, row: NodeRecord) -> list[StepRecord]:
    """Return the steps that have run an action, a hook or the command of `reboot --run` for a node."""
    takes_command = isinstance(record.order, OwnOrder | RebootOrder)
    begun = (step for step in row.steps if step.result is not StepResult.SKIPPED)
    return [step for step in begun if step.id.startswith(STEP_PREFIX) or (takes_command and step.phase is Phase.RUN)]


def without_own_output(record: OperationRecord, row: NodeRecord) -> NodeRecord:
    """The error of a failed command quotes its last lines."""
    own = own_steps(record, row)
    row = replace(row, steps=tuple(_without_output(step) if step in own else step for step in row.steps))
    return replace(row, message=WITHHELD, evidence=()) if any(map(_has_failed, own)) else row


def without_own_errors(events: Iterable[EventLine], operations: Iterable[OperationRecord]) -> tuple[EventLine, ...]:
    """A node's events repeat the errors of its operations."""
    failed = {
        (row.node, f"operation {record.number}")
        for record in operations
        for row in record.nodes
        if any(map(_has_failed, own_steps(record, row)))
    }
    return tuple(
        replace(line, text=WITHHELD) if line.failed and (line.node, line.source) in failed else line for line in events
    )


def _has_failed(step: StepRecord) -> bool:
    return step.result in (StepResult.FAILED, StepResult.UNCERTAIN)


def _without_output(step: StepRecord) -> StepRecord:
    return replace(step, progress="", message=WITHHELD if _has_failed(step) else step.message)
