"""Access logs: the combined format, as nginx, Apache and plasmatui's boot service write it, and others.

`ADDRESS - USER [TIME] "REQUEST" STATUS BYTES "REFERER" "AGENT"`, perhaps with more fields at the end. A line is written
when the answer has ended. An interrupted answer has fewer bytes, but the same status. nginx writes quotes and control
characters as `\\x22` (ngx_http_log_module), others put a backslash before a quote.
"""

from __future__ import annotations

import re
from functools import lru_cache
from ipaddress import ip_address
from typing import Final
from urllib.parse import unquote

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.text import clean_line
from plasmatui.watch.boot_file_names import tells_nothing
from plasmatui.watch.facts import is_boot_agent
from plasmatui.watch.parsers.base import LineParser, Signals, plain_address
from plasmatui.watch.parsers.custom_access_logs import Access, from_json, from_text
from plasmatui.watch.parsers.timestamps import access_time, any_time

QUOTED: Final = r'"([^"\\]*+(?:\\.[^"\\]*+)*)"'
_LINE: Final = re.compile(
    r"(?:\S{1,255} )??([0-9a-fA-F:][0-9a-fA-F.:]{1,44}(?:%\w{1,16})?) \S{1,255} [^\[]{1,255}\[([^\]]{20,32})\] "
    + QUOTED
    + r" (\d{3}) (\d{1,18}|-)(?: "
    + QUOTED
    + " "
    + QUOTED
    + r"(?: "
    + QUOTED
    + r")?)?"
)
_DOWNLOAD: Final = re.compile(
    r"(\d[0-9a-fA-F.:]{2,44}) - - \[([^\]]{20,32})\] \"GET (/[!#$&->@-\[\]-~]{0,512}) HTTP/1\.\d\" [23]\d\d \d{1,18}"
    r" \"-\" \"([^\"\\]{2,255})\"(?: \"-\")?",
    re.ASCII,
)
"""A successful download, with plain characters only."""
_REPEATED: Final = re.compile(r"/[\w./+=-]{1,512} HTTP/1\.\d\" [23]\d\d \d{1,18}", re.ASCII)
_METHODS: Final = frozenset({"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH", "PROPFIND"})
_ESCAPE: Final = re.compile(r"\\(?:x([0-9a-fA-F]{2})|([\"\\]))")
_MAC: Final = re.compile(r"(?:[0-9a-f]{2}[:-]){5}[0-9a-f]{2}", re.ASCII)
_UUID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.ASCII)
_PARAMETERS: Final = 32


