"""Find failed disks and arrays in the status of md, ZFS and btrfs.

Formats: md(4), mdadm(8); zpool-status(8) of OpenZFS 2.1 to 2.3; btrfs-device(8), btrfs-filesystem(8).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from plasmatui.model.command import Completed
from plasmatui.model.health import MIRROR_DEGRADED
from plasmatui.model.parts import Part, PartFault, PartKind, Reading
from plasmatui.text import clean_line

MD: Final = "md"
ZFS: Final = "zfs"
BTRFS: Final = "btrfs"

MD_ARGV: Final = ("sh", "-c", "! test -e /proc/mdstat || cat /proc/mdstat")
ZFS_ARGV: Final = ("env", "LC_ALL=C", "zpool", "status", "-xP")
POOLS_ARGV: Final = ("env", "LC_ALL=C", "zpool", "list", "-H", "-o", "name")
LINKS_ARGV: Final = ("find", "/dev/disk/by-id", "/dev/disk/by-partlabel", "-type", "l", "-printf", r"%p\t%l\n")

NOT_INSTALLED: Final = 127
NO_ZFS: Final = re.compile(rb"ZFS modules (?:are not|cannot be auto-) ?loaded|/dev/zfs and /proc/self/mounts are req")

_ARRAY: Final = re.compile(r"^(md\w+) : (active|inactive|broken)(?: \([\w-]+\))?(?: (raid\d+|linear))?(.*)$")
_MEMBER: Final = re.compile(r" ([\w/-]+)\[\d+\]((?:\([A-Z]\))*)")
_COUNT: Final = re.compile(r"\[(\d{1,4})/(\d{1,4})\] \[[U_]+\]")
_CONTAINER: Final = re.compile(r"super external:(?:imsm|ddf)")
_REBUILT: Final = re.compile(r"(?:recovery|resync|reshape) *= *([\d.]+%)")
_POOL: Final = re.compile(r"^ *pool: (\S+)$")
_POOL_NAME: Final = re.compile(r"[A-Za-z][\w.:-]*", re.ASCII)
_POOL_STOPPED: Final = re.compile(r"^ *state: (FAULTED|UNAVAIL|SUSPENDED)$")
_DATA_ERRORS: Final = re.compile(r"^errors: (?!No known data errors)(\d* ?data errors|Permanent errors)")
_VDEV: Final = re.compile(r"^\t *(\S+) +([A-Z]+)\b(?: +(\d\S*) +(\d\S*) +(\d\S*))?(?: +was (\S+))?")
_GROUP: Final = re.compile(r"(?:NAME|mirror|raidz\d|draid\S*|spare|replacing|logs|cache|spares)(?:-\d+)?")
_VDEV_LEVELS: Final = {"ONLINE": 1, "DEGRADED": 2, "OFFLINE": 3, "FAULTED": 3, "UNAVAIL": 3, "REMOVED": 3}
_UUID: Final = re.compile(r"uuid: (\S+)")
_TOTAL: Final = re.compile(r"Total devices (\d{1,5})")
_DEVICE: Final = re.compile(r"^[ \t]*devid +(\d+) .*?path +(.*)$", re.MULTILINE)
_ERRORS: Final = re.compile(r"^\[(\S+)\]\.\w+_errs +(\d{1,18})$", re.MULTILINE)
_LINK: Final = re.compile(r"^(/dev/disk/\S+)\t\S*/([\w-]+)$", re.MULTILINE)
_WITH_SERIAL: Final = re.compile(r"/dev/disk/by-id/(?!dm-|md-|lvm-|wwn-|nvme-eui|nvme-nvme)\S+")
_SERIAL: Final = re.compile(r"(?:_|/virtio-)([^_]{4,}?)(?:_\d)?(?:-\d:\d)?(?:-part\d+)?$")
_PARTITION: Final = re.compile(r"(nvme\d+n\d+|mmcblk\d+)p\d+|([shv]d[a-z]+)\d+")

_MAY_LOSE: Final = {"raid4": 1, "raid5": 1, "raid6": 2, "raid10": 1}
"""Disks that an md array can lose, whichever they are."""

_STOPPED: Final = 1000
"""The level of an array that does not work at all. Otherwise it is the number of disks that it lacks."""


class DiskNames:
    """The lasting names of a node's disks, from the output of `LINKS_ARGV`."""

    def __init__(self, output: str) -> None:
        self._targets = dict(sorted(_LINK.findall(output), reverse=True))
        self._ids = {device: path for path, device in self._targets.items() if _WITH_SERIAL.fullmatch(path)}

    def _disk(self, device: str) -> str:
        name = self._targets.get(device) or device.rpartition("/")[2]
        partition = _PARTITION.fullmatch(name)
        return (partition[1] or partition[2]) if partition else name

    def _id(self, device: str) -> str:
        return device if _WITH_SERIAL.fullmatch(device) else self._ids.get(self._disk(device), "")

    @property
    def lasting(self) -> frozenset[str]:
        """The names that have a serial number. They change when a disk comes or goes."""
        return frozenset(self._ids.values())

    def lacks(self, disk: str) -> bool:
        """Whether a disk is known not to be there. Only names below /dev/disk/by-id can show that."""
        return disk.startswith("/dev/disk/by-id/") and disk not in self._targets

    def describe(self, device: str) -> str:
        """Return a name such as `sdb2 (/dev/disk/by-id/ata-...)`. The serial number in it helps to find the disk."""
        link = self._id(device)
        return f"{device} ({link})" if link not in ("", device) else device

    def part(self, name: str, device: str, *, group: str = "", level: int = 1) -> Part:
        serial = _SERIAL.search(self._id(device))
        return Part(
            clean_line(name, 200),
            PartKind.DISK,
            level,
            label=clean_line(self._disk(device), 80),
            serial=clean_line(serial[1], 80) if serial else "",
            group=group,
        )

    def array(self, device: str) -> str:
        """Return the name of an md array. Its number may change at each boot."""
        for path, target in self._targets.items():
            if target == device and "/md-name-" in path:
                return clean_line(path.partition("/md-name-")[2], 80)
        return clean_line(device, 80)


