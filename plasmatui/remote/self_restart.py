"""Ask a node's kernel what it does after a panic or a hang.

Only sysfs is read. Opening a watchdog's device would arm it (Linux, Documentation/watchdog/watchdog-api.rst).
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from plasmatui.remote.isolated_queries import ask_apart, output_of

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

_PANIC: Final = "/proc/sys/kernel/panic"
_CRASH_KERNEL: Final = "/sys/kernel/kexec_crash_loaded"
_IPMI_WATCHDOG: Final = "/sys/module/ipmi_watchdog/initstate"
_CLASS: Final = "/sys/class/watchdog"
# Documentation/ABI/testing/sysfs-class-watchdog. Without CONFIG_WATCHDOG_SYSFS, a device has only `dev`.
_ATTRIBUTES: Final = " ".join(f"{_CLASS}/*/{name}" for name in ("dev", "state", "identity", "options", "max_timeout"))
_DEVICE: Final = re.compile(rf"{_CLASS}/watchdog([0-9]{{1,3}})(?=/dev$)")
SETTINGS_ARGV: Final = ("sh", "-c", f"grep -sH . {_PANIC} {_CRASH_KERNEL} {_IPMI_WATCHDOG} {_ATTRIBUTES}")

_SOFTDOG: Final = "Software Watchdog"
"""The identity of drivers/watchdog/softdog.c. It is a timer of the kernel, and stops when the kernel does."""

_ALARM_ONLY: Final = 0x0400
"""WDIOF_ALARMONLY of include/uapi/linux/watchdog.h: the device raises an alarm instead of resetting the machine."""

_INTEL_AMT: Final = "iamt_wdt"
"""The identity of drivers/watchdog/mei_wdt.c, which has that flag. Older kernels do not show `options` in sysfs."""


@dataclass(frozen=True)
class Watchdog:
    """A hardware watchdog that can reset the machine.

    Attributes:
        is_armed: None if its driver does not say.
        longest: seconds, 0 for no known limit.
        number: the N of /dev/watchdogN.
    """

    is_armed: bool | None
    longest: int = 0
    number: int = 0


@dataclass(frozen=True)
class SelfRestart:
    """What a kernel does after a panic or a hang. `panic`: seconds from a panic to the restart. With 0 the kernel waits
    for ever, and below 0 not at all."""

    panic: int
    has_crash_kernel: bool = False
    watchdogs: tuple[Watchdog, ...] = ()


async def ask_self_restart(host: Host) -> SelfRestart | None:
    """Return a node's settings, or None if it does not report them. Raises `CommandError`."""
    (done,) = await ask_apart(host, (SETTINGS_ARGV,))
    return parse_self_restart(output_of(done))


def parse_self_restart(output: str) -> SelfRestart | None:
    values = dict(line.partition(":")[::2] for line in output.splitlines())
    panic = _number(values.get(_PANIC, ""))
    if panic is None:
        return None
    watchdogs = []
    for found in filter(None, map(_DEVICE.match, values)):
        device = found[0]
        if _resets_hung_machine(values.get(f"{device}/identity", ""), values.get(f"{device}/options", "")):
            is_armed = {"active": True, "inactive": False}.get(values.get(f"{device}/state", ""))
            longest = _number(values.get(f"{device}/max_timeout", "")) or 0
            watchdogs.append(Watchdog(is_armed, longest, number=int(found[1])))
    if _IPMI_WATCHDOG in values:  # this driver has no entry in the class
        watchdogs.append(Watchdog(is_armed=None))
    return SelfRestart(panic, values.get(_CRASH_KERNEL) == "1", tuple(watchdogs))


def _resets_hung_machine(identity: str, options: str) -> bool:
    flags = int(options, 16) if re.fullmatch(r"0x[0-9a-f]{1,8}", options) else 0
    return identity not in (_SOFTDOG, _INTEL_AMT) and not flags & _ALARM_ONLY


def _number(text: str) -> int | None:
    return int(text) if re.fullmatch(r"-?[0-9]{1,10}", text) else None
