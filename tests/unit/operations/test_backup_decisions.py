"""What a backup, a restore and a recovery decide about a node's data."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from plasmatui.backups.manifest import BackupPart, NodeManifest
from plasmatui.inventory.inventory import NO_UNIT, Service
from plasmatui.model.operation import NodePlan, RestoreOrder
from plasmatui.operations.backup import restore_plan
from tests.support.stepwork import answer

PART = BackupPart("app", "/srv/app", "", "app.tar.gz", 1, "0" * 64, 1, True, "", "")
MANIFEST = NodeManifest("prod", "n1", "", True, "", 1, "", "", False, (PART,))


@pytest.mark.parametrize("unit", ["", NO_UNIT])
def test_only_a_service_that_systemd_runs_is_restored(monkeypatch, unit):
    answer(monkeypatch, restore_plan, read_node_manifest=MANIFEST)
    site = Mock(inventory=lambda: SimpleNamespace(services={"app": Service("app", 80, unit=unit)}))
    plan = restore_plan._complete_plan(RestoreOrder("/backup"), NodePlan("n1"), site)
    assert ("systemd does not run app" in plan.skipped) is (unit == NO_UNIT)
