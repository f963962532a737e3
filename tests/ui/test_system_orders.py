"""Boot, install, drain, roll back ...: what their dialogs show, what must be typed, and how the guard is overridden."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from textual import events

from plasmatui.model import wire
from plasmatui.model.operation import (
    AddOrder,
    BackupOrder,
    Basis,
    BootOrder,
    CertsRotateOrder,
    DecommissionOrder,
    DrainOrder,
    InstallOrder,
    NodePlan,
    Pace,
    PaceChoice,
    Plan,
    ProvisionOrder,
    RecoverClusterOrder,
    ReplaceOrder,
    ReprovisionOrder,
    RestoreOrder,
    RollbackOrder,
    UndrainOrder,
    UpdateOrder,
)
from plasmatui.model.orders.own import OwnOrder
from plasmatui.model.system import Disk
from plasmatui.model.words import RebootRule
from plasmatui.ui.dialogs import base
from plasmatui.ui.dialogs.generations import GenerationsDialog
from tests.ui.fake import FakeWorld

DISK = Disk(
    "/dev/disk/by-id/nvme-1", "/dev/nvme0n1", "SAMSUNG MZ [/]", 960_000_000_000, "S4EVNX0R", "ext4, 2 partitions"
)


@pytest.fixture(autouse=True)
def no_guard(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(base, "GUARD", 0.0)


async def planned(ui) -> None:
    await ui.settle(lambda: ui.dialog.plan is not None)


async def started(ui) -> wire.StartOrder:
    await ui.settle(lambda: ui.world.of(wire.StartOrder))
    (order,) = ui.world.of(wire.StartOrder)
    return order


async def phrase(ui, text: str) -> None:
    """Type into the field, which has the cursor."""
    ui.dialog.phrase_input.value = ""
    await ui.type(text)
    await ui.press("enter")


@pytest.mark.parametrize(
    ("keys", "act", "order"),
    [
        (("B", "i"), "boot", BootOrder()),
        (("B", "d", "u"), "boot", BootOrder(disk=True, uefi=True)),
        (("I", "i"), "install", InstallOrder()),
        (("I", "p", "u", "u"), "install", ProvisionOrder(uefi=False)),
        (("I", "d", "u"), "install", AddOrder(uefi=True)),
        (("X", "r"), "reprovision", ReplaceOrder()),
        (("X", "p"), "reprovision", ReprovisionOrder()),
        (("X", "d"), "reprovision", DecommissionOrder()),
        (("D",), "drain", DrainOrder()),
        (("U",), "undrain", UndrainOrder()),
    ],
)
async def test_each_key_opens_its_dialog_and_asks_for_the_plan(cockpit, keys, act, order) -> None:
    async with cockpit() as ui:
        await ui.press("space", "space", *keys)
        assert ui.act == act
        assert ui.dialog.focused.id == "cancel"
        await planned(ui)
        assert ui.world.of(wire.PlanOrder)[-1].order == order
        assert "node02  ○ off" in ui.text()
        await ui.press("tab")
        assert "same as: plasmatui" in ui.text()
        await ui.press("y")
        request = await started(ui)
        assert (request.order, request.nodes, request.override_quorum) == (order, ("node01", "node02"), "")


@pytest.mark.parametrize("key", ["B", "I", "X"])
async def test_nothing_is_chosen_at_first_where_there_is_a_choice(cockpit, key: str) -> None:
    async with cockpit() as ui:
        await ui.press(key, "y")
        assert "Press a letter above" in ui.text()
        assert not ui.world.of(wire.PlanOrder)


async def test_how_the_inventory_changes_stands_in_the_plan(cockpit) -> None:
    world = FakeWorld()
    world.confirm, world.phrase = 3, "node01"
    world.diffs = {"node01": "--- inventory.yaml\n+++ inventory.yaml\n-  node01: {}  # [b]old[/]\n"}
    async with cockpit(world, size=(120, 40)) as ui:
        await ui.press("X", "d")
        await planned(ui)
        assert "Edits    the inventory file" in ui.text()
        await ui.press("tab")
        text = ui.text()
        assert "Change of the inventory file:" in text
        assert "-  node01: {}  # [b]old[/]" in text
        assert 'type "node01" and press enter' in text
        await phrase(ui, "node01")
        assert (await started(ui)).order == DecommissionOrder()


@pytest.mark.parametrize("size", [(80, 24), (120, 40), (200, 60)])
async def test_an_installation_shows_the_disks_and_wants_the_plans_phrase(cockpit, size) -> None:
    world = FakeWorld()
    world.confirm, world.phrase = 3, "wipe 2"
    world.disks = {"node01": (DISK,), "node02": (Disk("/dev/disk/by-id/nvme-2"),)}
    async with cockpit(world, size=size) as ui:
        await ui.press("space", "space", "I", "i")
        await planned(ui)
        text = ui.text()
        assert "SAMSUNG MZ [/]  960 GB" in text
        for words in ("S4EVNX0R", "not read yet", 'type "wipe 2" and press enter', "esc: cancel"):
            assert words in text, "all of the question fits the screen"
        assert "y: yes" not in text
        await ui.press("y", "i")
        await planned(ui)
        ui.dialog.phrase_input.post_message(events.Paste("wipe 2"))
        await ui.press("enter")
        assert not world.of(wire.StartOrder), "a paste is not typing"
        ui.dialog.phrase_input.value = ""
        await ui.type("wipe 2")
        await ui.press("enter")
        assert (await started(ui)).order == InstallOrder()


async def test_what_the_plan_found_out_is_what_is_started(cockpit) -> None:
    from plasmatui.model.operation import NodeDisks

    world = FakeWorld()

    def plan(engine, body):
        made = FakeWorld.plan(world, body)
        return wire.PlanReply(
            Plan(
                InstallOrder((NodeDisks("node01", (DISK,)),)), made.nodes, Pace(), made.cli, 2, notes=("3 of 3 voters",)
            )
        )

    world.answers[wire.PlanOrder] = plan
    async with cockpit(world) as ui:
        await ui.press("I", "i")
        await planned(ui)
        assert "3 of 3 voters" in ui.text()
        await ui.press("y")
        assert (await started(ui)).order == InstallOrder((NodeDisks("node01", (DISK,)),))


async def test_a_phrase_that_is_typed_before_the_plan_is_there_does_nothing(cockpit) -> None:
    """Its `n` closed the dialog, and the other letters sorted the list and opened a node."""
    async with cockpit() as ui:
        ui.world.building, ready = "building node01", ui.world.built
        await ui.press("I", "i")
        await ui.type("node01")
        await ui.press("enter")
        assert ui.dialog.order() == InstallOrder()
        assert "Read the plan first" in ui.text()
        ui.dialog._asked_at -= 75
        ui.dialog._say_how_long()
        await ui.settle(lambda: "building node01 1m" in ui.text())
        ready.set()
        await planned(ui)
        await ui.press("escape")
        assert ui.dialog is ui.main


async def test_nodes_that_are_left_out_are_told_and_when_all_are_nothing_starts(cockpit) -> None:
    world = FakeWorld()
    world.answers[wire.PlanOrder] = lambda engine, body: wire.PlanReply(
        Plan(body.order, (NodePlan("node01", skipped="node01: no installer answers"),), Pace(), "plasmatui install", 3)
    )
    async with cockpit(world) as ui:
        await ui.press("I", "i")
        await planned(ui)
        assert "Left out node01  no installer answers" in ui.text()
        assert "nothing can be done on node01" in ui.text()
        await ui.press("y", "tab", "v")
        assert not world.of(wire.StartOrder)


# The guard


async def test_the_guard_is_overridden_by_the_clusters_name_alone(cockpit) -> None:
    world = FakeWorld()
    world.refused, world.notes = "1 of 3 voters would remain", ("chainfire: node01 is the leader",)
    async with cockpit(world) as ui:
        await ui.press("D")
        await planned(ui)
        assert "The quorum guard refuses (v: override): 1 of 3 voters would remain" in ui.text()
        assert "chainfire: node01 is the leader" in ui.text()
        await ui.press("y")
        assert ui.act == "drain"
        await ui.press("v")
        assert 'type "lab" and press enter' in ui.text()
        await ui.press("y")
        await phrase(ui, "node01")
        assert not world.of(wire.StartOrder)
        ui.dialog.phrase_input.value = ""
        await ui.type("lab")
        await ui.press("enter")
        assert await started(ui) == wire.StartOrder(DrainOrder(), ("node01",), Pace(), "lab", bases={"node01": Basis()})


async def test_an_override_of_what_wipes_wants_both_texts(cockpit) -> None:
    world = FakeWorld()
    world.refused, world.confirm, world.phrase = "1 of 3 voters would remain", 3, "node01"
    async with cockpit(world) as ui:
        await ui.press("X", "p")
        await planned(ui)
        await ui.press("v")
        await phrase(ui, "lab")
        await ui.settle(lambda: 'type "node01" and press enter' in ui.text())
        assert not world.of(wire.StartOrder)
        await ui.type("node01")
        await ui.press("enter")
        assert (await started(ui)).override_quorum == "lab"


async def test_another_choice_takes_the_override_back(cockpit) -> None:
    world = FakeWorld()
    world.refused = "1 of 3 voters would remain"
    async with cockpit(world) as ui:
        await ui.press("B", "i", "v")
        await ui.press("shift+tab", "d")
        await ui.settle(lambda: "The quorum guard refuses" in ui.text())
        assert not ui.dialog.phrase_input.display


async def test_pace_per_rack_is_offered_where_nodes_share_one(cockpit) -> None:
    async with cockpit() as ui:
        await ui.press("D")
        assert "per rack" not in ui.text()
        await ui.press("escape", "space", "space", "D", "k")
        await planned(ui)
        await ui.press("y")
        assert (await started(ui)).pace.per_rack == 1
        assert ui.world.of(wire.PlanOrder)[-1].choice == PaceChoice(per_rack=1), "the rest is left to the policy"


# Updating


async def test_an_update_is_chosen_planned_and_confirmed(cockpit) -> None:
    async with cockpit() as ui:
        await ui.press("space", "space", "O")
        assert ui.act == "update"
        await planned(ui)
        assert "workers at once: 1" in ui.text()
        await ui.press("b", "b", "r", "d")
        await planned(ui)
        assert "drain first: no" in ui.text()
        await ui.press("y")
        assert (await started(ui)).order == UpdateOrder(4, RebootRule.NEVER, drain=False)


# Backups


async def test_a_backup_is_chosen_planned_and_confirmed(cockpit) -> None:
    async with cockpit() as ui:
        ui.main.orders.give("backup", ("node01",))
        await ui.settle(lambda: ui.act == "backup")
        await planned(ui)
        assert "stopped meanwhile" in ui.text()
        await ui.press("r", "k")
        await planned(ui)
        assert "as after a power failure" in ui.text()
        await ui.press("y")
        assert (await started(ui)).order == BackupOrder(live=True, secrets=True)


async def test_nothing_is_restored_before_it_is_said_what_is_lost(cockpit) -> None:
    async with cockpit() as ui:
        ui.main.orders.give("restore", ("node01",))
        await ui.settle(lambda: ui.act == "restore")
        assert not ui.world.of(wire.PlanOrder)
        await ui.press("c")
        await ui.settle(lambda: ui.world.of(wire.PlanOrder))
        assert ui.world.of(wire.PlanOrder)[-1].order == RecoverClusterOrder()


# Own commands


async def test_what_has_no_usual_value_is_asked_for(cockpit) -> None:
    async with cockpit() as ui:
        ui.main.orders.give("own", ("node01", "node02"))
        await ui.settle(lambda: ui.main.prompt.is_open)
        await ui.type("sync")
        await ui.press("enter")
        await ui.settle(lambda: ui.world.of(wire.PlanOrder))
        assert ui.world.of(wire.PlanOrder)[-1] == wire.PlanOrder(OwnOrder("sync"), ("node01", "node02"), None)


# Rolling back


async def test_a_generation_is_picked_from_what_the_node_has(cockpit) -> None:
    async with cockpit() as ui:
        await ui.press("R")
        assert isinstance(ui.dialog, GenerationsDialog)
        await ui.settle(lambda: "24.05.1" in ui.text())
        text = ui.text()
        row = next(line for line in text.splitlines() if "  42 " in line)
        assert "42 2023-11-01 10:00 24.05.1 booted active 6.6.30 abc122 ✓ good" in " ".join(row.split())
        assert "✗ rejected" in next(line for line in text.splitlines() if "  41 " in line)
        assert "current" in next(line for line in text.splitlines() if "  43 " in line)
        await ui.press("down", "down", "down", "enter")
        assert ui.act == "rollback"
        await planned(ui)
        assert "Roll back to generation 41" in ui.text()
        await ui.press("w")
        await planned(ui)
        await ui.press("y")
        assert (await started(ui)).order == RollbackOrder(41, next_boot=True)


async def test_the_generation_before_is_the_first_choice_and_silent_nodes_are_told(cockpit) -> None:
    async with cockpit() as ui:
        await ui.press("space", "space", "space", "R")
        await ui.settle(lambda: "connection refused" in ui.text())
        await ui.press("enter")
        await planned(ui)
        assert "Roll back: 3 nodes" in ui.text()
        await ui.press("y")
        assert (await started(ui)).order == RollbackOrder()


async def test_leaving_the_generations_starts_nothing(cockpit) -> None:
    async with cockpit() as ui:
        await ui.press("R", "escape")
        assert ui.dialog is ui.main
        assert not ui.world.of(wire.PlanOrder)


# Words


@pytest.mark.parametrize(
    ("text", "order"),
    [  # how each line is read, tests/unit/orders says
        ("provision node01 --uefi", ProvisionOrder(True)),
        ("restore /b/one node01 --service iam", RestoreOrder("/b/one", ("iam",))),
        ("certs rotate node01", CertsRotateOrder()),
        ("rollback node01 --to 41 --next-boot", RollbackOrder(41, True)),
    ],
)
async def test_words_open_the_same_dialogs(cockpit, text: str, order) -> None:
    async with cockpit() as ui:
        await ui.press("colon")
        await ui.type(text)
        await ui.press("enter")
        await ui.settle(lambda: ui.world.of(wire.PlanOrder))
        assert ui.world.of(wire.PlanOrder)[-1] == wire.PlanOrder(order, ("node01",), None)
        assert not ui.world.of(wire.StartOrder)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("boot", "Missing argument 'SET'"),
        ("boot node01 --uefi --bios", "exclude each other"),
        ("certs node01", "expected certs rotate SET"),
    ],
)
async def test_what_is_wrong_with_words_is_said(cockpit, text: str, words: str) -> None:
    async with cockpit() as ui:
        await ui.press("colon")
        await ui.type(text)
        await ui.press("enter")
        assert words in ui.text()
        assert ui.main.prompt.is_open


async def test_a_long_plan_leaves_room_for_the_answers_when_options_appear(cockpit) -> None:
    world = FakeWorld()
    world.confirm, world.phrase = 3, "node01"
    world.disks = {"node01": (DISK,) * 20}
    async with cockpit(world, size=(80, 24)) as ui:
        await ui.press("X", "r")
        await planned(ui)
        assert "u boot mode" in ui.text()
        assert "[ esc: cancel ]" in ui.text()


async def test_a_plan_that_changed_before_its_start_is_shown_and_confirmed_again(cockpit) -> None:
    world = FakeWorld()

    def changed(engine, body):
        del world.answers[wire.StartOrder]
        plan = world.plan(wire.PlanOrder(body.order, body.nodes))
        node = replace(plan.nodes[0], basis=Basis(entry="new"))
        return wire.PlanChanged(replace(plan, nodes=(node,)), ("node01: its entry in the inventory changed",))

    world.answers[wire.StartOrder] = changed
    async with cockpit(world) as ui:
        await ui.press("D")
        await planned(ui)
        await ui.press("y")
        await ui.settle(lambda: "node01: its entry in the inventory changed" in ui.text())
        assert not world.operations
        await ui.press("y")
        await ui.settle(lambda: world.operations)
        assert world.of(wire.StartOrder)[-1].bases == {"node01": Basis(entry="new")}


async def test_the_new_mac_of_a_replacement_can_be_typed(cockpit) -> None:
    async with cockpit() as ui:
        await ui.press("X", "r")
        await planned(ui)
        assert ": more (--mac, --bmc)" in ui.text()
        await ui.press("colon")
        await ui.settle(lambda: ui.main.prompt.is_open)
        await ui.type("52:54:00:aa:bb:cc")
        await ui.press("enter")
        await ui.settle(lambda: ui.world.of(wire.PlanOrder)[-1].order == ReplaceOrder(mac="52:54:00:aa:bb:cc"))
