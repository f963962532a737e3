"""Drives and volumes. A RAID controller hides a dead drive from Linux, so only the BMC shows it.

Schemas Storage, Drive, Volume and SimpleStorage of DMTF DSP0268, and HPE's SmartStorage.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Final

from msgspec.structs import replace

from plasmatui.bmc.controller import BmcError
from plasmatui.bmc.fleet_member import REFUSED
from plasmatui.bmc.readings import unreadable
from plasmatui.bmc.redfish import parse
from plasmatui.bmc.redfish.http import RedfishHttp
from plasmatui.bmc.redfish.parse import Json
from plasmatui.bmc.redfish.resources import MEMBER_LIMIT, resource, whole_members
from plasmatui.model.bmc import STORAGE, SensorReading

CONTROLLERS_LIMIT: Final = 32
_BAD: Final = ("warning", "critical")


async def storage(http: RedfishHttp, system: parse.System, deadline: float) -> list[SensorReading]:
    """Return the readings of drives and volumes that can be read until `deadline`, a time of the event loop. With many
    drives, the other sensors must not be lost to a timeout."""
    found: list[SensorReading] = []
    try:
        async with asyncio.timeout_at(deadline):
            async for reading in _standard(http, system):
                found.append(reading)
            if system.health in _BAD and not any(each.kind == "drive" and each.health in _BAD for each in found):
                known = {each.serial for each in found if each.serial}
                found += [each async for each in _older(http, system) if each.serial not in known]
    except TimeoutError:
        found.append(unreadable("drives", "the BMC is too slow to list all of them"))
    except BmcError as error:
        if error.id in REFUSED:
            raise
        found.append(unreadable("drives", error.message))
    return found


async def _standard(http: RedfishHttp, system: parse.System) -> AsyncIterator[SensorReading]:
    controllers = [body for _, body in await whole_members(http, system.storage, CONTROLLERS_LIMIT) if body]
    controllers.sort(key=lambda body: parse.worst_health(body) not in _BAD)
    for body in controllers:
        name = parse.text(body, "Id") or parse.text(body, "Name")
        health = parse.worst_health(body)
        if health:
            yield SensorReading(f"Storage {name}", STORAGE, None, "", health)
        is_suspect = system.health in _BAD or health in _BAD
        # Supermicro and Cisco have no rollup, so their drives must be read one by one.
        if is_suspect or not parse.text(body, "Status", "HealthRollup"):
            for path in parse.links(body, "Drives")[:MEMBER_LIMIT]:
                drive = await resource(http, path)
                if drive and not parse.is_absent(drive):
                    yield _drive(drive, name)
        if is_suspect:
            for _, volume in await whole_members(http, parse.link(body, "Volumes")):
                if volume:
                    title = f"Volume {parse.text(volume, 'Id')} of {name}"
                    yield replace(parse.reading(volume, title, "volume"), redundancy=True)


async def _older(http: RedfishHttp, system: parse.System) -> AsyncIterator[SensorReading]:
    """Yield the drives of services that have no Storage for them: iLO 4, and early versions of iLO 5 and iDRAC."""
    smart = await resource(http, system.smart_storage)
    for _, body in await whole_members(http, parse.link(smart, "Links", "ArrayControllers"), CONTROLLERS_LIMIT):
        for _, drive in await whole_members(http, parse.link(body, "Links", "PhysicalDrives")):
            if drive:
                yield _drive(drive, parse.text(body, "Id"))
    if system.storage:
        return
    for _, body in await whole_members(http, system.simple_storage, CONTROLLERS_LIMIT):
        for drive in parse.parts(body, "Devices")[:MEMBER_LIMIT]:
            if not parse.is_absent(drive):
                yield _drive(drive, parse.text(body, "Id"))


def _drive(body: Json, controller: str) -> SensorReading:
    """Name a drive by its bay. Its `Name` is mostly its model, which all drives share."""
    label = parse.text(body, "PhysicalLocation", "PartLocation", "ServiceLabel")
    bay = label or parse.text(body, "Location") or parse.text(body, "Id") or parse.text(body, "Name")
    reading = parse.reading(body, f"Drive {bay.removeprefix('Drive ')} of {controller}", "drive")
    if body.get("FailurePredicted") is True:
        health = "critical" if reading.health == "critical" else "warning"
        return replace(reading, health=health, states=(*reading.states, "failure predicted"))
    return reading
