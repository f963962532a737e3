"""What the power-off of `decommission` and `replace` records."""

from unittest.mock import AsyncMock

import pytest

from plasmatui.bmc.controller import BmcError
from plasmatui.model.words import Power
from plasmatui.operations.power.confirmed_power_off import ANSWER_OFF, switch_off
from tests.support.stepwork import StepWork


@pytest.mark.parametrize(("error", "is_skipped"), [("unsupported", True), ("rejected", True), ("timeout", False)])
async def test_refused_command_is_not_recorded_as_done(error, is_skipped):
    work = StepWork()
    work.bmc.power.return_value = Power.ON
    work.bmc.request_power_action = AsyncMock(side_effect=BmcError(error, "n1: no"))
    work.answers = [ANSWER_OFF]
    await switch_off(work, soft=True)
    assert (work.correct_last_step.called, len(work.questions)) == (is_skipped, 1)
