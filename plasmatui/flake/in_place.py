"""`render -o` into the folder with the site's own flake or secrets. It loses no edit, and deletes no node's file."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from plasmatui.flake.deployed import text_of
from plasmatui.flake.edits import State, state_of
from plasmatui.flake.generated import REPLACED, generate_again, keep_copy, place_of
from plasmatui.flake.records import read_record
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.secret_paths import node_secrets
from plasmatui.pxe.render.files import Written, rendered_in, write
from plasmatui.pxe.render.output import File


def outputs_in_use(inventory: Inventory, directory: Path) -> set[str]:
    """Return the outputs whose files in a directory are those that a site's nodes are built with."""
    outputs = set()
    flake = (directory / "flake").resolve()
    if flake == inventory.flake_directory or read_record(flake).digests:
        outputs.add("flake")
    if (directory / "secrets").resolve() in node_secrets(inventory):
        outputs.add("first-boot")
    return outputs


def write_keeping_edits(
    inventory: Inventory, files: Collection[File], directory: Path, only: Collection[str]
) -> tuple[Written, list[Path]]:
    """Same as `write`. Also return the copies of the files that may have had edits. Raises WriteError or OSError."""
    in_use = outputs_in_use(inventory, directory)
    rendered = set(rendered_in(directory) if in_use else ())  # `write` replaces no others
    copies = []
    for file in files:
        if file.name in in_use and file.relative in rendered and _may_have_edits(file, directory):
            copy = directory / (REPLACED if file.name == "flake" else "secrets/_replaced") / file.path
            keep_copy(directory / file.relative, copy)
            copies.append(copy)
    written = write(files, directory, only, spared=in_use)
    flake = (directory / "flake").resolve()
    has_records = flake == place_of(inventory) and bool(read_record(flake).digests)
    if has_records and any(file.name == "flake" for file in files):
        generate_again(inventory)  # or the next change of the inventory would take the new texts for edits
    return written, copies


def _may_have_edits(file: File, directory: Path) -> bool:
    if file.name == "flake":
        return state_of(directory / "flake", file.path, file.text) not in (State.CURRENT, State.OUTDATED)
    return text_of(directory / file.relative) not in ("", file.text)
