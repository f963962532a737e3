"""Sign loaders and kernels for Secure Boot with the site's own key. sbsign does the work."""

from __future__ import annotations

import hashlib
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from plasmatui.base.files import write_atomic
from plasmatui.inventory.inventory import Pxe, SigningKey
from plasmatui.pxe.images.store import StoreError
from plasmatui.text import clean_line

TIMEOUT: Final = 60.0
"""Seconds for one run of sbsign. It reads a kernel of 15 MB in less than one."""
_HINT: Final = "correct pxe.secure_boot in the inventory; this user must be able to read both files"


@dataclass(frozen=True)
class Signer:
    """A key that was found to fit its certificate. `fingerprint`: the certificate's SHA-256."""

    files: SigningKey
    fingerprint: str

    def sign(self, source: Path, target: Path) -> None:
        """Replace `target` with a signed copy of an EFI program. Raises StoreError and OSError."""
        with tempfile.TemporaryDirectory(prefix="plasmatui-sign-") as directory:
            signed = Path(directory, "signed")
            done = _run("sbsign", "--key", self.files.key, "--cert", self.files.cert, "--output", signed, source)
            if done.returncode or not self.has_signed(signed):
                said = clean_line(done.stderr.strip().rpartition("\n")[2], 200) or "its signature is not valid"
                raise StoreError(f"sbsign cannot sign {source.name}: {said}", "only an EFI program can be signed")
            write_atomic(target, signed.read_bytes(), 0o644)

    def has_signed(self, file: Path) -> bool:
        """Whether an EFI program has a valid signature of this key. Raises StoreError."""
        return _run("sbverify", "--cert", self.files.cert, file).returncode == 0


def certificate_fingerprint(files: SigningKey) -> str:
    """Return the SHA-256 of the certificate. The key is not read. Raises StoreError."""
    from cryptography.hazmat.primitives.serialization import Encoding

    from plasmatui.certs.read import CertificateError, read_file

    try:
        return hashlib.sha256(read_file(Path(files.cert))[0].parsed.public_bytes(Encoding.DER)).hexdigest()
    except CertificateError as error:
        raise StoreError(f"the certificate for Secure Boot, {files.cert}, cannot be used: {error}", _HINT) from None


def open_signer(files: SigningKey) -> Signer:
    """Check the files and the program. sbsign itself would ask for a passphrase, and accept any two files.

    Raises:
        StoreError: nothing can be signed.
    """
    from plasmatui.certs.read import key_fits, read_file

    if not (shutil.which("sbsign") and shutil.which("sbverify")):
        raise StoreError("pxe.secure_boot needs sbsign, which is not installed", "sudo apt install sbsigntool")
    fingerprint = certificate_fingerprint(files)
    try:
        fits = key_fits(read_file(Path(files.cert))[0], Path(files.key).read_bytes())
    except OSError as error:
        raise StoreError(f"the key for Secure Boot, {files.key}, cannot be read: {error.strerror}", _HINT) from None
    if fits is None:
        hint = f"openssl pkey -in {files.key} writes it in PEM form, without a passphrase"
        raise StoreError(f"the key for Secure Boot, {files.key}, has a passphrase or is not a key in PEM form", hint)
    if not fits:
        raise StoreError(f"the key for Secure Boot, {files.key}, is not that of the certificate {files.cert}", _HINT)
    return Signer(files, fingerprint)


def sign_loaders(signer: Signer, pxe: Pxe, directory: Path) -> list[str]:
    """Copy the loaders of the TFTP root into a directory, and sign those for UEFI. Return the names of those that have
    no signature in the TFTP root. A loader that is missing there is left out.

    Raises:
        StoreError, OSError: a loader cannot be signed or written.
    """
    unsigned = []
    for architecture, name in pxe.loaders.items():
        source, target = Path(pxe.tftp.root, name), directory / name
        if not source.is_file():
            continue
        target.parent.mkdir(0o755, parents=True, exist_ok=True)
        if architecture == "bios" or signer.has_signed(source):
            write_atomic(target, source.read_bytes(), 0o644)
        else:
            signer.sign(source, target)
            unsigned.append(name)
    return unsigned


def _run(*words: str | Path) -> subprocess.CompletedProcess[str]:
    try:
        return subprocess.run(
            words, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", timeout=TIMEOUT, check=False
        )
    except subprocess.TimeoutExpired:
        raise StoreError(f"{words[0]} did not end within {TIMEOUT:g} s", "try again") from None
