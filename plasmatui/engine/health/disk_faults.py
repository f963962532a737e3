"""Decide from the present and earlier answers of a node's disks which of them have a fault. Pure functions."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from plasmatui.engine.health.part_faults import Counter, KnownDisk, NodeParts
from plasmatui.model.disk_health import DiskCondition, DiskHealth
from plasmatui.model.health import DISK_FAILING, DISK_WARNING
from plasmatui.model.parts import Part, PartFault, PartKind, Reading
from plasmatui.storage.disk_contents import Contents
from plasmatui.storage.smart import MAX_DISKS, Answer, Report
from plasmatui.text import clean_line

SMART: Final = "smart"
"""The name of this source."""

GROWTH_SHOWN: Final = 7 * 86400.0
"""Seconds after its last growth for which a counter is a warning."""

LOST_SECTORS: Final = 32
LOSSES: Final = 3
"""A disk keeps losing sectors if a counter has grown by that much, or that often. One damaged physical sector may count
as eight logical ones, and many disks live for years with one."""

_FINDINGS: Final = {DiskCondition.FAILING: DISK_FAILING, DiskCondition.WARNING: DISK_WARNING}


def name_of(disk: DiskHealth) -> str:
    """Return a disk's serial number, or else its device. A disk keeps its serial number when it gets another name at a
    boot."""
    return disk.serial or disk.device


def answers_of(reports: Sequence[Report]) -> dict[str, Report]:
    """Return the reports that have a status, by their disks' names. A disk with two paths answers twice, and some
    enclosures give all their disks one serial number. So the worst answer counts."""
    answers: dict[str, Report] = {}
    for report in sorted(reports, key=lambda each: tuple(DiskCondition).index(each.health.condition)):
        if report.answer is Answer.STATUS:
            answers.setdefault(name_of(report.health), report)
    return answers


def with_answers(known: Mapping[str, KnownDisk], answers: Mapping[str, Report], now: float) -> dict[str, KnownDisk]:
    """Return what is remembered of the disks after a reading. One that sleeps keeps its counters."""
    disks = {name: disk for name, disk in known.items() if name not in answers}
    for name, report in answers.items():
        before = known.get(name) or KnownDisk(first_seen=now)
        counters = {what: _counted(before.counters.get(what), count, now) for what, count in report.counts.items()}
        is_only_worn_out = report.is_only_worn_out and not any(map(_keeps_growing, counters.values()))
        disks[name] = KnownDisk(before.first_seen, counters, before.was_worn_out or is_only_worn_out, is_only_worn_out)
    return dict(list(disks.items())[-MAX_DISKS:])


def _counted(before: Counter | None, count: int, now: float) -> Counter:
    if before is None:
        return Counter(count, count)
    if count > before.last:
        return Counter(before.base, count, now, before.steps + 1)
    # A disk that has kept losing sectors does not get better by a week in which nobody reads them.
    is_over = now - before.grown >= GROWTH_SHOWN and not _keeps_growing(before)
    if count <= before.base or is_over:
        return Counter(count, count)
    return replace(before, last=count)


def _keeps_growing(counter: Counter) -> bool:
    return counter.last - counter.base >= LOST_SECTORS or counter.steps >= LOSSES


def with_growth(disk: DiskHealth, known: KnownDisk) -> DiskHealth:
    """Return a disk's health with each counter that has grown. That is a warning, or a failure if it keeps growing."""
    grown = {what: counter for what, counter in known.counters.items() if counter.last > counter.base}
    if not grown:
        return disk
    reasons = (f"its {what} have grown from {each.base} to {each.last}" for what, each in grown.items())
    condition = DiskCondition.WARNING if disk.condition is DiskCondition.OK else disk.condition
    if any(map(_keeps_growing, grown.values())):
        condition = DiskCondition.FAILING
    return replace(disk, condition=condition, reasons=(*disk.reasons, *reasons))


def has_fault(disk: DiskHealth) -> bool:
    return disk.condition in _FINDINGS


