"""Check that an image can be booted: kernel, initrd, script and manifest, separately and together."""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from plasmatui.pxe.images.access import lacks_keys
from plasmatui.pxe.images.boot_files import (
    LARGE_INITRD,
    LARGEST_INITRD,
    ImageError,
    Kernel,
    Tick,
    read_initrd,
    read_kernel,
)
from plasmatui.pxe.images.store import (
    BUILD,
    BUILT_KERNELS,
    INITRD,
    KERNEL,
    MANIFEST,
    SCRIPT,
    BuildRecord,
    FileFacts,
    Manifest,
    Store,
    StoreError,
    Version,
    hashed,
    read_record,
    version_of_path,
)
from plasmatui.pxe.render.netboot import Netboot, NetbootError, parse_netboot
from plasmatui.pxe.render.site import IMAGES
from plasmatui.pxe.render.site import SCRIPT as BOOT_SCRIPT

_FETCHES: Final = re.compile(r"^(?:kernel|initrd(?: --name \S+)?|chain) \$\{base\}/(?P<path>\S+)(?P<rest>.*)$", re.M)
_INIT: Final = re.compile(r"(?:^|\s)init=(\S+)")


@dataclass(frozen=True)
class Check:
    """Result of one check. `ok` is False if machines cannot boot, None for a warning."""

    name: str
    ok: bool | None
    message: str
    outdated: bool = False


@dataclass(frozen=True)
class Image:
    """An image as read from its files. Parts that cannot be read are None.

    Attributes:
        files: size and hash by the names under which they are published.
        checks: all, in the order in which they were made.
    """

    directory: Path
    kernel: Kernel | None
    netboot: Netboot | None
    record: BuildRecord | None
    files: dict[str, FileFacts]
    checks: tuple[Check, ...]

    @property
    def bootable(self) -> bool:
        return all(check.ok is not False for check in self.checks)


def kernel_path(directory: Path) -> Path:
    """Return the kernel's path in a directory. Its name differs between builds. If there is none, return the usual
    path."""
    return next((path for name in BUILT_KERNELS if (path := directory / name).exists()), directory / KERNEL)


def check_image(directory: Path, tick: Tick = lambda _: None) -> Image:
    """Check an image in a directory: a build, a published version, or a manual copy.

    Raises:
        OSError: a file cannot be read (a missing file is a failed check instead).
    """
    checks: list[Check] = []
    files: dict[str, FileFacts] = {}

    def look(name: str, path: Path, read: Callable[[Path], str]) -> None:
        try:
            text = read(path)
            files[name] = hashed(path, tick)
        except (FileNotFoundError, NotADirectoryError):
            checks.append(Check(name, False, f"{path} is missing"))
        except IsADirectoryError:
            checks.append(Check(name, False, f"{path} is a directory"))
        except ImageError as error:
            checks.append(Check(name, False, f"{path}: {error}"))
        else:
            checks.append(Check(name, True, f"{files[name].size} bytes, {text}"))

    found = _Found()
    look(KERNEL, kernel_path(directory), found.read_kernel)
    look(INITRD, directory / INITRD, lambda path: found.read_initrd(path, tick))
    look(SCRIPT, directory / SCRIPT, found.read_script)
    checks += found.remarks(files)
    record = _record(directory, checks)
    if record is not None and record.toplevel and found.netboot is not None:
        right = found.netboot.init == f"{record.toplevel}/init"
        text = "is the toplevel's" if right else f"is {found.netboot.init}, but the system is {record.toplevel}"
        checks.append(Check("init", right, f"init= of the script {text}"))
    return Image(directory, found.kernel, found.netboot, record, files, tuple(checks))


class _Found:
    """Data read from the files during the checks."""

    def __init__(self) -> None:
        self.kernel: Kernel | None = None
        self.netboot: Netboot | None = None

    def read_kernel(self, path: Path) -> str:
        with open(path, "rb") as file:
            self.kernel = read_kernel(file, os.fstat(file.fileno()).st_size)
        return f"{self.kernel.architecture} kernel{' with EFI stub' if self.kernel.efi else ''}"

    def read_initrd(self, path: Path, tick: Tick) -> str:
        with open(path, "rb") as file:
            parts = read_initrd(file, os.fstat(file.fileno()).st_size, tick)
        return f"whole: {' + '.join(parts)}"

    def read_script(self, path: Path) -> str:
        with open(path, "rb") as file:
            text = file.read(1 << 20).decode("utf-8", "replace")
        if not text.startswith("#!ipxe"):
            raise ImageError("it is not an iPXE script: it does not begin with #!ipxe")
        try:
            self.netboot = parse_netboot(text)
        except NetbootError as error:
            raise ImageError(str(error)) from error
        return f"init={self.netboot.init}"

    def remarks(self, files: dict[str, FileFacts]) -> list[Check]:
        remarks = []
        if self.kernel is not None and not self.kernel.efi:
            remarks.append(Check("efi", None, "the kernel has no EFI stub: only BIOS machines can boot it"))
        if self.netboot is not None and lacks_keys(self.netboot):
            text = "the script passes no SSH key: `plasmatui setup` and `serve` repair it, or run `images fetch` again"
            remarks.append(Check("key", None, text))
        if (initrd := files.get(INITRD)) is not None and initrd.size >= LARGEST_INITRD:
            remarks.append(
                Check(
                    "size",
                    False,
                    "the initrd has 4 GiB or more, and machines would receive only a part of it, without an error",
                )
            )
        elif initrd is not None and initrd.size >= LARGE_INITRD:
            remarks.append(Check("size", None, "the initrd has 2 GiB or more, which some loaders cannot hold"))
        return remarks


