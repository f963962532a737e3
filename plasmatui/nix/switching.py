"""What a run of switch-to-configuration has done, from its exit code and its output.

The code alone does not show that: an early end has the number of the last system error, and a later 4 replaces a 2.
Source: nixpkgs, switch-to-configuration-ng `main.rs`, and the Perl program before it.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from enum import Enum, auto
from typing import Final

import msgspec

from plasmatui.text import clean_line

NOT_LIVE: Final = "it cannot be activated live"


class Result(Enum):
    DONE = auto()
    UNITS_FAILED = auto()
    """The system is active, but not everything in it has started."""

    NEEDS_REBOOT = auto()
    """It can be booted, but not activated live. Nothing that runs was changed."""

    BUSY = auto()
    """Another activation holds the lock. Nothing was changed."""

    REFUSED = auto()
    """It ended before its work, as after a failed pre-switch check. Nothing was changed."""

    FAILED = auto()


class Outcome(msgspec.Struct, frozen=True):
    """The result of an activation.

    Attributes:
        units: those of the system that have failed, or whose job has.
        unstarted: those of them of which only a job has failed. systemd does not show that afterwards.
        other_causes: the lines about failures that belong to no such unit, such as those of an activation script.
        warning: names the logged-in users whose own units have failed. Those say nothing about the system.
    """

    result: Result
    message: str = ""
    units: tuple[str, ...] = ()
    other_causes: tuple[str, ...] = ()
    unstarted: tuple[str, ...] = ()
    warning: str = ""

    def is_excused(self, failed_before: Collection[str]) -> bool:
        """Whether `UNITS_FAILED` has only causes that were there before. False if no cause is named."""
        return bool(self.units) and not self.other_causes and set(self.units) <= set(failed_before)


_START: Final = re.compile(r"^Starting .*(?:switch-to-configuration|plasmatui-update-)", re.MULTILINE)
_BUSY: Final = re.compile(r"^Could not (?:acquire )?lock\b", re.MULTILINE)
_REFUSED: Final = re.compile(
    r"^(?:Pre-switch checks failed|Could not open lock|This is not a NixOS installation|Usage: \S*switch-to-conf"
    r"|Error: (?:\S+ must be run as the root user|Failed to (?:initialize logger|parse os-release|create /run/nixos)))",
    re.MULTILINE,
)
_BEGUN: Final = re.compile(r"^(?:stopping the following units|activating the configuration)", re.MULTILINE)
_CHECK: Final = re.compile(r"Pre-switch check '([^']+)' failed")
_INHIBITOR: Final = re.compile(r"^ *([\w.-]+) ?: (.{1,300} -> .+)$", re.MULTILINE)
_UNITS: Final = re.compile(
    r"^warning: the following units failed: (.+)"
    r"|^(?:Failed to (?:start|restart|reload|stop)|(?:A dependency job|Job) for) (\S+\.[a-z]+)(?=$|: | failed)",
    re.MULTILINE,
)
_OTHER: Final = re.compile(r"^(?:Failed to run activate script|Activation script snippet '.*' failed.*)$", re.MULTILINE)
_USER: Final = re.compile(r"^warning: user activation for (.*) failed$", re.MULTILINE)
_USER_UNIT: Final = re.compile(
    r"^Failed to (?:\w+ user unit |restart (?=nixos-activation\.service))([^\s:]+).*", re.MULTILINE
)


def last_run(journal: str) -> str:
    """Return the part of a unit's journal that belongs to its last start."""
    return journal[max((found.start() for found in _START.finditer(journal)), default=0) :]


def read_outcome(code: int, output: str) -> Outcome:
    """Return the result for an exit code, and the output of that run."""
    if code == 0:
        return Outcome(Result.DONE)
    if not _BEGUN.search(output):  # after that, such lines come from an activation script
        if _BUSY.search(output):
            return Outcome(Result.BUSY, "another activation is running on the node")
        if "Pre-switch checks failed" in output and set(_CHECK.findall(output)) <= {"switchInhibitors"}:
            changed = "; ".join(f"{name}: {values}" for name, values in _INHIBITOR.findall(output)[:4])
            return Outcome(Result.NEEDS_REBOOT, f"{NOT_LIVE}{f': {clean_line(changed, 200)}' if changed else ''}")
        if _REFUSED.search(output):
            return Outcome(Result.REFUSED)
    if code == 100:
        return Outcome(Result.NEEDS_REBOOT, f"{NOT_LIVE}: it has a different init")
    if code != 4:
        return Outcome(Result.FAILED)
    found = _UNITS.findall(_USER_UNIT.sub("", output))
    named = (name.strip() for failed, job in found for name in (failed.split(",") if failed else [job]))
    units = tuple(dict.fromkeys(clean_line(name, 120) for name in named if name))
    listed = {name.strip() for failed, _ in found for name in failed.split(",")}
    unstarted = tuple(name for name in units if name not in listed)
    others = tuple(dict.fromkeys(clean_line(line, 200) for line in _OTHER.findall(output)))
    warning = _of_users(output)
    if warning and not units and not others:
        return Outcome(Result.DONE, warning=warning)
    causes = ", ".join((*units, *others)[:12]) or "it names none"
    message = f"the system is activated, but parts of it failed: {causes}"
    return Outcome(Result.UNITS_FAILED, message, units, others, unstarted, warning)


def _of_users(output: str) -> str:
    names = dict.fromkeys((*(f"user {name}" for name in _USER.findall(output)), *_USER_UNIT.findall(output)))
    return f"Warning: units of logged-in users have failed ({clean_line(', '.join(names), 200)})" if names else ""


JOBS_ARGV: Final = ("systemctl", "list-jobs", "--no-legend", "--full", "--no-pager")


def running_jobs(output: str) -> tuple[str, ...]:
    """Return the units that systemd is starting or stopping, from the output of `JOBS_ARGV`."""
    rows = (line.split() for line in output.splitlines())
    return tuple(clean_line(row[1], 120) for row in rows if row[3:] == ["running"])


_BROKER: Final = "etc/systemd/system/dbus-broker.service"

OTHER_BUS: Final = Outcome(Result.NEEDS_REBOOT, f"{NOT_LIVE}: it has a different D-Bus implementation")


def same_bus_argv(toplevel: str) -> tuple[str, ...]:
    """Fail if only one of the active system and `toplevel` uses dbus-broker. Systems up to 25.11 do not record their
    D-Bus implementation, so nothing prevents its replacement while it runs."""
    script = 'test "$(ls -d "$1" "$2" | wc -l)" != 1'
    return ("sh", "-c", script, "sh", f"/run/current-system/{_BROKER}", f"{toplevel}/{_BROKER}")
