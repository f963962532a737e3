"""The user's modules in a generated flake: the first one, and those that nothing imports."""

from __future__ import annotations

import os
import re
from collections.abc import Collection
from pathlib import Path
from typing import Final

from plasmatui.base.files import write_atomic
from plasmatui.flake.deployed import text_of, was_rendered
from plasmatui.flake.user_flake import FLEET
from plasmatui.inventory.checks import Check, place_of
from plasmatui.inventory.fields import Problems
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.sections.nodes import Places
from plasmatui.text import clean_line
from plasmatui.units import first_few

FIRST_MODULE: Final = "modules/default.nix"

_NODE_FILES: Final = ("configuration.nix", "disko.nix", "hardware.nix", "local.nix")
_IMPORTED: Final = ("flake.nix", FLEET, FIRST_MODULE, "netboot/*.nix", *(f"nodes/*/{name}" for name in _NODE_FILES))
_PLACES: Final = ("modules/**/*.nix", "nodes/*/**/*.nix", "nodes/*.nix", "local.nix", "configuration.nix")
"""Where people put a module. Other Nix files, such as `shell.nix`, are for other programs."""

_AGENIX_RULES: Final = ("secrets.nix", "agenix-rules.nix")
_OUR_IMPORT: Final = re.compile(r'\./nodes\s*\+\s*"/\$\{name\}/configuration\.nix"')
_STRING_OR_COMMENT: Final = re.compile(r'("(?:\\.|[^"\\\n])*")|#[^\n]*|(?<!\S)/\*.*?(?:\*/|\Z)', re.DOTALL)
_PATH: Final = re.compile(r"(?<![\w./+-])(?P<path>[\w.+-]*+/[\w./+-]*+)(?P<computed>\$\{|\}/|\s*+\+)?")
_LISTS_FOLDERS: Final = re.compile(r"readDir|listFilesRecursive|FromDirectory|fileset|import-tree|haumea")


def write_first_module(flake: Path) -> None:
    """Give a new flake a module to begin with. Raises OSError."""
    file = flake / FIRST_MODULE
    if not os.path.lexists(file):
        file.parent.mkdir(parents=True, exist_ok=True)
        write_atomic(file, (Path(__file__).parent / "templates" / "modules.nix").read_bytes(), 0o644)


def unused_modules(flake: Path) -> list[str]:
    """Return the modules to which no path leads. Nothing is evaluated, so one that may be imported counts as used."""
    waiting = _files(flake, _IMPORTED)
    unused = {path for path in _files(flake, _PLACES) - waiting if os.path.basename(path) not in _AGENIX_RULES}
    seen = set(waiting)
    while waiting and unused:
        named = _named_in(flake, waiting.pop(), unused) - seen
        seen |= named
        waiting |= named
        unused -= named
    return sorted(unused)


def module_notes(flake: Path) -> list[str]:
    """Return a warning if the flake has modules without effect."""
    unused = unused_modules(flake)
    if not unused:
        return []
    return [
        f"Nothing in the flake imports {clean_line(first_few(unused))}, so no node gets those settings. List each file "
        f"under `imports` in {FIRST_MODULE} or in a node's local.nix."
    ]


def _files(flake: Path, patterns: Collection[str]) -> set[str]:
    found = (file for pattern in patterns for file in flake.glob(pattern))
    return {str(file.relative_to(flake)) for file in found if os.path.isfile(file) and not file.name.startswith(".")}


def _named_in(flake: Path, file: str, modules: Collection[str]) -> set[str]:
    """Return the Nix files that a file names. A path that it computes may lead to any of the `modules` below it."""
    code = _STRING_OR_COMMENT.sub(r"\1", _OUR_IMPORT.sub("", text_of(flake / file)))
    lists_folders = bool(_LISTS_FOLDERS.search(code))
    named = set()
    for found in _PATH.finditer(code):
        # A path that begins with a slash is taken from the flake's top, as in "${inputs.self}/modules/web.nix".
        path = os.path.normpath(os.path.join(os.path.dirname(file), found["path"]).lstrip("/"))
        named.add(path if path.endswith(".nix") else os.path.normpath(f"{path}/default.nix"))
        if found["path"] != "/" and (found["computed"] or lists_folders):
            named.update(each for each in modules if path == "." or each.startswith(path))
    if os.path.islink(flake / file):
        named.add(os.path.relpath(os.path.realpath(flake / file), os.path.realpath(flake)))
    return {path for path in named if not path.startswith("../")}


def _report(inventory: Inventory, places: Places, problems: Problems) -> None:
    flake = inventory.flake_directory
    if flake is not None and was_rendered(flake):
        for note in module_notes(flake):
            problems.warning(place_of(places, "flake"), note)


MODULES: Final = Check("modules", "every module in a generated flake is imported", _report)
