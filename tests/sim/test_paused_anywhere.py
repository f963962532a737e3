"""An operation pauses at a step while the rack changes. It harms nothing, and asks nothing if nothing has changed."""

import itertools

import pytest

from plasmatui.model.words import OperationState
from tests.support.paused import HARMLESS, ORDERS, VMS, Case, Change, Pause, drawn, play

IN_CLUSTERS = ("reboot", "update", "drain", "reprovision", "decommission")
OF_CLUSTERS = (Change.NOTHING, Change.WORK, Change.REBOOT)
"""The other changes do not depend on the workload."""

TABLE = [
    *itertools.product(ORDERS, [VMS], Change),
    *itertools.product(IN_CLUSTERS, ("kubernetes", "slurm", "ceph"), OF_CLUSTERS),
]

_calm_outcomes = {}


@pytest.fixture
def check(private_directories, record_property):
    racks = (private_directories / f"rack{number}" for number in itertools.count())

    class Check:
        def calm(self, operation, workload):
            if (operation, workload) not in _calm_outcomes:
                calm = _calm_outcomes[operation, workload] = play(Case(operation, workload), next(racks))
                assert (calm.record.state, calm.questions) == (OperationState.DONE, []), calm.record.nodes[0]
            return _calm_outcomes[operation, workload]

        def steps(self, operation, workload):
            return list(dict.fromkeys(step.id for step in (self.calm(operation, workload)).steps))

        def faults(self, case):
            outcome = play(case, next(racks))
            record_property("case", (str(case), outcome.is_played, len(outcome.questions)))
            found, row = list(outcome.harms), outcome.record.nodes[0]
            if case.change in HARMLESS:
                found += [f"it asks: {question}" for question in outcome.questions]
                found += [f"it ends {row.state}: {row.message}"] * (row.state is not OperationState.DONE)
                extra = case.pause is Pause.KILL_AFTER and any(
                    step.id == case.step and step.effect.disturbs for step in outcome.steps
                )
                if outcome.drains > (self.calm(case.operation, case.workload)).drains + extra:
                    found.append("it drains twice")
            return [f"{case}: {fault}" for fault in found]

    return Check()


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(("operation", "workload", "change"), TABLE)
def test_every_step(check, operation, workload, change):
    found = []
    for step in check.steps(operation, workload):
        pause = drawn((operation, workload, change, step), list(Pause))
        found += check.faults(Case(operation, workload, step, pause, change))
    assert not found, "\n".join(found)


@pytest.mark.parametrize("seed", range(6))
def test_drawn_case(check, seed):
    operation, workload, change = drawn(seed, TABLE)
    step = drawn(seed, check.steps(operation, workload))
    assert check.faults(Case(operation, workload, step, drawn(seed, list(Pause)), change)) == []


DONE, FAILED = OperationState.DONE, OperationState.FAILED

RULES = {
    "needs are read": (Case("reboot", VMS, "read-boot", Pause.HOLD, Change.WORK), DONE, ""),
    "history proves nothing": (Case("reprovision", VMS, "stop-chainfire", Pause.KILL_AFTER, Change.WORK), DONE, ""),
    "a suspension is a pause": (Case("reboot", VMS, "read-boot", Pause.SUSPENSION, Change.MACHINE), FAILED, "machine"),
    "a boot id expires": (Case("reboot", VMS, "read-boot", Pause.HOLD, Change.REBOOT), DONE, ""),
    "the entry is bound": (Case("decommission", VMS, "stop-chainfire", Pause.KILL_AFTER, Change.BMCS), DONE, ""),
    "names may be exchanged": (Case("decommission", VMS, "stop-chainfire", Pause.KILL_AFTER, Change.NAMES), DONE, ""),
    "the machine is bound": (Case("reboot", VMS, "read-boot", Pause.KILL_AFTER, Change.MACHINE), FAILED, "machine"),
    "a restore is undone gently": (Case("restore", VMS, "stop-chainfire", Pause.KILL_BEFORE, Change.VOTER), FAILED, ""),
    "a rotation too": (Case("certs-rotate", VMS, "take-chainfire", Pause.KILL_BEFORE, Change.VOTER), FAILED, ""),
    "done is a reading": (Case("drain", VMS, "stop-chainfire", Pause.KILL_AFTER, Change.REBOOT), DONE, ""),
    "a repaired node is spared": (Case("recover", VMS, "read-boot", Pause.KILL_AFTER, Change.SERVICE), DONE, ""),
}


@pytest.mark.parametrize(("case", "state", "asked"), RULES.values(), ids=RULES)
def test_rule(private_directories, case, state, asked):
    outcome = play(case, private_directories / "rack")
    assert (outcome.is_played, outcome.harms, outcome.record.state) == (True, [], state), outcome.record.nodes[
        0
    ].message
    assert [asked in question for question in outcome.questions] == [True] * bool(asked), outcome.record.nodes[
        0
    ].message
    if case.operation == "recover":
        assert "reboot" not in [step.id for step in outcome.steps]
