"""What the simulated machines themselves show. The engine's opinion is never asked here."""

from __future__ import annotations

from enum import Enum

from plasmatui.model.bmc import Device
from tests.support.days.site import SERVICES


class Harm(Enum):
    OUTAGE = "does not run its system"
    SERVICE = "has a service that does not run"
    MIRROR = "has lost a disk of its mirror"
    POWER_SUPPLY = "has lost a power supply"
    BMC = "has a BMC that does not answer"
    CRASHES = "crashes again and again"
    DATA_DISK = "has lost its data disk"
    FAILING_DISK = "has a disk that is failing"
    UNIT = "has a unit that has failed"
    UNIT_LOOP = "has a unit that crashes again and again"


FAULTS = {
    Harm.MIRROR: "mirror-degraded",
    Harm.POWER_SUPPLY: "supply-failed",
    Harm.BMC: "bmc-dead",
    Harm.CRASHES: "kernel-crashes",
    Harm.DATA_DISK: "data-disk-gone",
    Harm.FAILING_DISK: "disk-failing",
    Harm.UNIT: "unit-failed",
    Harm.UNIT_LOOP: "unit-crash-loop",
}
"""The harms that are a fault of the simulator as such."""


def harms_of(site, node):
    machine = site.machines[node]
    harms = {harm for harm, fault in FAULTS.items() if fault in machine.faults}
    if not site.runs(node) or machine.host.isolated:
        harms.add(Harm.OUTAGE)
    elif site.shape.has_voters and not all(map(machine.system.units.is_active, SERVICES)):
        harms.add(Harm.SERVICE)
    return harms


def why_next_boot_fails(site, node):
    """Return why the machine would not survive a reboot, or None."""
    machine, system = site.machines[node], site.system(node)
    if machine.flags.device is Device.PXE:
        return "it boots from the network next"
    for number in (system.chosen, system.default):
        if not boots(site, node, number):
            return f"it boots generation {number} next, which does not work"
    return None


def boots(site, node, number):
    system = site.system(node)
    return not site.machines[node].has_wrong_mount(system, number) and not system.listed[number].build.flaw
