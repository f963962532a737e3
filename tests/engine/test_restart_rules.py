"""When an operation may turn to the BMC of a node that accepts no login, and what it sends."""

import asyncio
from unittest.mock import AsyncMock, MagicMock

import pytest

from plasmatui.model.life_signs import LifeSigns
from plasmatui.model.node import ConsoleState
from plasmatui.model.words import Power
from plasmatui.operations.recover import unresponsive_node
from plasmatui.operations.recover.unresponsive_node import Life, Signs
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.precondition import FRESH, Premise
from tests.support.states import BOOTED, STOPPED, node

PRINTS = LifeSigns(console_moves=True)


async def is_refused(step):
    try:
        await step
    except NodeFailedError:
        return True
    return False


@pytest.mark.parametrize(
    ("life", "fields", "restarts"),
    [
        (Life.SILENT, {"stage": STOPPED}, True),
        (Life.DEAD, {"signs": PRINTS, "stage": STOPPED}, True),
        (Life.SILENT, {"signs": PRINTS, "stage": BOOTED}, True),
        (Life.SILENT, {"signs": PRINTS, "stage": STOPPED}, False),
        (Life.SILENT, {"signs": PRINTS, "console": ConsoleState(since=1.0)}, False),
    ],
)
async def test_rollback_spares_a_node_whose_boot_still_prints(life, fields, restarts):
    work = MagicMock(act=AsyncMock())
    work.history.was_begun.return_value = False
    work.site.state.return_value = node("n1", **fields)
    refused = await is_refused(unresponsive_node.restart_for_rollback(work, "reboot-back", Signs(life), AsyncMock()))
    assert (work.act.called, refused) == (restarts, not restarts)


@pytest.mark.parametrize(
    ("life", "powers", "life_after_button", "presses", "restarts"),
    [
        (Life.DEAD, [Power.ON], None, False, True),
        (Life.SILENT, [Power.OFF], None, False, True),
        (Life.SILENT, [Power.ON, Power.ON], Life.SILENT, True, True),
        (Life.SILENT, [Power.ON, Power.ON], Life.ANSWERS, True, False),
        (Life.RUNS, [Power.ON, Power.ON], Life.RUNS, True, False),
        (Life.RUNS, [Power.ON, Power.OFF], Life.RUNS, True, True),
    ],
)
async def test_power_is_cut_only_if_the_node_is_dead_or_ignores_the_button_in_silence(
    monkeypatch, life, powers, life_after_button, presses, restarts
):
    controller = AsyncMock(**{"power.side_effect": powers})
    work = MagicMock(controller=lambda: controller, site=AsyncMock())
    monkeypatch.setattr(unresponsive_node, "signs_of", AsyncMock(return_value=Signs(life_after_button)))
    monkeypatch.setattr(unresponsive_node, "restart", AsyncMock())
    refused = await is_refused(unresponsive_node.restart_by_bmc(work, Signs(life)))
    assert (controller.order_power.called, unresponsive_node.restart.called, refused) == (
        presses,
        restarts,
        not restarts,
    )


async def test_evidence_expires_with_each_wait_and_with_time_unless_it_was_renewed_for_this_step():
    premise = Premise(AsyncMock(return_value=""), 0)
    assert (premise.holds_for("reboot", 0), premise.holds_for("reboot", 1)) == (True, False)
    await premise.renew("drain", 1)
    await asyncio.sleep(FRESH + 1)
    assert (premise.holds_for("drain", 1), premise.holds_for("reboot", 1)) == (True, False)