def reading_of(
    disks: Sequence[DiskHealth],
    known: NodeParts,
    contents: Callable[[DiskHealth], Contents],
    problems: Sequence[str],
    *,
    has_sleepers: bool,
) -> Reading:
    """Return the faults of the disks that have answered, and decide on the earlier faults of those that have not."""
    faults = []
    for disk in filter(has_fault, disks):
        faults += _faults(disk, contents(disk), known.disks[name_of(disk)])
    answered = {name_of(disk) for disk in disks}
    earlier = [each for each in known.faults if each.part.source == SMART and each.part.kind is PartKind.DISK]
    absent = [fault for fault in earlier if _disk_of(fault) not in answered]
    replaced = set(_replaced(absent, answered, known.disks))
    unknown = set()
    for fault in absent:
        name = _disk_of(fault)
        if name in replaced:
            continue
        if has_sleepers or problems:  # a disk that sleeps or hangs does not report its name
            unknown.add(fault.part.name)
        elif fault.finding == DISK_FAILING:
            faults.append(_gone(fault.part, name))
            if fault.part.serial and name in known.disks and known.disks[name].was_worn_out:
                faults.append(_gone(replace(fault.part, name=_failure_of(name)), name))
    accounted_for = answered | replaced
    well = accounted_for | {fault.part.name for fault in earlier if _disk_of(fault) in accounted_for}
    well -= {fault.part.name for fault in faults}
    return Reading(SMART, tuple(faults), frozenset(well), frozenset(unknown), problem="; ".join(problems))


def _disk_of(fault: PartFault) -> str:
    return fault.part.serial or fault.part.name


def _failure_of(disk: str) -> str:
    """Return the part name for the failure of a worn-out disk. It has a name of its own, so that a silence for the wear
    does not cover it."""
    return f"{disk} failure"


def _replaced(absent: Sequence[PartFault], answered: Collection[str], known: Mapping[str, KnownDisk]) -> Iterator[str]:
    """Yield the names of the disks for which a new one has come since their fault began."""
    arrivals = sorted(known[name].first_seen for name in answered)
    latest_first = sorted(absent, key=lambda each: each.part.since, reverse=True)
    faulty_since = {_disk_of(fault): fault.part.since for fault in latest_first}
    for name, since in faulty_since.items():
        if arrivals and arrivals[-1] > since:
            arrivals.pop()
            yield name


def _faults(disk: DiskHealth, contents: Contents, known: KnownDisk) -> list[PartFault]:
    wear = f"; it is {disk.wear} % worn" if disk.wear else ""
    detail = clean_line(f"{'; '.join(disk.reasons)}{wear}; {contents.text}", 800)
    part = Part(name_of(disk), PartKind.DISK, label=contents.name or disk.device, serial=disk.serial, model=disk.model)
    if not (known.was_worn_out and disk.serial and disk.condition is DiskCondition.FAILING):
        return [_fault(_FINDINGS[disk.condition], part, detail)]
    if known.is_only_worn_out:
        return [_fault(DISK_FAILING, part, f"{detail}; a silence for this wear does not hide a later failure")]
    of_wear = _fault(DISK_FAILING, part, "its rated endurance is used up")
    return [of_wear, _fault(DISK_FAILING, replace(part, name=_failure_of(part.name)), detail)]


def _fault(finding: str, part: Part, detail: str) -> PartFault:
    title = clean_line(f"{part.label} ({part.model or 'unknown model'}, serial number {part.serial or 'unknown'})", 300)
    return PartFault(finding, replace(part, detail=detail), f"{title}: {detail}")


def _gone(part: Part, disk: str) -> PartFault:
    """Return the fault of a failing disk that has vanished. It has not got better. Its name in Linux may now be another
    disk's."""
    text = f"the failing disk {disk} no longer answers, and no other disk has taken its place"
    return PartFault(DISK_FAILING, replace(part, label="", detail=""), text)
