"""Converts Redfish resources to model values. Pure. Missing or malformed fields become "unknown" and never raise an
error.

Property names: DMTF DSP0268 (Redfish data model), schemas ComputerSystem, Chassis, Thermal, Power, Sensor, LogEntry.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from urllib.parse import quote, urlsplit

import msgspec

from plasmatui.bmc.readings import empty_bay
from plasmatui.bmc.redfish import ipmi_events
from plasmatui.model.bmc import FruField, SelEntry, SensorReading
from plasmatui.model.power_report import ChassisFlag, RestorePolicy
from plasmatui.model.words import Power, PowerAction
from plasmatui.text import clean_line

Json = Mapping[str, object]

NAME_LIMIT: Final = 80
TEXT_LIMIT: Final = 300
PATH_LIMIT: Final = 1024

# During a change, the old power state counts until the BMC reports the new one (schema Resource.PowerState).
_POWER: Final = {
    "On": Power.ON,
    "Off": Power.OFF,
    "PoweringOn": Power.OFF,
    "PoweringOff": Power.ON,
    "Paused": Power.ON,
}
RESET_TYPES: Final = {
    PowerAction.ON: ("On", "ForceOn"),
    PowerAction.OFF: ("ForceOff",),
    PowerAction.SOFT: ("GracefulShutdown", "PushPowerButton"),
    PowerAction.CYCLE: ("PowerCycle", "ForcePowerCycle"),
    PowerAction.RESET: ("ForceRestart", "PowerCycle"),
}
"""Possible reset types for each power action: the first that the BMC supports is sent."""
INSTEAD: Final = {
    (PowerAction.SOFT, "PushPowerButton"): "the BMC offers no soft shutdown: its power button was pressed",
    (PowerAction.RESET, "PowerCycle"): "the BMC offers no reset: its power was cycled",
}
IN_STEPS: Final = (PowerAction.CYCLE, PowerAction.RESET)
"""Power actions that are replaced by off and on if the BMC does not support them."""
_HEALTH: Final = {"OK": "ok", "Warning": "warning", "Critical": "critical"}
_CLOCK_SET: Final = datetime(2000, 1, 1, tzinfo=UTC).timestamp()


def decode(data: bytes) -> object:
    """Decode JSON. Some BMCs put bytes that are no UTF-8, or control characters, into names and event logs.

    Raises:
        ValueError, RecursionError: it is no JSON.
    """
    try:
        return msgspec.json.decode(data)
    except (msgspec.DecodeError, UnicodeError):
        return json.loads(data.decode("utf-8", "replace"), strict=False)


def part(data: object, *names: str) -> Json:
    """Return the object in this field, or an empty one."""
    for name in names:
        data = data.get(name) if isinstance(data, Mapping) else None
    return data if isinstance(data, Mapping) else {}


def parts(data: object, name: str) -> list[Json]:
    """Return the objects of an array, without its other elements."""
    value = data.get(name) if isinstance(data, Mapping) else None
    return [item for item in value if isinstance(item, Mapping)] if isinstance(value, list) else []


def text(data: object, *names: str, limit: int = NAME_LIMIT) -> str:
    """Return a string or number in this field as clean text without surrounding spaces, or ""."""
    value = part(data, *names[:-1]).get(names[-1])
    if isinstance(value, bool) or not isinstance(value, str | int | float):
        return ""
    # Longer numbers are no real values, and Python refuses to print very long ones.
    if isinstance(value, int) and abs(value) >= 10**18:
        return ""
    return clean_line(str(value), limit).strip()


def strings(data: object, name: str) -> tuple[str, ...]:
    value = data.get(name) if isinstance(data, Mapping) else None
    return tuple(item for item in value if isinstance(item, str)) if isinstance(value, list) else ()


def number(data: object, *names: str) -> float | None:
    """Return a number in this field, even if the BMC writes it as text."""
    value = part(data, *names[:-1]).get(names[-1])
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return None
    try:
        value = float(value)
    except (OverflowError, ValueError):
        return None
    return value if math.isfinite(value) else None


def local(path: object) -> str:
    """Return a link's path and query, or "" if it is not a link. A host in the link is ignored, so it always leads
    to the same BMC."""
    if not isinstance(path, str) or len(path) > PATH_LIMIT:
        return ""
    try:
        split = urlsplit(path)
    except ValueError:
        return ""
    if not split.path.startswith("/") or split.path.startswith("//"):
        return ""
    safe = "/%:=&?,$~'()*!@+;-._"
    place = quote(split.path, safe=safe, errors="replace")
    return f"{place}?{quote(split.query, safe=safe, errors='replace')}" if split.query else place


def link(data: object, *names: str) -> str:
    """Return the `@odata.id` in this field, or ""."""
    return local(part(data, *names).get("@odata.id"))


def links(data: object, name: str) -> tuple[str, ...]:
    found = (local(item.get("@odata.id")) for item in parts(data, name))
    return tuple(path for path in found if path)


def extended_info(body: object) -> tuple[tuple[str, ...], str]:
    """Return message ids and text from an error's `@Message.ExtendedInfo` (DSP0266, "Error responses")."""
    error = part(body, "error")
    name = "@Message.ExtendedInfo"
    # Some BMCs send one object in place of the list, and iLO 4 spells the id in its own way.
    found = (parts(error, name), [part(error, name)], parts(body, name), [part(body, name)])
    infos = next((each for each in found if any(each)), [])
    ids = [text(info, "MessageId") or text(info, "MessageID") for info in infos] or [text(error, "code")]
    told = [_message(info) for info in infos[:3]]
    told = [one for one in told if one] or [text(error, "message", limit=TEXT_LIMIT)]
    return tuple(one for one in ids if one), clean_line(" ".join(told), TEXT_LIMIT).strip()


