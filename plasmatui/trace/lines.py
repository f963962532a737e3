"""An exchange as text, for `-v` and for bundles."""

from __future__ import annotations

from plasmatui import units
from plasmatui.model.exchange import Exchange
from plasmatui.text import clean_line, clean_value


def exchange_text(exchange: Exchange) -> str:
    """Lines that begin with `>` were sent, those with `<` were received, and those with `!` are standard error."""
    lines = [
        clean_line(_heading(exchange)),
        *_marked(">", exchange.request),
        *_marked(">", exchange.body),
        *_marked("<", exchange.output),
        *_marked("!", exchange.errors),
    ]
    if exchange.omitted:
        lines.append(f"  ({units.size(exchange.omitted)} of output not recorded)")
    return "\n".join([*lines, *_marked("*", exchange.problem)])


def _heading(exchange: Exchange) -> str:
    parts = [f"{units.iso(exchange.begin)} {exchange.node or '-'} {exchange.protocol}"]
    if exchange.status is not None:
        parts.append(_status(exchange.protocol, exchange.status))
    if exchange.count > 1:
        parts.append(f"{exchange.count} times until {units.iso(exchange.end)}")
    elif milliseconds := round((exchange.end - exchange.begin) * 1000):
        parts.append(f"{milliseconds} ms")
    if exchange.operation:
        parts.append(f"operation {exchange.operation} {exchange.step}".rstrip())
    return ", ".join(parts)


def _status(protocol: str, status: int) -> str:
    if protocol == "ipmi":
        return f"completion code 0x{status:02x}"
    return f"HTTP {status}" if protocol in ("redfish", "http") else f"exit status {status}"


def _marked(mark: str, text: str) -> list[str]:
    return [f"  {mark} {clean_value(line, len(line.expandtabs()))}" for line in text.splitlines()]
