"""Write rendered files into a directory, each atomically.

A manifest in the directory lists the rendered files. No other files are ever overwritten or removed.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from plasmatui.base.files import staged, write_atomic
from plasmatui.pxe.render.output import File

MANIFEST = ".plasmatui-render.json"
VERSION = 1
"""Version of the manifest. Increase it for every new field, because an older program would write the file without
it."""

_MODE = 0o644
"""Daemons of other users read the files."""


class WriteError(Exception):
    """The files cannot be written; nothing was changed. The message says why and what to do."""


@dataclass(frozen=True)
class Written:
    """The changed files, as paths below the directory."""

    changed: tuple[str, ...]
    unchanged: tuple[str, ...]
    removed: tuple[str, ...]


def write(
    files: Collection[File],
    directory: Path,
    only: Collection[str] = (),
    ours: Collection[str] = (),
    *,
    prune: bool = True,
    spared: Collection[str] = (),
) -> Written:
    """Write files into a directory, and remove earlier rendered files that are no longer needed.

    All files are first written beside their final paths, then each is moved there atomically.

    Args:
        only: outputs that were rendered; files of other outputs stay unchanged.
        ours: paths that were rendered, although the manifest may not list them.
        prune: False to remove no file.
        spared: outputs of which no file is removed.

    Raises:
        WriteError: a path is taken by a file that was not rendered, a path leads out of the directory, or the disk is
            full.
    """
    try:
        directory.mkdir(parents=True, exist_ok=True)
        before = _manifest(directory)
        wanted = {file.relative: file for file in files}
        kept = {
            path: name for path, name in before.items() if not prune or name in spared or (only and name not in only)
        }
        stale = [path for path in before if path not in wanted and path not in kept]
        changed = [path for path, file in wanted.items() if _text(directory / path) != file.text]
        for path in changed:
            _refuse_foreign(directory, path, path in before or path in ours)
        names = {path: file.name for path, file in wanted.items()}
        with contextlib.ExitStack() as stack:  # all are written before the first one is replaced
            written = {}
            for path in changed:
                target = directory / path
                target.parent.mkdir(parents=True, exist_ok=True)
                data = wanted[path].text.encode("utf-8", "surrogateescape")
                written[target] = stack.enter_context(staged(target, data, _MODE))
            _save_manifest(directory, {**before, **names})  # the next run must know them if this one is interrupted
            for target, new in written.items():
                os.replace(new, target)
        removed = [path for path in stale if _remove(directory, path)]
        _save_manifest(directory, {**kept, **names})
    except OSError as error:
        raise WriteError(f"{error.filename or directory}: {error.strerror or error}") from error
    same = tuple(path for path in wanted if path not in changed)
    return Written(tuple(changed), same, tuple(removed))


def rendered_in(directory: Path) -> tuple[str, ...]:
    """Return the paths of the files that were rendered into a directory. Raises WriteError or OSError."""
    return tuple(_manifest(directory))


def _manifest(directory: Path) -> dict[str, str]:
    """Return the files rendered before, each with its output's name."""
    try:
        content = json.loads((directory / MANIFEST).read_text(encoding="utf-8"))
        found, version = content["files"], content.get("version", VERSION)
    except FileNotFoundError:
        return {}
    except (ValueError, KeyError, TypeError, RecursionError):
        found, version = None, VERSION
    if isinstance(version, int) and version > VERSION:
        raise WriteError(
            f"{directory / MANIFEST} was written by a newer plasmatui (version {version}, this one knows {VERSION}): "
            "render with that one, or into another directory"
        )
    if not isinstance(found, dict) or not all(isinstance(k, str) and isinstance(v, str) for k, v in found.items()):
        raise WriteError(f"{directory / MANIFEST} is damaged; remove it together with the files beside it")
    return {path: name for path, name in found.items() if ".." not in Path(path).parts and not path.startswith("/")}


def _save_manifest(directory: Path, names: dict[str, str]) -> None:
    text = json.dumps({"version": VERSION, "files": dict(sorted(names.items()))}, indent=1) + "\n"
    if _text(directory / MANIFEST) != text:
        write_atomic(directory / MANIFEST, text.encode(), _MODE)


def _text(path: Path) -> str | None:
    try:
        return path.read_bytes().decode("utf-8", "surrogateescape")
    except (FileNotFoundError, NotADirectoryError, IsADirectoryError):
        return None


def _refuse_foreign(directory: Path, path: str, ours: bool) -> None:
    target = directory / path
    if not target.parent.resolve().is_relative_to(directory.resolve()):
        raise WriteError(f"{target} leads out of {directory} through a symbolic link; remove the link")
    if os.path.lexists(target) and not ours:
        raise WriteError(f"{target} is there already and was not rendered; move it away, or name another directory")


def _remove(directory: Path, path: str) -> bool:
    """Remove a file and the directories that become empty. Return False if it does not exist."""
    target = directory / path
    if not target.parent.resolve().is_relative_to(directory.resolve()):
        return False
    try:
        target.unlink()
    except (FileNotFoundError, NotADirectoryError):
        return False
    parent = target.parent
    while parent != directory and not any(parent.iterdir()):
        parent.rmdir()
        parent = parent.parent
    return True
