"""Reads and changes BIOS settings, and reads firmware versions (DSP0268: Bios, SecureBoot, SoftwareInventory)."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from plasmatui.bmc.controller import BmcError
from plasmatui.bmc.redfish import parse, resources
from plasmatui.bmc.redfish.http import Answer, RedfishHttp, RefusedError
from plasmatui.bmc.redfish.parse import Json
from plasmatui.bmc.redfish.patching import patch
from plasmatui.bmc.redfish.tasks import TASK_LIMIT
from plasmatui.model.bios import SECURE_BOOT, Bios
from plasmatui.model.quirks import DELL_JOB_EXISTS
from plasmatui.text import clean_line

MOST_SETTINGS: Final = 5000
_SECRET: Final = re.compile("passw|passphrase|secret|pwd", re.I)
_NOT_RUNNING: Final = re.compile("(?:Previous|Available)-")
_VARYING: Final = re.compile(r"^(?:Installed|Current)-.*?__|-serial-\w+")
"""Parts of ids that differ between equal machines: an iDRAC's version (`Installed-159-1.8.2__BIOS.Setup.1-1`), a
CIMC's serial number of a disk."""
_STATES: Final = {True: "Enabled", False: "Disabled"}


async def read(http: RedfishHttp, system: parse.System, *, versions: bool) -> Bios:
    """Return the BIOS settings and versions that the BMC reports. `versions`: also the firmware inventory, which may
    take a hundred requests."""
    body = (await http.get(system.path)).body
    path = parse.link(body, "Bios")
    bios = await resources.resource(http, path)
    if path and not bios:
        http.unread.setdefault(path, f"GET {clean_line(path, 120)}: the BMC lists it, but does not return it")
    settings = _settings(bios)
    later = _settings(await resources.resource(http, _settings_path(bios) or _unlinked(path)))
    http.unread.pop(_unlinked(path), None)
    secure = await resources.resource(http, parse.link(body, "SecureBoot"))
    enable = secure.get("SecureBootEnable")
    if SECURE_BOOT not in settings and isinstance(enable, bool):
        settings[SECURE_BOOT] = parse.text(secure, "SecureBootCurrentBoot") or _STATES[enable]
        later[SECURE_BOOT] = _STATES[enable]
    found = {"BIOS": parse.text(body, "BiosVersion")}
    for path in system.managers[:1]:
        found["BMC"] = parse.text(await resources.resource(http, path), "FirmwareVersion")
    found = (await _versions(http) if versions else {}) | {name: text for name, text in found.items() if text}
    return Bios(
        model=f"{system.maker} {system.model}".strip(),
        settings=settings,
        pending={name: value for name, value in later.items() if settings.get(name, value) != value},
        versions=found,
        uefi={"UEFI": True, "Legacy": False}.get(parse.text(system.boot, "BootSourceOverrideMode")),
        cores=int(parse.number(body, "ProcessorSummary", "CoreCount") or await _cores(http, body)) or None,
        memory_gib=parse.number(body, "MemorySummary", "TotalSystemMemoryGiB") or None,
        unread=tuple(http.unread.values()),
    )


def _settings_path(bios: Json) -> str:
    return parse.link(bios, "@Redfish.Settings", "SettingsObject")


def _unlinked(bios: str) -> str:
    """Return where AMI's firmware has its settings resource. Gigabyte's does not link to it."""
    return bios and f"{bios.rstrip('/')}/SD"


def _settings(body: Json) -> dict[str, str]:
    attributes = parse.part(body, "Attributes")
    found = {}
    for name, value in list(attributes.items())[:MOST_SETTINGS]:
        if isinstance(value, str | int | float) and not _SECRET.search(name):
            text = str(value).lower() if isinstance(value, bool) else parse.text(attributes, name, limit=200)
            found[clean_line(name, 120)] = text
    return found


async def _cores(http: RedfishHttp, system: Json) -> float:
    members = await resources.whole_members(http, parse.link(system, "Processors"), 32)
    cpus = (body for _, body in members if parse.text(body, "ProcessorType") in ("", "CPU"))
    return sum(parse.number(body, "TotalCores") or 0 for body in cpus)


async def _versions(http: RedfishHttp) -> dict[str, str]:
    service = await resources.resource(http, parse.link(http.root, "UpdateService") or "/redfish/v1/UpdateService")
    found: dict[str, str] = {}
    for _, body in await resources.whole_members(http, parse.link(service, "FirmwareInventory")):
        id_, version = parse.text(body, "Id", limit=160), parse.text(body, "Version")
        if version and not _NOT_RUNNING.match(id_):
            name = parse.text(body, "Name") if id_.isdigit() or not id_ else _VARYING.sub("", id_)
            names = (f"{name} ({number})" if number > 1 else name for number in range(1, len(found) + 2))
            found[next(each for each in names if each not in found)] = version
    return found


