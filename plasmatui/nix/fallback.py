"""Choose the entry of a boot menu to fall back to, when its default no longer boots. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from plasmatui.model.system import Mark
from plasmatui.nix.bootentries import BootEntry
from plasmatui.nix.loader import Loader


def system_of_entry(entry: BootEntry) -> str:
    """Return the system that an entry starts. For a kernel image that does not show it, the entry's id stands in."""
    return entry.init.removesuffix("/init") or entry.id


def last_good_entry(loader: Loader, marks: Mapping[str, Mark], tried: Collection[str]) -> BootEntry | None:
    """Return the newest generation before the default that has neither failed nor been `tried`.

    As for a rollback, a system without a mark counts as good: another tool has deployed it. A generation after the
    default was left on purpose, so it comes last, and only if it is known to have run healthy.
    """
    if loader.default is None:
        return None
    broken = system_of_entry(loader.default)
    # GRUB's default has no number, but its system stands in the list of all generations, too.
    numbers = [entry.number for entry in loader.entries if entry.number and system_of_entry(entry) == broken]
    broken_number = max(numbers, default=0)
    older: list[BootEntry] = []
    newer: list[BootEntry] = []
    for entry in _generations(loader, marks):
        system = system_of_entry(entry)
        mark = marks.get(system, Mark.NONE)
        if system == broken or system in tried or mark in (Mark.REJECTED, Mark.UNTRIED):
            continue
        if entry.number < broken_number:
            older.append(entry)
        elif mark is Mark.GOOD:
            newer.append(entry)
    return max(older or newer, key=lambda entry: entry.number, default=None)


def _generations(loader: Loader, marks: Mapping[str, Mark]) -> list[BootEntry]:
    """Return one entry for each generation. Its specialisations have the same number, but no mark. GRUB lists them
    later, and systemd-boot may name them so."""

    def is_secondary(entry: BootEntry) -> tuple[bool, bool]:
        return system_of_entry(entry) not in marks, "specialisation" in entry.id

    by_number: dict[int, BootEntry] = {}
    for entry in sorted(loader.entries, key=is_secondary):
        if entry.number:
            by_number.setdefault(entry.number, entry)
    return list(by_number.values())
