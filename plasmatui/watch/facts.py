"""What was seen of one boot, in bounded memory: counts, and the first and last signal of each kind.

`stages` and `diagnosis` interpret these facts only when needed, so the order in which sources report matters little.
"""

from __future__ import annotations

import re
from collections import deque
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain
from operator import attrgetter

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.model.node import Finding
from plasmatui.model.words import Stage
from plasmatui.watch.boot_file_names import Role, name_of, role_of

MARKS_KEPT = 160
SUSPECTS_KEPT = 120
HOST_KEYS_KEPT = 16
EXCHANGES_KEPT = 24
ANSWERS_KEPT = 8
ALSO_ANSWERS = 5.0
"""An answer of another server within this many seconds belongs to the same request."""

UNTAKEN = "untaken"
"""The code of an offer that the server gave up, because the machine did not take it."""

STALLED = "stalled"
"""The code of an `IPXE_FETCH` without progress."""

STILL_RUNS = "still-runs"
"""The code of an `SSH_UP` for a login that has worked after the boot seemed to have stopped."""

_ENDS = (SignalKind.REBOOT, SignalKind.POWER_OFF, SignalKind.PANIC)

DHCP = frozenset(
    {
        SignalKind.DHCP_DISCOVER,
        SignalKind.DHCP_OFFER,
        SignalKind.DHCP_PROXY,
        SignalKind.DHCP_REQUEST,
        SignalKind.DHCP_ACK,
        SignalKind.DHCP_NAK,
        SignalKind.DHCP_IGNORED,
        SignalKind.DHCP_RELEASE,
    }
)
LOGS = DHCP | {
    SignalKind.SERVER_UP,
    SignalKind.SERVER_DOWN,
    SignalKind.SERVER_TROUBLE,
    SignalKind.TFTP_REQUEST,
    SignalKind.TFTP_DONE,
    SignalKind.TFTP_ERROR,
    SignalKind.HTTP_REQUEST,
    SignalKind.HTTP_PROGRESS,
    SignalKind.HTTP_ERROR,
}
_FILES = frozenset(
    {
        SignalKind.TFTP_REQUEST,
        SignalKind.TFTP_DONE,
        SignalKind.TFTP_ERROR,
        SignalKind.HTTP_REQUEST,
        SignalKind.HTTP_PROGRESS,
        SignalKind.HTTP_ERROR,
        SignalKind.IPXE_FETCH,
        SignalKind.IPXE_FETCHED,
        SignalKind.IPXE_ERROR,
        SignalKind.PXE_FILE,
        SignalKind.PXE_LOADED,
        SignalKind.LOADER_ERROR,
    }
)

_PROGRESS = frozenset({SignalKind.IPXE_FETCH, SignalKind.HTTP_PROGRESS})
_ANSWERS = frozenset({SignalKind.DHCP_OFFER, SignalKind.DHCP_ACK, SignalKind.DHCP_NAK})
_BOOT_AGENT = re.compile(r"^(UefiHttpBoot|[ig]PXE|GRUB|Syslinux|PXE|U-Boot|plasmatui-sim)", re.I)


def is_boot_client(signal: Signal) -> bool:
    """Whether an HTTP request comes from a boot loader, not from curl, Nix or a browser on a running system."""
    return signal.ipxe is not False or not signal.text or is_boot_agent(signal.text)


@lru_cache(256)
def is_boot_agent(agent: str) -> bool:
    """Whether the user agent of an HTTP request names a boot loader."""
    return _BOOT_AGENT.match(agent) is not None


def is_aside(signal: Signal) -> bool:
    """Whether a running system downloads something unrelated to the boot, such as packages. Such requests are only
    counted."""
    if signal.kind is SignalKind.HTTP_PROGRESS:
        return not is_boot_client(signal)
    good = signal.kind is SignalKind.HTTP_REQUEST and signal.status is not None and signal.status < 400
    return good and not is_boot_client(signal) and role_of(signal.file) is Role.UNKNOWN


def is_login_to_own_system(signal: Signal) -> bool:
    """Whether a signal shows that a system has answered on SSH with the node's host key."""
    by_order = signal.kind is SignalKind.STAGE_DONE and signal.code == Stage.DISK_BOOT
    return by_order or signal.kind is SignalKind.BOOT_ID


@dataclass(slots=True)
class Mark:
    """Signals of one kind about one thing: the first, the last, and their number. `order` counts the signals of a
    boot."""

    first: Signal
    last: Signal
    first_order: int
    last_order: int
    count: int = 1
    bytes: int = 0  # sum over partial answers

    @property
    def kind(self) -> SignalKind:
        return self.first.kind


