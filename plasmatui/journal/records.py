"""Read stored operation records. Those of another version are read as far as possible.

A record is a msgpack map with the names of `OperationRecord`. Every version keeps the names and types of `_Outline`, so
that an operation which this program cannot continue is at least shown, and its nodes stay locked.
"""

from __future__ import annotations

import re
from typing import Any

import msgspec
from msgspec.structs import replace

from plasmatui import __version__
from plasmatui.journal.released_steps import known_step, upgraded
from plasmatui.model.operation import (
    RECORD_FORMAT,
    NodeRecord,
    OperationRecord,
    Order,
    Pace,
    StepRecord,
    UnknownOrder,
)
from plasmatui.model.words import OperationState, StepResult

UNREADABLE = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)


class _Step(msgspec.Struct):
    id: str
    text: str = ""
    command: str = ""
    begin: float = 0.0
    end: float = 0.0
    result: str | None = None
    message: str = ""


class _Node(msgspec.Struct):
    node: str
    state: str = ""
    steps: tuple[_Step, ...] = ()
    message: str = ""


class _Outline(msgspec.Struct):
    """Fields that records of every version have. Never change a name or a type here."""

    number: int
    state: str = ""
    by: str = ""
    cli: str = ""
    begin: float = 0.0
    end: float = 0.0
    nodes: tuple[_Node, ...] = ()
    program: str = "0.1.0"
    format: int = 0
    order: dict[str, Any] = {}


_ORDER: Any = Order
encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(OperationRecord).decode
_decode_outline = msgspec.msgpack.Decoder(_Outline).decode


def read_record(number: int, begin: float, ended: int, blob: object) -> OperationRecord:
    """Read an operation. `unknown` names the parts that this program does not know. If there are any, an unfinished
    operation is put on hold."""
    data = blob if isinstance(blob, bytes) else b""
    try:
        record, unknown = _decode(data), ""
    except UNREADABLE:
        record, unknown = _outlined(number, begin, data)
    return interpreted(record, ended=bool(ended), unknown=unknown)


def understood(record: OperationRecord) -> bool:
    """Whether this program knows all parts of a record."""
    return not _unknown(record)


def interpreted(record: OperationRecord, *, ended: bool, unknown: str = "") -> OperationRecord:
    """Return a decoded record as `read_record` does. `unknown`: what was already found not to be readable."""
    unknown = unknown or _unknown(record)
    if not unknown:
        record = _with_names_of_today(record)
    if record.format < 2:
        record = replace(record, nodes=tuple(map(upgraded, record.nodes)))
    if not unknown:
        return record
    if ended:
        return _with_state(record, OperationState.FAILED, unknown=unknown)
    text = (
        f"started by plasmatui {record.program}; this version cannot continue it: {unknown}. Start plasmatui "
        f"{record.program} to continue it, or release its nodes: plasmatui ops cancel {record.number}"
    )
    return _with_state(record, OperationState.HELD, unknown=unknown, held=text)


def _with_state(record: OperationRecord, state: OperationState, *, unknown: str, held: str = "") -> OperationRecord:
    """Return the record with `state` for the operation and its nodes, unless they have ended. The result of a
    running step is not known."""
    nodes = tuple(
        node if node.state.ended else replace(node, state=state, steps=tuple(map(_uncertain, node.steps)))
        for node in record.nodes
    )
    own = record.state if record.state.ended else state
    return replace(record, state=own, nodes=nodes, unknown=unknown, held=held)


def _uncertain(step: StepRecord) -> StepRecord:
    return step if step.result else replace(step, end=step.begin, result=StepResult.UNCERTAIN)


def _unknown(record: OperationRecord) -> str:
    """Return why this program must not continue a readable record, or "" if it may."""
    if record.format > RECORD_FORMAT:
        return f"its record has format {record.format}, and this version knows {RECORD_FORMAT}"
    if isinstance(record.order, UnknownOrder):
        return f"it does not know the operation {record.order.word}"
    # `known_step` has only the steps of format 1. Later ones declare what they do.
    if record.format >= 2 and _version(record.program) <= _version(__version__):
        return ""
    for node in record.nodes:
        for step in node.steps:
            if not known_step(step.id):
                return f"it does not know the step {step.id} of {node.node}"
    return ""


def _version(program: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d{1,9}", program)]


def _with_names_of_today(record: OperationRecord) -> OperationRecord:
    """Return the record with the current names of its steps."""
    if all(known_step(step.id) in (step.id, "") for node in record.nodes for step in node.steps):
        return record
    nodes = tuple(
        replace(node, steps=tuple(replace(step, id=known_step(step.id) or step.id) for step in node.steps))
        for node in record.nodes
    )
    return replace(record, nodes=nodes)


def _outlined(number: int, begin: float, blob: bytes) -> tuple[OperationRecord, str]:
    """Return the fields that every version can read, and name the rest as unknown."""
    try:
        found = _decode_outline(blob)
    except UNREADABLE:
        lost = OperationRecord(number, UnknownOrder(), "", "", begin, OperationState.HELD, (), Pace())
        return lost, "its record is damaged, and which nodes it has is unknown; see plasmatui audit"
    states = (found.state, *(node.state for node in found.nodes))
    strange = [state for state in states if state not in tuple(OperationState)]
    unknown = f"it does not know the state {strange[0]}" if strange else "it cannot read its record"
    try:
        order = msgspec.convert(found.order, _ORDER)
    except UNREADABLE:
        order = UnknownOrder(str(found.order.get("type", "")))
        unknown = f"it does not know the operation {order.word}"
    nodes = tuple(
        NodeRecord(node.node, _state(node.state), tuple(map(_step, node.steps)), message=node.message)
        for node in found.nodes
    )
    record = OperationRecord(
        number, order, found.by, found.cli, found.begin, _state(found.state), nodes, Pace(), found.end,
        program=found.program, format=found.format,
    )  # fmt: skip
    return record, unknown


def _state(word: str) -> OperationState:
    return OperationState(word) if word in tuple(OperationState) else OperationState.HELD


def _step(step: _Step) -> StepRecord:
    result = StepResult(step.result) if step.result in tuple(StepResult) else None
    return StepRecord(step.id, step.text, step.command, step.begin, step.end, result, step.message)


def cancelled(blob: bytes, wall: float, text: str) -> bytes:
    """Mark a record of any version as cancelled by a user. Unknown parts stay in it."""
    try:
        record = msgspec.msgpack.decode(blob, type=dict[str, Any])
    except UNREADABLE:
        return blob
    ended = [str(state) for state in OperationState if state.ended]
    for node in record.get("nodes", ()):
        if node.get("state") not in ended:
            node |= {"state": str(OperationState.CANCELLED), "error": "cancelled", "message": text}
    return msgspec.msgpack.encode(record | {"state": str(OperationState.CANCELLED), "end": wall, "held": ""})
