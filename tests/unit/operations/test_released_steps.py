"""The releases kept what a restart needs in the messages of steps. Today's steps read the same from them."""

from __future__ import annotations

import msgspec
import pytest

from plasmatui.journal.format1_steps import upgrade_node_record
from plasmatui.model.operation import NodeRecord
from plasmatui.model.step import StepRecord
from plasmatui.model.words import OperationState, StepResult
from plasmatui.operations.rollback.automatic_rollback import RollbackReason
from plasmatui.operations.rollback.rollback import ChosenGeneration
from plasmatui.operations.update.change_system import StartingState
from plasmatui.operations.update.system_change_types import OldSystem
from plasmatui.operations.update.trial_reboot import RebootDecision

OLD, NEW, GPU = "/nix/store/a-old", "/nix/store/b-new", "/nix/store/c-gpu"


@pytest.mark.parametrize(
    ("id_", "message", "value"),
    [
        ("read-system", f"3 {OLD}", OldSystem(3, OLD, OLD)),
        ("read-system", f"3 {OLD} {GPU} gpu", OldSystem(3, OLD, GPU, "gpu")),
        ("read-system", OLD, OLD),  # of a reboot
        ("read-running", f"{NEW} 3 {OLD} {OLD}", StartingState(OldSystem(3, OLD, OLD), NEW)),
        ("read-generations", f"2 {OLD} good", ChosenGeneration(2, OLD, ran_healthy=True)),
        ("read-generations", f"0 {OLD}", ChosenGeneration(0, OLD)),
        ("see-before", "2 services are healthy", "2 services are healthy"),
        ("check-why", "ssh-lost it does not answer", RollbackReason("ssh-lost", "it does not answer")),
        ("check-reboot", "nothing that a reboot changes", RebootDecision(reboots=False)),
        ("check-reboot", "needs a reboot: kernel", RebootDecision(reboots=True)),
        ("test", "it cannot be activated live: dbus", "it cannot be activated live: dbus"),
        ("test", "failed as before: smartd.service", ""),
    ],
)
def test_a_message_becomes_the_value_of_its_step(id_, message, value):
    step = StepRecord(id_, "", "", 1.0, 2.0, StepResult.DONE, message)
    (read,) = upgrade_node_record(NodeRecord("node01", OperationState.RUNNING, steps=(step,))).steps
    assert msgspec.json.decode(read.value, type=type(value)) == value
