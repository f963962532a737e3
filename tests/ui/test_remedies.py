"""Below the list: what is wrong with the node under the cursor, and one key for it; beside it what boots."""

from __future__ import annotations

import pytest

from plasmatui.client.orders import parse
from plasmatui.model import wire
from plasmatui.model.findings import FINDINGS
from plasmatui.model.node import Finding, StageState
from plasmatui.model.orders import ORDERS
from plasmatui.model.words import Severity, Stage
from plasmatui.ui.nodes.remedies import command_of
from tests.ui.fake import NOW, FakeWorld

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
    declared = [kind for kind in FINDINGS.values() if kind.command]
    assert len(declared) > 10
    for kind in declared:
        words = command_of(Finding(kind.id, kind.severity, kind.cause, kind.remedy, 0.0), "GPU-01").split()
        order = next(each for each, about in ORDERS.items() if " ".join(words).startswith(f"{about.words} "))
        assert parse(order, words[len(ORDERS[order].words.split()) :])[1] == "GPU-01", kind.id
        assert f"`plasmatui {kind.command}" in kind.remedy, "the remedy says what the key does"


async def test_a_small_screen_explains_in_the_lines_that_are_free(cockpit) -> None:
    async with cockpit(size=(80, 24), grid=True) as ui:
        ui.world.change("node01", stage=STOPPED, findings=(MISSING,))
        await ui.settle(lambda: "✗ kernel-missing: There is no kernel." in ui.text())
        assert "F boot it again" in ui.text()
        assert 'access.log      "GET /bzImage" 404' in ui.text()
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
