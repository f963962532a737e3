"""The page `performance` promises a quiet machine, and a 99th percentile only of enough keys."""

import os

import pytest

from tests.bench import page
from tests.bench.report import TAIL_KEYS, slow_key


@pytest.fixture
def loads(monkeypatch):
    """The load averages of a machine with two cores, one for each reading. The last one stays."""
    values = []
    monkeypatch.setattr(os, "cpu_count", lambda: 2)
    monkeypatch.setattr(os, "getloadavg", lambda: (values.pop(0) if values[1:] else values[0], 0.0, 0.0))
    return values


async def test_bench_begins_only_when_the_load_has_fallen(loads):
    loads.extend((16.0, 1.1, 0.9, 0.1))
    assert await page.quiet_load() == 0.9


async def test_machine_that_stays_busy_is_not_measured(loads, monkeypatch):
    loads.append(16.0)
    monkeypatch.setattr(page, "PATIENCE", 0.0)
    with pytest.raises(TimeoutError, match=r"still 16\.0"):
        await page.quiet_load()


def test_few_keys_give_their_maximum_under_another_name():
    enough, few = slow_key("key", range(TAIL_KEYS)), slow_key("key", range(70))
    assert [(each.name, each.value) for each in (enough, few)] == [("key p99", 494), ("key (slowest of 70)", 69)]
