"""Change the image store: deploy, activate, roll back, and remove old versions. Every change is atomic.

A version is written into a hidden directory beside the others, synced and renamed. A profile's link is replaced by
renaming (rename(2), symlink(7)), so readers see the old version or the new one. Only one process changes a store at a
time.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import os
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from plasmatui import units
from plasmatui.base.files import link_atomic, sync_directory, write_atomic
from plasmatui.pxe.images.boot_files import Tick
from plasmatui.pxe.images.check import Image, check_image, kernel_path
from plasmatui.pxe.images.signing import Signer
from plasmatui.pxe.images.store import (
    HISTORY,
    INITRD,
    KERNEL,
    MANIFEST,
    SCRIPT,
    Activation,
    FileFacts,
    Manifest,
    Store,
    StoreError,
    Version,
    damage,
    hashed,
    profile_name,
    script_of,
)

KEEP: Final = 5
"""Default number of versions to keep per profile."""

RESERVE: Final = 16 << 20
"""Bytes to leave free on the file system, for logs and for the file system itself."""

_HISTORY_LENGTH: Final = 2000
_STAGING, _DOOMED, _LOCK = ".staging-", ".removed-", ".lock"


class NotBootableError(StoreError):
    """An image is not deployed or activated, because machines could not boot it. `image` contains the checks."""

    def __init__(self, image: Image) -> None:
        wrong = [check for check in image.checks if check.ok is False]
        super().__init__("; ".join(check.message for check in wrong), f"plasmatui images verify {image.directory}")
        self.image = image


@dataclass(frozen=True)
class Deployed:
    """Result of a deployment.

    Attributes:
        version: its name. existed: the store already had the same files, under this name.
        before: version that was served before, empty for none.
        removed: old versions that were removed.
    """

    profile: str
    version: str
    existed: bool
    active: bool
    before: str
    removed: tuple[str, ...]
    manifest: Manifest


def deploy(
    store: Store,
    directory: Path,
    profile: str = "",
    *,
    activate: bool = True,
    keep: int = KEEP,
    reserve: int = RESERVE,
    tick: Tick = lambda _: None,
    now: Callable[[], float] = time.time,
    signer: Signer | None = None,
) -> Deployed:
    """Publish the image in a directory, and activate it.

    Args:
        profile: of the image; if empty, it is taken from `build.json`, else from the directory's name.
        keep: number of the profile's versions to keep. The active one and the one before it are always kept.
        tick: progress in bytes. Every byte is read twice and written once: three times the image size in total.
        signer: signs the kernel for Secure Boot.

    Raises:
        NotBootableError: a check of the image failed.
        StoreError: not enough space, another deployment runs, or the store cannot be written. Nothing was changed.
    """
    try:
        image = check_image(directory, tick)
    except OSError as error:
        raise StoreError(f"{error.filename or directory} cannot be read: {error.strerror}") from error
    profile = profile_name(profile or (image.record.profile if image.record else directory.resolve().name))
    if not image.bootable:
        raise NotBootableError(image)
    with _changing(store):
        if activate:
            _linkable(store, profile)
        before = store.active().get(profile, "")
        same = _same(store, profile, image, tick, signer)
        manifest = same.manifest if same is not None else None
        if manifest is None:
            _room(store, image, reserve)
            manifest = _publish(store, profile, image, tick, now(), signer)
        if activate:
            _activate(store, manifest.profile, manifest.version, "activate", now())
        removed = _prune(store, profile, keep, {manifest.version})
    return Deployed(profile, manifest.version, same is not None, activate, before, removed, manifest)


def activate(store: Store, version: Version, now: Callable[[], float] = time.time) -> str:
    """Make a version the one that machines of its profile boot. Return the previous one.

    Raises:
        StoreError: the version is not complete, or the store cannot be written.
    """
    with _changing(store):
        return _switch(store, version, "activate", now())


def rollback(store: Store, profile: str, now: Callable[[], float] = time.time) -> tuple[str, str]:
    """Activate the version before the active one. Return the names of the version that was active, and of the new
    one.

    Raises:
        StoreError: there is no earlier version, or as for `activate`.
    """
    with _changing(store):
        name = store.previous(profile_name(profile))
        if not name:
            raise StoreError(
                f"{profile}: no version was active before this one",
                "choose a version with `plasmatui images activate VERSION`",
            )
        return _switch(store, store.find(name), "rollback", now()), name


def _switch(store: Store, version: Version, by: str, now: float) -> str:
    if why := damage(version):
        raise StoreError(f"{version.name} is not activated: {why}", "activate another, or deploy it again")
    before = store.active().get(version.profile, "")
    _linkable(store, version.profile)
    if before != version.name:
        _activate(store, version.profile, version.name, by, now)
    return before


def _same(store: Store, profile: str, image: Image, tick: Tick, signer: Signer | None) -> Version | None:
    """Return a version with the same kernel, initrd, boot parameters and signer."""
    assert image.netboot is not None
    for version in store.versions(profile):
        if (manifest := version.manifest) is not None:
            files = {**manifest.files, KERNEL: manifest.unsigned_kernel or manifest.files.get(KERNEL)}
            same = all(files.get(name) == image.files[name] for name in (KERNEL, INITRD))
            same &= manifest.signed_by == (signer.fingerprint if signer is not None else "")
            script = script_of(version.name, image.netboot)
            if same and manifest.files.get(SCRIPT) == _facts(script) and _untouched(version, tick):
                return version
    return None


def _untouched(version: Version, tick: Tick) -> bool:
    """Whether a version's files are unchanged. A damaged version is published again."""
    assert version.manifest is not None
    with contextlib.suppress(OSError):
        return all(hashed(version.directory / name, tick) == facts for name, facts in version.manifest.files.items())
    return False


