"""The repairs of each cause. `recover` runs them, and the next step shows the command or the work by hand."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Final

from plasmatui.model.diagnosis import Cause
from plasmatui.model.evidence import OF_LOST_STORAGE
from plasmatui.model.findingkind import Recipe
from plasmatui.model.health import DISK_FULL, GENERATION_DRIFT, KEEPS_RESTARTING, UNIT_FAILED
from plasmatui.model.operation import (
    BootOrder,
    CertsRotateOrder,
    DrainOrder,
    Order,
    PowerOrder,
    RecoverOrder,
    RollbackOrder,
    UndrainOrder,
)
from plasmatui.model.words import PowerAction

DOWN: Final = Recipe("repair", "Bring back a node that is down")
TOGETHER: Final = Recipe("repair", "Bring back nodes that fell silent together")
NO_BOOT: Final = Recipe("repair", "Bring back a node that no longer boots")
OLDER_GENERATION: Final = Recipe("repair", "Choose an older generation by hand")
CONSOLE: Final = Recipe("repair", "Log in on the console")
FAILED_UNIT: Final = Recipe("repair", "Fix a failed unit")
STOPPED_SERVICE: Final = Recipe("repair", "Start a service that was stopped")
FAILED_CHECK: Final = Recipe("repair", "Fix a service that fails its health check")
UNLOCK: Final = Recipe("encryption", "Unlock after a power cut")
RESCUE: Final = Recipe("repair", "Rescue a system")
AT_HOSTER: Final = Recipe("rented", "When a server does not come back")
INSTALLER: Final = Recipe("repair", "Bring back a node that is in the installer")
REPLACE: Final = Recipe("tasks/nodes", "Replace a dead node")  # `help nodes` is the command's help
AFTER_COMMAND: Final = Recipe("tasks/drain", "When a command fails, or a node does not come back")
MISSING_STORAGE: Final = Recipe("disks", "Bring back a missing file system")
FAILED_UPDATE: Final = Recipe("symptoms", "An update has failed")
FAILED_INSTALLATION: Final = Recipe("repair", "Finish a failed installation")
AFTER_FAILURE: Final = Recipe("repair", "Go on after a failed operation")
OTHER_WORK: Final = Recipe("repair", "Wait for other work on a node")
FAILED_OPERATION: Final = Recipe("symptoms", "An operation is refused or stuck")

POWER_ON: Final = PowerOrder(PowerAction.ON)
POWER_CYCLE: Final = PowerOrder(PowerAction.CYCLE)
BOOT_DISK: Final = BootOrder(disk=True)
RECOVER: Final = RecoverOrder()
START_UNITS: Final = RecoverOrder(reboots=False)
UNDRAIN: Final = UndrainOrder()


class Repair(StrEnum):
    """What `recover` can do, from the smallest action to the largest."""

    POWER_ON = "power-on"
    UNLOCK = "unlock"
    RESTART = "restart-units"
    REBOOT = "reboot"
    """A node that accepts no login is waited for first, unless its console shows that it is dead."""

    ROLLBACK = "rollback"
    LAST_GOOD = "last-good"
    """Its system does not boot, so another generation is selected from the installer."""


@dataclass(frozen=True)
class Treatment:
    """What helps against one cause. In the texts, NODE stands for the node.

    Attributes:
        fact: the cause in one sentence.
        by_hand: what a person does, at once or after the command has not helped.
        recipe: its steps.
        command: the operation that brings the node back.
        needs_bmc: the command restarts the machine through its BMC.
        is_clear: the cause is direct evidence of a fault that the command repairs, and that no healthy machine can
            show. Only then is the command the next step. Otherwise it follows the work by hand.
        repairs: what `recover` tries, each once and in this order.
        findings: those that have the recipe instead, and name the parts.
        doubts: ignored, and kept for programs of version 0.10.0. See `hazards.py`.
        is_seen_at_once: no later reading of the node changes the cause, so its step does not wait for one.
        is_beside_repairs: `recover` does nothing about it, and goes on to the node's next cause.
    """

    fact: str
    by_hand: str = ""
    recipe: Recipe | None = None
    command: Order | None = None
    is_clear: bool = False
    repairs: tuple[Repair, ...] = ()
    findings: tuple[str, ...] = ()
    doubts: Mapping[str, str] = field(default_factory=dict)
    needs_bmc: bool = False
    is_seen_at_once: bool = False
    is_beside_repairs: bool = False


_ASK: Final = "Ask whether somebody works on it."
_FOR_SERVICES: Final = (Repair.RESTART, Repair.REBOOT, Repair.ROLLBACK)
_LOCKED: Final = "NODE waits for the passphrase of its disk."
_IF_DEAD: Final = "Run `plasmatui power cycle NODE` only if its console shows that it hangs."

TREATMENTS: Final = {
    Cause.RESCUE: Treatment("NODE was booted for a rescue.", "Finish the rescue.", RESCUE, BOOT_DISK, needs_bmc=True),
    Cause.FIRMWARE_UPDATE: Treatment(
        "NODE has not come back since the command of `reboot --run`, and may be writing firmware.",
        "A power cut can then destroy its board. Look at its console and its BMC before you switch its power.",
        AFTER_COMMAND,
    ),
    Cause.SHUT_DOWN: Treatment("NODE was shut down cleanly.", _ASK, DOWN, POWER_ON, repairs=(Repair.POWER_ON,)),
    Cause.FIRMWARE_SETUP: Treatment("NODE shows its firmware's set-up.", _ASK, DOWN, BOOT_DISK, needs_bmc=True),
    Cause.CONSOLE_IN_USE: Treatment(
        "Someone is typing on the console of NODE.", "Unless that is you, let them finish.", CONSOLE, RECOVER
    ),
    Cause.INSTALLER: Treatment(
        "NODE runs an installer instead of the system on its disk.",
        f"{_ASK} If not, check that its disk is there.",
        INSTALLER,
        RECOVER,
        repairs=(Repair.REBOOT,),  # from its disk, since a person may have repaired that
        needs_bmc=True,
    ),
    Cause.POSSIBLE_RESCUE: Treatment("NODE has booted an installer.", _ASK, INSTALLER, BOOT_DISK, needs_bmc=True),
    Cause.HOSTERS_RESCUE: Treatment(
        "NODE shows another host key, as its hoster's rescue system does.",
        "Check in the hoster's panel that it is that system.",
        AT_HOSTER,
        RECOVER,
        repairs=(Repair.LAST_GOOD,),
    ),
    Cause.PASSPHRASE: Treatment(_LOCKED, "Enter it on its console.", UNLOCK, RECOVER, True, (Repair.UNLOCK,)),
    Cause.PASSPHRASE_NOT_STORED: Treatment(_LOCKED, "The site has not stored it, so enter it on its console.", UNLOCK),
    Cause.SHARED_OUTAGE: Treatment(
        "NODE fell silent together with other nodes.", f"Check the switch and the power feed. {_IF_DEAD}", TOGETHER
    ),
    Cause.DOWN_AT_HOSTER: Treatment(
        "SSH does not let us in on NODE.",
        "If it is down, reset it at its hoster. If that does not help, start its rescue system.",
        AT_HOSTER,
        RECOVER,
    ),
    Cause.BOOT_WITHOUT_BMC: Treatment(
        "NODE does not boot, and no BMC can restart it.", "Restart it at the machine.", OLDER_GENERATION
    ),
    Cause.OUT_OF_REACH: Treatment(
        "Neither NODE nor a BMC answers.", "Check its power cords and its switch, and look at the machine.", DOWN
    ),
    Cause.POWER: Treatment(
        "NODE is off.",
        f"{_ASK} Read its event log before you switch it on.",
        DOWN,
        POWER_ON,
        repairs=(Repair.POWER_ON,),
        is_seen_at_once=True,
    ),
    Cause.MAINS_LOST: Treatment(
        "NODE is off, because it has lost its mains power.",
        "Check its power supplies and its event log.",
        DOWN,
        POWER_ON,
        is_clear=True,
        repairs=(Repair.POWER_ON,),
        is_seen_at_once=True,
    ),
    Cause.CRASHES: Treatment("NODE restarts again and again.", findings=(KEEPS_RESTARTING,), is_beside_repairs=True),
    Cause.BOOTING: Treatment("NODE is booting.", "Look at its console.", DOWN, repairs=(Repair.REBOOT,)),
    Cause.LOCK_UP: Treatment(
        "The console of NODE keeps reporting that its kernel is locked up.",
        "Look at its console and its event log.",
        DOWN,
        RECOVER,
        is_clear=True,
        repairs=(Repair.REBOOT,),
        is_seen_at_once=True,
    ),
    Cause.BUSY: Treatment(
        "NODE accepts no login, but its console is still printing.",
        "Let a file system check or a crash dump finish. Power-cycle it only if it keeps repeating an error.",
        DOWN,
        POWER_CYCLE,
    ),
    Cause.BOOT_STALLED: Treatment(
        "The boot of NODE does not go on.",
        "Look at its console and its disks, since it may only be slow.",
        NO_BOOT,
        RECOVER,
        repairs=(Repair.REBOOT, Repair.LAST_GOOD),
        is_seen_at_once=True,
    ),
    Cause.BOOT: Treatment(
        "The boot of NODE has stopped.",
        "Look at its console and its disks.",
        RESCUE,
        RECOVER,
        is_clear=True,
        repairs=(Repair.REBOOT, Repair.LAST_GOOD),  # the cause may have passed, and then it keeps its newest system
        is_seen_at_once=True,
    ),
    Cause.NEVER_SEEN: Treatment("Nothing of NODE has ever answered.", "Look at its console.", DOWN),
    Cause.SILENT: Treatment(
        "NODE does not answer.",
        "It may hang, but it may also have lost its network, or be writing firmware or a crash dump. Look at its "
        f"console and its network cable. {_IF_DEAD}",
        DOWN,
        RECOVER,
        repairs=(Repair.REBOOT,),
    ),
    Cause.BROKEN_DEFAULT: Treatment(
        "The default generation of NODE does not boot.", "Roll it back.", RESCUE, RECOVER, True, (Repair.LAST_GOOD,)
    ),
    Cause.LOST_STORAGE: Treatment(
        "NODE has lost a file system, array or pool.", "Start nothing until that is back.", findings=OF_LOST_STORAGE
    ),
    Cause.FULL_DISK: Treatment(
        "A file system of NODE is full.", "Free some space.", repairs=(Repair.RESTART,), findings=(DISK_FULL,)
    ),
    Cause.LOGIN: Treatment(
        "NODE runs, but SSH does not let us in.", "Check its network, and log in on its console.", CONSOLE
    ),
    Cause.REMOVED_FROM_RAFT: Treatment(
        "The raft group of NODE has removed it.",
        "It can only join again without its data.",
        REPLACE,
        repairs=(Repair.RESTART,),
    ),
    Cause.OTHER_VOTERS: Treatment(
        "NODE runs, and its raft group has no majority.",
        "Bring the other voters back.",
        DOWN,
        repairs=(Repair.RESTART,),
    ),
    Cause.UNFINISHED_DRAIN: Treatment(
        "The drain of NODE has not finished, and may have stopped its services.",
        "Ask whether it is still needed.",
        AFTER_FAILURE,
        UNDRAIN,
    ),
    Cause.CORDON: Treatment(
        "An operation has left NODE out of service.",
        "Remove the cause.",
        AFTER_FAILURE,
        UNDRAIN,
        is_clear=True,
        is_beside_repairs=True,
    ),
    Cause.SERVICE: Treatment(
        "A service of NODE fails its health check.",
        "It may be starting, or lack something that it needs, such as its database. Read the journal of its unit.",
        FAILED_CHECK,
        RECOVER,
        repairs=_FOR_SERVICES,
    ),
    Cause.SERVICE_STOPPED: Treatment(
        "The unit of a service of NODE is stopped, and did not crash.",
        _ASK,
        STOPPED_SERVICE,
        START_UNITS,
        repairs=_FOR_SERVICES,
    ),
    Cause.SERVICE_FAILED: Treatment(
        "The unit of a service of NODE has failed.",
        "Read its journal.",
        FAILED_UNIT,
        START_UNITS,
        is_clear=True,
        repairs=_FOR_SERVICES,
    ),
    Cause.WORKLOAD: Treatment(
        "NODE runs, but its cluster says that it does not work.",
        "Ask the cluster why, and read the journal of its daemon.",
        FAILED_CHECK,
        repairs=(Repair.RESTART,),
    ),
    Cause.UNIT: Treatment(
        "A unit of NODE has failed.",
        "Its services work, so it is not rebooted for that.",
        command=START_UNITS,
        repairs=(Repair.RESTART,),
        findings=(UNIT_FAILED,),
        is_seen_at_once=True,
    ),
}

PROVEN_SYSTEM_FAILS: Final = replace(
    TREATMENTS[Cause.BOOT],
    by_hand="This generation has booted before, so check its disks, and try `plasmatui power cycle NODE`. "
    "`recover` may downgrade it, and an older system may not understand its data.",
    recipe=NO_BOOT,
    is_clear=False,
)
"""The treatment of `Cause.BOOT` if the generation that fails to boot has worked before."""

REMEDIES: Final[Mapping[str, Order]] = {
    "certificate-ends-soon": CertsRotateOrder(),
    GENERATION_DRIFT: RollbackOrder(),
    "drain-ended": DrainOrder(),
}
"""The commands against warnings, by the id of the finding. Each is left to a person: somebody may have meant that
state, and a certificate may come from a CA that is not ours."""
