"""A finding as text lines: the cause, what to do, and the few words of evidence that matter, one below the other."""

from __future__ import annotations

import re
from collections.abc import Sequence

from msgspec.structs import replace

from plasmatui.model.node import Finding
from plasmatui.report import glyphs
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextLine, text_line

SHOWN = 3
"""Lines of evidence that are always shown, in short."""

TO_FIX = "to fix"

LEAST, MOST = 10, 18
"""Narrowest and widest column of the names before remedy and evidence."""

_PLACE = r"(?:(console) )?(standard input|(?:/[^:]*/)?[^\s:/]+)(?::\d+)?: (?=\S)"
_LEVEL = r"(?:\[\w+\] \d+#\d+: (?:\*\d+ )?|(?:FATAL|ERROR|WARN|INFO|DEBUG)\s+\[[^\]]*\] )"
"""Level and process before the message: nginx, Kea."""
_REQUEST = r'(\S+) \S+ \S+ \[[^\]]*\] "([^" ]+ [^" ]+)[^"]*" (\d{3})\b'
"""A line of an access log: address, request, status."""
_AFTER = r",? (?:client: .*|\(https?://ipxe\.org/\S+\))$"


def gist(evidence: str) -> tuple[str, str]:
    """Return the name of the log, and the message without time, program and other fields of its format."""
    from plasmatui.watch.parsers.access_forms import from_json
    from plasmatui.watch.parsers.base import parts_of
    from plasmatui.watch.parsers.prefix import PrefixReader

    place = re.match(_PLACE, evidence)
    source = "" if place is None else place[1] or place[2].rpartition("/")[2]
    text = evidence if place is None else evidence[place.end() :]
    if text[:1] == "{" and (access := from_json(text)) is not None:
        return source, _asked(access.request.partition(" HTTP/")[0], str(access.status), access.peer)
    wall, _, process, message = parts_of(text, PrefixReader(None))[1]
    if message and (wall is not None or process):  # else the words before a colon are part of the message
        text = message
    text = re.sub(_LEVEL, "", text, count=1)
    if asked := re.match(_REQUEST, text):
        text = _asked(asked[2], asked[3], asked[1])
    return source, re.sub(_AFTER, "", text) or text


def _asked(request: str, status: str, client: str) -> str:
    return f"{request} {status}, asked by {client}"


def proofs(evidence: Sequence[str], width: int, indent: int = 3) -> list[TextLine]:
    """Return the first lines of evidence in short, each in one line: the log's name in a column of `width`, and what it
    says."""
    short = dict.fromkeys(map(gist, evidence[:SHOWN]))
    lead = " " * indent
    return [
        text_line((f"{lead}{source:<{width}} ", "role-muted"), (text, "role-muted"), cut=True) for source, text in short
    ]


def remedy_line(remedy: str, width: int, indent: int = 3) -> TextLine:
    """Return what to do, below the cause."""
    return text_line((f"{' ' * indent}{TO_FIX:<{width}} ", "role-busy"), (remedy, ""), hang=indent + width + 1)


def column(names: Sequence[str]) -> int:
    """Return the width of the column that holds these names."""
    return min(MOST, max(LEAST, *map(len, names)))


def of_node(finding: Finding, nodes: str) -> Finding:
    """Return a finding whose remedy names this node or node set."""
    return replace(finding, remedy=finding.remedy.replace("NODE", nodes))


def finding_lines(glyph: Glyphs, finding: Finding, *, whole: bool = False) -> list[TextLine]:
    """Return a finding with its remedy. `whole`: with the complete lines of evidence and a link to the explanation."""
    sign, role = glyphs.SEVERITY[finding.severity]
    title = f"{finding.id}:"
    width = column((title, *(() if whole else (gist(line)[0] for line in finding.evidence[:SHOWN]))))
    lines = [
        text_line(
            (f" {glyph[sign]} {title:<{width}} ", f"bold role-{role}"), (finding.cause, ""), hang=max(4 + width, 0)
        ),
        remedy_line(finding.remedy, width),
    ]
    if not whole:
        return lines + proofs(finding.evidence, width)
    lines += [text_line((f"   {glyph['sep']} {line}", "role-muted")) for line in finding.evidence]
    return [*lines, page_line(finding.id)]


def page_line(finding: str) -> TextLine:
    """Return the line with the command that explains a finding."""
    return text_line((f"   plasmatui explain {finding}", "role-muted"))
