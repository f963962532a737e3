"""Ask smartctl for the health of a node's disks. Only what the standards define is read, and no vendor's own attribute.

Sources: smartctl(8) of smartmontools 7.0 to 7.5; NVM Express Base Specification, "SMART / Health Information"; SCSI
Primary Commands, additional sense codes; ATA Command Set, "Device Statistics".
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final

import msgspec

from plasmatui.model.command import CommandError, Completed
from plasmatui.model.disk_health import DiskCondition, DiskHealth
from plasmatui.nix.raid_status import NOT_INSTALLED
from plasmatui.remote.facts import sudo_for_reading
from plasmatui.remote.isolated_queries import TIMEOUT, output_of, why_failed
from plasmatui.text import clean_line

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

PROBE_ARGV: Final = ("sh", "-c", "command -v smartctl && id -u")
"""Shows whether smartctl can be used. It touches no disk."""

SCAN_ARGV: Final = ("smartctl", "--json", "--scan")
"""Unlike `--scan-open`, it opens no disk, so it neither wakes one nor waits for one."""

NIXOS_LINE: Final = "environment.systemPackages = [ pkgs.smartmontools ];"

MAX_DISKS: Final = 256
MAX_OUTPUT: Final = 1 << 20
AT_ONCE: Final = 3
"""Disks of one node that are read at once. A connection has eight channels, and the node's other readings need some."""

WORN: Final = 90
"""Percent of wear from which a disk gets a warning."""

PENDING: Final = "pending sectors"
UNCORRECTABLE: Final = "uncorrectable sectors"
UNCORRECTED: Final = "uncorrectable errors"
REALLOCATED: Final = "reallocated sectors"
MANY_PENDING: Final = 100
"""This many sectors that cannot be read are a warning even if their number does not grow."""

_NVME_TEMPERATURE: Final = 0x02
_NVME_RELIABILITY: Final = 0x04
_NVME_WARNINGS: Final = {
    0x01: "its spare capacity is nearly used up",
    _NVME_RELIABILITY: "its reliability is degraded",
    0x08: "it has become read-only",
    0x10: "the backup of its volatile memory has failed",
    0x20: "its persistent memory is unreliable",
}
_SCSI_TEMPERATURE: Final = frozenset((0x0B, qualifier) for qualifier in (0x01, 0x0A, 0x0B, 0x0C, 0x0D))
_ATA_TEMPERATURE: Final = frozenset((190, 194))
_ATA_COUNTS: Final = {
    5: ("Reallocated_Sector", REALLOCATED),
    187: ("Uncorrect", UNCORRECTED),
    197: ("Pending_Sector", PENDING),
    198: ("Uncorrect", UNCORRECTABLE),
}
"""The ATA attributes that count damage, by number. A vendor may use these numbers otherwise. smartctl's drive database
then gives the attribute another name."""

_TEMPERATURE: Final = "its temperature is out of range"
_ASLEEP: Final = re.compile(r"Device is in .{1,40} mode")
_NEEDS_DISK_NUMBER: Final = re.compile(r"requires option '-d ")
_VIRTUAL: Final = re.compile(r"QEMU|VBOX|VMware|Virtual|PersistentDisk", re.IGNORECASE)
_PATH: Final = re.compile(r"/dev/[\w/.:-]{1,100}", re.ASCII)
_TYPE: Final = re.compile(r"\w[\w+,/]{0,40}", re.ASCII)


@dataclass(frozen=True)
class Device:
    """A disk as smartctl addresses it. `kind`: its option `-d`; "" lets smartctl find out."""

    path: str
    kind: str = ""

    @property
    def is_behind_controller(self) -> bool:
        return "," in self.kind

    @property
    def name(self) -> str:
        name = self.path.removeprefix("/dev/")
        return f"{name} {self.kind}" if self.is_behind_controller else name

    @property
    def argv(self) -> tuple[str, ...]:
        """The command that reads the disk's health. The error log is asked for the counters of SAS disks, and the log
        `ssd` for wear."""
        kind = ("-d", self.kind) if self.kind else ()
        return ("smartctl", "--json", "-n", "standby", "-i", "-H", "-A", "-l", "error", "-l", "ssd", *kind, self.path)


class Answer(Enum):
    """How a disk has answered."""

    STATUS = auto()
    ASLEEP = auto()
    NO_STATUS = auto()
    NONE = auto()


