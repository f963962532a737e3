"""Findings from the kernel on: panics, memory, emergency mode, the installer's network, boot loops, clocks."""

from __future__ import annotations

import re

from plasmatui.model.boot import SignalKind
from plasmatui.model.node import INSTALL_LOOP
from plasmatui.model.words import Severity, Stage
from plasmatui.watch.boot_file_names import Role, name_of, path_of, role_of
from plasmatui.watch.console.phases import ELSEWHERE, KEXEC
from plasmatui.watch.facts import LOGS, Mark
from plasmatui.watch.rules import diagnosis, remedies
from plasmatui.watch.rules.diagnosis import Case, Hit, Rule, is_accused
from plasmatui.watch.stages import ORDER
from plasmatui.watch.suspects import BEFORE_PROMPT

K = SignalKind
SKEW = 60.0
"""Two clocks may differ by this many seconds before it is reported."""

FIRST_BOOT_LIMIT = 1200.0
PATIENCE = 10.0
"""A question may wait on the console for this many seconds before it is reported."""

LOADER_PATIENCE = 60.0
"""Seconds that a loader may need until its first request. With spanning tree, iPXE waits for up to 50."""

STALL_FLOOR = 60.0
STALL_FACTOR = 3.0
STALL_DEFAULT = 300.0
"""Seconds without progress before a boot counts as stalled, if no usual times are known."""

POST_TIMEOUT = 900.0
"""Seconds for which firmware may be silent, however quick earlier boots were. Memory is trained again after a cold
start or a change, without any output: ASRock gave 400 s for only four DDR5 modules (X670E Steel Legend). This is half
of what Ironic allows from power-on to a running agent (`deploy_callback_timeout`, 1800 s)."""
_INIT_ENDED = re.compile(r"kill init! exitcode=0x([0-9a-f]{1,8})")
_CRASHES = {4: "an illegal instruction", 6: "an abort", 7: "a bus error", 11: "a segmentation fault"}
"""By Linux's number of the signal, which is in the lowest seven bits of that status (wait(2))."""
_NO_INIT = re.compile(r"^(?:Requested init|No (?:working )?init found)")
_NEEDS_FIRMWARE = re.compile(r"\b(?:bnx2|qed|cxgb|liquidio|nfp|myri10ge|e100\b)")
"""Drivers of wired cards that need their firmware file. Others, such as r8169, tg3 and ice, work without it."""
_NETWORK_UNIT = re.compile(
    r"wait-online|wait for network|networkd|network\.target|dhcp|network configuration|network manager|ifup", re.I
)


def _dead(case: Case, marks: list[Mark]) -> list[Mark]:
    """Return the marks that no login prompt followed."""
    up = case.reading.facts.find(K.LOGIN, K.SSH_UP)
    last = max((m.last_order for m in up), default=-1)
    return [m for m in marks if m.last_order > last]


def _stage_of_death(case: Case) -> Stage:
    return Stage.FIRST_BOOT if case.reading.disk else Stage.INITRD_START


def _out_of_memory(case: Case) -> Hit | None:
    full = [
        m for m in case.reading.facts.find(K.UNIT_FAILED) if m.first.code == "initrd" and "write error" in m.first.text
    ]
    marks = _dead(case, case.reading.facts.find(K.OUT_OF_MEMORY) + full)  # the RAM disk does not fit into memory
    if not case.reading.facts.find(K.OUT_OF_MEMORY) and not case.reading.facts.has(K.PANIC, K.EMERGENCY):
        marks = []
    if not marks:
        return None
    panic = [m.first for m in case.reading.facts.find(K.PANIC)][:1]
    is_adopted = case.reading.facts.was_found_running and case.last_login is not None
    if (is_adopted or case.reading.position() >= ORDER[Stage.INSTALLER_UP]) and not panic:
        cause = "The machine ran out of memory after the boot, and a process was killed."
        return Hit(cause, [marks[0].first], remedies.KILLED_PROCESS, Severity.WARNING)
    return Hit("The machine ran out of memory while it booted.", [marks[0].first, *panic], stage=_stage_of_death(case))