_first_order = attrgetter("first_order")


@dataclass(slots=True)
class Exchange:
    """One DHCP exchange, from the first request to the answer."""

    order: int
    first: Signal
    last_order: int
    asked: int = 0
    offer: Signal | None = None
    proxy: Signal | None = None
    ack: Signal | None = None
    ack_order: int = 0
    refused: Signal | None = None
    ipxe: bool | None = None
    arch: int | None = None
    vendor: str = ""
    file: str = ""
    xid: str = ""
    ips: set[str] = field(default_factory=set)
    taken: Signal | None = None  # the request that accepts an offer and names the server (RFC 2131 section 4.3.2)
    last_request: Signal | None = None
    declined: Signal | None = None  # another machine already uses the address (RFC 2131 section 3.1)
    answers: list[Signal] = field(default_factory=list)  # the first offer, acknowledgement and refusal of each log

    @property
    def by_firmware(self) -> bool:
        """Whether the client is a PXE ROM or UEFI, not iPXE or a running system (RFC 4578 section 2.1 and 3: option
        60 and 93)."""
        return self.ipxe is not True and (self.vendor.startswith(("PXEClient", "HTTPClient")) or self.arch is not None)

    def absorb(self, signal: Signal, order: int) -> None:
        """Add a signal of this exchange."""
        self.last_order = order
        kind = signal.kind
        if signal.ipxe is not None and self.ipxe is not True:
            self.ipxe = signal.ipxe
        self.arch = signal.arch if signal.arch is not None else self.arch
        self.vendor = signal.vendor or self.vendor
        self.file = signal.file or self.file
        self.xid = signal.xid or self.xid
        if signal.ip and len(self.ips) < 8:
            self.ips.add(signal.ip)
        if kind in _ANSWERS:
            told = any(a.kind is kind and a.evidence.file == signal.evidence.file for a in self.answers)
            if not told and len(self.answers) < ANSWERS_KEPT:
                self.answers.append(signal)
        if kind is SignalKind.DHCP_REQUEST:
            self.last_request = signal
            self.taken = signal if signal.server else self.taken
        if kind is SignalKind.DHCP_OFFER:
            self.offer = self.offer or signal
        elif kind is SignalKind.DHCP_PROXY:
            self.proxy = self.proxy or signal
        elif kind is SignalKind.DHCP_ACK:
            if self.ack is None:
                self.ack, self.ack_order = signal, order
        elif kind in (SignalKind.DHCP_NAK, SignalKind.DHCP_IGNORED):
            self.refused = signal
        elif kind is SignalKind.DHCP_RELEASE and signal.code == "declined":
            self.declined = signal
        elif kind in (SignalKind.DHCP_DISCOVER, SignalKind.DHCP_REQUEST):
            self.asked += 1

    def continues(self, signal: Signal) -> bool:
        """Whether a signal belongs to this exchange and does not start a new one."""
        if signal.xid and self.xid:
            return signal.xid == self.xid
        if signal.ipxe is not None and self.ipxe is not None and signal.ipxe != self.ipxe:
            return False
        if self.ack is None:
            return True
        return signal.kind is SignalKind.DHCP_RELEASE or self._also_answers(self.ack, signal)

    @staticmethod
    def _also_answers(ack: Signal, signal: Signal) -> bool:
        """Whether a signal is another server's answer to a request that already has one."""
        if signal.kind not in _ANSWERS or signal.evidence.file == ack.evidence.file:
            return False
        return signal.wall is None or ack.wall is None or abs(signal.wall - ack.wall) < ALSO_ANSWERS


