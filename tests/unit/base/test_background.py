"""Tasks that are meant to run for ever: what a crash costs, and what still ends them."""

import asyncio
import itertools
import time

import pytest

from plasmatui.base import background
from plasmatui.base.background import BackgroundJob, CatchCrashes, CrashTracker, start_supervised

pytestmark = pytest.mark.simulated_time

JOB = BackgroundJob("poll")


def tracked() -> tuple[CrashTracker, list[type]]:
    """Install a tracker, and return it with the types of the exceptions that it logs."""
    logged: list[type] = []
    tracker = CrashTracker(log=lambda _, error: logged.append(type(error)))
    tracker.install()
    return tracker, logged


async def raises():
    raise KeyError


async def awaits_a_cancelled_future():
    future = asyncio.get_running_loop().create_future()
    future.cancel()
    await future


async def has_a_failing_child():
    async with asyncio.TaskGroup() as group:
        group.create_task(raises())


@pytest.mark.parametrize(
    ("crash", "kind"),
    [(raises, KeyError), (awaits_a_cancelled_future, asyncio.CancelledError), (has_a_failing_child, KeyError)],
)
async def test_crashing_task_is_restarted_slowly_and_logged_once_an_hour(crash, kind):
    tracker, logged = tracked()
    starts = []

    async def run():
        starts.append(time.monotonic())
        await crash()

    task = start_supervised(JOB, run)
    await asyncio.sleep(3700)
    delays = [round(after - before) for before, after in itertools.pairwise(starts)]
    assert (delays[:5], set(delays[5:])) == ([1, 2, 4, 8, 16], {30})
    assert (logged, tracker.error_type_by_crashed_job) == ([kind, kind], {JOB: kind.__name__})
    task.cancel()
    await asyncio.wait({task})
    assert task.cancelled()


async def test_task_recovers_after_a_while_without_a_crash():
    tracker, _ = tracked()
    rounds = iter((raises, asyncio.Event().wait))
    task = start_supervised(JOB, lambda: next(rounds)())
    await asyncio.sleep(background.RECOVERY_SECONDS - 1)
    assert JOB in tracker.error_type_by_crashed_job
    await asyncio.sleep(2)
    assert not tracker.error_type_by_crashed_job
    assert not task.done()
    task.cancel()


async def test_cancellation_ends_a_task_whose_cleanup_crashes():
    _, logged = tracked()

    async def run():
        try:
            await asyncio.Event().wait()
        finally:
            await raises()

    task = start_supervised(JOB, run)
    await asyncio.sleep(1)
    task.cancel()
    await asyncio.wait({task}, timeout=100)
    assert (task.cancelled(), logged) == (True, [KeyError])


async def test_task_that_returns_is_not_restarted():
    tracker, _ = tracked()
    await start_supervised(JOB, lambda: asyncio.sleep(1))
    assert not tracker.error_type_by_crashed_job


async def test_one_bug_on_many_nodes_is_logged_once_and_another_bug_too():
    tracker, logged = tracked()
    for node in range(100):
        with CatchCrashes(BackgroundJob("poll", str(node))):
            await raises()
    with CatchCrashes(JOB):
        raise KeyError
    assert (len(tracker.error_type_by_crashed_job), logged) == (101, [KeyError, KeyError])


async def test_crash_of_the_report_does_not_end_the_task():
    CrashTracker(on_change=lambda _: [][0], log=lambda *_: None).install()
    rounds = iter((raises, lambda: asyncio.sleep(0)))
    await start_supervised(JOB, lambda: next(rounds)())
