"""Findings about loaders and kernels that were fetched but not started: Secure Boot, architecture."""

from __future__ import annotations

import re

from plasmatui.model.boot import SignalKind
from plasmatui.model.words import Stage
from plasmatui.watch.boot_file_names import Role, name_of
from plasmatui.watch.facts import Mark
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.dhcp import pxe_errors
from plasmatui.watch.rules.diagnosis import Case, Hit, last_file, open_marks
from plasmatui.watch.rules.ipxe_errors import Errno, failed_with, image_status, is_image_refused, was_started
from plasmatui.watch.stages import ORDER

K = SignalKind
_OF_LOADERS = (K.IPXE_START, K.IPXE_ADDRESS, K.IPXE_FETCH, K.IPXE_ERROR, K.DISK_LOADER, K.LOADER_ERROR, K.BOOT_REFUSED)
UNNAMED = "the loader"
_ARCH = {0: "BIOS", 6: "UEFI IA32", 7: "UEFI x86-64", 9: "UEFI x86-64", 11: "UEFI ARM64", 15: "UEFI HTTP IA32"}
_ARCH |= {16: "UEFI HTTP x86-64", 19: "UEFI HTTP ARM64", 10: "UEFI ARM32", 27: "UEFI RISC-V"}
_BIOS_LOADER = re.compile(r"\.(k?kk?pxe|pxe|0)$", re.I)
_WIDTH_32 = re.compile(r"i386|ia32|bootia32|x86_32", re.I)
_ARM = re.compile(r"arm64|aa64|aarch64", re.I)
_X86 = re.compile(r"x86_64|x64|amd64|i386|ia32", re.I)


def loader_requests(case: Case) -> list[Mark]:
    return [
        m
        for m in case.reading.facts.find(K.TFTP_REQUEST)
        if case.reading.role(m.first.file) in (Role.LOADER, Role.UNKNOWN)
    ]


def first_file(marks: list[Mark], default: str = UNNAMED) -> str:
    return next((m.first.file for m in marks if m.first.file), default)


def image_of(case: Case, mark: Mark) -> str:
    """Return the image that iPXE could not start: the last fetched file that can be one, by its name or by the
    order."""
    fetched = [
        m
        for m in case.reading.facts.find(K.IPXE_FETCH, K.IPXE_FETCHED)
        if m.first_order <= mark.last_order and m.first.file
    ]
    images = [m for m in fetched if case.reading.role(m.first.file) in (Role.KERNEL, Role.LOADER)]
    latest = max(images, key=lambda m: m.first_order, default=None)
    return latest.first.file if latest is not None else last_file(case, mark)


def secure_boot(case: Case) -> Hit | None:
    """Find an image that Secure Boot refuses. The firmware refuses the loader, a loader the next image."""
    by_firmware = [m for m in case.reading.facts.find(K.BOOT_REFUSED) if m.first.code == "secure-boot"]
    by_firmware = [m for m in by_firmware if not _not_fetched(case, m) and not _passed_on(case, m)]
    for mark in by_firmware:
        if not case.reading.overcome(mark, Stage.TFTP_LOADER):
            name = first_file(loader_requests(case) + case.reading.facts.find(K.PXE_FILE))
            return Hit(f"The firmware refused to start {name}: Secure Boot does not trust it.", [mark.first])
    refused = [m for m in open_marks(case, Stage.HTTP_INITRD, K.IPXE_ERROR) if is_image_refused(m)]
    refused += [m for m in by_firmware if not case.reading.overcome(m, Stage.HTTP_INITRD)]
    if not refused:
        return None
    mark = refused[0]
    name = name_of(mark.first.file or image_of(case, mark)) or "the kernel"
    cause = f"Secure Boot does not trust {name}, which was fetched but must not be started"
    code = f" ({mark.first.code})" if mark.kind is K.IPXE_ERROR else ""
    lines = [m.first for m in refused]
    return Hit(f"{cause}{code}.", lines, remedies.SIGNED_KERNEL, stage=Stage.HTTP_INITRD)


def _not_fetched(case: Case, refusal: Mark) -> bool:
    """Whether the refused loader never came. UEFI also says `Access Denied` if it may not use the URL."""
    before = [m for m in case.reading.facts.find(K.PXE_ERROR, K.PXE_LOADED) if m.last_order < refusal.first_order]
    return bool(before) and max(before, key=lambda m: m.last_order).kind is K.PXE_ERROR


