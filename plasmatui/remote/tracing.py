"""Records the programs that run over SSH in the trace."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from plasmatui.remote.batch import BatchScript
from plasmatui.remote.channel import Collected, Output
from plasmatui.trace import traced
from plasmatui.trace.recording import Record


@asynccontextmanager
async def traced_program(node: str, argv: Sequence[str], output: Output, *, has_input: bool) -> AsyncIterator[Record]:
    """Record a program with what it has printed, even if it does not end. The caller sets the record's status."""
    collected = output if isinstance(output, Collected) else None
    batch = argv if isinstance(argv, BatchScript) else None
    with traced.ssh(
        node, batch.without_marker() if batch else argv, is_private=has_input or collected is None
    ) as record:
        try:
            yield record
        finally:
            if collected is not None:
                record.answered(record.status, collected.out, collected.err)
        if batch and collected and record.status == 0:
            record.is_redundant = batch.marker.encode() in collected.out  # `run_batch` records each program
