"""Read the files of a bundle into signals, and use all files together to find missing years and time zones."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import accumulate
from typing import IO, Final

import msgspec

from plasmatui.base.textfile import open_bytes, open_lines
from plasmatui.knowledge import log_formats
from plasmatui.model.boot import Signal, SignalKind
from plasmatui.watch.bundle.bundle import BundleError, BundleFile
from plasmatui.watch.bundle.cache import NO_CACHE, Cache
from plasmatui.watch.bundle.progress import PAUSE, Progress
from plasmatui.watch.bundle.serverlog import is_near, lean, read_log, unread
from plasmatui.watch.bundle.zones import Zones
from plasmatui.watch.console.reader import ConsoleReader
from plasmatui.watch.console.rulebook import Rulebook
from plasmatui.watch.parallel_jobs import CORES, Job, JobError, Send, in_order
from plasmatui.watch.parsers import FORMATS

CLOCK: Final = 1e9
"""From this value on, a timing file's seconds are Unix time (2001 or later), not seconds since the recording began."""
CONSOLE_LIMIT: Final = 64 << 20
"""Most bytes of a console that are read whole: twice what an engine records of a node."""
_CHUNK: Final = 65_536
_LARGE: Final = 4 << 20
"""Logs of at least this many bytes may be read in a separate process."""
_TOGETHER: Final = 4096
"""Signals per message between processes."""
_ZONED: Final = tuple(name for name, format_ in log_formats().items() if format_.zone)
_OWN_DATES: Final = tuple(dict.fromkeys((*_ZONED, *(name for name, format_ in log_formats().items() if format_.year))))
"""Formats whose times have a year. They are read first, to find the year and zone of the others."""
_WRAPPED: Final = (
    re.compile(rb"(?m)^> ?"),
    re.compile(rb"(?m)^[\w.-]{1,64} {1,40}\| "),
    re.compile(rb"(?m)^[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d [\w.-]{1,64} [\w.@/-]{1,64}(?:\[\d{1,10}\])?: "),
    re.compile(rb"(?m)^[\w-]{1,64} # ?"),
    re.compile(rb"(?m)^(?: {2,8}|\t)"),
)
"""Prefixes that mail quotes, docker compose, syslog, NixOS tests and indentation put before each console line."""
_LOOKED_AT: Final = 200
"""Console lines that are checked for such a prefix."""

Warn = Callable[[str], None]


class Recording(msgspec.Struct):
    """The signals of one file. `seconds` is set for consoles with timing: when each signal was seen, from the start."""

    file: BundleFile
    signals: list[Signal]
    seconds: list[float] = []


def load(
    files: tuple[BundleFile, ...],
    warn: Warn,
    progress: Progress | None = None,
    cache: Cache = NO_CACHE,
    rules: Rulebook | None = None,
) -> list[Recording]:
    """Read the signals of every file, in the order of `files`. Raises BundleError."""
    order = _OWN_DATES
    places = sorted(
        range(len(files)),
        key=lambda place: order.index(name) if (name := files[place].format) in order else len(order),
    )
    recordings: dict[int, Recording] = {}
    reference: float | None = None
    zones = Zones()
    progress = progress or Progress(files, lambda _: None)
    jobs = _jobs([files[place] for place in places], progress, cache)
    for place, pieces in zip(places, in_order(jobs), strict=True):
        file = files[place]
        try:
            if file.format == "console":
                recording = _console(file, warn, rules)
            else:
                ready = _put_together(file, reference, warn, progress, pieces)
                recording = ready or Recording(file, _log(file, reference, warn, progress, progress.show, cache))
        except OSError as error:
            raise BundleError(f"{file.name}: {error.strerror}") from error
        if file.format in _ZONED:
            zones.learn(recording.signals)
        elif file.format in FORMATS:
            recording.signals = zones.moved(recording.signals)
        recordings[place] = recording
        if file.format in _OWN_DATES:
            last = next((signal.wall for signal in reversed(recording.signals) if signal.wall is not None), None)
            reference = last if reference is None else max(reference, last or reference)
        progress.done(file.name)
        progress.show()
    return [recordings[place] for place in range(len(files))]


def _log(
    file: BundleFile,
    reference: float | None,
    warn: Warn,
    progress: Progress,
    show: Callable[[], None],
    cache: Cache,
) -> list[Signal]:
    if file.format not in FORMATS:
        return []

    def told(count: int) -> None:
        progress.reached(file.name, count)
        show()

    return read_log(file, reference, warn, told, cache)


class _Piece(msgspec.Struct):
    """A message from a process that reads a log: signals, or nothing, to show the progress. The last one has the
    warnings."""

    signals: list[Signal] = []
    warnings: list[str] = []


_PIECES: Final = msgspec.msgpack.Decoder(_Piece)


def _jobs(files: Sequence[BundleFile], progress: Progress, cache: Cache) -> list[Job | None]:
    """Return a job for each log of which much must be read, if there are several, so that they are read in parallel."""
    large = []
    for file in files:
        left = unread(file, cache) if file.format in FORMATS else file.path.stat().st_size
        progress.known(file.name, left)
        large.append(left >= _LARGE and file.format in FORMATS)
    if CORES < 2 or sum(large) < 2:
        return [None] * len(files)
    return [partial(_send, file, progress, cache) if alone else None for file, alone in zip(files, large, strict=True)]


