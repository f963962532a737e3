"""Decode iPXE's error numbers: `http://ipxe.org/4c0a6035` has class, source file and place.

Bits 30-24 are the POSIX class, 23-13 the source file, 12-8 the place in it, 7-0 the platform's code, which differs
between BIOS and EFI builds (ipxe: src/include/errno.h).
"""

from __future__ import annotations

import re
from enum import IntEnum

from plasmatui.watch.facts import Mark

TEXTS = {
    "Permission denied": 0x02,
    "Connection refused": 0x0E,
    "Connection reset": 0x0F,
    "Input/output error": 0x1D,
    "Network unreachable": 0x28,
    "No such file or directory": 0x2D,
    "Exec format error": 0x2E,
    "Not enough space": 0x31,
    "No space left on device": 0x34,
    "Operation not supported": 0x3C,
    "Operation not permitted": 0x41,
    "Result too large": 0x46,
    "Connection timed out": 0x4C,
}
"""iPXE's texts for its classes (src/core/errno.c), for logs that have only the text and not the number."""


class Errno(IntEnum):
    """The POSIX classes that rules use."""

    EACCES = 0x02
    EADDRNOTAVAIL = 0x04
    ECANCELED = 0x0B
    ECONNREFUSED = 0x0E
    ECONNRESET = 0x0F
    EHOSTUNREACH = 0x18
    EINVAL = 0x1C
    EIO = 0x1D
    ENETDOWN = 0x26
    ENETUNREACH = 0x28
    ENODEV = 0x2C
    ENOENT = 0x2D
    ENOEXEC = 0x2E
    ENOMEM = 0x31
    ENOSPC = 0x34
    ENOTCONN = 0x38
    ENOTSUP = 0x3C
    ENXIO = 0x3E
    EPERM = 0x41
    EPIPE = 0x42
    EPROTO = 0x43
    ERANGE = 0x46
    ETIMEDOUT = 0x4C
    PLATFORM = 0x7F


UNREACHABLE = frozenset(
    {
        Errno.ECONNREFUSED,
        Errno.ECONNRESET,
        Errno.EHOSTUNREACH,
        Errno.EIO,
        Errno.ENETDOWN,
        Errno.ENETUNREACH,
        Errno.ENOTCONN,
        Errno.ENXIO,
        Errno.EPIPE,
        Errno.ETIMEDOUT,
    }
)

_SAN_DEVICE = re.compile(r"boot from san device (?P<drive>0x[0-9a-f]+) failed", re.I)
_AUTOBOOT = 0x03E
_HTTP = 0x0C6
_TLS = 0x0DE
_DNS = 0x116
_TFTP = 0x126
_SEGMENT = 0x038
_EFI_IMAGE = 0x048
_X509 = 0x16E

_REFUSES = frozenset({0x0F, 0x1A})
_NO_RESOURCES = 0x09
EFI_STATUS = {
    0x01: "load error",
    0x02: "invalid parameter",
    0x03: "unsupported",
    0x07: "device error",
    0x09: "out of resources",
    0x0E: "not found",
    0x0F: "access denied",
    0x12: "time out",
    0x15: "aborted",
    0x1A: "security violation",
}
"""EFI status codes that images may end with (UEFI specification, appendix D)."""


def number_of(code: str) -> int:
    """Return the code as a number, or -1 if it is none. A code of two digits has only the class."""
    try:
        return int(code, 16) << (24 if len(code) == 2 else 0) if len(code) in (2, 8) else -1
    except ValueError:
        return -1


def errno_of(code: str) -> int:
    """Return the POSIX class of a code, or -1 if it has none."""
    number = number_of(code)
    return -1 if number < 0 else number >> 24 & 0x7F


def source_of(code: str) -> int:
    """Return the source file as ipxe.org writes it: hex digits 3 to 5 with the lowest bit cleared."""
    number = number_of(code)
    return -1 if number < 0 else number >> 12 & 0xFFE


def detail_of(code: str) -> int:
    """Return bits 12 to 8: the place in the source file, which distinguishes causes of one class."""
    number = number_of(code)
    return -1 if number < 0 else number >> 8 & 0x1F


def failed_with(mark: Mark, *classes: int) -> bool:
    return errno_of(mark.first.code) in classes


def is_nothing_to_boot(mark: Mark) -> bool:
    """Whether the error is `Nothing to boot`: DHCP named no file."""
    return "nothing to boot" in f"{mark.first.text} {mark.first.evidence.text}".lower() or (
        errno_of(mark.first.code) == Errno.ENOENT and source_of(mark.first.code) == _AUTOBOOT and not mark.first.file
    )


