"""A node's boot loader as its files show it, and whether it can boot a system once and then return to the old one."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from plasmatui.nix import boot_entries, grub
from plasmatui.nix.boot_entries import BootEntry, find_entry
from plasmatui.nix.system_history import Entry
from plasmatui.text import clean_line

ARGVS: Final = (
    boot_entries.LIST_ARGV,
    boot_entries.READ_ARGV,
    ("grep", "efivarfs", "/proc/mounts"),
    ("cat", grub.MENU),
    grub.ENVIRONMENTS_ARGV,
    grub.STORAGE_ARGV,
)
"""Print what `parse_loader` reads. Those for the other boot loader fail."""


class Kind(Enum):
    SYSTEMD_BOOT = "systemd-boot"
    """This includes lanzaboote."""

    GRUB = "GRUB"
    OTHER = "other"


@dataclass(frozen=True)
class Loader:
    """A boot loader.

    Attributes:
        entries: those of NixOS systems.
        obstacle: why it cannot boot any entry once; "" if it can.
        environment: GRUB's variables. next_entries: its choice for one boot on each disk that it starts from.
    """

    kind: Kind = Kind.OTHER
    entries: tuple[BootEntry, ...] = ()
    obstacle: str = "it has neither systemd-boot nor GRUB"
    environment: Mapping[str, str] = field(default_factory=dict)
    next_entries: tuple[str, ...] = ()

    @property
    def default(self) -> BootEntry | None:
        """The entry that boots by default. If an entry is chosen for one boot, systemd-boot names that one instead."""
        return next((each for each in self.entries if each.default), None)

    @property
    def progress(self) -> int:
        """The sum of each profile's newest generation. Of two menus of a node, the later one has the larger sum."""
        newest: dict[str, int] = {}
        for entry in self.entries:
            newest[entry.profile] = max(entry.number, newest.get(entry.profile, 0))
        return sum(newest.values())

    def entry(self, system: str, number: int = 0) -> BootEntry | None:
        return find_entry(self.entries, number, system)

    def boots(self, number: int, *systems: str) -> bool:
        """Whether the default is one of the systems of a generation."""
        if (default := self.default) is None:
            return False
        if self.kind is Kind.GRUB and _is_current(default):  # the system that wrote the menu, or a specialisation
            return any(_is_current(each) and each.init == f"{one}/init" for each in self.entries for one in systems)
        return any(find_entry((default,), number, system) for system in systems)

    def once_argv(self, entry: str) -> tuple[str, ...]:
        """Boot an entry once; "" cancels that. Raises ValueError if it cannot be stored."""
        if self.kind is Kind.GRUB:
            return grub.choose_argv(self.environment, entry, mirrored=len(self.next_entries) > 1)
        return boot_entries.once_argv(entry)


def _is_current(entry: BootEntry) -> bool:
    return ">" not in entry.id


def parse_loader(outputs: Sequence[bytes], system: str) -> Loader:
    """Parse the outputs of `ARGVS`. Where the files of a former boot loader are left, prefer the loader that has an
    entry for `system`, and then the one that was written last."""
    files, mounts, text, block, storage = (each.decode(errors="replace") for each in outputs[1:])
    listed = tuple(entry for entry in boot_entries.parse_list(outputs[0]) if entry.number)
    read_only = "its EFI variables are read-only" if re.search(r" efivarfs ro\b", mounts) else ""
    environment = grub.parse_environment(block)
    menu = grub.parse_menu(text, environment)
    obstacle = ""
    if name := grub.unwritable(storage):
        obstacle = f"its /boot is on {name}, where GRUB cannot write, so it cannot boot a system only once"
    elif any(not _is_current(entry) and entry.id in menu.locked for entry in menu.entries):
        obstacle = "GRUB asks for a password before it boots another generation"
    loaders = (
        Loader(Kind.SYSTEMD_BOOT, listed or boot_entries.parse_files(files), read_only),
        Loader(Kind.GRUB, menu.entries, obstacle, environment, grub.next_entries(block)),
    )

    def rank(each: Loader) -> tuple[bool, bool, int, bool]:
        return each.entry(system) is not None, bool(each.entries), each.progress, each.boots(0, system)

    return max((Loader(), *loaders), key=rank)


