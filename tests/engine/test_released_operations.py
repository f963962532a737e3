"""The operations that an engine of 0.14.0 left unfinished open whole."""

import sqlite3
import tarfile
import zlib
from pathlib import Path

import msgspec
import pytest

from plasmatui.journal.operations import read_operations
from plasmatui.paths import engine_paths
from tests.engine.test_released_state import holds

STATE = Path(__file__).parents[1] / "data" / "released" / "state-0.14.0.tgz"
LAST_STEPS = {
    "plasmatui reboot node04": "read-boot",
    "plasmatui decommission node05": "power-off",
    "plasmatui provision node08": "install",
    "plasmatui update node06": "see-health",
    "plasmatui recover node03": "see-restart-units",
}


@pytest.fixture
def paths(private_directories):
    with tarfile.open(STATE) as archive:
        archive.extraction_filter = getattr(tarfile, "tar_filter", None)
        archive.extractall(private_directories)
    found = engine_paths(private_directories / "rack" / "inventory.yaml")
    (written,) = (private_directories / "state" / "plasmatui").glob("inventory-*")
    written.rename(found.journal.parent)
    return found


def test_every_stored_value_is_read(paths):
    connection = sqlite3.connect(paths.journal)
    rows = connection.execute("SELECT record FROM operation_nodes ORDER BY id").fetchall()
    records = read_operations(connection, "NOT ended ORDER BY number", ())
    connection.close()
    assert {record.cli: record.nodes[0].steps[-1].id for record in records} == LAST_STEPS
    assert {(record.program, record.unknown) for record in records} == {("0.14.0", "")}
    for record, (row,) in zip(records, rows, strict=True):
        assert holds(msgspec.to_builtins(record.nodes[0]), msgspec.msgpack.decode(zlib.decompress(row)))
