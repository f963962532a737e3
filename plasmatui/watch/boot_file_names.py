"""Find a file's role in a network boot from its name."""

from __future__ import annotations

import re
from enum import StrEnum
from functools import lru_cache
from urllib.parse import parse_qsl, unquote, urlsplit


class Role(StrEnum):
    """Roles of files in a network boot. `UNKNOWN` is resolved by order: iPXE fetches a script, then a kernel, then
    an initrd."""

    LOADER = "loader"
    SCRIPT = "script"
    KERNEL = "kernel"
    INITRD = "initrd"
    UNKNOWN = ""


_KERNEL = re.compile(
    r"^(bzimage|vmlinu[xz]|z?image|linux|kernel)([-_.\d].*|$)|\.bzimage$|/kernel(-[\w.]+)?$"
    r"|[-_.](vmlinu[xz]|kernel)([-_.](?!.*\.(?:img|cpio))[-\w.]*)?$|^(memdisk|wimboot)$",
    re.I,
)
_INITRD = re.compile(r"^(initrd|initramfs|initrfs|ramdisk)|initrd|\.(img|cpio)([.\d]|$)|^core\.gz$", re.I)
_SCRIPT = re.compile(
    r"\.(ipxe(\.0)?|php|cgi|gpxe)$|(^|/)(boot|menu|autoexec|grub)\.cfg$|(^|/)grub\.cfg|pxelinux\.cfg(/|$)|/v1/boot/",
    re.I,
)
_LOADER = re.compile(r"\.(efi(\.signed)?|kk?k?pxe|pxe|0|n12|usb|exe)$", re.I)
_BESIDE = re.compile(r"\.(png|jpe?g|gif|txt|json|ya?ml|sig|asc|pem|crt|cfg|lst)$", re.I)
_OPTIONAL = re.compile(
    r"\.lst$|^(bootsig\.bin|(revocations?|shim_certificate)(_\w+)?\.efi|autoexec\.ipxe|fw_update\.\w+)$", re.I
)
_URL_SIGNS = re.compile(r"[%?#;\[\]\s\x00-\x1f]|^//")
_QUERY = re.compile(r"(^|[&?])(mac|uuid|hostname)=", re.I)
_STAGES = {"ipxe": Role.SCRIPT, "kernel": Role.KERNEL, "kmods": Role.INITRD}
_STAGES |= dict.fromkeys(("container", "image", "system", "runtime", "initramfs"), Role.INITRD)
"""Files that Warewulf 4 serves under one path: `/provision/MAC?stage=kernel`."""


# Every name that shows a role has one of these words, and most files that a running system fetches have none. Each word
# is found by a letter that is rare in their names (store paths have no e, o, t and u), so that `re` can skip quickly.
_TELLING = re.compile(
    r"e(?:(?<=image)|(?<=ke)rnel|(?<=ipxe)|(?<=me)mdisk)|o(?:(?<=/v1/bo)ot/|(?<=wimbo)ot|(?<=co)re\.gz)|t(?<=init)r"
    r"|u(?:(?<=linu)x|(?<=vmlinu))|k(?<=ramdisk)|=(?:(?<=mac=)|(?<=uuid=)|(?<=hostname=)|(?<=stage=))"
    r"|\.(?:img|cpio|php|cgi|gpxe|cfg|efi|k*pxe|0|n12|usb|exe)"
)


@lru_cache(4096)
def role_of(file: str) -> Role:
    """Return the role that the name of a path or URL shows."""
    plain = file.isascii() and file.isprintable() and "%" not in file
    return Role.UNKNOWN if plain and tells_nothing(file) else _role_of(file)


def tells_nothing(name: str) -> bool:
    """Quick test whether a plain path or URL certainly shows no role."""
    return _TELLING.search(name.lower()) is None


def _role_of(file: str) -> Role:
    path, _, query = path_of(file).partition("?")
    role = _named(path)
    if role in (Role.UNKNOWN, Role.SCRIPT) and query:
        role = _asked_for(query) or role
    if role is Role.UNKNOWN and (_QUERY.search(file) or "ipxe" in path.rsplit("/", 1)[-1].lower()):
        return Role.SCRIPT
    return role


def _named(path: str) -> Role:
    name = path.rsplit("/", 1)[-1]
    if _KERNEL.search(name):
        return Role.KERNEL
    if _SCRIPT.search(path):
        return Role.SCRIPT
    if _INITRD.search(name):
        return Role.INITRD
    return Role.LOADER if _LOADER.search(name) else Role.UNKNOWN


def _asked_for(query: str) -> Role:
    """Return the role of a file that a program on the server generates, from the query in its URL."""
    for key, value in parse_qsl(query):
        role = _STAGES.get(value.lower(), Role.UNKNOWN) if key == "stage" else _named(value)
        if role is not Role.UNKNOWN:
            return role
    return Role.UNKNOWN


def is_beside(file: str) -> bool:
    """Whether a file is certainly not part of the boot chain: a menu picture, settings, a signature."""
    return _BESIDE.search(name_of(file)) is not None


def is_optional(file: str) -> bool:
    """Whether loaders request this file in every boot but do not need it."""
    return _OPTIONAL.search(name_of(file)) is not None


@lru_cache(4096)
def path_of(file: str) -> str:
    """Return the decoded path with its query. It is the same for a path in a server's log and a URL on a console."""
    if file.startswith("/") and not _URL_SIGNS.search(file):
        return file
    try:
        parts = urlsplit(file)
        return unquote(f"{parts.path}?{parts.query}" if parts.query else parts.path) or file
    except ValueError:
        return file


def name_of(file: str) -> str:
    """Return the last part of a path or URL."""
    return path_of(file).partition("?")[0].rstrip("/").rsplit("/", 1)[-1]