def _facts(text: str) -> FileFacts:
    data = text.encode()
    return FileFacts(len(data), hashlib.sha256(data).hexdigest())


def _room(store: Store, image: Image, reserve: int) -> None:
    needed = sum(image.files[name].size for name in (KERNEL, INITRD)) + reserve
    found = os.statvfs(store.versions_directory)
    free = found.f_bavail * found.f_frsize
    if free < needed:
        raise StoreError(
            f"{store.root} has {units.size(free)} free, the image and some reserve need {units.size(needed)}",
            "make room, or keep fewer versions: --keep N",
        )


def _publish(store: Store, profile: str, image: Image, tick: Tick, now: float, signer: Signer | None) -> Manifest:
    """Write a version into a hidden directory, then rename it."""
    assert image.netboot is not None
    assert image.kernel is not None
    signed_by = signer.fingerprint if signer is not None else ""
    digest = _facts("".join(image.files[name].sha256 for name in (KERNEL, INITRD, SCRIPT)) + signed_by).sha256
    version = f"{profile}.{units.stamp(now)}-{digest[:8]}"
    staging = Path(tempfile.mkdtemp(dir=store.versions_directory, prefix=_STAGING))
    try:
        os.chmod(staging, 0o755)  # noqa: S103 - servers run as other users
        files = {
            KERNEL: _copy(kernel_path(image.directory), staging / KERNEL, tick),
            INITRD: _copy(image.directory / INITRD, staging / INITRD, tick),
        }
        if any(files[name] != image.files[name] for name in files):
            raise StoreError(f"{image.directory} was changed while it was copied", "deploy it again")
        if signer is not None:
            signer.sign(staging / KERNEL, staging / KERNEL)
            files[KERNEL] = hashed(staging / KERNEL, lambda _: None)
        script = script_of(version, image.netboot)
        _write(staging / SCRIPT, script.encode())
        record = image.record
        manifest = Manifest(
            profile=profile,
            version=version,
            init=image.netboot.init,
            toplevel=image.netboot.init.removesuffix("/init"),
            architecture=image.kernel.architecture,
            files={**files, SCRIPT: _facts(script)},
            revision=record.revision if record else "",
            dirty=record.dirty if record else False,
            built=record.built if record else 0.0,
            deployed=now,
            authorized_keys=record.authorized_keys if record else (),
            signed_by=signed_by,
            unsigned_kernel=image.files[KERNEL] if signer is not None else None,
        )
        _write(staging / MANIFEST, msgspec.json.format(msgspec.json.encode(manifest), indent=1) + b"\n")
        sync_directory(staging)
        os.rename(staging, store.versions_directory / version)
    except BaseException:
        shutil.rmtree(staging, ignore_errors=True)
        raise
    sync_directory(store.versions_directory)
    return manifest


