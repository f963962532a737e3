"""Ask a node whether a restart would break its work: a shutdown inhibitor, a package manager, or the processes of
`reboot --run`. No lock is taken."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from plasmatui.model.busy import Blocker, BlockerKind
from plasmatui.model.command import Completed
from plasmatui.remote.answers import NoAnswerError
from plasmatui.remote.batch import Required, ask_batch, run_batch
from plasmatui.remote.command_scripts import ACTIVE_COMMAND
from plasmatui.remote.node_command import TIMEOUT, UNIT, children_of, name_children
from plasmatui.text import clean_line, decode

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

MOST_BLOCKERS: Final = 16
LONGEST_TEXT: Final = 120

LOCKS: Final = frozenset(
    (
        "/var/lib/dpkg/lock-frontend",
        "/var/lib/dpkg/lock",
        "/var/lib/rpm/.rpm.lock",
        "/usr/lib/sysimage/rpm/.rpm.lock",
        "/run/dnf/rpmtransaction.lock",
        "/run/nixos/switch-to-configuration.lock",
    )
)
"""Locks that are held while the system is changed. apt's locks for lists and downloads are not listed: to break those
harms nothing."""

PID_FILES: Final = ("/run/zypp.pid", "/var/lib/dnf/rpmdb_lock.pid", "/run/yum.pid")
"""zypper, dnf 4 and yum lock by writing their process id. zypper holds rpm's lock only during each single package."""

_OWNS_PID_FILE: Final = re.compile(r"zypp|dnf|yum", re.IGNORECASE)
"""The programs that write those files. The id in a stale file may belong to any process now."""

UPGRADE_UNITS: Final = (
    "apt-daily-upgrade.service",
    "nixos-upgrade.service",
    "dnf-automatic.service",
    "dnf-automatic-install.service",
    "dnf5-automatic.service",
    "transactional-update.service",
)
"""Units that run for one upgrade, and hold a lock only for a part of it. unattended-upgrades.service always runs."""

# Not --json, which the busctl and lslocks of RHEL 8 and 7 lack.
_LIST_INHIBITORS: Final = (
    *("busctl", "--system", "--auto-start=no", "call"),
    *("org.freedesktop.login1", "/org/freedesktop/login1", "org.freedesktop.login1.Manager", "ListInhibitors"),
)
_HAS_STORED_INHIBITOR: Final = ("grep", "-rqs", "^MODE=block", "/run/systemd/inhibit")
_LIST_LOCKS: Final = ("lslocks", "--raw", "--noheadings", "--notruncate", "--output=MODE,PID,COMMAND,PATH")
_SHOW_UNITS: Final = ("systemctl", "show", "--property=Id,SubState", *UPGRADE_UNITS)
_SHOW_COMMAND: Final = ("sh", "-c", ACTIVE_COMMAND, "active-command", UNIT)
_HAS_SYSTEMD: Final = ("test", "-d", "/run/systemd/system")
_NAME_OF_OWNER: Final = 'cat "/proc/$(cat "$1")/comm"'

_NOT_FOUND: Final = 127
_AT_REST: Final = ("dead", "failed", "exited", "auto-restart", "auto-restart-queued")

_TEXT: Final = rb'"((?:[^"\\]|\\.)*)"'
_INHIBITOR: Final = re.compile(rb" %b %b %b %b \d+ \d+" % (_TEXT, _TEXT, _TEXT, _TEXT))
"""What, who, why, mode, user and process (org.freedesktop.login1(5))."""
_INHIBITORS: Final = re.compile(rb"^a\(ssssuu\) (\d{1,9})(.*)$", re.MULTILINE)
_ESCAPE: Final = re.compile(rb"\\(?:x([0-9a-f]{2})|([0-3][0-7]{2})|(.))")