def _message(info: Json) -> str:
    """Return a message's text. If there is none (as on iLOs), return the last word of its id, and what it refers to."""
    said = text(info, "Message", limit=TEXT_LIMIT)
    if said:
        return said
    about = [*strings(info, "MessageArgs"), *strings(info, "RelatedProperties")]
    name = text(info, "MessageId").rpartition(".")[2]
    return f"{name}: {', '.join(about[:4])}" if name and about else text(info, "MessageId")


# From DMTF's ComputerSystem, the schemas HpeComputerSystemExt and LenovoPower, and the BIOS of Dell and Supermicro.
_RESTORE_WORDS: Final = {
    RestorePolicy.ALWAYS_OFF: ("AlwaysOff", "RemainOff", "Off", "Stay Off"),
    RestorePolicy.PREVIOUS: ("LastState", "Restore", "Last", "Last State"),
    RestorePolicy.ALWAYS_ON: ("AlwaysOn", "PowerOn", "On", "Power On"),
}


@dataclass(frozen=True)
class System:
    """The parts of a ComputerSystem that the driver needs, from one read.

    Attributes:
        reset_types: types that the reset action accepts, () if not listed here; `action_info` may list them then.
        boot: its boot override, parsed by `redfish/boot.py`.
        match: ETag for a conditional change, "" for none.
        settings: path of the resource with the settings for the next start, "" for none.
        indicator: name of the property that switches the identify light, or "".
        ipmi_console: SerialConsole.IPMI.ServiceEnabled, None if missing; `ipmi_port`: its port.
    """

    path: str
    match: str
    settings: str
    power: Power
    reset_target: str
    reset_types: tuple[str, ...]
    action_info: str
    boot: Json
    indicator: str
    chassis: tuple[str, ...]
    managers: tuple[str, ...]
    log_services: str
    ipmi_console: bool | None
    ipmi_port: int | None
    maker: str = ""
    model: str = ""
    uuid: str = ""
    serial: str = ""
    progress: str = ""
    health: str = ""
    storage: str = ""
    simple_storage: str = ""
    smart_storage: str = ""
    restore_policy: RestorePolicy | None = None
    bios: str = ""


