"""Keep the flake that `plasmatui setup` generated beside the inventory up to date with it."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from plasmatui.base.files import write_atomic
from plasmatui.inventory.inventory import Inventory
from plasmatui.pxe.render.files import WriteError, rendered_in, write
from plasmatui.pxe.render.output import Request, render
from plasmatui.pxe.render.site import make_site

REPLACED: Final = "flake.replaced"
"""Directory beside the flake with the last text of each file that was replaced, in case somebody had edited it."""

_OUTPUT: Final = ("flake",)


def is_generated(inventory: Inventory) -> bool:
    """Whether the inventory's flake is the one that was generated beside it."""
    directory = inventory.flake_directory
    if directory is None or directory != inventory.path.resolve().parent / "flake":
        return False
    try:
        return "flake/flake.nix" in rendered_in(directory.parent)
    except (WriteError, OSError):
        return False


def generate_again(inventory: Inventory) -> tuple[str, ...]:
    """Write the files of a generated flake that the inventory has outdated, and return their paths in the flake.

    Raises:
        SiteError, RefusedError, WriteError, OSError: the flake stays as it is.
    """
    top = inventory.path.resolve().parent
    files = render(Request(inventory, make_site(inventory)), _OUTPUT)
    before = {path: (top / path).read_bytes() for path in rendered_in(top) if (top / path).is_file()}
    written = write(files, top, _OUTPUT)
    changed = {Path(path).relative_to("flake"): before.get(path) for path in (*written.changed, *written.removed)}
    for path, text in changed.items():
        if text is not None:
            (top / REPLACED / path).parent.mkdir(parents=True, exist_ok=True)
            write_atomic(top / REPLACED / path, text, 0o644)
    return tuple(map(str, changed))
