"""Findings about HTTP transfers that do not begin, stall, or end too early."""

from __future__ import annotations

import re

from plasmatui.base.hostnames import host_of_url
from plasmatui.model.boot import Signal, SignalKind
from plasmatui.model.words import Severity, Stage
from plasmatui.watch.boot_file_names import Role, path_of
from plasmatui.watch.facts import LOGS, STALLED, Mark, is_boot_client
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.diagnosis import Case, Hit, file_of, ipxe_errors, last_file
from plasmatui.watch.rules.ipxe_errors import (
    UNREACHABLE,
    certificate_fault,
    errno_of,
    http_answer,
    is_certificate,
    is_name_unknown,
    name_fault,
    san_device,
    tls_fault,
)
from plasmatui.watch.stages import ORDER

K = SignalKind
_STAGE = {Role.SCRIPT: Stage.IPXE_SCRIPT, Role.KERNEL: Stage.HTTP_KERNEL, Role.INITRD: Stage.HTTP_INITRD}
_UNPACKED = 1 << 32
"""Most bytes of a compressed RAM disk that Linux can unpack (zlib counts the remaining bytes in 32 bits)."""
_ESSENTIAL = re.compile(
    r"^(?!.*\.(?:sig|asc|gpg|sha\w*|md5\w*)$).*(?:rootfs|squashfs|\.(?:iso|sfs|ign|ks|wim)$|modloop|install\.img$"
    r"|ignition|kickstart|ks\.cfg$|preseed|user-data$|answer)"
)
"""Names of files without which an installer or a live system cannot go on."""
_CUT = ("truncated", "prematurely closed", "timed out", "reset by peer", "Broken pipe")
_WHAT = {Role.KERNEL: "the kernel", Role.INITRD: "the initial RAM disk"}


def stage_of(case: Case, mark: Mark) -> Stage:
    """Return the stage in which an iPXE error stops a boot."""
    return _STAGE.get(case.reading.role(last_file(case, mark)), Stage.IPXE_SCRIPT)


def sent_of(case: Case, file: str) -> list[Mark]:
    """Return the lines about a file in web servers' logs."""
    path = path_of(file)
    return [m for m in case.reading.facts.find(K.HTTP_REQUEST) if path_of(m.first.file) == path]


def http_unreachable(case: Case) -> Hit | None:
    reading = case.reading
    for mark in ipxe_errors(case):
        if san_device(mark) is not None:  # a disk's error, although it has the class of a download's
            continue
        file = file_of(case, mark)
        stage = _STAGE.get(reading.role(file), Stage.IPXE_SCRIPT)
        if ("://" in file and not file.startswith(("http:", "https:"))) or not file or reading.overcome(mark, stage):
            continue
        untrusted = is_certificate(mark) and file.startswith("https:")
        if errno_of(mark.first.code) in UNREACHABLE or untrusted or tls_fault(mark) or is_name_unknown(mark):
            hit = _why(case, mark, file, untrusted=untrusted)
            hit.stage = stage
            return hit
    for mark in reading.facts.find(K.HTTP_REQUEST):
        status = mark.first.status
        if status is not None and status >= 500 and is_boot_client(mark.first):
            stage = _STAGE.get(reading.role(mark.first.file), Stage.IPXE_SCRIPT)
            if not reading.overcome(mark, stage):
                cause = f"The web server answers {status} (an error of its own) for {path_of(mark.first.file)}."
                return Hit(cause, [mark.last], remedies.SERVER_FAILS, stage=stage)
    return _standstill(case) or _firmware_http(case) or _kernel_cut(case)


def _why(case: Case, mark: Mark, file: str, *, untrusted: bool) -> Hit:
    """Return why iPXE did not get a file, and the remedy."""
    sent, why, code = sent_of(case, file), mark.first.text or mark.first.code, mark.first.code
    lines = [*(m.last for m in sent[:1]), mark.first]
    if fault := tls_fault(mark):
        return Hit(
            f"iPXE and the server of {file} have no TLS version or cipher in common ({code}): {fault}.",
            lines,
            remedies.TLS,
        )
    if untrusted:
        fault = certificate_fault(mark) or "its certificate or the clock is wrong"
        return Hit(f"iPXE does not trust the server of {file} ({code}): {fault}.", lines, remedies.CERTIFICATE)
    if is_name_unknown(mark):
        host = host_of_url(file) or file
        return Hit(f"iPXE cannot resolve the name {host} ({code}): {name_fault(mark)}.", lines, remedies.NAME)
    status = sent[-1].first.status or 0 if sent else 0
    if status >= 500 or http_answer(mark):
        cause = f"The web server answers {file} with an error ({status if status >= 400 else http_answer(mark)})."
        return Hit(cause, lines, remedies.SERVER_FAILS)
    if sent:
        return Hit(
            f"The transfer of {file} was interrupted ({why}), although the server's log shows the request.", lines
        )
    if down := case.servers.down("http", case.reading.facts.begin):
        reason = f": {down[0].text}" if down[0].text else ""
        return Hit(
            f"iPXE cannot reach {file}; the web server is not running{reason}.", [*down, *lines], remedies.SERVER_DOWN
        )
    logged = "; the web server's log does not show the request" if case.servers.speaks("http") else ""
    return Hit(f"iPXE cannot reach {file} ({why}){logged}.", lines)


