"""Recognise the format of files without a description, and the machines that they are about."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from itertools import islice
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.base.textfile import open_bytes, open_lines
from plasmatui.model.boot import Signal, SignalKind
from plasmatui.watch.boot_file_names import Role, role_of
from plasmatui.watch.bundle.log_exports import entries
from plasmatui.watch.bundle.recordings import Recording, is_noise, plain_console
from plasmatui.watch.console.reader import ConsoleReader
from plasmatui.watch.console.rulebook import Rulebook, shipped_rules
from plasmatui.watch.facts import DHCP, is_boot_client
from plasmatui.watch.identity import NAMES_BOTH, NodeIdentity
from plasmatui.watch.parsers import FORMATS, make_parser
from plasmatui.watch.suspects import LAST

CONSOLE: Final = "console"
MACHINES_LIMIT: Final = 4000

_SAMPLE: Final = 400
"""Lines that each parser is tried on."""
_SEARCHED: Final = 100_000
"""Lines to search for the first one that a parser understands."""
_CONSOLE_SAMPLE: Final = 1 << 20
_OF_BOOT: Final = re.compile(
    rb"(?m)^\[ *\d+\.\d+\]|^\[(?:FAILED|DEPEND)|^:: |^VFS: |^Begin: |\bdracut|\b[Ii]gnition|initramfs"
    rb"|[lL]ive file ?system|/(?:mnt-root|sysroot|run/archiso)|\[talos\]|BusyBox|^(?:GRUB|grub|SYSLINUX|PXELINUX)"
    rb"|^ALERT! |^Gave up waiting|^Bailing out|^IP-Config: |^Warning: /dev/|^Timed out waiting for device|^mount: /"
    rb"|[sS]him|PXE:E|[iI]nstaller|Verification failed|load the kernel first|/cow format|\.efi"
)
"""Text that only a booting machine prints. Needed because servers report some errors in the same words."""
_OF_KERNEL: Final = re.compile(r"\[ *\d+\.\d+\] (?!(?:\S+ )?\S+\[\d+\]: )")
"""A line with the kernel's time but without a process, which no server has written."""
_BARE_KERNEL: Final = re.compile(r"\[ *0\.\d+\] (?:Booting Linux|Linux version)")
_BEGIN, _BEGIN_LINES = 1 << 13, 50
"""Bytes and lines at the beginning of a file that suffice to know a console that begins with a boot."""
_K = SignalKind
_BEFORE_KERNEL: Final = frozenset({_K.FIRMWARE, _K.PXE_START, _K.IPXE_START, _K.DISK_LOADER})
_ASKS: Final = frozenset({_K.DHCP_DISCOVER, _K.DHCP_REQUEST, _K.DHCP_IGNORED, _K.DHCP_NAK})
_IN_TERMINALS: Final = frozenset({_K.LOGIN, _K.UNIT_FAILED, _K.OUT_OF_MEMORY})
_TFTP: Final = frozenset({_K.TFTP_REQUEST, _K.TFTP_DONE, _K.TFTP_ERROR})
_FETCHES: Final = _TFTP | {_K.HTTP_REQUEST, _K.HTTP_ERROR}


class Recognised(msgspec.Struct, frozen=True):
    """The format that a file seems to have.

    Attributes:
        macs: MACs that the console shows.
        sure: False if the text has only a prompt and errors after it, as any terminal session may.
    """

    format: str
    macs: tuple[str, ...] = ()
    sure: bool = True


def recognise(path: Path, rules: Rulebook | None = None, *, macs: bool = True) -> Recognised | None:
    """Recognise a file by its contents. Return None if no format fits. `macs`: a console's are needed. Raises
    OSError."""
    with open_bytes(path) as contents:
        data = contents.read(_CONSOLE_SAMPLE)
    begin = _signals(data[:_BEGIN], rules, excerpt=False)
    if any(map(_is_bare_start, begin)) and not _server_log(path, _BEGIN_LINES)[1]:
        return Recognised(CONSOLE, _macs(_signals(data, rules, excerpt=False)) if macs else ())
    whole = _signals(data, rules, excerpt=False) if len(data) > _BEGIN else begin
    seen = [signal for signal in whole if signal.kind is not _K.SUSPECT]
    format_, told = _server_log(path, _SEARCHED)
    if len(seen) > told:
        works = seen[0].kind is _K.LOGIN  # errors after a prompt may come from a command
        usual = _IN_TERMINALS | {_K.TROUBLE} if works else _IN_TERMINALS
        return Recognised(CONSOLE, _macs(seen), any(signal.kind not in usual for signal in seen))
    return Recognised(format_) if told else None


def _is_bare_start(signal: Signal) -> bool:
    """Whether a line shows that a machine starts, as only its console does. A syslog has kernels' lines, too."""
    return signal.kind in _BEFORE_KERNEL or _BARE_KERNEL.match(signal.evidence.text) is not None


def _macs(signals: Iterable[Signal]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(signal.mac for signal in signals if signal.mac))


class Likeness(IntEnum):
    """How much a text looks like a piece of a console."""

    NONE = 0
    ALARMING = 1
    """It has lines that report a failure."""
    COMMON = 2
    """It has a known message, which any program may print."""
    KNOWN = 3
    """It has a known message, but nothing else of a boot."""
    BOOT = 4


