"""What a plan's summary and overview say."""

import pytest

from plasmatui.model.operation import NodePlan
from plasmatui.model.system import Disk
from plasmatui.report.plan_details import wiped_disk_rows


@pytest.mark.parametrize(
    ("disk", "words"),
    [
        (Disk("/dev/vda", "/dev/vda", size=10**11, contents="ext4"), "now: ext4"),  # virtio has no model or serial
        (Disk("/dev/vda"), "not read yet"),
    ],
)
def test_wiped_disk_shows_its_contents_if_it_was_read(disk, words):
    (row,) = wiped_disk_rows([NodePlan("n1", disks=(disk,))], alone=True, whole=False)
    assert words in "".join(text for text, _ in row)
