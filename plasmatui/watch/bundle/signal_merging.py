"""Merge the signals of one node from several recordings into one order, although some have no clock.

Lines with a time are ordered by it. Others are placed by events that both sides show: a file that iPXE fetches and the
web server's line about it, or an address on the console and its lease. No times are invented.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from statistics import median

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.watch.boot_file_names import Role, name_of, path_of, role_of
from plasmatui.watch.facts import DHCP, LOGS

K = SignalKind
_FETCHES = frozenset({K.IPXE_FETCH, K.IPXE_FETCHED, K.IPXE_ERROR})
_ADDRESSES = frozenset({K.PXE_ADDRESS, K.IPXE_ADDRESS})
_LOADED = frozenset({K.PXE_LOADED, K.PXE_ERROR, K.IPXE_START})
_TRANSFERS = frozenset({K.TFTP_REQUEST, K.TFTP_DONE, K.TFTP_ERROR})
_TRANSFER_SECONDS = 30.0
_WHOLE = 1.0
"""Largest error, in seconds, of a clock that logs whole seconds."""
_ANCHORS = _FETCHES | _ADDRESSES | {K.PXE_FILE, K.PXE_LOADED, K.IPXE_START, K.KERNEL}
_IN_SECOND = {kind: {"tftp": 0.99, "http": 0.998}.get(kind.partition("-")[0], 0.0) for kind in K}
"""Fraction of a second added to lines that have whole seconds, by kind of server."""
_STARTS = frozenset({K.FIRMWARE, K.PXE_START, K.IPXE_START})


def merge(sequences: Iterable[Sequence[Signal]]) -> list[Signal]:
    """Merge the signals of several recordings of one node. Each recording keeps its own order."""
    placed: list[tuple[float, Signal]] = []
    loose: list[Sequence[Signal]] = []
    for sequence in sequences:
        if any(signal.wall is not None for signal in sequence) and not _is_console(sequence):
            placed += moments(sequence)
        elif sequence:
            loose.append(sequence)
    placed.sort(key=lambda item: item[0])
    timed = [signal for _, signal in placed]
    loose.sort(key=lambda sequence: not _is_console(sequence))
    for sequence in loose:
        timed = _Weaver(timed).insert(sequence) if timed else list(sequence)
    return timed


def moments(sequence: Sequence[Signal]) -> Iterator[tuple[float, Signal]]:
    """Return the signals that have a time, each with its sort key.

    If a log has whole seconds only, events that come later in a boot are sorted later within the second. Lines of one
    log that share a second keep their order.
    """
    timed = [(signal.wall, signal) for signal in sequence if signal.wall is not None]
    whole = all(wall == int(wall) for wall, _ in timed)
    last = 0.0
    for moment, signal in timed:
        if whole:
            moment += _IN_SECOND[signal.kind]
        if moment < last and int(moment) == int(last):
            moment = last
        last = moment
        yield moment, signal


def _is_console(sequence: Sequence[Signal]) -> bool:
    return bool(sequence) and sequence[0].kind not in LOGS


def _key(signal: Signal) -> tuple[str, str] | None:
    """Return a key by which the same event can be found in another recording."""
    kind = signal.kind
    if kind is K.HTTP_REQUEST or (kind in _FETCHES and signal.file.startswith("http")):
        return ("http", path_of(signal.file))
    if kind in (K.TFTP_REQUEST, K.TFTP_DONE, K.PXE_FILE, K.PXE_LOADED):
        return ("tftp", name_of(signal.file)) if signal.file else None
    if kind is K.DHCP_ACK or kind in _ADDRESSES:
        return ("lease", signal.ip)
    return None


def _same(one: Signal, other: Signal) -> bool:
    """Whether a server's line and a console's line report the same event."""
    if (one.kind in _ADDRESSES) == (other.kind in _ADDRESSES) and _key(one) != ("http", path_of(one.file)):
        return one.kind is not other.kind and K.DHCP_ACK not in (one.kind, other.kind)
    for ack, address in ((one, other), (other, one)):
        if ack.kind is K.DHCP_ACK and address.kind in _ADDRESSES and ack.ipxe is not None:
            return ack.ipxe == (address.kind is K.IPXE_ADDRESS)
    return True


class _Weaver:
    """Inserts one recording into the merged order of the others (`base`)."""

    def __init__(self, base: list[Signal]) -> None:
        self._base = base
        self._places: dict[tuple[str, str], list[int]] = {}
        for index, signal in enumerate(base):
            key = _key(signal)
            if key is not None:
                self._places.setdefault(key, []).append(index)
        self._at = 0  # next signals go at or after this index of the base
        self._system = False
        self._ahead: float | None = None
        self._answers = 0  # DHCP answers placed so far in this boot

    def insert(self, sequence: Sequence[Signal]) -> list[Signal]:
        """Return the base with the signals of `sequence` inserted."""
        slots: list[int | None] = []
        self._ahead = self._skew(sequence)
        anchor = max((i for i, signal in enumerate(sequence) if signal.kind in _ANCHORS), default=-1)
        for place, signal in enumerate(sequence):
            final = signal.kind is K.PXE_ERROR and place > anchor
            slots.append(self._after_questions() if final else self._slot(signal))
        self._fill(sequence, slots)
        merged: list[tuple[int, int, Signal]] = [(2 * i + 1, i, signal) for i, signal in enumerate(self._base)]
        merged += [(slot or 0, i, signal) for i, (slot, signal) in enumerate(zip(slots, sequence, strict=True))]
        merged.sort(key=lambda item: item[:2])
        return [signal for _, _, signal in merged]

    def _slot(self, signal: Signal) -> int | None:
        """Return the slot for a signal, or None to put it beside its neighbour. Slots are even numbers: `2 * i` is
        just before the base's signal `i`."""
        if signal.kind in _STARTS and self._pass_earlier(signal):
            return 2 * self._at
        key = _key(signal)
        index = self._find(signal, key) if key is not None else None
        if index is None and signal.kind in _ADDRESSES:
            index = self._proxied(signal)
        if index is not None:
            if signal.kind in _ADDRESSES:
                index = self._end_of_exchange(index)
            self._at = index
            if signal.kind is K.PXE_LOADED and (after := self._after_transfers()) is not None:
                return after
            before = signal.kind in (K.DHCP_ACK, K.IPXE_FETCH, K.TFTP_REQUEST, K.TFTP_DONE)
            if signal.kind is K.DHCP_ACK or signal.kind in _ADDRESSES:
                self._at = index + 1  # each lease explains one answer
            return 2 * index if before else 2 * index + 2
        if signal.kind in _LOADED:
            return self._after_transfers()
        if signal.kind is K.KERNEL:
            return self._after_loaders()
        return self._gate() if signal.kind is K.DHCP_ACK else None

    def _skew(self, sequence: Sequence[Signal]) -> float | None:
        """Return the seconds that the base's clock is ahead of this recording's, or None if no common event shows
        it."""
        apart: list[float] = []
        turns: dict[tuple[str, str], int] = {}
        for signal in sequence:
            key = _key(signal)
            if signal.kind is not K.IPXE_FETCHED or key is None or signal.wall is None:
                continue
            turn = turns[key] = turns.get(key, -1) + 1
            walls = [self._base[place].wall for place in self._places.get(key, [])]
            wall = walls[turn] if turn < len(walls) else None
            if wall is not None:
                apart.append(wall - signal.wall)
        return median(apart) if apart else None

    def _pass_earlier(self, signal: Signal) -> bool:
        """At a restart, skip the base's signals that are clearly older, even if no console shows them. Return
        whether any were skipped."""
        if self._ahead is None or signal.wall is None:
            return False
        start = self._at
        # A PXE ROM sends its DHCP request within a second of starting; firmware starts well before that.
        limit = signal.wall + self._ahead - (0.0 if signal.kind is K.FIRMWARE else _WHOLE)
        while self._at < len(self._base):
            wall = self._base[self._at].wall
            if wall is None or wall >= limit:
                break
            self._at += 1
        return self._at > start

    def _after_transfers(self) -> int | None:
        """Return the slot after the TFTP transfers: a loader that ran or failed was transferred before."""
        start = self._at
        while self._at < len(self._base) and self._base[self._at].kind in _TRANSFERS:
            apart = (self._base[self._at].wall or 0.0) - (self._base[start].wall or 0.0)
            if apart > _TRANSFER_SECONDS:
                break
            self._at += 1
        return 2 * self._at if self._at > start else None

    def _after_questions(self) -> int:
        """Return the slot after the firmware's DHCP and TFTP requests: it gave up after them."""
        while self._at < len(self._base):
            signal = self._base[self._at]
            if signal.ipxe is True or (signal.kind not in DHCP and signal.kind not in _TRANSFERS):
                break
            self._at += 1
        return 2 * self._at

    def _after_loaders(self) -> int | None:
        """Return the slot after iPXE's requests and downloads: the kernel starts after them."""
        start = self._at
        while self._at < len(self._base):
            signal = self._base[self._at]
            own = signal.ipxe is True or role_of(signal.file) in (Role.KERNEL, Role.INITRD)
            if not own and signal.kind not in _TRANSFERS:
                break
            self._at += 1
        return 2 * self._at if self._at > start else None

    def _proxied(self, signal: Signal) -> int | None:
        """Find the proxy-DHCP answer that belongs to an address on the console, for when no log has the lease."""
        ipxe = signal.kind is K.IPXE_ADDRESS
        for index in range(self._at, len(self._base)):
            other = self._base[index]
            if other.kind is K.DHCP_PROXY and (other.ipxe is True) == ipxe:
                return index
            if other.kind not in DHCP and other.kind not in _TRANSFERS:
                return None
        return None

    def _end_of_exchange(self, index: int) -> int:
        """Return the last answer of a DHCP exchange: a client may repeat its request and get several."""
        first, last = self._base[index], index
        for place in range(index + 1, len(self._base)):
            signal = self._base[place]
            same = bool(signal.xid) and signal.xid == first.xid
            anew = signal.kind is K.DHCP_DISCOVER and not same
            other = bool(signal.xid and first.xid) and not same
            if signal.kind not in DHCP or anew or other:
                break
            if signal.kind is first.kind:
                last = place
        return last

    def _find(self, signal: Signal, key: tuple[str, str]) -> int | None:
        places = self._places.get(key)
        if places is None:
            return None
        for place in places[bisect_left(places, self._at) :]:
            if _same(signal, self._base[place]):
                return place
        return None

    def _gate(self) -> int:
        """Return the slot for a DHCP answer that no console shows: before the next event that needs an address."""
        gate = None if self._system else self._next_gate(self._at)
        if gate is None or ("lease" in {key[0] for key in self._places}):
            self._system = False
            self._answers = 0
            return 2 * self._end_of_chain()
        loader = self._base[gate].kind is K.TFTP_REQUEST
        self._answers += 1
        if not loader and self._answers == 1:
            return 2 * gate  # for the firmware or iPXE: only a third answer is surely for the system
        self._at = gate + 1
        while loader and self._at < len(self._base) and self._base[self._at].kind is K.TFTP_REQUEST:
            self._at += 1
        self._system = not loader
        return 2 * gate

    def _next_gate(self, start: int) -> int | None:
        for index in range(start, len(self._base)):
            signal = self._base[index]
            role = role_of(signal.file)
            if signal.kind is K.TFTP_REQUEST and role is not Role.SCRIPT:
                return index
            if signal.kind in (K.HTTP_REQUEST, K.IPXE_FETCH) and role is Role.SCRIPT:
                return index
        return None

    def _end_of_chain(self) -> int:
        """Return the index where this boot ends and the next one starts."""
        fetched = False
        for index in range(self._at, len(self._base)):
            signal = self._base[index]
            role = role_of(signal.file) if signal.file else Role.UNKNOWN
            loader = signal.kind is K.TFTP_REQUEST and role is Role.LOADER
            again = fetched and role is Role.SCRIPT and signal.kind in (K.HTTP_REQUEST, K.IPXE_FETCH)
            if signal.kind in _STARTS or loader or again:
                self._at = index
                return index
            fetched = fetched or role in (Role.KERNEL, Role.INITRD)
        self._at = len(self._base)
        return self._at

    def _fill(self, sequence: Sequence[Signal], slots: list[int | None]) -> None:
        """Place signals without a counterpart beside a neighbour: DHCP requests with the answer that follows, others
        with the signal before them."""
        following: int | None = None
        for index in range(len(sequence) - 1, -1, -1):
            slot, kind = slots[index], sequence[index].kind
            if slot is not None:
                following = slot if kind is K.DHCP_ACK else None
            elif following is not None and kind in DHCP:
                slots[index] = following
        last = 0
        for index, slot in enumerate(slots):
            last = max(last, slot if slot is not None else last)
            slots[index] = last
