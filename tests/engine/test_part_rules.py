"""Single decisions about the faults of parts."""

from types import SimpleNamespace

import pytest

from plasmatui.engine.health.disk_faults import reading_of
from plasmatui.engine.health.part_faults import KnownDisk, NodeParts, without_unnamed
from plasmatui.model.disk_health import DiskCondition, DiskHealth
from plasmatui.model.parts import Part, PartFault, PartKind, Reading

UNNAMED = PartFault("mirror-degraded", Part("", PartKind.ARRAY), "")
NAMED = PartFault("mirror-degraded", Part("md0", PartKind.ARRAY, source="md"), "")
UNREADABLE = Reading("zfs", problem="zpool hangs")


@pytest.mark.parametrize(
    ("readings", "kept"),
    [([Reading("md")], (NAMED,)), ([UNREADABLE], (UNNAMED, NAMED)), ([UNREADABLE, Reading("md", (NAMED,))], (NAMED,))],
)
def test_fault_of_an_old_version_stays_until_a_reading_replaces_it(readings, kept):
    assert without_unnamed(NodeParts((UNNAMED, NAMED)), readings).faults == kept


@pytest.mark.parametrize(
    ("condition", "was_worn_out", "expected"),
    [
        (DiskCondition.WARNING, True, [("disk-warning", "S1")]),
        (DiskCondition.FAILING, False, [("disk-failing", "S1")]),
        (DiskCondition.FAILING, True, [("disk-failing", "S1"), ("disk-failing", "S1 failure")]),
    ],
)
def test_only_the_failure_of_a_worn_disk_is_a_second_fault(condition, was_worn_out, expected):
    known = NodeParts(disks={"S1": KnownDisk(0.0, was_worn_out=was_worn_out)})
    disk = DiskHealth("/dev/nvme0", condition, "Model", "S1", ("a reason",))
    reading = reading_of(
        disks=[disk], known=known, contents=lambda _: SimpleNamespace(name="", text=""), has_sleepers=False, problems=()
    )
    assert [(fault.finding, fault.part.name) for fault in reading.faults] == expected
