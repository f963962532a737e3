"""Reads fingerprints of SSH host keys from the lines that a booting machine prints on its serial console.

Two forms are recognised: the output of `ssh-keygen -l` (`256 SHA256:... root@nixos (ED25519)`, OpenSSH sshkey.c,
`sshkey_fingerprint`; base64 without padding), and public keys (`ssh-ed25519 AAAA... root@nixos`, RFC 4253 section 6.6,
RFC 5656, RFC 8709), which cloud-init prints between its BEGIN and END SSH HOST KEY KEYS lines. Text before them on the
line (a time, a unit's name) is ignored.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from plasmatui.text import is_clean

MAX_FINGERPRINTS: Final = 16
"""Maximum number of fingerprints to accept from one boot. A host has three or four keys."""

_MAX_LINE_CHARS: Final = 4096
_DIGEST_RE: Final = re.compile(r"SHA256:([A-Za-z0-9+/]{43})")
_KEYGEN_LINE_RE: Final = re.compile(
    r"(?:^|[\s:|>])(?P<bits>[1-9][0-9]{2,4}) (?P<digest>SHA256:[A-Za-z0-9+/]{43}) "
    r"(?:\S.* )?\((?P<type>[A-Z0-9]+)\)[\s|]*$"
)
_PUBLIC_KEY_RE: Final = re.compile(
    r"(?:^|[\s:|>])(?P<type>ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp(?:256|384|521)) "
    r"(?P<blob>[A-Za-z0-9+/]+={0,2})(?=[\s|]|$)"
)
_ECDSA_TYPE_BY_BITS: Final = {256: "ecdsa-sha2-nistp256", 384: "ecdsa-sha2-nistp384", 521: "ecdsa-sha2-nistp521"}
_ALLOWED_RSA_BITS: Final = range(2048, 16385)


@dataclass(frozen=True, order=True)
class Fingerprint:
    """SHA-256 of a public host key.

    Attributes:
        sha256: `SHA256:` and base64, as ssh prints it.
        algorithm: the key's type ("ssh-ed25519"), "" if it was not printed.
    """

    sha256: str
    algorithm: str = ""

    def __post_init__(self) -> None:
        match = _DIGEST_RE.fullmatch(self.sha256)
        if match is None or not _is_canonical_base64(match[1]):
            raise ValueError("a fingerprint is SHA256: and 43 characters of base64")

    def __str__(self) -> str:
        return f"{self.sha256} ({self.algorithm})" if self.algorithm else self.sha256


def find_fingerprints(lines: Iterable[str]) -> tuple[Fingerprint, ...]:
    """Return the first `MAX_FINGERPRINTS` distinct SSH host key fingerprints in these console lines, in order.

    Lines that are not clean, are too long, or differ in any part from OpenSSH's format are ignored. The machine prints
    these lines itself: a fingerprint shows which key the machine has, not who controls it.
    """
    found: dict[str, Fingerprint] = {}
    for line in lines:
        if len(found) >= MAX_FINGERPRINTS:
            break
        fingerprint = _fingerprint_in_line(line)
        if fingerprint is not None:
            found.setdefault(fingerprint.sha256, fingerprint)
    return tuple(found.values())


def fingerprint_of(public_key: str) -> Fingerprint:
    """Return the fingerprint of a public key in OpenSSH's form, `TYPE BASE64 [COMMENT]`.

    Raises:
        ValueError: it is not a key, or its type is obsolete (DSA).
    """
    match = _PUBLIC_KEY_RE.match(public_key)
    found = _fingerprint_of_blob(match["type"], match["blob"]) if match else None
    if found is None:
        raise ValueError("a public key is its type and base64, such as ssh-ed25519 AAAA...")
    return found


def _fingerprint_in_line(line: str) -> Fingerprint | None:
    if len(line) > _MAX_LINE_CHARS or not line.isascii() or not is_clean(line):
        return None
    if listed := _KEYGEN_LINE_RE.search(line):
        algorithm = _key_type_name(listed["type"], int(listed["bits"]))
        digest = listed["digest"]
        return Fingerprint(digest, algorithm) if algorithm and _is_canonical_base64(digest.partition(":")[2]) else None
    if key := _PUBLIC_KEY_RE.search(line):
        return _fingerprint_of_blob(key["type"], key["blob"])
    return None


def _key_type_name(kind: str, bits: int) -> str:
    """Return the protocol's name for the key type that ssh-keygen prints in brackets.

    Return "" if type and size do not match.
    """
    if kind == "ED25519" and bits == 256:
        return "ssh-ed25519"
    if kind == "RSA" and bits in _ALLOWED_RSA_BITS:
        return "ssh-rsa"
    return _ECDSA_TYPE_BY_BITS.get(bits, "") if kind == "ECDSA" else ""


def _fingerprint_of_blob(kind: str, text: str) -> Fingerprint | None:
    try:
        blob = base64.b64decode(text, validate=True)
    except (binascii.Error, ValueError):
        return None
    if base64.b64encode(blob).decode() != text or not _is_complete_key_blob(kind, blob):
        return None
    digest = base64.b64encode(hashlib.sha256(blob).digest()).decode().rstrip("=")
    return Fingerprint(f"SHA256:{digest}", kind)


def _is_complete_key_blob(kind: str, blob: bytes) -> bool:
    """Whether the blob holds exactly the fields of its key type: strings, each with a four-byte length before it."""
    fields: list[bytes] = []
    at = 0
    while at < len(blob):
        size = int.from_bytes(blob[at : at + 4])
        if at + 4 + size > len(blob):
            return False
        fields.append(blob[at + 4 : at + 4 + size])
        at += 4 + size
    if not fields or fields[0] != kind.encode():
        return False
    if kind == "ssh-ed25519":
        return len(fields) == 2 and len(fields[1]) == 32
    if kind == "ssh-rsa":
        return len(fields) == 3 and len(fields[2]) * 8 >= _ALLOWED_RSA_BITS.start
    return len(fields) == 3 and fields[1] == kind.rpartition("-")[2].encode() and fields[2][:1] == b"\4"


def _is_canonical_base64(digest: str) -> bool:
    """Whether these 43 characters are canonical base64 of 32 bytes: the last character has two unused bits."""
    return base64.b64encode(base64.b64decode(digest + "=")).decode() == digest + "="
