"""When monitoring calls a silent node lost or down, and which signs of life an operation finds."""

import asyncio
import time
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from plasmatui.cluster.health import HealthChecks
from plasmatui.cluster.result import ServiceHealth
from plasmatui.engine.health.unreachable_nodes import Silences
from plasmatui.model.command import CommandError
from plasmatui.model.words import Health, Power
from plasmatui.operations.recover import unresponsive_node
from plasmatui.operations.recover.unresponsive_node import Life, Signs
from plasmatui.remote.connection_errors import ConnectError, Why
from tests.support.states import BOOTED, DEAD_BMC, booting, finding, node
from tests.support.stepwork import StepWork, answer

CUT_OFF = node("n1", bmc=DEAD_BMC)


class Monitoring:
    def __init__(self, *, expects_login=True):
        self.silences, self.evidence = Silences(self), {}
        self.expects_login = lambda _: expects_login
        self.services_answer = lambda _: False

    def report(self, name, id_, evidence, *_):
        self.evidence[name, id_] = evidence

    async def findings_after(self, seconds, state, *, refused=False):
        self.silences.login_failed(state.name, "no answer", refused=refused)
        await asyncio.sleep(seconds)
        self.silences.judge(state)
        return " ".join(id_ for (name, id_), evidence in self.evidence.items() if evidence and name == state.name)


@pytest.mark.parametrize(
    ("state", "has_vanished", "seconds", "expected"),
    [
        (node("n1"), False, 290, ""),
        (node("n1", stage=BOOTED), False, 310, "login-lost"),
        (node("n1", stage=booting()), True, 890, ""),
        (node("n1"), True, 130, "node-down"),
        (CUT_OFF, False, 110, ""),
        (CUT_OFF, False, 130, "node-down"),
        (node("n1", "service-silent"), False, 130, "node-down"),
        (node("n1", "service-silent", health=Health.DEGRADED), False, 130, ""),
        (node("n1", "node-down"), False, 1, "node-down"),
    ],
)
async def test_node_is_down_only_on_a_second_sign(state, has_vanished, seconds, expected):
    monitoring = Monitoring()
    if has_vanished:
        monitoring.silences.vanished("n1")
    assert await monitoring.findings_after(seconds, state) == expected


async def test_refused_login_shows_that_the_machine_lives():
    monitoring = Monitoring()
    assert await monitoring.findings_after(130, CUT_OFF) == "node-down"
    assert await monitoring.findings_after(1, CUT_OFF, refused=True) == "login-lost"
    assert monitoring.silences.unanswered() == []
    assert await Monitoring(expects_login=False).findings_after(1, CUT_OFF, refused=True) == ""


@pytest.mark.parametrize(("has_logged_in", "expected"), [(False, "node-down"), (True, "")])
async def test_silence_counts_from_that_of_the_bmc_unless_a_login_came_later(has_logged_in, expected):
    monitoring = Monitoring()
    assert [monitoring.silences.becomes_suspect(each) for each in (node("n1"), CUT_OFF, CUT_OFF)] == [
        False,
        True,
        False,
    ]
    await asyncio.sleep(200)
    if has_logged_in:
        monitoring.silences.logged_in("n1", time.monotonic())
    assert await monitoring.findings_after(1, CUT_OFF) == expected


@pytest.mark.parametrize(("stage", "expected"), [(None, "node-down"), (booting(), "")])
async def test_node_that_fell_silent_with_a_dead_one_is_down_unless_it_boots(stage, expected):
    monitoring, other = Monitoring(), node("n2", stage=stage)
    await monitoring.findings_after(1, other)
    await monitoring.findings_after(130, CUT_OFF)
    assert await monitoring.findings_after(1, other) == expected


def boot(**fields):
    return SimpleNamespace(**{"passphrase_prompt": "", "dead_end": False, "findings": (), "error": None, **fields})


@pytest.mark.parametrize(
    ("seen", "life"),
    [
        ({"login": None}, Life.ANSWERS),
        ({"login": ConnectError("x", "", Why.DENIED)}, Life.LOCKED),
        ({"login": ConnectError("x", "", Why.SILENT)}, Life.SILENT),
        ({"service": {"status": Health.FAILED}}, Life.RUNS),
        ({"service": {"status": Health.OK, "askable": False}}, Life.SILENT),
        ({"power": Power.OFF}, Life.DEAD),
        ({"boot": boot(passphrase_prompt="Passphrase:")}, Life.PASSPHRASE),
        ({"boot": boot(dead_end=True)}, Life.SILENT),
        ({"boot": boot(findings=(finding("kernel-panic"),))}, Life.SILENT),
        ({"boot": boot(dead_end=True, findings=(finding("kernel-panic"),))}, Life.DEAD),
    ],
)
async def test_node_is_dead_only_if_it_is_off_or_its_boot_has_ended(monkeypatch, seen, life):
    site = StepWork().site
    site.machines.controller().power = AsyncMock(return_value=seen.get("power", Power.ON))
    site.boots.current.return_value = seen.get("boot")
    answer(
        monkeypatch,
        unresponsive_node,
        until_answered=seen.get("login", CommandError("ssh-lost", "")),
        is_in_initrd=False,
    )
    answer(monkeypatch, HealthChecks, node=(ServiceHealth("n1", "iam", **seen.get("service", {})),))
    signs = await unresponsive_node.signs_of("n1", site)
    assert (signs.life, signs.refuses_connections) == (life, False)


@pytest.mark.parametrize(
    ("life", "result", "seconds"),
    [
        (Life.SILENT, Life.SILENT, 50),
        (Life.RUNS, Life.RUNS, 20),
        (Life.DEAD, Life.DEAD, 0),
        (Life.PASSPHRASE, Life.ANSWERS, 0),
    ],
)
async def test_each_sign_has_its_own_wait(monkeypatch, life, result, seconds):
    work, began = StepWork(), time.monotonic()
    answer(monkeypatch, unresponsive_node, signs_of=[*[Signs(life)] * 20, Signs(Life.ANSWERS)], wait_for_system=None)
    assert ((await unresponsive_node.wait_for_life(work, 20, 50)).life, round(time.monotonic() - began)) == (
        result,
        seconds,
    )
    assert work.site.monitoring.login_failed.called is (life is Life.SILENT)


@pytest.mark.parametrize(
    ("outcome", "ago", "expected"), [("running", 9, True), ("running", 999, False), ("stopped", 9, False)]
)
def test_boot_is_under_way_for_as_long_as_a_self_test(outcome, ago, expected):
    site = StepWork().site
    site.boots.current.return_value = boot(outcome=outcome, begin=time.time() - ago)
    assert unresponsive_node.is_booting("n1", site) is expected