class NginxAccessParser(LineParser):
    """Signals of an access log."""

    programs = ("nginx", "httpd", "apache", "plasmatui", "caddy", "traefik", "python")

    def __init__(self, source: str, reference: float | None = None) -> None:
        super().__init__(source, reference)
        self._minute = ""  # last minute read, "21/Nov/2026:00:39 +0000", cached
        self._minute_wall: float | None = None
        self._stamp = ""  # last time read, cached, too
        self._wall: float | None = None
        self._last: re.Match[str] | None = None
        self._head = self._tail = ""  # text of the last line around the parts that may differ in a repeat
        self._agent_raw: str | None = None
        self._agent = ""

    def feed(self, line: str, number: int) -> Signals:
        """See `LogParser.feed`."""
        if len(line) <= 16_384 and (line[:1].isdecimal() or line[:1] == ":"):
            match = _LINE.match(line)
            if match is not None:
                return self._request(match, line, number)
        signals = super().feed(line, number)
        if not signals and line[:1] == "{":  # JSON of an access log, not of a journal
            return self._other(from_json(line), line, number)
        return signals

    def aside(self, line: str) -> tuple[str, float] | None:
        """See `LogParser.aside`."""
        match = _DOWNLOAD.fullmatch(line)
        if match is None:
            return None
        ip, stamp, path, agent = match.groups()
        if _may_boot(agent) or not tells_nothing(path):
            return None
        wall = self._time(stamp)
        return None if wall is None else (ip, wall)

    def repeats(self, line: str) -> bool:
        """See `LogParser.repeats`."""
        self._settle()
        head, tail = self._head, self._tail
        if not head or not line.startswith(head) or not line.endswith(tail):
            return False
        end = len(line) - len(tail)
        return _REPEATED.fullmatch(line, len(head), end) is not None and tells_nothing(line[len(head) : end])

    def __getstate__(self) -> dict[str, object]:
        self._settle()  # a match cannot be stored
        return self.__dict__

    def _settle(self) -> None:
        last = self._last
        if last is not None:
            self._head, self._tail, self._last = _around(last), last.string[last.end(5) :], None

    def read(self, message: str, wall: float | None, pid: str, line: str, number: int) -> Signals:
        """See `LineParser.read`. The time of the request is in the message, in the server's own zone."""
        match = _LINE.match(message, 0, 16_384)
        if match is not None:
            return self._request(match, line, number)
        message = message[:16_384]
        return self._other(from_json(message) if message[:1] == "{" else from_text(message), line, number, wall)

    def _other(self, access: Access | None, line: str, number: int, wall: float | None = None) -> Signals:
        """Read a request in another format. `wall`: time of the line's prefix, used if the request has none."""
        if access is None:
            return ()
        own = any_time(access.stamp)
        agent = clean_line(unescape(access.agent)) if access.agent != "-" else ""
        return self._signal(
            _client(access.peer, access.forwarded),
            access.request,
            access.status,
            access.size,
            agent,
            wall if own is None else own,
            line,
            number,
        )

    def _request(self, match: re.Match[str], line: str, number: int) -> Signals:
        self._last = match
        peer, stamp, request, status, size, _referer, agent, forwarded = match.groups()
        if agent != self._agent_raw:
            self._agent_raw, self._agent = agent, clean_line(unescape(agent)) if agent and agent != "-" else ""
        return self._signal(
            _client(peer, forwarded),
            request,
            int(status),
            None if size == "-" else int(size),
            self._agent,
            self._time(stamp),
            line,
            number,
        )

    def _signal(
        self,
        ip: str,
        request: str,
        status: int,
        size: int | None,
        agent: str,
        wall: float | None,
        line: str,
        number: int,
    ) -> Signals:
        method, _, target = request.partition(" ")
        if method not in _METHODS or not target:
            return ()  # not HTTP: a port scanner, or TLS on a plain port
        target = clean_line(unescape(target.partition(" HTTP/")[0]))
        host, mac, uuid = _named(target) if "?" in target else ("", "", "")
        return (
            Signal(
                kind=SignalKind.HTTP_REQUEST,
                evidence=self.evidence(line, number),
                wall=wall,
                ip=ip,
                mac=mac,
                uuid=uuid,
                host=host,
                file=target,
                bytes=size,
                status=status,
                code="" if method == "GET" else method,
                text=agent,
                ipxe=True if agent.startswith("iPXE/") else None if not agent else False,
            ),
        )

    def _time(self, stamp: str) -> float | None:
        if stamp != self._stamp:
            self._stamp, self._wall = stamp, self._read_time(stamp)
        return self._wall

    def _read_time(self, stamp: str) -> float | None:
        minute, second = stamp[:17] + stamp[20:], stamp[18:20]
        if minute != self._minute:
            self._minute, self._minute_wall = minute, access_time(f"{stamp[:17]}:00{stamp[20:]}")
        if self._minute_wall is None or not (second.isascii() and second.isdecimal()):
            return any_time(stamp)  # Python's http.server writes a space before the hour, and no zone
        return self._minute_wall + int(second)


@lru_cache(256)
def _may_boot(agent: str) -> bool:
    """Whether a user agent names a boot loader or is empty."""
    agent = clean_line(agent)
    return not agent or is_boot_agent(agent)


def _around(match: re.Match[str]) -> str:
    """Return a line up to the requested path, or "" if the match does not begin the line or is not a GET."""
    begin = match.start(3)
    return match.string[: begin + 4] if match.start() == 0 and match.string.startswith("GET /", begin) else ""


def unescape(text: str) -> str:
    return _ESCAPE.sub(_plain, text) if "\\" in text else text


def _plain(match: re.Match[str]) -> str:
    return chr(int(match[1], 16)) if match[1] else match[2]


def _client(peer: str, forwarded: str | None) -> str:
    """Return the client's address. Behind a proxy it is the first in the list of forwarded addresses."""
    if forwarded and forwarded != "-":
        first = forwarded.partition(",")[0].strip()
        try:
            return str(ip_address(first)) if len(first) <= 45 else plain_address(peer)
        except ValueError:
            pass
    return plain_address(peer)


def _named(target: str) -> tuple[str, str, str]:
    """Return host name, MAC and UUID from the query that boot scripts add to URLs."""
    host = mac = uuid = ""
    for part in target.partition("?")[2].split("&", _PARAMETERS):
        name, _, value = part.partition("=")
        if name not in ("mac", "uuid", "hostname"):
            continue
        value = clean_line(unquote(value), 255)
        if name == "hostname":
            host = host or value
        elif name == "mac" and _MAC.fullmatch(value.lower()):
            mac = mac or value.lower().replace("-", ":")
        elif name == "uuid" and _UUID.fullmatch(value.lower()):
            uuid = uuid or value.lower()
    return host, mac, uuid