def _panic_rootfs(case: Case) -> Hit | None:
    marks = [m for m in _dead(case, case.reading.facts.find(K.PANIC)) if m.first.code == "rootfs"]
    if not marks:
        return None
    initrd = case.reading.spans.get(Stage.HTTP_INITRD)
    sent = [
        m.last
        for m in case.reading.facts.find(K.HTTP_REQUEST, K.IPXE_FETCHED)
        if case.reading.role(m.first.file) == "initrd"
    ]
    errors = case.reading.facts.find(K.LOADER_ERROR)
    if lost := [m.first for m in errors if role_of(m.first.file) is Role.INITRD]:
        cause = f"The kernel found no root file system, because its initrd was not loaded: {diagnosis.said(lost[-1])}"
        return Hit(cause, [lost[-1], marks[0].first], remedies.NO_INITRD, stage=_stage_of_death(case))
    if initrd is None or not sent:
        why = ": no initial RAM disk was seen to be fetched" if case.reading.network else ""
    else:
        size = f" with {initrd.bytes} bytes" if initrd.bytes else ""
        why = f": it got {path_of(sent[-1].file)}{size}, but found no init in it or was not given it"
    return Hit(
        f"The kernel found no root file system{why}.",
        [*sent[-2:], marks[0].first],
        stage=_stage_of_death(case),
        end=True,
    )


def _panic(case: Case) -> Hit | None:
    marks = [m for m in _dead(case, case.reading.facts.find(K.PANIC)) if m.first.code != "rootfs"]
    if not marks:
        return None
    said = marks[0].first.text or marks[0].first.evidence.text
    remedy = remedies.NO_INIT if _NO_INIT.search(said) else ""
    lines = [marks[0].first, *(m.first for m in marks[1:2] if m.first.code != "halted")]  # that repeats the first
    cause = f"The kernel panicked: {said}"
    if (status := _INIT_ENDED.search(said)) is not None and (crash := _CRASHES.get(int(status[1], 16) & 0x7F)):
        cause, remedy = f"{cause} (init crashed with {crash})", remedies.INIT_CRASHED
    return Hit(cause, lines, remedy, stage=_stage_of_death(case), end=True, named=said)


def _emergency(case: Case) -> Hit | None:
    marks = _dead(case, case.reading.facts.find(K.EMERGENCY))
    if not marks:
        return None
    units = [m.first for m in case.reading.facts.find(K.UNIT_FAILED)][:3]
    because = f" after: {diagnosis.said(units[0])}" if units else "."
    cause = f"The system stopped in emergency mode{because}"
    named = units[0].evidence.text if units else ""
    return Hit(cause, [*units, marks[0].first], stage=_stage_of_death(case), end=True, named=named)


def _no_network(case: Case) -> Hit | None:
    reading = case.reading
    reached = Stage.SSH_READY in reading.spans and reading.spans[Stage.SSH_READY].done
    if reading.disk or reached or any(e.ack is not None for e in reading.system):
        return None
    failed = [
        m for m in reading.facts.find(K.UNIT_FAILED) if _NETWORK_UNIT.search(m.first.text or m.first.evidence.text)
    ]
    asked = [e for e in reading.system if e.asked >= 3 and e.ack is None]
    if reading.facts.has(K.SSH_UP) or not (failed or asked):  # sshd also starts without a network
        return _card_without_firmware(case)
    lines = [e.first for e in asked[:1]] + [m.first for m in failed[:1]]
    what = "requests an address and gets none" if asked else "has no address"
    lacks = [m.first for m in reading.facts.find(K.TROUBLE) if m.first.code == "firmware"]
    if lacks:
        cause = f"The installer runs but {what}: its network interface's firmware file is not in the image."
        return Hit(cause, [lacks[0], *lines], remedies.FIRMWARE_FILE, stage=Stage.INSTALLER_UP)
    return Hit(f"The installer runs but {what}.", lines, stage=Stage.INSTALLER_UP)