def _fault(part: Part, text: str) -> PartFault:
    return PartFault(MIRROR_DEGRADED, part, clean_line(text, 400))


def _disk_fault(part: Part, device: str, names: DiskNames, problem: str) -> PartFault:
    return _fault(replace(part, detail=clean_line(f"{device} {problem}", 400)), f"{names.describe(device)} {problem}")


def parse_md(output: str, names: DiskNames) -> Reading:
    """Read the output of `MD_ARGV`."""
    lines = output.splitlines()
    faults: list[PartFault] = []
    well = set()
    for number, line in enumerate(lines):
        array = _ARRAY.match(line)
        if array is None:
            continue
        name = names.array(array[1])
        details = " ".join(lines[number + 1 : number + 4]).partition(" : ")[0]
        for member, marks in _MEMBER.findall(array[4]):
            if "(F)" in marks:
                part = names.part(member, member, group=name)
                faults.append(_disk_fault(part, member, names, f"failed in {array[1]}"))
            else:
                well.add(member)
        fault = _array_fault(array, details, names)
        if fault is None:
            well.add(name)
        else:
            faults.append(fault)
    return Reading(MD, tuple(faults), frozenset(well))


def parse_arrays(output: str, names: DiskNames) -> dict[str, tuple[str, ...]]:
    """Return the members of each md array, from the output of `MD_ARGV`."""
    arrays = filter(None, map(_ARRAY.match, output.splitlines()))
    return {names.array(each[1]): tuple(sorted(name for name, _ in _MEMBER.findall(each[4]))) for each in arrays}


@dataclass(frozen=True)
class Remainder:
    """An md array without one of its members. `survives`: its other members have all of its data."""

    name: str
    survives: bool