async def change(http: RedfishHttp, system: parse.System, wanted: Mapping[str, str]) -> None:
    """Store settings for the next boot.

    Raises:
        BmcError: "rejected": a setting does not exist or has another type, and nothing was sent; or the BMC refuses.
    """
    body = (await http.get(system.path)).body
    path = parse.link(body, "Bios")
    bios = (await http.get(path)).body if path else {}
    attributes, secure = parse.part(bios, "Attributes"), parse.link(body, "SecureBoot")
    own = SECURE_BOOT in wanted and SECURE_BOOT not in attributes and secure
    values = {
        name: _typed(http, name, text, attributes.get(name))
        for name, text in wanted.items()
        if not (own and name == SECURE_BOOT)
    }
    enable = _typed(http, SECURE_BOOT, wanted[SECURE_BOOT], True) if own else None
    if values:
        request: dict[str, object] = {"Attributes": values}
        if "OnReset" in parse.strings(parse.part(bios, "@Redfish.Settings"), "SupportedApplyTimes"):
            request["@Redfish.SettingsApplyTime"] = {"ApplyTime": "OnReset"}  # without it an iDRAC makes no job
        linked = _settings_path(bios)
        if linked and "dell" in f"{system.maker} {parse.text(http.root, 'Vendor')}".lower():
            changes = any(attributes[name] != value for name, value in values.items())
            await _change_by_job(http, system, linked, request, needs_job=changes)
        else:
            await _patch_first(http, (linked, path) if linked else (path, _unlinked(path)), request)
    if own:
        await _patch_first(http, (secure,), {"SecureBootEnable": enable})


async def _patch_first(http: RedfishHttp, paths: tuple[str, ...], request: Mapping[str, object]) -> Answer:
    """Change the first resource that takes changes. Its task may be a job that ends only at the next boot."""
    first: BmcError | None = None
    for path in paths:
        try:
            return await patch(http, path, request, wait=TASK_LIMIT)
        except BmcError as error:
            if error.id != "unsupported":
                raise
            first = first or error
    assert first is not None
    raise first


async def _change_by_job(
    http: RedfishHttp, system: parse.System, settings: str, request: Mapping[str, object], *, needs_job: bool
) -> None:
    """Change the settings of an iDRAC. It applies pending values only by a job. New iDRACs create the job when an apply
    time is given, old ones must be asked to."""
    try:
        answer = await _patch_first(http, (settings,), request)
        if needs_job and not (answer.status == 202 and answer.header("location")):
            await _create_job(http, system, settings)
    except RefusedError as error:
        if not error.has(DELL_JOB_EXISTS):
            raise
        pending = parse.part(await resources.resource(http, settings), "Attributes")
        if not parse.part(request, "Attributes").items() <= pending.items():
            cure = "boot the machine, or delete the job in the iDRAC's job queue"
            raise BmcError("rejected", f"{http.where}: a job with other BIOS settings is scheduled; {cure}") from error


async def _create_job(http: RedfishHttp, system: parse.System, settings: str) -> None:
    unapplied = "the settings are pending, but no job will apply them"
    manager = next(iter(system.managers), "/redfish/v1/Managers/iDRAC.Embedded.1").rstrip("/")
    for jobs in (f"{manager}/Jobs", f"{manager}/Oem/Dell/Jobs"):  # iDRAC 10 has only the second
        try:
            answer = await http.call("POST", jobs, {"TargetSettingsURI": settings})
        except RefusedError as error:
            if error.temporary or error.has(DELL_JOB_EXISTS):
                raise
            if error.id != "unsupported":
                raise BmcError("rejected", f"{error.message}; {unapplied}") from error
        else:
            job = await resources.resource(http, parse.local(answer.header("location")))
            if parse.text(job, "JobState") != "Failed":
                return
            raise BmcError("rejected", f"{http.where}: its job failed: {parse.text(job, 'Message')}; {unapplied}")
    raise BmcError("rejected", f"{http.where}: it has no job queue; {unapplied}")


def _typed(http: RedfishHttp, name: str, text: str, now: object) -> object:
    """Return a value with the JSON type that the setting has."""
    if isinstance(now, str):
        return text
    word, expected = text.lower(), "true or false" if isinstance(now, bool) else "a whole number"
    if isinstance(now, bool) and word in ("true", "false", "enabled", "disabled"):
        return word in ("true", "enabled")
    if type(now) is int and re.fullmatch("-?[0-9]{1,18}", text):
        return int(text)
    problem = "it has no such setting" if now is None else f"found {clean_line(text, 60)!r}, expected {expected}"
    raise BmcError("rejected", f"{http.where}: {clean_line(name, 120)}: {problem}")
