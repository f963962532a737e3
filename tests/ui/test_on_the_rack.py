"""From the key to the machine: the screen on the real engine and a simulated rack."""

from __future__ import annotations

from plasmatui.model.operation import DrainOrder
from plasmatui.model.words import OperationState
from plasmatui.sim import toyflake


async def open_plan(ui, node: int, *keys: str) -> None:
    await ui.press(*["down"] * (node - 1), *keys)
    await ui.settle(lambda: ui.dialog.plan is not None, 120)
    await ui.pilot.pause(1)  # a confirmation is ignored at first


def power_orders(ui) -> list[str]:
    return [name for name, machine in ui.world.rack.machines.items() if machine.counters.orders]


async def test_only_the_confirmed_machine_loses_its_power(rack_cockpit) -> None:
    async with rack_cockpit() as ui:
        await open_plan(ui, 4, "P", "f")
        await ui.press("enter")
        assert (ui.act, ui.world.operations) == ("", {}), "enter cancels"
        await open_plan(ui, 1, "P", "f")
        await ui.press("y")
        await ui.settle(lambda: not ui.world.rack.machines["node04"].powered)
        assert power_orders(ui) == ["node04"]


async def test_a_voter_that_the_majority_needs_keeps_its_power(rack_cockpit) -> None:
    async with rack_cockpit() as ui:
        drained = await ui.world.engines.run(DrainOrder(), ("node03",))
        assert drained.state is OperationState.DONE
        await open_plan(ui, 2, "P", "f")
        assert "chainfire" in ui.text()
        await ui.press("y", "enter")
        await ui.pilot.pause(5)
        assert (list(ui.world.operations), power_orders(ui)) == ([drained.number], [])


async def test_an_update_goes_from_its_dialog_to_the_node(rack_cockpit) -> None:
    async with rack_cockpit() as ui:
        directory = ui.world.rack.provisioning.flake
        flake = toyflake.load(directory)
        flake.version = "25.05.20251201.aaaaaaa"
        toyflake.save(directory, flake)
        await open_plan(ui, 4, "O")
        await ui.press("y")
        await ui.settle(lambda: any(record.state.ended for record in ui.world.operations.values()), 240)
        (record,) = ui.world.operations.values()
        assert [(node.node, node.state) for node in record.nodes] == [("node04", OperationState.DONE)]
