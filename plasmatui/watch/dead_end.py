"""Decides whether a boot has stopped for good. Orders end on this, and power is cut on it, so a guess never counts."""

from __future__ import annotations

import re
from typing import Final

from plasmatui.model.boot import SignalKind
from plasmatui.model.node import Finding
from plasmatui.model.words import Severity
from plasmatui.watch.facts import LOGS, is_login_to_own_system
from plasmatui.watch.rules.diagnosis import PROGRESS, Case

K = SignalKind

_NO_KERNEL_STARTS: Final = frozenset(
    {
        "boot-loop",
        "firmware-crash",
        "secure-boot-refused",
        "kernel-not-executable",
        "kernel-missing",
        "initrd-missing",
        "initrd-too-large",
        "initrd-truncated",
    }
)
_NOT_IN_EMERGENCY: Final = ("System Initialization", "Basic System", "Multi-User System")
"""Targets that systemd does not reach in emergency mode. It may still bring the network up."""

_LAST_RESORT: Final = re.compile(r"^(?:grub(?: rescue)?|Shell)>|(?i:system halted)|Please RESET the board")
"""Prompts without a countdown. Firmware's questions, such as "Press F1", may have one."""

_GOES_ON: Final = frozenset(SignalKind) - LOGS - {K.NO_BOOT_DEVICE, K.FIRMWARE, K.CONSOLE_WAITS}

_HAS_RUN: Final = 30.0
"""Seconds after its login prompt from which a panic is the crash of a running system, and no failure of its boot."""


def is_halted(case: Case) -> bool:
    """Whether a panic or an emergency shell is the last sign of the boot."""
    halt = case.after(K.PANIC, K.EMERGENCY)
    targets = [mark.last_order for mark in case.reading.facts.find(K.SYSTEMD) if mark.last.text in _NOT_IN_EMERGENCY]
    return halt > max([case.after(K.STAGE2, K.LOGIN, K.SSH_UP, K.RECOVERED), *targets])


def resets_itself(case: Case) -> bool:
    """See `BootTimeline.resets_itself`. A system that fails in its boot would only do so again."""
    facts = case.reading.facts
    panics = facts.find(K.PANIC)
    if not panics:
        return False
    has_announced_reboot = case.after(K.REBOOT) > panics[0].first_order
    may_dump = not any(mark.first.code for mark in panics)  # a crash kernel may write the memory in silence
    if not (has_announced_reboot or may_dump):
        return False
    if not facts.has(K.FIRMWARE, K.KERNEL, K.INITRD):  # it was found running
        return True
    crashed_at = panics[0].first.wall or 0.0
    logins = (mark.first.wall for mark in facts.find(K.LOGIN, K.SSH_UP, K.BOOT_ID))
    return any(at is not None and crashed_at - at >= _HAS_RUN for at in logins)


def has_crashed(case: Case) -> bool:
    """See `BootTimeline.has_crashed`."""
    facts = case.reading.facts
    panics = facts.find(K.PANIC)
    if not panics or any(mark.first.code == "rootfs" for mark in panics):
        return False
    return facts.was_found_running or facts.has(K.LOGIN, K.SSH_UP, K.BOOT_ID)


def nothing_boots(case: Case) -> bool:
    """Whether the last sign of the boot is that the firmware found nothing to boot."""
    attempts = [mark.last_order for mark in case.reading.facts.find(K.FIRMWARE) if mark.first.code == "next-device"]
    return case.after(K.NO_BOOT_DEVICE) > max([case.after(*_GOES_ON), *attempts])


def is_dead_end(case: Case, findings: tuple[Finding, ...]) -> bool:
    """See `BootTimeline.dead_end`."""
    answers = case.reading.facts.find(K.BOOT_ID, K.STAGE_DONE)
    logins = [mark.last_order for mark in answers if is_login_to_own_system(mark.last)]
    if max([case.after(K.LOGIN, K.SSH_UP), *logins]) > case.after(K.PANIC, K.EMERGENCY):
        return False  # a system has come up, whatever went wrong before
    passed = case.reading.network_error
    standing = [each for each in findings if passed is None or each.cause != passed.cause]
    no_kernel_starts = any(each.id in _NO_KERNEL_STARTS and each.severity is Severity.ERROR for each in standing)
    if no_kernel_starts and not _may_try_next_device(case):
        return True
    return is_halted(case) or nothing_boots(case) or _is_at_last_resort(case) or _has_fatal_line(case)


def _may_try_next_device(case: Case) -> bool:
    """Whether the firmware may still go on from a failed network boot. That can take minutes, since it tries IPv6,
    HTTP and its other ports before a disk."""
    has_left_firmware = case.reading.facts.has(K.KERNEL, K.INITRD, K.PANIC, K.IPXE_SHELL)
    return case.reading.network and not has_left_firmware


def _has_fatal_line(case: Case) -> bool:
    """Whether the console has shown a line that a finding, such as a site's own, declares as fatal."""
    for mark in case.reading.facts.find(K.TROUBLE):
        cause = case.rules().causes.get(mark.first.code)
        if cause is None or cause.entry.id == "iso-no-network":  # the firmware goes on to the disk
            continue
        if cause.written.fatal and mark.last_order > case.after(*PROGRESS):
            return True
    return False


def _is_at_last_resort(case: Case) -> bool:
    for mark in case.reading.facts.find(K.CONSOLE_WAITS):
        is_last = mark.last_order > case.after(K.FIRMWARE, *PROGRESS)
        if is_last and _LAST_RESORT.search(mark.last.evidence.text):
            return True
    return False
