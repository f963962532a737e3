"""Readings that need many Redfish resources: the system, sensors, hardware inventory."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from plasmatui.bmc.controller import BmcError
from plasmatui.bmc.readings import told_apart, unreadable
from plasmatui.bmc.redfish import parse
from plasmatui.bmc.redfish.http import SYSTEMS, RedfishHttp, RefusedError
from plasmatui.bmc.redfish.parse import Json
from plasmatui.bmc.redfish.resources import CHASSIS_LIMIT, members, resource, whole_members
from plasmatui.bmc.redfish.storage import storage
from plasmatui.model.bmc import SUMMARY, FruField, SensorReading
from plasmatui.text import clean_line

SYSTEMS_LIMIT: Final = 8
"""Maximum number of systems to check for one with a power switch."""
SUPPLIES_LIMIT: Final = 16
FURTHER_LIMIT: Final = 32
_NAMES: Final = ("Id", "Name", "UUID", "SerialNumber")
"""What the inventory may name a system by."""


class SeveralSystemsError(BmcError):
    """A BMC has several systems, and none is named. `ids` are theirs."""

    def __init__(self, message: str, ids: tuple[str, ...]) -> None:
        super().__init__("rejected", message)
        self.ids = ids


async def find_system(http: RedfishHttp, wanted: str) -> str:
    """Return the path of the system with this id, name, UUID or serial number; for "", of the only one that can be
    powered. GPU boards appear as separate systems, but have no reset action.

    Raises:
        BmcError: "rejected": there is no such system, or there are several and none is named.
    """
    if not http.logged_on:
        await http.log_on()
    systems = parse.link(http.root, "Systems") or SYSTEMS
    first = (await http.get(systems)).body  # an error here must be raised, not become an empty collection
    paths = [path for path in map(parse.link, await members(http, systems, first=first)) if path]
    ids = {path.rstrip("/").rsplit("/", 1)[-1]: path for path in paths}
    if wanted in ids:
        return ids[wanted]
    if not wanted and len(paths) == 1:
        return paths[0]
    if not wanted and len(paths) <= SYSTEMS_LIMIT:
        bodies = await _answering_systems(http, paths)
        powered = [path for path, body in bodies.items() if parse.part(body, "Actions", "#ComputerSystem.Reset")]
        hosts = [path for path in powered if parse.text(bodies[path], "SystemType") in ("", "Physical")]
        for found in (powered, hosts):  # a DPU also has a power switch, but reports its type
            if len(found) == 1:
                return found[0]
    if wanted:
        for path in paths:
            body = await resource(http, path)
            if wanted.lower() in {parse.text(body, name).lower() for name in _NAMES}:
                return path
    there = clean_line(", ".join(ids), 300) or "none"
    asked = f"no system {clean_line(wanted, 60)}" if wanted else "not one system; name one of them as `system`"
    message = f"{http.where}: {asked}: there are {there}"
    raise BmcError("rejected", message) if wanted or not ids else SeveralSystemsError(message, tuple(ids))


async def _answering_systems(http: RedfishHttp, paths: list[str]) -> dict[str, Json]:
    """Return the systems by their paths. A GPU board refuses to answer while its host is off, so refusals are ignored
    if a system is off. Beside systems that run, the one that refuses may be the machine that is meant."""
    bodies: dict[str, Json] = {}
    refusal = None
    for path in paths:
        try:
            bodies[path] = await resource(http, path)
        except RefusedError as error:
            refusal = error
    if refusal is not None and not any(parse.text(body, "PowerState") == "Off" for body in bodies.values()):
        raise refusal
    return bodies


async def managers_of(http: RedfishHttp, system: parse.System) -> tuple[str, ...]:
    """Return the managers of a system that links to none: those that name it, or else the only BMC that names no
    system. Others may manage a GPU board or the enclosure."""
    managers = await whole_members(http, parse.link(http.root, "Managers"), SYSTEMS_LIMIT)
    named, free = [], []
    for path, body in managers:
        servers = [each.rstrip("/") for each in parse.links(parse.part(body, "Links"), "ManagerForServers")]
        if system.path.rstrip("/") in servers:
            named.append(path)
        elif body and not servers and parse.text(body, "ManagerType") in ("", "BMC"):
            free.append(path)
    return tuple(named or (free if len(free) == 1 else ()))


async def ipmi_port(http: RedfishHttp, system: parse.System) -> int | None:
    """Return the port of the BMC's console over IPMI, or None for the default port.

    It is read from `ComputerSystem.SerialConsole.IPMI`, or else from the manager's `NetworkProtocol.IPMI` and
    `SerialConsole`.

    Raises:
        BmcError: "console-silent": IPMI is disabled; "unsupported": the BMC does not report that it has IPMI.
    """
    enabled, port = system.ipmi_console, system.ipmi_port
    for path in system.managers[:1]:
        if enabled is not None:
            break
        manager = await resource(http, path)
        protocol = parse.part(await resource(http, parse.link(manager, "NetworkProtocol")), "IPMI")
        said, port = protocol.get("ProtocolEnabled"), parse.port(protocol)
        console = parse.part(manager, "SerialConsole")
        if isinstance(said, bool):
            enabled = said
        elif "IPMI" in parse.strings(console, "ConnectTypesSupported"):
            enabled = console.get("ServiceEnabled") is not False
    if enabled is None:
        raise BmcError(
            "unsupported",
            f"{http.where}: Redfish carries no console, and this BMC reports no console over IPMI. If it has one, use "
            "driver ipmi",
        )
    if not enabled:
        raise BmcError(
            "console-silent",
            f"{http.where}: the console needs IPMI, which is switched off. Enable IPMI in the BMC's settings",
        )
    return port


# --- sensors -----------------------------------------------------------------------------------------------------


async def own_chassis(http: RedfishHttp, system: parse.System) -> Json:
    """Return the system's first chassis, or {}."""
    return await resource(http, next(iter(await _chassis(http, system)), ""))


