"""Exchanges as text, for `-v` and for bundles."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

from plasmatui import units
from plasmatui.model.exchange import Exchange
from plasmatui.text import clean_line, clean_value
from plasmatui.trace.ipmi_names import COMPLETION_CODES

_LONG_OUTPUT: Final = 400
"""Characters from which an answer is not printed again."""

_MAX_REMEMBERED: Final = 1024
"""Requests whose last long answer is kept for comparison."""


class Transcript:
    """Formats exchanges one after the other. Of a long answer that it has shown, it repeats only what has changed.

    Lines that begin with `>` were sent, those with `<` were received, and those with `!` are standard error. `*` marks
    an exchange that has failed.
    """

    def __init__(self) -> None:
        self._outputs: dict[tuple[str, str], str] = {}
        self._previous: Exchange | None = None

    def text(self, exchange: Exchange) -> str:
        previous, self._previous = self._previous, exchange
        if previous is not None and exchange.problem and _identity(previous) == _identity(exchange):
            return "\n".join(_marked("*", exchange.problem))  # the caller has found the fault after the answer
        lines = [
            clean_line(_heading(exchange)),
            *_marked(">", exchange.request),
            *_headers(">", exchange.request_headers),
            *_marked(">", exchange.body),
            *(f"  {clean_line(stage)}" for stage in exchange.stages),
            *_headers("<", exchange.headers),
            *self._output(exchange),
            *_marked("!", exchange.errors),
        ]
        if exchange.omitted:
            lines.append(f"  ({units.size(exchange.omitted)} of output not recorded)")
        if exchange.is_cancelled:
            lines.append("  (plasmatui stopped waiting for the answer)")
        return "\n".join([*lines, *_marked("*", exchange.problem)])

    def _output(self, exchange: Exchange) -> list[str]:
        output, key = exchange.output, (exchange.node, exchange.request)
        if len(output) < _LONG_OUTPUT:
            return _marked("<", output)
        before = self._outputs.pop(key, "")
        self._outputs[key] = output
        if len(self._outputs) > _MAX_REMEMBERED:
            del self._outputs[next(iter(self._outputs))]
        if output == before:
            return [f"  (the same {units.size(len(output))} as before)"]
        if changes := _changed_json(before, output):
            return [f"  (the same {units.size(len(output))} as before, except:)", *_marked("<", changes)]
        return _marked("<", output)


def _identity(exchange: Exchange) -> tuple[float, str, str]:
    return exchange.begin, exchange.node, exchange.request


def _changed_json(before: str, after: str) -> str:
    """Return the properties of a JSON object that differ, or "" if the two cannot be compared."""
    try:
        old, new = json.loads(before), json.loads(after)
        changes = _changes(old, new)
        return "" if changes is new else json.dumps(changes, ensure_ascii=False)
    except (ValueError, RecursionError):
        return ""


def _changes(old: object, new: object) -> object:
    if not (isinstance(old, dict) and isinstance(new, dict) and old.keys() == new.keys()):
        return new
    return {name: _changes(old[name], value) for name, value in new.items() if value != old[name]}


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
    if exchange.is_earlier:
        parts.append("from an earlier attempt")
    return ", ".join(parts)


def _status(protocol: str, status: int) -> str:
    if protocol == "ipmi":
        meaning = f" ({COMPLETION_CODES[status]})" if status in COMPLETION_CODES else ""
        return f"completion code 0x{status:02x}{meaning}"
    return f"HTTP {status}" if protocol in ("redfish", "http") else f"exit status {status}"


def _headers(mark: str, headers: Mapping[str, str]) -> list[str]:
    return [line for name, value in headers.items() for line in _marked(mark, f"{name}: {value}")]


def _marked(mark: str, text: str) -> list[str]:
    return [f"  {mark} {clean_value(line, len(line.expandtabs()))}" for line in text.splitlines()]