def is_no_memory(mark: Mark) -> bool:
    """Whether iPXE or EFI has no memory for a file. On BIOS the text is `Requested memory not available`."""
    if failed_with(mark, Errno.ERANGE):
        return source_of(mark.first.code) in (_SEGMENT, 0)
    return failed_with(mark, Errno.ENOMEM, Errno.ENOSPC) or _efi_status(mark) == _NO_RESOURCES


def is_image_refused(mark: Mark) -> bool:
    """Whether Secure Boot refuses an image: either EFI does, or a shim refuses the next image."""
    return source_of(mark.first.code) == _EFI_IMAGE and _efi_status(mark) in _REFUSES


def image_status(mark: Mark) -> str:
    """Return EFI's reason why an image could not be loaded or ended, or "" for other errors."""
    if source_of(mark.first.code) != _EFI_IMAGE or not failed_with(mark, Errno.PLATFORM):
        return ""
    return EFI_STATUS.get(_efi_status(mark), f"status {_efi_status(mark)}")


def was_started(mark: Mark) -> bool:
    """Whether a failed image had been started and returned (src/image/efi_image.c: EEFI_START)."""
    return detail_of(mark.first.code) == 2


def _efi_status(mark: Mark) -> int:
    """Return the EFI status in the code, or -1 if the error is not from EFI."""
    return number_of(mark.first.code) & 0x7F if failed_with(mark, Errno.PLATFORM) else -1


def is_certificate(mark: Mark) -> bool:
    """Whether TLS failed because of a certificate, the clock or an alert from the server. HTTP errors do not count."""
    source = source_of(mark.first.code)
    refused = failed_with(mark, Errno.EACCES, Errno.EPERM) and mark.first.file.startswith("https:") and source != _HTTP
    broken = source in (_TLS, _X509) and not failed_with(mark, Errno.ENOTSUP, Errno.ENOMEM)
    return refused or broken


def certificate_fault(mark: Mark) -> str:
    """Return what is wrong with a certificate (src/crypto/x509.c), or "" if the number does not show it."""
    return _FAULTS.get(detail_of(mark.first.code), "") if source_of(mark.first.code) == _X509 else ""


_FAULTS = {
    0x04: "it has expired, or is not yet valid by this machine's clock",
    0x06: "iPXE does not know its CA",
    0x0A: "it is for another name",
}


def tls_fault(mark: Mark) -> str:
    """Return why a TLS handshake failed if not because of a certificate (src/net/tls.c), else ""."""
    if source_of(mark.first.code) != _TLS:
        return ""
    if failed_with(mark, Errno.EPERM) and detail_of(mark.first.code) == 1:
        return "the server refuses its TLS version and ciphers, or the name"
    return "it does not know the server's TLS version or cipher" if failed_with(mark, Errno.ENOTSUP) else ""


def is_tftp_broken(mark: Mark) -> bool:
    """Whether a TFTP transfer failed, and not for a missing or unreadable file or a silent server
    (src/net/udp/tftp.c)."""
    known = failed_with(mark, Errno.ENOENT, Errno.EACCES, Errno.ENOMEM, *UNREACHABLE)
    return source_of(mark.first.code) == _TFTP and not known


def is_name_unknown(mark: Mark) -> bool:
    """Whether a host name has no address, or there is no DNS server to ask."""
    return source_of(mark.first.code) == _DNS


def name_fault(mark: Mark) -> str:
    """Return why a host name could not be resolved (src/net/udp/dns.c)."""
    if failed_with(mark, Errno.ENXIO):
        told = {1: "the DNS server does not know it", 2: "DHCP named no DNS server (option 6)"}
        return told.get(detail_of(mark.first.code), "no DNS server knows it")
    return "no DNS server answers"


def http_answer(mark: Mark) -> str:
    """Return `4xx` or `5xx` if the web server answered with a status that has no iPXE error of its own
    (src/net/tcp/httpcore.c)."""
    if source_of(mark.first.code) != _HTTP or not failed_with(mark, Errno.EIO):
        return ""
    return {4: "4xx", 5: "5xx"}.get(detail_of(mark.first.code), "")


def san_device(mark: Mark) -> re.Match[str] | None:
    """Return the match with the `drive`, if this is an error of `sanboot`."""
    return _SAN_DEVICE.search(" ".join(f"{each.text} {each.evidence.text}" for each in (mark.first, mark.last)))
