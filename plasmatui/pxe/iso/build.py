"""Make a node's ISO with xorriso and mtools. It starts under BIOS and UEFI, as a CD and as a USB stick."""

from __future__ import annotations

import asyncio
import hashlib
import os
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from plasmatui.base import process
from plasmatui.inventory.inventory import Inventory, SigningKey
from plasmatui.model.node import Node
from plasmatui.pxe.images.signing import open_signer
from plasmatui.pxe.images.store import StoreError
from plasmatui.pxe.iso import IsoError
from plasmatui.pxe.iso.parts import UEFI_SCRIPT, Parts, find_parts
from plasmatui.pxe.iso.script import iso_script
from plasmatui.text import clean_line

TIMEOUT: Final = 60.0
"""Seconds for one program. Each needs less than one."""

_EPOCH: Final = 1_609_459_200
"""The time of all files. A BMC reads the ISO in parts, so the ISO must have the same bytes if it is made again."""

_ESP: Final = "esp.img"
_ISOLINUX_CONFIGURATION: Final = f"default ipxe\nlabel ipxe\nkernel ipxe.lkrn\nappend initrd={UEFI_SCRIPT}\n"


@dataclass(frozen=True)
class Recipe:
    """All that an ISO is made from. With `signing_key`, iPXE is signed for Secure Boot."""

    script: str
    parts: Parts
    signing_key: SigningKey | None

    def digest(self) -> str:
        """Return a name that changes with the script, and with each update of a boot loader. Raises OSError."""
        files = (self.parts.uefi, *(vars(self.parts.bios).values() if self.parts.bios else ()))
        files += (Path(self.signing_key.cert),) if self.signing_key else ()
        versions = [(file, (info := file.stat()).st_size, info.st_mtime_ns) for file in files if file]
        return hashlib.sha256(repr((self.script, versions)).encode()).hexdigest()[:32]


def recipe_for(inventory: Inventory, node: Node) -> Recipe:
    """Raises IsoError."""
    return Recipe(iso_script(inventory, node), find_parts(inventory, node.name), inventory.pxe.secure_boot)


async def build(recipe: Recipe) -> bytes:
    """Return the ISO. Raises IsoError."""
    try:
        with tempfile.TemporaryDirectory(prefix="plasmatui-iso-") as name:
            directory = Path(name)
            await asyncio.to_thread(_write_files, recipe, directory)
            if recipe.parts.uefi is not None:
                # The largest floppy is the smallest size that all firmware reads, and iPXE takes a third of it.
                await _run(directory, "mformat", "-C", "-f", "2880", "-N", "0", "-i", f"cd/{_ESP}", "::")
                await _run(directory, "mcopy", "-s", "-i", f"cd/{_ESP}", "EFI", f"cd/{UEFI_SCRIPT}", "::")
            await _run(directory, "xorriso", "-no_rc", "-as", "mkisofs", *_options(recipe.parts), "-o", "out.iso", "cd")
            return await asyncio.to_thread((directory / "out.iso").read_bytes)
    except StoreError as error:
        raise IsoError(f"{error}: {error.hint}") from None
    except OSError as error:
        raise IsoError(f"{error.filename or 'the ISO'}: {error.strerror or error}") from None


def _write_files(recipe: Recipe, directory: Path) -> None:
    files = {f"cd/{UEFI_SCRIPT}": recipe.script.encode()}
    if recipe.parts.uefi is not None:
        files[f"EFI/BOOT/{recipe.parts.uefi_name}"] = recipe.parts.uefi.read_bytes()
    if (bios := recipe.parts.bios) is not None:
        files |= {f"cd/{file.name}": file.read_bytes() for file in (bios.ipxe, bios.isolinux, bios.ldlinux)}
        files["cd/isolinux.cfg"] = _ISOLINUX_CONFIGURATION.encode()
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(content)
    if recipe.parts.uefi is not None and recipe.signing_key is not None:
        open_signer(recipe.signing_key).sign(recipe.parts.uefi, directory / "EFI/BOOT" / recipe.parts.uefi_name)


def _options(parts: Parts) -> list[str]:
    """Return the options of xorrisofs(1): one El Torito entry for each firmware, and a partition table for a stick."""
    options = ["-quiet", "-V", "PLASMATUI", "-r", "--set_all_file_dates", f"={_EPOCH}"]
    if parts.bios is not None:
        options += ["-isohybrid-mbr", str(parts.bios.boot_record), "-b", parts.bios.isolinux.name, "-no-emul-boot"]
        options += ["-boot-load-size", "4", "-boot-info-table", "-eltorito-alt-boot"]
    if parts.uefi is not None:
        options += ["-e", _ESP, "-no-emul-boot"]
        options += ["-isohybrid-gpt-basdat"] if parts.bios is not None else ["-efi-boot-part", "--efi-boot-image"]
    return options


async def _run(directory: Path, *argv: str) -> None:
    environment = {**os.environ, "SOURCE_DATE_EPOCH": str(_EPOCH), "TZ": "UTC"}
    try:
        done = await process.run(argv, timeout=TIMEOUT, env=environment, cwd=directory, merged=True)
    except TimeoutError:
        raise IsoError(f"{argv[0]} did not end within {TIMEOUT:g} s") from None
    if done.code:
        output = clean_line(" ".join(done.out.decode(errors="replace").splitlines()[-3:]), 400)
        raise IsoError(f"{argv[0]} ended with exit code {done.code}: {output}")
