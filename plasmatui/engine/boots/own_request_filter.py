"""Recognise the lines that plasmatui's own checks leave in the logs of the boot servers."""

from __future__ import annotations

import re

from plasmatui.base.host_nics import list_nics
from plasmatui.inventory.inventory import LogSource


class OwnRequestLogFilter:
    """Matches the log lines caused by plasmatui's own requests.

    It matches by user agent in access logs, and by client address in TFTP logs and nginx's error log. Matching by
    address is safe, because no node boots with an address of this host.
    """

    def __init__(self, entry: LogSource) -> None:
        own = "|".join(re.escape(each) for each in ("127.0.0.1", *(str(card.address.ip) for card in list_nics())))
        pattern = rf"tftp.*\b(?:from|to|for) (?:::ffff:)?(?:{own})(?![\d.])"
        if entry.kind == "http":
            pattern = rf"client: (?:{own})," if entry.format == "nginx-error" else '"plasmatui"'
        self._search_pattern = re.compile(pattern.encode()).search

    def matches(self, line: bytes) -> bool:
        return self._search_pattern(line) is not None
