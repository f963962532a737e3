"""Decide which files an installation writes where, so that the new system finds its keys, and check that these keys
open its secrets. Contents are held in memory, and never shown."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from plasmatui.nix.key_paths import Decryption, KeyPlaces
from plasmatui.nix.recipients import opens, recipients_of, ssh_public
from plasmatui.text import clean_line

ON_PURPOSE = "`install: {check_keys: false}` in the inventory turns this check off"
LARGEST_SECRET = 64 << 20


@dataclass(frozen=True)
class File:
    """A file of the new system, or a directory if `content` is None."""

    mode: int
    content: bytes | None = field(default=None, repr=False)


Files = dict[str, File]
"""Files by their absolute path on the node's disks."""


def with_keys(files: Mapping[str, File], secrets: Mapping[str, bytes], places: KeyPlaces) -> Files:
    """Return `files` where they are stored, and each key that the system reads, as far as it is available.

    Args:
        secrets: the node's secrets by name. A key is found there by its whole path, else by its file name.
    """
    placed = {places.stored(path): file for path, file in files.items()}
    for path in places.paths:
        stored = places.stored(path)
        names = (stored[1:], path[1:], posixpath.basename(path))
        if stored not in placed and (name := next((name for name in names if name in secrets), "")):
            placed[stored] = File(0o600, secrets[name])
    for path in places.host_keys:
        if public := ssh_public(_content(placed, path, places)):
            placed[f"{places.stored(path)}.pub"] = File(0o644, f"{public}\n".encode())
    return placed


def host_key_of(files: Mapping[str, File], places: KeyPlaces) -> str:
    """Return a public host key that the new system will have, if possible one of Ed25519; "" if it makes them all."""
    found = [public for path in places.host_keys if (public := ssh_public(_content(files, path, places)))]
    return min(found, key=lambda public: not public.startswith("ssh-ed25519 "), default="")


def unusable(files: Mapping[str, File], places: KeyPlaces) -> Iterator[str]:
    """Yield why files would keep the new system from starting, or sshd from using them."""
    for path in places.host_keys:
        file = files.get(places.stored(path))
        if file is not None and not ssh_public(file.content or b""):
            yield f"the file for {clean_line(path, 200)} is not an SSH private key without a passphrase"
        elif file is not None and file.mode & 0o077:
            yield f"the file for {clean_line(path, 200)} has mode {file.mode:04o}, and sshd refuses it: chmod 600"
    for path in ("/etc", "/var", "/var/lib", "/nix", "/usr", "/home"):
        if path in files and files[path].mode & 0o055 != 0o055:
            yield f"`install.files` would close {path} to services (mode {files[path].mode:04o}): chmod 755"


def mismatches(files: Mapping[str, File], places: KeyPlaces, advice: str) -> Iterator[str]:
    """Yield why the new system would lack a key, or could not read its secrets. Reads the encrypted files.

    Args:
        advice: where a missing key belongs on this host.
    """
    for path in places.paths:
        needed = places.stored(path) in files or places.host_keys.get(path) == "ed25519"
        if needed and places.is_lost(path):
            yield (
                f"it reads {clean_line(path, 200)}, which is in memory and is empty after each boot. Make that path "
                "persistent"
            )
    for each in places.decryptions:
        yield from _closed(each, {path: key for path in each.keys if (key := _content(files, path, places))}, advice)


def _closed(decryption: Decryption, keys: Mapping[str, bytes], advice: str) -> Iterator[str]:
    if not keys:
        named = clean_line(" or ".join(decryption.keys), 300)
        yield f"{decryption.tool} decrypts its secrets with {named}, but that key is not available here: {advice}"
        return
    closed = [
        file
        for file in decryption.files
        if (text := _read(file)) and all(opens(key, text) is False for key in keys.values())
    ]
    if closed:
        path, key = next(iter(keys.items()))
        listed = clean_line(", ".join(posixpath.basename(file) for file in closed[:3]), 200)
        yield (
            f"{decryption.tool} could not decrypt {listed} with the key for {clean_line(path, 200)}: use the node's "
            f"right key, or {adding_recipient(decryption.tool, key)}"
        )


def adding_recipient(tool: str, key: bytes) -> str:
    """Return how the user encrypts the secrets for a key."""
    if tool == "sops-nix":
        return f"add the recipient {recipients_of(key)[0]} and run sops updatekeys"
    return f"add the recipient {recipients_of(key)[-1]} and run agenix --rekey"


def _content(files: Mapping[str, File], path: str, places: KeyPlaces) -> bytes:
    return files.get(places.stored(path), File(0)).content or b""


def _read(path: str) -> bytes:
    """Return an encrypted file of the flake; nothing if it is not in this host's store, or too large to be one."""
    try:
        file = Path(path)
        return file.read_bytes() if file.is_file() and file.stat().st_size <= LARGEST_SECRET else b""
    except OSError:
        return b""
