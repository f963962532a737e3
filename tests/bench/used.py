"""An engine's directories as they are after some weeks of use. An empty journal would flatter every figure."""

from __future__ import annotations

import contextlib
import os
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

from plasmatui.client import EngineClient, connect_or_start
from plasmatui.engine.process.process_setup import make_directories
from plasmatui.inventory.loader import load
from plasmatui.inventory.ranges import fold
from plasmatui.journal.sqlite import SqliteJournal
from plasmatui.model.operation import RECORD_FORMAT, NodeRecord, OperationRecord, Pace, UpdateOrder
from plasmatui.model.rows import tally_of
from plasmatui.model.step import StepRecord
from plasmatui.model.words import OperationState, StepResult
from plasmatui.paths import engine_paths

UPDATES, NODES, STEPS = 50, 100, 26
"""As many operations as a client gets at its start. Each has the steps of a real update, about 7 kB for a node."""


@contextlib.contextmanager
def own_directories() -> Iterator[Path]:
    """Keep all that a bench stores in a temporary directory."""
    with tempfile.TemporaryDirectory(prefix="pt-") as name:
        places = {f"XDG_{what}_HOME": f"{name}/{what.lower()}" for what in ("STATE", "CONFIG", "CACHE")}
        with mock.patch.dict(os.environ, places, XDG_RUNTIME_DIR=name):
            yield Path(name)


async def fill_journal(inventory: Path) -> None:
    """Give the inventory a journal with daily updates of its first nodes."""
    make_directories(paths := engine_paths(inventory))
    names = list(load(inventory).nodes)[:NODES]
    journal = SqliteJournal(paths.journal)
    await journal.open()
    for number in range(1, UPDATES + 1):
        journal.put_operation(_update(number, names, time.time() - (UPDATES + 1 - number) * 86400))
    assert await journal.flush()
    await journal.close()


async def used_engine(inventory: Path) -> EngineClient:
    """Start an engine on a used journal."""
    await fill_journal(inventory)
    return await connect_or_start(inventory, kind="cli")


def _update(number: int, names: list[str], begin: float) -> OperationRecord:
    def row(name: str) -> NodeRecord:
        command = f"ssh root@{name} /nix/store/{number:032}-nixos-system-{name}/bin/switch-to-configuration test"
        text = f"activate the new system of {name}, and wait for its units"
        steps = (
            StepRecord(f"step-{index}", text, command, begin + index, begin + index + 1, StepResult.DONE, "it is done")
            for index in range(STEPS)
        )
        return NodeRecord(name, OperationState.DONE, tuple(steps), planned=STEPS)

    header = (number, UpdateOrder(), "bench", "plasmatui update @all", begin, OperationState.DONE)
    rows = tuple(map(row, names))
    tally = tally_of(rows, fold(names))  # an engine stores it at the end, and then never reads the rows at its start
    return OperationRecord(*header, rows, Pace(), begin + STEPS, format=RECORD_FORMAT, tally=tally)
