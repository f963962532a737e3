"""Compares the machines' BIOS settings and hardware with what network boot, consoles and their profiles need."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from plasmatui.checks.bmcs import asked
from plasmatui.checks.context import Context
from plasmatui.checks.result import FAILED, OK, UNKNOWN, WARNING, Found, skipped, together
from plasmatui.inventory.catalogue import SERVICES
from plasmatui.model.bios import SECURE_BOOT, Bios, same_value

_NO_REDFISH: Final = "BIOS settings need a BMC with Redfish"
_OFF: Final = frozenset({"disabled", "disable", "false", "off", "onnoconredir"})
MINIMUMS: Final = {"control-plane": (8, 32), "worker": (16, 64), "all-in-one": (16, 64)}
"""Cores and GiB of memory that PlasmaCloud's profiles need."""
_RESERVED: Final = 0.95
"""Share of its memory that a machine reports at least: firmware keeps some."""


@dataclass(frozen=True)
class Need:
    """A BIOS feature that must be on. It is on if any setting with one of these names is."""

    what: str
    names: str

    def problem(self, bios: Bios) -> str:
        # Lenovo puts the menu before a name, Supermicro a number behind it.
        pattern = re.compile(rf"(?:\w+_)?(?:{self.names})(?:_[0-9A-F]{{4}})?", re.I)
        found = {name: value for name, value in bios.settings.items() if pattern.fullmatch(name)}
        if not found or any(value.lower() not in _OFF for value in found.values()):
            return ""
        name = min(found, key=lambda each: (len(each), each))
        return f"{self.what} is off ({name} is {found[name]})"


# The names are those of captured Redfish services of Dell, HPE, Lenovo, Supermicro, Cisco and NVIDIA, and AMD's SVM.
NEEDS: Final = (
    Need("the network stack", "NetworkStack"),
    Need("network boot", r"PxeDev\d+EnDis|(?:Slot\d+)?NicBoot\d+|Ipv4Pxe(?:Support)?"),
    Need("serial redirection", r"SerialComm|SerialConsolePort|ConsoleRedir(?:ection)?(?:Enable\d)?"),
    Need("virtualisation", "ProcVirtualization|IntelVirtualizationTechnology|IntelVT|ProcessorVmxEnable|SVMMode"),
)
_BOOT_MODE: Final = re.compile(r"(?:\w+_)?(?:System)?BootMode(?:Select)?(?:_[0-9A-F]{4})?", re.I)


async def _each(context: Context, judge: Callable[[str, Bios], Found], nothing: str = _NO_REDFISH) -> Found:
    async def one(node: str) -> Found:
        answer = await asked(context, node, "bios")
        if isinstance(answer, Found):
            return answer
        return skipped(_NO_REDFISH) if answer.bios is None else judge(node, answer.bios)

    bmcs = context.inventory.bmcs
    nodes = tuple(node for node, bmc in bmcs.items() if "redfish" in (bmc.driver, bmc.fallback))
    return together(await context.each(nodes, one), "{} machines", nothing)


def _without_settings(bios: Bios) -> Found:
    return Found(UNKNOWN, bios.unread[0]) if bios.unread else skipped("the BMC reports no BIOS settings")


def problems(bios: Bios, firmware: str) -> list[str]:
    """Return what stands in the way of an installation. `firmware`: the mode that the inventory names, or ""."""
    found = [problem for need in NEEDS if (problem := need.problem(bios))]
    if same_value(bios.settings.get(SECURE_BOOT), "Enabled"):
        found.append("Secure Boot is on, and refuses iPXE and NixOS unless you sign them")
    modes = [value.lower() for name, value in bios.settings.items() if _BOOT_MODE.fullmatch(name)]
    uefi = ("uefi" in modes[0] or "dual" in modes[0]) if modes else bios.uefi
    if uefi is not None and uefi != (firmware != "bios"):
        found.append("it boots by UEFI, but the inventory says bios" if uefi else "it boots in BIOS mode, not by UEFI")
    return found


async def needs(context: Context) -> Found:
    def judge(node: str, bios: Bios) -> Found:
        found = problems(bios, context.inventory.bmcs[node].firmware) if bios.settings else []
        if not (found or bios.has_settings):
            return _without_settings(bios)
        fix = f"plasmatui bios {node}, then plasmatui set-bios {node} --set NAME=VALUE"
        return Found(WARNING, ", ".join(found), fix) if found else Found(OK)

    return await _each(context, judge)


async def profile(context: Context) -> Found:
    inventory = context.inventory
    if not any(each.bios for each in inventory.profiles.values()):
        return skipped("no profile has bios: settings")

    def judge(node: str, bios: Bios) -> Found:
        own = inventory.profiles.get(inventory.nodes[node].profile)
        wanted = dict(own.bios) if own else {}
        if not wanted or not (bios.has_settings or wanted.keys() <= bios.settings.keys()):
            return _without_settings(bios) if wanted else skipped("its profile has no bios: settings")
        if differing := bios.differing(wanted):
            coming = bios.settings | bios.pending
            listed = ", ".join(f"{name} is {coming.get(name, 'absent')}, not {to}" for name, to in differing.items())
            return Found(FAILED, listed, f"plasmatui set-bios {node}")
        if pending := sorted(wanted.keys() & bios.pending.keys()):
            return Found(WARNING, f"pending until the next boot: {', '.join(pending)}", f"plasmatui reboot {node}")
        return Found(OK)

    return await _each(context, judge)


async def hardware(context: Context) -> Found:
    def judge(node: str, bios: Bios) -> Found:
        name = context.inventory.nodes[node].profile
        own = context.inventory.profiles.get(name)
        runs_built_in_services = own is not None and not SERVICES.keys().isdisjoint(own.services)
        if name not in MINIMUMS or not runs_built_in_services:
            return skipped("its profile has no minimums")
        if bios.cores is None and bios.memory_gib is None:
            return skipped("the BMC reports no cores and memory")
        cores, memory = MINIMUMS[name]
        lacks = [f"{bios.cores} cores, not {cores}"] if bios.cores and bios.cores < cores else []
        if bios.memory_gib and bios.memory_gib < memory * _RESERVED:
            lacks.append(f"{bios.memory_gib:g} GiB of memory, not {memory}")
        return Found(WARNING, f"too small for {name}: {' and '.join(lacks)}") if lacks else Found(OK)

    return await _each(context, judge)
