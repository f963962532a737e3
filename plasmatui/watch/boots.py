"""Find where one boot ends and the next begins.

A source is first compared with itself: if a web server logs a script after a kernel, that is a new boot, whatever the
console's clock says. Between different sources, a line must be later by more than clock errors and delays explain.
"""

from __future__ import annotations

import math
import re

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.model.words import Stage
from plasmatui.watch.boot_file_names import Role, name_of, role_of
from plasmatui.watch.facts import BootFacts, is_boot_client

APART = 5.0
"""Two sources may differ by this many seconds for the same event: clocks, delays, whole seconds."""

WHOLE = 1.0
"""Largest error, in seconds, of a log with whole seconds, or of a clock offset estimated from one."""

UNSEEN_START = 60.0
"""Seconds by which a kernel's time stamps may be ahead of a boot's first signal, which may have been read late."""

K = SignalKind
_UPTIME = re.compile(r"\s*\[\s*(\d{1,9}\.\d+)\]")
_CONSOLE_STARTS = frozenset({K.FIRMWARE, K.PXE_START, K.IPXE_START, K.DISK_LOADER})
_EARLY = frozenset({K.KERNEL, K.INITRD, K.PANIC, K.LOADER_ERROR, K.NO_BOOT_DEVICE})
"""What a system that shuts down does not print. A panic may be its own, but whoever ordered the reboot waits for the
next boot, and must hear of it."""
_OF_SYSTEM = _EARLY | {K.STAGE2, K.SYSTEMD, K.LOGIN, K.SSH_UP, K.EMERGENCY, K.CONSOLE_WAITS}
_QUESTIONS = frozenset({K.DHCP_DISCOVER, K.DHCP_OFFER, K.DHCP_PROXY, K.DHCP_IGNORED})
_POWER_ON = re.compile(
    r"^SeaBIOS|^coreboot|American Megatrends|^AMIBIOS|^Phoenix|BIOS Date|ProLiant|Lifecycle Controller"
    r"|^POST [0-9A-F]{2}",
    re.I,
)
_NETWORK_ROM = ("PXEClient", "HTTPClient")
_DOWNLOADS = frozenset({K.HTTP_REQUEST, K.HTTP_PROGRESS})
_FETCHED_BEFORE = {Role.KERNEL: 1, Role.INITRD: 2}
"""`BootFacts.fetched` of a boot that downloads such a file next."""


def starts_boot(facts: BootFacts, signal: Signal) -> bool:
    """Whether a signal is the first of a new boot."""
    kind = signal.kind
    if kind is K.BOOT_ID:
        return _had_another_id(facts, signal)
    if facts.leaving and (kind in _EARLY or (kind is K.STAGE_DONE and signal.code == Stage.DISK_BOOT)):
        return True
    if kind in _OF_SYSTEM and facts.has(K.REBOOT):
        return True  # a quiet kernel after firmware without a banner
    if kind is K.TROUBLE and signal.text in ("firmware", "bmc"):
        return facts.has(K.POWER_OFF) or (signal.text == "firmware" and (facts.leaving or facts.has(K.REBOOT)))
    if kind in _CONSOLE_STARTS:
        return _console_starts(facts, signal)
    if kind is K.INITRD:
        return facts.has(K.STAGE2, K.LOGIN)
    if kind is K.KERNEL:
        return facts.console == 3 or (facts.ended and facts.console >= 2)
    if (kind in _QUESTIONS or kind is K.TFTP_REQUEST) and _was_off(facts, signal):
        return True
    if kind in _QUESTIONS:
        asks = signal.ipxe is True or signal.arch is not None or signal.vendor.startswith(_NETWORK_ROM)
        return asks and _came_far(facts) and _later(facts, signal)
    if kind is K.TFTP_REQUEST:
        far = facts.fetched >= 1 or facts.console >= 2
        return far and role_of(signal.file) is Role.LOADER and _later(facts, signal)
    if kind is K.HTTP_REQUEST:
        script = facts.fetched >= 2 and is_boot_client(signal) and role_of(signal.file) is Role.SCRIPT
        return script and _after_fetch(facts, signal)
    return False


def is_late(facts: BootFacts, signal: Signal, present: float = math.inf) -> bool:
    """Whether a line belongs to the previous boot, because it is older than everything of this one.

    Args:
        present: Unix seconds. A boot seems to begin later if the clock was set back, or a server's clock is ahead.
    """
    if signal.wall is None or facts.begin is None:
        return False
    return signal.wall < min(facts.begin, present) - APART


