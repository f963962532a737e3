"""The diagnosis, and the repairs that `recover` takes from it."""

from __future__ import annotations

import pytest

from plasmatui.model.diagnosis import Boot, Cause, Evidence, Installer, diagnose
from plasmatui.model.expected import Expected
from plasmatui.model.health import is_no_member
from plasmatui.model.life_signs import LastScreen, LifeSigns, Passphrase
from plasmatui.model.repairs import TREATMENTS, Repair, Treatment
from plasmatui.model.units_down import UnitsDown
from plasmatui.operations.members.condition import Condition


def silent(**evidence):
    signs = {name: evidence.pop(name) for name in LifeSigns.__struct_fields__ if name in evidence}
    return Evidence(accepts_login=False, signs=LifeSigns(**signs), **evidence)


CASES = [
    (Evidence(), None),
    (silent(is_off=True, expected=Expected.OFF), None),
    (silent(installer=Installer.SEEN, expected=Expected.RESCUE), Cause.RESCUE),
    (silent(may_write_firmware=True), Cause.FIRMWARE_UPDATE),
    (silent(may_write_firmware=True, is_off=True), Cause.FIRMWARE_UPDATE),
    (silent(may_write_firmware=True, waits_for_passphrase=True), Cause.PASSPHRASE),
    (Evidence(may_write_firmware=True), None),
    (silent(is_off=True, last_screen=LastScreen.SHUTDOWN), Cause.SHUT_DOWN),
    (silent(boot=Boot.STOPPED, last_screen=LastScreen.SETUP), Cause.FIRMWARE_SETUP),
    (silent(boot=Boot.STOPPED, console_is_in_use=True), Cause.CONSOLE_IN_USE),
    (silent(installer=Installer.SEEN), Cause.INSTALLER),
    (silent(installer=Installer.SEEN, expected=Expected.DRAINED), Cause.POSSIBLE_RESCUE),
    (silent(installer=Installer.LOADED, boot=Boot.OVERDUE), Cause.POSSIBLE_RESCUE),
    (silent(installer=Installer.OF_HOSTER, is_rented=True, has_bmc=False), Cause.HOSTERS_RESCUE),
    (silent(outage=1), Cause.SHARED_OUTAGE),
    (silent(outage=1, console_moves=True), Cause.SHARED_OUTAGE),
    (silent(outage=1, boot=Boot.OVERDUE), Cause.SHARED_OUTAGE),
    (silent(outage=1, boot=Boot.OVERDUE, console_moves=True), Cause.BUSY),
    (silent(outage=1, boot=Boot.STOPPED), Cause.BOOT),
    (silent(outage=1, answers=True), Cause.LOGIN),
    (silent(outage=1, waits_for_passphrase=True), Cause.PASSPHRASE),
    (silent(is_rented=True, has_bmc=False, waits_for_passphrase=True), Cause.PASSPHRASE),
    (silent(waits_for_passphrase=True, passphrase=Passphrase.NOT_STORED), Cause.PASSPHRASE_NOT_STORED),
    (silent(outage=1, has_bmc=False), Cause.SHARED_OUTAGE),
    (silent(is_rented=True, has_bmc=False), Cause.DOWN_AT_HOSTER),
    (silent(boot=Boot.STOPPED, has_bmc=False), Cause.BOOT_WITHOUT_BMC),
    (silent(has_bmc=False), Cause.OUT_OF_REACH),
    (silent(is_off=True, has_lost_storage=True, is_vouched_for=True), Cause.POWER),
    (silent(is_off=True, has_only_lost_mains=True), Cause.MAINS_LOST),
    (silent(is_off=True, has_only_lost_mains=True, last_screen=LastScreen.SHUTDOWN), Cause.SHUT_DOWN),
    (silent(is_locked_up=True, console_moves=True, refuses_connections=True, outage=1), Cause.LOCK_UP),
    (silent(is_locked_up=True, answers=True), Cause.LOGIN),
    (silent(is_locked_up=True, is_vouched_for=True), Cause.LOGIN),
    (silent(boot=Boot.STOPPED, boot_may_go_on=True), Cause.BOOT_STALLED),
    (Evidence(has_failed_service=True, units_down=UnitsDown(failed=("a",))), Cause.SERVICE_FAILED),
    (Evidence(has_failed_service=True, units_down=UnitsDown(failed=("a",), stopped=("b",))), Cause.SERVICE_STOPPED),
    (Evidence(has_failed_service=True, units_down=UnitsDown(crashing=("a",), others=("b",))), Cause.SERVICE),
    (Evidence(units_down=UnitsDown(failed=("a",))), None),
    (Evidence(keeps_restarting=True, has_failed_service=True), Cause.CRASHES),
    (silent(boot=Boot.RUNNING, waits_for_passphrase=True), Cause.PASSPHRASE),
    (silent(boot=Boot.RUNNING, console_moves=True), Cause.BOOTING),
    (silent(boot=Boot.OVERDUE, console_moves=True), Cause.BUSY),
    (silent(boot=Boot.STOPPED, console_moves=True), Cause.BUSY),
    (silent(boot=Boot.STOPPED, keeps_restarting=True), Cause.BOOT),
    (silent(boot=Boot.STOPPED, is_vouched_for=True, refuses_connections=True), Cause.BOOT),
    (silent(holds_system=False), Cause.NEVER_SEEN),
    (silent(holds_system=False, has_failed_service=True), Cause.SILENT),
    (Evidence(holds_system=False), None),
    (silent(), Cause.SILENT),
    (silent(has_lost_storage=True, has_failed_service=True), Cause.SILENT),
    (Evidence(default_is_broken=True, has_full_disk=True), Cause.BROKEN_DEFAULT),
    (Evidence(has_lost_storage=True, has_failed_service=True, is_left_cordoned=True), Cause.LOST_STORAGE),
    (Evidence(has_full_disk=True, has_failed_service=True), Cause.FULL_DISK),
    (silent(answers=True, boot=Boot.STOPPED), Cause.LOGIN),
    (silent(refuses_connections=True, has_failed_service=True), Cause.LOGIN),
    (silent(console_moves=True), Cause.BUSY),
    (silent(is_vouched_for=True, has_failed_service=True), Cause.LOGIN),
    (Evidence(was_removed_from_raft=True, has_failed_service=True), Cause.REMOVED_FROM_RAFT),
    (Evidence(lacks_voters=True, has_failed_service=True), Cause.OTHER_VOTERS),
    (Evidence(is_draining=True, has_failed_service=True), Cause.UNFINISHED_DRAIN),
    (Evidence(is_draining=True), None),
    (Evidence(is_left_cordoned=True, has_failed_service=True), Cause.CORDON),
    (Evidence(has_failed_service=True, has_failed_unit=True, has_bmc=False), Cause.SERVICE),
    (Evidence(has_failed_workload=True), Cause.WORKLOAD),
    (Evidence(has_failed_unit=True, console_is_in_use=True), Cause.UNIT),
]