def system(path: str, match: str, body: Json) -> System:
    action = part(body, "Actions", "#ComputerSystem.Reset")
    console = part(body, "SerialConsole", "IPMI")
    enabled = console.get("ServiceEnabled")
    return System(
        path=path,
        match=match,
        # AMI's firmware takes overrides only there, but not every version links to it.
        settings=link(body, "@Redfish.Settings", "SettingsObject")
        or (f"{path.rstrip('/')}/SD" if "Ami" in part(body, "Oem") else ""),
        power=_POWER.get(text(body, "PowerState"), Power.UNKNOWN),
        reset_target=local(action.get("target")) or f"{path.rstrip('/')}/Actions/ComputerSystem.Reset",
        reset_types=_reset_types(strings(action, "ResetType@Redfish.AllowableValues")),
        action_info=local(action.get("@Redfish.ActionInfo")),
        boot=part(body, "Boot"),
        indicator=indicator(body),
        chassis=links(part(body, "Links"), "Chassis"),
        # Huawei's 1288H has only the second (sushy, note retry-on-missing-managedby).
        managers=links(part(body, "Links"), "ManagedBy") or links(part(body, "Links"), "Managers"),
        log_services=link(body, "LogServices"),
        ipmi_console=enabled if isinstance(enabled, bool) else None,
        ipmi_port=port(console),
        maker=text(body, "Manufacturer"),
        model=text(body, "Model"),
        uuid=text(body, "UUID").lower(),
        # Dell's SerialNumber is the board's; the service tag on the chassis and in SMBIOS is its SKU.
        serial=(text(body, "SKU") if text(body, "Manufacturer").startswith("Dell") else "")
        or text(body, "SerialNumber"),
        progress=_progress(body),
        health=worst_health(body),
        storage=link(body, "Storage"),
        simple_storage=link(body, "SimpleStorage"),
        smart_storage=link(body, "Oem", "Hpe", "Links", "SmartStorage")
        or link(body, "Oem", "Hp", "Links", "SmartStorage"),
        restore_policy=restore_policy(
            text(body, "PowerRestorePolicy")
            or text(body, "Oem", "Hpe", "PowerAutoOn")
            or text(body, "Oem", "Hp", "PowerAutoOn")
        ),
        bios=link(body, "Bios"),
    )


def restore_policy(word: str) -> RestorePolicy | None:
    return next((policy for policy, words in _RESTORE_WORDS.items() if word in words), None)


def chassis_flags(chassis: Json) -> dict[ChassisFlag, bool]:
    intrusion = text(chassis, "PhysicalSecurity", "IntrusionSensor")
    return {ChassisFlag.INTRUSION: intrusion != "Normal"} if intrusion else {}


def worst_health(body: Json) -> str:
    """Return the health of a resource together with all that belongs to it, "" if it reports none."""
    reported = (text(body, "Status", "Health"), text(body, "Status", "HealthRollup"))
    return next((health for word, health in reversed(_HEALTH.items()) if word in reported), "")


def _progress(body: Json) -> str:
    """Return how far a running machine's boot is, in words. iLOs have their own property."""
    state = text(body, "BootProgress", "LastState")
    state = text(body, "BootProgress", "OemLastState") if state == "OEM" else state
    state = state or text(body, "Oem", "Hpe", "PostState") or text(body, "Oem", "Hp", "PostState")
    if state in ("None", "Unknown", "Null", "PowerOff") or text(body, "PowerState") == "Off":
        return ""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", " ", state).split()
    return " ".join(word.upper() if word.isupper() or word == "Post" else word.lower() for word in words)


def indicator(body: Json) -> str:
    """Return the property that switches the identify light. IndicatorLED is the older one (deprecated in v1.13)."""
    if isinstance(body.get("LocationIndicatorActive"), bool):
        return "LocationIndicatorActive"
    return "IndicatorLED" if isinstance(body.get("IndicatorLED"), str) else ""


def port(data: Json) -> int | None:
    value = number(data, "Port")
    return int(value) if value is not None and 0 < value < 65536 else None


_RESET: Final = (
    "On|Force(?:Off|On|Restart|PowerCycle)|Graceful(?:Shutdown|Restart)|Nmi|PushPowerButton|(?:Full)?PowerCycle"
)


def _reset_types(said: tuple[str, ...]) -> tuple[str, ...]:
    """Return the reset types that a BMC lists. Some Supermicro BMCs list two without a comma
    ("GracefulShutdownGracefulRestart")."""
    return tuple(
        kind
        for one in said
        for kind in (re.findall(_RESET, one) if re.fullmatch(f"(?:{_RESET}){{2,4}}", one) else (one,))
    )


def allowed_resets(action_info: Json) -> tuple[str, ...]:
    """Return the reset types in an ActionInfo resource."""
    for parameter in parts(action_info, "Parameters"):
        if text(parameter, "Name") == "ResetType":
            return _reset_types(strings(parameter, "AllowableValues"))
    return ()


# --- sensors -----------------------------------------------------------------------------------------------------


def is_absent(item: Json) -> bool:
    return text(item, "Status", "State") == "Absent"