def is_interrupted_download(previous: BootFacts, current: BootFacts, signal: Signal) -> bool:
    """Whether a line is about a kernel or initrd that the previous boot was downloading when the machine was reset.

    A web server logs a request when it ends, and a machine that is reset closes no connection. So the line has a time
    within the next boot: nginx writes it after its `send_timeout`, which is 60 seconds by default.
    """
    if signal.kind not in _DOWNLOADS or not is_boot_client(signal) or role_of(signal.file) not in _FETCHED_BEFORE:
        return False
    return _was_downloading(previous, signal.file) and not _may_have_requested(current, signal.file)


def _was_downloading(facts: BootFacts, file: str) -> bool:
    has_started_kernel = facts.console >= 2
    if has_started_kernel or _mentions(facts, file, K.HTTP_REQUEST):
        return False
    was_next = facts.fetched == _FETCHED_BEFORE[role_of(file)]
    return was_next or _mentions(facts, file, K.IPXE_FETCH, K.HTTP_PROGRESS)


def _may_have_requested(facts: BootFacts, file: str) -> bool:
    role = role_of(file)
    if facts.fetched >= _FETCHED_BEFORE[role] or _mentions(facts, file, K.IPXE_FETCH, K.IPXE_FETCHED):
        return True
    # The web server logs nothing before the kernel if the script is embedded in iPXE, or comes by TFTP.
    has_loader = facts.has(K.IPXE_START, K.TFTP_REQUEST) or any(exchange.ipxe for exchange in facts.exchanges)
    return role is Role.KERNEL and has_loader


def _mentions(facts: BootFacts, file: str, *kinds: SignalKind) -> bool:
    """Only names are compared, because a console may show a relative URL."""
    return any(name_of(mark.first.file) == name_of(file) for mark in facts.find(*kinds))


def is_old_panic(facts: BootFacts, signal: Signal) -> bool:
    """Whether a panic during the self-test is that of an earlier boot, which a BMC repeats from its buffer. Its time
    stamp then says that the kernel has run for longer than this boot has."""
    if signal.kind is not K.PANIC or signal.wall is None or facts.begin is None:
        return False
    is_in_firmware = facts.has(K.FIRMWARE) and facts.console < 2
    uptime = _UPTIME.match(signal.evidence.text)
    return is_in_firmware and uptime is not None and float(uptime[1]) > signal.wall - facts.begin + UNSEEN_START


def _console_starts(facts: BootFacts, signal: Signal) -> bool:
    if facts.console >= 2 or facts.ended or facts.leaving:
        return True
    if any(mark.first.text == "kernel" for mark in facts.find(K.TROUBLE)):
        return True  # a log that begins in a running system
    # After iPXE ran, power-on messages of the firmware mean a reset. Messages of its boot manager or shell do not: they
    # also appear when iPXE gives up.
    banner = signal.kind is K.FIRMWARE and _POWER_ON.search(signal.evidence.text) is not None
    return banner and any(kind is K.IPXE_START for kind, _, _ in facts.marks)


def _had_another_id(facts: BootFacts, signal: Signal) -> bool:
    """Whether the boot id before this new one was that of the current boot."""
    if facts.leaving or facts.has(K.BOOT_ID, K.REBOOT, K.POWER_OFF, K.PANIC):
        return True
    return bool(signal.text) and facts.begin is not None and facts.begin <= float(signal.text)


def _was_off(facts: BootFacts, signal: Signal) -> bool:
    """Whether a signal came after the machine was switched off, allowing for the known clock difference."""
    if signal.wall is None or facts.off_wall is None:
        return False
    hidden = WHOLE if facts.skew or signal.wall.is_integer() else 0.0
    return signal.wall > facts.off_wall + facts.skew + hidden


def _came_far(facts: BootFacts) -> bool:
    return facts.fetched >= 2 or facts.console >= 2 or facts.leaving


def _later(facts: BootFacts, signal: Signal) -> bool:
    """Whether a signal is later than those of other sources by more than clocks explain. Without times, order
    decides."""
    if signal.wall is None:
        return True
    latest = [w for w in (facts.fetched_wall, facts.console_wall if facts.console >= 2 else None) if w is not None]
    return not latest or signal.wall > max(latest) + APART


def _after_fetch(facts: BootFacts, signal: Signal) -> bool:
    return signal.wall is None or facts.fetched_wall is None or signal.wall >= facts.fetched_wall
