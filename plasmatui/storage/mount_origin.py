"""Tell the file systems that a boot has mounted by itself from those that a person or a job has mounted since.

fstab does not show that for an entry with `nofail`: the boot tries it, and goes on if its disk is absent or locked.
Sources: org.freedesktop.systemd1(5) for the timestamps, and crypttab(5).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from plasmatui.remote.apart import ask_apart, output_of
from plasmatui.storage.fstab import MAPPER, parse_fstab

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

_TARGET: Final = "multi-user.target"
_BEGUN: Final = "InactiveExitTimestampMonotonic"
_ACTIVE: Final = "ActiveEnterTimestampMonotonic"
_SHOW: Final = ("systemctl", "show", f"--property=Id,Where,{_BEGUN},{_ACTIVE}", "--", _TARGET)
FINISH_ARGV: Final = ("systemctl", "show", "--value", "--property=FinishTimestampMonotonic")
CRYPTTAB_ARGV: Final = ("cat", "/etc/crypttab")
BOOTED_FSTAB_ARGV: Final = ("cat", "/run/booted-system/etc/fstab")


@dataclass(frozen=True)
class Mount:
    """A mounted file system. `begun`, `active`: microseconds after the kernel's start, or 0 if they are not known."""

    path: str
    source: str
    begun: int = 0
    active: int = 0

    @property
    def is_by_systemd(self) -> bool:
        """The unit of a mount that another program has made skips the state "activating"."""
        return self.begun < self.active


@dataclass(frozen=True)
class Boot:
    """The present boot. Its times are microseconds after the kernel's start, or 0 if they have not come yet.

    Attributes:
        services_started: when it reached multi-user.target, which waits for no file system with `nofail`.
        finished: when its last job ended, which may have been the wait for such a file system.
        self_unlocking: the encrypted devices that it opens without a person.
        fstab_paths: the mount points of the system that was booted, or None if they are not known.
    """

    services_started: int
    finished: int
    self_unlocking: frozenset[str] = frozenset()
    fstab_paths: frozenset[str] | None = None


def is_mounted_by_hand(mount: Mount, boot: Boot) -> bool:
    """Whether the next boot cannot be expected to mount this file system."""
    if not boot.services_started or mount.active <= boot.services_started:
        return False
    if not mount.is_by_systemd:
        return True
    if mount.source.startswith(MAPPER) and mount.source not in boot.self_unlocking:
        return True  # a person may have unlocked it while the boot was still waiting for it
    if not boot.finished or mount.active <= boot.finished:
        return False
    was_added_by_an_update = boot.fstab_paths is not None and mount.path not in boot.fstab_paths
    return not was_added_by_an_update


def parse_self_unlocking(crypttab: str) -> frozenset[str]:
    """Return the devices of crypttab that are opened at each boot, with a key file or a TPM."""
    devices = set()
    for line in crypttab.splitlines():
        fields = line.split()
        if len(fields) < 3 or fields[0].startswith("#"):
            continue
        options = {option.partition("=")[0] for field in fields[3:4] for option in field.split(",")}
        has_key = fields[2] not in ("none", "-") or "tpm2-device" in options
        if has_key and "noauto" not in options:
            devices.add(MAPPER + fields[0])
    return frozenset(devices)


async def ask_mounted_by_hand(host: Host, sources: Mapping[str, str]) -> frozenset[str]:
    """Return those of these mount points that `is_mounted_by_hand`. Raises `CommandError`.

    Args:
        sources: the device of each mount point, as the kernel lists them.
    """
    if not sources:
        return frozenset()
    questions = ((*_SHOW, *sources), FINISH_ARGV, CRYPTTAB_ARGV, BOOTED_FSTAB_ARGV)
    shown, finish, crypttab, booted_fstab = await ask_apart(host, questions)
    if shown is None or finish is None:  # nothing is expected of them until systemd answers
        return frozenset(sources)
    units = {}
    for block in output_of(shown).split("\n\n"):
        values = dict(line.partition("=")[::2] for line in block.splitlines())
        units[values.get("Where") or values.get("Id")] = values
    boot = Boot(
        services_started=_number(units.get(_TARGET, {}).get(_ACTIVE, "")),
        finished=_number(output_of(finish)),
        self_unlocking=parse_self_unlocking(output_of(crypttab)),
        fstab_paths=frozenset(entry.path for entry in parse_fstab(output_of(booted_fstab))) or None,
    )
    by_hand = set()
    for path, source in sources.items():
        values = units.get(path, {})
        mount = Mount(path, source, _number(values.get(_BEGUN, "")), _number(values.get(_ACTIVE, "")))
        if is_mounted_by_hand(mount, boot):
            by_hand.add(path)
    return frozenset(by_hand)


def _number(text: str) -> int:
    digits = text.strip()[:20]
    return int(digits) if digits.isdecimal() else 0