async def read_blockers(host: Host, limit: float) -> tuple[Blocker, ...]:
    """Return what a restart of the node would break now. Only root sees the locks of other users, so sudo is used.

    Raises:
        CommandError: the node cannot be asked, or nothing is found, and a program that would know gives no answer.
    """
    of_owners = (("sh", "-c", _NAME_OF_OWNER, "sh", path) for path in PID_FILES)
    programs = (_LIST_INHIBITORS, _HAS_STORED_INHIBITOR, _LIST_LOCKS, _SHOW_UNITS, _SHOW_COMMAND, _HAS_SYSTEMD)
    listed, stored, locks, units, command, systemd, *owners = await run_batch(
        host, (*programs, *of_owners), limit=limit
    )
    inhibitors = _inhibitors(listed.out)
    found = (
        *_command_blockers(command.out),
        *_running_upgrades(units.out),
        *_lock_holders(locks.out),
        *_pid_file_owners(owners),
        *(inhibitors or ()),
    )
    if found:  # systemd is away during its own upgrade, while dpkg holds its lock
        return tuple(dict.fromkeys(found))[:MOST_BLOCKERS]
    # Without logind or D-Bus, busctl fails. logind's own files tell that from a logind that is only away.
    if inhibitors is None and (listed.status == 0 or stored.status == 0):
        raise NoAnswerError(host.node, _LIST_INHIBITORS, listed)
    if locks.status not in (0, _NOT_FOUND):
        raise NoAnswerError(host.node, _LIST_LOCKS, locks)
    if units.status != 0 and systemd.status == 0:
        raise NoAnswerError(host.node, _SHOW_UNITS, units)
    if command.status != 0 and systemd.status == 0:
        raise NoAnswerError(host.node, ("systemctl", "show", UNIT), command)
    return ()


async def read_command_blockers(host: Host) -> tuple[Blocker, ...]:
    """Return only the blockers that come from `reboot --run`. Raises `CommandError`."""
    (command,) = await ask_batch(host, (Required(_SHOW_COMMAND),), limit=TIMEOUT)
    return tuple(_command_blockers(command.out))


def _command_blockers(output: bytes) -> Iterator[Blocker]:
    if b"running" in output.splitlines():
        yield Blocker(BlockerKind.COMMAND, UNIT)
    elif children := children_of(output):
        yield Blocker(BlockerKind.LEFTOVER_PROCESSES, name_children(children))


def _inhibitors(output: bytes) -> list[Blocker] | None:
    """Return the inhibitors that block a shutdown, or None if this is not logind's whole list."""
    answer = _INHIBITORS.search(output)
    rows = _INHIBITOR.findall(answer[2]) if answer else []
    if answer is None or len(rows) != int(answer[1]):
        return None
    return [
        Blocker(BlockerKind.INHIBITOR, _text(who), _text(why))
        for what, who, why, mode in rows
        if b"shutdown" in what.split(b":") and mode in (b"block", b"block-weak")
    ]


def _lock_holders(output: bytes) -> Iterator[Blocker]:
    """Yield each process once. A reader, such as `rpm -q`, changes nothing."""
    seen = set()
    for line in sorted(output.splitlines()):
        fields = line.split(b" ")
        if len(fields) != 4:
            continue
        mode, pid, command, path = fields
        if mode == b"WRITE" and decode(path) in LOCKS and pid not in seen:
            seen.add(pid)
            yield Blocker(BlockerKind.PACKAGE_MANAGER, _text(command) or "a process", f"holds {decode(path)}")


def _pid_file_owners(names: list[Completed]) -> Iterator[Blocker]:
    for path, answer in zip(PID_FILES, names, strict=True):
        name = clean_line(decode(answer.out), LONGEST_TEXT)
        if answer.status == 0 and _OWNS_PID_FILE.match(name):
            yield Blocker(BlockerKind.PACKAGE_MANAGER, name, f"holds {path}")


def _running_upgrades(output: bytes) -> Iterator[Blocker]:
    for block in decode(output).split("\n\n"):
        unit = dict(line.partition("=")[::2] for line in block.splitlines())
        if "SubState" in unit and unit["SubState"] not in _AT_REST:
            yield Blocker(BlockerKind.PACKAGE_MANAGER, clean_line(unit.get("Id", ""), LONGEST_TEXT), "is running")


def _text(escaped: bytes) -> str:
    """Return clean text. busctl escapes bytes as C does, and lslocks in hexadecimal."""
    return clean_line(decode(_ESCAPE.sub(_unescaped, escaped)), LONGEST_TEXT)


def _unescaped(escape: re.Match[bytes]) -> bytes:
    hexadecimal, octal, letter = escape.groups()
    if hexadecimal:
        return bytes([int(hexadecimal, 16)])
    if octal:
        return bytes([int(octal, 8)])
    return b" " if letter.isalpha() else letter  # a letter stands for a control character
