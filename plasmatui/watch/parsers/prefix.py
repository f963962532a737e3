"""Split off the prefix of a log line: time, host, program, process.

Layouts: syslog as in files (RFC 3164, also with `<PRI>`, without host, with a year or with fractions), RFC 5424, ISO
8601 (rsyslog, `journalctl -o short-iso`), journalctl's `short-full`, `short-unix`, `short-monotonic` and `json`
(systemd's "Journal JSON Format"), dates with slashes (nginx), `program[pid]:` alone (a daemon in the foreground), and
no prefix. A container runtime may add something before each: `service-1  | ` (docker compose), a time (`docker logs
-t`), `TIME stderr F ` (CRI), or JSON (docker's json-file).
"""

from __future__ import annotations

import re
import time
from typing import Final

import msgspec

from plasmatui.watch.parsers.timestamps import MONTHS, unix_time, yearless_time, zone_seconds

Parts = tuple[float | None, str, str, str]
"""Unix seconds or None, program or "", text in its brackets or "", message."""

_SYSLOG: Final = re.compile(
    r"([A-Z][a-z]{2}) {1,2}(\d{1,2}) (?:(\d{4}) )?(\d\d):(\d\d):(\d\d)(?:[.,](\d{1,9}))?(?: |$)", re.ASCII
)
_DATED: Final = re.compile(
    r"(?:[A-Z][a-z]{2} )?(\d{4})([-/])(\d\d)\2(\d\d)[T ](\d\d):(\d\d):(\d\d)(?:[.,](\d{1,9}))?"
    r"(Z|[+-]\d\d:?\d\d|)(?: |$)(?:(?<=[ ])([A-Z]{3,5}) (?=\S+ \S+: ))?",
    re.ASCII,
)
_UNIX: Final = re.compile(r"(\d{9,11}\.\d{1,9}) ", re.ASCII)
_MONOTONIC: Final = re.compile(r"\[ {0,8}\d{1,10}\.\d{1,9}(?: < {0,8}\d{1,10}\.\d{1,9} >)?\] ", re.ASCII)
_PRI: Final = re.compile(r"<\d{1,3}>(1 )?", re.ASCII)
_RFC5424: Final = re.compile(
    r"(\S+) (\S+) (\S+) (\S+) (\S+) (?:-|(?:\[(?:[^\]\"]++|\"(?:[^\"\\]++|\\.)*\")*\])+)(?: \ufeff?|$)"
)
_COMPOSE: Final = re.compile(r"[\w.-]{1,64}(?: std(?:out|err))? {1,40}\| ", re.ASCII)
_STREAM: Final = re.compile(r"std(?:out|err) [FP] ", re.ASCII)
_HEAD: Final = re.compile(r"(?:([^\s\[\]]{1,255}) )?([\w.@/+()-]{1,128})(?:\[([\w.-]{0,64})\])?", re.ASCII)
_HEAD_LIMIT: Final = 400
_HEADS_KEPT: Final = 1024
_SECONDS: Final = {f"{second:02}": float(second) for second in range(60)}


class _Entry(msgspec.Struct):
    """The used fields of a journal entry. A field is text, an array of bytes, an array of values, or null."""

    micros: str = msgspec.field(name="__REALTIME_TIMESTAMP", default="")
    message: object = msgspec.field(name="MESSAGE", default=None)
    identifier: object = msgspec.field(name="SYSLOG_IDENTIFIER", default=None)
    command: object = msgspec.field(name="_COMM", default=None)
    unit: object = msgspec.field(name="_SYSTEMD_UNIT", default=None)
    pid: object = msgspec.field(name="_PID", default=None)


_EXPORTED: Final = frozenset(field.encode_name for field in msgspec.structs.fields(_Entry))
_ENTRIES: Final = msgspec.json.Decoder(_Entry)


def _field_text(value: object) -> str:
    if isinstance(value, str):
        return value
    if isinstance(value, list):
        if value and all(isinstance(item, int) and 0 <= item < 256 for item in value):
            return bytes(value).decode("utf-8", "replace")
        return "\n".join(item for item in value if isinstance(item, str))
    return ""


def journal_parts(line: str) -> Parts | None:
    """Return the parts of a line of `journalctl -o json`, or None if it is not one."""
    try:
        entry = _ENTRIES.decode(line)
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return None
    if entry.message is None:
        return None
    micros = entry.micros if len(entry.micros) < 20 and entry.micros.isdecimal() else ""
    program = _field_text(entry.identifier) or _field_text(entry.command) or _field_text(entry.unit)
    return int(micros) / 1e6 if micros else None, program, _field_text(entry.pid), _field_text(entry.message)


class ExportedEntry:
    """An entry of `journalctl -o export` (systemd, "Journal Export Format"): one field per line, then an empty line.
    Fields with line feeds are written in binary and left out."""

    def __init__(self) -> None:
        self._fields: dict[str, str] = {}
        self._number = 0

    @property
    def begun(self) -> bool:
        return bool(self._fields)

    def feed(self, line: str, number: int) -> tuple[str, int] | None:
        """Add a line. Return the whole entry as JSON with its message's line number after the last line, "" after
        the others, and None if the line is not part of an entry."""
        if not line:
            entry, self._fields = self._fields, {}
            return (msgspec.json.encode(entry).decode(), self._number) if "MESSAGE" in entry else None
        if not self._fields and not line.startswith(("__CURSOR=", "__REALTIME_TIMESTAMP=")):
            return None
        name, given, value = line.partition("=")
        if given and name in _EXPORTED:
            self._fields[name] = value
            self._number = number if name == "MESSAGE" else self._number
        return "", number


