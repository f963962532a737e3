"""Lines of the DHCP, TFTP and HTTP servers as the events that their parsers see: `ACK 10.0.0.9 ipxe.efi`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from plasmatui import units
from plasmatui.model.boot import LogFilter, LogLine, Signal, SignalKind, SourceState
from plasmatui.report.lines import TextPart, sanitise_parts
from plasmatui.watch.parser import LogParser
from plasmatui.watch.parsers import FORMATS, make_parser

SERVERS: Final = ("dhcp", "tftp", "http")
"""Kinds of sources."""
_WORDS: Final = {
    SignalKind.SERVER_UP: ("started", "role-ok"),
    SignalKind.SERVER_DOWN: ("stopped", "bold role-error"),
    SignalKind.SERVER_TROUBLE: ("trouble", "bold role-warning"),
    SignalKind.DHCP_DISCOVER: ("DISCOVER", "role-muted"),
    SignalKind.DHCP_OFFER: ("OFFER", "role-word"),
    SignalKind.DHCP_PROXY: ("PROXY", "role-word"),
    SignalKind.DHCP_REQUEST: ("REQUEST", "role-muted"),
    SignalKind.DHCP_ACK: ("ACK", "role-ok"),
    SignalKind.DHCP_NAK: ("NAK", "bold role-error"),
    SignalKind.DHCP_IGNORED: ("ignored", "bold role-warning"),
    SignalKind.DHCP_RELEASE: ("released", "role-muted"),
    SignalKind.TFTP_REQUEST: ("get", "role-word"),
    SignalKind.TFTP_DONE: ("sent", "role-ok"),
    SignalKind.TFTP_ERROR: ("failed", "bold role-error"),
    SignalKind.HTTP_REQUEST: ("GET", "role-word"),
    SignalKind.HTTP_PROGRESS: ("sending", "role-busy"),
    SignalKind.HTTP_ERROR: ("failed", "bold role-error"),
}
_CAUSES: Final = {"not-found": "no file", "denied": "denied", "timeout": "timeout", "aborted": "aborted"}
_TRANSACTION: Final = re.compile(r"\btid=0x([0-9a-f]{1,8})\b|\]?: (\d{3,10}) ")
"""How Kea and dnsmasq name the DHCP transaction that a line belongs to."""
_NAMELESS: Final = " EVAL_RESULT Expression "
"""Kea before 2.6 writes this for each packet, without its transaction."""
_TRANSACTIONS_KEPT: Final = 4096
_ALL: Final = LogFilter()


class EventLine(LogLine, frozen=True):
    """A line that a parser understands. `brief` is for narrow columns."""

    full: tuple[TextPart, ...] = ()
    brief: tuple[TextPart, ...] = ()
    signal: SignalKind | None = None

    @property
    def texts(self) -> tuple[str, str]:
        return "".join(text for text, _ in self.full), "".join(text for text, _ in self.brief)


class EventReader:
    """Reads lines in their order, each once: parsers remember what the lines of a transaction share.

    One log can be the source of several tails, as that of dnsmasq is, and each of them has all its lines. An event is
    shown by the tail of its kind, any other line by the first one that passes `wanted`.
    """

    def __init__(self, wanted: LogFilter = _ALL) -> None:
        self._wanted = wanted
        self._parsers: dict[tuple[str, str], LogParser] = {}
        self._transactions: dict[str, bool] = {}
        """Whether an event says that the server refused it."""

    def read(
        self,
        lines: Iterable[LogLine],
        sources: Mapping[str, SourceState],
        keep: re.Pattern[str] | None = None,
        *,
        raw: bool = False,
    ) -> list[LogLine]:
        """Return one line for each event, and the lines that are not understood. The other lines of an understood DHCP
        transaction are left out, unless they match `keep`, or warn of what no event says, or with `raw`."""
        tails = {name: [each for each in sources.values() if _log(each) == _log(one)] for name, one in sources.items()}
        read = [self._own(line, tails.get(line.source, [])) for line in lines]
        return [
            line
            for line in read
            if line is not None and (raw or not self._belongs_to_event(line) or (keep and keep.search(line.text)))
        ]

    def _own(self, line: LogLine, tails: list[SourceState]) -> LogLine | None:
        """Return the line or its event, None if another of the `tails` of its log shows it."""
        if line.kind not in SERVERS:
            return line
        formats = dict.fromkeys(each.format for each in tails) or [""]
        signal = next(filter(None, [self._signal(line, each) for each in formats]), None)
        event = line if signal is None else self._event(line, signal)
        kinds, names = self._wanted.kinds or SERVERS, self._wanted.sources
        showing = [each for each in tails if signal is not None and signal.kind.startswith(each.kind)]
        if not showing or names:  # a source that was chosen by name loses no line
            showing += [each for each in tails if each.kind in kinds]
        first = next((each.name for each in showing if not names or each.name in names), line.source)
        return event if first == line.source else None

    def _signal(self, line: LogLine, format_: str) -> Signal | None:
        parser = self._parsers.get((line.source, format_))
        if parser is None:
            known = format_ if format_ in FORMATS else "journal"  # it tries all
            parser = self._parsers[line.source, format_] = make_parser(known, line.source, reference=line.wall)
        return next((each for each in reversed(parser.feed(line.text, line.seq)) if each.kind in _WORDS), None)

    def _event(self, line: LogLine, signal: Signal) -> EventLine:
        if signal.xid:
            xid, refused = signal.xid.lstrip("0"), signal.kind in (SignalKind.DHCP_IGNORED, SignalKind.DHCP_NAK)
            self._transactions[xid] = refused or self._transactions.get(xid, False)
            if len(self._transactions) > _TRANSACTIONS_KEPT:
                del self._transactions[next(iter(self._transactions))]
        full, brief = (sanitise_parts(_parts(signal, bool(line.node), short)) for short in (False, True))
        return EventLine(**msgspec.structs.asdict(line), full=full, brief=brief, signal=signal.kind)

    def _belongs_to_event(self, line: LogLine) -> bool:
        if isinstance(line, EventLine) or line.kind not in ("dhcp", "tftp"):  # dnsmasq is both
            return False
        found = _TRANSACTION.search(line.text)
        if found is None:
            return _NAMELESS in line.text and not line.severity
        refused = self._transactions.get((found[1] or found[2]).lstrip("0"))
        return refused is not None and (refused or not line.severity)


def _log(source: SourceState) -> str:
    """Return the file or unit that a source reads. The engine adds the format to a name that is taken."""
    return source.name.removesuffix(f" ({source.format})")


def _parts(signal: Signal, of_node: bool, brief: bool) -> list[TextPart]:
    """Describe an event. `of_node`: the line is shown with its node, so the client needs no other name."""
    word, style = _WORDS[signal.kind]
    reason = signal.code
    if signal.status is not None and signal.kind is SignalKind.HTTP_REQUEST:
        word, style = str(signal.status), "bold role-error" if signal.status >= 400 else "role-ok"
    elif signal.code in _CAUSES:
        word, reason = _CAUSES[signal.code], ""
    dhcp, server = signal.kind.startswith("dhcp"), signal.kind.startswith("server")
    if server or (word == "failed" and not reason):
        reason = signal.text
    address = f".{signal.ip.rpartition('.')[2]}" if brief and "." in signal.ip and of_node else signal.ip
    size = signal.bytes if signal.bytes is not None and (signal.status or 0) < 300 else None
    fields: list[TextPart] = [
        (address if dhcp else "", "role-address"),
        (_file(signal.file, 1 if brief else 2), "role-error" if "error" in style else "role-path"),
        ("iPXE" if signal.ipxe and dhcp and not signal.file else "", "role-muted"),
        ("" if size is None else units.size(size), "role-number"),
        (
            f"of {units.size(signal.total)}"
            if size is not None and signal.total not in (None, 0, size) and signal.total
            else "",
            "role-muted",
        ),
        (reason, "role-warning"),
        ("" if of_node else signal.mac if dhcp else signal.ip, "role-address"),
    ]
    return [(word, style), *((f" {text}", role) for text, role in fields if text)]


def _file(path: str, pieces: int) -> str:
    """Return the last pieces of a path or URL: `worker/bzImage`."""
    return "/".join(path.partition("?")[0].rstrip("/").split("/")[-pieces:]).lstrip("/") or path
