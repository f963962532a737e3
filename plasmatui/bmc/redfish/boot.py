"""Boot override over Redfish (DMTF DSP0268, `ComputerSystem.Boot`): what a BMC supports, and the changes that set
it.

BMCs accept different changes. Some reset the firmware mode to BIOS if a change does not contain it, others refuse a
change that does. So every change contains the mode, except if the BMC already has it.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from plasmatui.bmc.controller import BmcError
from plasmatui.bmc.redfish.http import RefusedError
from plasmatui.bmc.redfish.parse import Json, strings, text
from plasmatui.model.bmc import BootDevice, Device
from plasmatui.text import clean_line

Change = dict[str, dict[str, str]]

TARGET: Final = "BootSourceOverrideTarget"
ENABLED: Final = "BootSourceOverrideEnabled"
MODE: Final = "BootSourceOverrideMode"

URL: Final = "HttpBootUri"

_TARGETS: Final = {
    Device.PXE: ("Pxe",),
    Device.DISK: ("Hdd",),
    Device.BIOS: ("BiosSetup",),
    Device.CD: ("Cd", "UsbCd"),
    Device.HTTP: ("UefiHttp",),
}
"""Possible names of a device. If a BMC supports several, it boots a virtual CD by the first."""
_DEVICES: Final = {target: device for device, targets in _TARGETS.items() for target in targets}
_MODES: Final = {True: "UEFI", False: "Legacy"}
_WORDS: Final = {True: "UEFI", False: "BIOS"}


@dataclass(frozen=True)
class Override:
    """A BMC's boot override.

    Attributes:
        device: None if the BMC does not report it. uefi: the firmware mode, None if the BMC does not report it.
        has_mode: the mode can be set. has_url: so can the URL of UEFI HTTP boot.
        targets, enabled, modes: the supported values, () if the BMC does not list them.
        usb_cd: it boots a virtual CD by `UsbCd`, even if it also lists `Cd`.
    """

    device: BootDevice | None = None
    uefi: bool | None = None
    has_mode: bool = True
    has_url: bool = False
    targets: tuple[str, ...] = ()
    enabled: tuple[str, ...] = ()
    modes: tuple[str, ...] = ()
    usb_cd: bool = False


def override(system: Json, pending: Json) -> Override:
    """Return the override from the system's `Boot`, and from its settings resource if there is one, which has
    priority."""
    boot = {**system, **{name: value for name, value in pending.items() if value is not None}}
    target, enabled = text(boot, TARGET), text(boot, ENABLED)
    uefi = {"UEFI": True, "Legacy": False}.get(text(boot, MODE))
    device = None
    if enabled == "Disabled" or target == "None":
        device = BootDevice(Device.NONE, uefi=uefi)
    elif target:
        device = BootDevice(_DEVICES.get(target, Device.OTHER), persistent=enabled == "Continuous", uefi=uefi)
    allowed = {name: strings(boot, f"{name}@Redfish.AllowableValues") for name in (TARGET, ENABLED, MODE)}
    return Override(device, uefi, MODE in boot, URL in boot, allowed[TARGET], allowed[ENABLED], allowed[MODE])


def check(wanted: BootDevice, has: Override, where: str) -> None:
    """Check that the BMC supports the wanted override, as far as it lists its values.

    Raises:
        BmcError: "unsupported", with the values that it supports.
    """
    if wanted.device is Device.NONE:
        return
    if not _target(wanted, has):
        offered = clean_line(", ".join(has.targets), 200) or "pxe, disk, bios, cd"
        raise BmcError("unsupported", f"{where}: it cannot boot from {wanted.device}, only from {offered}")
    if wanted.device is Device.HTTP and wanted.image and not has.has_url:
        raise BmcError(
            "unsupported", f"{where}: it does not accept a boot URL. Give the URL by DHCP, or in the firmware's setup"
        )
    if wanted.persistent and has.enabled and "Continuous" not in has.enabled:
        raise BmcError("unsupported", f"{where}: it sets the boot device for the next boot only, not for every boot")
    if wanted.uefi is not None and has.has_mode and has.modes and _MODES[wanted.uefi] not in has.modes:
        offered = clean_line(", ".join(has.modes), 80)
        raise BmcError("unsupported", f"{where}: it cannot boot in {_WORDS[wanted.uefi]} mode, only in {offered}")


def _target(wanted: BootDevice, has: Override) -> str:
    """Return the BMC's name for the device, or "" if it does not support it."""
    names = _TARGETS.get(wanted.device, ())
    if has.usb_cd and wanted.device is Device.CD and "UsbCd" in has.targets:
        return "UsbCd"
    return next((name for name in names if name in has.targets or not has.targets), "")


def changes(wanted: BootDevice, has: Override) -> list[Change]:
    """Return the changes that set an override, best first. If the BMC refuses one, the next is tried."""
    uefi = has.uefi if wanted.uefi is None else wanted.uefi
    mode = {MODE: _MODES[uefi]} if uefi is not None and has.has_mode else {}
    if wanted.device is not Device.NONE:
        body = {
            TARGET: _target(wanted, has) or str(wanted.device),
            ENABLED: "Continuous" if wanted.persistent else "Once",
            **({URL: wanted.image} if wanted.device is Device.HTTP and wanted.image else {}),
        }
        # The firmware's setup is the same in both modes.
        may_leave_out = uefi == has.uefi or wanted.device is Device.BIOS
        return _different([{**body, **mode}, *([body] if may_leave_out else []), *_target_only(wanted, has, body)])
    ways = [{TARGET: "None", ENABLED: "Disabled"}, {ENABLED: "Disabled"}]
    if has.enabled and "Disabled" not in has.enabled:
        ways = []
    # If the override cannot be disabled, a one-time override without a device has the same effect.
    ways.append({TARGET: "None", ENABLED: "Once"})
    return _different([each for way in ways for each in ({**way, **mode}, way)])


def _target_only(wanted: BootDevice, has: Override, body: dict[str, str]) -> list[dict[str, str]]:
    """Return the change without `Enabled`, if that need not change. Some BMCs refuse to set `Enabled` to the value that
    it has (ironic, redfish/management.py, story 2007355)."""
    now = has.device
    same = now is not None and now.device is not Device.NONE and now.persistent == wanted.persistent
    if not same or wanted.uefi not in (None, has.uefi):
        return []
    return [{name: value for name, value in body.items() if name != ENABLED}]


def _different(bodies: list[dict[str, str]]) -> list[Change]:
    return [{"Boot": body} for place, body in enumerate(bodies) if body not in bodies[:place]]


def refusal(wanted: BootDevice, has: Override, error: RefusedError, where: str) -> BmcError:
    """Return the error if the BMC refused every change; `error` is its answer to the first."""
    if wanted.uefi is None or wanted.uefi == has.uefi or MODE not in error.reason:
        return error
    now = f" is {_WORDS[has.uefi]} and" if has.uefi is not None else ""
    return BmcError(
        "rejected",
        f"{where}: its firmware mode{now} cannot be changed by the BMC. Choose {_WORDS[wanted.uefi]} in the "
        "firmware's setup (`plasmatui bootdev bios` opens it), or run the command without a mode",
    )
