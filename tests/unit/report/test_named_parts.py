"""The work for a fault names the parts that have this fault, and no others."""

from types import SimpleNamespace

from plasmatui.model.findings import FINDINGS
from plasmatui.model.node import NodeState
from plasmatui.report import treatments


def fault(finding, part):
    return SimpleNamespace(finding=FINDINGS[finding], part=SimpleNamespace(name=part))


def test_parts_of_another_fault_are_not_named(monkeypatch):
    monkeypatch.setattr(treatments, "_recipe_of", lambda *_: None)
    faults = [fault("storage-missing", "/srv"), fault("disk-failing", "sdb"), fault("storage-missing", "/data")]
    assert treatments.by_finding(NodeState("n1"), faults).what.endswith(" Look at /srv, /data.")
