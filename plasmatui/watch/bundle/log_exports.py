"""Logs whose entries are not one line each: exports of the journal, Loki, Grafana and Elasticsearch.

Read are `journalctl -o verbose`, `-o json-pretty` and `-o export`, JSON from the APIs of Loki and Elasticsearch and
from Grafana's download, and tables (CSV) with a heading that names the column of the message.
"""

from __future__ import annotations

import csv
import json
import re
from collections.abc import Iterator, Mapping
from itertools import chain, islice
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.base.textfile import encoding_of, open_bytes, open_lines
from plasmatui.watch.parsers.prefix import ExportedEntry

Entries = list[tuple[int, str]]
"""Each entry as one line, and its line number."""

SIZE_LIMIT: Final = 256 << 20
"""Largest JSON document that is read."""
_VERBOSE: Final = re.compile(r"([A-Z][a-z]{2} \d{4}-\d\d-\d\d [\d:.]{8,15} \S{1,40}) \[s=[0-9a-f]{1,40};", re.ASCII)
_REPLIES: Final = ('{"status":"success","data":{', '{"data":{', '{"took":', '{"hits":{')
_BETWEEN: Final = re.compile(r"[\s,\[\]\x1e]*")
_MESSAGE: Final = re.compile(r'"(?:MESSAGE|line|message)"\s*:')
_MESSAGES: Final = ("line", "message", "msg", "log", "content", "_raw", "body")
_TIMES: Final = ("tsns", "_time", "@timestamp", "timestamp", "time", "date")
_FIELD: Final = re.compile(r" {4}(MESSAGE|SYSLOG_IDENTIFIER|_COMM|_PID|_HOSTNAME)=(.*)")


def entries(path: Path, *, exported: bool = False) -> Entries | None:
    """Return the entries of a log, or None if each of its lines is one. Raises as `open_bytes` does.

    Args:
        exported: also read `journalctl -o export`, which `JournalParser` reads itself.
    """
    with open_lines(path) as lines:
        head = next((line for line in islice(lines, 20) if line.strip()), "")
    start = head.lstrip("\ufeff\x1e \t")
    if start[:1] in ("{", "["):
        return _from_json(path) if _is_document(start) else None
    if _VERBOSE.match(start) is not None:
        with open_lines(path) as lines:
            return list(_from_verbose(lines))
    if exported and start.startswith(("__CURSOR=", "__REALTIME_TIMESTAMP=")):
        with open_lines(path) as lines:
            return list(_from_export(lines))
    columns = _columns(start)
    return None if columns is None else _from_table(path, *columns)


def _is_document(start: str) -> bool:
    """Whether JSON that begins with this line is not one object a line. `[12.3] text` is no JSON."""
    if start[0] == "[":
        return start.rstrip() == "[" or start[1:].lstrip()[:1] == "{"
    return start.rstrip() == "{" or start[:400].replace(" ", "").startswith(_REPLIES)


def _from_json(path: Path) -> Entries | None:
    with open_bytes(path) as data:
        raw = data.read(SIZE_LIMIT + 1)
    if len(raw) > SIZE_LIMIT:
        return None
    text = raw.decode(encoding_of(raw[:64]), "replace")
    decode = json.JSONDecoder().raw_decode
    found: Entries = []
    at, line, last = 0, 1, 0
    while (begin := _end(text, at)) < len(text):
        try:
            value, end = decode(text, begin)
        except (ValueError, RecursionError):
            break
        message = _MESSAGE.search(text, begin, end)
        line += text.count("\n", at, message.start() if message else begin)
        at = message.start() if message else begin
        for entry in _objects(value):
            last = max(last + 1, line)  # a document may have all entries in one line
            found.append((last, entry))
        line += text.count("\n", at, end)
        at = end
    return found or None


def _end(text: str, at: int) -> int:
    match = _BETWEEN.match(text, at)
    return at if match is None else match.end()


def _objects(value: object) -> Iterator[str]:
    """Return the entries in a JSON value: itself, or the lines in an answer of Loki or Elasticsearch."""
    if not isinstance(value, Mapping):
        return
    data, hits = value.get("data"), value.get("hits")
    found = hits.get("hits") if isinstance(hits, Mapping) else None
    if isinstance(found, list):
        yield from (msgspec.json.encode(hit.get("_source")).decode() for hit in found if isinstance(hit, Mapping))
        return
    streams = data.get("result") if isinstance(data, Mapping) else None
    if not isinstance(streams, list):
        yield msgspec.json.encode(value).decode()
        return
    values = [stream.get("values") for stream in streams if isinstance(stream, Mapping)]
    rows = [row for each in values if isinstance(each, list) for row in each if isinstance(row, list) and len(row) > 1]
    for row in sorted(rows, key=lambda row: str(row[0])):
        yield msgspec.json.encode({"timestamp": str(row[0]), "line": str(row[1])}).decode()


def _from_verbose(lines: Iterator[str]) -> Iterator[tuple[int, str]]:
    """Write the entries of `journalctl -o verbose` as `-o short-full` does."""
    when, place, fields = "", 0, dict[str, str]()
    for number, line in enumerate(lines, 1):
        match = _VERBOSE.match(line)
        if match is not None:
            if "MESSAGE" in fields:
                yield place, _short(when, fields)
            when, fields = match[1], {}
        elif (field := _FIELD.match(line)) is not None:
            fields[field[1]] = field[2]
            place = number if field[1] == "MESSAGE" else place
    if "MESSAGE" in fields:
        yield place, _short(when, fields)


def _from_export(lines: Iterator[str]) -> Iterator[tuple[int, str]]:
    entry = ExportedEntry()
    for number, line in enumerate(chain(lines, ("",)), 1):
        whole = entry.feed(line, number)
        if whole is not None and whole[0]:
            yield whole[1], whole[0]


def _short(when: str, fields: dict[str, str]) -> str:
    program = fields.get("SYSLOG_IDENTIFIER") or fields.get("_COMM", "unknown")
    host, process = fields.get("_HOSTNAME", "host"), fields.get("_PID", "")
    return f"{when} {host} {program}[{process}]: {fields['MESSAGE']}"


def _columns(heading: str) -> tuple[int, int] | None:
    """Return the columns of message and time in a table with this heading."""
    if "," not in heading or len(heading) > 1000:
        return None
    try:
        names = [name.strip().lower() for name in next(csv.reader([heading]), [])]
    except csv.Error:  # a console that redraws its line with a carriage return
        return None
    message = next((names.index(name) for name in _MESSAGES if name in names), None)
    when = next((names.index(name) for name in _TIMES if name in names), None)
    return None if message is None or when is None else (message, when)


def _from_table(path: Path, message: int, when: int) -> Entries:
    found: Entries = []
    with open_lines(path) as lines:
        rows = csv.reader(lines)
        try:
            for row in islice(rows, 1, None):
                if len(row) > max(message, when):
                    text = row[message].split("\n", 1)[0]
                    found.append((rows.line_num, msgspec.json.encode({"timestamp": row[when], "line": text}).decode()))
        except csv.Error:
            pass
    return found
