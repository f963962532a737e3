"""The change probe: an unprivileged shell loop that prints failed units, mounts, arrays and free space on each change.

Its output only decides when the node is read again, and never what is wrong with it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import Final

from plasmatui.checks import filesystems
from plasmatui.remote.units import is_ignored

LIFETIME: Final = 900
"""Seconds after which the probe ends by itself, since sshd may take hours to notice a dead client. Each periodic
reading starts a new one before then."""

MAX_SECTION: Final = 1 << 20
"""Bytes of one section."""

# - Each section is printed before the next is read, so a statfs that hangs does not hide a suspended pool.
# - `zpool status` can hang, and can wake disks (OpenZFS issue 18247). The kstat takes no lock (pull request 7563).
# - `stat -f` touches only the given paths. `df` may also look at other mounts, such as a hung NFS server's.
# - The pause reads the input, so the loop ends as soon as its channel is closed. 124 is the status of a timeout.
_SCRIPT: Final = (
    "interval=$1 rounds=$2 skip=$3 kernel=- units=- space=-; shift 3; export LC_ALL=C; exec 2>/dev/null; "
    r"""show() { [ "$2" = "$now" ] || printf '%s\n%s\0' "$now" "$1"; }; """
    'while [ "$rounds" -gt 0 ]; do '
    'now=$(grep -avEH "$skip" /proc/self/mountinfo /proc/mdstat /proc/spl/kstat/zfs/*/state '
    '/sys/fs/ext4/*/last_error_time); show kernel "$kernel"; kernel=$now; '
    "if now=$(systemctl list-units --state=failed,activating --plain --no-legend --full --no-pager); then "
    'show units "$units"; units=$now; fi; '
    """now=$(stat -f -c '%b %a %c %d %n' -- "$@"); show space "$space"; space=$now; """
    'timeout "$interval" cat; [ $? = 124 ] || exit 0; rounds=$((rounds - 1)); done'
)

_SKIPPED: Final = (
    "^([^ ]+ ){4}/(dev|proc|sys|run|snap)/| - (overlay|nsfs) |/kubelet/(pods|plugins)/|finish=|bitmap:|^0$"
)
"""Lines that are not worth sending: containers' mounts, the progress of md, and an ext4 without errors."""

_MOUNT_PREFIX: Final = "/proc/self/mountinfo:"
_OF_DISKS: Final = re.compile(r"/proc/mdstat:(?:md|.*\[[U_]+\])|/proc/spl/|/sys/fs/")
_SPACE: Final = re.compile(r"^(\d{1,20}) (-?\d{1,20}) (\d{1,20}) (\d{1,20}) (/.*)$", re.MULTILINE)


def probe_argv(interval: float, paths: Iterable[str]) -> tuple[str, ...]:
    """`paths`: the mount points whose free space is read."""
    return ("sh", "-c", _SCRIPT, "plasmatui-probe", f"{interval:g}", str(int(LIFETIME / interval)), _SKIPPED, *paths)


class Snapshot:
    """What the probes of one node have printed last, without the details that no finding depends on."""

    def __init__(self) -> None:
        self._units: set[str] | None = None
        self._storage: dict[str, frozenset[object]] = {}

    def update(self, section: bytes, ignored_units: Collection[str]) -> set[str]:
        """Take a section, whose last line is its name. Return what has changed: units, "mounts", "disks", "space"."""
        text, _, name = section.decode(errors="replace").rpartition("\n")
        lines = text.split("\n")
        if name == "units":
            return self._update_units(lines, ignored_units)
        if name == "space":
            return self._update_storage(space=_full_file_systems(text))
        if name == "kernel":
            table = "\n".join(line.removeprefix(_MOUNT_PREFIX) for line in lines)
            disks = frozenset(filter(_OF_DISKS.match, lines))
            return self._update_storage(mounts=filesystems.parse_mounts(table).permanent, disks=disks)
        return set()

    def _update_storage(self, **values: frozenset[object]) -> set[str]:
        changed = {subject for subject, value in values.items() if self._storage.get(subject, value) != value}
        self._storage.update(values)
        return changed

    def _update_units(self, lines: Iterable[str], ignored: Collection[str]) -> set[str]:
        """A failed unit that is started again has only recovered once it is no longer activating."""
        before = self._units
        self._units = set()
        for fields in map(str.split, lines):
            if len(fields) < 3 or is_ignored(fields[0], ignored):
                continue
            name, _, state = fields[:3]
            if state == "failed" or name in (before or ()):
                self._units.add(name)
        if before is None:
            return set()
        return before ^ self._units


def _full_file_systems(output: str) -> frozenset[str]:
    return frozenset(
        path
        for blocks, free, inodes, free_inodes, path in _SPACE.findall(output)
        if filesystems.is_full(int(free), int(blocks)) or filesystems.is_full(int(free_inodes), int(inodes))
    )