def reading(item: Json, name: str, kind: str, value: float | None = None, units: str = "") -> SensorReading:
    state = text(item, "Status", "State")
    health = _HEALTH.get(text(item, "Status", "Health"), "unknown")
    states = (state,) if state and state != "Enabled" else ()
    is_disabled_by_fault = kind in ("power supply", "drive", "volume")
    if state == "Disabled" and not is_disabled_by_fault:  # what the BMC still reports is not measured
        value, health = None, "unknown"
    present = True if kind in ("power supply", "fan") and health != "unknown" else None
    return SensorReading(name or kind, kind, value, units, health, states, present, serial=text(item, "SerialNumber"))


def redundancies(body: Json, field: str, kind: str) -> Iterable[SensorReading]:
    """Return the state of each group of power supplies or fans in this field."""
    for item in parts(body, field):
        if not is_absent(item) and text(item, "Status", "Health"):
            yield msgspec.structs.replace(reading(item, text(item, "Name"), kind), redundancy=True)


def thermal(body: Json) -> Iterable[SensorReading]:
    """Return the readings in a chassis' Thermal resource."""
    for item in parts(body, "Temperatures"):
        if not is_absent(item):
            yield reading(item, text(item, "Name"), "temperature", number(item, "ReadingCelsius"), "C")
    for item in parts(body, "Fans"):
        if not is_absent(item):
            value = number(item, "Reading")
            value = number(item, "ReadingRPM") if value is None else value
            units = {"Percent": "%"}.get(text(item, "ReadingUnits"), "RPM")
            yield reading(item, text(item, "Name") or text(item, "FanName"), "fan", value, units)


def power_supplies(body: Json) -> Iterable[SensorReading]:
    """Return the readings in a chassis' Power resource."""
    for item in parts(body, "PowerControl"):
        yield reading(item, text(item, "Name") or "Power", "power", number(item, "PowerConsumedWatts"), "W")
    for item in parts(body, "Voltages"):
        if not is_absent(item):
            yield reading(item, text(item, "Name"), "voltage", number(item, "ReadingVolts"), "V")
    supplies = parts(body, "PowerSupplies")
    names = [text(item, "Name") for item in supplies]
    for item, name in zip(supplies, names, strict=True):
        if not is_absent(item):
            value = number(item, "PowerInputWatts")
            value = number(item, "LastPowerOutputWatts") if value is None else value
            # On some BMCs, the type is the name of all of them.
            yield reading(item, name + _bay(item) if names.count(name) > 1 else name, "power supply", value, "W")
        elif names.count(name) > 1:
            yield empty_bay(name + _bay(item), "power supply")


def _bay(item: Json) -> str:
    """Return the bay in the vendor's part of a resource, as a suffix for its name."""
    bays = (text(vendor, "BayNumber", limit=8) for vendor in part(item, "Oem").values())
    return next((f" bay {bay}" for bay in bays if bay), "")


_KINDS: Final = {"Rotational": "fan", "Voltage": "voltage", "Current": "current", "Power": "power"}
_UNITS: Final = {"Cel": "C", "{rev}/min": "RPM"}


def sensor(item: Json) -> SensorReading | None:
    """Return the reading of a Sensor resource, or None if the measured part is absent."""
    if is_absent(item):
        return None
    kind = text(item, "ReadingType")
    units = text(item, "ReadingUnits", limit=12)
    kind = _KINDS.get(kind, kind.lower() or "sensor")
    return reading(
        item, text(item, "Name") or text(item, "Id"), kind, number(item, "Reading"), _UNITS.get(units, units)
    )


def fan(item: Json) -> SensorReading | None:
    """Return the reading of a Fan resource in a ThermalSubsystem."""
    if is_absent(item):
        return None
    rpm = number(item, "SpeedPercent", "SpeedRPM")
    value = number(item, "SpeedPercent", "Reading") if rpm is None else rpm
    return reading(item, text(item, "Name") or text(item, "Id"), "fan", value, "%" if rpm is None else "RPM")


def power_supply(item: Json, metrics: Json) -> SensorReading | None:
    """Return the reading of a PowerSupply resource in a PowerSubsystem, with its PowerSupplyMetrics."""
    if is_absent(item):
        return None
    value = number(metrics, "InputPowerWatts", "Reading")
    value = number(metrics, "OutputPowerWatts", "Reading") if value is None else value
    return reading(item, text(item, "Name") or text(item, "Id"), "power supply", value, "" if value is None else "W")


