"""Collect the log files that a user names: single files, directories, archives, or standard input."""

from __future__ import annotations

import contextlib
import fcntl
import io
import os
import shutil
import tarfile
import zipfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import IO, Final, cast

from plasmatui.base.textfile import check_packed, open_bytes
from plasmatui.watch.bundle.bundle import MANIFEST, BundleError

FILES_LIMIT: Final = 2000
UNPACKED_LIMIT: Final = 8 << 30
"""Most bytes that all archives together may unpack to."""
STDIN_LIMIT: Final = 1 << 30
"""Most bytes from a pipe. They are copied to a temporary file, since logs are read more than once."""
STDIN: Final = "-"
PASTED: Final = "standard input"

_PIECE: Final = 1 << 20
_PAST_TEXT: Final = frozenset({".png", ".jpg", ".jpeg", ".pdf", ".iso", ".efi", ".img", ".pcap", ".pcapng", ".db"})


class Brought:
    """Files, each with the name to show for it. `bundle` is set when a directory has a `bundle.yaml` that lists its
    files."""

    def __init__(self) -> None:
        self.files: list[tuple[str, Path]] = []
        self.bundle: Path | None = None


def gather(paths: Iterable[Path], scratch: Path, stdin: IO[bytes]) -> Brought:
    """Find all files under `paths` ("-" means `stdin`). Archives are unpacked into `scratch`, which the caller
    removes.

    Raises:
        BundleError: a file cannot be read, or there are too many files or bytes.
    """
    brought = Brought()
    for number, path in enumerate(paths):
        inside = scratch / str(number)
        try:
            _add(brought, path, inside, stdin)
        except OSError as error:
            raise BundleError(f"{path}: {error.strerror or error}") from error
        except (tarfile.TarError, zipfile.BadZipFile, EOFError) as error:
            raise BundleError(f"{path}: the archive is damaged: {error}") from error
        except RuntimeError as error:  # zipfile: a password, or a method that it does not know
            text = "the archive has a password or an unusual compression; unpack it and name the directory"
            raise BundleError(f"{path}: {text}") from error
        if len(brought.files) > FILES_LIMIT:
            raise BundleError(f"{path}: more than {FILES_LIMIT} files; name the logs that matter")
    return brought


def _add(brought: Brought, path: Path, scratch: Path, stdin: IO[bytes]) -> None:
    if str(path) == STDIN:
        scratch.mkdir(parents=True)
        _keep_input(stdin, scratch / "stdin")
        path, name = scratch / "stdin", PASTED
    else:
        name = str(path)
    if path.is_dir():
        _add_directory(brought, path)
        return
    check_packed(path)
    if _unpack(path, scratch / "files"):
        _add_directory(brought, scratch / "files")
    else:
        brought.files.append((name, path))


def _keep_input(stdin: IO[bytes], path: Path) -> None:
    """Make standard input readable at `path`. A redirected file needs no copy, and has no limit."""
    with contextlib.suppress(OSError, ValueError):
        own = f"/proc/{os.getpid()}/fd/{stdin.fileno()}"
        if os.path.isfile(own) and os.access(own, os.R_OK) and not stdin.tell():
            path.symlink_to(own)
            return
    with contextlib.suppress(OSError, ValueError):  # a pipe has 64 KiB, and each piece costs two task switches
        fcntl.fcntl(stdin.fileno(), fcntl.F_SETPIPE_SZ, _PIECE)
    with path.open("wb") as copy:
        while piece := stdin.read(_PIECE):
            if copy.tell() + len(piece) > STDIN_LIMIT:
                raise BundleError(f"{PASTED} has more than {STDIN_LIMIT >> 30} GiB; name the file, or pipe its end")
            copy.write(piece)


def _add_directory(brought: Brought, directory: Path) -> None:
    inner = directory
    while not (inner / MANIFEST).is_file() and len(found := list(inner.iterdir())) == 1 and found[0].is_dir():
        inner = found[0]  # the archive has one directory at the top
    if (inner / MANIFEST).is_file():
        brought.bundle = inner
        return
    for root, directories, files in os.walk(inner):
        directories[:] = sorted(name for name in directories if not name.startswith("."))
        for name in sorted(files):
            path = Path(root, name)
            if path.is_file() and not name.startswith(".") and path.suffix.lower() not in _PAST_TEXT:
                brought.files.append((str(path.relative_to(inner)), path))
                _check_packed(*brought.files[-1])
        if len(brought.files) > FILES_LIMIT:
            return


def _check_packed(name: str, path: Path) -> None:
    try:
        check_packed(path)
    except OSError as error:
        raise BundleError(f"{name}: {error.strerror}") from error


def _unpack(path: Path, target: Path) -> bool:
    """Unpack `path` into `target` if it is an archive. Return whether it was one."""
    with path.open("rb") as raw:
        start = raw.read(4)
    if start == b"PK\x03\x04":
        with zipfile.ZipFile(path) as archive:
            files = [info for info in archive.infolist() if not info.is_dir()]
            _check_room(_room(target), sum(info.file_size for info in files))
            _write(((info.filename, info.file_size, archive.open(info)) for info in files), target)
        return True
    with open_bytes(path) as data:
        head = data.read(512)
        if len(head) < 512 or head[257:262] != b"ustar":
            return False
        whole = cast("IO[bytes]", _Rejoined(head, data))
        with tarfile.open(fileobj=whole, mode="r|") as archive:
            _write(_members(archive), target)
    return True


def _members(archive: tarfile.TarFile) -> Iterator[tuple[str, int, IO[bytes]]]:
    for member in archive:
        contents = archive.extractfile(member) if member.isreg() else None
        if contents is not None:
            yield member.name, member.size, contents


def _room(target: Path) -> int:
    """Return the bytes that the archives before have left."""
    return UNPACKED_LIMIT - sum(each.stat().st_size for each in target.parents[1].glob("*/files/**/*"))


def _check_room(left: int, size: int) -> None:
    """Raise BundleError for a size that an archive declares. `zipfile` and `tarfile` never read more than that."""
    if size > left:
        raise BundleError(f"archives of more than {UNPACKED_LIMIT >> 30} GiB; name the logs that matter")


def _write(members: Iterable[tuple[str, int, IO[bytes]]], target: Path) -> None:
    """Write an archive's files below `target`, even if their names are absolute, too long or used twice."""
    target.mkdir(parents=True)
    left = _room(target)
    for number, (name, size, contents) in enumerate(members):
        _check_room(left, size)
        left -= size
        if number >= FILES_LIMIT:
            raise BundleError(f"more than {FILES_LIMIT} files in an archive; unpack it and name the logs that matter")
        parts = [part for part in name.split("/") if part not in ("", ".", "..")]
        path = target.joinpath(*parts) if parts else target / str(number)
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            copy = path.open("xb")
        except OSError:  # the name is used twice or too long
            copy = (target / f"{number}.log").open("wb")
        with copy, contents:
            shutil.copyfileobj(contents, copy, _PIECE)


class _Rejoined(io.RawIOBase):
    """A stream whose first bytes (`head`) were already read."""

    def __init__(self, head: bytes, rest: IO[bytes]) -> None:
        self._head = head
        self._rest = rest

    def read(self, size: int = -1) -> bytes:
        if not self._head:
            return self._rest.read(size)
        piece, self._head = (self._head, b"") if size < 0 else (self._head[:size], self._head[size:])
        return piece + (self._rest.read(size - len(piece)) if size > len(piece) else b"")
