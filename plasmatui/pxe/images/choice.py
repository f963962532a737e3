"""Which netboot image a node boots from the boot service."""

from __future__ import annotations

from collections.abc import Container
from pathlib import Path

from plasmatui.inventory.catalogue import ARCHITECTURES
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.model.node import Node
from plasmatui.pxe.images.access import lacks_keys
from plasmatui.pxe.images.store import INITRD, KERNEL, MANIFEST, SCRIPT, Manifest, StoreError, netboot_of, read_record
from plasmatui.pxe.render.arguments import node_arguments
from plasmatui.pxe.render.command_line import ROOM_FOR_THE_REPORT, TooLongError, check_length
from plasmatui.pxe.render.ipxe import command_line
from plasmatui.pxe.render.netboot import Netboot
from plasmatui.pxe.render.site import FALLBACK_IMAGE, IMAGES

_ARM = "efi-arm64"


def image_name(node: Node, inventory: Inventory, images: Container[str]) -> str:
    """Return the image of the node's profile, else the general installer, else "". `images`: those that exist."""
    if node.profile and (node.profile in images or inventory.installer_of(node.name)):
        return node.profile
    if FALLBACK_IMAGE in images and takes_fallback(node, inventory):
        return FALLBACK_IMAGE
    return node.profile or (FALLBACK_IMAGE if inventory.pxe.builtin else "")


def takes_fallback(node: Node, inventory: Inventory) -> bool:
    """Whether the general installer, which is fetched for x86-64, can run on the node."""
    return inventory.profile_of(node.name).arch == "x86-64"


def published_architecture(node: Node, inventory: Inventory, root: Path) -> str:
    """Return the architecture of the node's image below an HTTP root, or "" if that is not known."""
    try:
        manifest = read_record(root / IMAGES / published_name(node, inventory, root) / MANIFEST, Manifest)
    except (OSError, StoreError):
        return ""
    return next((name for name, system in ARCHITECTURES.items() if system == f"{manifest.architecture}-linux"), "")


def published_name(node: Node, inventory: Inventory, root: Path) -> str:
    """Return `image_name` for the images below an HTTP root."""
    images = [name for name in (node.profile, FALLBACK_IMAGE) if (root / IMAGES / name / SCRIPT).is_file()]
    return image_name(node, inventory, images)


def image_fault(node: Node, inventory: Inventory, root: Path) -> str:
    """Return why the node's image below an HTTP root would not lead to a login, and what to do. Return "" if it would,
    or if this host does not have it."""
    name, arch = published_name(node, inventory, root), inventory.profile_of(node.name).arch
    if not takes_fallback(node, inventory):
        if published_architecture(node, inventory, root) not in (arch, ""):
            return f"It is {arch}, and the image {name} is not. Run `plasmatui images fetch {node.profile}`."
        if inventory.pxe.builtin and inventory.boot_way(node.name) is BootWay.PXE and _ARM not in inventory.pxe.loaders:
            return (
                f"It is {arch}, and {inventory.pxe.tftp.root} has no iPXE for that. Install Debian 13's package ipxe, "
                f"or put ipxe.org's arm64-efi/snponly.efi there."
            )
    image = netboot_of(root / IMAGES / name) if name else None
    return login_fault(image, name, node, inventory) if image is not None else ""


def login_fault(image: Netboot, name: str, node: Node, inventory: Inventory) -> str:
    """Return why the image of the profile `name` would not lead to a login on the node, or "" if it would."""
    if lacks_keys(image):
        return "Its installer was fetched by 0.4.0, and does not get the SSH key. Run `plasmatui images fetch` again."
    try:
        check_length(command_line(image, name, node.name, node_arguments(inventory, node)), ROOM_FOR_THE_REPORT)
    except TooLongError as error:
        return str(error)
    return ""


def missing_image(node: Node, inventory: Inventory, root: Path) -> Path | None:
    """Return a file of the node's image that is not below an HTTP root, or None."""
    folder = root / IMAGES / published_name(node, inventory, root)
    return next((folder / name for name in (SCRIPT, KERNEL, INITRD) if not (folder / name).is_file()), None)
