"""Turn a bundle into boot timelines, as the live watch would have shown them at the end of the logs."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain
from pathlib import Path
from statistics import median
from typing import Final

import msgspec

from plasmatui.model.boot import BootTimeline, Signal, SignalKind
from plasmatui.watch.boot_file_names import path_of
from plasmatui.watch.bundle.bundle import Bundle, read_bundle
from plasmatui.watch.bundle.ownership import Owners
from plasmatui.watch.bundle.recordings import CLOCK, Recording, Warn, load
from plasmatui.watch.bundle.signal_merging import merge
from plasmatui.watch.console.rulebook import Rulebook
from plasmatui.watch.identity import NodeIdentity
from plasmatui.watch.parallel_jobs import CORES, JobError, begin
from plasmatui.watch.rules.unknown import servers_alone
from plasmatui.watch.servers import Servers
from plasmatui.watch.timeline import Correlator

_MANY: Final = 20_000
"""From this many signals on, two processes build the timelines."""
_BOOTS: Final = msgspec.msgpack.Decoder(tuple[BootTimeline, ...])


def _nobody(_: str) -> None:
    """Ignore warnings."""


def replay(directory: Path) -> dict[str, BootTimeline]:
    """Return the last boot of each node that the bundle has signals of.

    Raises:
        BundleError: the bundle cannot be read.
    """
    return {name: boots[-1] for name, boots in replay_all(directory).items()}


def replay_all(directory: Path, warn: Warn = _nobody) -> dict[str, tuple[BootTimeline, ...]]:
    """Return all boots of each node, the latest last, in the order of the bundle's nodes. `warn` gets a text for
    each problem in a file that does not prevent reading the rest.

    Raises:
        BundleError: the bundle cannot be read.
    """
    return replay_bundle(read_bundle(directory), warn)


def replay_bundle(bundle: Bundle, warn: Warn = _nobody) -> dict[str, tuple[BootTimeline, ...]]:
    """Do the same as `replay_all` for a bundle whose manifest was already read."""
    return replay_recordings(bundle.nodes, load(bundle.files, warn))


def replay_recordings(
    nodes: Sequence[NodeIdentity],
    recordings: list[Recording],
    good: Sequence[Recording] = (),
    rules: Rulebook | None = None,
) -> dict[str, tuple[BootTimeline, ...]]:
    """Return all boots of each node that the recordings show. The recordings lose their signals, to free memory.

    Args:
        good: consoles of boots that went well. Their lines are not suspicious.
        rules: those that the consoles were read with, if not the shipped ones.
    """
    by_node = _by_node(nodes, recordings)
    servers = Servers()
    correlator = Correlator(nodes, servers=servers)
    if rules is not None:
        correlator.rules = lambda: rules
    correlator.normal.add(signal for recording in good for signal in recording.signals)
    count = sum(len(recording.signals) for recording in recordings)
    # A server that has stopped in one file may start again in another.
    for signal in sorted(chain(*(each.signals for each in recordings)), key=lambda signal: signal.wall or 0.0):
        servers.note(signal)
    for recording in recordings:
        if recording.file.format == "console":
            correlator.normal.add_console(recording.signals)
        recording.signals = []
    names = list(by_node)
    if not names and recordings and (alone := servers_alone(recordings[0].file.name, servers)) is not None:
        return {alone.node: (alone,)}
    if CORES < 2 or count < _MANY:
        return dict(_timelines(by_node, names, correlator))
    rest = begin(partial(_send, by_node, names[1::2], correlator))
    found = dict(_timelines(by_node, names[::2], correlator))
    try:
        found.update((boots[0].node, boots) for boots in map(_BOOTS.decode, rest))
    except JobError:
        found.update(_timelines(by_node, [name for name in names[1::2] if name not in found], correlator))
    return {node: found[node] for node in names if node in found}


def _send(
    by_node: dict[str, list[list[Signal]]], names: Iterable[str], correlator: Correlator, send: Callable[[bytes], None]
) -> None:
    for _, boots in _timelines(by_node, names, correlator):
        send(msgspec.msgpack.encode(boots))


def _timelines(
    by_node: dict[str, list[list[Signal]]], names: Iterable[str], correlator: Correlator
) -> Iterator[tuple[str, tuple[BootTimeline, ...]]]:
    """Yield all boots of the given nodes, and forget their signals. Nodes do not depend on each other, so they can be
    split between processes."""
    for node in names:
        for signal in merge(by_node.pop(node)):
            correlator.feed(signal, signal.wall or 0.0, node)
        timeline = correlator.timeline(node, at_end=True)
        if timeline is not None:
            yield node, (*correlator.history(node), timeline)
        correlator.forget(node)


def _by_node(nodes: Sequence[NodeIdentity], recordings: list[Recording]) -> dict[str, list[list[Signal]]]:
    """Split the signals by node, one list per recording. Consoles come last: their times may depend on the logs."""
    owners = Owners(nodes, [(recording.file.node, recording.signals) for recording in recordings])
    split: dict[str, list[list[Signal]]] = {node.name: [] for node in nodes}
    consoles: list[Recording] = []
    for recording in recordings:
        if recording.file.format == "console":
            consoles.append(recording)
            continue
        parts: dict[str, list[Signal]] = {}
        for signal in recording.signals:
            owner = owners.of(signal)
            if owner in split:
                parts.setdefault(owner, []).append(signal)
        for owner, part in parts.items():
            split[owner].append(part)
    for recording in consoles:
        split[recording.file.node].append(_clocked(recording, split[recording.file.node]))
    return split


def _offset(seconds: list[float], whole: bool) -> float:
    """Estimate the offset between two clocks from several differences. If one clock has whole seconds only
    (`whole`), it is up to one second behind; take the middle of the range that fits all differences."""
    if not whole:
        return median(seconds)
    low, high = max(seconds), min(seconds) + 1.0
    return (low + high) / 2 if low <= high else median(seconds) + 0.5


def _clocked(recording: Recording, logs: list[list[Signal]]) -> list[Signal]:
    """Give a console's signals the time of day. Without Unix time in the recording, this needs a download that both
    the console and a web server's log show; else return the signals unchanged."""
    if not recording.seconds:
        return recording.signals
    if min(recording.seconds) >= CLOCK:
        timed = zip(recording.signals, recording.seconds, strict=True)
        return [msgspec.structs.replace(signal, wall=seconds) for signal, seconds in timed]
    served: dict[str, list[float]] = {}
    for signal in (s for part in logs for s in part):
        if signal.kind is SignalKind.HTTP_REQUEST and signal.wall is not None:
            served.setdefault(path_of(signal.file), []).append(signal.wall)
    offsets = []
    seen: dict[str, int] = {}
    for signal, seconds in zip(recording.signals, recording.seconds, strict=True):
        if signal.kind in (SignalKind.IPXE_FETCHED, SignalKind.IPXE_ERROR) and signal.file:
            path = path_of(signal.file)
            turn = seen[path] = seen.get(path, -1) + 1
            walls = served.get(path, [])
            if turn < len(walls):
                offsets.append(walls[turn] - seconds)
    if not offsets:
        return recording.signals
    offset = _offset(offsets, all(wall == int(wall) for walls in served.values() for wall in walls))
    return [
        msgspec.structs.replace(signal, wall=round(offset + seconds, 3))
        for signal, seconds in zip(recording.signals, recording.seconds, strict=True)
    ]