@dataclass(frozen=True)
class Report:
    """One disk's answer.

    Attributes:
        counts: its counters of damaged sectors, by their names in words.
        is_only_worn_out: it calls itself failed for no other reason than that its rated endurance is used up.
        hides_disks: it is the volume of a controller whose disks smartctl does not find by itself.
    """

    answer: Answer
    health: DiskHealth
    counts: dict[str, int] = field(default_factory=dict)
    is_only_worn_out: bool = False
    hides_disks: bool = False


def why_unusable(probe: Completed) -> str | None:
    """Return why smartctl cannot be used, from the result of `PROBE_ARGV`. None if it can."""
    lines = output_of(probe).split()
    if probe.status != 0 or len(lines) < 2:
        return f"it has no smartctl; on NixOS, add `{NIXOS_LINE}` to its configuration"
    if lines[-1] != "0":
        return "smartctl needs root; give the node's login sudo without a password"
    return None


def parse_scan(output: bytes) -> list[Device] | None:
    """Return the disks from the output of `SCAN_ARGV`, or None if it is not understood."""
    body = _decode(output)
    if not body:
        return None
    devices = []
    for each in _items(body, "devices")[:MAX_DISKS]:
        path = _text(each, "name")
        kind = _text(each, "type")
        if _PATH.fullmatch(path) and _TYPE.fullmatch(kind):
            # The scan calls a SATA disk "scsi", too. With that type, smartctl would not see its SMART.
            devices.append(Device(path, "" if kind == "scsi" else kind))
    return devices


async def ask_disks(host: Host, devices: Sequence[Device]) -> list[Report]:
    """Ask each disk by itself, so that one which hangs costs only its own answer. Raises `CommandError`."""
    turns = asyncio.Semaphore(AT_ONCE)

    async def ask(device: Device) -> Completed | None:
        async with turns:
            try:
                return await host.run(device.argv, limit=TIMEOUT, sudo=sudo_for_reading(host), most=MAX_OUTPUT)
            except CommandError as error:
                if error.id != "ssh-timeout":
                    raise
                return None

    results = await asyncio.gather(*map(ask, devices), return_exceptions=True)
    reports = []
    for device, result in zip(devices, results, strict=True):
        if isinstance(result, BaseException):
            raise result
        reports.append(report_of(device, result))
    return reports


def report_of(device: Device, done: Completed | None) -> Report:
    """Read the result of `Device.argv`; None if it has hung. The exit status is of no use, since it also stands for
    old entries of a log, and for a command that the disk lacks."""
    if done is None:
        return _unknown(device, Answer.NONE, why_failed("smartctl", done))
    if done.status == NOT_INSTALLED:
        return _unknown(device, Answer.NO_STATUS, "smartctl is not installed")
    body = _decode(done.out)
    messages = [_text(each, "string") for each in _items(body, "smartctl", "messages")]
    if any(map(_ASLEEP.match, messages)):
        return _unknown(device, Answer.ASLEEP, "it sleeps")
    model = _text(body, "model_name") or _text(body, "scsi_model_name")
    serial = _text(body, "serial_number")
    failures, remarks = _verdict(body)
    if not failures and not remarks and _at(body, "smart_status", "passed") is not True:
        reason = messages[-1] if messages else "it reports no SMART status"
        health = DiskHealth(device.name, DiskCondition.UNKNOWN, model, serial, (reason,))
        return Report(Answer.NO_STATUS, health, hides_disks=any(map(_NEEDS_DISK_NUMBER.search, messages)))
    wear = _wear(body)
    counts = dict(_counts(body))
    warnings = []
    if wear is not None and wear >= WORN:
        warnings.append("it is near the end of its rated endurance")
    if counts.get(PENDING, 0) >= MANY_PENDING:
        warnings.append(f"it has {counts[PENDING]} {PENDING}")
    condition = DiskCondition.OK
    if failures:
        condition = DiskCondition.FAILING
    elif warnings:
        condition = DiskCondition.WARNING
    health = DiskHealth(device.name, condition, model, serial, (*failures, *warnings, *remarks), wear)
    # Some drives, such as Samsung's, set this warning at 100 % wear, and then work for years.
    is_only_worn_out = failures == [_NVME_WARNINGS[_NVME_RELIABILITY]] and wear is not None and wear >= 100
    return Report(Answer.STATUS, health, counts, is_only_worn_out=is_only_worn_out)