def _card_without_firmware(case: Case) -> Hit | None:
    """Find an installer that nobody has reached, and whose network card lacks a file without which it has no link.
    It is a warning, because the machine may have another card."""
    lacks = [m.first for m in case.reading.facts.find(K.TROUBLE) if m.first.code == "firmware"]
    needed = [line for line in lacks if _NEEDS_FIRMWARE.search(line.evidence.text)]
    if not needed or not case.reading.facts.has(K.LOGIN) or not (case.at_end or case.waited >= PATIENCE):
        return None
    cause = "The installer runs, but nothing shows that it has a network: a NIC's firmware file is not in the image."
    return Hit(cause, needed[:1], remedies.FIRMWARE_FILE, Severity.WARNING, Stage.INSTALLER_UP)


def _loads_from_network(case: Case) -> bool:
    """Whether this boot takes its system from the network. One that has only asked may still go on to its disk."""
    return case.reading.network and (case.at_end or case.reading.position() >= ORDER[Stage.HTTP_KERNEL])


def _install_loop(case: Case) -> Hit | None:
    if not _loads_from_network(case) or (before := case.count_network_boots()) < 2:
        return None
    times = before + 1
    lines = [s.first for s in case.reading.facts.find(K.PXE_START, K.TFTP_REQUEST, K.HTTP_REQUEST)][:2]
    return Hit(f"The machine booted the installer from the network {times} times in a row.", lines, stage=Stage.REBOOT)


def _boot_loop(case: Case) -> Hit | None:
    """Find a machine that restarts again and again: each time the kernel runs, but the system does not start."""
    if case.reading.position() >= ORDER[Stage.INSTALLER_UP]:
        return None
    ends = case.restarts()
    if len(ends) < 2:
        return None
    said = ends[0].text or ends[0].evidence.text
    cause = f"The machine started its kernel {len(ends)} times in a row and restarted before a system was up ({said})."
    first = [m.first for m in case.reading.facts.find(K.FIRMWARE, K.PXE_START, K.IPXE_START)][:1]
    severity = None if case.at_end else Severity.WARNING
    return Hit(cause, [*ends[:3], *first], severity=severity, stage=Stage.KERNEL_START)


def _to_network(case: Case) -> Hit | None:
    if not _loads_from_network(case) or case.count_network_boots() != 1:
        return None
    lines = [e.first for e in (case.reading.loader_asks or case.reading.ipxe_asks)[:1]]
    lines += [m.first for m in case.reading.facts.find(K.PXE_START, K.TFTP_REQUEST)][:1]
    return Hit(
        "After the installer, the machine booted from the network again instead of its disk.", lines, stage=Stage.REBOOT
    )


def _first_boot(case: Case) -> Hit | None:
    reading = case.reading
    if not reading.disk or case.waited < FIRST_BOOT_LIMIT or reading.position() >= ORDER[Stage.FIRST_BOOT]:
        return None
    if (hung := _hangs_after_ipxe(case)) is not None:
        return hung
    marks = reading.facts.find(K.DISK_LOADER, K.KERNEL, K.UNIT_FAILED)
    cause = f"The installed system did not come up within {case.waited / 60:.0f} minutes."
    return Hit(cause, [m.last for m in marks[-2:]], stage=Stage.FIRST_BOOT, end=True)


def _hangs_after_ipxe(case: Case) -> Hit | None:
    """Find a boot whose last sign is the `exit` of its boot script."""
    marks = [mark for mark in case.reading.facts.marks.values() if mark.kind not in LOGS]
    last = max(marks, key=lambda mark: mark.last_order, default=None)
    if last is None or last.first.code != "ipxe-exit":
        return None
    cause = "The boot script left iPXE for the next boot entry, but the firmware has not gone on."
    return Hit(cause, [last.last], remedies.AFTER_EXIT, stage=Stage.DISK_BOOT)


def _clock_skew(case: Case) -> Hit | None:
    facts = case.reading.facts
    if facts.skew > SKEW and facts.skew_line is not None:
        return Hit(f"A server's clock is {facts.skew:.0f} s ahead of this one.", [facts.skew_line])
    served = {path_of(m.first.file): m for m in facts.find(K.HTTP_REQUEST) if m.count == 1}
    for mark in facts.find(K.IPXE_FETCHED):
        other = served.get(path_of(mark.first.file))
        if other is None or mark.first.wall is None or other.first.wall is None or mark.count > 1:
            continue
        apart = other.first.wall - mark.first.wall
        if abs(apart) > SKEW:
            return Hit(
                f"The clocks of the web server and of the console differ by {abs(apart):.0f} s.",
                [other.first, mark.first],
            )
    return None


