"""A fault and its step are whole sentences, and say each thing once."""

import pytest
from msgspec.structs import replace

from plasmatui.engine.health.part_faults import findings_of
from plasmatui.model.consequences import Consequences, Reboot
from plasmatui.model.diagnosis import Cause
from plasmatui.model.findings import FINDINGS
from plasmatui.model.health import LOGIN_REFUSED
from plasmatui.model.judgement import judge
from plasmatui.model.life_signs import LifeSigns
from plasmatui.model.next_step import ByHand
from plasmatui.model.node import NodeState, PlanCheck
from plasmatui.model.operation import NodePlan, Pace, Plan, RecoverOrder
from plasmatui.model.parts import Part, PartFault, PartKind
from plasmatui.model.repairs import DOWN
from plasmatui.report.brief import brief_lines
from plasmatui.report.fault_text import below_fault, fault_text
from plasmatui.report.glyphs import PLAIN
from plasmatui.report.merged_steps import merged
from plasmatui.report.treatments import treatment_of
from tests.support.states import STOPPED, node
from tests.unit.report.test_next_steps import site, stuck


@pytest.mark.parametrize(
    ("text", "shared"),
    [
        ("{} is up.", "Each of n[1-2] is up."),
        ("SSH login to {} fails.", "SSH login to each of n[1-2] fails."),
        ("{}: clock skew.", "n[1-2]: clock skew."),
        ("Run `plasmatui sel {}`.", "Run `plasmatui sel 'n[1-2]'`."),
        ("Start n10. {} needs it.", "Start n10. Each of n[1-2] needs it."),
    ],
)
def test_step_for_several_nodes_is_grammatical(text, shared):
    (step,) = merged(ByHand(text.format(name), DOWN, (name,)) for name in ("n1", "n2"))
    assert step.what == shared


def text_of_disks(**lines):
    parts = [PartFault("disk-failing", Part(key, PartKind.DISK, label="sdb", serial=key), lines[key]) for key in lines]
    state = NodeState("n1", findings=tuple(findings_of(parts, ()).values()))
    return fault_text(state, judge(state).faults)


@pytest.mark.parametrize(
    ("line", "evidence"),
    [
        ("sdb (ACME X, serial number S123): it is worn", "sdb (ACME X): it is worn"),
        ("sdb2 (/dev/disk/by-id/ata-ACME_S123) failed in md0", "sdb2 failed in md0"),
    ],
)
def test_serial_number_is_named_once(line, evidence):
    text = text_of_disks(S123=line)
    assert (text.fact, text.evidence) == ("sdb failing, serial number S123", (evidence,))


def test_evidence_of_two_disks_says_which_has_which_serial_number():
    lines = {"S1": "sda (serial number S1): it is worn", "S2": "sdb (serial number S2): it is worn"}
    assert set(text_of_disks(**lines).evidence) == set(lines.values())


def test_every_step_by_hand_says_what_to_do():
    states = [node("n1", id_, **fields) for id_ in FINDINGS for fields in ({}, {"stage": STOPPED})]
    states.append(replace(stuck(), plan_checks=(PlanCheck("recover", "it has no BMC"),)))
    steps = [site(state).next_step("n1") for state in states]
    assert {step.what[-1:] for step in steps if isinstance(step, ByHand)} == {"."}


def test_general_step_is_omitted_below_a_specific_fix():
    step = site(node("n1", "clock-skew")).next_step("n1")
    assert below_fault(step, ("clock-skew",)).what == ""


def with_finding(state, **fields):
    return replace(state, findings=(replace(state.findings[0], **fields),))


@pytest.mark.parametrize(
    ("id_", "fields", "line", "has_cause"),
    [
        ("certificate-expired", {}, "iam: it has expired", False),
        ("certificate-expired", {"stage": STOPPED}, "console n1:7: Permission denied", True),
        ("clock-skew", {}, "its clock is about 4m ahead", False),
        ("clock-skew", {}, "/var/log/dhcp.log:7: DHCPDISCOVER", True),
    ],
)
def test_cause_is_shown_only_if_it_was_concluded_from_logs(id_, fields, line, has_cause):
    state = with_finding(node("n1", id_, **fields), evidence=(line,))
    assert bool(fault_text(state, judge(state).faults).cause) is has_cause


def test_step_does_not_repeat_a_refused_login():
    login = Part("login", PartKind.LOGIN, LOGIN_REFUSED)
    state = with_finding(node("n1", "login-lost", signs=LifeSigns(answers=True)), subjects=(login,), evidence=("no",))
    step = site(state).next_step("n1")
    assert "SSH login fails" in step.fact
    assert below_fault(step, ("login-lost",)).fact == ""


def test_recovery_does_not_promise_a_reboot():
    plan = Plan(RecoverOrder(), (NodePlan("n1", consequences=Consequences(reboots=Reboot.YES)),), Pace(), "", 2)
    assert brief_lines(PLAIN, plan)[1].plain == "It will reboot only if needed."


def test_node_that_is_shown_as_down_is_not_called_up():
    signs = LifeSigns(is_silent=True, console_moves=True)
    step = treatment_of(node("n1", "node-down", "login-lost", signs=signs), Cause.LOGIN, None, is_rented=False)
    assert step.fact == "The console of n1 is still active, so only its network may have failed."
