"""Repair the installers that 0.4.0 fetched. Their scripts pass no SSH key, and their kernels and initrds are good."""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from pathlib import Path

import msgspec

from plasmatui.pxe.images.access import as_released, fitting_keys, lacks_keys, write_script
from plasmatui.pxe.images.publishing import deploy
from plasmatui.pxe.images.store import (
    BUILD,
    INITRD,
    KERNEL,
    BuildRecord,
    Manifest,
    Store,
    StoreError,
    Version,
    netboot_of,
)
from plasmatui.pxe.render.command_line import TooLongError
from plasmatui.pxe.render.netboot import Netboot


def repair_installers(store: Store) -> Iterator[str]:
    """Publish each such active installer again, with a script that passes its key. Yield a message for each."""
    try:
        active = [version for version in store.versions() if version.active]
    except StoreError:  # whoever needs the store reports that
        return
    for version in active:
        image = netboot_of(version.directory)
        if version.manifest is None or image is None or not lacks_keys(image):
            continue
        try:
            name = _publish_again(store, version, version.manifest, as_released(image))
        except (OSError, StoreError, TooLongError) as error:
            yield (
                f"The installer {version.name} does not get the SSH key, and could not be repaired: {error}. "
                "Fetch it again with `plasmatui images fetch`."
            )
        else:
            yield f"The installer {version.name} did not get the SSH key. It was repaired, and is now {name}."


def _publish_again(store: Store, version: Version, manifest: Manifest, image: Netboot) -> str:
    keys = fitting_keys(image, manifest.authorized_keys)
    with tempfile.TemporaryDirectory(prefix="installer-") as name:
        directory = Path(name)
        for file in (KERNEL, INITRD):
            (directory / file).symlink_to(version.directory.absolute() / file)
        write_script(directory, image, keys)
        record = BuildRecord(profile=version.profile, toplevel=manifest.toplevel, authorized_keys=keys)
        (directory / BUILD).write_bytes(msgspec.json.encode(record))
        return deploy(store, directory).version
