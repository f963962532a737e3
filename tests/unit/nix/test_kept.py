"""Disks that a layout leaves alone: only those that hold what it says, or nothing."""

from __future__ import annotations

import pytest

from plasmatui.nix.disks.disks import Disk
from plasmatui.nix.disks.kept_disks import why_data_at_risk
from plasmatui.nix.disks.layout import LayoutPart

WHOLE = LayoutPart("disk", content=LayoutPart("filesystem", format="xfs"))
DIVIDED = LayoutPart("disk", content=LayoutPart("gpt", partitions={"srv": LayoutPart(content=LayoutPart("luks"))}))
RAW = LayoutPart("disk", content=LayoutPart("gpt", partitions={"osd": LayoutPart()}))


@pytest.mark.parametrize(
    ("layout", "disk", "says"),
    [
        (WHOLE, {}, ""),
        (WHOLE, {"signature": "xfs"}, ""),
        (WHOLE, {"signature": "ext4", "contents": "ext4"}, "it holds ext4, where the layout has xfs on the whole disk"),
        (WHOLE, {"table": "gpt", "parts": (("data", "xfs"),)}, "on the whole disk"),
        (DIVIDED, {}, ""),
        (RAW, {"table": "gpt", "parts": (("disk-data-osd", "ceph_bluestore"),)}, ""),
        (DIVIDED, {"table": "gpt", "parts": (("disk-data-srv", "crypto_LUKS"),)}, ""),
        (DIVIDED, {"table": "gpt", "parts": (("disk-data-srv", ""),)}, ""),
        (
            DIVIDED,
            {"table": "gpt", "parts": (("disk-data-srv", "xfs"),)},
            "holds xfs, where the layout has crypto_LUKS",
        ),
        (DIVIDED, {"table": "gpt", "parts": (("old", "crypto_LUKS"),)}, "has no partition disk-data-srv, but: old"),
        (DIVIDED, {"signature": "xfs"}, "where the layout has partitions"),
        (LayoutPart("disk", content=LayoutPart("table", partitions=())), {"signature": "xfs"}, "cannot be compared"),
        (LayoutPart("disk"), {"signature": "xfs"}, ""),
    ],
)
def test_what_might_not_survive_is_told(layout: LayoutPart, disk: dict[str, object], says: str) -> None:
    found = why_data_at_risk("data", layout, Disk("sdb", "/dev/sdb", **disk))  # type: ignore[arg-type]
    assert bool(found) == bool(says)
    assert says in found