def why_unreadable(reports: Sequence[Report]) -> str | None:
    """Return why a node's real disks report no status, or None.

    Beside a disk that does, one without a status is usually a controller's volume, a card reader or a BMC's drive.
    """
    silent = [each for each in reports if each.answer is Answer.NO_STATUS and not _VIRTUAL.search(each.health.model)]
    if any(each.answer in (Answer.STATUS, Answer.ASLEEP) for each in reports):
        silent = [each for each in silent if each.hides_disks]
    if not silent:
        return None
    first = max(silent, key=lambda each: each.hides_disks)
    if first.hides_disks:
        return f"smartctl does not find the disks behind the RAID controller of {first.health.device}"
    return f"no disk tells its SMART status ({first.health.device}: {first.health.reasons[0]})"


def _unknown(device: Device, answer: Answer, reason: str) -> Report:
    return Report(answer, DiskHealth(device.name, reasons=(reason,)))


def _verdict(body: object) -> tuple[list[str], list[str]]:
    """Return why the disk must be replaced, and what else has made smartctl call it failed."""
    bits = _number(body, "nvme_smart_health_information_log", "critical_warning")
    bits = bits or _number(body, "smart_status", "nvme", "value")
    if bits:
        failures = [text for bit, text in _NVME_WARNINGS.items() if bits & bit]
        if not failures and bits != _NVME_TEMPERATURE:
            failures.append(f"it has the critical warning {bits:#04x}")
        return failures, [_TEMPERATURE] if bits & _NVME_TEMPERATURE else []
    if _at(body, "smart_status", "passed") is not False:
        return [], []
    sense = (_number(body, "smart_status", "scsi", "asc"), _number(body, "smart_status", "scsi", "ascq"))
    failed = [each for each in _items(body, "ata_smart_attributes", "table") if _text(each, "when_failed") == "now"]
    is_only_hot = bool(failed) and all(_number(each, "id") in _ATA_TEMPERATURE for each in failed)
    if sense in _SCSI_TEMPERATURE or is_only_hot:
        return [], [_TEMPERATURE]
    detail = _text(body, "smart_status", "scsi", "ie_string") or ", ".join(_text(each, "name") for each in failed[:4])
    if detail:
        return [f"its SMART status is FAILED: {detail}"], []
    return ["its SMART status is FAILED"], []


def _wear(body: object) -> int | None:
    found = [
        _number(body, "nvme_smart_health_information_log", "percentage_used"),
        _number(body, "scsi_percentage_used_endurance_indicator"),
    ]
    for page in _items(body, "ata_device_statistics", "pages"):
        for entry in _items(page, "table"):
            if (_number(page, "number"), _number(entry, "offset")) == (7, 8):  # "Percentage Used Endurance Indicator"
                found.append(_number(entry, "value"))
    found.append(_number(body, "endurance_used", "current_percent"))  # since smartmontools 7.5
    return next((each for each in found if each is not None), None)


def _counts(body: object) -> Iterator[tuple[str, int]]:
    is_ssd = _number(body, "rotation_rate") == 0  # it retires blocks as part of its normal wear
    for attribute in _items(body, "ata_smart_attributes", "table"):
        word, meaning = _ATA_COUNTS.get(_number(attribute, "id") or 0, ("", ""))
        count = _number(attribute, "raw", "value")
        if meaning == REALLOCATED and is_ssd:
            continue
        if meaning and word in _text(attribute, "name") and count is not None:
            yield meaning, count
    if (count := _number(body, "nvme_smart_health_information_log", "media_errors")) is not None:
        yield UNCORRECTED, count
    if (count := _number(body, "scsi_pending_defects", "count")) is not None:
        yield PENDING, count
    if (count := _number(body, "scsi_grown_defect_list")) is not None and not is_ssd:
        yield REALLOCATED, count
    log = _at(body, "scsi_error_counter_log")
    if log is not None:
        ways = ("read", "write", "verify")
        yield UNCORRECTED, sum(_number(log, way, "total_uncorrected_errors") or 0 for way in ways)


def _decode(output: bytes) -> dict[str, Any]:
    with contextlib.suppress(msgspec.DecodeError, RecursionError):
        # A disk's firmware chooses the bytes of its model and serial number.
        return msgspec.json.decode(output.decode(errors="replace"), type=dict[str, Any])
    return {}


def _at(value: object, *keys: str) -> object:
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def _items(value: object, *keys: str) -> list[object]:
    found = _at(value, *keys)
    return found if isinstance(found, list) else []


def _text(value: object, *keys: str) -> str:
    found = _at(value, *keys)
    return clean_line(found.strip(), 120) if isinstance(found, str) else ""


def _number(value: object, *keys: str) -> int | None:
    found = _at(value, *keys)
    return found if type(found) is int and 0 <= found < 1 << 60 else None
