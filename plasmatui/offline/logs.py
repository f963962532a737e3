"""Explain boots from files of any kind: logs, consoles, archives, pasted text. Formats and machines are detected, so
no description of the files is needed."""

from __future__ import annotations

import contextlib
import re
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO, Final, Protocol

import msgspec

from plasmatui.base.textfile import open_lines
from plasmatui.knowledge import log_formats
from plasmatui.model.boot import BootTimeline
from plasmatui.model.catalogue import Entry
from plasmatui.nix.failures import MAX_ANALYSED_LINES, is_explained_by_rule, last_clean_lines
from plasmatui.nix.multi_node_output import MULTI_NODE_TOOLS, detect_tool, nodes_in
from plasmatui.replay import join_installations
from plasmatui.units import first_few
from plasmatui.watch.bundle.bundle import INSTALLATIONS, Bundle, BundleError, BundleFile, read_bundle
from plasmatui.watch.bundle.cache import NO_CACHE, Cache, MissingError, edges, name_of
from plasmatui.watch.bundle.input_files import gather
from plasmatui.watch.bundle.progress import Progress
from plasmatui.watch.bundle.recognise import CONSOLE, Likeness, Recognised, likeness, machines, recognise
from plasmatui.watch.bundle.recordings import load
from plasmatui.watch.bundle.replay import replay_recordings
from plasmatui.watch.bundle.serverlog import WORTH
from plasmatui.watch.console.rulebook import Rulebook
from plasmatui.watch.identity import NodeIdentity
from plasmatui.watch.newest_boots import newest

_TITLES: Final = {
    CONSOLE: "console of {node}",
    **dict.fromkeys(INSTALLATIONS, "output of an installation or update"),
    **{name: format_.title for name, format_ in log_formats().items() if format_.title},
}
_UNKNOWN: Final = Recognised(CONSOLE, sure=False)
"""Text of no known kind. It is read like a console, for its suspicious lines."""
_TIMINGS: Final = (".timing", ".time")
_KINDS: Final = tuple(log_formats())
_ROTATED: Final = re.compile(r"(.+)\.([0-9]{1,4})(?:\.(?:gz|xz|bz2|zst|lz4))?")

Say = Callable[[str], None]


class Wait(Protocol):
    """Callback for progress: first with the newest boots, before everything is read, then with the progress."""

    def first(self, boots: Mapping[str, BootTimeline]) -> None: ...

    def progress(self, text: str) -> None: ...


def examine(
    paths: Iterable[Path],
    stdin: IO[bytes],
    say: Say,
    warn: Say,
    known: Sequence[NodeIdentity] = (),
    wait: Wait | None = None,
    cache: Cache = NO_CACHE,
    good: Sequence[Path] = (),
    own: Sequence[Entry] = (),
) -> dict[str, tuple[BootTimeline, ...]]:
    """Return all boots of each machine in the files under `paths`, the latest last.

    Args:
        stdin: file to read for the path "-".
        say: called with the detected format of each file. warn: called with problems of a file.
        known: machines whose names are used.
        wait: called with the progress while large logs are read.
        cache: where results are kept between runs.
        good: consoles of boots that went well, whose lines are not suspicious. own: a site's own findings.

    Raises:
        BundleError: a file cannot be read, or no file has anything that is known or reports a failure.
        KeyboardInterrupt: ctrl+c. `say` was called with what was not read.
    """
    with TemporaryDirectory(prefix="plasmatui-") as scratch:
        brought = gather(paths, Path(scratch), stdin)
        if brought.bundle is not None and brought.files:
            raise BundleError(
                f"{brought.bundle}: a bundle cannot be read together with other files. Name the files inside it instead"
            )
        bundle = read_bundle(brought.bundle) if brought.bundle is not None else None
        name = "" if good else _name(bundle, brought.files, (known, own), Path(scratch))
        rules = Rulebook(own) if own else None
        if name:
            with contextlib.suppress(MissingError):
                return _recall(cache.read(name), say, warn)
        told = _Told([], [])
        say, warn = _both(told.said.append, say), _both(told.warned.append, warn)
        bundle = bundle or Bundle((), _described(_short_names(brought.files), known, say, rules))
        found = _read(bundle, known, say, warn, wait, Path(scratch), cache if name else NO_CACHE, good, rules)
        if name:
            cache.write(name, map(msgspec.msgpack.encode, chain((told,), found.values())))
        return found


