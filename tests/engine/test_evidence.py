"""From what monitoring knows of a node to its cause, and whether it is seen to be down."""

import time
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from plasmatui.cluster.result import ServiceHealth
from plasmatui.engine.health.facts import is_missed_on_purpose, service_findings, services_of
from plasmatui.model.diagnosis import Boot, Cause, Evidence, Installer, diagnose
from plasmatui.model.evidence import evidence_of, failed_services, may_vote
from plasmatui.model.expected import Expected
from plasmatui.model.facts import NodeFacts, WorkloadFacts
from plasmatui.model.health import LOGIN_REFUSED, LOGIN_SILENT
from plasmatui.model.life_signs import LastScreen, LifeSigns
from plasmatui.model.node import BmcState, PowerState, StageState
from plasmatui.model.parts import Part, PartKind
from plasmatui.model.why_off import OffReason, WhyOff
from plasmatui.model.words import BmcStatus, Health, Lifecycle, Severity, Stage
from plasmatui.operations.runner.down import is_seen_down
from tests.support.states import (
    BOOTED,
    DEAD_BMC,
    FAILED_IAM,
    IN_INSTALLER,
    LOST_MAINS,
    OFF,
    STOPPED,
    finding,
    group,
    node,
)

NOW = 10_000.0
BOOTING = StageState(Stage.FIRMWARE, NOW, begin=NOW)
ON_NETWORK = StageState(Stage.DHCP_LOADER, NOW, outcome="stopped")
PANIC = finding("kernel-panic", since=NOW)


def workload(kind, *, ready):
    return NodeFacts(workloads=(WorkloadFacts("work", NOW, kind, ready),))


def unhealthy(name):
    return finding("service-unhealthy", Part(name, PartKind.SERVICE))


@pytest.mark.parametrize(
    ("findings", "fields", "cause"),
    [
        (["power-lost"], {"power": PowerState()}, Cause.POWER),
        (["power-lost"], {}, None),
        ([], {"power": PowerState()}, None),
        (["node-down"], {"bmc": BmcState(BmcStatus.NONE)}, Cause.OUT_OF_REACH),
        (["node-down"], {"stage": BOOTING}, Cause.BOOTING),
        (["node-down"], {"stage": BOOTING, "bmc": DEAD_BMC}, Cause.OUT_OF_REACH),
        (["node-down"], {"stage": replace(BOOTING, stage=Stage.INSTALLER_UP)}, Cause.BOOTING),
        (["node-down"], {"stage": replace(ON_NETWORK, outcome="healthy")}, Cause.SILENT),
        ([], {"stage": ON_NETWORK}, Cause.BOOTING),
        ([], {"stage": replace(ON_NETWORK, since=NOW - 400)}, Cause.BOOT),
        ([], {"stage": replace(ON_NETWORK, stage=Stage.DISK_BOOT)}, Cause.BOOT),
        ([], {"stage": replace(ON_NETWORK, stage=Stage.DISK_BOOT, has_passed_error=True)}, Cause.BOOTING),
        ([PANIC], {"stage": STOPPED}, Cause.BOOTING),
        (["kernel-panic"], {"stage": STOPPED}, Cause.BOOT),
        (["kernel-panic"], {"stage": replace(STOPPED, resets_itself=True)}, Cause.SILENT),
        ([], {"stage": replace(STOPPED, may_go_on=True)}, Cause.BOOT_STALLED),
        (["power-lost"], LOST_MAINS, Cause.MAINS_LOST),
        (["power-lost"], {"power": OFF, "why_off": WhyOff((OffReason.MAINS, OffReason.OPEN_LID))}, Cause.POWER),
        (["service-silent"], {"units_down": FAILED_IAM}, Cause.SERVICE_FAILED),
        (["unit-failed"], {"units_down": FAILED_IAM}, Cause.SERVICE_FAILED),  # a service that has no health check
        (["unit-failed"], {}, Cause.UNIT),
        (["service-unhealthy", "quorum-lost"], {}, Cause.OTHER_VOTERS),
        (["service-unhealthy", "quorum-lost"], {"units_down": FAILED_IAM}, Cause.SERVICE_FAILED),
        ([PANIC], {"stage": STOPPED, "holds_system": False}, Cause.BOOT),
        ([finding("login-lost", Part("", PartKind.LOGIN, LOGIN_REFUSED))], {}, Cause.LOGIN),
        ([finding("login-lost", Part("", PartKind.LOGIN, LOGIN_SILENT))], {}, Cause.SILENT),
        (["node-down"], {"facts": workload("ceph", ready=True)}, Cause.LOGIN),
        (["node-down"], {"facts": workload("ceph", ready=False)}, Cause.SILENT),
        (["node-down"], {"facts": workload("plasmavmc", ready=True)}, Cause.SILENT),
        ([unhealthy("work")], {"facts": workload("ceph", ready=False)}, Cause.WORKLOAD),
        ([unhealthy("work")], {"facts": workload("plasmavmc", ready=False)}, Cause.SERVICE),
        ([replace(unhealthy("iam"), severity=Severity.WARNING)], {}, None),
        (["disk-full", "service-silent"], {}, Cause.FULL_DISK),
        (["service-silent"], {"lifecycle": Lifecycle.MAINTENANCE}, Cause.UNFINISHED_DRAIN),
    ],
)
def test_cause(findings, fields, cause):
    assert diagnose(evidence_of(node("n1", *findings, **fields), (), NOW)) is cause


