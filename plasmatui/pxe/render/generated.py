"""Keep the flake beside the inventory up to date with it, for `setup flake`, installations and updates."""

from __future__ import annotations

import itertools
import os
import subprocess
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final

from plasmatui.base.files import write_atomic
from plasmatui.inventory.inventory import Inventory
from plasmatui.pxe.render import node_configs
from plasmatui.pxe.render.deployed import has_header, look, text_of, was_rendered
from plasmatui.pxe.render.earlier import find_kept
from plasmatui.pxe.render.files import WriteError, rendered_in, write
from plasmatui.pxe.render.node_disks import layout_notes
from plasmatui.pxe.render.output import File
from plasmatui.pxe.render.own_flake import FLEET
from plasmatui.pxe.render.site import make_site
from plasmatui.text import clean_line

REPLACED: Final = "flake.replaced"
"""Directory beside the flake with every text that was replaced, in case somebody had edited it."""

GIT_TIMEOUT: Final = 60.0


def place_of(inventory: Inventory) -> Path:
    return inventory.path.resolve().parent / "flake"


def is_generated(inventory: Inventory) -> bool:
    """Whether the inventory's flake is the one that was generated beside it. A clone of it has no manifest."""
    directory = place_of(inventory)
    try:
        return inventory.flake_directory == directory and (
            has_header(directory / FLEET) or "flake/flake.nix" in rendered_in(directory.parent)
        )
    except (WriteError, OSError):
        return False


def files_of(inventory: Inventory, installed: Mapping[str, str]) -> dict[str, str]:
    """Return the flake's files by path, and write nothing. Arguments and errors: see `generate_again`."""
    return node_configs.flake(inventory, make_site(inventory), find_kept(inventory, [place_of(inventory)]), installed)


def files_to_install(inventory: Inventory, nodes: Collection[str]) -> dict[str, str]:
    """Return the files that must differ from the flake's in order to install these nodes as the inventory says. The
    flake itself changes only when their disks are wiped, since the plan may never be confirmed."""
    directory = place_of(inventory)
    if not os.access(directory, os.W_OK):  # the new layout could not be recorded
        return {}
    files = files_of(inventory, dict.fromkeys(look(directory).layouts.keys() & nodes, ""))
    return {path: text for path, text in files.items() if text != text_of(directory / path)}


def generate_again(
    inventory: Inventory, installed: Mapping[str, str] | None = None, wiping: Collection[str] = ()
) -> list[str]:
    """Write the files that the inventory has outdated. Copy each of them first, and tell git of new ones. Return
    sentences for the user.

    Args:
        installed: the `disko.nix` of nodes that are known to be installed with it; "" for that of the inventory.
        wiping: nodes that are to be installed, so that their present layout needs no note.

    Raises:
        SiteError, RefusedError, WriteError, OSError: the flake stays as it is.
    """
    directory = place_of(inventory)
    top, texts = directory.parent, files_of(inventory, installed or {})
    ours = {path.removeprefix("flake/") for path in rendered_in(top) if path.startswith("flake/")}
    ours |= {path for path in texts if has_header(directory / path)}
    ours |= {"flake.nix"} if was_rendered(directory) else set()
    replaced = [path for path in sorted(ours) if text_of(directory / path) not in ("", texts.get(path))]
    for path in replaced:
        _copy(directory / path, top / REPLACED / path)
    files = [File("flake", "flake", path, text) for path, text in texts.items()]
    written = write(files, top, ("flake",), [f"flake/{path}" for path in ours])
    changed = [path.removeprefix("flake/") for path in (*written.changed, *written.removed)]
    former = f"The former files are in {REPLACED}; your own settings belong in local.nix or modules/."
    notes = [f"The flake was generated again: {_some(changed)}. {former}"] if replaced else []
    if "flake.nix" in replaced:
        how = f"imports {FLEET}" if FLEET in texts["flake.nix"] else "keeps your edits, and imports inventory.nix"
        notes.append(f"flake.nix is yours from now on. It {how}.")
    staying = [node for node in node_configs.nodes_of(inventory) if node.name not in wiping]
    notes += layout_notes(inventory, staying, look(directory))
    try:
        hardware = (f"nodes/{name}/hardware.nix" for name in inventory.nodes)
        if unseen := tell_git(directory, {*texts, *hardware, "authorized_keys"}):
            notes.append(f"nix ignores files that git does not track: {_some(unseen)}. Run `git add` for them.")
    except OSError as error:
        notes.append(f"nix sees only files that git tracks, so run `git add` in {directory}: {error}")
    return notes


def _some(paths: Collection[str]) -> str:
    more = f" and {len(paths) - 3} more" if len(paths) > 3 else ""
    return clean_line(", ".join(itertools.islice(paths, 3))) + more


def _copy(file: Path, copy: Path) -> None:
    """Copy a file. An earlier copy gets a number, since it may be the only one with somebody's edit."""
    if text_of(copy) == text_of(file):
        return
    copy.parent.mkdir(parents=True, exist_ok=True)
    if copy.exists():
        numbered = (copy.with_name(f"{copy.name}.~{number}~") for number in itertools.count(1))
        copy.rename(next(each for each in numbered if not each.exists()))
    write_atomic(copy, file.read_bytes(), file.stat().st_mode & 0o666)


def tell_git(directory: Path, paths: Collection[str]) -> list[str]:
    """Make git track these files, if the directory lies in a repository: nix sees no others there. Return the other
    Nix files that git does not track. Raises OSError."""
    if not any((each / ".git").exists() for each in (directory, *directory.parents)):
        return []
    untracked = _git(directory, "ls-files", "--others", "-z").split("\0")
    if new := [path for path in untracked if path in paths]:
        _git(directory, "add", "--intent-to-add", "--force", "--", *new)
    return [path for path in untracked if path.endswith(".nix") and path not in paths]


def _git(directory: Path, *words: str) -> str:
    argv = ("git", "-C", str(directory), *words)
    try:
        ran = subprocess.run(argv, capture_output=True, stdin=subprocess.DEVNULL, timeout=GIT_TIMEOUT, check=False)
    except subprocess.TimeoutExpired:
        raise OSError(f"git {words[0]} timed out after {GIT_TIMEOUT:g} s") from None
    if ran.returncode:
        raise OSError(f"git {words[0]} failed: {clean_line(ran.stderr.decode(errors='replace').strip(), 200)}")
    return os.fsdecode(ran.stdout)