# --- event log ---------------------------------------------------------------------------------------------------


def when(value: str) -> float | None:
    """Return an ISO 8601 time in Unix seconds. None if it is invalid or before 2000, which means that the BMC's
    clock was not set."""
    try:
        parsed = datetime.fromisoformat(value)
        seconds = (parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp()
    except (ValueError, OverflowError):
        return None
    return seconds if seconds >= _CLOCK_SET else None


def sel_entry(item: Json, place: int) -> SelEntry:
    """Return the event in a LogEntry. `place` is its position in the log, used as the number if it has none."""
    own = text(item, "Id")
    what, which = text(item, "SensorType"), text(item, "SensorNumber", limit=12)
    event, severity = ipmi_events.described(
        what, text(item, "Message"), deasserted=text(item, "EntryCode").startswith("Deassert")
    )
    return SelEntry(
        record=int(own) if own.isascii() and own.isdigit() and len(own) < 16 else place,
        time=next((found for name in ("EventTimestamp", "Created") if (found := when(text(item, name)))), None),
        sensor=f"{what} {which}" if what and which else what,
        event=event or _event(item) or text(item, "EntryCode") or text(item, "MessageId"),
        severity=severity or _HEALTH.get(text(item, "Severity") or text(item, "MessageSeverity"), "unknown"),
    )


def _event(item: Json) -> str:
    """Return a log entry's message. AMI's firmware writes all fields of the IPMI record there, as `Event_Type : Drive
    Presence, `: return what happened."""
    message = text(item, "Message", limit=4 * TEXT_LIMIT)
    record = dict(re.findall(r"(\w+) : ([^,]*)", message)) if "Record_Type : " in message else {}
    if what := record.get("Event_Type", "").strip():
        return f"{what} (deasserted)" if record.get("Event_Dir", "").startswith("Deassert") else what
    return clean_line(message, TEXT_LIMIT)


# --- inventory ---------------------------------------------------------------------------------------------------

_IDENTITY: Final = (
    ("Manufacturer", ("Manufacturer",)),
    ("Model", ("Model",)),
    ("Part number", ("PartNumber",)),
    ("Serial number", ("SerialNumber",)),
    ("SKU", ("SKU",)),
    ("Asset tag", ("AssetTag",)),
)
HOST_INTERFACE: Final = "Host interface"
"""The field of a NIC that leads only to the BMC, usually over USB (DMTF DSP0270)."""
FIELDS: Final = {
    "System": (
        *_IDENTITY,
        ("UUID", ("UUID",)),
        ("Name", ("Name",)),
        ("Host name", ("HostName",)),
        ("Firmware", ("BiosVersion",)),
        ("Processors", ("ProcessorSummary", "Count")),
        ("Processor model", ("ProcessorSummary", "Model")),
        ("Memory GiB", ("MemorySummary", "TotalSystemMemoryGiB")),
    ),
    "Chassis": _IDENTITY,
    "Manager": (("Model", ("Model",)), ("Firmware", ("FirmwareVersion",)), ("UUID", ("UUID",))),
    "Processor": (
        ("Manufacturer", ("Manufacturer",)),
        ("Model", ("Model",)),
        ("Cores", ("TotalCores",)),
        ("Threads", ("TotalThreads",)),
        ("Speed MHz", ("MaxSpeedMHz",)),
    ),
    "Memory": (
        ("Capacity MiB", ("CapacityMiB",)),
        ("Type", ("MemoryDeviceType",)),
        ("Speed MHz", ("OperatingSpeedMhz",)),
        *_IDENTITY[:4],
    ),
    "NIC": (
        ("MAC address", ("MACAddress",)),
        ("Permanent MAC address", ("PermanentMACAddress",)),
        ("Speed Mbit/s", ("SpeedMbps",)),
        ("Link", ("LinkStatus",)),
        (HOST_INTERFACE, ("Links", "HostInterface", "@odata.id")),
    ),
}
"""Fields that the hardware inventory shows for each kind of resource: label, and field in the resource."""


def fru(kind: str, area: str, body: Json) -> Iterable[FruField]:
    """Return the fields of a resource that have a value; none if the part is absent."""
    if is_absent(body):
        return
    for name, place in FIELDS[kind]:
        value = text(body, *place, limit=TEXT_LIMIT)
        if value.strip(".0"):  # others are placeholders, or what the BMC does not know while the machine is off
            yield FruField(area, name, value)
