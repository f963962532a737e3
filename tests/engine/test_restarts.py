"""Which restart of a node counts as a crash."""

import asyncio
import time
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
import pytest_asyncio
from msgspec.structs import replace

from plasmatui.engine.health import restarts
from plasmatui.model.operation import RebootOrder
from plasmatui.model.step import Effect
from plasmatui.model.words import Stage
from plasmatui.remote.shutdowns import Shutdown
from tests.support.states import BOOTED, STOPPED, States, finding


class Site(States):
    def __init__(self, monkeypatch):
        super().__init__()
        self.restarts = restarts.Restarts(self.store, self.memory)
        self._patch = monkeypatch

    def observe(self, **fields):
        self.restarts.observe(self.set(**fields))

    async def findings_after_login(self, boot_id, shutdown=Shutdown.MISSING, *, should_run=True):
        self._patch.setattr(restarts, "ask_shutdown", AsyncMock(return_value=shutdown))
        self.observe(stage=BOOTED, findings=[], operation=0)
        await self.restarts.logged_in(SimpleNamespace(node="n1"), boot_id, should_run=should_run)
        return [id_ for id_, evidence in self.restarts.findings("n1").items() if evidence]


@pytest_asyncio.fixture
async def site(monkeypatch):
    made = Site(monkeypatch)
    assert await made.findings_after_login("a") == []
    return made


@pytest.mark.parametrize(
    ("shutdown", "has_panicked", "findings"),
    [
        (Shutdown.MISSING, False, ["restarted"]),
        (Shutdown.UNKNOWN, True, ["restarted"]),
        (Shutdown.UNKNOWN, False, []),
        (Shutdown.CLEAN, True, []),
    ],
)
async def test_journal_decides_and_the_console_only_if_that_cannot(site, shutdown, has_panicked, findings):
    site.observe(findings=[finding("kernel-panic", since=time.time())] * has_panicked)
    assert await site.findings_after_login("b", shutdown) == findings
    assert bool(site.restarts.why_unwatched("n1", ())) is (shutdown is Shutdown.UNKNOWN)
    assert site.restarts.why_unwatched("n1", ("journal",)) == ""


async def test_second_crash_within_an_hour_is_a_lasting_fault_and_a_later_one_is_not(site):
    assert await site.findings_after_login("b", should_run=False) == []
    for boot_id, id_ in (("c", "restarted"), ("c", "restarted"), ("d", "keeps-restarting")):
        assert await site.findings_after_login(boot_id) == [id_]
    await asyncio.sleep(restarts.STEADY + 1)
    assert await site.findings_after_login("d") == []
    assert await site.findings_after_login("e") == ["restarted"]


@pytest.mark.parametrize(
    ("meanwhile", "is_explained"),
    [
        (lambda site: site.row(RebootOrder(), "done"), True),
        (lambda site: site.row(RebootOrder(), "failed", Effect.LOOKS), False),
        (lambda site: site.observe(findings=["node-down"]), True),
        (lambda site: site.observe(findings=[finding("node-down", since=time.time())]), False),
        (lambda site: site.observe(findings=["unit-failed"]), False),
        (lambda site: site.observe(findings=["emergency-shell"], stage=STOPPED), True),
        (
            lambda site: site.observe(findings=["no-dhcp-answer"], stage=replace(STOPPED, stage=Stage.DHCP_LOADER)),
            False,
        ),
    ],
)
async def test_operation_or_a_reported_outage_explains_one_restart(site, meanwhile, is_explained):
    meanwhile(site)
    assert await site.findings_after_login("b") == ([] if is_explained else ["restarted"])
    assert await site.findings_after_login("c") == ["restarted" if is_explained else "keeps-restarting"]


@pytest.mark.parametrize(
    ("before", "findings"), [({}, ["keeps-restarting"]), ({"operation": 1}, []), ({"stage": STOPPED}, [])]
)
async def test_panics_of_a_running_system_add_up_although_each_had_its_alert(site, before, findings):
    for boot_id, expected in (("b", []), ("c", findings)):
        site.observe(**before)
        site.observe(findings=["kernel-panic"], stage=STOPPED)
        assert await site.findings_after_login(boot_id) == expected
