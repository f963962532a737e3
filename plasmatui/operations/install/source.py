"""Keeps an installation with the source that was confirmed: the locked flake, plus the files that plasmatui wrote
for the node since."""

from __future__ import annotations

import asyncio
import os
import shutil
from pathlib import Path
from urllib.parse import quote

from plasmatui.nix.hardware import MARK
from plasmatui.operations.install.hardware import FILE
from plasmatui.operations.runner.endings import NodeFailedError
from plasmatui.operations.runner.local_jobs import last_argv
from plasmatui.operations.runner.locking import with_source
from plasmatui.operations.runner.work import NodeWork
from plasmatui.pxe.render.generated import is_generated
from plasmatui.pxe.render.quoting import GENERATED


async def add_hardware(work: NodeWork, *, written: bool) -> bool:
    """Build from now on with the files that plasmatui wrote for the node: its hardware, and the configuration of a
    generated flake. Return whether that is another source. To lock the flake again would also take what others have
    saved since, so the locked one is copied.

    Args:
        written: the file was changed just now.
    """
    directory, flake = work.site.inventory().flake_directory, work.flake
    if flake is None or directory is None:
        return written
    copy = work.site.jobs / str(work.number) / work.node / "flake"
    reference = f"path:{quote(str(copy))}" + (f"?dir={quote(flake.directory)}" if flake.directory else "")
    marks = {FILE: MARK}
    if await asyncio.to_thread(is_generated, work.site.inventory()):
        marks["configuration.nix"] = f"# {GENERATED}"
    changed = False
    for name, mark in marks.items():
        own = Path("nodes", work.node, name)
        source = copy if work.site.inventory().locked_flake == reference else Path(flake.path)
        try:
            added = await asyncio.to_thread(_overlay, source, copy, flake.directory / own, directory / own, mark)
        except OSError as error:
            text = f"{work.node}: the locked flake cannot be copied to add {own}: {error}. Nothing was wiped."
            raise NodeFailedError("install-failed", text) from error
        if added:
            work.log(f"builds from the locked flake, with {own} as it was written")
            work.site, changed = with_source(work.site, reference), True
    return changed


def _overlay(source: Path, copy: Path, file: Path, written: Path, mark: str) -> bool:
    """Make `copy` the same as `source`, with `written` as its `file`. Return False if `source` is that already, or
    if `written` does not begin with our `mark`."""
    text = _read(written)
    if not text.startswith(mark) or text == _read(source / file):
        return False
    if source != copy:
        shutil.rmtree(copy, ignore_errors=True)
        shutil.copytree(source, copy, symlinks=True)
        for directory, _, _ in os.walk(copy):
            os.chmod(directory, 0o700)  # nothing in the store can be written
    (copy / file).parent.mkdir(parents=True, exist_ok=True)
    (copy / file).unlink(missing_ok=True)
    (copy / file).write_text(text, "utf-8")
    return True


def _read(path: Path) -> str:
    try:
        return path.read_text("utf-8", "replace")
    except (FileNotFoundError, NotADirectoryError):
        return ""


def installed_system(work: NodeWork, built: str) -> str:
    """Return and record the system that the step `install` has put on the disk. An earlier engine or an earlier try
    may have built another one than `built`."""
    if (recorded := work.recall("install", str)) is not None:
        return recorded
    argv = last_argv(work, "install")
    system = argv[argv.index("--store-paths") + 2] if "--store-paths" in argv[:-2] else built
    work.keep("install", system, message=system)
    return system