class _Logged(msgspec.Struct):
    """A line in docker's json-file format."""

    log: str
    time: str


_LOGGED: Final = msgspec.json.Decoder(_Logged)


def container_line(line: str) -> str:
    """Convert a line of docker's json-file format to the form of `docker logs -t`. Return "" if it is not one."""
    try:
        entry = _LOGGED.decode(line)
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return ""
    return f"{entry.time} {entry.log.rstrip()}" if entry.log else ""


class PrefixReader:
    """Splits the prefixes off the lines of one log. It caches the last time and the known programs for speed.

    Args:
        reference: Unix seconds that times without a year are near to or before; None: now.
    """

    def __init__(self, reference: float | None = None) -> None:
        self._reference = reference
        self._minute = ""  # last minute read, "Nov 21 00:38:", cached
        self._minute_wall = 0.0
        self._date = ""
        self._date_wall: float | None = None
        self._heads: dict[str, tuple[str, str]] = {}

    @property
    def reference(self) -> float:
        """Unix seconds that times without a year are near to."""
        return time.time() if self._reference is None else self._reference

    def refer(self, reference: float) -> None:
        """Change the reference."""
        self._reference = reference

    def split(self, line: str) -> Parts:
        """Return the parts of a line of text (not JSON). Without a known prefix, the message is the whole line."""
        if line[:13] == self._minute and line[15:16] == " " and (second := _SECONDS.get(line[13:15])) is not None:
            return self._program(self._minute_wall + second, line[16:], True)
        first = line[:1]
        if first == "<":
            return self._with_priority(line)
        wall, begin = self._time(line, first)
        if begin:
            return self._after_time(wall, line[begin:])
        compose = _COMPOSE.match(line)
        return self.split(line[compose.end() :]) if compose is not None else self._program(None, line, False)

    def _after_time(self, wall: float | None, rest: str) -> Parts:
        """Skip a second time if a container runtime wrote the first: that one has a zone, the second may have none."""
        stream = _STREAM.match(rest)
        if stream is not None:
            rest = rest[stream.end() :]
        if rest[:1].isdecimal() or (rest[3:4] == " " and rest[:1].isupper()):
            _, begin = self._time(rest, rest[:1])
            rest = rest[begin:]
        return self._program(wall, rest, True)

    def time(self, line: str) -> float | None:
        """Return only the time of a line."""
        if line[:13] == self._minute and line[15:16] == " " and (second := _SECONDS.get(line[13:15])) is not None:
            return self._minute_wall + second
        return self.split(line)[0] if line[:1] == "<" else self.wall(line)

    def wall(self, line: str) -> float | None:
        """Return the time at the start of a line, if there is one."""
        return self._time(line, line[:1])[0]

    def _time(self, line: str, first: str) -> tuple[float | None, int]:
        """Return the time and the offset where it ends, 0 if there is none."""
        if first.isdecimal():
            match = _DATED.match(line)
            if match is not None:
                return self._dated(match), match.end()
            match = _UNIX.match(line)
            return (float(match[1]), match.end()) if match is not None else (None, 0)
        if first == "[":
            match = _MONOTONIC.match(line)
            return None, match.end() if match is not None else 0
        if line[3:4] == " " and first.isupper():
            match = _SYSLOG.match(line)
            if match is not None and match[1] in MONTHS:
                return self._syslog(match), match.end()
            match = _DATED.match(line)
            if match is not None:
                return self._dated(match), match.end()
        return None, 0

    def _syslog(self, match: re.Match[str]) -> float | None:
        month, day, year, hour, minute, second, fraction = match.groups()
        clock = (MONTHS[month], int(day), int(hour), int(minute), int(second))
        wall = unix_time(int(year), *clock, None) if year else yearless_time(*clock, self.reference)
        if fraction:
            return None if wall is None else wall + float(f"0.{fraction}")
        if not year and match.end() == 16 and wall is not None:
            self._minute, self._minute_wall = match.string[:13], wall - int(second)
        return wall

    def _dated(self, match: re.Match[str]) -> float | None:
        year, _, month, day, hour, minute, second, fraction, zone, name = match.groups()
        key = f"{match.string[match.start(1) : match.end(7)]}{zone or name}"
        if key != self._date:
            self._date = key
            east = zone_seconds(zone or name or "")
            self._date_wall = unix_time(int(year), int(month), int(day), int(hour), int(minute), int(second), east)
        wall = self._date_wall
        return wall + float(f"0.{fraction}") if fraction and wall is not None else wall

    def _with_priority(self, line: str) -> Parts:
        match = _PRI.match(line)
        if match is None:
            return None, "", "", line
        rest = line[match.end() :]
        if match[1] is None:
            return self.split(rest) if not rest.startswith("<") else (None, "", "", rest)
        fields = _RFC5424.match(rest)
        if fields is None:
            return self.split(rest)
        wall = self.wall(fields[1])
        return wall, fields[3], "" if fields[4] == "-" else fields[4], rest[fields.end() :]

    def _program(self, wall: float | None, rest: str, timed: bool) -> Parts:
        """Split off `host program[pid]: `. A host is only expected after a time."""
        end = rest.find(": ", 0, _HEAD_LIMIT)
        if end < 0:
            return wall, "", "", rest
        head = rest[:end]
        known = self._heads.get(head)
        if known is None:
            match = _HEAD.fullmatch(head)
            if match is None or (match[1] and not timed):
                return wall, "", "", rest
            known = (match[2], match[3] or "")
            if timed:
                if len(self._heads) >= _HEADS_KEPT:
                    self._heads.clear()
                self._heads[head] = known
        return wall, known[0], known[1], rest[end + 2 :]
