"""Convert nix output to plain text: decode internal-json, and remove the prefixes that other tools add.

colmena and others add the node before each line, deploy-rs its part and level, terraform the resource, build servers
the time, the journal the sender, and NixOS tests the machine.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from plasmatui.nix.lines import shown
from plasmatui.text import clean_line

LONGEST: Final = 500
_LOG_LINES: Final = 25
"""Lines of a builder's log that nix repeats if the build fails (`log-lines`)."""
_KEPT_LOGS: Final = 64
"""Number of finished builds whose logs are kept."""
_MOST_BUILDS: Final = 4096
_MESSAGE_LINES: Final = 100
_LOG_LINE: Final = 101
_INFO: Final = 3

STAMP: Final = r" ?\S{2,6} +\d\d? [\d:]{8} \S+ "
"""Time and host at the start of a journal line, in any language."""
_BEFORE: Final = re.compile(
    r"^(?:│ )?(?:\d{4}-\d\d-\d\dT[\d:.]+Z )?"
    r"(?:[\w.\[\]\"-]+ \((?:local|remote)-exec\): )?"
    rf"(?:{STAMP}(?:\S*nixos-\S+|nixos|switch-to-configuration|stage-2-init|sops-install-secrets)"
    r"(?:\[\d+\])?: )?"
    r"(?:[\w-]+\.{2,}> |[\w.-]+> (?=[●×] |  +(?:Loaded|Active|Process|Main PID): )"
    r"|\[(?!ERROR\]|DEBUG\])[A-Za-z][\w-]*\] (?!\[))?"
    r"(?:[^\[]{1,8}\[(?:deploy|activate|wait|revoke)\] \[\w+\] )?"
    r"(?: *(?=[\w.-]*[A-Za-z])[\w.-]+ (?:\||#|[✅❌] \d+[smh]) )?"
    # After 0.4, colmena dropped the brackets. A bare ERROR of another program stays, since it marks the line.
    r"(?:(?:\[(?:ERROR|WARN |INFO |DEBUG)\]| INFO| WARN|ERROR(?= +\w+\)| Failed to | Operation failed| -----)) "
    r"(?: *(?:(?:stdout|stderr|message|failure)\) ?|created\)|state\) \w+))?)?"
)
_QUOTES: Final = str.maketrans("‘’", "''")
_DRV: Final = re.compile(r"/nix/store/[\w.+?=-]+\.drv")


def plain(line: str) -> str:
    """Return a line without the prefix of the surrounding tool."""
    return line[_BEFORE.match(line).end() :]  # type: ignore[union-attr]  # it matches the empty text too


def printed_lines(lines: Iterable[bytes]) -> Iterator[tuple[int, str]]:
    """Return the lines as text, each with the number, from 0, of its original line."""
    log = PrintedLog()
    quoted = True
    for number, raw in enumerate(lines):
        record = raw.removeprefix(b"@nix ")
        if record.startswith(b'{"action"'):
            try:
                found = msgspec.json.decode(record)
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
                found = None
            if isinstance(found, dict):
                yield from ((number, text) for text in log.take(found))
                continue
        text = shown(raw, LONGEST)
        quoted = quoted and "log lines" not in text  # log lines of a builder have the same prefix as quotes
        yield number, plain(text.removeprefix("> ") if quoted else text).translate(_QUOTES)


class PrintedLog:
    """Converts records to the text that nix would print. A failed build is reported with the end of its log, as nix
    does."""

    def __init__(self) -> None:
        self._builds: dict[int, _Build] = {}
        self._ended: deque[int] = deque()

    def take(self, record: dict[str, Any]) -> list[str]:
        """Return the lines for a record."""
        action, number, fields = record.get("action"), record.get("id"), record.get("fields")
        if action == "msg":
            return self._message(record.get("msg"), record.get("level"))
        if not isinstance(number, int):
            return []
        first = fields[0] if isinstance(fields, list) and fields and isinstance(fields[0], str) else ""
        if action == "start":
            return self._start(number, record, first)
        if action == "stop" and number in self._builds:
            self._ended.append(number)  # the error follows later
            if len(self._ended) > _KEPT_LOGS:
                self._builds.pop(self._ended.popleft(), None)
        elif action == "result" and record.get("type") == _LOG_LINE and number in self._builds:
            self._builds[number].log.append(clean_line(first, LONGEST))
        return []

    def _start(self, number: int, record: dict[str, Any], first: str) -> list[str]:
        if first.endswith(".drv"):
            if len(self._builds) >= _MOST_BUILDS:
                del self._builds[next(iter(self._builds))]
            self._builds[number] = _Build(first)
        text, level = record.get("text"), record.get("level")
        if not isinstance(text, str) or not text or not isinstance(level, int) or level > _INFO:
            return []
        return [clean_line(f"{text}...", LONGEST)]

    def _message(self, text: object, level: object) -> list[str]:
        if not isinstance(text, str) or not isinstance(level, int) or level > _INFO:
            return []
        parts = text.split("\n")
        kept = parts if len(parts) <= _MESSAGE_LINES else [parts[0], *parts[1 - _MESSAGE_LINES :]]
        lines = [clean_line(part, LONGEST) for part in kept]
        if level > 0 or any("log lines" in line for line in lines):
            return lines
        failed = _DRV.search(" ".join(lines[:2]))
        log = next((each.log for each in self._builds.values() if failed and each.drv == failed[0]), None)
        return [*lines, f"       last {len(log)} log lines:", *(f"       > {line}" for line in log)] if log else lines


@dataclass
class _Build:
    drv: str
    log: deque[str] = field(default_factory=lambda: deque(maxlen=_LOG_LINES))