class _Told(msgspec.Struct):
    """What was said about the files."""

    said: list[str]
    warned: list[str]


_TOLD: Final = msgspec.msgpack.Decoder(_Told)
_BOOTS: Final = msgspec.msgpack.Decoder(tuple[BootTimeline, ...])


def _both(one: Say, other: Say) -> Say:
    def say(text: str) -> None:
        one(text)
        other(text)

    return say


def _name(bundle: Bundle | None, brought: Sequence[tuple[str, Path]], settings: object, scratch: Path) -> str:
    """Return the name under which the result for these files is kept, or "" for small files and archives."""
    files = brought
    if bundle is not None:
        files = [(file.name, path) for file in bundle.files for path in (file.path, file.timing) if path is not None]
    marks = []
    total = 0
    try:
        for name, path in files:
            info = path.stat()
            total += info.st_size
            marks.append((name, str(path), info.st_ino, info.st_size, info.st_mtime_ns, edges(path, info.st_size)))
    except OSError:
        return ""  # reading it will say why
    if total < WORTH or any(path.is_relative_to(scratch) for _, path in files):
        return ""
    return name_of(marks, bundle, settings)


def _recall(pieces: Iterator[bytes], say: Say, warn: Say) -> dict[str, tuple[BootTimeline, ...]]:
    """Return the boots that a former run found in the same files. Raises MissingError."""
    try:
        told = _TOLD.decode(next(pieces, b""))
        found = {boots[0].node: boots for boots in map(_BOOTS.decode, pieces)}
    except msgspec.MsgspecError as error:
        raise MissingError from error
    for text in told.said:
        say(text)
    for text in told.warned:
        warn(text)
    return found


def _read(
    bundle: Bundle,
    known: Sequence[NodeIdentity],
    say: Say,
    warn: Say,
    wait: Wait | None,
    scratch: Path,
    cache: Cache,
    good: Sequence[Path],
    rules: Rulebook | None,
) -> dict[str, tuple[BootTimeline, ...]]:
    files, nodes = bundle.files, bundle.nodes
    progress = Progress(files, wait.progress if wait else lambda _: None)
    try:
        if wait is not None and (first := newest(files, nodes, known, scratch)):
            wait.first(first)
        normal = load(tuple(map(_good_console, good)), warn, rules=rules)
        recordings = load(files, warn, progress, cache, rules)
        nodes = nodes or _with_installed(machines(recordings, known), files)
        boots = replay_recordings(nodes, recordings, normal, rules)
        return join_installations(Bundle(nodes, files), boots, warn)
    except KeyboardInterrupt:
        say(f"Stopped. Not read: {progress.unread() or 'nothing, but the boots are not put together'}")
        raise


def _good_console(path: Path) -> BundleFile:
    if not path.is_file():
        raise BundleError(f"{path}: no such file")
    return BundleFile(path.name, path, CONSOLE, "", None)


def _short_names(brought: Sequence[tuple[str, Path]]) -> list[tuple[str, Path]]:
    """Return each file with its base name, unless two files share it."""
    count = Counter(Path(name).name for name, _ in brought)
    return [(Path(name).name if count[Path(name).name] == 1 else name, path) for name, path in brought]


def _described(
    brought: Sequence[tuple[str, Path]], known: Sequence[NodeIdentity], say: Say, rules: Rulebook | None
) -> tuple[BundleFile, ...]:
    """Return each file with its format and, for a console, its machine."""
    timings = {path.with_suffix(""): path for _, path in brought if path.suffix in _TIMINGS}
    files: list[BundleFile] = []
    unknown: list[str] = []
    texts = [(name, path) for name, path in brought if not _is_timing(path, brought)]
    found = [
        _recognised(name, path, rules, guess=False, macs=bool(known) or _bare(Path(name)).name == name)
        for name, path in texts
    ]
    if not any(found):  # beside known logs, other files are notes and configurations
        found = [_recognised(name, path, rules, guess=True) for name, path in texts]
    for (name, path), taken in zip(texts, found, strict=True):
        if taken is None:
            unknown.append(name)
            continue
        node = _machine(name, taken.macs, known) if taken.format == CONSOLE else ""
        title = _TITLES.get(taken.format, "log of {format}") if taken is not _UNKNOWN else "unknown text"
        title = title.format(node=node, format=taken.format)
        say(f"{name}: {title}")
        timing = timings.get(_bare(path)) if taken.format == CONSOLE else None
        files.append(BundleFile(name, path, taken.format, node, timing, taken is _UNKNOWN))
    if unknown:
        say(f"not understood: {first_few(unknown, 5)}")
    if not files:
        raise BundleError(
            "no line is recognised, and none reports a failure. Give logs of DHCP, TFTP or web servers, a serial "
            "console, or the output of an installation"
        )
    return tuple(sorted(files, key=_reading_order))


