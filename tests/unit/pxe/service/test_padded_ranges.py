"""HPE's iLO pads the numbers of `Range` with zeros."""

from plasmatui.pxe.service.ranges import Plan, Version, plan


def test_a_range_with_twenty_digits_gets_its_part() -> None:
    assert plan({"range": f"bytes={2048:020}-{4095:020}"}, Version('"a"', 0), 9000) == Plan(206, 2048, 4096)