@pytest.mark.parametrize(("evidence", "cause"), CASES)
def test_cause_comes_before_its_effects(evidence, cause):
    assert diagnose(evidence) is cause


def test_each_cause_has_a_case_and_a_treatment():
    assert {cause for _, cause in CASES} - {None} == set(TREATMENTS) == set(Cause)


def test_only_direct_evidence_has_a_command_as_its_step():
    assert {cause: each.command.brief() for cause, each in TREATMENTS.items() if each.is_clear} == {
        Cause.SERVICE_FAILED: "recover --no-reboot",
        Cause.LOCK_UP: "recover",
        Cause.BOOT: "recover",
        Cause.BROKEN_DEFAULT: "recover",
        Cause.PASSPHRASE: "recover",
        Cause.MAINS_LOST: "power on",
        Cause.CORDON: "undrain",
    }
    assert TREATMENTS[Cause.LOST_STORAGE].repairs == ()


def repairs_of(condition):
    tried = []
    while (repair := condition.untried_repair(tried)) is not None:
        tried.append(repair)
    return tried


def test_repairs_are_tried_once_each_from_the_smallest():
    failed = Evidence(has_failed_service=True)
    assert repairs_of(Condition(failed, units=("iam.service",))) == [Repair.RESTART, Repair.REBOOT, Repair.ROLLBACK]
    assert repairs_of(Condition(failed)) == [Repair.REBOOT, Repair.ROLLBACK]
    assert repairs_of(Condition(silent(boot=Boot.STOPPED), ssh="no answer")) == [Repair.REBOOT, Repair.LAST_GOOD]
    assert repairs_of(Condition(Evidence(has_failed_unit=True), units=("smartd.service",))) == [Repair.RESTART]


def test_older_system_is_not_tried_for_a_service_that_has_worked_on_this_one():
    assert repairs_of(Condition(Evidence(has_failed_service=True), has_worked=True)) == [Repair.REBOOT]


def test_recover_looks_past_what_is_for_another_command():
    evidence = Evidence(keeps_restarting=True, is_left_cordoned=True, has_failed_service=True)
    assert Condition(evidence).cause is Cause.SERVICE


def test_new_cause_needs_only_its_row_to_be_repaired(monkeypatch):
    monkeypatch.setitem(TREATMENTS, Cause.FULL_DISK, Treatment("", repairs=(Repair.REBOOT,)))
    assert repairs_of(Condition(Evidence(has_full_disk=True))) == [Repair.REBOOT]


def test_node_that_works_needs_no_repair_for_a_part():
    assert Condition(Evidence(has_lost_storage=True)).cause is None


@pytest.mark.parametrize(
    ("leader", "members", "is_removed"),
    [("n2", ["n2"], True), ("n2", ["n1", "n2"], False), ("", ["n2"], False), ("n2", ["n2", ""], False)],
)
def test_removal_from_raft_must_be_certain_since_it_suggests_a_wipe(leader, members, is_removed):
    assert is_no_member("n1", leader, members) is is_removed