def _reading_order(file: BundleFile) -> tuple[int, str, int, str]:
    """Return a sort key, so that the order of the arguments decides nothing.

    It matters for lines without a time. Leases come before downloads, and `a.log.2` before `a.log.1` and `a.log`.
    """
    rotated = _ROTATED.fullmatch(file.name)
    name, age = (rotated[1], int(rotated[2])) if rotated else (file.name, 0)
    return _KINDS.index(file.format) if file.format in _KINDS else len(_KINDS), name, -age, str(file.path)


def _is_timing(path: Path, brought: Sequence[tuple[str, Path]]) -> bool:
    others = (other for _, other in brought if other != path)
    return path.suffix in _TIMINGS and any(_bare(other) == path.with_suffix("") for other in others)


def _recognised(name: str, path: Path, rules: Rulebook | None, *, guess: bool, macs: bool = False) -> Recognised | None:
    """Return the format of a file. `guess`: it may be a fragment without a sign of its program, so ask all readers.
    `macs`: those of a console are needed to name its machine."""
    try:
        if guess:
            return _fragment(path, rules)
        taken = recognise(path, rules, macs=macs)
        if taken is not None and taken.sure:
            return taken
        taken = _installation(path) or taken
        return taken or (Recognised(CONSOLE) if likeness(path, rules) is Likeness.BOOT else None)
    except OSError as error:
        raise BundleError(f"{name}: {error.strerror}") from error


def _fragment(path: Path, rules: Rulebook | None) -> Recognised | None:
    """Return the format whose rules know a text. Where those of consoles and of nix both do, nix needs its `error:`."""
    like = likeness(path, rules)
    with open_lines(path) as lines:
        last = last_clean_lines("\n".join(line.rstrip("\n") for line in deque(lines, MAX_ANALYSED_LINES)))
    if (like < Likeness.COMMON or any(line.lstrip().startswith("error:") for line in last)) and is_explained_by_rule(
        last
    ):
        return Recognised("nixos-rebuild")
    return Recognised(CONSOLE) if like >= Likeness.KNOWN else _UNKNOWN if like else None


def _installation(path: Path) -> Recognised | None:
    with open_lines(path) as lines:
        kind = detect_tool(lines)
    return Recognised(kind) if kind else None


def _machine(name: str, macs: Sequence[str], known: Sequence[NodeIdentity]) -> str:
    """Return the machine of a console file: by a network card in its text, by the file's name, or else a new
    machine."""
    stem = _bare(Path(name)).name
    for node in known:
        if set(node.macs) & set(macs) or node.name == stem:
            return node.name
    return stem if name != stem or not macs else macs[0]


def _bare(path: Path) -> Path:
    """Return a path without extensions for compression and copies."""
    while path.suffix.lower() in (".log", ".txt", ".raw", ".out", ".gz", ".xz", ".bz2", ".zst", ".lz4"):
        path = path.with_suffix("")
    return path


def _with_installed(nodes: tuple[NodeIdentity, ...], files: Iterable[BundleFile]) -> tuple[NodeIdentity, ...]:
    """Return the machines, including those that only occur in an installation's output."""
    alone = next((file for file in files if file.format in INSTALLATIONS), None)
    if nodes or alone is None:
        return nodes
    with open_lines(alone.path) as lines:
        named = nodes_in(lines) if alone.format in MULTI_NODE_TOOLS else ()
    return tuple(map(NodeIdentity, named or (_bare(Path(alone.name)).name,)))
