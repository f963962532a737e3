"""Find the secret files that nix would copy into its store with the flake, where every user can read them."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
from pathlib import Path
from typing import Final

from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.secret_paths import secret_paths
from plasmatui.text import clean_line

GIT_TIMEOUT = 10.0

_PUBLIC_NAMES: Final = (".pub", ".nix", ".md", ".gitignore", ".gitattributes", "cluster-config.json")
_PUBLIC: Final = re.compile(
    rb"\A(ssh-|ecdsa-|sk-)\S+ AAAA|\A-----BEGIN (CERTIFICATE|PUBLIC KEY|AGE ENCRYPTED FILE|PGP MESSAGE)"
    rb"|\Aage-encryption\.org/|ENC\[AES256_GCM,|\A\Z"
)
"""Public keys, certificates, files that age, PGP or sops have encrypted, and empty files."""

_PASSPHRASE: Final = re.compile(rb"BEGIN ENCRYPTED PRIVATE|Proc-Type: 4,ENCRYPTED|b3BlbnNzaC1rZXktdjEAAAAA(?!BG5vbmU)")
"""The last one is Base64 for "openssh-key-v1" with another cipher than "none" (OpenSSH's PROTOCOL.key)."""


def exposed_files(inventory: Inventory, *, with_passphrase: bool = False) -> list[Path]:
    """Return the plain secrets, or else the keys that a passphrase protects."""
    found = []
    for file in _copied(inventory):
        if os.path.isfile(file) and not os.path.islink(file):
            text = _beginning(file)
            is_public = b"PRIVATE KEY" not in text and (file.name.endswith(_PUBLIC_NAMES) or _PUBLIC.search(text))
            if not is_public and bool(_PASSPHRASE.search(text)) == with_passphrase:
                found.append(file)
    return found


def _beginning(file: Path) -> bytes:
    with contextlib.suppress(OSError), file.open("rb") as stream:
        return stream.read(1 << 16)
    return b"unreadable"


def _copied(inventory: Inventory) -> list[Path]:
    """Of a git repository nix copies the tracked files, and of any other directory all."""
    flake = inventory.flake_directory
    if flake is None or not os.path.isfile(flake / "flake.nix"):
        return []
    above = () if inventory.flake.startswith("path:") else (flake, *flake.parents)
    repository = next((each for each in above if os.path.exists(each / ".git")), None)
    inside = [
        path for path in secret_paths(inventory) if (repository or flake) in path.parents and os.path.exists(path)
    ]
    if repository is None or not inside:
        return [file for path in inside for file in (path, *sorted(path.rglob("*")))]
    argv = ["git", "--literal-pathspecs", "-C", str(repository), "ls-files", "-z"]
    if "submodules=1" in inventory.flake or re.search(
        rb"self\W+submodules\s*=\s*true", _beginning(flake / "flake.nix")
    ):
        argv.append("--recurse-submodules")
    argv += ["--", *map(str, inside)]
    try:
        listed = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=GIT_TIMEOUT, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return []  # nix needs git for such a flake, too
    return [repository / os.fsdecode(name) for name in listed.stdout.split(b"\0") if name]


def exposure(inventory: Inventory) -> str:
    """Return why the flake must not be given to nix, or ""."""
    if not (files := exposed_files(inventory)):
        return ""
    named = clean_line(", ".join(map(str, files[:3]))) + (f" and {len(files) - 3} more" if files[3:] else "")
    flake, way = inventory.flake_directory, "Move them out of the flake, or keep the flake in git and do not track them"
    if not any(flake in file.parents for file in files):
        way = f"Run `git rm --cached` for them, or write `flake: path:{flake}`, so that nix copies only that folder"
    return f"nix would copy secrets with the flake into its store, where everybody can read them: {named}. {way}"
