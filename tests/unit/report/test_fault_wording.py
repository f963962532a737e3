"""A fault and its step are whole sentences, and say each thing once."""

import pytest
from msgspec.structs import replace

from plasmatui.engine.health.part_faults import findings_of
from plasmatui.model.findings import FINDINGS
from plasmatui.model.judgement import judge
from plasmatui.model.next_step import ByHand
from plasmatui.model.node import NodeState, PlanCheck
from plasmatui.model.parts import Part, PartFault, PartKind
from plasmatui.model.repairs import DOWN
from plasmatui.report.fault_text import below_fault, fault_text
from plasmatui.report.merged_steps import merged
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