def _standstill(case: Case) -> Hit | None:
    """Find a transfer that neither fails nor continues: iPXE waits forever."""
    fetches = case.reading.facts.find(K.IPXE_FETCH)
    for mark in fetches:
        if mark.first.code == STALLED and not case.reading.overcome(mark, stage_of(case, mark)):
            return _stands(case, mark)
    last = max((m for m in case.reading.facts.marks.values() if m.kind not in LOGS), key=_last_order, default=None)
    if last is None or last.kind is not K.IPXE_FETCH or not case.at_end or last.last.percent is None:
        return None
    if last.last.percent >= 100 or case.reading.overcome(last, stage_of(case, last)):
        return None
    hit = _stands(case, last)
    if not sent_of(case, last.first.file):  # servers write their line only at the end of a transfer
        hit.severity = Severity.WARNING
    return hit


def _stands(case: Case, mark: Mark) -> Hit:
    file, stage = file_of(case, mark), stage_of(case, mark)
    sent = [m.last for m in sent_of(case, file)]
    if mark.last.percent is None and not sent:
        cause = f"The transfer of {file} does not begin: the server sends no data."
        return Hit(cause, [mark.last], stage=stage)
    begun = f"The transfer of {file} does not begin"
    if mark.last.percent is not None:
        begun = f"The transfer of {file} stopped at {mark.last.percent:.0f} %"
    return Hit(f"{begun}: the server's data do not arrive.", [*sent[:1], mark.last], remedies.STANDS, stage=stage)


def _last_order(mark: Mark) -> int:
    return mark.last_order


def _firmware_http(case: Case) -> Hit | None:
    """Find a UEFI HTTP boot that did not get its loader."""
    reading = case.reading
    for mark in reading.facts.find(K.HTTP_REQUEST):
        status = mark.first.status
        if (
            reading.role(mark.first.file) is Role.LOADER
            and status is not None
            and status >= 400
            and not reading.overcome(mark, Stage.TFTP_LOADER)
        ):
            errors = [m.first for m in reading.facts.find(K.PXE_ERROR)][-1:]
            cause = f"The web server answers {status} for {path_of(mark.first.file)}, the loader of UEFI HTTP boot."
            return Hit(cause, [mark.first, *errors], stage=Stage.TFTP_LOADER)
    named = [m.first for m in reading.facts.find(K.PXE_FILE) if m.first.file.startswith("http")]
    for mark in reading.facts.find(K.PXE_ERROR):
        if named and not mark.first.code and not reading.overcome(mark, Stage.TFTP_LOADER):
            return _by_firmware(named[-1], mark.first)
    return None


def _by_firmware(named: Signal, error: Signal) -> Hit:
    """Explain a failed UEFI HTTP boot by its error text (EDK II `NetworkPkg/HttpBootDxe`)."""
    said = error.text.rstrip(".")
    remedy = ""
    if "DNS" in said:
        remedy = remedies.NAME
    elif "only HTTPS" in said:
        remedy = remedies.HTTPS_ONLY
    elif "TLS" in said or "HTTPS" in said:
        remedy = remedies.FIRMWARE_CERTIFICATE
    return Hit(f"The firmware cannot load {named.file}: {said}.", [named, error], remedy, stage=Stage.TFTP_LOADER)


def _shortened(case: Case, role: Role) -> tuple[Mark, int] | None:
    """Find a file of this role that was sent incompletely, and its full size, which the answer or other transfers
    show."""
    for mark in case.reading.facts.find(K.HTTP_REQUEST):
        if case.reading.role(mark.first.file) is not role or mark.first.status not in (200, 206):
            continue
        whole = mark.last.total or case.servers.sizes.whole(mark.first.file, mark.bytes)
        if whole and 0 < mark.bytes < whole and mark.first.code != "HEAD" and is_boot_client(mark.first):
            return mark, whole
    return None


