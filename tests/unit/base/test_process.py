"""Programs end with their caller, and their output is bounded."""

import asyncio
from pathlib import Path

import pytest

from plasmatui.base.process import FinishedProcess, run


async def test_output_beyond_the_limit_is_dropped_and_does_not_block():
    script = "cat; head -c 3000000 /dev/zero; echo oops >&2; exit 3"
    assert await run(("sh", "-c", script), timeout=60, stdin=b"input", max_bytes=5) == FinishedProcess(
        3, b"input", b"oops\n"
    )


async def test_timeout_is_raised():
    with pytest.raises(TimeoutError):
        await run(("sleep", "60"), timeout=0.01)


async def test_cancel_stops_what_the_program_left_in_the_background():
    child = asyncio.get_running_loop().create_future()
    task = asyncio.create_task(run(("sh", "-c", "sleep 60 & echo $! >&2"), timeout=60, on_stderr=child.set_result))
    status = Path(f"/proc/{int(await child)}/status")
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    async with asyncio.timeout(20):
        while await asyncio.to_thread(_runs, status):  # noqa: ASYNC110 - it is not our child
            await asyncio.sleep(0.01)


def _runs(status):
    try:
        return "zombie" not in status.read_text()
    except OSError:
        return False