def _record(directory: Path, checks: list[Check]) -> BuildRecord | None:
    try:
        return read_record(directory / BUILD, BuildRecord)
    except FileNotFoundError:
        return None
    except StoreError as error:
        checks.append(Check(BUILD, False, str(error)))
        return None


def check_version(store: Store, version: Version, tick: Tick = lambda _: None) -> Image:
    """Check a published version: its image, whether it matches its manifest, and whether it can be served.

    Raises:
        OSError: a file cannot be read.
    """
    image = check_image(version.directory, tick)
    checks = list(image.checks)
    if version.manifest is None:
        checks.append(Check(MANIFEST, False, version.problem))
    else:
        checks += _against(version.manifest, image)
    checks += check_served(store.root, [version.directory / name for name in (KERNEL, INITRD, SCRIPT)])
    return Image(image.directory, image.kernel, image.netboot, image.record, image.files, tuple(checks))


def _against(manifest: Manifest, image: Image) -> list[Check]:
    checks = []
    for name in (KERNEL, INITRD, SCRIPT):
        recorded, found = manifest.files.get(name), image.files.get(name)
        if recorded is None:
            checks.append(Check(MANIFEST, False, f"the manifest does not name {name}"))
        elif found is not None and recorded.size != found.size:
            checks.append(Check(MANIFEST, False, f"{name} has {found.size} bytes, the manifest says {recorded.size}"))
        elif found is not None and recorded.sha256 != found.sha256:
            checks.append(Check(MANIFEST, False, f"{name} was changed: its SHA-256 is not the manifest's"))
    init = image.netboot.init if image.netboot is not None else ""
    if init and (init != manifest.init or (manifest.toplevel and init != f"{manifest.toplevel}/init")):
        checks.append(Check("init", False, f"init= of the script is {init}, the manifest says {manifest.init}"))
    return checks or [Check(MANIFEST, True, "sizes, SHA-256 and init= are the manifest's")]


def check_served(root: Path, paths: list[Path]) -> list[Check]:
    """Check that a server running as another user can read the files, and that they are below the root."""
    checks: list[Check] = []
    real_root = os.path.realpath(root)
    seen: set[Path] = set()
    for path in paths:
        real = os.path.realpath(path)
        if os.path.commonpath([real, real_root]) != real_root:
            checks.append(Check("place", False, f"{path} leads to {real}, out of {root}: servers refuse that"))
            continue
        for each in (path, *path.parents):
            if each in seen or not each.is_relative_to(root):
                break
            seen.add(each)
            try:
                mode = os.stat(each).st_mode
            except OSError:  # missing files are reported by another check
                continue
            wanted = 0o005 if stat.S_ISDIR(mode) else 0o004
            if mode & wanted != wanted:
                kind = "a+rx" if stat.S_ISDIR(mode) else "a+r"
                checks.append(Check("mode", False, f"{each} is not readable for servers: chmod {kind} {each}"))
    return checks or [Check("mode", True, "readable for servers, inside the HTTP root")]


def check_boot_script(store: Store) -> list[Check]:
    """Check that the files in the rendered boot script exist, and that each profile's files are of one version.

    Raises:
        OSError, StoreError: script or store cannot be read.
    """
    path = store.root / BOOT_SCRIPT
    try:
        text = path.read_text("utf-8", "replace")
    except FileNotFoundError:
        fix = "unless `plasmatui serve` is the boot service, copy it there from `plasmatui render`"
        return [Check("boot-script", None, f"there is no {path}: {fix}")]
    active, checks = store.active(), []
    for found in _FETCHES.finditer(text):
        asked = found["path"]
        # the script also lists profiles without an image: they only fail if a user selects them
        of_profile = asked.split("/")[1] if asked.startswith(f"{IMAGES}/") and asked.count("/") > 1 else ""
        if of_profile and of_profile not in active:
            checks.append(Check("boot-script", None, f"asks for {asked}: no image of {of_profile} is deployed"))
        elif not (store.root / asked).is_file():
            checks.append(Check("boot-script", False, f"{path} asks for {asked}, which is missing"))
        elif init := _INIT.search(found["rest"]):
            checks += _same_init(store, path, asked, init[1])
    return checks or [Check("boot-script", True, f"what {path} asks for is there")]


def script_warnings(store: Store) -> list[str]:
    """Return why the rendered boot script boots nothing, or an old version. Nothing if it cannot be read."""
    try:
        return [check.message for check in check_boot_script(store) if check.ok is False or check.outdated]
    except (OSError, StoreError):
        return []


def _same_init(store: Store, script: Path, asked: str, init: str) -> list[Check]:
    beside = (store.root / asked).parent / SCRIPT
    try:
        right = parse_netboot(beside.read_text("utf-8", "replace")).init
    except (OSError, NetbootError):
        return []
    if right != init:
        return [
            Check("boot-script", False, f"{script} starts {init} with {asked}, which needs {right}: render it again")
        ]
    version = version_of_path(f"/{asked}")
    if version and version not in store.active().values():
        text = f"{script} boots {version}, which is not active: render it again"
        return [Check("boot-script", None, text, outdated=True)]
    return []
