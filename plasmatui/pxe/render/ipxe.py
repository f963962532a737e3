"""Render the boot script of iPXE, and the list of machines.

A machine with a pending installation boots its profile's image at once. All others get a menu that continues to the
local disk after a timeout. Otherwise a machine that always boots from the network would be installed again and again.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence

from plasmatui.pxe.render.arguments import CONSOLES as CONSOLES  # released under this module
from plasmatui.pxe.render.arguments import for_two_cables, without_consoles
from plasmatui.pxe.render.command_line import check_length
from plasmatui.pxe.render.netboot import Netboot
from plasmatui.pxe.render.quoting import IPXE, Quoted, fill, header
from plasmatui.pxe.render.site import IMAGES, Site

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
        RefusedError: a name cannot be written in a script, or a pending machine's command line is too long.
    """
    for machine in site.machines:
        if machine.name in pending and (image := images.get(machine.profile)) is not None:
            check_length(command_line(image, machine.profile, machine.name, (*arguments, *machine.arguments)))
    own = {machine.name: machine.arguments for machine in site.machines}
    different = set(own.values())
    usual = next(iter(different)) if len(different) == 1 else CONSOLES
    added = [word for words in different for word in words]
    everyone = {"00-00-00-00-00-00": usual, **own}  # an unknown machine is named by its MAC

    def parameters(profile: str, image: Netboot) -> Quoted:
        lines = (command_line(image, profile, name, (*arguments, *words)) for name, words in everyone.items())
        longest = max(lines, key=lambda line: len(" ".join(line)))
        return _words(*image_parameters(image, added), *for_two_cables(longest))

    return fill(
        IPXE,
        "boot.ipxe.j2",
        header=header(IPXE, site.source, "pxe, profiles and nodes"),
        site=site,
        profiles=tuple(dict.fromkeys((*site.profiles, RESCUE))),
        directories={name: image.directory or f"{IMAGES}/{name}" for name, image in images.items()},
        images=IMAGES,
        consoles=_words(*arguments, *usual),
        own_consoles={name: _words(*arguments, *words) for name, words in own.items() if words != usual},
        parameters={name: parameters(name, image) for name, image in images.items()},
        pending=frozenset(pending),
        tries=TRIES,
    )


def pending_in(script: str) -> frozenset[str] | None:
    """Return the machines that a script of `boot_script` installs. None for any other script."""
    if not all(f"\n:{label}\n" in script for label in ("known", "menu", "given-up", "local")):
        return None
    return frozenset(re.findall(r"set hostname (\S+) .*&& set pending yes", script))


def command_line(image: Netboot, profile: str, node: str, arguments: Sequence[str]) -> tuple[str, ...]:
    """Return the kernel's whole command line, as the boot script puts it together."""
    names = (f"plasma.profile={profile}", f"plasma.hostname={node}", f"hostname={node}")
    return (*image_parameters(image, arguments), *names, *arguments)


def image_parameters(image: Netboot, arguments: Sequence[str]) -> tuple[str, ...]:
    """Return the image's part of the kernel's command line, to which a node's `arguments` are added."""
    return (f"init={image.init}", "initrd=initrd", *without_consoles(image.parameters, arguments))


def _words(*words: str) -> Quoted:
    return Quoted(IPXE.quote(" ".join(words)))


def mac_mappings(site: Site) -> str:
    """Render `mac-mappings.txt`, a list for people."""
    rows = [(mac, each.profile or "-", each.name) for each in site.machines for mac in each.macs]
    return header(IPXE, site.source, "nodes") + "".join(f"{mac} {profile} {name}\n" for mac, profile, name in rows)
