"""Error logs of nginx (src/core/ngx_log.c, ngx_http_request.c) and Apache (server/log.c, core.c; modules/aaa).

`2026/11/21 00:39:11 [error] 12324#12324: *1 open() "..." failed (2: No such file or directory), client: 10.0.100.51,
server: , request: "GET /x HTTP/1.1", host: "..."`; local time.

`[Sat Nov 21 00:39:11.123456 2026] [core:error] [pid 7:tid 9] (13)Permission denied: [client 10.0.100.51:3112] AH00132:
file permissions deny server access: /srv/boot/x`; local time, and only the file's path.
"""

from __future__ import annotations

import re
from typing import Final

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.text import clean_line
from plasmatui.watch.parsers.base import LineParser, Signals, plain_address
from plasmatui.watch.parsers.timestamps import MONTHS, unix_time

_LINE: Final = re.compile(
    r"\[(debug|info|notice|warn|error|crit|alert|emerg)\] (?:\d{1,10}#\d{1,10}: )?(?:\*\d{1,20} )?", re.ASCII
)
_APACHE: Final = re.compile(
    r"\[\w{3} (\w{3}) ([ \d]\d) (\d\d):(\d\d):(\d\d)(?:\.\d{1,6})? (\d{4})\] \[[\w:]{1,64}\] (?:\[pid [^\]]{1,64}\] )?"
    r"(?:[^\[]{1,200}: )?\[client ([0-9a-fA-F.:]{2,45}?)(?::\d{1,5})?\] (?:AH\d{5}: )?(.+)",
    re.ASCII,
)
_REFUSED: Final = re.compile(
    r"(?:client denied by server configuration|file permissions deny server access): (\S+)|access to (\S+) denied\b"
)
_ABSENT: Final = re.compile(r"(?:File does not exist|script not found or unable to stat): ([^\s,]+)")
_CLIENT: Final = re.compile(r"([0-9a-fA-F.:]{2,45})(?:,|$)", re.ASCII)
_REQUEST: Final = re.compile(r'"[A-Z]{3,16} (\S{1,4096})', re.ASCII)
_FORBIDDEN: Final = ("(13: ", "access forbidden", "is forbidden", "is not allowed")
_FAULTS: Final = frozenset({"warn", "error", "crit", "alert", "emerg"})
_ENDED: Final = ("prematurely closed", "timed out")
_STOPPING: Final = ("signal 15 (SIGTERM) received", "signal 3 (SIGQUIT) received", "signal 2 (SIGINT) received")


class NginxErrorParser(LineParser):
    """Signals of nginx's error log."""

    programs = ("nginx", "apache", "httpd")

    def __init__(self, source: str, reference: float | None = None) -> None:
        super().__init__(source, reference)
        self._again = False  # a running server reloads its configuration

    def read(self, message: str, wall: float | None, pid: str, line: str, number: int) -> Signals:
        """See `LineParser.read`."""
        if "[client " in message[:400] and (apache := _APACHE.match(message)) is not None:
            return self._of_apache(apache, line, number)
        at = message.find("[", 0, 64)
        match = _LINE.match(message, at) if at >= 0 else None
        if match is None:
            return ()
        if at > 0:  # through syslog, nginx's own time comes before the level
            own = self._prefix.wall(message[:at])
            wall = own if own is not None else wall
        text = message[match.end() :]
        what, client, rest = text.partition(", client: ")
        if client:
            return self._fault(match[1], what, rest, wall, line, number)
        kind, why = None, ""
        if match[1] == "notice" and text.startswith("nginx/"):
            kind, self._again = SignalKind.SERVER_UP, False
        elif match[1] == "notice" and text.endswith(", reconfiguring"):
            self._again = True
        elif text.startswith(_STOPPING):
            kind = SignalKind.SERVER_DOWN
        elif match[1] == "emerg" and not self._again:  # after a failed reload it keeps running
            kind, why = SignalKind.SERVER_DOWN, clean_line(text)
        if kind is None:
            return ()
        return (Signal(kind=kind, evidence=self.evidence(line, number), wall=wall, code="http", text=why),)

    def _of_apache(self, match: re.Match[str], line: str, number: int) -> Signals:
        month, day, *clock, year, client, text = match.groups()
        refused = _REFUSED.match(text)
        found = refused or _ABSENT.match(text)
        if found is None:
            return ()
        hour, minute, second = map(int, clock)
        return (
            Signal(
                kind=SignalKind.HTTP_ERROR,
                evidence=self.evidence(line, number),
                wall=unix_time(int(year), MONTHS.get(month, 0), int(day), hour, minute, second, None),
                ip=plain_address(client),
                file=clean_line(found[found.lastindex or 0]),
                code="denied" if refused is not None else "not-found",
                text=clean_line(text),
            ),
        )

    def _fault(self, level: str, what: str, rest: str, wall: float | None, line: str, number: int) -> Signals:
        if level not in _FAULTS and not any(words in what for words in _ENDED):
            return ()
        client = _CLIENT.match(rest)
        at = rest.find(", request: ")
        request = _REQUEST.match(rest, at + 11) if at >= 0 else None
        code = ""
        if "(2: " in what or "(20: " in what or "is not found" in what:
            code = "not-found"
        elif any(words in what for words in _FORBIDDEN):
            code = "denied"
        return (
            Signal(
                kind=SignalKind.HTTP_ERROR,
                evidence=self.evidence(line, number),
                wall=wall,
                ip=plain_address(client[1]) if client is not None else "",
                file=clean_line(request[1].rstrip('"')) if request is not None else "",
                code=code,
                text=clean_line(what),
            ),
        )