def _kernel_cut(case: Case) -> Hit | None:
    """Find a kernel that was sent incompletely, after which the boot did not continue."""
    short = _shortened(case, Role.KERNEL)
    if short is None or case.reading.position() >= ORDER[Stage.HTTP_INITRD] or not stopped(case):
        return None
    mark, whole = short
    cause = f"The transfer of {path_of(mark.first.file)} was interrupted: {mark.bytes} of {whole} bytes were sent."
    lines = [mark.last, *console_of(case, mark.first.file)]
    return Hit(cause, lines, remedies.STANDS, stage=Stage.HTTP_KERNEL)


def console_of(case: Case, file: str) -> list[Signal]:
    """Return the last console message about a file."""
    path = path_of(file)
    marks = case.reading.facts.find(K.IPXE_FETCHED, K.IPXE_FETCH)
    return [m.last for m in marks if path_of(m.first.file) == path][-1:]


def came_to_nothing(case: Case) -> bool:
    return case.reading.position() < ORDER[Stage.INITRD_START]


def stopped(case: Case) -> bool:
    """Whether the boot ended before its system ran."""
    facts = case.reading.facts
    return facts.has(K.PANIC, K.EMERGENCY, K.IPXE_ERROR) or (came_to_nothing(case) and case.at_end)


def too_large(case: Case) -> Hit | None:
    """Find a compressed RAM disk that arrived complete, but is too large for the kernel to unpack."""
    broken = [m.first for m in case.reading.facts.find(K.UNIT_FAILED) if m.first.code == "initrd"]
    sent = [m.last for m in case.reading.facts.find(K.HTTP_REQUEST) if case.reading.role(m.first.file) is Role.INITRD]
    size = (sent[-1].bytes or 0) if sent else 0
    if not broken or size <= _UNPACKED:
        return None
    cause = f"The initial RAM disk is complete ({size / 1e9:.1f} GB), but the kernel unpacks at most 4 GiB."
    return Hit(cause, [sent[-1], broken[0]])


def truncated(case: Case) -> Hit | None:
    """Find an initial RAM disk that arrived incomplete or damaged, or that the kernel cannot unpack."""
    if case.reading.position() >= ORDER[Stage.INSTALLER_UP]:
        return None
    panic = [m.first for m in case.reading.facts.find(K.PANIC)][:1]
    short = _shortened(case, Role.INITRD)
    if short is not None and stopped(case):
        mark, whole = short
        cause = f"{path_of(mark.first.file)} is incomplete: {mark.bytes} of {whole} bytes were sent."
        return Hit(cause, [mark.last, *console_of(case, mark.first.file), *panic])
    broken = [m.first for m in case.reading.facts.find(K.UNIT_FAILED) if m.first.code == "initrd"]
    never_up = case.at_end and case.reading.facts.has(K.TROUBLE)
    if broken and (stopped(case) or never_up) and "write error" not in broken[0].text.lower():
        sent = [
            m.last for m in case.reading.facts.find(K.HTTP_REQUEST) if case.reading.role(m.first.file) is Role.INITRD
        ]
        size = f" ({sent[-1].bytes} bytes of {path_of(sent[-1].file)} were sent)" if sent else ""
        cause = f"The kernel cannot unpack the initial RAM disk{size}: it is incomplete or damaged."
        return Hit(cause, [*sent[-1:], broken[0], *panic])
    return _broken_off(case)


def _broken_off(case: Case) -> Hit | None:
    """Find a file that the web server reports as sent incompletely."""
    for mark in case.reading.facts.find(K.HTTP_ERROR):
        role = case.reading.role(mark.first.file)
        if role not in _WHAT or mark.first.code or not any(words in mark.first.text for words in _CUT):
            continue
        if came_to_nothing(case) and case.at_end:
            cause = f"{path_of(mark.first.file)} was not sent completely: {mark.first.text}."
            sent = [m.last for m in sent_of(case, mark.first.file)]
            return Hit(cause, [*sent[:1], mark.first], stage=_STAGE[role])
    return None


def system_lacks(case: Case) -> Hit | None:
    """Find a root image or configuration that a system requests, does not get, and without which it cannot go on."""
    reading = case.reading
    asked = [m for m in reading.facts.find(K.HTTP_REQUEST) if not is_boot_client(m.last)]
    last = max(asked, key=_last_order, default=None)
    if (
        last is None
        or not case.at_end
        or reading.facts.has(K.TROUBLE)
        or reading.position() > ORDER[Stage.INITRD_START]
    ):
        return None
    status, file = last.last.status or 0, path_of(last.last.file)
    if status < 400 or last.last_order < reading.facts.fetched_order or _ESSENTIAL.search(file) is None:
        return None
    cause = f"The web server answers {status} for {file}, which the started system needs."
    severity = None if last.count > 1 else Severity.WARNING  # it may have gone on without another request
    return Hit(cause, [last.last], remedies.READABLE if status in (401, 403) else remedies.GONE, severity)
