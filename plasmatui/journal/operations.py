"""Stores an operation as a header and a compressed row for each node, so that a step writes one row.

Journals up to version 4 have all nodes inside the header. `split_old` moves them out, and until then, or where this
version does not understand a record, they are read from there.
"""

from __future__ import annotations

import sqlite3
import zlib
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from plasmatui.inventory.ranges import fold
from plasmatui.journal.records import UNREADABLE, cancelled, encode, interpreted, read_record, understood
from plasmatui.journal.schema import ROW_BITS
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.rows import summarized, tally_of
from plasmatui.model.words import OperationState

_HEADER: Final = "INSERT OR REPLACE INTO operations VALUES (?,?,?,?)"
_ROW: Final = "INSERT OR REPLACE INTO operation_nodes VALUES (?,?,?,?)"
_OF_OPERATIONS: Final = f"FROM operation_nodes WHERE id >= ?1 << {ROW_BITS} AND id < (?2 + 1) << {ROW_BITS}"

_header = msgspec.msgpack.Decoder(OperationRecord).decode
_row = msgspec.msgpack.Decoder(NodeRecord).decode
_DAMAGED: Final = (*UNREADABLE, zlib.error, TypeError)


@dataclass
class Unwritten:
    """The changes of one operation that wait for the disk: its header, and rows by their index."""

    header: OperationRecord | None = None
    rows: dict[int, NodeRecord] = field(default_factory=dict)

    def followed_by(self, later: Unwritten) -> Unwritten:
        return Unwritten(later.header or self.header, self.rows | later.rows)

    def applied(self, header: OperationRecord, stored: tuple[OperationRecord, ...]) -> OperationRecord:
        """Return the whole operation. `stored`: what is written of it, if anything."""
        rows = {index: row for record in stored for index, row in enumerate(record.nodes)} | self.rows
        return replace(header, nodes=tuple(rows[index] for index in sorted(rows)))


def write(connection: sqlite3.Connection, number: int, changes: Unwritten) -> None:
    if (header := changes.header) is not None:
        connection.execute(_HEADER, (number, header.begin, int(header.state.ended), encode(header)))
    connection.executemany(_ROW, (_values(number, index, row, encode(row)) for index, row in changes.rows.items()))


def _values(number: int, index: int, row: NodeRecord, blob: bytes | msgspec.Raw) -> tuple[object, ...]:
    return number << ROW_BITS | index, row.node, int(row.state is OperationState.DONE), zlib.compress(blob, 1)


def read(
    connection: sqlite3.Connection, where: str, values: tuple[object, ...], nodes: Collection[str] | None = None
) -> tuple[OperationRecord, ...]:
    """Return the operations that a clause selects, with all rows or only with those of `nodes`."""
    return tuple(_whole(connection, *found, nodes=nodes) for found in _select(connection, where, values))


def summaries(connection: sqlite3.Connection, where: str, values: tuple[object, ...]) -> tuple[OperationRecord, ...]:
    """Same as `read`, without reading more than the headers of ended operations. Of their rows, those are added in
    which a node has failed, and that are its last among these operations."""
    found: dict[int, OperationRecord] = {}
    for number, begin, ended, blob in _select(connection, where, values):
        record = read_record(number, begin, ended, blob)
        found[number] = summarized(
            record if record.tally else _whole(connection, number, begin, ended, blob, nodes=None)
        )
    if any(each.tally and each.tally.done < each.size and not each.nodes for each in found.values()):
        last = f"SELECT MAX(id) AS id, done {_OF_OPERATIONS} GROUP BY node"
        query = f"SELECT id, record FROM operation_nodes WHERE id IN (SELECT id FROM ({last}) WHERE NOT done)"  # noqa: S608
        rows: dict[int, list[NodeRecord]] = {}
        for id_, blob in connection.execute(query, (min(found), max(found))):
            try:
                rows.setdefault(id_ >> ROW_BITS, []).append(_row(zlib.decompress(blob)))
            except _DAMAGED:
                continue  # the operation says so when it is opened
        for number in rows.keys() & found.keys():
            if found[number].tally:
                found[number] = summarized(interpreted(replace(found[number], nodes=tuple(rows[number])), ended=True))
    return tuple(found.values())