def md_without(output: str, member: str) -> Remainder | None:
    """Return what is left of the array that has this member, from the output of `MD_ARGV`. None if there is none."""
    lines = output.splitlines()
    for number, line in enumerate(lines):
        array = _ARRAY.match(line)
        marks = dict(_MEMBER.findall(array[4])).get(member) if array else None
        if array is None or marks is None:
            continue
        count = _COUNT.search(" ".join(lines[number + 1 : number + 2]))
        if count is None:
            return Remainder(array[1], survives=False)
        total = int(count[1])
        left = int(count[2])
        if "(F)" not in marks and "(S)" not in marks:
            left -= 1
        may_lose = total - 1 if array[3] == "raid1" else _MAY_LOSE.get(array[3], 0)
        return Remainder(array[1], survives=total - left <= may_lose)
    return None


def _array_fault(array: re.Match[str], details: str, names: DiskNames) -> PartFault | None:
    device, state, level, members = array.groups()
    if _CONTAINER.search(details):  # it only holds the metadata of other arrays, and is always inactive
        return None
    left = ", ".join(names.describe(name) for name, marks in _MEMBER.findall(members) if "(F)" not in marks)
    count = _COUNT.search(details)
    if state != "active":
        lacking = _STOPPED
        text = f"{device} is {state}; what is left is {left or 'unknown'}"
    elif count is not None and int(count[2]) < int(count[1]):
        lacking = int(count[1]) - int(count[2])
        rebuilt = _REBUILT.search(details)
        text = f"{device} ({level or 'md'}) has {count[2]} of {count[1]} disks"
        text += f" and is being rebuilt, {rebuilt[1]}" if rebuilt else f"; what is left is {left or 'unknown'}"
    else:
        return None
    return _fault(Part(names.array(device), PartKind.ARRAY, lacking, label=device[:80]), text)


def parse_pools(done: Completed | None) -> frozenset[str] | None:
    """Return the imported pools from the result of `POOLS_ARGV`, or None if it does not tell."""
    if done is None:
        return None
    if done.status == NOT_INSTALLED or NO_ZFS.search(done.err):
        return frozenset()
    if done.status != 0:
        return None
    lines = [line for line in done.out.decode(errors="replace").splitlines() if line != "no pools available"]
    names = [line.partition("\t")[0] for line in lines]
    if not all(map(_POOL_NAME.fullmatch, names)):
        return None
    return frozenset(name[:80] for name in names)


def parse_zfs(output: str, names: DiskNames) -> Reading:
    """Read the output of `ZFS_ARGV`, which lists only the pools that have a fault."""
    if not output.strip():
        return Reading(ZFS, problem="zpool printed nothing")
    return Reading(ZFS, tuple(_zfs_faults(output, names)), only_faults="no pools available" not in output)


def _zfs_faults(output: str, names: DiskNames) -> Iterator[PartFault]:
    pool = ""
    for line in output.splitlines():
        if found := _POOL.match(line):
            pool = clean_line(found[1], 80)
        elif found := _POOL_STOPPED.match(line):
            yield _fault(Part(pool, PartKind.ARRAY, _STOPPED), f"the pool {pool} is {found[1]}")
        elif found := _DATA_ERRORS.match(line):
            text = f"the pool {pool} has {found[1].lower()}; `zpool status -v` names the damaged files"
            yield _fault(Part(f"{pool} data", PartKind.ARRAY, label=pool), text)
        elif found := _VDEV.match(line):
            yield from _vdev_faults(found, pool, names)


def _vdev_faults(vdev: re.Match[str], pool: str, names: DiskNames) -> Iterator[PartFault]:
    name, state, read, write, checksum, former_path = vdev.groups()
    if name == pool or _GROUP.fullmatch(name) or state not in _VDEV_LEVELS:
        return
    path = former_path or name
    part = names.part(path, path, group=pool, level=_VDEV_LEVELS[state])
    if state != "ONLINE":
        number = f"; zpool knows it as {name}" if former_path else ""
        yield _disk_fault(part, path, names, f"of the pool {pool} is {state}{number}")
    elif {read, write, checksum} - {"0", None}:  # large counts are short: 1.20K
        counts = f"{read} read, {write} write, {checksum} checksum"
        advice = "after a clean scrub, `zpool clear` resets them"
        yield _disk_fault(part, path, names, f"of the pool {pool} had errors ({counts}); {advice}")


