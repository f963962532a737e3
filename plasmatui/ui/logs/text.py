"""Format log lines for the screen and for files."""

from __future__ import annotations

import re
from dataclasses import dataclass

from rich.cells import cell_len

from plasmatui import units
from plasmatui.model.boot import LogFilter, LogLine
from plasmatui.report.lines import TextPart
from plasmatui.report.log_fields import colour_log_fields
from plasmatui.ui.logs.events import EventLine
from plasmatui.ui.widgets.drawing import fit
from plasmatui.units import first_few

NAME = 14
"""Most cells for the name of a node."""

BOTH, _EVENT = 160, 42
"""Width from which on the raw line stands beside its event, and the cells of the event then."""

STAMPS = ("time", "date", "none")

_OWN_TIME = re.compile(
    r"\d{4}[-/]\d\d[-/]\d\d[ T]\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?\s+"
    r"|[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d "
)
"""Timestamp at the start of a line, as written by programs and syslog."""

_LOGGER = re.compile(
    r"^(?:INFO|([A-Z]+))\s+\[kea-[\w.-]+/[\d.]+\] |^(\S+) - \S+ \[\d\d/[A-Z][a-z]{2}/\d{4}:[\d:]{8} [+-]\d{4}\] "
)
"""Text before the message: Kea's level, logger, process and thread (Kea ARM, "Logging Message Format"), 50 columns;
a web server's client, user and time (the combined format)."""

_CLIENT = re.compile(r"\[hwtype=\d+ ([0-9a-f:]{17})\](?:, cid=\[[^\]]*\])?(?:, tid=0x[0-9a-f]+)?:?")
"""How Kea names a client: hardware type and address, client id, transaction. The address is enough."""

_PROGRAM = re.compile(r"^\S+ [\w.-]+\[[\d.]+\]: ")
"""Host, program and process, as syslog writes them."""
_UPTIME = re.compile(r"^\[ *\d+\.\d+\] ")
"""The kernel's time since its start."""

_ROLES = {"error": "role-error", "warning": "role-warning"}


@dataclass(frozen=True)
class Look:
    """Display options of log lines.

    Attributes:
        stamps: one of `STAMPS`. millis: whether times include milliseconds.
        elapsed: show the time since the `mark`ed line instead. marks: positions of all marked lines.
        kind, node: whether to show them before the text. narrow: use as little width as possible.
        whole: show the original line, with its own timestamp and prefix. raw: its text, not its event.
        width: of the column. name: of the names of nodes, 0 for the usual one.
    """

    stamps: str = STAMPS[0]
    millis: bool = True
    elapsed: bool = False
    mark: LogLine | None = None
    marks: frozenset[int] = frozenset()
    kind: bool = True
    node: bool = True
    narrow: bool = False
    whole: bool = False
    raw: bool = False
    width: int = 200
    name: int = 0


def line_parts(line: LogLine, look: Look, sign: str) -> list[TextPart]:
    """Return time, kind, node and text, with roles. `sign` marks the marked line."""
    parts: list[TextPart] = []
    text = line.text
    if look.elapsed and look.mark is not None:
        delta = line.wall - look.mark.wall
        parts.append((f" {'-' if delta < 0 else '+'}{units.duration(abs(delta)):<7}", "role-busy"))
    elif look.stamps != "none":
        parts.append((f" {_stamp(line.wall, look)}", "role-muted"))
    if not look.whole and not line.arrived and (look.elapsed or look.stamps != "none"):
        found = _OWN_TIME.match(text)
        text = text[found.end() :] if found else text  # it stands in front already
    event = line if isinstance(line, EventLine) and not (look.whole or look.raw) else None
    if not look.whole and (event is None or look.width >= BOTH):
        text = _LOGGER.sub(lambda found: f"{found[1] or found[2]} " if found[1] or found[2] else "", text)
        text = _CLIENT.sub(r"\1", text)
        if look.narrow:
            text = _PROGRAM.sub("", text)
        if not look.millis:
            text = _UPTIME.sub("", text)  # 15 of the 50 columns that a narrow screen has for the text
    marked = line.seq in look.marks
    kind = (f"{line.kind.upper():<5}" if look.name else f"{line.kind:<8}") if look.kind else ""
    gap = "" if look.narrow else " "
    parts.append((f"{gap}{sign if marked else ' '}{kind}", "role-mark" if marked else "role-muted"))
    if look.node:
        least = min(look.name, NAME) or (6 if look.narrow else 10)
        name = fit(line.node, max(least, min(cell_len(line.node), NAME)))
        parts.append((f"{name} ", "bold" if line.node else ""))
    if event is not None:
        fits = sum(cell_len(text) for text, _ in (*parts, *event.full)) < look.width
        parts += event.full if fits else event.brief
        gap = " " * max(2, _EVENT - sum(cell_len(text) for text, _ in event.full))
        return [*parts, (f"{gap}{text}", "role-muted")] if look.width >= BOTH else parts
    role = _ROLES.get(line.severity)
    return [*parts, (text, role)] if role else [*parts, *colour_log_fields(text)]


def filter_parts(wanted: LogFilter) -> list[TextPart]:
    """Describe a filter in words."""
    parts: list[TextPart] = []
    if wanted.kinds:
        parts.append((f"  only {', '.join(wanted.kinds)}", "role-busy"))
    if wanted.sources:
        parts.append((f"  only {', '.join(wanted.sources)}", "role-busy"))
    if wanted.nodes:
        nodes = first_few(wanted.nodes, 4)
        parts.append((f"  node={nodes}", "role-mark"))
    if wanted.include:
        parts.append((f"  with {wanted.include}", "role-busy"))
    if wanted.exclude:
        parts.append((f"  without {wanted.exclude}", "role-busy"))
    return parts


def saved_line(line: LogLine) -> str:
    """Return the complete line for a file."""
    return f"{units.iso(line.wall)} {line.source} {line.node or '-'} {line.text}\n"


def _stamp(wall: float, look: Look) -> str:
    if look.stamps == "date":
        return units.dated(wall, millis=look.millis)
    return units.clock(wall, millis=look.millis, zone=False)