def window(loader: Loader, history: Sequence[Entry]) -> int:
    """Return how many of the newest generations are known to get an entry. `configurationLimit` is that or more."""
    numbers = {entry.number for entry in loader.entries if not entry.profile}
    return sum(1 for each in history if not each.profile and each.number in numbers)


def loses_entry(loader: Loader, history: Sequence[Entry], system: str, limit: int | None, keep: int = 0) -> bool:
    """Whether a system's boot entry is dropped when one more generation is added, and the menu is written again.

    Args:
        limit: the `configurationLimit` of the new system. keep: how many generations are kept beside it; 0 for all.
    """
    numbers = [each.number for each in history if each.system == system and not each.profile]
    entry = loader.entry(system, max(numbers, default=0))
    if entry is None or not entry.number:
        return False
    generations = [each.number for each in history if each.profile == entry.profile]
    if entry.number not in generations:  # it was deleted, as by `nix-collect-garbage -d`
        return True
    if entry.profile or not limit:
        return False
    newer = 1 + sum(number > entry.number for number in generations)
    return min(newer, keep or newer) >= limit


def must_be_added(loader: Loader, history: Sequence[Entry], old: str, new: str, *, is_new: bool) -> tuple[str, ...]:
    """Return the systems to add as the newest generations, so that both get an entry under a `configurationLimit`.

    Args:
        is_new: `new` is added in any case.
    """
    systems = [each.system for each in history if not each.profile]
    added = (new,) if is_new else ()
    systems += added if systems[-1:] != [new] else ()  # nix reuses the newest generation
    kept = set(systems[-max(2 if is_new else 1, window(loader, history)) :])
    if loader.kind is Kind.GRUB or any(each.profile and each.system == old for each in history):
        kept.add(old)  # GRUB always has an entry for its default, and each profile has a limit of its own
    return added if {old, new} <= kept else (new,) if old in kept and loader.kind is Kind.GRUB else (old, new)


@dataclass(frozen=True)
class Trial:
    """A boot that is to be tried. `old` is the system to return to, and its specialisation that ran. `number` is its
    generation. `written` says that the old system has written the loader for this boot."""

    number: int
    old: tuple[str, ...]
    written: bool = False


def no_way_back(loader: Loader, trial: Trial, history: Sequence[Entry] = (), limit: int | None = None) -> str:
    """Return why a node cannot boot a new system once and return to its old one; "" if it can.

    Args:
        history, limit: its generations, and the `configurationLimit` of the new configuration if that is known. They
            foretell which entries the loader will have.
    """
    if loader.obstacle:
        return loader.obstacle
    if trial.written:
        if not any(loader.entry(system, trial.number) for system in trial.old):
            return "its boot loader has dropped the old system; its configurationLimit must be 2 or more"
    elif loader.kind is Kind.SYSTEMD_BOOT:
        numbers = [each.number for each in history if not each.profile]
        # Generations that were added after the loader was written have no entry either.
        dropped = min(numbers, default=0) < min(entry.number for entry in loader.entries)
        if window(loader, history) == 1 and (dropped or limit == 1):
            return "systemd-boot keeps one generation only; its configurationLimit must be 2 or more"
        return ""  # the default can be set
    elif loader.default is not None and _is_current(loader.default):
        return ""  # it will be the system that writes the menu
    if not loader.boots(trial.number, *trial.old):
        default = clean_line(loader.default.id, 120) if loader.default is not None else "not an entry of NixOS"
        return f"the default of its boot loader is not the old system: it is {default}"
    return ""