class BootFacts:
    """All facts about one boot of one node. `number` counts from 1."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.order = 0
        self.marks: dict[tuple[SignalKind, str, str], Mark] = {}
        self._by_kind: dict[SignalKind, list[Mark]] = {}  # in order of first sighting
        self.exchanges: list[Exchange] = []
        self.begin: float | None = None
        self.last_wall: float | None = None
        self.heard_at = 0.0  # engine time of the last signal
        self.skew = 0.0  # seconds that a line was ahead of the engine's clock
        self.skew_line: Signal | None = None
        self.loader_rounds = 0
        self._loader_file = ""
        self._exchange_of_round = -1
        self._answered = 0
        self.fetched = 0  # progress according to servers' logs: 1 script, 2 kernel, 3 initrd
        self.fetched_wall: float | None = None
        self.fetched_order = 0
        self.console = 0  # progress according to the console: 1 PXE or iPXE, 2 kernel, 3 userspace
        self.console_wall: float | None = None
        self.beside_logs = False  # there are signals from the console or plasmatui itself, not only from servers' logs
        self._attempt = (0, "")  # order and kind of the firmware's current attempt to boot from the network
        self.named_attempt = (0, "")  # the same of the last one that got a boot file in a new way
        self.ended = False  # its console showed a reboot, power-off or panic
        self.leaving = False  # one of our operations has ordered its reboot
        self.off_wall: float | None = None  # time of the power-off
        self.suspects: deque[tuple[int, Signal]] = deque(maxlen=SUSPECTS_KEPT)  # with the order of the signal before
        self.host_keys: set[str] = set()  # fingerprints that its console showed
        self.serial_ports: set[str] = set()  # the names that its console showed as its own
        self.expected: Signal | None = None  # the system that an order has named, until it has answered
        self.error_before_loader: Finding | None = None  # the diagnosis at the first sign of a disk's boot loader

    def record(self, signal: Signal, now: float) -> bool:
        """Add a signal. Return whether it changes anything."""
        if signal.kind is SignalKind.SUSPECT:  # no sign of life or progress
            self.suspects.append((self.order, signal))
            return True
        if signal.kind is SignalKind.EXPECTED:
            self.expected = signal
            return True
        self.order += 1
        if now > self.heard_at:
            self.heard_at = now
        wall = signal.wall
        if wall is not None:
            if self.begin is None or wall < self.begin:
                self.begin = wall
            if self.last_wall is None or wall > self.last_wall:
                self.last_wall = wall
        if signal.kind in DHCP:
            return self._dhcp(signal)
        if signal.kind in (SignalKind.TFTP_REQUEST, SignalKind.TFTP_DONE):
            self._loader(signal)
        elif signal.kind is SignalKind.HTTP_REQUEST:
            self._http(signal)
        elif signal.kind not in LOGS:
            self._console(signal)
        return self._mark(signal)

    def find(self, *kinds: SignalKind) -> list[Mark]:
        """Return the marks of these kinds, in order of their first signal."""
        by_kind = self._by_kind
        if by_kind.keys().isdisjoint(kinds):  # most kinds have no signals
            return []
        found = [by_kind[kind] for kind in kinds if kind in by_kind]
        if len(found) == 1:
            return found[0][:]
        return sorted(chain.from_iterable(found), key=_first_order)

    def has(self, *kinds: SignalKind) -> bool:
        return not self._by_kind.keys().isdisjoint(kinds)

    def kinds(self) -> frozenset[SignalKind]:
        """Return the kinds of signals seen so far."""
        return frozenset(self._by_kind)

    def take_last_question(self) -> Exchange | None:
        """Remove and return the last DHCP exchange if it belongs to the next boot."""
        if self.exchanges and self.exchanges[-1].order > self.fetched_order and not self.exchanges[-1].by_firmware:
            return self.exchanges.pop()
        return None

    def give_question(self, exchange: Exchange) -> None:
        """Add an exchange that `take_last_question` removed from the previous boot."""
        exchange.order = exchange.last_order = exchange.ack_order = self.order
        self.exchanges.append(exchange)
        if exchange.first.wall is not None:
            self.begin = exchange.first.wall

    def _mark(self, signal: Signal) -> bool:
        kind = signal.kind
        aside = False
        if kind in _FILES:
            status = "" if signal.status is None else str(signal.status)
            aside = is_aside(signal)
            key = (kind, "", "aside") if aside else (kind, signal.file, f"{signal.code}{status}")
        else:
            key = (kind, "", signal.code)
        mark = self.marks.get(key)
        if mark is None and len(self.marks) >= MARKS_KEPT:
            key = (kind, "", "")
            mark = self.marks.get(key)
        if mark is None:
            mark = self.marks[key] = Mark(signal, signal, self.order, self.order, 1, signal.bytes or 0)
            self._by_kind.setdefault(kind, []).append(mark)
            return True
        changed = not aside and (kind not in _PROGRESS or signal.percent != mark.last.percent)
        mark.last, mark.last_order = signal, self.order
        mark.count += 1
        mark.bytes = mark.bytes + (signal.bytes or 0) if signal.status == 206 else max(mark.bytes, signal.bytes or 0)
        return changed

    def _dhcp(self, signal: Signal) -> bool:
        exchange = self.exchanges[-1] if self.exchanges else None
        if exchange is not None and not exchange.continues(signal):
            xid = signal.xid
            exchange = next((e for e in self.exchanges[-4:] if e.xid == xid), None) if xid else None
        if (
            signal.kind is SignalKind.DHCP_RELEASE and signal.ip
        ):  # has a transaction id of its own, but belongs to an earlier exchange
            given = (e for e in reversed(self.exchanges) if e.ack is not None and e.ack.ip == signal.ip)
            exchange = next(given, exchange)
        if exchange is None:
            exchange = Exchange(self.order, signal, self.order)
            self.exchanges.append(exchange)
            if len(self.exchanges) > EXCHANGES_KEPT:
                del self.exchanges[EXCHANGES_KEPT // 3]
        before = (exchange.ack, exchange.offer, exchange.refused, exchange.asked > 3)
        exchange.absorb(signal, self.order)
        self._answered += before[0] is None and exchange.ack is not None
        return before != (exchange.ack, exchange.offer, exchange.refused, exchange.asked > 4) or exchange.asked <= 1

    def _loader(self, signal: Signal) -> None:
        """Count how often the loader is requested again. A size probe and the download after it count once."""
        if role_of(signal.file) is not Role.LOADER:
            return
        answered, name = self._answered, name_of(signal.file)
        if name != self._loader_file or answered != self._exchange_of_round:
            self.loader_rounds = 1 if name != self._loader_file else self.loader_rounds + 1
            self._loader_file = name
            self._exchange_of_round = answered

    def _http(self, signal: Signal) -> None:
        if not is_boot_client(signal) or (signal.status is not None and signal.status >= 400):
            return
        role = role_of(signal.file)
        if role is Role.LOADER and signal.code != "HEAD":
            self._loader(signal)
        level = {Role.SCRIPT: 1, Role.KERNEL: 2, Role.INITRD: 3}.get(role, 0)
        if level > self.fetched:
            self.fetched = level
        if level:
            self.fetched_order = self.order
            if signal.wall is not None:
                self.fetched_wall = max(self.fetched_wall or signal.wall, signal.wall)

    def _console(self, signal: Signal) -> None:
        self.beside_logs = True
        level = _CONSOLE_LEVEL.get(signal.kind, 0)
        if level >= self.console and level:
            self.console = level
            self.console_wall = signal.wall
        if signal.kind is SignalKind.PXE_START:
            self._attempt = self.order, signal.text
        elif signal.kind is SignalKind.PXE_FILE and self._attempt[1] != self.named_attempt[1]:
            self.named_attempt = self._attempt
        if signal.kind is SignalKind.HOST_KEY and len(self.host_keys) < HOST_KEYS_KEPT:
            self.host_keys.add(signal.text)
        if signal.kind is SignalKind.SERIAL_PORT:
            self.serial_ports.add(signal.text)
        if signal.kind in _ENDS:
            self.ended = True
        if signal.kind is SignalKind.SSH_UP and signal.code == STILL_RUNS:
            self._forget_end()
        if signal.kind is SignalKind.STAGE_BEGUN and signal.code == Stage.REBOOT:
            self.leaving = True
        if is_login_to_own_system(signal):
            self.expected = None
        if signal.kind is SignalKind.POWER_OFF:
            self.off_wall = signal.wall

    def _forget_end(self) -> None:
        """Those lines were not the machine's own, but perhaps a guest's. A later panic must count as the first."""
        self.ended = False
        self.off_wall = None
        self.marks = {key: mark for key, mark in self.marks.items() if mark.kind not in _ENDS}
        for kind in _ENDS:
            self._by_kind.pop(kind, None)

    @property
    def was_found_running(self) -> bool:
        """Whether nothing was seen of how this boot began."""
        starts = (SignalKind.FIRMWARE, SignalKind.DISK_LOADER, SignalKind.KERNEL, SignalKind.INITRD)
        return self.number == 1 and not self.fetched and not self.has(*starts)


_CONSOLE_LEVEL = {
    SignalKind.PXE_START: 1,
    SignalKind.IPXE_START: 1,
    SignalKind.KERNEL: 2,
    SignalKind.INITRD: 2,
    SignalKind.PANIC: 2,
    SignalKind.STAGE2: 3,
    SignalKind.SYSTEMD: 3,
    SignalKind.LOGIN: 3,
    SignalKind.SSH_UP: 3,
}