def _copy(source: Path, target: Path, tick: Tick) -> FileFacts:
    with open(target, "xb") as file:
        os.fchmod(file.fileno(), 0o644)
        facts = hashed(source, tick, file.write)
        file.flush()
        os.fsync(file.fileno())
    return facts


def _write(path: Path, data: bytes) -> None:
    with open(path, "xb") as file:
        os.fchmod(file.fileno(), 0o644)
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def _linkable(store: Store, profile: str) -> None:
    link = store.images_directory / profile
    if link.exists() and not link.is_symlink():
        raise StoreError(
            f"{link} is not a link that plasmatui created: it is not replaced",
            f"move it away, and deploy it from there: mv {link} DIR; plasmatui images deploy --profile {profile} DIR",
        )


def _activate(store: Store, profile: str, version: str, by: str, now: float) -> None:
    if store.active().get(profile, "") == version:
        return
    link_atomic(store.images_directory / profile, Path("..", store.versions_directory.name, version))
    sync_directory(store.images_directory)
    try:
        history = store.history()
    except (
        StoreError
    ):  # a damaged history must not stop an activation; another version of the program may still read it
        path = store.versions_directory / HISTORY
        path.replace(path.with_name(f"{HISTORY}.unreadable"))
        history = ()
    lines = (*history, Activation(profile, version, now, by))[-_HISTORY_LENGTH:]
    write_atomic(store.versions_directory / HISTORY, msgspec.json.encode(lines) + b"\n", 0o644)


def _prune(store: Store, profile: str, keep: int, needed: set[str]) -> tuple[str, ...]:
    """Remove the oldest versions, except those that are active or needed for a rollback."""
    try:
        needed = {*needed, store.active().get(profile, ""), store.previous(profile)}
    except StoreError:  # without a history, the version for a rollback is not known
        return ()
    versions = store.versions(profile)
    doomed = [version for version in versions[max(keep, 1) :] if version.name not in needed]
    for version in doomed:
        gone = store.versions_directory / f"{_DOOMED}{version.name}"
        os.rename(version.directory, gone)
        shutil.rmtree(gone, ignore_errors=True)
    return tuple(version.name for version in doomed)


@contextlib.contextmanager
def locked(directory: Path, what: str) -> Iterator[None]:
    """Hold the lock of a directory.

    Raises:
        StoreError: another process holds it.
        OSError: it cannot be written there.
    """
    descriptor = os.open(directory / _LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    with os.fdopen(descriptor, "r+b") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            holder = file.read(20).decode("ascii", "replace").strip()
            who = f", process {holder}" if holder.isdecimal() else ""
            raise StoreError(f"{what} runs already{who}: {directory}", "wait for it to finish") from None
        file.truncate(0)
        with contextlib.suppress(OSError):  # disk full: the process id is only informative
            file.write(f"{os.getpid()}\n".encode())
            file.flush()
        yield


@contextlib.contextmanager
def _changing(store: Store) -> Iterator[None]:
    """Lock the store and remove unfinished changes of other processes. Errors are raised as StoreError."""
    try:
        for directory in (store.root, store.versions_directory, store.images_directory):
            _own_directory(store.root, directory)
        with locked(store.versions_directory, "another change of the images"):
            for each in store.versions_directory.iterdir():
                if each.name.startswith((_STAGING, _DOOMED)):
                    shutil.rmtree(each, ignore_errors=True)
            yield
    except OSError as error:
        where = error.filename or store.root
        if error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
            raise StoreError(
                f"{where}: {error.strerror}: what was written of the image was removed again",
                "make room, or keep fewer versions: --keep N",
            ) from error
        raise StoreError(f"{where}: {error.strerror}", "run it as a user who may write there") from error


def _own_directory(root: Path, directory: Path) -> None:
    """Create a directory that servers can read. Refuse a symbolic link."""
    try:
        directory.mkdir(mode=0o755)
        os.chmod(directory, 0o755)  # noqa: S103 - servers run as other users
    except FileExistsError:
        inside = directory == root or directory.resolve() == root.resolve() / directory.name
        if not directory.is_dir() or not inside:
            raise StoreError(
                f"{directory} is not a directory of its own: servers refuse links that lead elsewhere"
            ) from None
