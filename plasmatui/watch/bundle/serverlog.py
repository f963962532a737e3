"""Read one server log into signals. Of a large log, the place that was reached is kept between runs, so that only new
lines are read the next time."""

from __future__ import annotations

import pickle
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, islice, pairwise
from sys import intern
from typing import Final

import msgspec
from msgspec.structs import force_setattr

from plasmatui.base.textfile import open_lines, open_pieces
from plasmatui.knowledge import log_formats
from plasmatui.model.boot import Signal, SignalKind
from plasmatui.watch.bundle.bundle import MANIFEST, BundleFile
from plasmatui.watch.bundle.cache import Cache, MissingError, edges, name_of
from plasmatui.watch.bundle.log_exports import Entries, entries
from plasmatui.watch.facts import is_aside
from plasmatui.watch.parsers import load_parser, make_parser
from plasmatui.watch.parsers.timestamps import AHEAD

SIGNALS_KEPT: Final = 150_000
"""Most signals kept of one log, the latest of each machine. A boot has about thirty; the last ten boots are shown."""
SIGNALS_EACH: Final = 1024
_ASIDES: Final = 8
"""Downloads by running systems get this fraction (1/8) of the limit, and only one of them is kept per
`_ASIDE_SECONDS`."""
_ASIDE_SECONDS: Final = 60.0
_DOWNLOADS: Final = frozenset({SignalKind.HTTP_REQUEST, SignalKind.HTTP_PROGRESS})

_HALF_YEAR: Final = 180 * 86_400.0
_REVERSED: Final = 3
"""A log counts as newest-first if its times go back at least this many times as often as forward."""
WORTH: Final = 4 << 20
"""From this many new bytes on, the place that was reached is kept."""
_TOGETHER: Final = 4096

Warn = Callable[[str], None]
Told = Callable[[int], None]
"""Gets the number of bytes that were read so far."""