def _waits(case: Case) -> Hit | None:
    """Find a console that waits for input, or firmware that has nothing left to boot."""
    facts = case.reading.facts
    marks = facts.find(K.CONSOLE_WAITS, K.NO_BOOT_DEVICE)
    if not marks or not (case.at_end or case.waited > PATIENCE):
        return None
    last = max(marks, key=lambda mark: mark.last_order)
    if any(m.last_order > last.last_order for m in facts.marks.values() if m.kind not in LOGS):
        return None
    halted = last.first.code == "halted"
    line = last.first if halted else last.last
    said, remedy = (line.text or line.evidence.text).strip(), ""
    if said.endswith(">") and any(
        is_accused(each) and each.evidence.line > line.evidence.line for each in case.suspects(recent=True)
    ):
        return None  # a command was typed at this prompt, and failed
    if last.kind is K.NO_BOOT_DEVICE:
        left = case.reading.network or case.reading.ipxe
        tried = "It left the network boot, and the" if left else "It did not boot from the network; the"
        cause = f"{tried} firmware finds nothing else to boot ({said})."
        remedy = (
            "Set the boot device (`plasmatui bootdev pxe NODE`), and see that the firmware boots the NIC that has a "
            "cable; a boot script that ends with `exit` needs a disk with a system."
        )
    elif halted:
        cause = f"The firmware stopped: {said}"
        remedy = (
            "Read the lines before it and `plasmatui sel NODE`. If they name a part, reseat or replace it; if they "
            "name a loader or its medium, write it again. Then switch the machine off and on."
        )
    elif said.startswith("grub") and (
        errors := [m.first for m in facts.find(K.LOADER_ERROR) if m.first.code == "disk"]
    ):
        cause = f"GRUB does not find its own files on the disk: {errors[-1].evidence.text.strip()}"
        remedy = remedies.GRUB_DISK
    else:
        cause = f"The console waits for input: {said}"
        remedy = (
            "Read what the console shows before the question, and the event log (`plasmatui sel NODE`). Then answer "
            "it: `plasmatui console NODE`."
        )
    stage = case.reading.reached or Stage.FIRMWARE
    before = [each for order, each in facts.suspects if each.code == BEFORE_PROMPT and order + 1 == last.last_order]
    return Hit(cause, [line, last.last, *before], remedy=remedy, stage=stage, end=True)


def _mute(case: Case) -> Hit | None:
    """Find a kernel that a loader started and that has given no sign since."""
    facts = case.reading.facts
    last = max(facts.marks.values(), key=lambda m: m.last_order, default=None)
    if last is None or not (case.at_end or case.waited > STALL_DEFAULT):
        return None
    autoexec = last.kind is K.IPXE_ERROR and "autoexec.ipxe" in last.last.evidence.text
    if autoexec or (last.kind is K.IPXE_START and last.last.evidence.text.endswith("devices...")):
        cause = "iPXE hangs while it initialises the machine's devices."
        return Hit(cause, [last.last], remedies.OTHER_DRIVER, stage=Stage.DHCP_IPXE, end=True)
    if last.kind is K.PXE_ERROR and case.reading.position() < ORDER[Stage.TFTP_LOADER]:  # no script's `exit`
        said = last.last.text or last.last.evidence.text
        cause = f"The firmware left the network boot after the stage {case.reading.reached or Stage.FIRMWARE}: {said}"
        return Hit(cause, [last.last], remedies.LEFT_NETWORK)
    if last.kind is K.LOADER_ERROR and last.first.code == "disk":
        cause = f"GRUB cannot read the disk: {last.last.evidence.text.strip()}"
        return Hit(cause, [last.last], remedies.GRUB_DISK)
    if (silent := _hangs_after_ipxe(case) or _silent_loader(case, last)) is not None:
        return silent
    if last.kind is K.REBOOT and last.last.text == KEXEC:
        cause = "kexec left the running system, but the new kernel has no output on this console."
        return Hit(cause, [last.last], remedies.MUTE_KEXEC, stage=Stage.KERNEL_START, end=True)
    if last.kind is not K.KERNEL:
        return None
    if "Linux version" in last.last.evidence.text or last.last.text == ELSEWHERE:
        return None
    cause = f"The kernel was started but has no output on this console ({last.last.evidence.text})."
    return Hit(cause, [last.last], remedies.MUTE_KERNEL, stage=Stage.KERNEL_START)


