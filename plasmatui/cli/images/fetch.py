"""`plasmatui images fetch`: publish a ready installer, with the provisioning key. Needs no flake and no engine."""

from __future__ import annotations

import contextlib
import fcntl
import os
import shutil
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from plasmatui import units
from plasmatui.certs.sshkeys import KeyFileError, login_keys
from plasmatui.cli.failure import FAILED, USAGE, Failure
from plasmatui.cli.images.reporting import shown_bytes, told
from plasmatui.cli.images.signing import prepare_signing
from plasmatui.cli.output import LiveLine, clean
from plasmatui.inventory.inventory import Inventory
from plasmatui.offline.installer import RELEASE, FetchError, fetch_installer
from plasmatui.paths import cache_root, make_directory, state_root
from plasmatui.pxe.images.choice import takes_fallback
from plasmatui.pxe.images.publishing import Deployed, deploy
from plasmatui.pxe.images.store import Store
from plasmatui.pxe.render.ipxe import RESCUE
from plasmatui.pxe.render.site import FALLBACK_IMAGE

_PREFIX = "installer-"


def fetch_images(inventory: Inventory, store: Store, profiles: Sequence[str], source: str) -> list[Deployed]:
    """Publish and activate the installer for profiles; without any, for all nodes that have no image of their own.

    Raises:
        Failure: there is no key, the download failed, or the store cannot be written.
    """
    by_arch: dict[str, list[str]] = {}
    for name in dict.fromkeys(profiles or _for_all_nodes(inventory, store)):
        if name not in (FALLBACK_IMAGE, RESCUE) and name not in inventory.profiles:
            known = ", ".join(inventory.profiles)
            raise Failure(USAGE, clean(f"the inventory has no profile {name[:80]!a}"), f"it has: {known}")
        by_arch.setdefault(inventory.profiles[name].arch if name in inventory.profiles else "x86-64", []).append(name)
    try:
        keys = login_keys(inventory)
    except KeyFileError as error:
        raise Failure(USAGE, f"nobody could log in on the installer: {error}") from None
    done: list[Deployed] = []
    with told():
        make_directory(cache_root())  # not /tmp, which is often in memory
        if store.root.is_relative_to(state_root()):  # the built-in servers may not have run yet
            make_directory(store.root.parent)
        signer = prepare_signing(inventory.pxe, store)
        for arch, names in by_arch.items():
            with _download_directory() as directory:
                _download(source or RELEASE, arch, keys, directory)
                for name in names:
                    with shown_bytes(f"checking {name}", 0) as tick:
                        done.append(deploy(store, directory, name, tick=tick, signer=signer))
    return done


def _for_all_nodes(inventory: Inventory, store: Store) -> list[str]:
    """Return the general installer, unless no node could run it, and the profiles of other architectures. An image
    that was built for one of those stays."""
    nodes = [node for node in inventory.nodes.values() if not inventory.installer_of(node.name)]
    others = [node.profile for node in nodes if not takes_fallback(node, inventory)]
    with told():
        built = {it.profile for it in store.versions() if it.active and it.manifest and not it.manifest.authorized_keys}
    general = [FALLBACK_IMAGE] if len(others) < len(nodes) or not nodes else []
    return [*general, *(profile for profile in others if profile not in built)] or [FALLBACK_IMAGE]


@contextlib.contextmanager
def _download_directory() -> Iterator[Path]:
    """Make an empty directory, and remove those that a killed download has left."""
    for old in cache_root().glob(f"{_PREFIX}*"):
        with contextlib.suppress(OSError), _locked(old):
            shutil.rmtree(old)
    with tempfile.TemporaryDirectory(prefix=_PREFIX, dir=cache_root()) as name, _locked(Path(name)):
        yield Path(name)


@contextlib.contextmanager
def _locked(directory: Path) -> Iterator[None]:
    """Raises OSError if another download uses the directory."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(descriptor)


def _download(source: str, arch: str, keys: Sequence[str], directory: Path) -> None:
    line = LiveLine()

    def progress(name: str, done: int, size: int) -> None:
        line.show(f"{name}: {100 * done // size} % of {units.size(size)}" if size else f"{name}: {units.size(done)}")

    try:
        line.show("connecting")
        fetch_installer(source, arch, keys, directory, progress)
    except FetchError as error:
        raise Failure(
            FAILED,
            clean(f"the installer was not fetched: {error}"),
            "try again. To use a mirror or a directory, run: plasmatui images fetch --from SOURCE",
        ) from None
    finally:
        line.clear()