class _Latest:
    """Keeps the latest signals of each machine: a log may cover years, but only the last boots are shown."""

    def __init__(self) -> None:
        self._of: dict[str, deque[Signal]] = {}
        self._asides: dict[str, deque[Signal]] = {}  # downloads by running systems
        self.each = SIGNALS_EACH
        self._count = 0
        self.cut = False

    def add(self, signal: Signal) -> None:
        client = signal.mac or signal.ip
        aside = signal.kind in _DOWNLOADS and is_aside(signal)
        if aside and self.has_aside(client, signal.wall):
            return
        table, most = (self._asides, self.each // _ASIDES) if aside else (self._of, self.each)
        kept = table.get(client)
        if kept is None:
            kept = table[client] = deque()
        kept.append(signal)
        if len(kept) > most:
            kept.popleft()
            self.cut = self.cut or not aside
            return
        self._count += 1
        if self._count > SIGNALS_KEPT and self.each > 64:
            self.each //= 2
            self._shorten()

    def has_aside(self, client: str, wall: float | None) -> bool:
        """Whether a kept download by this client is less than `_ASIDE_SECONDS` older than `wall`."""
        kept = self._asides.get(client)
        before = kept[-1].wall if kept else None
        return before is not None and wall is not None and before <= wall < before + _ASIDE_SECONDS

    def restore(self, signals: Iterable[Signal], each: int, *, cut: bool) -> None:
        """Take over the signals of a former run."""
        self.each, self.cut = each, cut
        for signal in signals:
            table = self._asides if is_aside(signal) else self._of
            table.setdefault(signal.mac or signal.ip, deque()).append(signal)
            self._count += 1

    def _shorten(self) -> None:
        for table, most in ((self._of, self.each), (self._asides, self.each // _ASIDES)):
            for kept in table.values():
                while len(kept) > most:
                    kept.popleft()
                    self.cut = self.cut or table is self._of
        self._count = sum(map(len, chain(self._of.values(), self._asides.values())))

    def signals(self) -> list[Signal]:
        kept = chain.from_iterable(chain(self._of.values(), self._asides.values()))
        return sorted(kept, key=lambda signal: signal.evidence.line)


class _Place(msgspec.Struct):
    """How far a log was read.

    Attributes:
        offset: where the first unread line begins; 0: nothing was read, or the file is packed and was read to its end.
        binary: number of the first line with a NUL, 0 for none.
        size, written, edges: of the file, to recognise it. each, cut: of `_Latest`.
    """

    size: int
    written: int
    reference: float
    offset: int = 0
    lines: int = 0
    binary: int = 0
    each: int = SIGNALS_EACH
    cut: bool = False
    edges: str = ""
    parser: bytes = b""


_PLACES: Final = msgspec.msgpack.Decoder(_Place)
_SIGNALS: Final = msgspec.msgpack.Decoder(list[Signal])


def is_near(signals: Iterable[Signal], reference: float) -> bool:
    """Whether all signals already have the year that is nearest to `reference`."""
    latest = min(time.time() + AHEAD, reference + _HALF_YEAR)
    return all(signal.wall is None or reference - _HALF_YEAR < signal.wall < latest for signal in signals)


def lean(signal: Signal) -> Signal:
    """Intern a signal's texts to save memory: each one was copied when it was stored or sent."""
    force_setattr(signal.evidence, "file", intern(signal.evidence.file))
    if signal.mac:
        force_setattr(signal, "mac", intern(signal.mac))
    if signal.ip:
        force_setattr(signal, "ip", intern(signal.ip))
    if signal.file:
        force_setattr(signal, "file", intern(signal.file))
    if signal.text:
        force_setattr(signal, "text", intern(signal.text))
    return signal


def unread(file: BundleFile, cache: Cache) -> int:
    """Return how many bytes of a log are not in the cache."""
    size = file.path.stat().st_size
    try:
        place, _ = _former(file, cache)
    except MissingError:
        return size
    return size - (place.offset or size)


def read_log(file: BundleFile, reference: float | None, warn: Warn, told: Told, cache: Cache) -> list[Signal]:
    """Return the latest signals of each machine. Times without a year get the year that brings them nearest to
    `reference` (Unix seconds; None: when the file was written)."""
    if reference is None:
        reference = min(time.time(), file.path.stat().st_mtime)
    if (found := entries(file.path, exported=file.format != "journal")) is not None:
        return _read_entries(file, reference, found, warn)
    reading = _Reading(file, reference)
    reading.resume(cache)
    signals = reading.read(told, cache)
    if _is_reversed(signals):
        with open_lines(file.path) as lines:
            numbered = list(enumerate(lines, 1))[::-1]
        reading = _Reading(file, reference)
        reading.feed(numbered)
        signals = reading.latest.signals()[::-1]
    reading.check(warn, nothing=not signals)
    return signals


def _read_entries(file: BundleFile, reference: float, found: Entries, warn: Warn) -> list[Signal]:
    reading = _Reading(file, reference)
    reading.feed(found)
    signals = reading.latest.signals()
    if _is_reversed(signals):  # as Grafana saves them
        reading = _Reading(file, reference)
        reading.feed(found[::-1])
        signals = reading.latest.signals()[::-1]
    reading.check(warn, nothing=not signals)
    return signals


class _Reading:
    """A log that is being read."""

    def __init__(self, file: BundleFile, reference: float) -> None:
        info = file.path.stat()
        self.latest = _Latest()
        self._file = file
        self._place = _Place(info.st_size, info.st_mtime_ns, reference)
        self._parser = make_parser(file.format, file.name, reference=reference)

    def resume(self, cache: Cache) -> None:
        """Take over what a former run found, if the file still begins with the same lines."""
        reference = self._place.reference
        try:
            place, pieces = _former(self._file, cache)
            signals = [lean(signal) for piece in pieces for signal in _SIGNALS.decode(piece)]
            parser = load_parser(place.parser)
        except (MissingError, msgspec.MsgspecError, pickle.UnpicklingError):
            return
        dated = log_formats()[self._file.format].year == "always" or place.reference == reference
        if not dated and not is_near(signals, reference):
            return  # times without a year may now mean another one
        parser.refer(reference)
        self._parser = parser
        self._place = msgspec.structs.replace(place, reference=reference)
        self.latest.restore(signals, place.each, cut=place.cut)

    def read(self, told: Told, cache: Cache) -> list[Signal]:
        """Read the rest of the file and return the signals. Keep them if the rest was large."""
        place = self._place
        if place.lines and not place.offset:
            return self.latest.signals()
        begin, unfinished = place.offset, None
        with open_pieces(self._file.path, begin) as pieces:
            for lines, end in pieces:
                if end and end == place.offset:
                    unfinished = lines
                    break
                self.feed(enumerate(lines, place.lines + 1))
                place.offset = end
                told(end)
        signals = self.latest.signals()
        if (place.offset or place.size) - begin >= WORTH and not _is_reversed(signals):
            self._keep(signals, cache)
        if unfinished is None:
            return signals
        self.feed(enumerate(unfinished, place.lines + 1))
        return self.latest.signals()

    def feed(self, numbered: Iterable[tuple[int, str]]) -> None:
        """Parse lines."""
        place, latest, read, aside = self._place, self.latest, self._parser.feed, self._parser.aside
        number = place.lines
        for number, line in numbered:
            if "\0" in line and not place.binary:
                place.binary = number
            if (download := aside(line)) is not None and latest.has_aside(*download):
                continue
            for signal in read(line, number):
                latest.add(signal)
        place.lines = number

    def check(self, warn: Warn, *, nothing: bool) -> None:
        """Warn of what a reader of the result should know. `nothing`: there are no signals."""
        name, format_, place = self._file.name, self._file.format, self._place
        if self.latest.cut:
            warn(f"{name}: long log: only the latest lines of each machine are read, and boots are numbered from there")
        if place.binary:
            warn(f"{name}:{place.binary}: not a text file; lines that cannot be read as {format_} are skipped")
        elif place.lines and nothing and not log_formats()[format_].quiet:
            warn(f"{name}: none of its {place.lines} lines can be read as {format_}; check its format in {MANIFEST}")

    def _keep(self, signals: Sequence[Signal], cache: Cache) -> None:
        place = self._place
        place.edges = edges(self._file.path, place.offset or place.size)
        place.each, place.cut, place.parser = self.latest.each, self.latest.cut, pickle.dumps(self._parser)
        encode = msgspec.msgpack.encode
        parts = (encode(signals[at : at + _TOGETHER]) for at in range(0, len(signals), _TOGETHER))
        cache.write(_name(self._file), chain((encode(place),), parts))


def _former(file: BundleFile, cache: Cache) -> tuple[_Place, Iterator[bytes]]:
    """Return how far a former run read this file, and the signals that it found. Raises MissingError."""
    pieces = cache.read(_name(file))
    try:
        place = _PLACES.decode(next(pieces, b""))
        info = file.path.stat()
        grown = info.st_size > place.size and place.offset > 0
        same = info.st_size == place.size and info.st_mtime_ns == place.written
        if (grown or same) and edges(file.path, place.offset or place.size) == place.edges:
            return place, pieces
    except (msgspec.MsgspecError, OSError) as error:
        raise MissingError from error
    raise MissingError


def _name(file: BundleFile) -> str:
    info = file.path.stat()
    return name_of(file.name, file.format, info.st_dev, info.st_ino)


def _is_reversed(signals: list[Signal]) -> bool:
    """Whether a log has its newest line first, as some web interfaces save it."""
    walls = [signal.wall for signal in islice(signals, 1000) if signal.wall is not None]
    back = sum(later < earlier for earlier, later in pairwise(walls))
    forth = sum(later > earlier for earlier, later in pairwise(walls))
    return back > 1 and back >= _REVERSED * forth