def _silent_loader(case: Case, last: Mark) -> Hit | None:
    """Find a loader that was fetched and then requested nothing. A recording may have been cut off there, so the
    servers' logs must go on for a while."""
    reading = case.reading
    came = reading.reached is Stage.TFTP_LOADER
    if not (came or reading.reached is Stage.DHCP_LOADER) or reading.facts.has(
        K.IPXE_START, K.DISK_LOADER, K.LOADER_ERROR
    ):
        return None
    fetched = reading.facts.find(K.TFTP_REQUEST, K.TFTP_DONE, K.HTTP_REQUEST, K.PXE_LOADED, K.PXE_FILE)
    asked = [m.first.file for m in fetched if m.first.file]
    if reading.facts.exchanges and reading.facts.exchanges[-1].last_order > last.last_order:
        return None  # it asks for an address again, or a system renews its lease
    if last not in fetched or not asked or any(reading.role(file) is not Role.LOADER for file in asked):
        return None
    if max(case.waited, case.servers.went_on(reading.facts.last_wall)) < LOADER_PATIENCE:
        return None
    cause = f"The machine {'fetched' if came else 'requested'} {name_of(asked[-1])} and has requested nothing since."
    return Hit(cause, [last.first, last.last], remedies.NOT_STARTED, stage=Stage.TFTP_LOADER)


def _stalled(case: Case) -> Hit | None:
    """Find a boot without progress for much longer than usual, if no other finding explains it."""
    reading = case.reading
    running = [s for s in reading.ordered() if not s.done]
    if (waits := _waits(case) or _mute(case)) is not None:
        return waits
    if case.waited <= 0 or reading.position() >= ORDER[Stage.INSTALLER_UP]:
        return None
    if reading.facts.ended and not reading.restarting:
        return None
    stage = running[-1].stage if running else (reading.reached or Stage.FIRMWARE)
    usual = case.usual(reading.node, stage) if case.usual is not None else None
    limit = STALL_DEFAULT if usual is None else max(STALL_FLOOR, usual * STALL_FACTOR)
    if stage is Stage.FIRMWARE or reading.restarting:
        limit = max(limit, POST_TIMEOUT)
    if case.waited < limit:
        return None
    than = f", which usually takes {usual:.0f} s" if usual is not None else ""
    last = max(reading.facts.marks.values(), key=lambda m: m.last_order, default=None)
    return Hit(
        f"No progress for {case.waited:.0f} s in the stage {stage}{than}.",
        [last.last] if last else [],
        stage=stage,
        end=True,
    )


SYSTEM_RULES = (
    Rule("out-of-memory", Stage.INITRD_START, _out_of_memory, (K.OUT_OF_MEMORY, K.UNIT_FAILED)),
    Rule("kernel-panic-rootfs", Stage.INITRD_START, _panic_rootfs, (K.PANIC,)),
    Rule("kernel-panic", Stage.INITRD_START, _panic, (K.PANIC,)),
    Rule("emergency-shell", Stage.INITRD_START, _emergency, (K.EMERGENCY,)),
    Rule("installer-no-network", Stage.INSTALLER_UP, _no_network, (K.STAGE2, K.SYSTEMD, K.LOGIN)),
    Rule("boot-loop", Stage.KERNEL_START, _boot_loop),
    Rule(INSTALL_LOOP, Stage.REBOOT, _install_loop),
    Rule("rebooted-to-network", Stage.REBOOT, _to_network),
    Rule("first-boot-timeout", Stage.FIRST_BOOT, _first_boot),
    Rule("clock-skew", Stage.FIRMWARE, _clock_skew),
    Rule("stalled", Stage.FIRMWARE, _stalled),
)