def _send(file: BundleFile, progress: Progress, cache: Cache, send: Send) -> None:
    """Read a log and send its signals to the parent process."""
    encode = msgspec.msgpack.encode
    warnings: list[str] = []
    last = 0.0

    def show() -> None:
        nonlocal last
        if time.monotonic() - last >= PAUSE:  # the parent may not read them yet, and a pipe has little room
            last = time.monotonic()
            send(encode(_Piece()))

    signals = _log(file, None, warnings.append, progress, show, cache)
    while signals:
        send(encode(_Piece(signals[:_TOGETHER])))
        del signals[:_TOGETHER]
    send(encode(_Piece(warnings=warnings)))


def _put_together(
    file: BundleFile, reference: float | None, warn: Warn, progress: Progress, pieces: Iterator[bytes] | None
) -> Recording | None:
    """Assemble a log that another process read. Return None if it must be read again, because that process did not
    know the times of the other logs and may have picked the wrong year."""
    signals: list[Signal] = []
    warnings: list[str] = []
    try:
        for piece in pieces or ():
            read = _PIECES.decode(piece)
            signals += map(lean, read.signals)
            warnings = read.warnings
            progress.show()
    except JobError:
        return None
    if pieces is None or (reference is not None and not is_near(signals, reference)):
        return None
    for warning in warnings:
        warn(warning)
    return Recording(file, signals)


def _end_of(start: bytes, rest: IO[bytes]) -> bytes:
    """Return the last half of `CONSOLE_LIMIT`. Earlier lines stay as empty ones, so that line numbers are right."""
    kept, lines = bytearray(start), 0
    while True:
        excess = max(0, len(kept) - CONSOLE_LIMIT // 2)
        lines += kept.count(b"\n", 0, excess)
        del kept[:excess]
        if not (piece := rest.read(1 << 20)):
            return b"\n" * min(lines, CONSOLE_LIMIT // 2) + kept
        kept += piece


def _console(file: BundleFile, warn: Warn, rules: Rulebook | None) -> Recording:
    reader = ConsoleReader(file.node, file.name, excerpt=True, rules=rules)
    recording = Recording(file, [], [])
    with open_bytes(file.path) as contents:
        data = contents.read(CONSOLE_LIMIT + 1)
        if len(data) > CONSOLE_LIMIT:
            warn(f"{file.name}: a console of more than {CONSOLE_LIMIT >> 20} MiB; only its end is read, without times")
            file, data = msgspec.structs.replace(file, timing=None), _end_of(data, contents)
    if file.timing is None:
        data = plain_console(data)
    at = 0
    for seconds, size in chunks(file, len(data), warn):
        recording.signals += reader.feed(data[at : at + size], None)
        at += size
        recording.seconds += [seconds] * (len(recording.signals) - len(recording.seconds))
    timed = bool(recording.seconds)
    for start in range(at, len(data), _CHUNK):
        recording.signals += reader.feed(data[start : start + _CHUNK], None)
    recording.signals += reader.flush()
    if file.unknown:
        return Recording(file, [signal for signal in recording.signals if signal.kind is SignalKind.SUSPECT])
    if all(signal.kind is SignalKind.SUSPECT for signal in recording.signals) and is_noise(data):
        recording.signals = []
        timed, recording.seconds = False, []
        warn(f"{file.name}: unreadable; the serial line's speed differs from the console's (usually 115200n8)")
    if timed:
        last = recording.seconds[-1]
        recording.seconds += [last] * (len(recording.signals) - len(recording.seconds))
    return recording


def plain_console(data: bytes) -> bytes:
    """Convert console text from UTF-16 and remove a prefix that was added to every line after recording."""
    if data.startswith((b"\xff\xfe", b"\xfe\xff")):
        data = data.decode("utf-16", "replace").encode()
    lines = [line for line in data[:_CHUNK].splitlines()[:_LOOKED_AT] if line.strip()]
    for before in _WRAPPED:
        if len(lines) > 1 and all(before.match(line) for line in lines):
            return before.sub(b"", data)
    return data


def is_noise(data: bytes) -> bool:
    """Whether bytes are no text."""
    text = data[:_CHUNK].decode("utf-8", "replace")
    return text.count("\ufffd") * 3 > len(text)


def chunks(file: BundleFile, size: int, warn: Warn) -> list[tuple[float, int]]:
    """Read a timing file: seconds from the start and number of bytes of each chunk.

    Return nothing if the sizes do not add up to the recording's. `script --timing` writes the seconds since the
    previous chunk, which go up and down. The engine's own recordings have Unix seconds.
    """
    told = list(_timing(file))
    sizes = sum(count for _, count in told)
    if file.timing is None or sizes == size:
        seconds = [at for at, _ in told]
        if seconds != sorted(seconds) and min(seconds) < CLOCK:
            seconds = list(accumulate(seconds))
        return list(zip(seconds, (count for _, count in told), strict=True))
    warn(f"{file.timing.name}: lists {sizes} bytes, but {file.name} has {size}; its times are ignored")
    return []


def _timing(file: BundleFile) -> Iterator[tuple[float, int]]:
    """Read the `seconds bytes` lines of a timing file. Raises BundleError that names the first invalid line."""
    if file.timing is None:
        return
    with open_lines(file.timing) as lines:
        for number, line in enumerate(lines, 1):
            words = line.split()
            if not words:
                continue
            try:
                seconds, size = float(words[0]), int(words[1])
            except (ValueError, IndexError) as error:
                raise BundleError(
                    f"{file.timing.name}:{number}: expected `seconds bytes`, found {line[:60]!r}"
                ) from error
            if size < 0 or not 0 <= seconds < float("inf"):
                raise BundleError(f"{file.timing.name}:{number}: seconds and bytes must not be negative")
            yield seconds, size