@pytest.mark.parametrize(
    ("raft", "votes"), [(group("n1", "n2"), True), (group("n2", "n3"), False), (group("n1", leader=""), False)]
)
def test_only_its_own_vote_under_a_leader_shows_that_a_silent_node_lives(raft, votes):
    state = node("n1", "node-down")
    assert (evidence_of(state, (raft,), NOW).lives, may_vote(state, (raft,))) == (votes, votes)


@pytest.mark.parametrize(
    ("service", "has_failed"),
    [
        (ServiceHealth("n1", "iam", Health.FAILED), True),
        (ServiceHealth("n1", "iam", finding="service-silent"), True),
        (ServiceHealth("n1", "iam", Health.DEGRADED), False),
        (ServiceHealth("n1", "iam", finding="certificate-untrusted"), False),
        (ServiceHealth("n1", "iam", finding="service-silent", askable=False), False),
    ],
)
def test_monitoring_and_recover_call_the_same_services_failed(service, has_failed):
    state = node("n1", *service_findings([service], NOW, silence_wrong=True).values())
    (reading,) = services_of("n1", [service], None, off=False).services
    assert (bool(failed_services(state)), reading.has_failed) == (has_failed, has_failed)


def test_rented_server_goes_to_its_hoster_only_without_a_login_and_a_bmc():
    states = (node("n1", "node-down", bmc=DEAD_BMC), node("n1", "node-down"), node("n1", bmc=DEAD_BMC))
    causes = [diagnose(evidence_of(state, (), NOW, is_rented=True)) for state in states]
    assert causes == [Cause.DOWN_AT_HOSTER, Cause.SILENT, None]


@pytest.mark.parametrize(
    ("ago", "findings", "is_excused"), [(60, [], True), (200, [], False), (60, ["service-unhealthy"], False)]
)
def test_cluster_gets_time_to_see_a_node_that_has_just_booted(ago, findings, is_excused):
    state = node("n1", *findings, stage=replace(BOOTED, since=NOW - ago), facts=workload("ceph", ready=False))
    assert is_missed_on_purpose(state, Expected.SERVING, NOW) is is_excused


@pytest.mark.parametrize(
    ("fields", "outcome", "ago", "has_crashed_before", "is_down"),
    [
        ({"power": OFF}, "healthy", 0, False, True),
        ({"stage": IN_INSTALLER}, "installer-up", 0, False, True),
        ({}, "stopped", 0, False, True),
        ({}, "running", 60, True, True),
        ({}, "running", 60, False, False),
        ({}, "running", 2000, True, False),
        ({}, "healthy", 60, True, False),
    ],
)
async def test_silence_does_not_show_that_a_node_is_down(fields, outcome, ago, has_crashed_before, is_down):
    boot = SimpleNamespace(outcome=outcome, dead_end=outcome == "stopped", begin=time.time() - ago)
    earlier = Mock(halted=has_crashed_before, resets_itself=False)
    boots = Mock(current=lambda _: boot, timelines=AsyncMock(return_value=(boot, earlier)))
    assert await is_seen_down("n1", Mock(state=lambda _: node("n1", "node-down", **fields), boots=boots)) is is_down


@pytest.mark.parametrize(
    ("evidence", "cause"),
    [
        ({"expected": Expected.OFF, "has_failed_unit": True}, Cause.UNIT),
        ({"expected": Expected.RESCUE}, None),
        ({"signs": LifeSigns(last_screen=LastScreen.SHUTDOWN)}, None),
        ({"signs": LifeSigns(last_screen=LastScreen.SETUP, outage=1), "installer": Installer.LOADED}, None),
        ({"boot": Boot.STOPPED, "has_bmc": False}, None),
        ({"boot": Boot.RUNNING}, None),
        ({"boot": Boot.RUNNING, "has_bmc": False, "accepts_login": False}, Cause.BOOTING),
        ({"signs": LifeSigns(outage=1), "is_off": True, "accepts_login": False}, Cause.POWER),
        ({"is_vouched_for": True, "is_off": True, "accepts_login": False, "has_bmc": False}, Cause.OUT_OF_REACH),
        ({"default_is_broken": True, "has_failed_service": True}, Cause.SERVICE),
    ],
)
def test_login_and_power_count_for_more_than_older_signs(evidence, cause):
    assert diagnose(Evidence(**evidence)) is cause


def test_drained_voter_does_not_vote_and_a_machine_that_is_off_does_not_boot():
    assert not may_vote(node("n1", lifecycle=Lifecycle.DRAINED), ())
    assert evidence_of(node("n1", power=OFF, stage=BOOTING), (), NOW).boot is not Boot.RUNNING


async def test_node_that_restarts_after_the_crash_of_a_running_system_is_not_seen_down():
    crashed = Mock(dead_end=True, halted=True, resets_itself=True)
    following = Mock(dead_end=False, outcome="running", begin=time.time())
    site = Mock(**{"boots.timelines": AsyncMock(return_value=(following, crashed))})
    for boot, ago, is_down in ((crashed, 300, False), (crashed, 1000, True), (following, 1000, False)):
        panic = finding("kernel-panic", since=time.time() - ago)
        site.state.return_value = node("n1", panic, stage=replace(STOPPED, resets_itself=True))
        site.boots.current.return_value = boot
        assert await is_seen_down("n1", site) is is_down
