"""Convert stored lines for clients, and client filters for the store."""

from __future__ import annotations

import re

from plasmatui.engine.interfaces import ProblemError
from plasmatui.model.boot import LogFilter, LogLine
from plasmatui.watch.lines.filter import LineFilter, PatternError, TextMatch, pattern
from plasmatui.watch.lines.store import StoredLine

LONGEST = 2000
"""Most characters of a line that are sent to a client. The log has the rest."""

_ERROR = re.compile(
    r"\b(error|err|fail(ed|ure)?|fatal|panic|crit|alert|emerg|denied|refused|no such file)\b|PXE-E\d\d"
    r"|HTTP/[\d.]{1,3}\" [45]\d\d ",  # the status in an access log
    re.I,
)
_WARNING = re.compile(r"\b(warn(ing)?|timed? ?out|not found|unknown|no free|declin\w+|nak|retry\w*)\b", re.I)


def severity_of(text: str) -> str:
    """Return "error", "warning" or "" depending on the words in a line, for colours and marks."""
    if _ERROR.search(text):
        return "error"
    return "warning" if _WARNING.search(text) else ""


def shown(line: StoredLine, kind: str) -> LogLine:
    """Convert a stored line for clients."""
    text = line.text[:LONGEST]
    return LogLine(line.seq, line.wall, line.source, kind, line.node, text, severity_of(text))


def store_filter(wanted: LogFilter, more: str = "") -> LineFilter:
    """Convert a client's filter for the store. The pattern `more` must match too.

    Raises:
        ProblemError: "refused", a pattern is invalid.
    """
    includes = [text for text in (wanted.include, more) if text]
    if len(includes) > 1:
        includes = ["^" + "".join(f"(?=.*(?:{text}))" for text in includes)]
    result = LineFilter(
        kinds=frozenset(wanted.kinds),
        sources=frozenset(wanted.sources),
        nodes=frozenset(wanted.nodes) if wanted.nodes else None,
        include=_match(includes[0]) if includes else None,
        exclude=_match(wanted.exclude) if wanted.exclude else None,
        since=wanted.since or None,
        until=wanted.until or None,
    )
    try:
        pattern(result.include)
        pattern(result.exclude)
    except PatternError as error:
        raise ProblemError("refused", f"the pattern cannot be used: {error}") from None
    return result


def _match(text: str) -> TextMatch:
    return TextMatch(text, regex=True, ignore_case=text == text.lower())
