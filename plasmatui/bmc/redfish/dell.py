"""Boot a Dell server from its virtual CD.

On most iDRACs the override `Cd` means the physical drive. The virtual one is chosen by importing two attributes, as
Dell's own script does (dell/iDRAC-Redfish-Scripting, SetNextOneTimeBootVirtualMediaDeviceOemREDFISH.py).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final
from xml.sax.saxutils import quoteattr

from plasmatui.bmc.controller import BmcError
from plasmatui.bmc.redfish import parse, resources
from plasmatui.bmc.redfish.http import RedfishHttp
from plasmatui.bmc.redfish.tasks import task_done

_IMPORT: Final = "OemManager.ImportSystemConfiguration"
"""The end of the action's name, which begins with a version on older iDRACs."""

_STANDARD_FIRMWARE: Final = ("6", "7")
"""Major versions of iDRAC 9 whose override reaches the virtual CD (ironic, drivers/modules/redfish/boot.py). iDRAC 10
counts from 1 again."""

_FIRST_IDRAC_10: Final = 17
"""The first server generation with iDRAC 10. The manager's model begins with it: "17G Monolithic" (ironic,
drivers/modules/drac)."""

_ATTRIBUTES: Final = {"ServerBoot.1#BootOnce": "Enabled", "ServerBoot.1#FirstBootDevice": "VCD-DVD"}


@dataclass(frozen=True)
class Idrac:
    """An iDRAC that needs Dell's own call. `target` is the URL of that call."""

    name: str
    target: str
    is_idrac_10: bool

    @property
    def drive(self) -> str:
        """The id of the only drive that it boots from, or "" for any."""
        return "1" if self.is_idrac_10 else ""


def is_dell(system: parse.System) -> bool:
    return "dell" in system.maker.lower().split()


async def find_idrac(http: RedfishHttp, system: parse.System) -> Idrac | None:
    """Return the manager of a Dell server if it needs Dell's own call, and offers it."""
    if not is_dell(system):
        return None
    for path in system.managers[: resources.CHASSIS_LIMIT]:
        manager = await resources.resource(http, path)
        actions = parse.part(manager, "Actions", "Oem")
        targets = [parse.local(parse.part(actions, name).get("target")) for name in actions if name.endswith(_IMPORT)]
        if any(targets) and parse.text(manager, "FirmwareVersion").partition(".")[0] not in _STANDARD_FIRMWARE:
            generation = parse.text(manager, "Model")[:2]
            newest = generation.isdecimal() and int(generation) >= _FIRST_IDRAC_10
            return Idrac(parse.text(manager, "Id") or "iDRAC.Embedded.1", next(filter(None, targets)), newest)
    return None


async def boot_virtual_cd_once(http: RedfishHttp, idrac: Idrac) -> None:
    """Make the virtual CD the device of the next boot, and wait for the job that does it.

    Raises:
        BmcError: the iDRAC refuses, for example while another job is pending, or the job fails.
    """
    # The job fails if there are blanks between the elements (sushy, oem/dell/resources/manager/manager.py).
    attributes = "".join(f'<Attribute Name="{name}">{value}</Attribute>' for name, value in _ATTRIBUTES.items())
    component = f"<Component FQDD={quoteattr(idrac.name)}>{attributes}</Component>"
    body = {
        "ShareParameters": {"Target": ["ALL"] if idrac.is_idrac_10 else "ALL"},
        "ImportBuffer": f"<SystemConfiguration>{component}</SystemConfiguration>",
    }
    answer = await http.call("POST", idrac.target, body)
    try:
        await task_done(http, answer, "boot from the virtual CD")
    except BmcError as error:
        if "No changes" not in error.message:  # Dell's script knows by these words that the device was set already
            raise
