"""One log can be the source of several kinds, as that of dnsmasq is of DHCP and TFTP. The engine then has each of its
lines once for each kind."""

from __future__ import annotations

import re
from collections import Counter, OrderedDict
from collections.abc import Sequence

from msgspec.structs import replace

from plasmatui.model.boot import LogLine

KEPT = 100_000
"""Lines that wait for their copies."""
_FORMAT = re.compile(r" \([\w-]+\)$")
"""The engine adds the format to the name of a source if that is taken."""


class SharedLogs:
    """Drops the copies. A line that a server has written twice is still there twice."""

    def __init__(self) -> None:
        self._kinds: dict[str, set[str]] = {}
        self._counts: OrderedDict[tuple[str, str], Counter[str]] = OrderedDict()

    def once(self, lines: Sequence[LogLine]) -> list[LogLine]:
        """Return those of these lines that no other source has brought, also in earlier calls."""
        logs = [_FORMAT.sub("", line.source) for line in lines]
        for log, line in zip(logs, lines, strict=True):
            self._kinds.setdefault(log, set()).add(line.kind)
        return [self._named(log, line) for log, line in zip(logs, lines, strict=True) if self._is_new(log, line)]

    def _is_new(self, log: str, line: LogLine) -> bool:
        counts = self._counts.setdefault((log, line.text), Counter())
        new = counts[line.source] == max(counts.values(), default=0)
        counts[line.source] += 1
        if len(self._counts) > KEPT:
            self._counts.popitem(last=False)
        return new

    def _named(self, log: str, line: LogLine) -> LogLine:
        """Give a line the kind that its text names first, as in `dnsmasq-tftp[7]:`."""
        kinds = self._kinds[log]
        found = re.search("|".join(kinds), line.text.lower()) if len(kinds) > 1 else None
        return line if found is None else replace(line, kind=found[0])
