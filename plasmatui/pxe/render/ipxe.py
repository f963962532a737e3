"""Render the boot script of iPXE, and the list of machines.

A machine with a pending installation boots its profile's image at once. All others get a menu that continues to the
local disk after a timeout. Otherwise a machine that always boots from the network would be installed again and again.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence

from plasmatui.pxe.render.netboot import Netboot
from plasmatui.pxe.render.quoting import IPXE, Quoted, fill, header
from plasmatui.pxe.render.site import IMAGES, Site

CONSOLES = ("console=tty0", "console=ttyS0,115200n8")
"""Kernel consoles. The last one becomes /dev/console (kernel, admin-guide/serial-console): the serial line."""

RESCUE = "rescue"
"""Profile that every menu offers: a system in memory, to repair a machine."""

TRIES = 5


def boot_script(
    site: Site, images: Mapping[str, Netboot], pending: Collection[str], arguments: Sequence[str] = ()
) -> str:
    """Render `boot.ipxe`.

    Args:
        images: by profile; a profile without one chains to the `netboot.ipxe` beside its kernel.
        pending: names of the machines to install.
        arguments: further arguments for every kernel.

    Raises:
        RefusedError: a name cannot be written in a script.
    """
    return fill(
        IPXE,
        "boot.ipxe.j2",
        header=header(IPXE, site.source, "pxe, profiles and nodes"),
        site=site,
        profiles=tuple(dict.fromkeys((*site.profiles, RESCUE))),
        directories={name: image.directory or f"{IMAGES}/{name}" for name, image in images.items()},
        images=IMAGES,
        consoles=Quoted(IPXE.quote(" ".join((*arguments, *CONSOLES)))),
        parameters={name: Quoted(IPXE.quote(" ".join(_parameters(image)))) for name, image in images.items()},
        pending=frozenset(pending),
        tries=TRIES,
    )


def pending_in(script: str) -> frozenset[str] | None:
    """Return the machines that a script of `boot_script` installs. None for any other script."""
    if not all(f"\n:{label}\n" in script for label in ("known", "menu", "given-up", "local")):
        return None
    return frozenset(re.findall(r"set hostname (\S+) .*&& set pending yes", script))


def _parameters(image: Netboot) -> tuple[str, ...]:
    """Return the image's kernel parameters without its serial console, since `CONSOLES` are added at the end."""
    return (f"init={image.init}", "initrd=initrd", *(each for each in image.parameters if each not in CONSOLES))


def mac_mappings(site: Site) -> str:
    """Render `mac-mappings.txt`, a list for people."""
    rows = [(mac, each.profile or "-", each.name) for each in site.machines for mac in each.macs]
    return header(IPXE, site.source, "nodes") + "".join(f"{mac} {profile} {name}\n" for mac, profile, name in rows)
