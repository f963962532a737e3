"""Prepare an inventory for rendering, and render the files that should be deployed."""

from __future__ import annotations

import os
from collections.abc import Collection
from dataclasses import dataclass, replace
from pathlib import Path

from plasmatui.inventory.builtin import with_card
from plasmatui.inventory.checks import cross_check
from plasmatui.inventory.inventory import Diagnostic, Inventory, InventoryError
from plasmatui.inventory.loader import read, read_text
from plasmatui.pxe.render.ipxe import RESCUE
from plasmatui.pxe.render.lint import lint, lint_nodes
from plasmatui.pxe.render.netboot import Netboot, NetbootError, parse_netboot
from plasmatui.pxe.render.output import OUTPUTS, File, Outputs, Request, render
from plasmatui.pxe.render.site import IMAGES, SCRIPT, Site

SCRIPT_OUTPUT = "ipxe"
"""The output with the boot script, which may contain the images of a directory."""


class ImagesError(ValueError):
    """The script of a build cannot be used. The message says which and why."""


@dataclass(frozen=True)
class Prepared:
    """An inventory that can be rendered, with its warnings."""

    inventory: Inventory
    site: Site
    warnings: tuple[Diagnostic, ...]


def prepare(path: Path, dhcp: str = "") -> Prepared:
    """Read an inventory for rendering.

    Args:
        dhcp: DHCP server to use instead of the inventory's `pxe.dhcp`.

    Raises:
        InventoryError: with every error of the inventory.
        OSError: it cannot be read.
    """
    reading = read(path, read_text(path))
    inventory, site = reading.inventory, None
    if dhcp:
        inventory = replace(inventory, pxe=replace(inventory.pxe, dhcp=dhcp))
    if reading.complete:
        cross_check(inventory, reading.places, reading.problems)
        card = with_card(reading.inventory)
        inventory = replace(card, pxe=replace(card.pxe, dhcp=inventory.pxe.dhcp))
        site = lint(inventory, reading.places, reading.problems)
    if reading.problems.failed or site is None:
        raise InventoryError(reading.problems.diagnostics())
    return Prepared(inventory, site, reading.problems.diagnostics("warning"))


def prepare_for_flake(path: Path) -> Inventory:
    """Read an inventory for the generation of its flake, which needs no boot server. Raises as `prepare`."""
    reading = read(path, read_text(path))
    if reading.inventory.pxe.builtin:
        return prepare(path).inventory
    if reading.complete:
        cross_check(reading.inventory, reading.places, reading.problems)
        lint_nodes(reading.inventory, reading.places, reading.problems)
    if reading.problems.failed:
        raise InventoryError(reading.problems.diagnostics())
    return reading.inventory


def images_in(directory: Path, site: Site) -> dict[str, Netboot]:
    """Read the builds' own scripts, for the profiles that have one in the directory.

    Raises:
        ImagesError: a script cannot be read or used.
    """
    found: dict[str, Netboot] = {}
    for profile in dict.fromkeys((*site.profiles, RESCUE)):
        path = directory / profile / "netboot.ipxe"
        try:
            found[profile] = parse_netboot(path.read_text(encoding="utf-8", errors="replace"))
        except FileNotFoundError:
            continue
        except (OSError, NetbootError) as error:
            raise ImagesError(f"{path} cannot be used: {error}") from None
    return found


def active_images(site: Site) -> Path:
    """Return the directory of the images that machines currently boot."""
    return Path(os.path.expanduser(site.http_root)) / IMAGES


def expected(
    prepared: Prepared,
    script: str,
    only: Collection[str] = (),
    deployed: Collection[Path] = (),
    outputs: Outputs = OUTPUTS,
) -> tuple[tuple[File, ...], bool]:
    """Render every file as it should be deployed. Also return whether the boot script contains the active images.

    It does if the deployed script, whose text is `script`, contains images, which means that it was rendered with
    `--images`. `deployed`: directories with the files that would be replaced.

    Raises:
        RefusedError: a text of the inventory cannot be written in a file's language.
        ImagesError: as `images_in`.
    """
    site = prepared.site
    images = images_in(active_images(site), site) if "init=/" in script else {}
    return render(Request(prepared.inventory, site, images).replacing(*deployed), only, outputs), bool(images)


def script_path(site: Site) -> str:
    """Return the path of the boot script on the PXE server, without the leading slash."""
    return f"{site.http_root.lstrip('/')}/{SCRIPT}"