def likeness(path: Path, rules: Rulebook | None = None) -> Likeness:
    """Read a file as console text that begins in the middle of a boot. Raises OSError."""
    with open_bytes(path) as contents:
        data = contents.read(_CONSOLE_SAMPLE)
    if data.startswith(b"#!") or is_noise(data):
        return Likeness.NONE
    seen = _signals(data, rules, excerpt=True)
    known = [signal for signal in seen if signal.kind is not _K.SUSPECT]
    causes = (rules or shipped_rules()).causes
    named = [causes[signal.code].written for signal in known if signal.kind is _K.TROUBLE]
    if (known and _OF_BOOT.search(data)) or any(cause.by in ("firmware", "kernel") for cause in named):
        return Likeness.BOOT
    if len(known) > sum(cause.common for cause in named):
        return Likeness.KNOWN
    if known:
        return Likeness.COMMON
    alarming = any(signal.code != LAST for signal in seen) or (seen and _OF_BOOT.search(data))
    return Likeness.ALARMING if alarming else Likeness.NONE


def _signals(data: bytes, rules: Rulebook | None, *, excerpt: bool) -> tuple[Signal, ...]:
    reader = ConsoleReader("", "", excerpt=excerpt, rules=rules)
    return (*reader.feed(plain_console(data), None), *reader.flush())


def _server_log(path: Path, searched: int) -> tuple[str, int]:
    """Return the log format whose parser finds the most signals, and their number."""
    if (found := entries(path)) is not None:
        sample = _telling((line for _, line in found), searched)
    else:
        with open_lines(path) as lines:
            sample = _telling(lines, searched)
    best, most = "", 0
    for name in FORMATS:
        parser = make_parser(name, "", reference=None)
        told = sum(len(parser.feed(line, number)) for number, line in enumerate(sample, 1))
        if told > most:
            best, most = name, told
    return best, most


def _telling(lines: Iterator[str], searched: int) -> list[str]:
    """Return a sample that has the first line any parser understands: a syslog may begin with days of unrelated
    lines."""
    parser = make_parser("journal", "", reference=None)
    first: list[str] = []
    for line in islice(lines, searched):
        if not _OF_KERNEL.match(line) and parser.feed(line, 1):
            return [*first, line, *islice(lines, _SAMPLE)]
        if len(first) < _SAMPLE:
            first.append(line)
    return first


def machines(recordings: Sequence[Recording], known: Sequence[NodeIdentity]) -> tuple[NodeIdentity, ...]:
    """Return the machines that the recordings are about: the nodes of consoles, and boot clients in server logs.
    Names come from `known`, else the MAC or address is the name."""
    consoles = {recording.file.node for recording in recordings if recording.file.node}
    shown = [signal for recording in recordings if recording.file.node for signal in recording.signals]
    cards, addresses = {signal.mac for signal in shown} - {""}, {signal.ip for signal in shown} - {""}
    logs = [signal for recording in recordings if not recording.file.node for signal in recording.signals]
    names = {mac: node for node in known for mac in node.macs} | {ip: node for node in known for ip in node.ips}
    found = {name: next((node for node in known if node.name == name), NodeIdentity(name)) for name in sorted(consoles)}
    clients = [client for client in _clients(logs) if client not in cards and client not in addresses]
    if len(found) == 1 and len(clients) == 1 and not (cards if _is_card(clients[0]) else addresses):
        return tuple(found.values())  # the only client in the logs is the machine on the console
    for client in clients[:MACHINES_LIMIT]:
        node = names.get(client)
        if node is None:
            node = NodeIdentity(client, (client,)) if _is_card(client) else NodeIdentity(client, (), (client,))
        found.setdefault(node.name, node)
    return tuple(found.values())


def _is_card(client: str) -> bool:
    return len(client) == 17 and client[2::3] == ":::::"


def _clients(signals: Iterable[Signal]) -> list[str]:
    """Return the MACs of boot clients, or their addresses where no lease shows the MAC. Clients that only took a
    lease, as laptops do, are left out unless there are no others."""
    asked: dict[str, bool] = {}  # by MAC: whether it is a boot client
    signals = sorted(signals, key=lambda signal: signal.wall or 0.0)
    leases = [signal for signal in signals if signal.mac and signal.ip and signal.kind in NAMES_BOTH]
    leased = {lease.ip: lease.mac for lease in reversed(leases)}  # the first holders: the logs' clocks may differ
    served: set[str] = set()
    lost: dict[str, None] = {}
    for signal in signals:
        if signal.mac and signal.ip and signal.kind in NAMES_BOTH:
            leased[signal.ip] = signal.mac
        if signal.mac and signal.kind in DHCP:
            boots = bool(signal.file or signal.ipxe or signal.arch is not None or signal.vendor.startswith("PXEClient"))
            asked[signal.mac] = asked.get(signal.mac, False) or boots or signal.code == "declined"
            if signal.kind is _K.DHCP_ACK:
                served.add(signal.mac)
        elif signal.kind in _FETCHES and signal.ip and is_boot_client(signal):
            mac = leased.get(signal.ip, "")
            if mac:
                asked[mac] = True
            elif signal.kind in _TFTP or role_of(signal.file) is not Role.UNKNOWN:
                lost[signal.ip] = None
    booting = [mac for mac, boots in asked.items() if boots or mac not in served]
    return [*(booting or ([] if lost else asked)), *lost]