def _passed_on(case: Case, refusal: Mark) -> bool:
    """Whether the firmware only repeats the status with which iPXE ended. An untrusted certificate or HTTP's 403 ends
    it with `Access Denied`, too."""
    errors = (m for m in case.reading.facts.find(K.IPXE_ERROR) if m.first_order < refusal.first_order)
    return any(failed_with(m, Errno.EACCES, Errno.EPERM) and not is_image_refused(m) for m in errors)


def no_url(case: Case) -> list[Mark]:
    """Find a boot file name that is not a URL. UEFI HTTP boot ignores such offers (EDK II, HttpBootDhcp4.c) and then
    reports that it cannot get the file's size."""
    if not any(e.offer is not None for e in case.reading.facts.exchanges) or case.reading.facts.has(K.PXE_FILE):
        return []
    errors = open_marks(case, Stage.TFTP_LOADER, K.PXE_ERROR)
    return [m for m in errors if m.first.text.startswith("Could not retrieve NBP file size")]


def wrong_arch(case: Case) -> Hit | None:
    reading = case.reading
    named = sorted(reading.loader_asks, key=lambda e: not e.file)  # requests whose answer named a file first
    arch = next((e.arch for e in named if e.arch is not None), None)
    if arch is None and not reading.facts.has(K.BOOT_REFUSED, K.PXE_ERROR, K.IPXE_ERROR):
        return _not_started(case)
    refused = [m for m in open_marks(case, Stage.TFTP_LOADER, K.BOOT_REFUSED) if m.first.code != "secure-boot"]
    refused += pxe_errors(case, Stage.TFTP_LOADER, "79")
    foreign = [m for m in open_marks(case, Stage.IPXE_SCRIPT, K.IPXE_ERROR) if _is_foreign_loader(case, m)]
    refused += foreign
    requests = loader_requests(case) + reading.facts.find(K.PXE_FILE, K.PXE_LOADED)
    requests += [m for m in reading.facts.find(K.IPXE_FETCH) if foreign and reading.role(m.first.file) is Role.LOADER]
    name = image_of(case, foreign[0]) if foreign else ""
    name = name or first_file(requests, next((e.file for e in reading.loader_asks if e.file), ""))
    over = reading.position() > ORDER[Stage.TFTP_LOADER]
    wrong = not over and arch is not None and bool(name) and not _fits(arch, name)
    if not wrong and not refused:
        return _not_started(case)
    machine = f" ({_ARCH.get(arch, f'architecture {arch}')})" if arch is not None else "'s firmware"
    cause = f"The loader {name_of(name) or 'it got'} does not fit this machine{machine}."
    asks = [s for e in named for s in (e.ack or e.offer or e.first,)][:1]
    refused += refused or no_url(case)
    return Hit(cause, asks + [m.first for m in requests[:1]] + [m.first for m in refused[:2]])


def _not_started(case: Case) -> Hit | None:
    """Find a loader that was transferred but showed no sign of running before the firmware tried the next boot
    entry."""
    facts = case.reading.facts
    loaded = [m for m in facts.find(K.PXE_LOADED) if m.first.file]
    if not loaded or case.reading.position() != ORDER[Stage.TFTP_LOADER] or facts.has(*_OF_LOADERS):
        return None
    came = loaded[0]
    after = [m for m in facts.find(K.PXE_START, K.NO_BOOT_DEVICE) if m.last_order > came.first_order]
    asked = [
        m for m in facts.find(K.TFTP_REQUEST, K.HTTP_REQUEST) if case.reading.role(m.first.file) is not Role.LOADER
    ]
    if not after or asked:
        return None
    cause = (
        f"{name_of(came.first.file)} was loaded completely, but the firmware tried its next boot option: the "
        "loader does not "
        "fit this machine, is not trusted, or ended without a message."
    )
    return Hit(cause, [came.first, after[-1].last], remedies.NOT_STARTED)


def _is_foreign_loader(case: Case, mark: Mark) -> bool:
    """Whether iPXE fetched a loader that it cannot run: an EFI file on BIOS, or the other way round."""
    unfit = failed_with(mark, Errno.ENOEXEC) or (
        image_status(mark) in ("unsupported", "load error") and not was_started(mark)
    )
    return unfit and case.reading.role(image_of(case, mark)) is Role.LOADER


def _fits(arch: int, name: str) -> bool:
    bios_file = bool(_BIOS_LOADER.search(name))
    if arch == 0:
        return not name.lower().endswith(".efi")
    if bios_file:
        return False
    if arch in (6, 15):
        return bool(_WIDTH_32.search(name)) or not _X86.search(name)
    if arch in (7, 9, 16):
        return not _WIDTH_32.search(name) and not _ARM.search(name)
    if arch in (11, 19):
        return not _X86.search(name)
    return True