async def sensors(
    http: RedfishHttp, system: parse.System, drives_within: float, on_chassis: Callable[[Json], None] = lambda _: None
) -> tuple[SensorReading, ...]:
    """Return the readings of the system's chassis, from Thermal and Power, or from the newer subsystems and Sensors.
    Then read drives, until `drives_within` seconds have passed since the call. `on_chassis` gets `own_chassis`."""
    deadline = asyncio.get_running_loop().time() + drives_within
    found: list[SensorReading] = []
    paths = list(await _chassis(http, system))
    further = await _further_chassis(http, system)
    paths += [path for path in further if path not in paths]
    for path in paths:
        chassis = further.get(path) or await resource(http, path)
        if path == paths[0]:
            on_chassis(chassis)
        thermal = await resource(http, parse.link(chassis, "Thermal"))
        power = await resource(http, parse.link(chassis, "Power"))
        before = len(found)
        found += parse.thermal(thermal)
        found += parse.power_supplies(power)
        if len(found) == before:
            found += await _subsystems(http, chassis)
        elif not any(reading.kind == "power supply" for reading in found[before:]):
            found += await _power_supplies(http, chassis)
        found += parse.redundancies(thermal, "Redundancy", "fan redundancy")
        found += parse.redundancies(power, "Redundancy", "power redundancy")
        enclosure = parse.link(chassis, "Links", "ContainedBy")
        if path == paths[-1] and not found and enclosure and len(paths) < 2 * CHASSIS_LIMIT and enclosure not in paths:
            paths.append(enclosure)  # a blade without sensors of its own
    found += await storage(http, system, deadline)
    if system.health in ("warning", "critical"):  # it also covers memory, which has no sensor here
        found.append(SensorReading("System health", SUMMARY, None, "", system.health))
    return told_apart([*found, *(unreadable(path, why) for path, why in http.unread.items())])


async def _subsystems(http: RedfishHttp, chassis: Json) -> list[SensorReading]:
    found = await _each(http, parse.link(chassis, "Sensors"), parse.sensor)
    thermal = await resource(http, parse.link(chassis, "ThermalSubsystem"))
    if not any(reading.kind == "fan" for reading in found):
        found += await _each(http, parse.link(thermal, "Fans"), parse.fan)
    found += parse.redundancies(thermal, "FanRedundancy", "fan redundancy")
    return found + await _power_supplies(http, chassis)


async def _power_supplies(http: RedfishHttp, chassis: Json) -> list[SensorReading]:
    power = await resource(http, parse.link(chassis, "PowerSubsystem"))
    found = []
    for _, body in await whole_members(http, parse.link(power, "PowerSupplies"), SUPPLIES_LIMIT):
        reading = parse.power_supply(body, await resource(http, parse.link(body, "Metrics"))) if body else None
        if reading is not None:
            found.append(reading)
    return [*found, *parse.redundancies(power, "PowerSupplyRedundancy", "power redundancy")]


async def _each(http: RedfishHttp, path: str, read: Callable[[Json], SensorReading | None]) -> list[SensorReading]:
    readings = [read(body) for _, body in await whole_members(http, path) if body]
    return [reading for reading in readings if reading is not None]


async def _further_chassis(http: RedfishHttp, system: parse.System) -> dict[str, Json]:
    """Return the chassis that name this system, or no system if the service has only one. OpenBMC lists the sensors of
    boards and power supplies there, but links the system only to one chassis."""
    if not system.chassis:
        return {}
    systems = await members(http, parse.link(http.root, "Systems") or SYSTEMS, 2)
    found = {}
    for path, body in await whole_members(http, parse.link(http.root, "Chassis"), FURTHER_LIMIT):
        of = parse.links(parse.part(body, "Links"), "ComputerSystems")
        if path and (of == (system.path,) or (not of and len(systems) == 1)):
            found[path] = body
    return found


async def _chassis(http: RedfishHttp, system: parse.System) -> tuple[str, ...]:
    """Return the system's own chassis, or all of the service's if the system names none."""
    if system.chassis:
        return system.chassis[:CHASSIS_LIMIT]
    found = [parse.link(member) for member in await members(http, parse.link(http.root, "Chassis"), CHASSIS_LIMIT)]
    return tuple(path for path in found if path)


# --- inventory ---------------------------------------------------------------------------------------------------


async def inventory(http: RedfishHttp, system: parse.System) -> tuple[FruField, ...]:
    """Return system, chassis and managers, and the system's processors, memory and network interfaces."""
    body = (await http.get(system.path)).body
    found = list(parse.fru("System", "System", body))
    for path in await _chassis(http, system):
        chassis = await resource(http, path)
        found += parse.fru("Chassis", _area("Chassis", chassis), chassis)
    for path in system.managers[:CHASSIS_LIMIT]:
        manager = await resource(http, path)
        found += parse.fru("Manager", _area("Manager", manager), manager)
    for kind, name in (("Processor", "Processors"), ("Memory", "Memory"), ("NIC", "EthernetInterfaces")):
        for _, part in await whole_members(http, parse.link(body, name), 64):
            found += parse.fru(kind, _area(kind, part), part)
    return (*found, *(FruField(path, "unreadable", why) for path, why in http.unread.items()))


def _area(kind: str, body: Json) -> str:
    name = parse.text(body, "Id", limit=40)
    return kind if not name or name == kind else f"{kind} {name}"
