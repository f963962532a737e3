"""Below the list: what is wrong with the node under the cursor, and one key for it; beside it what boots."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from plasmatui.base.pages import find_page
from plasmatui.client.orders import parse
from plasmatui.model import wire
from plasmatui.model.findings import FINDINGS
from plasmatui.model.node import BmcState, Finding, StageState
from plasmatui.model.operation import BootOrder, NodeRecord, RebootOrder, RecoverOrder
from plasmatui.model.orders import ORDERS
from plasmatui.model.parts import Part, PartKind
from plasmatui.model.words import BmcStatus, OperationState, Severity, Stage
from plasmatui.ui.nodes.remedies import RESCUE, command_of, way_out
from plasmatui.ui.screens.docs import DocsScreen
from tests.ui.fake import NOW, FakeWorld
from tests.ui.test_operations import install

LOG = '/var/log/nginx/access.log:7: "GET /bzImage" 404'
MISSING = Finding("kernel-missing", Severity.ERROR, "There is no kernel.", "Publish it.", NOW - 9, (LOG,))
STOPPED = StageState(Stage.HTTP_KERNEL, NOW - 9, state="failed", outcome="stopped")


@pytest.mark.parametrize(
    ("finding", "command"),
    [
        ("rebooted-to-network", "bootdev disk node04"),
        ("kernel-missing", ""),
        ("wrong-arch-loader", ""),  # a choice is left
        ("stalled", ""),
        ("generation-drift", "rollback node04"),
    ],
)
def test_the_command_of_a_remedy(finding: str, command: str) -> None:
    kind = FINDINGS[finding]
    assert command_of(Finding(kind.id, kind.severity, kind.cause, kind.remedy, 0.0), "node04") == command


def test_every_declared_command_is_an_order_for_a_node_of_any_name() -> None:
    declared = [kind for kind in FINDINGS.values() if kind.command not in ("", "console NODE")]
    assert len(declared) > 10
    for kind in declared:
        words = command_of(Finding(kind.id, kind.severity, kind.cause, kind.remedy, 0.0), "GPU-01").split()
        order = next(each for each, about in ORDERS.items() if " ".join(words).startswith(f"{about.words} "))
        assert parse(order, words[len(ORDERS[order].words.split()) :])[1] == "GPU-01", kind.id
        assert f"`plasmatui {kind.command}" in kind.remedy, "the remedy says what the key does"


async def test_a_small_screen_explains_in_the_lines_that_are_free(cockpit) -> None:
    async with cockpit(size=(80, 24), grid=True) as ui:
        ui.world.change("node01", stage=STOPPED, findings=(MISSING,))
        await ui.settle(lambda: "There is no kernel." in ui.text())
        assert "F boot it again" in ui.text()
        assert 'access.log: "GET /bzImage" 404' in ui.text()
        await ui.press("F", "i")
        await ui.settle(lambda: ui.world.of(wire.PlanOrder))
        assert ui.world.of(wire.PlanOrder)[0].nodes == ("node01",)


async def test_the_key_runs_the_command_that_a_remedy_names(cockpit) -> None:
    async with cockpit() as ui:
        kind = FINDINGS["rebooted-to-network"]
        finding = Finding(kind.id, kind.severity, kind.cause, kind.remedy, NOW)
        ui.world.change("node01", findings=(finding,))
        await ui.settle(lambda: "F bootdev disk node01" in ui.text())
        assert "`plasmatui bootdev disk node01`" in ui.main.view.detail.pane.text
        await ui.press("F")
        await ui.settle(lambda: ui.world.of(wire.PlanOrder))


async def test_a_y_for_a_dialog_that_was_refused_copies_nothing(cockpit) -> None:
    async with cockpit(read_only=True) as ui:
        await ui.press("P", "y")
        assert ui.dialog is ui.main
        assert "read-only" in ui.toasts()[-1]


async def test_a_trouble_that_several_nodes_share_is_one_problem(cockpit) -> None:
    world = FakeWorld()
    risk = Finding("quorum-at-risk", Severity.ERROR, "One more voter.", "Bring it back.", NOW, ("flaredb: 2 of 3",))
    async with cockpit(world) as ui:
        for name in ("node01", "node02", "node03"):
            world.change(name, findings=(risk,))
        await ui.press("exclamation_mark")
        await ui.settle(lambda: "node[01-03]" in ui.text())
        assert ui.text().count("2 of 3") == 1


def found(id_, **more):
    kind = FINDINGS[id_]
    return Finding(kind.id, kind.severity, kind.cause, kind.remedy, NOW, **more)


DEAD_DISK = found("mirror-degraded", evidence=("sdb2 failed",), subjects=(Part("sdb", PartKind.DISK, serial="S64F"),))


def test_every_recipe_is_a_section_of_the_manual():
    parts = (None, Part("Drive 3", PartKind.DISK))
    recipes = {RESCUE, *(kind.recipe_for(part) for kind in FINDINGS.values() for part in parts)}
    pages = {recipe.page for recipe in recipes}
    headings = {(page, section.heading) for page in pages for section in find_page(page).sections()}
    assert {(recipe.page, recipe.heading) for recipe in recipes} - headings == set()


async def test_every_fault_has_a_remedy_and_none_is_a_wipe(cockpit):
    wipes = {about.words for about in ORDERS.values() if about.level == 3}
    async with cockpit() as ui:
        states = ui.context.store.states
        for kind in FINDINGS.values():
            for holds_system in (True, False) if kind.severity is not Severity.INFO else ():
                states["node01"] = replace(states["node01"], findings=(found(kind.id),), holds_system=holds_system)
                way = way_out(ui.context, "node01")
                assert way, kind.id
                assert way.split()[0] not in wipes, kind.id


async def test_the_remedy_follows_from_the_fault_and_from_what_has_failed(cockpit):
    panic = {"stage": STOPPED, "findings": (found("kernel-panic"),)}
    rescue = {"stage": StageState(Stage.SSH_READY, NOW, state="done", outcome="installer-up")}
    down = {"findings": (found("node-down"),)}
    cases = [
        (None, panic, "recover"),
        (RebootOrder(), panic, "recover"),
        (BootOrder(disk=True), panic, "recover"),
        (BootOrder(), panic, "retry"),
        (RecoverOrder(), panic, "retry"),
        (RecoverOrder(), rescue, "rescue steps"),
        (RebootOrder(), {"findings": (DEAD_DISK,)}, "how to fix it"),
        (None, down, "recover"),
        (None, down | {"bmc": BmcState(BmcStatus.NONE, NOW)}, "how to fix it"),
    ]
    async with cockpit() as ui:
        store = ui.context.store
        well = store.states["node01"]
        for number, (order, changes, expected) in enumerate(cases, 100):
            outcome = OperationState.DONE if order is None else OperationState.FAILED
            rows = (NodeRecord("node01", outcome),)
            record = replace(install(), number=number, order=order or RebootOrder(), state=outcome, nodes=rows, end=NOW)
            store.remember_operation(record)
            store.states["node01"] = replace(well, holds_system=True, **changes)
            assert way_out(ui.context, "node01") == expected, (order, changes)


@pytest.mark.parametrize(
    ("kind", "heading"), [(PartKind.DISK, "Replace a drive"), (PartKind.SUPPLY, "Replace a power supply")]
)
async def test_part_that_the_bmc_reports_opens_the_recipe_for_its_kind(cockpit, kind, heading):
    failed = found("part-failed", evidence=("Bay 3: critical",), subjects=(Part("Bay 3", kind, serial="S64F"),))
    async with cockpit() as ui:
        ui.world.change("node01", findings=(failed,), holds_system=True)
        await ui.settle(lambda: way_out(ui.context, "node01"))
        await ui.press("F")
        assert heading in ui.text()
        assert "serial number S64F" in ui.text()


async def test_a_dead_disk_opens_its_recipe_for_this_node_even_when_read_only(cockpit):
    async with cockpit(size=(80, 24), read_only=True) as ui:
        ui.world.change("node01", findings=(DEAD_DISK,), holds_system=True)
        await ui.settle(lambda: way_out(ui.context, "node01"))
        await ui.press("F")
        assert "serial number S64F" in ui.text()
        assert FINDINGS["mirror-degraded"].recipe.heading in ui.text()
        assert "plasmatui update node01" in ui.dialog.pane.text
        assert "node07" not in ui.dialog.pane.text

        await ui.press("escape")
        ui.world.change("node01", findings=(found("power-lost"),))
        await ui.settle(lambda: "power on" in way_out(ui.context, "node01"))
        await ui.press("F", "exclamation_mark", "F")
        assert ui.dialog is ui.main
        assert not ui.world.of(wire.PlanOrder)


async def test_the_manual_opens_at_a_page_and_is_searched(cockpit):
    async with cockpit() as ui:
        ui.main.do("docs repair")
        await ui.settle(lambda: isinstance(ui.dialog, DocsScreen))
        assert "repair.md" in ui.text().splitlines()[0]
        await ui.type("/silence known fault")
        await ui.press("enter", "enter")
        assert "Silence a known fault" in ui.text().splitlines()[1]
        await ui.press("escape", "escape", "escape")
        assert ui.dialog is ui.main
        ui.main.do("docs [/] zzyzx")
        await ui.settle(lambda: "No section has" in ui.text())