def _select(
    connection: sqlite3.Connection, where: str, values: tuple[object, ...]
) -> list[tuple[int, float, int, Any]]:
    return connection.execute(f"SELECT number, begin, ended, record FROM operations WHERE {where}", values).fetchall()  # noqa: S608


def _whole(
    connection: sqlite3.Connection, number: int, begin: float, ended: int, blob: Any, *, nodes: Collection[str] | None
) -> OperationRecord:
    try:
        record = _header(blob)
        if not record.nodes and record.size:
            stored = _stored_rows(connection, number)
            rows = (_row(zlib.decompress(each)) for node, each in stored if nodes is None or node in nodes)
            lost = "the records of some of its nodes are lost" if len(stored) < record.size else ""
            record = interpreted(replace(record, nodes=tuple(rows)), ended=bool(ended), unknown=lost)
        else:
            record = interpreted(record, ended=bool(ended))
    except _DAMAGED:
        record = read_record(number, begin, ended, _joined(connection, number, blob))
    return record if nodes is None else replace(record, nodes=tuple(row for row in record.nodes if row.node in nodes))


def _stored_rows(connection: sqlite3.Connection, number: int) -> list[tuple[str, bytes]]:
    return connection.execute(f"SELECT node, record {_OF_OPERATIONS} ORDER BY id", (number, number)).fetchall()


def _joined(connection: sqlite3.Connection, number: int, blob: Any) -> Any:
    """Return a header with its rows inside, whatever else they hold. Of a damaged row the node's name is kept, so that
    the node stays reserved."""
    try:
        header = msgspec.msgpack.decode(blob, type=dict[str, Any])
    except _DAMAGED:
        return blob
    if header.get("nodes") or not header.get("size"):
        return blob
    rows = []
    for node, row in _stored_rows(connection, number):
        try:
            rows.append(msgspec.msgpack.decode(zlib.decompress(row), type=dict[str, Any]))
        except _DAMAGED:
            rows.append({"node": node, "state": "damaged"})
    return encode(header | {"nodes": rows})


def as_cancelled(connection: sqlite3.Connection, number: int, wall: float, text: str) -> tuple[float, bytes]:
    """Return begin and record of an operation of any version, marked as cancelled and with its nodes inside."""
    for _, begin, _, blob in _select(connection, "number = ?", (number,)):
        return begin, cancelled(_joined(connection, number, blob), wall, text)
    return 0.0, b""


def split_old(connection: sqlite3.Connection) -> int:
    """Move the nodes out of old headers, and return for how many. Each operation is one transaction, so the next start
    goes on where a killed one stopped. The rows keep their bytes: reading brings them up to date."""
    rows = f"SELECT 1 FROM operation_nodes WHERE id >= number << {ROW_BITS} AND id < (number + 1) << {ROW_BITS}"  # noqa: S608
    numbers = connection.execute(f"SELECT number FROM operations WHERE NOT EXISTS ({rows})").fetchall()  # noqa: S608
    return sum(_split(connection, *_select(connection, "number = ?", each)[0]) for each in numbers)


def _split(connection: sqlite3.Connection, number: int, begin: float, ended: int, blob: Any) -> bool:
    try:
        record = _header(blob)
        header: dict[str, Any] = msgspec.msgpack.decode(blob, type=dict[str, msgspec.Raw])
        blobs = msgspec.msgpack.decode(header["nodes"], type=list[msgspec.Raw])
    except _DAMAGED:
        return False
    if not record.nodes or not understood(record):
        return False
    header |= {"nodes": (), "size": len(record.nodes)}
    if record.state.ended:
        header["tally"] = tally_of(record.nodes, fold([row.node for row in record.nodes]))
    connection.execute("BEGIN IMMEDIATE")
    with connection:
        connection.execute(_HEADER, (number, begin, ended, encode(header)))
        rows = enumerate(zip(record.nodes, blobs, strict=True))
        connection.executemany(_ROW, (_values(number, index, *each) for index, each in rows))
    return True
