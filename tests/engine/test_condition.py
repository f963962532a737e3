"""Which repair is the smallest that may do, for every condition of a node."""

from __future__ import annotations

import pytest

from plasmatui.model.health import is_no_member
from plasmatui.model.words import Power
from plasmatui.operations.members.condition import Condition, Repair, next_repair

ON = Condition(power=Power.ON)
UNITS = ("chainfire.service",)
ILL = ("chainfire unknown: no answer",)
GONE = ("chainfire: it is no member",)


@pytest.mark.parametrize(
    ("now", "tried", "repair"),
    [
        (ON, (), None),
        (Condition(power=Power.OFF, ssh="no answer", ill=ILL), (), Repair.POWER_ON),
        (Condition(power=Power.OFF, ssh="no answer", ill=ILL), (Repair.POWER_ON,), Repair.PERSON),
        (Condition(power=Power.ON, units=UNITS, ill=ILL), (), Repair.RESTART),
        (Condition(power=Power.ON, units=UNITS, ill=ILL), (Repair.RESTART,), Repair.REBOOT),
        (Condition(power=Power.ON, ill=ILL), (), Repair.REBOOT),
        (Condition(power=Power.ON, ssh="no answer", ill=ILL), (), Repair.REBOOT),
        (Condition(power=Power.ON, ssh="no answer", ill=ILL), (Repair.REBOOT,), Repair.PERSON),
        (Condition(power=Power.ON, ssh="no answer", boot="panic"), (), Repair.REBOOT),
        (Condition(power=Power.ON, ssh="no answer", boot="panic"), (Repair.REBOOT,), Repair.LAST_GOOD),
        (Condition(ssh="no answer", boot="panic", lost=True), (Repair.REBOOT, Repair.LAST_GOOD), Repair.BOOT_MENU),
        (Condition(bmc="no answer", ssh="no answer", boot="panic"), (), Repair.BOOT_MENU),
        (Condition(ssh="no answer", is_booting=True), (), Repair.REBOOT),
        (Condition(ssh="no answer", is_booting=True), (Repair.REBOOT,), Repair.PERSON),
        (Condition(ssh="denied", boot="stalled", lives=True), (Repair.REBOOT,), Repair.PERSON),
        (Condition(power=Power.ON, ill=ILL), (Repair.REBOOT,), Repair.ROLLBACK),
        (Condition(power=Power.ON, ill=ILL), (Repair.REBOOT, Repair.ROLLBACK), Repair.JOURNAL),
        (Condition(power=Power.ON, ssh="no answer"), (), Repair.REBOOT),
        (Condition(power=Power.ON, ssh="no answer", is_seen_working=True), (), Repair.PERSON),
        (Condition(power=Power.ON, ssh="no answer", holds_system=False), (), Repair.PERSON),
        (Condition(power=Power.ON, ssh="no answer", holds_system=False, boot="panic"), (), Repair.REBOOT),
        (Condition(ssh="installer", in_installer=True, in_rescue=True), (), Repair.END_RESCUE),
        (Condition(ssh="installer", in_installer=True), (), Repair.REBOOT),
        (Condition(ssh="installer", in_installer=True), (Repair.REBOOT,), Repair.RESCUE),
        (Condition(default_is_broken=True), (), Repair.LAST_GOOD),
        (Condition(ill=ILL, down_voters=("n2",)), (), Repair.OTHER_VOTERS),
        (Condition(part_faults=("mirror-degraded: sda",)), (), None),
        (Condition(power=Power.ON, ssh="denied", ill=ILL, lives=True), (), Repair.PERSON),
        (Condition(power=Power.ON, units=("smartd.service",)), (), Repair.RESTART),
        (Condition(power=Power.ON, units=("smartd.service",)), (Repair.RESTART,), Repair.UNIT),
        (Condition(power=Power.ON, units=UNITS, stopped=True), (Repair.RESTART,), Repair.REBOOT),
        (Condition(power=Power.ON, missed=GONE, lost=True), (), Repair.REPLACE),
        (Condition(power=Power.ON, units=UNITS, missed=GONE, lost=True), (), Repair.RESTART),
        (Condition(bmc="no answer", ssh="no answer", ill=ILL), (), Repair.PERSON),
        (Condition(bmc="no answer", ill=ILL), (), Repair.REBOOT),
    ],
)
def test_the_smallest_repair_that_may_do(now: Condition, tried: tuple[Repair, ...], repair: Repair | None) -> None:
    assert next_repair(now, frozenset(tried)) is repair


def test_what_is_well_is_not_cured_whatever_was_tried() -> None:
    assert next_repair(ON, frozenset(Repair)) is None


@pytest.mark.parametrize(
    ("leader", "members", "is_removed"),
    [("n2", ["n2"], True), ("n2", ["n1", "n2"], False), ("", ["n2"], False), ("n2", ["n2", ""], False)],
)
def test_removal_from_raft_must_be_certain_since_it_suggests_a_wipe(leader, members, is_removed):
    assert is_no_member("n1", leader, members) is is_removed
