"""One disk raises one alert, although SMART, its array and the BMC may each report it."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Mapping
from typing import Final

from plasmatui.model.health import DISK_FAILING, MIRROR_DEGRADED, PART_FAILED
from plasmatui.model.judgement import Fault
from plasmatui.model.parts import Part, PartKind
from plasmatui.report.alert_message import Subject

_BEST_FIRST: Final = (DISK_FAILING, MIRROR_DEGRADED, PART_FAILED)
"""The findings about disks, the most informative first."""

_SHORTEST_SERIAL: Final = 6


def repeats(faults: Mapping[Subject, Fault], told: Collection[Subject]) -> set[Subject]:
    """Return the faults that only repeat what another source says of the same disk. `told`: those with an alert."""
    by_node: dict[str, dict[Subject, Part]] = {}
    for subject, fault in faults.items():
        if subject.id in _BEST_FIRST and fault.part is not None:
            by_node.setdefault(subject.node, {})[subject] = fault.part
    return {subject for parts in by_node.values() for subject in _repeats_of_node(parts, told)}


def _repeats_of_node(parts: Mapping[Subject, Part], told: Collection[Subject]) -> set[Subject]:
    disks = [subject for subject, part in parts.items() if part.kind is PartKind.DISK or part.serial]
    disks.sort(key=lambda subject: (subject not in told, _BEST_FIRST.index(subject.id)))
    speakers: list[Subject] = []
    found = set()
    for subject in disks:
        is_repeat = any(each.id != subject.id and _is_same_disk(parts[each], parts[subject]) for each in speakers)
        if is_repeat and subject not in told:
            found.add(subject)
        else:
            speakers.append(subject)
    # During a repair, md has forgotten the disk that was pulled, and still misses a member.
    if any(part.kind is PartKind.ARRAY and subject in told for subject, part in parts.items()):
        pulled = (subject for subject in disks if subject.id == DISK_FAILING and not parts[subject].label)
        found.update(subject for subject in pulled if subject not in told)
    # An array's level is the number of disks that it lacks.
    repeated_members = Counter(parts[subject].group for subject in found)
    for subject, part in parts.items():
        is_explained = part.level is not None and part.level <= repeated_members[part.name]
        if part.kind is PartKind.ARRAY and is_explained and subject not in told:
            found.add(subject)
    return found


def _is_same_disk(one: Part, other: Part) -> bool:
    """Compare two parts by serial number, or else by label. A BMC may omit a vendor's prefix of the serial number. The
    persistent name of a SAS disk has none at all."""
    if not (one.serial and other.serial):
        return bool(one.label) and one.label == other.label
    shorter, longer = sorted((re.sub(r"[\W_]", "", part.serial).upper() for part in (one, other)), key=len)
    return shorter == longer or (len(shorter) >= _SHORTEST_SERIAL and longer.endswith(shorter))
