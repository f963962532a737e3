"""Tell a unit that crashes from one that is meant to end and start again. Monitoring and the health gate both use this.

systemd's `NRestarts` counts both kinds. Only the journal has the result of each run.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from plasmatui.remote.isolated_queries import ask_apart, output_of
from plasmatui.remote.units import Unit, Units

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

ENDED_WELL: Final = "7ad2d189f7e94e70a38c781354912448"
ENDED_BADLY: Final = "d9b373ed55a64feb8242e02dbe79a49c"
"""The ids of "Deactivated successfully" and "Failed with result": SD_MESSAGE_UNIT_SUCCESS and
SD_MESSAGE_UNIT_FAILURE_RESULT in sd-messages.h."""

LOOP_RESTARTS: Final = 3
STABLE: Final = 600.0
"""Crashes in a row make a loop if there are `LOOP_RESTARTS` of them, and the unit has not run for this many seconds
between them."""

MAX_UNITS: Final = 64
_MAX_RUNS: Final = 10
_ONLY_AFTER_FAILURE: Final = ("on-failure", "on-abnormal", "on-abort", "on-watchdog")
_NOT_FOUND: Final = 127  # env says "No such file" also if stty is missing
_NO_PORT: Final = re.compile(rb"Input/output error|No such (?:device|file)|Inappropriate ioctl")
_SERIAL_GETTY: Final = re.compile(r"serial-getty@(\w+)\.service", re.ASCII)


@dataclass(frozen=True)
class Endings:
    """How a unit's last runs have ended. If neither attribute is set, that is unknown.

    Attributes:
        crashes: how many have failed since the last good one.
        has_good_run: one has succeeded, so any crashes before it are over.
    """

    crashes: int = 0
    has_good_run: bool = False

    @property
    def is_known(self) -> bool:
        return bool(self.crashes) or self.has_good_run


def restarts_between(earlier: Units | None, units: Units) -> dict[str, int]:
    """Return how often systemd has restarted each unit since an earlier reading. Without one, its whole counter."""
    found = {}
    for name, unit in units.loaded.items():
        before = units.earlier_state(unit, earlier)
        count = unit.restarts - (before.restarts if before else 0)
        if unit.id == name and count > 0:
            found[name] = count
    return found


def endings_of(unit: Unit, runs: int, journal: str, since: float = 0.0) -> Endings:
    """Return how a unit's last `runs` runs have ended.

    Args:
        journal: its last messages about the end of a run, as JSON lines, the oldest first.
        since: when the first of these runs began. A journal that keeps only warnings also gives older failures.
    """
    endings = Endings()
    records_failures = False
    for line in journal.splitlines():
        message, result, at = _parse_entry(line)
        if at < since:
            records_failures |= message == ENDED_BADLY
            continue
        if message == ENDED_WELL or unit.is_planned_end(result):
            endings = Endings(has_good_run=True)
        elif message == ENDED_BADLY:
            endings = replace(endings, crashes=endings.crashes + 1)
    if endings.is_known:
        return endings
    # The journal may be switched off or closed to this login. Most values of `Restart=` allow only one answer.
    restarts_only_after_failure = unit.restart_policy in _ONLY_AFTER_FAILURE and not unit.may_request_restart
    if unit.crashed or restarts_only_after_failure:
        return Endings(crashes=runs)
    return Endings(has_good_run=records_failures or unit.waits_to_restart or unit.restart_policy == "on-success")


def _parse_entry(line: str) -> tuple[object, object, float]:
    """Return the id of a message, the unit's result that it names, and its seconds after the kernel's start."""
    try:
        entry = json.loads(line)
        return entry["MESSAGE_ID"], entry.get("UNIT_RESULT"), int(entry.get("__MONOTONIC_TIMESTAMP", 0)) / 1e6
    except (ValueError, TypeError, KeyError, OverflowError, RecursionError):
        return None, None, 0.0


def ending_matches(unit: str) -> tuple[str, ...]:
    """Return the matches with which journalctl selects systemd's messages about the end of a unit's runs."""
    of_unit = ("_PID=1", f"UNIT={unit}")
    return (*of_unit, f"MESSAGE_ID={ENDED_WELL}", "+", *of_unit, f"MESSAGE_ID={ENDED_BADLY}")


def _journal_argv(unit: str, runs: int, *options: str) -> tuple[str, ...]:
    shown = ("--quiet", "--no-pager", "--output=json", "--output-fields=MESSAGE_ID,UNIT_RESULT")
    return ("journalctl", *shown, "--boot", f"--lines={min(runs, _MAX_RUNS)}", *options, *ending_matches(unit))


async def ask_endings(
    host: Host, units: Units, restarts: Mapping[str, int], earlier: Units | None = None
) -> dict[str, Endings]:
    """Return how the runs have ended that led to each unit's `restarts` since an `earlier` reading. Raises
    `CommandError`."""
    names = sorted(restarts)[:MAX_UNITS]
    answers = await ask_apart(host, [_journal_argv(name, restarts[name]) for name in names]) if names else []
    journals = dict(zip(names, map(output_of, answers), strict=True))
    endings = {}
    for name, runs in restarts.items():
        unit = units.loaded[name]
        before = units.earlier_state(unit, earlier)
        endings[name] = endings_of(unit, runs, journals.get(name, ""), before.began if before else 0.0)
    return endings


async def ask_crash_loops(host: Host, units: Units) -> set[str]:
    """Return the units that have crashed in a loop during the last `STABLE` seconds. Raises `CommandError`."""
    names = sorted(name for name, unit in units.loaded.items() if unit.restarts >= LOOP_RESTARTS)[:MAX_UNITS]
    if not names:
        return set()
    answers = await ask_apart(host, [_journal_argv(name, LOOP_RESTARTS, f"--since=-{STABLE:.0f}s") for name in names])
    # Without a recent message, the counter may be weeks old, so `Restart=` proves nothing.
    recent = {name: output_of(answer) for name, answer in zip(names, answers, strict=True) if output_of(answer).strip()}
    endings = {name: endings_of(units.loaded[name], 0, journal) for name, journal in recent.items()}
    return {name for name, each in endings.items() if each.crashes >= LOOP_RESTARTS}


async def without_idle_gettys(host: Host, units: Units) -> Units:
    """Return the units without each getty that ends only because the machine lacks its serial port. Raises
    `CommandError`.

    `console=ttyS0` starts one on any machine. NixOS's unit counts its end as a failure, unlike systemd's own.
    """
    restarted = (name for name, unit in units.loaded.items() if unit.restarts or unit.crashed)
    gettys = [found for name in sorted({*restarted, *units.failed}) if (found := _SERIAL_GETTY.fullmatch(name))]
    if not gettys:
        return units
    # The device file exists also without a UART. stty then gets the same error as agetty.
    answers = await ask_apart(host, [("env", "LC_ALL=C", "stty", "-F", f"/dev/{getty[1]}") for getty in gettys])
    errors = (b"" if answer is None or answer.status == _NOT_FOUND else answer.err for answer in answers)
    idle = {getty[0] for getty, error in zip(gettys, errors, strict=True) if _NO_PORT.search(error)}
    return replace(
        units,
        failed=tuple(name for name in units.failed if name not in idle),
        loaded={name: unit for name, unit in units.loaded.items() if name not in idle},
    )