def pool_survives(output: str, device: str) -> bool | None:
    """Whether a pool keeps its data without a device such as `sdb1`. None if `zpool status -LP` does not list it."""
    rows = [
        (len(line) - len(line.lstrip("\t ")), found) for line in output.splitlines() if (found := _VDEV.match(line))
    ]
    place = next((index for index, (_, row) in enumerate(rows) if row[1] == f"/dev/{device}"), None)
    if place is None:
        return None
    depth = rows[place][0]
    top = next((index for index in range(place, -1, -1) if rows[index][0] < depth), None)
    if top is None or (rows[place][1][3] is None):  # a spare has no counters, and holds no data
        return None
    others = []
    for index in range(top + 1, len(rows)):
        if rows[index][0] < depth:
            break
        if rows[index][0] == depth and index != place:
            others.append(rows[index][1][2])
    group = rows[top][1][1]
    if group.startswith(("mirror-", "replacing-", "spare-")):
        return "ONLINE" in others
    parity = re.match(r"(?:raidz|draid)(\d)", group)
    return parity is not None and sum(state != "ONLINE" for state in others) < int(parity[1])


def btrfs_argv(mount: str) -> tuple[str, ...]:
    return ("sh", "-c", 'btrfs filesystem show "$1" && btrfs device stats "$1"', "sh", mount)


def parse_btrfs(
    outputs: Mapping[str, str], names: DiskNames, old_errors: Mapping[str, int]
) -> tuple[Reading, dict[str, int]]:
    """Read the outputs of `btrfs_argv` by mount point. Also return the new `old_errors`.

    btrfs keeps its counters for life. On a single disk, those that stood when it was first seen are no fault.
    """
    faults = []
    well = set()
    old_errors = dict(old_errors)
    for mount, output in outputs.items():
        array = clean_line(f"btrfs {mount}", 200)
        devices = _DEVICE.findall(output)
        present = {path: number for number, path in devices if "MISSING" not in path}
        stated = _TOTAL.search(output)
        total = int(stated[1]) if stated else len(devices)
        if len(present) < total:
            faults.append(_lacking_disks(array, devices, total, names))
        else:
            well.add(array)
        counters = _ERRORS.findall(output)
        for path, number in present.items():
            count = sum(int(errors) for device, errors in counters if device == path)
            if total == 1:
                uuid = _UUID.search(output)
                key = uuid[1][:40] if uuid else array
                old_errors[key] = min(count, old_errors.get(key, count))
                count -= old_errors[key]
            part = names.part(f"{array} disk {number}", path, group=array, level=len(str(count)))
            if count:
                advice = "after a clean scrub, `btrfs device stats -z` resets them"
                if total == 1:
                    advice = "it is the only disk, so copy its data elsewhere first"
                faults.append(_disk_fault(part, path, names, f"of {array} had {count} errors; {advice}"))
            else:
                well.add(part.name)
    return Reading(BTRFS, tuple(faults), frozenset(well)), old_errors


def _lacking_disks(array: str, devices: list[tuple[str, str]], total: int, names: DiskNames) -> PartFault:
    """`devices`: number and path of each. Of a missing disk, btrfs prints the path by which it was mounted."""
    left = [path for _, path in devices if "MISSING" not in path]
    text = detail = f"{array} has {len(left)} of {total} disks"
    serials = []
    for number, path in devices:
        if path in left:
            continue
        detail += f"; disk {number} is missing"
        # Another disk may have got the kernel's name since, so only a name with a serial number is of use.
        former = _WITH_SERIAL.match(path)
        if former is None:
            text += f"; disk {number} is missing"
        else:
            text += f"; disk {number} ({former[0]}) is missing"
            serials.append(names.part(array, former[0]).serial)
    rest = f"; what is left is {', '.join(map(names.describe, left)) or 'unknown'}"
    serial = ", ".join(filter(None, serials))
    part = Part(array, PartKind.ARRAY, total - len(left), serial=serial, detail=clean_line(detail + rest, 400))
    return _fault(part, text + rest)
