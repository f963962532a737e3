"""Give access to the netboot installer of nix-community/nixos-images, which is built without anybody's keys.

The public keys go into a second initrd. The installer makes a new host key at every boot, and a unit that comes with
the kernel's command line prints its fingerprint on the serial console. So no private key is served.
"""

from __future__ import annotations

import base64
import stat
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from plasmatui.pxe.images.store import INITRD, KERNEL, SCRIPT
from plasmatui.pxe.render.netboot import Netboot

_UNIT_NAME: Final = "ssh-fingerprints-console.service"
_UNIT: Final = """\
[Unit]
After=sshd-keygen.service sshd.service
Before=getty.target serial-getty@ttyS0.service
[Service]
Type=oneshot
StandardOutput=tty
Environment=PATH=/run/current-system/sw/bin:/usr/bin
ExecStart=/bin/sh -c 'cat /etc/ssh/ssh_host_*_key.pub | ssh-keygen -lf -'
"""

PARAMETERS: Final = (
    f"systemd.set_credential_binary=systemd.extra-unit.{_UNIT_NAME}:{base64.b64encode(_UNIT.encode()).decode()}",
    f"systemd.wants={_UNIT_NAME}",
)
"""Kernel parameters that add and start the unit: systemd-debug-generator(8), since systemd 256."""


def grant_access(directory: Path, image: Netboot, keys: Sequence[str]) -> None:
    """Append the second initrd to the image in a directory, and write its script. Raises OSError."""
    with open(directory / INITRD, "ab") as initrd:
        # The kernel looks for the next archive only at multiples of four (early-userspace/buffer-format.rst).
        initrd.write(bytes(-initrd.tell() % 4) + second_initrd(keys))
    arguments = " ".join((f"init={image.init}", f"initrd={INITRD}", *image.parameters, *PARAMETERS, "${cmdline}"))
    (directory / SCRIPT).write_text(f"#!ipxe\nkernel {KERNEL} {arguments}\ninitrd {INITRD}\nboot\n", "ascii")


def second_initrd(keys: Sequence[str]) -> bytes:
    """Return the archive from which the installer takes root's keys (nixos-images, nix/restore-remote-access.nix)."""
    entries = (
        ("ssh", stat.S_IFDIR | 0o755, b""),
        ("ssh/authorized_keys", stat.S_IFREG | 0o644, "".join(f"{key}\n" for key in keys).encode()),
        # The unit that copies the keys also copies `ssh/ssh_host_*` and `*.json`, and fails if there are none.
        ("ssh/ssh_host_none", stat.S_IFREG | 0o644, b""),
        ("none.json", stat.S_IFREG | 0o644, b"[]\n"),
        ("TRAILER!!!", 0, b""),
    )
    return b"".join(_entry(inode, *entry) for inode, entry in enumerate(entries, 1))


def _entry(inode: int, name: str, mode: int, content: bytes) -> bytes:
    """Return a file of root in the "New ASCII Format" of cpio(5). It has no time, so equal keys give equal bytes."""
    path = f"{name}\0".encode()
    numbers = (inode, mode, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(path), 0)
    head = b"070701" + b"".join(b"%08x" % number for number in numbers) + path
    return head + bytes(-len(head) % 4) + content + bytes(-len(content) % 4)
